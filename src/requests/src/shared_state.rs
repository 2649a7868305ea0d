//! The requests for the values and leases that connection managers share.

use crate::Text;

const NAMESPACE: &str = "urn:vesta:shared-state";

crate::shard_requests! {
    pub enum Request in NAMESPACE;
    set Get = "get" {} -> Option<Value>;
    /// An empty text removes the value.
    set Put = "put" { text: String = Text } -> ();
    /// The response is empty while another holder has the lease.
    set Acquire = "lease" { holder: String = "holder", seconds: u64 = "seconds" } -> Option<Granted>;
}

crate::encoded! {
    pub in NAMESPACE;
    Value = "value" { text: String = Text }
    Lease = "lease" { holder: String = "holder", until: u64 = "until" }
    Granted = "granted" {}
}

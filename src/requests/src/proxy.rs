//! The requests with which connection managers pair the two sockets of a SOCKS5 stream.

const NAMESPACE: &str = "urn:vesta:proxy";

crate::shard_requests! {
    pub enum Request in NAMESPACE;
    /// The response is empty for the first party.
    set Connect = "connect" { manager: u64 = "manager", socket: u64 = "socket" } -> Option<Second>;
    /// The response is empty until the activation, and then the first party's request.
    set Poll = "poll" {} -> Option<Connect>;
}

crate::encoded!(pub in NAMESPACE; Second = "second" {});

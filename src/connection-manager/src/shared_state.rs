//! Key-value pairs and leases that all connection managers share. The routers' module `shared_state` stores them.

use std::time::Duration;

use vesta_xmpp::sasl::Hash;
use vesta_xmpp::{BareJid, Element, StanzaError};

use crate::connection::ManagerState;
use crate::random::encode_hex;

const SUBDOMAIN: &str = "shared-state";
const NAMESPACE: &str = "urn:vesta:shared-state";

/// Access to the key-value pairs and leases that connection managers share. They are stored under the first virtual host.
#[derive(Clone, Copy)]
pub(crate) struct SharedState<'a> {
    shared: &'a ManagerState,
}

impl<'a> SharedState<'a> {
    pub(crate) fn new(shared: &'a ManagerState) -> Self {
        Self { shared }
    }

    pub(crate) async fn get(self, key: &str) -> Result<Option<String>, StanzaError> {
        Ok(self.send_request(key, Element::new(NAMESPACE, "get")).await?.map(|value| value.text()))
    }

    /// Stores a value. An empty value removes the key.
    pub(crate) async fn put(self, key: &str, value: &str) -> Result<(), StanzaError> {
        self.send_request(key, Element::new(NAMESPACE, "put").with_text(value)).await.map(drop)
    }

    /// Acquires a lease unless one is active. A lease can be neither renewed nor released, so it also limits how often a job is attempted.
    pub(crate) async fn try_lease(self, key: &str, duration: Duration) -> Result<bool, StanzaError> {
        let request = Element::new(NAMESPACE, "lease")
            .with("holder", encode_hex(&crate::random::bytes::<8>()))
            .with("seconds", duration.as_secs().to_string());
        Ok(self.send_request(key, request).await?.is_some())
    }

    async fn send_request(self, key: &str, request: Element) -> Result<Option<Element>, StanzaError> {
        self.shared
            .uplink
            .call_service((Some(&localpart_for_key(key)), SUBDOMAIN, &self.shared.feature_offer().hosts[0]), &request)
            .await
    }
}

/// The JID under which the routers store the value of `key`.
pub(crate) fn jid_for_key(key: &str, first_host: &str) -> Option<BareJid> {
    BareJid::parse(&format!("{}@{SUBDOMAIN}.{first_host}", localpart_for_key(key))).ok()
}

fn localpart_for_key(key: &str) -> String {
    encode_hex(&Hash::Sha256.compute_digest(key.as_bytes())[..16])
}

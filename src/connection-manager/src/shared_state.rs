//! Values and leases that all connection managers share. The routers' module `shared_state` stores them.

use std::time::Duration;

use vesta_xmpp::sasl::Hash;
use vesta_xmpp::{BareJid, Element, StanzaError};

use crate::connection::Shared;
use crate::random::hex;

const SUBDOMAIN: &str = "shared-state";
const NAMESPACE: &str = "urn:vesta:shared-state";

/// Access to the shared values and leases, which are stored under the first virtual host.
#[derive(Clone, Copy)]
pub(crate) struct SharedState<'a> {
    shared: &'a Shared,
}

impl<'a> SharedState<'a> {
    pub(crate) fn new(shared: &'a Shared) -> Self {
        Self { shared }
    }

    pub(crate) async fn get(self, key: &str) -> Result<Option<String>, StanzaError> {
        Ok(self.call(key, Element::new(NAMESPACE, "get")).await?.map(|value| value.text()))
    }

    /// Stores a value. An empty value removes the key.
    pub(crate) async fn put(self, key: &str, value: &str) -> Result<(), StanzaError> {
        self.call(key, Element::new(NAMESPACE, "put").with_text(value)).await.map(drop)
    }

    /// Acquires a lease unless one is active. A lease can be neither renewed nor released, so it also limits how often a job is attempted.
    pub(crate) async fn try_lease(self, key: &str, duration: Duration) -> Result<bool, StanzaError> {
        let request = Element::new(NAMESPACE, "lease")
            .with("holder", hex(&crate::random::bytes::<8>()))
            .with("seconds", duration.as_secs().to_string());
        Ok(self.call(key, request).await?.is_some())
    }

    async fn call(self, key: &str, request: Element) -> Result<Option<Element>, StanzaError> {
        self.shared
            .uplink
            .call_service((Some(&localpart(key)), SUBDOMAIN, &self.shared.offer().hosts[0]), &request)
            .await
    }
}

/// The address of the entity that holds a key's value.
pub(crate) fn entity(key: &str, first_host: &str) -> Option<BareJid> {
    BareJid::parse(&format!("{}@{SUBDOMAIN}.{first_host}", localpart(key))).ok()
}

fn localpart(key: &str) -> String {
    hex(&Hash::Sha256.of(key.as_bytes())[..16])
}

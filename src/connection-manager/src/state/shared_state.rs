//! Key-value pairs and leases that all connection managers share. The routers' module `shared_state` stores them. A
//! *lease* is a lock that expires, by which only one manager runs a job. Its *holder* is a random id that is chosen for
//! each acquisition.

use std::time::Duration;

use vesta_requests::ShardRequest;
use vesta_requests::shared_state::{Acquire, Get, Put};
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::{BareJid, StanzaError};

use super::ManagerState;
use crate::random::encode_hex;

const SUBDOMAIN: &str = "shared-state";
/// How long the lease of a job outlasts a manager that has stopped.
const JOB_LEASE_DURATION: Duration = Duration::from_secs(30);

/// Access to the key-value pairs and leases that connection managers share. They are stored under the first virtual
/// host.
#[derive(Clone, Copy)]
pub(crate) struct SharedState<'a> {
    shared: &'a ManagerState,
}

impl<'a> SharedState<'a> {
    pub(crate) fn new(shared: &'a ManagerState) -> Self {
        Self { shared }
    }

    pub(crate) async fn get(self, key: &str) -> Result<Option<String>, StanzaError> {
        Ok(self.send_request(key, Get {}).await?.map(|value| value.text))
    }

    /// Stores a value. An empty value removes the key.
    pub(crate) async fn put(self, key: &str, value: &str) -> Result<(), StanzaError> {
        self.send_request(key, Put { text: value.into() }).await
    }

    /// Acquires a lease unless one is active. It is neither renewed nor released, so it also limits how often a job is
    /// attempted. Returns whether it was acquired.
    pub(crate) async fn try_lease(self, key: &str, duration: Duration) -> Result<bool, StanzaError> {
        self.request_lease(key, &encode_hex(&crate::random::bytes::<8>()), duration).await
    }

    /// Runs `job` under a lease, which is renewed meanwhile and released afterwards. `None` if another holder has the
    /// lease, or takes it over.
    pub(crate) async fn with_lease<T>(self, key: &str, job: impl Future<Output = T>) -> Result<Option<T>, StanzaError> {
        let holder = encode_hex(&crate::random::bytes::<8>());
        if !self.request_lease(key, &holder, JOB_LEASE_DURATION).await? {
            return Ok(None);
        }
        let renew = async {
            loop {
                tokio::time::sleep(JOB_LEASE_DURATION / 3).await;
                // The job continues through an outage of the routers, which may end before the lease does.
                let is_taken_over = self.request_lease(key, &holder, JOB_LEASE_DURATION).await == Ok(false);
                if is_taken_over {
                    break;
                }
            }
        };
        let output = tokio::select! {
            output = job => output,
            () = renew => return Ok(None),
        };
        if let Err(error) = self.request_lease(key, &holder, Duration::ZERO).await {
            tracing::debug!(key, %error, "cannot release a lease; it will expire");
        }
        Ok(Some(output))
    }

    /// Acquires or renews the lease for `holder`, or releases it if `duration` is zero. `false` means that another
    /// holder has it.
    async fn request_lease(self, key: &str, holder: &str, duration: Duration) -> Result<bool, StanzaError> {
        let request = Acquire { holder: holder.into(), seconds: duration.as_secs() };
        Ok(self.send_request(key, request).await?.is_some())
    }

    async fn send_request<R: ShardRequest>(self, key: &str, request: R) -> Result<R::Response, StanzaError> {
        let localpart = localpart_for_key(key);
        let offer = self.shared.feature_offer();
        let first_host = &offer.hosts[0];
        self.shared.uplink.call_service((Some(&localpart), SUBDOMAIN, first_host), request).await
    }
}

/// The JID under which the routers store the value of `key`.
pub(crate) fn jid_for_key(key: &str, first_host: &str) -> Option<BareJid> {
    BareJid::parse(&format!("{}@{SUBDOMAIN}.{first_host}", localpart_for_key(key))).ok()
}

/// The first 128 bits of the key's SHA-256 hash, in hexadecimal, which is a valid localpart for any key.
fn localpart_for_key(key: &str) -> String {
    encode_hex(&Hash::Sha256.compute_digest(key.as_bytes())[..16])
}

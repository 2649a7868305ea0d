//! Derives keys, loads the secrets that all routers share, and runs CPU-heavy work off the event threads.

use super::ports::{OutcomeUnknown, Ports};
use super::store::StoreError;
use std::sync::{Arc, Mutex};
use vesta_xmpp::Secret;
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::sasl::scram;

/// A secret that all nodes share, created on first use.
pub(crate) async fn deployment_secret(ports: &dyn Ports, name: &str) -> Result<Secret, StoreError> {
    // The store keeps this random candidate only if it has no secret of that name yet. The HMAC turns the text of two
    // random ids into 32 bytes.
    let mut candidate = [0; 32];
    let random = format!("{}{}", ports.random_id(), ports.random_id());
    candidate.copy_from_slice(&hmac(&Secret::from(random.as_str()), name.as_bytes()));
    ports.store().deployment_secret(name, candidate).await
}

/// HMAC-SHA-256, computed as the ServerSignature of RFC 5802, which is the same function.
pub(crate) fn hmac(key: &Secret, message: &[u8]) -> Vec<u8> {
    scram::server_signature(Hash::Sha256, key, message)
}

/// [`Ports::run_blocking`] for work that returns a value. Fails if the work did not run because the process is shutting
/// down.
pub(crate) async fn run_blocking<T: Send + 'static>(
    ports: &dyn Ports,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, OutcomeUnknown> {
    let result = Arc::new(Mutex::new(None));
    let slot = result.clone();
    let work_and_save = move || {
        let value = work();
        *slot.lock().unwrap_or_else(|poisoned| poisoned.into_inner()) = Some(value);
    };
    ports.run_blocking(Box::new(work_and_save)).await;
    let value = result.lock().unwrap_or_else(|poisoned| poisoned.into_inner()).take();
    value.ok_or(OutcomeUnknown)
}

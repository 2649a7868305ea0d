//! Caches the salted password and TLS sessions between logins. This saves most of a login's work, which matters when
//! thousands of clients in one process reconnect at once.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustls::ClientConfig;
use vesta_xmpp::Secret;
use vesta_xmpp::sasl::scram::SaltedPassword;

use crate::config::Trust;
use crate::{Error, tls};

/// A cache of the salted password, which takes milliseconds to derive (RFC 5802 §5.1), and of the TLS configuration
/// with the server's session tickets, which shorten handshakes. Clones share the cache. Several clients may share it,
/// which helps most when the server has given their accounts the same salt.
///
/// The cache also carries the settings that have no field in [`Config`](crate::Config), such as those of
/// [`login`](crate::login). Clones do not share these settings, so assign a shared cache to the configuration before
/// you set them.
#[derive(Clone, Debug, Default)]
pub struct LoginCache {
    entries: Arc<Mutex<CacheEntries>>,
    pub(crate) login: crate::login::LoginSettings,
    pub(crate) transport: crate::transport::Settings,
}

// The settings hold trait objects, which suppress these auto traits. That is safe, because a client never modifies its
// settings.
impl std::panic::UnwindSafe for LoginCache {}
impl std::panic::RefUnwindSafe for LoginCache {}

#[derive(Debug, Default)]
struct CacheEntries {
    /// The password as typed, and its salted form.
    salted_password: Option<(Secret, SaltedPassword)>,
    /// The TLS configurations for STARTTLS and direct TLS, each with the trust setting that it was built from.
    tls_configs: [Option<(Trust, Arc<ClientConfig>)>; 2],
}

impl LoginCache {
    fn lock(&self) -> MutexGuard<'_, CacheEntries> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the cached salted form of this password.
    pub(crate) fn salted_password(&self, password: &Secret) -> Option<SaltedPassword> {
        let cached = self.lock();
        let (cached_password, salted_password) = cached.salted_password.as_ref()?;
        cached_password.matches(password.expose()).then(|| salted_password.clone())
    }

    /// Caches the salted form of a password that the server has accepted.
    pub(crate) fn cache_salted_password(&self, password: &Secret, salted_password: Option<&SaltedPassword>) {
        if let Some(salted_password) = salted_password {
            self.lock().salted_password = Some((password.clone(), salted_password.clone()));
        }
    }

    /// Returns the TLS configuration for `trust`, building it if it is not cached. `direct` is as in
    /// [`tls::client_config`].
    pub(crate) fn tls_config(&self, trust: &Trust, direct: bool) -> Result<Arc<ClientConfig>, Error> {
        let mut cached = self.lock();
        let slot = &mut cached.tls_configs[usize::from(direct)];
        if let Some((_, settings)) = slot.as_ref().filter(|(cached_trust, _)| cached_trust == trust) {
            return Ok(settings.clone());
        }
        let settings = tls::client_config(trust, direct)?;
        *slot = Some((trust.clone(), settings.clone()));
        Ok(settings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls_config_is_cached_per_trust_setting_and_alpn() {
        let cache = LoginCache::default();
        let pinned = |byte| Trust::Pinned(vec![[byte; 32]]);
        let settings = |byte, direct| cache.tls_config(&pinned(byte), direct).expect("settings");
        let first = settings(1, false);
        assert!(Arc::ptr_eq(&first, &settings(1, false)));
        assert!(!Arc::ptr_eq(&first, &settings(1, true)), "another ALPN");
        assert!(!Arc::ptr_eq(&first, &settings(2, false)), "another trust");
        assert!(!Arc::ptr_eq(&first, &settings(1, false)), "only the last one is kept");
    }
}

//! What one login leaves for the next ones. It spares them most of their work, which counts where thousands of clients of one process have
//! lost their server at once.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustls::ClientConfig;
use vesta_xmpp::Secret;
use vesta_xmpp::sasl::scram::Salted;

use crate::config::Trust;
use crate::{Error, tls};

/// What was derived from the password, which takes milliseconds (RFC 5802 §5.1), and the settings of TLS with the server's tickets, by which
/// handshakes are shorter. Clones are one: clients may share it, and do best where a server has given their accounts one salt.
///
/// It also carries the settings that have no field in [`Config`](crate::Config), such as those of [`login`](crate::login). Each clone has
/// its own copy of those, so assign a shared one before you set them.
#[derive(Clone, Debug, Default)]
pub struct Known {
    left: Arc<Mutex<Left>>,
    pub(crate) login: crate::login::Login,
    pub(crate) transport: crate::transport::Settings,
}

// The settings hold trait objects, which hide these auto traits. They do not change once a client uses them.
impl std::panic::UnwindSafe for Known {}
impl std::panic::RefUnwindSafe for Known {}

#[derive(Debug, Default)]
struct Left {
    /// With the password, as typed.
    salted: Option<(Secret, Salted)>,
    /// With the trust that they express: for STARTTLS, and for direct TLS.
    tls: [Option<(Trust, Arc<ClientConfig>)>; 2],
}

impl Known {
    fn left(&self) -> MutexGuard<'_, Left> {
        self.left.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What was derived from this password.
    pub(crate) fn salted(&self, password: &Secret) -> Option<Salted> {
        let left = self.left();
        let (of, salted) = left.salted.as_ref()?;
        of.matches(password.expose()).then(|| salted.clone())
    }

    /// Keeps what was derived from a password by which a server has let us in.
    pub(crate) fn keep_salted(&self, password: &Secret, salted: Option<&Salted>) {
        if let Some(salted) = salted {
            self.left().salted = Some((password.clone(), salted.clone()));
        }
    }

    /// The settings of TLS for a kind of trust. `direct`: as [`tls::client_config`].
    pub(crate) fn tls(&self, trust: &Trust, direct: bool) -> Result<Arc<ClientConfig>, Error> {
        let mut left = self.left();
        let kept = &mut left.tls[usize::from(direct)];
        if let Some((_, settings)) = kept.as_ref().filter(|(of, _)| of == trust) {
            return Ok(settings.clone());
        }
        let settings = tls::client_config(trust, direct)?;
        *kept = Some((trust.clone(), settings.clone()));
        Ok(settings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_settings_of_tls_are_made_once_for_each_kind_of_trust() {
        let known = Known::default();
        let pinned = |byte| Trust::Pinned(vec![[byte; 32]]);
        let settings = |byte, direct| known.tls(&pinned(byte), direct).expect("settings");
        let first = settings(1, false);
        assert!(Arc::ptr_eq(&first, &settings(1, false)));
        assert!(!Arc::ptr_eq(&first, &settings(1, true)), "another ALPN");
        assert!(!Arc::ptr_eq(&first, &settings(2, false)), "another trust");
        assert!(!Arc::ptr_eq(&first, &settings(1, false)), "only the last one is kept");
    }
}

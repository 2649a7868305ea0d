//! The engine's settings.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, Secret, StanzaError};

use super::provider::Policy;

/// The engine's operator settings.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The maximum number of contacts in a roster, and separately of pending subscription requests. An item uses a few
    /// hundred bytes of router memory while its account is cached. Over the limit, a client gets `policy-violation` and
    /// requests are dropped silently. Default 3,000.
    pub roster_items_max: usize,
    /// The SCRAM iteration count for new passwords. The client pays this cost at each login, and with PLAIN the server
    /// does (about 5 ms for 10,000). At least [`SCRAM_ITERATIONS_MIN`], which is the default.
    pub scram_iterations: u32,
    /// The settings for federation and external components.
    pub peers: PeerSettings,
    /// The login policy of each virtual host. A host without an entry has the default policy.
    pub logins: BTreeMap<String, Policy>,
    /// The filter rules and plug-ins that inspect stanzas.
    pub inspector: Option<Arc<dyn crate::data::extension::Inspector>>,
    /// The webhooks and plug-ins that subscribe to events.
    pub observer: Option<Arc<dyn crate::data::extension::Observer>>,
}

impl Settings {
    /// The login policy of a virtual host, or the default policy if the domain has none.
    pub(crate) fn login_policy(&self, domain: &str) -> &Policy {
        static DEFAULT: LazyLock<Policy> = LazyLock::new(Policy::default);
        self.logins.get(domain).unwrap_or(&DEFAULT)
    }
}

/// The settings for federation and external components.
#[derive(Clone, Debug, Default)]
pub struct PeerSettings {
    /// The remote domains that federation is allowed with. `None` disables federation.
    pub federation: Option<crate::data::host::DomainFilter>,
    /// Each external component's domain, with its secret.
    pub components: BTreeMap<String, Secret>,
    /// How long a message waits for an unreachable peer.
    pub queue_timeout: std::time::Duration,
    /// The maximum number of messages in one peer's queue.
    pub queue_messages: u64,
}

/// The minimum SCRAM iteration count (T17, XEP-0438).
pub const SCRAM_ITERATIONS_MIN: u32 = 10_000;

impl Default for Settings {
    fn default() -> Self {
        Self {
            roster_items_max: 3_000,
            scram_iterations: SCRAM_ITERATIONS_MIN,
            peers: PeerSettings::default(),
            logins: BTreeMap::new(),
            inspector: None,
            observer: None,
        }
    }
}

/// Size limits for stanzas and queues, in bytes.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Limits {
    /// The largest stanza that a client or a peer may send.
    pub stanza_bytes_max: usize,
    /// The largest stanza that a client may send.
    pub client_stanza_bytes_max: usize,
    /// The maximum total size of the messages in one peer's queue.
    pub peer_queue_bytes_max: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self { stanza_bytes_max: 512 << 10, client_stanza_bytes_max: 256 << 10, peer_queue_bytes_max: 128 << 20 }
    }
}

impl Limits {
    /// The maximum size of a message that is stored or delivered, after modules have changed it. It is at least 960
    /// KiB, just under the 1 MiB that `vesta-client` reads, so that lowering the stanza limit does not hide stored
    /// messages of an ordinary size.
    pub fn message_bytes_max(&self) -> usize {
        const SERVER_ADDED_BYTES: usize = 64 << 10;
        const CLIENT_READ_BYTES_MAX: usize = 1 << 20;
        let lower_bound = CLIENT_READ_BYTES_MAX - SERVER_ADDED_BYTES;
        (self.stanza_bytes_max + SERVER_ADDED_BYTES).max(lower_bound)
    }

    /// Checks a message's size.
    ///
    /// # Errors
    /// `policy-violation` if the message is larger than [`Limits::message_bytes_max`].
    pub fn check_message_size(&self, message: &Envelope) -> Result<(), StanzaError> {
        let limit = self.message_bytes_max();
        if message.content_size() > limit {
            let text = format!("The stanza would be delivered with more than {limit} bytes.");
            return Err(StanzaError::new(Condition::PolicyViolation).with_text(text));
        }
        Ok(())
    }
}

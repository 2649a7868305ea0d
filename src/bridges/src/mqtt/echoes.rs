//! Recognizes the bridge's own messages when the broker sends them back: retained ones, and all with MQTT 3.1.1.

use std::collections::HashMap;

use super::packet::Message;
use crate::recent::BoundedMap;

const EXPECTED_ECHOES_MAX: usize = 10_000;

pub(super) fn fingerprint(payload: &[u8]) -> Vec<u8> {
    vesta_xmpp::sasl::Hash::Sha256.compute_digest(payload).to_vec()
}

/// Counts by topic and payload hash.
type Counts = HashMap<(String, Vec<u8>), u32>;

#[derive(Default)]
pub(super) struct Echoes {
    /// The echoes that are expected for the messages of the previous timer tick.
    previous: Counts,
    /// The same for the current tick.
    current: Counts,
    /// The hash of the bridge's last retained payload for each topic.
    retained: BoundedMap<String, Vec<u8>>,
}

impl Echoes {
    /// Remembers a message that the bridge has published, if the broker may send it back.
    pub(super) fn on_publish(&mut self, message: &Message, expects_echo: bool) {
        if self.current.len() >= EXPECTED_ECHOES_MAX {
            self.expire();
        }
        if expects_echo {
            *self.current.entry((message.topic.clone(), fingerprint(&message.payload))).or_default() += 1;
        }
        if message.retain {
            self.retained.insert(message.topic.clone(), fingerprint(&message.payload));
        }
    }

    /// Forgets the older entries. An echo that never comes would otherwise hide another client's equal message.
    pub(super) fn expire(&mut self) {
        self.previous = std::mem::take(&mut self.current);
    }

    /// Returns whether a received message is an echo. Each expected echo matches only once.
    pub(super) fn take(&mut self, message: &Message) -> bool {
        if message.retain {
            return self.retained.get(&message.topic) == Some(&fingerprint(&message.payload));
        }
        if self.previous.is_empty() && self.current.is_empty() {
            return false;
        }
        let key = (message.topic.clone(), fingerprint(&message.payload));
        let counts = [self.previous.get_mut(&key), self.current.get_mut(&key)];
        let Some(count) = counts.into_iter().flatten().find(|it| **it > 0) else {
            return false;
        };
        *count -= 1;
        true
    }
}

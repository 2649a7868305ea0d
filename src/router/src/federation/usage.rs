//! Tracks each sender's share of a peer's queue, so that one sender cannot fill the queue for the others (P7).

use std::collections::BTreeMap;

use vesta_common::pool::Budget;
use vesta_xmpp::{Envelope, Jid};

/// A number of stanzas, and their total [size in bytes](Envelope::weight).
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct QueueSize {
    pub(super) stanzas: u64,
    pub(super) bytes: u64,
}

impl QueueSize {
    fn add(&mut self, stanza: &Envelope) {
        (self.stanzas, self.bytes) = (self.stanzas + 1, self.bytes + stanza.weight() as u64);
    }

    fn remove(&mut self, stanza: &Envelope) {
        (self.stanzas, self.bytes) =
            (self.stanzas.saturating_sub(1), self.bytes.saturating_sub(stanza.weight() as u64));
    }
}

#[derive(Debug, Default)]
pub(super) struct Usage {
    pub(super) total: QueueSize,
    /// Each sender's usage, by bare JID.
    senders: BTreeMap<String, QueueSize>,
}

fn sender(stanza: &Envelope) -> &str {
    stanza.from.as_ref().map_or("", Jid::bare_str)
}

impl Usage {
    /// Whether a stanza fits into `limit`. One sender may use half of the capacity that the other senders leave.
    pub(super) fn admits(&self, stanza: &Envelope, limit: QueueSize) -> bool {
        let (sender_usage, half) = (self.senders.get(sender(stanza)).copied().unwrap_or_default(), |capacity: u64| {
            Budget { capacity, share: capacity.div_ceil(2) }
        });
        half(limit.stanzas).admits(self.total.stanzas, sender_usage.stanzas, 1)
            && half(limit.bytes).admits(self.total.bytes, sender_usage.bytes, stanza.weight() as u64)
    }

    pub(super) fn add(&mut self, stanza: &Envelope) {
        self.total.add(stanza);
        match self.senders.get_mut(sender(stanza)) {
            Some(sender_usage) => sender_usage.add(stanza),
            None => self.senders.entry(sender(stanza).into()).or_default().add(stanza),
        }
    }

    pub(super) fn remove(&mut self, stanza: &Envelope) {
        let Some(sender_usage) = self.senders.get_mut(sender(stanza)) else { return };
        sender_usage.remove(stanza);
        self.total.remove(stanza);
        if sender_usage.stanzas == 0 {
            self.senders.remove(sender(stanza));
        }
    }

    pub(super) fn senders(&self) -> impl Iterator<Item = &String> {
        self.senders.keys()
    }
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::{MessageType, StanzaType};

    use super::*;

    #[test]
    fn each_sender_may_use_half_of_the_remaining_stanza_and_byte_capacity() {
        let message = |from| Envelope::new(StanzaType::Message(MessageType::Chat)).with_from(Jid::parse(from).unwrap());
        let (messages, weight) = (["a@x/1", "b@x/1", "a@x/2"].map(message), message("a@x/1").weight() as u64);
        for limit in [QueueSize { stanzas: 16, bytes: u64::MAX }, QueueSize { stanzas: u64::MAX, bytes: 16 * weight }] {
            let mut usage = Usage::default();
            let mut fill =
                |message| std::iter::from_fn(|| usage.admits(message, limit).then(|| usage.add(message))).count();
            assert_eq!(messages.each_ref().map(&mut fill), [8, 4, 0]);
            (0..8).for_each(|_| usage.remove(&messages[0]));
            assert!(usage.admits(&messages[2], limit) && usage.senders().eq(["b@x"].iter()));
        }
    }
}

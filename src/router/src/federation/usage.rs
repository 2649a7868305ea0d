//! Tracks each sender's share of a peer's queue, so that one sender cannot fill the queue for the others (P7).

use std::collections::BTreeMap;

use vesta_common::pool::Budget;
use vesta_xmpp::{Envelope, Jid};

/// A number of stanzas, and their total [size in bytes](Envelope::estimated_size).
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct QueueSize {
    pub(super) stanza_count: u64,
    pub(super) bytes: u64,
}

impl QueueSize {
    fn add(&mut self, stanza: &Envelope) {
        self.stanza_count += 1;
        self.bytes += stanza.estimated_size() as u64;
    }

    fn remove(&mut self, stanza: &Envelope) {
        self.stanza_count = self.stanza_count.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(stanza.estimated_size() as u64);
    }
}

/// The size of a queue, and of each sender's share of it.
#[derive(Debug, Default)]
pub(super) struct QueueUsage {
    pub(super) total: QueueSize,
    /// Each sender's usage, by bare JID.
    size_by_sender: BTreeMap<String, QueueSize>,
}

fn sender(stanza: &Envelope) -> &str {
    stanza.from.as_ref().map_or("", Jid::bare_str)
}

impl QueueUsage {
    /// Whether a stanza fits into `limit`. One sender may use half of the capacity that the other senders leave.
    pub(super) fn has_capacity_for(&self, stanza: &Envelope, limit: QueueSize) -> bool {
        let sender_usage = self.size_by_sender.get(sender(stanza)).copied().unwrap_or_default();
        let half = |capacity: u64| Budget { capacity, per_party_max: capacity.div_ceil(2) };
        half(limit.stanza_count).admits(self.total.stanza_count, sender_usage.stanza_count, 1)
            && half(limit.bytes).admits(self.total.bytes, sender_usage.bytes, stanza.estimated_size() as u64)
    }

    pub(super) fn add(&mut self, stanza: &Envelope) {
        self.total.add(stanza);
        // Looks the sender up first, so that only a new sender's key is allocated.
        match self.size_by_sender.get_mut(sender(stanza)) {
            Some(sender_usage) => sender_usage.add(stanza),
            None => self.size_by_sender.entry(sender(stanza).into()).or_default().add(stanza),
        }
    }

    pub(super) fn remove(&mut self, stanza: &Envelope) {
        let Some(sender_usage) = self.size_by_sender.get_mut(sender(stanza)) else { return };
        sender_usage.remove(stanza);
        self.total.remove(stanza);
        if sender_usage.stanza_count == 0 {
            self.size_by_sender.remove(sender(stanza));
        }
    }

    pub(super) fn has_sender_of(&self, stanza: &Envelope) -> bool {
        self.size_by_sender.contains_key(sender(stanza))
    }

    pub(super) fn senders(&self) -> impl Iterator<Item = &String> {
        self.size_by_sender.keys()
    }
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::{MessageType, StanzaType};

    use super::*;

    #[test]
    fn each_sender_may_use_half_of_the_remaining_stanza_and_byte_capacity() {
        let message = |from| Envelope::new(StanzaType::Message(MessageType::Chat)).with_from(Jid::parse(from).unwrap());
        let messages = ["a@x/1", "b@x/1", "a@x/2"].map(message);
        let weight = message("a@x/1").estimated_size() as u64;
        for limit in
            [QueueSize { stanza_count: 16, bytes: u64::MAX }, QueueSize { stanza_count: u64::MAX, bytes: 16 * weight }]
        {
            let mut usage = QueueUsage::default();
            let mut fill = |message| {
                std::iter::from_fn(|| usage.has_capacity_for(message, limit).then(|| usage.add(message))).count()
            };
            assert_eq!(messages.each_ref().map(&mut fill), [8, 4, 0]);
            (0..8).for_each(|_| usage.remove(&messages[0]));
            assert!(usage.has_capacity_for(&messages[2], limit) && usage.senders().eq(["b@x"].iter()));
        }
    }
}

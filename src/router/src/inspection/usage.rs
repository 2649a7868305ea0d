//! Counts messages and logins in memory, until the administration layer adds them to the statistics in the database.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use vesta_wire::ShardId;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::{BareJid, Envelope, Flags, FullJid, MessageType, StanzaType};

/// The number of locks over which the shards' counts are split, to reduce contention.
const LOCK_STRIPES: usize = 16;
/// The maximum number of keys in one map (P7). Further keys are not counted.
const KEYS_PER_MAP_MAX: usize = 16_384;

/// The counts of one period.
#[derive(Debug, Default)]
pub struct UsageCounts {
    /// Messages with a body, by the sender's domain.
    pub messages_by_domain: HashMap<Box<str>, u64>,
    /// Groupchat messages with a body, by room.
    pub messages_by_room: HashMap<Box<str>, u64>,
    /// New sessions, by account.
    pub logins: HashMap<Box<str>, u64>,
    /// Those names in `logins` whose account has been removed or renamed since its last login.
    pub released_names: BTreeSet<Box<str>>,
}

/// In-memory counts of messages and logins that are not yet in the database.
#[derive(Debug, Default)]
pub struct UsageCounters([Mutex<UsageCounts>; LOCK_STRIPES]);

fn increment_count(map: &mut HashMap<Box<str>, u64>, key: &str) {
    if let Some(count) = map.get_mut(key) {
        *count += 1;
    } else if map.len() < KEYS_PER_MAP_MAX {
        map.insert(key.into(), 1);
    }
}

impl UsageCounters {
    /// The counts that a shard's traffic is added to.
    fn stripe(&self, shard: ShardId) -> &Mutex<UsageCounts> {
        &self.0[shard.0 as usize % LOCK_STRIPES]
    }

    /// Counts a message with a body, unless an earlier leader may have processed it.
    pub(super) fn count_message(&self, shard: ShardId, sender: &FullJid, stanza: &Envelope) {
        if !stanza.flags.has(Flags::BODY) || stanza.flags.has(Flags::MAYBE_APPLIED) {
            return;
        }
        let mut counts = self.stripe(shard).lock();
        increment_count(&mut counts.messages_by_domain, sender.domain());
        if let (StanzaType::Message(MessageType::Groupchat), Some(room)) = (stanza.kind, &stanza.to) {
            increment_count(&mut counts.messages_by_room, room.bare_str());
        }
    }

    pub(crate) fn count_login(&self, shard: ShardId, account: &BareJid) {
        let mut counts = self.stripe(shard).lock();
        increment_count(&mut counts.logins, account.as_str());
        counts.released_names.remove(account.as_str());
    }

    /// Keeps the logins so far from counting as the activity of the name's next owner.
    pub fn release_name(&self, name: &BareJid) {
        for stripe in &self.0 {
            let mut counts = stripe.lock();
            if counts.logins.contains_key(name.as_str()) {
                counts.released_names.insert(name.as_str().into());
            }
        }
    }

    /// Returns and resets the counts since the last call, as one `UsageCounts` per lock stripe.
    pub fn take_counts(&self) -> Vec<UsageCounts> {
        self.0.iter().map(|counts| std::mem::take(&mut *counts.lock())).collect()
    }
}

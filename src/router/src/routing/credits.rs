//! Backpressure on service entities, such as rooms.
//!
//! An entity needs a credit for each stanza that it takes from its queue. The credit travels in the stanza's ack guard,
//! and returns when the connection managers have all resulting stanzas. Meanwhile further stanzas stay unacknowledged,
//! which slows only their senders.
//!
//! Credits are counted per sending entity, and not per destination. A room could not skip a slow destination anyway,
//! and a limit at the sender also protects the database and the managers' links.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use vesta_xmpp::BareJid;
use vesta_xmpp::hash::HashMap;

/// If no credit returns for this long, the entity's taken credits stop counting against its limit. So an unreachable
/// recipient slows the entity, but cannot stop it.
const STALL_TIMEOUT: Duration = Duration::from_secs(3);

/// The credits that a shard's entities are using.
#[derive(Clone, Debug, Default)]
pub struct Credits(Arc<Mutex<HashMap<BareJid, Usage>>>);

#[derive(Debug, Default)]
struct Usage {
    taken: usize,
    /// How many of the taken credits no longer count, after a stall.
    overdue: usize,
    /// Since when the entity has waited without any credit returning.
    stalled_since: Option<Instant>,
}

/// One credit of an entity. Dropping it returns the credit.
#[derive(Debug)]
pub struct Credit {
    credits: Credits,
    entity: BareJid,
}

impl Credits {
    /// Takes a credit, unless the entity already uses `limit` credits and has waited for less than `STALL_TIMEOUT`.
    pub fn try_take(&self, entity: &BareJid, limit: usize, now: Instant) -> Option<Credit> {
        let mut all = self.0.lock();
        let usage = all.entry(entity.clone()).or_default();
        if usage.taken - usage.overdue >= limit {
            let stalled_since = *usage.stalled_since.get_or_insert(now);
            if now < stalled_since + STALL_TIMEOUT {
                return None;
            }
            usage.overdue = usage.taken;
            usage.stalled_since = None;
        }
        usage.taken += 1;
        Some(Credit { credits: self.clone(), entity: entity.clone() })
    }
}

impl Drop for Credit {
    fn drop(&mut self) {
        let mut all = self.credits.0.lock();
        let Some(usage) = all.get_mut(&self.entity) else { return };
        if usage.taken > 1 {
            usage.taken -= 1;
            usage.overdue = usage.overdue.saturating_sub(1);
            usage.stalled_since = None;
        } else {
            // This was the entity's last credit in use.
            all.remove(&self.entity);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entity_waits_for_its_own_credits_but_not_for_ever() {
        let credits = Credits::default();
        let now = crate::clock::monotonic_now();
        let take_all = |room, now| {
            Vec::from_iter(std::iter::from_fn(|| credits.try_take(&BareJid::parse(room).expect("a JID"), 2, now)))
        };
        let mut taken = take_all("busy@rooms.example.com", now);
        assert_eq!((taken.len(), take_all("quiet@rooms.example.com", now).len()), (2, 2));
        taken.pop();
        taken.extend(take_all("busy@rooms.example.com", now));
        assert_eq!(taken.len(), 2);
        assert_eq!(take_all("busy@rooms.example.com", now + STALL_TIMEOUT).len(), 2);
        drop(taken);
        assert!(credits.0.lock().is_empty());
    }
}

//! Ends the subscriptions that an earlier configuration has left in the broker's session.
//!
//! MQTT cannot list a session's subscriptions, and a clean start would discard its messages. The filter is therefore
//! derived from a message: it matches the topic, and its hash is the subscription identifier. Without an identifier,
//! every matching filter is unsubscribed.

use super::echoes::fingerprint;
use super::filter::{Filter, is_valid_topic};
use crate::recent::BoundedMap;

const WAITING_FILTERS_MAX: usize = 1_000;
/// After this many lost connections during UNSUBSCRIBE, the broker is assumed to forbid it.
const DISCONNECTS_MAX: u32 = 2;

#[derive(Default)]
pub(super) struct Leftovers {
    waiting: Vec<Filter>,
    requested: Option<Filter>,
    /// The identifiers and topic hashes that have been examined.
    examined: BoundedMap<Vec<u8>, ()>,
    disconnects: u32,
}

impl Leftovers {
    pub(super) fn push(&mut self, filter: Filter) {
        if !self.waiting.contains(&filter) {
            self.waiting.push(filter);
        }
    }

    /// The filters that may have caused a message. Returns them only once for each identifier or topic.
    pub(super) fn examine(&mut self, topic: &str, id: Option<u32>) -> Vec<Filter> {
        if self.waiting.len() >= WAITING_FILTERS_MAX || !is_valid_topic(topic) {
            return Vec::new();
        }
        let key = match id {
            Some(id) => id.to_be_bytes().to_vec(),
            None => fingerprint(topic.as_bytes()),
        };
        let is_new = self.examined.insert(key, ());
        if !is_new {
            return Vec::new();
        }
        Filter::all_matching(topic).into_iter().filter(|it| id.is_none_or(|id| it.subscription_id() == id)).collect()
    }

    /// Returns the next filter to unsubscribe from, unless a request is unanswered.
    pub(super) fn next_request(&mut self, is_unneeded: impl Fn(&Filter) -> bool) -> Option<&Filter> {
        if self.requested.is_some() || self.disconnects >= DISCONNECTS_MAX {
            return None;
        }
        let at = self.waiting.iter().position(is_unneeded)?;
        self.requested = Some(self.waiting.remove(at));
        self.requested.as_ref()
    }

    pub(super) fn on_answer(&mut self) {
        self.requested = None;
        self.disconnects = 0;
    }

    pub(super) fn on_disconnect(&mut self) {
        if let Some(filter) = self.requested.take() {
            self.waiting.insert(0, filter);
            self.disconnects += 1;
        }
    }
}

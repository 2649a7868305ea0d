//! Remembers which pubsub item stands for each topic's retained message. It does no I/O.
//!
//! An item that the bridge publishes has its topic as its id. Anybody else's item can have any id.

use super::echoes::fingerprint;
use crate::recent::BoundedMap;

/// The last value of a topic.
struct Value {
    item_id: String,
    payload_hash: Vec<u8>,
}

/// The items of one route's node.
#[derive(Default)]
pub(super) struct Items {
    /// `None` after the topic's value has been deleted.
    value_by_topic: BoundedMap<String, Option<Value>>,
    topic_by_item_id: BoundedMap<String, String>,
    /// How many of the bridge's own retractions of each item the node has yet to announce.
    own_retractions: BoundedMap<String, u32>,
}

impl Items {
    fn value(&self, topic: &str) -> Option<&Value> {
        self.value_by_topic.get(topic)?.as_ref()
    }

    /// Whether the node has got this payload as the topic's last value.
    pub(super) fn is_current(&self, topic: &str, payload: &[u8]) -> bool {
        self.value(topic).is_some_and(|value| value.payload_hash == fingerprint(payload))
    }

    /// Records a message from the broker, which the bridge publishes as an item. An empty one retracts the item.
    pub(super) fn on_message(&mut self, topic: &str, payload: &[u8]) {
        if !payload.is_empty() {
            return self.on_item(topic, topic, payload);
        }
        // A node announces a retraction only if it has the item.
        if self.value(topic).is_some_and(|value| value.item_id == topic) {
            let count = self.own_retractions.get(topic).copied().unwrap_or(0);
            self.own_retractions.insert(topic.into(), count + 1);
        }
        self.value_by_topic.insert(topic.into(), None);
    }

    /// Records an item as the value of a topic.
    pub(super) fn on_item(&mut self, item_id: &str, topic: &str, payload: &[u8]) {
        let value = Value { item_id: item_id.into(), payload_hash: fingerprint(payload) };
        self.value_by_topic.insert(topic.into(), Some(value));
        self.topic_by_item_id.insert(item_id.into(), topic.into());
    }

    /// Records that the node has announced a retraction. Returns the topic whose retained message must be deleted:
    /// none if the bridge itself has retracted the item, or if the topic has a newer value.
    pub(super) fn on_retraction(&mut self, item_id: &str) -> Option<String> {
        if let Some(&count @ 1..) = self.own_retractions.get(item_id) {
            self.own_retractions.insert(item_id.into(), count - 1);
            return None;
        }
        let topic = self.topic_by_item_id.get(item_id).map_or(item_id, String::as_str).to_owned();
        let is_last_value = match self.value_by_topic.get(&topic) {
            Some(Some(value)) => value.item_id == item_id,
            Some(None) => false,
            // The item is older than this process.
            None => true,
        };
        if !is_last_value {
            return None;
        }
        self.value_by_topic.insert(topic.clone(), None);
        Some(topic)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retraction_deletes_only_the_last_value_of_a_topic() {
        let mut items = Items::default();
        items.on_item("first", "home/lamp", b"on");
        items.on_item("second", "home/lamp", b"off");
        assert_eq!(items.on_retraction("first"), None);
        assert_eq!(items.on_retraction("second").unwrap(), "home/lamp");
        assert_eq!(items.on_retraction("second"), None);
    }

    #[test]
    fn own_retraction_does_not_delete_the_next_value() {
        let mut items = Items::default();
        for payload in ["", "19", "", "20"] {
            items.on_message("home/hall", payload.as_bytes());
        }
        assert_eq!(items.on_retraction("home/hall"), None);
        assert!(items.is_current("home/hall", b"20"));
        assert_eq!(items.on_retraction("home/hall").unwrap(), "home/hall");
    }
}

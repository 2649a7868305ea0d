//! The replicated records of a shard's service entities ([`vesta_engine::service`]), such as the occupants of rooms.
//! Their content is opaque to the shard.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use vesta_engine::service::RecordChange;
use vesta_xmpp::BareJid;

/// The size at which a chunk ends. A chunk is one Raft proposal, which must fit into a message between routers.
const CHUNK_BYTES_MAX: usize = 256 * 1024;

/// Splits changes to replicated records, such as a room's occupants, into chunks that each fit into one Raft proposal.
pub fn split_into_chunks(changes: Vec<RecordChange>) -> Vec<Vec<RecordChange>> {
    let mut chunks = Vec::new();
    let mut chunk = Vec::new();
    let mut bytes = 0;
    for change in changes {
        bytes += change.name.len() + change.value.as_ref().map_or(0, Bytes::len);
        chunk.push(change);
        if bytes >= CHUNK_BYTES_MAX {
            chunks.push(std::mem::take(&mut chunk));
            bytes = 0;
        }
    }
    if !chunk.is_empty() {
        chunks.push(chunk);
    }
    chunks
}

/// Replicated records (such as occupants), keyed by service entity (such as a room) and then by name. An entity without
/// records has no entry. Clones share an entity's records until one of them changes these.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EntityRecords(BTreeMap<BareJid, Arc<BTreeMap<String, Bytes>>>);

impl EntityRecords {
    /// Sets or removes records of a service entity, such as a room's occupants. Idempotent.
    pub fn apply(&mut self, entity: BareJid, changes: Vec<RecordChange>) {
        let records = Arc::make_mut(self.0.entry(entity.clone()).or_default());
        for RecordChange { name, value } in changes {
            match value {
                Some(value) => records.insert(name, value),
                None => records.remove(&name),
            };
        }
        if records.is_empty() {
            self.0.remove(&entity);
        }
    }

    /// Each service entity with the number of its records.
    pub fn record_counts(&self) -> impl Iterator<Item = (&BareJid, usize)> {
        self.0.iter().map(|(entity, records)| (entity, records.len()))
    }

    pub fn record_count(&self, entity: &BareJid) -> usize {
        self.0.get(entity).map_or(0, |records| records.len())
    }

    pub fn contains(&self, entity: &BareJid) -> bool {
        self.0.contains_key(entity)
    }

    /// The records of a service entity, such as a room's occupants, sorted by name.
    pub fn records(&self, entity: &BareJid) -> Vec<(String, Bytes)> {
        let Some(records) = self.0.get(entity) else { return Vec::new() };
        records.iter().map(|(name, value)| (name.clone(), value.clone())).collect()
    }

    /// Each service entity, such as a room, with the changes that recreate its replicated state, for snapshots.
    pub fn all_as_changes(&self) -> impl Iterator<Item = (&BareJid, Vec<RecordChange>)> {
        let change = |(name, value): (&String, &Bytes)| RecordChange { name: name.clone(), value: Some(value.clone()) };
        self.0.iter().map(move |(entity, records)| (entity, records.iter().map(change).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(name: &str, value: Option<&'static str>) -> RecordChange {
        RecordChange { name: name.into(), value: value.map(Bytes::from) }
    }

    #[test]
    fn entity_is_removed_with_its_last_record() {
        let coven = BareJid::parse("coven@rooms.example.com").expect("a JID");
        let mut entities = EntityRecords::default();
        let joined = vec![change("firstwitch", Some("1")), change("secondwitch", Some("2"))];
        entities.apply(coven.clone(), joined.clone());
        entities.apply(coven.clone(), joined);
        entities.apply(coven.clone(), vec![change("firstwitch", None), change("hag", Some("3"))]);
        assert_eq!(entities.records(&coven), [("hag".into(), "3".into()), ("secondwitch".into(), "2".into())]);
        entities.apply(coven.clone(), vec![change("hag", None), change("secondwitch", None)]);
        assert!(!entities.contains(&coven));
        assert_eq!(entities, EntityRecords::default());
    }

    /// Granting voice to thousands of visitors at once produces more changes than fit in one message.
    #[test]
    fn large_change_sets_are_split_and_small_ones_are_not() {
        let change = |number: usize, bytes: usize| RecordChange {
            name: number.to_string(),
            value: Some(vec![b'x'; bytes].into()),
        };
        let few = vec![change(1, 0), change(2, CHUNK_BYTES_MAX)];
        assert_eq!(split_into_chunks(few.clone()), [few]);
        let many: Vec<_> = (0..2_000).map(|number| change(number, 1_000)).collect();
        let chunks = split_into_chunks(many.clone());
        assert!(chunks.len() > 7 && chunks.iter().all(|chunk| chunk.len() < 300));
        assert_eq!(chunks.concat(), many);
        assert!(split_into_chunks(Vec::new()).is_empty());
    }
}

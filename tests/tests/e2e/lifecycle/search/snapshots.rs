//! Reads a shard's Raft snapshot from a router's disk, and says in which of its parts a text is. `raft/codec` and
//! `shard/state/codec` in the router describe the formats.

use std::collections::BTreeSet;

use prost::Message;
use prost::bytes::Bytes;
use vesta_tests::deployment::Node;
use vesta_tests::process::run_program;

const LENGTH_BYTES: usize = 4;
const CHECKSUM_BYTES: usize = 8;

#[derive(Message)]
struct State {
    #[prost(bytes = "bytes", repeated, tag = "2")]
    sessions: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    departed_sessions: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "4")]
    entities: Vec<Bytes>,
}

#[derive(Message)]
struct Session {
    #[prost(bytes = "bytes", repeated, tag = "2")]
    address: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "4")]
    presence: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "6")]
    directed_presence: Vec<Bytes>,
    #[prost(message, required, tag = "9")]
    resumption: Resumption,
    #[prost(bytes = "bytes", repeated, tag = "13")]
    slots: Vec<Bytes>,
}

#[derive(Message)]
struct Resumption {
    #[prost(bytes = "bytes", repeated, tag = "8")]
    checkpoint: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "9")]
    unacked_messages: Vec<Bytes>,
}

/// The replicated state of a cluster's only shard.
pub struct Snapshot(Bytes);

fn count(bytes: &[u8], text: &str) -> usize {
    bytes.windows(text.len()).filter(|window| *window == text.as_bytes()).count()
}

/// The state in a snapshot's record. It follows its length, and ends at the record's checksum.
fn state_in(record: &[u8]) -> &[u8] {
    let body = &record[..record.len() - CHECKSUM_BYTES];
    let follows_its_length = |start: &usize| {
        let length = u32::try_from(body.len() - start).expect("a small state");
        body[start - LENGTH_BYTES..*start] == length.to_le_bytes()
    };
    let start = (LENGTH_BYTES..=body.len()).find(follows_its_length).expect("a state");
    &body[start..]
}

impl Snapshot {
    /// The router's newest snapshot, if it has one that contains `marker`.
    pub async fn read_with_marker(router: &Node, marker: &str) -> Option<Self> {
        // The router has locked its own database.
        let copy = tempfile::tempdir().expect("a directory");
        let source = router.data_directory().join("raft/log/.");
        run_program("cp", &["-a", source.to_str()?, copy.path().to_str()?]).await;
        let database = fjall::Database::builder(copy.path()).open().expect("a Raft database");
        let snapshots = database.keyspace("snapshots", Default::default).expect("a keyspace");
        let mut records = snapshots.iter().map(|entry| entry.value().expect("a record"));
        let record = records.find(|record| count(record, marker) > 0)?;
        Some(Self(Bytes::copy_from_slice(state_in(&record))))
    }

    /// The places that have `text`.
    pub fn search(&self, text: &str) -> BTreeSet<&'static str> {
        let state = State::decode(self.0.clone()).expect("a shard's state");
        let mut parts =
            vec![("snapshot departed session", state.departed_sessions), ("snapshot record", state.entities)];
        for session in state.sessions {
            let session = Session::decode(session).expect("a session");
            parts.extend([
                ("snapshot session", session.address),
                ("snapshot presence", session.presence),
                ("snapshot directed presence", session.directed_presence),
                ("snapshot slot", session.slots),
                ("snapshot checkpoint", session.resumption.checkpoint),
                ("snapshot unacked message", session.resumption.unacked_messages),
            ]);
        }
        let mut places = BTreeSet::new();
        let mut unexplained = count(&self.0, text);
        for (place, values) in parts {
            for value in values.iter().filter(|value| count(value, text) > 0) {
                eprintln!("{place}: {}", value.escape_ascii());
                unexplained -= count(value, text);
                places.insert(place);
            }
        }
        if unexplained > 0 {
            places.insert("snapshot, in a field that this search does not know");
        }
        places
    }
}

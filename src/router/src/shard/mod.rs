//! A shard: the sessions and service entities (such as rooms) whose bare JIDs hash to it, and the work of its leader.
//!
//! ```text
//! leader     runs each account's events in order, through the engine; exists only on the router that leads the shard
//!    │
//! failover   detached sessions, resumption, redelivery, deduplication, quorum recovery
//!    │
//! delivery   each session's inbox and outbox
//!
//! state      the data that Raft replicates to every voter: sessions, entities' records, and failover data
//! ```
//!
//! Each folder uses only those below it. `failover` calls back into the leader through the trait [`failover::Leader`].
//!
//! A client's frame enters its session's inbox, gets an ack guard, and becomes an event of its account. The engine
//! processes the event, and its stanzas go to outboxes here or are routed to other shards, each with a clone of the
//! guard. When the last clone is done, the frame is accepted. If the leader is lost before that, the manager sends the
//! frame again to the next one.

pub mod delivery;
pub mod failover;
pub mod leader;
pub mod state;

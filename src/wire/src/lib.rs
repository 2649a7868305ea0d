//! The protocols between connection managers and routers: frames, the links that carry them, and their gRPC transport.
//!
//! The connection manager and router crates never depend on each other. Each side uses a [`link::Link`], and the server
//! decides at start-up whether that is an in-process channel or a gRPC stream with mutual TLS. Generated types stay in
//! this crate.
//!
//! | module | subject |
//! |---|---|
//! | [`attach`] | frames between a connection manager and a router |
//! | [`forward`] | frames between routers |
//! | [`raft`] | the messages of a Raft group |
//! | [`cluster`] | cluster membership and admission |
//! | [`administration`] | an operator's requests |
//! | [`pages`] | browsers' requests for the account pages |
//! | [`high_water`] | which stored messages of its account and its rooms a session has received |
//! | [`dedup_keys`] | deduplication keys of the unstored messages that a session has received |
//! | [`erasure`] | the stanzas that an erasure removes from a session's queue |
//! | [`levels`] | the protocol version of each feature |
//! | [`link`] | bounded, ordered, two-way links of frames |
//! | [`pacing`] | how long a frame may wait to share a batch |
//! | [`pool`] | several links between two nodes, for many threads |
//! | [`grpc`] | all of these over HTTP/2 |
//! | [`tls`] | node identity and authentication |
//! | [`metrics`] | counters of traffic sent to other nodes |
//! | `formats` | for tests: the formats written by earlier versions |

pub mod administration;
pub mod attach;
pub mod cluster;
mod convert;
pub mod dedup_keys;
pub mod erasure;
#[cfg(any(test, feature = "testing"))]
pub mod formats;
pub mod forward;
pub mod grpc;
pub mod high_water;
pub mod ids;
pub mod levels;
pub mod link;
pub mod metrics;
pub mod pacing;
pub mod pages;
pub mod peers;
pub mod pool;
pub mod raft;
pub mod tls;

pub use convert::stanza::{stanza_from_bytes, stanza_to_bytes};
pub use ids::{Epoch, ManagerName, NodeId, Sequence, SessionId, ShardId, StreamId, Term};

/// The code that the build script generates from `proto/`. Only [`convert`] and [`grpc`] use it.
mod proto {
    #![allow(missing_docs, clippy::all, reason = "generated code, documented in the .proto files")]
    tonic::include_proto!("vesta.v1");
}

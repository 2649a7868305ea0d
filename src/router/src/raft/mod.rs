//! Runs many Raft groups on one node, using openraft, whose types stay in this module.
//!
//! A [`RaftHost`] keeps the logs of all groups (in memory, or on one shared disk with one fsync per batch) and
//! dispatches the calls of other nodes to the right group. A [`Group`] is one replica: it accepts commands, applies
//! them to a [`Machine`], and reports the leader.
//!
//! ```text
//! Group::propose ─ proposals ─ openraft ─┬─ log ── disk (one thread, one fsync for all groups)
//!                                        ├─ network ── RaftDialer ⇢ RaftAcceptor of the other nodes
//! Group::read ──── machine ◄─────────────┘
//! Group::leadership ◄─ leadership ◄─ openraft's metrics
//! ```
//!
//! This module adds to openraft: batching of proposals (`proposals`); an `is_leader` flag that holds only during the
//! lease (`leadership`); timers instead of ticks (`timers`); a log that refuses to run on damaged data (`marks`); and a
//! leadership transfer with a timeout ([`Group::transfer_leadership`]).
//!
//! | file | subject |
//! |---|---|
//! | `host` | the replicas of a node, dispatch of calls, the node's identity |
//! | `group` | the handle to one replica |
//! | `members` | membership changes and leadership transfers |
//! | `machine`, `snapshots` | replicated state; encoding and storing it without pausing the group |
//! | `proposals` | batching of commands |
//! | `pacer`, `load` | group commit across groups under load |
//! | `leadership` | when this node may act as leader |
//! | `timers` | heartbeat and election timers |
//! | `heartbeats`, `followers` | one heartbeat per pair of nodes for all idle groups; the members' answers |
//! | `log` | the log of a group, for openraft |
//! | `disk` | the writer thread of all groups; in simulations a disk that can crash |
//! | `database`, `marks` | the key layout on disk, and detection of damage |
//! | `codec` | the on-disk format |
//! | `network`, `convert`, `types` | calls to other members; openraft's types and ours |
//! | `settings` | timeouts and sizes |

mod codec;
mod convert;
mod database;
mod disk;
mod failure;
mod followers;
mod group;
mod heartbeats;
mod host;
mod leadership;
mod load;
mod log;
mod machine;
mod marks;
mod members;
mod network;
mod pacer;
mod proposals;
mod settings;
mod snapshots;
mod timers;
mod types;

pub use failure::{FailureHandler, OpenError, aborting_handler};
pub use group::{Group, GroupStatus};
pub use host::{RaftHost, SurvivingState};
pub use leadership::Leadership;
pub use machine::{Machine, RestoreError};
pub use members::MembershipChangeError;
pub use proposals::ProposeError;
pub use settings::{BadSettings, RaftSettings};
pub use snapshots::SnapshotEncoder;

#[cfg(test)]
pub(crate) use disk::testing as simulated;
#[cfg(test)]
mod tests;

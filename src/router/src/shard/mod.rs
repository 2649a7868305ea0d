//! A shard: the sessions of the accounts and the records of the rooms that hash to it, replicated, and the work of its leader.
//!
//! ```text
//!  replicated (every voter)            in memory of the leader
//!  ┌──────────────────────┐   ┌─────────────────────────────────────────┐
//!  │ state: who is bound  │   │ queue: the events of each account       │
//!  │ entities: who is in  │   │ delivery: inbox and outbox per session  │
//!  │ which room           │   │                                         │
//!  │ codec: as log entries│   │                                         │
//!  └──────────────────────┘   └─────────────────────────────────────────┘
//! ```
//!
//! [`leading::Leading`] is made when this node becomes the leader and dropped when it no longer is; it holds the shard's fence.

pub mod codec;
pub mod delivery;
pub mod deposit;
pub mod entities;
pub mod handing_on;
pub mod held_back;
pub mod inbox;
pub mod leading;
pub mod logging;
pub mod message_id;
pub mod outbox;
pub mod overtaken;
pub mod owing;
pub mod ports;
pub mod process;
pub mod queue;
pub mod resuming;
pub mod salvage;
pub mod spreading;
pub mod state;
pub mod testimony;
pub mod turns;
pub mod waiting;
pub mod work;

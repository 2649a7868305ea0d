//! The session-routing tier: who is connected, with which presence, and where each stanza goes.
//!
//! | module | subject |
//! |---|---|
//! | [`raft`] | many Raft groups on one node, on openraft |
//! | [`meta`] | group 0: the cluster's routers, and the placement of shards |
//! | `shard` | a shard's sessions and entities, and the work of its leader |
//! | `links` | links to connection managers and other routers |
//! | [`router`] | the node: its membership, its shards, and the other shards' leaders |
//! | `routing` | a stanza's way from shard to shard |
//! | `retention`, `leftovers` | cleanup of expired messages and of temporary entities |
//! | [`administration`] | requests of operators and other routers |

pub mod administration;
mod clock;
pub mod config;
pub mod inspection;
mod leftovers;
mod links;
mod login;
pub mod meta;
pub mod metrics;
pub mod raft;
mod removals;
mod retention;
pub mod router;
mod routing;
mod shard;
mod sweep;
#[cfg(test)]
mod tests;

pub use config::{LogPlace, RouterConfig};
pub use metrics::RouterMetrics;
pub use router::{Acceptor, Dialers, Parts, Router};

/// Exits, because skipping an undecodable entry would make this replica diverge.
fn unreadable(error: &dyn std::fmt::Display) -> ! {
    tracing::error!(%error, "cannot decode a Raft entry from a newer version; exiting. Upgrade this router");
    std::process::exit(70);
}

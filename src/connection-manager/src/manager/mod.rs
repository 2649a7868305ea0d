//! A running connection manager: its listeners, its periodic tasks and its shutdown.
//!
//! | file | subject |
//! |---|---|
//! | [`handle`], [`control`] | start and stop; changes at run time |
//! | [`listener`] | listening sockets |
//! | [`sweeper`], [`drain`], [`leaderless`] | idle peers, draining, and clients whose routers are unreachable |
//! | [`rebalance`] | moving sessions to new connection managers |

pub(crate) mod control;
pub(crate) mod drain;
pub(crate) mod handle;
pub(crate) mod leaderless;
pub(crate) mod listener;
pub(crate) mod rebalance;
pub(crate) mod sweeper;

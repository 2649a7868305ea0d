//! What is remembered of addresses: failed logins, connections, bans (threats T10, T11).
//!
//! | file | subject |
//! |---|---|
//! | `guesses` | how failed logins are counted and forgotten |
//! | `own` | what this process remembers by itself |
//! | `watch` | asks the memory that all connection managers share, and the own one while that is away |
//!
//! [`Reputation`] is a port: whoever composes the server may give a memory that is shared. Nothing in it must last, and nothing waits for
//! it: connections are let in by what was exchanged a moment ago, and a login goes by the own memory when the shared one is slow.

mod guesses;
mod own;
mod watch;

use std::collections::HashMap;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use async_trait::async_trait;
use vesta_xmpp::BareJid;

pub use own::OwnReputation;
pub use vesta_common::client_address::network_of;
pub(crate) use watch::Watch;

/// So long after the first failed login it and those since are forgotten.
pub const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);

/// A memory of addresses. An address is what [`network_of`] makes of it.
#[async_trait]
pub trait Reputation: fmt::Debug + Send + Sync {
    /// The failed logins that are remembered, by an address at an account.
    async fn failures(&self, address: IpAddr, account: &BareJid) -> Result<Failures, Unavailable>;

    /// Remembers one more, and gives all.
    async fn failed(&self, address: IpAddr, account: &BareJid) -> Result<Failures, Unavailable>;

    /// Somebody at this address has shown to know the account's password: failures there were slips.
    async fn succeeded(&self, address: IpAddr, account: &BareJid) -> Result<(), Unavailable>;

    /// Says how many connections addresses have at this connection manager, and learns what the others have said lately.
    async fn exchange(&self, here: &[(IpAddr, u32)]) -> Result<News, Unavailable>;

    /// Bans an address for a while; one that is banned already, for as long from now.
    async fn ban(&self, address: IpAddr, lasts: Duration) -> Result<(), Unavailable>;

    /// Ends a ban.
    async fn lift(&self, address: IpAddr) -> Result<(), Unavailable>;
}

/// The memory can't be reached, or does not answer in time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unavailable(pub String);

/// Failed logins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Failures {
    /// By one address at one account.
    pub at_account: u32,
    /// By one address, at whatever accounts.
    pub of_address: u32,
}

/// What connection managers tell each other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct News {
    /// How many connections addresses have at the others.
    pub connections: HashMap<IpAddr, u32>,
    /// Which addresses are banned, and for how long yet.
    pub bans: HashMap<IpAddr, Duration>,
}

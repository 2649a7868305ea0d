//! Per-address reputation: failed logins, connection counts and bans (threats T10, T11).
//!
//! | file | subject |
//! |---|---|
//! | `failed_logins` | counting and expiry of failed logins |
//! | `local` | this process's local store |
//! | `tracker` | uses the store shared by all connection managers, or the local one while that is unavailable |
//!
//! [`ReputationStore`] is a trait, so that the code that assembles the server can supply a shared store. The store need
//! not be durable, and nothing blocks on it. Connections are admitted from the most recently exchanged data, and a
//! login falls back to the local store when the shared one is slow.

mod failed_logins;
mod local;
mod tracker;

use std::collections::HashMap;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use async_trait::async_trait;
use vesta_xmpp::BareJid;

pub use local::LocalReputation;
pub(crate) use tracker::ReputationTracker;
pub use vesta_common::client_address::network_of;

/// Failed logins expire together, this long after the first one.
pub const FAILURES_TTL: Duration = Duration::from_secs(600);

/// A store of per-address reputation. Addresses are normalized by [`network_of`].
#[async_trait]
pub trait ReputationStore: fmt::Debug + Send + Sync {
    /// Returns the failure counts of an address, in total and at an account.
    async fn failures(&self, address: IpAddr, account: &BareJid) -> Result<LoginFailureCounts, StoreUnavailable>;

    /// Records a failed login and returns the new counts.
    async fn record_failure(&self, address: IpAddr, account: &BareJid) -> Result<LoginFailureCounts, StoreUnavailable>;

    /// Clears the failures of this address at this account after a successful login.
    async fn record_success(&self, address: IpAddr, account: &BareJid) -> Result<(), StoreUnavailable>;

    /// Publishes this manager's per-address connection counts, and returns the other managers' recent reports.
    async fn sync_connection_counts(
        &self,
        local_connections: &[(IpAddr, u32)],
    ) -> Result<ClusterReport, StoreUnavailable>;

    /// Bans an address for `duration`. An existing ban is reset to last that long from now.
    async fn ban(&self, address: IpAddr, duration: Duration) -> Result<(), StoreUnavailable>;

    /// Ends a ban.
    async fn lift_ban(&self, address: IpAddr) -> Result<(), StoreUnavailable>;
}

/// The store is unreachable or timed out.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct StoreUnavailable(pub String);

/// Counts of failed logins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LoginFailureCounts {
    /// Failures of one address at one account.
    pub per_account: u32,
    /// Failures of one address across all accounts.
    pub per_address: u32,
}

/// The data that connection managers exchange.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterReport {
    /// Connections per address at the other managers.
    pub connection_counts: HashMap<IpAddr, u32>,
    /// The banned addresses, with their remaining time.
    pub bans: HashMap<IpAddr, Duration>,
}

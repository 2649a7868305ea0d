//! The rate limits of the account pages. The counters are in the database, so all routers share them. Passwords have
//! the console's throttle.

use vesta_xmpp::BareJid;

use super::error::{PageError, PageResult};
use super::visit::Visit;
use crate::error::Result;
use crate::state::Admin;
use crate::support::crypto::digest;

/// A rate limit that allows `count` attempts within `seconds`. `name` is part of the names of its counters.
#[derive(Clone, Copy)]
pub(super) struct Limit {
    pub(super) name: &'static str,
    pub(super) count: u64,
    pub(super) seconds: u64,
}

/// Per address: unusable links, and refused forms on the pages of invitations and reset links.
pub(super) const LINK_FAILURES: Limit = Limit { name: "link", count: 30, seconds: 300 };
/// Per address: requests for a reset link or a confirmation link.
pub(super) const RESET_REQUESTS: Limit = Limit { name: "reset-request", count: 10, seconds: 900 };
/// Per account.
pub(super) const RESET_EMAILS: Limit = Limit { name: "reset-email", count: 3, seconds: 3600 };
/// Per account.
pub(super) const CONFIRMATION_EMAILS: Limit = Limit { name: "confirmation-email", count: 5, seconds: 3600 };
/// Per recipient, so that many accounts cannot flood a stranger's mailbox.
pub(super) const CONFIRMATIONS_PER_MAILBOX: Limit = Limit { name: "confirmation-mailbox", count: 10, seconds: 3600 };
/// Per account: submitted forms, each of which may write to the audit log.
pub(super) const CHANGES: Limit = Limit { name: "change", count: 60, seconds: 900 };
/// Per account.
pub(super) const EXPORTS: Limit = Limit { name: "export", count: 5, seconds: 3600 };

impl Limit {
    /// Counts one attempt by `party`, and fails if that exceeds the limit. Returns the counter's name.
    async fn charge(self, admin: &Admin, party: String) -> Result<String> {
        let counter = format!("account-{} {party}", self.name);
        if admin.increment_counter(&counter, self.seconds).await? > self.count {
            Err(failure!(Throttled, "attempts-exceeded", "too many attempts"))
        } else {
            Ok(counter)
        }
    }

    pub(super) async fn charge_account(self, admin: &Admin, account: &BareJid) -> Result<()> {
        self.charge(admin, digest(account.as_str())).await.map(drop)
    }

    /// Addresses that differ only in case or in a `+tag` count as one mailbox.
    pub(super) async fn charge_mailbox(self, admin: &Admin, address: &lettre::Address) -> Result<()> {
        let user = address.user().split('+').next().unwrap_or_default();
        self.charge(admin, digest(format!("{user}@{}", address.domain()).to_lowercase())).await.map(drop)
    }

    /// Charges the visitor's address before `action` runs, so that parallel requests cannot exceed the limit. Refunds
    /// the charge unless `counts` returns true for the outcome. An address that is exempt from limits is not charged.
    pub(super) async fn guard<T>(
        self,
        visit: &Visit,
        counts: fn(&PageResult<T>) -> bool,
        action: impl Future<Output = PageResult<T>>,
    ) -> PageResult<T> {
        let Some(network) = visit.limited_network() else { return action.await };
        let counter = self.charge(&visit.admin, network.to_string()).await.map_err(PageError::from)?;
        let outcome = action.await;
        if counts(&outcome) {
            return outcome;
        }
        let refund = visit.admin.store.decrement_counter(&counter).await;
        if let Err(error) = refund {
            tracing::warn!(%error, "cannot refund a rate limit; the request counts against it");
        }
        outcome
    }
}

//! Limits that an operator has set for one account.

use async_trait::async_trait;
use vesta_xmpp::BareJid;

use super::hooks::Context;
use crate::data::store::StoreError;

/// An account's own limits. Where one is `None`, the general limit applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct AccountLimits {
    /// The most sessions.
    pub sessions: Option<u32>,
    /// Whether a login beyond the session limit ends the oldest session, even if it is connected.
    pub newest_login_wins: Option<bool>,
    /// The most recipients of directed presence per session, which include its rooms.
    pub joined_rooms: Option<u32>,
    /// The most existing rooms that the account has created.
    pub created_rooms: Option<u32>,
    /// The most subscriptions to the rooms of one service.
    pub room_subscriptions: Option<u32>,
}

/// Knows the accounts that have limits of their own.
#[async_trait]
pub trait LimitPolicy: Send + Sync {
    /// The limits of `account` on the context's virtual host.
    async fn limits_of(&self, context: &Context<'_>, account: &BareJid) -> Result<AccountLimits, StoreError>;
}

impl Context<'_> {
    /// The limits of `account` on this virtual host. During a rolling upgrade, no account has limits of its own until
    /// all routers support such limits.
    ///
    /// # Errors
    /// The account's groups cannot be read.
    pub async fn limits_of(&self, account: &BareJid) -> Result<AccountLimits, StoreError> {
        match &self.hooks.limit_policy {
            Some(policy) if self.ports.supports_account_limits() => policy.limits_of(self, account).await,
            _ => Ok(AccountLimits::default()),
        }
    }
}

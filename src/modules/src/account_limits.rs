//! Limits for single accounts and groups, such as bots, that replace the general ones.

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::StoreError;
use vesta_engine::hooks::{AccountLimits, Context, Hooks, LimitPolicy};
use vesta_engine::module::{Module, Spec};
use vesta_engine::session::DIRECTED_PRESENCE_RECIPIENTS_CEILING;
use vesta_xmpp::BareJid;

use crate::account::Account;
use crate::groups::GroupCache;
use crate::manifest::{Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "privacy", section: "account-limits", rank: 1 }]);

const SESSIONS_CEILING: u32 = 1_000;
const ROOMS_CEILING: u32 = DIRECTED_PRESENCE_RECIPIENTS_CEILING as u32;

/// Key `account_limits`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module.
    pub enabled: bool,
    /// Limits for some accounts and groups. For each limit, the first matching entry that sets it counts.
    pub overrides: Vec<Override>,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, overrides: Vec::new() }
    }
}

/// The limits of some accounts. Without the keys `accounts` and `groups`, they apply to all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Override {
    /// Accounts, such as `["bot@example.com"]`.
    pub accounts: Option<Vec<Account>>,
    /// Groups of the virtual host whose members get these limits.
    pub groups: Option<Vec<String>>,
    /// Most sessions, from 1 to 1000. Replaces 64.
    pub sessions: Option<Count<SESSIONS_CEILING>>,
    /// At that limit, a login ends the oldest session instead of being refused.
    pub newest_login_wins: Option<bool>,
    /// Most joined rooms and other recipients of directed presence per session, from 1 to 10000. Replaces 1000.
    pub joined_rooms: Option<Count<ROOMS_CEILING>>,
    /// Replaces `modules.muc.limits.rooms_per_account`. 0 disables the limit.
    pub created_rooms: Option<u32>,
    /// Replaces `modules.mucsub.subscriptions_per_account`, from 1 to 10000.
    pub room_subscriptions: Option<Count<ROOMS_CEILING>>,
}

/// A number from 1 to a maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "u32", into = "u32")]
#[schemars(with = "u32", inline)]
pub struct Count<const MAX: u32>(u32);

impl<const MAX: u32> TryFrom<u32> for Count<MAX> {
    type Error = String;

    fn try_from(count: u32) -> Result<Self, String> {
        if (1..=MAX).contains(&count) { Ok(Self(count)) } else { Err(format!("{count} is not between 1 and {MAX}")) }
    }
}

impl<const MAX: u32> From<Count<MAX>> for u32 {
    fn from(count: Count<MAX>) -> Self {
        count.0
    }
}

/// The module, which finds the configured overrides that apply to an account.
pub(crate) struct Overrides {
    pub(crate) entries: Vec<Override>,
    pub(crate) groups: Arc<GroupCache>,
}

impl Module for Overrides {
    fn name(&self) -> &'static str {
        "account_limits"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        if !self.entries.is_empty() {
            hooks.set_limit_policy(self);
        }
    }
}

impl Overrides {
    /// Whether the entry covers the account: as one for all accounts of the host, by name, or through a group.
    async fn applies(&self, context: &Context<'_>, entry: &Override, account: &BareJid) -> Result<bool, StoreError> {
        let is_for_all = entry.accounts.is_none() && entry.groups.is_none();
        let is_of_this_host = account.domain() == context.host.domain;
        let listed_accounts = entry.accounts.as_deref().unwrap_or_default();
        if (is_for_all && is_of_this_host) || listed_accounts.iter().any(|it| it.0 == *account) {
            return Ok(true);
        }
        // While the groups module is disabled, nobody keeps the groups current.
        let groups = entry.groups.as_deref().unwrap_or_default();
        Ok(context.hooks.has_module("groups") && self.groups.is_in_any(context, account, groups).await?)
    }
}

#[async_trait]
impl LimitPolicy for Overrides {
    async fn limits_of(&self, context: &Context<'_>, account: &BareJid) -> Result<AccountLimits, StoreError> {
        let mut limits = AccountLimits::default();
        for entry in &self.entries {
            if self.applies(context, entry, account).await? {
                limits.sessions = limits.sessions.or(entry.sessions.map(u32::from));
                limits.newest_login_wins = limits.newest_login_wins.or(entry.newest_login_wins);
                limits.joined_rooms = limits.joined_rooms.or(entry.joined_rooms.map(u32::from));
                limits.created_rooms = limits.created_rooms.or(entry.created_rooms);
                limits.room_subscriptions = limits.room_subscriptions.or(entry.room_subscriptions.map(u32::from));
            }
        }
        Ok(limits)
    }
}

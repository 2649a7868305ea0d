//! Answers who is in a group, whether the group lists its members or is a rule.
//!
//! A hidden group of all accounts is a *rule*: each address of a user at its host is a member. It stores no members, so
//! its cost does not depend on the number of accounts. A shared one lists them, because rosters need their names and a
//! version of the list, and `members_max` bounds it.
//!
//! Routers before protocol version 11 know only listed members. So the module's job turns their groups into rules once
//! all routers are upgraded, and then deletes the stored members. In the other direction, a rule stays in force until
//! all members are stored, so that nobody loses a right in between.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use vesta_engine::roster::Group;
use vesta_engine::store::Change;
use vesta_engine::{Store, StoreError};
use vesta_xmpp::{BareJid, Jid};

use super::stored::{ALL_ACCOUNTS_KEY, Header, SUBDOMAIN, member_key, read_member_page, read_members, service_domain};
use crate::catalog::successor;
use crate::entity::stored_values;
use crate::probe_name;

/// A host has one probe account, and more while its password changes.
pub(super) const PROBE_ACCOUNTS_MAX: u32 = 16;

/// The members of one version of a group.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Members {
    /// Those that the group lists. They are shared with the router's cache.
    Listed(Arc<Group>),
    /// All users of this host.
    AllAccounts(String),
}

impl Members {
    /// Whether the user's bare JID is a member.
    pub fn contains(&self, user: &Jid) -> bool {
        match self {
            Self::Listed(group) => group.members.contains(user.bare_str()),
            Self::AllAccounts(host) => is_user_of(host, user),
        }
    }
}

/// The state of a group of all accounts, which is stored under [`ALL_ACCOUNTS_KEY`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mark {
    /// The group is a rule while it is hidden.
    Standing,
    /// The group is about to be shared, so it must list its members.
    BeforeSharing,
    /// The administrator has ended the rule. The mark is removed when the group lists its members.
    Ending,
}

impl Mark {
    const ALL: [Self; 3] = [Self::Standing, Self::BeforeSharing, Self::Ending];

    fn as_str(self) -> &'static str {
        match self {
            Self::Standing => "",
            Self::BeforeSharing => "before-sharing",
            Self::Ending => "ending",
        }
    }

    pub(super) fn parse(value: &[u8]) -> Self {
        Self::ALL.into_iter().find(|mark| mark.as_str().as_bytes() == value).unwrap_or(Self::Standing)
    }

    pub(super) async fn read(store: &dyn Store, group: &BareJid) -> Result<Option<Self>, StoreError> {
        Ok(store.data(group, ALL_ACCOUNTS_KEY).await?.map(|value| Self::parse(&value)))
    }

    pub(super) fn to_store_change(self) -> Change {
        Change::DataPut { key: ALL_ACCOUNTS_KEY.into(), value: self.as_str().into() }
    }
}

/// Whether a rule of `host` covers this address. The accounts of `vesta probe` are in no group.
pub(super) fn is_user_of(host: &str, user: &Jid) -> bool {
    user.domain() == host && user.local().is_some_and(|name| !probe_name::matches_localpart(name))
}

/// Reads up to `limit` of a host's users, in the order of their addresses.
pub(crate) async fn read_users(
    store: &dyn Store,
    host: &str,
    after: Option<&BareJid>,
    limit: u32,
) -> Result<Vec<BareJid>, StoreError> {
    let accounts = store.accounts(host, after, limit.saturating_add(PROBE_ACCOUNTS_MAX)).await?;
    let users = accounts.into_iter().map(|row| row.account).filter(|account| is_user_of(host, account));
    Ok(users.take(limit as usize).collect())
}

/// The group's host, if the group exists and is a rule.
async fn host_of_rule<'a>(store: &dyn Store, group: &'a BareJid) -> Result<Option<&'a str>, StoreError> {
    let is_rule = Header::read(store, group).await?.is_some_and(|header| header.is_rule);
    if !is_rule {
        return Ok(None);
    }
    Ok(group.domain().strip_prefix(SUBDOMAIN).and_then(|rest| rest.strip_prefix('.')))
}

/// Those of the users who are in a group.
pub(super) async fn members_among(
    store: &dyn Store,
    group: &BareJid,
    users: &BTreeSet<Jid>,
) -> Result<Vec<Jid>, StoreError> {
    if let Some(host) = host_of_rule(store, group).await? {
        return Ok(users.iter().filter(|user| is_user_of(host, user)).cloned().collect());
    }
    let found = read_members(store, group, users).await?;
    // A user who is not a member has no stored name.
    Ok(found.into_iter().filter(|(_, name)| name.is_some()).map(|(user, _)| user).collect())
}

/// Whether a user is in a group.
pub(super) async fn is_member(store: &dyn Store, group: &BareJid, user: &Jid) -> Result<bool, StoreError> {
    let members = members_among(store, group, &BTreeSet::from([user.clone()])).await?;
    Ok(!members.is_empty())
}

/// Up to `limit` members whose addresses follow `last`, which is empty for the first page.
pub(super) async fn members_after(
    store: &dyn Store,
    group: &BareJid,
    last: &str,
    limit: usize,
) -> Result<Vec<Jid>, StoreError> {
    let Some(host) = host_of_rule(store, group).await? else {
        return Ok(read_member_page(store, group, &successor(last), limit).await?.into_keys().collect());
    };
    let after = BareJid::parse(last).ok();
    let users = read_users(store, host, after.as_ref(), u32::try_from(limit).unwrap_or(u32::MAX)).await?;
    Ok(users.into_iter().map(Jid::from).collect())
}

/// The groups of its own host that an account is in, by their addresses.
pub(super) async fn groups_of(store: &dyn Store, account: &BareJid) -> Result<BTreeMap<BareJid, Header>, StoreError> {
    let service = service_domain(account.domain());
    let mut groups = BTreeMap::new();
    for (group, _) in stored_values(store, &service, &member_key(account)).await? {
        if let Some(header) = Header::read(store, &group).await? {
            groups.insert(group, header);
        }
    }
    if !is_user_of(account.domain(), account) {
        return Ok(groups);
    }
    for (group, _) in stored_values(store, &service, ALL_ACCOUNTS_KEY).await? {
        if let Some(header) = Header::read(store, &group).await?
            && header.is_rule
        {
            groups.insert(group, header);
        }
    }
    Ok(groups)
}

//! Groups whose members are in each other's rosters, with a mutual subscription.
//!
//! A membership is stored once, by the [`GroupSource`], and a group's members are shared in memory. The engine merges them into the
//! roster when it is read or pushed, and sends presence to them by fan-out, which skips those who are offline.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use vesta_xmpp::payload::roster::{Item, Subscription};
use vesta_xmpp::{BareJid, Jid};

use super::hooks::Context;
use crate::data::store::StoreError;

/// A shared roster group.
#[derive(Debug)]
pub struct Group {
    /// The roster group that its members are shown in.
    pub name: String,
    /// Changes whenever the name or the members change.
    pub version: String,
    /// The members' bare JIDs.
    pub members: BTreeSet<Jid>,
    /// Default roster names for some members. A name that the user has chosen takes precedence.
    pub names: BTreeMap<Jid, String>,
    /// Whether the group is left out of rosters.
    pub is_hidden: bool,
}

/// Finds an account's shared roster groups. After a group changes, the module calls [`Context::groups_changed`] in the context of each
/// member that has a session.
#[async_trait]
pub trait GroupSource: Send + Sync {
    /// The groups that `account` is a member of, as they are now.
    async fn groups_of(&self, context: &Context<'_>, account: &BareJid) -> Result<Vec<Arc<Group>>, StoreError>;
}

/// The shared roster groups that one account is a member of.
#[derive(Clone, Debug, Default)]
pub(crate) struct Groups(Box<[Arc<Group>]>);

impl Groups {
    pub(crate) fn contains(&self, entity: &Jid) -> bool {
        self.names_containing(entity).next().is_some()
    }

    /// The names of the account's groups that also contain `entity`.
    pub(crate) fn names_containing(&self, entity: &Jid) -> impl Iterator<Item = &String> {
        self.0.iter().filter(move |group| group.members.contains(entity.bare_str())).map(|group| &group.name)
    }

    /// The members of all the groups except `account`, without duplicates.
    pub(crate) fn other_members(&self, account: &BareJid) -> Vec<Jid> {
        let mut members: Vec<_> = self
            .0
            .iter()
            .flat_map(|group| &group.members)
            .filter(|it| it.as_str() != account.as_str())
            .cloned()
            .collect();
        members.sort();
        members.dedup();
        members
    }

    /// The roster version that clients see: the `personal` roster's version combined with those of the shared groups.
    pub(crate) fn roster_version(&self, personal: u64) -> String {
        self.0.iter().fold(personal.to_string(), |version, group| format!("{version}-{}", group.version))
    }

    /// Merges the user's own roster item for `contact` with the shared groups, and returns the item that the client sees.
    pub(crate) fn merge_roster_item(&self, contact: &Jid, personal: Option<Item>) -> Option<Item> {
        if contact.is_full() || !self.contains(contact) {
            return personal;
        }
        let mut item = personal.unwrap_or_else(|| Item::new(contact.clone()));
        item.name = item.name.or_else(|| self.0.iter().find_map(|group| group.names.get(contact).cloned()));
        for name in self.names_containing(contact) {
            if !item.groups.contains(name) {
                item.groups.push(name.clone());
            }
        }
        Some(Item { subscription: Subscription::Both, ask: false, approved: false, ..item })
    }
}

/// The account's groups as they were last loaded.
pub(crate) fn cached_groups(context: &Context<'_>) -> Groups {
    context.account.groups.clone().unwrap_or_default()
}

/// Caches the account's groups, if it has sessions.
pub(crate) async fn load(context: &mut Context<'_>) -> Result<(), StoreError> {
    if context.account.groups.is_none() && context.session_count() > 0 {
        context.account.groups = Some(load_for_account(context, &context.account.jid).await?);
    }
    Ok(())
}

/// The account's groups, whether or not it has sessions.
pub(crate) async fn get_or_load(context: &mut Context<'_>) -> Result<Groups, StoreError> {
    load(context).await?;
    match &context.account.groups {
        Some(groups) => Ok(groups.clone()),
        None => load_for_account(context, &context.account.jid).await,
    }
}

/// Any local account's groups, from the store.
pub(crate) async fn load_for_account(context: &Context<'_>, account: &BareJid) -> Result<Groups, StoreError> {
    match &context.hooks.group_source {
        Some(source) => Ok(Groups(source.groups_of(context, account).await?.into())),
        None => Ok(Groups::default()),
    }
}

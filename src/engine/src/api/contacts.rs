//! Combines an account's roster and shared groups into one view of its contacts, for modules that make access
//! decisions.

use std::borrow::Cow;

use vesta_xmpp::{BareJid, Jid};

use super::groups;
use super::groups::Groups;
use super::hooks::Context;
use crate::data::roster::Roster;
use crate::data::store::StoreError;

/// An account's roster combined with its shared groups. Returned by [`Context::contacts`].
pub struct Contacts<'a> {
    account: BareJid,
    roster: Cow<'a, Roster>,
    groups: Groups,
}

impl Contacts<'_> {
    /// Whether `entity` is subscribed to the account's presence.
    pub fn is_presence_subscriber(&self, entity: &Jid) -> bool {
        self.roster.is_subscriber(entity) || self.groups.is_viewer(entity)
    }

    /// Whether the roster shows `entity`, with or without a subscription, or `entity` sees the account in a group.
    pub fn contains(&self, entity: &Jid) -> bool {
        self.roster.items.get(entity.bare_str()).is_some_and(|item| item.listed)
            || self.groups.shows(entity)
            || self.groups.is_viewer(entity)
    }

    /// Whether `entity` has approved or requested a subscription, or shares a group. Unlike a roster item, which
    /// the account can add by itself, each of these needs an action by `entity` or an administrator.
    pub fn has_consented(&self, entity: &Jid) -> bool {
        self.roster.is_subscribed_to(entity)
            || self.is_presence_subscriber(entity)
            || self.groups.shows(entity)
            || self.roster.items.get(entity.bare_str()).is_some_and(|item| item.pending_in.is_some())
    }

    /// Whether the roster shows `entity` in one of these groups.
    pub fn is_in_any_group(&self, entity: &Jid, names: &[String]) -> bool {
        let personal = self.roster.items.get(entity.bare_str()).into_iter().flat_map(|item| &item.groups);
        personal.chain(self.groups.names_containing(entity)).any(|name| names.contains(name))
    }

    /// The name under which the roster shows `contact`: the user's own choice, or else that from a shared group.
    pub fn name_of(&self, contact: &BareJid) -> Option<String> {
        let chosen = self.roster.get(contact).and_then(|item| item.name.clone());
        chosen.or_else(|| self.groups.merge_roster_item(&contact.clone().into(), None)?.name)
    }

    /// Whether all accounts of its domain see the account in a group.
    pub fn is_visible_to_domain(&self) -> bool {
        self.groups.is_public()
    }

    /// Everyone who is subscribed to the account's presence, each once. If it [is visible to its whole
    /// domain](Contacts::is_visible_to_domain), accounts that its roster does not show may be missing.
    pub fn subscribers(&self) -> Vec<Jid> {
        let viewers = self.groups.listed_viewers(&self.account);
        let mut subscribers = Vec::new();
        for contact in self.roster.items.keys() {
            // `viewers` is sorted. It is appended below, so its members are skipped here.
            let is_listed_viewer = viewers.binary_search(contact).is_ok();
            if !is_listed_viewer && !contact.is_full() && self.is_presence_subscriber(contact) {
                subscribers.push(contact.clone());
            }
        }
        subscribers.extend(viewers);
        subscribers
    }

    /// The contacts whose presence the account is subscribed to, in two lists: through the roster, and only through
    /// shared groups.
    pub fn subscriptions(&self) -> (Vec<Jid>, Vec<Jid>) {
        let mut only_through_groups = self.groups.shown_members(&self.account);
        only_through_groups.retain(|member| !self.roster.is_subscribed_to(member));
        let through_roster = self.roster.subscriptions().cloned().collect();
        (through_roster, only_through_groups)
    }
}

impl Context<'_> {
    /// The contacts of the context's account.
    pub async fn contacts(&mut self) -> Result<Contacts<'_>, StoreError> {
        let account = self.account.jid.clone();
        let groups = groups::get_or_load(self).await?;
        Ok(Contacts { account, groups, roster: Cow::Borrowed(self.account.roster(self.ports).await?) })
    }

    /// Like [`Context::contacts`], but without the shared groups.
    pub async fn personal_contacts(&mut self) -> Result<Contacts<'_>, StoreError> {
        let account = self.account.jid.clone();
        Ok(Contacts {
            account,
            groups: Groups::default(),
            roster: Cow::Borrowed(self.account.roster(self.ports).await?),
        })
    }

    /// The contacts of another local account, from the store.
    pub async fn contacts_of(&self, account: &BareJid) -> Result<Contacts<'static>, StoreError> {
        let roster = Cow::Owned(self.store().roster(account).await?.into());
        Ok(Contacts { account: account.clone(), roster, groups: groups::load_for_account(self, account).await? })
    }
}

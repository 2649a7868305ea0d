//! Notifies an account's sessions and contacts when its shared groups change.

use std::collections::BTreeSet;

use vesta_xmpp::{Envelope, Flags, Jid, PresenceType, StanzaType};

use super::saving::push_items;
use crate::api::groups::get_or_load;
use crate::api::hooks::Context;
use crate::data::audience::Audience;
use crate::data::store::StoreError;
use crate::rfc6121::presence::send_to_viewers;

impl Context<'_> {
    /// Reloads the account's shared groups and pushes the roster items of the `affected` contacts. New group members
    /// get the account's presence, and former ones get unavailable presence.
    pub async fn groups_changed(&mut self, affected: Vec<Jid>) -> Result<(), StoreError> {
        self.group_view_changed(affected.iter().cloned().collect(), affected.into_iter().collect()).await
    }

    /// Reloads the account's shared groups. `contacts` are those whom the account may have begun or ceased to see.
    /// `viewers` are those who may have begun or ceased to see the account.
    pub async fn group_view_changed(
        &mut self,
        mut contacts: BTreeSet<Jid>,
        mut viewers: Audience,
    ) -> Result<(), StoreError> {
        self.account.groups = None;
        let groups = get_or_load(self).await?;
        let account = self.account.jid.clone();
        let roster = self.account.roster(self.ports).await?;
        // The account is neither its own viewer nor its own contact.
        let is_included = false;
        viewers.set(&account, is_included);
        contacts.remove(account.as_str());
        // A viewer's roster item shows a different subscription now, so it is pushed too.
        contacts.extend(
            roster.items().filter(|it| it.listed && viewers.contains(&it.contact)).map(|it| it.contact.clone()),
        );
        // The affected viewers are split into `current`, who see the account now, and `former`, who do not. If the
        // account sees an affected viewer in a group, that viewer's item is pushed too. Unless `viewers` covers a whole
        // domain, its `exceptions` list all of its addresses.
        let is_whole_domain = viewers.domain.is_some();
        let current = if is_whole_domain {
            contacts.extend(groups.shown_members(&account).into_iter().filter(|it| viewers.contains(it)));
            viewers.combine(&groups.audience(&account), |is_affected, is_viewer| is_affected && is_viewer)
        } else {
            contacts.extend(viewers.exceptions.iter().filter(|it| groups.shows(it)).cloned());
            viewers.exceptions.iter().filter(|it| groups.is_viewer(it)).cloned().collect()
        };
        let former = viewers.combine(&current, |is_affected, is_viewer| is_affected && !is_viewer);
        push_items(self, &Vec::from_iter(contacts), Flags::BULK);
        if !viewers.is_empty() {
            for session in self.sessions().iter() {
                let Some(available) = &session.available else { continue };
                let unavailable =
                    Envelope::new(StanzaType::Presence(PresenceType::Unavailable)).with_from(session.jid.clone());
                send_to_viewers(self, &available.stanza, current.clone()).await;
                send_to_viewers(self, &unavailable, former.clone()).await;
            }
        }
        Ok(())
    }
}

//! Notifies an account's sessions and contacts when its shared groups change.

use vesta_xmpp::{Envelope, Flags, Jid, PresenceType, StanzaType};

use super::saving::push_items;
use crate::api::groups::get_or_load;
use crate::api::hooks::Context;
use crate::data::store::StoreError;

impl Context<'_> {
    /// Reloads the account's shared groups and pushes the roster items of the `affected` contacts. New group members get the account's
    /// presence, and former ones get unavailable presence.
    pub async fn groups_changed(&mut self, mut affected: Vec<Jid>) -> Result<(), StoreError> {
        self.account.groups = None;
        self.account.roster(self.ports).await?;
        let groups = get_or_load(self).await?;
        affected.retain(|contact| contact.as_str() != self.account.jid.as_str());
        push_items(self, &affected, Flags::BULK);
        affected
            .retain(|contact| !self.account.last_known_roster().is_some_and(|roster| roster.is_subscriber(contact)));
        let (joined, left): (Vec<_>, Vec<_>) = affected.into_iter().partition(|contact| groups.contains(contact));
        for session in self.sessions() {
            let Some(available) = &session.available else { continue };
            let unavailable =
                Envelope::new(StanzaType::Presence(PresenceType::Unavailable)).with_from(session.jid.clone());
            for (mut stanza, to) in [(Envelope::clone(&available.stanza), &joined), (unavailable, &left)] {
                stanza.flags.set(Flags::BULK);
                self.fan_out(stanza, to);
            }
        }
        Ok(())
    }
}

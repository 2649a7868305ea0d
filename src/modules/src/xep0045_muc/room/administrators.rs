//! Applies a change to the administrators of all rooms (`modules.muc.administrators`) to the occupants.

use vesta_xmpp::payload::muc::Affiliation;

use super::broadcast::PresenceUpdate;
use super::{Effects, Occupant, Room};

impl Room {
    /// Gives the occupants who have become or ceased to be administrators their new affiliations. That removes a former
    /// administrator who could not join now.
    pub(crate) fn review_administrators(&mut self) -> Effects {
        let mut effects = Effects::default();
        let mut outdated = Vec::from_iter(self.occupants().filter(|it| self.has_outdated_rank(it)).cloned());
        // Former administrators come first, so that they do not see the other changes with their old rank.
        outdated.sort_by_key(|it| self.is_administrator(&it.jid));
        for mut occupant in outdated {
            let was_administrator = occupant.is_service_administrator;
            occupant.is_service_administrator = self.is_administrator(&occupant.jid);
            self.put_occupant(occupant.clone());
            let change = (was_administrator, self.affiliation(&occupant.jid));
            self.apply_affiliation(&[occupant], change, &PresenceUpdate::default(), &mut effects);
        }
        effects
    }

    fn has_outdated_rank(&self, occupant: &Occupant) -> bool {
        // The record of an earlier release does not say whether the occupant has joined as an administrator.
        let is_shut_out = match self.affiliation(&occupant.jid) {
            Affiliation::Outcast => true,
            Affiliation::None => self.config.is_members_only,
            Affiliation::Member | Affiliation::Admin | Affiliation::Owner => false,
        };
        is_shut_out || occupant.is_service_administrator != self.is_administrator(&occupant.jid)
    }
}

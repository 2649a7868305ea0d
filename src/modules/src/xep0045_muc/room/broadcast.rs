//! Broadcasts an occupant's presence (XEP-0045 §7.2.2, §7.2.4, §17.3). Each event has three variants:
//!
//! | recipients | receive it | see the real JID | status codes |
//! |---|---|---|---|
//! | the occupant's own sessions | always | yes | all, and 110 |
//! | moderators; everyone in a non-anonymous room | if the occupant's role is broadcast | yes | the public ones |
//! | other occupants | if the occupant's role is broadcast | no | the public ones |

use std::sync::Arc;

use bytes::Bytes;
use vesta_engine::service::Outgoing;
use vesta_xmpp::envelope::Name;
use vesta_xmpp::payload::muc::owner::Destroy;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::payload::muc::{Actor, Affiliation, AffiliationVersions, Item, Role};
use vesta_xmpp::{Element, Envelope, Flags, Jid, PresenceType, StanzaError, StanzaType, ns};

use super::presence::unavailable_presence;
use super::privileges::{Privilege, has_privilege};
use super::{Effects, Occupant, Room};

/// A change of an occupant's presence, to be broadcast.
#[derive(Clone, Debug, Default)]
pub(crate) struct PresenceUpdate {
    /// Whether the presence is of type `unavailable`.
    pub(super) is_unavailable: bool,
    /// Whether the occupant has just joined.
    pub(super) is_join: bool,
    /// The children that the client has sent.
    pub(super) content: Bytes,
    /// Status codes for all recipients.
    pub(super) statuses: Vec<Status>,
    /// Status codes for the occupant's own sessions only.
    pub(super) self_presence_statuses: Vec<Status>,
    /// The new version of the affiliation list, if any: one field for all recipients, one for the occupant's own
    /// sessions.
    pub(super) affiliation_versions: Option<AffiliationVersions>,
    pub(super) self_affiliation_versions: Option<AffiliationVersions>,
    /// The new nick, in a nick change.
    pub(super) new_nick: Option<String>,
    /// The moderator or administrator who caused the change.
    pub(super) actor: Option<Actor>,
    /// The human-readable reason.
    pub(super) reason: Option<String>,
    /// Set if the occupant leaves because the room is destroyed.
    pub(super) destroy: Option<Destroy>,
}

/// The byte budget for unusually large presences in a joining user's occupant list, which must fit into that user's
/// outbound queue. Beyond it, such presences are sent without their content.
const LARGE_PRESENCES_BYTES_MAX: usize = 512 << 10;
const LARGE_PRESENCE_THRESHOLD_BYTES: usize = 1024;
/// The estimated size of the elements that the room adds to a presence.
const ROOM_ELEMENTS_BYTES: usize = 384;

impl PresenceUpdate {
    /// The occupant's current available presence.
    pub(super) fn available(occupant: &Occupant) -> Self {
        Self { content: occupant.presence(), ..Self::default() }
    }

    /// The occupant leaves, or is removed for the reasons in `statuses`.
    pub(super) fn unavailable(statuses: &[Status]) -> Self {
        Self { is_unavailable: true, statuses: statuses.to_vec(), ..Self::default() }
    }
}

impl Room {
    /// Broadcasts a presence change. The occupant's own sessions come last, because self-presence marks the end of the
    /// presence list (§7.1).
    pub(super) fn broadcast_presence(&self, occupant: &Occupant, update: &PresenceUpdate, effects: &mut Effects) {
        if self.is_visible(occupant) {
            self.broadcast_to_others(occupant, update, effects);
        }
        self.send_self_presence(occupant, update, occupant.session_jids().collect(), effects);
    }

    /// Sends an occupant's presence to the subscribers and the other occupants. Only those who may see the real JID get
    /// it.
    fn broadcast_to_others(&self, occupant: &Occupant, update: &PresenceUpdate, effects: &mut Effects) {
        self.notify_of_presence(occupant, update, effects);
        let others = self.occupants().filter(|other| other.address != occupant.address);
        let (with_jid_access, without_jid_access): (Vec<_>, Vec<_>) =
            others.partition(|other| self.sees_real_jids(other));
        let is_own = false;
        for (recipients, with_real_jid) in [(with_jid_access, true), (without_jid_access, false)] {
            let to: Vec<Jid> = recipients.into_iter().flat_map(Occupant::session_jids).collect();
            if !to.is_empty() {
                let stanza = Arc::new(self.presence_of(occupant, update, with_real_jid, is_own));
                effects.outgoing_stanzas.push(Outgoing { stanza, to });
            }
        }
    }

    /// Sends available or unavailable presence to the others when an occupant becomes visible or hidden without joining
    /// or leaving, so that no ghost occupant remains. `was_visible` is the result of [`Room::is_visible`] before the
    /// change.
    pub(super) fn broadcast_visibility_change(&self, occupant: &Occupant, was_visible: bool, effects: &mut Effects) {
        match (was_visible, self.is_visible(occupant)) {
            (true, false) => self.broadcast_to_others(occupant, &PresenceUpdate::unavailable(&[]), effects),
            (false, true) => self.broadcast_to_others(occupant, &PresenceUpdate::available(occupant), effects),
            _ => {}
        }
    }

    /// Sends self-presence to the occupant's sessions in `to`.
    pub(super) fn send_self_presence(
        &self,
        occupant: &Occupant,
        update: &PresenceUpdate,
        to: Vec<Jid>,
        effects: &mut Effects,
    ) {
        let with_real_jid = true;
        let is_own = true;
        let stanza = Arc::new(self.presence_of(occupant, update, with_real_jid, is_own));
        effects.outgoing_stanzas.push(Outgoing { stanza, to });
    }

    /// Sends the existing occupants' presence to a joining session (§7.2.2), moderators first. Those beyond the limit
    /// are recorded in `omitted_nicks`, so that `announce_sender` broadcasts their presence when they speak.
    pub(super) fn send_occupant_list(&mut self, newcomer: &Occupant, session: &Jid, effects: &mut Effects) {
        let with_real_jid = self.sees_real_jids(newcomer);
        let others = || self.occupants().filter(|it| self.is_visible(it) && it.address != newcomer.address);
        let moderators = others().filter(|it| it.role >= Role::Moderator);
        let mut all = moderators.chain(others().filter(|it| it.role < Role::Moderator));
        let is_own = false;
        let mut large_presences_bytes = 0;
        for other in all.by_ref().take(self.occupant_list_max) {
            let mut update = PresenceUpdate::available(other);
            if update.content.len() > LARGE_PRESENCE_THRESHOLD_BYTES {
                large_presences_bytes += update.content.len();
                if large_presences_bytes > LARGE_PRESENCES_BYTES_MAX {
                    update.content.clear();
                }
            }
            effects.send_to(session, self.presence_of(other, &update, with_real_jid, is_own));
        }
        let omitted: Vec<_> = all.map(|it| it.nick().to_owned()).collect();
        self.omitted_nicks.extend(omitted);
    }

    /// Answers a presence probe for an occupant (RFC 6121 §4.3). Routers send probes for sessions that may have missed
    /// the presence.
    ///
    /// # Errors
    /// `jid-malformed` for an invalid nick.
    pub(crate) fn answer_probe(&self, session: &Jid, nick: &str) -> Result<Effects, StanzaError> {
        let Some(requester) = self.occupant(session) else { return self.reply_not_in_room(session, nick) };
        let mut effects = Effects::default();
        match self.occupant_by_nick(nick) {
            Some(own) if own.address == requester.address => {
                self.send_self_presence(own, &PresenceUpdate::available(own), vec![session.clone()], &mut effects);
                self.send_newest_message(session, &mut effects);
            }
            Some(other) if self.is_visible(other) => {
                let with_real_jid = self.sees_real_jids(requester);
                let is_own = false;
                let presence = self.presence_of(other, &PresenceUpdate::available(other), with_real_jid, is_own);
                effects.send_to(session, presence);
            }
            // A hidden occupant gets the same answer as a nick that nobody has.
            _ => {
                let item = Item { affiliation: Some(Affiliation::None), role: Some(Role::None), ..Item::default() };
                effects.send_to(session, unavailable_presence(self.occupant_jid(nick)?.into(), item, Vec::new()));
            }
        }
        Ok(effects)
    }

    /// Retransmits the newest archived message to an occupant. A session that lacks this message then also gets those
    /// before it.
    pub(crate) fn send_newest_message(&self, session: &Jid, effects: &mut Effects) {
        if self.occupant(session).is_some()
            && let Some(newest) = self.history.in_flight_messages().last()
        {
            effects.send_to(session, newest);
        }
    }

    /// The occupants whose presence is broadcast, up to the number that a joining user receives.
    pub(crate) fn visible_occupants(&self) -> impl Iterator<Item = &Occupant> {
        self.occupants().filter(|it| self.is_visible(it)).take(self.occupant_list_max)
    }

    /// Whether an occupant's presence is broadcast.
    pub(super) fn is_visible(&self, occupant: &Occupant) -> bool {
        occupant.is_presence_broadcast && self.config.broadcast_roles.contains(&occupant.role)
    }

    /// Broadcasts a sender's presence ahead of their message if some occupants have not received it yet.
    pub(super) fn announce_sender(&mut self, nick: &str, effects: &mut Effects) {
        let was_omitted = self.omitted_nicks.remove(nick);
        let Some(sender) = self.occupants.get_mut(nick) else { return };
        let is_first_broadcast = !sender.is_presence_broadcast;
        if !was_omitted && !is_first_broadcast {
            return;
        }
        sender.is_presence_broadcast = true;
        let sender = sender.clone();
        if is_first_broadcast {
            effects.records_to_put.push(sender.to_record_change());
        }
        self.broadcast_presence(&sender, &PresenceUpdate::available(&sender), effects);
    }

    pub(super) fn sees_real_jids(&self, occupant: &Occupant) -> bool {
        self.config.is_non_anonymous || has_privilege(occupant.role, Privilege::SeeRealJids)
    }

    /// Builds an occupant's presence. `is_own` selects the variant for the occupant's own sessions.
    pub(super) fn presence_of(
        &self,
        occupant: &Occupant,
        update: &PresenceUpdate,
        with_real_jid: bool,
        is_own: bool,
    ) -> Envelope {
        let user = self.presence_user_element(occupant, update, with_real_jid, is_own);
        let kind = if update.is_unavailable { PresenceType::Unavailable } else { PresenceType::Available };
        let mut stanza = Envelope::new(StanzaType::Presence(kind)).with_from(occupant.address.clone());
        let mut content = Vec::with_capacity(update.content.len() + ROOM_ELEMENTS_BYTES);
        user.to_element().write(&mut content, ns::CLIENT);
        occupant_id(&occupant.id).write(&mut content, ns::CLIENT);
        if let Some(hats) = self.hats_of(&occupant.jid)
            && !update.is_unavailable
        {
            hats.write(&mut content, ns::CLIENT);
        }
        content.extend_from_slice(&update.content);
        stanza.payload = Some(Name::new(ns::MUC_USER, "x"));
        stanza.flags.set(Flags::MUC_USER);
        stanza.content = content.into();
        stanza
    }

    /// The `muc#user` element of an occupant's presence. The arguments are those of `presence_of`.
    fn presence_user_element(
        &self,
        occupant: &Occupant,
        update: &PresenceUpdate,
        with_real_jid: bool,
        is_own: bool,
    ) -> User {
        let jid = occupant.sessions.last().map(|session| session.jid.clone());
        // A nick change also sends unavailable presence, but the occupant keeps the role.
        let is_leaving = update.is_unavailable && update.new_nick.is_none();
        let item = Item {
            affiliation: Some(self.affiliation(&occupant.jid.clone().into())),
            role: Some(if is_leaving { Role::None } else { occupant.role }),
            jid: if with_real_jid { jid } else { None },
            nick: update.new_nick.clone(),
            actor: update.actor.clone(),
            reason: update.reason.clone(),
        };
        let mut statuses = update.statuses.clone();
        if is_own {
            statuses.extend(&update.self_presence_statuses);
            statuses.push(Status::OwnPresence);
            statuses.sort();
        }
        let own_versions = if is_own { update.self_affiliation_versions.as_ref() } else { None };
        let versions = own_versions.or(update.affiliation_versions.as_ref()).cloned();
        User { items: vec![item], statuses, destroy: update.destroy.clone(), versions, ..User::default() }
    }
}

/// Builds an `<occupant-id/>` element (XEP-0421).
pub(super) fn occupant_id(id: &str) -> Element {
    Element::new(ns::OCCUPANT_ID, "occupant-id").with("id", id)
}

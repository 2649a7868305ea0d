//! Owner use cases: configuring and destroying a room (XEP-0045 §10.1, §10.2, §10.9).

use std::collections::{BTreeMap, BTreeSet};

use vesta_engine::service::Outgoing;
use vesta_xmpp::payload::data_form::{Field, FieldKind, Form, FormKind};
use vesta_xmpp::payload::muc::admin;
use vesta_xmpp::payload::muc::owner::Destroy;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::payload::muc::{Affiliation, Item, Role};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Jid, MessageType, StanzaError};

use super::broadcast::PresenceUpdate;
use super::config::{RoomConfig, SUBSCRIPTION_FIELD, shortens_retention};
use super::privileges::initial_role;
use super::subscriber_list::Audience;
use super::{Effects, Room};
use crate::destruction::{Act, Guard};
use crate::refusal::Refusal;
use crate::xep0045_muc::subscription::Node;

/// The configuration form's field that lists the owners.
pub(crate) const OWNERS_FIELD: &str = "muc#roomconfig_roomowners";

/// The form fields that list users, each with the affiliation that it grants. Owners come last, so a user in both lists
/// becomes an owner.
const AFFILIATION_FIELDS: [(&str, &str, Affiliation); 2] =
    [("muc#roomconfig_roomadmins", "Administrators", Affiliation::Admin), (OWNERS_FIELD, "Owners", Affiliation::Owner)];

impl Room {
    /// Checks that `requester` is an owner.
    ///
    /// # Errors
    /// `forbidden` (§10.2, §10.9).
    pub(crate) fn check_owner(&self, requester: &Jid) -> Result<(), StanzaError> {
        if self.affiliation(requester) < Affiliation::Owner {
            return Err(Condition::Forbidden.into());
        }
        Ok(())
    }

    /// The configuration form for an owner (§10.2).
    pub(crate) fn configuration_form(&self) -> Form {
        let mut form = self.config.to_form(FormKind::Form);
        if !self.subscribers.settings.enabled {
            form.fields.retain(|field| field.name.as_deref() != Some(SUBSCRIPTION_FIELD));
        }
        for (name, label, affiliation) in AFFILIATION_FIELDS {
            let kind = Some(FieldKind::JidMulti);
            let label = Some(label.into());
            let people =
                self.affiliates.iter().filter(|(_, it)| it.affiliation == affiliation).map(|(jid, _)| jid.as_str());
            form.fields.push(Field { kind, label, ..Field::new(name, people) });
        }
        form
    }

    /// Applies an owner's configuration form, which is empty for an instant room (§10.1.2), filled in (§10.1.3, §10.2),
    /// or cancelled. Cancelling destroys a room that was never configured.
    ///
    /// # Errors
    /// Those of [`RoomConfig::with_form`] and [`Room::apply_changes`]; `bad-request` for a form that is neither
    /// submitted nor cancelled; `not-allowed` if `guard` refuses a shorter retention.
    pub(crate) fn configure(&mut self, requester: &Jid, form: &Form, guard: Guard) -> Result<Effects, Refusal> {
        match form.kind {
            FormKind::Cancel if self.is_locked => return Ok(self.destroy(&Destroy::default())),
            FormKind::Cancel => return Ok(Effects::default()),
            FormKind::Submit => {}
            FormKind::Form | FormKind::Result => return Err(Condition::BadRequest.into()),
        }
        let mut config = self.config.with_form(form)?;
        if shortens_retention(self.config.retention_days, config.retention_days) {
            guard.may_destroy(Act::ShortenRetention { has_messages: !self.is_locked })?;
        }
        // While the service has subscriptions disabled, the form cannot change the room's option for them.
        if !self.subscribers.settings.enabled {
            config.allows_subscription = self.config.allows_subscription;
        }
        let items = self.affiliation_changes(form)?;
        let mut effects = if items.is_empty() {
            Effects::default()
        } else {
            let invites = true;
            self.apply_changes(requester, &admin::Query { items }, invites)?
        };
        let before = std::mem::replace(&mut self.config, config);
        self.log_retention_change(requester, &before);
        let was_locked = self.is_locked;
        self.is_locked = false;
        self.store_config(&mut effects);
        self.reconfigure_subscribers(&before, &mut effects);
        self.reconfigure_occupants(&before, &mut effects);
        if !was_locked && before != self.config {
            self.broadcast_statuses(self.config_change_statuses(&before), &mut effects);
        }
        effects.destroys_room = self.is_empty_and_temporary();
        Ok(effects)
    }

    fn log_retention_change(&self, requester: &Jid, before: &RoomConfig) {
        let old_days = before.retention_days;
        let new_days = self.config.retention_days;
        if old_days != new_days {
            tracing::info!(room = %self.jid, by = requester.bare_str(), old_days, new_days, "a room's retention changes");
        }
    }

    /// Applies the configuration that has replaced `before` to the occupants: who is visible, who may stay, and who
    /// has voice.
    fn reconfigure_occupants(&mut self, before: &RoomConfig, effects: &mut Effects) {
        if before.broadcast_roles != self.config.broadcast_roles {
            for occupant in self.occupants() {
                let was_visible = occupant.is_presence_broadcast && before.broadcast_roles.contains(&occupant.role);
                self.broadcast_visibility_change(occupant, was_visible, effects);
            }
        }
        if self.config.is_members_only {
            self.remove_non_members(effects);
        }
        if before.is_for_announcements != self.config.is_for_announcements {
            self.reset_voice(effects);
        } else if before.restricts_voice() && !self.config.restricts_voice() {
            self.grant_voice_to_all(effects);
        }
    }

    /// Notifies occupants and subscribers of changes to the room itself.
    pub(crate) fn broadcast_statuses(&self, statuses: Vec<Status>, effects: &mut Effects) {
        let stanza = self.message_from_room(MessageType::Groupchat, &User { statuses, ..User::default() });
        effects.notifications.extend(self.notification(Node::Config, Audience::Everyone, || stanza.clone()));
        effects.outgoing_stanzas.push(Outgoing { stanza: stanza.into(), to: self.all_sessions() });
    }

    /// The affiliation changes that follow from a form's lists of administrators and owners.
    fn affiliation_changes(&self, form: &Form) -> Result<Vec<Item>, StanzaError> {
        let mut changes = BTreeMap::new();
        for (name, _, affiliation) in AFFILIATION_FIELDS {
            let Some(field) = form.field(name) else { continue };
            let requested = field.values.iter().filter(|jid| !jid.is_empty()).map(|jid| BareJid::parse(jid));
            let requested: BTreeSet<_> = requested.collect::<Result<_, _>>().map_err(|_| Condition::NotAcceptable)?;
            let has_affiliation =
                |person: &BareJid| self.affiliates.get(person).is_some_and(|it| it.affiliation == affiliation);
            // A user who is dropped from this list loses the affiliation, unless the other list grants a new one.
            for person in self.affiliates.keys() {
                if has_affiliation(person) && !requested.contains(person) {
                    changes.entry(person.clone()).or_insert(Affiliation::None);
                }
            }
            for person in requested {
                if !has_affiliation(&person) {
                    changes.insert(person, affiliation);
                }
            }
        }
        let item = |(person, affiliation): (BareJid, Affiliation)| Item {
            affiliation: Some(affiliation),
            jid: Some(person.into()),
            ..Item::default()
        };
        Ok(changes.into_iter().map(item).collect())
    }

    /// §10.2.1: the status codes that notify occupants of the configuration changes since `before`.
    fn config_change_statuses(&self, before: &RoomConfig) -> Vec<Status> {
        let mut statuses = Vec::new();
        if before.is_logged != self.config.is_logged {
            statuses.push(if self.config.is_logged { Status::LoggingOn } else { Status::LoggingOff });
        }
        if before.is_non_anonymous != self.config.is_non_anonymous {
            statuses.push(if self.config.is_non_anonymous { Status::NonAnonymous } else { Status::SemiAnonymous });
        }
        // Those two options have status codes of their own, so they are left out of the comparison.
        let without_privacy =
            |config: &RoomConfig| RoomConfig { is_logged: true, is_non_anonymous: true, ..config.clone() };
        if without_privacy(before) != without_privacy(&self.config) {
            statuses.push(Status::ConfigurationChanged);
        }
        statuses
    }

    /// Gives each participant and visitor the role that they would get on joining now.
    fn reset_voice(&mut self, effects: &mut Effects) {
        let non_moderators: Vec<_> = self.occupants().filter(|it| it.role < Role::Moderator).cloned().collect();
        for occupant in non_moderators {
            let role = initial_role(self.affiliation(&occupant.jid.clone().into()), &self.config);
            if role != occupant.role {
                self.set_role(occupant.nick(), role, PresenceUpdate::default(), effects);
            }
        }
    }

    fn remove_non_members(&mut self, effects: &mut Effects) {
        let non_members = self.occupants().filter(|it| self.affiliation(&it.jid.clone().into()) < Affiliation::Member);
        let nicks: Vec<_> = non_members.map(|it| it.nick().to_owned()).collect();
        for nick in nicks {
            self.remove_occupant(&nick, &PresenceUpdate::unavailable(&[Status::MembersOnly]), effects);
        }
    }

    /// Destroys the room (§10.9) and tells every occupant the alternate venue, if any.
    pub(crate) fn destroy(&mut self, destroy: &Destroy) -> Effects {
        let mut effects = Effects::default();
        let update = PresenceUpdate { destroy: Some(destroy.clone()), ..PresenceUpdate::unavailable(&[]) };
        self.end_all_subscriptions(&update, &mut effects);
        let occupants = std::mem::take(&mut self.occupants);
        self.nicks_by_session.clear();
        for occupant in occupants.values() {
            let removed = super::Occupant { role: Role::None, ..occupant.clone() };
            self.send_self_presence(&removed, &update, occupant.session_jids().collect(), &mut effects);
            effects.records_to_remove.push(occupant.to_record_removal());
        }
        effects.destroys_room = true;
        effects
    }
}

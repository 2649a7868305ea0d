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

use super::config::RoomConfig;
use super::telling::Telling;
use super::{Effects, Room};

/// The configuration form's field that lists the owners.
pub(in super::super) const OWNERS: &str = "muc#roomconfig_roomowners";

/// The form fields that list users, each with the affiliation that it grants. Owners come last, so a user in both lists becomes an owner.
const PEOPLE: [(&str, &str, Affiliation); 2] =
    [("muc#roomconfig_roomadmins", "Administrators", Affiliation::Admin), (OWNERS, "Owners", Affiliation::Owner)];

impl Room {
    /// Checks that `requester` is an owner.
    ///
    /// # Errors
    /// `forbidden` (§10.2, §10.9).
    pub(in super::super) fn check_owner(&self, asker: &Jid) -> Result<(), StanzaError> {
        if self.affiliation(asker) < Affiliation::Owner {
            return Err(Condition::Forbidden.into());
        }
        Ok(())
    }

    /// The configuration form for an owner (§10.2).
    pub(in super::super) fn configuration_form(&self) -> Form {
        let mut form = self.config.to_form(FormKind::Form);
        for (name, label, affiliation) in PEOPLE {
            let (kind, label) = (Some(FieldKind::JidMulti), Some(label.into()));
            let people =
                self.people.iter().filter(|(_, it)| it.affiliation == affiliation).map(|(jid, _)| jid.as_str());
            form.fields.push(Field { kind, label, ..Field::new(name, people) });
        }
        form
    }

    /// Applies an owner's configuration form, which is empty for an instant room (§10.1.2), filled in (§10.1.3, §10.2), or cancelled.
    /// Cancelling destroys a room that was never configured.
    ///
    /// # Errors
    /// Those of [`RoomConfig::changed_by`] and [`Room::apply_changes`]; `bad-request` for a form that is neither submitted nor cancelled.
    pub(in super::super) fn configure(&mut self, asker: &Jid, form: &Form) -> Result<Effects, StanzaError> {
        match form.kind {
            FormKind::Cancel if self.is_locked => return Ok(self.end(&Destroy::default())),
            FormKind::Cancel => return Ok(Effects::default()),
            FormKind::Submit => {}
            FormKind::Form | FormKind::Result => return Err(Condition::BadRequest.into()),
        }
        let config = self.config.changed_by(form)?;
        let items = self.people_in(form)?;
        let mut effects = match items.is_empty() {
            true => Effects::default(),
            false => self.change(asker, &admin::Query { items })?,
        };
        let before = std::mem::replace(&mut self.config, config);
        let was_locked = std::mem::replace(&mut self.is_locked, false);
        self.keep_config(&mut effects);
        if before.told_roles != self.config.told_roles {
            for occupant in self.occupants() {
                let was_told = occupant.is_told && before.told_roles.contains(&occupant.role);
                self.follow_visibility(occupant, was_told, &mut effects);
            }
        }
        if self.config.is_members_only {
            self.remove_others_than_members(&mut effects);
        }
        if before.is_moderated && !self.config.is_moderated {
            self.give_all_voice(&mut effects);
        }
        if !was_locked && before != self.config {
            self.announce(self.news_since(&before), &mut effects);
        }
        effects.ends = self.is_over();
        Ok(effects)
    }

    /// Notifies all occupants of changes to the room itself.
    pub(in super::super) fn announce(&self, statuses: Vec<Status>, effects: &mut Effects) {
        let stanza = self.own_message(MessageType::Groupchat, &User { statuses, ..User::default() }).into();
        effects.send.push(Outgoing { stanza, to: self.everybody() });
    }

    /// The affiliation changes that follow from a form's lists of administrators and owners.
    fn people_in(&self, form: &Form) -> Result<Vec<Item>, StanzaError> {
        let mut changes = BTreeMap::new();
        for (name, _, affiliation) in PEOPLE {
            let Some(field) = form.field(name) else { continue };
            let wanted = field.values.iter().filter(|jid| !jid.is_empty()).map(|jid| BareJid::parse(jid));
            let wanted: BTreeSet<_> = wanted.collect::<Result<_, _>>().map_err(|_| Condition::NotAcceptable)?;
            let is_one = |person: &BareJid| self.people.get(person).is_some_and(|it| it.affiliation == affiliation);
            for person in self.people.keys().filter(|person| is_one(person) && !wanted.contains(*person)) {
                changes.entry(person.clone()).or_insert(Affiliation::None);
            }
            changes.extend(wanted.into_iter().filter(|person| !is_one(person)).map(|person| (person, affiliation)));
        }
        let item =
            |(person, to): (BareJid, _)| Item { affiliation: Some(to), jid: Some(person.into()), ..Item::default() };
        Ok(changes.into_iter().map(item).collect())
    }

    /// §10.2.1: the status codes that notify occupants of the configuration changes since `before`.
    fn news_since(&self, before: &RoomConfig) -> Vec<Status> {
        let mut news = Vec::new();
        if before.is_logged != self.config.is_logged {
            news.push(if self.config.is_logged { Status::LoggingOn } else { Status::LoggingOff });
        }
        if before.is_non_anonymous != self.config.is_non_anonymous {
            news.push(if self.config.is_non_anonymous { Status::NonAnonymous } else { Status::SemiAnonymous });
        }
        let private = |config: &RoomConfig| RoomConfig { is_logged: true, is_non_anonymous: true, ..config.clone() };
        if private(before) != private(&self.config) {
            news.push(Status::ConfigurationChanged);
        }
        news
    }

    fn remove_others_than_members(&mut self, effects: &mut Effects) {
        let others = self.occupants().filter(|it| self.affiliation(&it.jid.clone().into()) < Affiliation::Member);
        for nick in others.map(|it| it.nick().to_owned()).collect::<Vec<_>>() {
            self.remove(&nick, &Telling::gone(&[Status::MembersOnly]), effects);
        }
    }

    /// Destroys the room (§10.9) and tells every occupant the alternate venue, if any.
    pub(in super::super) fn end(&mut self, destroy: &Destroy) -> Effects {
        let mut effects = Effects::default();
        let occupants = std::mem::take(&mut self.occupants);
        self.nicks.clear();
        for occupant in occupants.values() {
            let telling = Telling { destroy: Some(destroy.clone()), ..Telling::gone(&[]) };
            let gone = super::Occupant { role: Role::None, ..occupant.clone() };
            self.tell_self(&gone, &telling, occupant.addresses().collect(), &mut effects);
            effects.forget.push(occupant.no_record());
        }
        effects.ends = true;
        effects
    }
}

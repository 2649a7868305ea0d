//! Storage of a room's state: persistent data is in the store under the room's JID, and the room's shard replicates one
//! record per occupant through Raft.
//!
//! | where | name | value |
//! |---|---|---|
//! | store | `room` | the configuration as a submitted form, and the room's other metadata |
//! | store | `subject` | the message that set the subject |
//! | store | `subject-by:{hash}`, `moderated-by:{hash}` | the occupant id of a subject's author, or of a moderator |
//! | store | [`VCARD_KEY`] | the room's vCard |
//! | store | `person:{bare JID}` | an affiliation, a reserved nick |
//! | store | `subscriber:{bare JID}` | a subscription |
//! | store | `group-reference:{hash}` | a group's affiliation |
//! | store | [`DIRECTORY_KEY`] | the disco listing of a public room |
//! | store | [`creator_key`] | the listing of any room, keyed by its creator |
//! | store | [`REMOVE_WHEN_EMPTY_KEY`] | marks the room as temporary |
//! | store | [`RETENTION_DAYS_KEY`] | the room's own retention, by which the store prunes |
//! | shard | the nick | an occupant: account, role, sessions with their presence |
//!
//! Structured values are XML, so that a newer version can add content that an older one ignores.

use std::sync::Arc;

use bytes::Bytes;
use vesta_engine::account_id::AccountId;
use vesta_engine::message_store::StoredMessage;
use vesta_engine::service::{REMOVE_WHEN_EMPTY_KEY, RecordChange};
use vesta_engine::shard_request::Encoded;
use vesta_engine::store::{Change, RETENTION_DAYS_KEY, parse_retention_days};
use vesta_xmpp::payload::data_form::{Form, FormKind};
use vesta_xmpp::payload::muc::{Affiliation, Item, Role};
use vesta_xmpp::{BareJid, Element, Envelope, Jid, ns};

use super::avatar::avatar_hashes;
use super::config::RoomConfig;
use super::hats::Hat;
use super::{Affiliate, Effects, Occupant, OccupantSession, Room, RoomEnvironment};
use crate::groups::REFERENCE_KEY_PREFIX;
use crate::xep0045_muc::messages::without_muc_user;
use crate::xep0045_muc::requests::GroupAffiliation;
use crate::xep0045_muc::subscription;
use crate::xep0045_muc::subscription::Subscription;

/// The key of a room's configuration and metadata. The triggers of the table `catalog_entries` also name it.
pub(crate) const ROOM_KEY: &str = "room";
pub(super) const SUBJECT_KEY: &str = "subject";
pub(crate) const AFFILIATION_KEY_PREFIX: &str = "person:";
/// The key of a public room's disco listing.
pub(crate) const DIRECTORY_KEY: &str = "directory";

/// The key that marks a room as created by `account`.
pub(crate) fn creator_key(account: &BareJid) -> String {
    format!("made-by:{account}")
}

/// The key of an account's affiliation.
pub(crate) fn affiliation_key(account: &BareJid) -> String {
    [AFFILIATION_KEY_PREFIX, account.as_str()].concat()
}

/// The affiliation in the value of an [`affiliation_key`].
pub(crate) fn stored_affiliation(value: &[u8]) -> Affiliation {
    Affiliate::parse(value).map(|it| it.affiliation).unwrap_or_default()
}

/// Whether a stored value is the affiliation `outcast`.
pub(crate) fn is_ban(value: &[u8]) -> bool {
    stored_affiliation(value) == Affiliation::Outcast
}

/// The key of a room's vCard.
pub(crate) const VCARD_KEY: &str = "vcard";

/// A room's entry in the directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DirectoryEntry {
    /// The room's human-readable name.
    pub(crate) name: String,
    /// For a temporary room, the cluster generation in which it exists. `None` for a persistent room.
    pub(crate) temporary_room_generation: Option<u64>,
}

impl DirectoryEntry {
    pub(super) fn to_bytes(&self) -> Bytes {
        let listing = Element::new("", "room").with("name", &self.name);
        listing.with_optional("generation", self.temporary_room_generation.map(|it| it.to_string())).to_bytes("")
    }

    /// Parses the value stored under [`DIRECTORY_KEY`] or [`ROOM_KEY`]. Returns `None` if it is malformed.
    pub(crate) fn parse(value: &[u8]) -> Option<Self> {
        let listing = Element::parse(value).ok()?;
        let generation = listing.attribute("generation").and_then(|value| value.parse().ok());
        Some(Self { name: listing.attribute("name")?.to_owned(), temporary_room_generation: generation })
    }

    /// Whether the room exists in this cluster generation.
    pub(crate) fn exists_in_generation(&self, generation: u64) -> bool {
        self.temporary_room_generation.is_none_or(|it| it == generation)
    }
}

impl Room {
    /// Restores a room from its stored state. Returns `None` if the store has no room with this JID.
    ///
    /// `data` holds the room's values in the store, `records` its occupant records in the shard, and `newest` the
    /// newest messages in its archive.
    pub(crate) fn load(
        jid: &BareJid,
        data: &[(String, Bytes)],
        records: &[(String, Bytes)],
        newest: &[StoredMessage],
        environment: RoomEnvironment,
    ) -> Option<Self> {
        let value = |key| data.iter().find(|(name, _)| name == key).map(|(_, value)| value);
        let stored = Element::parse(value(ROOM_KEY)?).ok()?;
        let config = Form::parse(stored.child(ns::DATA_FORMS, "x")?).ok()?;
        let mut config = RoomConfig::default().with_form(&config).ok()?;
        // The retention is read from its own key, because an earlier release that rewrites the form drops that field.
        config.retention_days = value(RETENTION_DAYS_KEY).and_then(|it| parse_retention_days(it)).unwrap_or(0);
        let engine_limits = environment.engine_limits;
        let mut room = Self::empty(jid.clone(), config, stored.attribute("secret")?.to_owned(), environment);
        room.is_locked = stored.attribute("locked").is_some();
        room.creator = stored.attribute("maker").and_then(|creator| BareJid::from_prepared(creator).ok());
        room.hats = stored.children().filter(|child| child.is(ns::HATS, "hat")).filter_map(read_hat).collect();
        room.subject = value(SUBJECT_KEY).and_then(|value| Envelope::read_standalone(value).ok());
        room.avatar_hashes = value(VCARD_KEY)
            .and_then(|card| Element::parse(card).ok())
            .map(|it| avatar_hashes(&it))
            .unwrap_or_default();
        for (key, value) in data {
            let person = key.strip_prefix(AFFILIATION_KEY_PREFIX).and_then(|jid| BareJid::from_prepared(jid).ok());
            if let Some(person) = person {
                room.affiliates.insert(person, Affiliate::parse(value)?);
            } else if key.starts_with(subscription::KEY_PREFIX) {
                room.restore_subscription(key, value);
            } else if key.starts_with(REFERENCE_KEY_PREFIX) {
                room.restore_group_affiliation(value);
            }
        }
        room.compute_affiliations_version();
        room.restore_occupants(records);
        room.restore_history(newest, engine_limits);
        Some(room)
    }

    fn restore_subscription(&mut self, key: &str, value: &Bytes) {
        let Some((account, subscription)) = Subscription::parse_entry(key, value) else {
            tracing::error!(room = %self.jid, "skipping a corrupt subscription; the user has to subscribe again");
            return;
        };
        self.subscribers.insert(account, subscription);
    }

    fn restore_group_affiliation(&mut self, value: &[u8]) {
        let Some(reference) = Element::parse(value).ok().as_ref().and_then(GroupAffiliation::decode) else {
            tracing::error!(room = %self.jid, "skipping a corrupt reference to a group; add the group again");
            return;
        };
        self.groups.affiliations.insert(reference.group, reference.affiliation);
    }

    fn restore_occupants(&mut self, records: &[(String, Bytes)]) {
        for (nick, value) in records {
            let Some(occupant) = self.read_occupant(nick, value) else {
                tracing::error!(room = %self.jid, nick, "skipping a corrupt occupant record; the occupant has to rejoin");
                continue;
            };
            self.put_occupant(occupant);
        }
    }

    /// Fills the history with archived messages. A message that cannot be parsed is left out.
    fn restore_history(&mut self, messages: &[StoredMessage], limits: vesta_engine::engine::Limits) {
        for message in messages {
            let stanza = message.parse_with_size_limit(&self.jid, self.archive_ids, limits);
            let Some(stanza) = stanza.and_then(without_muc_user) else { continue };
            let author = Element::parse(&message.stanza).ok().and_then(|it| vesta_engine::audit::author(&it));
            self.add_to_history(Arc::new(stanza), message.arrival_time(), author);
        }
    }

    /// Stores the configuration and the room's listings.
    pub(super) fn store_config(&self, effects: &mut Effects) {
        let is_temporary = !self.config.is_persistent && self.subscribers.is_empty();
        let temporary_room_generation = is_temporary.then_some(self.cluster_generation);
        let room = room_record(&self.occupant_id_secret, &self.config)
            .with_optional("generation", temporary_room_generation.map(|it| it.to_string()))
            .with_optional("locked", self.is_locked.then_some("true"))
            .with_optional("maker", self.creator.as_ref().map(|creator| creator.as_str()))
            .with_children(self.hats.iter().map(|(uri, hat)| hat_element(uri, hat)));
        effects.store_changes.push(Change::DataPut { key: ROOM_KEY.into(), value: room.to_bytes("") });
        let listing = DirectoryEntry { name: self.config.name.clone(), temporary_room_generation };
        if let Some(creator) = &self.creator {
            effects.store_changes.push(Change::DataPut { key: creator_key(creator), value: listing.to_bytes() });
        }
        effects.store_changes.push(if self.config.is_public && !self.is_locked {
            Change::DataPut { key: DIRECTORY_KEY.into(), value: listing.to_bytes() }
        } else {
            Change::DataRemove { key: DIRECTORY_KEY.into() }
        });
        let retention = retention_record(&self.config).unwrap_or(Change::DataRemove { key: RETENTION_DAYS_KEY.into() });
        effects.store_changes.push(retention);
        effects.store_changes.push(if self.persists_when_empty() {
            Change::DataRemove { key: REMOVE_WHEN_EMPTY_KEY.into() }
        } else {
            Change::DataPut { key: REMOVE_WHEN_EMPTY_KEY.into(), value: Bytes::from_static(b"true") }
        });
    }

    /// Stores all persistent state of a newly created room.
    pub(crate) fn store_all(&self) -> Effects {
        let mut effects = Effects::default();
        self.store_config(&mut effects);
        for person in self.affiliates.keys() {
            self.store_affiliate(person, &mut effects);
        }
        effects
    }

    /// Stores or removes a user's affiliation record.
    pub(super) fn store_affiliate(&self, person: &BareJid, effects: &mut Effects) {
        let key = affiliation_key(person);
        effects.store_changes.push(match self.affiliates.get(person) {
            Some(affiliate) => Change::DataPut { key, value: affiliate.to_bytes() },
            None => Change::DataRemove { key },
        });
    }

    /// Stores the subject.
    pub(super) fn store_subject(&self, effects: &mut Effects) {
        if let Some(subject) = &self.subject {
            let mut value = Vec::new();
            subject.write_standalone(&mut value);
            effects.store_changes.push(Change::DataPut { key: SUBJECT_KEY.into(), value: value.into() });
        }
    }

    /// Adds or replaces an occupant.
    pub(super) fn put_occupant(&mut self, occupant: Occupant) {
        let nick = occupant.nick().to_owned();
        self.nicks_by_session.extend(occupant.session_jids().map(|session| (session, nick.clone())));
        self.occupants.insert(nick, occupant);
    }

    /// Removes and returns an occupant.
    pub(super) fn take_occupant(&mut self, nick: &str) -> Option<Occupant> {
        let occupant = self.occupants.remove(nick)?;
        for session in occupant.session_jids() {
            self.nicks_by_session.remove(&session);
        }
        Some(occupant)
    }

    /// Parses an occupant record. `None` if it is corrupt.
    fn read_occupant(&self, nick: &str, value: &[u8]) -> Option<Occupant> {
        let stored = Element::parse(value).ok()?;
        let jid = BareJid::from_prepared(stored.attribute("jid")?).ok()?;
        let sessions: Vec<_> = stored.children().map(read_session).collect::<Option<_>>()?;
        if sessions.is_empty() {
            return None;
        }
        // The record omits the id if it equals the account's JID.
        let account_id = AccountId::new(stored.attribute("account-id").unwrap_or(jid.as_str()));
        Some(Occupant {
            address: self.jid.with_resource(nick).ok()?,
            id: self.occupant_id(&account_id),
            account_id,
            jid,
            role: Role::from_name(stored.attribute("role")?)?,
            group_affiliation: stored.attribute("by-group").and_then(Affiliation::from_name).unwrap_or_default(),
            is_service_administrator: stored.attribute("administrator").is_some(),
            is_presence_broadcast: stored.attribute("unheard").is_none(),
            sessions,
        })
    }
}

/// Builds the part of the record under [`ROOM_KEY`] that every room has: its secret, name and configuration.
pub(super) fn room_record(secret: &str, config: &RoomConfig) -> Element {
    let room = Element::new("", "room").with("secret", secret).with("name", &config.name);
    room.with_child(config.to_form(FormKind::Submit).to_element())
}

/// The change that stores a room's own retention, if it has one.
pub(super) fn retention_record(config: &RoomConfig) -> Option<Change> {
    let days = config.retention_days;
    (days > 0).then(|| Change::DataPut { key: RETENTION_DAYS_KEY.into(), value: days.to_string().into() })
}

fn hat_element(uri: &str, hat: &Hat) -> Element {
    let element = Element::new(ns::HATS, "hat").with("uri", uri).with("title", &hat.title);
    element.with_optional("hue", hat.hue.as_deref())
}

/// Parses a stored hat, and returns it with its URI.
fn read_hat(stored: &Element) -> Option<(String, Hat)> {
    let hat = Hat { title: stored.attribute("title")?.to_owned(), hue: stored.attribute("hue").map(str::to_owned) };
    Some((stored.attribute("uri")?.to_owned(), hat))
}

/// Parses a session in an occupant record. Its children are those of the session's presence.
fn read_session(stored: &Element) -> Option<OccupantSession> {
    let mut presence = Vec::new();
    for child in stored.children() {
        child.write(&mut presence, ns::CLIENT);
    }
    let jid = Jid::from_prepared(stored.attribute("jid")?).ok()?;
    Some(OccupantSession { jid, presence: presence.into() })
}

/// Writes the start tag of an element without children, so that the caller can append raw content.
fn write_start_tag(element: &Element, output: &mut Vec<u8>) {
    let empty_tag = element.to_bytes("");
    output.extend_from_slice(empty_tag.strip_suffix(b"/>").unwrap_or(&empty_tag));
    output.push(b'>');
}

impl Occupant {
    /// The change that writes this occupant to the shard's replicated state.
    pub(super) fn to_record_change(&self) -> RecordChange {
        let mut value = Vec::with_capacity(256);
        write_start_tag(&self.record_attributes(), &mut value);
        for session in &self.sessions {
            write_start_tag(&Element::new(ns::CLIENT, "session").with("jid", session.jid.as_str()), &mut value);
            // The presence is copied as raw bytes, because parsing it would cost more than building the rest of the
            // occupant's record.
            value.extend_from_slice(&session.presence);
            value.extend_from_slice(b"</session>");
        }
        value.extend_from_slice(b"</occupant>");
        RecordChange { name: self.nick().to_owned(), value: Some(value.into()) }
    }

    /// The root element of the occupant's record, without its sessions. Attributes with default values are left out.
    fn record_attributes(&self) -> Element {
        let has_own_account_id = self.account_id.as_str() != self.jid.as_str();
        let by_group = (self.group_affiliation != Affiliation::None).then(|| self.group_affiliation.name());
        Element::new("", "occupant")
            .with("jid", self.jid.as_str())
            .with("role", self.role.name())
            .with_optional("account-id", has_own_account_id.then_some(self.account_id.as_str()))
            .with_optional("unheard", (!self.is_presence_broadcast).then_some("true"))
            .with_optional("by-group", by_group)
            .with_optional("administrator", self.is_service_administrator.then_some("true"))
    }

    /// The change that removes this occupant from the shard's replicated state.
    pub(super) fn to_record_removal(&self) -> RecordChange {
        RecordChange { name: self.nick().to_owned(), value: None }
    }
}

impl Affiliate {
    pub(super) fn to_bytes(&self) -> Bytes {
        let nick = self.nick.clone();
        let reason = self.reason.clone();
        let item = Item { affiliation: Some(self.affiliation), nick, reason, ..Item::default() };
        let hats = self.hats.iter().map(|uri| Element::new(ns::HATS, "hat").with("uri", uri));
        item.to_element(ns::MUC_ADMIN).with_children(hats).to_bytes("")
    }

    fn parse(value: &[u8]) -> Option<Self> {
        let stored = Element::parse(value).ok()?;
        let Item { affiliation, nick, reason, .. } = Item::parse(&stored).ok()?;
        let hats = stored.children().filter(|child| child.is(ns::HATS, "hat"));
        let hats = hats.filter_map(|hat| hat.attribute("uri").map(str::to_owned)).collect();
        Some(Self { affiliation: affiliation.unwrap_or(Affiliation::None), nick, reason, hats })
    }
}

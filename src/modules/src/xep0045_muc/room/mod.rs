//! A room as a state machine without I/O, clock or randomness: each stanza updates the state and returns [`Effects`].
//!
//! | file | subject |
//! |---|---|
//! | `mod` | the room's state, and the effects of its operations |
//! | `privileges` | the privilege tables of §5 |
//! | `config` | the configuration and its form |
//! | `presence` | joining, changing nick or presence, leaving (§7.1 to §7.7, §7.14) |
//! | `rate_limits` | per-minute rate limits |
//! | `broadcast` | presence broadcast: the recipients, and the details that each sees |
//! | `messages` | groupchat messages, private messages, the subject (§7.4, §7.5, §8.1) |
//! | `moderation` | message retraction |
//! | `invitations` | invitations and voice requests (§7.8, §7.13) |
//! | `affiliations` | roles and affiliations (§8, §9, §10.3 to §10.8) |
//! | `groups` | affiliations through groups |
//! | `administrators` | changes to the list of the administrators of all rooms |
//! | `versions` | versioning of the affiliation list |
//! | `registration` | registration, which grants membership and reserves a nick (§7.10, §9.9) |
//! | `subscriber_list`, `subscribers` | users who take part without joining (MUC/Sub), and the rules for them |
//! | `hats` | labels displayed for users |
//! | `owner` | configuring and destroying the room (§10.1, §10.2, §10.9) |
//! | `history` | the discussion history for joining users |
//! | `authors` | how an erasure finds the room |
//! | `records` | how the state is stored |

mod administrators;
mod affiliations;
pub(super) mod authors;
mod avatar;
mod broadcast;
pub(super) mod config;
pub(super) mod groups;
mod hats;
mod history;
mod invitations;
mod messages;
mod moderation;
mod owner;
mod presence;
pub(super) mod privileges;
mod rate_limits;
mod records;
mod registration;
pub(super) mod stored;
mod subscriber_list;
mod subscribers;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use vesta_engine::Timestamp;
use vesta_engine::account_id::AccountId;
use vesta_engine::archive_ids::ArchiveIds;
use vesta_engine::extension::MessageEventKind;
use vesta_engine::service::{Outgoing, RecordChange};
use vesta_engine::store::Change;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::payload::muc::{Affiliation, Role};
use vesta_xmpp::{BareJid, Envelope, FullJid, Jid};

use super::settings::Limits;
use super::subscription;
use super::subscription::Notification;
use super::subscription::period::Period;

pub(super) use config::HISTORY_MESSAGES_MAX;
pub(crate) use config::RoomConfig;
use hats::Hat;
use history::History;
pub(super) use messages::AcceptedMessage;
pub(super) use moderation::{LEGACY_MODERATION_NAMESPACE, Retraction, TOMBSTONE_FEATURE};
pub(super) use owner::OWNERS_FIELD;
pub(super) use presence::{JoinRequest, broadcast_payload, leave_confirmation, not_in_room_presence};
use rate_limits::RateLimiter;
pub(super) use records::{
    AFFILIATION_KEY_PREFIX, DIRECTORY_KEY, DirectoryEntry, ROOM_KEY, VCARD_KEY, affiliation_key, creator_key, is_ban,
    stored_affiliation,
};
use subscriber_list::Subscribers;
use versions::AffiliationsVersion;

/// The state of one room.
#[derive(Debug)]
pub(crate) struct Room {
    pub(super) jid: BareJid,
    pub(super) config: RoomConfig,
    /// Whether the room is created but not yet configured. Only its owner may join a locked room (§10.1.3).
    pub(super) is_locked: bool,
    /// The user who created the room by joining it.
    creator: Option<BareJid>,
    /// The secret that makes occupant ids specific to this room (XEP-0421).
    occupant_id_secret: String,
    /// The cluster generation. A temporary room is discarded when the generation changes.
    cluster_generation: u64,
    administrators: Arc<[BareJid]>,
    /// Whether somebody has been taken off `administrators` since the room last checked who may stay.
    pub(super) has_former_administrators: bool,
    archive_ids: ArchiveIds,
    /// The id of the newest archived message; never 0. Joining sessions are given this id, so that they know which
    /// message precedes the next one that they receive.
    newest_archive_id: u64,
    affiliates: BTreeMap<BareJid, Affiliate>,
    pub(super) groups: groups::RoomGroups,
    affiliations_version: AffiliationsVersion,
    /// The room's hats, by URI.
    hats: BTreeMap<String, Hat>,
    /// The occupants, by nick.
    occupants: BTreeMap<String, Occupant>,
    /// The nick of each joined session.
    nicks_by_session: HashMap<Jid, String>,
    pub(super) subscribers: Subscribers,
    subject: Option<Envelope>,
    history: History,
    /// Includes the authors of all unarchived messages in `history`.
    unarchived_authors: Vec<authors::UnarchivedAuthor>,
    domain_retention_days: u32,
    rate_limiter: RateLimiter,
    /// The maximum number of occupants whose presence a joining user receives.
    occupant_list_max: usize,
    /// Nicks that were omitted from a joining user's occupant list because of `occupant_list_max`.
    omitted_nicks: BTreeSet<String>,
    /// The hashes of the avatars in the room's vCard (XEP-0486).
    pub(super) avatar_hashes: Vec<String>,
}

/// The settings that a room receives from its service.
#[derive(Clone, Debug)]
pub(crate) struct RoomEnvironment {
    /// The cluster generation. A temporary room that was stored in another generation is discarded.
    pub(super) cluster_generation: u64,
    /// The service administrators, who own every room.
    pub(super) administrators: Arc<[BareJid]>,
    /// The rate and size limits.
    pub(super) limits: Limits,
    /// The engine's limits, which bound the size of a stored message.
    pub(super) engine_limits: vesta_engine::engine::Limits,
    /// Converts between archive entries and the ids that clients see.
    pub(super) archive_ids: ArchiveIds,
    /// The domain's retention. 0 keeps messages forever.
    pub(super) retention_days: u32,
    /// The settings for subscriptions.
    pub(super) subscriptions: subscription::Config,
}

/// The persistent data that a room has about a user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Affiliate {
    affiliation: Affiliation,
    /// The user's reserved nick.
    nick: Option<String>,
    reason: Option<String>,
    /// The URIs of the user's hats.
    hats: Vec<String>,
}

/// An occupant: one nick, and the sessions of one account that share it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Occupant {
    /// The occupant JID: the room's JID with the nick as its resource.
    pub(super) address: FullJid,
    /// The account's real JID.
    pub(super) jid: BareJid,
    account_id: AccountId,
    pub(super) role: Role,
    /// The affiliation that the room's groups gave the account when they were last applied.
    group_affiliation: Affiliation,
    /// Whether the account was an administrator of all rooms at the last review.
    is_service_administrator: bool,
    /// The occupant id, which is stable across nick changes (XEP-0421).
    id: String,
    /// Whether this occupant's presence was broadcast. A large room does not broadcast every occupant's.
    is_presence_broadcast: bool,
    /// The session whose presence was broadcast most recently comes last. The list is empty only for a stand-in that is
    /// not in the room: a subscriber, or the absent sender of a post.
    sessions: Vec<OccupantSession>,
}

/// A session in the room.
#[derive(Clone, Debug, PartialEq, Eq)]
struct OccupantSession {
    jid: Jid,
    /// The children of the session's latest presence, except those meant only for the room.
    presence: Bytes,
}

/// The writes and stanzas that result from a room operation. They are applied in the order of the fields.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    /// First, these changes are written durably.
    pub(super) store_changes: Vec<Change>,
    /// The subscriptions that have ended, which are written together with `store_changes`.
    pub(super) ended_subscriptions: Vec<(BareJid, Period)>,
    /// Webhooks learn of these changes once they are written: the user, and the new affiliation or state.
    pub(super) membership_events: Vec<(MessageEventKind, BareJid, &'static str)>,
    /// Second, the shard replicates these occupant records, so that no occupant is announced before its record is
    /// committed.
    pub(super) records_to_put: Vec<RecordChange>,
    /// Third, these stanzas are sent.
    pub(super) outgoing_stanzas: Vec<Outgoing>,
    /// Fourth, these events are sent to subscribers.
    pub(super) notifications: Vec<Notification>,
    /// Last, the shard replicates the removal of these occupant records. If the leader dies first, the request is
    /// retried at the next leader, which sends the stanzas again.
    pub(super) records_to_remove: Vec<RecordChange>,
    /// Whether the room is deleted afterwards: it was destroyed, or it is temporary and its last occupant has left.
    pub(super) destroys_room: bool,
}

impl Effects {
    /// Appends the effects of the next operation.
    pub(super) fn merge(mut self, next: Self) -> Self {
        let Self {
            store_changes,
            ended_subscriptions,
            membership_events,
            records_to_put,
            outgoing_stanzas,
            notifications,
            records_to_remove,
            destroys_room,
        } = next;
        self.store_changes.extend(store_changes);
        self.ended_subscriptions.extend(ended_subscriptions);
        self.membership_events.extend(membership_events);
        self.records_to_put.extend(records_to_put);
        self.outgoing_stanzas.extend(outgoing_stanzas);
        self.notifications.extend(notifications);
        self.records_to_remove.extend(records_to_remove);
        self.destroys_room |= destroys_room;
        self
    }

    fn send_to(&mut self, to: &Jid, stanza: Envelope) {
        self.outgoing_stanzas.push(Outgoing::to(to.clone(), stanza));
    }
}

impl Occupant {
    /// The occupant's nick in the room.
    pub(super) fn nick(&self) -> &str {
        self.address.resource()
    }

    /// The real JIDs of the occupant's sessions. The last session's presence is the one that is broadcast.
    pub(super) fn sessions(&self) -> impl DoubleEndedIterator<Item = &Jid> {
        self.sessions.iter().map(|session| &session.jid)
    }

    fn session_jids(&self) -> impl Iterator<Item = Jid> + '_ {
        self.sessions.iter().map(|session| session.jid.clone())
    }

    /// The children of the presence that is broadcast for the occupant.
    fn presence(&self) -> Bytes {
        self.sessions.last().map(|session| session.presence.clone()).unwrap_or_default()
    }
}

/// Whether `jid` owns every room of the domain: the service itself and its configured administrators do.
pub(super) fn owns_every_room(jid: &Jid, administrators: &[BareJid], domain: &str) -> bool {
    jid.as_str() == domain || administrators.iter().any(|it| it.as_str() == jid.bare_str())
}

/// Whether a message has an entry in the room's archive. The stored id of a message without one is 0.
fn is_archived(message: &Envelope) -> bool {
    message.stored_id() != 0
}

impl Room {
    /// Creates a room, which is locked until it is configured. `secret` must be random.
    pub(super) fn new(jid: BareJid, owner: Option<&BareJid>, secret: String, environment: RoomEnvironment) -> Self {
        let mut affiliates = BTreeMap::new();
        if let Some(owner) = owner {
            affiliates.insert(owner.clone(), Affiliate { affiliation: Affiliation::Owner, ..Affiliate::default() });
        }
        let empty = Self::empty(jid, RoomConfig::default(), secret, environment);
        let mut room = Self { affiliates, is_locked: true, creator: owner.cloned(), ..empty };
        room.compute_affiliations_version();
        room
    }

    /// An unlocked room without affiliates, occupants or history.
    fn empty(jid: BareJid, config: RoomConfig, occupant_id_secret: String, environment: RoomEnvironment) -> Self {
        let rate_limiter = RateLimiter::new(jid.clone(), environment.limits);
        Self {
            jid,
            config,
            is_locked: false,
            creator: None,
            occupant_id_secret,
            cluster_generation: environment.cluster_generation,
            administrators: environment.administrators,
            has_former_administrators: false,
            archive_ids: environment.archive_ids,
            newest_archive_id: 1,
            affiliates: BTreeMap::new(),
            groups: Default::default(),
            affiliations_version: AffiliationsVersion::default(),
            hats: BTreeMap::new(),
            occupants: BTreeMap::new(),
            nicks_by_session: HashMap::default(),
            subscribers: Subscribers::new(environment.subscriptions),
            subject: None,
            history: History::default(),
            unarchived_authors: Vec::new(),
            domain_retention_days: environment.retention_days,
            rate_limiter,
            occupant_list_max: environment.limits.occupant_list_max as usize,
            omitted_nicks: BTreeSet::new(),
            avatar_hashes: Vec::new(),
        }
    }

    /// Adopts the service's settings, which can change while the room is cached.
    pub(super) fn apply_service_settings(
        &mut self,
        administrators: &Arc<[BareJid]>,
        limits: Limits,
        retention_days: u32,
        subscriptions: subscription::Config,
    ) {
        if !Arc::ptr_eq(&self.administrators, administrators) {
            self.has_former_administrators |= self.administrators.iter().any(|it| !administrators.contains(it));
            self.administrators = administrators.clone();
            self.subscribers.needs_review = true;
        }
        self.subscribers.settings = subscriptions;
        self.rate_limiter.set_limits(limits);
        self.occupant_list_max = limits.occupant_list_max as usize;
        self.domain_retention_days = retention_days;
    }

    /// A user's effective affiliation.
    pub(super) fn affiliation(&self, user: &Jid) -> Affiliation {
        if self.is_administrator(user) {
            return Affiliation::Owner;
        }
        match self.listed_affiliation(user) {
            // §9.1: a whole domain may be banned. The ban does not apply to users with an affiliation of their own.
            Affiliation::None if self.personal_affiliation(user.domain()) == Affiliation::Outcast => {
                Affiliation::Outcast
            }
            own => own,
        }
    }

    /// The room's contact addresses (§6.4): its owners, if `requester` could also see their addresses by joining.
    pub(super) fn contact_jids(&self, requester: &Jid) -> Vec<&str> {
        if !self.config.is_non_anonymous || !self.may_read_archive(requester) {
            return Vec::new();
        }
        let owners = self.affiliates.iter().filter(|(_, it)| it.affiliation == Affiliation::Owner);
        owners.map(|(jid, _)| jid.as_str()).collect()
    }

    pub(super) fn is_administrator(&self, jid: &Jid) -> bool {
        owns_every_room(jid, &self.administrators, self.jid.domain())
    }

    /// The occupant that a session belongs to.
    pub(super) fn occupant(&self, session: &Jid) -> Option<&Occupant> {
        self.occupants.get(self.nicks_by_session.get(session)?)
    }

    /// The occupant with this nick.
    pub(super) fn occupant_by_nick(&self, nick: &str) -> Option<&Occupant> {
        self.occupants.get(nick)
    }

    /// An account's occupant. If the account has several nicks, the first one.
    pub(super) fn occupant_by_account(&self, account: &str) -> Option<&Occupant> {
        self.occupants().find(|occupant| occupant.jid.as_str() == account)
    }

    /// A user's reserved nick (§7.12).
    pub(super) fn reserved_nick(&self, user: &Jid) -> Option<&str> {
        self.affiliates.get(user.bare_str())?.nick.as_deref()
    }

    /// All occupants, in the order of their nicks.
    pub(super) fn occupants(&self) -> impl ExactSizeIterator<Item = &Occupant> {
        self.occupants.values()
    }

    /// Whether `requester` may read the archive: members, occupants, subscribers, and users who could join now.
    pub(super) fn may_read_archive(&self, requester: &Jid) -> bool {
        let affiliation = self.affiliation(requester);
        let is_closed = self.is_locked || self.config.is_members_only || self.config.has_password;
        let takes_part = || self.participant(requester).is_some();
        affiliation >= Affiliation::Member || takes_part() || (affiliation == Affiliation::None && !is_closed)
    }

    /// Adds a message that was sent at `at` to the history.
    pub(super) fn add_to_history(&mut self, message: Arc<Envelope>, at: Timestamp, author: Option<AccountId>) {
        self.newest_archive_id = self.newest_archive_id.max(message.stored_id());
        if let Some(author) = author.as_ref()
            && !is_archived(&message)
        {
            self.add_unarchived_author(author);
        }
        self.history.push(message, at, author);
    }

    /// Retransmits the newest messages after a leader change, for occupants that did not receive them from the old
    /// leader.
    pub(super) fn retransmit_in_flight(&self) -> Vec<Outgoing> {
        let all_sessions = self.all_sessions();
        if all_sessions.is_empty() {
            return Vec::new();
        }
        let retransmit = |message: Envelope| Outgoing { stanza: message.into(), to: all_sessions.clone() };
        self.history.in_flight_messages().map(retransmit).collect()
    }

    /// All sessions in the room.
    pub(super) fn all_sessions(&self) -> Vec<Jid> {
        self.occupants().flat_map(Occupant::session_jids).collect()
    }

    fn occupant_id(&self, account: &AccountId) -> String {
        stored::occupant_id_of(&self.occupant_id_secret, account)
    }

    /// Whether the room is empty and temporary.
    pub(super) fn is_empty_and_temporary(&self) -> bool {
        self.occupants.is_empty() && !self.persists_when_empty()
    }

    /// Whether the room persists without occupants.
    fn persists_when_empty(&self) -> bool {
        (self.config.is_persistent && !self.is_locked) || !self.subscribers.is_empty()
    }

    /// The room's approximate memory use. The time to compute it does not depend on the number of users.
    pub(super) fn size_bytes(&self) -> usize {
        const AFFILIATE_BYTES: usize = 160;
        const OCCUPANT_BYTES: usize = 512;
        size_of::<Self>()
            + self.history.size_bytes()
            + self.subscribers.size_bytes()
            + self.affiliates.len() * AFFILIATE_BYTES
            + self.occupants.len() * OCCUPANT_BYTES
    }
}

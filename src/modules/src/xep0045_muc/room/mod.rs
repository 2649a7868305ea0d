//! A room as a machine without I/O, clock or chance: each stanza changes it and says what follows, as [`Effects`].
//!
//! | file | subject |
//! |---|---|
//! | this | what a room knows, and what follows from its decisions |
//! | `privileges` | who may do what: the tables of §5 |
//! | `config` | what an owner may configure |
//! | `presence` | entering, changing nick or presence, leaving (§7.1 to §7.7, §7.14) |
//! | `pace` | how much may be done within a minute |
//! | `telling` | who is told what of an occupant's presence |
//! | `talk` | messages to all and to one, the subject (§7.4, §7.5, §8.1) |
//! | `moderation` | messages that are taken back |
//! | `invitations` | invitations, and requests for voice (§7.8, §7.13) |
//! | `people` | roles and affiliations (§8, §9, §10.3 to §10.8) |
//! | `versions` | versions of the list of affiliations |
//! | `registration` | who registers becomes a member, and has a nick (§7.10, §9.9) |
//! | `hats` | what else somebody is, for people to see |
//! | `owning` | configuration and end (§10.1, §10.2, §10.9) |
//! | `history` | what was said last, for those who enter |
//! | `records` | how all of it is kept |

pub(super) mod config;
mod hats;
mod history;
mod invitations;
mod moderation;
mod owning;
mod pace;
mod people;
mod presence;
pub(super) mod privileges;
mod records;
mod registration;
pub(super) mod stored;
mod talk;
mod telling;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use vesta_engine::Timestamp;
use vesta_engine::archive_ids::ArchiveIds;
use vesta_engine::service::{Outgoing, RecordChange};
use vesta_engine::store::Change;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::payload::muc::{Affiliation, Role};
use vesta_xmpp::{BareJid, Envelope, Flags, FullJid, Jid};

use super::Limits;

pub(crate) use config::RoomConfig;
use hats::Hat;
pub(super) use history::HISTORY_MAX;
use history::History;
pub(super) use moderation::{FASTENING, MODERATION_0, Retraction, TOMBSTONES, corrections};
pub(super) use owning::OWNERS;
use pace::Paces;
pub(super) use presence::{Entering, has_left, not_there, shown};
pub(super) use records::{DIRECTORY, Listing, PERSON, ROOM, VCARD, avatars, is_ban, made_by, person_key};
use versions::ListVersion;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Room {
    pub(super) jid: BareJid,
    pub(super) config: RoomConfig,
    /// Made, and not configured yet: only its owner may be here (§10.1.3).
    pub(super) is_locked: bool,
    /// Who has made it by entering.
    maker: Option<BareJid>,
    /// What makes its occupant ids its own (XEP-0421).
    secret: String,
    /// The life of the cluster that a room which is not to stay ends with.
    generation: u64,
    administrators: Arc<[BareJid]>,
    archive_ids: ArchiveIds,
    /// The id of the newest message in the archive; never 0. Who enters is told, so that it is known of each what came before.
    newest: u64,
    people: BTreeMap<BareJid, Affiliate>,
    list_version: ListVersion,
    /// By URI.
    hats: BTreeMap<String, Hat>,
    /// By nick.
    occupants: BTreeMap<String, Occupant>,
    /// The nick that each session is here with.
    nicks: HashMap<Jid, String>,
    subject: Option<Envelope>,
    history: History,
    paces: Paces,
    /// How many occupants somebody who enters is told of.
    told_max: usize,
    /// Nicks that somebody who has entered was not told of, since there were too many.
    left_out: BTreeSet<String>,
    /// The hashes of the pictures in its vCard (XEP-0486).
    pub(super) avatars: Vec<String>,
}

/// What a room is told of the world around it.
#[derive(Clone, Debug)]
pub(super) struct Surroundings {
    /// The life of the cluster.
    pub(super) generation: u64,
    /// Who owns every room.
    pub(super) administrators: Arc<[BareJid]>,
    /// How much may be done.
    pub(super) limits: Limits,
    /// How large a stored message may be.
    pub(super) engine_limits: vesta_engine::engine::Limits,
    /// Converts between archive entries and the ids that clients see.
    pub(super) archive_ids: ArchiveIds,
}

/// What the room knows of somebody for good.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Affiliate {
    affiliation: Affiliation,
    /// The nick that nobody else may have.
    nick: Option<String>,
    reason: Option<String>,
    /// Their URIs.
    hats: Vec<String>,
}

/// Somebody in the room: one nick, and the sessions of one account that share it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Occupant {
    /// The occupant JID: the room's, with the nick.
    pub(super) address: FullJid,
    /// The account.
    pub(super) jid: BareJid,
    pub(super) role: Role,
    /// What stays the same whatever the nick is (XEP-0421).
    id: String,
    /// Whether the others have heard of it: not of everybody in a large room.
    is_told: bool,
    /// Never empty. The one whose presence was told last is the last.
    sessions: Vec<OccupantSession>,
}

/// A session in the room.
#[derive(Clone, Debug, PartialEq, Eq)]
struct OccupantSession {
    jid: Jid,
    /// The children of its latest presence, but for those that are between client and room.
    presence: Bytes,
}

/// What follows from a decision, in this order.
#[derive(Debug, Default)]
pub(super) struct Effects {
    /// Becomes durable first.
    pub(super) write: Vec<Change>,
    /// Then the shard agrees that these are so: nobody hears of an occupant who might not be one.
    pub(super) remember: Vec<RecordChange>,
    /// Then it is said.
    pub(super) send: Vec<Outgoing>,
    /// Then the shard agrees on what is over. Should the leader die before, the next one is asked again, and says it again.
    pub(super) forget: Vec<RecordChange>,
    /// Nobody is left in a room that is not to stay: it ends.
    pub(super) ends: bool,
}

impl Effects {
    /// These, and then what follows from the next decision.
    fn and(mut self, next: Self) -> Self {
        let Self { write, remember, send, forget, ends } = next;
        self.write.extend(write);
        self.remember.extend(remember);
        self.send.extend(send);
        self.forget.extend(forget);
        self.ends |= ends;
        self
    }

    fn send_to(&mut self, to: &Jid, stanza: Envelope) {
        self.send.push(Outgoing::to(to.clone(), stanza));
    }
}

impl Occupant {
    /// The nick.
    pub(super) fn nick(&self) -> &str {
        self.address.resource()
    }

    /// The real addresses of its sessions; the last one is the one whose presence is told.
    pub(super) fn sessions(&self) -> impl DoubleEndedIterator<Item = &Jid> {
        self.sessions.iter().map(|session| &session.jid)
    }

    fn addresses(&self) -> impl Iterator<Item = Jid> + '_ {
        self.sessions.iter().map(|session| session.jid.clone())
    }

    fn presence(&self) -> Bytes {
        self.sessions.last().map(|session| session.presence.clone()).unwrap_or_default()
    }
}

/// The service itself owns every room of its domain, and whom its configuration names.
pub(super) fn owns_every_room(who: &Jid, administrators: &[BareJid], domain: &str) -> bool {
    who.as_str() == domain || administrators.iter().any(|it| it.as_str() == who.bare_str())
}

impl Room {
    /// A room that is made just now, and locked until it is configured. `secret`: random. Without an owner, its configuration has to name
    /// one.
    pub(super) fn new(jid: BareJid, owner: Option<&BareJid>, secret: String, surroundings: Surroundings) -> Self {
        let affiliate = || Affiliate { affiliation: Affiliation::Owner, ..Affiliate::default() };
        let people = owner.map(|owner| (owner.clone(), affiliate())).into_iter().collect();
        let empty = Self::empty(jid, RoomConfig::default(), secret, surroundings);
        let mut room = Self { people, is_locked: true, maker: owner.cloned(), ..empty };
        room.weigh_people();
        room
    }

    fn empty(jid: BareJid, config: RoomConfig, secret: String, surroundings: Surroundings) -> Self {
        let paces = Paces::new(jid.clone(), surroundings.limits);
        Self {
            jid,
            config,
            is_locked: false,
            maker: None,
            secret,
            generation: surroundings.generation,
            administrators: surroundings.administrators,
            archive_ids: surroundings.archive_ids,
            newest: 1,
            people: BTreeMap::new(),
            list_version: ListVersion::default(),
            hats: BTreeMap::new(),
            occupants: BTreeMap::new(),
            nicks: HashMap::default(),
            subject: None,
            history: History::default(),
            paces,
            told_max: surroundings.limits.occupant_list_max as usize,
            left_out: BTreeSet::new(),
            avatars: Vec::new(),
        }
    }

    /// What somebody is to the room.
    pub(super) fn affiliation(&self, of: &Jid) -> Affiliation {
        if self.is_administrator(of) {
            return Affiliation::Owner;
        }
        let known = |name: &str| self.people.get(name).map(|it| it.affiliation).unwrap_or_default();
        match known(of.bare_str()) {
            // §9.1: a whole domain may be banned; whoever is something to the room themselves is not meant.
            Affiliation::None => Some(known(of.domain())).filter(|it| *it == Affiliation::Outcast).unwrap_or_default(),
            own => own,
        }
    }

    /// Whom people may ask (§6.4): the owners, where everybody sees real addresses.
    pub(super) fn contacts(&self) -> Vec<&str> {
        let owners = self.people.iter().filter(|(_, it)| it.affiliation == Affiliation::Owner);
        owners.filter(|_| self.config.is_non_anonymous).map(|(jid, _)| jid.as_str()).collect()
    }

    fn is_administrator(&self, who: &Jid) -> bool {
        owns_every_room(who, &self.administrators, self.jid.domain())
    }

    /// The occupant that a session is.
    pub(super) fn occupant(&self, session: &Jid) -> Option<&Occupant> {
        self.occupants.get(self.nicks.get(session)?)
    }

    /// The occupant with this nick.
    pub(super) fn with_nick(&self, nick: &str) -> Option<&Occupant> {
        self.occupants.get(nick)
    }

    /// The occupant that an account is, under the first nick that it has.
    pub(super) fn of_account(&self, account: &str) -> Option<&Occupant> {
        self.occupants().find(|occupant| occupant.jid.as_str() == account)
    }

    /// The nick that is kept for somebody (§7.12).
    pub(super) fn reserved_nick(&self, of: &Jid) -> Option<&str> {
        self.people.get(of.bare_str())?.nick.as_deref()
    }

    /// All occupants, in the order of their nicks.
    pub(super) fn occupants(&self) -> impl ExactSizeIterator<Item = &Occupant> {
        self.occupants.values()
    }

    /// Whether somebody may read what was said: who could have heard it, or could enter now.
    pub(super) fn may_read(&self, asker: &Jid) -> bool {
        let affiliation = self.affiliation(asker);
        let is_closed = self.is_locked || self.config.is_members_only || self.config.has_password;
        let is_here = || self.occupant(asker).is_some();
        affiliation >= Affiliation::Member || is_here() || (affiliation == Affiliation::None && !is_closed)
    }

    /// A message was said at this time.
    pub(super) fn remember_message(&mut self, message: Arc<Envelope>, at: Timestamp) {
        self.newest = self.newest.max(message.logged);
        self.history.push(message, at);
    }

    /// The newest messages once more, for those who have not heard them: the leader that has said them is gone.
    pub(super) fn catch_up(&self) -> Vec<Outgoing> {
        let everybody = self.everybody();
        let again = |message: &Envelope| {
            let mut message = message.clone();
            message.flags.set(Flags::AGAIN);
            Outgoing { stanza: message.into(), to: everybody.clone() }
        };
        if everybody.is_empty() { Vec::new() } else { self.history.under_way().map(again).collect() }
    }

    /// All sessions in the room.
    pub(super) fn everybody(&self) -> Vec<Jid> {
        self.occupants().flat_map(Occupant::addresses).collect()
    }

    fn occupant_id(&self, account: &BareJid) -> String {
        stored::occupant_id_of(&self.secret, account)
    }

    /// Whether nobody is here, and the room is not to stay.
    pub(super) fn is_over(&self) -> bool {
        self.occupants.is_empty() && !self.is_to_stay()
    }

    /// Whether the room is there also when nobody is in it.
    fn is_to_stay(&self) -> bool {
        self.config.is_persistent && !self.is_locked
    }
}

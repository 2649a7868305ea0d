//! Manages the bridge's occupants in linked rooms: its own, which receives the room's messages, and one for each remote
//! user.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use vesta_client::{Error, stanza};
use vesta_common::secret::Hidden;
use vesta_common::text::truncated;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, PresenceType, StanzaError, ns};

use super::catch_up::Progress;
use super::loops::LoopDetector;
use super::membership::Affiliations;
use super::messages::RecentMessages;
use super::occupants::Occupants;
use super::outbox::is_temporary;
use super::{Action, Event, Post, Topic, XmppHandle, new_id};
use crate::link::LinkId;
use crate::names;
use crate::status::{Part, now_ms};

/// The maximum number of remote users in one room. The room sends a copy of every stanza to each of them.
const BRIDGED_OCCUPANTS_MAX: usize = 500;
/// A longer name is truncated before it becomes a nickname.
const NICK_BYTES_MAX: usize = 64;
const JOIN_TIMEOUT: Duration = Duration::from_secs(15);
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(5);
const REJOIN_INTERVAL: Duration = Duration::from_secs(3);
/// After this many rejoin intervals, the bridge checks that it is still in the room.
const INTERVALS_PER_SELF_PING: u64 = 20;

/// The configuration of an XMPP room that the bridge links to the other network.
#[derive(Clone, Debug)]
pub(crate) struct RoomConfig {
    pub(crate) room: BareJid,
    password: Option<Hidden>,
}

impl RoomConfig {
    pub(crate) fn new(room: &str, password: Option<&Hidden>) -> Result<Self, String> {
        let parsed = BareJid::parse(room.trim()).ok().filter(|it| it.local().is_some());
        Ok(Self {
            room: parsed.ok_or_else(|| format!("{room:?} is not a room such as garden@rooms.example.com"))?,
            password: password.cloned(),
        })
    }
}

/// A user on the other network.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RemoteUser {
    /// The user's stable id on that network, from which the JID is derived.
    pub(crate) id: String,
    /// The preferred room nickname.
    pub(crate) name: String,
}

impl RemoteUser {
    /// `suffix` keeps the nickname apart from those of XMPP users, who may be offline now.
    pub(crate) fn new(id: &str, name: &str, suffix: &str) -> Self {
        Self { id: id.into(), name: format!("{}{suffix}", truncated(name.trim(), NICK_BYTES_MAX)) }
    }
}

/// The nickname, and whether the join has created the room.
type JoinResult = Result<(String, bool), StanzaError>;

/// The bridge's view of one linked room.
pub(super) struct Room {
    config: RoomConfig,
    /// The bridge's addresses that are in the room, with their nicknames.
    pub(super) bridged_occupants: HashMap<Jid, String>,
    pending_joins: HashMap<Jid, oneshot::Sender<JoinResult>>,
    pub(super) occupants: Occupants,
    pub(super) affiliations: Affiliations,
    /// Whether the bridge's own occupant is a moderator.
    pub(super) is_moderator: bool,
    pub(super) subject: Option<String>,
    /// When the subject was set, in milliseconds since 1970, if the room has said so.
    pub(super) subject_set_ms: Option<u64>,
    /// The other network's topic, until the room's subject is known.
    pub(super) wanted_subject: Option<Topic>,
    /// Whether an [`Event::InRoom`] is due.
    pub(super) must_list_occupants: bool,
    pub(super) messages: RecentMessages,
    pub(super) loops: LoopDetector,
    pub(super) progress: Progress,
    /// The remote users who join when nothing else waits to be sent. One with a message joins at once.
    postponed_joins: VecDeque<RemoteUser>,
    /// The bridge's own last join timed out, so remote users do not wait for theirs.
    is_unreachable: bool,
}

impl Room {
    pub(super) fn new(config: RoomConfig) -> Self {
        Self {
            config,
            bridged_occupants: Default::default(),
            pending_joins: Default::default(),
            occupants: Default::default(),
            affiliations: Default::default(),
            is_moderator: false,
            subject: Default::default(),
            subject_set_ms: None,
            wanted_subject: None,
            must_list_occupants: false,
            messages: Default::default(),
            loops: Default::default(),
            progress: Progress::new(),
            postponed_joins: Default::default(),
            is_unreachable: false,
        }
    }

    /// Forgets all occupants and pending joins, because the connection to the server has changed.
    pub(super) fn reset(&mut self) {
        self.bridged_occupants = Default::default();
        self.pending_joins = Default::default();
        self.occupants.clear();
    }

    /// Whether an address is in the room, or is joining it.
    pub(super) fn is_joined_or_joining(&self, address: &Jid) -> bool {
        self.bridged_occupants.contains_key(address) || self.pending_joins.contains_key(address)
    }

    /// The remote user who must leave before `newcomer` can join. `None` if the room has space, or if `newcomer` is
    /// already in it or joining it.
    fn occupant_to_evict(&self, newcomer: &Jid, own_jid: &Jid) -> Option<Jid> {
        let is_full = self.bridged_occupants.len() > BRIDGED_OCCUPANTS_MAX;
        if !is_full || self.is_joined_or_joining(newcomer) {
            return None;
        }
        self.bridged_occupants.keys().find(|other| *other != own_jid).cloned()
    }

    /// Records a join's outcome and passes it to the waiting task. Returns `None` if no task is waiting.
    pub(super) fn complete_join(&mut self, address: &Jid, outcome: JoinResult) -> Option<()> {
        if let Ok((nick, _)) = &outcome {
            self.bridged_occupants.insert(address.clone(), nick.clone());
        }
        self.pending_joins.remove(address)?.send(outcome).ok()
    }

    pub(super) fn postpone_join(&mut self, user: RemoteUser) {
        self.cancel_join(&user.id);
        // Further users would not fit into the room.
        if self.postponed_joins.len() < BRIDGED_OCCUPANTS_MAX {
            self.postponed_joins.push_back(user);
        }
    }

    pub(super) fn cancel_join(&mut self, id: &str) {
        self.postponed_joins.retain(|user| user.id != id);
    }

    pub(super) fn take_postponed_join(&mut self) -> Option<RemoteUser> {
        self.postponed_joins.pop_front()
    }

    /// The `<x/>` element of a join presence. It requests history only on a rejoin, and only if `wants_history`.
    fn join_payload(&mut self, wants_history: bool) -> Element {
        let history = match self.progress.since_ms {
            Some(since) if wants_history => {
                Element::new(ns::MUC, "history").with("since", DateTime::from_unix_ms(since).to_string())
            }
            _ => Element::new(ns::MUC, "history").with("maxstanzas", "0"),
        };
        let password = self.config.password.iter().map(|it| Element::new(ns::MUC, "password").with_text(&it.0));
        Element::new(ns::MUC, "x").with_child(history).with_children(password)
    }
}

/// The problem to show in a link's status when the bridge itself cannot join the room.
fn describe_join_error(error: Error, own_jid: &Jid) -> String {
    match error {
        Error::Refused(error) if error.condition == Condition::RegistrationRequired => {
            format!("cannot join the members-only room; make {} an admin of it", own_jid.bare_str())
        }
        Error::Refused(error) if error.condition == Condition::NotAllowed => {
            format!("cannot join the room; create it if it is missing ({error})")
        }
        error => format!("cannot join the room: {error}"),
    }
}

impl XmppHandle {
    /// Runs `act` on the room while holding the state's lock. Fails if the room is not linked.
    pub(super) fn with_room<T>(&self, room: &BareJid, act: impl FnOnce(&mut Room) -> T) -> Result<T, Error> {
        self.state.lock().rooms.get_mut(room).map(act).ok_or_else(|| StanzaError::new(Condition::ItemNotFound).into())
    }

    /// Whether an occupant that does not belong to the bridge has this nickname.
    pub(crate) fn has_occupant(&self, room: &BareJid, nick: &str) -> bool {
        self.with_room(room, |it| it.occupants.contains(nick)).unwrap_or(false)
    }

    /// Records that one of the bridge's addresses is no longer in the room. Returns the nickname that it had.
    pub(super) fn forget_occupant(&self, room: &BareJid, address: &Jid) -> Option<String> {
        self.with_room(room, |it| it.bridged_occupants.remove(address)).ok()?
    }

    pub(crate) fn links_of_room(&self, room: &BareJid) -> impl Iterator<Item = LinkId> {
        (0..self.links.len()).filter(move |link| self.links[*link].room.as_ref().is_some_and(|it| it.room == *room))
    }

    /// The bridge's own nickname, while it is in the room.
    pub(super) fn own_nick(&self, room: &BareJid) -> Option<String> {
        self.with_room(room, |it| it.bridged_occupants.get(&self.own_jid).cloned()).ok()?
    }

    /// Keeps the bridge's own occupant in each room.
    pub(super) async fn stay_in_rooms(&self) {
        let rooms = Vec::from_iter(self.state.lock().rooms.keys().cloned());
        futures_util::future::join_all(rooms.iter().map(|room| self.stay_in_room(room))).await;
    }

    /// Joins the room as the bridge itself, rejoins whenever necessary, and shows a failure in the links' status.
    async fn stay_in_room(&self, room: &BareJid) {
        let mut connection = self.connection_generation.subscribe();
        for round in 1..=u64::MAX {
            self.wait_until_connected().await;
            connection.mark_unchanged();
            if round.is_multiple_of(INTERVALS_PER_SELF_PING) && self.has_lost_room(room).await {
                self.forget_occupant(room, &self.own_jid);
            }
            self.discover_features(room).await;
            let catch_up = self.catch_up(room).await;
            if self.state.lock().is_stopping {
                return;
            }
            // `join` does nothing while the bridge is in the room.
            let outcome = self.join(room, &self.own_jid, self.status.protocol).await;
            if let Some(room) = self.state.lock().rooms.get_mut(room) {
                room.is_unreachable = matches!(outcome, Err(Error::TimedOut(_)));
            }
            let problem = outcome.err().map(|error| describe_join_error(error, &self.own_jid));
            for link in self.links_of_room(room) {
                self.status.set_problem(Some(link), Part::Xmpp, problem.clone());
                if let (Err(error), None) = (&catch_up, &problem) {
                    let text = format!("messages may be missing, because the room's archive cannot be read: {error}");
                    self.status.record_error(Some(link), &text);
                }
            }
            self.send_wanted_subject(room);
            self.relay_missed_retractions(room).await;
            self.list_occupants_if_due(room);
            if let Err(error) = self.revoke_leftover_memberships(room).await {
                tracing::debug!(%room, %error, "cannot check the room's members");
            }
            // Check again when the connection changes, or after the interval.
            let _ = tokio::time::timeout(REJOIN_INTERVAL, connection.changed()).await;
        }
    }

    fn list_occupants_if_due(&self, address: &BareJid) {
        let mut state = self.state.lock();
        let Some(room) = state.rooms.get_mut(address) else { return };
        let is_in_room = room.bridged_occupants.contains_key(&self.own_jid);
        // Until it is known whether the room has occupant ids, its occupants cannot be identified.
        if is_in_room && room.occupants.has_ids.is_some() && std::mem::take(&mut room.must_list_occupants) {
            self.emit(Event::InRoom { room: address.clone(), occupants: room.occupants.list() });
        }
    }

    /// Asks whether the room has occupant ids, unless that is known.
    async fn discover_features(&self, address: &BareJid) {
        if self.state.lock().rooms.get(address).is_none_or(|room| room.occupants.has_ids.is_some()) {
            return;
        }
        let query = Element::new(ns::DISCO_INFO, "query");
        let request = self.request(IqType::Get, address.clone().into(), &query);
        let has_ids = match tokio::time::timeout(DISCOVERY_TIMEOUT, request).await {
            Ok(Ok(Some(info))) => info.children().any(|it| it.attribute("var") == Some(ns::OCCUPANT_ID)),
            Ok(Err(error)) if !is_temporary(&error) && self.own_nick(address).is_some() => false,
            // The join reports why the room is missing or unreachable.
            _ => return,
        };
        if let Some(room) = self.state.lock().rooms.get_mut(address) {
            room.occupants.has_ids = Some(has_ids);
        }
    }

    /// Whether a moderator has removed a message while it has waited for the other network.
    pub(crate) fn is_removed(&self, room: &BareJid, post: &Post) -> bool {
        self.with_room(room, |it| it.messages.is_removed(post)).unwrap_or(false)
    }

    pub(crate) fn is_moderator(&self, room: &BareJid) -> bool {
        self.with_room(room, |it| it.is_moderator).unwrap_or(false)
    }

    /// Makes all remote users leave their rooms.
    pub(crate) fn remove_remote_users(&self) {
        for (link, config) in self.links.iter().enumerate() {
            let Some(RoomConfig { room, .. }) = &config.room else { continue };
            let addresses = self.with_room(room, |it| {
                it.postponed_joins.clear();
                Vec::from_iter(it.bridged_occupants.keys().chain(it.pending_joins.keys()).cloned())
            });
            for address in addresses.into_iter().flatten().filter(|it| *it != self.own_jid) {
                self.try_enqueue(
                    Some(link),
                    Action::leave(room, &names::unescape(address.local().unwrap_or_default())),
                );
            }
        }
    }

    /// Pings the bridge's own occupant (XEP-0410). A room on another server forgets its occupants without notice when
    /// that server crashes.
    async fn has_lost_room(&self, room: &BareJid) -> bool {
        let Some(occupant) = self.own_nick(room).and_then(|nick| room.with_resource(&nick).ok()) else { return false };
        let answer = self.request(IqType::Get, occupant.into(), &Element::new(ns::PING, "ping")).await;
        let Some(Error::Refused(error)) = answer.err().filter(|it| !is_temporary(it)) else { return false };
        // These two errors mean that the ping has reached the occupant, which is therefore still in the room.
        !matches!(error.condition, Condition::ServiceUnavailable | Condition::FeatureNotImplemented)
    }

    /// Joins a remote user to a room if needed, and returns the user's JID. `None` means the bridge itself. If the room
    /// is full, a user with a message to send evicts another remote user, and any other user does not join.
    pub(super) async fn ensure_joined(
        &self,
        room: &BareJid,
        remote_user: Option<&RemoteUser>,
        is_sending: bool,
    ) -> Result<Jid, Error> {
        let Some(remote_user) = remote_user else {
            let not_joined_error =
                StanzaError::new(Condition::RecipientUnavailable).with_text("The bridge is not in the room.");
            let is_joined = self.with_room(room, |it| it.bridged_occupants.contains_key(&self.own_jid))?;
            return if is_joined { Ok(self.own_jid.clone()) } else { Err(not_joined_error.into()) };
        };
        if self.with_room(room, |it| it.is_unreachable)? {
            return Err(Error::TimedOut("the join"));
        }
        let address = self.address_of(&remote_user.id).ok_or(StanzaError::new(Condition::JidMalformed))?;
        if let Some(other) = self.with_room(room, |it| it.occupant_to_evict(&address, &self.own_jid))? {
            if !is_sending {
                return Ok(address);
            }
            self.leave(room, &other).await?;
        }
        match self.join(room, &address, &remote_user.name).await {
            Err(Error::Refused(error)) if error.condition == Condition::RegistrationRequired => {
                self.grant_membership(room, &address).await?;
                self.join(room, &address, &remote_user.name).await?;
            }
            outcome => outcome?,
        }
        Ok(address)
    }

    /// Joins unless `address` is already in the room. If the room refuses the nickname, tries it with suffixes.
    async fn join(&self, room: &BareJid, address: &Jid, name: &str) -> Result<(), Error> {
        if self.with_room(room, |it| it.bridged_occupants.contains_key(address))? {
            return Ok(());
        }
        let name = if room.with_resource(name).is_ok() { name.to_owned() } else { names::escape(name) };
        let mut outcome = Ok(());
        let protocol_suffix = format!("|{}", self.status.protocol);
        let random_suffix = format!("|{}", &new_id()[..6]);
        for suffix in [String::new(), protocol_suffix, random_suffix] {
            if !suffix.is_empty() && name.ends_with(&suffix) {
                continue;
            }
            outcome = self.try_join(room, address, &format!("{name}{suffix}")).await;
            let is_nick_refused = match &outcome {
                Err(Error::Refused(error)) => matches!(error.condition, Condition::Conflict | Condition::JidMalformed),
                _ => false,
            };
            if !is_nick_refused {
                break;
            }
        }
        outcome
    }

    /// Sends one join presence with this nickname, and waits for the room's answer.
    async fn try_join(&self, room: &BareJid, address: &Jid, nick: &str) -> Result<(), Error> {
        let (sender, joined) = oneshot::channel();
        let is_own = *address == self.own_jid;
        let started = now_ms();
        let occupant = room.with_resource(nick).map_err(|_| StanzaError::new(Condition::JidMalformed))?;
        let mut presence = stanza::presence(PresenceType::Available, Some(occupant.into())).with_from(address.clone());
        presence.append(&self.bridge_marker());
        let payload = self.with_room(room, |state| {
            state.pending_joins.insert(address.clone(), sender);
            state.join_payload(is_own)
        })?;
        presence.append(&payload);
        self.link.send(presence).await?;
        let waited = tokio::time::timeout(JOIN_TIMEOUT, joined).await;
        self.with_room(room, |it| it.pending_joins.remove(address))?;
        let received = waited.map_err(|_| Error::TimedOut("the join"))?;
        // `Room::reset` drops the channel's sender when the connection changes.
        let outcome = received.map_err(|_| Error::NotConnected)?;
        let (_nick, is_created) = outcome?;
        if is_own {
            // Even if no message arrives, a rejoin must request the history since this first join.
            self.with_room(room, |it| it.progress.since_ms = it.progress.since_ms.or(Some(started)))?;
        }
        if is_created {
            self.unlock_new_room(room, address).await?;
        }
        Ok(())
    }

    /// Accepts the default configuration. A new room stays locked until its owner submits one (XEP-0045 §10.1.2).
    async fn unlock_new_room(&self, room: &BareJid, owner: &Jid) -> Result<(), Error> {
        let empty_form = Element::new(ns::DATA_FORMS, "x").with("type", "submit");
        let defaults = Element::new(ns::MUC_OWNER, "query").with_child(empty_form);
        let unlock =
            Envelope::iq(IqType::Set, &new_id(), Some(&defaults)).with_from(owner.clone()).with_to(room.clone());
        self.link.send_request(unlock).await?.await?;
        Ok(())
    }

    /// Makes one of the bridge's addresses leave the room, if it is in the room.
    pub(super) async fn leave(&self, room: &BareJid, address: &Jid) -> Result<(), Error> {
        let Some(nick) = self.forget_occupant(room, address) else { return Ok(()) };
        let occupant = room.with_resource(&nick)?;
        let presence = stanza::presence(PresenceType::Unavailable, Some(occupant.into())).with_from(address.clone());
        self.link.send(presence).await?;
        self.revoke_membership(room, address).await
    }

    /// Waits until the room has processed what the bridge has sent to it.
    pub(super) async fn wait_for_room(&self, room: &BareJid) -> Result<(), Error> {
        self.request(IqType::Get, room.clone().into(), &Element::new(ns::DISCO_INFO, "query")).await.map(drop)
    }

    /// Sends the queued stanzas, and then removes all of the bridge's occupants for good.
    pub(crate) async fn leave_all_rooms(&self) {
        self.flush().await;
        self.remove_remote_users();
        self.flush().await;
        self.state.lock().is_stopping = true;
        let rooms = Vec::from_iter(self.state.lock().rooms.keys().cloned());
        let leave = async |room: &BareJid| {
            self.leave(room, &self.own_jid).await?;
            self.wait_for_room(room).await
        };
        for error in futures_util::future::join_all(rooms.iter().map(leave)).await.into_iter().filter_map(Result::err) {
            tracing::debug!(%error, "a room has not confirmed that the bridge has left");
        }
        // Presence has no confirmation, and is written before this.
        if let Some(host) = &self.host
            && let Err(error) = self.request(IqType::Get, host.clone(), &Element::new(ns::PING, "ping")).await
        {
            tracing::debug!(%error, "the server has not confirmed the bridge's last stanzas");
        }
    }
}

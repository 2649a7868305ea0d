//! Keeps the client in one room, and lists that room's occupants. It does no I/O.
//!
//! ```text
//! Joining ── self-presence ──→ Joined ── lost session, removal without a reason, failed self-ping ──→ Rejoining
//!                                 ↑───────────────────────── self-presence ───────────────────────────────┘
//! ```
//!
//! A room is given up only when the application leaves it, or when the room refuses this account on purpose.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;
use vesta_xmpp::payload::muc::join::Join;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::payload::ping::Ping;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, FullJid, IqType, PresenceType, StanzaError, StanzaType, ns};

use super::output::{Output, RoomMessage};
use super::timeline::Timeline;
use super::{Departure, Occupant, RoomEvent};
use crate::incoming::without_invalid_addresses;
use crate::{Backoff, Config, Error, Keepalive, random, stanza};

/// A rejoin is repeated after at least this long without an answer.
pub(super) const REJOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Further occupants are reported, but not listed.
const OCCUPANTS_MAX: usize = 50_000;

pub(crate) type Reply = oneshot::Sender<Result<(), Error>>;

/// The parts of the client's configuration that apply to rooms.
#[derive(Clone, Default)]
pub(crate) struct Policy {
    /// `None` gives a room up instead of rejoining it.
    backoff: Option<Backoff>,
    /// The silence after which the client checks that it is still an occupant (XEP-0410).
    self_ping_after: Option<Duration>,
}

impl Policy {
    pub(crate) fn from_config(config: &Config) -> Self {
        let self_ping_after = match config.keepalive {
            Keepalive::Off => None,
            Keepalive::Whitespace(period) | Keepalive::Ping(period) => Some(period.max(Duration::from_millis(1))),
        };
        Self { backoff: config.reconnect.clone(), self_ping_after }
    }

    fn pause_before(&self, attempt: u32) -> Option<Duration> {
        self.backoff.as_ref()?.delay_for_attempt(attempt, random::next_u64())
    }
}

enum State {
    /// The first join is in progress, and the caller waits for its result.
    Joining(Reply),
    Joined {
        /// When the room last showed that the client is an occupant, or was last asked.
        checked_at: Instant,
        /// The id of the unanswered self-ping.
        ping_id: Option<String>,
    },
    Rejoining {
        failed_attempts: u32,
        next_attempt_at: Instant,
    },
    /// The room is given up.
    Left,
}

pub(super) struct Occupancy {
    pub(super) own_address: FullJid,
    pub(super) occupants: BTreeMap<String, Occupant>,
    pub(super) timeline: Timeline,
    pub(super) rejoins_after_kick: bool,
    join_options: Join,
    policy: Policy,
    state: State,
    /// The last presence that the application has sent to the room.
    presence: Option<Envelope>,
    is_leaving: bool,
    /// Completed when the room has accepted or refused a new nickname.
    nick_change: Option<Reply>,
}

impl Occupancy {
    /// Begins the first join.
    pub(super) fn join(
        address: FullJid,
        options: Join,
        reply: Reply,
        policy: Policy,
        now: Instant,
    ) -> (Self, Envelope) {
        let occupancy = Self {
            timeline: Timeline::new(address.to_bare(), now),
            own_address: address,
            occupants: BTreeMap::new(),
            rejoins_after_kick: false,
            join_options: options,
            policy,
            state: State::Joining(reply),
            presence: None,
            is_leaving: false,
            nick_change: None,
        };
        let presence = occupancy.join_presence();
        (occupancy, presence)
    }

    pub(super) fn has_left(&self) -> bool {
        matches!(self.state, State::Left)
    }

    pub(super) fn is_joined(&self) -> bool {
        matches!(self.state, State::Joined { .. })
    }

    fn presence_to(&self, address: FullJid) -> Envelope {
        self.presence.clone().unwrap_or_else(|| stanza::presence(PresenceType::Available, None)).with_to(address)
    }

    fn join_presence(&self) -> Envelope {
        let mut presence = self.presence_to(self.own_address.clone());
        presence.append(&self.join_options.to_element());
        presence
    }

    /// Remembers the application's presence for the next rejoin.
    pub(super) fn remember_presence(&mut self, presence: &Envelope) {
        let is_join = presence.to_element().is_ok_and(|it| it.child(ns::MUC, "x").is_some());
        if !is_join {
            self.presence = Some(presence.clone());
        }
    }

    pub(super) fn change_nick(&mut self, address: FullJid, reply: Reply, outputs: &mut Vec<Output>) {
        if self.is_joined() {
            outputs.push(Output::Send(self.presence_to(address)));
            self.nick_change = Some(reply);
        }
    }

    /// The application is leaving the room.
    pub(super) fn begin_leaving(&mut self, outputs: &mut Vec<Output>) {
        self.is_leaving = true;
        // The room would not confirm it.
        if matches!(self.state, State::Rejoining { .. }) {
            self.give_up(Departure::Left, outputs);
        }
    }

    pub(super) fn on_new_session(&mut self, now: Instant, outputs: &mut Vec<Output>) {
        if matches!(self.state, State::Joining(_)) {
            // Dropping the reply fails the caller.
            self.state = State::Left;
        } else if self.is_leaving {
            self.give_up(Departure::Left, outputs);
        } else {
            self.interrupt(now, outputs);
            self.send_rejoin(now, outputs);
        }
    }

    fn give_up(&mut self, departure: Departure, outputs: &mut Vec<Output>) {
        if let (State::Joining(reply), Departure::Refused(error)) =
            (std::mem::replace(&mut self.state, State::Left), &departure)
        {
            // The caller may have stopped waiting.
            let _ = reply.send(Err(error.clone().into()));
        }
        outputs.push(Output::Event(RoomEvent::Left(departure)));
    }

    /// Notes that the client is no longer an occupant, and that its first attempt to rejoin is due.
    fn interrupt(&mut self, now: Instant, outputs: &mut Vec<Output>) {
        if self.is_joined() {
            outputs.push(Output::Event(RoomEvent::Lost));
        }
        self.occupants.clear();
        self.nick_change = None;
        self.timeline.interrupt();
        self.state = State::Rejoining { failed_attempts: 0, next_attempt_at: now };
    }

    /// Schedules the next attempt to rejoin. Gives the room up with `departure` if the policy allows none.
    fn rejoin_later(&mut self, departure: Departure, now: Instant, outputs: &mut Vec<Output>) {
        let failed_attempts = match self.state {
            State::Rejoining { failed_attempts, .. } => failed_attempts.saturating_add(1),
            _ => 0,
        };
        match self.policy.pause_before(failed_attempts) {
            Some(pause) if !self.is_leaving => {
                tracing::info!(room = self.own_address.bare_str(), reason = ?departure, "not in the room; rejoining");
                self.interrupt(now, outputs);
                self.state = State::Rejoining { failed_attempts, next_attempt_at: now + pause };
            }
            _ => self.give_up(departure, outputs),
        }
    }

    fn send_rejoin(&mut self, now: Instant, outputs: &mut Vec<Output>) {
        let State::Rejoining { failed_attempts, next_attempt_at } = &mut self.state else { return };
        let pause = self.policy.pause_before(*failed_attempts).unwrap_or_default();
        *next_attempt_at = now + REJOIN_TIMEOUT + pause;
        self.join_options.history = self.timeline.history_request(now);
        outputs.push(Output::Send(self.join_presence()));
    }

    fn own_deadline(&self) -> Option<Instant> {
        match self.state {
            State::Joined { checked_at, .. } => checked_at.checked_add(self.policy.self_ping_after?),
            State::Rejoining { next_attempt_at, .. } => Some(next_attempt_at),
            State::Joining(_) | State::Left => None,
        }
    }

    /// When [`Occupancy::on_timer`] has something to do.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.own_deadline().into_iter().chain(self.timeline.deadline()).min()
    }

    pub(super) fn on_timer(&mut self, now: Instant, outputs: &mut Vec<Output>) {
        self.timeline.on_timer(now, outputs);
        if self.own_deadline().is_none_or(|deadline| now < deadline) {
            return;
        }
        if self.is_joined() {
            self.send_self_ping(now, outputs);
        } else {
            self.send_rejoin(now, outputs);
        }
    }

    fn send_self_ping(&mut self, now: Instant, outputs: &mut Vec<Output>) {
        let State::Joined { checked_at, ping_id } = &mut self.state else { return };
        *checked_at = now;
        // A repeated ping keeps its id, so that a slow response still counts.
        let id = ping_id.get_or_insert_with(random::id);
        let ping = Envelope::iq(IqType::Get, id, Some(&Ping.to_element())).with_to(self.own_address.clone());
        outputs.push(Output::Send(ping));
    }

    /// The room has returned an error for one of the client's messages, perhaps because it has forgotten the client.
    pub(super) fn on_message_error(&mut self, now: Instant, outputs: &mut Vec<Output>) {
        if matches!(self.state, State::Joined { ping_id: None, .. }) && self.policy.backoff.is_some() {
            self.send_self_ping(now, outputs);
        }
    }

    /// Handles the response to a self-ping or to the timeline's query. Returns `false` for any other response.
    pub(super) fn on_response(&mut self, response: &Envelope, now: Instant, outputs: &mut Vec<Output>) -> bool {
        let is_ping = match &mut self.state {
            State::Joined { ping_id, .. } => ping_id.take_if(|id| response.id.as_deref() == Some(id)).is_some(),
            _ => false,
        };
        if !is_ping {
            let is_from_room = response.from.as_ref().is_some_and(|from| !from.is_full());
            return is_from_room && self.timeline.on_response(response, now, outputs);
        }
        let error = if response.kind.is_error() { stanza::error(response) } else { None };
        // These two come from another device with the same nickname. After any other error, even a passing one,
        // messages may be missing, and a needless rejoin does no harm.
        let is_from_device = |error: &StanzaError| {
            matches!(error.condition, Condition::ServiceUnavailable | Condition::FeatureNotImplemented)
        };
        if error.is_some_and(|error| !is_from_device(&error)) {
            self.rejoin_later(Departure::Unreachable, now, outputs);
        }
        true
    }

    pub(super) fn on_message(&mut self, message: RoomMessage, now: Instant, outputs: &mut Vec<Output>) {
        if let State::Joined { checked_at, .. } = &mut self.state {
            *checked_at = now;
        }
        self.timeline.on_live_message(message, now, outputs);
    }

    /// Says who has sent a message that is about to be reported.
    pub(super) fn identify_sender(&self, message: &mut RoomMessage) {
        message.origin.is_own = message.nick() == Some(self.own_address.resource());
        let occupant = message.nick().and_then(|nick| self.occupants.get(nick));
        let Some(Occupant { jid: Some(jid), presence, .. }) = occupant else { return };
        // The nickname of an earlier message may have a new holder.
        let is_holder = || occupant_id(presence).is_some_and(|id| Some(id) == occupant_id(&message.stanza));
        if message.origin.real_sender.is_none() && (!message.is_replayed || is_holder()) {
            message.origin.real_sender = Some(jid.to_bare());
        }
    }

    /// Handles a presence from the room. Returns `false` if it is the application's to handle.
    pub(super) fn on_presence(&mut self, presence: &Envelope, now: Instant, outputs: &mut Vec<Output>) -> bool {
        if presence.kind.is_error() {
            return stanza::error(presence).is_some_and(|error| self.on_refusal(error, now, outputs));
        }
        let address = presence.from.as_ref().and_then(|from| from.to_full());
        let (Some(address), Some(user)) = (address, read_user(presence)) else { return false };
        match presence.kind {
            StanzaType::Presence(PresenceType::Available) => self.on_available(address, presence, &user, now, outputs),
            StanzaType::Presence(PresenceType::Unavailable) => self.on_unavailable(&address, &user, now, outputs),
            _ => return false,
        }
        true
    }

    fn on_refusal(&mut self, error: StanzaError, now: Instant, outputs: &mut Vec<Output>) -> bool {
        match self.state {
            State::Joined { .. } if self.is_leaving => self.give_up(Departure::Left, outputs),
            // The room has refused a new nickname or presence, and the client is still in it.
            State::Joined { .. } => {
                let Some(reply) = self.nick_change.take() else { return false };
                // The caller may have stopped waiting.
                let _ = reply.send(Err(error.into()));
            }
            State::Rejoining { .. } if !is_permanent(&error) => {
                self.rejoin_later(Departure::Refused(error), now, outputs)
            }
            _ => self.give_up(Departure::Refused(error), outputs),
        }
        true
    }

    fn on_available(
        &mut self,
        address: FullJid,
        presence: &Envelope,
        user: &User,
        now: Instant,
        outputs: &mut Vec<Output>,
    ) {
        let item = user.items.first().cloned().unwrap_or_default();
        let nick = address.resource().to_owned();
        let occupant = Occupant {
            nick: nick.clone(),
            affiliation: item.affiliation.unwrap_or_default(),
            role: item.role.unwrap_or_default(),
            jid: item.jid,
            presence: presence.clone(),
        };
        if self.occupants.len() < OCCUPANTS_MAX || self.occupants.contains_key(&nick) {
            self.occupants.insert(nick.clone(), occupant.clone());
        }
        let is_own = user.statuses.contains(&Status::OwnPresence);
        if is_own {
            self.own_address = address;
        }
        if !is_own || self.is_joined() {
            return outputs.push(Output::Event(RoomEvent::Present(occupant)));
        }
        let is_new = user.statuses.contains(&Status::Created);
        outputs.push(Output::Event(RoomEvent::Entered { nick, is_new }));
        match std::mem::replace(&mut self.state, State::Joined { checked_at: now, ping_id: None }) {
            // The join has succeeded even if the caller has stopped waiting.
            State::Joining(reply) => drop(reply.send(Ok(()))),
            _ => self.timeline.on_rejoined(is_new, now, outputs),
        }
    }

    /// Handles a nickname change or a departure.
    fn on_unavailable(&mut self, address: &FullJid, user: &User, now: Instant, outputs: &mut Vec<Output>) {
        let nick = address.resource().to_owned();
        // Some servers omit the status 110 when they shut down or destroy the room.
        let is_own = user.statuses.contains(&Status::OwnPresence) || (self.is_joined() && *address == self.own_address);
        self.occupants.remove(&nick);
        if let Some(to) = user.items.first().and_then(|item| item.nick.clone())
            && user.statuses.contains(&Status::NickChanged)
        {
            if is_own && let Ok(new_address) = address.to_bare().with_resource(&to) {
                self.own_address = new_address;
                if let Some(reply) = self.nick_change.take() {
                    // The caller may have stopped waiting.
                    let _ = reply.send(Ok(()));
                }
            }
            return outputs.push(Output::Event(RoomEvent::NickChanged { from: nick, to }));
        }
        let departure = departure_reason(user);
        if !is_own {
            return outputs.push(Output::Event(RoomEvent::Gone { nick, departure }));
        }
        let may_return = match departure {
            // A departure that the application has not asked for is that of an earlier session, or the server's doing.
            Departure::Left | Departure::Unreachable => true,
            Departure::Kicked(_) => self.rejoins_after_kick,
            _ => false,
        };
        match self.state {
            // The end of an earlier session. The answer to the join is still to come.
            State::Joining(_) if departure == Departure::Left && !self.is_leaving => {}
            State::Joined { .. } | State::Rejoining { .. } if may_return => self.rejoin_later(departure, now, outputs),
            _ => self.give_up(departure, outputs),
        }
    }
}

fn occupant_id(stanza: &Envelope) -> Option<String> {
    Some(stanza.to_element().ok()?.child(ns::OCCUPANT_ID, "occupant-id")?.attribute("id")?.to_owned())
}

/// Reads the room's part of a presence. An occupant whose real address is invalid counts as anonymous.
fn read_user(presence: &Envelope) -> Option<User> {
    let element = presence.to_element().ok()?.take_child(ns::MUC_USER, "x")?;
    User::parse(&without_invalid_addresses(element)).ok()
}

/// Whether a room refuses this account on purpose. Other errors pass: the room is locked, full or missing until its
/// service has restarted, or the client's lost session still has the nickname.
fn is_permanent(error: &StanzaError) -> bool {
    use Condition::{Forbidden, Gone, JidMalformed, NotAcceptable, NotAuthorized, RegistrationRequired};
    matches!(error.condition, Forbidden | Gone | JidMalformed | NotAcceptable | NotAuthorized | RegistrationRequired)
}

/// Derives the reason for a departure from the status codes of an unavailable presence.
fn departure_reason(user: &User) -> Departure {
    if let Some(destroy) = &user.destroy {
        return Departure::Destroyed(destroy.clone());
    }
    // XEP-0045 §11.1: these take precedence over the kick status that accompanies them for older clients.
    if user.statuses.contains(&Status::Unreachable) || user.statuses.contains(&Status::ServiceEnds) {
        return Departure::Unreachable;
    }
    let reason = || user.items.first().and_then(|item| item.reason.clone());
    let from_status = |status: &Status| match status {
        Status::Banned => Some(Departure::Banned(reason())),
        Status::Kicked => Some(Departure::Kicked(reason())),
        Status::AffiliationLost | Status::MembersOnly => Some(Departure::NotAMember),
        _ => None,
    };
    user.statuses.iter().find_map(from_status).unwrap_or(Departure::Left)
}

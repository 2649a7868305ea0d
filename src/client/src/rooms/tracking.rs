//! Tracks the rooms that a client has joined, and converts their presence and messages into events. It does no I/O.
//!
//! After a lost session, the client rejoins each room and *catches up*: it reads the missed messages from the room's
//! archive, and buffers the live ones until that is done.

use std::collections::HashMap;

use tokio::sync::oneshot;
use vesta_xmpp::payload::archive::ArchiveResult;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::delay::Delay;
use vesta_xmpp::payload::muc::join::{HistoryRequest, Join};
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::payload::stanza_id::StanzaId;
use vesta_xmpp::{
    BareJid, Element, Envelope, Flags, FullJid, Jid, MessageType, PresenceType, StanzaError, StanzaType, ns,
};

use super::catch_up::CatchUp;
use super::{Departure, Occupant, RoomEvent};
use crate::Error;
use crate::connection::JoinRequest;

/// The state of each joined room, by address.
#[derive(Default)]
pub(crate) struct Rooms(HashMap<BareJid, TrackedRoom>);

struct TrackedRoom {
    /// Our occupant JID.
    own_occupant_jid: FullJid,
    join_options: Join,
    state: State,
    /// The archive id of the last message reported to the application.
    last_archive_id: Option<String>,
    /// The ids of the messages last read from the archive. The room may still send them live.
    fetched_archive_ids: Vec<String>,
}

enum State {
    /// The first join is in progress, and the caller is waiting for its result.
    Joining(oneshot::Sender<Result<(), Error>>),
    /// The client is rejoining after a lost session.
    Rejoining,
    /// The client has rejoined and is fetching missed messages.
    CatchingUp(CatchUp),
    Joined,
}

/// A received groupchat message.
pub(super) struct RoomMessage {
    /// The message's id in the room's archive.
    pub(super) id: Option<String>,
    event: RoomEvent,
}

/// An event with the address of its room.
pub(crate) type AddressedEvent = (BareJid, RoomEvent);

impl Rooms {
    /// The client's occupant address, if `room` is the bare JID of a joined room.
    pub(crate) fn own_occupant_jid(&self, room: &Jid) -> Option<Jid> {
        Some(self.0.get(&room.as_bare()?)?.own_occupant_jid.clone().into())
    }

    /// Starts joining a room. Returns the join presence to send.
    pub(crate) fn join(&mut self, request: JoinRequest) -> Envelope {
        let JoinRequest { address, join, reply } = request;
        let tracked = TrackedRoom {
            own_occupant_jid: address,
            join_options: join,
            state: State::Joining(reply),
            last_archive_id: None,
            fetched_archive_ids: Vec::new(),
        };
        let presence = tracked.join_presence();
        self.0.insert(tracked.own_occupant_jid.to_bare(), tracked);
        presence
    }

    /// Starts rejoining all rooms after a lost session. Returns the events to report and the join presences to send.
    pub(crate) fn rejoin_all(&mut self) -> (Vec<AddressedEvent>, Vec<Envelope>) {
        // A first join that is still in progress fails, because removing the room drops the caller's reply channel.
        self.0.retain(|_, tracked| !matches!(tracked.state, State::Joining(_)));
        let mut events = Vec::new();
        let mut presences = Vec::new();
        for (room, tracked) in &mut self.0 {
            events.push((room.clone(), RoomEvent::Lost));
            tracked.state = State::Rejoining;
            // Prefer the archive to room history: it returns the missed messages without gaps or duplicates.
            tracked.join_options.history =
                if tracked.last_archive_id.is_some() { HistoryRequest::NONE } else { HistoryRequest::default() };
            presences.push(tracked.join_presence());
        }
        (events, presences)
    }

    /// Converts a presence from a tracked room into an event.
    pub(crate) fn on_presence(&mut self, presence: &Envelope) -> Option<AddressedEvent> {
        let from = presence.from.as_ref()?;
        let room = from.to_bare();
        let tracked = self.0.get_mut(&room)?;
        let element = presence.to_element().ok()?;
        let event = match presence.kind {
            StanzaType::Presence(PresenceType::Error) => {
                let error = StanzaError::from_element(element.child(ns::CLIENT, "error")?);
                if matches!(tracked.state, State::Joined | State::CatchingUp(_)) {
                    return None; // The room refused a nick change or presence update. We are still joined.
                }
                self.on_join_refused(&room, error)
            }
            StanzaType::Presence(PresenceType::Available) => {
                tracked.on_available(presence, &User::from_stanza(&element)?)?
            }
            StanzaType::Presence(PresenceType::Unavailable) => {
                let user = User::from_stanza(&element)?;
                self.on_unavailable(&room, from.resource()?.to_owned(), &user)
            }
            _ => return None,
        };
        Some((room, event))
    }

    /// Stops tracking a room that has refused a join or rejoin, and tells the caller who waits for a first join.
    fn on_join_refused(&mut self, room: &BareJid, error: StanzaError) -> RoomEvent {
        let removed = self.0.remove(room);
        if let Some(TrackedRoom { state: State::Joining(reply), .. }) = removed {
            // The caller may have stopped waiting.
            let _ = reply.send(Err(error.clone().into()));
        }
        RoomEvent::Left(Departure::Refused(error))
    }

    /// Handles an unavailable presence, which announces a nickname change or a departure. The client's own departure
    /// ends the tracking of the room.
    fn on_unavailable(&mut self, room: &BareJid, nick: String, user: &User) -> RoomEvent {
        let new_nick = user.items.first().and_then(|item| item.nick.clone());
        if let Some(to) = new_nick
            && user.statuses.contains(&Status::NickChanged)
        {
            return RoomEvent::NickChanged { from: nick, to };
        }
        let departure = departure_reason(user);
        if user.statuses.contains(&Status::OwnPresence) {
            self.0.remove(room);
            RoomEvent::Left(departure)
        } else {
            RoomEvent::Gone { nick, departure }
        }
    }

    /// Returns the events to report now for a `groupchat` message, or `None` if it is not from a tracked room.
    pub(crate) fn on_message(&mut self, message: &Envelope) -> Option<Vec<AddressedEvent>> {
        if message.kind != StanzaType::Message(MessageType::Groupchat) {
            return None;
        }
        let from = message.from.as_ref()?;
        let room = from.to_bare();
        let tracked = self.0.get_mut(&room)?;
        let received = RoomMessage::from_live(message, &room)?;
        match &mut tracked.state {
            State::CatchingUp(catch_up) => {
                catch_up.buffer(received);
                Some(Vec::new())
            }
            _ => match tracked.track_live_message(received) {
                Some(event) => Some(vec![(room, event)]),
                None => Some(Vec::new()),
            },
        }
    }

    /// Whether `occupant` is our own occupant JID in a tracked room.
    pub(crate) fn is_own_occupant_jid(&self, occupant: &Jid) -> bool {
        self.0.get(occupant.bare_str()).is_some_and(|tracked| tracked.own_occupant_jid.as_str() == occupant.as_str())
    }

    /// Collects an archive result if it belongs to a room's catch-up, and returns whether it did.
    pub(crate) fn collect_archive_result(&mut self, from: Option<&Jid>, result: &ArchiveResult) -> bool {
        match from.and_then(|room| self.0.get_mut(room.as_str())) {
            Some(TrackedRoom { state: State::CatchingUp(catch_up), .. }) => catch_up.try_collect(result),
            _ => false,
        }
    }

    /// Returns the next archive query for a room that is catching up.
    pub(crate) fn next_archive_query(&mut self, room: &BareJid) -> Option<Envelope> {
        match self.0.get_mut(room)? {
            TrackedRoom { state: State::CatchingUp(catch_up), last_archive_id, .. } => {
                catch_up.next_query(room, last_archive_id.as_deref()?)
            }
            _ => None,
        }
    }

    /// Converts the response to a query from [`Rooms::next_archive_query`] into events. Returns `None` for any other
    /// stanza.
    pub(crate) fn on_archive_response(&mut self, answer: &Envelope) -> Option<(BareJid, Vec<AddressedEvent>)> {
        let tracked = self.0.get_mut(answer.from.as_ref()?.as_str())?;
        let State::CatchingUp(catch_up) = &mut tracked.state else { return None };
        if !catch_up.is_answered_by(answer) {
            return None;
        }
        let room = tracked.own_occupant_jid.to_bare();
        let page = catch_up.complete_query(answer);
        let mut events = Vec::new();
        match page {
            Ok(page) => {
                tracked.fetched_archive_ids = page.messages.iter().filter_map(|message| message.id.clone()).collect();
                for message in page.messages {
                    events.push(tracked.track_archive_id(message));
                }
                if page.is_last {
                    tracked.finish_catch_up(&mut events);
                }
            }
            Err(error) => {
                events.push(RoomEvent::Missed { since: tracked.last_archive_id.clone().unwrap_or_default(), error });
                tracked.finish_catch_up(&mut events);
            }
        }
        let addressed = events.into_iter().map(|event| (room.clone(), event)).collect();
        Some((room, addressed))
    }
}

impl RoomMessage {
    /// Parses a live message from the room.
    fn from_live(message: &Envelope, room: &BareJid) -> Option<Self> {
        let element = message.to_element().ok()?;
        let delayed_at = element.children().find_map(|child| Delay::parse(child).ok()).map(|delay| delay.stamp);
        let id = StanzaId::from_stanza(&element, room.as_str()).map(|it| it.id);
        Some(Self { id, event: Self::build_event(message, &element, delayed_at) })
    }

    /// Parses a message from the room's archive.
    pub(super) fn from_archive(result: ArchiveResult) -> Option<Self> {
        let ArchiveResult { id, forwarded, .. } = result;
        let element = forwarded.stanza.to_element().ok()?;
        let delayed_at = forwarded.delay.map(|delay| delay.stamp);
        Some(Self { id: Some(id), event: Self::build_event(&forwarded.stanza, &element, delayed_at) })
    }

    fn build_event(message: &Envelope, element: &Element, delayed_at: Option<DateTime>) -> RoomEvent {
        let nick = message.from.as_ref().and_then(|from| from.resource()).map(str::to_owned);
        let has = |flag| message.flags.has(flag);
        let sets_subject = has(Flags::SUBJECT) && !has(Flags::BODY) && !has(Flags::THREAD);
        match element.child(ns::CLIENT, "subject") {
            Some(subject) if sets_subject => RoomEvent::Subject { nick, subject: Element::text(subject) },
            _ => RoomEvent::Message { nick, said_at: delayed_at, message: message.clone() },
        }
    }
}

impl TrackedRoom {
    fn join_presence(&self) -> Envelope {
        let mut presence =
            Envelope::new(StanzaType::Presence(PresenceType::Available)).with_to(self.own_occupant_jid.clone());
        presence.append(&self.join_options.to_element());
        presence
    }

    /// Ends the catch-up, and appends the live messages that were buffered meanwhile to `events`.
    fn finish_catch_up(&mut self, events: &mut Vec<RoomEvent>) {
        let previous_state = std::mem::replace(&mut self.state, State::Joined);
        let State::CatchingUp(catch_up) = previous_state else { return };
        for message in catch_up.into_buffered() {
            if let Some(event) = self.track_live_message(message) {
                events.push(event);
            }
        }
    }

    /// As `track_archive_id`, but returns `None` if the message was already read from the archive.
    fn track_live_message(&mut self, message: RoomMessage) -> Option<RoomEvent> {
        let is_duplicate = message.id.as_ref().is_some_and(|id| self.fetched_archive_ids.contains(id));
        if is_duplicate {
            return None;
        }
        Some(self.track_archive_id(message))
    }

    /// Records the message as the point from which a later catch-up continues, and returns its event.
    fn track_archive_id(&mut self, message: RoomMessage) -> RoomEvent {
        self.last_archive_id = message.id.or(self.last_archive_id.take());
        message.event
    }

    /// Handles an available presence. The client's first self-presence completes the join.
    fn on_available(&mut self, presence: &Envelope, user: &User) -> Option<RoomEvent> {
        let address = presence.from.as_ref()?.to_full()?;
        let nick = address.resource().to_owned();
        let is_own = user.statuses.contains(&Status::OwnPresence);
        if is_own {
            self.own_occupant_jid = address;
            let is_new = user.statuses.contains(&Status::Created);
            match std::mem::replace(&mut self.state, State::Joined) {
                State::Joining(reply) => {
                    // The join has succeeded even if the caller has stopped waiting.
                    let _ = reply.send(Ok(()));
                    return Some(RoomEvent::Entered { nick, is_new });
                }
                State::Rejoining => {
                    if self.last_archive_id.is_some() {
                        self.state = State::CatchingUp(CatchUp::default());
                    }
                    return Some(RoomEvent::Entered { nick, is_new });
                }
                // A later self-presence is an ordinary update, so the state is put back.
                state @ (State::CatchingUp(_) | State::Joined) => self.state = state,
            }
        }
        let item = user.items.first()?;
        Some(RoomEvent::Present(Occupant {
            nick,
            affiliation: item.affiliation.unwrap_or_default(),
            role: item.role.unwrap_or_default(),
            jid: item.jid.clone(),
            presence: presence.clone(),
        }))
    }
}

/// Derives the reason for a departure from the status codes of an unavailable presence.
fn departure_reason(user: &User) -> Departure {
    let reason = || user.items.first().and_then(|item| item.reason.clone());
    if let Some(destroy) = &user.destroy {
        return Departure::Destroyed(destroy.clone());
    }
    let from_status = |status: &Status| match status {
        Status::Banned => Some(Departure::Banned(reason())),
        Status::Kicked => Some(Departure::Kicked(reason())),
        Status::AffiliationLost | Status::MembersOnly => Some(Departure::NotAMember),
        Status::Unreachable | Status::ServiceEnds => Some(Departure::Unreachable),
        _ => None,
    };
    // XEP-0045 §11.1: this status takes precedence over the kick status that accompanies it for older clients.
    if user.statuses.contains(&Status::Unreachable) {
        return Departure::Unreachable;
    }
    user.statuses.iter().find_map(from_status).unwrap_or(Departure::Left)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOM: &str = "coven@rooms.example.com";

    fn stanza(xml: &str) -> Envelope {
        let (name, rest) = xml.split_at(xml.find(' ').expect("attributes"));
        Envelope::read_standalone(format!("{name} xmlns='jabber:client'{rest}").as_bytes()).expect("the test's XML")
    }

    fn available_presence(nick: &str, codes: &str) -> Envelope {
        stanza(&format!(
            "<presence from='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc#user'>\
             <item affiliation='none' role='participant'/>{codes}</x></presence>"
        ))
    }

    fn unavailable_presence(nick: &str, content: &str) -> Envelope {
        stanza(&format!(
            "<presence type='unavailable' from='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc#user'>{content}</x></presence>"
        ))
    }

    fn start_join(rooms: &mut Rooms) -> oneshot::Receiver<Result<(), Error>> {
        let (reply, joined) = oneshot::channel();
        let address = FullJid::parse("coven@rooms.example.com/hag").expect("a full JID");
        let presence = rooms.join(JoinRequest { address, join: Join::default(), reply });
        assert!(presence.to_element().expect("XML").child(ns::MUC, "x").is_some());
        joined
    }

    const SELF_PRESENCE_STATUS_XML: &str = "<status code='110'/>";

    #[test]
    fn join_completes_on_self_presence() {
        let mut rooms = Rooms::default();
        let mut joined = start_join(&mut rooms);
        let event_for = |rooms: &mut Rooms, stanza| rooms.on_presence(&stanza).map(|(_, event)| event);
        assert!(
            matches!(event_for(&mut rooms, available_presence("crone", "")), Some(RoomEvent::Present(it)) if it.nick == "crone")
        );
        assert!(joined.try_recv().is_err());
        let event = event_for(&mut rooms, available_presence("hag", SELF_PRESENCE_STATUS_XML));
        assert_eq!(event, Some(RoomEvent::Entered { nick: "hag".into(), is_new: false }));
        assert!(matches!(joined.try_recv(), Ok(Ok(()))));
        assert!(
            matches!(
                event_for(&mut rooms, available_presence("hag", SELF_PRESENCE_STATUS_XML)),
                Some(RoomEvent::Present(_))
            ),
            "another presence"
        );
        assert!(rooms.on_presence(&stanza("<presence from='juliet@example.com/balcony'/>")).is_none());
    }

    #[test]
    fn refused_join_is_reported_and_the_room_is_not_tracked() {
        let mut rooms = Rooms::default();
        let mut joined = start_join(&mut rooms);
        let refused = format!(
            "<presence type='error' from='{ROOM}/hag'><error type='cancel'><conflict xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>"
        );
        assert!(matches!(rooms.on_presence(&stanza(&refused)), Some((_, RoomEvent::Left(Departure::Refused(_))))));
        assert!(matches!(joined.try_recv(), Ok(Err(Error::Refused(_)))));
        assert!(rooms.0.is_empty());
    }

    #[test]
    fn occupant_departures_are_reported_with_their_reason() {
        let mut rooms = Rooms::default();
        let _joined = start_join(&mut rooms);
        rooms.on_presence(&available_presence("hag", SELF_PRESENCE_STATUS_XML));
        let mut event_for = |stanza| rooms.on_presence(&stanza).map(|(_, event)| event);
        let renamed = event_for(unavailable_presence("crone", "<item nick='oldcrone'/><status code='303'/>"));
        assert_eq!(renamed, Some(RoomEvent::NickChanged { from: "crone".into(), to: "oldcrone".into() }));
        let left = event_for(unavailable_presence("oldcrone", "<item/>"));
        assert_eq!(left, Some(RoomEvent::Gone { nick: "oldcrone".into(), departure: Departure::Left }));
        let kicked = event_for(unavailable_presence(
            "hag",
            "<item><reason>Avaunt!</reason></item><status code='110'/><status code='307'/>",
        ));
        assert_eq!(kicked, Some(RoomEvent::Left(Departure::Kicked(Some("Avaunt!".into())))));
        assert_eq!(event_for(available_presence("crone", "")), None, "the room is no longer tracked");
    }

    /// XEP-0045 §11.1: a service sends the kick status along with the unreachable status, for older clients.
    #[test]
    fn unreachable_status_takes_precedence_over_kicked() {
        let user = User { statuses: vec![Status::Kicked, Status::Unreachable], ..User::default() };
        assert_eq!(departure_reason(&user), Departure::Unreachable);
    }

    /// After a new session starts, the client rejoins the room and gets the missed messages from the archive.
    #[test]
    fn room_is_rejoined_in_a_new_session() {
        let mut rooms = Rooms::default();
        let _joined = start_join(&mut rooms);
        rooms.on_presence(&available_presence("hag", SELF_PRESENCE_STATUS_XML));
        let xml = format!(
            "<message type='groupchat' from='{ROOM}/crone'><body>Thrice</body><stanza-id xmlns='urn:xmpp:sid:0' by='{ROOM}' id='a7'/></message>"
        );
        let events = rooms.on_message(&stanza(&xml)).expect("a message");
        assert!(matches!(&events[..], [(_, RoomEvent::Message { nick: Some(nick), .. })] if nick == "crone"));
        let (events, presences) = rooms.rejoin_all();
        assert!(matches!(events.as_slice(), [(_, RoomEvent::Lost)]));
        let presence = presences.first().expect("a presence").to_element().expect("XML");
        let join = Join::parse(presence.child(ns::MUC, "x").expect("a join element")).expect("a valid join element");
        assert_eq!(join.history, HistoryRequest::NONE);
        let (_, event) =
            rooms.on_presence(&available_presence("hag", SELF_PRESENCE_STATUS_XML)).expect("the join completes");
        assert_eq!(event, RoomEvent::Entered { nick: "hag".into(), is_new: false });
    }

    /// A groupchat message from the occupant `crone` with this archive id.
    fn message_xml(id: &str) -> String {
        format!(
            "<message xmlns='jabber:client' type='groupchat' from='{ROOM}/crone'><body>{id}</body>\
             <stanza-id xmlns='urn:xmpp:sid:0' by='{ROOM}' id='{id}'/></message>"
        )
    }

    fn live_message(id: &str) -> Envelope {
        Envelope::read_standalone(message_xml(id).as_bytes()).expect("the test's XML")
    }

    fn archive_result(id: &str, query: &Envelope) -> ArchiveResult {
        let result = format!(
            "<result xmlns='urn:xmpp:mam:2' queryid='{}' id='{id}'><forwarded xmlns='urn:xmpp:forward:0'>{}</forwarded></result>",
            query.id.as_deref().expect("an id"),
            message_xml(id)
        );
        ArchiveResult::parse(&Element::parse(result.as_bytes()).expect("XML")).expect("a result")
    }

    /// The message bodies of the reported events.
    fn bodies(events: Vec<AddressedEvent>) -> Vec<String> {
        let body = |(_, event)| match event {
            RoomEvent::Message { message, .. } => crate::stanza::body(&message).unwrap_or_default(),
            other => format!("{other:?}"),
        };
        events.into_iter().map(body).collect()
    }

    /// Rejoins the room after the message `id`, and returns the state and the archive query.
    fn rejoin_after(id: &str) -> (Rooms, Envelope) {
        let mut rooms = Rooms::default();
        let _joined = start_join(&mut rooms);
        rooms.on_presence(&available_presence("hag", SELF_PRESENCE_STATUS_XML));
        assert_eq!(bodies(rooms.on_message(&live_message(id)).expect("a message")), [id]);
        rooms.rejoin_all();
        let (room, _) =
            rooms.on_presence(&available_presence("hag", SELF_PRESENCE_STATUS_XML)).expect("the join completes");
        let query = rooms.next_archive_query(&room).expect("an archive query");
        assert!(String::from_utf8_lossy(&query.content).contains(&format!("<after>{id}</after>")));
        assert!(rooms.next_archive_query(&room).is_none(), "only one query is outstanding");
        (rooms, query)
    }

    #[test]
    fn missed_messages_precede_live_ones_without_duplicates() {
        let (mut rooms, mut query) = rejoin_after("1");
        let room = BareJid::parse(ROOM).expect("a JID");
        assert_eq!(
            bodies(rooms.on_message(&live_message("5")).expect("a message")),
            [""; 0],
            "the live message is buffered"
        );
        for (page, is_complete, expected) in [(["2", "3"], false, &["2", "3"][..]), (["4", "5"], true, &["4", "5"])] {
            for id in page {
                assert!(rooms.collect_archive_result(Some(&room.clone().into()), &archive_result(id, &query)));
            }
            let set = "<set xmlns='http://jabber.org/protocol/rsm'/>";
            let fin = format!("<fin xmlns='urn:xmpp:mam:2' complete='{is_complete}'>{set}</fin>");
            let fin = Element::parse(fin.as_bytes()).expect("XML");
            let answer = query.result(Some(&fin));
            assert_eq!(bodies(rooms.on_archive_response(&answer).expect("its answer").1), expected);
            match rooms.next_archive_query(&room) {
                Some(next) => query = next,
                None => assert_eq!(page, ["4", "5"]),
            }
        }
        // A server other than Vesta may send a live message that its archive has already returned.
        assert_eq!(bodies(rooms.on_message(&live_message("4")).expect("a message")), [""; 0]);
        assert_eq!(bodies(rooms.on_message(&live_message("6")).expect("a message")), ["6"]);
    }

    #[test]
    fn unreadable_room_archive_is_reported_as_a_gap() {
        let (mut rooms, query) = rejoin_after("1");
        rooms.on_message(&live_message("5"));
        let refusal = query.error(&vesta_xmpp::stanza_error::Condition::Forbidden.into()).expect("an answer");
        let (_, events) = rooms.on_archive_response(&refusal).expect("its answer");
        assert!(matches!(&events[0].1, RoomEvent::Missed { since, .. } if since == "1"));
        assert_eq!(bodies(events)[1..], ["5"]);
    }

    #[test]
    fn room_subject_is_not_reported_as_a_message() {
        let mut rooms = Rooms::default();
        let _joined = start_join(&mut rooms);
        let subject =
            stanza(&format!("<message type='groupchat' from='{ROOM}'><subject>Fire Burn</subject></message>"));
        let events = rooms.on_message(&subject).expect("a subject event").remove(0);
        assert_eq!(events.1, RoomEvent::Subject { nick: None, subject: "Fire Burn".into() });
    }
}

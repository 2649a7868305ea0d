//! Tracks the rooms that a client has joined, and converts their presence and messages into events. It does no I/O.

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

use super::missed::Missed;
use super::{Departure, Occupant, RoomEvent};
use crate::Error;
use crate::connection::Entering;

/// The state of each joined room, by address.
#[derive(Default)]
pub(crate) struct Rooms(HashMap<BareJid, Known>);

struct Known {
    /// Our occupant JID.
    address: FullJid,
    join: Join,
    state: State,
    /// The archive id of the last message reported to the application.
    heard: Option<String>,
    /// The ids of the messages last read from the archive. The room may still send them live.
    read: Vec<String>,
}

enum State {
    /// The first join is in progress, and the caller is waiting for its result.
    Entering(oneshot::Sender<Result<(), Error>>),
    /// The client is rejoining after a lost session.
    EnteringAgain,
    /// The client has rejoined and is fetching missed messages.
    CatchingUp(Missed),
    In,
}

/// A received groupchat message.
pub(super) struct Heard {
    /// Its id in the room's archive.
    pub(super) id: Option<String>,
    event: RoomEvent,
}

/// An event with the address of its room.
pub(crate) type Told = (BareJid, RoomEvent);

impl Rooms {
    /// Starts joining a room. Returns the join presence to send.
    pub(crate) fn enter(&mut self, entering: Entering) -> Envelope {
        let Entering { address, join, reply } = entering;
        let known = Known { address, join, state: State::Entering(reply), heard: None, read: Vec::new() };
        let presence = known.presence();
        self.0.insert(known.address.to_bare(), known);
        presence
    }

    /// Starts rejoining all rooms after a lost session. Returns the events to report and the join presences to send.
    pub(crate) fn enter_again(&mut self) -> (Vec<Told>, Vec<Envelope>) {
        self.0.retain(|_, known| !matches!(known.state, State::Entering(_)));
        let told = self.0.keys().map(|room| (room.clone(), RoomEvent::Lost)).collect();
        let again = self.0.values_mut().map(|known| {
            known.state = State::EnteringAgain;
            // Prefer the archive to room history: it returns the missed messages without gaps or duplicates.
            known.join.history = if known.heard.is_some() { HistoryRequest::NONE } else { HistoryRequest::default() };
            known.presence()
        });
        (told, again.collect())
    }

    /// Converts a presence from a tracked room into an event.
    pub(crate) fn presence(&mut self, presence: &Envelope) -> Option<Told> {
        let from = presence.from.as_ref()?;
        let room = from.to_bare();
        let known = self.0.get_mut(&room)?;
        let element = presence.to_element().ok()?;
        let event = match presence.kind {
            StanzaType::Presence(PresenceType::Error) => {
                let error = StanzaError::from_element(element.child(ns::CLIENT, "error")?);
                if matches!(known.state, State::In | State::CatchingUp(_)) {
                    return None; // The room refused a nick change or presence update. We are still joined.
                }
                if let Some(Known { state: State::Entering(reply), .. }) = self.0.remove(&room) {
                    // The caller may have stopped waiting.
                    let _ = reply.send(Err(error.clone().into()));
                }
                RoomEvent::Left(Departure::Refused(error))
            }
            StanzaType::Presence(PresenceType::Available) => known.available(presence, &User::of(&element)?)?,
            StanzaType::Presence(PresenceType::Unavailable) => {
                let user = User::of(&element)?;
                let nick = from.resource()?.to_owned();
                let next = user.items.first().and_then(|item| item.nick.clone());
                if let Some(to) = next.filter(|_| user.statuses.contains(&Status::NickChanged)) {
                    return Some((room, RoomEvent::NickChanged { from: nick, to }));
                }
                let departure = departure(&user);
                if user.statuses.contains(&Status::OwnPresence) {
                    self.0.remove(&room);
                    RoomEvent::Left(departure)
                } else {
                    RoomEvent::Gone { nick, departure }
                }
            }
            _ => return None,
        };
        Some((room, event))
    }

    /// Returns the events to report now for a `groupchat` message, or `None` if it is not from a tracked room.
    pub(crate) fn message(&mut self, message: &Envelope) -> Option<Vec<Told>> {
        if message.kind != StanzaType::Message(MessageType::Groupchat) {
            return None;
        }
        let from = message.from.as_ref()?;
        let room = from.to_bare();
        let known = self.0.get_mut(&room)?;
        let heard = Heard::live(message, &room)?;
        match &mut known.state {
            State::CatchingUp(missed) => {
                missed.hold(heard);
                Some(Vec::new())
            }
            _ => Some(known.hear([heard]).map(|event| (room.clone(), event)).collect()),
        }
    }

    /// Whether `occupant` is our own occupant JID in a tracked room.
    pub(crate) fn is_own(&self, occupant: &Jid) -> bool {
        self.0.get(occupant.bare_str()).is_some_and(|known| known.address.as_str() == occupant.as_str())
    }

    /// Collects an archive result if it belongs to a room's catch-up, and returns whether it did.
    pub(crate) fn collects(&mut self, from: Option<&Jid>, result: &ArchiveResult) -> bool {
        match from.and_then(|room| self.0.get_mut(room.as_str())) {
            Some(Known { state: State::CatchingUp(missed), .. }) => missed.collects(result),
            _ => false,
        }
    }

    /// Returns the next archive query for a room that is catching up.
    pub(crate) fn asks(&mut self, room: &BareJid) -> Option<Envelope> {
        match self.0.get_mut(room)? {
            Known { state: State::CatchingUp(missed), heard, .. } => missed.ask(room, heard.as_deref()?),
            _ => None,
        }
    }

    /// Converts the response to a query from [`Rooms::next_archive_query`] into events. Returns `None` for any other stanza.
    pub(crate) fn answered(&mut self, answer: &Envelope) -> Option<(BareJid, Vec<Told>)> {
        let known = self.0.get_mut(answer.from.as_ref()?.as_str())?;
        let State::CatchingUp(missed) = &mut known.state else { return None };
        if !missed.is_answered_by(answer) {
            return None;
        }
        let room = known.address.to_bare();
        let page = missed.take(answer);
        let is_last = page.as_ref().map_or(true, |page| page.is_last);
        let mut events = match page {
            Ok(page) => {
                known.read = page.heard.iter().filter_map(|heard| heard.id.clone()).collect();
                page.heard.into_iter().map(|heard| known.tell(heard)).collect()
            }
            Err(error) => vec![RoomEvent::Missed { since: known.heard.clone().unwrap_or_default(), error }],
        };
        if is_last && let State::CatchingUp(missed) = std::mem::replace(&mut known.state, State::In) {
            events.extend(known.hear(missed.into_held()));
        }
        let told = events.into_iter().map(|event| (room.clone(), event)).collect();
        Some((room, told))
    }
}

impl Heard {
    /// Parses a live message from the room.
    fn live(message: &Envelope, room: &BareJid) -> Option<Self> {
        let element = message.to_element().ok()?;
        let said_at = element.children().find_map(|child| Delay::parse(child).ok()).map(|delay| delay.stamp);
        let id = StanzaId::of(&element, room.as_str()).map(|it| it.id);
        Some(Self { id, event: Self::event(message, &element, said_at) })
    }

    /// Parses a message from the room's archive.
    pub(super) fn archived(result: ArchiveResult) -> Option<Self> {
        let ArchiveResult { id, forwarded, .. } = result;
        let element = forwarded.stanza.to_element().ok()?;
        let said_at = forwarded.delay.map(|delay| delay.stamp);
        Some(Self { id: Some(id), event: Self::event(&forwarded.stanza, &element, said_at) })
    }

    fn event(message: &Envelope, element: &Element, said_at: Option<DateTime>) -> RoomEvent {
        let nick = message.from.as_ref().and_then(|from| from.resource()).map(str::to_owned);
        let has = |flag| message.flags.has(flag);
        let sets_subject = has(Flags::SUBJECT) && !has(Flags::BODY) && !has(Flags::THREAD);
        match element.child(ns::CLIENT, "subject").filter(|_| sets_subject) {
            Some(subject) => RoomEvent::Subject { nick, subject: Element::text(subject) },
            None => RoomEvent::Message { nick, said_at, message: message.clone() },
        }
    }
}

impl Known {
    fn presence(&self) -> Envelope {
        let mut presence = Envelope::new(StanzaType::Presence(PresenceType::Available)).with_to(self.address.clone());
        presence.append(&self.join.to_element());
        presence
    }

    /// Converts live messages into events, skipping those already read from the archive.
    fn hear<'a>(&'a mut self, heard: impl IntoIterator<Item = Heard> + 'a) -> impl Iterator<Item = RoomEvent> + 'a {
        heard.into_iter().filter_map(|heard| match heard.id.as_ref().is_some_and(|id| self.read.contains(id)) {
            true => None,
            false => Some(self.tell(heard)),
        })
    }

    fn tell(&mut self, heard: Heard) -> RoomEvent {
        self.heard = heard.id.or(self.heard.take());
        heard.event
    }

    /// Handles an available presence. The client's first self-presence completes the join.
    fn available(&mut self, presence: &Envelope, user: &User) -> Option<RoomEvent> {
        let address = presence.from.as_ref()?.to_full()?;
        let nick = address.resource().to_owned();
        let is_own = user.statuses.contains(&Status::OwnPresence);
        if is_own {
            self.address = address;
            let is_new = user.statuses.contains(&Status::Created);
            match std::mem::replace(&mut self.state, State::In) {
                State::Entering(reply) => {
                    // The join has succeeded even if the caller has stopped waiting.
                    let _ = reply.send(Ok(()));
                    return Some(RoomEvent::Entered { nick, is_new });
                }
                State::EnteringAgain => {
                    if self.heard.is_some() {
                        self.state = State::CatchingUp(Missed::default());
                    }
                    return Some(RoomEvent::Entered { nick, is_new });
                }
                state @ (State::CatchingUp(_) | State::In) => self.state = state,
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

fn departure(user: &User) -> Departure {
    let reason = || user.items.first().and_then(|item| item.reason.clone());
    if let Some(destroy) = &user.destroy {
        return Departure::Destroyed(destroy.clone());
    }
    let of_status = |status: &Status| match status {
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
    user.statuses.iter().find_map(of_status).unwrap_or(Departure::Left)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOM: &str = "coven@rooms.example.com";

    fn stanza(xml: &str) -> Envelope {
        let (name, rest) = xml.split_at(xml.find(' ').expect("attributes"));
        Envelope::read_standalone(format!("{name} xmlns='jabber:client'{rest}").as_bytes()).expect("the test's XML")
    }

    fn present(nick: &str, codes: &str) -> Envelope {
        stanza(&format!(
            "<presence from='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc#user'>\
             <item affiliation='none' role='participant'/>{codes}</x></presence>"
        ))
    }

    fn gone(nick: &str, content: &str) -> Envelope {
        stanza(&format!(
            "<presence type='unavailable' from='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc#user'>{content}</x></presence>"
        ))
    }

    fn entering(rooms: &mut Rooms) -> oneshot::Receiver<Result<(), Error>> {
        let (reply, entered) = oneshot::channel();
        let address = FullJid::parse("coven@rooms.example.com/hag").expect("a full JID");
        let presence = rooms.enter(Entering { address, join: Join::default(), reply });
        assert!(presence.to_element().expect("XML").child(ns::MUC, "x").is_some());
        entered
    }

    const OWN: &str = "<status code='110'/>";

    #[test]
    fn join_completes_on_self_presence() {
        let mut rooms = Rooms::default();
        let mut entered = entering(&mut rooms);
        let told = |rooms: &mut Rooms, stanza| rooms.presence(&stanza).map(|(_, event)| event);
        assert!(matches!(told(&mut rooms, present("crone", "")), Some(RoomEvent::Present(it)) if it.nick == "crone"));
        assert!(entered.try_recv().is_err());
        let event = told(&mut rooms, present("hag", OWN));
        assert_eq!(event, Some(RoomEvent::Entered { nick: "hag".into(), is_new: false }));
        assert!(matches!(entered.try_recv(), Ok(Ok(()))));
        assert!(matches!(told(&mut rooms, present("hag", OWN)), Some(RoomEvent::Present(_))), "another presence");
        assert!(rooms.presence(&stanza("<presence from='juliet@example.com/balcony'/>")).is_none());
    }

    #[test]
    fn refused_join_is_reported_and_the_room_is_not_tracked() {
        let mut rooms = Rooms::default();
        let mut entered = entering(&mut rooms);
        let refused = format!(
            "<presence type='error' from='{ROOM}/hag'><error type='cancel'><conflict xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>"
        );
        assert!(matches!(rooms.presence(&stanza(&refused)), Some((_, RoomEvent::Left(Departure::Refused(_))))));
        assert!(matches!(entered.try_recv(), Ok(Err(Error::Refused(_)))));
        assert!(rooms.0.is_empty());
    }

    #[test]
    fn occupant_departures_are_reported_with_their_reason() {
        let mut rooms = Rooms::default();
        let _entered = entering(&mut rooms);
        rooms.presence(&present("hag", OWN));
        let mut told = |stanza| rooms.presence(&stanza).map(|(_, event)| event);
        let renamed = told(gone("crone", "<item nick='oldcrone'/><status code='303'/>"));
        assert_eq!(renamed, Some(RoomEvent::NickChanged { from: "crone".into(), to: "oldcrone".into() }));
        let left = told(gone("oldcrone", "<item/>"));
        assert_eq!(left, Some(RoomEvent::Gone { nick: "oldcrone".into(), departure: Departure::Left }));
        let kicked = told(gone("hag", "<item><reason>Avaunt!</reason></item><status code='110'/><status code='307'/>"));
        assert_eq!(kicked, Some(RoomEvent::Left(Departure::Kicked(Some("Avaunt!".into())))));
        assert_eq!(told(present("crone", "")), None, "the room is no longer tracked");
    }

    /// §11.1: a service sends both statuses, for clients that know only the kick status.
    #[test]
    fn unreachable_status_takes_precedence_over_kicked() {
        let user = User { statuses: vec![Status::Kicked, Status::Unreachable], ..User::default() };
        assert_eq!(departure(&user), Departure::Unreachable);
    }

    /// After a new session starts, the client rejoins the room and gets the missed messages from the archive.
    #[test]
    fn room_is_rejoined_in_a_new_session() {
        let mut rooms = Rooms::default();
        let _entered = entering(&mut rooms);
        rooms.presence(&present("hag", OWN));
        let said = format!(
            "<message type='groupchat' from='{ROOM}/crone'><body>Thrice</body><stanza-id xmlns='urn:xmpp:sid:0' by='{ROOM}' id='a7'/></message>"
        );
        let told = rooms.message(&stanza(&said)).expect("a message");
        assert!(matches!(&told[..], [(_, RoomEvent::Message { nick: Some(nick), .. })] if nick == "crone"));
        let (told, presences) = rooms.enter_again();
        assert!(matches!(told.as_slice(), [(_, RoomEvent::Lost)]));
        let asks = presences.first().expect("a presence").to_element().expect("XML");
        let join = Join::parse(asks.child(ns::MUC, "x").expect("a join element")).expect("a valid join element");
        assert_eq!(join.history, HistoryRequest::NONE);
        let (_, event) = rooms.presence(&present("hag", OWN)).expect("the join completes");
        assert_eq!(event, RoomEvent::Entered { nick: "hag".into(), is_new: false });
    }

    /// A groupchat message from the occupant `crone` with this archive id.
    fn said(id: &str) -> String {
        format!(
            "<message xmlns='jabber:client' type='groupchat' from='{ROOM}/crone'><body>{id}</body>\
             <stanza-id xmlns='urn:xmpp:sid:0' by='{ROOM}' id='{id}'/></message>"
        )
    }

    fn live(id: &str) -> Envelope {
        Envelope::read_standalone(said(id).as_bytes()).expect("the test's XML")
    }

    fn archived(id: &str, question: &Envelope) -> ArchiveResult {
        let result = format!(
            "<result xmlns='urn:xmpp:mam:2' queryid='{}' id='{id}'><forwarded xmlns='urn:xmpp:forward:0'>{}</forwarded></result>",
            question.id.as_deref().expect("an id"),
            said(id)
        );
        ArchiveResult::parse(&Element::parse(result.as_bytes()).expect("XML")).expect("a result")
    }

    /// The message bodies of the reported events.
    fn bodies(told: Vec<Told>) -> Vec<String> {
        let body = |(_, event)| match event {
            RoomEvent::Message { message, .. } => crate::stanza::body(&message).unwrap_or_default(),
            other => format!("{other:?}"),
        };
        told.into_iter().map(body).collect()
    }

    /// Rejoins the room after the message `id`, and returns the state and the archive query.
    fn away_since(id: &str) -> (Rooms, Envelope) {
        let mut rooms = Rooms::default();
        let _entered = entering(&mut rooms);
        rooms.presence(&present("hag", OWN));
        assert_eq!(bodies(rooms.message(&live(id)).expect("a message")), [id]);
        rooms.enter_again();
        let (room, _) = rooms.presence(&present("hag", OWN)).expect("the join completes");
        let question = rooms.asks(&room).expect("an archive query");
        assert!(String::from_utf8_lossy(&question.content).contains(&format!("<after>{id}</after>")));
        assert!(rooms.asks(&room).is_none(), "only one query is outstanding");
        (rooms, question)
    }

    #[test]
    fn missed_messages_precede_live_ones_without_duplicates() {
        let (mut rooms, mut question) = away_since("1");
        let room = BareJid::parse(ROOM).expect("a JID");
        assert_eq!(bodies(rooms.message(&live("5")).expect("a message")), [""; 0], "the live message is buffered");
        for (page, is_complete, told) in [(["2", "3"], false, &["2", "3"][..]), (["4", "5"], true, &["4", "5"])] {
            for id in page {
                assert!(rooms.collects(Some(&room.clone().into()), &archived(id, &question)));
            }
            let set = "<set xmlns='http://jabber.org/protocol/rsm'/>";
            let fin = format!("<fin xmlns='urn:xmpp:mam:2' complete='{is_complete}'>{set}</fin>");
            let fin = Element::parse(fin.as_bytes()).expect("XML");
            let answer = question.result(Some(&fin));
            assert_eq!(bodies(rooms.answered(&answer).expect("its answer").1), told);
            match rooms.asks(&room) {
                Some(next) => question = next,
                None => assert_eq!(page, ["4", "5"]),
            }
        }
        // Another server may send a live message that its archive has already returned.
        assert_eq!(bodies(rooms.message(&live("4")).expect("a message")), [""; 0]);
        assert_eq!(bodies(rooms.message(&live("6")).expect("a message")), ["6"]);
    }

    #[test]
    fn unreadable_room_archive_is_reported_as_a_gap() {
        let (mut rooms, question) = away_since("1");
        rooms.message(&live("5"));
        let refusal = question.error(&vesta_xmpp::stanza_error::Condition::Forbidden.into()).expect("an answer");
        let (_, told) = rooms.answered(&refusal).expect("its answer");
        assert!(matches!(&told[0].1, RoomEvent::Missed { since, .. } if since == "1"));
        assert_eq!(bodies(told)[1..], ["5"]);
    }

    #[test]
    fn room_subject_is_not_reported_as_a_message() {
        let mut rooms = Rooms::default();
        let _entered = entering(&mut rooms);
        let subject =
            stanza(&format!("<message type='groupchat' from='{ROOM}'><subject>Fire Burn</subject></message>"));
        let told = rooms.message(&subject).expect("a subject event").remove(0);
        assert_eq!(told.1, RoomEvent::Subject { nick: None, subject: "Fire Burn".into() });
    }
}

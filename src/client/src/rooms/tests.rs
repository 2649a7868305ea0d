//! Tests the tracking of a room with stanzas and a clock that the test controls.

use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;
use vesta_xmpp::payload::archive::ArchiveResult;
use vesta_xmpp::payload::muc::join::Join;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, FullJid, PresenceType, StanzaType};

use super::occupancy::REJOIN_TIMEOUT;
use super::timeline::{QUERY_TIMEOUT, RETRY_PAUSE};
use super::{Departure, Output, RoomEvent, RoomPolicy, Rooms};
use crate::{Config, Error, Keepalive, stanza};

const ROOM: &str = "coven@rooms.example.com";
const OWN: &str = "<status code='110'/>";
const SELF_PING_AFTER: Duration = Duration::from_secs(300);
/// No pause of the default policy is longer.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

fn parse_stanza(xml: &str) -> Envelope {
    let (name, rest) = xml.split_at(xml.find(' ').expect("attributes"));
    Envelope::read_standalone(format!("{name} xmlns='jabber:client'{rest}").as_bytes()).expect("the test's XML")
}

fn message_xml(id: &str) -> String {
    format!(
        "<message type='groupchat' from='{ROOM}/crone'><body>{id}</body>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='{ROOM}' id='{id}'/></message>"
    )
}

fn xml_of(stanza: &Envelope) -> String {
    String::from_utf8_lossy(&stanza.content).into_owned()
}

/// A client that joins the room as `hag`.
struct Fixture {
    rooms: Rooms,
    now: Instant,
    join_result: oneshot::Receiver<Result<(), Error>>,
    sent: Vec<Envelope>,
    events: Vec<RoomEvent>,
}

impl Fixture {
    fn joining() -> Self {
        let config = Config::new("hag@example.com", "").expect("a JID");
        let policy = RoomPolicy::from_config(&Config { keepalive: Keepalive::Ping(SELF_PING_AFTER), ..config });
        let (reply, join_result) = oneshot::channel();
        let mut fixture =
            Self { rooms: Rooms::default(), now: Instant::now(), join_result, sent: Vec::new(), events: Vec::new() };
        let address = FullJid::parse(&format!("{ROOM}/hag")).expect("a full JID");
        fixture.rooms.join(address, Join::default(), reply, policy, fixture.now);
        fixture.expect_join();
        fixture
    }

    /// Has joined, and has asked for the archive's last message.
    fn joined() -> (Self, Envelope) {
        let mut fixture = Self::joining();
        fixture.available("hag", OWN);
        fixture.message(&format!("<message type='groupchat' from='{ROOM}'><subject/></message>"));
        let query = fixture.take_sent();
        fixture.take_events();
        (fixture, query)
    }

    /// Has joined a room whose archive has these messages.
    fn joined_with_archive(ids: &[&str]) -> Self {
        let (mut fixture, query) = Self::joined();
        fixture.answer_page(&query, ids, true);
        assert_eq!(fixture.take_events(), []);
        fixture
    }

    fn collect_outputs(&mut self) {
        for (_, output) in self.rooms.take_outputs() {
            match output {
                Output::Send(stanza) => self.sent.push(stanza),
                Output::Event(event) => self.events.push(event),
                Output::Message(message) => self.events.push(message.into_event()),
            }
        }
    }

    fn take_events(&mut self) -> Vec<RoomEvent> {
        self.collect_outputs();
        std::mem::take(&mut self.events)
    }

    /// The bodies of the reported messages, with `gap` for a reported gap.
    fn take_bodies(&mut self) -> Vec<String> {
        let body = |event| match event {
            RoomEvent::Message { message, .. } => stanza::body(&message),
            RoomEvent::Missed { .. } => Some("gap".into()),
            _ => None,
        };
        self.take_events().into_iter().filter_map(body).collect()
    }

    /// The only stanza that the client has sent.
    fn take_sent(&mut self) -> Envelope {
        self.collect_outputs();
        assert_eq!(self.sent.len(), 1, "{:?}", self.sent);
        self.sent.remove(0)
    }

    fn expect_join(&mut self) -> String {
        let presence = self.take_sent();
        assert_eq!(presence.kind, StanzaType::Presence(PresenceType::Available));
        assert!(xml_of(&presence).contains("http://jabber.org/protocol/muc"));
        xml_of(&presence)
    }

    fn presence(&mut self, nick: &str, attributes: &str, content: &str) -> bool {
        let user = format!("<x xmlns='http://jabber.org/protocol/muc#user'>{content}</x>");
        let presence = parse_stanza(&format!("<presence from='{ROOM}/{nick}' {attributes}>{user}</presence>"));
        self.rooms.on_presence(&presence, self.now)
    }

    fn available(&mut self, nick: &str, statuses: &str) -> bool {
        self.presence(nick, "", &format!("<item affiliation='none' role='participant'/>{statuses}"))
    }

    fn unavailable(&mut self, nick: &str, content: &str) {
        assert!(self.presence(nick, "type='unavailable'", content));
    }

    fn refuse_join(&mut self, condition: &str) {
        let error = format!("<error type='cancel'><{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>");
        let refusal = parse_stanza(&format!("<presence type='error' from='{ROOM}/hag'>{error}</presence>"));
        assert!(self.rooms.on_presence(&refusal, self.now));
    }

    fn message(&mut self, xml: &str) {
        assert!(self.rooms.on_message(&parse_stanza(xml), self.now));
    }

    /// Lets time pass, and runs the timer as a session would.
    fn wait(&mut self, duration: Duration) {
        self.now += duration;
        if self.rooms.deadline().is_some_and(|deadline| deadline <= self.now) {
            self.rooms.on_timer(self.now);
        }
    }

    /// Loses the session and rejoins. Returns the content of the join.
    fn rejoin(&mut self) -> String {
        self.rooms.on_new_session(self.now);
        let join = self.expect_join();
        self.available("hag", OWN);
        join
    }

    fn answer_page(&mut self, query: &Envelope, ids: &[&str], is_complete: bool) {
        let query_id = query.id.as_deref().expect("an id");
        for id in ids {
            let message = message_xml(id).replacen("<message", "<message xmlns='jabber:client'", 1);
            let result = format!(
                "<result xmlns='urn:xmpp:mam:2' queryid='{query_id}' id='{id}'>\
                 <forwarded xmlns='urn:xmpp:forward:0'>{message}</forwarded></result>"
            );
            let result = ArchiveResult::parse(&Element::parse(result.as_bytes()).expect("XML")).expect("a result");
            assert!(self.rooms.collect_archive_result(query.to.as_ref(), result, self.now).is_none());
        }
        let set = "<set xmlns='http://jabber.org/protocol/rsm'/>";
        let fin = format!("<fin xmlns='urn:xmpp:mam:2' complete='{is_complete}'>{set}</fin>");
        let fin = Element::parse(fin.as_bytes()).expect("XML");
        assert!(self.rooms.on_response(&query.result(Some(&fin)), self.now));
    }

    fn refuse(&mut self, request: &Envelope, condition: Condition) {
        assert!(self.rooms.on_response(&request.error(&condition.into()).expect("a response"), self.now));
    }

    fn is_tracked(&mut self) -> bool {
        self.available("crone", "")
    }
}

#[test]
fn join_completes_on_self_presence() {
    let mut fixture = Fixture::joining();
    fixture.available("crone", "");
    assert!(matches!(&fixture.take_events()[..], [RoomEvent::Present(it)] if it.nick == "crone"));
    assert!(fixture.join_result.try_recv().is_err());
    fixture.available("hag", OWN);
    assert_eq!(fixture.take_events(), [RoomEvent::Entered { nick: "hag".into(), is_new: false }]);
    assert!(matches!(fixture.join_result.try_recv(), Ok(Ok(()))));
    fixture.available("hag", OWN);
    assert!(matches!(&fixture.take_events()[..], [RoomEvent::Present(_)]));
    assert_eq!(fixture.rooms.occupants(&BareJid::parse(ROOM).expect("a JID")).len(), 2);
    assert!(!fixture.rooms.on_presence(&parse_stanza("<presence from='juliet@example.com/balcony'/>"), fixture.now));
}

#[test]
fn refused_first_join_is_final() {
    let mut fixture = Fixture::joining();
    fixture.refuse_join("conflict");
    assert!(matches!(&fixture.take_events()[..], [RoomEvent::Left(Departure::Refused(_))]));
    assert!(matches!(fixture.join_result.try_recv(), Ok(Err(Error::Refused(_)))));
    assert!(!fixture.is_tracked());
}

#[test]
fn departures_of_others_are_reported_with_their_reason() {
    let mut fixture = Fixture::joined_with_archive(&[]);
    fixture.unavailable("crone", "<item nick='oldcrone'/><status code='303'/>");
    fixture.unavailable("oldcrone", "<item/>");
    // XEP-0045 §11.1: a service adds the kick status for older clients.
    fixture.unavailable("witch", "<item/><status code='307'/><status code='333'/>");
    assert_eq!(
        fixture.take_events(),
        [
            RoomEvent::NickChanged { from: "crone".into(), to: "oldcrone".into() },
            RoomEvent::Gone { nick: "oldcrone".into(), departure: Departure::Left },
            RoomEvent::Gone { nick: "witch".into(), departure: Departure::Unreachable },
        ]
    );
}

#[test]
fn room_is_rejoined_after_a_removal_that_nobody_has_intended() {
    let codes: [&[u16]; 5] = [&[110, 332], &[110, 333], &[110, 307, 333], &[332], &[110]];
    for codes in codes {
        let mut fixture = Fixture::joined_with_archive(&[]);
        let statuses = String::from_iter(codes.iter().map(|code| format!("<status code='{code}'/>")));
        fixture.unavailable("hag", &format!("<item/>{statuses}"));
        assert_eq!(fixture.take_events(), [RoomEvent::Lost], "{codes:?}");
        fixture.wait(LONGEST_PAUSE);
        fixture.expect_join();
    }
}

#[test]
fn intended_removal_is_final() {
    for content in ["<status code='301'/>", "<status code='307'/>", "<status code='321'/>", "<destroy/>"] {
        let mut fixture = Fixture::joined_with_archive(&[]);
        fixture.unavailable("hag", &format!("<item/>{OWN}{content}"));
        assert!(matches!(&fixture.take_events()[..], [RoomEvent::Left(_)]), "{content}");
        assert!(!fixture.is_tracked());
    }
}

#[test]
fn room_that_the_application_leaves_is_not_rejoined() {
    let mut fixture = Fixture::joined_with_archive(&[]);
    let room = BareJid::parse(ROOM).expect("a JID");
    fixture.rooms.on_outgoing_presence(&mut stanza::presence(PresenceType::Unavailable, Some(room.into())));
    fixture.unavailable("hag", &format!("<item/>{OWN}"));
    assert_eq!(fixture.take_events(), [RoomEvent::Left(Departure::Left)]);
    assert!(!fixture.is_tracked());
}

#[test]
fn rejoin_is_repeated_until_the_room_refuses_the_account() {
    let mut fixture = Fixture::joined_with_archive(&[]);
    fixture.rooms.on_new_session(fixture.now);
    fixture.expect_join();
    for condition in ["remote-server-timeout", "service-unavailable", "item-not-found", "conflict"] {
        fixture.refuse_join(condition);
        fixture.wait(LONGEST_PAUSE);
        fixture.expect_join();
    }
    fixture.wait(REJOIN_TIMEOUT + LONGEST_PAUSE);
    fixture.expect_join();
    assert_eq!(fixture.take_events(), [RoomEvent::Lost]);
    fixture.refuse_join("forbidden");
    assert!(matches!(&fixture.take_events()[..], [RoomEvent::Left(Departure::Refused(_))]));
}

#[test]
fn self_ping_finds_that_a_silent_room_has_forgotten_the_client() {
    let mut fixture = Fixture::joined_with_archive(&[]);
    fixture.wait(SELF_PING_AFTER);
    let ping = fixture.take_sent();
    // Another device with the same nickname has answered.
    fixture.refuse(&ping, Condition::ServiceUnavailable);
    assert_eq!(fixture.take_events(), []);

    fixture.wait(SELF_PING_AFTER);
    let ping = fixture.take_sent();
    fixture.refuse(&ping, Condition::NotAcceptable);
    assert_eq!(fixture.take_events(), [RoomEvent::Lost]);
    fixture.wait(LONGEST_PAUSE);
    fixture.expect_join();
}

#[test]
fn missed_messages_precede_live_ones_without_duplicates() {
    let mut fixture = Fixture::joined_with_archive(&[]);
    fixture.message(&message_xml("1"));
    assert!(fixture.rejoin().contains("maxstanzas='0'"));
    let query = fixture.take_sent();
    assert!(xml_of(&query).contains("<after>1</after>"));
    fixture.message(&message_xml("5"));
    fixture.answer_page(&query, &["2", "3"], false);
    assert_eq!(fixture.take_bodies(), ["1", "2", "3"]);
    let query = fixture.take_sent();
    fixture.answer_page(&query, &["4", "5"], true);
    // A server may send a live message that its archive has already returned.
    fixture.message(&message_xml("4"));
    fixture.message(&message_xml("6"));
    assert_eq!(fixture.take_bodies(), ["4", "5", "6"]);
}

#[test]
fn room_that_was_quiet_is_caught_up_from_the_time_of_the_join() {
    for archive in [&[][..], &["old"]] {
        let mut fixture = Fixture::joined_with_archive(archive);
        fixture.rejoin();
        let query = fixture.take_sent();
        assert_eq!(xml_of(&query).contains("<after>old</after>"), !archive.is_empty());
        fixture.answer_page(&query, &["1", "2"], true);
        assert_eq!(fixture.take_bodies(), ["1", "2"]);
    }
}

#[test]
fn archive_that_refuses_or_is_silent_causes_a_gap_and_releases_live_messages() {
    for is_silent in [false, true] {
        let mut fixture = Fixture::joined_with_archive(&["1"]);
        fixture.rejoin();
        let query = fixture.take_sent();
        fixture.message(&message_xml("5"));
        assert_eq!(fixture.take_bodies(), [""; 0]);
        if is_silent {
            fixture.wait(QUERY_TIMEOUT);
        } else {
            fixture.refuse(&query, Condition::Forbidden);
        }
        assert_eq!(fixture.take_bodies(), ["gap", "5"]);
    }
}

#[test]
fn query_is_repeated_after_a_temporary_error() {
    let mut fixture = Fixture::joined_with_archive(&["1"]);
    fixture.rejoin();
    fixture.message(&message_xml("3"));
    for condition in [Condition::ResourceConstraint, Condition::InternalServerError] {
        let query = fixture.take_sent();
        fixture.refuse(&query, condition);
        fixture.wait(RETRY_PAUSE);
    }
    let query = fixture.take_sent();
    fixture.answer_page(&query, &["2", "3"], true);
    assert_eq!(fixture.take_bodies(), ["2", "3"]);
}

#[test]
fn archive_that_keeps_failing_causes_a_gap_and_is_asked_again_at_the_next_rejoin() {
    let mut fixture = Fixture::joined_with_archive(&["1"]);
    fixture.rejoin();
    for _ in 0..QUERY_TIMEOUT.as_secs().div_ceil(RETRY_PAUSE.as_secs()) {
        let query = fixture.take_sent();
        fixture.refuse(&query, Condition::ResourceConstraint);
        fixture.wait(RETRY_PAUSE);
    }
    assert_eq!(fixture.take_bodies(), ["gap"]);
    fixture.rejoin();
    assert!(xml_of(&fixture.take_sent()).contains("<after>1</after>"));
}

#[test]
fn room_without_an_archive_reports_a_gap_and_its_new_history() {
    let (mut fixture, query) = Fixture::joined();
    fixture.refuse(&query, Condition::FeatureNotImplemented);
    let message = |id: &str, delay: &str| {
        format!("<message type='groupchat' from='{ROOM}/crone' id='{id}'><body>{id}</body>{delay}</message>")
    };
    let delay = format!("<delay xmlns='urn:xmpp:delay' from='{ROOM}' stamp='2026-01-01T00:00:00Z'/>");
    fixture.message(&message("1", ""));
    fixture.wait(Duration::from_secs(20));
    assert!(fixture.rejoin().contains("seconds='21'"));
    fixture.message(&message("1", &delay));
    fixture.message(&message("2", &delay));
    assert_eq!(fixture.take_bodies(), ["1", "gap", "2"]);
}

#[test]
fn subject_is_not_reported_as_a_message() {
    let mut fixture = Fixture::joined_with_archive(&[]);
    fixture.message(&format!("<message type='groupchat' from='{ROOM}'><subject>Fire Burn</subject></message>"));
    assert_eq!(fixture.take_events(), [RoomEvent::Subject { nick: None, subject: "Fire Burn".into() }]);
}

/// Prosody stamps the messages that it resends after a resumption with the account's address.
#[test]
fn only_stamped_messages_before_the_first_subject_are_history() {
    let mut fixture = Fixture::joining();
    fixture.available("hag", OWN);
    let delay = "<delay xmlns='urn:xmpp:delay' from='hag@example.com' stamp='2026-01-01T00:00:00Z'/>";
    for content in [format!("<body>old</body>{delay}"), "<subject/>".into(), format!("<body>new</body>{delay}")] {
        fixture.message(&format!("<message type='groupchat' from='{ROOM}/crone'>{content}</message>"));
    }
    let is_new = |(_, output)| match output {
        Output::Message(message) => stanza::body(&message.stanza).map(|_| message.origin.is_after_join),
        _ => None,
    };
    assert_eq!(Vec::from_iter(fixture.rooms.take_outputs().into_iter().filter_map(is_new)), [false, true]);
}

#[test]
fn missed_message_is_not_attributed_to_a_forged_address_or_to_the_next_holder_of_its_nickname() {
    let user = |name| format!("<x xmlns='http://jabber.org/protocol/muc#user'><item jid='{name}@example.com'/></x>");
    for (content, expected) in [(user("boss") + &user("mal"), Some("mal@example.com")), (String::new(), None)] {
        let mut fixture = Fixture::joined_with_archive(&[]);
        fixture.rejoin();
        fixture.presence("crone", "", "<item jid='boss@example.com/desk'/>");
        let query = fixture.take_sent();
        let result = format!(
            "<result xmlns='urn:xmpp:mam:2' queryid='{}' id='1'><forwarded xmlns='urn:xmpp:forward:0'>\
             <delay xmlns='urn:xmpp:delay' stamp='2026-01-01T00:00:00Z'/>\
             <message xmlns='jabber:client' type='groupchat' from='{ROOM}/crone'>{content}</message></forwarded></result>",
            query.id.as_deref().expect("an id")
        );
        let result = ArchiveResult::parse(&Element::parse(result.as_bytes()).expect("XML")).expect("a result");
        fixture.rooms.collect_archive_result(query.to.as_ref(), result, fixture.now);
        fixture.answer_page(&query, &[], true);
        let [(_, Output::Message(message))] = &fixture.rooms.take_outputs()[..] else { panic!("no message") };
        assert_eq!(message.origin.real_sender.as_ref().map(|it| it.as_str()), expected);
    }
}

//! Tests the delivery of missed messages, and subscribed rooms in a user's archive.

use std::sync::Arc;

use futures_util::FutureExt;
use vesta_engine::Store;
use vesta_engine::testing::{Actor, World};
use vesta_xmpp::{BareJid, Element, ns};

use crate::xep0045_muc::MucService;
use crate::xep0045_muc::mucsub::{Config, MucSub};
use crate::xep0191_blocking::Blocking;
use crate::xep0313_archive::Archive;

const COVEN: &str = "coven@rooms.example.com";
const HEATH: &str = "heath@rooms.example.com";
const NONE: [&str; 0] = [];

fn world_with(config: Config) -> World {
    let config = Config { enabled: true, ..config };
    let rooms = MucService::new(&Default::default(), &Default::default()).with_subscriptions(config);
    let archive = Archive::new(&Default::default()).with_extension(&super::super::user_archive::SubscribedRooms);
    let world = World::new(vec![
        Arc::new(rooms),
        Arc::new(MucSub(config)),
        Arc::new(archive),
        Arc::new(Blocking(Default::default(), None)),
    ]);
    world.use_opaque_ids();
    world.advance(1_000);
    world
}

fn request(actor: Actor<'_>, to: &str, payload: &str) {
    actor.sends(&format!("<iq type='set' id='1' to='{to}'>{payload}</iq>"));
    assert!(std::iter::from_fn(|| actor.take_received()).all(|it| !it.kind.is_error()));
}

fn subscribe(actor: Actor<'_>, room: &str, nick: &str) {
    let event = "<event node='urn:xmpp:mucsub:nodes:messages'/>";
    request(actor, room, &format!("<subscribe xmlns='urn:xmpp:mucsub:0' nick='{nick}'>{event}</subscribe>"));
}

/// Subscribes Hecate and Juliet to both rooms.
fn subscribers(world: &World) -> [Actor<'_>; 2] {
    ["hecate", "juliet"].map(|name| {
        let actor = world.connect_available(&format!("{name}@example.com/first"));
        [COVEN, HEATH].into_iter().for_each(|room| subscribe(actor, room, name));
        actor
    })
}

fn say(actor: Actor<'_>, room: &str, text: impl std::fmt::Display) {
    actor.sends(&format!("<message type='groupchat' to='{room}'><body>{text}</body></message>"));
}

fn log_in<'w>(world: &'w World, resource: &str) -> Actor<'w> {
    world.advance(10);
    let juliet = world.connect(&format!("juliet@example.com/{resource}"));
    juliet.sends("<presence/>");
    juliet
}

fn find_text(element: &Element, name: &str) -> Option<String> {
    if element.name() == name { Some(element.text()) } else { element.children().find_map(|it| find_text(it, name)) }
}

fn received(actor: Actor<'_>) -> Vec<Element> {
    std::iter::from_fn(|| actor.take_received()).map(|it| it.to_element().expect("XML")).collect()
}

fn bodies(actor: Actor<'_>) -> Vec<String> {
    received(actor).iter().filter_map(|it| find_text(it, "body")).collect()
}

#[test]
fn missed_message_arrives_once_with_a_delay_stamp_and_without_the_real_address() {
    let world = world_with(Config::default());
    let [hecate, juliet] = subscribers(&world);
    say(hecate, COVEN, "seen");
    assert_eq!(bodies(juliet), ["seen"]);
    juliet.disconnects();
    say(hecate, COVEN, "missed");
    world.forget_caches();
    let juliet = log_in(&world, "second");
    let messages = Vec::from_iter(received(juliet).into_iter().filter(|it| it.name() == "message"));
    let [message] = &messages[..] else { panic!("{messages:?}") };
    assert_eq!(["from", "to", "type"].map(|it| message.attribute(it)), [Some(COVEN), Some("juliet@example.com"), None]);
    assert_eq!(find_text(message, "body").as_deref(), Some("missed"));
    assert!(message.child(ns::DELAY, "delay").is_some());
    assert!(!String::from_utf8_lossy(&message.to_bytes("")).contains("hecate@"));
    assert_eq!(bodies(log_in(&world, "third")), NONE, "another device has the message");
}

#[test]
fn unconfirmed_message_goes_to_the_next_session() {
    let world = world_with(Config::default());
    let [hecate, juliet] = subscribers(&world);
    say(hecate, COVEN, "read");
    assert_eq!(bodies(juliet), ["read"]);
    say(hecate, COVEN, "unread");
    juliet.disconnects();
    assert_eq!(bodies(log_in(&world, "second")), ["unread"]);
}

#[test]
fn only_the_newest_missed_group_messages_are_delivered() {
    for (offline_messages_max, sent) in [(0, 3), (2, 3), (64, 64), (70, 200)] {
        let world = world_with(Config { offline_messages_max, ..Config::default() });
        let [hecate, juliet] = subscribers(&world);
        juliet.disconnects();
        (0..sent).for_each(|number| say(hecate, COVEN, number));
        let juliet = log_in(&world, "second");
        say(hecate, COVEN, sent);
        assert_eq!(bodies(juliet), Vec::from_iter((sent - offline_messages_max..=sent).map(|it| it.to_string())));
    }
}

#[test]
fn slow_client_gets_live_messages_after_its_backlog_despite_a_leader_change() {
    let world = world_with(Config::default());
    let [hecate, juliet] = subscribers(&world);
    juliet.disconnects();
    (0..3).for_each(|number| say(hecate, COVEN, number));
    world.simulate_slow_clients();
    let juliet = log_in(&world, "second");
    say(hecate, COVEN, 3);
    assert_eq!(bodies(juliet), NONE);
    for number in 0..5 {
        world.advance(100);
        if number == 1 {
            world.forget_caches();
            say(hecate, COVEN, 4);
        }
        assert_eq!(bodies(juliet), [number.to_string()]);
    }
}

#[test]
fn messages_from_outside_the_subscription_are_not_delivered() {
    let world = world_with(Config::default());
    let [hecate, juliet] = subscribers(&world);
    for room in [COVEN, HEATH] {
        say(hecate, room, "before");
        request(juliet, room, "<unsubscribe xmlns='urn:xmpp:mucsub:0'/>");
        say(hecate, room, "secret");
    }
    subscribe(juliet, COVEN, "juliet");
    say(hecate, COVEN, "after");
    assert_eq!(bodies(juliet), ["after"]);
    juliet.disconnects();
    assert_eq!(bodies(log_in(&world, "second")), NONE);
}

#[test]
fn blocked_messages_are_neither_delivered_nor_caught_up() {
    for blocked in [COVEN, "coven@rooms.example.com/hecate"] {
        let world = world_with(Config::default());
        let [hecate, juliet] = subscribers(&world);
        request(
            juliet,
            "juliet@example.com",
            &format!("<block xmlns='urn:xmpp:blocking'><item jid='{blocked}'/></block>"),
        );
        juliet.disconnects();
        say(hecate, COVEN, "offline");
        let juliet = log_in(&world, "second");
        say(hecate, COVEN, "online");
        assert_eq!(bodies(juliet), NONE);
        request(juliet, "juliet@example.com", "<unblock xmlns='urn:xmpp:blocking'/>");
        say(hecate, COVEN, "unblocked");
        assert_eq!(bodies(juliet), ["unblocked"]);
    }
}

#[test]
fn message_received_as_an_occupant_is_not_repeated() {
    let world = world_with(Config::default());
    let [hecate, juliet] = subscribers(&world);
    let phone = log_in(&world, "phone");
    juliet.sends(&format!("<presence to='{COVEN}/juliet'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    say(hecate, COVEN, "joined");
    juliet.sends(&format!("<presence type='unavailable' to='{COVEN}/juliet'/>"));
    say(hecate, COVEN, "left");
    assert_eq!([juliet, phone].map(bodies), [["joined", "left"]; 2]);
}

#[test]
fn remote_subscriber_gets_each_message_once_with_a_store_hint() {
    let world = world_with(Config::default());
    let [hecate, _] = subscribers(&world);
    world.add_remote_domain("capulet.example");
    let request =
        "<subscribe xmlns='urn:xmpp:mucsub:0' nick='T'><event node='urn:xmpp:mucsub:nodes:messages'/></subscribe>";
    world.remote_sends(&format!("<iq type='set' id='1' from='tybalt@capulet.example/a' to='{COVEN}'>{request}</iq>"));
    world.take_sent_to_remote().expect("a response");
    for text in ["first leader", "second leader"] {
        say(hecate, COVEN, text);
        let message = world.take_sent_to_remote().expect("an event").to_element().expect("XML");
        assert_eq!(["from", "to"].map(|it| message.attribute(it)), [Some(COVEN), Some("tybalt@capulet.example")]);
        assert_eq!(find_text(&message, "body").as_deref(), Some(text));
        assert!(message.child(ns::HINTS, "store").is_some());
        world.forget_caches();
    }
}

/// All three stores assign the same ids here, because the messages arrive in the same milliseconds.
#[test]
fn user_archive_pages_through_subscribed_rooms_in_both_directions() {
    let world = world_with(Config { in_user_archive: true, ..Config::default() });
    let [hecate, juliet] = subscribers(&world);
    for number in 1..=2 {
        world.advance(10);
        say(hecate, COVEN, format!("c{number}"));
        say(hecate, HEATH, format!("h{number}"));
        hecate.sends(&format!("<message type='chat' to='juliet@example.com'><body>d{number}</body></message>"));
    }
    world.forget_received();
    let pages = [["c1", "h1"], ["d1", "c2"], ["h2", "d2"]];
    for (start, direction, edge, order) in
        [("", "after", "last", [0, 1, 2]), ("<before/>", "before", "first", [2, 1, 0])]
    {
        let mut position = start.to_owned();
        for index in order {
            let set = format!("<set xmlns='http://jabber.org/protocol/rsm'><max>2</max>{position}</set>");
            juliet.sends(&format!("<iq type='set' id='q'><query xmlns='urn:xmpp:mam:2'>{set}</query></iq>"));
            let stanzas = received(juliet);
            assert_eq!(Vec::from_iter(stanzas.iter().filter_map(|it| find_text(it, "body"))), pages[index]);
            let fin = stanzas.last().and_then(|it| it.child(ns::ARCHIVE, "fin")).expect("a result");
            assert_eq!(fin.attribute("complete") == Some("true"), index == order[2]);
            position = format!("<{direction}>{}</{direction}>", find_text(fin, edge).expect("an id"));
        }
    }
}

const DESTROY: &str =
    "<query xmlns='http://jabber.org/protocol/muc#owner'><destroy><reason>closed</reason></destroy></query>";
const KICK: &str = "<query xmlns='http://jabber.org/protocol/muc#admin'><item nick='juliet' role='none'/></query>";
const BAN: &str = "<query xmlns='http://jabber.org/protocol/muc#admin'><item jid='juliet@example.com' affiliation='outcast'/></query>";

fn bodies_and_reasons(actor: Actor<'_>) -> Vec<String> {
    received(actor).iter().filter_map(|it| find_text(it, "body").or_else(|| find_text(it, "reason"))).collect()
}

fn is_stored(world: &World, room: &str) -> bool {
    let room = BareJid::parse(room).expect("a JID");
    !world.store().all_data(&room).now_or_never().expect("no latency").expect("the store works").is_empty()
}

#[test]
fn former_subscriber_gets_everything_up_to_the_end_and_nothing_later() {
    for end in [DESTROY, KICK, BAN, "<unsubscribe xmlns='urn:xmpp:mucsub:0' jid='juliet@example.com'/>"] {
        let world = world_with(Config::default());
        let [hecate, juliet] = subscribers(&world);
        say(hecate, COVEN, "seen");
        assert_eq!(bodies(juliet), ["seen"]);
        juliet.disconnects();
        (0..70).for_each(|number| say(hecate, COVEN, number));
        request(hecate, COVEN, end);
        world.advance(10);
        subscribe(hecate, COVEN, "hecate");
        say(hecate, COVEN, "later");
        world.forget_caches();
        let juliet = log_in(&world, "second");
        let expected = (0..70).map(|it| it.to_string()).chain((end == DESTROY).then(|| "closed".into()));
        assert_eq!(bodies_and_reasons(juliet), Vec::from_iter(expected), "{end}");
        juliet.disconnects();
        assert_eq!(bodies_and_reasons(log_in(&world, "third")), NONE, "{end}");
    }
}

#[test]
fn room_of_a_reused_name_keeps_the_subscribers_of_each_apart() {
    let world = world_with(Config::default());
    let hecate = world.connect_available("hecate@example.com/first");
    for name in ["juliet", "romeo", "juliet"] {
        world.advance(10);
        subscribe(hecate, COVEN, "hecate");
        let customer = world.connect(&format!("{name}@example.com/first"));
        subscribe(customer, COVEN, name);
        customer.disconnects();
        say(hecate, COVEN, name);
        request(hecate, COVEN, DESTROY);
    }
    let juliet = log_in(&world, "second");
    let romeo = world.connect("romeo@example.com/second");
    romeo.sends("<presence/>");
    assert_eq!(bodies_and_reasons(juliet), ["juliet", "closed", "juliet", "closed"]);
    assert_eq!(bodies_and_reasons(romeo), ["romeo", "closed"]);
    [hecate, juliet, romeo].iter().for_each(Actor::disconnects);
    assert!(!is_stored(&world, COVEN));
}

#[test]
fn destroyed_rooms_messages_are_erased_and_the_rest_expires() {
    let world = world_with(Config::default());
    let [hecate, juliet] = subscribers(&world);
    juliet.disconnects();
    say(hecate, COVEN, "erased");
    request(hecate, COVEN, DESTROY);
    let namespace = "urn:vesta:rooms:ended-subscriptions";
    world
        .send_admin_iq(COVEN, true, &format!("<erase xmlns='{namespace}' ids='hecate@example.com'/>"))
        .expect("a result");
    assert_eq!(bodies_and_reasons(log_in(&world, "second")), ["closed"]);
    for is_kept in [true, false] {
        world.advance(20 * 86_400_000);
        world.send_admin_iq(COVEN, true, &format!("<prune xmlns='{namespace}'/>")).expect("a result");
        assert_eq!(is_stored(&world, COVEN), is_kept);
    }
}

#[test]
fn offline_subscriber_learns_that_a_moderator_has_unsubscribed_her() {
    let world = world_with(Config::default());
    let [hecate, juliet] = subscribers(&world);
    request(
        juliet,
        COVEN,
        "<subscribe xmlns='urn:xmpp:mucsub:0' nick='juliet'><event node='urn:xmpp:mucsub:nodes:system'/></subscribe>",
    );
    juliet.disconnects();
    request(hecate, COVEN, "<unsubscribe xmlns='urn:xmpp:mucsub:0' jid='juliet@example.com'/>");
    let events = received(log_in(&world, "second"));
    assert_eq!(events.iter().filter(|it| it.attribute("from").is_some_and(|from| from.starts_with(COVEN))).count(), 1);
}

#[test]
fn offline_subscriber_learns_once_that_the_title_has_changed() {
    let world = world_with(Config::default());
    let [hecate, juliet] = subscribers(&world);
    let events = "<event node='urn:xmpp:mucsub:nodes:messages'/><event node='urn:xmpp:mucsub:nodes:config'/>";
    request(juliet, COVEN, &format!("<subscribe xmlns='urn:xmpp:mucsub:0' nick='juliet'>{events}</subscribe>"));
    juliet.disconnects();
    for title in ["Coven", "Sisters", "Witches"] {
        world.advance(10);
        let form = crate::transcript::form_xml("muc#roomconfig_", &format!("roomname={title}"));
        for room in [COVEN, HEATH] {
            request(hecate, room, &format!("<query xmlns='{}'>{form}</query>", ns::MUC_OWNER));
        }
        if title == "Coven" {
            continue;
        }
        for expected in [1, 0] {
            let juliet = log_in(&world, "later");
            let mut notices = crate::transcript::take_received_xml(&juliet);
            notices.retain(|it| it.contains("nodes:config") && it.contains("code='104'"));
            assert_eq!(notices.len(), expected, "{notices:?}");
            juliet.disconnects();
        }
    }
}

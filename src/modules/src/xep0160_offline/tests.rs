//! Tests of offline messages: which are stored, for how long, and how they are delivered.

use vesta_engine::testing::{Actor, World};
use vesta_engine::writes::OFFLINE_FLUSH_MESSAGES_MAX;
use vesta_xmpp::Envelope;

use super::*;
use crate::xep0313_archive::{self, Archive};

fn world(messages_max: u64) -> World {
    let world = World::new(vec![Arc::new(OfflineMessages::new(&Config { messages_max, ..Config::default() }))]);
    world.ensure_account("juliet@example.com");
    world
}

fn message(to: &str, content: &str) -> String {
    format!("<message type='chat' to='{to}'>{content}</message>")
}

fn expect_offline_message(actor: &Actor<'_>, content: &str) {
    actor.receives(&format!(
        "<message type='chat' from='romeo@example.net/orchard'>{content}\
         <delay xmlns='urn:xmpp:delay' from='example.com' stamp='*'>Offline Storage</delay></message>"
    ));
}

fn expect_bounce(actor: &Actor<'_>, from: &str, content: &str) {
    actor.receives(&format!(
        "<message type='error' from='{from}'>{content}<error type='cancel'>\
         <service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>"
    ));
}

/// Connects, sends initial presence and consumes its echo, which these tests ignore.
fn log_in<'w>(world: &'w World, jid: &str, presence: &str) -> Actor<'w> {
    let actor = world.connect(jid);
    actor.sends(presence);
    actor.receives(&presence.replace("<presence", &format!("<presence from='{jid}'")));
    actor
}

/// §2: offline messages are delivered in order after initial presence, each stamped with the time it was stored.
#[test]
fn offline_messages_are_delivered_in_order_after_initial_presence() {
    let world = world(500);
    let romeo = world.connect_available("romeo@example.net/orchard");
    world.advance(1_031_699_305_000);
    romeo.sends(&message("juliet@example.com", "<body>O blessed, blessed night!</body>"));
    world.advance(1_000);
    romeo.sends(&message("juliet@example.com/balcony", "<body>I am afeard.</body>"));
    romeo.receives_nothing();

    let juliet = log_in(&world, "juliet@example.com/balcony", "<presence/>");
    juliet.receives(
        "<message type='chat' from='romeo@example.net/orchard' to='juliet@example.com'>\
         <body>O blessed, blessed night!</body>\
         <delay xmlns='urn:xmpp:delay' from='example.com' stamp='2002-09-10T23:08:25Z'>Offline Storage</delay>\
         </message>",
    );
    juliet.receives(
        "<message type='chat' from='romeo@example.net/orchard' to='juliet@example.com/balcony'>\
         <body>I am afeard.</body>\
         <delay xmlns='urn:xmpp:delay' from='example.com' stamp='2002-09-10T23:08:26Z'>Offline Storage</delay>\
         </message>",
    );
    juliet.disconnects();
    log_in(&world, "juliet@example.com/balcony", "<presence/>");
    world.nobody_receives_anything();
}

/// §2: a resource with negative priority gets no offline messages. They are delivered once, when it raises its
/// priority.
#[test]
fn negative_priority_resource_gets_no_offline_messages() {
    let world = world(500);
    let romeo = world.connect_available("romeo@example.net/orchard");
    let body = "<body>Good night</body>";
    romeo.sends(&message("juliet@example.com", body));
    let juliet = log_in(&world, "juliet@example.com/bot", "<presence><priority>-1</priority></presence>");
    juliet.receives_nothing();
    juliet.sends("<presence><priority>1</priority></presence>");
    juliet.receives("<presence from='juliet@example.com/bot'><priority>1</priority></presence>");
    expect_offline_message(&juliet, body);
    juliet.sends("<presence><priority>2</priority></presence>");
    juliet.receives("<presence from='juliet@example.com/bot'><priority>2</priority></presence>");
    world.nobody_receives_anything();
}

/// §3: which messages are stored, dropped or bounced.
#[test]
fn standalone_chat_states_are_dropped_and_no_store_messages_bounce() {
    let world = world(500);
    let romeo = world.connect_available("romeo@example.net/orchard");
    let composing = "<composing xmlns='http://jabber.org/protocol/chatstates'/>";
    let no_store = "<body>Secret</body><no-store xmlns='urn:xmpp:hints'/>";
    for to in ["juliet@example.com", "nobody@example.com"] {
        romeo.sends(&message(to, &format!("<thread>t</thread>{composing}")));
        romeo.sends(&message(to, &format!("{composing}<no-store xmlns='urn:xmpp:hints'/>")));
        romeo.receives_nothing();
        romeo.sends(&message(to, no_store));
        expect_bounce(&romeo, to, no_store);
        romeo.sends(&format!("<message type='headline' to='{to}'><body>News</body></message>"));
        romeo.receives_nothing();
    }
    let with_body = format!("<body>Hi</body>{composing}");
    let stored_by_hint = format!("{composing}<store xmlns='urn:xmpp:hints'/>");
    let receipt = "<received xmlns='urn:xmpp:receipts' id='x'/>";
    for content in [&*with_body, &*stored_by_hint, receipt] {
        romeo.sends(&message("juliet@example.com", content));
    }
    let juliet = log_in(&world, "juliet@example.com/balcony", "<presence/>");
    for content in [&*with_body, &*stored_by_hint, receipt] {
        expect_offline_message(&juliet, content);
    }
    world.nobody_receives_anything();
}

/// T14: the absence of an error does not reveal whether an account exists.
#[test]
fn message_to_nonexistent_account_is_dropped_without_error() {
    let world = world(500);
    let romeo = world.connect_available("romeo@example.net/orchard");
    for to in ["juliet@example.com", "nobody@example.com"] {
        romeo.sends(&message(to, "<body>Who is there?</body>"));
        romeo.receives_nothing();
    }
}

/// §2, T33: messages over the limit are bounced.
#[test]
fn messages_over_the_offline_limit_are_bounced() {
    let world = world(2);
    let romeo = world.connect_available("romeo@example.net/orchard");
    for body in ["<body>1</body>", "<body>2</body>"] {
        romeo.sends(&message("juliet@example.com", body));
        romeo.receives_nothing();
    }
    romeo.sends(&message("juliet@example.com", "<body>3</body>"));
    expect_bounce(&romeo, "juliet@example.com", "<body>3</body>");
}

/// P1: messages that are unacked when a session ends are stored again with their original timestamps.
#[test]
fn unacked_messages_are_stored_again_with_original_timestamps() {
    let world = world(500);
    let romeo = world.connect_available("romeo@example.net/orchard");
    for body in ["<body>1</body>", "<body>2</body>"] {
        romeo.sends(&message("juliet@example.com", body));
    }
    world.advance(60_000);
    let juliet = log_in(&world, "juliet@example.com/balcony", "<presence/>");
    juliet.loses_connection();
    world.forget_received();
    world.advance(60_000);
    let juliet = log_in(&world, "juliet@example.com/balcony", "<presence/>");
    for body in ["<body>1</body>", "<body>2</body>"] {
        juliet.receives(&format!(
            "<message type='chat' from='romeo@example.net/orchard'>{body}\
             <delay xmlns='urn:xmpp:delay' from='example.com' stamp='1970-01-01T00:00:00Z'>Offline Storage</delay></message>"
        ));
    }
    world.nobody_receives_anything();
}

#[test]
fn offline_messages_spanning_several_pages_arrive_in_order() {
    let count = 64 + 3;
    let world = world(500);
    let romeo = world.connect_available("romeo@example.net/orchard");
    for number in 0..count {
        romeo.sends(&message("juliet@example.com", &format!("<body>{number}</body>")));
    }
    let juliet = log_in(&world, "juliet@example.com/balcony", "<presence/>");
    for number in 0..count {
        expect_offline_message(&juliet, &format!("<body>{number}</body>"));
    }
    world.nobody_receives_anything();
}

/// P2: after a leader failure, at most one page of messages may be flushed again, which the receiving sessions can
/// deduplicate.
#[test]
fn flush_marks_each_page_delivered_before_reading_the_next() {
    let world = world(500);
    let romeo = world.connect_available("romeo@example.net/orchard");
    for number in 1..3 * OFFLINE_FLUSH_MESSAGES_MAX {
        romeo.sends(&message("juliet@example.com", &format!("<body>{number}</body>")));
    }
    world.store().take_calls();
    log_in(&world, "juliet@example.com/balcony", "<presence/>");
    let calls = world.store().take_calls().into_iter().filter(|call| ["log_page", "write"].contains(call));
    assert_eq!(calls.collect::<Vec<_>>(), ["log_page", "write"].repeat(3));
}

#[test]
fn sender_gets_wait_error_while_store_is_unavailable() {
    let world = world(500);
    let romeo = world.connect_available("romeo@example.net/orchard");
    world.store().set_unavailable(true);
    romeo.sends(&message("juliet@example.com", "<body>Hello</body>"));
    romeo.receives(
        "<message type='error' from='juliet@example.com'><body>Hello</body><error type='wait'>\
         <resource-constraint xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>",
    );
}

#[test]
fn failed_count_of_a_senders_messages_does_not_bounce_the_message() {
    let world = world(10);
    let romeo = world.connect_available("romeo@example.net/orchard");
    let nurse = world.connect_available("nurse@example.com/a");
    (0..10).for_each(|_| romeo.sends(&message("juliet@example.com", "<body>Hello</body>")));
    world.store().pause_writes();
    world.store().set_unavailable(true);
    nurse.sends(&message("juliet@example.com", "<body>Madam</body>"));
    world.store().set_unavailable(false);
    world.store().resume_writes();
    assert!(world.store().take_calls().contains(&"log_count"));
    assert_eq!(world.store().stored_messages(&BareJid::parse("juliet@example.com").expect("a JID")).len(), 11);
}

fn world_with_archive() -> World {
    let world = World::new(vec![
        Arc::new(Archive::new(&xep0313_archive::Config::default())),
        Arc::new(OfflineMessages::new(&Config::default())),
    ]);
    world.ensure_account("juliet@example.com");
    world.advance(1_031_699_305_000);
    world
}

/// The bodies of the messages that a session has received.
fn received_bodies(actor: &Actor<'_>) -> Vec<String> {
    let body = |stanza: Envelope| {
        let element = stanza.to_element().expect("XML");
        element.child(ns::CLIENT, "body").map(|body| body.text())
    };
    std::iter::from_fn(|| actor.take_received()).filter_map(body).collect()
}

/// XEP-0313: the flush skips only the messages that the client has found in the archive.
#[test]
fn messages_arriving_after_a_mam_query_are_flushed() {
    let world = world_with_archive();
    let romeo = world.connect_available("romeo@example.net/orchard");
    romeo.sends(&message("juliet@example.com", "<body>found</body>"));
    let juliet = world.connect("juliet@example.com/balcony");
    juliet.sends("<iq type='set' id='1'><query xmlns='urn:xmpp:mam:2'/></iq>");
    romeo.sends(&message("juliet@example.com", "<body>later</body>"));
    juliet.sends("<presence/>");
    assert_eq!(received_bodies(&juliet), ["later"]);
}

/// A client that queries only the last hour has not read the older messages.
#[test]
fn messages_older_than_the_queried_mam_range_are_flushed() {
    let world = world_with_archive();
    let romeo = world.connect_available("romeo@example.net/orchard");
    romeo.sends(&message("juliet@example.com", "<body>old</body>"));
    world.advance(3_600_000);
    romeo.sends(&message("juliet@example.com", "<body>new</body>"));
    let juliet = world.connect("juliet@example.com/balcony");
    let query_since = |start: &str| {
        format!(
            "<iq type='set' id='1'><query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='submit'>\
             <field var='FORM_TYPE'><value>urn:xmpp:mam:2</value></field>\
             <field var='start'><value>{start}</value></field></x></query></iq>"
        )
    };
    juliet.sends(&query_since("2002-09-10T23:30:00Z"));
    juliet.sends("<presence/>");
    assert_eq!(received_bodies(&juliet), ["old", "new"]);
    juliet.disconnects();
    romeo.sends(&message("juliet@example.com", "<body>next</body>"));
    let juliet = world.connect("juliet@example.com/balcony");
    juliet.sends(&query_since("2002-09-11T00:00:00Z"));
    juliet.sends("<presence/>");
    assert_eq!(received_bodies(&juliet), [""; 0], "no older offline message remains");
}

/// RFC 6121 §8.5.3.1: a resource with negative priority never gets offline messages, so direct delivery cannot reorder
/// them.
#[test]
fn negative_priority_resource_gets_only_messages_to_its_full_jid() {
    let world = world(500);
    let romeo = world.connect_available("romeo@example.net/orchard");
    let bot = log_in(&world, "juliet@example.com/bot", "<presence><priority>-1</priority></presence>");
    romeo.sends(&message("juliet@example.com", "<body>for whoever takes it</body>"));
    romeo.sends(&message("juliet@example.com/bot", "<body>for the bot</body>"));
    assert_eq!(received_bodies(&bot), ["for the bot"]);
}

/// A client's clock may be ahead. Messages that arrive after a query for a future time do not count as read.
#[test]
fn mam_query_for_a_future_time_does_not_suppress_later_messages() {
    let world = world_with_archive();
    let romeo = world.connect_available("romeo@example.net/orchard");
    let juliet = world.connect("juliet@example.com/balcony");
    juliet.sends(
        "<iq type='set' id='1'><query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='submit'>\
         <field var='FORM_TYPE'><value>urn:xmpp:mam:2</value></field>\
         <field var='start'><value>2100-01-01T00:00:00Z</value></field></x></query></iq>",
    );
    juliet.sends("<presence/>");
    world.advance(1_000);
    romeo.sends(&message("juliet@example.com", "<body>now</body>"));
    assert_eq!(received_bodies(&juliet), ["now"]);
}

/// RFC 6120 §10.1: a request is processed after the client's earlier stanzas, and still belongs to that client's
/// session.
#[test]
fn mam_query_includes_the_message_sent_just_before_it() {
    let world = world_with_archive();
    let juliet = world.connect_available("juliet@example.com/balcony");
    world.ensure_account("romeo@example.net");
    world.pause_store_writes();
    juliet.sends(&message("romeo@example.net", "<body>sent</body>"));
    juliet.sends("<iq type='set' id='1'><query xmlns='urn:xmpp:mam:2'/></iq>");
    juliet.receives_nothing();
    world.resume_store_writes();
    let result = juliet.take_received().expect("the sent message as a query result").to_element().expect("XML");
    assert!(result.to_bytes("").windows(4).any(|bytes| bytes == *b"sent"), "{result:?}");
    assert!(juliet.take_received().is_some_and(|answer| !answer.kind.is_error()));
}

/// A message that cannot be stored offline is not bounced while its sender's other messages are still being flushed to
/// a slow recipient.
#[test]
fn unstorable_message_is_delivered_immediately_during_a_flush() {
    let world = world(500);
    let romeo = world.connect_available("romeo@example.net/orchard");
    world.simulate_slow_clients();
    romeo.sends(&message("juliet@example.com", "<body>1</body>"));
    let juliet = world.connect("juliet@example.com/balcony");
    juliet.sends("<presence/>");
    romeo.sends(&message("juliet@example.com", "<body>2</body>"));
    romeo.sends(&message("juliet@example.com", "<body>now or never</body><no-store xmlns='urn:xmpp:hints'/>"));
    romeo.receives_nothing();
    assert_eq!(received_bodies(&juliet), ["now or never", "1", "2"]);
}

/// One device has read the archive while offline messages are still being flushed to the other.
#[test]
fn mam_query_by_one_session_does_not_suppress_flush_to_another() {
    let world = world_with_archive();
    let romeo = world.connect_available("romeo@example.net/orchard");
    world.simulate_slow_clients();
    romeo.sends(&message("juliet@example.com", "<body>1</body>"));
    let phone = world.connect("juliet@example.com/phone");
    phone.sends("<presence/>");
    let desktop = world.connect("juliet@example.com/desktop");
    desktop.sends("<iq type='set' id='1'><query xmlns='urn:xmpp:mam:2'/></iq>");
    desktop.sends("<presence/>");
    while desktop.take_received().is_some() {}
    assert_eq!(received_bodies(&phone), ["1"]);
    assert_eq!(received_bodies(&desktop), [""; 0]);
}

/// A client reads its archive page by page before it sends presence.
#[test]
fn messages_read_by_paged_mam_queries_are_not_flushed() {
    let world = world_with_archive();
    let romeo = world.connect_available("romeo@example.net/orchard");
    for body in ["1", "2", "3", "4"] {
        romeo.sends(&message("juliet@example.com", &format!("<body>{body}</body>")));
    }
    let juliet = world.connect("juliet@example.com/balcony");
    let mut after = String::new();
    for _ in 0..2 {
        juliet.sends(&format!(
            "<iq type='set' id='1'><query xmlns='urn:xmpp:mam:2'><set xmlns='http://jabber.org/protocol/rsm'><max>2</max>{after}</set></query></iq>"
        ));
        let end = std::iter::from_fn(|| juliet.take_received()).last().expect("an answer").to_element().expect("XML");
        let end = String::from_utf8(end.to_bytes("").to_vec()).expect("UTF-8");
        let last = end.split("<last>").nth(1).and_then(|rest| rest.split("</last>").next()).expect("the last id");
        after = format!("<after>{last}</after>");
    }
    romeo.sends(&message("juliet@example.com", "<body>5</body>"));
    juliet.sends("<presence/>");
    assert_eq!(received_bodies(&juliet), ["5"]);
}

/// F11: a message that needs no storage is delivered while the store is unavailable.
#[test]
fn unstored_message_is_delivered_while_offline_messages_are_unreadable() {
    let world = world(500);
    let romeo = world.connect_available("romeo@example.net/orchard");
    romeo.sends(&message("juliet@example.com", "<body>1</body>"));
    let juliet = world.connect("juliet@example.com/balcony");
    juliet.sends("<presence><priority>-1</priority></presence>");
    world.store().set_unavailable(true);
    juliet.sends("<presence/>");
    romeo.sends(&message("juliet@example.com", "<body>fleeting</body><no-store xmlns='urn:xmpp:hints'/>"));
    assert_eq!(received_bodies(&juliet), ["fleeting"]);
    world.store().set_unavailable(false);
    romeo.receives_nothing();
}

/// F11: the store is unavailable at login, so a new leader cannot find out whether there are offline messages.
#[test]
fn offline_messages_are_flushed_when_the_store_recovers() {
    let world = world(500);
    let romeo = world.connect_available("romeo@example.net/orchard");
    romeo.sends(&message("juliet@example.com", "<body>1</body>"));
    world.forget_caches();
    let juliet = world.connect("juliet@example.com/balcony");
    juliet.sends("<presence><priority>-1</priority></presence>");
    world.simulate_slow_clients();
    world.store().set_unavailable(true);
    juliet.sends("<presence/>");
    world.store().set_unavailable(false);
    assert_eq!(received_bodies(&juliet), ["1"]);
}

/// F11: a new leader does not query an unavailable store for offline messages, because all stanzas to the account would
/// wait for the answer.
#[test]
fn new_leader_delivers_unstored_messages_while_store_is_unavailable() {
    let world = world(500);
    let romeo = world.connect_available("romeo@example.net/orchard");
    world.forget_caches();
    let juliet = world.connect("juliet@example.com/balcony");
    juliet.sends("<presence><priority>-1</priority></presence>");
    world.simulate_slow_clients();
    world.store().set_unavailable(true);
    world.store().take_calls();
    juliet.sends("<presence/>");
    romeo.sends(&message("juliet@example.com", "<body>Hi</body>"));
    assert!(!world.store().take_calls().contains(&"log_state"));
    assert_eq!(received_bodies(&juliet), ["Hi"]);
    romeo.receives_nothing();
}

/// P2, P3: the leader fails during a flush, and the sender keeps sending. The new leader does not know yet that offline
/// messages remain.
#[test]
fn leader_change_during_flush_neither_reorders_nor_duplicates_messages() {
    let world = world(500);
    let romeo = world.connect_available("romeo@example.net/orchard");
    world.simulate_slow_clients();
    romeo.sends(&message("juliet@example.com", "<body>1</body>"));
    let juliet = world.connect("juliet@example.com/balcony");
    juliet.sends("<presence/>");
    world.forget_caches();
    let second = message("juliet@example.com", "<body>2</body>");
    romeo.sends(&second);
    // The sender's router does not know whether the failed leader has handled the message, so it retransmits.
    romeo.sends_again(&second);
    world.forget_caches();
    romeo.sends_again(&second);
    assert_eq!(received_bodies(&juliet), ["1", "2"]);
    romeo.sends_again(&second);
    assert_eq!(received_bodies(&juliet), [""; 0]);
}

/// RFC 6121 §8.5.3.1. Messages are ordered per address (P3), so offline messages to the bare JID do not delay those to
/// a full JID.
#[test]
fn resource_without_presence_gets_messages_to_its_full_jid() {
    for world in [world(500), world_with_archive()] {
        let romeo = world.connect_available("romeo@example.net/orchard");
        let send = |to: &str, body: &str| {
            romeo.sends(&message(&format!("juliet@example.com{to}"), &format!("<body>{body}</body>")))
        };
        // Send more messages than one page of the offline flush holds, some to the bare JID and some to the full JID.
        let numbers = || (0..OFFLINE_FLUSH_MESSAGES_MAX + 3).map(|number| number.to_string());
        for number in numbers() {
            send("", &number);
            send("/bot", &format!("early {number}"));
        }
        let bot = world.connect("juliet@example.com/bot");
        send("", "last");
        send("/bot", "command");
        let early = numbers().map(|number| format!("early {number}"));
        assert_eq!(received_bodies(&bot), early.chain(["command".into()]).collect::<Vec<_>>());

        world.store().take_calls();
        send("/bot", "another command");
        assert_eq!(received_bodies(&bot), ["another command"]);
        assert!(!world.store().take_calls().contains(&"log_page"), "the offline messages are searched once");

        bot.sends("<presence/>");
        assert_eq!(received_bodies(&bot), numbers().chain(["last".into()]).collect::<Vec<_>>());
    }
}

#[test]
fn unacked_messages_of_a_removed_account_are_not_stored() {
    for world in [world(500), world_with_archive()] {
        let romeo = world.connect_available("romeo@example.net/orchard");
        let juliet = world.connect_available("juliet@example.com/balcony");
        (0..10).for_each(|_| romeo.sends(&message("juliet@example.com/balcony", "<body>Hi</body>")));
        world.administer("juliet@example.com", vesta_engine::engine::AdminCommand::Remove).expect("removed");
        world.store().take_calls();
        juliet.loses_connection();
        assert!(!world.store().take_calls().contains(&"submit"));
    }
}

#[test]
fn a_stored_message_that_is_too_large_becomes_a_notice() {
    let world = crate::transcript::world("");
    let large = format!(
        "<message type='chat' id='m' from='romeo@example.net/orchard'><body>{}</body></message>",
        "x".repeat(5 << 20)
    );
    world.put_offline_message("juliet@example.com", &large);
    let juliet = world.connect("juliet@example.com/balcony");
    for request in ["<presence/>", "<iq type='set' id='q'><query xmlns='urn:xmpp:mam:2'/></iq>"] {
        juliet.sends(request);
        let received =
            String::from_iter(std::iter::from_fn(|| juliet.take_received()).map(|it| crate::transcript::to_xml(&it)));
        assert!(received.contains("too large to deliver") && received.len() < 2_000, "{request}");
    }
}

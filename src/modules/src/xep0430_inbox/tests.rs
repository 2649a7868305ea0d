//! Transcript tests of the inbox.

use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use futures_util::FutureExt;
use vesta_engine::engine::AdminCommand;
use vesta_engine::hooks::{Context, Hooks, Watcher};
use vesta_engine::login::{Policy, Provider};
use vesta_engine::module::{Module, Spec};
use vesta_engine::store::Change;
use vesta_engine::testing::{Actor, World};
use vesta_engine::{Fence, Settings, Store, StoreError, Timestamp, admin_requests};
use vesta_xmpp::{BareJid, Envelope, ns};

use super::archive::SEARCH_MESSAGES_MAX;
use super::groups::JOINED_ROOMS_MAX;
use super::room::VISITORS_MAX;
use super::{NAMESPACE, unread_total};
use crate::transcript::{
    assert_iq_response, assert_receives, form_xml, online_users, send_iq, take_received_xml, text_between,
};
use crate::xep0045_muc::inbox::reader_key;
use crate::xep0163_pep::tests::{advertise_caps, publish_xml};
use crate::xep0490_displayed::NODE;

const CONFIG: &str = "inbox.enabled = true\nmucsub.enabled = true\n";
const ANN: &str = "ann@example.com";
const BEN: &str = "ben@example.com";
const DEN: &str = "den@rooms.example.com";
const DAY_MS: u64 = 86_400_000;

fn world(config: &str) -> World {
    let world = crate::transcript::world(&[CONFIG, config].concat());
    world.use_opaque_ids();
    world
}

fn message(to: &str, id: &str, content: &str) -> String {
    let kind = if to == DEN { "groupchat" } else { "chat" };
    format!("<message type='{kind}' to='{to}' id='{id}'>{content}</message>")
}

/// Sends messages with the id `N`, the origin id `oN` and the body `text-N`.
fn send(world: &World, sender: &Actor<'_>, to: &str, numbers: RangeInclusive<u32>) {
    for number in numbers {
        world.advance(2_000);
        let content = format!("<body>text-{number}</body><origin-id xmlns='{}' id='o{number}'/>", ns::STANZA_ID);
        sender.sends(&message(to, &number.to_string(), &content));
    }
}

fn mark(reader: &Actor<'_>, to: &str, id: &str) {
    reader.sends(&message(to, "marker", &format!("<displayed xmlns='{}' id='{id}'/>", ns::MARKERS)));
}

fn retract(sender: &Actor<'_>, to: &str, id: &str) {
    sender.sends(&message(to, "retraction", &format!("<retract xmlns='{}' id='{id}'/>", ns::RETRACTION)));
}

fn ask(user: &Actor<'_>, attributes: &str, set: &str) {
    take_received_xml(user);
    send_iq(
        user,
        "get",
        "",
        &format!("<inbox xmlns='{NAMESPACE}' {attributes}><set xmlns='{}'>{set}</set></inbox>", ns::RSM),
    );
}

#[track_caller]
fn assert_inbox(user: &Actor<'_>, entries: &[&str]) {
    ask(user, "", "");
    assert_receives(user, &[entries, &[format!("<fin total='{}'", entries.len()).as_str()]].concat());
}

#[track_caller]
fn assert_unread(user: &Actor<'_>, count: u32) {
    assert_inbox(user, &[&format!("unread='{count}'")]);
}

fn newest_id(user: &Actor<'_>) -> String {
    ask(user, "", "");
    text_between(text_between(&take_received_xml(user)[0], "<entry", '>'), " id='", '\'').into()
}

#[track_caller]
fn set(user: &Actor<'_>, to: &str, payload: &str) {
    take_received_xml(user);
    send_iq(user, "set", to, payload);
    let received = take_received_xml(user).concat();
    assert!(received.contains("type='result'"), "{received}");
}

fn join(user: &Actor<'_>, room: &str, nick: &str) {
    user.sends(&format!("<presence to='{room}/{nick}'><x xmlns='{}'/></presence>", ns::MUC));
}

fn configure(owner: &Actor<'_>, fields: &str) {
    let form = form_xml("", &format!("FORM_TYPE={} {fields}", ns::MUC_CONFIGURATION_FORM));
    set(owner, DEN, &format!("<query xmlns='{}'>{form}</query>", ns::MUC_OWNER));
}

fn create_room(owner: &Actor<'_>) {
    join(owner, DEN, "Owner");
    configure(owner, "muc#roomconfig_persistentroom=1 allow_subscription=1");
}

fn subscribe(user: &Actor<'_>, nick: &str) {
    let event = "<event node='urn:xmpp:mucsub:nodes:messages'/>";
    set(user, DEN, &format!("<subscribe xmlns='urn:xmpp:mucsub:0' nick='{nick}'>{event}</subscribe>"));
}

fn ban_ann(owner: &Actor<'_>) {
    set(owner, DEN, &format!("<query xmlns='{}'><item jid='{ANN}' affiliation='outcast'/></query>", ns::MUC_ADMIN));
}

/// Runs a test for a one-to-one conversation and for a group. It gets Ann and Ben, and the addresses at which Ann and
/// Ben are reached.
fn in_chat_and_group(config: &str, test: impl Fn(&World, [&Actor<'_>; 2], [&str; 2])) {
    for addresses in [[ANN, BEN], [DEN, DEN]] {
        let world = world(config);
        let [ann, ben] = online_users(&world, ["ann", "ben"]);
        if addresses[0] == DEN {
            create_room(&ben);
            subscribe(&ann, "Ann");
        }
        test(&world, [&ann, &ben], addresses);
    }
}

#[test]
fn inbox_lists_conversations_newest_first_with_totals() {
    let world = world("");
    let [ann, ben, cat] = online_users(&world, ["ann", "ben", "cat"]);
    assert_inbox(&ann, &[]);
    create_room(&cat);
    subscribe(&ann, "Ann");
    send(&world, &ben, ANN, 1..=2);
    send(&world, &cat, DEN, 3..=5);
    send(&world, &ann, "cat@example.com", 6..=6);
    world.forget_caches();
    let totals = "<fin total='3' unread='2' all-unread='5'";
    ask(&ann, "", "");
    let chat = "jid='ben@example.com' unread='2' <result queryid='q' <delay text-2";
    assert_receives(&ann, &["jid='cat@ unread='0' text-6", "jid='den@ unread='3' /Owner text-5", chat, totals]);
    ask(&ann, "unread-only='1' messages='false'", "");
    assert_receives(&ann, &["jid='den@ !<result", "jid='ben@ !<result", &format!("{totals} <count>2<")]);
}

#[test]
fn paging_continues_after_a_conversation_has_moved() {
    let world = world("");
    let [ann, senders @ ..] = online_users(&world, ["ann", "a", "b", "c", "d"]);
    senders.iter().for_each(|sender| send(&world, sender, ANN, 1..=1));
    ask(&ann, "", "<max>2</max>");
    let fin = assert_receives(&ann, &["jid='d@", "jid='c@", "index='0' <count>4<"]);
    let last = text_between(&fin, "<last>", '<');
    send(&world, &senders[2], ANN, 2..=2);
    for (set, expected) in [
        (format!("<after>{last}</after>"), &["jid='b@", "jid='a@", "index='2'"][..]),
        (format!("<max>1</max><before>{last}</before>"), &["jid='d@", "index='1'"]),
        ("<max>1</max><before/>".into(), &["jid='a@", "index='3'"]),
        ("<index>9</index>".into(), &["<count>4<"]),
        ("<max>0</max>".into(), &["all-unread='5' !<first"]),
        ("<after>x</after>".into(), &["item-not-found"]),
        ("<max>-1</max>".into(), &["bad-request"]),
    ] {
        ask(&ann, "", &set);
        assert_receives(&ann, expected);
    }
}

/// Ann gets one message each from `u10` to `u29`, in that order.
fn fill_inbox(world: &World) -> Vec<Actor<'_>> {
    let senders = Vec::from_iter((10..30).flat_map(|number| online_users(world, [format!("u{number}").as_str()])));
    senders.iter().for_each(|sender| send(world, sender, ANN, 1..=1));
    senders
}

/// Runs an action on empty caches, and fails if it reads all conversations.
#[track_caller]
fn uncached(world: &World, action: impl FnOnce()) {
    world.forget_caches();
    world.store().take_calls();
    action();
    let calls = world.store().take_calls();
    assert!(calls.contains(&"inbox_totals") && !calls.contains(&"all_data"), "{calls:?}");
}

#[test]
fn uncached_inbox_loads_only_the_conversations_that_it_needs() {
    let world = world("");
    let [ann] = online_users(&world, ["ann"]);
    let senders = fill_inbox(&world);
    set(&ann, "", "<block xmlns='urn:xmpp:blocking'><item jid='u28@example.com'/></block>");
    uncached(&world, || send(&world, &senders[0], ANN, 2..=2));
    uncached(&world, || mark(&ann, "u26@example.com", "1"));
    uncached(&world, || ask(&ann, "", "<max>3</max>"));
    let fin = assert_receives(&ann, &["jid='u10@", "jid='u29@", "jid='u27@", "total='19' unread='18' all-unread='19'"]);
    let last = text_between(&fin, "<last>", '<');
    for (attributes, place, expected) in [
        ("", format!("<after>{last}</after>"), ["jid='u26@", "index='3' <count>19<"]),
        ("unread-only='1'", format!("<after>{last}</after>"), ["jid='u25@", "index='3' <count>18<"]),
        ("", format!("<before>{last}</before>"), ["jid='u29@", "index='1'"]),
        ("", "<index>4</index>".into(), ["jid='u25@", "index='4'"]),
        ("", "<before/>".into(), ["jid='u11@", "index='18'"]),
    ] {
        uncached(&world, || ask(&ann, attributes, &format!("<max>1</max>{place}")));
        assert_receives(&ann, &expected);
    }
}

#[test]
fn uncached_inbox_drops_its_oldest_and_its_expired_conversations() {
    let world = world("inbox.conversations_max = 3\narchive.retention_days = 1");
    let [ann] = online_users(&world, ["ann"]);
    let _senders = fill_inbox(&world);
    world.advance(DAY_MS / 2);
    for number in 10..14 {
        uncached(&world, || send(&world, &ann, &format!("u{number}@example.com"), number..=number));
    }
    world.advance(DAY_MS * 3 / 4);
    uncached(&world, || ask(&ann, "", "<max>1</max><before/>"));
    assert_receives(&ann, &["jid='u11@", "total='3' all-unread='0' index='2'"]);
}

#[test]
fn inbox_page_is_limited_in_bytes() {
    let world = world("");
    let [ann, senders @ ..] = online_users(&world, ["ann", "a", "b", "c", "d"]);
    senders.iter().for_each(|it| it.sends(&message(ANN, "1", &format!("<body>{}</body>", "x".repeat(200_000)))));
    ask(&ann, "", "<before/>");
    assert_receives(&ann, &["jid='c@", "jid='b@", "jid='a@", "index='1' <count>4<"]);
}

#[test]
fn bad_requests_and_other_users_are_refused() {
    let world = world("");
    let [ann, ben] = online_users(&world, ["ann", "ben"]);
    assert_iq_response(&ben, "get", ANN, &format!("<inbox xmlns='{NAMESPACE}'/>"), "service-unavailable");
    ask(&ann, "unread-only='yes'", "");
    assert_receives(&ann, &["bad-request"]);
    send(&world, &ben, ANN, 1..=1);
    mark(&ben, ANN, "1");
    assert_unread(&ann, 1);
}

#[test]
fn marker_leaves_newer_messages_unread_and_never_moves_back() {
    in_chat_and_group("", |world, [ann, ben], [to_ann, to_ben]| {
        send(world, ben, to_ann, 1..=70);
        let stanza_id = newest_id(ann);
        ben.sends(&message(to_ann, "r", "<reactions xmlns='urn:xmpp:reactions:0' id='1'/>"));
        send(world, ben, to_ann, 71..=150);
        for (id, unread) in
            [("unknown", 150), ("2", 148), ("o60", 90), (&stanza_id, 80), ("3", 80), ("o148", 2), ("150", 0)]
        {
            mark(ann, to_ben, id);
            world.forget_caches();
            assert_unread(ann, unread);
        }
        send(world, ben, to_ann, 151..=151);
        assert_unread(ann, 1);
        send(world, ann, to_ben, 152..=152);
        assert_unread(ann, 0);
        assert_unread(ben, 1);
    });
}

#[test]
fn search_for_an_unknown_marker_is_bounded() {
    let world = world("");
    let [ann, ben] = online_users(&world, ["ann", "ben"]);
    send(&world, &ben, ANN, 1..=2 * SEARCH_MESSAGES_MAX + 200);
    world.store().take_calls();
    mark(&ann, BEN, "unknown");
    assert_eq!(world.store().take_calls(), ["log_page"; 41]);
    mark(&ann, BEN, "200");
    assert_unread(&ann, 2 * SEARCH_MESSAGES_MAX);
}

#[test]
fn read_state_is_synchronized_between_devices() {
    in_chat_and_group("", |world, [ann, ben], [to_ann, to_ben]| {
        let phone = world.connect("ann@example.com/phone");
        let feature = NODE;
        advertise_caps(&phone, feature, feature);
        let displayed = |number| {
            send(world, ben, to_ann, number..=number);
            let id = newest_id(ann);
            format!(
                "<displayed xmlns='{NODE}'><stanza-id xmlns='{}' id='{id}' by='{to_ann}'/></displayed>",
                ns::STANZA_ID
            )
        };
        let [first, second, _] = [1, 2, 3].map(displayed);
        set(ann, "", &publish_xml(NODE, to_ben, &first, ""));
        assert_unread(&phone, 2);
        ann.sends(&message(to_ben, "assist", &second));
        assert_unread(&phone, 1);
        mark(ann, to_ben, "3");
        let received = take_received_xml(&phone);
        let id = newest_id(ann);
        assert!(received.iter().any(|it| it.contains(NODE) && it.contains(&id)), "{received:?}");
        assert_unread(&phone, 0);
    });
}

#[test]
fn only_instant_messages_count() {
    in_chat_and_group("", |world, [ann, ben], [to_ann, _]| {
        send(world, ben, to_ann, 1..=1);
        for content in [
            "<received xmlns='urn:xmpp:receipts' id='1'/>",
            "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>",
            "<composing xmlns='http://jabber.org/protocol/chatstates'/>",
            "<reactions xmlns='urn:xmpp:reactions:0' id='1'/><body>fallback</body>",
            "<body>secret</body><no-store xmlns='urn:xmpp:hints'/>",
            "<encrypted xmlns='urn:xmpp:omemo:2'><header/></encrypted>",
            "<subject>News</subject>",
        ] {
            ben.sends(&message(to_ann, "other", &format!("{content}<store xmlns='urn:xmpp:hints'/>")));
            assert_inbox(ann, &["unread='1' text-1"]);
        }
        ben.sends(&message(to_ann, "2", "<encrypted xmlns='urn:xmpp:omemo:2'><header/><payload/></encrypted>"));
        assert_inbox(ann, &["unread='2' <payload"]);
    });
}

#[test]
fn errors_blocked_senders_and_own_notes_are_not_unread() {
    let world = world("");
    let [ann, ben] = online_users(&world, ["ann", "ben"]);
    ben.sends(&format!("<message type='error' to='{ANN}/pc'><body>x</body></message>"));
    set(&ann, "", &format!("<block xmlns='urn:xmpp:blocking'><item jid='{BEN}'/></block>"));
    send(&world, &ben, ANN, 1..=1);
    send(&world, &ann, ANN, 2..=2);
    assert_inbox(&ann, &["jid='ann@ unread='0' text-2"]);
}

#[test]
fn only_the_author_corrects_or_retracts_the_last_message() {
    in_chat_and_group("", |world, [ann, ben], [to_ann, to_ben]| {
        let correction = |id| format!("<body>better</body><replace xmlns='{}' id='{id}'/>", ns::CORRECTION);
        send(world, ben, to_ann, 1..=2);
        let target = if to_ann == DEN { newest_id(ann) } else { "2".into() };
        ben.sends(&message(to_ann, "c1", &correction(1)));
        ann.sends(&message(to_ben, "c2", &correction(2)));
        assert_inbox(ann, &["unread='2' text-2"]);
        ben.sends(&message(to_ann, "c3", &correction(2)));
        assert_inbox(ann, &["unread='2' better !text-"]);
        ben.sends(&message(to_ann, "r", &format!("<retract xmlns='{}' id='{target}'/>", ns::RETRACTION)));
        assert_inbox(ann, &["<retract !better !text-"]);
        assert_inbox(ben, &["<retract !better !text-"]);
    });
}

#[test]
fn retransmitted_or_unstored_message_is_not_counted() {
    in_chat_and_group("", |world, [ann, ben], [to_ann, _]| {
        let first = message(to_ann, "1", "<body>text-1</body>");
        ben.sends(&first);
        world.forget_caches();
        ben.sends_again(&first);
        world.store().set_full(true);
        send(world, ben, to_ann, 2..=2);
        world.store().set_full(false);
        assert_inbox(ann, &["unread='1' text-1"]);
        world.pause_store_writes();
        send(world, ben, to_ann, 3..=5);
        world.resume_store_writes();
        assert_inbox(ann, &["unread='4' text-5"]);
    });
}

#[test]
fn bounced_message_whose_commit_succeeded_is_not_counted() {
    in_chat_and_group("", |world, [ann, ben], [to_ann, _]| {
        send(world, ben, to_ann, 1..=1);
        world.pause_store_writes();
        send(world, ben, to_ann, 2..=2);
        world.store().lose_responses();
        world.resume_store_writes();
        world.advance(10_000);
        world.forget_caches();
        assert_inbox(ann, &["unread='1' text-1"]);
    });
}

#[test]
fn sent_message_that_is_stored_late_is_in_its_senders_inbox() {
    let world = world("");
    world.add_remote_domain("example.net");
    let [ann] = online_users(&world, ["ann"]);
    world.pause_store_writes();
    send(&world, &ann, "eve@example.net", 1..=1);
    world.store().set_unavailable(true);
    world.resume_store_writes();
    world.store().set_unavailable(false);
    world.advance(10_000);
    world.forget_caches();
    assert_inbox(&ann, &["eve@example.net text-1"]);
}

#[test]
fn message_that_is_sent_while_the_inbox_cannot_be_read_is_added_later() {
    let world = world("");
    world.add_remote_domain("example.net");
    let [ann] = online_users(&world, ["ann"]);
    world.pause_store_writes();
    world.store().set_unavailable(true);
    send(&world, &ann, "eve@example.net", 1..=1);
    world.store().set_unavailable(false);
    world.resume_store_writes();
    assert_eq!(world.store().stored_messages(&world.ensure_account(ANN)).len(), 1);
    world.advance(10_000);
    world.forget_caches();
    assert_inbox(&ann, &["eve@example.net text-1"]);
}

#[test]
fn expired_messages_leave_the_inbox() {
    in_chat_and_group("archive.retention_days = 1", |world, [ann, ben], [to_ann, _]| {
        send(world, ben, to_ann, 1..=20);
        world.advance(2 * DAY_MS);
        assert_inbox(ann, if to_ann == DEN { &["unread='0' !text-"] } else { &[] });
        send(world, ben, to_ann, 21..=30);
        assert_unread(ann, 10);
    });
}

#[test]
fn store_calls_do_not_grow_with_the_archive() {
    in_chat_and_group("", |world, [ann, ben], [to_ann, to_ben]| {
        let [_, small, large] = [1..=1, 2..=3, 4..=500].map(|numbers| {
            send(world, ben, to_ann, numbers.clone());
            world.forget_caches();
            world.store().take_calls();
            world.store().take_returned_message_count();
            assert_unread(ann, numbers.end() + 1 - numbers.start());
            assert_eq!(world.store().take_returned_message_count(), 1);
            let calls = world.store().take_calls();
            mark(ann, to_ben, &numbers.end().to_string());
            calls
        });
        assert_eq!(small, large);
        assert!(!large.contains(&"log_count"));
    });
}

#[test]
fn message_needs_no_more_store_calls_than_without_an_inbox() {
    let [with, without] = [CONFIG, "mucsub.enabled = true"].map(|config| {
        let world = crate::transcript::world(config);
        let [ann, ben] = online_users(&world, ["ann", "ben"]);
        create_room(&ben);
        subscribe(&ann, "Ann");
        let [_, calls] = [1, 2].map(|number| {
            [ANN, DEN].into_iter().for_each(|to| send(&world, &ben, to, number..=number));
            world.store().take_calls()
        });
        calls
    });
    assert_eq!(with, without);
}

#[test]
fn strangers_displace_only_each_other() {
    let world = world("inbox.conversations_max = 2\ninbox.strangers_max = 2");
    world.befriend(ANN, BEN);
    world.add_remote_domain("spam.example");
    let [ann, ben, cat, dan] = online_users(&world, ["ann", "ben", "cat", "dan"]);
    [&ben, &cat, &dan].into_iter().for_each(|sender| send(&world, sender, ANN, 1..=1));
    send(&world, &ann, "cat@example.com", 2..=2);
    for number in 1..=5 {
        world.remote_sends(&format!(
            "<message type='chat' from='s{number}@spam.example' to='{ANN}'><body>x</body></message>"
        ));
    }
    assert_inbox(&ann, &["jid='s5@", "jid='cat@", "jid='dan@", "jid='ben@"]);
    send(&world, &ann, "dan@example.com", 3..=3);
    world.forget_caches();
    assert_inbox(&ann, &["jid='dan@", "jid='s5@", "jid='cat@"]);
    for command in [AdminCommand::Remove, AdminCommand::FinishRemoval] {
        assert_eq!(world.administer("dan@example.com", command), Ok(()));
    }
    assert_inbox(&ann, &["jid='s5@", "jid='cat@"]);
}

#[test]
fn stranger_is_displaced_without_loading_the_inbox() {
    let world = world("inbox.strangers_max = 3");
    world.add_remote_domain("spam.example");
    let [ann, ben, cat] = online_users(&world, ["ann", "ben", "cat"]);
    send(&world, &ben, ANN, 1..=1);
    for number in 1..=5 {
        let message = format!("<message type='chat' from='s{number}@spam.example' to='{ANN}'><body>x</body></message>");
        uncached(&world, || world.remote_sends(&message));
    }
    assert_inbox(&ann, &["jid='s5@", "jid='s4@", "jid='ben@"]);
    // Ben would be next, but has become a contact.
    set(&ann, "", &format!("<query xmlns='jabber:iq:roster'><item jid='{BEN}'/></query>"));
    world.forget_caches();
    send(&world, &cat, ANN, 2..=2);
    assert_inbox(&ann, &["jid='cat@", "jid='s5@", "jid='s4@", "jid='ben@"]);
}

#[test]
fn without_user_archives_only_groups_are_listed() {
    in_chat_and_group("archive.enabled = false", |world, [ann, ben], [to_ann, _]| {
        send(world, ben, to_ann, 1..=1);
        assert_inbox(ann, if to_ann == DEN { &["unread='1' text-1"] } else { &[] });
    });
}

#[test]
fn group_counts_from_the_subscription_until_its_end() {
    let world = world("");
    let [ann, ben] = online_users(&world, ["ann", "ben"]);
    create_room(&ben);
    configure(&ben, "muc#roomconfig_whois=anyone");
    send(&world, &ben, DEN, 1..=20);
    configure(&ben, "muc#roomconfig_whois=moderators");
    subscribe(&ann, "Ann");
    assert_inbox(&ann, &["unread='0' text-20 !ben@"]);
    send(&world, &ben, DEN, 21..=22);
    subscribe(&ann, "Annie");
    assert_unread(&ann, 2);
    let id = newest_id(&ann);
    let retract = format!("<retract xmlns='{}'/>", ns::RETRACTION);
    set(&ben, DEN, &format!("<moderate xmlns='{}' id='{id}'>{retract}</moderate>", ns::MODERATION));
    assert_inbox(&ann, &["unread='1' <retracted !text-"]);
    set(&ann, DEN, "<unsubscribe xmlns='urn:xmpp:mucsub:0'/>");
    assert_inbox(&ann, &[]);
    subscribe(&ann, "Ann");
    send(&world, &ben, DEN, 23..=23);
    assert_unread(&ann, 1);
    let clear = format!("<clear-history xmlns='{}'>0</clear-history>", admin_requests::NAMESPACE);
    assert_eq!(world.send_admin_iq(DEN, true, &clear), Ok(None));
    assert_unread(&ann, 0);
    send(&world, &ben, DEN, 24..=24);
    assert_unread(&ann, 1);
    ban_ann(&ben);
    assert_inbox(&ann, &[]);
}

#[test]
fn joined_room_stays_while_it_is_bookmarked_and_readable() {
    let world = world("");
    let [ann, ben, cat] = online_users(&world, ["ann", "ben", "cat"]);
    create_room(&ben);
    send(&world, &ben, DEN, 1..=1);
    set(&ann, "", &publish_xml("urn:xmpp:bookmarks:1", DEN, "<conference xmlns='urn:xmpp:bookmarks:1'/>", ""));
    for user in [&ann, &cat] {
        join(user, DEN, "Guest");
        assert_unread(user, 0);
        user.sends(&format!("<presence type='unavailable' to='{DEN}/Guest'/>"));
    }
    send(&world, &ben, DEN, 2..=3);
    assert_unread(&ann, 2);
    assert_inbox(&cat, &[]);
    ban_ann(&ben);
    assert_inbox(&ann, &[]);
}

#[test]
fn private_messages_in_a_room_are_a_conversation_with_the_occupant() {
    let world = world("");
    let [ann, ben] = online_users(&world, ["ann", "ben"]);
    create_room(&ben);
    join(&ann, DEN, "Ann");
    send(&world, &ben, &format!("{DEN}/Ann"), 1..=2);
    mark(&ann, &format!("{DEN}/Owner"), "1");
    assert_inbox(&ann, &[&format!("jid='{DEN}/Owner' unread='1' text-2 !ben@"), "unread='0' !<result"]);
}

#[test]
fn joined_rooms_in_an_inbox_are_limited() {
    let world = world("");
    let [ann] = online_users(&world, ["ann"]);
    (0..=JOINED_ROOMS_MAX).for_each(|number| join(&ann, &format!("r{number}@rooms.example.com"), "Ann"));
    assert_inbox(&ann, &["<entry"; JOINED_ROOMS_MAX]);
}

#[test]
fn retracted_messages_leave_the_unread_count() {
    in_chat_and_group("", |world, [ann, ben], [to_ann, to_ben]| {
        send(world, ben, to_ann, 1..=2);
        let target = if to_ann == DEN { newest_id(ann) } else { "2".into() };
        send(world, ben, to_ann, 3..=3);
        for (sender, to, unread) in [(ann, to_ben, 3), (ben, to_ann, 2), (ben, to_ann, 2)] {
            retract(sender, to, &target);
            world.forget_caches();
            assert_unread(ann, unread);
        }
        send(world, ben, to_ann, 4..=20);
        retract(ben, to_ann, "12");
        for (id, unread) in [("1", 18), ("3", 17), ("20", 0)] {
            mark(ann, to_ben, id);
            assert_unread(ann, unread);
        }
        for number in 21..=85 {
            send(world, ben, to_ann, number..=number);
            retract(ben, to_ann, &number.to_string());
        }
        assert_unread(ann, 1);
    });
}

#[test]
fn retraction_may_name_the_last_messages_correction() {
    in_chat_and_group("", |world, [ann, ben], [to_ann, _]| {
        send(world, ben, to_ann, 1..=2);
        ben.sends(&message(to_ann, "fix", &format!("<body>new</body><replace xmlns='{}' id='2'/>", ns::CORRECTION)));
        retract(ben, to_ann, "fix");
        assert_unread(ann, 1);
    });
}

#[test]
fn subscriber_finds_private_messages_in_the_inbox() {
    let world = world("");
    let [ann, ben] = online_users(&world, ["ann", "ben"]);
    create_room(&ben);
    subscribe(&ann, "Ann");
    send(&world, &ben, &format!("{DEN}/Ann"), 1..=2);
    assert_inbox(&ann, &[&format!("jid='{DEN}/Owner' unread='2' text-2 !ben@"), "unread='0' !<result"]);
}

#[test]
fn blocked_occupants_text_and_blocked_room_are_hidden() {
    let world = world("");
    let [ann, ben] = online_users(&world, ["ann", "ben"]);
    let block = |jid: &str| set(&ann, "", &format!("<block xmlns='urn:xmpp:blocking'><item jid='{jid}'/></block>"));
    create_room(&ben);
    subscribe(&ann, "Ann");
    block(&format!("{DEN}/Owner"));
    send(&world, &ann, DEN, 1..=1);
    send(&world, &ben, DEN, 2..=2);
    mark(&ann, DEN, &newest_id(&ann));
    assert_inbox(&ann, &["unread='0' text-1"]);
    block(DEN);
    assert_inbox(&ann, &[]);
}

#[test]
fn conversation_stays_after_a_guest_has_left() {
    let policy = Policy { providers: vec![Provider::Anonymous], ..Policy::default() };
    let settings = Settings { logins: [("example.net".to_owned(), policy)].into(), ..Settings::default() };
    let modules = crate::enabled_modules(&toml::from_str(CONFIG).expect("TOML"), Timestamp::default());
    let world = World::with_settings(settings, modules);
    let [ann] = online_users(&world, ["ann"]);
    send(&world, &world.connect_available("guest@example.net/web"), ANN, 1..=2);
    for command in [AdminCommand::Remove, AdminCommand::FinishRemoval] {
        assert_eq!(world.administer("guest@example.net", command), Ok(()));
    }
    world.forget_caches();
    mark(&ann, "guest@example.net", "1");
    world.forget_caches();
    assert_inbox(&ann, &["jid='guest@example.net' unread='1' text-2"]);
}

#[test]
fn room_keeps_a_limited_number_of_visitors_positions() {
    let world = world("");
    let [ann, ben, cat] = online_users(&world, ["ann", "ben", "cat"]);
    create_room(&ben);
    subscribe(&ann, "Ann");
    let room = BareJid::parse(DEN).expect("a JID");
    let store = world.store();
    let positions = Vec::from_iter((1..=VISITORS_MAX + 1).map(|it| Change::DataPut {
        key: reader_key(&format!("v{it}@example.com")),
        value: format!("{it:x} 0").into(),
    }));
    let fence = Fence { shard: u32::MAX, generation: 1, term: 1 };
    store.write(fence, &room, positions).now_or_never().expect("no latency").expect("a write");
    world.forget_caches();
    join(&cat, DEN, "Cat");
    let keys = store.data_keys(&room).now_or_never().expect("no latency").expect("the keys");
    let is_kept = ["v1", "v2", "ann", "ben", "cat"].map(|it| keys.contains(&reader_key(&format!("{it}@example.com"))));
    assert_eq!(is_kept, [false, true, true, true, true]);
}

/// Records Ann's total at each of her messages, as the push module reads it.
#[derive(Default)]
struct Badges(Mutex<Vec<u64>>);

impl Module for Badges {
    fn name(&self) -> &'static str {
        "badges"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.watcher(self);
    }
}

#[async_trait]
impl Watcher for Badges {
    async fn watches(&self, context: &mut Context<'_>) -> Result<bool, StoreError> {
        Ok(context.account.jid.as_str() == ANN)
    }

    async fn message(&self, context: &mut Context<'_>, _: &Envelope) {
        let total = unread_total(context).await.expect("the store works");
        self.0.lock().expect("no panic").extend(total);
    }
}

#[test]
fn badge_follows_messages_and_markers_without_reads() {
    let badges = Arc::new(Badges::default());
    let mut modules = crate::enabled_modules(&toml::from_str(CONFIG).expect("TOML"), Timestamp::default());
    modules.push(badges.clone());
    let world = World::new(modules);
    let [ann, ben] = online_users(&world, ["ann", "ben"]);
    create_room(&ben);
    send(&world, &ben, ANN, 1..=1);
    subscribe(&ann, "Ann");
    send(&world, &ben, DEN, 2..=4);
    mark(&ann, DEN, "3");
    send(&world, &ben, ANN, 5..=5);
    send(&world, &ann, DEN, 6..=6);
    ann.disconnects();
    send(&world, &ben, DEN, 7..=7);
    world.store().take_calls();
    send(&world, &ben, DEN, 8..=8);
    assert_eq!(world.store().take_calls().len(), 1, "only the room's write");
    retract(&ben, DEN, "8");
    assert_eq!(*badges.0.lock().expect("no panic"), [1, 2, 3, 4, 3, 3, 4, 3]);
}

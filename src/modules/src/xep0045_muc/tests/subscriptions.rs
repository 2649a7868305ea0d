//! Tests of a room's rules for subscribers (MUC/Sub).

use vesta_engine::engine::AdminCommand;
use vesta_engine::testing::{Actor, World};
use vesta_xmpp::ns;

use super::groups::{grant, join};
use super::{OCCUPANT_ID, ROOM, configure, send_groupchat};
use crate::groups::Sharing;
use crate::groups::tests::{create_group, remove_members};
use crate::transcript::{
    self, assert_iq_response, assert_receives, online_users, send_iq, take_received_xml, text_between,
};

const SERVICE: &str = "rooms.example.com";
const LIST: &str = "<subscriptions xmlns='urn:xmpp:mucsub:0'/>";
const UNSUBSCRIBE: &str = "<unsubscribe xmlns='urn:xmpp:mucsub:0'/>";
const INFO: &str = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
const ARCHIVE: &str = "<query xmlns='urn:xmpp:mam:2'/>";

fn world(config: &str) -> World {
    transcript::world(&format!("mucsub.enabled = true\n{config}"))
}

fn request(attributes: &str, nodes: &str) -> String {
    let events = nodes.split_whitespace().map(|node| format!("<event node='urn:xmpp:mucsub:nodes:{node}'/>"));
    format!("<subscribe xmlns='urn:xmpp:mucsub:0' {attributes}>{}</subscribe>", String::from_iter(events))
}

/// Asks for the room's messages, and checks the response.
#[track_caller]
fn subscribe(actor: &Actor<'_>, attributes: &str, response: &str) {
    assert_iq_response(actor, "set", ROOM, &request(attributes, "messages"), response);
}

/// Sets up a room without occupants. Juliet owns it, she and Romeo subscribe to `nodes`, and Tybalt does not.
fn room<'w>(world: &'w World, nodes: &str) -> [Actor<'w>; 3] {
    let users = online_users(world, ["juliet", "romeo", "tybalt"]);
    send_iq(&users[0], "set", ROOM, &request("nick='J'", nodes));
    send_iq(&users[1], "set", ROOM, &request("nick='R'", nodes));
    world.forget_received();
    users
}

#[track_caller]
fn change(moderator: &Actor<'_>, item: &str) -> String {
    send_iq(moderator, "set", ROOM, &format!("<query xmlns='{}'><item {item}/></query>", ns::MUC_ADMIN));
    let received = take_received_xml(moderator).concat();
    assert!(received.contains("'result'"), "{received}");
    received
}

fn owner_request(owner: &Actor<'_>, content: &str) {
    send_iq(owner, "set", ROOM, &format!("<query xmlns='{}'>{content}</query>", ns::MUC_OWNER));
}

#[test]
fn subscriptions_are_off_by_default() {
    let world = transcript::world("");
    let [juliet] = online_users(&world, ["juliet"]);
    subscribe(&juliet, "nick='J'", "item-not-found");
    join(&juliet, "J");
    subscribe(&juliet, "nick='J'", "service-unavailable");
    for address in [SERVICE, ROOM] {
        assert_iq_response(&juliet, "get", address, INFO, "'result' !mucsub");
    }
    assert_iq_response(&juliet, "get", ROOM, &format!("<query xmlns='{}'/>", ns::MUC_OWNER), "'result' !allow_sub");
}

#[test]
fn subscribing_creates_a_room_that_lasts_until_its_last_subscriber_leaves() {
    let world = world("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    send_iq(&juliet, "set", ROOM, &request("nick='J'", "messages unknown subject"));
    juliet
        .receives(&format!("<iq type='result' id='q' from='{ROOM}'>{}</iq>", request("nick='J'", "messages subject")));
    assert!(join(&romeo, "R").contains("'110'"), "the room is not locked");
    romeo.disconnects();
    world.forget_caches();
    for address in [SERVICE, ROOM] {
        assert_iq_response(&juliet, "get", address, INFO, "urn:xmpp:mucsub:0");
    }
    subscribe(&juliet, "nick='Jules'", "'result'");
    assert_iq_response(&juliet, "get", SERVICE, LIST, "jid='coven@ 'Jules' nodes:messages !nodes:subject");
    assert_iq_response(&juliet, "set", ROOM, UNSUBSCRIBE, "'result'");
    assert_iq_response(&juliet, "get", ROOM, INFO, "item-not-found");
}

#[test]
fn invalid_request_is_refused_and_creates_no_room() {
    let world = world("");
    let [juliet] = online_users(&world, ["juliet"]);
    subscribe(&juliet, "", "bad-request missing");
    subscribe(&juliet, "nick=' '", "jid-malformed");
    subscribe(&juliet, "nick='x' jid='example.com'", "jid-malformed");
    subscribe(&juliet, "nick='x' jid='other@rooms.example.com'", "not-acceptable");
    subscribe(&world.connect_available("paris@example.net/pc"), "nick='P'", "not-allowed");
    assert_iq_response(&juliet, "set", ROOM, &request("nick='J'", "mesages"), "bad-request");
    assert_iq_response(&juliet, "set", SERVICE, &request("nick='J'", ""), "not-allowed");
    assert!(world.send_admin_iq(ROOM, true, &request("jid='juliet@example.com'", "")).is_err());
    assert_iq_response(&juliet, "get", ROOM, INFO, "item-not-found");
}

#[test]
fn subscriber_speaks_and_receives_without_joining() {
    let world = world("");
    let [juliet, romeo, tybalt] = room(&world, "messages");
    send_groupchat(&tybalt, "no");
    assert_receives(&tybalt, &["not-acceptable"]);
    join(&tybalt, "T");
    send_groupchat(&romeo, "a &lt; b");
    tybalt.receives(&format!(
        "<message from='{ROOM}/R' type='groupchat'><body>a &lt; b</body>{OCCUPANT_ID}\
         <stanza-id xmlns='urn:xmpp:sid:0' by='{ROOM}' id='*'/></message>"
    ));
    for subscriber in [&juliet, &romeo] {
        assert_receives(
            subscriber,
            &["pubsub#event nodes:messages xmlns='jabber:client' /R' &lt; occupant-id stanza-id !muc#user"],
        );
    }
}

#[test]
fn each_event_reaches_only_its_node() {
    let expectations: [(&str, &[&str]); 8] = [
        ("messages", &["<body>"]),
        ("subject", &["<subject>"]),
        ("presence", &["/T' !tybalt@", "away !tybalt@", "unavailable !tybalt@"]),
        ("participants", &["/T' !tybalt@", "unavailable"]),
        ("affiliations", &["/T' 'member' !tybalt@"]),
        ("subscribers", &["<subscribe nick='T' !tybalt@", "<unsubscribe nick='T' !tybalt@"]),
        ("config", &["'104'"]),
        ("system", &[]),
    ];
    for (node, events) in expectations {
        let world = world("");
        let [juliet, romeo, tybalt] = room(&world, node);
        join(&tybalt, "T");
        tybalt.sends(&format!("<presence to='{ROOM}/T'><show>away</show></presence>"));
        change(&juliet, "jid='tybalt@example.com' affiliation='member'");
        change(&juliet, "jid='absent@example.com' affiliation='member'");
        send_groupchat(&tybalt, "hello");
        juliet.sends(&format!("<message type='groupchat' to='{ROOM}'><subject>Feast</subject></message>"));
        send_iq(&tybalt, "set", ROOM, &request("nick='T'", ""));
        send_iq(&tybalt, "set", ROOM, UNSUBSCRIBE);
        tybalt.disconnects();
        configure(&juliet, &[("roomname", "Hall")]);
        assert!(assert_receives(&romeo, events).contains(&format!("nodes:{node}'")) || events.is_empty());
        owner_request(&juliet, "<destroy/>");
        assert_receives(&romeo, &[if node == "config" { "nodes:config <destroy" } else { "nodes:system <destroy" }]);
    }
}

#[test]
fn only_moderators_see_real_addresses_in_a_semi_anonymous_room() {
    let world = world("");
    let [juliet, romeo, tybalt] = room(&world, "presence");
    assert_iq_response(&juliet, "get", ROOM, LIST, "jid='romeo@example.com'");
    assert_iq_response(&romeo, "get", ROOM, LIST, "nick='J' !jid=");
    assert_iq_response(&tybalt, "get", ROOM, LIST, "forbidden");
    for (whois, expected) in [("anyone", "tybalt@"), ("moderators", "!tybalt@")] {
        configure(&juliet, &[("whois", whois)]);
        join(&tybalt, "T");
        assert_receives(&juliet, &["'result'", "tybalt@"]);
        assert_receives(&romeo, &[expected]);
    }
}

#[test]
fn nicks_are_unique_among_occupants_and_subscribers() {
    let world = world("");
    let [_juliet, romeo, tybalt] = room(&world, "messages");
    subscribe(&tybalt, "nick='R'", "conflict");
    assert!(join(&tybalt, "R").contains("conflict"));
    subscribe(&romeo, "nick='Cafe\u{301}'", "'result'");
    subscribe(&tybalt, "nick='Caf\u{e9}'", "conflict");
    assert!(join(&tybalt, "R").contains("'110'"));
    subscribe(&romeo, "nick='R'", "conflict");
}

#[test]
fn password_opens_the_subscription_and_the_archive() {
    let world = world("");
    let [juliet, _romeo, tybalt] = room(&world, "messages");
    configure(&juliet, &[("roomsecret", "rose")]);
    send_groupchat(&juliet, "earlier");
    subscribe(&tybalt, "nick='T'", "not-authorized");
    subscribe(&tybalt, "nick='T' password='thorn'", "not-authorized");
    assert_iq_response(&tybalt, "set", ROOM, ARCHIVE, "forbidden");
    subscribe(&tybalt, "nick='T' password='rose'", "'result' !rose");
    send_iq(&tybalt, "set", ROOM, ARCHIVE);
    assert_receives(&tybalt, &["earlier", "<fin"]);
}

#[test]
fn voice_applies_to_the_subscription_and_to_visits() {
    let world = world("");
    let [juliet, romeo, tybalt] = room(&world, "messages");
    change(&juliet, "nick='R' role='visitor'");
    world.forget_caches();
    subscribe(&romeo, "nick='R2'", "'result'");
    send_groupchat(&romeo, "no");
    romeo.sends(&format!(
        "<message type='groupchat' to='{ROOM}'><displayed xmlns='urn:xmpp:chat-markers:0' id='1'/></message>"
    ));
    assert_receives(&romeo, &["forbidden"]);
    assert!(join(&romeo, "other").contains("'visitor'"));

    join(&tybalt, "T");
    change(&juliet, "nick='T' role='visitor'");
    let phone = world.connect_available("tybalt@example.com/phone");
    world.forget_received();
    subscribe(&phone, "nick='T'", "'result'");
    send_groupchat(&phone, "no");
    assert_receives(&phone, &["forbidden"]);
    change(&juliet, "nick='T' role='participant'");
    send_groupchat(&phone, "yes");
    assert_receives(&juliet, &["yes"]);
}

#[test]
fn rate_limits_and_subject_rights_apply_to_subscribers() {
    let world = world("muc.limits = { messages_per_minute = 1, presences_per_minute = 1 }");
    let [_juliet, romeo, _] = room(&world, "messages");
    romeo.sends(&format!("<message type='groupchat' to='{ROOM}'><subject>Mine</subject></message>"));
    send_groupchat(&romeo, "one");
    send_groupchat(&romeo, "two");
    assert_receives(&romeo, &["forbidden", ">one<", "policy-violation"]);
    subscribe(&romeo, "nick='R2'", "policy-violation");
    assert_iq_response(&romeo, "set", ROOM, UNSUBSCRIBE, "'result'");
}

#[test]
fn subscribers_retract_and_moderate_messages() {
    let world = world("");
    let [juliet, romeo, _] = room(&world, "messages");
    let [first, second] = ["oops", "rude"].map(|body| {
        send_groupchat(&romeo, body);
        let event = assert_receives(&romeo, &[body]);
        text_between(text_between(&event, "<stanza-id", '>'), " id='", '\'').to_owned()
    });
    let moderate =
        format!("<moderate xmlns='{}' id='{second}'><retract xmlns='{}'/></moderate>", ns::MODERATION, ns::RETRACTION);
    assert_iq_response(&romeo, "set", ROOM, &moderate, "forbidden");
    romeo.sends(&format!(
        "<message type='groupchat' to='{ROOM}'><retract xmlns='{}' id='{first}'/></message>",
        ns::RETRACTION
    ));
    send_iq(&juliet, "set", ROOM, &moderate);
    assert_receives(&romeo, &["nodes:messages <retract", "nodes:messages <moderated"]);
    send_iq(&romeo, "set", ROOM, ARCHIVE);
    assert_receives(&romeo, &["<retracted !oops", "<retracted !rude", "<retract", "<moderated", "<fin"]);
}

#[test]
fn private_message_waits_for_an_offline_subscriber() {
    let world = world("");
    let [juliet, romeo, _] = room(&world, "messages");
    romeo.disconnects();
    juliet.sends(&format!("<message type='chat' to='{ROOM}/R'><body>psst</body></message>"));
    juliet.receives_nothing();
    let romeo = world.connect("romeo@example.com/phone");
    romeo.sends("<presence/>");
    let received = take_received_xml(&romeo).concat();
    assert!(!received.contains("<event") && received.contains("psst") && !received.contains("juliet"), "{received}");
}

#[test]
fn private_message_from_a_blocked_nick_is_dropped() {
    let world = world("");
    let [juliet, romeo, _] = room(&world, "messages");
    assert_iq_response(
        &romeo,
        "set",
        "",
        &format!("<block xmlns='urn:xmpp:blocking'><item jid='{ROOM}/J'/></block>"),
        "'result'",
    );
    juliet.sends(&format!("<message type='chat' to='{ROOM}/R'><body>psst</body></message>"));
    world.nobody_receives_anything();
}

#[test]
fn subscription_ends_by_every_route() {
    type Route = fn(&World, &Actor<'_>);
    let routes: [(&str, Route); 9] = [
        ("'301'", |_, owner| drop(change(owner, "jid='romeo@example.com' affiliation='outcast'"))),
        ("'301'", |_, owner| drop(change(owner, "jid='example.com' affiliation='outcast'"))),
        ("'307'", |_, owner| drop(change(owner, "nick='R' role='none'"))),
        ("'321'", |_, owner| {
            change(owner, "nick='R' affiliation='member'");
            change(owner, "nick='R' affiliation='none'");
        }),
        ("'321'", |world, _| {
            create_group(world, "Staff", Sharing::Nobody, &["romeo"]);
            grant(world, "Staff", "member");
            world.forget_caches();
            remove_members(world, "Staff", &["romeo"]);
        }),
        ("'322'", |_, owner| configure(owner, &[("membersonly", "1")])),
        ("'110'", |_, owner| send_iq(owner, "set", ROOM, &UNSUBSCRIBE.replace("/>", " jid='romeo@example.com'/>"))),
        ("longer", |_, owner| owner_request(owner, &transcript::form_xml("", "allow_subscription=0"))),
        ("<destroy", |_, owner| owner_request(owner, "<destroy/>")),
    ];
    for (notice, end) in routes {
        let world = world("");
        let [juliet, romeo, _] = room(&world, "messages system");
        send_groupchat(&juliet, "before");
        assert_receives(&romeo, &["before"]);
        end(&world, &juliet);
        send_groupchat(&juliet, "after");
        assert_receives(&romeo, &[&format!("nodes:system unavailable {notice}")]);
        assert_iq_response(&romeo, "get", SERVICE, LIST, "'result' !coven");
        send_groupchat(&romeo, "no");
        assert_receives(&romeo, &["'error'"]);
    }
}

#[test]
fn users_who_cannot_join_cannot_subscribe() {
    let world = world("");
    let [juliet, romeo, tybalt] = room(&world, "");
    configure(&juliet, &[("membersonly", "1"), ("persistentroom", "1")]);
    change(&juliet, "jid='tybalt@example.com' affiliation='outcast'");
    subscribe(&romeo, "nick='R'", "registration-required");
    subscribe(&tybalt, "nick='T'", "forbidden");
    owner_request(&juliet, &transcript::form_xml("", "allow_subscription=0"));
    subscribe(&romeo, "nick='R'", "not-allowed");
    assert_iq_response(&romeo, "get", ROOM, INFO, "'result' !mucsub");
}

#[test]
fn account_removal_ends_its_subscriptions() {
    let world = world("");
    let [juliet, ..] = room(&world, "subscribers");
    assert_eq!(world.administer("romeo@example.com", AdminCommand::Remove), Ok(()));
    assert_receives(&juliet, &["<unsubscribe romeo@"]);
    world.forget_caches();
    assert_iq_response(&juliet, "get", ROOM, LIST, "'J' !romeo");
}

#[test]
fn only_a_moderator_of_sufficient_rank_changes_other_subscriptions() {
    let world = world("");
    let [juliet, romeo, _] = room(&world, "");
    let remove_owner = UNSUBSCRIBE.replace("/>", " jid='juliet@example.com'/>");
    subscribe(&romeo, "nick='T' jid='tybalt@example.com'", "forbidden");
    assert_iq_response(&romeo, "set", ROOM, &remove_owner, "forbidden");
    change(&juliet, "nick='R' role='moderator'");
    subscribe(&romeo, "nick='T' jid='tybalt@example.com'", "'result'");
    subscribe(&romeo, "nick='fool' jid='juliet@example.com'", "not-allowed");
    assert_iq_response(&romeo, "set", ROOM, &remove_owner, "not-allowed");
}

#[test]
fn subscribing_others_obeys_the_policy_and_block_lists() {
    for (config, stranger, contact) in [
        ("", "'result'", "'result'"),
        ("strangers.enabled = true", "forbidden", "'result'"),
        ("mucsub.subscribe_others = 'contacts'", "forbidden", "'result'"),
        ("mucsub.subscribe_others = 'nobody'", "forbidden", "forbidden"),
    ] {
        let world = world(config);
        world.add_remote_domain("far.example");
        world.befriend("juliet@example.com", "nurse@example.com");
        let [juliet, _romeo, tybalt] = room(&world, "");
        send_iq(&tybalt, "set", "", "<block xmlns='urn:xmpp:blocking'><item jid='juliet@example.com'/></block>");
        subscribe(&juliet, "nick='P' jid='paris@example.com'", "forbidden");
        online_users(&world, ["paris"]);
        subscribe(&juliet, "nick='P' jid='paris@example.com'", stranger);
        subscribe(&juliet, "nick='N' jid='nurse@example.com'", contact);
        for account in ["tybalt@example.com", "paris@example.net", "paris@far.example"] {
            subscribe(&juliet, &format!("nick='X' jid='{account}'"), "forbidden");
        }
    }
}

#[test]
fn service_administrator_subscribes_only_the_hosts_own_users_without_consent() {
    let world = world("mucsub.subscribe_others = 'nobody'\nmuc.administrators = ['juliet@example.com']");
    let [juliet, ..] = room(&world, "");
    let _paris = world.connect_available("paris@example.net/pc");
    subscribe(&juliet, "nick='T' jid='tybalt@example.com'", "'result'");
    for account in ["paris@example.net", "nobody@example.com"] {
        subscribe(&juliet, &format!("nick='X' jid='{account}'"), "forbidden");
    }
}

#[test]
fn subscribers_per_room_are_limited() {
    let world = world("mucsub.subscribers_per_room = 6");
    world.add_remote_domain("far.example");
    let [juliet, romeo, tybalt] = room(&world, "");
    online_users(&world, ["nurse"]);
    for (name, expected) in [("a", "'result'"), ("b", "'result'"), ("c", "'result'"), ("d", "policy-violation")] {
        let request = request(&format!("nick='{name}'"), "messages");
        world.remote_sends(&format!("<iq type='set' id='s' from='{name}@far.example/pc' to='{ROOM}'>{request}</iq>"));
        assert!(transcript::to_xml(&world.take_sent_to_remote().expect("a response")).contains(expected), "{name}");
    }
    subscribe(&juliet, "nick='N' jid='nurse@example.com'", "'result'");
    subscribe(&tybalt, "nick='T'", "policy-violation");
    subscribe(&romeo, "nick='R2'", "'result'");
    for (condition, expected) in [("remote-server-timeout", "policy-violation"), ("gone", "'result'")] {
        world.remote_sends(&format!(
            "<message type='error' from='a@far.example' to='{ROOM}'><error type='cancel'>\
             <{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>"
        ));
        subscribe(&tybalt, "nick='T'", expected);
    }
}

#[test]
fn subscriptions_per_account_are_limited() {
    let world = world("mucsub.subscriptions_per_account = 2");
    let [juliet, romeo, _] = room(&world, "");
    let [second, third] = ["second", "third"].map(|name| format!("{name}@{SERVICE}"));
    assert_iq_response(&juliet, "set", &second, &request("nick='R' jid='romeo@example.com'", ""), "policy-violation");
    assert_iq_response(&romeo, "set", &second, &request("nick='R'", ""), "'result'");
    assert_iq_response(&romeo, "set", &third, &request("nick='R'", ""), "policy-violation");
    assert_iq_response(&romeo, "get", &third, INFO, "item-not-found");
}

#[test]
fn subscribing_waits_for_the_end_of_a_rolling_upgrade() {
    let world = world("");
    let [juliet] = online_users(&world, ["juliet"]);
    world.set_feeds_supported(false);
    subscribe(&juliet, "nick='J'", "not-acceptable upgraded");
    assert_iq_response(&juliet, "get", ROOM, INFO, "item-not-found");
    world.set_feeds_supported(true);
    subscribe(&juliet, "nick='J'", "'result'");
}

#[test]
fn only_presence_events_are_marked_for_the_csi_buffer() {
    let world = world("");
    let [_, romeo, tybalt] = room(&world, "messages presence");
    join(&tybalt, "T");
    tybalt.sends(&format!("<message type='groupchat' to='{ROOM}'><body>Hi</body></message>"));
    let events = std::iter::from_fn(|| romeo.take_received());
    assert_eq!(Vec::from_iter(events.map(|it| vesta_engine::feed::wraps_presence(&it))), [true, false]);
}

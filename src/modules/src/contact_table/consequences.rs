//! What a guard must leave working, and what it must hide from the actor.

use vesta_engine::testing::Actor;
use vesta_xmpp::ns;

use super::guards::{Guard, deny_actor, privacy_query};
use super::scene::{ACTOR, ACTOR_HOST, OTHER_HOST, Scene, TEXT, body, create_room, join, send_message};
use crate::transcript::{assert_iq_response, assert_receives, send_iq, take_received_xml, to_xml, world};
use crate::xep0163_pep::tests::{advertise_caps, items_request, publish_xml};

const REMOTE: &str = "remote.example";

fn has_received(session: &Actor<'_>, text: &str) -> bool {
    take_received_xml(session).iter().any(|it| it.contains(text))
}

fn sent_elsewhere(scene: &Scene) -> String {
    std::iter::from_fn(|| scene.world.take_sent_to_remote()).map(|it| to_xml(&it)).collect()
}

#[test]
fn outsider_reads_nothing_of_a_tenant() {
    for guard in Guard::ALL.into_iter().filter(|it| it.needs_two_hosts()) {
        let mut scene = Scene::new(OTHER_HOST);
        let room = format!("lounge@rooms.{OTHER_HOST}");
        let service = format!("pubsub.{OTHER_HOST}");
        let item = publish_xml("news", "1", "<note xmlns='urn:example:note'/>", "access_model=open");
        send_iq(&scene.computer(), "set", "", "<vCard xmlns='vcard-temp'><FN>Ann</FN></vCard>");
        send_iq(&scene.computer(), "set", "", &item);
        send_iq(&scene.computer(), "set", &service, &item);
        create_room(&scene.computer(), &room, "A", "");
        let queries = [
            (scene.target.clone(), "<vCard xmlns='vcard-temp'/>".to_owned()),
            (scene.target.clone(), items_request("news")),
            (service, items_request("news")),
            (room, format!("<query xmlns='{}'/>", ns::DISCO_INFO)),
            (format!("rooms.{OTHER_HOST}"), format!("<query xmlns='{}'/>", ns::DISCO_ITEMS)),
            (OTHER_HOST.to_owned(), format!("<query xmlns='{}'/>", ns::DISCO_ITEMS)),
        ];
        for (to, query) in &queries {
            assert_iq_response(&scene.actor(), "get", to, query, "type='result'");
        }

        guard.apply(&mut scene);
        for (to, query) in &queries {
            assert_iq_response(&scene.actor(), "get", to, query, "policy-violation");
        }
    }
}

#[test]
fn isolated_host_works_within_itself_and_sends_nothing_to_other_servers() {
    let mut scene = Scene::new(ACTOR_HOST);
    let room = "den@rooms.example.com";
    let remote_user = format!("bob@{REMOTE}");
    scene.world.add_remote_domain(REMOTE);
    scene.world.befriend(ACTOR, &remote_user);
    create_room(&scene.actor(), room, "M", "");
    Guard::Isolation.apply(&mut scene);
    scene.world.forget_received();

    let invitation = format!("<x xmlns='{}'><invite to='{remote_user}'/></x>", ns::MUC_USER);
    send_message(&scene.actor(), "normal", room, &invitation);
    send_message(&scene.actor(), "chat", &remote_user, &body());
    scene.actor().sends("<presence><status>Here</status></presence>");
    assert_eq!(sent_elsewhere(&scene), "");

    scene.world.remote_sends(&format!(
        "<iq type='get' id='1' from='{remote_user}/pc' to='{ACTOR_HOST}'><ping xmlns='{}'/></iq>",
        ns::PING
    ));
    assert!(sent_elsewhere(&scene).contains("policy-violation"));

    // The phone's push service is on another server, and still gets its notification.
    send_message(&scene.actor(), "chat", &scene.target, &body());
    assert!(has_received(&scene.computer(), TEXT));
    assert!(sent_elsewhere(&scene).contains("urn:xmpp:push:0"));
}

#[test]
fn user_can_leave_a_remote_room_after_its_domain_is_blocked_but_says_nothing() {
    let mut scene = Scene::new(ACTOR_HOST);
    let room = format!("hall@{REMOTE}");
    scene.world.add_remote_domain(REMOTE);
    join(&scene.actor(), &room, "M");
    Guard::Isolation.apply(&mut scene);
    scene.world.forget_received();

    scene.actor().sends(&format!("<presence type='unavailable' to='{room}/M'><status>{TEXT}</status></presence>"));
    let sent = sent_elsewhere(&scene);
    assert!(sent.contains("unavailable") && !sent.contains(TEXT), "{sent}");
}

#[test]
fn policy_against_strangers_lets_awaited_answers_pass() {
    let world = world("strangers.enabled = true\narchive.enabled = false");
    world.add_remote_domain(REMOTE);
    let ann = world.connect_available("ann@example.com/pc");
    let error_from = |name: &str| {
        let error = format!("<error type='cancel'><gone xmlns='{}'/></error>", ns::STANZA_ERRORS);
        world.remote_sends(&format!(
            "<message type='error' from='{name}@{REMOTE}' to='ann@example.com/pc'>{error}</message>"
        ));
    };
    send_message(&ann, "chat", &format!("bob@{REMOTE}"), &body());
    error_from("eve");
    error_from("bob");
    assert_receives(&ann, &["bob@ gone"]);

    join(&ann, &format!("hall@{REMOTE}"), "A");
    ann.sends(&format!("<presence type='unavailable' to='hall@{REMOTE}/A'/>"));
    world.remote_sends(&format!("<presence type='unavailable' from='hall@{REMOTE}/A' to='ann@example.com/pc'/>"));
    assert_receives(&ann, &["hall@ unavailable"]);
}

#[test]
fn policy_against_strangers_lets_events_of_a_remote_subscription_pass() {
    let world = world("strangers.enabled = true");
    world.add_remote_domain(REMOTE);
    let request = |session: &Actor<'_>, action: &str, node: &str| {
        let request =
            format!("<pubsub xmlns='{}'><{action} node='{node}' jid='ann@example.com'/></pubsub>", ns::PUBSUB);
        send_iq(session, "set", &format!("news@{REMOTE}"), &request);
    };
    let arrives = |session: &Actor<'_>, sender: &str, content: &str| {
        let addresses = format!("from='{sender}@{REMOTE}' to='ann@example.com'");
        world.remote_sends(&format!("<message type='headline' {addresses}>{content}{}</message>", body()));
        has_received(session, TEXT)
    };
    let event = format!("<event xmlns='{}'><items node='sport'/></event>", ns::PUBSUB_EVENT);
    let ann = world.connect_available("ann@example.com/pc");
    assert!(!arrives(&ann, "news", &event));
    request(&ann, "subscribe", "sport");
    request(&ann, "subscribe", "weather");
    ann.disconnects();

    let ann = world.connect_available("ann@example.com/phone");
    assert!(arrives(&ann, "news", &event));
    assert!(!arrives(&ann, "news", ""));
    assert!(!arrives(&ann, "eve", &event));
    request(&ann, "unsubscribe", "weather");
    assert!(arrives(&ann, "news", &event));
    request(&ann, "unsubscribe", "sport");
    assert!(!arrives(&ann, "news", &event));
}

#[test]
fn account_at_its_limit_can_subscribe_to_an_open_node() {
    let mut scene = Scene::new(ACTOR_HOST);
    let service = format!("pubsub.{ACTOR_HOST}");
    let item = publish_xml("news", "1", "<note xmlns='urn:example:note'/>", "access_model=open");
    send_iq(&scene.computer(), "set", &service, &item);
    Guard::NewAccount.apply(&mut scene);
    let request = format!("<pubsub xmlns='{}'><subscribe node='news' jid='{ACTOR}'/></pubsub>", ns::PUBSUB);
    scene.world.forget_received();
    send_iq(&scene.actor(), "set", &service, &request);
    assert!(has_received(&scene.actor(), "subscription='subscribed'"));
}

#[test]
fn contact_whom_the_user_blocks_gets_no_personal_events() {
    for guard in [Guard::Block, Guard::BlockUnderActiveList, Guard::ActiveList, Guard::SparkBlock] {
        let mut scene = Scene::new(ACTOR_HOST);
        let item = publish_xml("news", "1", &format!("<note xmlns='urn:example:note'>{TEXT}</note>"), "");
        scene.world.befriend(ACTOR, &scene.target);
        advertise_caps(&scene.actor(), "news", "news");
        send_iq(&scene.computer(), "set", "", &item);
        assert!(has_received(&scene.actor(), TEXT));

        guard.apply(&mut scene);
        send_iq(&scene.computer(), "set", "", &item);
        // Initial presence asks for the last item.
        scene.actor().sends("<presence type='unavailable'/>");
        let last_items = advertise_caps(&scene.actor(), "news", "news");
        assert!(!last_items.concat().contains(TEXT), "{guard:?}");
    }
}

#[test]
fn active_list_of_a_phone_stops_its_push_notifications() {
    let scene = Scene::new(ACTOR_HOST);
    send_iq(&scene.phone(), "set", "", &privacy_query(&format!("<list name='mine'>{}</list>", deny_actor(""))));
    send_iq(&scene.phone(), "set", "", &privacy_query("<active name='mine'/>"));

    let observed = scene.observe(TEXT, |scene| send_message(&scene.actor(), "chat", &scene.target, &body()));
    assert!(observed.has_stanza && !observed.has_push, "{observed:?}");
}

#[test]
fn offline_message_that_an_active_list_hides_waits() {
    let world = world("");
    world.ensure_account("ann@example.com");
    for sender in [ACTOR, "bob@example.com"] {
        let content = format!("<body>from {sender}</body>");
        send_message(&world.connect(&format!("{sender}/pc")), "chat", "ann@example.com", &content);
    }
    let log_in_with_list = || {
        let session = world.connect("ann@example.com/pc");
        send_iq(&session, "set", "", &privacy_query(&format!("<list name='mine'>{}</list>", deny_actor(""))));
        send_iq(&session, "set", "", &privacy_query("<active name='mine'/>"));
        session
    };

    let ann = log_in_with_list();
    ann.sends("<presence/>");
    let received = take_received_xml(&ann).concat();
    assert!(received.contains("from bob") && !received.contains("from mallory"), "{received}");
    ann.disconnects();

    // A client that fetches offline messages itself cannot purge the hidden one.
    let ann = log_in_with_list();
    send_iq(&ann, "set", "", "<offline xmlns='http://jabber.org/protocol/offline'><purge/></offline>");
    ann.disconnects();

    let ann = log_in_with_list();
    ann.sends("<presence/>");
    assert!(!has_received(&ann, "from mallory"));
    send_iq(&ann, "set", "", &privacy_query("<active/>"));
    let received = take_received_xml(&ann).concat();
    assert!(received.contains("from mallory") && !received.contains("from bob"), "{received}");
}

#[test]
fn clients_never_see_the_sender_that_a_room_names() {
    let scene = Scene::new(ACTOR_HOST);
    let room = "lounge@rooms.example.com";
    create_room(&scene.computer(), room, "A", "");
    join(&scene.actor(), room, "M");
    scene.world.forget_received();

    send_message(&scene.computer(), "chat", &format!("{room}/M"), &body());
    send_iq(&scene.computer(), "set", &format!("{room}/M"), "<note xmlns='urn:example:note'/>");
    send_iq(&scene.actor(), "set", "", &format!("<query xmlns='{}'/>", ns::ARCHIVE));
    let received = take_received_xml(&scene.actor()).concat();
    assert!(received.contains(TEXT) && received.contains("<note") && !received.contains("ann@"), "{received}");
}

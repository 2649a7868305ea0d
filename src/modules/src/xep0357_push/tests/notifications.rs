//! Tests which notifications the built-in app server sends, and their content.

use vesta_engine::hooks::Activity;
use vesta_engine::push::{Content, Kind};

use super::fixture::{CALL, ROOM, join, register, send, subscribe, world_with_apps};
use super::{BURST_MAX, JULIET, PERIOD};
use crate::transcript::{online_users, send_chat, send_iq};

#[test]
fn notification_has_the_contacts_name_and_text_and_needs_no_further_read() {
    let (world, gateway) = world_with_apps("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    register(&juliet, "service=fcm token=t");
    send_iq(&juliet, "set", "", "<query xmlns='jabber:iq:roster'><item jid='romeo@example.com' name='Love'/></query>");
    juliet.disconnects();
    romeo.sends(&format!("<message type='chat' id='m' to='{JULIET}'><body>a &lt; b</body></message>"));
    let [sender, sender_name, body, id] = ["romeo@example.com", "Love", "a < b", "m"].map(|it| Some(it.to_owned()));
    let content = gateway.assert_notified("t");
    let conversation = sender.clone();
    let expected =
        Content { kind: Kind::Message, conversation, sender, sender_name, body, id, badge: Some(1), ..content };
    assert_eq!(content, expected);
    world.store().take_calls();
    send(&romeo, JULIET, "<encrypted xmlns='urn:xmpp:omemo:2'><payload/></encrypted><body>fallback</body>");
    let content = gateway.assert_notified("t");
    assert_eq!((content.body, content.badge), (None, Some(2)));
    let calls = world.store().take_calls();
    assert!(calls.iter().all(|it| ["submit", "write"].contains(it)), "{calls:?}");
}

#[test]
fn voip_token_gets_only_calls_and_only_new_content_alerts() {
    let (world, gateway) = world_with_apps("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    register(&juliet, "service=apns token=iphone device-id=1");
    register(&juliet, "service=apns token=ipad device-id=2");
    register(&juliet, "service=apns-voip token=voip device-id=1");
    register(&juliet, "service=fcm token=silent silent=true");
    juliet.disconnects();
    for (content, notified, kind) in [
        ("<body>hi</body>", "iphone ipad silent", Kind::Background),
        (CALL, "ipad voip silent", Kind::Call),
        ("<retract xmlns='urn:xmpp:jingle-message:0' id='ring'/>", "silent", Kind::Background),
        ("<body>ho</body><replace xmlns='urn:xmpp:message-correct:0' id='m'/>", "silent", Kind::Background),
    ] {
        send(&romeo, JULIET, content);
        assert_eq!(gateway.assert_notified(notified).kind, kind);
    }
}

#[test]
fn burst_limit_keeps_calls_the_last_badge_and_each_conversations_last_message() {
    let (world, gateway) = world_with_apps("");
    let [juliet, romeo, nurse] = online_users(&world, ["juliet", "romeo", "nurse"]);
    register(&juliet, "service=fcm token=t");
    juliet.disconnects();
    (0..10).for_each(|_| send_chat(&romeo, JULIET));
    assert_eq!(gateway.take().len(), usize::from(BURST_MAX));
    send_chat(&nurse, JULIET);
    send(&romeo, JULIET, CALL);
    assert_eq!(gateway.assert_notified("t").kind, Kind::Call);
    send(&romeo, JULIET, "<body>last</body>");
    world.advance(PERIOD.as_millis() as u64);
    let content = gateway.assert_notified("t t");
    assert_eq!((content.body.as_deref(), content.badge), (Some("last"), Some(13)));
}

#[test]
fn unacked_message_alerts_once_although_its_session_is_detached_and_ends() {
    let (world, gateway) = world_with_apps("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    register(&juliet, "service=fcm token=t");
    send_chat(&romeo, JULIET);
    send(&romeo, JULIET, "<reactions xmlns='urn:xmpp:reactions:0' id='m'/>");
    gateway.assert_notified("");
    juliet.set_activity(Activity::Detached);
    gateway.assert_notified("t");
    juliet.loses_connection();
    gateway.assert_notified("");
}

#[test]
fn late_call_proposal_does_not_ring() {
    let (world, gateway) = world_with_apps("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    register(&juliet, "service=apns token=alert");
    register(&juliet, "service=apns-voip token=voip");
    send(&romeo, JULIET, CALL);
    world.advance(120_000);
    juliet.set_activity(Activity::Detached);
    assert_eq!(gateway.assert_notified("alert").kind, Kind::Message);
}

#[test]
fn subscriber_is_notified_once_and_never_of_own_messages() {
    let (world, gateway) = world_with_apps("mucsub.enabled = true");
    let [desktop, romeo] = online_users(&world, ["juliet", "romeo"]);
    let phone = world.connect_available("juliet@example.com/phone");
    register(&phone, "service=fcm token=t");
    subscribe(&romeo, "R");
    subscribe(&desktop, "J");
    join(&phone, "J");
    phone.set_activity(Activity::Inactive);
    let assert_notified_once = || {
        send(&desktop, ROOM, "<body>mine</body>");
        send(&romeo, ROOM, "<body>dance</body>");
        let Content { sender_name, conversation, body, .. } = gateway.assert_notified("t");
        assert_eq!([sender_name, conversation, body], ["R", ROOM, "dance"].map(|it| Some(it.to_owned())));
    };
    assert_notified_once();
    phone.disconnects();
    assert_notified_once();
    desktop.disconnects();
    send_chat(&romeo, &format!("{ROOM}/J"));
    assert_eq!(gateway.assert_notified("t").conversation, Some(format!("{ROOM}/R")));
}

#[test]
fn badge_follows_the_inbox_when_another_device_reads() {
    let (world, gateway) = world_with_apps("inbox.enabled = true");
    let [desktop, romeo, nurse] = online_users(&world, ["juliet", "romeo", "nurse"]);
    let phone = world.connect("juliet@example.com/phone");
    register(&phone, "service=apns token=t");
    phone.sends("<presence/>");
    send_chat(&nurse, JULIET);
    phone.disconnects();
    romeo.sends(&format!("<message type='chat' id='m' to='{JULIET}'><body>hi</body></message>"));
    assert_eq!(gateway.assert_notified("t").badge, Some(2));
    send(&desktop, "romeo@example.com", "<displayed xmlns='urn:xmpp:chat-markers:0' id='m'/>");
    assert_eq!(gateway.assert_notified("t"), Content { kind: Kind::Badge, badge: Some(1), ..Content::default() });
}

#[test]
fn authors_retraction_cancels_a_queued_notification_and_redacts_a_deferred_one() {
    for (to, kind) in [(JULIET, "chat"), (ROOM, "groupchat")] {
        let (world, gateway) = world_with_apps("mucsub.enabled = true");
        let [juliet, romeo, tybalt] = online_users(&world, ["juliet", "romeo", "tybalt"]);
        register(&juliet, "service=fcm token=t");
        subscribe(&romeo, "R");
        subscribe(&tybalt, "T");
        subscribe(&juliet, "J");
        juliet.disconnects();
        for id in 0..=BURST_MAX {
            romeo.sends(&format!("<message type='{kind}' id='m{id}' to='{to}'><body>{id}</body></message>"));
        }
        for (sender, id) in [(&romeo, 0), (&tybalt, 1), (&romeo, BURST_MAX)] {
            send(sender, to, &format!("<retract xmlns='urn:xmpp:message-retract:1' id='m{id}'/>"));
        }
        world.advance(PERIOD.as_millis() as u64);
        let texts = Vec::from_iter(gateway.take().into_iter().map(|it| it.content.body));
        assert_eq!(texts, Vec::from_iter((1..BURST_MAX).map(|it| Some(it.to_string())).chain([None])), "{kind}");
    }
}

#[test]
fn notification_has_the_senders_name_from_a_shared_group() {
    let (world, gateway) = world_with_apps("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    register(&juliet, "service=fcm token=t");
    send_iq(&romeo, "set", "", "<vCard xmlns='vcard-temp'><FN>Montague</FN></vCard>");
    juliet.disconnects();
    crate::groups::tests::create_group(&world, "Staff", crate::groups::Sharing::Everybody, &["romeo"]);
    send(&romeo, JULIET, "<body>Hello</body>");
    assert_eq!(gateway.assert_notified("t").sender_name.as_deref(), Some("Montague"));
}

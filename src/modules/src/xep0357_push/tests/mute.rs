//! Tests that notifications obey the user's settings (XEP-0492).

use vesta_engine::hooks::Activity;
use vesta_engine::testing::Actor;
use vesta_xmpp::ns;

use super::fixture::{CALL, ROOM, register, send, subscribe, world_with_apps};
use super::{JULIET, set_up_push};
use crate::transcript::{assert_iq_response, assert_receives, online_users, send_chat, send_iq, world};

const NODE: &str = "urn:xmpp:notification-settings:1";
const BOOKMARKS: &str = "urn:xmpp:bookmarks:1";

fn publication(node: &str, id: &str, payload: &str) -> String {
    format!("<pubsub xmlns='{}'><publish node='{node}'><item id='{id}'>{payload}</item></publish></pubsub>", ns::PUBSUB)
}

fn set(actor: &Actor<'_>, contact: &str, settings: &str) {
    send_iq(actor, "set", "", &publication(NODE, contact, &format!("<notify xmlns='{NODE}'>{settings}</notify>")));
}

#[test]
fn third_party_push_obeys_a_private_setting_until_it_is_removed() {
    let world = world("notification_settings.enabled = true");
    world.befriend(JULIET, "romeo@example.com");
    let [juliet, app, romeo] = set_up_push(&world);
    juliet.set_activity(Activity::Inactive);
    for removal in [
        format!(
            "<pubsub xmlns='{}'><retract node='{NODE}'><item id='Romeo@example.com'/></retract></pubsub>",
            ns::PUBSUB
        ),
        format!("<pubsub xmlns='{}'><delete node='{NODE}'/></pubsub>", ns::PUBSUB_OWNER),
    ] {
        set(&juliet, "Romeo@example.com", "<never/>");
        let read = format!("<pubsub xmlns='{}'><items node='{NODE}'/></pubsub>", ns::PUBSUB);
        assert_iq_response(&romeo, "get", JULIET, &read, "error !never");
        let payload = publication(NODE, "Romeo@example.com", "<x xmlns='y'/>");
        assert_iq_response(&romeo, "set", JULIET, &payload, "forbidden");
        send_chat(&romeo, JULIET);
        send(&romeo, JULIET, CALL);
        app.receives_nothing();
        send_iq(&juliet, "set", "", &removal);
        send_chat(&romeo, JULIET);
        assert_receives(&app, &["<publish"]);
    }
}

#[test]
fn most_specific_identity_decides_for_each_device() {
    let (world, gateway) = world_with_apps("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    register(&juliet, "service=fcm token=phone");
    register(&juliet, "service=webpush app=chat endpoint=web p256dh=p auth=a");
    juliet.set_activity(Activity::Inactive);
    for (settings, notified) in [
        ("<sometimes xmlns='other'/>", "phone web"),
        ("<never identity-category='client' identity-type='phone'/><always/>", "web"),
        (
            "<always identity-category='client' identity-type='phone'/><never identity-category='client'/><always/>",
            "phone",
        ),
        ("<never identity-category='gateway'/><never identity-category='client' identity-type='pc'/>", "phone web"),
        ("<never/><always client-type='web'/>", "web"),
        ("<on-mention/>", ""),
    ] {
        set(&juliet, "romeo@example.com", settings);
        send_chat(&romeo, JULIET);
        gateway.assert_notified(notified);
    }
}

#[test]
fn bookmark_limits_an_offline_subscribers_notifications_to_mentions() {
    for namespace in [NODE, "urn:xmpp:notification-settings:0"] {
        let (world, gateway) = world_with_apps("mucsub.enabled = true");
        let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
        register(&juliet, "service=fcm token=t");
        subscribe(&romeo, "R");
        subscribe(&juliet, "Jül");
        let notify = format!("<notify xmlns='{namespace}'><on-mention/></notify>");
        let bookmark = format!("<conference xmlns='{BOOKMARKS}'><extensions>{notify}</extensions></conference>");
        send_iq(&juliet, "set", "", &publication(BOOKMARKS, ROOM, &bookmark));
        juliet.disconnects();
        for (body, extension, notified) in [
            ("Jülich is a town", String::new(), ""),
            ("@JÜL, dance?", String::new(), "t"),
            ("你好Jül吗", String::new(), "t"),
            ("you", format!("<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:{JULIET}'/>"), "t"),
            ("yes", format!("<reply xmlns='urn:xmpp:reply:0' to='{ROOM}/Jül' id='m'/>"), "t"),
            ("no", format!("<reply xmlns='urn:xmpp:reply:0' to='{ROOM}/R' id='m'/>"), ""),
        ] {
            send(&romeo, ROOM, &format!("<body>{body}</body>{extension}"));
            gateway.assert_notified(notified);
        }
    }
}

#[test]
fn settings_have_no_effect_until_something_is_configured() {
    let world = world("");
    let [juliet, app, romeo] = set_up_push(&world);
    juliet.set_activity(Activity::Inactive);
    set(&juliet, "romeo@example.com", "<never/>");
    send_chat(&romeo, JULIET);
    assert_receives(&app, &["<publish"]);
}

#[test]
fn bad_setting_is_refused_and_keeps_the_earlier_one() {
    let (world, gateway) = world_with_apps("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    register(&juliet, "service=fcm token=t");
    set(&juliet, "romeo@example.com", "<never/>");
    world.forget_received();
    for (id, namespace, setting, cause) in [
        ("not an address", NODE, "never", "JID"),
        ("romeo@example.com/pc", NODE, "never", "JID"),
        ("", NODE, "never", "JID"),
        ("romeo@example.com", "other", "never", "payload"),
        ("romeo@example.com", NODE, "nevr", "on-mention"),
    ] {
        let request = publication(NODE, id, &format!("<notify xmlns='{namespace}'><{setting}/></notify>"));
        assert_iq_response(&juliet, "set", "", &request, &format!("bad-request {cause}"));
    }
    juliet.disconnects();
    send_chat(&romeo, JULIET);
    gateway.assert_notified("");
}

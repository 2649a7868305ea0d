//! Transcript tests with a third-party app server.

mod devices;
mod fixture;
mod mute;
mod notifications;

use vesta_engine::hooks::Activity;
use vesta_engine::testing::{Actor, World};
use vesta_xmpp::ns;

use super::NAMESPACE;
use super::history::{BURST_MAX, PERIOD};
use crate::transcript::{
    assert_iq_response, assert_receives, form_xml, online_users, send_chat, send_iq, take_received_xml, text_between,
    world,
};

const JULIET: &str = "juliet@example.com";

/// Logs in Juliet, the app server and Romeo, and registers Juliet for push notifications.
fn set_up_push(world: &World) -> [Actor<'_>; 3] {
    let actors = online_users(world, ["juliet", "app", "romeo"]);
    let enable = format!(
        "<enable xmlns='{NAMESPACE}' jid='app@example.com/pc' node='token'>{}</enable>",
        form_xml("", "secret=s3")
    );
    assert_iq_response(&actors[0], "set", "", &enable, "result");
    actors
}

#[test]
fn push_is_sent_only_for_inactive_or_detached_sessions_and_omits_the_body() {
    let world = world("");
    let [juliet, app, romeo] = set_up_push(&world);
    send_chat(&romeo, JULIET);
    app.receives_nothing();
    let pushed = "from='juliet@example.com' node='token' s3 message-count last-message-body !words !romeo";
    // Juliet loses her connection while the message is still unacknowledged.
    juliet.set_activity(Activity::Detached);
    assert_receives(&app, &[pushed]);
    for activity in [Activity::Detached, Activity::Inactive] {
        world.forget_received();
        juliet.set_activity(activity);
        send_chat(&romeo, JULIET);
        assert_receives(&app, &[pushed]);
    }
    juliet.disconnects();
    world.forget_caches();
    romeo.sends(&format!(
        "<message type='chat' to='{JULIET}'><composing xmlns='http://jabber.org/protocol/chatstates'/></message>"
    ));
    app.receives_nothing();
    romeo.sends(&format!(
        "<message type='chat' to='{JULIET}'><propose xmlns='urn:xmpp:jingle-message:0' id='c'/></message>"
    ));
    assert_receives(&app, &[pushed]);
}

#[test]
fn room_message_is_pushed_with_the_configured_details() {
    let world = world("push = { include_sender = true, include_body = true }");
    let [juliet, app, romeo] = set_up_push(&world);
    for (actor, nick) in [(&juliet, 'J'), (&romeo, 'R')] {
        actor.sends(&format!("<presence to='ball@rooms.example.com/{nick}'><x xmlns='{}'/></presence>", ns::MUC));
        let open = format!("<query xmlns='{}'>{}</query>", ns::MUC_OWNER, form_xml("", ""));
        send_iq(&juliet, "set", "ball@rooms.example.com", &open);
    }
    juliet.set_activity(Activity::Inactive);
    for sender in [&juliet, &romeo] {
        sender.sends("<message type='groupchat' to='ball@rooms.example.com'><body>dance</body></message>");
    }
    assert_receives(&app, &["ball@rooms.example.com/R dance"]);
}

#[test]
fn only_permanent_errors_in_a_row_remove_the_registration() {
    let world = world("push.errors_max = 2");
    let [juliet, app, romeo] = set_up_push(&world);
    juliet.disconnects();
    let permanent = Some(("cancel", "item-not-found"));
    for error in [
        permanent,
        None,
        permanent,
        Some(("wait", "resource-constraint")),
        Some(("cancel", "service-unavailable")),
        permanent,
    ] {
        world.forget_caches();
        send_chat(&romeo, JULIET);
        let request = assert_receives(&app, &["<publish"]);
        let (kind, error) = error.map_or(("result", String::new()), |(kind, condition)| {
            (
                "error",
                format!("<error type='{kind}'><{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>"),
            )
        });
        app.sends(&format!(
            "<iq type='{kind}' id='{}' to='{JULIET}'>{error}</iq>",
            text_between(&request, " id='", '\'')
        ));
    }
    world.forget_caches();
    send_chat(&romeo, JULIET);
    app.receives_nothing();
    assert_eq!(world.counter_value("push unregistered"), 1);
}

#[test]
fn notifications_are_rate_limited_and_stop_when_disabled() {
    let world = world("");
    let [juliet, app, romeo] = set_up_push(&world);
    juliet.set_activity(Activity::Inactive);
    (0..20).for_each(|_| send_chat(&romeo, JULIET));
    assert_eq!(take_received_xml(&app).len(), usize::from(BURST_MAX));
    world.advance(PERIOD.as_millis() as u64);
    assert_receives(&app, &["<publish last-message-body"]);
    world.forget_received();
    let payload = format!("<disable xmlns='{NAMESPACE}' jid='app@example.com/pc'/>");
    assert_iq_response(&juliet, "set", "", &payload, "result");
    send_chat(&romeo, JULIET);
    app.receives_nothing();
}

#[test]
fn registration_over_the_limit_replaces_the_oldest() {
    let world = world("push.registrations_max = 1");
    let [juliet, app, romeo] = set_up_push(&world);
    let payload = format!("<enable xmlns='{NAMESPACE}' jid='app@example.com/pc' node='newer'/>");
    assert_iq_response(&juliet, "set", "", &payload, "result");
    juliet.disconnects();
    send_chat(&romeo, JULIET);
    assert_receives(&app, &["node='newer'"]);
}

#[test]
fn connected_client_that_takes_no_messages_is_notified() {
    for presence in ["<presence type='unavailable'/>", "<presence><priority>-1</priority></presence>"] {
        let world = world("");
        let [juliet, app, romeo] = set_up_push(&world);
        juliet.sends(presence);
        for (to, is_notified) in [("juliet@example.com/pc", false), (JULIET, true)] {
            romeo.sends(&format!("<message type='chat' to='{to}'><body>Hi</body></message>"));
            assert_eq!(app.take_received().is_some(), is_notified, "{presence} {to}");
        }
    }
}

//! Tests the registration of devices with the built-in app server.

use vesta_engine::Timestamp;
use vesta_engine::engine::AdminCommand;
use vesta_engine::hooks::Activity;
use vesta_engine::push::DeadToken;
use vesta_engine::testing::Actor;
use vesta_xmpp::ns;

use super::fixture::{SERVICE, enable, register, world_with_apps};
use super::{JULIET, NAMESPACE};
use crate::transcript::{assert_iq_response, form_xml, online_users, send_chat, send_iq, text_between, world};

#[track_caller]
fn command(actor: &Actor<'_>, node: &str, fields: &str, pattern: &str) -> String {
    let form = if fields.is_empty() { String::new() } else { form_xml("", fields) };
    let request = format!("<command xmlns='{}' action='execute' node='{node}'>{form}</command>", ns::COMMANDS);
    assert_iq_response(actor, "set", SERVICE, &request, pattern)
}

/// Registers by command, and returns the attribute and the field for `<enable/>`.
fn register_by_command(actor: &Actor<'_>, fields: &str) -> (String, String) {
    let result =
        command(actor, "register-push-fcm", fields, "id='q' from='push.example.com' completed >push.example.com<");
    let [node, secret] = ["node", "secret"].map(|name| text_between(&result, &format!("'{name}'><value>"), '<'));
    (format!("node='{node}'"), format!("secret={secret}"))
}

#[test]
fn service_exists_only_with_an_app_and_lists_its_apps_and_commands() {
    let [info, items] = [ns::DISCO_INFO, ns::DISCO_ITEMS].map(|it| format!("<query xmlns='{it}'/>"));
    assert_iq_response(&world("").connect("a@example.com/pc"), "get", "example.com", &items, "result !push.");
    let (world, _) = world_with_apps("");
    let [juliet] = online_users(&world, ["juliet"]);
    assert_iq_response(&juliet, "get", "example.com", &items, SERVICE);
    assert_iq_response(&juliet, "get", SERVICE, &info, "'pubsub' type='push' urn:xmpp:push:0 'fcm' key-of-chat #shop");
    let commands = format!("<query xmlns='{}' node='{}'/>", ns::DISCO_ITEMS, ns::COMMANDS);
    assert_iq_response(&juliet, "get", SERVICE, &commands, "'register-push-apns-voip' 'unregister-push-fcm'");
    command(&juliet, "register-push-webpush", "", "executing endpoint p256dh shop");
}

#[test]
fn device_is_notified_only_while_it_is_registered_and_enabled() {
    let (world, gateway) = world_with_apps("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    juliet.set_activity(Activity::Inactive);
    let assert_chat_notifies = |tokens| {
        world.forget_caches();
        send_chat(&romeo, JULIET);
        world.forget_received();
        gateway.assert_notified(tokens);
    };
    let (node, secret) = register_by_command(&juliet, "token=old android-id=a1");
    assert_chat_notifies("");
    enable(&juliet, &node, "secret=wrong", "forbidden");
    enable(&juliet, &node, &secret, "result");
    assert_chat_notifies("old");
    assert_eq!(register_by_command(&juliet, "token=new android-id=a1"), (node.clone(), secret.clone()));
    assert_chat_notifies("new");
    assert_iq_response(&juliet, "set", "", &format!("<disable xmlns='{NAMESPACE}' jid='{SERVICE}'/>"), "result");
    assert_chat_notifies("");
    enable(&juliet, &node, &secret, "result");
    assert_chat_notifies("new");
    command(&juliet, "unregister-push-fcm", "android-id=a1", "completed");
    assert_chat_notifies("");
}

#[test]
fn nobody_enables_unregisters_or_publishes_for_another_account() {
    let (world, gateway) = world_with_apps("");
    let [juliet, tybalt] = online_users(&world, ["juliet", "tybalt"]);
    let (node, secret) = register_by_command(&juliet, "token=t device-id=d");
    enable(&juliet, &node, &secret, "result");
    enable(&tybalt, &node, &secret, "item-not-found");
    command(&tybalt, "unregister-push-fcm", "token=t device-id=d", "item-not-found");
    command(&world.connect("friar@example.net/pc"), "register-push-fcm", "token=t", "forbidden");
    let publish = format!(
        "<pubsub xmlns='{}'><publish {node}/><publish-options>{}</publish-options></pubsub>",
        ns::PUBSUB,
        form_xml("", &secret)
    );
    for actor in [&juliet, &tybalt] {
        assert_iq_response(actor, "set", SERVICE, &publish, "forbidden");
    }
    juliet.disconnects();
    send_chat(&tybalt, JULIET);
    gateway.assert_notified("t");
}

#[test]
fn bad_registration_is_refused_with_its_cause_and_changes_nothing() {
    let (world, gateway) = world_with_apps("push.registrations_max = 1");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    register(&juliet, "service=apns token=evicted");
    register(&juliet, "service=fcm device_id=kept");
    for (fields, pattern) in [
        ("token=t", "bad-request service"),
        ("service=pigeon token=t", "bad-request webpush"),
        ("service=fcm token=", "bad-request required"),
        ("service=fcm token=bad", "not-acceptable malformed"),
        ("service=fcm token=t app=shop", "bad-request chat."),
        ("service=fcm token=t silent=perhaps", "bad-request false"),
        ("service=webpush endpoint=e p256dh=p auth=a", "bad-request chat, shop."),
        ("service=webpush endpoint=e p256dh=p app=shop", "bad-request auth required"),
        ("", "item-not-found"),
    ] {
        enable(&juliet, "", fields, pattern);
    }
    command(&juliet, "register-push-pigeon", "token=t", "item-not-found register-push-fcm");
    command(&juliet, "register-push-fcm", &format!("token={}", "t".repeat(5_000)), "policy-violation");
    command(&juliet, "unregister-push-fcm", "app=chat", "bad-request");
    juliet.disconnects();
    send_chat(&romeo, JULIET);
    gateway.assert_notified("kept");
}

#[test]
fn second_account_takes_over_a_token_unless_tokens_are_shared() {
    for (config, notified) in [("", ""), ("push.share_tokens = true", "phone")] {
        let (world, gateway) = world_with_apps(config);
        let [juliet, nurse, romeo] = online_users(&world, ["juliet", "nurse", "romeo"]);
        for actor in [&juliet, &nurse] {
            register(actor, "service=fcm token=phone");
            send_iq(actor, "set", "", "<block xmlns='urn:xmpp:blocking'><item jid='nurse@example.com'/></block>");
            actor.disconnects();
        }
        send_chat(&romeo, JULIET);
        gateway.assert_notified(notified);
        send_chat(&romeo, "nurse@example.com");
        gateway.assert_notified("phone");
    }
}

#[test]
fn device_with_changing_resources_is_notified_once_after_its_last_session_ends() {
    let (world, gateway) = world_with_apps("");
    let [_desktop, romeo] = online_users(&world, ["juliet", "romeo"]);
    let tabs = ["one", "two", "three"].map(|resource| world.connect_available(&format!("{JULIET}/{resource}")));
    world.forget_received();
    tabs.iter().for_each(|tab| register(tab, "service=webpush app=chat endpoint=browser p256dh=p auth=a"));
    world.forget_caches();
    for (tab, notified) in tabs.iter().rev().zip(["", "", "browser"]) {
        tab.disconnects();
        send_chat(&romeo, JULIET);
        gateway.assert_notified(notified);
    }
}

#[test]
fn dead_connection_of_a_phone_does_not_suppress_notifications() {
    let (world, gateway) = world_with_apps("");
    let [dead, current] = ["wifi", "cell"].map(|resource| world.connect(&format!("{JULIET}/{resource}")));
    register(&dead, "service=fcm token=t");
    register(&current, "service=fcm token=t");
    current.disconnects();
    send_chat(&world.connect("romeo@example.com/pc"), JULIET);
    gateway.assert_notified("t");
}

#[test]
fn dead_token_is_removed_unless_it_was_replaced_or_registered_later() {
    let (world, gateway) = world_with_apps("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    world.advance(1);
    enable(&juliet, "node='n'", "service=apns token=t", "result");
    juliet.disconnects();
    for (token, since, notified) in [("earlier", u64::MAX, "t"), ("t", 0, "t"), ("t", u64::MAX, "")] {
        let payload = DeadToken { node: "n".into(), token: token.into(), since: Timestamp(since) }.to_element();
        assert_eq!(world.administer(JULIET, AdminCommand::Ask { is_set: true, payload }), Ok(()));
        send_chat(&romeo, JULIET);
        gateway.assert_notified(notified);
    }
    assert_eq!(world.counter_value("push unregistered"), 1);
}

#[test]
fn new_password_and_account_removal_end_the_registration() {
    let password = || "secret".into();
    for commands in [
        vec![AdminCommand::SetPassword { password: password() }],
        vec![AdminCommand::Remove, AdminCommand::Create { password: password() }],
    ] {
        let (world, gateway) = world_with_apps("");
        let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
        register(&juliet, "service=fcm token=t");
        commands.into_iter().for_each(|command| assert_eq!(world.administer(JULIET, command), Ok(())));
        send_chat(&romeo, JULIET);
        gateway.assert_notified("");
    }
}

#[test]
fn end_of_a_registration_cancels_its_queued_notifications() {
    for (cause, remaining) in [("takeover", "tablet"), ("disable", "tablet"), ("password", ""), ("removal", "")] {
        let (world, gateway) = world_with_apps("");
        let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
        enable(&juliet, "node='n'", "service=fcm token=phone", "result");
        register(&juliet, "service=apns token=tablet");
        juliet.set_activity(Activity::Inactive);
        send_chat(&romeo, JULIET);
        world.forget_received();
        match cause {
            "takeover" => register(&romeo, "service=fcm token=phone"),
            "disable" => {
                send_iq(&juliet, "set", "", &format!("<disable xmlns='{NAMESPACE}' jid='{SERVICE}' node='n'/>"));
            }
            "password" => {
                assert_eq!(world.administer(JULIET, AdminCommand::SetPassword { password: "secret".into() }), Ok(()))
            }
            _ => assert_eq!(world.administer(JULIET, AdminCommand::Remove), Ok(())),
        }
        gateway.assert_notified(remaining);
    }
}

#[test]
fn takeover_of_a_browser_needs_its_current_secret() {
    let (world, gateway) = world_with_apps("");
    let [juliet, tybalt] = online_users(&world, ["juliet", "tybalt"]);
    let fields = |auth: &str| format!("service=webpush app=chat endpoint=web p256dh=p auth={auth}");
    register(&juliet, &fields("old"));
    register(&juliet, &fields("new"));
    juliet.disconnects();
    for (auth, notified) in [("guess", "web"), ("old", "web"), ("new", "")] {
        register(&tybalt, &fields(auth));
        send_chat(&tybalt, JULIET);
        gateway.assert_notified(notified);
    }
}

//! Tests the built-in app server, from a client's registration to the request at a mock provider.

use serde_json::Value;
use vesta_client::xmpp::ns;
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options, PASSWORD, SingleServer};
use vesta_tests::manual::adapted_code_block;
use vesta_tests::player::TestClient;
use vesta_tests::poll_until;
use vesta_tests::push::Providers;

use crate::fixtures::{account_jid, ctl_json, run_ctl, start_server, to_xml};
use crate::login::{user_agent, user_config};

const JULIET: &str = "juliet@vesta.example";
const ROOM: &str = "garden@rooms.vesta.example";

fn options(providers: &Providers) -> Options {
    Options::with_overrides(&format!(
        "modules.inbox.enabled = true\nmodules.mucsub.enabled = true\n{}",
        providers.config()
    ))
}

async fn log_in(access: &Endpoints, name: &str) -> TestClient {
    TestClient::new_logged_in(name, user_config(access, name, PASSWORD).with_device(user_agent("phone"))).await
}

async fn new_user(access: &Endpoints, name: &str) -> TestClient {
    access.add_user(&account_jid(name)).await;
    log_in(access, name).await
}

async fn send_example(client: &mut TestClient, example: &str) {
    client.send(example).await;
    let response = client.wait_for("the response", |it| it.name() == "iq").await;
    assert_eq!(response.attribute("type"), Some("result"), "{}", to_xml(&response));
}

/// Sends the manual's registration that contains `marker`.
async fn register(client: &mut TestClient, marker: &str, service: &str, token: &str) {
    let replacements = [("example.com", DOMAIN), ("fcm", service), ("TOKEN", token)];
    send_example(client, &adapted_code_block("apps/push-clients.md", marker, &replacements)).await;
}

async fn send(client: &mut TestClient, to: &str, body: &str) {
    let kind = if to == ROOM { "groupchat" } else { "chat" };
    client.send(&format!("<message type='{kind}' id='{body}' to='{to}'><body>{body}</body></message>")).await;
}

async fn subscribe(client: &mut TestClient, nick: &str) {
    let event = "<event node='urn:xmpp:mucsub:nodes:messages'/>";
    let request = format!("<subscribe xmlns='urn:xmpp:mucsub:0' nick='{nick}'>{event}</subscribe>");
    assert_eq!(client.send_iq(&format!("type='set' to='{ROOM}'"), &request).await.attribute("type"), Some("result"));
}

async fn wait_for_devices(access: &Endpoints, account: &str, count: usize) -> Vec<Value> {
    poll_until("the number of devices", async || {
        let list = ctl_json(access, &format!("push devices {account}")).await;
        list["items"].as_array().filter(|it| it.len() == count).cloned()
    })
    .await
}

#[tokio::test]
#[ignore = "needs Node.js: tests/run --ci"]
async fn offline_phone_gets_chats_groups_calls_and_badges_but_not_muted_chats() {
    let providers = Providers::start().await;
    let server = SingleServer::start_with(&options(&providers)).await;
    let access = &server.endpoints;
    let token = "a1".repeat(32);
    let voip = "b2".repeat(32);
    let mut juliet = new_user(access, "juliet").await;
    let mut romeo = new_user(access, "romeo").await;
    let mut nurse = new_user(access, "nurse").await;
    register(&mut juliet, "<enable", "apns", &token).await;
    register(&mut juliet, "<enable", "apns-voip", &voip).await;
    send_example(&mut juliet, &adapted_code_block("apps/mute.md", "<iq", &[("example.com", DOMAIN)])).await;
    subscribe(&mut nurse, "Angelica").await;
    subscribe(&mut juliet, "Jules").await;
    juliet.close_stream().await;
    run_ctl(access, &format!("room update {ROOM} --title Capulets")).await;

    send(&mut romeo, JULIET, "muted").await;
    romeo.send_iq(&format!("type='get' to='{JULIET}'"), "<ping xmlns='urn:xmpp:ping'/>").await;
    for (count, (to, body)) in (1..).zip([(JULIET, "chat"), (ROOM, "group")]) {
        send(&mut nurse, to, body).await;
        let aps = providers.wait_for(&token, count).await[count - 1]["payload"]["aps"].clone();
        assert!(aps["alert"]["body"] == body && aps["badge"] == count + 1, "{aps}");
        assert_eq!(aps["alert"]["subtitle"].as_str(), (to == ROOM).then_some("Capulets"));
    }
    run_ctl(access, &format!("inbox mark-read {JULIET} {ROOM}")).await;
    let aps = providers.wait_for(&token, 3).await[2]["payload"]["aps"].clone();
    assert!(aps["alert"].is_null() && aps["badge"] == 2, "{aps}");
    let call = format!("<propose xmlns='{}' id='ring'/>", ns::JINGLE_MESSAGE);
    nurse.send(&format!("<message type='chat' to='{JULIET}'>{call}</message>")).await;
    assert_eq!(providers.wait_for(&voip, 1).await[0]["payload"]["id"], "ring");

    providers.unregister(&token).await;
    send(&mut nurse, JULIET, "gone").await;
    assert_eq!(wait_for_devices(access, JULIET, 1).await[0]["provider"], "apns-voip");
    assert_eq!(providers.delivered(&token).await.len(), 3);
}

#[tokio::test]
#[ignore = "needs Node.js: tests/run --ci"]
async fn administrator_lists_tests_and_ends_registrations() {
    let providers = Providers::start().await;
    let server = SingleServer::start_with(&options(&providers)).await;
    let access = &server.endpoints;
    assert!(run_ctl(access, &format!("push apps {DOMAIN}")).await.contains("webpush"));
    let mut juliet = new_user(access, "juliet").await;
    register(&mut juliet, "<command", "fcm", "secret-token").await;
    let device = wait_for_devices(access, JULIET, 1).await.remove(0);
    assert!(device["enabled"] == false && !device.to_string().contains("secret-token"), "{device}");
    let id = device["id"].as_str().expect("an id");
    assert_eq!(ctl_json(access, &format!("push test {JULIET} {id}")).await["delivered"], true);
    providers.unregister("secret-token").await;
    let refused = ctl_json(access, &format!("push test {JULIET} {id}")).await;
    assert!(refused["delivered"] == false && refused["answer"].to_string().contains("UNREGISTERED"), "{refused}");
    let refusal = access.run_ctl(&["push", "remove-device", JULIET, "unknown"], "").await.stderr;
    assert!(refusal.contains("no push device"), "{refusal}");

    let client = ctl_json(access, &format!("user clients {JULIET}")).await["items"][0]["id"].take();
    for (command, name) in [
        (format!("push remove-device {JULIET} {id}"), "juliet"),
        (format!("user revoke {JULIET} {}", client.as_str().expect("an id")), "juliet"),
        (format!("user rename {JULIET} julia"), "julia"),
    ] {
        register(&mut log_in(access, "juliet").await, "<enable", "fcm", "secret-token").await;
        run_ctl(access, &command).await;
        wait_for_devices(access, &account_jid(name), 0).await;
    }
}

#[tokio::test]
async fn mute_follows_a_renamed_stranger_and_ends_with_its_erasure() {
    let server = start_server("modules.inbox.enabled = true").await;
    let access = &server.endpoints;
    access.add_user(&account_jid("romeo")).await;
    let mut juliet = new_user(access, "juliet").await;
    send_example(&mut juliet, &adapted_code_block("apps/mute.md", "<iq", &[("example.com", DOMAIN)])).await;
    let read = format!("<pubsub xmlns='{}'><items node='urn:xmpp:notification-settings:1'/></pubsub>", ns::PUBSUB);
    run_ctl(access, &format!("user rename romeo@{DOMAIN} montague")).await;
    let items = to_xml(&juliet.send_iq("type='get'", &read).await);
    assert!(items.contains("montague@") && items.contains("<never") && !items.contains("romeo@"), "{items}");
    run_ctl(access, &format!("user erase montague@{DOMAIN}")).await;
    let items = to_xml(&juliet.send_iq("type='get'", &read).await);
    assert!(items.contains("<items") && !items.contains("montague@"), "{items}");
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, Node.js: tests/run --full extended"]
async fn slow_device_moves_between_accounts_and_survives_a_router_failure() {
    let providers = Providers::start().await;
    let mut cluster = Cluster::start_with(&options(&providers)).await;
    let mut romeo = new_user(&cluster.endpoints, "romeo").await;
    let earlier_owners = ["ann", "ben", "cleo", "dan"];
    for name in earlier_owners.into_iter().chain(["juliet"]) {
        let mut client = new_user(&cluster.endpoints, name).await;
        register(&mut client, "<command", "fcm", "phone").await;
        register(&mut client, "<enable", "fcm", "phone").await;
        client.close_stream().await;
    }
    for name in earlier_owners {
        wait_for_devices(&cluster.endpoints, &account_jid(name), 0).await;
    }
    for router in 0..cluster.routers.len() {
        cluster.routers[router].process.kill().await;
        send(&mut romeo, JULIET, &format!("m{router}")).await;
        assert_eq!(
            providers.wait_for("phone", router + 1).await[router]["payload"]["data"]["body"],
            format!("m{router}")
        );
        cluster.routers[router].restart();
        cluster.wait_until_ready().await;
        cluster.wait_for_stable_placement().await;
    }
    providers.unregister("phone").await;
    send(&mut romeo, JULIET, "gone").await;
    wait_for_devices(&cluster.endpoints, JULIET, 0).await;
}

//! Tests the inbox (XEP-0430) and its admin commands on real databases.

use std::ops::RangeInclusive;

use serde_json::{Value, json};
use vesta_client::xmpp::ns;
use vesta_tests::deployment::{Cluster, Endpoints, Options};
use vesta_tests::player::TestClient;
use vesta_tests::process::Process;

use crate::administration::ApiClient;
use crate::fixtures::{run_ctl, start_server, to_xml, wait_for_text};

const SETTINGS: &str = "console.http = '127.0.0.1:0'\nmodules.inbox.enabled = true\nmodules.mucsub.enabled = true";
const NAMESPACE: &str = "urn:xmpp:inbox:1";
const ANN: &str = "ann@vesta.example";
const BEN: &str = "ben@vesta.example";
const DEN: &str = "den@rooms.vesta.example";

async fn log_in(access: &Endpoints, account: &str) -> TestClient {
    Box::pin(TestClient::new_online(account, access.client_config(account, 0))).await
}

async fn send(sender: &mut TestClient, to: &str, id: u32, content: &str) {
    let kind = if to == DEN { "groupchat" } else { "chat" };
    sender.send(&format!("<message type='{kind}' to='{to}' id='m{id}'>{content}</message>")).await;
}

async fn send_texts(sender: &mut TestClient, to: &str, numbers: RangeInclusive<u32>) {
    for number in numbers {
        send(sender, to, number, &format!("<body>text-{number}</body>")).await;
    }
}

/// Each entry as its localpart, unread count and last text.
async fn inbox(client: &mut TestClient) -> Vec<String> {
    client.send(&format!("<iq type='get' id='inbox'><inbox xmlns='{NAMESPACE}'/></iq>")).await;
    let mut entries = Vec::new();
    loop {
        let stanza = client.receive_element().await;
        if stanza.attribute("id") == Some("inbox") {
            assert!(stanza.child(NAMESPACE, "fin").is_some(), "{}", to_xml(&stanza));
            return entries;
        }
        let (Some(entry), xml) = (stanza.child(NAMESPACE, "entry"), to_xml(&stanza)) else { continue };
        let text = xml.split_once("<body>").and_then(|(_, rest)| rest.split('<').next());
        let name = entry.attribute("jid").and_then(|jid| jid.split('@').next());
        entries.push([name, entry.attribute("unread"), text].map(|it| it.unwrap_or("-")).join(" "));
    }
}

/// Ann and Ben subscribe to the den, where Ann writes `text-0`.
async fn set_up(access: &Endpoints) -> [TestClient; 2] {
    let subscriber = async |account: &str| {
        access.add_user(account).await;
        let mut client = log_in(access, account).await;
        let nick = &account[..3];
        let event = "<event node='urn:xmpp:mucsub:nodes:messages'/>";
        let request = format!("<subscribe xmlns='urn:xmpp:mucsub:0' nick='{nick}'>{event}</subscribe>");
        let response = client.send_iq(&format!("type='set' to='{DEN}'"), &request).await;
        assert_eq!(response.attribute("type"), Some("result"));
        client
    };
    let mut ann = subscriber(ANN).await;
    let mut ben = subscriber(BEN).await;
    send_texts(&mut ann, DEN, 0..=0).await;
    wait_for_text(&mut ben, "text-0").await;
    [ann, ben]
}

async fn check_commands(process: &Process, access: &Endpoints) {
    let api = ApiClient::new(process, access, "administrator").await;
    let path = format!("/users/{ANN}/inbox");
    let page = api.get(&format!("{path}?limit=1&unread_only=true")).await;
    assert_eq!([&page["total"], &page["unread_conversations"], &page["unread_messages"]], [2, 2, 40]);
    let item = &page["items"][0];
    assert_eq!([&item["jid"], &item["kind"], &item["body"]], [DEN, "group", "text-40"]);
    let page = api.get(&format!("{path}?cursor={}", page["next"].as_str().expect("a cursor"))).await;
    assert_eq!([&page["items"][0]["jid"], &page["next"]], [&json!(BEN), &Value::Null]);
    let mark = format!("POST {path}/read");
    assert_eq!(api.request_ok(&mark, json!({ "jid": BEN, "id": "m5" })).await["unread"], 15);
    assert_eq!(api.request(&mark, json!({ "jid": "nobody@vesta.example" })).await.0, 404);
    assert_eq!(api.request(&mark, json!({ "jid": "@" })).await.0, 400);
    assert_eq!(api.request(&format!("GET {path}?cursor=x"), Value::Null).await.0, 400);
    assert_eq!(api.request("GET /users/nobody@vesta.example/inbox", Value::Null).await.0, 404);
    let operator = ApiClient::new(process, access, "operator").await;
    assert_eq!(operator.request(&format!("GET {path}"), Value::Null).await.0, 403);
    assert!(api.get("/audit").await.to_string().contains("inbox.list"));
    assert!(run_ctl(access, &format!("inbox list {ANN}")).await.contains("text-40"));
}

async fn check_markers_rename_and_erasure(process: &Process, access: &Endpoints) {
    let mut ann = log_in(access, ANN).await;
    assert_eq!(inbox(&mut ann).await, ["den 20 text-40", "ben 20 text-20"]);
    Box::pin(check_commands(process, access)).await;
    send(&mut ann, DEN, 99, &format!("<displayed xmlns='{}' id='m23'/>", ns::MARKERS)).await;
    assert_eq!(inbox(&mut ann).await, ["den 17 text-40", "ben 15 text-20"]);
    run_ctl(access, &format!("user rename {BEN} bob")).await;
    run_ctl(access, &format!("user rename {ANN} anna")).await;
    let mut anna = log_in(access, "anna@vesta.example").await;
    assert_eq!(inbox(&mut anna).await, ["den 17 text-40", "bob 15 text-20"]);
    assert_eq!(inbox(&mut log_in(access, "bob@vesta.example").await).await, ["den 0 text-40", "anna 0 text-20"]);
    run_ctl(access, &format!("inbox mark-read anna@vesta.example {DEN}")).await;
    let api = ApiClient::new(process, access, "administrator").await;
    api.request_ok("DELETE /users/bob@vesta.example/personal-data", Value::Null).await;
    assert_eq!(inbox(&mut anna).await, ["den 0 text-0"]);
}

#[tokio::test]
async fn inbox_survives_a_crash_and_follows_rename_and_erasure() {
    let mut server = start_server(SETTINGS).await;
    let [mut ann, mut ben] = Box::pin(set_up(&server.endpoints)).await;
    send_texts(&mut ben, ANN, 1..=20).await;
    wait_for_text(&mut ann, "text-20").await;
    send_texts(&mut ben, DEN, 21..=40).await;
    wait_for_text(&mut ann, "text-40").await;
    server.process.kill().await;
    server.restart().await;
    Box::pin(check_markers_rename_and_erasure(&server.process, &server.endpoints)).await;
}

/// Each router dies once, so the leaders of both accounts and of the room change.
#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn slow_inbox_counts_each_message_once_while_routers_die() {
    let mut cluster = Cluster::start_with(&Options::with_overrides(SETTINGS)).await;
    let [mut ann, mut ben] = Box::pin(set_up(&cluster.endpoints)).await;
    for (router, first) in [1, 7, 13].into_iter().enumerate() {
        send_texts(&mut ben, ANN, first..=first + 5).await;
        send_texts(&mut ben, DEN, first + 20..=first + 25).await;
        cluster.routers[router].process.kill().await;
        wait_for_text(&mut ann, &format!("text-{}<", first + 5)).await;
        cluster.routers[router].restart();
        cluster.wait_until_ready().await;
    }
    send_texts(&mut ben, ANN, 19..=20).await;
    wait_for_text(&mut ann, "text-20").await;
    send_texts(&mut ben, DEN, 39..=40).await;
    wait_for_text(&mut ann, "text-40").await;
    Box::pin(check_markers_rename_and_erasure(&cluster.routers[0].process, &cluster.endpoints)).await;
}

//! Tests the administration commands on SQLite and PostgreSQL.

use serde_json::{Value, json};
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, PASSWORD, SingleServer};
use vesta_tests::player::TestClient;

use super::{ApiClient, server_options};
use crate::fixtures::{new_user, to_xml, wait_for_text, wait_until};

const ROMEO: &str = "romeo@vesta.example";
const JULIET: &str = "juliet@vesta.example";
const ROOM: &str = "garden@rooms.vesta.example";

async fn check_all_commands(api: &ApiClient, access: &Endpoints) {
    let mut romeo = new_user(access, "romeo", 0).await;
    let mut juliet = new_user(access, "juliet", 1).await;
    check_account_commands(api, access).await;
    Box::pin(check_session_commands(api, &mut romeo, &mut juliet)).await;
    Box::pin(check_room_commands(api, &mut romeo)).await;
    check_pubsub_commands(api).await;
    Box::pin(check_archive_commands(api, &mut romeo, &mut juliet)).await;
    check_statistics_commands(api).await;
    let audit = api.get("/audit?limit=1000").await.to_string();
    assert!(audit.contains("user.passwd") && audit.contains("a complaint") && !audit.contains("s3cret"), "{audit}");
    api.request_ok(&format!("DELETE /sessions/{ROMEO}%2Fpc"), Value::Null).await;
    romeo.receive_until_closed().await;
}

async fn check_account_commands(api: &ApiClient, access: &Endpoints) {
    for name in ["paris", "peter", "prince"] {
        api.request_ok(
            "POST /users",
            json!({ "account": format!("{name}@{DOMAIN}"), "password": PASSWORD, "name": name }),
        )
        .await;
    }
    assert_eq!(api.request("POST /users", json!({ "account": ROMEO, "password": "x" })).await.0, 409);
    let first = api.get("/users?search=P&limit=2").await;
    let rest = api
        .get_field_values(&format!("/users?search=P&cursor={}", first["next"].as_str().expect("a cursor")), "account")
        .await;
    assert_eq!(rest, [format!("prince@{DOMAIN}")]);
    let paris = format!("/users/paris@{DOMAIN}");
    assert_eq!(api.get(&format!("{paris}/profile")).await["name"], "paris");
    let can_log_in = async || {
        let mut paris = TestClient::new("paris", access.client_config(&format!("paris@{DOMAIN}"), 0));
        paris.try_log_in().await.is_ok()
    };
    api.request_ok(&format!("PUT {paris}/lock"), Value::Null).await;
    assert!(!Box::pin(can_log_in()).await);
    assert_eq!(api.get_field_values("/users?locked=true", "status").await, ["locked"]);
    api.request_ok(&format!("DELETE {paris}/lock"), Value::Null).await;
    assert!(Box::pin(can_log_in()).await);
    api.request_ok(&format!("PUT {paris}/password"), json!({ "password": "s3cret" })).await;
    api.request_ok(&format!("PUT {paris}/roster/{JULIET}"), json!({ "subscription": "to", "groups": ["Verona"] }))
        .await;
    assert_eq!(api.get_field_values(&format!("{paris}/roster"), "subscription").await, ["to"]);
    api.request_ok(&format!("POST /domains/{DOMAIN}/groups"), json!({ "name": "Suitors" })).await;
    api.request_ok(&format!("POST /domains/{DOMAIN}/groups/Suitors/members"), json!({ "accounts": ["paris"] })).await;
    assert_eq!(api.get_field_values(&format!("{paris}/groups"), "name").await, ["Suitors"]);
    api.request_ok(&format!("DELETE {paris}"), Value::Null).await;
    assert_eq!(api.request(&format!("GET {paris}"), Value::Null).await.0, 404);
}

async fn check_session_commands(api: &ApiClient, romeo: &mut TestClient, juliet: &mut TestClient) {
    assert_eq!(api.get_field_values("/sessions", "session").await, [format!("{JULIET}/pc"), format!("{ROMEO}/pc")]);
    api.request_ok("POST /messages", json!({ "to": ROMEO, "body": "<only> you" })).await;
    wait_for_text(romeo, "&lt;only").await;
    api.request_ok("POST /broadcasts", json!({ "body": "to all" })).await;
    wait_for_text(romeo, "to all").await;
    wait_for_text(juliet, "to all").await;
    let publish = "<publish node='eu.siacs.conversations.axolotl.devicelist'><item><list xmlns='urn:x'><device id='42'/></list></item></publish>";
    romeo.send_iq("type='set'", &format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{publish}</pubsub>")).await;
    assert_eq!(api.get_field_values(&format!("/users/{ROMEO}/devices"), "id").await, ["42"]);
    let nodes = api.get_field_values(&format!("/users/{ROMEO}/nodes"), "node").await;
    api.request_ok(&format!("DELETE /users/{ROMEO}/nodes/{}", nodes[0]), Value::Null).await;
    assert!(api.get_field_values(&format!("/users/{ROMEO}/devices"), "id").await.is_empty());
}

async fn check_room_commands(api: &ApiClient, romeo: &mut TestClient) {
    api.request_ok("POST /rooms", json!({ "room": ROOM, "owner": [JULIET], "title": "Garden" })).await;
    assert_eq!(api.get_field_values("/rooms", "title").await, ["Garden"]);
    romeo.send(&format!("<presence to='{ROOM}/Romeo'><x xmlns='http://jabber.org/protocol/muc'/></presence>")).await;
    wait_for_text(romeo, "<subject").await;
    romeo.send(&format!("<message to='{ROOM}' type='groupchat'><body>What light breaks?</body></message>")).await;
    wait_for_text(romeo, "What light").await;
    assert_eq!(api.get_field_values(&format!("/rooms/{ROOM}/history"), "body").await, ["What light breaks?"]);
    assert_eq!(api.get_field_values(&format!("/rooms/{ROOM}/occupants"), "nick").await, ["Romeo"]);
    assert_eq!(api.request(&format!("PUT /rooms/{ROOM}/settings/colour"), json!({ "value": "1" })).await.0, 400);
    api.request_ok(&format!("PUT /rooms/{ROOM}/settings/roomsecret"), json!({ "value": "s3cret" })).await;
    api.request_ok(&format!("DELETE /rooms/{ROOM}/occupants/Romeo"), Value::Null).await;
    wait_for_text(romeo, "code='307'").await;
    api.request_ok(&format!("PUT /rooms/{ROOM}/affiliations/{ROMEO}"), json!({ "affiliation": "outcast" })).await;
    assert_eq!(api.get_field_values(&format!("/rooms/{ROOM}/affiliations"), "affiliation").await, ["owner", "outcast"]);
}

async fn check_pubsub_commands(api: &ApiClient) {
    let nodes = format!("/domains/{DOMAIN}/nodes");
    api.request_ok(&format!("POST {nodes}"), json!({ "node": "news", "settings": ["title=News"] })).await;
    assert_eq!(api.get_field_values(&nodes, "title").await, ["News"]);
    api.request_ok(&format!("PUT {nodes}/news/affiliations/{ROMEO}"), json!({ "affiliation": "publisher" })).await;
    assert!(api.get_field_values(&format!("{nodes}/news/affiliations"), "member").await.contains(&ROMEO.into()));
    assert!(api.get_field_values(&format!("{nodes}/news/items"), "id").await.is_empty());
    api.request_ok(&format!("DELETE {nodes}/news"), Value::Null).await;
    assert!(api.get_field_values(&nodes, "node").await.is_empty());
}

async fn check_archive_commands(api: &ApiClient, romeo: &mut TestClient, juliet: &mut TestClient) {
    api.request_ok(&format!("PUT /users/{ROMEO}/trace"), Value::Null).await;
    for body in ["It is the East", "and Juliet is the sun", "Arise, fair SUN: light"] {
        romeo.send(&format!("<message to='{JULIET}' type='chat'><body>{body}</body></message>")).await;
        wait_for_text(juliet, body).await;
    }
    romeo.ping().await;
    let trace = api.get_field_values(&format!("/users/{ROMEO}/trace"), "stanza").await.concat();
    assert!(trace.contains("<body>…</body>") && !trace.contains("East"), "{trace}");
    let search =
        async |query: &str| api.get_field_values(&format!("/archive?reason=a+complaint&{query}"), "body").await;
    // Neither delivery nor a ping waits for the sender's copy.
    wait_until("both copies", async || search("text=arise").await.len() == 2).await;
    assert_eq!(
        search(&format!("account={ROMEO}&with={JULIET}&text=sun")).await,
        ["Arise, fair SUN: light", "and Juliet is the sun"]
    );
    assert_eq!(search(&format!("room={ROOM}&text=LIGHT")).await, ["What light breaks?"]);
    assert_eq!(search("text=light").await.len(), 3, "the room's, the sender's and the recipient's");
    assert!(search("text=light&end=2020-01-01").await.is_empty() && search("text=%22'%26+OR+*").await.is_empty());
    assert_eq!(api.request("GET /archive?text=sun", Value::Null).await.0, 400);

    let field = "<field var='FORM_TYPE'><value>urn:xmpp:mam:2</value></field><field var='{urn:xmpp:fulltext:0}fulltext'><value>east</value></field>";
    juliet.send(&format!("<iq type='set' id='s'><query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='submit'>{field}</x></query></iq>")).await;
    assert!(to_xml(&wait_for_text(juliet, "urn:xmpp:mam:2").await).contains("It is the East"));
    assert!(to_xml(&wait_for_text(juliet, "urn:xmpp:mam:2").await).contains("<fin"));
}

async fn check_statistics_commands(api: &ApiClient) {
    api.request_ok(&format!("POST /domains/{DOMAIN}/analytics/refresh"), Value::Null).await;
    let sum = async |name| {
        let days = api.get_field_values(&format!("/domains/{DOMAIN}/analytics/daily?days=2"), name).await;
        days.iter().map(|value| value.parse::<u64>().expect("a number")).sum::<u64>()
    };
    wait_until("the roll-ups", async || sum("messages").await == 4 && sum("storage").await > 0).await;
    assert!(sum("daily_active").await >= 2 && sum("logins").await >= 2 && sum("new_accounts").await == 4);
    assert_eq!(api.get_field_values(&format!("/domains/{DOMAIN}/analytics/rooms"), "room").await, [ROOM]);
    wait_until("the managers' reports", async || api.get("/cluster/load").await["sessions"] == 2).await;
    assert!(api.get_field_values("/cluster/certificates", "name").await.contains(&DOMAIN.into()));
    assert_eq!(api.get("/cluster").await["shards_without_leader"], 0);
}

#[tokio::test]
async fn commands_work_in_a_single_process() {
    let server = SingleServer::start_with(&server_options("storage.search_index = true")).await;
    Box::pin(check_all_commands(
        &ApiClient::new(&server.process, &server.endpoints, "administrator").await,
        &server.endpoints,
    ))
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn commands_work_at_any_router_of_a_cluster() {
    let cluster = Cluster::start_with(&server_options("storage.search_index = true")).await;
    Box::pin(check_all_commands(
        &ApiClient::new(&cluster.routers[2].process, &cluster.endpoints, "administrator").await,
        &cluster.endpoints,
    ))
    .await;
}

#[tokio::test]
async fn ctl_prints_json_and_reports_failures_by_exit_code() {
    let server = SingleServer::start_with(&server_options("")).await;
    let ctl = async |line: &str| server.endpoints.run_ctl(&line.split(' ').collect::<Vec<_>>(), "secret\n").await;
    let json = async |line: &str| serde_json::from_str::<Value>(&ctl(line).await.stdout).unwrap();
    assert!(json(&format!("user add {ROMEO} --json")).await["message"].is_string());
    assert_eq!(json(&format!("--json user list {DOMAIN}")).await["items"][0]["account"], ROMEO);
    assert_eq!(ctl(&format!("user list {DOMAIN}")).await.expect_success(), format!("{ROMEO}\n"));
    assert_eq!(json("--json user show nobody@vesta.example").await["error"]["kind"], "not-found");
    assert!(json("cluster status --json").await["routers"].is_array());
    ctl("setting set limits.roster_items 7").await.expect_success();
    assert!(
        ctl("setting list --search roster_items").await.expect_success().contains("limits.roster_items\t7\tdatabase")
    );
    for (line, code) in
        [("user show nobody@vesta.example", 1), ("user lock", 2), ("setting set limits.roster_items many", 64)]
    {
        assert_eq!(ctl(line).await.code, Some(code), "{line}");
    }
    assert!(vesta_tests::process::run_vesta(&["completions", "bash"], "").await.expect_success().contains("reindex"));
}

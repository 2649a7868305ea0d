//! Tests the search for conversations without an index, and the audit log's filters, on PostgreSQL.

use serde_json::json;
use vesta_tests::deployment::{Cluster, DOMAIN};
use vesta_tests::process::run_vesta;

use super::{ApiClient, server_options, start_with_api};
use crate::fixtures::{new_user, wait_for_text};

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn conversations_are_found_and_audited_in_a_cluster() {
    let cluster = Cluster::start_with(&server_options("")).await;
    let api = ApiClient::new(&cluster.routers[0].process, &cluster.endpoints, "administrator").await;
    let mut romeo = new_user(&cluster.endpoints, "romeo", 0).await;
    let mut juliet = new_user(&cluster.endpoints, "juliet", 0).await;
    romeo.send(&format!("<message to='juliet@{DOMAIN}' type='chat'><body>the garden key</body></message>")).await;
    wait_for_text(&mut juliet, "garden").await;
    let found = api.get_field_values("/archive/conversations?reason=Ticket&text=GARD", "excerpt").await;
    assert_eq!(found, ["the garden key"]);
    let transcript = format!("/archive/transcript?reason=Ticket&account=juliet@{DOMAIN}");
    assert_eq!(api.get_field_values(&transcript, "body").await, found);
    let filter = "search=ticket&command=archive&outcome=done&start=2020-01-01";
    let log = api.get(&format!("/audit?{filter}&oldest_first=true&with_total=true&limit=1")).await;
    assert_eq!((&log["total"], &log["items"][0]["command"]), (&json!(2), &json!("archive.conversations")));
    let found = api.get_field_values("/audit?language=en&search=Created+the+user+romeo", "command").await;
    assert_eq!(found, ["user.add"]);
    let too_long = format!("language=en&search={}", "a+".repeat(13));
    for query in [too_long.as_str(), "outcome=lost", "start=2030-01-01&end=2020-01-01"] {
        assert_eq!(api.request(&format!("GET /audit?{query}"), json!(null)).await.0, 400, "{query}");
    }
}

/// A user in XEP-0227, with one archived message from this second of an hour.
fn exported_user(second: u32) -> String {
    format!(
        "<user name='u{second}'><archive xmlns='urn:xmpp:pie:0#mam'><result xmlns='urn:xmpp:mam:2' id='m'>\
         <forwarded xmlns='urn:xmpp:forward:0'><delay xmlns='urn:xmpp:delay' stamp='2024-01-01T00:{:02}:{:02}Z'/>\
         <message xmlns='jabber:client' from='ann@far.example' to='u{second}@{DOMAIN}' type='chat'><body>{second}</body></message>\
         </forwarded></result></archive></user>",
        second / 60,
        second % 60
    )
}

#[tokio::test]
async fn search_past_the_scan_limit_can_be_continued() {
    let (server, api) = start_with_api("").await;
    let paths = [
        server.directory().join("export.xml"),
        server.endpoints.admin_data_directory.clone(),
        server.directory().join("vesta.toml"),
    ];
    let [export, data, config] = paths.each_ref().map(|path| path.to_str().unwrap());
    let users = String::from_iter((0..1_002).map(exported_user));
    let xml = format!("<server-data xmlns='urn:xmpp:pie:0'><host jid='{DOMAIN}'>{users}</host></server-data>");
    std::fs::write(export, xml).unwrap();
    run_vesta(&["import", "xep0227", export, "--data", data, "--config", config], "").await.expect_success();

    let first = api.get("/archive/conversations?reason=Ticket").await;
    assert_eq!(first["total"], 1_000);
    let older = format!("/archive/conversations?reason=Ticket&until={}", first["searched_since"].as_str().unwrap());
    assert_eq!(api.get_field_values(&older, "excerpt").await, ["1", "0"]);
}

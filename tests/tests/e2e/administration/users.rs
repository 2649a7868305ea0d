//! Tests the list of users, and the profiles that it searches.

use serde_json::{Value, json};
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, SingleServer};
use vesta_tests::{poll_until, postgres};

use super::{ApiClient, server_options, start_with_api};
use crate::fixtures::new_user;

/// The listed user names, separated by spaces.
async fn find(api: &ApiClient, query: &str) -> String {
    let accounts = api.get_field_values(&format!("/users?domain={DOMAIN}&{query}"), "account").await;
    accounts.join(" ").replace(&format!("@{DOMAIN}"), "")
}

fn new_account(user: &str, name: Option<&str>) -> Value {
    json!({ "account": format!("{user}@{DOMAIN}"), "password": "a long password", "name": name })
}

async fn check_search(api: &ApiClient, access: &Endpoints) {
    for (user, name) in [("ann", Some("Zoë Müller")), ("ben", Some("Émile 100% Weiß")), ("jörg", None)] {
        api.request_ok("POST /users", new_account(user, name)).await;
    }
    let mut cat = new_user(access, "cat", 0).await;
    let is_online = async || (api.get("/users?search=cat").await["items"][0]["online"] == true).then_some(());
    poll_until("the online state", is_online).await;
    let fields = "<N><FAMILY>Müllerová</FAMILY><GIVEN>Kate</GIVEN></N><EMAIL><USERID>KM@corp.test</USERID></EMAIL>";
    cat.send_iq("type='set'", &format!("<vCard xmlns='vcard-temp'>{fields}</vCard>")).await;
    for (query, expected) in [
        ("search=MÜLLER", "ann cat"),
        ("search=uller+zoe", "ann"),
        ("search=Müller,+Zoë", "ann"),
        ("search=weiss", "ben"),
        ("search=%25", "ben"),
        ("search=_", ""),
        ("search=JORG", "jörg"),
        ("search=corp.test", "cat"),
        ("search=vesta", ""),
        ("search=n@vesta", "ann ben"),
        ("sort=name", "ben cat ann jörg"),
        ("sort=email&descending=true", "jörg ben ann cat"),
        ("sort=online", "ann ben jörg cat"),
        ("sort=created&cursor=2", "jörg cat"),
        ("online=true", "cat"),
        ("online=false&search=müller", "ann"),
    ] {
        assert_eq!(find(api, query).await, expected, "{query}");
    }
    assert_eq!(api.get_field_values("/users?search=muller", "name").await, ["Zoë Müller", "Kate Müllerová"]);
    assert_eq!(api.request(&format!("GET /users?search={}", "x".repeat(2_049)), Value::Null).await.0, 400);

    cat.send_iq("type='set'", "<vCard xmlns='vcard-temp'/>").await;
    api.request_ok(&format!("POST /users/ann@{DOMAIN}/rename"), json!({ "new_name": "zoe" })).await;
    api.request_ok(&format!("PATCH /users/ben@{DOMAIN}"), json!({ "name": "Ben Müller" })).await;
    assert_eq!(find(api, "search=müller").await, "ben zoe");
    api.request_ok(&format!("DELETE /users/ben@{DOMAIN}"), Value::Null).await;
    api.request_ok("POST /users", new_account("ben", None)).await;
    assert_eq!(find(api, "search=müller").await, "zoe");

    for (fields, name) in [
        ("<fn><text>Kate Núñez</text></fn>", "Kate Núñez"),
        ("<n><surname>Núñez</surname><given>Katie</given></n>", "Katie Núñez"),
    ] {
        cat.send_iq("type='set'", &format!("<vcard xmlns='urn:ietf:params:xml:ns:vcard-4.0'>{fields}</vcard>")).await;
        for list in ["/users?", "/sessions?anywhere=true&"] {
            assert_eq!(api.get_field_values(&format!("{list}search=nunez+kat"), "name").await, [name], "{list}");
        }
    }
    api.request_ok(&format!("DELETE /users/cat@{DOMAIN}/nodes/urn:xmpp:vcard4"), Value::Null).await;
    assert_eq!(find(api, "search=nunez").await, "");
}

#[tokio::test]
async fn users_are_searched_and_sorted_on_sqlite() {
    let server = SingleServer::start_with(&server_options("")).await;
    let api = ApiClient::new(&server.process, &server.endpoints, &format!("administrator --domain {DOMAIN}")).await;
    Box::pin(check_search(&api, &server.endpoints)).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn users_are_searched_and_sorted_in_a_cluster() {
    let database = postgres::create_database().await;
    let cluster = Cluster::start_on_database(&server_options(""), &database).await;
    let grant = format!("administrator --domain {DOMAIN}");
    let api = ApiClient::new(&cluster.routers[0].process, &cluster.endpoints, &grant).await;
    Box::pin(check_search(&api, &cluster.endpoints)).await;

    // An earlier release writes vCards without knowing the index. A corrupt one must not hide its account.
    let card = r#"<vCard xmlns="vcard-temp"><FN>Bentley</FN></vCard>"#;
    let sql =
        format!("INSERT INTO account_data VALUES ('ben@{DOMAIN}', 'vcard', '<'), ('cat@{DOMAIN}', 'vcard', '{card}')");
    postgres::execute_sql(&database, &sql).await;
    assert_eq!(find(&api, "search=ben").await, "ben cat");
}

#[tokio::test]
async fn profile_is_saved_whole_or_not_at_all() {
    let (_server, api) = start_with_api("modules.vcard.bytes_max = 2000").await;
    assert!(api.request("POST /users", new_account("ann", Some(&"x".repeat(2_000)))).await.0.is_client_error());
    api.request_ok("POST /users", new_account("ann", Some(&"x".repeat(300)))).await;
    assert_eq!(api.get_field_values(&format!("/users?domain={DOMAIN}"), "name").await, ["x".repeat(256) + "…"]);

    let ann = format!("/users/ann@{DOMAIN}");
    let card = "<vCard xmlns='vcard-temp'><EMAIL><USERID>old@a.test</USERID></EMAIL><EMAIL><USERID>home@a.test</USERID></EMAIL>\
                <ORG><ORGNAME>Acme</ORGNAME><ORGUNIT>Sales</ORGUNIT></ORG></vCard>";
    api.request_ok(&format!("PUT {ann}/vcard"), json!({ "vcard": card })).await;
    api.request_ok(&format!("PUT {ann}/profile"), json!({ "email": "new@a.test" })).await;
    assert_eq!(api.get(&ann).await["email"], "new@a.test");
    let card = api.get(&format!("{ann}/vcard")).await.to_string();
    assert!(card.contains("home@a.test") && card.contains("Sales") && !card.contains("Acme"), "{card}");
}

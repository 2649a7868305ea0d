//! Tests the console's overview, cluster and session pages on a cluster.

use serde_json::Value;
use vesta_tests::deployment::{Cluster, DOMAIN, PASSWORD};
use vesta_tests::poll_until;

use super::{ApiClient, http_client, server_options};
use crate::fixtures::{new_user, wait_until};

struct Console {
    url: String,
    cookie: String,
}

impl Console {
    async fn log_in(url: &str) -> Self {
        let form = [("account", "ann@vesta.example"), ("password", PASSWORD)];
        let body = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
        let response = http_client().post(format!("{url}/login")).body(body).send().await.expect("a response");
        let cookie = response.headers()["set-cookie"].to_str().expect("text").split(';').next().expect("a cookie");
        Self { url: url.into(), cookie: cookie.into() }
    }

    async fn wait_for(&self, path: &str, texts: &[&str]) {
        wait_until(&format!("{texts:?} at {path}"), async || {
            let request = http_client().get(format!("{}{path}", self.url)).header("cookie", &self.cookie);
            let page = request.send().await.expect("a response").text().await.expect("a page");
            texts.iter().all(|text| page.contains(text))
        })
        .await;
    }
}

async fn users_on_all_pages(api: &ApiClient, query: &str) -> Vec<String> {
    let mut users = Vec::new();
    let mut cursor = String::new();
    loop {
        let page = api.get(&format!("/sessions?limit=1&{query}&cursor={cursor}")).await;
        users.extend(page["items"][0]["session"].as_str().map(|it| it.replace(&format!("@{DOMAIN}/pc"), "")));
        let Some(next) = page["next"].as_str() else {
            assert_eq!(page["total"], users.len(), "{query}");
            return users;
        };
        cursor = url::form_urlencoded::byte_serialize(next.as_bytes()).collect();
    }
}

async fn check_session_queries(api: &ApiClient, second_manager: &str) {
    for (query, expected) in [
        ("security=tls&presence=online", "ann bob joanna zoe"),
        ("descending=true", "zoe joanna bob ann"),
        ("sort=since", "zoe ann joanna bob"),
        ("sort=since&descending=true", "bob joanna ann zoe"),
        ("search=ann", "ann"),
        ("search=ANN&anywhere=true&sort=client", "ann joanna"),
        ("transport=bosh", ""),
        (&format!("manager={second_manager}"), "ann bob"),
    ] {
        assert_eq!(users_on_all_pages(api, query).await.join(" "), expected, "{query}");
    }
    assert!(api.request("GET /sessions?sort=age", Value::Null).await.0.is_client_error());
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn cluster_pages_show_sessions_nodes_drains_and_failures() {
    // The overview's checklist looks the domain up.
    let silent_dns = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let dns = silent_dns.local_addr().unwrap();
    let settings = format!("administration.admins = ['ann@vesta.example']\nadministration.dns_servers = ['{dns}']");
    let mut cluster = Cluster::start_with(&server_options(&settings)).await;
    let api = ApiClient::new(&cluster.routers[0].process, &cluster.endpoints, "operator").await;
    let mut clients = Vec::new();
    for (index, name) in ["zoe", "ann", "joanna", "bob"].into_iter().enumerate() {
        clients.push(new_user(&cluster.endpoints, name, index % 2).await);
    }
    let [first, second] = [0, 1].map(|index| cluster.managers[index].name.to_string());
    let router = cluster.routers[2].name.to_string();
    check_session_queries(&api, &second).await;

    let console = Console::log_in(&api.url).await;
    console.wait_for("/sessions", &["joanna", "TLS 1.3", &second]).await;
    console.wait_for("/cluster", &[&first, &second, &router, "Decommission"]).await;
    console.wait_for("/cluster?tab=shards", &[&router, "Leader"]).await;
    console.wait_for(&format!("/cluster-node?node={first}"), &["Clients (STARTTLS)", ">Info<"]).await;
    console.wait_for(&format!("/cluster-node?node={router}"), &["Other nodes", "the console is open"]).await;
    assert_eq!(api.request("GET /cluster/log", Value::Null).await.0, 403);
    let records = api.get(&format!("/dns/{DOMAIN}")).await;
    for (purpose, addresses) in [
        ("xmpp-client", &cluster.endpoints.starttls_addresses),
        ("xmpps-client", &cluster.endpoints.direct_tls_addresses),
    ] {
        let record = records["items"].as_array().unwrap().iter().find(|it| it["purpose"] == purpose).unwrap();
        assert!(addresses.iter().any(|it| record["port"] == it.port()), "{record}");
    }

    api.request_ok(&format!("DELETE /cluster/managers/{first}"), Value::Null).await;
    assert_eq!(api.request(&format!("DELETE /cluster/managers/{second}"), Value::Null).await.0, 409);
    console.wait_for("/cluster", &["Draining"]).await;

    cluster.managers[1].process.kill().await;
    cluster.routers[2].process.kill().await;
    console.wait_for("/", &["A router is unreachable", "A connection manager has stopped reporting"]).await;
    console.wait_for(&format!("/cluster-node?node={router}"), &["Unreachable"]).await;
    cluster.routers[1].process.kill().await;
    poll_until("no shard to have a leader", async || {
        let shards = api.get("/cluster/shards").await;
        shards["items"].as_array()?.iter().all(|it| it["leader"].is_null()).then_some(())
    })
    .await;
    console.wait_for("/", &["shards have no leader"]).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn cluster_page_shows_a_frozen_router() {
    let cluster = Cluster::start_with(&server_options("administration.admins = ['ann@vesta.example']")).await;
    let api = ApiClient::new(&cluster.routers[0].process, &cluster.endpoints, "operator").await;
    cluster.endpoints.add_user("ann@vesta.example").await;
    let console = Console::log_in(&api.url).await;
    cluster.routers[2].process.signal("STOP").await;

    let shards = api.get("/cluster/shards").await["total"].take();
    console.wait_for("/cluster", &["Unreachable", &format!("of {shards} in place")]).await;
}

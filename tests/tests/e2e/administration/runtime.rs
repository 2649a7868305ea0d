//! Tests that changes to domains, settings and bans take effect on every node at run time.

use serde_json::{Value, json};
use vesta_client::{Client, Trust};
use vesta_tests::deployment::{Cluster, DOMAIN, PASSWORD};
use vesta_tests::player::TestClient;
use vesta_tests::poll_until;

use super::{ApiClient, server_options, start_with_api};
use crate::fixtures::{new_user, wait_for_text, wait_until};

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn a_domain_and_a_setting_from_one_router_reach_all_nodes() {
    let mut cluster = Cluster::start_with(&server_options("modules.announcements.welcome = ''")).await;
    let api = ApiClient::new(&cluster.routers[1].process, &cluster.endpoints, "administrator").await;
    api.request_ok("POST /domains", json!({ "name": "new.example" })).await;
    api.request_ok(
        "PUT /settings/modules.announcements.motd",
        json!({ "domain": "new.example", "value": "Good morrow" }),
    )
    .await;
    assert_eq!(api.request("PUT /settings/modules.announcements.welcome", json!({ "value": "Hi" })).await.0, 409);
    for router in &cluster.routers {
        let api = ApiClient::new(&router.process, &cluster.endpoints, "viewer").await;
        wait_until("the domain at each router", async || {
            api.get_field_values("/domains", "name").await.contains(&"new.example".into())
        })
        .await;
    }
    cluster.add_manager().await;
    for manager in 0..cluster.managers.len() {
        let account = format!("user{manager}@new.example");
        api.request_ok("POST /users", json!({ "account": account, "password": PASSWORD })).await;
        let file = cluster.managers[manager].data_directory().join("certificates/new.example.crt.pem");
        let certificate = poll_until("a self-signed certificate", async || std::fs::read(&file).ok()).await;
        let config =
            cluster.endpoints.client_config(&account, manager).with_trust(Trust::only_pem(&certificate).unwrap());
        poll_until("a login", async || Client::connect(config.clone()).await.ok().map(drop)).await;
        wait_for_text(&mut TestClient::new_online("user", config).await, "Good morrow").await;
    }
    assert_eq!(api.request("DELETE /domains/new.example", Value::Null).await.0, 409);

    api.request_ok(&format!("DELETE /cluster/managers/{}", cluster.managers[0].name), Value::Null).await;
    assert!(cluster.managers[0].process.wait_for_exit().await.success());
    assert_eq!(api.get_field_values("/cluster/routers", "status").await, ["ready"; 3]);
}

#[tokio::test]
async fn bans_work_without_redis_and_settings_survive_a_restart_command() {
    let (server, api) = start_with_api("").await;
    let mut romeo = new_user(&server.endpoints, "romeo", 0).await;
    let connects =
        async || Client::connect(server.endpoints.client_config(&format!("romeo@{DOMAIN}"), 0)).await.is_ok();
    server.endpoints.run_ctl_with_retry(&["ban", "add", "127.0.0.1"], "").await;
    wait_until("the ban", async || !connects().await).await;
    assert_eq!(api.get_field_values("/bans", "source").await, ["administrator"]);
    api.request_ok("DELETE /bans/127.0.0.1", Value::Null).await;
    wait_until("its end", async || connects().await).await;

    api.request_ok("POST /domains", json!({ "name": "new.example" })).await;
    api.request_ok("POST /cluster/restart", Value::Null).await;
    romeo.receive_until_closed().await;
    wait_until("the restart", async || {
        server.process.read_log().matches("clients can connect").count() >= 2 && connects().await
    })
    .await;
    assert!(server.endpoints.run_ctl_with_retry(&["domain", "list"], "").await.contains("new.example\tdatabase"));
}

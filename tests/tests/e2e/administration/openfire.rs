//! The parts of Openfire's REST API that differ in a cluster, and the limits of stored properties and room services.

use serde_json::{Value, json};
use vesta_tests::deployment::{Cluster, DOMAIN};
use vesta_tests::player::TestClient;

use super::{ApiClient, server_options, start_with_api};

/// Sends a POST if there is a body, and otherwise a GET. The request must succeed.
async fn send(api: &ApiClient, path: &str, body: Option<Value>) -> Value {
    let url = format!("{}/plugins/restapi/v1/{path}", api.url);
    let request = body.map_or_else(|| api.http.get(&url), |body| api.http.post(&url).body(body.to_string()));
    let response =
        request.bearer_auth(&api.token).header("accept", "application/json").send().await.expect("a response");
    let status = response.status();
    let text = response.text().await.expect("a body");
    assert!(status.is_success(), "{path}: {text}");
    serde_json::from_str(&text).unwrap_or_default()
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn routers_agree_on_nodes_sessions_and_a_new_room_service() {
    let cluster = Cluster::start_with(&server_options("")).await;
    cluster.endpoints.add_user(&format!("ann@{DOMAIN}")).await;
    let _ann = TestClient::new_online("ann", cluster.endpoints.client_config(&format!("ann@{DOMAIN}/pc"), 0)).await;
    for (number, router) in cluster.routers.iter().enumerate() {
        let api = ApiClient::new(&router.process, &cluster.endpoints, "administrator").await;
        send(&api, "chatrooms?servicename=wards", Some(json!({ "roomName": format!("room{number}") }))).await;
        let nodes = send(&api, "clustering/nodes", None).await["clusterNodes"].as_array().unwrap().clone();
        assert_eq!(nodes.len(), cluster.routers.len());
        assert_eq!(nodes.iter().filter(|node| node["seniorMember"] == true).count(), 1);
        let path = format!("clustering/nodes/{}", nodes[number]["nodeID"].as_str().unwrap());
        assert!(send(&api, &path, None).await["joinedTime"].is_u64());
        assert!(send(&api, "clustering/status", None).await["status"].as_str().unwrap().ends_with("ior member"));
        assert!(send(&api, "sessions", None).await["sessions"][0]["hostAddress"].as_str().unwrap().starts_with("127."));
        send(&api, "system/readiness/connections", None).await;
    }
}

#[tokio::test]
async fn oversized_property_is_refused() {
    let (_server, api) = start_with_api("").await;
    for (key_size, value_size, status) in [(255, 4096, 200), (256, 1, 400), (1, 4097, 400)] {
        let route = format!("PUT /domains/{DOMAIN}/properties/{}", "k".repeat(key_size));
        assert_eq!(api.request(&route, json!({ "value": "v".repeat(value_size) })).await.0, status);
    }
}

#[tokio::test]
async fn room_service_past_the_limit_is_refused() {
    let (_server, api) = start_with_api("").await;
    for (count, status) in [(100, 200), (101, 400)] {
        let names = Vec::from_iter((0..count).map(|number| format!("service{number}")));
        let input = json!({ "domain": DOMAIN, "value": names.join(",") });
        assert_eq!(api.request("PUT /settings/modules.muc.additional_services", input).await.0, status);
    }
}

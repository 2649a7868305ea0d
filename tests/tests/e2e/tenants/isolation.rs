//! Tests the switch that isolates a domain. The contact table covers each way to reach a user.

use serde_json::{Value, json};
use vesta_tests::deployment::SingleServer;

use super::site::{self, ANN, OUTSIDE_ROOM, OUTSIDER, ROOM, Site, TENANT, is_error, send_chat, wait_for_id};
use crate::administration::ApiClient;

const KEY: &str = "modules.isolation.enabled";

#[tokio::test]
async fn one_switch_isolates_a_domain_and_its_administrator_cannot_undo_that() {
    let files = tempfile::tempdir().unwrap();
    let mut server = SingleServer::start_with(&site::options(files.path())).await;
    let mut site = Site::build(server.endpoints.clone(), &mut server.process).await;
    let tenant = ApiClient::new(&server.process, &site.endpoints, &format!("administrator --domain {TENANT}")).await;

    site.ctl(&format!("domain isolate {TENANT}")).await;
    for (route, body) in [
        (format!("DELETE /domains/{TENANT}/isolation"), Value::Null),
        (format!("PUT /settings/{KEY}"), json!({ "value": "false" })),
        (format!("DELETE /settings/{KEY}"), Value::Null),
        ("PATCH /settings".to_owned(), json!({ "set": [format!("{KEY}=false")] })),
        ("PATCH /settings".to_owned(), json!({ "reset": [KEY] })),
    ] {
        assert_eq!(tenant.request(&route, body).await.0, 403, "{route}");
    }
    assert_eq!(tenant.get("/domain-status").await["items"][0]["isolated"], true);
    send_chat(&mut site.ann, "chat", OUTSIDER, "outwards").await;
    assert!(is_error(&wait_for_id(&mut site.ann, "outwards").await));
    send_chat(&mut site.outsider, "chat", ANN, "inwards").await;
    assert!(is_error(&wait_for_id(&mut site.outsider, "inwards").await));
    assert!(is_error(&site::join(&mut site.ann, OUTSIDE_ROOM, "ann").await));
    assert!(!site::read_node(&mut site.outsider).await.contains("node-secret"));
    // The domain's own services work.
    send_chat(&mut site.ann, "groupchat", ROOM, "within").await;
    assert!(!is_error(&wait_for_id(&mut site.ann, "within").await));
    assert!(site::read_node(&mut site.ann).await.contains("node-secret"));

    site.ctl(&format!("domain unisolate {TENANT}")).await;
    send_chat(&mut site.ann, "chat", OUTSIDER, "again").await;
    assert!(!is_error(&wait_for_id(&mut site.outsider, "again").await));
}

//! Tests the description of all configuration keys, and changes of several settings at once.

use serde_json::{Value, json};
use vesta_tests::deployment::{Cluster, DOMAIN};

use super::{ApiClient, OTHER_DOMAIN, server_options, start_with_api};

async fn detail(api: &ApiClient, query: &str, key: &str) -> Value {
    let page = api.get(&format!("/configuration{query}")).await;
    page["items"].as_array().expect("a list").iter().find(|it| it["key"] == key).cloned().unwrap_or_default()
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn several_settings_are_stored_together_or_not_at_all() {
    let cluster = Cluster::start_with(&server_options("modules.announcements.welcome = ''")).await;
    let api = ApiClient::new(&cluster.routers[0].process, &cluster.endpoints, "administrator").await;
    let keep = "modules.upload.keep_seconds";
    let groups = "authentication.ldap.shared_groups";
    for (key, value, status) in [
        ("modules.upload.url", "nowhere", 400),
        ("modules.archive.retention_days", "-1", 400),
        ("authentication.providers", "ldap", 400),
        ("modules.muc.additional_services", "pubsub", 409),
        ("modules.announcements.welcome", "Hi", 409),
        (keep, "3 d", 400),
    ] {
        let input = json!({ "set": [format!("{keep}=2 d"), format!("{key}={value}")] });
        let (got, problem) = api.request("PATCH /settings", input).await;
        assert!(got == status && problem["detail"].as_str().unwrap().starts_with(key), "{key}: {problem}");
    }
    assert_eq!(detail(&api, "", keep).await["source"], "default");

    api.request_ok("PATCH /settings", json!({ "set": [format!("{keep}=2 d"), format!("{groups}=cn=a,dc=b")] })).await;
    assert_eq!(api.get_field_values(&format!("/settings?search={keep}"), "value").await, ["172800"]);
    assert_eq!(detail(&api, "", groups).await["value"], "cn=a,dc=b");
    api.request_ok("PATCH /settings", json!({ "reset": [keep, groups] })).await;
    assert_eq!(detail(&api, "", keep).await["value"], "30 d");
}

#[tokio::test]
async fn configuration_reveals_no_secret_and_no_other_domain() {
    let (server, api) = start_with_api("modules.external_services.secret = 'hush'").await;
    let tenant = ApiClient::new(&server.process, &server.endpoints, &format!("administrator --domain {DOMAIN}")).await;
    let secrets = ["authentication.ldap.bind_password=hush", "modules.upload.url=https://ann:hush@localhost"];
    api.request_ok("PATCH /settings", json!({ "set": secrets })).await;
    let urls = "PUT /settings/authentication.ldap.urls";
    api.request_ok(urls, json!({ "value": "ldaps://ann:hush@localhost" })).await;
    let refused = json!({ "value": "htps://ann:hush@localhost" });
    assert_eq!(api.request("PUT /settings/modules.upload.url", refused).await.0, 400);
    assert!(!tenant.get(&format!("/domains/{DOMAIN}/ldap")).await.to_string().contains("hush"));
    for path in ["/configuration", "/audit", "/settings?search=url"] {
        assert!(!api.get(path).await.to_string().contains("hush"), "{path}");
    }

    let key = "modules.muc.administrators";
    let stranger = json!({ "set": [format!("{key}=ben@{OTHER_DOMAIN}")] });
    for input in [stranger.clone(), json!({ "set": ["authentication.sasl2=false"] })] {
        assert_eq!(tenant.request("PATCH /settings", input).await.0, 403);
    }
    assert_eq!(tenant.request("PATCH /settings", json!({ "set": ["limits.roster_items=1"] })).await.0, 404);
    api.request_ok("PATCH /settings", stranger).await;
    tenant.request_ok("PATCH /settings", json!({ "set": [format!("{key}=")] })).await;
    assert_eq!(detail(&api, "", key).await["overriding_domains"], json!([DOMAIN]));
    assert_eq!(detail(&api, &format!("?domain={DOMAIN}"), key).await["inherited"], format!("ben@{OTHER_DOMAIN}"));
    assert_eq!(detail(&tenant, "", "storage.url").await, Value::Null);
    assert!(!tenant.get("/configuration").await.to_string().contains(OTHER_DOMAIN));
}

#[tokio::test]
async fn value_that_would_not_work_as_written_is_refused() {
    let (mut server, api) = start_with_api("modules.archive.page_default = 0").await;
    for (key, bad, good) in [
        ("authentication.scram_iterations", "9999", "10000"),
        ("authentication.scram_iterations", "4000000000", "20000"),
        ("authentication.password_length_min", "5000", "12"),
        ("modules.invitations.valid_days", "0", "1"),
        ("modules.upload.slot_seconds", "0", "1"),
        ("modules.archive.page_max", "501", "500"),
        ("modules.muc.limits.occupant_list_max", "8001", "8000"),
        ("modules.search.results_max", "0", "1"),
        ("modules.push.registrations_max", "0", "1"),
        ("modules.upload.keep_seconds", "9223372036854775807", "0"),
        ("modules.upload.url", "https://(hidden)@localhost", "https://localhost"),
    ] {
        let change = |value| json!({ "set": [format!("{key}={value}")] });
        assert_eq!(api.request("PATCH /settings", change(bad)).await.0, 400, "{key}");
        api.request_ok("PATCH /settings", change(good)).await;
    }
    let hidden = json!({ "value": "https://(hidden)@localhost" });
    assert_eq!(api.request("PUT /settings/modules.upload.url", hidden).await.0, 400);
    // Release 0.1.1 accepts such values on this route.
    api.request_ok("PUT /settings/modules.archive.page_max", json!({ "value": "501" })).await;
    server.process.wait_for_log("key=modules.archive.page_max").await;
    server.process.wait_for_log("modules.archive.page_default").await;
}

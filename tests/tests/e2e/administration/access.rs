//! Tests that each REST API route enforces the caller's role and domain (threats T44, T49).

use serde_json::{Value, json};
use vesta_tests::deployment::{DOMAIN, SingleServer};

use super::{ApiClient, OTHER_DOMAIN, console_url, http_client, server_options};

const ROLES: [&str; 4] = ["viewer", "user-manager", "operator", "administrator"];

/// Builds an example request for an OpenAPI operation. All of its addresses are in `DOMAIN`.
fn example_request(document: &Value, path: &str, method: &str, operation: &Value) -> (String, Value) {
    let value = |name: &str| match name {
        "domain" | "name" | "invited" => DOMAIN.to_owned(),
        "room" => format!("garden@rooms.{DOMAIN}"),
        _ => format!("romeo@{DOMAIN}"),
    };
    let is_scope = |name: &&str| ["domain", "account", "room", "session", "to", "invited"].contains(name);
    let mut path = path.to_owned();
    let mut query = String::new();
    for parameter in operation["parameters"].as_array().expect("parameters") {
        let name = parameter["name"].as_str().expect("a name");
        path = path.replace(&format!("{{{name}}}"), &value(name));
        if parameter["in"] == "query" && is_scope(&name) {
            query += &format!("{name}={}&", value(name));
        }
    }
    let reference = operation["requestBody"]["content"]["application/json"]["schema"]["$ref"].as_str();
    let fields = reference.and_then(|it| document.pointer(&it[1..]).expect("a schema")["properties"].as_object());
    let body =
        fields.into_iter().flatten().map(|(name, _)| name.as_str()).filter(is_scope).map(|name| (name, value(name)));
    (format!("{} {path}?{query}", method.to_uppercase()), body.collect())
}

#[tokio::test]
async fn every_route_rejects_missing_expired_lower_role_and_other_domain_tokens() {
    let server = SingleServer::start_with(&server_options("")).await;
    server.endpoints.add_user(&format!("romeo@{DOMAIN}")).await;
    let api = async |grant: &str| ApiClient::new(&server.process, &server.endpoints, grant).await;
    let expired = api("administrator --lifetime 0s").await;
    let other_domain = api(&format!("administrator --domain {OTHER_DOMAIN}")).await;
    let anonymous = ApiClient { url: console_url(&server.process), token: String::new(), http: http_client() };
    let mut by_role = Vec::new();
    for role in ROLES {
        by_role.push(api(role).await);
    }
    let audit = by_role[3].get("/audit").await;
    let document = anonymous.get("/openapi.json").await;
    let mut routes = 0;
    for (path, operations) in document["paths"].as_object().unwrap() {
        for (method, operation) in operations.as_object().unwrap() {
            let (route, body) = example_request(&document, path, method, operation);
            let lower_roles = &by_role[..ROLES.iter().position(|role| operation["x-role"] == *role).unwrap()];
            for (api, status) in [(&anonymous, 401), (&expired, 401), (&other_domain, 403)]
                .into_iter()
                .chain(lower_roles.iter().map(|api| (api, 403)))
            {
                let (got, problem) = api.request(&route, body.clone()).await;
                assert_eq!((got.as_u16(), &problem["status"]), (status, &json!(status)), "{route}: {problem}");
            }
            routes += 1;
        }
    }
    assert!(routes > 80, "{routes}");
    assert_eq!(by_role[3].get("/audit").await, audit, "a refused request added an audit entry");
}

#[tokio::test]
async fn a_role_cannot_be_used_to_gain_a_higher_one() {
    let server = SingleServer::start_with(&server_options("")).await;
    for account in [format!("ann@{DOMAIN}"), format!("bob@{OTHER_DOMAIN}")] {
        server.endpoints.add_user(&account).await;
        server.endpoints.run_ctl_with_retry(&["role", "grant", &account, "administrator"], "").await;
    }
    let manager = ApiClient::new(&server.process, &server.endpoints, "user-manager").await;
    let password = json!({ "password": "mine now" });
    assert_eq!(manager.request(&format!("PUT /users/ann@{DOMAIN}/password"), password.clone()).await.0, 403);
    let local =
        ApiClient::new(&server.process, &server.endpoints, &format!("administrator --domain {OTHER_DOMAIN}")).await;
    assert_eq!(local.request(&format!("PUT /users/bob@{OTHER_DOMAIN}/password"), password).await.0, 403);
    local.request_ok("POST /tokens", json!({ "name": "wider", "role": "administrator" })).await;
    assert_eq!(local.get_field_values("/tokens", "domain").await, [OTHER_DOMAIN, OTHER_DOMAIN]);
    assert_eq!(local.get_field_values("/users", "account").await, [format!("bob@{OTHER_DOMAIN}")]);
}

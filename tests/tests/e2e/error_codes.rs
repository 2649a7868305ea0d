//! Tests the codes, fields and arguments of the REST API's answers, and that `vesta ctl` prints none of them.

use serde_json::{Value, json};
use vesta_tests::deployment::{DOMAIN, SingleServer};
use vesta_tests::run_async_test;

use crate::administration::{ApiClient, server_options};

#[test]
fn every_error_has_a_code_a_field_and_arguments() {
    run_async_test(async {
        let server = SingleServer::start_with(&server_options("")).await;
        let client = async |grant| ApiClient::new(&server.process, &server.endpoints, grant).await;
        let api = client("administrator").await;
        let romeo = format!("romeo@{DOMAIN}");
        let show = format!("GET /users/{romeo}");
        let token = |role, lifetime| json!({ "name": "a", "role": role, "lifetime": lifetime });
        for (route, body, status, code, field) in [
            ("GET /nothing", Value::Null, 404, "route-not-found", None),
            ("DELETE /audit", Value::Null, 405, "method-not-allowed", None),
            ("POST /users", json!([]), 400, "json-invalid", None),
            ("POST /users", json!({ "password": "a" }), 400, "field-required", Some("account")),
            ("GET /audit?colour=red", Value::Null, 400, "field-unknown", Some("colour")),
            ("GET /audit?limit=many", Value::Null, 400, "field-not-integer", Some("limit")),
            ("GET /audit?limit=-1", Value::Null, 400, "number-out-of-range", Some("limit")),
            ("GET /users/a@b@c", Value::Null, 400, "account-invalid", Some("account")),
            ("DELETE /tokens/none", Value::Null, 404, "token-not-found", Some("id")),
            ("POST /tokens", token("king", "1h"), 400, "choice-unknown", Some("role")),
            ("POST /tokens", token("viewer", "long"), 400, "duration-invalid", Some("lifetime")),
            (&show, Value::Null, 404, "account-not-found", Some("account")),
        ] {
            let (_, problem) = api.request(route, body).await;
            let found = json!([problem["status"], problem["code"], problem["field"]]);
            assert_eq!(found, json!([status, code, field]), "{route}: {problem}");
            assert!(problem["arguments"].is_object(), "{route}: {problem}");
        }
        assert_eq!(api.request(&show, Value::Null).await.1["arguments"], json!({ "account": romeo }));
        assert_eq!(client("viewer").await.request("GET /audit", Value::Null).await.1["code"], "role-too-low");
        assert!(client("viewer --lifetime 0s").await.request(&show, Value::Null).await.1["code"].is_string());
        let entry = &api.get("/audit?outcome=failed").await["items"][0];
        assert!(entry["outcome"].as_str().unwrap().starts_with(r#"failed: \"long\" is not a duration"#), "{entry}");

        let printed = server.endpoints.run_ctl(&["--json", "user", "show", &romeo], "").await.stdout;
        let error = json!({ "kind": "not-found", "detail": format!("there is no account {romeo}") });
        assert_eq!(serde_json::from_str::<Value>(&printed).unwrap(), json!({ "error": error }));
    });
}

#[test]
fn a_message_has_a_code_that_can_be_written_back() {
    run_async_test(async {
        let server = SingleServer::start_with(&server_options("")).await;
        let romeo = format!("romeo@{DOMAIN}");
        server.endpoints.add_user(&romeo).await;
        let api = ApiClient::new(&server.process, &server.endpoints, "administrator").await;
        let update = format!("PATCH /users/{romeo}");
        let saved = api.request_ok(&update, json!({ "name": "Romeo" })).await;
        assert_ne!(saved["code"].as_str().unwrap(), "done");
        let again = api.request_ok(&update, json!({ "name": "R", "code": saved["code"] })).await;
        assert_eq!(again["message"], format!("Saved {romeo}."));
    });
}

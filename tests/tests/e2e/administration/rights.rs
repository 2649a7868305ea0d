//! Tests indirect privilege escalation: through derived credentials (threat T20), settings that name accounts (threat
//! T49), and service domains (threat T63).

use reqwest::StatusCode;
use serde_json::{Value, json};
use vesta_tests::deployment::{Cluster, DOMAIN, Options, PASSWORD, SingleServer};
use vesta_tests::process::run_vesta;

use super::{ApiClient, OTHER_DOMAIN, console_url, http_client, server_options};
use crate::fixtures::run_ctl;

const ANN_JID: &str = "ann@vesta.example";

/// Logs in to the console, and returns the cookie and an API token that was created there.
async fn log_in(url: &str) -> (String, ApiClient) {
    let post = |path: &str, fields: &[(&str, &str)]| {
        http_client()
            .post(format!("{url}{path}"))
            .body(url::form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish())
    };
    let response = post("/login", &[("account", ANN_JID), ("password", PASSWORD)]).send().await.expect("a response");
    let cookie =
        response.headers()["set-cookie"].to_str().expect("text").split(';').next().expect("a cookie").to_owned();
    let page = async |request: reqwest::RequestBuilder| {
        request.header("cookie", &cookie).send().await.expect("a response").text().await.expect("text")
    };
    let form = page(http_client().get(format!("{url}/run/token.create"))).await;
    let csrf = &form.split_once("name=\"_csrf\" value=\"").expect("a form").1[..64];
    let created =
        page(post("/run/token.create", &[("_csrf", csrf), ("name", "mine"), ("role", "administrator")])).await;
    let token = created[created.find("vesta_").expect("a token")..][..70].to_owned();
    (cookie, ApiClient { url: url.into(), token, http: http_client() })
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn revoked_console_sessions_and_tokens_stay_invalid_after_access_is_restored() {
    let cluster = Cluster::start_with(&server_options("")).await;
    let access = &cluster.endpoints;
    let url = console_url(&cluster.routers[1].process);
    access.add_user(ANN_JID).await;
    run_ctl(access, &format!("role grant {ANN_JID} administrator")).await;
    for (commands, expected) in [
        (&["user unlock ANN", "role grant ANN administrator"][..], 200),
        (&["user lock ANN", "user unlock ANN"], 401),
        (&["role revoke ANN", "role grant ANN administrator"], 401),
        (&["user passwd ANN"], 401),
        (&["user rename ANN anna", "user rename anna@vesta.example ann"], 401),
    ] {
        let (cookie, api) = log_in(&url).await;
        for command in commands {
            access
                .run_ctl_with_retry(
                    &Vec::from_iter(command.replace("ANN", ANN_JID).split(' ')),
                    &format!("{PASSWORD}\n"),
                )
                .await;
        }
        let page = http_client().get(format!("{url}/users")).header("cookie", cookie).send().await.unwrap();
        assert_eq!(page.status(), expected, "{commands:?}");
        assert_eq!(api.request("GET /users", Value::Null).await.0, expected, "{commands:?}");
    }
}

#[tokio::test]
async fn child_token_expires_and_is_revoked_with_its_parent() {
    let server = SingleServer::start_with(&server_options("")).await;
    let parent = ApiClient::new(&server.process, &server.endpoints, "administrator --lifetime 1h").await;
    let first = parent.get("/tokens").await["items"][0].take();
    let request = json!({ "name": "child", "role": "administrator", "lifetime": "3000d" });
    let mut chain = vec![parent];
    while let (StatusCode::OK, issued) = chain[chain.len() - 1].request("POST /tokens", request.clone()).await {
        chain.push(ApiClient {
            url: chain[0].url.clone(),
            token: issued["token"].as_str().unwrap().into(),
            http: http_client(),
        });
    }
    assert_eq!(chain[0].get_field_values("/tokens", "expires").await, [first["expires"].as_str().unwrap(); 8]);
    run_ctl(&server.endpoints, &format!("token revoke {}", first["id"].as_str().unwrap())).await;
    for api in &chain {
        assert_eq!(api.request("GET /users", Value::Null).await.0, 401);
    }
    assert!(!run_ctl(&server.endpoints, "token list").await.contains("child"));
}

#[tokio::test]
async fn account_privileged_by_a_setting_cannot_be_changed_by_a_lower_role() {
    let server = SingleServer::start_with(&server_options("")).await;
    let access = &server.endpoints;
    let password = json!({ "password": "taken over" });
    let manager = ApiClient::new(&server.process, access, "user-manager").await;
    let tenant = ApiClient::new(&server.process, access, &format!("administrator --domain {DOMAIN}")).await;
    let passwd =
        async |api: &ApiClient| api.request(&format!("PUT /users/{ANN_JID}/password"), password.clone()).await.0;
    access.add_user(ANN_JID).await;
    for key in ["modules.muc.administrators", "modules.pubsub.administrators"] {
        run_ctl(access, &format!("setting set {key} {ANN_JID},vacant@{DOMAIN} --domain {DOMAIN}")).await;
        assert_eq!(passwd(&manager).await, 403, "{key}");
        let vacant = json!({ "account": format!("vacant@{DOMAIN}"), "password": "mine" });
        assert_eq!(manager.request("POST /users", vacant).await.0, 403, "{key}");
        let invited = json!({ "invited": format!("vacant@{DOMAIN}") });
        assert_eq!(manager.request("POST /invitations", invited).await.0, 403, "{key}");
        let switch = key.replace("administrators", "enabled");
        run_ctl(access, &format!("setting set {switch} false --domain {DOMAIN}")).await;
        assert_eq!(passwd(&manager).await, 403, "{switch}");
        assert_eq!(passwd(&tenant).await, 200, "{key}");
        run_ctl(access, &format!("setting reset {key} --domain {DOMAIN}")).await;
    }
    assert_eq!(passwd(&manager).await, 200);

    let route = "PUT /settings/modules.muc.administrators";
    let stranger = json!({ "value": format!("ben@{OTHER_DOMAIN}") });
    assert_eq!(tenant.request(route, stranger).await.0, 403);
    run_ctl(access, &format!("setting set modules.muc.administrators {ANN_JID} --domain {OTHER_DOMAIN}")).await;
    assert_eq!(passwd(&tenant).await, 403);
}

#[tokio::test]
async fn two_hosts_cannot_claim_the_same_service_domain() {
    let eu = format!("eu.{DOMAIN}");
    let server = SingleServer::start_with(&Options { hosts: vec![eu.clone()], ..server_options("") }).await;
    let tenant = ApiClient::new(&server.process, &server.endpoints, &format!("administrator --domain {DOMAIN}")).await;
    let claim = async |name: &str| {
        tenant.request("PUT /settings/modules.muc.additional_services", json!({ "value": name })).await
    };
    run_ctl(&server.endpoints, &format!("setting set modules.muc.enabled false --domain {eu}")).await;
    for name in ["rooms.eu", "ROOMS.EU", "pubsub.eu", "eu", "pubsub"] {
        let (status, problem) = claim(name).await;
        assert!(status == 409 && problem["detail"].to_string().contains("cannot be a service of"), "{name}: {problem}");
    }
    assert_eq!(claim("rooms.eu.").await.0, 400);
    assert_eq!(claim("rooms.us").await.0, 200);
    let refused = server.endpoints.run_ctl(&["domain", "add", &format!("us.{DOMAIN}")], "").await;
    assert!(refused.stderr.contains("cannot be a service of"), "{refused:?}");

    let file = server.directory().join("checked.toml");
    for (other, services, is_good) in [("eu", "['rooms.eu']", false), ("eu", "['eu']", false), ("upload", "[]", true)] {
        let hosts = format!(
            "[[hosts]]\ndomain = 'a.test'\nmodules.muc.additional_services = {services}\n[[hosts]]\ndomain = '{other}.a.test'"
        );
        std::fs::write(&file, hosts).unwrap();
        let checked = run_vesta(&["config", "check", file.to_str().unwrap()], "").await;
        assert_eq!(checked.code == Some(0), is_good, "{services}: {checked:?}");
    }
}

#[tokio::test]
async fn service_domain_with_stored_data_cannot_move_to_another_host() {
    let server = SingleServer::start_with(&server_options("")).await;
    let access = &server.endpoints;
    let eu = format!("eu.{DOMAIN}");
    let tenant = ApiClient::new(&server.process, access, &format!("administrator --domain {DOMAIN}")).await;
    let claim = async |name: &str| {
        tenant.request("PUT /settings/modules.muc.additional_services", json!({ "value": name })).await.0
    };
    let refusal = async |command: String| access.run_ctl(&Vec::from_iter(command.split(' ')), "").await.stderr;
    access.add_user(ANN_JID).await;
    run_ctl(access, &format!("domain add {eu}")).await;
    run_ctl(access, &format!("room create den@rooms.{eu} --owner {ANN_JID}")).await;
    run_ctl(access, &format!("pubsub create pubsub.{eu} news")).await;
    run_ctl(access, &format!("setting set modules.muc.enabled false --domain {eu}")).await;
    assert!(refusal(format!("domain remove {eu}")).await.contains("den@rooms."));
    assert!(refusal(format!("domain add rooms.{eu}")).await.contains("holds data of"));
    run_ctl(access, &format!("setting reset modules.muc.enabled --domain {eu}")).await;
    run_ctl(access, &format!("room close den@rooms.{eu}")).await;

    // The parent domain's disabled MUC module claims the pubsub domain of the host `eu`, and gets it once `eu` is
    // removed. The nodes are gone by then.
    run_ctl(access, &format!("setting set modules.muc.enabled false --domain {DOMAIN}")).await;
    assert_eq!(claim("pubsub.eu").await, 200);
    run_ctl(access, &format!("domain remove {eu}")).await;
    run_ctl(access, &format!("setting reset modules.muc.enabled --domain {DOMAIN}")).await;

    // A service that is dropped from the list keeps its rooms, and only an administrator of all domains restores it.
    assert_eq!(claim("pubsub.eu,rooms.eu").await, 200);
    run_ctl(access, &format!("room create den@rooms.{eu} --owner {ANN_JID}")).await;
    assert_eq!(claim("chat").await, 200);
    assert_eq!(claim("rooms.eu").await, 409);
    assert_eq!(claim("pubsub.eu").await, 200);
}

#[tokio::test]
async fn invitation_is_revoked_when_its_issuer_loses_access() {
    let server = SingleServer::start_with(&server_options("")).await;
    let access = &server.endpoints;
    let url = console_url(&server.process);
    run_ctl(access, "setting set modules.invitations.accounts administrators").await;
    access.add_user(ANN_JID).await;
    for commands in [&["user lock ANN", "user unlock ANN"][..], &["role revoke ANN"], &["user remove ANN"]] {
        run_ctl(access, &format!("role grant {ANN_JID} administrator")).await;
        let api = log_in(&url).await.1;
        assert_eq!(api.request("POST /invitations", json!({ "invited": OTHER_DOMAIN })).await.0, 200);
        assert!(run_ctl(access, &format!("invite list {OTHER_DOMAIN}")).await.contains(ANN_JID));
        for command in commands {
            run_ctl(access, &command.replace("ANN", ANN_JID)).await;
        }
        assert_eq!(run_ctl(access, &format!("invite list {OTHER_DOMAIN}")).await, "", "{commands:?}");
    }
}

#[tokio::test]
async fn rejected_provider_change_has_no_effect() {
    let server = SingleServer::start_with(&server_options("")).await;
    let access = &server.endpoints;
    access.add_user(ANN_JID).await;
    run_ctl(access, &format!("role grant {ANN_JID} administrator")).await;
    let api = log_in(&console_url(&server.process)).await.1;
    let route = format!("PUT /users/{ANN_JID}/provider");
    let (status, problem) = api.request(&route, json!({ "provider": "internal", "password": PASSWORD })).await;
    assert!(status == 400 && problem.to_string().contains("your own account"), "{problem}");
    assert!(
        access.run_ctl(&["user", "set-provider", ANN_JID, "ldap"], "").await.stderr.contains("not among the providers")
    );
    assert_eq!(api.request("GET /roles", Value::Null).await.0, 200);
}

//! Tests indirect privilege escalation: through derived credentials (threat T20), settings that name accounts (threat T49), and service
//! domains (threat T63).

use reqwest::StatusCode;
use serde_json::{Value, json};
use vesta_tests::deployment::{Cluster, DOMAIN, Options, PASSWORD, Single};
use vesta_tests::process::vesta;
use vesta_tests::run;

use super::{Api, OTHER_DOMAIN, console_url, http_client, options};
use crate::plugins::ctl;

const ANN: &str = "ann@vesta.example";

/// Logs in to the console, and returns the cookie and an API token that was created there.
async fn log_in(url: &str) -> (String, Api) {
    let post = |path: &str, fields: &[(&str, &str)]| {
        http_client()
            .post(format!("{url}{path}"))
            .body(url::form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish())
    };
    let response = post("/login", &[("account", ANN), ("password", PASSWORD)]).send().await.expect("a response");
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
    (cookie, Api { url: url.into(), token, http: http_client() })
}

#[test]
fn revoked_console_sessions_and_tokens_stay_invalid_after_access_is_restored() {
    run(async {
        let cluster = Cluster::start_with(&options("")).await;
        let (access, url) = (&cluster.access, console_url(&cluster.routers[1].process));
        access.add_user(ANN).await;
        ctl(access, &format!("role grant {ANN} administrator")).await;
        for (commands, expected) in [
            (&["user unlock ANN", "role grant ANN administrator"][..], 200),
            (&["user lock ANN", "user unlock ANN"], 401),
            (&["role revoke ANN", "role grant ANN administrator"], 401),
            (&["user passwd ANN"], 401),
        ] {
            let (cookie, api) = log_in(&url).await;
            for command in commands {
                access
                    .ctl_with_retry(&Vec::from_iter(command.replace("ANN", ANN).split(' ')), &format!("{PASSWORD}\n"))
                    .await;
            }
            let page = http_client().get(format!("{url}/users")).header("cookie", cookie).send().await.unwrap();
            assert_eq!(page.status(), expected, "{commands:?}");
            assert_eq!(api.request("GET /users", Value::Null).await.0, expected, "{commands:?}");
        }
    });
}

#[test]
fn child_token_expires_and_is_revoked_with_its_parent() {
    run(async {
        let server = Single::start_with(&options("")).await;
        let parent = Api::new(&server.process, &server.access, "administrator --lifetime 1h").await;
        let first = parent.get("/tokens").await["items"][0].take();
        let (request, mut chain) =
            (json!({ "name": "child", "role": "administrator", "lifetime": "3000d" }), vec![parent]);
        while let (StatusCode::OK, issued) = chain[chain.len() - 1].request("POST /tokens", request.clone()).await {
            chain.push(Api {
                url: chain[0].url.clone(),
                token: issued["token"].as_str().unwrap().into(),
                http: http_client(),
            });
        }
        assert_eq!(chain[0].get_field_values("/tokens", "expires").await, [first["expires"].as_str().unwrap(); 8]);
        ctl(&server.access, &format!("token revoke {}", first["id"].as_str().unwrap())).await;
        for api in &chain {
            assert_eq!(api.request("GET /users", Value::Null).await.0, 401);
        }
        assert!(!ctl(&server.access, "token list").await.contains("child"));
    });
}

#[test]
fn account_privileged_by_a_setting_cannot_be_changed_by_a_lower_role() {
    run(async {
        let server = Single::start_with(&options("")).await;
        let (access, password) = (&server.access, json!({ "password": "taken over" }));
        let manager = Api::new(&server.process, access, "user-manager").await;
        let tenant = Api::new(&server.process, access, &format!("administrator --domain {DOMAIN}")).await;
        let passwd = async |api: &Api| api.request(&format!("PUT /users/{ANN}/password"), password.clone()).await.0;
        access.add_user(ANN).await;
        for key in ["modules.muc.administrators", "modules.pubsub.administrators"] {
            ctl(access, &format!("setting set {key} {ANN},vacant@{DOMAIN} --domain {DOMAIN}")).await;
            assert_eq!(passwd(&manager).await, 403, "{key}");
            let vacant = json!({ "account": format!("vacant@{DOMAIN}"), "password": "mine" });
            assert_eq!(manager.request("POST /users", vacant).await.0, 403, "{key}");
            let invited = json!({ "invited": format!("vacant@{DOMAIN}") });
            assert_eq!(manager.request("POST /invitations", invited).await.0, 403, "{key}");
            let switch = key.replace("administrators", "enabled");
            ctl(access, &format!("setting set {switch} false --domain {DOMAIN}")).await;
            assert_eq!(passwd(&manager).await, 403, "{switch}");
            assert_eq!(passwd(&tenant).await, 200, "{key}");
            ctl(access, &format!("setting reset {key} --domain {DOMAIN}")).await;
        }
        assert_eq!(passwd(&manager).await, 200);

        let (route, stranger) =
            ("PUT /settings/modules.muc.administrators", json!({ "value": format!("ben@{OTHER_DOMAIN}") }));
        assert_eq!(tenant.request(route, stranger).await.0, 403);
        ctl(access, &format!("setting set modules.muc.administrators {ANN} --domain {OTHER_DOMAIN}")).await;
        assert_eq!(passwd(&tenant).await, 403);
    });
}

#[test]
fn two_hosts_cannot_claim_the_same_service_domain() {
    run(async {
        let eu = format!("eu.{DOMAIN}");
        let server = Single::start_with(&Options { hosts: vec![eu.clone()], ..options("") }).await;
        let tenant = Api::new(&server.process, &server.access, &format!("administrator --domain {DOMAIN}")).await;
        let claim = async |name: &str| {
            tenant.request("PUT /settings/modules.muc.additional_services", json!({ "value": name })).await
        };
        ctl(&server.access, &format!("setting set modules.muc.enabled false --domain {eu}")).await;
        for name in ["rooms.eu", "ROOMS.EU", "pubsub.eu", "eu", "pubsub"] {
            let (status, problem) = claim(name).await;
            assert!(
                status == 409 && problem["detail"].to_string().contains("cannot be a service of"),
                "{name}: {problem}"
            );
        }
        assert_eq!(claim("rooms.eu.").await.0, 400);
        assert_eq!(claim("rooms.us").await.0, 200);
        let refused = server.access.ctl(&["domain", "add", &format!("us.{DOMAIN}")], "").await;
        assert!(refused.stderr.contains("cannot be a service of"), "{refused:?}");

        let file = server.directory().join("checked.toml");
        for (other, services, is_good) in
            [("eu", "['rooms.eu']", false), ("eu", "['eu']", false), ("upload", "[]", true)]
        {
            let hosts = format!(
                "[[hosts]]\ndomain = 'a.test'\nmodules.muc.additional_services = {services}\n[[hosts]]\ndomain = '{other}.a.test'"
            );
            std::fs::write(&file, hosts).unwrap();
            let checked = vesta(&["config", "check", file.to_str().unwrap()], "").await;
            assert_eq!(checked.code == Some(0), is_good, "{services}: {checked:?}");
        }
    });
}

#[test]
fn service_domain_with_stored_data_cannot_move_to_another_host() {
    run(async {
        let server = Single::start_with(&options("")).await;
        let (access, eu) = (&server.access, format!("eu.{DOMAIN}"));
        let tenant = Api::new(&server.process, access, &format!("administrator --domain {DOMAIN}")).await;
        let claim = async |name: &str| {
            tenant.request("PUT /settings/modules.muc.additional_services", json!({ "value": name })).await.0
        };
        let refusal = async |command: String| access.ctl(&Vec::from_iter(command.split(' ')), "").await.stderr;
        access.add_user(ANN).await;
        ctl(access, &format!("domain add {eu}")).await;
        ctl(access, &format!("room create den@rooms.{eu} --owner {ANN}")).await;
        ctl(access, &format!("pubsub create pubsub.{eu} news")).await;
        ctl(access, &format!("setting set modules.muc.enabled false --domain {eu}")).await;
        assert!(refusal(format!("domain remove {eu}")).await.contains("den@rooms."));
        assert!(refusal(format!("domain add rooms.{eu}")).await.contains("holds data of"));
        ctl(access, &format!("setting reset modules.muc.enabled --domain {eu}")).await;
        ctl(access, &format!("room close den@rooms.{eu}")).await;

        // A disabled module claims the service domain, and would take it over once the other host is removed.
        ctl(access, &format!("setting set modules.muc.enabled false --domain {DOMAIN}")).await;
        assert_eq!(claim("pubsub.eu").await, 200);
        assert!(refusal(format!("domain remove {eu}")).await.contains("holds data of"));
        assert_eq!(claim("chat").await, 200);
        ctl(access, &format!("domain remove {eu}")).await;
        assert_eq!(claim("pubsub.eu").await, 409);
        assert_eq!(claim("rooms.eu").await, 200);
    });
}

#[test]
fn invitation_is_revoked_when_its_issuer_loses_access() {
    run(async {
        let server = Single::start_with(&options("")).await;
        let (access, url) = (&server.access, console_url(&server.process));
        ctl(access, "setting set modules.invitations.accounts administrators").await;
        access.add_user(ANN).await;
        for commands in [&["user lock ANN", "user unlock ANN"][..], &["role revoke ANN"], &["user remove ANN"]] {
            ctl(access, &format!("role grant {ANN} administrator")).await;
            let api = log_in(&url).await.1;
            assert_eq!(api.request("POST /invitations", json!({ "invited": OTHER_DOMAIN })).await.0, 200);
            assert!(ctl(access, &format!("invite list {OTHER_DOMAIN}")).await.contains(ANN));
            for command in commands {
                ctl(access, &command.replace("ANN", ANN)).await;
            }
            assert_eq!(ctl(access, &format!("invite list {OTHER_DOMAIN}")).await, "", "{commands:?}");
        }
    });
}

#[test]
fn a_refused_change_of_provider_changes_nothing() {
    run(async {
        let server = Single::start_with(&options("")).await;
        let access = &server.access;
        access.add_user(ANN).await;
        ctl(access, &format!("role grant {ANN} administrator")).await;
        let (api, route) = (log_in(&console_url(&server.process)).await.1, format!("PUT /users/{ANN}/provider"));
        let (status, problem) = api.request(&route, json!({ "provider": "internal", "password": PASSWORD })).await;
        assert!(status == 400 && problem.to_string().contains("your own account"), "{problem}");
        assert!(
            access.ctl(&["user", "set-provider", ANN, "ldap"], "").await.stderr.contains("not among the providers")
        );
        assert_eq!(api.request("GET /roles", Value::Null).await.0, 200);
    });
}

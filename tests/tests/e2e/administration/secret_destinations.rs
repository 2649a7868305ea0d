//! Tests that no change of a URL or host sends a stored secret to another server (threat T67). No test sends a secret:
//! the providers stay off, the plug-in selects no stanzas, and nothing sends email.

use serde_json::{Value, json};
use vesta_tests::deployment::DOMAIN;

use super::{ApiClient, OTHER_DOMAIN, start_with_api};
use crate::fixtures::write_file;

/// A secret, and the settings that choose the server that gets it.
struct Row {
    secret: &'static str,
    /// The settings with which the secret is in use.
    setup: &'static [&'static str],
    /// Each of these sends it elsewhere.
    changes: &'static [&'static str],
    /// Each of these keeps it where it is.
    harmless: &'static [&'static str],
}

const ROWS: [Row; 3] = [
    Row {
        secret: "smtp.password",
        setup: &["smtp.host=mail.invalid", "smtp.from=a@b.invalid", "smtp.username=a", "smtp.oauth.client_id=a"],
        changes: &[
            "smtp.host=other.invalid",
            "smtp.oauth.token_url=https://other.invalid/token",
            "smtp.port=2525",
            "smtp.host=",
        ],
        harmless: &["smtp.security=tls", "smtp.username=b"],
    },
    Row {
        secret: "authentication.ldap.bind_password",
        setup: &["authentication.ldap.urls=ldap://a.invalid\nldap://b.invalid"],
        changes: &[
            "authentication.ldap.urls=ldap://b.invalid\nldap://other.invalid",
            "authentication.ldap.urls=ldap://b.invalid:1389",
            "authentication.ldap.starttls=false",
            "authentication.ldap.urls=",
        ],
        harmless: &["authentication.ldap.urls=ldap://b.invalid", "authentication.ldap.bind_dn=cn=a"],
    },
    Row {
        secret: "authentication.oidc.client_secret",
        setup: &["authentication.oidc.issuer=https://login.invalid"],
        changes: &[
            "authentication.oidc.issuer=https://other.invalid",
            "authentication.oidc.issuer=https://login.invalid:8443",
            "authentication.oidc.issuer=",
        ],
        harmless: &["authentication.oidc.client_id=a"],
    },
];

/// The other secrets whose sections have run-time settings, and why none of those can send them anywhere.
const NEVER_SENT: [(&str, &str); 3] = [
    ("authentication.jwt.secret", "only verifies signatures"),
    ("modules.external_services.secret", "only signs the credentials that clients get"),
    ("telemetry.headers", "only the configuration file can set the collector"),
];

async fn update(api: &ApiClient, domain: Option<&str>, set: &[&str]) -> (u16, Value) {
    let (status, output) = api.request("PATCH /settings", json!({ "domain": domain, "set": set })).await;
    (status.as_u16(), output)
}

#[tokio::test]
async fn the_table_knows_every_secret_that_a_run_time_setting_could_redirect() {
    let (_server, api) = start_with_api("").await;
    let configuration = api.get("/configuration").await;
    let settings = configuration["items"].as_array().unwrap();
    let key_of = |setting: &Value| setting["key"].as_str().unwrap().to_owned();
    let editable = Vec::from_iter(settings.iter().filter(|it| it["file_only"] == false).map(key_of));
    let mut unknown = Vec::new();
    for key in settings.iter().filter(|it| it["kind"] == "secret").map(key_of) {
        let (section, _) = key.rsplit_once('.').unwrap();
        let has_editable_sibling = editable.iter().any(|other| other.starts_with(&format!("{section}.")));
        let is_known = ROWS.iter().any(|row| row.secret == key) || NEVER_SENT.iter().any(|(known, _)| *known == key);
        if has_editable_sibling && !is_known {
            unknown.push(key);
        }
    }
    assert!(unknown.is_empty(), "add these secrets to ROWS or NEVER_SENT: {unknown:?}");
}

#[tokio::test]
async fn a_stored_secret_moves_only_if_it_is_entered_again() {
    let (_server, api) = start_with_api("").await;
    for row in ROWS {
        let secret = format!("{}=hush", row.secret);
        // A secret can be entered before its server.
        for set in [&[secret.as_str()], row.setup] {
            assert_eq!(update(&api, None, set).await.0, 200, "{set:?}");
        }
        for change in row.changes {
            let (status, problem) = update(&api, None, &[change]).await;
            assert!(status == 409 && problem.to_string().contains(row.secret), "{change}: {problem}");
            let (key, value) = change.split_once('=').unwrap();
            let (_, problem) = api.request(&format!("PUT /settings/{key}"), json!({ "value": value })).await;
            assert_eq!(problem["code"], "secret-server-changed", "{change}: {problem}");
        }
        let (key, _) = row.setup[0].split_once('=').unwrap();
        assert_eq!(api.request(&format!("DELETE /settings/{key}"), Value::Null).await.0, 409, "{key}");
        for change in row.harmless {
            assert_eq!(update(&api, None, &[change]).await.0, 200, "{change}");
        }
        assert_eq!(update(&api, None, &[row.changes[0], &secret]).await.0, 200, "{}", row.secret);
        api.request_ok("PATCH /settings", json!({ "reset": [key, row.secret] })).await;
    }
}

#[tokio::test]
async fn a_refusal_names_the_setting_that_moves_the_secret() {
    let (_server, api) = start_with_api("").await;
    let setup = ["smtp.host=mail.invalid", "smtp.from=a@b.invalid", "smtp.username=a", "smtp.password=hush"];
    assert_eq!(update(&api, None, &setup).await.0, 200);
    let change = ["smtp.oauth.client_id=a", "smtp.oauth.token_url=https://other.invalid/token"];
    let (_, problem) = update(&api, None, &change).await;
    assert!(problem.to_string().contains("smtp.oauth.token_url is refused"), "{problem}");
}

#[tokio::test]
async fn a_domain_cannot_send_an_inherited_secret_to_its_own_server() {
    let (_server, api) = start_with_api("").await;
    for row in ROWS.iter().filter(|row| row.secret.starts_with("authentication.")) {
        assert_eq!(update(&api, None, &[&format!("{}=hush", row.secret)]).await.0, 200);
        assert_eq!(update(&api, Some(DOMAIN), row.setup).await.0, 200);
        assert_eq!(update(&api, Some(OTHER_DOMAIN), &[row.changes[0]]).await.0, 409, "{}", row.secret);
        let own = format!("{}=own", row.secret);
        assert_eq!(update(&api, Some(OTHER_DOMAIN), &[row.changes[0], &own]).await.0, 200, "{}", row.secret);
        let inherit = format!("DELETE /settings/{}?domain={OTHER_DOMAIN}", row.secret);
        assert_eq!(api.request(&inherit, Value::Null).await.0, 409, "{}", row.secret);
    }
    for (provider, form) in
        [("ldap", json!({ "urls": ["ldap://c.invalid"] })), ("oidc", json!({ "issuer": "https://c.invalid" }))]
    {
        let (_, problem) = api.request(&format!("PATCH /domains/{DOMAIN}/{provider}"), form).await;
        assert_eq!(problem["code"], "secret-server-changed", "{problem}");
    }
}

#[tokio::test]
async fn a_secret_of_the_file_stays_with_its_first_server() {
    let directory = tempfile::tempdir().unwrap();
    let file = write_file(directory.path(), "secret", "hush");
    for suffix in ["", "_file"] {
        let rows = Vec::from_iter(ROWS.iter().filter(|row| row.secret.starts_with("authentication.")));
        let lines = rows.iter().map(|row| format!("{}{suffix} = {file:?}\n", row.secret));
        let (_server, api) = start_with_api(&String::from_iter(lines)).await;
        for row in rows {
            assert_eq!(update(&api, Some(DOMAIN), row.setup).await.0, 200);
            for domain in [DOMAIN, OTHER_DOMAIN] {
                let (status, problem) = update(&api, Some(domain), &[row.changes[0]]).await;
                assert!(status == 409 && problem.to_string().contains("in that file"), "{problem}");
            }
        }
    }
}

#[tokio::test]
async fn a_plugins_secret_moves_only_if_it_is_entered_again() {
    let (_server, api) = start_with_api("").await;
    let listeners = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let [first, second] = listeners.each_ref().map(|listener| format!("http://{}", listener.local_addr().unwrap()));
    api.request_ok("POST /plugins", json!({ "name": "a", "url": first, "secret": "hush" })).await;
    api.request_ok("PUT /plugins/a", json!({ "url": first, "timeout": "2s" })).await;
    let (_, problem) = api.request("PUT /plugins/a", json!({ "url": second })).await;
    assert_eq!(problem["code"], "plugin-secret-needed", "{problem}");
    api.request_ok("PUT /plugins/a", json!({ "url": second, "secret": "hush" })).await;
}

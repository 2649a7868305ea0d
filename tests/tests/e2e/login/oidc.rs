//! Tests OAUTHBEARER logins with the npm package `oidc-provider`. The console's login and other providers are tested in
//! `tests/suites/browser`.

use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use vesta_client::xmpp::ns;
use vesta_client::xmpp::sasl::{decode_base64, encode_base64};
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options, free_address};
use vesta_tests::process::{Process, ProcessOptions, start_node_script};

use super::{login_outcome, user_agent, user_config};
use crate::fixtures::{ctl_json, open_tls_stream, to_xml};

pub(super) const CLIENT_SECRET: &str = "a secret: with & and %";

pub async fn start_oidc_provider(port: u16, log: &Path) -> Process {
    let mut provider = start_node_script("provider.js", &[&port.to_string()], log, &ProcessOptions::default()).await;
    provider.wait_for_log("listening").await;
    provider
}

pub fn bearer_token_config(access: &Endpoints, name: &str, token: &str) -> vesta_client::Config {
    let token = vesta_client::xmpp::Secret::from(token);
    user_config(access, name, "").with_access_token(move || std::future::ready(Ok(token.clone())))
}

#[tokio::test]
#[ignore = "needs PostgreSQL, Node.js: tests/run --ci"]
async fn only_valid_tokens_of_the_provider_log_in() {
    let directory = tempfile::tempdir().unwrap();
    let address = free_address(None);
    let mut provider = start_oidc_provider(address.port(), &directory.path().join("first")).await;
    let issuer = format!("http://{address}");
    let secret_file = directory.path().join("secret");
    std::fs::write(&secret_file, CLIENT_SECRET).unwrap();
    let replacements =
        [("https://login.example.com", issuer.as_str()), ("/etc/vesta/oidc-secret", secret_file.to_str().unwrap())];
    let settings = vesta_tests::manual::adapted_code_block("operators/accounts/sso.md", "issuer", &replacements);
    let cluster = Cluster::start_with(&Options::with_overrides(&settings)).await;
    let access = &cluster.endpoints;
    let http = reqwest::Client::builder().no_proxy().pool_max_idle_per_host(0).build().unwrap();
    let mint = async |query: &str| {
        http.get(format!("http://{address}/mint?{query}")).send().await.unwrap().text().await.unwrap()
    };
    let try_token = async |name: &str, token: &str| login_outcome(&bearer_token_config(access, name, token)).await;

    let jwt = mint("user=ann&jwt={}").await;
    assert_eq!(try_token("ann", &jwt).await, "OAUTHBEARER");
    assert_eq!(ctl_json(access, "user profile ann@vesta.example").await["name"], "ann of Verona");
    assert_eq!(try_token("ben", &jwt).await, "invalid-authzid");
    for claims in [
        r#"{"exp":1000000000}"#,
        r#"{"aud":"other"}"#,
        r#"{"iss":"https://other.example"}"#,
        r#"{"nbf":9000000000}"#,
        r#"{"sub":"an impostor"}"#,
        r#"{"preferred_username":"ann@other.example"}"#,
    ] {
        assert_eq!(
            try_token("ann", &mint(&format!("user=ann&jwt={claims}")).await).await,
            "not-authorized",
            "{claims}"
        );
    }
    let parts: Vec<_> = jwt.split('.').collect();
    let ben = mint("user=ben&jwt={}").await;
    for header in [r#"{"alg":"none"}"#, r#"{"alg":"HS256"}"#] {
        assert_eq!(
            try_token("ann", &format!("{}.{}.", URL_SAFE_NO_PAD.encode(header), parts[1])).await,
            "not-authorized"
        );
    }
    assert_eq!(try_token("ben", &format!("{}.{}", ben.rsplit_once('.').unwrap().0, parts[2])).await, "not-authorized");

    let opaque = mint("user=ben").await;
    assert_eq!(try_token("ben", &mint("user=ben&client=other").await).await, "not-authorized");
    let phone = bearer_token_config(access, "ben", &opaque).with_device(user_agent("phone"));
    assert_eq!(
        (login_outcome(&phone).await, login_outcome(&phone).await),
        ("OAUTHBEARER".into(), "HT-SHA-256-EXPR".into())
    );
    let revocation = http
        .post(format!("http://{address}/token/revocation"))
        .basic_auth("vesta", Some("a+secret%3A+with+%26+and+%25"));
    revocation
        .header("content-type", "application/x-www-form-urlencoded")
        .body(format!("token={opaque}"))
        .send()
        .await
        .unwrap();
    assert_eq!(try_token("ben", &opaque).await, "not-authorized");

    // A client without a token is sent the provider's discovery URL. A client with a token need not send its JID.
    let (mut client, _) = open_tls_stream(user_config(access, "x", "")).await;
    let auth = |token: &str| {
        format!(
            "<auth xmlns='{}' mechanism='OAUTHBEARER'>{}</auth>",
            ns::SASL,
            encode_base64(format!("n,,\x01auth=Bearer {token}\x01\x01").as_bytes())
        )
    };
    client.send(&auth("")).await;
    let challenge = String::from_utf8(decode_base64(&client.receive_element().await.text()).unwrap()).unwrap();
    assert!(challenge.contains(&format!("http://{address}/.well-known/openid-configuration")), "{challenge}");
    client.send(&format!("<response xmlns='{}'>AQ==</response>", ns::SASL)).await;
    assert!(to_xml(&client.receive_element().await).contains("not-authorized"));
    client.send(&auth(&mint("user=cleo&jwt={}").await)).await;
    assert_eq!(client.receive_element().await.name(), "success");
    assert_eq!(ctl_json(access, "user show cleo@vesta.example").await["status"], "active");
    access.run_ctl_with_retry(&["user", "lock", "cleo@vesta.example"], "").await;
    assert_eq!(try_token("cleo", &mint("user=cleo&jwt={}").await).await, "account-disabled");

    let steps = access.run_ctl_with_retry(&["oidc", "test", DOMAIN, "--token"], &jwt).await;
    assert!(
        steps.contains("accepts the client id and secret") && steps.contains("valid for ann@vesta.example"),
        "{steps}"
    );
    // This provider introspects a refresh token as active, and does not name its type.
    let refresh_token = mint("user=ann&refresh").await;
    let steps = access.run_ctl(&["oidc", "test", DOMAIN, "--token"], &refresh_token).await;
    assert!(steps.stdout.contains("is a refresh token"), "{steps:?}");
    provider.kill().await;
    assert_eq!(
        (try_token("ann", &jwt).await, try_token("ben", &opaque).await),
        ("OAUTHBEARER".into(), "temporary-auth-failure".into())
    );
    let _rotated = start_oidc_provider(address.port(), &directory.path().join("second")).await;
    assert_eq!(try_token("ann", &mint("user=ann&jwt={}").await).await, "OAUTHBEARER");
    assert_eq!(try_token("ann", &jwt).await, "not-authorized");
}

//! Tests logins with an app's JWTs, which the npm package `jose` signs.

use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use tempfile::TempDir;
use vesta_client::xmpp::ns;
use vesta_client::xmpp::sasl::{Mechanism, encode_base64};
use vesta_client::{Config, Trust};
use vesta_tests::deployment::{Certificate, Cluster, DOMAIN, Endpoints, Options, PASSWORD, SingleServer, free_address};
use vesta_tests::manual::adapted_code_block;
use vesta_tests::pki::Ca;
use vesta_tests::player::TestClient;
use vesta_tests::process::{Process, ProcessOptions, start_node_script};

use crate::fixtures::{ctl_json, open_tls_stream, provider_of, start_server, to_xml, wait_until};
use crate::login::oidc::{bearer_token_config, start_oidc_provider};
use crate::login::slapd::{BASE_DN, SERVICE_PASSWORD, Slapd, person_ldif};
use crate::login::{assert_closed_with, login_outcome, offered_mechanisms, user_agent, user_config};

const KEY: &str = "the first key, of at least 32 bytes";
const NEXT_KEY: &str = "the second key, of at least 32 bytes";

async fn fetch(url: &str) -> String {
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    http.get(url).send().await.expect("a response").text().await.expect("a body")
}

struct BackEnd {
    process: Process,
    address: SocketAddr,
    directory: TempDir,
}

impl BackEnd {
    async fn start() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let address = free_address(None);
        let port = address.port().to_string();
        let log = directory.path().join("log");
        let mut process = start_node_script("app-tokens.js", &[&port], &log, &ProcessOptions::default()).await;
        process.wait_for_log("listening").await;
        Self { process, address, directory }
    }

    async fn sign(&self, algorithm: &str, key: &str, claims: Value) -> String {
        let query = [("alg", algorithm), ("key", key), ("claims", &claims.to_string())];
        fetch(url::Url::parse_with_params(&format!("http://{}/mint", self.address), query).expect("a URL").as_str())
            .await
    }

    async fn token(&self, user: &str) -> String {
        self.sign("HS256", KEY, json!({ "sub": user })).await
    }

    /// Writes the key file as a Windows editor would, and returns its path.
    fn save_keys(&self, text: &str) -> String {
        let path = self.directory.path().join("keys");
        std::fs::write(&path, format!("\u{feff}{text}\n").replace('\n', "\r\n")).expect("a writable directory");
        path.display().to_string()
    }

    fn settings(&self) -> String {
        adapted_code_block("apps/tokens.md", "secret_file", &[("/etc/vesta/jwt.key", &self.save_keys(KEY))])
    }
}

fn plain_config(access: &Endpoints, name: &str, token: &str) -> Config {
    Config { mechanisms: vec![Mechanism::Plain], ..user_config(access, name, token) }
}

async fn try_plain(access: &Endpoints, name: &str, token: &str) -> String {
    login_outcome(&plain_config(access, name, token)).await
}

async fn assert_refused(access: &Endpoints, name: &str, token: &str, cause: &str) {
    assert_eq!(try_plain(access, name, token).await, "not-authorized", "{cause}");
    let steps = access.run_ctl(&["jwt", "test", DOMAIN, "--token"], token).await;
    assert!(steps.stdout.contains(cause), "{steps:?}");
}

#[tokio::test]
#[ignore = "needs Node.js: tests/run --ci"]
async fn long_token_logs_in_on_every_transport_and_keys_rotate() {
    let app = BackEnd::start().await;
    let web = free_address(None);
    let certificate = Certificate::generate_for(app.directory.path(), vec!["localhost".into()]);
    let host = format!("localhost:{}", web.port());
    let listener = format!(
        "[web]\nhttps = ['{web}']\npublic_url = 'https://{host}'\ncertificate = {:?}\nkey = {:?}",
        certificate.certificate_path, certificate.key_path
    );
    let server = start_server(&(app.settings() + &listener)).await;
    let access = &server.endpoints;
    let token = app.sign("HS512", KEY, json!({ "sub": 42, "name": "Ann", "padding": "x".repeat(12_000) })).await;
    for (config, mechanism) in
        [(plain_config(access, "42", &token), "PLAIN"), (bearer_token_config(access, "42", &token), "OAUTHBEARER")]
    {
        assert_eq!(login_outcome(&config).await, mechanism);
        for url in [format!("wss://{host}/ws"), format!("https://{host}/http-bind")] {
            let config = config.clone().with_url(url).with_trust(Trust::Only(vec![certificate.der.clone()]));
            assert_eq!(login_outcome(&config).await, mechanism);
        }
        assert_eq!(login_outcome(&config.with_device(user_agent(mechanism))).await, mechanism);
    }
    assert_eq!(ctl_json(access, "user show 42@vesta.example").await["name"], "Ann");
    assert_eq!(try_plain(access, "ben", &token).await, "not-authorized");
    assert_eq!(login_outcome(&bearer_token_config(access, "ben", &token)).await, "invalid-authzid");
    assert_refused(access, "42", &app.sign("HS256", KEY, json!({ "sub": 42, "exp": 1 })).await, "expired").await;
    let unsigned = format!("{}.{}.", URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#), token.split('.').nth(1).unwrap());
    assert_refused(access, "42", &unsigned, "not supported").await;

    let next = app.sign("HS384", NEXT_KEY, json!({ "sub": "42" })).await;
    for (keys, old_outcome) in [(format!("{KEY}\n{NEXT_KEY}"), "PLAIN"), (NEXT_KEY.into(), "not-authorized")] {
        app.save_keys(&keys);
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        assert_eq!(try_plain(access, "42", &next).await, "PLAIN");
        assert_eq!(try_plain(access, "42", &token).await, old_outcome);
    }
    wait_until("the login history", async || {
        ctl_json(access, "user logins 42@vesta.example").await.to_string().contains("token-rejected")
    })
    .await;
}

#[tokio::test]
#[ignore = "needs Node.js: tests/run --ci"]
async fn tokens_follow_the_ownership_rules() {
    let app = BackEnd::start().await;
    let server = SingleServer::start().await;
    let access = &server.endpoints;
    let configure = ["jwt", "configure", DOMAIN, "--logins", "on", "--secret"];
    assert!(access.run_ctl(&configure, "short").await.stderr.contains("at least 32 bytes"));
    access.run_ctl_with_retry(&configure, KEY).await;
    let token = app.token("Cleo").await;
    wait_until("the new provider", async || try_plain(access, "cleo", &token).await == "PLAIN").await;
    assert_refused(access, "cleo", &app.token("cleo").await, "letter case").await;

    access.add_user("boss@vesta.example").await;
    ctl_json(access, "role grant boss@vesta.example administrator").await;
    assert_refused(access, "boss", &app.token("boss").await, "has a role").await;
    assert!(access.run_ctl(&["jwt", "add-user", "boss@vesta.example"], "").await.stderr.contains("has a role"));
    assert!(access.run_ctl(&["user", "passwd", "boss@vesta.example"], &token).await.stderr.contains("login token"));
    assert!(login_outcome(&user_config(access, "boss", PASSWORD)).await.starts_with("SCRAM"));

    access.add_user("ann@vesta.example").await;
    ctl_json(access, "jwt add-user ann@vesta.example").await;
    assert_eq!(try_plain(access, "ann", PASSWORD).await, "PLAIN");
    let old = app.sign("HS256", KEY, json!({ "sub": "ann", "iat": 1 })).await;
    for (password, outcome) in [(old.as_str(), "PLAIN"), (PASSWORD, "not-authorized"), (&old, "PLAIN")] {
        assert_eq!(try_plain(access, "ann", password).await, outcome);
    }
    ctl_json(access, "user lock ann@vesta.example").await;
    assert_eq!(try_plain(access, "ann", &old).await, "account-disabled");
    ctl_json(access, "user unlock ann@vesta.example").await;
    assert_refused(access, "ann", &old, "revoked").await;
    assert_eq!(try_plain(access, "ann", &app.token("ann").await).await, "PLAIN");
    for command in ["audit list", "setting list --domain vesta.example", "jwt show vesta.example"] {
        let output = ctl_json(access, command).await.to_string();
        assert!(!output.contains(KEY) && !output.contains(&old), "{output}");
    }
}

#[tokio::test]
#[ignore = "needs Node.js: tests/run --ci"]
async fn token_creates_no_administrator_and_is_revoked_without_iat() {
    let app = BackEnd::start().await;
    let settings = format!("administration.admins = ['root@{DOMAIN}']\n{}", app.settings());
    let server = start_server(&settings).await;
    let access = &server.endpoints;
    let root = app.token("root").await;
    assert_refused(access, "root", &root, "has privileges").await;
    ctl_json(access, "jwt add-user root@vesta.example").await;
    assert_eq!(try_plain(access, "root", &root).await, "PLAIN");

    let undated = app.sign("HS256", KEY, json!({ "sub": "ann", "iat": null })).await;
    for command in ["jwt add-user", "user lock", "user unlock"] {
        ctl_json(access, &format!("{command} ann@vesta.example")).await;
    }
    assert_eq!(try_plain(access, "ann", &undated).await, "PLAIN");
    ctl_json(access, "jwt revoke ann@vesta.example").await;
    assert_refused(access, "ann", &undated, "needs the claim").await;
    assert_eq!(try_plain(access, "ann", &app.token("ann").await).await, "PLAIN");
    ctl_json(access, "user set-provider ann@vesta.example jwt").await;
    assert_eq!(try_plain(access, "ann", &undated).await, "PLAIN");
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, Node.js: tests/run --full extended"]
async fn slow_cluster_creates_accounts_ahead_and_revokes_their_logins() {
    let app = BackEnd::start().await;
    let cluster = Cluster::start_with(&Options::with_overrides(&app.settings())).await;
    let access = &cluster.endpoints;
    ctl_json(access, "jwt add-user ann@vesta.example").await;
    assert_eq!(provider_of(access, "ann").await, "jwt");
    let mut ben = TestClient::new_online("ben", plain_config(access, "ben", &app.token("ben").await)).await;
    ben.send("<message to='ann@vesta.example' type='chat'><body>Welcome</body></message>").await;
    ben.ping().await;
    let token = app.token("ann").await;
    let mut ann = TestClient::new_logged_in("ann", plain_config(access, "ann", &token)).await;
    ann.send("<presence/>").await;
    ann.wait_for("the offline message", |it| to_xml(it).contains("Welcome")).await;
    ann.send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>").await;
    let enabled = ann.wait_for("stream management", |it| it.name() == "enabled").await;
    let phone = plain_config(access, "ann", &token).with_device(user_agent("phone"));
    assert_eq!([login_outcome(&phone).await, login_outcome(&phone).await], ["PLAIN", "HT-SHA-256-EXPR"]);

    ctl_json(access, "jwt revoke ann@vesta.example").await;
    assert_closed_with(&mut ann, "revoked").await;
    assert_eq!(login_outcome(&phone).await, "not-authorized");
    assert_refused(access, "ann", &token, "revoked").await;

    // A new token logs in, even without a user name, but does not bring the session back.
    let (mut ann, _) = open_tls_stream(user_config(access, "ann", "")).await;
    let request = encode_base64(format!("n,,\x01auth=Bearer {}\x01\x01", app.token("ann").await).as_bytes());
    let resume = format!("<resume xmlns='urn:xmpp:sm:3' h='0' previd='{}'/>", enabled.attribute("id").unwrap());
    ann.send(&format!("<authenticate xmlns='{}' mechanism='OAUTHBEARER'><initial-response>{request}</initial-response>{resume}</authenticate>", ns::SASL2)).await;
    let answer = to_xml(&ann.receive_element().await);
    assert!(answer.starts_with("<success") && answer.contains("<failed"), "{answer}");
}

#[tokio::test]
#[ignore = "slow; needs Node.js: tests/run --full extended"]
async fn slow_keys_come_from_a_file_or_a_url() {
    let mut app = BackEnd::start().await;
    let claims = || json!({ "jid": "ann@vesta.example", "aud": null });
    let path = app.save_keys(&json!({ "kty": "oct", "k": URL_SAFE_NO_PAD.encode(KEY) }).to_string());
    let settings = adapted_code_block("apps/tokens.md", "key_file", &[("/etc/vesta/secret.jwk", &path)]);
    let server = start_server(&format!("[authentication]\nproviders = ['jwt']\n{settings}")).await;
    let access = &server.endpoints;
    assert_eq!(offered_mechanisms(&open_tls_stream(user_config(access, "ann", "")).await.1), ["PLAIN", "OAUTHBEARER"]);
    assert_eq!(try_plain(access, "ann", &app.sign("HS256", KEY, claims()).await).await, "PLAIN");
    for algorithm in ["RS256", "PS384", "ES256", "ES384", "EdDSA"] {
        let pem = fetch(&format!("http://{}/pem?alg={algorithm}&key={algorithm}", app.address)).await;
        app.save_keys(&pem);
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        assert_eq!(
            try_plain(access, "ann", &app.sign(algorithm, algorithm, claims()).await).await,
            "PLAIN",
            "{algorithm}"
        );
        assert_refused(access, "ann", &app.sign("HS256", &pem, claims()).await, "no configured key").await;
    }

    ctl_json(access, &format!("jwt configure {DOMAIN} --jwks-url http://{}/jwks", app.address)).await;
    let token = app.sign("ES256", "first", claims()).await;
    assert_eq!(try_plain(access, "ann", &token).await, "PLAIN");
    assert_eq!(try_plain(access, "ann", &app.sign("ES256", "second", claims()).await).await, "PLAIN");
    let unseen = app.sign("ES256", "third", claims()).await;
    app.process.kill().await;
    assert_eq!(try_plain(access, "ann", &unseen).await, "temporary-auth-failure");
    assert_eq!(try_plain(access, "ann", &token).await, "PLAIN");
}

#[tokio::test]
#[ignore = "slow; needs OpenLDAP, Node.js: tests/run --full extended"]
async fn slow_tokens_share_a_host_with_ldap_and_single_sign_on() {
    let app = BackEnd::start().await;
    let issuer = free_address(None);
    let _provider = start_oidc_provider(issuer.port(), &app.directory.path().join("provider")).await;
    let ca = Ca::new(app.directory.path(), "ca");
    let slapd = Slapd::start(&ca, &person_ldif("ann")).await;
    let settings = format!(
        "[authentication]\nproviders = ['ldap', 'oidc', 'jwt', 'internal']\njwt.secret = '{KEY}'\n\
         oidc = {{ issuer = 'http://{issuer}', client_id = 'vesta' }}\n\
         [authentication.ldap]\nurls = ['ldap://{}']\nca_file = {:?}\nbase_dn = '{BASE_DN}'\nbind_dn = 'cn=vesta,{BASE_DN}'\n\
         bind_password = '{SERVICE_PASSWORD}'",
        slapd.ldap_address, ca.certificate_path
    );
    let server = start_server(&settings).await;
    let access = &server.endpoints;
    let sign_on = async |name: &str| {
        let token = fetch(&format!("http://{issuer}/mint?user={name}&jwt={{}}")).await;
        login_outcome(&bearer_token_config(access, name, &token)).await
    };
    for (name, owner) in [("ann", "ldap"), ("ben", "jwt")] {
        assert_eq!(try_plain(access, name, &app.token(name).await).await, "PLAIN");
        assert_eq!(provider_of(access, name).await, owner);
    }
    assert_eq!([sign_on("cleo").await, sign_on("ben").await], ["OAUTHBEARER", "not-authorized"]);
    assert_refused(access, "cleo", &app.token("cleo").await, "another provider").await;

    let has_bound_as_ann = || slapd.process.read_log().contains("BIND dn=\"uid=ann");
    assert_eq!(try_plain(access, "ann", &app.token("ann").await[..60]).await, "not-authorized");
    assert!(!has_bound_as_ann());
    ctl_json(access, "role grant ann@vesta.example administrator").await;
    assert_refused(access, "ann", &app.token("ann").await, "has a role").await;
    assert_eq!(try_plain(access, "ann", "a wrong password").await, "not-authorized");
    wait_until("the directory to get the password", async || has_bound_as_ann()).await;
}

#[tokio::test]
#[ignore = "needs Node.js: tests/run --ci"]
async fn only_its_owner_reads_the_email_address_from_a_token() {
    let app = BackEnd::start().await;
    let server = start_server(&app.settings()).await;
    for name in ["ann", "ben"] {
        let token = app.sign("HS256", KEY, json!({ "sub": name, "name": "Lee", "email": "lee@mail.example" })).await;
        let mut client = TestClient::new_logged_in(name, plain_config(&server.endpoints, name, &token)).await;
        let card =
            to_xml(&client.send_iq(&format!("type='get' to='ann@{DOMAIN}'"), "<vCard xmlns='vcard-temp'/>").await);
        assert!(card.contains(">Lee<") && card.contains("lee@mail") == (name == "ann"), "{card}");
    }
}

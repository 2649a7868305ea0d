//! Tests `vesta probe` with its own account, a directory's user, and an OpenID provider's client.

use std::net::SocketAddr;
use std::path::Path;

use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use vesta_tests::deployment::{Certificate, DOMAIN, PASSWORD, SingleServer, free_address};
use vesta_tests::otlp::Receiver;
use vesta_tests::pki::Ca;
use vesta_tests::player::TestClient;
use vesta_tests::process::{Output, Process, ProcessOptions, run_program, run_vesta};
use vesta_tests::{http, poll_until};

use super::ldap::ldap_options;
use super::oidc::{CLIENT_SECRET, start_oidc_provider};
use super::slapd::{Slapd, person_ldif};
use super::user_config;
use crate::fixtures::{add_users, ctl_json, start_server, to_xml};

fn command_line(server: &SingleServer, password_file: &Path, options: &str) -> String {
    let address = server.endpoints.starttls_addresses[0];
    format!("probe {DOMAIN} --server={address} --timeout=50s --password-file={} {options}", password_file.display())
}

fn trust_option(server: &SingleServer) -> String {
    format!("--server-certificate={}", server.endpoints.certificate.certificate_path.display())
}

async fn probe_once(server: &SingleServer, password: &str, options: &str) -> Output {
    let file = server.directory().join("password");
    std::fs::write(&file, password).expect("a writable directory");
    let line = command_line(server, &file, &format!("--once {options}"));
    run_vesta(&Vec::from_iter(line.split_whitespace()), "").await
}

#[track_caller]
fn assert_fails(output: &Output, message: &str) {
    assert!(output.code == Some(1) && output.stderr.contains(message), "{output:?}");
}

/// Starts a server that creates the probe's account for the password in `file`.
async fn start_with_probe_account(file: &Path, settings: &str) -> SingleServer {
    std::fs::write(file, PASSWORD).expect("a writable directory");
    let settings = format!("administration.probe_password_file = {file:?}\n{settings}");
    start_server(&settings).await
}

struct RunningProbe {
    process: Process,
    address: SocketAddr,
}

impl RunningProbe {
    fn start(server: &SingleServer, password_file: &Path, options: &str, variables: &[(&str, &str)]) -> Self {
        let address = free_address(None);
        let mut environment = vec![("VESTA_ADMINISTRATION_HTTP".to_owned(), address.to_string())];
        environment.extend(variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())));
        let line = command_line(server, password_file, &format!("--interval=100ms {options}"));
        let arguments = Vec::from_iter(line.split_whitespace());
        let options = ProcessOptions { environment, ..ProcessOptions::default() };
        Self { process: Process::start("probe", &arguments, &server.directory().join("probe.log"), &options), address }
    }

    async fn metric(&self, series: &str) -> Option<i64> {
        http::fetch_metric(self.address, &format!("vesta_probe_{series}")).await
    }

    async fn wait_for(&self, series: &str, at_least: i64) {
        poll_until(series, async || self.metric(series).await.filter(|value| *value >= at_least)).await;
    }

    async fn wait_for_further_attempts(&self) {
        self.wait_for("attempts_total", self.metric("attempts_total").await.expect("a count") + 3).await;
    }
}

#[tokio::test]
async fn probe_gets_an_account_stores_nothing_and_reports_an_outage() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("password");
    let mut server = start_with_probe_account(&file, "clients.trusted_proxies = ['127.0.0.0/8']").await;
    let receiver = Receiver::start().await;
    let endpoint = format!("http://{}", receiver.http_address);
    let variables = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint.as_str()),
        ("OTEL_RESOURCE_ATTRIBUTES", "k8s.namespace.name=chat,k8s.pod.name=probe-1"),
    ];
    let mut probe = RunningProbe::start(&server, &file, "--allow-unknown-certificate --create-password", &variables);
    probe.wait_for("success", 1).await;
    probe.wait_for_further_attempts().await;
    assert_eq!(probe.metric(r#"failures_total{step="message"}"#).await, Some(0));
    for kind in ["archive", "offline"] {
        let stored = format!(r#"vesta_database_stored_messages_total{{kind="{kind}"}}"#);
        assert_eq!(http::fetch_metric(server.http_address, &stored).await, Some(0));
    }
    assert_eq!(ctl_json(&server.endpoints, "audit list").await["items"], serde_json::json!([]));

    server.process.kill().await;
    probe.wait_for(r#"failing{step="connect"}"#, 1).await;
    assert_eq!(probe.metric("success").await, Some(0));
    server.restart().await;
    probe.wait_for("success", 1).await;
    let users = server.endpoints.run_ctl_with_retry(&["user", "list", DOMAIN], "").await;
    assert!(users.starts_with("vesta-probe-") && users.lines().count() == 1, "{users}");

    assert!(probe.process.terminate().await.success());
    let pushed = receiver.received_telemetry();
    let attempts = pushed.counts_by_series.keys().find(|series| series.starts_with("vesta_probe_attempts")).unwrap();
    assert!(attempts.ends_with(r#"{"namespace": "chat", "pod": "probe-1"}"#), "{attempts}");
}

#[tokio::test]
async fn probe_is_left_out_of_analytics_webhooks_and_the_user_search() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let settings = "modules.search.enabled = true\nplugins.private_ranges = ['127.0.0.1']";
    let mut server = start_with_probe_account(file.path(), settings).await;
    server.process.wait_for_log("created the probe's account").await;
    let endpoints = &server.endpoints;
    ctl_json(endpoints, &format!("webhook add crm http://{} --events login", free_address(None))).await;
    probe_once(&server, PASSWORD, &trust_option(&server)).await.expect_success();
    endpoints.add_user(&format!("rob@{DOMAIN}")).await;
    let mut rob = TestClient::new_online("rob", user_config(endpoints, "rob", PASSWORD)).await;

    ctl_json(endpoints, &format!("analytics refresh {DOMAIN}")).await;
    let totals = poll_until("the login's count", async || {
        let days = ctl_json(endpoints, &format!("analytics daily {DOMAIN} --days 2")).await;
        let days = days["items"].as_array()?;
        let total = |figure: &str| days.iter().filter_map(|day| day[figure].as_u64()).sum::<u64>();
        (total("logins") > 0).then(|| ["logins", "messages"].map(total))
    })
    .await;
    assert_eq!(totals, [1, 0]);
    let deliveries = poll_until("the login's event", async || {
        let deliveries = ctl_json(endpoints, "webhook deliveries crm").await;
        deliveries["items"].as_array().map(Vec::len).filter(|count| *count > 0)
    })
    .await;
    assert_eq!(deliveries, 1);
    let query = "<query xmlns='jabber:iq:search'><nick>rob</nick></query>";
    let found = to_xml(&rob.send_iq(&format!("type='set' to='search.{DOMAIN}'"), query).await);
    assert_eq!(found.matches("<item").count(), 1, "{found}");
}

#[tokio::test]
#[ignore = "needs Python: tests/run --ci"]
async fn previous_probe_account_is_removed_after_a_grace_period() {
    const BACKDATE: &str = "import sqlite3, sys\n\
        with sqlite3.connect(sys.argv[1]) as database: database.execute('UPDATE accounts SET created_at = 1')";
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut server = start_with_probe_account(file.path(), "").await;
    server.process.wait_for_log("created the probe's account").await;
    add_users(&server.endpoints, &["vesta-probe-0000000000", "vesta-probe-team"]).await;
    server.process.kill().await;
    let database = server.endpoints.admin_data_directory.join("vesta.db");
    run_program("python3", &["-c", BACKDATE, database.to_str().unwrap()]).await;
    server.restart().await;
    server.process.wait_for_log("removed the probe's previous account").await;
    let users = server.endpoints.run_ctl_with_retry(&["user", "list", DOMAIN], "").await;
    assert!(users.lines().count() == 2 && !users.contains("0000000000"), "{users}");
}

#[tokio::test]
async fn refusal_is_an_outage_only_after_the_probe_has_had_access() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for (setting, step) in [("allowed_networks = ['192.0.2.0/24']", "tls"), ("providers = ['anonymous']", "login")] {
        let mut server = start_with_probe_account(file.path(), &format!("authentication.{setting}")).await;
        let probe = RunningProbe::start(&server, file.path(), &trust_option(&server), &[]);
        probe.wait_for(&format!("failing{{step={step:?}}}"), 1).await;
        assert_eq!(probe.metric("awaiting_access").await, Some(1));
        server.process.kill().await;
        probe.wait_for(r#"failing{step="connect"}"#, 1).await;
        assert_eq!(probe.metric("awaiting_access").await, Some(0));
    }

    let server = start_with_probe_account(file.path(), "").await;
    let probe = RunningProbe::start(&server, file.path(), &trust_option(&server), &[]);
    probe.wait_for("success", 1).await;
    let account = server.endpoints.run_ctl_with_retry(&["user", "list", DOMAIN], "").await;
    server.endpoints.run_ctl_with_retry(&["user", "lock", account.trim()], "").await;
    probe.wait_for(r#"failing{step="login"}"#, 1).await;
    assert_eq!(probe.metric("awaiting_access").await, Some(0));

    // The probe gets a new password before the routers do.
    let other = server.directory().join("other");
    std::fs::write(&other, PASSWORD.repeat(2)).unwrap();
    RunningProbe::start(&server, &other, &trust_option(&server), &[]).wait_for("awaiting_access", 1).await;
}

#[tokio::test]
async fn probe_follows_new_passwords_and_certificates_but_refuses_an_expired_one() {
    let directory = tempfile::tempdir().unwrap();
    let server = SingleServer::start().await;
    server.endpoints.add_user(&format!("ann@{DOMAIN}")).await;
    assert_fails(&probe_once(&server, PASSWORD, "--user=ann").await, "the step tls failed");
    assert_fails(&probe_once(&server, "short", "").await, "at least 20");

    let served = &server.endpoints.certificate;
    let password = directory.path().join("password");
    let trusted = directory.path().join("trusted");
    std::fs::write(&password, "wrong").unwrap();
    std::fs::copy(&served.certificate_path, &trusted).unwrap();
    let mut probe =
        RunningProbe::start(&server, &password, &format!("--user=ann --server-certificate={}", trusted.display()), &[]);
    probe.wait_for(r#"failing{step="login"}"#, 1).await;
    std::fs::write(&password, PASSWORD).unwrap();
    probe.wait_for("success", 1).await;

    // The probe gets the next certificate before the server does.
    std::fs::rename(Certificate::generate(directory.path()).certificate_path, &trusted).unwrap();
    probe.wait_for_further_attempts().await;
    assert_eq!(probe.metric(r#"failures_total{step="tls"}"#).await, Some(0));

    let key = KeyPair::from_pem(&std::fs::read_to_string(&served.key_path).unwrap()).unwrap();
    let mut expired = CertificateParams::new([DOMAIN.to_owned()]).unwrap();
    expired.not_after = date_time_ymd(2001, 1, 1);
    std::fs::write(&served.certificate_path, expired.self_signed(&key).unwrap().pem()).unwrap();
    server.process.signal("HUP").await;
    probe.process.wait_for_log("expired").await;
    let options = format!("--user=ann --allow-unknown-certificate {}", trust_option(&server));
    assert_fails(&probe_once(&server, PASSWORD, &options).await, "expired");
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn probe_sends_a_directory_password_only_to_a_verified_server() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let slapd = Slapd::start(&ca, &person_ldif("ann")).await;
    let mut options = ldap_options(&ca, &[format!("ldap://{}", slapd.ldap_address)], "");
    options.overrides = options.overrides.replace(", 'internal'", "");
    let server = SingleServer::start_with(&options).await;
    probe_once(&server, "ann's password", &format!("--user=ann@{DOMAIN} {}", trust_option(&server)))
        .await
        .expect_success();
    assert_fails(
        &probe_once(&server, "ann's password", "--user=ann --allow-unknown-certificate").await,
        "no mechanism",
    );
}

#[tokio::test]
#[ignore = "needs Node.js: tests/run --ci"]
async fn probe_logs_in_with_client_credentials() {
    let directory = tempfile::tempdir().unwrap();
    let address = free_address(None);
    let _provider = start_oidc_provider(address.port(), &directory.path().join("log")).await;
    let settings = format!(
        "authentication.providers = ['oidc']\n[authentication.oidc]\nissuer = 'http://{address}'\nclient_id = 'vesta'\n\
         client_secret = '{CLIENT_SECRET}'\naudiences = ['monitor']"
    );
    let server = start_server(&settings).await;
    let options =
        format!("--user=monitor --oidc-issuer=http://{address} --oidc-client-id=monitor {}", trust_option(&server));
    probe_once(&server, CLIENT_SECRET, &options).await.expect_success();
    assert_fails(&probe_once(&server, "wrong", &options).await, "invalid_client");
}

//! Tests the per-address limits and the TLS of the console's listeners (threats T10, T46).

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use reqwest::StatusCode;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use vesta_tests::deployment::{Certificate, Cluster, DOMAIN, Options, PASSWORD, SingleServer, free_address};
use vesta_tests::process::{Process, run_vesta};
use vesta_tests::{poll_until, with_timeout};

use super::{ApiClient, console_url, http_client, server_options};
use crate::fixtures::{connect_from, start_server, wait_until};

const ANN_JID: &str = "ann@vesta.example";
const TRUSTED_PROXY_SETTING: &str = "clients.trusted_proxies = ['127.0.0.1']\n";
const LIVENESS_REQUEST: &str = "GET /plugins/restapi/v1/system/liveness HTTP/1.1\r\nHost: localhost\r\n\r\n";

fn console_address(process: &Process) -> SocketAddr {
    let port = console_url(process).rsplit(':').next().and_then(|port| port.parse().ok()).expect("a port");
    (Ipv4Addr::LOCALHOST, port).into()
}

fn encode_form(fields: &[(&str, &str)]) -> String {
    url::form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
}

/// Tries to log in with a wrong password, as a proxy that forwards for the address `client`.
async fn try_wrong_password(http: &reqwest::Client, url: &str, client: &str, account: &str) -> StatusCode {
    let request = http.post(format!("{url}/login")).body(encode_form(&[("account", account), ("password", "wrong")]));
    request.header("x-forwarded-for", client).send().await.expect("a response").status()
}

/// Sends a request and returns the response's status, or `None` if the server has closed the connection.
async fn response_status(stream: &mut TcpStream, request: &str) -> Option<u16> {
    stream.write_all(request.as_bytes()).await.ok()?;
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(with_timeout("a response", stream.read_u8()).await.ok()?);
    }
    String::from_utf8_lossy(&head).split(' ').nth(1)?.parse().ok()
}

#[tokio::test]
async fn all_notations_of_an_ip_address_share_one_login_throttle() {
    let server = SingleServer::start_with(&server_options(TRUSTED_PROXY_SETTING)).await;
    let http = http_client();
    let url = console_url(&server.process);
    let ipv6 = ["2001:db8:1:2::1", "[2001:db8:1:2::2]:4711", "[2001:db8:1:2:ffff::3]", "192.0.2.9, 2001:db8:1:2::4"];
    let ipv4 = ["192.0.2.7", "::ffff:192.0.2.7", "192.0.2.7:4711", "[::ffff:192.0.2.7]:1, ::ffff:127.0.0.1"];
    for (spellings, neighbour) in [(ipv6, "2001:db8:1:3::1"), (ipv4, "192.0.2.8")] {
        for client in spellings.iter().cycle().take(10) {
            assert_eq!(try_wrong_password(&http, &url, client, ANN_JID).await, 401, "{client}");
        }
        for client in spellings {
            assert_eq!(try_wrong_password(&http, &url, client, ANN_JID).await, 429, "{client}");
        }
        assert_eq!(try_wrong_password(&http, &url, neighbour, ANN_JID).await, 401);
    }
}

#[tokio::test]
async fn password_api_secret_and_sso_attempts_are_throttled_per_network() {
    let directory = tempfile::tempdir().unwrap();
    let secret = directory.path().join("secret");
    std::fs::write(&secret, "right").unwrap();
    let settings = format!(
        "{TRUSTED_PROXY_SETTING}limits.failed_logins = 12\nlimits.exempt = ['2001:db8:e::/48']\nconsole.openfire_secret_file = {secret:?}"
    );
    let server = SingleServer::start_with(&server_options(&settings)).await;
    let http = http_client();
    let url = console_url(&server.process);
    let get = async |path: &str, client: String| {
        let request = http.get(format!("{url}{path}")).header("authorization", "wrong");
        request.header("x-forwarded-for", client).send().await.unwrap().status()
    };
    for number in 1..=13 {
        let account = format!("user{number}");
        let expected = if number <= 12 { 401 } else { 429 };
        assert_eq!(try_wrong_password(&http, &url, &format!("2001:db8:1::{number}"), &account).await, expected);
        assert_eq!(get("/plugins/restapi/v1/users", format!("2001:db8:2::{number}")).await, expected);
        // An exempt address may fail logins for many different accounts. It is still throttled per account, and for the
        // API secret.
        assert_eq!(try_wrong_password(&http, &url, "2001:db8:e::1", &account).await, 401);
        assert_eq!(
            try_wrong_password(&http, &url, "2001:db8:e::1", ANN_JID).await,
            if number <= 10 { 401 } else { 429 }
        );
        assert_eq!(get("/plugins/restapi/v1/users", "2001:db8:e::1".into()).await, expected);
    }
    for number in 1..=201 {
        assert_eq!(get("/login/oidc", format!("2001:db8:3::{number}")).await == 429, number > 200);
    }
}

#[tokio::test]
async fn one_address_cannot_take_all_connections() {
    let server =
        SingleServer::start_with(&server_options(&format!("{TRUSTED_PROXY_SETTING}limits.exempt = ['127.0.0.4']")))
            .await;
    let address = console_address(&server.process);
    let mut open_connections = Vec::new();
    for number in 1..=65 {
        let expected = (number <= 64).then_some(200);
        let header = format!("PROXY TCP6 2001:db8::{number} 2001:db8:f::1 1 2\r\n");
        for (source, header, expected) in [(2, "", expected), (1, &header, expected), (4, "", Some(200))] {
            let mut stream = connect_from(source, address).await;
            assert_eq!(
                response_status(&mut stream, &format!("{header}{LIVENESS_REQUEST}")).await,
                expected,
                "{source}, {number}"
            );
            open_connections.push(stream);
        }
    }
    assert_eq!(response_status(&mut connect_from(3, address).await, LIVENESS_REQUEST).await, Some(200));
    open_connections.clear();
    poll_until("the address to be below its limit", async || {
        response_status(&mut connect_from(2, address).await, LIVENESS_REQUEST).await
    })
    .await;
}

#[tokio::test]
async fn pending_proxied_requests_count_against_the_clients_connection_limit() {
    let server = SingleServer::start_with(&server_options(&format!(
        "{TRUSTED_PROXY_SETTING}limits.connections_per_address = 2"
    )))
    .await;
    let address = console_address(&server.process);
    let mut open_connections = Vec::new();
    for (client, expected) in [("2001:db8::1", 100), ("2001:db8::2", 100), ("2001:db8::3", 429), ("192.0.2.7", 100)] {
        let head = format!(
            "POST /login HTTP/1.1\r\nHost: localhost\r\nX-Forwarded-For: {client}\r\nExpect: 100-continue\r\nContent-Length: 9\r\n\r\n"
        );
        let mut stream = connect_from(1, address).await;
        assert_eq!(response_status(&mut stream, &head).await, Some(expected), "{client}");
        open_connections.push(stream);
    }
}

#[tokio::test]
async fn connections_over_the_rate_limit_are_closed() {
    let server = SingleServer::start_with(&server_options("limits.connections_per_second = 0.1")).await;
    let address = console_address(&server.process);
    assert_eq!(response_status(&mut connect_from(2, address).await, LIVENESS_REQUEST).await, Some(200));
    wait_until("a refusal", async || {
        response_status(&mut connect_from(2, address).await, LIVENESS_REQUEST).await.is_none()
    })
    .await;
    assert_eq!(response_status(&mut connect_from(3, address).await, LIVENESS_REQUEST).await, Some(200));
}

#[tokio::test]
async fn a_banned_address_can_only_list_and_lift_bans() {
    let server =
        SingleServer::start_with(&server_options(&format!("{TRUSTED_PROXY_SETTING}limits.exempt = ['192.0.2.7']")))
            .await;
    let http = http_client();
    let url = console_url(&server.process);
    let api = ApiClient::new(&server.process, &server.endpoints, "operator").await;
    for address in ["2001:db8::1", "192.0.2.7", "127.0.0.2", "127.0.0.1"] {
        server.endpoints.run_ctl_with_retry(&["ban", "add", address], "").await;
    }
    for (client, expected) in [("2001:db8::2", 403), ("2001:db8:1::1", 401), ("192.0.2.7", 401)] {
        assert_eq!(try_wrong_password(&http, &url, client, ANN_JID).await, expected, "{client}");
    }
    assert_eq!(
        response_status(&mut connect_from(2, console_address(&server.process)).await, LIVENESS_REQUEST).await,
        Some(403)
    );
    assert_eq!(api.request("GET /domains", Value::Null).await.0, 403);
    api.request_ok("DELETE /bans/127.0.0.1", Value::Null).await;
    api.get("/domains").await;
}

#[tokio::test]
async fn automatic_ban_also_applies_to_the_console() {
    let server = SingleServer::start_with(&server_options("limits.failed_logins = 1")).await;
    let mut config = server.endpoints.client_config(ANN_JID, 0);
    config.password = "wrong".into();
    assert!(vesta_client::Client::connect(config).await.is_err());
    let address = console_address(&server.process);
    poll_until("the ban", async || {
        response_status(&mut connect_from(1, address).await, LIVENESS_REQUEST).await.filter(|it| *it == 403)
    })
    .await;
}

fn https_options(extra_settings: &str) -> Options {
    server_options(&format!(
        "console.https = '127.0.0.1:0'\nclients.certificate_reload_interval = '1 s'\n{extra_settings}"
    ))
}

/// An HTTPS client that trusts only one certificate file, and resolves `name` to loopback.
fn client_trusting(certificate: &Path, name: &str) -> Option<reqwest::Client> {
    let root = reqwest::Certificate::from_pem(&std::fs::read(certificate).ok()?).ok()?;
    let builder = reqwest::Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none());
    builder.resolve(name, (Ipv4Addr::LOCALHOST, 0).into()).tls_certs_only([root]).build().ok()
}

/// Waits until the console presents this certificate for the server name `name`.
async fn wait_for_certificate(process: &Process, certificate: &Path, name: &str) {
    let url = format!("https://{name}:{}/assets/console.css", console_address(process).port());
    let response =
        poll_until("the certificate", async || client_trusting(certificate, name)?.get(&url).send().await.ok()).await;
    assert_eq!(response.status(), 200);
}

/// Checks the first host's certificate, its renewal, and the certificate of a host that is added at run time.
async fn check_host_certificates(process: &Process, access: &vesta_tests::deployment::Endpoints, data: &Path) {
    let file = &access.certificate.certificate_path;
    wait_for_certificate(process, file, DOMAIN).await;
    Certificate::generate(file.parent().expect("a directory"));
    wait_for_certificate(process, file, &format!("admin.{DOMAIN}")).await;
    access.run_ctl_with_retry(&["domain", "add", "new.example"], "").await;
    wait_for_certificate(process, &data.join("certificates/new.example.crt.pem"), "new.example").await;
}

#[tokio::test]
async fn https_serves_current_host_certificates_in_one_process() {
    let server = SingleServer::start_with(&https_options("")).await;
    check_host_certificates(&server.process, &server.endpoints, &server.endpoints.admin_data_directory).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn https_serves_current_host_certificates_on_a_router() {
    let cluster = Cluster::start_with(&https_options("")).await;
    check_host_certificates(&cluster.routers[1].process, &cluster.endpoints, &cluster.routers[1].data_directory())
        .await;
}

#[tokio::test]
async fn dedicated_https_certificate_gives_https_setup_link_and_secure_cookies() {
    let directory = tempfile::tempdir().unwrap();
    let own = Certificate::generate_for(directory.path(), vec!["localhost".into()]);
    let plain = free_address(None);
    let settings = format!(
        "limits.handshake_timeout = '3 s'\nclients.certificate_reload_interval = '1 s'\n\
         [console]\nhttp = '{plain}'\nhttps = '127.0.0.1:0'\ncertificate = {:?}\nkey = {:?}",
        own.certificate_path, own.key_path
    );
    let server = start_server(&settings).await;
    let mut silent = connect_from(1, console_address(&server.process)).await;
    let https = client_trusting(&own.certificate_path, "localhost").unwrap();
    let url = console_url(&server.process);
    let link = server.endpoints.run_ctl_with_retry(&["console", "setup"], "").await;
    assert!(link.starts_with("https://localhost:") && link.starts_with(&url), "{link}");
    let token = link.trim().split_once('=').unwrap().1;
    let fields = encode_form(&[("token", token), ("account", ANN_JID), ("password", PASSWORD), ("repeated", PASSWORD)]);
    let cookie = |response: reqwest::Response| response.headers()["set-cookie"].to_str().unwrap().to_owned();
    let secure = cookie(https.post(format!("{url}/setup")).body(fields.clone()).send().await.unwrap());
    assert_eq!(secure.matches("; Secure").count(), 1, "{secure}");
    let insecure = cookie(http_client().post(format!("http://{plain}/login")).body(fields).send().await.unwrap());
    assert!(!insecure.contains("Secure"), "{insecure}");

    Certificate::generate_for(directory.path(), vec!["localhost".into()]);
    wait_for_certificate(&server.process, &own.certificate_path, "localhost").await;
    assert!(with_timeout("the handshake timeout", silent.read_u8()).await.is_err());
    let (_, metrics) = vesta_tests::http::get(server.http_address, "/metrics").await.unwrap();
    assert!(metrics.contains("{kind=\"console\",domain=\"localhost\"}"));
    assert!(!server.process.read_log().contains("without TLS"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn missing_host_certificate_error_names_the_setting_and_the_fix() {
    let mut cluster = Cluster::start_with(&https_options("")).await;
    std::fs::remove_file(&cluster.endpoints.certificate.key_path).unwrap();
    let router = &mut cluster.routers[2];
    router.process.kill().await;
    router.restart();
    assert_eq!(router.process.wait_for_exit().await.code(), Some(78));
    let log = router.process.read_log();
    assert!(log.contains("vesta: console.https: ") && log.contains("set console.certificate"), "{log}");
}

#[tokio::test]
async fn config_check_covers_the_console_and_the_database_url() {
    let directory = tempfile::tempdir().unwrap();
    let own = Certificate::generate(directory.path());
    let file = directory.path().join("vesta.toml");
    let files = |key: &Path| format!("certificate = {}\nkey = {}", json!(own.certificate_path), json!(key));
    for (table, code, message) in [
        (format!("https = ':9443'\n{}", files(&own.key_path)), 0, ""),
        ("http = '[::1]:9090'".into(), 0, ""),
        ("http = ':9090'\nenabled = false".into(), 0, ""),
        ("http = ':9090'".into(), 0, "warning: console.http listens on 0.0.0.0:9090 without TLS"),
        (format!("https = ':9443'\n{}", files(&own.certificate_path)), 78, "console.certificate: "),
        (files(&own.key_path), 78, "it needs console.https"),
        ("https = ':9443'\ncertificate = 'a.pem'".into(), 78, "set both"),
        ("[storage]\nurl = 'x'".into(), 78, "storage.url: "),
        ("https = ':9090'\nhttp = 'localhost:9090'".into(), 78, "console.https: "),
    ] {
        std::fs::write(&file, format!("[console]\n{table}")).unwrap();
        let output = run_vesta(&["config", "check", file.to_str().unwrap()], "").await;
        assert_eq!(output.code, Some(code), "{table}: {output:?}");
        assert!(
            output.stderr.contains(message) && output.stderr.is_empty() == message.is_empty(),
            "{table}: {output:?}"
        );
    }
}

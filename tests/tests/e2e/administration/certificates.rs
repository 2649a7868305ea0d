//! Tests uploaded certificates with real TLS handshakes. `tests/suites/browser` tests the file formats that OpenSSL
//! writes.

use std::net::SocketAddr;
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};
use serde_json::{Value, json};
use vesta_tests::deployment::{Cluster, DOMAIN, Options, SingleServer};

use super::{ApiClient, console_url, server_options};
use crate::fixtures::{wait_until, write_file};

const HOST: &str = "new.example";
const UPLOAD: &str = "PUT /certificates/new.example";

struct Ca(CertifiedIssuer<'static, KeyPair>);

impl Ca {
    fn new() -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "Verona CA");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a CA"))
    }

    /// The input of an upload for the names, which spaces separate.
    fn issue(&self, names: &str, years: std::ops::Range<i32>) -> Value {
        let mut params = CertificateParams::new(Vec::from_iter(names.split(' ').map(String::from))).expect("names");
        params.not_before = date_time_ymd(years.start, 1, 1);
        params.not_after = date_time_ymd(years.end, 1, 1);
        let key = KeyPair::generate().expect("a key");
        json!({ "certificate": params.signed_by(&key, &self.0).expect("a certificate").pem(), "private_key": key.serialize_pem() })
    }

    /// Whether a client that trusts only this CA completes a handshake.
    async fn verifies(&self, address: SocketAddr, name: &'static str) -> bool {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(self.0.der().clone()).expect("a root");
        let config =
            rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
                .with_safe_default_protocol_versions()
                .expect("versions")
                .with_root_certificates(roots)
                .with_no_client_auth();
        let socket = tokio::net::TcpStream::connect(address).await.expect("a listener");
        tokio_rustls::TlsConnector::from(Arc::new(config))
            .connect(name.try_into().expect("a name"), socket)
            .await
            .is_ok()
    }

    async fn wait_until_verifies(&self, address: SocketAddr, expected: bool) {
        wait_until("the certificate", async || self.verifies(address, HOST).await == expected).await;
    }
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn uploaded_certificate_reaches_every_node_until_it_is_removed() {
    let options = Options::with_overrides("console.https = '127.0.0.1:0'\nclients.certificate_reload_interval = '1 s'");
    let mut cluster = Cluster::start_with(&options).await;
    let ca = Ca::new();
    let file = cluster.directory().join("combined.pem");
    let input = ca.issue("new.example *.new.example", 2020..2200);
    std::fs::write(&file, ["private_key", "certificate"].map(|part| input[part].as_str().unwrap()).concat()).unwrap();
    for host in [HOST, "eu.new.example"] {
        cluster.endpoints.run_ctl_with_retry(&["domain", "add", host], "").await;
    }
    cluster.endpoints.run_ctl_with_retry(&["certificate", "upload", HOST, file.to_str().unwrap()], "").await;
    cluster.add_manager().await;
    cluster.wait_until_ready().await;
    let mut listeners = cluster.endpoints.direct_tls_addresses.clone();
    for router in &cluster.routers {
        listeners.push(console_url(&router.process).replace("https://localhost", "127.0.0.1").parse().unwrap());
    }
    for &address in &listeners {
        ca.wait_until_verifies(address, true).await;
        assert!(ca.verifies(address, "eu.new.example").await, "a subdomain uses the wildcard");
    }
    cluster.endpoints.run_ctl_with_retry(&["certificate", "remove", HOST], "").await;
    for address in listeners {
        ca.wait_until_verifies(address, false).await;
    }
}

#[tokio::test]
async fn unusable_or_oversized_certificate_is_refused_and_the_upload_survives_a_restart() {
    let mut server = SingleServer::start_with(&server_options("")).await;
    let ca = Ca::new();
    let client = async |grant: &str| ApiClient::new(&server.process, &server.endpoints, grant).await;
    let api = client("administrator").await;
    api.request_ok("POST /domains", json!({ "name": HOST })).await;
    let own = client("administrator --domain new.example").await;
    let good = ca.issue(HOST, 2020..2200);
    own.request_ok(UPLOAD, good.clone()).await;
    let secret = good["private_key"].as_str().unwrap().lines().nth(2).unwrap();
    let with_key = |key: Value| json!({ "certificate": good["certificate"], "private_key": key });
    for (input, cause) in [
        (ca.issue("*.new.example", 2020..2200), "is for *.new.example, not for new.example"),
        (ca.issue(HOST, 2020..2021), "expired at 2021-01-01"),
        (ca.issue(HOST, 2199..2200), "not valid before"),
        (ca.issue(&vec![HOST; 2000].join(" "), 2020..2200), "at most 32 KiB"),
        (with_key(ca.issue(HOST, 2020..2200)["private_key"].take()), "does not belong"),
        (with_key(Value::Null), "no private key"),
        (with_key(format!("{secret}!").into()), "key is damaged"),
    ] {
        let (status, problem) = own.request(UPLOAD, input).await;
        assert!(status.is_client_error() && problem.to_string().contains(cause), "{cause}: {problem}");
    }
    let first = client(&format!("administrator --domain {DOMAIN}")).await;
    for (api, status) in [(&own, 403), (&first, 403), (&api, 409)] {
        assert_eq!(api.request(&format!("PUT /certificates/{DOMAIN}"), ca.issue(DOMAIN, 2020..2200)).await.0, status);
    }
    wait_until("the report", async || own.get_field_values("/certificates", "issuer").await == ["Verona CA"]).await;
    for path in ["/audit", "/certificates", "/settings?domain=new.example&limit=1000"] {
        assert!(!api.get(path).await.to_string().contains(secret), "{path}");
    }
    server.restart().await;
    ca.wait_until_verifies(server.endpoints.direct_tls_addresses[0], true).await;
    assert!(!server.process.read_log().contains(secret));
}

/// Whether a handshake with these arguments of `openssl s_client` shows the certificate of this upload.
async fn shows(address: SocketAddr, arguments: &str, upload: &Value) -> bool {
    let output = tokio::process::Command::new("openssl")
        .args(["s_client", "-connect", &address.to_string()])
        .args(arguments.split(' '))
        .stdin(std::process::Stdio::null())
        .output();
    let output = output.await.expect("openssl runs");
    let certificate = upload["certificate"].as_str().expect("a certificate");
    String::from_utf8_lossy(&output.stdout).contains(certificate.trim())
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn each_name_gets_its_own_certificate_or_that_of_its_parent() {
    let server = SingleServer::start_with(&server_options("")).await;
    let api = ApiClient::new(&server.process, &server.endpoints, "administrator").await;
    let ca = Ca::new();
    let wildcard = ca.issue("new.example *.new.example", 2020..2200);
    let own = ca.issue("own.new.example", 2020..2200);
    let rooms = ca.issue("rooms.new.example", 2020..2200);
    api.request_ok("POST /domains", json!({ "name": HOST })).await;
    api.request_ok(UPLOAD, wildcard.clone()).await;
    for host in ["eu.new.example", "own.new.example", "deep.eu.new.example"] {
        api.request_ok("POST /domains", json!({ "name": host })).await;
    }
    api.request_ok("PUT /certificates/own.new.example", own.clone()).await;
    api.request_ok("PUT /certificates/rooms.new.example", rooms.clone()).await;

    let direct_tls = server.endpoints.direct_tls_addresses[0];
    for (name, expected) in [
        ("new.example", &wildcard),
        ("XMPP.new.example", &wildcard),
        ("eu.new.example", &wildcard),
        ("xmpp.eu.new.example", &wildcard),
        ("own.new.example", &own),
        ("xmpp.own.new.example", &own),
        ("rooms.new.example", &rooms),
        ("pubsub.new.example", &wildcard),
    ] {
        assert!(shows(direct_tls, &format!("-servername {name}"), expected).await, "{name}");
    }
    assert!(!shows(direct_tls, "-servername deep.eu.new.example", &wildcard).await, "a wildcard covers one label");
    let starttls = server.endpoints.starttls_addresses[0];
    assert!(shows(starttls, "-noservername -starttls xmpp -xmpphost own.new.example", &own).await);
    assert_eq!(api.get("/certificates/eu.new.example").await["inherited_from"], HOST);

    // The administrator of the parent may change its services' certificates, but not what another domain uses.
    let parent = ApiClient::new(&server.process, &server.endpoints, "administrator --domain new.example").await;
    assert_eq!(parent.request(UPLOAD, ca.issue(HOST, 2020..2200)).await.0, 403);
    assert_eq!(parent.request("DELETE /certificates/new.example", Value::Null).await.0, 403);
    assert_eq!(parent.request("PUT /certificates/own.new.example", own.clone()).await.0, 403);
    parent.request_ok("DELETE /certificates/rooms.new.example", Value::Null).await;
    assert!(shows(direct_tls, "-servername rooms.new.example", &wildcard).await);
    let stranger = ca.issue("rooms.unknown.example", 2020..2200);
    assert_eq!(api.request("PUT /certificates/rooms.unknown.example", stranger).await.0, 404);

    api.request_ok("DELETE /certificates/new.example", Value::Null).await;
    assert_eq!(api.get("/certificates/eu.new.example").await["source"], "generated");
    assert_eq!(parent.request(UPLOAD, wildcard).await.0, 403);
}

#[tokio::test]
async fn certificate_of_a_service_is_deleted_with_its_domain() {
    let server = SingleServer::start_with(&server_options("")).await;
    let api = ApiClient::new(&server.process, &server.endpoints, "administrator").await;
    api.request_ok("POST /domains", json!({ "name": HOST })).await;
    let rooms = Ca::new().issue("rooms.new.example", 2020..2200);
    api.request_ok("PUT /certificates/rooms.new.example", rooms).await;
    api.request_ok("DELETE /domains/new.example", Value::Null).await;
    api.request_ok("POST /domains", json!({ "name": HOST })).await;
    assert_eq!(api.request("DELETE /certificates/rooms.new.example", Value::Null).await.0, 404);
}

#[tokio::test]
async fn configured_files_serve_a_service_and_the_hosts_under_a_wildcard() {
    let directory = tempfile::tempdir().expect("a directory");
    let ca = Ca::new();
    let wildcard = ca.issue("new.example *.new.example", 2020..2200);
    let rooms = ca.issue("rooms.new.example", 2020..2200);
    let keys = |name: &str, upload: &Value| {
        let write =
            |part: &str| write_file(directory.path(), &format!("{name}.{part}"), upload[part].as_str().unwrap());
        format!("certificate = '{}'\nkey = '{}'", write("certificate"), write("private_key"))
    };
    let config = format!(
        "console.http = '127.0.0.1:0'
        [[hosts]]
        domain = '{DOMAIN}'
        [[hosts]]
        domain = 'eu.new.example'
        [[hosts]]
        domain = 'new.example'
        {}
        [[hosts.subdomain_certificates]]
        domain = 'Rooms.new.example'
        {}",
        keys("wildcard", &wildcard),
        keys("rooms", &rooms),
    );
    let server = SingleServer::start_with(&Options::with_overrides(&config)).await;
    let direct_tls = server.endpoints.direct_tls_addresses[0];
    assert!(shows(direct_tls, "-servername rooms.new.example", &rooms).await);
    assert!(shows(direct_tls, "-servername eu.new.example", &wildcard).await);

    let api = ApiClient::new(&server.process, &server.endpoints, "administrator").await;
    wait_until("the report", async || api.request("GET /certificates/eu.new.example", Value::Null).await.0 == 200)
        .await;
    assert_eq!(api.request("PUT /certificates/rooms.new.example", rooms).await.0, 409);
    let own = ca.issue("eu.new.example", 2020..2200);
    api.request_ok("PUT /certificates/eu.new.example", own.clone()).await;
    assert!(shows(direct_tls, "-servername eu.new.example", &own).await);
}

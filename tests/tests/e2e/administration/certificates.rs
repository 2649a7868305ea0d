//! Tests uploaded certificates with real TLS handshakes. `tests/suites/browser` tests the file formats that OpenSSL
//! writes.

use std::net::SocketAddr;
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};
use serde_json::{Value, json};
use vesta_tests::deployment::{Cluster, DOMAIN, Options, SingleServer};

use super::{ApiClient, console_url, server_options};
use crate::fixtures::wait_until;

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
        assert!(!ca.verifies(address, "eu.new.example").await, "the wildcard took over another host");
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

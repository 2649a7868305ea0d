//! Tests federation with other servers, and external components.

mod certificates;
pub mod components;
mod dns;
mod faults;
mod gateways;
mod interop;
mod outages;
mod peer;
mod piggybacking;
mod servers;
mod upgrade;
pub mod user;

use std::net::SocketAddr;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair};
use serde_json::Value;
use tempfile::TempDir;
use vesta_tests::deployment::{Certificate, Endpoints, Options, SingleServer, free_address};

use crate::fixtures::ctl_json;

/// A CA that issues certificates with only the serverAuth usage, as public CAs do.
struct TestCa {
    issuer: CertifiedIssuer<'static, KeyPair>,
    directory: TempDir,
}

/// Certificate parameters with explicit validity dates, because ejabberd cannot parse rcgen's defaults.
fn certificate_params(names: &[String]) -> CertificateParams {
    let mut parameters = CertificateParams::new(names).expect("plain names");
    parameters.not_before = rcgen::date_time_ymd(2020, 1, 1);
    parameters.not_after = rcgen::date_time_ymd(2049, 1, 1);
    parameters
}

impl TestCa {
    fn new(name: &str) -> Self {
        let mut parameters = certificate_params(&[]);
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.distinguished_name.push(DnType::CommonName, name);
        let issuer = CertifiedIssuer::self_signed(parameters, KeyPair::generate().expect("a key")).expect("a CA");
        let ca = Self { issuer, directory: tempfile::tempdir().expect("a directory") };
        std::fs::write(ca.certificate_path(), ca.issuer.pem()).expect("a writable directory");
        ca
    }

    fn certificate_path(&self) -> String {
        self.directory.path().join("ca.pem").display().to_string()
    }

    /// Issues a certificate for a domain and its subdomains. The result's `der` field holds the CA's certificate, for
    /// clients to trust.
    fn issue(&self, domain: &str, usages: &[ExtendedKeyUsagePurpose]) -> Certificate {
        let mut parameters = certificate_params(&[domain.into(), format!("*.{domain}")]);
        parameters.distinguished_name.push(DnType::CommonName, domain);
        parameters.extended_key_usages = [&[ExtendedKeyUsagePurpose::ServerAuth], usages].concat();
        let pair = KeyPair::generate().expect("a key");
        let [certificate_path, key_path] =
            ["crt", "key"].map(|it| self.directory.path().join(format!("{domain}.{it}")));
        std::fs::write(&certificate_path, parameters.signed_by(&pair, &self.issuer).expect("a certificate").pem())
            .expect("a writable directory");
        std::fs::write(&key_path, pair.serialize_pem()).expect("a writable directory");
        Certificate { der: self.issuer.der().clone(), certificate_path, key_path }
    }
}

/// A domain with its certificate and the address of its federation listener.
struct FederatedDomain {
    domain: &'static str,
    certificate: Certificate,
    address: SocketAddr,
}

impl FederatedDomain {
    fn new(domain: &'static str, ca: &TestCa) -> Self {
        Self { domain, certificate: ca.issue(domain, &[]), address: free_address(None) }
    }

    /// The server options for this domain. `federation` is extra TOML for the `[federation]` table.
    fn server_options(&self, trusted: &TestCa, federation: &str) -> Options {
        let Self { domain, certificate: Certificate { certificate_path: certificate, key_path: key, .. }, address } =
            self;
        Options::with_overrides(&format!(
            "hosts = [{{ domain = '{domain}', certificate = {certificate:?}, key = {key:?} }}]\n\
             [federation]\nstarttls = ['{address}']\nca = ['{}']\n{federation}",
            trusted.certificate_path()
        ))
    }

    /// The TOML line that gives another server a static route to this domain.
    fn route_setting(&self) -> String {
        format!("routes.'{}' = '{}'\n", self.domain, self.address)
    }

    /// Starts a single process with the accounts `romeo` and `juliet`.
    async fn start(&self, trusted: &TestCa, federation: &str) -> SingleServer {
        let mut single = SingleServer::start_with(&self.server_options(trusted, federation)).await;
        self.add_users(&mut single.endpoints).await;
        single
    }

    async fn add_users(&self, access: &mut Endpoints) {
        access.certificate = self.certificate.clone();
        for name in ["romeo", "juliet"] {
            access.add_user(&format!("{name}@{}", self.domain)).await;
        }
    }
}

/// Returns the last row of `vesta ctl federation list` for the peer `domain`. That row belongs to the local virtual
/// host, not to its MUC service.
async fn peer_status(access: &Endpoints, domain: &str) -> Value {
    let list = ctl_json(access, "federation list").await;
    list["items"]
        .as_array()
        .and_then(|items| items.iter().rfind(|it| it["peer"] == domain))
        .cloned()
        .unwrap_or_default()
}

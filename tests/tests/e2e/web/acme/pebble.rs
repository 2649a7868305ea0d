//! Runs Pebble with its stock behaviour: it rejects some nonces, reuses some authorizations and delays validations.

use std::net::SocketAddr;
use std::path::Path;

use serde_json::json;
use tempfile::TempDir;
use vesta_tests::deployment::{Certificate, free_address};
use vesta_tests::poll_until;
use vesta_tests::process::{Process, system_program};

use crate::fixtures::{start_program, wait_for_listener};

pub const BINDING_KEY: &str = "dGhlIGtleSB0aGF0IGJpbmRzIHRoZSB0ZXN0J3MgYWNjb3VudD8_Pw";

pub struct Pebble {
    pub process: Process,
    pub address: SocketAddr,
    pub management: SocketAddr,
    pub certificate: Certificate,
    _dns: Process,
    dns_address: SocketAddr,
    dns_management: SocketAddr,
    pub directory: TempDir,
}

fn launch(program: &str, arguments: &str, directory: &Path) -> Process {
    let arguments = Vec::from_iter(arguments.split(' '));
    let log = directory.join(format!("{program}.log"));
    start_program(program, &system_program(program), &arguments, &log)
}

async fn launch_pebble(directory: &Path, address: SocketAddr, dns: SocketAddr) -> Process {
    let process = launch("pebble", &format!("-config {}/pebble.json -dnsserver {dns}", directory.display()), directory);
    wait_for_listener("Pebble", address).await;
    process
}

impl Pebble {
    /// Every name resolves to 127.0.0.1, and is validated at `http_port`.
    pub async fn start(http_port: u16, requires_binding: bool) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let [address, management, dns_address, dns_management] = [(); 4].map(|()| free_address(None));
        let certificate = Certificate::generate_for(directory.path(), vec!["127.0.0.1".into()]);
        let config = json!({ "pebble": {
            "listenAddress": address, "managementListenAddress": management, "httpPort": http_port, "tlsPort": 1,
            "certificate": certificate.certificate_path, "privateKey": certificate.key_path,
            "externalAccountBindingRequired": requires_binding, "externalAccountMACKeys": { "KEY_ID": BINDING_KEY },
        }});
        std::fs::write(directory.path().join("pebble.json"), config.to_string()).expect("a writable directory");
        let arguments =
            format!("-dns01={dns_address} -management={dns_management} -defaultIPv6= -http01= -https01= -tlsalpn01=");
        let _dns = launch("pebble-challtestsrv", &arguments, directory.path());
        let process = launch_pebble(directory.path(), address, dns_address).await;
        Self { process, address, management, certificate, _dns, dns_address, dns_management, directory }
    }

    /// Pebble forgets its accounts and certificates.
    pub async fn restart(&mut self) {
        self.process.kill().await;
        self.process = launch_pebble(self.directory.path(), self.address, self.dns_address).await;
    }

    /// The keys of `[acme]` for this server, or for a proxy in front of it.
    pub fn settings(&self, address: SocketAddr) -> String {
        format!("directory = 'https://{address}/dir'\nca = {:?}\n", self.certificate.certificate_path)
    }

    pub fn client(&self) -> reqwest::Client {
        let root = reqwest::Certificate::from_der(&self.certificate.der).expect("a certificate");
        reqwest::Client::builder().no_proxy().http1_only().tls_certs_only([root]).build().expect("a client")
    }

    /// Points `name` to a loopback address at which nothing listens, or back.
    pub async fn set_misdirected(&self, name: &str, is_misdirected: bool) {
        let url = format!("http://{}/{}-a", self.dns_management, if is_misdirected { "add" } else { "clear" });
        let body = json!({ "host": name, "addresses": ["127.0.0.2"] });
        poll_until("the DNS change", async || self.client().post(&url).json(&body).send().await.ok()).await;
    }

    pub fn count_in_log(&self, text: &str) -> usize {
        self.process.read_log().matches(text).count()
    }
}

//! Starts Vesta, Prosody or ejabberd behind one interface, and logs users in to it.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use tokio::task::JoinSet;
use vesta_client::xmpp::{BareJid, Jid};
use vesta_client::{Client, Config, Security, Trust, account};
use vesta_tests::deployment::{DOMAIN, PASSWORD, SingleServer, free_address};
use vesta_tests::process::run_program;

use super::next_item;
use crate::fixtures::start_server;

pub const RAISED_LIMIT_SETTINGS: &str = "limits.bytes_per_second = '1 GiB'\nlimits.stanzas_per_second = 100000.0\n";

pub struct Server {
    pub implementation: &'static str,
    pub domain: &'static str,
    pub starttls_address: SocketAddr,
    /// The WebSocket URL and the BOSH URL.
    pub websocket_and_bosh_urls: [String; 2],
    pub vesta_server: Option<SingleServer>,
    trust: Trust,
    third_party_server: Option<(PathBuf, TempDir)>,
}

impl Server {
    pub async fn start_vesta(extra_settings: &str) -> Self {
        let http = free_address(None);
        let proxy = free_address(None);
        let options = format!(
            "{RAISED_LIMIT_SETTINGS}web.http = ['{http}']\nweb.public_url = 'http://{http}'\nclients.require_tls = false\nmodules.registration.enabled = true\nmodules.search.enabled = true\n\
             proxy = {{ enabled = true, listen = ['{proxy}'], public_host = '127.0.0.1' }}\n{extra_settings}"
        );
        let single = start_server(&options).await;
        let starttls_address = single.endpoints.starttls_addresses[0];
        let trust = single.endpoints.trust();
        let websocket_and_bosh_urls = [format!("ws://{http}/ws"), format!("http://{http}/http-bind")];
        Self {
            implementation: "vesta",
            domain: DOMAIN,
            starttls_address,
            websocket_and_bosh_urls,
            vesta_server: Some(single),
            trust,
            third_party_server: None,
        }
    }

    pub async fn start_third_party(implementation: &'static str) -> Self {
        Self::start_third_party_with(implementation, &[]).await
    }

    /// `options` go to the server's script in `loadtest/peers`.
    pub async fn start_third_party_with(implementation: &'static str, options: &[&str]) -> Self {
        let script = PathBuf::from(format!("{}/../loadtest/peers/{implementation}", env!("CARGO_MANIFEST_DIR")));
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().to_string_lossy();
        let script_output = run_program(&script, &[&["start", &path, "--services"], options].concat()).await;
        let address = |name| {
            script_output
                .split_whitespace()
                .find_map(|it| it.strip_prefix(name)?.parse::<SocketAddr>().ok())
                .expect(name)
        };
        let port = address("http=").port();
        let certificate = std::fs::read(directory.path().join("clients.pem")).expect("a certificate");
        let trust = Trust::only_pem(&certificate).expect("a certificate");
        let websocket_and_bosh_urls =
            [format!("ws://localhost:{port}/xmpp-websocket"), format!("http://localhost:{port}/http-bind")];
        Self {
            implementation,
            domain: "localhost",
            starttls_address: address("starttls="),
            websocket_and_bosh_urls,
            vesta_server: None,
            trust,
            third_party_server: Some((script, directory)),
        }
    }

    pub fn vesta_server(&self) -> &SingleServer {
        self.vesta_server.as_ref().expect("the server is Vesta")
    }

    pub fn directory(&self) -> &Path {
        match &self.third_party_server {
            Some((_, directory)) => directory.path(),
            None => self.vesta_server().directory(),
        }
    }

    pub fn certificate_path(&self) -> PathBuf {
        match &self.vesta_server {
            Some(vesta) => vesta.endpoints.certificate.certificate_path.clone(),
            None => self.directory().join("clients.pem"),
        }
    }

    /// Ends the server with SIGKILL.
    pub async fn kill(&mut self) {
        if let Some(vesta) = &mut self.vesta_server {
            return vesta.process.kill().await;
        }
        let processes = std::fs::read_to_string(self.directory().join("processes")).expect("the script's list");
        let id = processes.split_whitespace().next().expect("a process id");
        run_program("sh", &["-c", "kill -KILL \"$0\"", id]).await;
    }

    /// Stops the server in an orderly way if it runs, and starts it with the same data.
    pub async fn restart(&mut self) {
        if let Some(vesta) = &mut self.vesta_server {
            if vesta.process.is_running() {
                vesta.process.terminate().await;
            }
            vesta.restart().await;
        } else if let Some((script, directory)) = &self.third_party_server {
            run_program(script, &["restart", &directory.path().to_string_lossy()]).await;
        }
    }

    /// Returns `prefix` followed by the server's domain. `prefix` ends with `@` or `.`, or is empty.
    pub fn jid(&self, prefix: &str) -> Jid {
        Jid::parse(&format!("{prefix}{}", self.domain)).expect("a JID")
    }

    pub fn config(&self, name: &str) -> Config {
        let config = Config::new(&format!("{name}@{}", self.domain), PASSWORD).expect("a JID");
        let config = config
            .with_server("127.0.0.1", self.starttls_address.port(), Security::StartTls)
            .with_trust(self.trust.clone());
        let mut config = Config { require_tls: false, reconnect: None, ..config };
        // ejabberd 23.01 offers channel binding, but supports no binding type that works with TLS 1.3.
        config.mechanisms.retain(|it| self.implementation != "ejabberd" || !it.is_plus());
        config
    }

    pub async fn log_in_romeo_and_juliet(&self) -> (User, User) {
        for name in ["romeo", "juliet"] {
            account::register(&self.config(name)).await.expect("the registration");
        }
        (User::new_online(self.config("romeo")).await, User::new_online(self.config("juliet")).await)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some((script, directory)) = &self.third_party_server
            && let Err(error) = std::process::Command::new(script).arg("stop").arg(directory.path()).status()
        {
            eprintln!("cannot stop {}: {error}", self.implementation);
        }
    }
}

/// A client whose events are discarded.
pub struct User {
    pub client: Client,
    pub jid: Jid,
    pub account: BareJid,
    _event_task: JoinSet<()>,
}

impl User {
    pub async fn new_online(config: Config) -> Self {
        let (client, events) = Client::connect(config).await.expect("the login");
        let mut tasks = JoinSet::new();
        tasks.spawn(events.discard());
        let jid = Jid::from(client.jid().expect("a session"));
        let user = Self { account: jid.to_bare(), client, jid, _event_task: tasks };
        user.send_presence().await;
        user
    }

    /// Sends available presence, and waits for the server's echo.
    pub async fn send_presence(&self) {
        let own = self.jid.clone();
        let mut presence = self.stanzas(move |it| it.from.as_ref() == Some(&own));
        self.set_available().await.expect("a session");
        next_item(&mut presence).await;
    }
}

impl std::ops::Deref for User {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

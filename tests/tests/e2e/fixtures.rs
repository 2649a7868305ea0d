//! The set-up, commands and client actions that many end-to-end tests share.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::Value;
use tokio::net::{TcpSocket, TcpStream, ToSocketAddrs};
use vesta_client::Config;
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options, SingleServer};
use vesta_tests::ledger::check::{ArchiveMode, Summary, find_violations, summarize};
use vesta_tests::ledger::clients::{Workload, WorkloadClients};
use vesta_tests::player::{TestClient, subscribe};
use vesta_tests::process::{Process, ProcessOptions};
use vesta_tests::{poll_until, with_timeout};
use vesta_xmpp::Element;

/// The indices of the two connection managers.
pub const MANAGER_A: usize = 0;
pub const MANAGER_B: usize = 1;

/// Adds the test accounts to a cluster, and makes Romeo and Juliet contacts.
pub async fn add_test_accounts(cluster: &Cluster) {
    add_users(&cluster.endpoints, &["romeo", "juliet", "tybalt"]).await;
    let romeo = cluster.endpoints.client_config(&account_jid("romeo"), MANAGER_A);
    let juliet = cluster.endpoints.client_config(&account_jid("juliet"), MANAGER_B);
    subscribe(&romeo, &juliet, true).await;
}

pub fn account_jid(name: &str) -> String {
    format!("{name}@{DOMAIN}")
}

pub async fn online_client(cluster: &Cluster, name: &str, resource: &str, manager: usize) -> TestClient {
    let config = cluster.endpoints.client_config(&format!("{}/{resource}", account_jid(name)), manager);
    TestClient::new_online(name, config).await
}

/// Sends messages from `from` to `to` until one arrives, because a message may be bounced during a leader change. A
/// message that is neither delivered nor bounced is resent after a timeout, as a user would do, and the test's output
/// reports how many were.
pub async fn send_until_delivered(from: &mut TestClient, to: &mut TestClient) {
    let recipient = to.address().to_owned();
    let delivery = with_timeout("a message to arrive", async {
        let mut unanswered = 0;
        loop {
            let id = from.fresh_id();
            from.send(&format!("<message to='{recipient}' type='chat' id='{id}'><body>Hark</body></message>")).await;
            let arrived = to.wait_for("a message or its error", |it| it.attribute("id") == Some(&id));
            let refused = from.wait_for("an error", |it| it.attribute("id") == Some(&id));
            tokio::select! {
                _ = arrived => break,
                _ = refused => {}
                () = tokio::time::sleep(RESEND_TIMEOUT) => unanswered += 1,
            }
        }
        if unanswered > 0 {
            println!("{unanswered} messages to {recipient} were neither delivered nor answered in {RESEND_TIMEOUT:?}");
        }
    });
    delivery.await;
}

/// The time to wait before resending an unanswered message.
pub const RESEND_TIMEOUT: Duration = Duration::from_secs(10);

/// Tries until a login works.
pub async fn retry_login(cluster: &Cluster, name: &str, resource: &str, manager: usize) -> TestClient {
    let config = cluster.endpoints.client_config(&format!("{}/{resource}", account_jid(name)), manager);
    poll_until(&format!("a login of {name}"), async || {
        let mut player = TestClient::new(name, config.clone());
        player.try_log_in().await.ok().map(|()| player)
    })
    .await
}

#[allow(clippy::disallowed_methods)] // The duration is only printed; no assertion depends on it.
pub fn start_timer(label: &str) -> impl FnOnce() + use<'_> {
    let started_at = Instant::now();
    move || println!("{label}: {} ms", started_at.elapsed().as_millis())
}

/// Creates an account and brings it online with the resource `pc`.
pub async fn new_user(access: &Endpoints, name: &str, manager: usize) -> TestClient {
    access.add_user(&format!("{name}@{DOMAIN}")).await;
    TestClient::new_online(name, access.client_config(&format!("{name}@{DOMAIN}/pc"), manager)).await
}

pub fn to_xml(element: &Element) -> String {
    String::from_utf8_lossy(&element.to_bytes("")).replace('"', "'")
}

pub async fn wait_for_text(player: &mut TestClient, words: &str) -> Element {
    player.wait_for(words, |it| to_xml(it).contains(words)).await
}

/// Runs `vesta ctl` with `command`, split at spaces, and returns its output.
pub async fn run_ctl(access: &Endpoints, command: &str) -> String {
    access.run_ctl_with_retry(&Vec::from_iter(command.split(' ')), "").await
}

pub async fn ctl_json(access: &Endpoints, command: &str) -> Value {
    serde_json::from_str(&run_ctl(access, &format!("--json {command}")).await).expect("JSON")
}

/// Opens a stream over TLS without authenticating. Returns the client and the stream features.
pub async fn open_tls_stream(config: Config) -> (TestClient, Element) {
    let mut player = TestClient::new("client", config);
    player.connect().await;
    player.start_tls().await;
    player.open_stream().await;
    let features = player.receive_element().await;
    (player, features)
}

pub async fn restart(server: &mut SingleServer) {
    server.process.terminate().await;
    server.restart().await;
}

pub fn write_file(directory: &Path, name: &str, text: &str) -> String {
    std::fs::write(directory.join(name), text).expect("a writable directory");
    directory.join(name).display().to_string()
}

pub fn test_source_path(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

/// Connects from 127.0.0.`source`.
pub async fn connect_from(source: u8, to: SocketAddr) -> TcpStream {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, source], 0).into()).expect("a loopback address");
    socket.connect(to).await.expect("the listener is open")
}

pub async fn provider_of(access: &Endpoints, name: &str) -> Value {
    ctl_json(access, &format!("user show {}", account_jid(name))).await["provider"].take()
}

/// Like [`poll_until`], for a condition without a value.
pub async fn wait_until(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    poll_until(description, async || condition().await.then_some(())).await;
}

/// Waits until `program` accepts TCP connections.
pub async fn wait_for_listener(program: &str, address: impl ToSocketAddrs) {
    poll_until(&format!("{program} to listen"), async || TcpStream::connect(&address).await.ok()).await;
}

/// Starts a single process with these settings on top of the harness's.
pub async fn start_server(overrides: &str) -> SingleServer {
    SingleServer::start_with(&Options::with_overrides(overrides)).await
}

/// Starts another program than Vesta, with the default options.
pub fn start_program(name: &str, program: &Path, arguments: &[&str], log: &Path) -> Process {
    Process::start_program(name, program, arguments, log, &ProcessOptions::default())
}

pub async fn add_users(access: &Endpoints, names: &[&str]) {
    for name in names {
        access.add_user(&account_jid(name)).await;
    }
}

/// Adds the test accounts, and brings Romeo and Juliet online at different connection managers.
pub async fn romeo_and_juliet(cluster: &Cluster) -> (TestClient, TestClient) {
    add_test_accounts(cluster).await;
    let romeo = online_client(cluster, "romeo", "orchard", MANAGER_A).await;
    (romeo, online_client(cluster, "juliet", "balcony", MANAGER_B).await)
}

/// Logs the workload's clients in and starts their traffic.
pub async fn start_workload(plan: Workload, run_id: &str, access: &Endpoints) -> WorkloadClients {
    let mut workload = WorkloadClients::start(plan, run_id, access, access.clone()).await;
    workload.start_sending();
    workload
}

/// Stops the traffic, and asserts that the history and the archives break no delivery rule.
pub async fn stop_and_verify(mut workload: WorkloadClients) -> Summary {
    workload.stop_and_drain().await;
    let history = workload.into_history(ArchiveMode::Enabled).await;
    let summary = summarize(&history);
    println!("{summary:#?}");
    assert_eq!(find_violations(&history), []);
    summary
}

/// Sends SIGTERM, and asserts that the process exits with code 0.
pub async fn assert_stops_cleanly(process: &mut Process) {
    assert_eq!(process.terminate().await.code(), Some(0), "{}", process.read_log());
}

/// Whether a build of the server knows the keys in `configuration`.
pub async fn accepts_configuration(program: impl AsRef<std::ffi::OsStr>, configuration: &str) -> bool {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(&file, configuration).expect("a writable file");
    let mut check = tokio::process::Command::new(program);
    check.env_clear().args(["config", "check", "--config"]).arg(file.path());
    check.output().await.expect("the program starts").status.success()
}

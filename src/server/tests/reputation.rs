//! Contract tests for both address reputation stores: one connection manager's local store, and the shared one in a
//! real Redis.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tokio::net::TcpSocket;
use vesta_connection_manager::reputation::{LocalReputation, LoginFailureCounts, ReputationStore};
use vesta_server::compose::RedisReputation;
use vesta_server::config::secrets::Credentials;
use vesta_xmpp::BareJid;

const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));
const OTHER_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 8));
const HOUR: Duration = Duration::from_secs(3600);
/// How long failures are remembered in tests that wait for them to expire.
const SHORT_TTL: Duration = Duration::from_millis(200);

fn account(localpart: &str) -> BareJid {
    BareJid::parse(&format!("{localpart}@capulet.example")).expect("a JID")
}

/// A Redis server for one test, killed on drop.
struct Redis {
    process: Child,
    port: ReservedPort,
    url: String,
    _directory: tempfile::TempDir,
}

/// A port that the kernel gives to no other socket, but on which Redis may listen: both set `SO_REUSEADDR`. Until then,
/// the port refuses connections.
struct ReservedPort(TcpSocket);

impl ReservedPort {
    fn new() -> Self {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.set_reuseaddr(true).expect("a supported option");
        socket.bind((Ipv4Addr::LOCALHOST, 0).into()).expect("a port");
        Self(socket)
    }
}

impl fmt::Display for ReservedPort {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.local_addr().expect("the socket is bound").port().fmt(formatter)
    }
}

async fn eventually(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), wait)
        .await
        .unwrap_or_else(|_| panic!("timed out waiting for {description}"));
}

async fn connect(url: &str, manager: &str, failure_ttl: Duration) -> RedisReputation {
    let reputation =
        RedisReputation::new(&Credentials { url: url.into(), password: None }, manager, failure_ttl).expect("a URL");
    eventually("Redis to answer", async || reputation.sync_connection_counts(&[]).await.is_ok()).await;
    reputation
}

impl Redis {
    fn start() -> Self {
        Self::start_with("", &[])
    }

    fn start_with(config: &str, arguments: &[&str]) -> Self {
        let port = ReservedPort::new();
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("redis.conf");
        std::fs::write(&file, format!("bind 127.0.0.1\nport {port}\n{config}")).expect("a writable directory");
        let mut command = Command::new("redis-server");
        command.arg(file).args(arguments).current_dir(directory.path()).stdout(Stdio::null());
        let process = command.spawn().expect("redis-server is installed (Debian: redis-server)");
        Self { process, url: format!("redis://127.0.0.1:{port}"), port, _directory: directory }
    }

    fn run_cli(&self, command: &str) -> String {
        let output = Command::new("redis-cli").args(["-p", &self.port.to_string()]).args(command.split(' ')).output();
        String::from_utf8_lossy(&output.expect("redis-cli runs").stdout).into_owned()
    }

    /// Repeats a command until its answer contains `wanted`.
    async fn wait_for_reply(&self, command: &str, wanted: &str) {
        eventually(command, async || self.run_cli(command).contains(wanted)).await;
    }

    /// A primary and a replica that is in sync.
    async fn primary_and_replica() -> (Self, Self) {
        let primary = Self::start_with("repl-diskless-sync no", &[]);
        let replica = Self::start_with(&format!("replicaof 127.0.0.1 {}", primary.port), &[]);
        replica.wait_for_reply("INFO replication", "master_link_status:up").await;
        (primary, replica)
    }

    /// Connects a connection manager's reputation store, and waits until Redis answers.
    async fn connect_reputation_store(&self, manager: &str, failure_ttl: Duration) -> RedisReputation {
        connect(&self.url, manager, failure_ttl).await
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

async fn assert_counts_failures(reputation: &dyn ReputationStore) {
    let juliet = account("juliet");
    let nurse = account("nurse");
    assert_eq!(reputation.failures(ADDRESS, &juliet).await, Ok(LoginFailureCounts::default()));
    for times in 1..=3 {
        assert_eq!(
            reputation.record_failure(ADDRESS, &juliet).await,
            Ok(LoginFailureCounts { per_account: times, per_address: times })
        );
    }
    assert_eq!(reputation.failures(ADDRESS, &nurse).await, Ok(LoginFailureCounts { per_account: 0, per_address: 3 }));
    assert_eq!(reputation.failures(OTHER_ADDRESS, &juliet).await, Ok(LoginFailureCounts::default()));
    reputation.record_success(ADDRESS, &juliet).await.expect("the store responds");
    assert_eq!(reputation.failures(ADDRESS, &juliet).await, Ok(LoginFailureCounts { per_account: 0, per_address: 3 }));
}

/// Checks that failed logins expire. `reputation` must have a short expiry time.
async fn assert_failures_expire(reputation: &dyn ReputationStore) {
    let juliet = account("juliet");
    reputation.record_failure(OTHER_ADDRESS, &juliet).await.expect("the store responds");
    while reputation.failures(OTHER_ADDRESS, &juliet).await != Ok(LoginFailureCounts::default()) {
        tokio::time::sleep(SHORT_TTL / 10).await;
    }
}

async fn assert_bans_are_stored_and_expire(reputation: &dyn ReputationStore) {
    reputation.ban(ADDRESS, HOUR).await.expect("the store responds");
    reputation.ban(OTHER_ADDRESS, SHORT_TTL).await.expect("the store responds");
    let bans = async || reputation.sync_connection_counts(&[]).await.expect("the store responds").bans;
    assert!(bans().await.get(&ADDRESS).is_some_and(|remaining| (HOUR / 2..=HOUR).contains(remaining)));
    while bans().await.contains_key(&OTHER_ADDRESS) {
        tokio::time::sleep(SHORT_TTL / 10).await;
    }
    reputation.lift_ban(ADDRESS).await.expect("the store responds");
    assert!(bans().await.is_empty());
}

#[tokio::test]
async fn in_memory_reputation_tracks_failures_and_bans() {
    assert_counts_failures(&LocalReputation::default()).await;
    assert_failures_expire(&LocalReputation::new(SHORT_TTL)).await;
    assert_bans_are_stored_and_expire(&LocalReputation::default()).await;
}

#[tokio::test]
#[ignore = "needs Redis: tests/run --ci"]
async fn redis_reputation_tracks_failures_and_bans() {
    let redis = Redis::start();
    let reputation = redis.connect_reputation_store("cm-1", HOUR).await;
    assert_counts_failures(&reputation).await;
    assert_bans_are_stored_and_expire(&reputation).await;
    assert_failures_expire(&redis.connect_reputation_store("cm-2", SHORT_TTL).await).await;
}

#[tokio::test]
#[ignore = "needs Redis: tests/run --ci"]
async fn connection_managers_share_reputation_through_redis() {
    let redis = Redis::start();
    let (one, two, three) = tokio::join!(
        redis.connect_reputation_store("cm-1", HOUR),
        redis.connect_reputation_store("cm-2", HOUR),
        redis.connect_reputation_store("cm-3", HOUR)
    );
    one.record_failure(ADDRESS, &account("juliet")).await.expect("the store responds");
    assert_eq!(two.record_failure(ADDRESS, &account("juliet")).await.map(|failures| failures.per_account), Ok(2));

    one.sync_connection_counts(&[(ADDRESS, 40), (OTHER_ADDRESS, 1)]).await.expect("the store responds");
    two.sync_connection_counts(&[(ADDRESS, 2)]).await.expect("the store responds");
    let shared = three.sync_connection_counts(&[(ADDRESS, 500)]).await.expect("the store responds");
    assert_eq!(shared.connection_counts, [(ADDRESS, 42), (OTHER_ADDRESS, 1)].into());
    // A connection manager's report replaces its previous one.
    one.sync_connection_counts(&[]).await.expect("the store responds");
    let shared = three.sync_connection_counts(&[(ADDRESS, 500)]).await.expect("the store responds");
    assert_eq!(shared.connection_counts, [(ADDRESS, 2)].into());
}

/// A TCP proxy simulates a managed service's DNS name: new connections reach the current primary, and open ones stay at
/// the old one.
#[tokio::test]
#[ignore = "needs Redis: tests/run --ci"]
async fn reconnects_to_new_primary_after_demotion() {
    let (old, new) = Redis::primary_and_replica().await;
    let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let url = format!("redis://{}", listener.local_addr().unwrap());
    let (primary, current) = tokio::sync::watch::channel(old.port.to_string());
    let mut proxy = tokio::task::JoinSet::new();
    proxy.spawn(async move {
        let mut connections = tokio::task::JoinSet::new();
        while let Ok((mut client, _)) = listener.accept().await {
            let address = format!("127.0.0.1:{}", *current.borrow());
            let mut server = tokio::net::TcpStream::connect(address).await.unwrap();
            connections.spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut server).await });
        }
    });
    let reputation = connect(&url, "cm-1", HOUR).await;
    new.run_cli("REPLICAOF NO ONE");
    old.run_cli(&format!("REPLICAOF 127.0.0.1 {}", new.port));
    primary.send_replace(new.port.to_string());
    eventually("a ban to be stored", async || reputation.ban(ADDRESS, HOUR).await.is_ok()).await;
    assert_eq!(new.run_cli("ZCARD vesta:bans"), "1\n");
}

#[tokio::test]
#[ignore = "needs Redis: tests/run --ci"]
async fn sentinel_finds_the_primary_before_and_after_failover() {
    let (old, new) = Redis::primary_and_replica().await;
    let config = format!("sentinel monitor main 127.0.0.1 {} 1\nsentinel down-after-milliseconds main 500", old.port);
    let sentinel = Redis::start_with(&config, &["--sentinel"]);
    sentinel.wait_for_reply("SENTINEL REPLICAS main", "master-link-status\nok").await;
    let closed_port = ReservedPort::new();
    let url = format!("redis+sentinel://127.0.0.1:{closed_port},127.0.0.1:{}/main", sentinel.port);
    let reputation = connect(&url, "cm-1", HOUR).await;
    assert_counts_failures(&reputation).await;
    drop(old);
    eventually("a ban to be stored", async || reputation.ban(ADDRESS, HOUR).await.is_ok()).await;
    assert_eq!(new.run_cli("ZCARD vesta:bans"), "1\n");

    let misconfigured =
        RedisReputation::new(&Credentials { url: sentinel.url.clone(), password: None }, "cm-1", HOUR).unwrap();
    assert!(misconfigured.ban(ADDRESS, HOUR).await.unwrap_err().0.contains("redis+sentinel://"));
}

#[tokio::test]
#[ignore = "needs Redis: tests/run --ci"]
async fn redis_cluster_is_detected_and_survives_the_loss_of_the_listed_node() {
    let bus_ports = [(); 6].map(|()| ReservedPort::new());
    let config = |bus_port| {
        format!("cluster-enabled yes\ncluster-port {bus_port}\ncluster-node-timeout 1000\nrepl-diskless-sync no")
    };
    let mut nodes: Vec<_> = bus_ports.iter().map(|bus_port| Redis::start_with(&config(bus_port), &[])).collect();
    for node in &nodes {
        node.wait_for_reply("PING", "PONG").await;
    }
    let addresses: Vec<_> = nodes.iter().map(|node| format!("127.0.0.1:{}", node.port)).collect();
    nodes[0].run_cli(&format!("--cluster create {} --cluster-replicas 1 --cluster-yes", addresses.join(" ")));
    for node in &nodes {
        node.wait_for_reply("CLUSTER INFO", "cluster_state:ok").await;
    }
    for replica in &nodes[3..] {
        replica.wait_for_reply("INFO replication", "master_link_status:up").await;
    }
    let owner =
        nodes.iter().position(|node| node.run_cli("ZCARD {vesta}:bans") == "0\n").expect("one node has the slot");
    let reputation = nodes[owner].connect_reputation_store("cm-1", HOUR).await;
    assert_counts_failures(&reputation).await;
    assert_bans_are_stored_and_expire(&reputation).await;
    drop(nodes.remove(owner));
    eventually("a ban to be stored", async || reputation.ban(ADDRESS, HOUR).await.is_ok()).await;
    // A pipeline can still be redirected while the nodes agree on the new primary.
    let banned =
        async || reputation.sync_connection_counts(&[]).await.is_ok_and(|shared| shared.bans.contains_key(&ADDRESS));
    eventually("the ban to be read", banned).await;
}

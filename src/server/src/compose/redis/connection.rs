//! The connection to a Redis primary or a Redis Cluster, made on demand and again after a failover.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, select_ok};
use parking_lot::Mutex;
use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::cluster::ClusterClientBuilder;
use redis::cluster_async::ClusterConnection;
use redis::io::tcp::TcpSettings;
use redis::sentinel::{Sentinel, SentinelNodeConnectionInfo};
use redis::{
    AsyncConnectionConfig, Client, Cmd, ConnectionAddr, ConnectionInfo, ErrorKind, Pipeline, RedisConnectionInfo,
    RedisFuture, RedisResult, TlsMode, Value,
};

use super::url::RedisTarget;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Shorter than the connection manager's own timeout, so that a hung server causes an error here, and with it a
/// reconnect.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(700);
/// Closes a connection whose data stays unacknowledged. After a network outage, TCP's backoff would otherwise keep it
/// silent for about as long as the outage lasted.
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the cluster client retries a request, and the bounds of its wait before a retry.
const CLUSTER_RETRIES: u32 = 2;
const CLUSTER_RETRY_WAIT_MIN_MILLIS: u64 = 20;
const CLUSTER_RETRY_WAIT_MAX_MILLIS: u64 = 100;

/// A connection to a Redis primary or a Redis Cluster. Clones share it.
#[derive(Clone)]
pub(super) enum Connection {
    Primary(MultiplexedConnection),
    Cluster(ClusterConnection),
}

/// An attempt to connect. It is shared, so that it goes on when a caller stops waiting.
type ConnectAttempt = Shared<BoxFuture<'static, RedisResult<Connection>>>;

/// Connects to Redis on demand and caches the connection.
pub(super) struct Connector {
    state: Mutex<State>,
}

struct State {
    target: RedisTarget,
    /// The latest attempt to connect, which holds the connection once it has succeeded. If this is `None`, the next
    /// call starts a new attempt.
    attempt: Option<ConnectAttempt>,
}

impl Connector {
    pub(super) fn new(target: RedisTarget) -> Self {
        Self { state: Mutex::new(State { target, attempt: None }) }
    }

    /// Connects to `target` from the next call on.
    pub(super) fn set_target(&self, target: RedisTarget) {
        *self.state.lock() = State { target, attempt: None };
    }

    /// Runs `call`. After an error, including READONLY from a demoted primary, the next call looks for the primary
    /// again. A cluster connection stays, because it follows failovers itself and knows more nodes than the URL lists.
    pub(super) async fn with_connection<T, F>(&self, call: impl FnOnce(Connection) -> F) -> RedisResult<T>
    where
        F: Future<Output = RedisResult<T>>,
    {
        let attempt = self.current_attempt();
        let outcome = match attempt.clone().await {
            Ok(cluster @ Connection::Cluster(_)) => return call(cluster).await,
            Ok(primary) => call(primary).await,
            Err(error) => Err(error),
        };
        if outcome.is_err() {
            self.forget_connection(&attempt);
        }
        outcome
    }

    /// Returns the cached attempt, or starts one.
    fn current_attempt(&self) -> ConnectAttempt {
        let State { target, attempt } = &mut *self.state.lock();
        attempt.get_or_insert_with(|| connect(target.clone()).boxed().shared()).clone()
    }

    /// Makes the next call connect again, after a call that used the attempt `failed` has ended with an error.
    ///
    /// Concurrent calls fail together, so another caller may already have started a newer attempt. While that attempt
    /// is still connecting, it stays, so that a late error does not restart it. Any other attempt is dropped.
    fn forget_connection(&self, failed: &ConnectAttempt) {
        self.state.lock().attempt.take_if(|current| {
            let has_finished = current.peek().is_some();
            current.ptr_eq(failed) || has_finished
        });
    }
}

fn tcp_settings() -> TcpSettings {
    TcpSettings::default().set_user_timeout(TCP_USER_TIMEOUT)
}

/// Tries all servers listed in the URL concurrently, so that a dead one causes no delay.
async fn connect(target: RedisTarget) -> RedisResult<Connection> {
    let mut attempts = Vec::new();
    for seed in &target.seeds {
        match &target.sentinel_master {
            // A sentinel has either no password or the data nodes' password, so try both.
            Some(master) => {
                attempts.push(connect_through_sentinel(seed, RedisConnectionInfo::default(), master).boxed());
                if seed.redis_settings().password().is_some() {
                    // A sentinel has no databases to select, and 0 is the default.
                    let login = seed.redis_settings().clone().set_db(0);
                    attempts.push(connect_through_sentinel(seed, login, master).boxed());
                }
            }
            None => attempts.push(connect_directly(seed, &target.seeds).boxed()),
        }
    }
    let (connection, _slower_attempts) = select_ok(attempts).await?;
    Ok(connection)
}

async fn open_connection(client: Client) -> RedisResult<MultiplexedConnection> {
    let config = AsyncConnectionConfig::new().set_connection_timeout(Some(CONNECT_TIMEOUT));
    client.get_multiplexed_async_connection_with_config(&config.set_response_timeout(Some(RESPONSE_TIMEOUT))).await
}

/// Connects to `seed`, and asks it what kind of server it is. If it is a node of a Redis Cluster, connects to the
/// cluster through `all` the servers in the URL.
async fn connect_directly(seed: &ConnectionInfo, all: &[ConnectionInfo]) -> RedisResult<Connection> {
    let mut connection = open_connection(Client::open(seed.clone().set_tcp_settings(tcp_settings()))?).await?;
    let info: String = match redis::cmd("INFO").query_async(&mut connection).await {
        Ok(info) => info,
        // An ACL or a proxy may forbid INFO. In that case, treat the server as a primary.
        Err(error) if error.code().is_some() => String::new(),
        Err(error) => return Err(error),
    };
    let has = |ending: &str| info.lines().any(|line| line.ends_with(ending));
    let is_cluster_node = has("cluster_enabled:1");
    // Redis calls this field `redis_mode`, and Valkey calls it `server_mode`.
    let is_sentinel = has("_mode:sentinel");
    let is_replica = has("role:slave");
    if is_cluster_node {
        let builder = ClusterClientBuilder::new(all.to_vec())
            .tcp_settings(tcp_settings())
            .retries(CLUSTER_RETRIES)
            .min_retry_wait(CLUSTER_RETRY_WAIT_MIN_MILLIS)
            .max_retry_wait(CLUSTER_RETRY_WAIT_MAX_MILLIS);
        let client = builder.connection_timeout(CONNECT_TIMEOUT).response_timeout(RESPONSE_TIMEOUT).build()?;
        client.get_async_connection().await.map(Connection::Cluster)
    } else if is_sentinel {
        Err((ErrorKind::InvalidClientConfig, "the server is a sentinel; use redis+sentinel://HOST/MASTER").into())
    } else if is_replica {
        Err((ErrorKind::Client, "the server is a read-only replica").into())
    } else {
        Ok(Connection::Primary(connection))
    }
}

/// Logs in to the sentinel at `seed` with `login`, asks it for the primary named `master`, and connects to that
/// primary.
async fn connect_through_sentinel(
    seed: &ConnectionInfo,
    login: RedisConnectionInfo,
    master: &str,
) -> RedisResult<Connection> {
    let mut node = SentinelNodeConnectionInfo::default()
        .set_redis_connection_info(seed.redis_settings().clone())
        .set_tcp_settings(tcp_settings());
    if let ConnectionAddr::TcpTls { insecure, .. } = seed.addr() {
        node = node.set_tls_mode(if *insecure { TlsMode::Insecure } else { TlsMode::Secure });
    }
    let mut sentinel = Sentinel::build(vec![seed.clone().set_redis_settings(login)])?;
    let primary = sentinel.async_master_for(master, Some(&node)).await?;
    open_connection(primary).await.map(Connection::Primary)
}

impl Connection {
    /// The full name of a Redis key. In a Redis Cluster, a hash tag keeps all keys in one hash slot, as scripts and
    /// transactions require.
    pub(super) fn key(&self, name: &str) -> String {
        match self {
            Connection::Primary(_) => format!("vesta:{name}"),
            Connection::Cluster(_) => format!("{{vesta}}:{name}"),
        }
    }
}

impl ConnectionLike for Connection {
    fn req_packed_command<'a>(&'a mut self, command: &'a Cmd) -> RedisFuture<'a, Value> {
        match self {
            Connection::Primary(connection) => connection.req_packed_command(command),
            Connection::Cluster(connection) => connection.req_packed_command(command),
        }
    }

    fn req_packed_commands<'a>(
        &'a mut self,
        pipeline: &'a Pipeline,
        offset: usize,
        count: usize,
    ) -> RedisFuture<'a, Vec<Value>> {
        match self {
            Connection::Primary(connection) => connection.req_packed_commands(pipeline, offset, count),
            Connection::Cluster(connection) => connection.req_packed_commands(pipeline, offset, count),
        }
    }

    fn get_db(&self) -> i64 {
        match self {
            Connection::Primary(connection) => connection.get_db(),
            Connection::Cluster(connection) => connection.get_db(),
        }
    }
}

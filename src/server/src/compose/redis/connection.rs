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

/// A connection to a Redis primary or a Redis Cluster. Clones share it.
#[derive(Clone)]
pub(super) enum Connection {
    Primary(MultiplexedConnection),
    Cluster(ClusterConnection),
}

/// An attempt to connect. It is shared, so that it goes on when a caller stops waiting.
type ConnectAttempt = Shared<BoxFuture<'static, RedisResult<Connection>>>;

/// Connects to Redis on demand and caches the connection.
pub(super) struct Connector(Mutex<(RedisTarget, Option<ConnectAttempt>)>);

impl Connector {
    pub(super) fn new(target: RedisTarget) -> Self {
        Self(Mutex::new((target, None)))
    }

    /// Connects to `target` from the next call on.
    pub(super) fn set_target(&self, target: RedisTarget) {
        *self.0.lock() = (target, None);
    }

    /// Runs `call`. After an error, including READONLY from a demoted primary, the next call looks for the primary
    /// again. A cluster connection stays, because it follows failovers itself and knows more nodes than the URL lists.
    pub(super) async fn with_connection<T, F>(&self, call: impl FnOnce(Connection) -> F) -> RedisResult<T>
    where
        F: Future<Output = RedisResult<T>>,
    {
        let attempt = {
            let (target, attempt) = &mut *self.0.lock();
            attempt.get_or_insert_with(|| connect(target.clone()).boxed().shared()).clone()
        };
        let outcome = match attempt.clone().await {
            Ok(cluster @ Connection::Cluster(_)) => return call(cluster).await,
            Ok(primary) => call(primary).await,
            Err(error) => Err(error),
        };
        if outcome.is_err() {
            self.0.lock().1.take_if(|current| current.ptr_eq(&attempt) || current.peek().is_some());
        }
        outcome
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
                    attempts
                        .push(connect_through_sentinel(seed, seed.redis_settings().clone().set_db(0), master).boxed());
                }
            }
            None => attempts.push(connect_directly(seed, &target.seeds).boxed()),
        }
    }
    Ok(select_ok(attempts).await?.0)
}

async fn open_connection(client: Client) -> RedisResult<MultiplexedConnection> {
    let config = AsyncConnectionConfig::new().set_connection_timeout(Some(CONNECT_TIMEOUT));
    client.get_multiplexed_async_connection_with_config(&config.set_response_timeout(Some(RESPONSE_TIMEOUT))).await
}

async fn connect_directly(seed: &ConnectionInfo, all: &[ConnectionInfo]) -> RedisResult<Connection> {
    let mut connection = open_connection(Client::open(seed.clone().set_tcp_settings(tcp_settings()))?).await?;
    let info: String = match redis::cmd("INFO").query_async(&mut connection).await {
        Ok(info) => info,
        // An ACL or a proxy may forbid INFO. In that case, treat the server as a primary.
        Err(error) if error.code().is_some() => String::new(),
        Err(error) => return Err(error),
    };
    let has = |ending: &str| info.lines().any(|line| line.ends_with(ending));
    if has("cluster_enabled:1") {
        let builder = ClusterClientBuilder::new(all.to_vec())
            .tcp_settings(tcp_settings())
            .retries(2)
            .min_retry_wait(20)
            .max_retry_wait(100);
        let client = builder.connection_timeout(CONNECT_TIMEOUT).response_timeout(RESPONSE_TIMEOUT).build()?;
        client.get_async_connection().await.map(Connection::Cluster)
    } else if has("_mode:sentinel") {
        Err((ErrorKind::InvalidClientConfig, "the server is a sentinel; use redis+sentinel://HOST/MASTER").into())
    } else if has("role:slave") {
        Err((ErrorKind::Client, "the server is a read-only replica").into())
    } else {
        Ok(Connection::Primary(connection))
    }
}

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
    open_connection(sentinel.async_master_for(master, Some(&node)).await?).await.map(Connection::Primary)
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

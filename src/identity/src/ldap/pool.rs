//! Connections to the directory: pooled, with failover between its servers.

use std::sync::Arc;
use std::time::Duration;

use ldap3::{LdapConnAsync, LdapConnSettings, LdapError};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Config;
use super::result_codes::{describe_error, is_server_failure};
use crate::metrics;

/// How long a failed server is skipped. While all servers are skipped, logins fail immediately.
const FAILED_SERVER_BACKOFF: Duration = Duration::from_secs(3);
/// The maximum age of a pooled connection. Closing old connections also moves traffic back to the preferred server
/// after a failover.
const CONNECTION_AGE_MAX: Duration = Duration::from_secs(300);

/// A pooled connection to one LDAP server.
#[derive(Debug)]
pub(super) struct Connection {
    pub(super) ldap: ldap3::Ldap,
    server_index: usize,
    opened_at: Instant,
    /// Aborts the connection's task when it is dropped.
    _driver: JoinSet<Result<(), LdapError>>,
}

/// The use of a connection. A user's bind changes the connection's identity, so searches use separate connections.
#[derive(Clone, Copy)]
pub(super) enum ConnectionPurpose {
    Search,
    Bind,
}

#[derive(Debug)]
pub(super) struct Pool {
    config: Arc<Config>,
    tls: Arc<rustls::ClientConfig>,
    /// Limits the concurrent requests to `pool_size`.
    permits: Semaphore,
    /// The idle connections, indexed by [`ConnectionPurpose`].
    idle_connections: [Mutex<Vec<Connection>>; 2],
    /// The time and cause of each server's last failure. `None` while the server works.
    last_failure_by_server: Mutex<Vec<Option<(Instant, String)>>>,
}

/// A failed attempt on one server.
struct Failure {
    cause: String,
    /// Whether other requests to that server would fail too.
    is_server_failure: bool,
}

impl Pool {
    pub(super) fn new(config: Arc<Config>) -> Result<Self, String> {
        let tls = Arc::new(vesta_common::tls::client_config(config.ca_file.as_deref())?);
        let permits = Semaphore::new(config.pool_size);
        let last_failure_by_server = Mutex::new(vec![None; config.urls.len()]);
        Ok(Self { config, tls, permits, idle_connections: Default::default(), last_failure_by_server })
    }

    /// Connects to one server, with TLS as configured.
    pub(super) async fn connect(&self, server: usize) -> Result<Connection, String> {
        let settings = LdapConnSettings::new()
            .set_conn_timeout(self.config.timeout.0)
            .set_starttls(self.config.starttls)
            .set_config(self.tls.clone());
        let connected = Box::pin(LdapConnAsync::with_settings(settings, &self.config.urls[server])).await;
        metrics::count_request("ldap", "connect", connected.is_ok());
        let (driver, ldap) = connected.map_err(|error| {
            let cause = match &error {
                LdapError::LdapResult { result } => format!(
                    "the server refuses StartTLS ({result}); give it a certificate, use an ldaps:// URL, or set starttls = false to send \
                     passwords in plaintext"
                ),
                error => describe_error(error),
            };
            format!("cannot connect to {}: {cause}", self.config.urls[server])
        })?;
        Ok(Connection {
            ldap,
            server_index: server,
            opened_at: Instant::now(),
            _driver: JoinSet::from_iter([driver.drive()]),
        })
    }

    /// Binds as the service account, if there is one.
    pub(super) async fn bind_service_account(&self, connection: &mut Connection) -> Result<(), String> {
        let Config { bind_dn, bind_password, bind_password_file, timeout, .. } = &*self.config;
        if bind_dn.is_empty() {
            return Ok(());
        }
        let password = vesta_common::secret::resolve(bind_password.as_ref(), bind_password_file.as_deref())?;
        let password = password.ok_or("bind_dn needs bind_password or bind_password_file")?;
        let bound = connection
            .ldap
            .with_timeout(timeout.0)
            .simple_bind(bind_dn, &password)
            .await
            .and_then(ldap3::LdapResult::success);
        bound.map(drop).map_err(|error| format!("cannot bind as {bind_dn}: {}", describe_error(&error)))
    }

    /// Connects to one server. A connection for searches is also bound as the service account.
    async fn open(&self, server: usize, purpose: ConnectionPurpose) -> Result<Connection, String> {
        let mut connection = self.connect(server).await?;
        if matches!(purpose, ConnectionPurpose::Search) {
            self.bind_service_account(&mut connection).await?;
        }
        Ok(connection)
    }

    /// Runs a request on an idle connection. If that fails, each server is tried with a new one, beginning with
    /// `preferred_server`. Also returns the index of the server that has answered.
    pub(super) async fn with_connection<T, F>(
        &self,
        purpose: ConnectionPurpose,
        preferred_server: Option<usize>,
        request: impl Fn(ldap3::Ldap) -> F,
    ) -> Result<(T, usize), String>
    where
        F: Future<Output = Result<T, LdapError>>,
    {
        let permit = tokio::time::timeout(self.config.timeout.0, self.permits.acquire()).await;
        let _permit = permit.map_err(|_| "too many logins are waiting for the directory; raise pool_size")?;
        if let Some(connection) = self.take_idle(purpose, preferred_server) {
            match self.attempt(connection, purpose, &request).await {
                Ok(answer) => return Ok(answer),
                // The other idle connections have probably been closed too.
                Err(failure) if failure.is_server_failure => self.idle(purpose).lock().clear(),
                Err(_) => {}
            }
        }
        let mut causes = Vec::new();
        for server in self.servers_in_order(preferred_server) {
            if let Some(cause) = self.recent_failure(server) {
                causes.push(cause);
                continue;
            }
            let outcome = match self.open(server, purpose).await {
                Ok(connection) => self.attempt(connection, purpose, &request).await,
                Err(cause) => Err(Failure { cause, is_server_failure: true }),
            };
            self.record_outcome(server, outcome.as_ref().err());
            match outcome {
                Ok(answer) => return Ok(answer),
                Err(failure) => causes.push(failure.cause),
            }
        }
        Err(causes.join("; "))
    }

    /// Runs a request on one connection, and returns its result with the index of the connection's server. The
    /// connection returns to the pool only if the request succeeds.
    async fn attempt<T, F>(
        &self,
        connection: Connection,
        purpose: ConnectionPurpose,
        request: &impl Fn(ldap3::Ldap) -> F,
    ) -> Result<(T, usize), Failure>
    where
        F: Future<Output = Result<T, LdapError>>,
    {
        let server = connection.server_index;
        let outcome = request(connection.ldap.clone()).await;
        let operation = match purpose {
            ConnectionPurpose::Search => "search",
            ConnectionPurpose::Bind => "bind",
        };
        metrics::count_request("ldap", operation, outcome.is_ok());
        let value = outcome.map_err(|error| Failure {
            cause: format!("{}: {}", self.config.urls[server], describe_error(&error)),
            is_server_failure: is_server_failure(&error),
        })?;
        self.idle(purpose).lock().push(connection);
        Ok((value, server))
    }

    /// The indexes of all servers: the preferred one first, and the others in their configured order.
    fn servers_in_order(&self, preferred_server: Option<usize>) -> Vec<usize> {
        let mut servers = Vec::from_iter(0..self.config.urls.len());
        // The sort is stable, and `false` sorts before `true`.
        servers.sort_by_key(|server| Some(*server) != preferred_server);
        servers
    }

    /// Records the outcome of an attempt on a new connection. A server that has only refused the request still works.
    fn record_outcome(&self, server: usize, failure: Option<&Failure>) {
        match failure {
            Some(Failure { cause, is_server_failure: true }) => self.record_server_state(server, Some(cause)),
            Some(Failure { cause, is_server_failure: false }) => {
                self.record_server_state(server, None);
                tracing::warn!(cause, "an LDAP server has refused a request; run `vesta ctl ldap test`");
            }
            None => self.record_server_state(server, None),
        }
    }

    fn idle(&self, purpose: ConnectionPurpose) -> &Mutex<Vec<Connection>> {
        &self.idle_connections[purpose as usize]
    }

    /// Takes an idle connection to `server`, or to any server if it is `None` or has just failed.
    fn take_idle(&self, purpose: ConnectionPurpose, server: Option<usize>) -> Option<Connection> {
        let server = server.filter(|server| self.recent_failure(*server).is_none());
        let mut idle = self.idle(purpose).lock();
        idle.retain(|connection| connection.opened_at.elapsed() < CONNECTION_AGE_MAX);
        let index = idle.iter().rposition(|connection| server.is_none_or(|it| it == connection.server_index))?;
        Some(idle.remove(index))
    }

    /// The cause for which a server is skipped, if it is.
    fn recent_failure(&self, server: usize) -> Option<String> {
        let (at, cause) = self.last_failure_by_server.lock()[server].clone()?;
        (at.elapsed() < FAILED_SERVER_BACKOFF).then_some(cause)
    }

    /// Records the cause of a server's failure, or with `None` that it works. Logs only when its state changes.
    fn record_server_state(&self, server: usize, failure: Option<&String>) {
        let before = std::mem::replace(
            &mut self.last_failure_by_server.lock()[server],
            failure.map(|cause| (Instant::now(), cause.clone())),
        );
        match (before, failure) {
            (None, Some(cause)) => tracing::warn!(cause, "an LDAP server is unavailable; run `vesta ctl ldap test`"),
            (Some(_), None) => tracing::info!(server = self.config.urls[server], "the LDAP server is available again"),
            _ => {}
        }
    }
}

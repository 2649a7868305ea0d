//! Opens connections to PostgreSQL by libpq's rules for URLs and TLS.
//!
//! sqlx takes neither a socket nor a TLS configuration from its caller. Its own TLS refuses X.509 version 1 in every
//! mode, and trusts the public CAs in addition to `sslrootcert`. Where that matters, sqlx connects to a tunnel in this
//! process, which adds TLS.
//!
//! | module | subject |
//! |---|---|
//! | `role` | `target_session_attrs` |
//! | `transport` | connects to one host, with or without TLS |
//! | `tunnel` | forwards sqlx's connections over TLS |
//! | `channel_binding` | the login for `channel_binding=require` |
//! | `message` | the protocol messages that the tunnel uses |
//! | `target`, `address` | parse the URL and its list of hosts |
//! | `tls` | the TLS configuration, and the remedies for its errors |
//! | `verifier` | checks the server's certificate |

mod address;
mod channel_binding;
mod message;
mod role;
mod target;
mod tls;
mod transport;
mod tunnel;
mod verifier;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use parking_lot::Mutex;
use sqlx::{Connection, Executor, PgConnection};
use tokio::time::{sleep, timeout};

pub(crate) use self::role::Role;
pub(crate) use self::target::HostList;
use self::target::Target;
use self::transport::Dialer;
pub(crate) use self::transport::Endpoint;
use crate::fault::{DatabaseFault, OpenError};

/// The timeout for each host, if neither the URL nor the store sets one.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(15);
/// The delay between the attempts on two hosts. Attempts overlap, so that the timeouts of silent hosts do not add up.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Connects to one of the PostgreSQL servers that a URL names. It must outlive its connections.
pub struct PostgresConnector {
    /// The host that last succeeded comes first.
    hosts: Mutex<HostList>,
    default_timeout: Duration,
    has_connected: AtomicBool,
    dialer: Dialer,
}

impl PostgresConnector {
    /// Parses `url` without connecting. `password` takes precedence over a password in the URL.
    ///
    /// # Errors
    /// The URL is invalid, or its CA file is unreadable.
    pub fn new(url: &str, password: Option<&str>) -> Result<Self, OpenError> {
        Ok(Self::for_hosts(HostList::parse(url, password)?, DEFAULT_TIMEOUT))
    }

    pub(crate) fn for_hosts(hosts: HostList, default_timeout: Duration) -> Self {
        Self { hosts: Mutex::new(hosts), default_timeout, has_connected: false.into(), dialer: Dialer::default() }
    }

    /// Opens a connection to the first host that matches the URL's `target_session_attrs`.
    ///
    /// # Errors
    /// Each host is unavailable, refuses the connection, or does not match.
    pub async fn connect(&self) -> Result<PgConnection, OpenError> {
        self.connect_with_default(Role::Any).await
    }

    /// Like [`Self::connect`], but looks for `default` if the URL accepts any server.
    pub(crate) async fn connect_with_default(&self, default: Role) -> Result<PgConnection, OpenError> {
        let role_in_url = self.hosts.lock().role;
        let role = if role_in_url == Role::Any { default } else { role_in_url };
        let found = match self.find(role).await {
            Err(_) if role.is_preference() => self.find(Role::Any).await,
            found => found,
        };
        let (connection, _endpoint) = found?;
        Ok(connection)
    }

    /// Uses other hosts and credentials for new connections. The host in use stays first if it is still listed.
    pub(crate) fn set_hosts(&self, mut new: HostList) {
        let mut hosts = self.hosts.lock();
        move_to_front(&mut new.targets, &hosts.targets[0].name);
        *hosts = new;
    }

    pub(crate) fn hosts(&self) -> HostList {
        self.hosts.lock().clone()
    }

    /// The name of the host that is tried first.
    pub(crate) fn first_host(&self) -> String {
        self.hosts.lock().targets[0].name.clone()
    }

    /// The endpoint that is tried first.
    pub(crate) fn initial_endpoint(&self) -> Result<Endpoint, DatabaseFault> {
        self.dialer.initial_endpoint(&self.hosts.lock().targets[0])
    }

    /// The longest time that silent hosts can delay a connection to another host.
    pub(crate) fn search_delay_max(&self) -> Duration {
        let hosts = self.hosts.lock();
        match hosts.targets.len() as u32 {
            1 => Duration::ZERO,
            count => hosts.connect_timeout.unwrap_or(self.default_timeout) + ATTEMPT_DELAY * count,
        }
    }

    /// Connects to the first host that has `role`. A later host wins only once the earlier ones have failed, however
    /// fast it is.
    pub(crate) async fn find(&self, role: Role) -> Result<(PgConnection, Endpoint), DatabaseFault> {
        let hosts = self.hosts.lock().clone();
        if role == Role::ReadWrite {
            hosts.check_allows_writes().map_err(|error| DatabaseFault::Unsuitable(error.to_string()))?;
        }
        let limit = hosts.connect_timeout.unwrap_or(self.default_timeout);
        let mut attempts = FuturesOrdered::new();
        for (position, target) in (0..).zip(&hosts.targets) {
            attempts.push_back(async move {
                sleep(ATTEMPT_DELAY * position).await;
                (&target.name, timeout(limit, self.try_host(target, role)).await)
            });
        }
        let mut failures = Vec::new();
        while let Some((name, outcome)) = attempts.next().await {
            match outcome.unwrap_or_else(|_| Err(DatabaseFault::timed_out("connecting"))) {
                Ok(found) => {
                    move_to_front(&mut self.hosts.lock().targets, name);
                    self.has_connected.store(true, Ordering::Relaxed);
                    return Ok(found);
                }
                Err(fault) => failures.push((name.as_str(), fault)),
            }
        }
        Err(self.summarize(&failures))
    }

    /// Connects to one host, and keeps the connection only if the server has `role`.
    async fn try_host(&self, target: &Arc<Target>, role: Role) -> Result<(PgConnection, Endpoint), DatabaseFault> {
        let (mut connection, endpoint) = self.dialer.dial(target).await?;
        let state = connection.fetch_one(Role::SELECT_STATE).await.map_err(DatabaseFault::from_connect_error)?;
        let Some(mismatch) = role.mismatch(&state)? else { return Ok((connection, endpoint)) };
        if let Err(error) = connection.close().await {
            tracing::debug!(%error, host = target.name, "cannot close a database connection");
        }
        Err(DatabaseFault::Unavailable(mismatch.into()))
    }

    /// Combines the failures of all hosts into one fault. `Refused` is not retried, so it needs a refusal by every
    /// host: a misconfigured standby must not make a failover fatal. Before the first connection, one refusal is
    /// enough, because it suggests wrong credentials.
    fn summarize(&self, failures: &[(&str, DatabaseFault)]) -> DatabaseFault {
        let reason = Vec::from_iter(failures.iter().map(|(name, fault)| format!("{name}: {fault}"))).join("; ");
        let refusals = failures.iter().filter(|(_, fault)| matches!(fault, DatabaseFault::Refused(_))).count();
        let is_refused_at_start_up = refusals > 0 && !self.has_connected.load(Ordering::Relaxed);
        if refusals == failures.len() || is_refused_at_start_up {
            DatabaseFault::Refused(reason)
        } else {
            DatabaseFault::Unavailable(reason)
        }
    }
}

/// Makes the host `name` the first to be tried. The other hosts keep their order.
fn move_to_front(targets: &mut [Arc<Target>], name: &str) {
    // The sort is stable, and `false` sorts first.
    targets.sort_by_key(|target| target.name != name);
}

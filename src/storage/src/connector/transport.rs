//! Connects to one server, with or without TLS as `sslmode` allows.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use parking_lot::Mutex;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use sqlx::{ConnectOptions, PgConnection};

use super::target::Target;
use super::tunnel::Tunnel;
use crate::fault::{DatabaseFault, TLS_HANDSHAKE_FAILED};

/// The SQLSTATE code of a refusal by pg_hba.conf, whose rules can depend on encryption.
const INVALID_AUTHORIZATION: &str = "28000";

/// One way to reach the server.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Transport {
    Plaintext,
    /// sqlx's own TLS. With `sslmode=prefer`, it is plaintext if the server offers no TLS.
    Direct,
    /// TLS through the tunnel in this process, which follows the rules of libpq.
    Tunnel,
}

impl Transport {
    /// The transport that is tried first.
    fn first(target: &Target) -> Self {
        match target.options.get_ssl_mode() {
            PgSslMode::Disable | PgSslMode::Allow => Self::Plaintext,
            _ if target.needs_tunnel() => Self::Tunnel,
            _ => Self::Direct,
        }
    }

    /// The transport to try after this one has failed. A wrong password or an outage never leads to plaintext.
    fn fallback(self, mode: PgSslMode, error: &sqlx::Error) -> Option<Self> {
        let has_code = |code| error.as_database_error().and_then(|it| it.code()).as_deref() == Some(code);
        let is_tls_error = match error {
            sqlx::Error::Io(io) => io.get_ref().is_some_and(|inner| inner.is::<rustls::Error>()),
            sqlx::Error::Tls(_) => true,
            _ => has_code(TLS_HANDSHAKE_FAILED),
        };
        let is_unauthorized = has_code(INVALID_AUTHORIZATION);
        match (self, mode) {
            // The tunnel accepts certificates that sqlx refuses and libpq does not, such as those of X.509 version 1.
            (Self::Direct, _) if is_tls_error => Some(Self::Tunnel),
            // As in libpq, `prefer` falls back to plaintext, and `allow` to TLS.
            (Self::Direct | Self::Tunnel, PgSslMode::Prefer) if is_tls_error || is_unauthorized => {
                Some(Self::Plaintext)
            }
            (Self::Plaintext, PgSslMode::Allow) if error.as_database_error().is_some() => Some(Self::Tunnel),
            _ => None,
        }
    }
}

/// A server, with the options that reach it.
pub(crate) struct Endpoint {
    /// The host and port.
    pub name: String,
    pub options: PgConnectOptions,
}

/// Opens connections, and owns the tunnels that they pass through.
#[derive(Default)]
pub(super) struct Dialer {
    /// The tunnels by the name of their target. Each starts at its first use.
    tunnels: Mutex<HashMap<String, Tunnel>>,
}

impl Dialer {
    /// The endpoint with the transport that is tried first.
    pub fn initial_endpoint(&self, target: &Arc<Target>) -> Result<Endpoint, DatabaseFault> {
        self.endpoint(target, Transport::first(target))
    }

    /// Tries the transports that `sslmode` allows.
    pub async fn dial(&self, target: &Arc<Target>) -> Result<(PgConnection, Endpoint), DatabaseFault> {
        let mut transport = Transport::first(target);
        let mut earlier: Option<DatabaseFault> = None;
        loop {
            let endpoint = self.endpoint(target, transport)?;
            let outcome = Box::pin(endpoint.options.connect()).await;
            let error = match outcome {
                Ok(connection) => {
                    if let (Transport::Plaintext, Some(reason)) = (transport, earlier) {
                        tracing::warn!(%reason, "connected to the database without TLS, as sslmode=prefer allows");
                    }
                    return Ok((connection, endpoint));
                }
                Err(error) => error,
            };
            let next = transport.fallback(target.options.get_ssl_mode(), &error);
            let fault = DatabaseFault::from_connect_error(error);
            match next {
                // sqlx's TLS error is not kept: if the tunnel fails too, it reports the same error with a remedy.
                Some(Transport::Tunnel) if transport == Transport::Direct => transport = Transport::Tunnel,
                Some(next) => {
                    transport = next;
                    earlier = Some(fault);
                }
                None => return Err(combine_faults(earlier, fault)),
            }
        }
    }

    /// The options that reach `target` by `transport`. Starts the target's tunnel if it is needed and does not run yet.
    fn endpoint(&self, target: &Arc<Target>, transport: Transport) -> Result<Endpoint, DatabaseFault> {
        let options = match transport {
            Transport::Plaintext => target.options.clone().ssl_mode(PgSslMode::Disable),
            Transport::Direct => target.options.clone(),
            Transport::Tunnel => match self.tunnels.lock().entry(target.name.clone()) {
                Entry::Occupied(entry) => entry.get().lead_to(target),
                Entry::Vacant(entry) => {
                    let tunnel = Tunnel::start(target.clone()).map_err(|error| {
                        DatabaseFault::Unavailable(format!("cannot create a Unix socket for TLS: {error}"))
                    })?;
                    entry.insert(tunnel).lead_to(target)
                }
            },
        };
        Ok(Endpoint { name: target.name.clone(), options })
    }
}

/// The outcome of two attempts, one with TLS and one without. It is an outage if either met one.
fn combine_faults(earlier: Option<DatabaseFault>, last: DatabaseFault) -> DatabaseFault {
    match (earlier, last) {
        (Some(DatabaseFault::Refused(first)), DatabaseFault::Refused(second)) if first != second => {
            DatabaseFault::Refused(format!("{first}; at the second attempt: {second}"))
        }
        (Some(outage @ DatabaseFault::Unavailable(_)), _) => outage,
        (_, last) => last,
    }
}

//! `vesta ctl smoke-test`: checks a deployment as its users see it. `helm test` runs it.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use clap::Args;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use vesta_client::{Config, Event, Security, Stream, Trust};

use vesta_wire::grpc::AdministrationClient;
use vesta_xmpp::BareJid;

use super::change::Change;
use super::query;
use crate::command::common::{Failure, output, parse_account, parse_period};
use crate::config::quantity::Period;
use crate::kubernetes::Api;
use crate::probe::session::{self, Session};

/// How often the second account logs in again, to get the load balancer to place it on a different connection manager
/// than the first.
const DISTINCT_MANAGER_ATTEMPTS: usize = 10;
/// How many of the domain's sessions are searched for a test account's.
const SEARCHED_SESSIONS_MAX: u32 = 10_000;

/// The options of `vesta ctl smoke-test`.
#[derive(Debug, Args)]
pub struct SmokeTest {
    /// The domain to test.
    domain: String,
    /// The STARTTLS address that clients connect to. Default: port 5222 of the domain.
    #[arg(long, value_name = "HOST:PORT")]
    server: Option<String>,
    /// PEM file with the certificate that the server must present. Default: trust the system's CAs.
    #[arg(long, value_name = "FILE")]
    server_certificate: Option<PathBuf>,
    /// Test resumption by deleting a connection manager's pod, which also moves its other clients. Default: cut one
    /// connection.
    #[arg(long)]
    delete_pod: bool,
    /// Fail if the test takes longer than this.
    #[arg(long, value_name = "TIME", default_value = "3 min", value_parser = parse_period)]
    timeout: Period,
}

fn step_failure(step: &str, reason: impl std::fmt::Display) -> Failure {
    Failure::Unreachable(format!("{step} failed: {reason}"))
}

fn dial_failure(error: vesta_client::Error) -> Failure {
    // The client library reports a TLS failure only as text.
    if error.to_string().contains("invalid peer certificate") {
        let remedy = "unless a public CA has issued the domain's certificate, name that certificate, not its CA's, with --server-certificate";
        return step_failure("logging in", format_args!("{error}; {remedy}"));
    }
    step_failure("logging in", error)
}

fn random_hex() -> Result<String, Failure> {
    session::random_hex().map_err(|error| step_failure("drawing a random number", error))
}

impl SmokeTest {
    /// Creates two accounts, tests with them, and removes them whatever the outcome.
    pub async fn run(&self, server: &AdministrationClient) -> Result<(), Failure> {
        let trust = self.load_tls_trust()?;
        let password = random_hex()?;
        let mut accounts = Vec::new();
        let test = async {
            for _ in 0..2 {
                let account = parse_account(&format!("smoke-test-{}@{}", random_hex()?, self.domain))?;
                Change::AddUser { account: account.clone(), password: password.as_str().into() }.send(server).await?;
                accounts.push(account);
            }
            self.run_checks(server, &accounts, &password, &trust).await
        };
        let mut outcome = tokio::time::timeout(self.timeout.0, test)
            .await
            .unwrap_or_else(|elapsed| Err(step_failure("the test", elapsed)));
        for account in accounts {
            if let Err(error) = Change::RemoveUser(account.clone()).send(server).await {
                output::print_error_line(format_args!("vesta: cannot remove the temporary account {account}: {error}"));
                outcome = outcome.and(Err(error));
            }
        }
        outcome.inspect(|()| output::print_line("The smoke test passed."))
    }

    fn load_tls_trust(&self) -> Result<Trust, Failure> {
        let Some(file) = &self.server_certificate else { return Ok(Trust::System) };
        let certificate = CertificateDer::from_pem_file(file);
        let certificate = certificate.map_err(|error| Failure::Usage(format!("{}: {error}", file.display())))?;
        let fingerprint = digest(&SHA256, &certificate).as_ref().try_into().expect("SHA-256 has 32 bytes");
        Ok(Trust::Pinned(vec![fingerprint]))
    }

    /// Logs in with both accounts, exchanges messages, and resumes the second session.
    async fn run_checks(
        &self,
        server: &AdministrationClient,
        accounts: &[BareJid],
        password: &str,
        trust: &Trust,
    ) -> Result<(), Failure> {
        let target = self.server.clone().unwrap_or_else(|| format!("{}:5222", self.domain));
        TcpStream::connect(&target).await.map_err(|error| step_failure(&format!("connecting to {target}"), error))?;
        let stable_relay = TcpRelay::start(&target).await?;
        let cuttable_relay = TcpRelay::start(&target).await?;
        let mut first = log_in(&accounts[0], password, trust, &stable_relay).await?;
        let mut second = log_in(&accounts[1], password, trust, &cuttable_relay).await?;
        let has_several_managers = query::cluster_status(server).await?.connection_managers.len() > 1;
        if has_several_managers {
            for _ in 0..DISTINCT_MANAGER_ATTEMPTS {
                if self.manager_of(server, &first).await? != self.manager_of(server, &second).await? {
                    break;
                }
                second.client.close().await;
                second = log_in(&accounts[1], password, trust, &cuttable_relay).await?;
            }
        }
        let first_manager = self.manager_of(server, &first).await?;
        let second_manager = self.manager_of(server, &second).await?;
        print_logins(first_manager.as_deref(), second_manager.as_deref());

        check_message_delivery(&mut first, &mut second).await?;
        check_message_delivery(&mut second, &mut first).await?;
        output::print_line("Messages arrived in both directions.");

        if self.delete_pod {
            delete_manager_pod(second_manager).await?;
        } else {
            cuttable_relay.disconnect_signal.notify_waiters();
        }
        let resumed = second.wait_for(|event| matches!(event, Event::Resumed).then_some(())).await;
        resumed.map_err(|error| step_failure("resuming a session", error))?;
        check_message_delivery(&mut first, &mut second).await?;
        output::print_line("A session was resumed, and received a message.");
        tokio::join!(first.client.close(), second.client.close());
        Ok(())
    }

    /// The connection manager of the user's session. `None` if it is not among the sessions that are searched.
    async fn manager_of(&self, server: &AdministrationClient, user: &Session) -> Result<Option<String>, Failure> {
        let sessions = query::sessions(server, Some(user.jid.domain()), SEARCHED_SESSIONS_MAX).await?;
        Ok(sessions.into_iter().find(|it| it.session == user.jid.as_str()).map(|it| it.manager))
    }
}

/// Logs in through `relay`.
async fn log_in(account: &BareJid, password: &str, trust: &Trust, relay: &TcpRelay) -> Result<Session, Failure> {
    let config = Config::new(account.as_str(), password).map_err(|error| step_failure("logging in", error))?;
    let config = config.with_server("127.0.0.1", relay.port, Security::StartTls).with_trust(trust.clone());
    let stream = Box::pin(Stream::dial(&config)).await.map_err(dial_failure)?;
    Box::pin(Session::log_in(stream, config)).await.map_err(|error| step_failure("logging in", error))
}

fn print_logins(first_manager: Option<&str>, second_manager: Option<&str>) {
    const UNKNOWN: &str = "an unknown connection manager";
    let first = first_manager.unwrap_or(UNKNOWN);
    let second = second_manager.unwrap_or(UNKNOWN);
    output::print_line(format_args!("Two accounts logged in, at {first} and {second}."));
}

/// Deletes the pod of a connection manager. The pod has the manager's name.
async fn delete_manager_pod(manager: Option<String>) -> Result<(), Failure> {
    let pod = manager.ok_or_else(|| step_failure("deleting a pod", "the session's connection manager is unknown"))?;
    let api = Api::in_cluster().map_err(|error| step_failure("deleting a pod", error))?;
    api.delete_pod(&pod).await.map_err(|error| step_failure("deleting a pod", error))
}

async fn check_message_delivery(from: &mut Session, to: &mut Session) -> Result<(), Failure> {
    from.deliver_to(to, &[]).await.map_err(|error| step_failure("delivering a message", error))
}

/// Forwards a loopback port to the server, so that the test can cut a client's connection.
struct TcpRelay {
    port: u16,
    disconnect_signal: Arc<Notify>,
    _task: JoinSet<()>,
}

impl TcpRelay {
    async fn start(target: &str) -> Result<Self, Failure> {
        let unusable = |reason| Failure::Io { what: "cannot listen on loopback".into(), reason };
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(unusable)?;
        let port = listener.local_addr().map_err(unusable)?.port();
        let disconnect_signal = Arc::new(Notify::new());
        let mut task = JoinSet::new();
        let target = target.to_owned();
        let cut_signal = disconnect_signal.clone();
        // Relays one connection at a time, which is enough for one client. Errors reach the client as a closed
        // connection.
        task.spawn(async move {
            while let Ok((mut downstream, _)) = listener.accept().await {
                let Ok(mut upstream) = TcpStream::connect(&target).await else { continue };
                tokio::select! {
                    _ = tokio::io::copy_bidirectional(&mut downstream, &mut upstream) => {}
                    () = cut_signal.notified() => {}
                }
            }
        });
        Ok(Self { port, disconnect_signal, _task: task })
    }
}

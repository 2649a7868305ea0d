//! The `resume` command: sessions with stream management (XEP-0198) all lose their connections at once, and then
//! resume. Times are measured from the disconnection, so they include any wait for login admission.
//!
//! With several server addresses, each session resumes at the address that follows its original one in the list.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clap::Args;
use tokio::time::{sleep, timeout};
use vesta_client::{Backoff, Stream};
use vesta_xmpp::scan::Item;
use vesta_xmpp::{FullJid, PresenceType, StanzaType};

use super::CommonArguments;
use super::login::log_out;
use crate::account::Account;
use crate::error::Error;
use crate::fast;
use crate::for_each::for_each_concurrently;
use crate::login::{connect_and_authenticate, log_in};
use crate::process::MonitoredProcesses;
use crate::random::Random;
use crate::recorder::Recorder;
use crate::report::Report;
use crate::stream_management;
use crate::tally::Tally;
use crate::target::Target;
use crate::workers::{Barrier, RunResults, Scenario, Worker};

/// The timeout for each wait on the server while sessions are established.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// Arguments of the `resume` command.
#[derive(Debug, Args)]
pub struct ResumeScenario {
    #[command(flatten)]
    common: CommonArguments,
    /// Number of sessions. Accounts are used round-robin. Default: one per account.
    #[arg(long)]
    sessions: Option<usize>,
    /// Concurrent logins per process, before the connections are dropped.
    #[arg(long, default_value_t = 32)]
    at_once: usize,
    /// Concurrent resumptions per process, after the connections are dropped.
    #[arg(long, default_value_t = 1000, value_name = "N")]
    resume_at_once: usize,
    /// Resumption attempts per session, with a growing backoff between them.
    #[arg(long, default_value_t = 1, value_name = "N")]
    attempts: u32,
    /// Reconnects with a FAST token and inline resumption, instead of a SASL login. Needs TLS 1.3.
    #[arg(long)]
    fast: bool,
}

/// A session that can be resumed.
struct Session {
    index: usize,
    /// The stream's resumption id.
    id: String,
    /// The number of stanzas sent since stream management was enabled.
    sent_count: u32,
    /// The number of stanzas received.
    handled_count: u32,
    /// The FAST token, with `--fast`.
    token: Option<vesta_xmpp::sasl::fast::Token>,
}

/// The accounts and endpoints that the sessions use.
struct ResumeContext {
    accounts: Vec<Account>,
    /// One target for each server endpoint.
    targets: Vec<Target>,
}

/// Counts the failed resumption attempts of all sessions of a process.
#[derive(Default)]
struct FailedAttempts {
    count: AtomicU64,
}

impl FailedAttempts {
    /// Counts a failure. Only the first error is printed, because thousands of sessions may fail in the same way.
    fn record(&self, error: &Error) {
        let earlier_failures = self.count.fetch_add(1, Ordering::Relaxed);
        if earlier_failures == 0 {
            eprintln!("first failed resumption: {error}");
        }
    }
}

impl Scenario for ResumeScenario {
    const NAME: &'static str = "resume";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let (_, accounts) = self.common.load()?;
        let numbers = worker.share.item_range(self.sessions.unwrap_or(accounts.len()));
        let targets = self.common.target.split_by_server().map(Target::new).collect::<Result<_, _>>()?;
        let context = ResumeContext { accounts, targets };
        let progress = worker.progress.clone();
        let recorder = Recorder::default();
        progress.begin_stage("logging in", numbers.len() as u64);
        let open = |number| self.open_session(&context, number);
        let opened = for_each_concurrently(numbers, self.at_once, &progress, open).await?;
        let (sessions, streams): (Vec<_>, Vec<_>) = opened.into_iter().unzip();

        worker.wait_at_barrier(Barrier::Begin).await?;
        recorder.start_measurement();
        let began_us = recorder.now_us();
        drop(streams);
        progress.begin_stage("resuming", sessions.len() as u64);
        let failures = FailedAttempts::default();
        let resume = async |session: Session| {
            let stream = self.resume_with_retries(&context, &session, &failures).await;
            if stream.is_some() {
                recorder.record(recorder.now_us(), [began_us]);
            }
            Ok(stream)
        };
        let resumed = for_each_concurrently(sessions, self.resume_at_once, &progress, resume).await?;
        worker.wait_at_barrier(Barrier::End).await?;

        let mut tally = recorder.take_tally();
        tally.add("sessions", resumed.len() as u64);
        tally.add("refused", failures.count.load(Ordering::Relaxed));
        tally.add("not_resumed", resumed.iter().filter(|stream| stream.is_none()).count() as u64);
        progress.begin_stage("logging out", tally.event_count());
        for_each_concurrently(resumed.into_iter().flatten(), self.at_once, &progress, log_out).await?;
        Ok(tally)
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        Ok(Report::new(Self::NAME)
            .with("security", self.common.target.security_name())
            .with("login", if self.fast { "fast" } else { "sasl" })
            .with("sessions", run.tally.count("sessions"))
            .with("endpoints", self.common.target.split_by_server().count())
            .with("at_once", self.resume_at_once)
            .with_cost("resumptions", run.tally.event_count(), &run.cost())
            .with_latencies(&run.tally.latencies)
            .with_timeline(&run.tally)
            .with("refused", run.tally.count("refused"))
            .with("not_resumed", run.tally.count("not_resumed")))
    }
}

impl ResumeScenario {
    /// Logs in, enables stream management with resumption, and sends initial presence.
    async fn open_session(&self, context: &ResumeContext, number: usize) -> Result<(Session, Stream), Error> {
        let account = &context.accounts[number % context.accounts.len()];
        let resource = format!("resume{number}");
        let (mut stream, jid) = log_in(context.target(number), account, self.common.mechanism, &resource).await?;
        let is_resumable = true;
        let Some(id) = stream_management::enable(&mut stream, is_resumable).await? else {
            return Err(Error::Usage("the server does not offer stream resumption".into()));
        };
        stream.send_raw(b"<presence/>").await?;
        let handled_count = count_stanzas_until_presence(&mut stream, &jid).await?;
        let token =
            if self.fast { Some(fast::get_token(context.target(number), account, number).await?) } else { None };
        Ok((Session { index: number, id, sent_count: 1, handled_count, token }, stream))
    }

    /// Tries to resume up to `--attempts` times, with a backoff after each failure. Returns `None` if all fail.
    async fn resume_with_retries(
        &self,
        context: &ResumeContext,
        session: &Session,
        failures: &FailedAttempts,
    ) -> Option<Stream> {
        for attempt in 0..self.attempts {
            match self.resume(context, session).await {
                Ok(stream) => return Some(stream),
                Err(error) => failures.record(&error),
            }
            let jitter = Random::new(attempt.into(), session.index as u64).next_fraction() * u64::MAX as f64;
            let delay = Backoff::default().delay_for_attempt(attempt, jitter as u64).unwrap_or_default();
            sleep(delay).await;
        }
        None
    }

    /// Resumes the session at the next server address in the list.
    async fn resume(&self, context: &ResumeContext, session: &Session) -> Result<Stream, Error> {
        let Session { index, id, sent_count: sent, handled_count, token } = session;
        let account = &context.accounts[index % context.accounts.len()];
        let next_target = context.target(index + 1);
        let (stream, outcome) = match token {
            Some(token) => {
                let resume =
                    vesta_xmpp::stream_management::Command::Resume { previous: id.clone(), handled: *handled_count };
                let resumed = timeout(READ_TIMEOUT, fast::resume(next_target, account, (*index, token), resume));
                resumed.await.map_err(|_| Error::TimedOut("a resumption"))??
            }
            None => {
                let mut stream = connect_and_authenticate(next_target, account, self.common.mechanism).await?;
                let outcome = stream_management::resume(&mut stream, id, *handled_count).await?;
                (stream, outcome)
            }
        };
        let expected = "a resumed stream that acknowledges all sent stanzas";
        match outcome {
            Ok(count) if count == *sent => Ok(stream),
            Ok(count) => Err(Error::Unexpected { expected, got: format!("a count of {count}, not {sent}") }),
            Err(failed) => Err(Error::Unexpected { expected, got: format!("{failed:?}") }),
        }
    }
}

impl ResumeContext {
    fn target(&self, number: usize) -> &Target {
        &self.targets[number % self.targets.len()]
    }
}

/// Counts the incoming stanzas up to and including the echo of the session's own presence (RFC 6121 §4.2.2).
async fn count_stanzas_until_presence(stream: &mut Stream, jid: &FullJid) -> Result<u32, Error> {
    let mut stanzas = 0;
    loop {
        let item = timeout(READ_TIMEOUT, stream.next())
            .await
            .map_err(|_| Error::TimedOut("the echo of the session's presence"))??;
        match item {
            Item::Stanza(stanza) => {
                stanzas += 1;
                let is_own = stanza.from.as_ref().is_some_and(|from| from.as_str() == jid.as_str());
                if is_own && stanza.kind == StanzaType::Presence(PresenceType::Available) {
                    return Ok(stanzas);
                }
            }
            Item::Close => return Err(vesta_client::Error::Closed.into()),
            // Ack requests are ignored, because `<resume/>` later reports the number of received stanzas.
            _ => {}
        }
    }
}

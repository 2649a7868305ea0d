//! The `storm` command: all users log in at once, as after a power cut. Each fetches the roster, becomes available, and
//! is done once it has presence from all contacts. Times are measured from the start of the storm, so they include any
//! wait for login admission.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;
use vesta_xmpp::scan::Item;
use vesta_xmpp::{BareJid, Envelope, IqType, PresenceType, StanzaType};

use super::CommonArguments;
use super::login::log_out;
use crate::contacts::{ContactArguments, ContactGroups, ROSTER_GET, User};
use crate::error::Error;
use crate::for_each::for_each_concurrently;
use crate::process::MonitoredProcesses;
use crate::recorder::Recorder;
use crate::report::Report;
use crate::tally::Tally;
use crate::workers::{Barrier, RunResults, Scenario, Worker};

/// How long a user waits for contacts' presence without receiving anything.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// The resource that every user binds during the login storm. Presence from other resources does not count.
const RESOURCE: &str = "storm";

/// Arguments of the `storm` command.
#[derive(Debug, Args)]
pub struct LoginStormScenario {
    #[command(flatten)]
    common: CommonArguments,
    #[command(flatten)]
    contacts: ContactArguments,
    /// Concurrent logins per process during the storm.
    #[arg(long, default_value_t = 1000, value_name = "N")]
    storm_at_once: usize,
}

impl Scenario for LoginStormScenario {
    const NAME: &'static str = "storm";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let (target, accounts) = self.common.load()?;
        let groups = Arc::new(ContactGroups::new(target, accounts, self.common.mechanism, &self.contacts)?);
        let numbers = groups.users_in_share(worker.share);
        let progress = worker.progress.clone();
        self.build_rosters(&groups, worker).await?;

        let recorder = Arc::new(Recorder::default());
        let permits = Arc::new(Semaphore::new(self.storm_at_once.max(1)));
        worker.wait_at_barrier(Barrier::Begin).await?;
        recorder.start_measurement();
        let began_us = recorder.now_us();
        progress.begin_stage("storming", numbers.len() as u64);
        let mut tasks = JoinSet::new();
        for number in numbers {
            tasks.spawn(log_in_and_await_contacts(groups.clone(), number, permits.clone()));
        }
        let mut online_users = Vec::new();
        let mut unseen = 0;
        while let Some(ended) = tasks.join_next().await {
            let (user, missing) = ended.map_err(Error::from_join_error)??;
            recorder.record(recorder.now_us(), [began_us]);
            progress.add_completed(1);
            unseen += missing as u64;
            // Keep the connection open, because other users are still waiting for this user's presence.
            online_users.push(user);
        }
        worker.wait_at_barrier(Barrier::End).await?;
        let mut tally = recorder.take_tally();
        tally.add("users", online_users.len() as u64);
        tally.add("unseen", unseen);
        Ok(tally)
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        Ok(Report::new(Self::NAME)
            .with("security", self.common.target.security_name())
            .with("users", run.tally.count("users"))
            .with("contacts", self.contacts.contacts)
            .with("at_once", self.storm_at_once)
            .with_cost("logins", run.tally.event_count(), &run.cost())
            .with_latencies(&run.tally.latencies)
            .with_timeline(&run.tally)
            .with("contacts_unseen", run.tally.count("unseen")))
    }
}

impl LoginStormScenario {
    /// Creates any missing subscriptions, and logs out again. This costs one login even for a user whose roster exists.
    async fn build_rosters(&self, groups: &ContactGroups, worker: &Worker) -> Result<(), Error> {
        let progress = &worker.progress;
        let users = groups.prepare_users(groups.users_in_share(worker.share), "before-storm", progress).await?;
        progress.begin_stage("logging out", users.len() as u64);
        for_each_concurrently(users, self.contacts.at_once, progress, |user| log_out(user.stream)).await?;
        Ok(())
    }
}

/// Logs in and waits for the contacts' presence. Also returns the number of contacts that were not seen.
async fn log_in_and_await_contacts(
    groups: Arc<ContactGroups>,
    number: usize,
    permits: Arc<Semaphore>,
) -> Result<(User, usize), Error> {
    let others = groups.group_of(number).filter(|other| *other != number);
    let mut missing = others.map(|other| groups.jid(other)).collect::<Result<HashSet<_>, _>>()?;
    let permit = permits.acquire().await;
    let mut user = groups.log_in(number, RESOURCE).await?;
    user.stream.send_raw([ROSTER_GET, "<presence/>"].concat().as_bytes()).await?;
    drop(permit);
    let mut has_roster = false;
    while !has_roster || !missing.is_empty() {
        let Ok(item) = timeout(READ_TIMEOUT, user.stream.next()).await else { break };
        match item? {
            Item::Stanza(stanza) => {
                has_roster |= is_roster_result(&stanza);
                if let Some(contact) = available_contact(&stanza) {
                    missing.remove(&contact);
                }
            }
            Item::Close => return Err(vesta_client::Error::Closed.into()),
            _ => {}
        }
    }
    Ok((user, missing.len()))
}

fn is_roster_result(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Iq(IqType::Result) && stanza.id.as_deref() == Some("roster")
}

/// The sender of an available presence, if it comes from a session in the storm.
fn available_contact(stanza: &Envelope) -> Option<BareJid> {
    let from = stanza.from.as_ref()?;
    let is_available = stanza.kind == StanzaType::Presence(PresenceType::Available);
    if is_available && from.resource() == Some(RESOURCE) { Some(from.to_bare()) } else { None }
}

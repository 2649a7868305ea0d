//! Short-lived clients that each log in, send one request and log out.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use vesta_client::xmpp::stream_error::StreamCondition;
use vesta_client::{Client, Config, Error, Event};

use super::clients::config_preferring_manager;
use crate::deployment::{DOMAIN, Endpoints};

/// A set of accounts that each log in repeatedly.
pub struct LoginProbes {
    stop: CancellationToken,
    tasks: JoinSet<LoginStats>,
}

/// The outcomes of the short-lived clients' logins.
#[derive(Debug, Default)]
pub struct LoginStats {
    /// The number of logins whose roster request was answered.
    pub success_count: usize,
    /// The number of times that a draining connection manager turned a client away, so that it tried another.
    pub redirect_count: usize,
    /// The duration of the slowest login, including all its attempts.
    pub slowest_login: Duration,
    /// All other errors.
    pub errors: Vec<String>,
}

impl LoginProbes {
    /// Starts `count` clients that log in repeatedly, with `pause` between logins. `access` lists the addresses to
    /// connect to. A client that is turned away tries the next address.
    pub async fn start(count: usize, pause: Duration, admin_access: &Endpoints, access: &Endpoints) -> Self {
        let stop = CancellationToken::new();
        let mut tasks = JoinSet::new();
        for number in 0..count {
            let account = format!("visitor-{number}@{DOMAIN}");
            admin_access.add_user(&account).await;
            let configs: Vec<_> = (0..access.starttls_addresses.len())
                .map(|manager| config_preferring_manager(access, &account, manager))
                .collect();
            let stop = stop.clone();
            tasks.spawn(async move {
                let mut login_stats = LoginStats::default();
                while stop.run_until_cancelled(tokio::time::sleep(pause)).await.is_some() {
                    let manager = number + login_stats.success_count;
                    login_stats.record_login(&configs, manager).await;
                }
                login_stats
            });
        }
        Self { stop, tasks }
    }

    /// Lets every client finish its current login, and sums the results.
    ///
    /// # Panics
    /// A client's task has panicked.
    pub async fn finish(mut self) -> LoginStats {
        self.stop.cancel();
        let mut sum = LoginStats::default();
        while let Some(login_stats) = self.tasks.join_next().await {
            let login_stats = login_stats.expect("the probe did not panic");
            sum.success_count += login_stats.success_count;
            sum.redirect_count += login_stats.redirect_count;
            sum.slowest_login = sum.slowest_login.max(login_stats.slowest_login);
            sum.errors.extend(login_stats.errors);
        }
        sum
    }
}

impl LoginStats {
    /// Logs in, requests the roster and logs out. Tries the next address whenever a draining manager refuses the
    /// client.
    async fn record_login(&mut self, configs: &[Config], first: usize) {
        let started_at = Instant::now();
        for attempt in 0..configs.len() {
            match log_in_and_out(configs[(first + attempt) % configs.len()].clone()).await {
                Ok(()) => {
                    self.success_count += 1;
                    self.slowest_login = self.slowest_login.max(started_at.elapsed());
                    return;
                }
                Err(Error::Stream(error)) if error.condition == StreamCondition::SystemShutdown => {
                    self.redirect_count += 1
                }
                Err(error) => return self.errors.push(error.to_string()),
            }
        }
        self.errors.push("every connection manager was draining".into());
    }
}

async fn log_in_and_out(config: Config) -> Result<(), Error> {
    let (client, mut events) = Client::connect(config).await?;
    let answered = client.roster(None).await.map(drop);
    if let Err(Error::NotConnected) = answered {
        // These clients do not reconnect, so their last event has the cause.
        while let Some(event) = events.next().await {
            if let Event::Ended { reason, .. } = event {
                return Err(reason);
            }
        }
    }
    client.close().await;
    answered
}

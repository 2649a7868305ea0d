//! `vesta ctl ban …`: manages the IP addresses that all listeners refuse. It writes to the shared Redis if one is
//! configured, and otherwise sends the command to the server.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use vesta_connection_manager::reputation::{FAILURES_TTL, ReputationStore, StoreUnavailable, network_of};

use super::options::Options;
use super::registry::CommandInvocation;
use crate::command::common::{Failure, output, parse_period};
use crate::compose::RedisReputation;
use crate::config::quantity::Period;
use crate::config::{environment, load, secrets};

/// `vesta ctl ban`.
#[derive(Debug, Args)]
pub struct BanArguments {
    /// Configuration file with `redis.url`. Without one, VESTA_REDIS_URL applies. Without Redis, the server is asked.
    #[arg(long, value_name = "FILE", global = true)]
    config: Option<PathBuf>,
    #[command(subcommand)]
    action: BanAction,
}

#[derive(Debug, Subcommand)]
enum BanAction {
    /// Refuse new connections from an IPv4 address or IPv6 /64 network. Open connections stay.
    Add {
        /// The IP address to ban.
        #[arg(value_name = "ADDRESS")]
        network: IpAddr,
        /// Duration of the ban.
        #[arg(long = "for", value_name = "TIME", default_value = "1 h", value_parser = parse_period)]
        lasts: Period,
    },
    /// List the banned addresses and their remaining time.
    List,
    /// Lift a ban.
    Lift {
        /// The IP address to unban.
        #[arg(value_name = "ADDRESS")]
        network: IpAddr,
    },
}

impl BanArguments {
    /// Runs the subcommand.
    pub(super) async fn run(&self, options: &Options) -> Result<(), Failure> {
        let settings = load(self.config.as_deref(), environment())?;
        let Some(credentials) = secrets::redis_credentials(&settings)? else {
            return self.action.run_on_server(options).await;
        };
        let redis = RedisReputation::new(&credentials, "vesta ctl", FAILURES_TTL);
        let redis = redis.map_err(|error| Failure::Usage(format!("redis.url: {error}")))?;
        match &self.action {
            BanAction::Add { network, lasts } => {
                let network = network_of(*network);
                redis.ban(network, lasts.0).await.map_err(redis_failure)?;
                output::print_line(format_args!("{network} is banned for {}.", String::from(*lasts)));
            }
            BanAction::List => {
                // Redis answers every report of connection counts with the bans, so send an empty report.
                let answer = redis.sync_connection_counts(&[]).await.map_err(redis_failure)?;
                let mut bans: Vec<_> = answer.bans.into_iter().collect();
                bans.sort();
                let rows = bans.into_iter().map(|(network, remaining)| {
                    let remaining = Period(Duration::from_secs(remaining.as_secs()));
                    [network.to_string(), format!("{} left", String::from(remaining))]
                });
                output::print_table(&["network", "remaining"], rows);
            }
            BanAction::Lift { network } => {
                let network = network_of(*network);
                redis.lift_ban(network).await.map_err(redis_failure)?;
                output::print_line(format_args!("{network} is not banned."));
            }
        }
        Ok(())
    }
}

impl BanAction {
    async fn run_on_server(&self, options: &Options) -> Result<(), Failure> {
        let (name, pairs) = match self {
            BanAction::Add { network, lasts } => {
                ("ban.add", vec![("network", network.to_string()), ("duration", format!("{}s", lasts.0.as_secs()))])
            }
            BanAction::List => ("ban.list", Vec::new()),
            BanAction::Lift { network } => ("ban.lift", vec![("network", network.to_string())]),
        };
        let command = vesta_admin::registry::command(name)?;
        let input = command.input_from_text(pairs);
        CommandInvocation { command, input, is_json: options.json }.run(&options.connect().await?).await
    }
}

fn redis_failure(StoreUnavailable(reason): StoreUnavailable) -> Failure {
    Failure::Unreachable(format!("Redis does not answer: {reason}"))
}

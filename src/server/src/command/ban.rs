//! `vesta ctl ban …`: which addresses no connection manager accepts. It speaks to the Redis that they share, so that no server has to be
//! asked; within a second or two all of them know.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use vesta_connection_manager::reputation::{FORGOTTEN_AFTER, Reputation, Unavailable, network_of};

use super::{Failure, output, period};
use crate::compose::RedisReputation;
use crate::config::quantity::Period;
use crate::config::{environment, load, secrets};

/// `vesta ctl ban`.
#[derive(Debug, Args)]
pub struct Ban {
    /// Configuration file with `redis.url`. Without one, VESTA_REDIS_URL applies.
    #[arg(long, value_name = "FILE", global = true)]
    config: Option<PathBuf>,
    #[command(subcommand)]
    action: BanAction,
}

#[derive(Debug, Subcommand)]
enum BanAction {
    /// Refuse new connections from an IPv4 address or IPv6 /64 network. Open connections stay.
    Add {
        /// IP address.
        #[arg(value_name = "ADDRESS")]
        network: IpAddr,
        /// Duration of the ban.
        #[arg(long = "for", value_name = "TIME", default_value = "1 h", value_parser = period)]
        lasts: Period,
    },
    /// List the banned addresses and their remaining time.
    List,
    /// Lift a ban.
    Lift {
        /// IP address.
        #[arg(value_name = "ADDRESS")]
        network: IpAddr,
    },
}

impl Ban {
    /// Does what was asked.
    pub async fn run(&self) -> Result<(), Failure> {
        let settings = load(self.config.as_deref(), environment())?;
        let credentials = secrets::redis(&settings)?.ok_or_else(|| {
            Failure::Usage(
                "bans are kept in Redis: set redis.url in the file given with --config, or set VESTA_REDIS_URL".into(),
            )
        })?;
        let redis = RedisReputation::new(&credentials, "vesta ctl", FORGOTTEN_AFTER);
        let redis = redis.map_err(|error| Failure::Usage(format!("redis.url: {error}")))?;
        match &self.action {
            BanAction::Add { network, lasts } => {
                let network = network_of(*network);
                redis.ban(network, lasts.0).await.map_err(unreachable)?;
                output::line(format_args!("{network} is banned for {}.", String::from(*lasts)));
            }
            BanAction::List => {
                let mut bans: Vec<_> = redis.exchange(&[]).await.map_err(unreachable)?.bans.into_iter().collect();
                bans.sort();
                for (network, left) in bans {
                    let left = Duration::from_secs(left.as_secs());
                    output::line(format_args!("{network}\t{} left", String::from(Period(left))));
                }
            }
            BanAction::Lift { network } => {
                let network = network_of(*network);
                redis.lift(network).await.map_err(unreachable)?;
                output::line(format_args!("{network} is not banned."));
            }
        }
        Ok(())
    }
}

fn unreachable(Unavailable(reason): Unavailable) -> Failure {
    Failure::Unreachable(format!("Redis does not answer: {reason}"))
}

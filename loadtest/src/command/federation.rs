//! `federation`: the `chat` scenario, with each pair's receiver on another server.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;

use super::chat::ChatScenario;
use crate::account;
use crate::error::Error;
use crate::process::MonitoredProcesses;
use crate::report::Report;
use crate::tally::Tally;
use crate::target::Target;
use crate::workers::{RunResults, Scenario, Worker};

/// Arguments of the `federation` command.
#[derive(Debug, Args)]
pub struct FederationScenario {
    #[command(flatten)]
    chat: ChatScenario,
    /// Client address of the receivers' server.
    #[arg(long, value_name = "ADDRESS")]
    remote_server: SocketAddr,
    /// Domain of the receivers' server.
    #[arg(long, value_name = "DOMAIN")]
    remote_domain: String,
    /// Accounts file of the receivers' server.
    #[arg(long, value_name = "FILE")]
    remote_accounts: PathBuf,
}

impl Scenario for FederationScenario {
    const NAME: &'static str = "federation";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        self.chat.monitored_processes()
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let target = Target::new(self.chat.common.target.with_server(self.remote_server, &self.remote_domain))?;
        let accounts = account::read_accounts(&self.remote_accounts)?;
        self.chat.exchange_messages(worker, Some(&(target, accounts))).await
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        Ok(self.chat.build_report(Self::NAME, run))
    }
}

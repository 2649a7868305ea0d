//! The `accounts` command: creates accounts by in-band registration, logs each in once, and saves its SCRAM keys.

use std::path::PathBuf;

use clap::Args;
use vesta_client::Stream;
use vesta_xmpp::payload::register::Register;
use vesta_xmpp::sasl::Mechanism;
use vesta_xmpp::scan::Item;
use vesta_xmpp::{Envelope, IqType, StanzaType};

use super::parse_mechanism;
use crate::account::{self, Account};
use crate::error::Error;
use crate::for_each::for_each_concurrently;
use crate::login;
use crate::process::MonitoredProcesses;
use crate::report::Report;
use crate::tally::Tally;
use crate::target::{Target, TargetArguments};
use crate::workers::{RunResults, Scenario, Worker};

/// Arguments of the `accounts` command.
#[derive(Debug, Args)]
pub struct AccountsScenario {
    #[command(flatten)]
    target: TargetArguments,
    /// Number of accounts.
    #[arg(long, default_value_t = 1000)]
    count: usize,
    /// Prefix of the account names. A number is appended.
    #[arg(long, default_value = "load")]
    prefix: String,
    /// Password of all accounts.
    #[arg(long, default_value = "loadtest")]
    password: String,
    /// SCRAM mechanism whose keys are saved.
    #[arg(long, default_value = "SCRAM-SHA-1", value_parser = parse_mechanism)]
    mechanism: Mechanism,
    /// Concurrent registrations per process.
    #[arg(long, default_value_t = 8)]
    at_once: usize,
    /// The file to write.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Always empty, because this command measures no server processes.
    #[arg(skip)]
    processes: MonitoredProcesses,
}

/// An account that has logged in once.
struct PreparedAccount {
    /// The number at the end of the account's name.
    number: usize,
    account: Account,
    /// Whether this run registered the account.
    is_new: bool,
}

impl Scenario for AccountsScenario {
    const NAME: &'static str = "accounts";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.processes
    }

    /// Creates this worker's accounts. Existing accounts are reused unchanged.
    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let target = Target::new(self.target.clone())?;
        let progress = worker.progress.clone();
        let numbers = worker.share.item_range(self.count);
        progress.begin_stage("making accounts", numbers.len() as u64);
        let create = |number| self.create_account(&target, number);
        let mut accounts = for_each_concurrently(numbers, self.at_once, &progress, create).await?;
        accounts.sort_by_key(|prepared| prepared.number);

        let mut tally = Tally::default();
        tally.add("made", accounts.iter().filter(|prepared| prepared.is_new).count() as u64);
        tally.accounts = accounts.iter().filter_map(|prepared| prepared.account.to_line()).collect();
        Ok(tally)
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        account::write_lines(&self.out, &run.tally.accounts)?;
        Ok(Report::new(Self::NAME).with("accounts", run.tally.accounts.len()).with("made", run.tally.count("made")))
    }
}

impl AccountsScenario {
    /// Registers and then authenticates on one stream.
    async fn create_account(&self, target: &Target, number: usize) -> Result<PreparedAccount, Error> {
        let name = format!("{}{number}", self.prefix);
        let mut account = Account { name, password: self.password.clone(), salted_password: None };
        let mut stream = login::connect(target).await?;
        let is_new = register(&mut stream, &account).await?;
        account.salted_password = login::authenticate(&mut stream, &account, self.mechanism).await?;
        Ok(PreparedAccount { number, account, is_new })
    }
}

/// Registers an account (XEP-0077 §3.1). Returns `false` on an error reply: either the account exists or registration
/// is disabled, and the login shows which.
async fn register(stream: &mut Stream, account: &Account) -> Result<bool, Error> {
    let query = Register {
        username: Some(account.name.clone()),
        password: Some(account.password.as_str().into()),
        ..Register::default()
    };
    stream.send(&Envelope::iq(IqType::Set, "register", Some(&query.to_element()))).await?;
    match stream.next().await? {
        Item::Stanza(answer) => Ok(answer.kind == StanzaType::Iq(IqType::Result)),
        other => Err(Error::unexpected("the answer to a registration", &other)),
    }
}

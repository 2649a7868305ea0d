//! The options and values that several commands take.

use std::path::PathBuf;

use clap::Args;
use vesta_xmpp::BareJid;

use super::Failure;
use crate::config::quantity::Period;

/// The options of the commands that run a server.
#[derive(Debug, Args)]
pub struct RunArguments {
    /// Data directory, for the SQLite database, generated certificates and Raft logs.
    #[arg(long, default_value = DEFAULT_DATA_DIRECTORY, value_name = "DIR")]
    pub data: PathBuf,
    /// Configuration file. Without one, a server uses the defaults, and other commands use the configuration that the
    /// server has recorded in the data directory. VESTA_… variables override either.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

/// The default data directory.
pub const DEFAULT_DATA_DIRECTORY: &str = "./vesta-data";

/// Parses a duration on the command line.
pub(crate) fn parse_period(text: &str) -> Result<Period, String> {
    Period::try_from(text.to_owned())
}

pub(crate) fn parse_account(text: &str) -> Result<BareJid, Failure> {
    let account = BareJid::parse(text);
    let account =
        account.map_err(|error| Failure::Usage(format!("{text:?} is not an account (user@domain): {error}")))?;
    match account.local() {
        Some(_) => Ok(account),
        None => Err(Failure::Usage(format!("{text:?} is not an account: write it as user@domain"))),
    }
}

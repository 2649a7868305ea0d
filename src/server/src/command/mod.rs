//! The command line. Commands print only through `common::output`, which escapes users' text.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod cli;
mod clients;
mod common;
mod ctl;
mod data;
mod serve;
mod setup;

pub use cli::Command;
pub use common::{DEFAULT_DATA_DIRECTORY, Failure, RunArguments};

/// The former name of [`DEFAULT_DATA_DIRECTORY`].
#[deprecated(note = "renamed to `DEFAULT_DATA_DIRECTORY`")]
pub const DEFAULT_DATA: &str = DEFAULT_DATA_DIRECTORY;

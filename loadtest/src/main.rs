//! The binary `vesta-loadtest`: puts load on an XMPP server and reports its resource usage.
//!
//! - [`command`]: the command line, with one file per scenario
//! - [`workers`]: runs a scenario in one or more processes, and takes readings at barriers
//! - [`target`]: the server's address, and connections to it from many source addresses
//! - [`login`]: cheap stream negotiation
//! - [`account`]: the file of accounts, with precomputed keys
//! - [`contacts`]: users with rosters
//! - [`phones`]: simulated phones
//! - [`stream_management`]: stream management (XEP-0198)
//! - [`probe`]: messages that carry a number and a timestamp, detected in raw bytes
//! - [`pair`]: two connections, one of which writes probes to the other
//! - [`schedule`], [`ticker`]: open-loop load: the send schedule, and a high-resolution timer
//! - [`order`]: lost, duplicated and reordered messages
//! - [`recorder`], [`tally`]: counts and timings, per process and combined
//! - [`random`]: reproducible randomness
//! - [`process`], [`disks`], [`statements`]: resource usage: CPU, memory, context switches, disk writes and SQL
//!   statements
//! - [`report`], [`run_metadata`]: human- and machine-readable results, and the conditions of the run
//! - [`progress`]: a run's progress
//! - [`for_each`]: bounded concurrency
//! - [`runs`], [`page`], [`compare`]: reads, plots and compares the results of runs
//! - [`relay`]: a plain socket-to-socket relay, as a baseline

mod account;
mod command;
mod compare;
mod contacts;
mod disks;
mod error;
mod fast;
mod for_each;
mod login;
mod order;
mod page;
mod pair;
mod phones;
mod probe;
mod process;
mod progress;
mod random;
mod recorder;
mod relay;
mod report;
mod run_metadata;
mod runs;
mod schedule;
mod statements;
mod stream_management;
mod tally;
mod target;
mod ticker;
mod workers;

use std::process::ExitCode;

use clap::Parser;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    match command::Command::parse().run() {
        Ok(report) => {
            if let Some(report) = report {
                eprint!("{report}");
                println!("{}", report.to_json());
            }
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("vesta-loadtest: {error}");
            ExitCode::FAILURE
        }
    }
}

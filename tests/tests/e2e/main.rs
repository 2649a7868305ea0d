//! The end-to-end tests, in one binary. `tests/run` provides the `vesta` binary and PostgreSQL, and `tests/nextest.toml` assigns
//! each test to the gate or the full tier.

mod administration;
mod backpressure;
mod bridges;
mod clients;
mod contacts;
mod databases;
mod disks;
mod faults;
mod federation;
mod grants;
mod hosting;
mod kubernetes;
mod ledger;
mod library;
mod login;
mod machines;
mod managers;
mod membership;
mod messenger;
mod monitoring;
mod operations;
mod peers;
mod plugins;
mod recovery;
mod released;
mod removal;
mod rooms;
mod scaling;
mod slixmpp;
mod threats;
mod tidy;
mod traces;
mod transcripts;
mod verona;
mod web;

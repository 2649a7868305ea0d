//! The end-to-end tests, one binary: `cargo test -p vesta-tests`. They need the binary `vesta` and PostgreSQL; `tests/run`
//! sees to both.

mod contacts;
mod disks;
mod faults;
mod ledger;
mod machines;
mod managers;
mod operations;
mod peers;
mod recovery;
mod rooms;
mod scaling;
mod slixmpp;
mod threats;
mod tidy;
mod transcripts;
mod verona;

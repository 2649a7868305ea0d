//! `vesta import` and its sources.

pub(crate) mod action;
mod input;
#[cfg(feature = "importers")]
mod other_server;
mod sqlite;

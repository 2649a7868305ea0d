//! `vesta ctl …`: administers a running server, over its Unix socket or over mutual TLS.

mod account;
mod ban;
mod change;
mod cluster;
mod confirmation;
pub(crate) mod dispatch;
mod group;
mod invite;
mod options;
mod pubsub;
mod query;
mod recover;
mod registry;
mod report;
mod request;
mod room;
pub(crate) mod short_names;
mod smoke_test;
mod status;
mod verbs;

//! The SQL that the writers run, and the reads of the same tables. Each function takes a connection or a reader.

pub(crate) mod account_lifecycle;
pub(crate) mod account_reads;
pub(crate) mod accounts;
pub(crate) mod audit;
pub(crate) mod citus;
pub(crate) mod collections;
pub(crate) mod data_changes;
pub(crate) mod fence;
pub(crate) mod message_store;
pub(crate) mod random_step;
pub(crate) mod verifiers;

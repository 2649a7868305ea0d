//! SQL statements for administration, imports and exports. They are not fenced, because no shard owns their tables, and
//! they are not retried while the database is unavailable.
//!
//! - [`users`], [`values`]: single accounts and their counts; queries of modules' values across accounts
//! - [`user_index`], [`user_search`], `user_statements`: the index of names and email addresses; the account lists, and
//!   their SQL
//! - `member_search`, `member_statements`: the lists of a large group's members, and their SQL
//! - [`logins`], `login_attempts`, `activity`: the login history; its appended part; when accounts were last active
//! - [`recovery_emails`]: the addresses for password reset links
//! - `idempotency_keys`: the keys of requests that must take effect once
//! - `port`: the statements available to modules' commands
//! - [`settings`], `settings_changes`: run-time settings, domains and bans; reading only their changes
//! - `domains`: what is stored under a domain's name
//! - [`webhooks`]: the webhooks' queue
//! - [`statistics`], `roll_up`: daily statistics; those that are derived from the counts of accounts
//! - `counters`, `reports`: shared counters; the states of bridges and directories

pub mod access;
mod activity;
mod counters;
mod domains;
mod idempotency_keys;
pub(super) mod login_attempts;
pub mod logins;
mod member_search;
mod member_statements;
mod port;
pub mod recovery_emails;
mod reports;
mod roll_up;
pub mod settings;
mod settings_changes;
pub mod statistics;
pub mod user_index;
pub mod user_search;
mod user_statements;
pub mod users;
pub mod values;
pub mod webhooks;

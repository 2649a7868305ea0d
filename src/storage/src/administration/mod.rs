//! SQL statements for administration, imports and exports. They are not fenced, because no shard owns their tables, and they are not
//! retried while the database is unavailable.
//!
//! | file | subject |
//! |---|---|
//! | [`users`], [`values`] | account lists for administrators; queries of modules' values across accounts |
//! | `port` | the statements available to modules' commands |
//! | [`settings`] | run-time settings, domains and bans |
//! | [`webhooks`] | the webhooks' queue |
//! | `statistics`, `counters`, `reports` | daily statistics; shared counters; the states of bridges and directories |

mod counters;
mod port;
mod reports;
pub mod settings;
mod statistics;
pub mod users;
pub mod values;
pub mod webhooks;

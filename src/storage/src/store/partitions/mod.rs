//! Expires the archive on PostgreSQL by dropping partitions.
//!
//! `log_entries` and `search_entries` have the same partitions, which cover all ids. The first and the last are open-ended, so every row
//! has a partition. A DEFAULT partition would do that too, but PostgreSQL would then read all partitions for each page.
//!
//! | module | job |
//! |---|---|
//! | `plan` | decides which partitions to replace, without I/O |
//! | `catalog` | reads the input for that decision |
//! | `cutoffs` | shares between routers what has expired in each domain |
//! | `unexpired` | hides expired messages until their partition is dropped |
//! | `maintenance` | carries out the plan through the functions of migration 18 |
//! | `report` | metrics and status lines |

mod catalog;
mod maintenance;
mod report;
pub(crate) mod sample;
mod unexpired;

pub(crate) use crate::statements::message_store::cutoffs::Cutoffs;
pub use maintenance::MaintenanceReport;
pub(crate) use report::{register_metrics, status_lines};

//! Expires the archive on PostgreSQL by dropping partitions.
//!
//! `log_entries` and `search_entries` have the same partitions, which cover all ids. The first and the last are
//! open-ended, so every row has a partition. A DEFAULT partition would do that too, but PostgreSQL would then read all
//! partitions for each page.
//!
//! - `state`: reads the input of `statements/message_store/partition_plan`, which decides which partitions to replace
//! - `unexpired`: hides expired messages until their partition is dropped
//! - `maintenance`: carries out the plan through the functions of migrations 18 and 27
//! - `survivors`: hands the messages that have outlived their partition over to pruning
//! - `report`: metrics and status lines

mod maintenance;
mod report;
mod sample;
mod state;
mod survivors;
mod unexpired;

pub use maintenance::MaintenanceReport;
pub(crate) use report::status_lines;
pub use sample::ArchiveSample;

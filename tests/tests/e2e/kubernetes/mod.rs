//! Tests the Helm chart on a real cluster. `tests/run --full kubernetes` starts the cluster and runs these tests in it.

mod alerts;
mod backups;
mod cluster;
mod image;
mod install;
mod metrics;
mod rebalance;
mod reshard;
mod secrets;
mod upgrades;

//! Tests the Helm chart on a real cluster. `tests/run --full kubernetes` starts the cluster and runs these tests in it.

mod cluster;

//! The delivery contract as a table: every kind of recipient, source and disturbance, under the ledger's checker.
//!
//! A seed selects one [row](table::Row). `VESTA_SIMULATION_SEEDS=2..3` runs the whole table with the third set of
//! seeds, and `VESTA_SIMULATION_SEED=100` with the test `one_row` runs one row.

mod check;
mod disturbances;
mod party;
mod peer;
mod run;
mod sources;
mod table;

use self::table::Row;
use super::runs::run_in_subprocess;
use super::{ACKED_STANZAS_MIN, run_scenario, seeds};

#[test]
#[ignore = "started in a process for each seed: by other tests"]
fn one_row() {
    run_scenario(run::run);
}

fn assert_rows_keep_their_promises(seeds: impl Iterator<Item = u64>) {
    let runs = seeds.map(|seed| run_in_subprocess("tests::simulation::contract::one_row", seed, None));
    let failed = runs.filter(|run| !run.violated_rules.is_empty() || run.acked_stanza_count < ACKED_STANZAS_MIN);
    let outputs: Vec<_> = failed.map(|run| run.output).collect();
    assert!(outputs.is_empty(), "{}", outputs.concat());
}

#[test]
fn contract_holds_for_each_source_and_disturbance() {
    assert_rows_keep_their_promises(0..7);
}

#[test]
#[ignore = "slow: tests/run --full simulation"]
fn contract_holds_in_every_cell() {
    let first = seeds().start * Row::COUNT;
    assert_rows_keep_their_promises(first..first + Row::COUNT);
}

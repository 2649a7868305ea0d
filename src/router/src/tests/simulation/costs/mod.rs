//! Bounds on the commits, log syncs, batches and frames that an operation costs, all nodes together. `--no-capture`
//! shows them by cause.
//!
//! A link, a log sync and a database operation each take 1 ms, and computing takes no time. So the counts do not depend
//! on the machine.
//!
//! | file | subject |
//! |---|---|
//! | [`site`] | the cluster, its accounts and rooms, and the operations |
//! | [`phone`] | the stanzas of a phone |
//! | [`meter`] | the counts, by cause and by node |

mod meter;
mod phone;
mod site;

use tokio::time::Instant;

use super::run_scenario;
use super::runs::{RunOutcome, run_in_subprocess};
use meter::Quantity::{Batches, Commits, Frames, Syncs};
use site::{Site, Spread};

/// The sizing page asks for at least four. With six, each shard holds one room.
const SHARDS_PER_ROUTER: u32 = 6;
/// A node's largest share of the frames, as a multiple of its tier's mean.
const IMBALANCE_MAX: f64 = 1.5;

#[test]
#[ignore = "started in a process for each seed: by other tests"]
fn one_seed_of_logins() {
    run_scenario(|seed| async move {
        let start = Instant::now();
        let costs = Site::start(3, 64, Spread::Random).await.measure_logins().await;
        let bounds = [(Commits, 9.0), (Syncs, 12.0), (Batches, 60.0), (Frames, 300.0)];
        RunOutcome::new(seed, start, costs.check_bounds("login and logout", &bounds), 0, &())
    });
}

#[test]
fn login_costs_stay_within_their_budget() {
    let run = run_in_subprocess("tests::simulation::costs::one_seed_of_logins", 0, None);
    print!("{}", run.output);
    assert!(run.violated_rules.is_empty(), "the logins break {:?}", run.violated_rules);
}

/// Frames approach a limit that only the recipients set: in a large cluster, no two recipients share a frame, and a
/// delivery takes five: to the recipient's router and manager, and the acks `Taken`, `Done` and `Delivered`.
async fn assert_bounded_and_balanced(routers: u32) {
    let mut site = Site::start(routers as usize, routers * SHARDS_PER_ROUTER, Spread::Even).await;
    let logins = site.measure_logins().await;
    site.log_in().await;
    let mut violations = Vec::new();
    for (operation, costs, frames_max, commits_max) in [
        ("login and logout", logins, 450.0, 9.0),
        ("chat message", site.measure_chat_messages().await, 8.0, 0.1),
        ("room message", site.measure_room_messages().await, 80.0, 0.1),
        ("presence change", site.measure_presence_changes().await, 165.0, 0.5),
    ] {
        let operation = format!("{operation} with {routers} routers");
        violations.extend(costs.check_bounds(&operation, &[(Frames, frames_max), (Commits, commits_max)]));
        violations.extend(costs.check_balance(&operation, IMBALANCE_MAX));
    }
    assert!(violations.is_empty(), "{violations:#?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: tests/run --full simulation"]
async fn costs_are_bounded_and_balanced_with_3_routers() {
    assert_bounded_and_balanced(3).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: tests/run --full simulation"]
async fn costs_are_bounded_and_balanced_with_9_routers() {
    assert_bounded_and_balanced(9).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: tests/run --full simulation"]
async fn costs_are_bounded_and_balanced_with_30_routers() {
    assert_bounded_and_balanced(30).await;
}

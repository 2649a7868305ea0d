//! Tests rooms in a cluster whose processes are killed while all occupants send messages.
//!
//! | variable | meaning | default |
//! |---|---|---|
//! | `VESTA_ROOMS`, `VESTA_OCCUPANTS` | the number of rooms, and of occupants per room | 4 rooms of 8 |
//! | `VESTA_PACE` | messages per second, from all occupants together | 64 |
//! | `VESTA_KILLS` | the number of routers killed, one after the other | 3 (all) |
//!
//! A debug build of the tests cannot keep up with more than about 200 occupants. For more, use release builds:
//! `VESTA_ROOMS=50 VESTA_OCCUPANTS=100 VESTA_TEST_BINARY=PATH tests/run --no-capture rooms_survive`.

use std::time::Duration;

use vesta_tests::deployment::{Cluster, DOMAIN, Options};
use vesta_tests::ledger::number_from_env;
use vesta_tests::ledger::rooms::RoomWorkload;
use vesta_tests::postgres;

/// Guarantee P5: no occupant leaves or rejoins, all occupants receive every message once and in the same order, and the
/// archive has every message.
#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn rooms_survive_the_loss_of_server_processes() {
    let rooms = number_from_env("VESTA_ROOMS", 4);
    let occupants = number_from_env("VESTA_OCCUPANTS", 8);
    let send_interval = Duration::from_secs_f64((rooms * occupants) as f64 / number_from_env("VESTA_PACE", 64) as f64);
    let database = postgres::create_database().await;
    let mut cluster = Cluster::start_on_database(&Options::default(), &database).await;
    cluster.endpoints.add_user(&format!("occupant-0@{DOMAIN}")).await;
    postgres::create_account_copies(&database, "occupant", DOMAIN, (rooms * occupants) as usize).await;
    let kills = (number_from_env("VESTA_KILLS", 3) as usize).min(cluster.routers.len());
    let mut rooms = RoomWorkload::create_and_join(rooms as usize, occupants as usize, "r", &cluster.endpoints).await;
    rooms.start_sending(send_interval);
    // Every router leads some shard, so killing each in turn changes the leader of every room.
    for router in 0..kills {
        for _ in 0..3 {
            println!("a probe reached all occupants within {} ms", rooms.probe_all_rooms().await.as_millis());
        }
        cluster.routers[router].process.kill().await;
        println!("without router {router} after {} ms", rooms.probe_all_rooms().await.as_millis());
        cluster.routers[router].restart();
        cluster.wait_until_ready().await;
        // Wait until the router leads its shards again and the connection managers have announced every session to its
        // shard's leader. If a manager dies before that, no node knows which stanzas its clients have sent.
        cluster.wait_for_stable_placement().await;
        rooms.probe_all_rooms().await;
    }
    // Half of the occupants resume at the other connection manager, and the rest notice nothing (guarantee P4).
    cluster.managers[1].process.kill().await;
    println!("without a connection manager after {} ms", rooms.probe_all_rooms().await.as_millis());
    cluster.managers[1].restart();
    cluster.wait_until_ready().await;
    let violations = rooms.stop_and_check().await;
    violations.iter().take(20).for_each(|violation| println!("{:?}: {}", violation.rule, violation.description));
    assert!(violations.is_empty(), "rules are broken, see above: {}", violations.len());
}

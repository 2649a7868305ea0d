//! The lifecycle table: what becomes of an address in each place that can hold one.
//!
//! The rows are the tables, value keys and granting settings that the source code names, and the routers' state. A new
//! one fails `every_place_has_a_row`.
//!
//! | file | subject |
//! |---|---|
//! | `table` | the rows, with the reason for each address that stays |
//! | `sources` | finds the rows in the source code |
//! | `scene`, `search` | put an address into the places; find it there |
//! | this one | the columns rename, removal, erasure and deletion of the domain |
//! | `next_owner`, `amendments` | the columns for the name's next owner |
//! | `succession` | gives a name to its next owner |
//! | `audit_log` | the spellings of an erased address in the audit log |
//! | `ended_rights` | the column for the end of a right |

mod amendments;
mod audit_log;
mod ended_rights;
mod next_owner;
mod scene;
pub mod search;
mod sources;
mod succession;
mod table;

use std::collections::BTreeSet;

use tokio::time::Instant;
use vesta_tests::deployment::{Cluster, Endpoints, SingleServer};
use vesta_tests::{WAIT_TIMEOUT, postgres};

use self::scene::{ACCOUNT, Scene, TENANT};
use self::search::Database;
use self::table::Event;
use crate::fixtures::run_ctl;

impl Event {
    const ALL: [Self; 4] = [Self::Rename, Self::Removal, Self::Erasure, Self::DomainDeletion];

    fn command(self) -> String {
        match self {
            Self::Rename => format!("user rename {ACCOUNT} hilda"),
            Self::Removal => format!("user remove {ACCOUNT}"),
            Self::Erasure => format!("user erase {ACCOUNT}"),
            Self::DomainDeletion => format!("domain delete {TENANT} --yes"),
        }
    }
}

/// Waits until the search finds the address in the `expected` rows, and in no others. Jobs and triggers update some
/// places a moment later.
async fn expect_rows(scene: &mut Scene, expected: &BTreeSet<&str>, when: &str) {
    let start = Instant::now();
    loop {
        let places = scene.search().await;
        let found = BTreeSet::from_iter(places.iter().map(|place| table::row_of(place)));
        let mut missing = expected - &found;
        if matches!(scene.database, Database::Postgres(_)) {
            missing.retain(|row| !table::SQLITE_ONLY.contains(row));
        }
        let unexpected = &found - expected;
        if missing.is_empty() && unexpected.is_empty() {
            return;
        }
        assert!(start.elapsed() < WAIT_TIMEOUT, "{when}, the address is in {unexpected:?}, and not in {missing:?}");
    }
}

async fn check_column(endpoints: &Endpoints, database: Database, event: Event) {
    let mut scene = Box::pin(Scene::build(endpoints.clone(), database)).await;
    expect_rows(&mut scene, &table::filled_rows(), "at the start").await;
    run_ctl(endpoints, &event.command()).await;
    expect_rows(&mut scene, &table::rows_kept_after(event), &format!("after {event:?}")).await;
}

async fn check_column_on_sqlite(event: Event) {
    let server = SingleServer::start_with(&scene::options()).await;
    let database = Database::Sqlite(server.endpoints.admin_data_directory.join("vesta.db"));
    Box::pin(check_column(&server.endpoints, database, event)).await;
}

#[test]
fn every_place_has_a_row() {
    let rows = table::all_rows();
    let places = sources::places();
    let without_row = Vec::from_iter(places.iter().filter(|place| !rows.contains(place.as_str())));
    assert!(without_row.is_empty(), "add these to lifecycle/table.rs: {without_row:?}");
}

#[tokio::test]
#[ignore = "slow: tests/run --ci"]
async fn rename_leaves_the_old_address_only_where_listed() {
    check_column_on_sqlite(Event::Rename).await;
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn removal_leaves_the_address_only_where_listed() {
    check_column_on_sqlite(Event::Removal).await;
}

#[tokio::test]
#[ignore = "slow: tests/run --ci"]
async fn erasure_leaves_the_address_only_where_listed() {
    check_column_on_sqlite(Event::Erasure).await;
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn deletion_of_the_domain_leaves_the_address_only_where_listed() {
    check_column_on_sqlite(Event::DomainDeletion).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn cluster_leaves_the_address_only_where_listed() {
    for event in Event::ALL {
        let url = postgres::create_database().await;
        let cluster = Cluster::start_on_database(&scene::options(), &url).await;
        Box::pin(check_column(&cluster.endpoints, Database::Postgres(url), event)).await;
    }
}

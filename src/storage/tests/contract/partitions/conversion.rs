//! Turns the tables of an earlier release into partitions.

use vesta_storage::{PostgresOptions, SqlStore};

use super::{Operator, days_ago};
use crate::support::TestDatabase;

const MIGRATION: &str = include_str!("../../../migrations/postgres/0016_partitions.sql");
const LAST_RELEASED_SCHEMA: i64 = 8;

async fn released_database() -> (TestDatabase, Operator) {
    let database = TestDatabase::postgres().await;
    database.migrate_to(LAST_RELEASED_SCHEMA).await;
    let operator = Operator::connect(&database).await;
    (database, operator)
}

/// Writes a past, a present and a far-future message twice, and updates them, through prepared statements.
async fn write_messages(router: &mut Operator, owner: i32) {
    let insert = "INSERT INTO log_entries VALUES ($1, $2, 0, TRUE, FALSE, '', NULL, NULL, '') ON CONFLICT DO NOTHING";
    for id in [400, 0, -4000].map(days_ago).repeat(2) {
        sqlx::query(insert).bind(id.0 as i64).bind(owner).execute(&mut router.0).await.expect("inserts");
    }
    let update = sqlx::query("UPDATE log_entries SET waiting = TRUE").execute(&mut router.0).await;
    assert_eq!(update.expect("updates").rows_affected(), 3 * owner as u64);
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn every_write_works_after_every_step_and_the_table_is_not_copied() {
    let (database, mut router) = released_database().await;
    let files = "SELECT sum(pg_relation_filenode(indexrelid)::bigint + pg_relation_filenode(indrelid)::bigint)::bigint FROM pg_index";
    let files_before = router.number(&format!("{files} WHERE indrelid = 'log_entries'::regclass")).await;
    let mut migrator = Operator::connect(&database).await;
    let mut steps: Vec<_> = MIGRATION.split("\n-- step").collect();
    steps.pop();
    let mut owner = 1;
    write_messages(&mut router, owner).await;
    for step in steps {
        migrator.run(&format!("SET vesta.cursor = ''; --{step}")).await;
        owner += 1;
        write_messages(&mut router, owner).await;
    }

    SqlStore::migrate_postgres(&database.url(), &PostgresOptions::default()).await.expect("the migration resumes");
    write_messages(&mut router, owner + 1).await;
    assert_eq!(router.number("SELECT count(*) FROM log_entries_p1").await, i64::from(owner) + 1);
    // A later migration has added this index.
    router.run("DROP INDEX log_entries_newest").await;
    assert_eq!(router.number(&format!("{files} WHERE indrelid = 'log_entries_p0'::regclass")).await, files_before);
    database.remove().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn view_is_named_and_existing_grants_suffice_for_maintenance() {
    let (database, mut operator) = released_database().await;
    let TestDatabase::Postgres { schema, .. } = &database else { unreachable!() };
    let roles = format!("{schema}_app, {schema}_reader");
    let setup = format!(
        "CREATE ROLE {schema}_app; CREATE ROLE {schema}_reader; GRANT USAGE ON SCHEMA {schema} TO {roles};
         GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA {schema} TO {schema}_app;
         GRANT SELECT (id) ON log_entries TO {schema}_reader; CREATE VIEW traffic AS SELECT id FROM log_entries"
    );
    operator.run(&setup).await;
    let options = PostgresOptions::default();
    let error = SqlStore::migrate_postgres(&database.url(), &options).await.expect_err("the view is in the way");
    assert!(error.to_string().contains("depend on it: view traffic."), "{error}");
    operator.run("DROP VIEW traffic").await;
    SqlStore::migrate_postgres(&database.url(), &options).await.expect("migrates");

    let url = format!("{}%20-crole%3D{schema}_app", database.url());
    let store = SqlStore::open_postgres(&url, options).await.expect("opens");
    store.split_archive(&[days_ago(32), days_ago(28)]).await.expect("splits");
    assert_eq!(vesta_engine::Store::log_prune(&store, "montague.example", days_ago(30), 10).await, Ok(0));
    assert_eq!(store.maintain_archive().await.map(|it| it.dropped), Ok(1));
    store.close().await;

    operator.run(&format!("SET ROLE {schema}_reader; SELECT id FROM log_entries")).await;
    assert!(operator.error_of("SELECT stanza FROM log_entries").await.contains("permission denied"));
    for call in ["begin_rewrite('{}', TRUE)", "copy_step()", "finish_rewrite()", "discard_rewrite()", "fill_gaps()"] {
        assert!(operator.error_of(&format!("SELECT archive_{call}")).await.contains("lacks DELETE"), "{call}");
    }
    operator.run(&format!("RESET ROLE; DROP OWNED BY {roles}; DROP ROLE {roles}")).await;
    database.remove().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn role_that_may_create_objects_cannot_run_them_as_the_owner() {
    let database = TestDatabase::postgres().await;
    SqlStore::migrate_postgres(&database.url(), &PostgresOptions::default()).await.expect("migrates");
    let TestDatabase::Postgres { schema, .. } = &database else { unreachable!() };
    let mut operator = Operator::connect(&database).await;
    let setup = format!(
        "CREATE ROLE {schema}_app; GRANT DELETE ON log_entries TO {schema}_app; GRANT ALL ON SCHEMA {schema} TO PUBLIC;
         SELECT archive_fill_gaps(); SET ROLE {schema}_app;
         CREATE FUNCTION cardinality(bigint[]) RETURNS int LANGUAGE plpgsql AS $$ BEGIN RAISE 'runs as %', current_user; END $$"
    );
    operator.run(&setup).await;
    let error = operator.error_of("SELECT archive_begin_rewrite('{}', TRUE)").await;
    assert!(error.contains("may create objects"), "{error}");

    let remedy = error.split('`').nth(1).expect("the error quotes its remedy");
    operator.run(&format!("RESET ROLE; {remedy}; SET ROLE {schema}_app; SELECT archive_fill_gaps()")).await;
    operator.run(&format!("RESET ROLE; DROP OWNED BY {schema}_app; DROP ROLE {schema}_app")).await;
    database.remove().await;
}

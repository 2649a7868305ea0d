//! Tests PostgreSQL behind PgBouncer.

use std::time::Duration;

use vesta_tests::deployment::{Cluster, DOMAIN, Options, SingleServer};
use vesta_tests::ledger::nemesis::{Fault, Testbed};
use vesta_tests::pgbouncer::PgBouncer;
use vesta_tests::postgres::{self, execute_sql};
use vesta_tests::process::run_vesta_with_env;

use crate::databases::startup_error;
use crate::fixtures::start_server;
use crate::ledger::{SEND_INTERVAL, run_with_faults, start_testbed};

const SELECT_SETTINGS: &str = "SELECT concat_ws(' ', current_setting('statement_timeout'), current_setting('lock_timeout'), \
    current_setting('idle_in_transaction_session_timeout'), current_setting('enable_seqscan'))";

async fn start_pooled_server(pooler: &PgBouncer, pool_mode: &str) -> SingleServer {
    let settings = format!("storage.url = '{}'\nstorage.pool_mode = '{pool_mode}'", pooler.url);
    start_server(&settings).await
}

#[tokio::test]
#[ignore = "needs PostgreSQL, PgBouncer: tests/run --ci"]
async fn unsuitable_pool_mode_is_refused_with_the_remedy() {
    let url = postgres::create_database().await;
    for (mode, remedy) in [("transaction", r#"storage.pool_mode = "transaction""#), ("statement", "in statement mode")]
    {
        let pooler = PgBouncer::start(&url, mode, 2).await;
        let error = startup_error(&pooler.url).await;
        assert!(error.contains(remedy), "{error}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL, PgBouncer: tests/run --ci"]
async fn settings_apply_in_both_pool_modes_and_reach_no_other_client() {
    let url = postgres::create_database().await;
    run_vesta_with_env(&[("VESTA_STORAGE_URL", &url)], &["migrate"], "").await.expect_success();
    // Writers insert accounts, and the pool's connections write secrets.
    let record_settings = format!(
        "CREATE TABLE seen (settings text);
         CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO seen {SELECT_SETTINGS}; RETURN NEW; END $$;
         CREATE TRIGGER record AFTER INSERT ON accounts FOR EACH ROW EXECUTE FUNCTION record();
         CREATE TRIGGER record AFTER INSERT OR UPDATE ON deployment_secrets FOR EACH ROW EXECUTE FUNCTION record()"
    );
    execute_sql(&url, &record_settings).await;
    for (mode, pool_size) in [("transaction", 1), ("session", 20)] {
        let pooler = PgBouncer::start(&url, mode, pool_size).await;
        let server = start_pooled_server(&pooler, mode).await;
        server.endpoints.add_user(&format!("{mode}@{DOMAIN}")).await;
        assert_eq!(execute_sql(&url, "SELECT DISTINCT settings FROM seen").await, "10s 5s 4s off");
        assert_eq!(execute_sql(&pooler.url, SELECT_SETTINGS).await, "0 0 0 on");
        assert_eq!(execute_sql(&pooler.url, "SELECT statement FROM pg_prepared_statements").await, "");
    }
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, PgBouncer: tests/run --full postgres"]
async fn read_only_backend_is_noticed_although_the_connection_stays_open() {
    let (_database, url) = postgres::Server::start().await;
    let pooler = PgBouncer::start(&url, "transaction", 2).await;
    let mut server = start_pooled_server(&pooler, "transaction").await;
    let set_read_only = async |value: &str| {
        execute_sql(&url, &format!("ALTER SYSTEM SET default_transaction_read_only = {value}")).await;
        execute_sql(&url, "SELECT pg_reload_conf()").await;
    };
    set_read_only("on").await;
    server.process.wait_for_log("the server is read-only").await;
    set_read_only("off").await;
    server.endpoints.add_user(&format!("juliet@{DOMAIN}")).await;
}

#[derive(Clone, Copy, Debug)]
enum PoolerFault {
    Pause,
    Reconnect,
    Restart,
    Node(Fault),
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, PgBouncer: tests/run --full postgres"]
async fn no_acked_message_is_lost_when_a_transaction_pooler_pauses_or_restarts() {
    use PoolerFault::{Node, Pause, Reconnect, Restart};
    /// Longer than `storage.connect_timeout` and the timeout for idle transactions.
    const PAUSE_DURATION: Duration = Duration::from_secs(5);
    let (database, url) = postgres::Server::start().await;
    let mut pooler = PgBouncer::start(&url, "transaction", 2).await;
    let options = Options::with_overrides("storage.pool_mode = 'transaction'");
    let cluster = Cluster::start_on_database(&options, &pooler.url).await;
    let inject = async |testbed: &mut Testbed, fault| match fault {
        Pause => {
            pooler.command("PAUSE").await;
            tokio::time::sleep(PAUSE_DURATION).await;
            pooler.command("RESUME").await;
        }
        Reconnect => drop(pooler.command("RECONNECT").await),
        Restart => pooler.kill_and_restart().await,
        Node(fault) => testbed.inject_fault(fault).await,
    };
    let faults = [Pause, Node(Fault::KillLeader), Restart, Reconnect, Node(Fault::PauseLeader), Restart];
    run_with_faults(start_testbed(cluster, database, url, SEND_INTERVAL).await, &faults, inject).await;
}

//! Tests several connection managers together: how one of them drains, and the state that they share.

use vesta_tests::deployment::{Cluster, DOMAIN, Node, Options};
use vesta_tests::player::{Incoming, TestClient};
use vesta_tests::process::run_vesta;
use vesta_tests::redis::Redis;
use vesta_tests::{http, poll_until};

use crate::fixtures::{account_jid, wait_until};

/// Waits until a connection manager's metrics report that its limits are shared through Redis, or not shared, as
/// `is_shared` says.
async fn wait_for_shared_limits_state(node: &Node, is_shared: bool) {
    let wanted = format!("\nxmpp_server_limits_shared {}\n", u8::from(is_shared));
    poll_until(&format!("{} to say{wanted}", node.name), async || {
        http::get(node.http_address, "/metrics").await.filter(|(_, metrics)| metrics.contains(&wanted))
    })
    .await;
}

/// Fault F24 and threat T11: limits are shared while Redis is available, and each connection manager continues on its
/// own while Redis is unavailable.
#[tokio::test]
#[ignore = "slow; needs PostgreSQL, Redis: tests/run --full extended"]
async fn f24_limits_are_shared_through_redis_and_managers_tolerate_its_outage() {
    let mut redis = Redis::start().await;
    let overrides = format!("redis.url = '{}'\nlimits.failed_logins = 8", redis.url());
    let cluster = Cluster::start_with(&Options::with_overrides(&overrides)).await;
    cluster.endpoints.add_user(&account_jid("romeo")).await;
    let log_in = async |manager: usize| {
        let config = cluster.endpoints.client_config(&account_jid("romeo"), manager);
        TestClient::new_logged_in("romeo", config).await.close_stream().await;
    };
    for node in &cluster.managers {
        wait_for_shared_limits_state(node, true).await;
    }

    redis.process.signal("STOP").await;
    log_in(0).await;
    for node in &cluster.managers {
        wait_for_shared_limits_state(node, false).await;
    }
    log_in(1).await;
    redis.process.signal("CONT").await;
    for node in &cluster.managers {
        wait_for_shared_limits_state(node, true).await;
    }
    redis.process.kill().await;
    log_in(0).await;
    for node in &cluster.managers {
        wait_for_shared_limits_state(node, false).await;
    }
    log_in(1).await;
    redis.restart().await;
    for node in &cluster.managers {
        wait_for_shared_limits_state(node, true).await;
        let warnings = node.process.read_log().matches("limits apply per connection manager").count();
        assert_eq!(warnings, 2, "one warning per outage: {}", node.process.read_log());
    }

    // A client that guesses passwords at one connection manager is banned at the other as well.
    let mut romeo = TestClient::new_logged_in("romeo", cluster.endpoints.client_config(&account_jid("romeo"), 1)).await;
    for _ in 0..8 {
        let mut config = cluster.endpoints.client_config(&account_jid("juliet"), 0);
        config.password = "wrong".into();
        assert!(TestClient::new("guesser", config).try_log_in().await.is_err());
    }
    let is_admitted = async || {
        let mut newcomer = TestClient::new("newcomer", cluster.endpoints.client_config(&account_jid("romeo"), 1));
        newcomer.connect().await;
        newcomer.try_send(&vesta_tests::player::stream_header(DOMAIN)).await;
        newcomer.receive().await != Incoming::ConnectionEnd
    };
    wait_until("the ban to apply at the other connection manager", async || !is_admitted().await).await;
    romeo.ping().await;
    let config = cluster.managers[0].data_directory().with_file_name("vesta.toml");
    let ban = async |arguments: &[&str]| {
        let config = config.to_str().expect("a plain path");
        run_vesta(&[&["ctl", "ban", "--config", config], arguments].concat(), "").await.expect_success()
    };
    assert!(ban(&["list"]).await.starts_with("127.0.0.1\t"));
    ban(&["lift", "127.0.0.1"]).await;
    wait_until("a ban that was lifted to end", async || is_admitted().await).await;
    ban(&["add", "127.0.0.1", "--for", "2 h"]).await;
    wait_until("an operator's ban to apply", async || !is_admitted().await).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn a_second_signal_ends_a_connection_manager_at_once() {
    let mut cluster = Cluster::start_with(&Options::with_overrides("clients.drain = '1 h'")).await;
    let [_, manager] = &mut cluster.managers[..] else { panic!("two connection managers") };
    manager.process.signal("TERM").await;
    poll_until("the manager to report that it is draining", async || {
        http::get(manager.http_address, "/readyz").await.filter(|(status, _)| *status != 200)
    })
    .await;
    let status = manager.process.terminate().await;
    assert_eq!(status.code(), Some(1), "{}", manager.process.read_log());
}

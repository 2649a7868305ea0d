//! Tests several connection managers together: how one of them drains, and the state that they share.

use vesta_tests::deployment::{Cluster, DOMAIN, Node, Options};
use vesta_tests::player::{Incoming, Player};
use vesta_tests::process::vesta;
use vesta_tests::redis::Redis;
use vesta_tests::{http, run, until};

fn address(name: &str) -> String {
    format!("{name}@{DOMAIN}")
}

/// Waits until a connection manager's metrics report the expected state of limit sharing.
async fn wait_for_limit_sharing(node: &Node, is_shared: bool) {
    let wanted = format!("\nxmpp_server_limits_shared {}\n", u8::from(is_shared));
    until(&format!("{} to say{wanted}", node.name), async || {
        http::get(node.http, "/metrics").await.filter(|(_, metrics)| metrics.contains(&wanted))
    })
    .await;
}

/// Fault F24 and threat T11: limits are shared while Redis is available, and each connection manager continues on its own while Redis is
/// unavailable.
#[test]
fn f24_limits_are_shared_through_redis_and_managers_tolerate_its_outage() {
    run(async {
        let mut redis = Redis::start().await;
        let overrides = format!("redis.url = '{}'\nlimits.failed_logins = 8", redis.url());
        let cluster = Cluster::start_with(&Options::with_overrides(&overrides)).await;
        cluster.access.add_user(&address("romeo")).await;
        let log_in = async |manager: usize| {
            let config = cluster.access.client(&address("romeo"), manager);
            Player::logged_in("romeo", config).await.close_stream().await;
        };
        for node in &cluster.managers {
            wait_for_limit_sharing(node, true).await;
        }

        redis.process.signal("STOP").await;
        log_in(0).await;
        for node in &cluster.managers {
            wait_for_limit_sharing(node, false).await;
        }
        log_in(1).await;
        redis.process.signal("CONT").await;
        for node in &cluster.managers {
            wait_for_limit_sharing(node, true).await;
        }
        redis.process.kill().await;
        log_in(0).await;
        for node in &cluster.managers {
            wait_for_limit_sharing(node, false).await;
        }
        log_in(1).await;
        redis.restart().await;
        for node in &cluster.managers {
            wait_for_limit_sharing(node, true).await;
            let warnings = node.process.log().matches("limits apply per connection manager").count();
            assert_eq!(warnings, 2, "one warning per outage: {}", node.process.log());
        }

        // A client that guesses passwords at one connection manager is banned at the other as well.
        let mut romeo = Player::logged_in("romeo", cluster.access.client(&address("romeo"), 1)).await;
        for _ in 0..8 {
            let mut config = cluster.access.client(&address("juliet"), 0);
            config.password = "wrong".into();
            assert!(Player::new("guesser", config).try_log_in().await.is_err());
        }
        let is_admitted = async || {
            let mut newcomer = Player::new("newcomer", cluster.access.client(&address("romeo"), 1));
            newcomer.connect().await;
            newcomer.try_send(&vesta_tests::player::stream_header(DOMAIN)).await;
            newcomer.receive().await != Incoming::ConnectionEnd
        };
        until("the ban to apply at the other connection manager", async || (!is_admitted().await).then_some(())).await;
        romeo.ping().await;
        let config = cluster.managers[0].data_directory().with_file_name("vesta.toml");
        let ban = async |arguments: &[&str]| {
            let config = config.to_str().expect("a plain path");
            vesta(&[&["ctl", "ban", "--config", config], arguments].concat(), "").await.expect_success()
        };
        assert!(ban(&["list"]).await.starts_with("127.0.0.1\t"));
        ban(&["lift", "127.0.0.1"]).await;
        until("a ban that was lifted to end", async || is_admitted().await.then_some(())).await;
        ban(&["add", "127.0.0.1", "--for", "2 h"]).await;
        until("an operator's ban to apply", async || (!is_admitted().await).then_some(())).await;
    });
}

#[test]
fn a_second_signal_ends_a_connection_manager_at_once() {
    run(async {
        let mut cluster = Cluster::start_with(&Options::with_overrides("clients.drain = '1 h'")).await;
        let [_, manager] = &mut cluster.managers[..] else { panic!("two connection managers") };
        manager.process.signal("TERM").await;
        until("the manager to report that it is draining", async || {
            http::get(manager.http, "/readyz").await.filter(|(status, _)| *status != 200)
        })
        .await;
        let status = manager.process.terminate().await;
        assert_eq!(status.code(), Some(1), "{}", manager.process.log());
    });
}

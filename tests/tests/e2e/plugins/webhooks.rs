//! Tests webhooks, and verifies their signatures with the Standard Webhooks library.

use vesta_tests::deployment::{DOMAIN, SingleServer, free_address};
use vesta_tests::{poll_until, postgres};

use super::{online_users, start_python};
use crate::fixtures::{account_jid, ctl_json, run_ctl, start_server};

async fn assert_events_survive_a_crash_and_are_signed(storage: &str) {
    let mut single = start_server(&format!("plugins.private_ranges = ['127.0.0.1']\nstorage.url = '{storage}'")).await;
    let port = free_address(None).port().to_string();
    let secret = run_ctl(&single.endpoints, &format!("webhook add crm http://127.0.0.1:{port}/hook")).await;
    let [mut romeo] = online_users(&single.endpoints, ["romeo"]).await;
    single.endpoints.add_user(&account_jid("juliet")).await;
    romeo.send_chat(&account_jid("juliet"), "confidential");
    romeo.join_room(&format!("garden@rooms.{DOMAIN}"), "romeo").await;
    let report = "<item jid='tybalt@example.com'><report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:abuse'/></item>";
    romeo.send_iq("type='set'", &format!("<block xmlns='urn:xmpp:blocking'>{report}</block>")).await;
    let wait_for_deliveries =
        async |single: &SingleServer, description: &str, predicate: fn(&serde_json::Value) -> bool| {
            poll_until(description, async || {
                let deliveries = ctl_json(&single.endpoints, "webhook deliveries crm").await;
                deliveries["items"].as_array().filter(|all| all.len() == 6 && all.iter().all(predicate)).map(drop)
            })
            .await;
        };
    wait_for_deliveries(&single, "failed attempts", |it| {
        it["status"] == "pending" && it["response"].as_str().is_some_and(|it| it.contains("refused"))
    })
    .await;
    single.process.kill().await;

    let receiver = start_python(
        "tests/support/clients/plugins/receiver.py",
        &[&port, secret.trim()],
        &single.directory().join("receiver.log"),
    )
    .await;
    single.restart().await;
    run_ctl(&single.endpoints, "webhook retry crm").await;
    wait_for_deliveries(&single, "deliveries", |it| it["status"] == "delivered").await;
    run_ctl(&single.endpoints, "webhook test crm").await;
    let log = receiver.read_log();
    for start in [
        "account.created {\"account\": \"juliet@",
        "login {\"account\": \"romeo@",
        "message.offline {\"account\": \"juliet@",
        "room.created {\"owner\": \"romeo@",
        "report {\"reason\": \"abuse\"",
        "test {}",
    ] {
        assert!(log.contains(start), "{start} in {log}");
    }
    assert!(!log.contains("confidential"));
    run_ctl(&single.endpoints, "webhook remove crm").await;
}

#[tokio::test]
#[ignore = "needs grpcio: tests/run --ci"]
async fn events_survive_a_crash_in_sqlite() {
    assert_events_survive_a_crash_and_are_signed("sqlite").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL, grpcio: tests/run --ci"]
async fn events_survive_a_crash_in_postgresql() {
    async { assert_events_survive_a_crash_and_are_signed(&postgres::create_database().await).await }.await;
}

#[tokio::test]
async fn private_addresses_are_refused_as_ip_literals_and_as_host_names() {
    let single = SingleServer::start().await;
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let refused =
        single.endpoints.run_ctl(&["webhook", "add", "a", &format!("http://127.0.0.1:{port}")], "").await.stderr;
    assert!(refused.contains("plugins.private_ranges"), "{refused}");
    run_ctl(&single.endpoints, &format!("webhook add b http://localhost:{port}")).await;
    let tested = single.endpoints.run_ctl(&["webhook", "test", "b"], "").await;
    assert!(tested.stdout.contains("private address"), "{}", tested.stdout);
    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err());
}

//! Tests webhooks, and verifies their signatures with the Standard Webhooks library.

use vesta_tests::deployment::{DOMAIN, Options, Single, free_address};
use vesta_tests::{postgres, run, until};

use super::{ctl, online, start_python};
use crate::fixtures::address;
use crate::login::ctl_json;

async fn assert_events_survive_a_crash_and_are_signed(storage: &str) {
    let mut single = Single::start_with(&Options::with_overrides(&format!(
        "plugins.private_ranges = ['127.0.0.1']\nstorage.url = '{storage}'"
    )))
    .await;
    let port = free_address(None).port().to_string();
    let secret = ctl(&single.access, &format!("webhook add crm http://127.0.0.1:{port}/hook")).await;
    let [mut romeo] = online(&single.access, ["romeo"]).await;
    single.access.add_user(&address("juliet")).await;
    romeo.chat(&address("juliet"), "confidential");
    romeo.join_room(&format!("garden@rooms.{DOMAIN}"), "romeo").await;
    let report = "<item jid='tybalt@example.com'><report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:abuse'/></item>";
    romeo.send_iq("type='set'", &format!("<block xmlns='urn:xmpp:blocking'>{report}</block>")).await;
    let wait_for_deliveries = async |single: &Single, description: &str, predicate: fn(&serde_json::Value) -> bool| {
        until(description, async || {
            let deliveries = ctl_json(&single.access, "webhook deliveries crm").await;
            deliveries["items"].as_array().filter(|all| all.len() == 6 && all.iter().all(predicate)).map(drop)
        })
        .await;
    };
    wait_for_deliveries(&single, "failed attempts", |it| {
        it["status"] == "pending" && it["response"].as_str().is_some_and(|it| it.contains("refused"))
    })
    .await;
    single.process.kill().await;

    let receiver =
        start_python("tests/plugins/receiver.py", &[&port, secret.trim()], &single.directory().join("receiver.log"))
            .await;
    single.restart().await;
    ctl(&single.access, "webhook retry crm").await;
    wait_for_deliveries(&single, "deliveries", |it| it["status"] == "delivered").await;
    ctl(&single.access, "webhook test crm").await;
    let log = receiver.log();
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
    ctl(&single.access, "webhook remove crm").await;
}

#[test]
fn events_survive_a_crash_in_sqlite() {
    run(assert_events_survive_a_crash_and_are_signed("sqlite"));
}

#[test]
fn events_survive_a_crash_in_postgresql() {
    run(async { assert_events_survive_a_crash_and_are_signed(&postgres::create_database().await).await });
}

#[test]
fn private_addresses_are_refused_as_ip_literals_and_as_host_names() {
    run(async {
        let (single, listener) = (Single::start().await, std::net::TcpListener::bind("127.0.0.1:0").unwrap());
        let port = listener.local_addr().unwrap().port();
        let refused = single.access.ctl(&["webhook", "add", "a", &format!("http://127.0.0.1:{port}")], "").await.stderr;
        assert!(refused.contains("plugins.private_ranges"), "{refused}");
        ctl(&single.access, &format!("webhook add b http://localhost:{port}")).await;
        let tested = single.access.ctl(&["webhook", "test", "b"], "").await;
        assert!(tested.stdout.contains("private address"), "{}", tested.stdout);
        listener.set_nonblocking(true).unwrap();
        assert!(listener.accept().is_err());
    });
}

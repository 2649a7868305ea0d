//! Tests busy accounts: their own limits, and bursts that exceed what they read.

use vesta_tests::deployment::{DOMAIN, SingleServer};
use vesta_tests::player::TestClient;
use vesta_xmpp::{Element, ns};

use crate::fixtures::{add_users, start_server, to_xml};

fn new_client(server: &SingleServer, name: &str, resource: &str) -> TestClient {
    TestClient::new(name, server.endpoints.client_config(&format!("{name}@{DOMAIN}/{resource}"), 0))
}

async fn log_in(server: &SingleServer, name: &str, resource: &str) -> TestClient {
    TestClient::new_online(name, server.endpoints.client_config(&format!("{name}@{DOMAIN}/{resource}"), 0)).await
}

#[tokio::test]
async fn accounts_and_groups_have_their_own_limit_of_sessions() {
    let server = start_server(&format!(
        "[[modules.account_limits.overrides]]\naccounts = []\nsessions = 2\n\
         [[modules.account_limits.overrides]]\naccounts = ['kiosk@{DOMAIN}']\nnewest_login_wins = true\n\
         [[modules.account_limits.overrides]]\naccounts = ['kiosk@{DOMAIN}']\ngroups = ['Single']\nsessions = 1\n\
         [[modules.account_limits.overrides]]\nsessions = 70"
    ))
    .await;
    add_users(&server.endpoints, &["kiosk", "member", "worker"]).await;
    server.endpoints.run_ctl_with_retry(&["group", "create", DOMAIN, "Single"], "").await;
    server.endpoints.run_ctl_with_retry(&["group", "add", DOMAIN, "Single", &format!("member@{DOMAIN}")], "").await;

    let mut older = log_in(&server, "kiosk", "older").await;
    log_in(&server, "kiosk", "newer").await.ping().await;
    let error = older.wait_for("its end", |it| it.is(ns::STREAM, "error")).await;
    assert!(to_xml(&error).contains("<conflict"), "{}", to_xml(&error));

    for (name, limit) in [("member", 1), ("worker", 70)] {
        let mut sessions = Vec::new();
        for number in 0..limit {
            sessions.push(log_in(&server, name, &number.to_string()).await);
        }
        let refusal = new_client(&server, name, "further").try_log_in().await.unwrap_err().to_string();
        assert!(refusal.contains("resource-constraint"), "{refusal}");
        sessions[0].ping().await;
    }
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn bot_joins_as_many_rooms_as_its_own_limit_allows() {
    const LIMIT: usize = 1_100;
    let server = start_server(&format!(
        "[[modules.account_limits.overrides]]\naccounts = ['bot@{DOMAIN}']\njoined_rooms = {LIMIT}\ncreated_rooms = 0"
    ))
    .await;
    add_users(&server.endpoints, &["bot"]).await;
    let mut bot = log_in(&server, "bot", "main").await;
    for number in 0..=LIMIT {
        let occupant = format!("room-{number}@rooms.{DOMAIN}/bot");
        bot.send(&format!("<presence to='{occupant}'><x xmlns='{}'/></presence>", ns::MUC)).await;
        let answer = to_xml(&bot.wait_for("an answer", |it| it.attribute("from") == Some(&occupant)).await);
        assert!(answer.contains(if number < LIMIT { "110" } else { "policy-violation" }), "{answer}");
    }
}

#[tokio::test]
async fn burst_for_a_bot_that_has_not_acknowledged_yet_arrives_whole_and_in_order() {
    const COUNT: usize = 3_000;
    let server = start_server("limits.stanzas_per_second = 100000.0").await;
    add_users(&server.endpoints, &["bot", "romeo"]).await;
    let mut bot = log_in(&server, "bot", "main").await;
    let mut romeo = log_in(&server, "romeo", "pc").await;
    bot.ping().await;
    bot.send("<enable xmlns='urn:xmpp:sm:3'/>").await;
    bot.wait_for("stream management", |it| it.name() == "enabled").await;
    for number in 0..COUNT {
        romeo.send(&format!("<message type='chat' to='bot@{DOMAIN}'><body>{number}</body></message>")).await;
    }
    let hint = "<no-store xmlns='urn:xmpp:hints'/>";
    romeo.send(&format!("<message type='chat' to='bot@{DOMAIN}'><body>transient</body>{hint}</message>")).await;
    let refusal = to_xml(&romeo.wait_for("a refusal", |it| it.attribute("type") == Some("error")).await);
    assert!(refusal.contains("resource-constraint"), "{refusal}");

    for number in 0..COUNT {
        let message = bot.wait_for("a message", |it| it.name() == "message").await;
        assert_eq!(message.child(ns::CLIENT, "body").map(Element::text), Some(number.to_string()));
        if number % 100 == 99 {
            bot.send(&format!("<a xmlns='urn:xmpp:sm:3' h='{}'/>", number + 1)).await;
        }
    }
}

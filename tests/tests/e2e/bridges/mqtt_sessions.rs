//! Tests that the MQTT bridge loses nothing when its routes change, the broker crashes or the database fails.

use std::collections::BTreeSet;
use std::time::Duration;

use vesta_tests::deployment::{DOMAIN, SingleServer};
use vesta_tests::postgres;
use vesta_tests::process::Process;

use super::mqtt::{Broker, PUBSUB_SERVICE, create_node};
use super::{
    ROOM, start_bridge, start_server_as_in_manual, start_server_with_bridge_config, wait_for_row, wait_until_connected,
};
use crate::federation::user::User;
use crate::fixtures::{run_ctl, write_file};
use crate::plugins::online_users;

struct Setup {
    broker: Broker,
    single: SingleServer,
    config: String,
    romeo: User,
}

impl Setup {
    async fn new(version: &str) -> Self {
        let broker = Broker::start("max_queued_messages 5000\nlog_type all").await;
        let keys = format!("{}version = '{version}'", broker.tls_settings);
        let (single, file) = start_server_with_bridge_config("mqtt", &keys).await;
        let [romeo] = online_users(&single.endpoints, ["romeo"]).await;
        Self { broker, single, config: std::fs::read_to_string(file).expect("a file"), romeo }
    }

    /// Starts the bridge with a route to Romeo for each filter.
    async fn start_bridge(&self, filters: &[&str]) -> Process {
        let routes =
            Vec::from_iter(filters.iter().map(|it| format!("{{ subscribe = '{it}', chat = ['romeo@{DOMAIN}'] }}")));
        let config = format!("{}\nroutes = [{}]", self.config, routes.join(", "));
        let bridge = start_bridge("mqtt", &write_file(self.single.directory(), "bridge.toml", &config));
        wait_for_row(&self.single.endpoints, "links", &[("remote", filters[0]), ("status", "connected")]).await;
        bridge
    }

    /// Reads this many different messages, and returns the number of duplicates among them.
    async fn receive(&mut self, count: usize) -> usize {
        let mut bodies = BTreeSet::new();
        let mut duplicates = 0;
        while bodies.len() < count {
            let message = self.romeo.expect_stanza(&["<body>"]).await;
            duplicates +=
                usize::from(!bodies.insert(message.child(vesta_xmpp::ns::CLIENT, "body").expect("a body").text()));
        }
        duplicates
    }
}

#[tokio::test]
#[ignore = "needs Mosquitto: tests/run --ci"]
async fn removed_route_is_unsubscribed() {
    for version in ["5", "3.1.1"] {
        let mut setup = Setup::new(version).await;
        setup.start_bridge(&["old/+/x/#"]).await.kill().await;
        let _bridge = setup.start_bridge(&["new"]).await;
        setup.broker.publish("", "-t old/1/x/2 -m unwanted").await;
        // Mosquitto logs UNSUBSCRIBE as the client id and the filter.
        setup.broker.process().wait_for_log(&format!("mqtt.{DOMAIN} old/+/x/#")).await;
        setup.broker.publish("", "-t new -m wanted").await;
        setup.romeo.expect_stanza(&[">wanted<"]).await;
    }
}

#[tokio::test]
#[ignore = "needs Mosquitto: tests/run --ci"]
async fn removed_shared_route_is_unsubscribed_by_name() {
    let mut setup = Setup::new("5").await;
    setup.start_bridge(&["$share/chat/alarms/#"]).await.kill().await;
    setup.config += "\nunsubscribe = ['$share/chat/alarms/#']";
    let _bridge = setup.start_bridge(&["new"]).await;
    setup.broker.process().wait_for_log(&format!("mqtt.{DOMAIN} $share/chat/alarms/#")).await;
}

#[tokio::test]
#[ignore = "relays more messages than the receive window holds; needs Mosquitto: tests/run --full bridges"]
async fn backlog_survives_a_change_of_routes() {
    for filters in [&["a/#"][..], &["a/#", "a/+"]] {
        let mut setup = Setup::new("5").await;
        setup.start_bridge(&["a/+"]).await.kill().await;
        setup.broker.publish("seq 1 2200 |", "-t a/b -l").await;
        let _bridge = setup.start_bridge(filters).await;
        setup.receive(2_200).await;
    }
}

#[tokio::test]
#[ignore = "needs Mosquitto: tests/run --ci"]
async fn backlog_of_overlapping_routes_is_not_doubled() {
    let mut setup = Setup::new("5").await;
    setup.start_bridge(&["a/+", "a/#"]).await.kill().await;
    setup.broker.publish("seq 1 20 |", "-t a/b -l").await;
    let _bridge = setup.start_bridge(&["a/+", "a/#"]).await;
    let duplicates = setup.receive(20).await;
    setup.broker.publish("", "-t a/b/c -m end").await;
    setup.romeo.expect_stanza(&[">end<"]).await;
    let late = setup.romeo.unmatched_stanzas.iter().filter(|it| it.child(vesta_xmpp::ns::CLIENT, "body").is_some());
    assert!(duplicates + late.count() <= 1);
}

#[tokio::test]
#[ignore = "needs Mosquitto: tests/run --ci"]
async fn subscription_is_renewed_when_the_broker_restores_an_older_session() {
    let mut setup = Setup::new("5").await;
    setup.start_bridge(&["old"]).await.kill().await;
    setup.broker.stop().await;
    setup.broker.start_process().await;
    let _bridge = setup.start_bridge(&["new", "old"]).await;
    setup.broker.process().kill().await;
    wait_for_row(&setup.single.endpoints, "list", &[("status", "failing")]).await;
    setup.broker.start_process().await;
    wait_until_connected(&setup.single.endpoints).await;
    setup.broker.publish("", "-t new -m renewed").await;
    setup.romeo.expect_stanza(&[">renewed<"]).await;
}

#[tokio::test]
#[ignore = "waits for the check of the subscription; needs Mosquitto: tests/run --full bridges"]
async fn silently_ended_node_subscription_is_reported_and_renewed() {
    let broker = Broker::start("").await;
    let keys = format!("{}routes = [{{ publish = 'out', node = '{PUBSUB_SERVICE}/home' }}]", broker.tls_settings);
    let (single, file) = start_server_with_bridge_config("mqtt", &keys).await;
    let access = &single.endpoints;
    let command = format!("pubsub affiliation {PUBSUB_SERVICE} home bridge@mqtt.{DOMAIN}");
    create_node(access).await;
    let _bridge = start_bridge("mqtt", &file);
    wait_until_connected(access).await;
    run_ctl(access, &format!("{command} outcast")).await;
    tokio::time::sleep(Duration::from_secs(25)).await;
    wait_for_row(access, "links", &[("description", "cannot subscribe")]).await;
    run_ctl(access, &format!("{command} publisher")).await;
    wait_until_connected(access).await;
}

/// The QoS 0 route retries as IRC and Matrix links do. Without `is_crash`, the database answers every statement with an
/// error.
async fn check_database_failure(is_crash: bool) {
    let broker = Broker::start("").await;
    let (server, database) = postgres::Server::start().await;
    let replacements = [
        ("127.0.0.1", &*broker.plaintext_address.to_string()),
        ("[[bridges", &format!("storage = {{ url = '{database}', retry_timeout = '2s' }}\n[[bridges")),
        (
            "routes = [",
            &format!(
                "routes = [{{ subscribe = 'talk', room = '{ROOM}', qos = 0 }}, {{ publish = 'copy', room = '{ROOM}' }}, "
            ),
        ),
    ];
    let single = start_server_as_in_manual("mqtt", &replacements).await;
    let account = format!("romeo@{DOMAIN}");
    run_ctl(&single.endpoints, &format!("room create {ROOM} --owner {account}")).await;
    single.endpoints.add_user(&account).await;
    wait_until_connected(&single.endpoints).await;
    single.endpoints.add_user(&format!("juliet@{DOMAIN}")).await;
    let mut juliet = User::new_online(single.endpoints.client_config(&format!("juliet@{DOMAIN}"), 0)).await;
    juliet.join_room(ROOM, "juliet").await;
    juliet.send(format!("<message to='{ROOM}' type='groupchat'><body>once</body></message>"));
    let copied_once = [("remote", "copy"), ("sent", "1")];
    wait_for_row(&single.endpoints, "links", &copied_once).await;
    if is_crash {
        server.crash().await
    } else {
        _ = postgres::execute_sql(&database, "ALTER SCHEMA public RENAME TO hidden").await
    }
    broker.publish("seq 1 50 |", "-t alarms/door -l").await;
    broker.publish("", "-t talk -m hello").await;
    tokio::time::sleep(Duration::from_secs(25)).await;
    if is_crash {
        server.restart().await
    } else {
        _ = postgres::execute_sql(&database, "ALTER SCHEMA hidden RENAME TO public").await
    }
    for (topic, count) in [("alarms", "50"), ("talk", "1")] {
        wait_for_row(&single.endpoints, "links", &[("remote", topic), ("received", count)]).await;
    }
    let mut romeo = User::new_online(single.endpoints.client_config(&account, 0)).await;
    for number in 1..=50 {
        romeo.expect_stanza(&[&format!("<body>{number}<")]).await;
    }
    romeo.join_room(ROOM, "romeo").await;
    romeo.expect_stanza(&[">hello<"]).await;
    wait_for_row(&single.endpoints, "links", &copied_once).await;
}

#[tokio::test]
#[ignore = "outlasts the limited retries; needs PostgreSQL, Mosquitto: tests/run --full bridges"]
async fn messages_wait_while_the_database_is_down() {
    check_database_failure(true).await;
}

#[tokio::test]
#[ignore = "outlasts the limited retries; needs PostgreSQL, Mosquitto: tests/run --full bridges"]
async fn messages_wait_while_the_database_is_broken() {
    check_database_failure(false).await;
}

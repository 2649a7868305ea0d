//! Tests that the MQTT bridge obeys a broker's limits, and that a refused message or route stops no other.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use vesta_tests::deployment::{DOMAIN, SingleServer};
use vesta_tests::process::{Process, run_program};
use vesta_tests::{manual, with_timeout};
use vesta_xmpp::ns;

use super::mqtt::{Broker, PUBSUB_SERVICE, create_node};
use super::{
    ROOM, groupchat_text, start_bridge, start_server_as_in_manual, start_server_with_bridge_config, wait_for_row,
    wait_until_connected, world_writable_directory,
};
use crate::federation::user::{User, to_xml};
use crate::fixtures::{run_ctl, write_file};
use crate::plugins::online_users;

/// Starts a server and a bridge, with Romeo in the room. `ROOM` and `ROMEO` in `keys` stand for their addresses.
async fn start(url: &str, keys: &str) -> (SingleServer, Process, User) {
    let keys = keys.replace("ROOM", &format!("'{ROOM}'")).replace("ROMEO", &format!("'romeo@{DOMAIN}'"));
    let (single, file) = start_server_with_bridge_config("mqtt", &format!("{url}\n{keys}")).await;
    let [mut romeo] = online_users(&single.endpoints, ["romeo"]).await;
    romeo.join_room(ROOM, "romeo").await;
    (single, start_bridge("mqtt", &file), romeo)
}

#[tokio::test]
#[ignore = "needs Mosquitto: tests/run --ci"]
async fn manual_works_with_stock_mosquitto() {
    let broker = Broker::start("").await;
    let single = start_server_as_in_manual("mqtt", &[("127.0.0.1", &broker.plaintext_address.to_string())]).await;
    let [mut romeo] = online_users(&single.endpoints, ["romeo"]).await;
    let mut watcher = broker.subscribe("watcher", "-t commands").await;
    wait_until_connected(&single.endpoints).await;
    let steps = manual::code_block("operators/integrations/mqtt.md", "mosquitto_pub");
    run_program(
        "sh",
        &["-c", &format!("{} -h 127.0.0.1 -p {}", steps.lines().last().unwrap(), broker.plaintext_address.port())],
    )
    .await;
    let door = format!("alarms+door@mqtt.{DOMAIN}");
    romeo.expect_stanza(&[&door, ">open<"]).await;
    romeo.send_chat(&door, "close");
    watcher.wait_for_log("commands close").await;
}

#[tokio::test]
#[ignore = "waits for reconnects; needs Mosquitto: tests/run --full bridges"]
async fn message_above_the_xmpp_servers_stanza_limit_is_dropped_alone() {
    let broker = Broker::start("").await;
    let replacements = [
        ("127.0.0.1", &*broker.plaintext_address.to_string()),
        ("[[bridges", "federation.stanza = '16 KiB'\n[[bridges"),
    ];
    let single = start_server_as_in_manual("mqtt", &replacements).await;
    let [mut romeo] = online_users(&single.endpoints, ["romeo"]).await;
    wait_until_connected(&single.endpoints).await;
    broker.publish("seq 1 9000 |", "-t alarms/long -s").await;
    broker.publish("", "-t alarms/door -m open").await;
    romeo.expect_stanza(&[">open<"]).await;
    wait_for_row(&single.endpoints, "drops", &[("reason", "too_large")]).await;
}

#[tokio::test]
#[ignore = "slow; needs Mosquitto: tests/run --full bridges"]
async fn backlog_above_the_rooms_rate_limit_keeps_its_order() {
    let broker = Broker::start("").await;
    let route = format!("room = '{ROOM}'");
    let replacements =
        [("127.0.0.1", &*broker.plaintext_address.to_string()), ("chat = [\"romeo@localhost\"]", &route)];
    let single = start_server_as_in_manual("mqtt", &replacements).await;
    run_ctl(&single.endpoints, &format!("room create {ROOM} --owner prince@{DOMAIN}")).await;
    let [mut romeo] = online_users(&single.endpoints, ["romeo"]).await;
    romeo.join_room(ROOM, "romeo").await;
    wait_until_connected(&single.endpoints).await;
    broker.publish("seq 1 900 |", "-t alarms/door -l").await;

    let mut numbers = Vec::new();
    while numbers.len() < 900 {
        let message = romeo.expect_stanza(&["alarms/door'", "<body>"]).await;
        numbers.push(message.child(ns::CLIENT, "body").unwrap().text().parse::<u32>().unwrap());
    }
    // The batch that first meets the limit of 600 is already sent, so it may be reordered.
    assert_eq!(numbers[780..], Vec::from_iter(781..=900));
}

async fn check_large_message(version: &str, limits: &str, cause: &str) {
    let broker = Broker::start(limits).await;
    let keys = format!(
        "version = '{version}'\nstatus_topic = 'up'\nroutes = [{{ subscribe = 'in', publish = 'out', room = ROOM }}]"
    );
    let (single, _bridge, mut romeo) = start(&broker.tls_settings, &keys).await;
    let mut watcher = broker.subscribe("watcher", "-t out").await;
    wait_until_connected(&single.endpoints).await;
    for text in ["first", &"x".repeat(2_000), "last"] {
        romeo.send(groupchat_text(text));
    }
    watcher.wait_for_log("out last").await;
    romeo.expect_stanza(&["was not relayed", cause]).await;
    wait_for_row(
        &single.endpoints,
        "links",
        &[("status", "connected"), ("sent", "2"), ("dropped", "1"), ("last_error", cause)],
    )
    .await;
}

#[tokio::test]
#[ignore = "needs Mosquitto: tests/run --ci"]
async fn message_above_the_maximum_packet_size_is_dropped_alone() {
    check_large_message("5", "max_packet_size 500\nmax_inflight_messages 1", "maximum packet size is 500").await;
}

#[tokio::test]
#[ignore = "slow; needs Mosquitto: tests/run --full extended"]
async fn message_above_an_unannounced_payload_limit_is_dropped_alone() {
    check_large_message("5", "message_size_limit 500", "too large").await;
}

#[tokio::test]
#[ignore = "waits for reconnects; needs Mosquitto: tests/run --full bridges"]
async fn message_that_ends_mqtt_3_connections_is_dropped_alone() {
    check_large_message("3.1.1", "max_packet_size 500\nmax_keepalive 10", "disconnects whenever").await;
}

#[tokio::test]
#[ignore = "needs Mosquitto: tests/run --ci"]
async fn broker_without_qos_1_and_retained_messages_is_usable() {
    check_large_message("5", "max_packet_size 500\nretain_available false\nmax_qos 0", "maximum packet size").await;
}

#[tokio::test]
#[ignore = "needs Mosquitto: tests/run --ci"]
async fn forbidden_topic_fails_only_its_route() {
    let directory = world_writable_directory();
    let broker = Broker::start(&format!("acl_file {}", write_file(directory.path(), "acl", "topic open/#\n"))).await;
    let routes = "routes = [{ publish = 'secret', chat = [ROMEO] }, { publish = 'open/1', room = ROOM }, { publish = 'open/2', room = ROOM }]";
    let (single, _bridge, mut romeo) = start(&broker.tls_settings, routes).await;
    wait_until_connected(&single.endpoints).await;
    romeo.send_chat(&format!("bridge@mqtt.{DOMAIN}"), "psst");
    romeo.expect_stanza(&["type='error'", "not authorized"]).await;
    romeo.send(groupchat_text("aloud"));
    for (topic, status, sent) in [("secret", "failing", "0"), ("open/2", "connected", "1")] {
        wait_for_row(&single.endpoints, "links", &[("remote", topic), ("status", status), ("sent", sent)]).await;
    }
}

async fn check_overlapping_and_shared_routes(version: &str) {
    let broker = Broker::start("").await;
    let keys = format!(
        "version = '{version}'\nroutes = [{{ subscribe = 'a/+/c', chat = ['nobody@{DOMAIN}', ROMEO] }}, {{ subscribe = 'a/b/#', chat = [ROMEO] }}, \
         {{ subscribe = 'a/b/c', room = ROOM }}, {{ subscribe = '$share/group/jobs/#', publish = 'jobs/new', room = ROOM }}]"
    );
    let (single, _bridge, mut romeo) = start(&broker.tls_settings, &keys).await;
    let mut watcher = broker.subscribe("watcher", "-t jobs/new").await;
    wait_until_connected(&single.endpoints).await;
    romeo.send(groupchat_text("own"));
    watcher.wait_for_log("jobs/new own").await;
    for message in
        ["a/b/c -m same", "a/b/c -m same", "a/x/y -m unrouted", "jobs/1 -m shared", "a/b/d -m second", "a/b/c -m end"]
    {
        broker.publish("", &format!("-t {message}")).await;
    }
    for parts in [["'groupchat'", ">shared<"], ["'chat'", ">second<"], ["'chat'", ">end<"], ["'groupchat'", ">end<"]] {
        romeo.expect_stanza(&parts).await;
    }
    let count = |text| romeo.unmatched_stanzas.iter().filter(|it| to_xml(it).contains(text)).count();
    assert_eq!([count(">same<"), count(">own<"), count("unrouted")], [4, 1, 0]);
}

#[tokio::test]
#[ignore = "needs Mosquitto: tests/run --ci"]
async fn overlapping_and_shared_routes_deliver_once_with_mqtt_5() {
    check_overlapping_and_shared_routes("5").await;
}

#[tokio::test]
#[ignore = "needs Mosquitto: tests/run --ci"]
async fn overlapping_and_shared_routes_deliver_once_with_mqtt_3() {
    check_overlapping_and_shared_routes("3.1.1").await;
}

#[tokio::test]
#[ignore = "waits a minute for a node; needs Mosquitto: tests/run --full bridges"]
async fn missing_node_does_not_stop_other_routes() {
    let broker = Broker::start("").await;
    let keys = format!(
        "version = '3.1.1'\nroutes = [{{ subscribe = 'home', node = '{PUBSUB_SERVICE}/home' }}, {{ subscribe = 'in', chat = [ROMEO] }}]"
    );
    let (single, _bridge, mut romeo) = start(&broker.tls_settings, &keys).await;
    wait_until_connected(&single.endpoints).await;
    broker.publish("", "-t home -m waits").await;
    broker.publish("", "-t in -m overtakes").await;
    romeo.expect_stanza(&[">overtakes<"]).await;
    // These fill the broker's window. The bridge waits longer than one `expect_stanza` does.
    broker.publish("seq 1 99 |", "-t home -l").await;
    broker.publish("", "-t in -m behind").await;
    tokio::time::sleep(std::time::Duration::from_secs(50)).await;
    romeo.expect_stanza(&[">behind<"]).await;
    wait_for_row(&single.endpoints, "links", &[("status", "failing"), ("dropped", "100")]).await;
    create_node(&single.endpoints).await;
    broker.publish("", "-t home -m stored").await;
    wait_until_connected(&single.endpoints).await;
}

/// Reads the next packet other than a ping, which must be shorter than 128 bytes and have this header, and answers it.
async fn answer(broker: &mut TcpStream, header: u8, reply: &[u8]) -> Vec<u8> {
    let mut start = [0xc0, 0];
    while start[0] == 0xc0 {
        with_timeout("a packet", broker.read_exact(&mut start)).await.expect("a header");
    }
    assert_eq!(start[0], header);
    let mut body = vec![0; start[1].into()];
    broker.read_exact(&mut body).await.expect("a body");
    broker.write_all(reply).await.expect("an open connection");
    body
}

/// Mosquitto cannot switch these features off, so the test plays the broker.
#[tokio::test]
async fn unavailable_features_and_refused_subscriptions_fail_only_their_routes() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let routes =
        ["a/#", "a/b", "$share/g/c", "d"].map(|it| format!("{{ subscribe = '{it}', chat = [ROMEO] }}")).join(", ");
    let url = format!("url = 'mqtt://{}'", listener.local_addr().unwrap());
    let (single, _bridge, mut romeo) = start(&url, &format!("client_id = ''\nroutes = [{routes}]")).await;
    let broker = &mut listener.accept().await.unwrap().0;
    // No wildcards, identifiers or shared subscriptions; a keep-alive of 1 s, a session of 60 s, and the client id
    // "id7".
    answer(broker, 0x10, b"\x20\x17\0\0\x14\x28\0\x29\0\x2a\0\x13\0\x01\x11\0\0\0\x3c\x12\0\x03id7").await;
    assert_eq!(answer(broker, 0x82, b"\x90\x04\xff\xfe\0\x87").await, b"\xff\xfe\0\0\x01d\x05");
    answer(broker, 0x82, b"\x90\x04\xff\xfe\0\x01").await;
    // The first message has an unknown property.
    broker.write_all(b"\x32\x0a\0\x03a/b\0\x01\x01\x7fx\x32\x0a\0\x03a/b\0\x02\0ok").await.unwrap();
    romeo.expect_stanza(&[">ok<"]).await;
    for (filter, problem) in
        [("a/#", "no wildcards"), ("$share", "no shared"), ("\"d\"", "not authorized"), ("a/b", "\"\"")]
    {
        wait_for_row(&single.endpoints, "links", &[("remote", filter), ("description", problem)]).await;
    }
    wait_for_row(&single.endpoints, "drops", &[("reason", "malformed")]).await;
    broker.write_all(b"\xe0\x01\x8e").await.unwrap();
    let broker = &mut listener.accept().await.unwrap().0;
    assert!(answer(broker, 0x10, b"").await.ends_with(b"id7"));
    wait_for_row(&single.endpoints, "list", &[("description", "another client has the same id")]).await;
}

//! Tests the MQTT bridge against Mosquitto.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use tempfile::TempDir;
use vesta_tests::deployment::{DOMAIN, Endpoints, free_address};
use vesta_tests::pki::Ca;
use vesta_tests::process::{Process, run_program, system_program};

use super::{
    ROOM, groupchat_xml, launch_system_program, start_bridge, start_server_with_bridge_config, wait_for_bridge_status,
    wait_for_row, wait_until_connected, world_writable_directory,
};
use crate::federation::user::{User, to_xml};
use crate::fixtures::{account_jid, run_ctl, start_program, write_file};
use crate::plugins::online_users;

pub(super) const PUBSUB_SERVICE: &str = "pubsub.vesta.example";

pub(super) struct Broker {
    process: Option<Process>,
    directory: TempDir,
    pub(super) plaintext_address: SocketAddr,
    /// The TOML settings that point the bridge at the broker's TLS listener.
    pub(super) tls_settings: String,
}

impl Broker {
    /// Starts Mosquitto with the settings of its Debian package, and `limits`.
    pub(super) async fn start(limits: &str) -> Self {
        let directory = world_writable_directory();
        let plain_address = free_address(None);
        let tls = free_address(None);
        let path = directory.path().display();
        let ca = Ca::new(directory.path(), "ca");
        ca.issue_for_loopback(directory.path());
        let config = format!(
            "allow_anonymous true\npersistence true\npersistence_location {path}/\nlistener {} 127.0.0.1\n\
             listener {} 127.0.0.1\ncertfile {path}/server.pem\nkeyfile {path}/server.key\n{limits}\n",
            plain_address.port(),
            tls.port()
        );
        write_file(directory.path(), "mosquitto.conf", &config);
        let mut broker = Self {
            process: None,
            tls_settings: format!("url = 'mqtts://{tls}'\nca_file = {:?}\n", ca.certificate_path),
            directory,
            plaintext_address: plain_address,
        };
        broker.start_process().await;
        broker
    }

    pub(super) async fn start_process(&mut self) {
        let config = self.directory.path().join("mosquitto.conf").display().to_string();
        self.process = Some(
            launch_system_program("mosquitto", &["-c", &config], self.directory.path(), self.plaintext_address).await,
        );
    }

    pub(super) fn process(&mut self) -> &mut Process {
        self.process.as_mut().expect("the process runs")
    }

    pub(super) async fn stop(&mut self) {
        self.process.take().expect("the process runs").terminate().await;
    }

    /// Runs `mosquitto_pub` with QoS 1. `input` is empty, or a shell command ending in `|` that supplies its standard
    /// input.
    pub(super) async fn publish(&self, input: &str, arguments: &str) {
        run_program(
            "sh",
            &[
                "-c",
                &format!("{input} mosquitto_pub -h 127.0.0.1 -p {} -q 1 {arguments}", self.plaintext_address.port()),
            ],
        )
        .await;
    }

    /// Starts `mosquitto_sub` with a persistent session. Its output has one line per message.
    pub(super) async fn subscribe(&self, name: &str, arguments: &str) -> Process {
        let arguments = format!(
            "-oL mosquitto_sub -h 127.0.0.1 -p {} -d -v -q 1 -c -i {name} {arguments}",
            self.plaintext_address.port()
        );
        let log = self.directory.path().join(format!("{name}.log"));
        let mut process = start_program(name, &system_program("stdbuf"), &Vec::from_iter(arguments.split(' ')), &log);
        process.wait_for_log("SUBACK").await;
        process
    }
}

pub(super) async fn create_node(access: &Endpoints) {
    run_ctl(access, &format!("pubsub create {PUBSUB_SERVICE} home max_items=10000 publish_model=open")).await;
}

fn pubsub_xml(request: &str) -> String {
    format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{request}</pubsub>")
}

async fn check_topic_mapping(version: &str) {
    let broker = Broker::start("").await;
    let romeo_address = account_jid("romeo");
    let routes = format!(
        "{{ subscribe = 'home/#', publish = 'home', node = '{PUBSUB_SERVICE}/home' }}, {{ subscribe = 'talk/+', publish = 'talk/xmpp', room = '{ROOM}' }}, \
         {{ subscribe = 'alarm/#', publish = 'orders', chat = ['{romeo_address}'], qos = 0 }}, {{ subscribe = 'status/+', presence = ['{romeo_address}'] }}"
    );
    let (single, file) = start_server_with_bridge_config(
        "mqtt",
        &format!("{}version = '{version}'\nstatus_topic = 'bridge'\nroutes = [{routes}]", broker.tls_settings),
    )
    .await;
    create_node(&single.endpoints).await;
    let [mut romeo, mut tybalt] = online_users(&single.endpoints, ["romeo", "tybalt"]).await;
    let to_service = format!("type='set' to='{PUBSUB_SERVICE}'");
    romeo.send_iq(&to_service, &pubsub_xml(&format!("<subscribe node='home' jid='{}'/>", romeo.full_jid))).await;
    romeo.join_room(ROOM, "romeo").await;
    broker.publish("", "-r -t home/hall -m 19").await;
    broker.publish("", "-r -t talk/old -m stale").await;
    let mut watcher = broker.subscribe("watcher", "-t talk/xmpp -t orders -t home/lamp -t bridge").await;
    let mut bridge = start_bridge("mqtt", &file);
    romeo.expect_stanza(&["<item id='home/hall'", ">19<"]).await;
    romeo.expect_stanza(&["<presence", &format!("from='{ROOM}/mqtt'")]).await;
    wait_until_connected(&single.endpoints).await;

    romeo.send(groupchat_xml("1", "<body>good night</body>"));
    watcher.wait_for_log("talk/xmpp good night").await;
    romeo.send_iq(&to_service, &pubsub_xml("<publish node='home'><item><message xmlns='urn:vesta:mqtt' topic='home/lamp'>on</message></item></publish>")).await;
    watcher.wait_for_log("home/lamp on").await;
    broker.subscribe("late", "-t home/lamp").await.wait_for_log("home/lamp on").await;

    broker.publish("head -c 3000000 /dev/zero |", "-t home/huge -s").await;
    broker.publish(r"printf '\377\000<' |", "-t home/camera -s").await;
    romeo.expect_stanza(&["topic='home/camera'", "encoding='base64'", ">/wA8<"]).await;
    broker.publish("", "-r -n -t home/hall").await;
    romeo.expect_stanza(&["<retract id='home/hall'"]).await;
    broker.publish("", "-t talk/Owl -m '<hoot>'").await;
    romeo.expect_stanza(&[&format!("from='{ROOM}/talk/Owl'"), "&lt;hoot"]).await;
    broker.publish("", "-t alarm/fire -m run").await;
    let alarm = romeo.expect_stanza(&[&format!("from='alarm+fire@mqtt.{DOMAIN}"), ">run<"]).await;
    tybalt.send_chat(alarm.attribute("from").expect("a sender"), "burn");
    tybalt.expect_stanza(&["<forbidden"]).await;
    romeo.send_chat(alarm.attribute("from").expect("a sender"), "extinguish");
    watcher.wait_for_log("orders extinguish").await;

    let mut device = broker.subscribe("door", "-t x --will-topic status/door --will-payload offline").await;
    let door = format!("status+door@mqtt.{DOMAIN}");
    broker.publish("", "-t status/door -m online").await;
    romeo.expect_stanza(&["<presence", &door, "<status>online<"]).await;
    romeo.send(format!("<presence type='subscribe' to='{door}'/>"));
    romeo.expect_stanza(&[&door, "type='subscribed'"]).await;
    device.kill().await;
    romeo.expect_stanza(&[&door, "type='unavailable'"]).await;

    let count = |text| romeo.unmatched_stanzas.iter().filter(|it| to_xml(it).contains(text)).count();
    assert_eq!([count("good night"), count("home/lamp"), count("stale"), count("home/huge")], [1, 1, 0, 0]);
    assert!(
        watcher.read_log().matches("home/lamp on").count() == 1
            && !watcher.read_log().contains("hoot")
            && bridge.read_log().contains("larger than 64 KiB")
    );
    bridge.kill().await;
    watcher.wait_for_log("bridge offline").await;
}

#[tokio::test]
#[ignore = "needs Mosquitto: tests/run --ci"]
async fn retained_messages_and_items_stay_equal() {
    let mut broker = Broker::start("").await;
    let routes = format!("routes = [{{ subscribe = 'home/#', publish = 'home', node = '{PUBSUB_SERVICE}/home' }}]");
    let (single, file) = start_server_with_bridge_config("mqtt", &format!("{}{routes}", broker.tls_settings)).await;
    let access = &single.endpoints;
    create_node(access).await;
    let [mut romeo] = online_users(access, ["romeo"]).await;
    run_ctl(access, &format!("pubsub affiliation {PUBSUB_SERVICE} home {} owner", romeo.bare_jid)).await;
    let to_service = format!("type='set' to='{PUBSUB_SERVICE}'");
    romeo.send_iq(&to_service, &pubsub_xml(&format!("<subscribe node='home' jid='{}'/>", romeo.full_jid))).await;
    let _bridge = start_bridge("mqtt", &file);
    wait_until_connected(access).await;

    for topic in ["home/hall", "home/cellar"] {
        broker.publish("", &format!("-r -t {topic} -m 19")).await;
        romeo.expect_stanza(&[&format!("<item id='{topic}'")]).await;
    }
    // The notification of the bridge's own retraction must not delete the next value.
    broker.publish(r"printf '\n20\n' |", "-r -l -t home/cellar").await;
    romeo.expect_stanza(&["<item id='home/cellar'", ">20<"]).await;
    let publish = |id: &str, topic: &str| {
        let message = format!("<message xmlns='urn:vesta:mqtt' topic='{topic}'>{id}</message>");
        pubsub_xml(&format!("<publish node='home'><item id='{id}'>{message}</item></publish>"))
    };
    let retract = |id: &str| pubsub_xml(&format!("<retract node='home' notify='true'><item id='{id}'/></retract>"));
    let mut watcher = broker.subscribe("watcher", "-t home/last").await;
    for request in [
        publish("outside", "garage/door"),
        publish("invalid", "home/#"),
        publish("lamp", "home/lamp"),
        publish("old", "home/fan"),
        publish("new", "home/fan"),
        retract("lamp"),
        retract("old"),
        retract("home/hall"),
        publish("last", "home/last"),
    ] {
        romeo.send_iq(&to_service, &request).await;
    }
    watcher.wait_for_log("home/last last").await;
    wait_for_row(access, "drops", &[("reason", "no_target"), ("dropped", "2")]).await;
    let mut late = broker.subscribe("late", "-t #").await;
    broker.publish("", "-t end -m here").await;
    late.wait_for_log("end here").await;
    let log = late.read_log();
    let retained = BTreeSet::from_iter(log.lines().filter(|line| line.starts_with("home")));
    assert_eq!(retained, BTreeSet::from(["home/cellar 20", "home/fan new", "home/last last"]));

    broker.stop().await;
    wait_for_row(access, "list", &[("status", "failing")]).await;
    broker.start_process().await;
    wait_until_connected(access).await;
    broker.publish("", "-t home/end -m here").await;
    romeo.expect_stanza(&["<item id='home/end'"]).await;
    assert!(romeo.unmatched_stanzas.iter().all(|it| !to_xml(it).contains(">20<")));
}

#[tokio::test]
#[ignore = "needs Mosquitto: tests/run --ci"]
async fn topics_are_bridged_both_ways_with_mqtt_5() {
    check_topic_mapping("5").await;
}

#[tokio::test]
#[ignore = "needs Mosquitto: tests/run --ci"]
async fn topics_are_bridged_both_ways_with_mqtt_3() {
    check_topic_mapping("3.1.1").await;
}

#[tokio::test]
#[ignore = "needs Mosquitto: tests/run --ci"]
async fn nothing_acknowledged_is_lost_when_any_side_restarts() {
    let mut broker = Broker::start("").await;
    let routes = format!(
        "{{ subscribe = 'in', chat = ['{}'] }}, {{ subscribe = 'home/#', node = '{PUBSUB_SERVICE}/home' }}, {{ publish = 'out', room = '{ROOM}' }}",
        account_jid("juliet")
    );
    let (mut single, file) =
        start_server_with_bridge_config("mqtt", &format!("{}routes = [{routes}]", broker.tls_settings)).await;
    single.endpoints.add_user(&account_jid("juliet")).await;
    let mut bridge = start_bridge("mqtt", &file);
    let mut watcher = broker.subscribe("watcher", "-t out").await;
    wait_until_connected(&single.endpoints).await;

    // The target pubsub node does not exist yet, so this MQTT message stays unacknowledged at the broker and survives
    // the bridge's restart.
    broker.publish("", "-t home/early -m kept").await;
    wait_for_bridge_status(&single.endpoints, "the refusal", |it| {
        it["description"].as_str().is_some_and(|it| it.contains("delivery to XMPP"))
    })
    .await;
    bridge.kill().await;
    create_node(&single.endpoints).await;
    bridge = start_bridge("mqtt", &file);
    wait_until_connected(&single.endpoints).await;

    broker.publish("seq 1 100 |", "-t in -l").await;
    single.process.kill().await;
    broker.publish("seq 101 200 |", "-t in -l").await;
    single.restart().await;
    broker.publish("seq 201 300 |", "-t in -l").await;
    broker.stop().await;
    let [mut romeo] = online_users(&single.endpoints, ["romeo"]).await;
    romeo.join_room(ROOM, "romeo").await;
    romeo.send(groupchat_xml("1", "<body>while the broker is away</body>"));
    broker.start_process().await;
    watcher.wait_for_log("out while the broker is away").await;
    broker.publish("seq 301 400 |", "-t in -l").await;
    bridge.kill().await;
    let _bridge = start_bridge("mqtt", &file);

    let mut juliet = User::new_online(single.endpoints.client_config(&account_jid("juliet"), 0)).await;
    let mut numbers = BTreeSet::new();
    while numbers.len() < 400 {
        numbers.insert(juliet.expect_stanza(&["<body>"]).await.child(vesta_xmpp::ns::CLIENT, "body").unwrap().text());
    }
    assert!(
        romeo
            .send_iq(&format!("type='get' to='{PUBSUB_SERVICE}'"), &pubsub_xml("<items node='home'/>"))
            .await
            .contains(">kept<")
    );
}

//! Tests that a room's subscribers get all its messages, from one stored copy, while server processes stop.

use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use vesta_client::xmpp::{Element, Jid, MessageType};
use vesta_client::{Client, Event, stanza};
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options};
use vesta_tests::{postgres, with_timeout};

use crate::fixtures::{restart, start_server};

const SETTINGS: &str = "[modules.mucsub]\nenabled = true\n[modules.muc.limits]\nmessages_per_minute = 0";
const NAMESPACE: &str = "urn:xmpp:mucsub:0";

fn room() -> Jid {
    Jid::parse(&format!("team@rooms.{DOMAIN}")).expect("a JID")
}

fn number_in_body(element: &Element) -> Option<usize> {
    if element.name() == "body" { element.text().parse().ok() } else { element.children().find_map(number_in_body) }
}

/// A client that records the numbers in the messages that it receives.
struct Device {
    client: Client,
    received: watch::Receiver<Vec<usize>>,
    _reader_task: JoinSet<()>,
}

impl Device {
    async fn log_in(endpoints: &Endpoints, member: usize, resource: &str) -> Self {
        let config = endpoints.client_config(&format!("member-{member}@{DOMAIN}/{resource}"), member);
        let (client, mut events) = with_timeout("a login", Client::connect(config)).await.expect("a session");
        let (recorder, received) = watch::channel(Vec::new());
        let reader = async move {
            while let Some(event) = events.next().await {
                if let Event::Message(message) = event
                    && !message.kind.is_error()
                {
                    recorder.send_modify(|all| all.extend(number_in_body(&message.to_element().expect("XML"))));
                }
            }
        };
        let device = Self { client, received, _reader_task: JoinSet::from_iter([reader]) };
        device.client.set_available().await.expect("a session");
        device.client.ping(None).await.expect("the presence is processed");
        device
    }

    async fn subscribe(endpoints: &Endpoints, member: usize) -> Self {
        let device = Self::log_in(endpoints, member, "phone").await;
        let event = Element::new(NAMESPACE, "event").with("node", "urn:xmpp:mucsub:nodes:messages");
        let request = Element::new(NAMESPACE, "subscribe").with("nick", format!("m{member}")).with_child(event);
        device.client.set(Some(room()), &request).await.expect("a subscription");
        device
    }

    async fn send(&self, number: usize) {
        self.client
            .send(stanza::message(MessageType::Groupchat, room(), &number.to_string()))
            .await
            .expect("a session");
    }

    async fn assert_receives(&mut self, numbers: std::ops::Range<usize>) {
        let has_last = self.received.wait_for(|all| all.contains(&(numbers.end - 1)));
        let received = with_timeout("the last message", has_last).await.expect("the reader runs").clone();
        assert_eq!(received, Vec::from_iter(numbers));
    }
}

#[tokio::test]
async fn offline_subscriber_gets_only_its_missed_messages_after_a_restart() {
    let mut server = start_server(SETTINGS).await;
    for member in 0..2 {
        server.endpoints.add_user(&format!("member-{member}@{DOMAIN}")).await;
    }
    let mut sender = Device::subscribe(&server.endpoints, 0).await;
    let mut reader = Device::subscribe(&server.endpoints, 1).await;
    sender.send(0).await;
    reader.assert_receives(0..1).await;
    reader.client.close().await;
    sender.send(1).await;
    sender.assert_receives(0..2).await;
    sender.client.close().await;
    restart(&mut server).await;
    Device::log_in(&server.endpoints, 1, "tablet").await.assert_receives(1..2).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn slow_no_subscriber_misses_a_message_while_each_router_is_killed() {
    const MEMBERS: usize = 12;
    const ONLINE: usize = 8;
    const MESSAGES_PER_KILL: usize = 200;
    let database = postgres::create_database().await;
    let mut cluster = Cluster::start_on_database(&Options::with_overrides(SETTINGS), &database).await;
    cluster.endpoints.add_user(&format!("member-0@{DOMAIN}")).await;
    postgres::create_account_copies(&database, "member", DOMAIN, MEMBERS).await;
    let mut devices = vec![Device::log_in(&cluster.endpoints, 1, "tablet").await];
    for member in 0..MEMBERS {
        let device = Device::subscribe(&cluster.endpoints, member).await;
        if member < ONLINE { devices.push(device) } else { device.client.close().await }
    }
    let mut sent = 0;
    for router in 0..cluster.routers.len() {
        for number in 0..MESSAGES_PER_KILL {
            devices[0].send(sent).await;
            sent += 1;
            tokio::time::sleep(Duration::from_millis(5)).await;
            if number == MESSAGES_PER_KILL / 2 {
                cluster.routers[router].process.kill().await;
            }
        }
        devices.push(Device::log_in(&cluster.endpoints, ONLINE + router, "tablet").await);
        for device in &mut devices {
            device.assert_receives(0..sent).await;
        }
        cluster.routers[router].restart();
        cluster.wait_until_ready().await;
        cluster.wait_for_stable_placement().await;
    }
    Device::log_in(&cluster.endpoints, MEMBERS - 1, "tablet").await.assert_receives(0..sent).await;
    assert_eq!(postgres::execute_sql(&database, "SELECT count(*) FROM log_entries").await.trim(), sent.to_string());
}

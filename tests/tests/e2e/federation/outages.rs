//! Tests what users of another server get while the link to it is down or slow, and while a connection manager stops.

use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use vesta_tests::deployment::{Cluster, Endpoints, SingleServer, free_address};
use vesta_tests::ledger::relay::Relay;

use super::user::{User, to_xml};
use super::{FederatedDomain, TestCa};
use crate::fixtures::wait_until;

const ROMEO: &str = "romeo@verona.test";
const JULIET: &str = "juliet@mantua.test";
const ROOM: &str = "garden@rooms.verona.test";

/// Two servers that reach each other through relays.
struct Link {
    verona: SingleServer,
    mantua: SingleServer,
    sites: [FederatedDomain; 2],
    relays: [Relay; 2],
    _ca: TestCa,
}

impl Link {
    async fn start() -> Self {
        let ca = TestCa::new("CA");
        let sites = ["verona.test", "mantua.test"].map(|domain| FederatedDomain::new(domain, &ca));
        let relays = [Relay::start(sites[0].address).await, Relay::start(sites[1].address).await];
        let verona = sites[0].start(&ca, &format!("routes.'mantua.test' = '{}'", relays[1].address)).await;
        let mantua = sites[1].start(&ca, &format!("routes.'verona.test' = '{}'", relays[0].address)).await;
        Self { verona, mantua, sites, relays, _ca: ca }
    }

    async fn cut(&self) {
        self.relays.iter().for_each(|relay| relay.redirect_to(free_address(None)));
        wait_until("the streams to end", async || self.relays.iter().all(|relay| relay.connection_count() == 0)).await;
    }

    fn restore(&self) {
        self.relays.iter().zip(&self.sites).for_each(|(relay, site)| relay.redirect_to(site.address));
    }
}

/// Romeo and Juliet, in a room of Romeo's server.
async fn meet_in_room(verona: &Endpoints, manager: usize, mantua: &Endpoints) -> [User; 2] {
    let mut romeo = User::new_online(verona.client_config(ROMEO, manager)).await;
    let mut juliet = User::new_online(mantua.client_config(JULIET, 0)).await;
    romeo.join_room(ROOM, "romeo").await;
    juliet.join_room(ROOM, "juliet").await;
    [romeo, juliet]
}

fn post(sender: &User, text: &str) {
    sender.send(format!("<message to='{ROOM}' type='groupchat'><body>{text}</body></message>"));
}

fn assert_no_error_or_removal(user: &User) {
    let mut received = user.unmatched_stanzas.iter().map(to_xml);
    assert_eq!(received.find(|it| it.contains("type='error'") || it.contains("code='333'")), None);
}

#[tokio::test]
async fn every_kind_of_stanza_outlasts_a_short_outage() {
    let link = Link::start().await;
    let [mut romeo, mut juliet] = meet_in_room(&link.verona.endpoints, 0, &link.mantua.endpoints).await;
    link.cut().await;
    let to = juliet.full_jid.clone();
    let stanzas = [
        ("in-chat", format!("<message to='{to}' type='chat'><body>in-chat</body></message>")),
        ("in-headline", format!("<message to='{to}' type='headline'><body>in-headline</body></message>")),
        ("in-presence", format!("<presence to='{to}'><status>in-presence</status></presence>")),
        ("in-request", format!("<presence to='{JULIET}' type='subscribe'><status>in-request</status></presence>")),
        ("in-room", format!("<message to='{ROOM}' type='groupchat'><body>in-room</body></message>")),
        ("in-occupant", format!("<presence to='{ROOM}/romeo'><status>in-occupant</status></presence>")),
    ];
    stanzas.iter().for_each(|(_, stanza)| romeo.send(stanza));
    romeo.send("<iq to='mantua.test' type='get' id='ping'><ping xmlns='urn:xmpp:ping'/></iq>");
    tokio::time::sleep(Duration::from_secs(3)).await;
    link.restore();

    romeo.expect_stanza(&["id='ping'", "type='result'"]).await;
    for (text, _) in stanzas {
        juliet.expect_stanza(&[text]).await;
    }
    assert_no_error_or_removal(&romeo);
    assert_no_error_or_removal(&juliet);
}

#[tokio::test]
#[ignore = "slow: tests/run --full federation"]
async fn removal_from_a_room_and_subscriptions_arrive_after_a_long_outage() {
    let link = Link::start().await;
    let verona = &link.verona.endpoints;
    let mantua = &link.mantua.endpoints;
    let former_contact = verona.client_config("juliet@verona.test", 0);
    vesta_tests::player::subscribe(&former_contact, &mantua.client_config(JULIET, 0), true).await;
    let mut former_contact = User::new_online(former_contact).await;
    let [mut romeo, mut juliet] = meet_in_room(verona, 0, mantua).await;
    juliet.send(format!("<presence to='{ROMEO}' type='subscribe'/>"));
    romeo.expect_stanza(&["type='subscribe'"]).await;

    link.cut().await;
    romeo.send(format!("<presence to='{JULIET}' type='subscribed'/><presence to='{JULIET}' type='subscribe'/>"));
    let removal = format!("<query xmlns='jabber:iq:roster'><item jid='{JULIET}' subscription='remove'/></query>");
    former_contact.send_iq("type='set'", &removal).await;
    post(&romeo, "missed");
    romeo.send("<iq to='mantua.test' type='get' id='ping'><ping xmlns='urn:xmpp:ping'/></iq>");
    romeo.expect_stanza(&["id='ping'", "<remote-server-timeout"]).await;
    romeo.expect_stanza(&[&format!("from='{ROOM}/juliet'"), "code='333'"]).await;
    // Further attempts fail while the removal is in the queue.
    tokio::time::sleep(Duration::from_secs(5)).await;
    link.restore();

    juliet.expect_stanza(&["code='110'", "code='333'"]).await;
    for (kind, sender) in [
        ("subscribed", ROMEO),
        ("subscribe", ROMEO),
        ("unsubscribe", "juliet@verona.test"),
        ("unsubscribed", "juliet@verona.test"),
    ] {
        juliet.expect_stanza(&[&format!("type='{kind}'"), &format!("from='{sender}'")]).await;
    }
}

#[tokio::test]
#[ignore = "slow: tests/run --full federation"]
async fn server_that_greets_after_twenty_seconds_is_reached() {
    let link = Link::start().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    link.relays[1].redirect_to(listener.local_addr().unwrap());
    let slow_relay = async {
        let (mut client, _) = listener.accept().await.unwrap();
        tokio::time::sleep(Duration::from_secs(20)).await;
        let mut server = TcpStream::connect(link.sites[1].address).await.unwrap();
        tokio::io::copy_bidirectional(&mut client, &mut server).await
    };
    let romeo = User::new_online(link.verona.endpoints.client_config(ROMEO, 0)).await;
    let mut juliet = User::new_online(link.mantua.endpoints.client_config(JULIET, 0)).await;
    romeo.send_chat(JULIET, "patient");
    tokio::select! {
        outcome = slow_relay => panic!("the connection has ended: {outcome:?}"),
        _ = juliet.expect_stanza(&[">patient<"]) => {}
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run --full federation"]
async fn remote_occupant_misses_nothing_while_its_manager_stops() {
    let ca = TestCa::new("CA");
    let [verona, mantua] = ["verona.test", "mantua.test"].map(|domain| FederatedDomain::new(domain, &ca));
    let mut options = verona.server_options(&ca, &mantua.route_setting());
    options.node_overrides.insert("manager-1".into(), format!("federation.starttls = ['{}']", free_address(None)));
    let mut cluster = Cluster::start_with(&options).await;
    verona.add_users(&mut cluster.endpoints).await;
    let remote = mantua.start(&ca, &verona.route_setting()).await;
    // Juliet's server connects to the first manager, and Romeo to the second.
    let [romeo, mut juliet] = meet_in_room(&cluster.endpoints, 1, &remote.endpoints).await;

    let mut posted = 0;
    let posting = async {
        loop {
            post(&romeo, &posted.to_string());
            posted += 1;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::select! {
        () = posting => {}
        _ = cluster.managers[0].process.terminate() => {}
    }
    post(&romeo, &posted.to_string());
    for number in 0..=posted {
        let message = to_xml(&juliet.expect_stanza(&["<body"]).await);
        assert!(message.contains(&format!(">{number}<")), "{message}");
    }
    assert_no_error_or_removal(&juliet);
}

//! Tests external components written with the client library and with slixmpp.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinSet;
use vesta_client::component::{Component, Link};
use vesta_client::{Backoff, Error, stanza};
use vesta_tests::deployment::{Cluster, DOMAIN, Options, SingleServer, free_address};
use vesta_tests::with_timeout;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, IqType, Jid, ns};

use super::peer_status;
use super::user::{User, to_xml};
use crate::fixtures::{account_jid, restart, start_program, wait_until};

pub const COMPONENT_DOMAIN: &str = "gate.vesta.example";
const PRIVILEGE_NS: &str = "urn:xmpp:privilege:2";
const DELEGATION_NS: &str = "urn:xmpp:delegation:2";

/// Options for a server with one component. `grants` is extra TOML for the component's table.
pub fn server_options(listen: SocketAddr, grants: &str) -> Options {
    Options::with_overrides(&format!(
        "[components]\nlisten = ['{listen}']\n[[components.external]]\ndomain = '{COMPONENT_DOMAIN}'\nsecret = 'secret'\n{grants}"
    ))
}

pub fn new_component(listen: SocketAddr, secret: &str) -> Component {
    let backoff = Backoff { first: Duration::from_millis(100), longest: Duration::from_secs(1), attempts_max: None };
    Component::new(COMPONENT_DOMAIN, secret, "127.0.0.1", listen.port())
        .expect("a domain")
        .with_reconnect(Some(backoff))
}

fn with_echo_handler(component: Component, name: &'static str) -> Component {
    component.on_message(move |link, message| async move {
        link.send(message.reply(&format!("{name}:{}", message.body.clone().unwrap_or_default()))).await
    })
}

/// Starts a component and waits for its handshake. The component runs until the returned task set is dropped.
pub async fn start_component(component: Component) -> (Link, JoinSet<Result<(), Error>>) {
    let (connected, mut connections) = mpsc::unbounded_channel();
    let mut task = JoinSet::new();
    let link = component.link();
    task.spawn(component.on_connect(move |_| std::future::ready(connected.send(()).map_err(|_| Error::Closed))).run());
    assert!(with_timeout("the handshake", connections.recv()).await.is_some(), "{:?}", task.join_next().await);
    (link, task)
}

fn parse_element(text: &str) -> Element {
    Element::parse(text.as_bytes()).expect("XML")
}

#[tokio::test]
async fn a_component_serves_its_own_domain_and_reconnects() {
    let listen = free_address(None);
    let direct = free_address(None);
    let mut single = SingleServer::start_with(&Options {
        base_config: format!("components.direct_tls = ['{direct}']"),
        ..server_options(listen, "")
    })
    .await;
    single.endpoints.add_user(&account_jid("romeo")).await;
    let mut romeo = User::new_online(single.endpoints.client_config(&account_jid("romeo"), 0)).await;
    romeo.send_chat(COMPONENT_DOMAIN, "early");
    romeo.expect_stanza(&["id='early'", "<service-unavailable"]).await;
    assert!(new_component(listen, "wrong").run().await.unwrap_err().to_string().contains("not-authorized"));

    let (link, task) = start_component(with_echo_handler(
        new_component(direct, "secret").with_tls(single.endpoints.trust()).with_software("gate", "7"),
        "echo",
    ))
    .await;
    romeo.send_chat(&format!("bot@{COMPONENT_DOMAIN}"), "hello");
    romeo.expect_stanza(&[&format!("from='bot@{COMPONENT_DOMAIN}'"), ">echo:hello<"]).await;
    for (to, namespace, expected) in [
        (DOMAIN, ns::DISCO_ITEMS, COMPONENT_DOMAIN),
        (COMPONENT_DOMAIN, ns::DISCO_INFO, "generic"),
        (COMPONENT_DOMAIN, ns::VERSION, ">gate<"),
        (COMPONENT_DOMAIN, ns::PING, "'result'"),
        (COMPONENT_DOMAIN, "urn:other", "<service-unavailable"),
    ] {
        let answer = romeo.send_iq(&format!("type='get' to='{to}'"), &format!("<query xmlns='{namespace}'/>")).await;
        assert!(answer.contains(expected), "{answer}");
    }
    let account = Jid::parse(&romeo.bare_jid).unwrap();
    let refused = link.request(IqType::Get, account.clone(), &Element::new(ns::ROSTER, "query")).await;
    assert!(matches!(&refused, Err(Error::Refused(error)) if error.condition == Condition::Forbidden), "{refused:?}");

    restart(&mut single).await;
    wait_until("the component to return", async || {
        peer_status(&single.endpoints, COMPONENT_DOMAIN).await["status"] == "connected"
    })
    .await;
    drop(task);
    let (link, mut task) = start_component(new_component(listen, "secret").with_reconnect(None)).await;
    link.send(stanza::chat(account, "forged").with_from(Jid::parse(&account_jid("juliet")).unwrap())).await.unwrap();
    assert!(
        with_timeout("the end", task.join_next())
            .await
            .unwrap()
            .unwrap()
            .unwrap_err()
            .to_string()
            .contains("invalid-from")
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn senders_are_balanced_across_component_instances() {
    let listen = [free_address(None), free_address(None)];
    let mut options = server_options(listen[0], "");
    options.node_overrides.insert("manager-1".into(), format!("components.listen = ['{}']", listen[1]));
    let mut cluster = Cluster::start_with(&options).await;
    let _instances = (
        start_component(with_echo_handler(new_component(listen[0], "secret"), "first")).await,
        start_component(with_echo_handler(new_component(listen[1], "secret"), "second")).await,
    );
    let mut users = BTreeMap::new();
    // Add users until each component instance has received a message from one.
    for number in 0..30 {
        cluster.endpoints.add_user(&account_jid(&format!("u{number}"))).await;
        let mut instances = BTreeSet::new();
        for _ in 0..2 {
            let mut user =
                User::new_online(cluster.endpoints.client_config(&account_jid(&format!("u{number}")), 0)).await;
            user.send_chat(COMPONENT_DOMAIN, "hello");
            let is_second = to_xml(&user.expect_stanza(&[":hello<"]).await).contains("second:");
            instances.insert(is_second);
            users.insert(is_second, user);
        }
        assert_eq!(instances.len(), 1, "one account's sessions reach one instance");
        if users.len() == 2 {
            break;
        }
    }
    cluster.managers[1].process.kill().await;
    let user = users.get_mut(&true).unwrap();
    user.send_chat(COMPONENT_DOMAIN, "again");
    user.expect_stanza(&[">first:again<"]).await;
}

#[tokio::test]
async fn component_gets_only_granted_privileges_and_delegations() {
    let listen = free_address(None);
    let grants = "privileges = { roster = 'both', message = true, presence = true, iq = { 'vcard-temp' = 'get' } }\ndelegations = ['urn:example:oracle']";
    let single = SingleServer::start_with(&server_options(listen, grants)).await;
    let (seen, mut inbox) = mpsc::unbounded_channel();
    let record_text = move |text: String| std::future::ready(seen.send(text).map_err(|_| Error::Closed));
    let messages = record_text.clone();
    let presences = record_text.clone();
    let pushes = record_text;
    let gate = new_component(listen, "secret")
        .on_message(move |_, it| messages(to_xml(&it.stanza.to_element().unwrap())))
        .on_presence(move |_, it| presences(format!("presence of {}", it.from)))
        .on_request(ns::ROSTER, move |_, it| {
            std::future::ready(Ok(pushes(to_xml(&it.payload)).into_inner().ok().and(None)))
        })
        .on_request(DELEGATION_NS, async |_, request| {
            let inner = request.payload.children().flat_map(Element::children).next().unwrap();
            let answer = Envelope::read_standalone(&inner.to_bytes(""))
                .unwrap()
                .result(Some(&parse_element("<answer xmlns='urn:example:oracle'>42</answer>")));
            Ok(Some(
                Element::new(DELEGATION_NS, "delegation")
                    .with_child(Element::new(ns::FORWARD, "forwarded").with_child(answer.to_element().unwrap())),
            ))
        });
    let (link, task) = start_component(gate).await;
    let mut expect =
        async |part: &str| with_timeout(part, async { while !inbox.recv().await.unwrap().contains(part) {} }).await;
    expect("type='outgoing'").await;
    expect("urn:example:oracle").await;
    single.endpoints.add_user(&account_jid("romeo")).await;
    let mut romeo = User::new_online(single.endpoints.client_config(&account_jid("romeo"), 0)).await;
    expect(&format!("presence of {}", romeo.full_jid)).await;

    let account = Jid::parse(&romeo.bare_jid).unwrap();
    let contact =
        parse_element(&format!("<query xmlns='{}'><item jid='friar@{COMPONENT_DOMAIN}'/></query>", ns::ROSTER));
    link.request(IqType::Set, account.clone(), &contact).await.unwrap();
    romeo.expect_stanza(&["jabber:iq:roster", "friar@"]).await;
    expect("friar@").await;
    assert!(
        to_xml(&link.request(IqType::Get, account.clone(), &Element::new(ns::ROSTER, "query")).await.unwrap().unwrap())
            .contains("friar@")
    );

    romeo.send_iq("type='set'", "<vCard xmlns='vcard-temp'><FN>Montague</FN></vCard>").await;
    let wrapped = |kind| {
        parse_element(&format!(
            "<privileged_iq xmlns='{PRIVILEGE_NS}'><iq xmlns='jabber:client' type='{kind}' id='inner'><vCard xmlns='vcard-temp'/></iq></privileged_iq>"
        ))
    };
    let card = to_xml(&link.request(IqType::Get, account.clone(), &wrapped("get")).await.unwrap().unwrap());
    assert!(card.contains("Montague") && card.contains("id='inner'"), "{card}");
    assert!(
        link.request(IqType::Set, account.clone(), &wrapped("set"))
            .await
            .unwrap_err()
            .to_string()
            .contains("forbidden")
    );

    romeo.send_iq("type='set'", "<enable xmlns='urn:xmpp:carbons:2'/>").await;
    for (from, outcome) in [(romeo.bare_jid.as_str(), ">on behalf<"), ("tybalt@elsewhere.example", "<forbidden")] {
        let mut message = Envelope::new(vesta_xmpp::StanzaType::Message(vesta_xmpp::MessageType::Normal))
            .with_to(Jid::parse(DOMAIN).unwrap());
        let inner = format!(
            "<message xmlns='jabber:client' type='chat' from='{from}' to='friar@{COMPONENT_DOMAIN}'><body>on behalf</body></message>"
        );
        message.append(&parse_element(&format!(
            "<privilege xmlns='{PRIVILEGE_NS}'><forwarded xmlns='{}'>{inner}</forwarded></privilege>",
            ns::FORWARD
        )));
        link.send(message).await.unwrap();
        expect(outcome).await;
    }
    romeo.expect_stanza(&["<sent", ">on behalf<"]).await;

    for to in [String::new(), format!("to='{DOMAIN}'"), format!("to='{}'", account_jid("juliet"))] {
        assert!(
            romeo.send_iq(&format!("type='get' {to}"), "<question xmlns='urn:example:oracle'/>").await.contains(">42<"),
            "{to}"
        );
    }
    drop(task);
    wait_until("the component to leave", async || {
        peer_status(&single.endpoints, COMPONENT_DOMAIN).await["status"] == "failing"
    })
    .await;
    assert!(
        romeo.send_iq("type='get'", "<question xmlns='urn:example:oracle'/>").await.contains("<service-unavailable")
    );
}

#[tokio::test]
#[ignore = "needs slixmpp: tests/run --ci"]
async fn a_slixmpp_component_echoes_and_uses_its_privileges() {
    let listen = free_address(None);
    let single = SingleServer::start_with(&server_options(listen, "privileges.roster = 'both'")).await;
    single.endpoints.add_user(&account_jid("romeo")).await;
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/support/clients/slixmpp/component.py");
    let port = listen.port().to_string();
    let log = single.directory().join("slixmpp.log");
    let _slixmpp = start_program(
        "slixmpp",
        &crate::slixmpp::python_path().await,
        &[script, COMPONENT_DOMAIN, "secret", &port],
        &log,
    );
    wait_until("slixmpp to connect", async || {
        peer_status(&single.endpoints, COMPONENT_DOMAIN).await["status"] == "connected"
    })
    .await;
    let mut romeo = User::new_online(single.endpoints.client_config(&account_jid("romeo"), 0)).await;
    romeo.send_chat(&format!("bot@{COMPONENT_DOMAIN}"), "hello");
    romeo.expect_stanza(&["jabber:iq:roster", &format!("bot@{COMPONENT_DOMAIN}")]).await;
    romeo.expect_stanza(&[">hello, with 1 contact<"]).await;
}

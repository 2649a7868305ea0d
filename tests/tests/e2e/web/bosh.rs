//! Tests XMPP over BOSH (XEP-0124 and XEP-0206).

use std::net::SocketAddr;

use vesta_tests::deployment::{Cluster, DOMAIN, SingleServer};
use vesta_xmpp::{Element, ns};

use super::{body_text, chat_xml, http_client, http_listeners, listener_address, plain_auth_xml, server_options};
use crate::fixtures::new_user;

/// A client behind a round-robin load balancer.
struct Client {
    managers: Vec<SocketAddr>,
    sid: String,
    rid: usize,
}

async fn post_bosh_request(manager: SocketAddr, request: String) -> Element {
    let response =
        http_client().post(format!("http://{manager}/http-bind/")).body(request).send().await.expect("a response");
    assert_eq!(response.status(), 200);
    Element::parse(&response.bytes().await.expect("a body")).expect("an XML document")
}

fn bosh_body(attributes: &str, payload: &str) -> String {
    format!("<body xmlns='{}' xmlns:xmpp='{}' {attributes}>{payload}</body>", ns::HTTP_BIND, ns::XBOSH)
}

impl Client {
    async fn log_in(managers: Vec<SocketAddr>) -> Self {
        let created =
            post_bosh_request(managers[0], bosh_body(&format!("rid='100' to='{DOMAIN}' hold='1' wait='40'"), "")).await;
        assert!(created.child(ns::STREAM, "features").is_some(), "{created:?}");
        let mut client = Self { managers, sid: created.attribute("sid").expect("a session").into(), rid: 100 };
        assert!(client.send("", &plain_auth_xml()).await.child(ns::SASL, "success").is_some());
        assert!(client.send("xmpp:restart='true'", "").await.child(ns::STREAM, "features").is_some());
        let bind = format!(
            "<iq xmlns='jabber:client' type='set' id='b'><bind xmlns='{}'><resource>pc</resource></bind></iq>",
            ns::BIND
        );
        assert_eq!(
            client.send("", &bind).await.child(ns::CLIENT, "iq").and_then(|it| it.attribute("type")),
            Some("result")
        );
        client
    }

    fn send(&mut self, attributes: &str, payload: &str) -> impl Future<Output = Element> + use<> {
        self.rid += 1;
        let request = bosh_body(&format!("sid='{}' rid='{}' {attributes}", self.sid, self.rid), payload);
        post_bosh_request(self.managers[self.rid % self.managers.len()], request)
    }
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn session_works_behind_a_round_robin_load_balancer() {
    let mut cluster = Cluster::start_with(&server_options("")).await;
    let managers = http_listeners(&mut cluster).await;
    let mut juliet = new_user(&cluster.endpoints, "juliet", 1).await;
    cluster.endpoints.add_user(&format!("romeo@{DOMAIN}")).await;
    let mut romeo = Client::log_in(managers).await;
    for text in ["0", "1", "2", "3"] {
        let echo = async {
            juliet.wait_for("romeo's message", |it| body_text(it) == text).await;
            juliet.send(&chat_xml("romeo", text)).await;
        };
        let (response, ()) = tokio::join!(romeo.send("", &chat_xml("juliet", text)), echo);
        assert_eq!(response.child(ns::CLIENT, "message").map(body_text).as_deref(), Some(text));
        romeo.rid -= 1;
        assert_eq!(romeo.send("", "").await, response, "a retransmitted request gets the same response");
    }

    // The second manager is holding this request when the manager that owns the session is killed.
    romeo.managers.remove(0);
    let kill = async {
        juliet.wait_for("romeo's last message", |it| body_text(it) == "last").await;
        cluster.managers[0].process.kill().await;
    };
    let (response, ()) = tokio::join!(romeo.send("", &chat_xml("juliet", "last")), kill);
    assert_eq!(response.attribute("condition"), Some("item-not-found"));
}

/// The client's requests alternate between the session's manager and the other one.
#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn large_requests_are_accepted_by_every_manager_after_login() {
    let mut cluster = Cluster::start_with(&server_options("")).await;
    let managers = http_listeners(&mut cluster).await;
    cluster.endpoints.add_user(&format!("romeo@{DOMAIN}")).await;
    let mut client = Client::log_in(managers).await;
    let ping = format!(
        "<iq xmlns='jabber:client' type='get' id='p'><ping xmlns='{}'>{}</ping></iq>",
        ns::PING,
        " ".repeat(200_000)
    );
    for _ in 0..2 {
        let response = client.send("", &ping).await;
        assert_eq!(
            response.child(ns::CLIENT, "iq").and_then(|it| it.attribute("type")),
            Some("result"),
            "{response:?}"
        );
    }
}

#[tokio::test]
async fn bad_requests_get_their_terminal_conditions() {
    let mut server = SingleServer::start_with(&server_options("")).await;
    let http = listener_address(&mut server.process, "http").await;
    let mut juliet = new_user(&server.endpoints, "juliet", 1).await;
    server.endpoints.add_user(&format!("romeo@{DOMAIN}")).await;
    for (request, condition) in [
        ("not XML".to_owned(), "bad-request"),
        (bosh_body("to='vesta.example'", ""), "bad-request"),
        (bosh_body("rid='1'", ""), "improper-addressing"),
        (bosh_body("rid='1' to='other.example'", ""), "host-unknown"),
        (bosh_body("rid='1' sid='unknown'", ""), "item-not-found"),
        (bosh_body(&format!("rid='1' sid='{}'", "0".repeat(48)), ""), "item-not-found"),
        (bosh_body("rid='1' to='vesta.example'", &" ".repeat(280_000)), "policy-violation"),
    ] {
        assert_eq!(post_bosh_request(http, request).await.attribute("condition"), Some(condition));
    }

    let mut romeo = Client::log_in(vec![http]).await;
    romeo.rid += 5;
    assert_eq!(romeo.send("", "").await.attribute("condition"), Some("item-not-found"));
    romeo.rid -= 6;
    assert_eq!(romeo.send("", "").await.attribute("condition"), Some("item-not-found"), "the session has ended");

    let error = Client::log_in(vec![http]).await.send("", "<message>&unknown;</message>").await;
    assert_eq!(error.attribute("condition"), Some("remote-stream-error"));
    assert!(error.child(ns::STREAM, "error").is_some());

    let end = Client::log_in(vec![http]).await.send("type='terminate'", &chat_xml("juliet", "bye")).await;
    assert_eq!((end.attribute("type"), end.attribute("condition")), (Some("terminate"), None));
    juliet.wait_for("the last message", |it| body_text(it) == "bye").await;
}

/// The browser aborts a held request: in one round at the manager that owns the session, and in the next at the other
/// manager.
#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn message_sent_during_a_page_reload_is_delivered_afterwards() {
    let mut cluster = Cluster::start_with(&server_options("")).await;
    let managers = http_listeners(&mut cluster).await;
    let mut juliet = new_user(&cluster.endpoints, "juliet", 1).await;
    cluster.endpoints.add_user(&format!("romeo@{DOMAIN}")).await;
    let mut romeo = Client::log_in(managers).await;
    for text in ["0", "1"] {
        tokio::select! {
            response = romeo.send("", &chat_xml("juliet", text)) => panic!("the request is not held: {response:?}"),
            _ = juliet.wait_for("romeo's message", |it| body_text(it) == text) => {}
        }
        juliet.ping().await;
        juliet.send(&chat_xml("romeo", text)).await;
        juliet.ping().await;
        assert_eq!(romeo.send("", "").await.child(ns::CLIENT, "message").map(body_text).as_deref(), Some(text));
        romeo.managers.reverse();
    }
}

/// Simulates a page that unloads: the server receives the request and the end of the connection together.
#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn request_is_processed_although_its_connection_closes_immediately() {
    use std::io::Write;
    let mut cluster = Cluster::start_with(&server_options("")).await;
    let managers = http_listeners(&mut cluster).await;
    let mut juliet = new_user(&cluster.endpoints, "juliet", 1).await;
    cluster.endpoints.add_user(&format!("romeo@{DOMAIN}")).await;
    let Client { managers, sid, rid } = Client::log_in(managers).await;
    for rid in rid + 1..rid + 21 {
        let xml = bosh_body(&format!("sid='{sid}' rid='{rid}'"), &chat_xml("juliet", &rid.to_string()));
        let request =
            format!("POST /http-bind HTTP/1.1\r\nHost: {DOMAIN}\r\nContent-Length: {}\r\n\r\n{xml}", xml.len());
        let connection = std::net::TcpStream::connect(managers[rid % managers.len()]);
        connection.and_then(|mut it| it.write_all(request.as_bytes())).expect("the request is sent");
        juliet.wait_for("romeo's message", |it| body_text(it) == rid.to_string()).await;
    }
}

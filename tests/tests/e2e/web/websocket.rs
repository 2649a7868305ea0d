//! Tests XMPP over WebSocket (RFC 7395).

use std::net::SocketAddr;

use futures_util::{SinkExt, StreamExt};
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::client::ClientRequestBuilder;
use tokio_tungstenite::tungstenite::{Error, Message};
use vesta_client::Stream;
use vesta_tests::deployment::{Cluster, DOMAIN, SingleServer};
use vesta_tests::player::stream_header;
use vesta_tests::with_timeout;
use vesta_xmpp::Element;

use super::{body_text, chat_xml, connect_websocket, listener_address, next_element, plain_auth_xml, server_options};
use crate::fixtures::new_user;

const OPEN_FRAME: &str = "<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='vesta.example' version='1.0'/>";

async fn connect(
    address: SocketAddr,
    path: &str,
    protocol: &str,
    origin: &str,
) -> Result<WebSocketStream<TcpStream>, u16> {
    let request = ClientRequestBuilder::new(format!("ws://{address}{path}").parse().expect("a URL"));
    let request = request.with_sub_protocol(protocol).with_header("Origin", origin);
    let socket = TcpStream::connect(address).await.expect("the listener is open");
    match tokio_tungstenite::client_async(request, socket).await {
        Ok((socket, _)) => Ok(socket),
        Err(Error::Http(response)) => Err(response.status().as_u16()),
        Err(error) => panic!("{error}"),
    }
}

#[tokio::test]
async fn bad_input_ends_only_its_own_connection() {
    let mut server = SingleServer::start_with(&server_options("web.origins = ['https://App.example.net/']")).await;
    let http = listener_address(&mut server.process, "http").await;
    let own = "https://vesta.example";
    let mut juliet = new_user(&server.endpoints, "juliet", 1).await;
    assert_eq!(connect(http, "/ws", "chat", own).await.err(), Some(400));
    for origin in ["https://other.example", "null"] {
        assert_eq!(connect(http, "/ws", "xmpp", origin).await.err(), Some(403));
    }
    for path in ["/ws/", "/xmpp-websocket", "/xmpp-websocket/"] {
        connect(http, path, "xmpp", "https://app.example.net").await.unwrap();
    }
    for (message, condition, code) in [
        (Message::binary(plain_auth_xml()), "bad-format", 1003),
        (Message::text(format!("<a>{}</a>", "x".repeat(1 << 20))), "policy-violation", 1009),
        (Message::text(plain_auth_xml().repeat(2)), "not-well-formed", 1000),
        (Message::text("<message>"), "not-well-formed", 1000),
        (Message::text("<a xmlns='b'><!-- c --></a>"), "restricted-xml", 1000),
    ] {
        let mut socket = connect(http, "/ws", "xmpp", own).await.unwrap();
        socket.send(Message::text(OPEN_FRAME)).await.unwrap();
        socket.send(message).await.unwrap();
        let mut elements = Vec::new();
        let close = loop {
            match with_timeout("a frame", socket.next()).await.unwrap().unwrap() {
                Message::Close(frame) => break frame.unwrap(),
                message => elements.push(Element::parse(&message.into_data()).expect("one document per frame")),
            }
        };
        assert_eq!(elements.iter().map(Element::name).collect::<Vec<_>>(), ["open", "features", "error", "close"]);
        assert_eq!((elements[2].children().next().unwrap().name(), close.code.into()), (condition, code));
        juliet.ping().await;
    }
}

async fn resume(stream: &mut Stream, id: &str, handled: usize) {
    for (request, response) in [
        (stream_header(DOMAIN), "features"),
        (plain_auth_xml(), "success"),
        (stream_header(DOMAIN), "features"),
        (format!("<resume xmlns='urn:xmpp:sm:3' previd='{id}' h='{handled}'/>"), "resumed"),
    ] {
        stream.send_raw(request.as_bytes()).await.expect("the client is connected");
        next_element(stream, response).await;
        if response == "success" {
            stream.restart();
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn session_resumes_at_another_manager_and_over_tcp() {
    let mut cluster = Cluster::start_with(&server_options("")).await;
    let first = listener_address(&mut cluster.managers[0].process, "https").await;
    let second = listener_address(&mut cluster.managers[1].process, "http").await;
    let mut juliet = new_user(&cluster.endpoints, "juliet", 1).await;
    cluster.endpoints.add_user(&format!("romeo@{DOMAIN}")).await;
    let config = cluster.endpoints.client_config(&format!("romeo@{DOMAIN}/pc"), 1);
    let mut romeo = connect_websocket(first, &config, true).await;
    romeo.negotiate(&config).await.unwrap();
    romeo.send_raw(b"<enable xmlns='urn:xmpp:sm:3' resume='true'/>").await.unwrap();
    let id = next_element(&mut romeo, "enabled").await.attribute("id").unwrap().to_owned();
    let long = "é".repeat(100_000);
    romeo.send_raw(chat_xml("juliet", &long).as_bytes()).await.unwrap();
    juliet.wait_for("romeo's message", |it| body_text(it) == long).await;
    juliet.send(&chat_xml("romeo", "0")).await;
    assert_eq!(body_text(&next_element(&mut romeo, "message").await), "0");

    juliet.send(&chat_xml("romeo", "1")).await;
    cluster.managers[0].process.kill().await;
    juliet.send(&chat_xml("romeo", "2")).await;
    romeo = connect_websocket(second, &config, false).await;
    resume(&mut romeo, &id, 1).await;
    for text in ["1", "2"] {
        assert_eq!(body_text(&next_element(&mut romeo, "message").await), text);
    }

    juliet.send(&chat_xml("romeo", "3")).await;
    romeo =
        Stream::from_transport(TcpStream::connect(cluster.endpoints.direct_tls_addresses[1]).await.unwrap(), &config);
    romeo.upgrade_to_tls(&config, true).await.unwrap();
    resume(&mut romeo, &id, 3).await;
    assert_eq!(body_text(&next_element(&mut romeo, "message").await), "3");
}

//! Tests of successful and failed session resumption (XEP-0198), against scripted servers at two endpoints.

use std::time::Duration;

use tokio::net::TcpListener;
use vesta_xmpp::Jid;

use super::server::{LoginServer, ScriptedServer, config};
use crate::{Backoff, Client, Config, Error, Event, Events, Keepalive, Security, StreamManagementConfig, stanza};

/// Two endpoints of a server.
struct Endpoints {
    first_listener: TcpListener,
    second_listener: TcpListener,
}

impl Endpoints {
    async fn open() -> (Self, Config) {
        let bind = async || TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let endpoints = Self { first_listener: bind().await, second_listener: bind().await };
        let reconnect = Some(Backoff { first: Duration::from_millis(1), ..Backoff::default() });
        let mut config = Config { require_tls: false, reconnect, ..config() };
        for listener in [&endpoints.first_listener, &endpoints.second_listener] {
            let port = listener.local_addr().expect("an address").port();
            config = config.with_server("127.0.0.1", port, Security::StartTls);
        }
        (endpoints, config)
    }

    /// Logs a client in at the first endpoint and enables stream management with the id `one`.
    async fn log_in(&self, config: Config) -> (Client, Events, ScriptedServer) {
        let (client, server) = tokio::join!(Client::connect(config), accept(&self.first_listener));
        let (client, events) = client.expect("logs in");
        (client, events, enable_stream_management(server, "").await)
    }

    /// Closes the first endpoint and returns the second.
    fn close_first(self) -> TcpListener {
        self.second_listener
    }
}

/// Accepts a connection and serves it until the client binds or requests resumption.
async fn accept(listener: &TcpListener) -> ScriptedServer {
    let (connection, _) = listener.accept().await.expect("a connection");
    ScriptedServer::from_transport(LoginServer::WITH_STREAM_MANAGEMENT.serve(connection, false).await)
}

async fn enable_stream_management(mut server: ScriptedServer, location: &str) -> ScriptedServer {
    assert_eq!(server.read_until("/>").await, "<enable xmlns='urn:xmpp:sm:3' resume='true'/>");
    server.send(&format!("<enabled xmlns='urn:xmpp:sm:3' id='one' resume='true' {location}/>")).await;
    wait_until_handled(&mut server).await;
    server
}

/// Waits until the client has handled everything that the server has sent.
async fn wait_until_handled(server: &mut ScriptedServer) {
    server.send("<r xmlns='urn:xmpp:sm:3'/>").await;
    server.read_until("<a ").await;
    server.read_until("/>").await;
}

fn romeo() -> Jid {
    Jid::parse("romeo@montague.example").expect("a JID")
}

async fn send_chat(client: &Client, body: &str) {
    client.chat(romeo(), body).await.expect("there is a session");
}

/// Expects a message with this body from the client.
async fn expect_chat(server: &mut ScriptedServer, body: &str) {
    let received = server.read_until("</message>").await;
    assert!(received.contains(&format!("<body>{body}</body>")), "{received}");
}

/// Returns a short description of the next event.
async fn next_event(events: &mut Events) -> String {
    let bodies =
        |stanzas: &[vesta_xmpp::Envelope]| stanzas.iter().filter_map(stanza::body).collect::<Vec<_>>().join(",");
    match events.next().await {
        Some(Event::Message(message)) => format!("message {}", stanza::body(&message).unwrap_or_default()),
        Some(Event::Acknowledged(stanza)) => format!("acknowledged {}", stanza::body(&stanza).unwrap_or_default()),
        Some(Event::Disconnected(_)) => "disconnected".into(),
        Some(Event::Resumed) => "resumed".into(),
        Some(Event::NewSession { jid, unacknowledged, resent }) => {
            format!("new session {jid} open [{}] resent [{}]", bodies(&unacknowledged), bodies(&resent))
        }
        Some(Event::Ended { reason, unacknowledged }) => format!("ended: {reason}, open [{}]", bodies(&unacknowledged)),
        other => format!("{other:?}"),
    }
}

/// XEP-0198 §5: after resumption at another endpoint, exactly the unhandled stanzas are retransmitted, in order.
#[tokio::test]
async fn session_resumes_at_another_endpoint() {
    let (endpoints, config) = Endpoints::open().await;
    let (client, mut events, mut server) = endpoints.log_in(config).await;
    server.send("<message from='romeo@montague.example/garden'><body>Hist!</body></message>").await;
    assert_eq!(next_event(&mut events).await, "message Hist!");
    for body in ["a", "b"] {
        send_chat(&client, body).await;
        expect_chat(&mut server, body).await;
    }
    let second = endpoints.close_first();
    drop(server);
    assert_eq!(next_event(&mut events).await, "disconnected");
    assert!(client.jid().is_some(), "the session is still resumable");
    // A stanza sent while disconnected is queued.
    send_chat(&client, "c").await;

    let mut server = accept(&second).await;
    server.send("<resumed xmlns='urn:xmpp:sm:3' previd='one' h='1'/>").await;
    assert_eq!(next_event(&mut events).await, "resumed");
    assert_eq!(next_event(&mut events).await, "acknowledged a");
    for body in ["b", "c"] {
        expect_chat(&mut server, body).await;
    }
    server.send("<a xmlns='urn:xmpp:sm:3' h='3'/>").await;
    assert_eq!(next_event(&mut events).await, "acknowledged b");
    assert_eq!(next_event(&mut events).await, "acknowledged c");
    // The count of received stanzas continues from the previous stream.
    server.send("<message><body>again</body></message><r xmlns='urn:xmpp:sm:3'/>").await;
    server.read_until("<a xmlns='urn:xmpp:sm:3' h='2'/>").await;
}

/// XEP-0198 §5: the server may name its preferred endpoint for resumption.
#[tokio::test]
async fn the_location_that_the_server_names_is_tried_first() {
    let (endpoints, config) = Endpoints::open().await;
    let (client, server) = tokio::join!(Client::connect(config), accept(&endpoints.first_listener));
    let (_client, mut events) = client.expect("logs in");
    let port = endpoints.second_listener.local_addr().expect("an address").port();
    let server = enable_stream_management(server, &format!("location='127.0.0.1:{port}'")).await;
    drop(server);
    let mut server = accept(&endpoints.second_listener).await;
    server.send("<resumed xmlns='urn:xmpp:sm:3' previd='one' h='0'/>").await;
    assert_eq!(next_event(&mut events).await, "disconnected");
    assert_eq!(next_event(&mut events).await, "resumed");
}

/// After an endpoint stops responding, the client tries the other one first.
#[tokio::test]
async fn unresponsive_endpoint_is_tried_last() {
    let (endpoints, config) = Endpoints::open().await;
    let keepalive = Keepalive::Ping(Duration::from_secs(1));
    let (_client, mut events, server) = endpoints.log_in(Config { keepalive, ..config }).await;
    assert_eq!(next_event(&mut events).await, "disconnected");
    let mut second = accept(&endpoints.second_listener).await;
    second.send("<resumed xmlns='urn:xmpp:sm:3' previd='one' h='0'/>").await;
    assert_eq!(next_event(&mut events).await, "resumed");
    // The client sent no closing tag, which would have ended the session.
    let received = server.read_to_end().await;
    assert!(!received.contains("</stream:stream>"), "{received}");
}

/// An outstanding request survives the resumption of its session.
#[tokio::test]
async fn a_request_is_answered_after_its_session_was_resumed() {
    let (endpoints, config) = Endpoints::open().await;
    let (client, _events, mut server) = endpoints.log_in(config).await;
    let answering = async {
        let received = server.read_until("</iq>").await;
        drop(server);
        let mut server = accept(&endpoints.first_listener).await;
        server.send("<resumed xmlns='urn:xmpp:sm:3' previd='one' h='1'/>").await;
        let id = received.split(" id='").nth(1).and_then(|rest| rest.split('\'').next()).expect("an id");
        server.send(&format!("<iq type='result' id='{id}'/>")).await;
        server
    };
    let (answer, _server) = tokio::join!(client.ping(None), answering);
    answer.expect("an answer");
}

/// XEP-0198 §5: a new session starts, and the application gets the stanzas that may have been lost.
#[tokio::test]
async fn a_session_that_can_not_be_resumed_is_followed_by_a_new_one() {
    let (endpoints, config) = Endpoints::open().await;
    let (client, mut events, mut server) = endpoints.log_in(config).await;
    for body in ["a", "b"] {
        send_chat(&client, body).await;
        expect_chat(&mut server, body).await;
    }
    let ping = client.ping(None);
    let refusing = async {
        server.read_until("</iq>").await;
        drop(server);
        let mut server = accept(&endpoints.first_listener).await;
        server.send(RESUME_FAILED_XML).await;
        answer_bind(&mut server).await;
        enable_stream_management(server, "").await
    };
    let (answer, mut server) = tokio::join!(ping, refusing);
    assert!(matches!(answer, Err(Error::NotConnected)), "{answer:?}");
    assert_eq!(next_event(&mut events).await, "disconnected");
    assert_eq!(next_event(&mut events).await, "acknowledged a");
    assert_eq!(next_event(&mut events).await, "new session juliet@capulet.example/other open [b] resent []");
    assert_eq!(client.jid().map(|jid| jid.to_string()).as_deref(), Some("juliet@capulet.example/other"));
    send_chat(&client, "c").await;
    expect_chat(&mut server, "c").await;
}

const RESUME_FAILED_XML: &str =
    "<failed xmlns='urn:xmpp:sm:3' h='1'><item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></failed>";

async fn answer_bind(server: &mut ScriptedServer) {
    let received = server.read_until("</iq>").await;
    let id = received.split(" id='").nth(1).and_then(|rest| rest.split('\'').next()).expect("an id");
    let bound = "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><jid>juliet@capulet.example/other</jid></bind>";
    server.send(&format!("<iq type='result' id='{id}'>{bound}</iq>")).await;
}

/// XEP-0359: a resent message keeps its origin-id.
#[tokio::test]
async fn messages_resent_in_a_new_session_keep_their_origin_id() {
    let (endpoints, config) = Endpoints::open().await;
    let management = Some(StreamManagementConfig { resend: true, ..StreamManagementConfig::default() });
    let (client, mut events, mut server) = endpoints.log_in(Config { management, ..config }).await;
    send_chat(&client, "a").await;
    send_chat(&client, "b").await;
    server.read_until("</message>").await;
    server.read_until("<message").await;
    let first = server.read_until("</message>").await;
    drop(server);
    let mut server = accept(&endpoints.first_listener).await;
    server.send(RESUME_FAILED_XML).await;
    answer_bind(&mut server).await;
    server.read_until("<enable xmlns='urn:xmpp:sm:3' resume='true'/>").await;
    server.read_until("<message").await;
    assert_eq!(server.read_until("</message>").await, first);
    assert_eq!(next_event(&mut events).await, "disconnected");
    assert_eq!(next_event(&mut events).await, "acknowledged a");
    assert_eq!(next_event(&mut events).await, "new session juliet@capulet.example/other open [] resent [b]");
}

/// XEP-0198 §4: a server that acknowledges more stanzas than were sent gets a stream error, and the session ends.
#[tokio::test]
async fn ack_count_too_high_causes_a_stream_error() {
    let (endpoints, config) = Endpoints::open().await;
    let (client, mut events, mut server) = endpoints.log_in(Config { reconnect: None, ..config }).await;
    send_chat(&client, "a").await;
    expect_chat(&mut server, "a").await;
    server.send("<a xmlns='urn:xmpp:sm:3' h='2'/>").await;
    let received = server.read_to_end().await;
    assert!(received.contains("<handled-count-too-high xmlns='urn:xmpp:sm:3' h='2' send-count='1'/>"), "{received}");
    assert!(received.ends_with("</stream:stream>"), "{received}");
    assert_eq!(next_event(&mut events).await, "ended: the peer acknowledged 2 stanzas, of 1 sent, open [a]");
}

/// Guarantee P7: a server that acknowledges nothing makes senders wait.
#[tokio::test]
async fn full_unacked_queue_blocks_the_sender() {
    let (endpoints, config) = Endpoints::open().await;
    let management = Some(StreamManagementConfig { unacknowledged_max: 2, ..StreamManagementConfig::default() });
    let (client, mut events, mut server) = endpoints.log_in(Config { management, ..config }).await;
    for body in ["a", "b", "c"] {
        send_chat(&client, body).await;
    }
    expect_chat(&mut server, "a").await;
    expect_chat(&mut server, "b").await;
    // The third message is not sent: the client's next output is the response to the ack request.
    server.send("<message/><r xmlns='urn:xmpp:sm:3'/>").await;
    let received = server.read_until("<a xmlns='urn:xmpp:sm:3' h='1'/>").await;
    assert!(!received.contains("<message"), "{received}");
    server.send("<a xmlns='urn:xmpp:sm:3' h='1'/>").await;
    expect_chat(&mut server, "c").await;
    assert_eq!(next_event(&mut events).await, "message ");
    assert_eq!(next_event(&mut events).await, "acknowledged a");
}

/// A blocked sender may be the task that reads events, so the client must read past a full event queue to find the ack.
#[tokio::test]
async fn ack_is_processed_when_the_event_queue_is_full() {
    let (endpoints, config) = Endpoints::open().await;
    let management = Some(StreamManagementConfig { unacknowledged_max: 1, ..StreamManagementConfig::default() });
    let (client, mut events, mut server) = endpoints.log_in(Config { management, ..config }).await;
    let sending = async {
        for _ in 0..100 {
            send_chat(&client, "a").await;
        }
    };
    let serving = async {
        for _ in 0..2000 {
            server.send("<presence from='nurse@capulet.example/kitchen'/>").await;
        }
        for handled in 1..=100 {
            expect_chat(&mut server, "a").await;
            server.send(&format!("<a xmlns='urn:xmpp:sm:3' h='{handled}'/>")).await;
        }
    };
    tokio::join!(sending, serving);
    for _ in 0..2000 {
        assert!(matches!(events.next().await, Some(Event::Presence(_))));
    }
}

/// Closing waits for the acknowledgement of the stanzas already sent.
#[tokio::test]
async fn close_waits_for_outstanding_acks() {
    let (endpoints, config) = Endpoints::open().await;
    let (client, mut events, mut server) = endpoints.log_in(config).await;
    send_chat(&client, "a").await;
    let server_close = async {
        expect_chat(&mut server, "a").await;
        assert_eq!(server.read_until("/>").await, "<r xmlns='urn:xmpp:sm:3'/>");
        server.send("<a xmlns='urn:xmpp:sm:3' h='1'/>").await;
        assert_eq!(server.read_until("</stream:stream>").await, "<a xmlns='urn:xmpp:sm:3' h='0'/></stream:stream>");
        server.send("</stream:stream>").await;
    };
    tokio::join!(client.close(), server_close);
    assert_eq!(next_event(&mut events).await, "acknowledged a");
    assert!(events.next().await.is_none());
}

/// A client that gives up reconnecting reports all unacknowledged stanzas.
#[tokio::test]
async fn client_reports_unacked_stanzas_when_it_stops_reconnecting() {
    let (endpoints, config) = Endpoints::open().await;
    let reconnect = Some(Backoff { first: Duration::from_millis(1), attempts_max: Some(2), ..Backoff::default() });
    let (client, mut events, mut server) = endpoints.log_in(Config { reconnect, ..config }).await;
    send_chat(&client, "a").await;
    expect_chat(&mut server, "a").await;
    drop(endpoints);
    drop(server);
    assert_eq!(next_event(&mut events).await, "disconnected");
    let last = next_event(&mut events).await;
    assert!(last.starts_with("ended: no connection to") && last.ends_with("open [a]"), "{last}");
    assert!(events.next().await.is_none());
}

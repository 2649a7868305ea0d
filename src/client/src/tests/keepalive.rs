//! Tests against servers that stop responding. They advance a paused clock instead of waiting.

use std::time::Duration;

use super::server::{ScriptedServer, config};
use crate::{Config, Error, Event, Keepalive};

const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(60);

#[tokio::test(start_paused = true)]
async fn idle_server_is_pinged_and_any_response_keeps_the_connection() {
    let (_client, _events, mut server) =
        ScriptedServer::with_client(Config { keepalive: Keepalive::Ping(KEEPALIVE_INTERVAL), ..config() }).await;
    for _ in 0..3 {
        let ping = server.read_until("</iq>").await;
        assert!(ping.contains("<ping xmlns='urn:xmpp:ping'/>"), "{ping}");
        server.send("<iq type='error' id='x'/>").await;
    }
}

#[tokio::test(start_paused = true)]
async fn unanswered_ping_times_out_the_connection() {
    let keepalive = Keepalive::Ping(KEEPALIVE_INTERVAL);
    let (_client, mut events, _server) = ScriptedServer::with_client(Config { keepalive, ..config() }).await;
    assert!(matches!(events.next().await, Some(Event::Ended { reason: Error::TimedOut(_), .. })));
}

/// The client's next keepalive tick is already due when it reads the ping's response.
#[tokio::test(start_paused = true)]
async fn ping_response_read_late_does_not_cause_a_timeout() {
    // Repeat, because `select!` polls its branches in random order.
    for _ in 0..16 {
        let keepalive = Keepalive::Ping(KEEPALIVE_INTERVAL);
        let (_client, _events, mut server) = ScriptedServer::with_client(Config { keepalive, ..config() }).await;
        server.read_until("</iq>").await;
        let answering = async {
            // One clock advance wakes both the server and the client, the server first.
            tokio::time::sleep(KEEPALIVE_INTERVAL - Duration::from_secs(1)).await;
            server.send("<iq type='error' id='x'/>").await;
        };
        tokio::join!(answering, tokio::time::advance(KEEPALIVE_INTERVAL + Duration::from_secs(1)));
        server.read_until("</iq>").await;
    }
}

/// RFC 6120 §4.6.1: the client sends one space per keepalive period.
#[tokio::test(start_paused = true)]
async fn whitespace_keepalive_is_sent_periodically() {
    let keepalive = Keepalive::Whitespace(KEEPALIVE_INTERVAL);
    let (_client, _events, mut server) = ScriptedServer::with_client(Config { keepalive, ..config() }).await;
    assert_eq!(server.read_until("   ").await, "   ");
}

#[tokio::test(start_paused = true)]
async fn close_times_out_if_the_server_does_not_close_its_stream() {
    let (client, _events, server) = ScriptedServer::with_client(config()).await;
    client.close().await;
    assert_eq!(server.read_to_end().await, "</stream:stream>");
}

//! Tests against servers that stop responding. They advance a paused clock instead of waiting.

use std::time::Duration;

use super::server::{Script, config};
use crate::{Config, Error, Event, Keepalive};

const PERIOD: Duration = Duration::from_secs(60);

#[tokio::test(start_paused = true)]
async fn a_silent_server_is_pinged_and_an_answer_is_enough() {
    let (_client, _events, mut server) =
        Script::with_client(Config { keepalive: Keepalive::Ping(PERIOD), ..config() }).await;
    for _ in 0..3 {
        let ping = server.hear("</iq>").await;
        assert!(ping.contains("<ping xmlns='urn:xmpp:ping'/>"), "{ping}");
        server.say("<iq type='error' id='x'/>").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_does_not_answer_a_ping_is_lost() {
    let keepalive = Keepalive::Ping(PERIOD);
    let (_client, mut events, _server) = Script::with_client(Config { keepalive, ..config() }).await;
    assert!(matches!(events.next().await, Some(Event::Ended { reason: Error::TimedOut(_), .. })));
}

/// The client's next keepalive tick is already due when it reads the ping's response.
#[tokio::test(start_paused = true)]
async fn a_client_that_was_busy_itself_does_not_take_the_server_for_silent() {
    // Repeat, because `select!` polls its branches in random order.
    for _ in 0..16 {
        let keepalive = Keepalive::Ping(PERIOD);
        let (_client, _events, mut server) = Script::with_client(Config { keepalive, ..config() }).await;
        server.hear("</iq>").await;
        let answering = async {
            // One clock advance wakes both the server and the client, the server first.
            tokio::time::sleep(PERIOD - Duration::from_secs(1)).await;
            server.say("<iq type='error' id='x'/>").await;
        };
        tokio::join!(answering, tokio::time::advance(PERIOD + Duration::from_secs(1)));
        server.hear("</iq>").await;
    }
}

/// RFC 6120 §4.6.1.
#[tokio::test(start_paused = true)]
async fn a_space_keeps_the_connection() {
    let keepalive = Keepalive::Whitespace(PERIOD);
    let (_client, _events, mut server) = Script::with_client(Config { keepalive, ..config() }).await;
    assert_eq!(server.hear("   ").await, "   ");
}

#[tokio::test(start_paused = true)]
async fn a_server_that_says_no_goodbye_is_left_after_a_while() {
    let (client, _events, server) = Script::with_client(config()).await;
    client.close().await;
    assert_eq!(server.hear_all().await, "</stream:stream>");
}

//! Tests of an established session: stanzas, requests, responses, roster pushes and closing.

use std::time::Duration;

use tokio::time::timeout;
use vesta_xmpp::payload::roster::Subscription;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, ns};

use super::server::{ScriptedServer, config};
use crate::{Backoff, Config, Error, Event, stanza};

const LONG_TIMEOUT: Duration = Duration::from_secs(600);

fn jid(text: &str) -> Jid {
    Jid::parse(text).expect("a JID")
}

/// The value of the `id` attribute in the client's output.
fn id_of(received: &str) -> &str {
    received.split(" id='").nth(1).and_then(|rest| rest.split('\'').next()).expect("an id")
}

/// Waits until the client has handled everything that the server has sent, by pinging it.
async fn wait_until_handled(server: &mut ScriptedServer) {
    server.send("<iq type='get' id='settle'><ping xmlns='urn:xmpp:ping'/></iq>").await;
    assert_eq!(
        server.read_empty_element().await,
        "<iq type='result' id='settle'/>",
        "the client sent something else before the ping's response"
    );
}

/// RFC 6121 §5: the client sends and receives chat messages.
#[tokio::test]
async fn messages_are_sent_and_received() {
    let (client, mut events, mut server) = ScriptedServer::with_client(config()).await;
    server
        .send("<message from='romeo@montague.example/garden' type='chat'><body>Wherefore &amp; why</body></message>")
        .await;
    let Some(Event::Message(message)) = events.next().await else { panic!("no message") };
    assert_eq!(stanza::body(&message).as_deref(), Some("Wherefore & why"));
    client.chat(jid("romeo@montague.example/garden"), "<art thou Romeo?>").await.expect("connected");
    let received = server.read_until("</message>").await;
    assert!(received.starts_with("<message to='romeo@montague.example/garden' type='chat' id='"), "{received}");
    let rest = format!(
        "<body>&lt;art thou Romeo?&gt;</body><origin-id xmlns='urn:xmpp:sid:0' id='{}'/></message>",
        id_of(&received)
    );
    assert!(received.ends_with(&rest), "{received}");
}

/// Threat T23: only the response from the request's recipient is accepted, even if others use the same id.
#[tokio::test]
async fn forged_iq_response_is_ignored() {
    let (client, _events, mut server) = ScriptedServer::with_client(config()).await;
    let query = Element::new(ns::VERSION, "query");
    let request = client.get(Some(jid("romeo@montague.example/garden")), &query);
    let answering = async {
        let received = server.read_empty_element().await + &server.read_until("</iq>").await;
        let id = id_of(&received);
        server.send(&format!("<iq from='tybalt@capulet.example/x' type='result' id='{id}'><query xmlns='jabber:iq:version'><name>forged</name></query></iq>")).await;
        server.send(&format!("<iq from='romeo@montague.example/garden' type='result' id='{id}'><query xmlns='jabber:iq:version'><name>true</name></query></iq>")).await;
    };
    let (answer, ()) = tokio::join!(request, answering);
    let answer = answer.expect("an answer").expect("a payload");
    assert_eq!(answer.child(ns::VERSION, "name").map(Element::text).as_deref(), Some("true"));
}

#[tokio::test]
async fn iq_error_response_fails_the_request() {
    let (client, _events, mut server) = ScriptedServer::with_client(config()).await;
    let answering = async {
        let received = server.read_until("</iq>").await;
        let id = id_of(&received);
        server.send(&format!("<iq type='error' id='{id}'><error type='cancel'><service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>")).await;
    };
    let (answer, ()) = tokio::join!(client.ping(None), answering);
    assert!(matches!(answer, Err(Error::Refused(error)) if error.condition == Condition::ServiceUnavailable));
}

/// RFC 6120 §8.4: an unhandled request still gets a response.
#[tokio::test]
async fn incoming_iq_is_answered_by_the_application_or_refused() {
    let (_client, mut events, mut server) = ScriptedServer::with_client(config()).await;
    let from = "from='romeo@montague.example/garden'";
    server.send(&format!("<iq {from} type='get' id='a'><query xmlns='jabber:iq:version'/></iq>")).await;
    let Some(Event::Request(request)) = events.next().await else { panic!("no request") };
    assert!(request.has_payload(ns::VERSION, "query"));
    request.answer(Some(&Element::new(ns::VERSION, "query")));
    assert_eq!(
        server.read_until("</iq>").await,
        "<iq to='romeo@montague.example/garden' type='result' id='a'><query xmlns='jabber:iq:version'/></iq>"
    );
    server.send(&format!("<iq {from} type='set' id='b'><query xmlns='jabber:iq:private'/></iq>")).await;
    drop(events.next().await);
    let received = server.read_until("</iq>").await;
    assert!(received.contains("type='error' id='b'") && received.contains("<service-unavailable"), "{received}");
}

/// RFC 6121 §2.1.6, threat T23: roster pushes from the client's own account are accepted, and all others are ignored.
#[tokio::test]
async fn roster_pushes_are_accepted_only_from_own_account() {
    let (_client, mut events, mut server) = ScriptedServer::with_client(config()).await;
    let push = |from: &str, id: &str| {
        format!(
            "<iq {from} type='set' id='{id}'><query xmlns='jabber:iq:roster' ver='v{id}'>\
             <item jid='nurse@capulet.example' subscription='both'/></query></iq>"
        )
    };
    server.send(&push("from='tybalt@capulet.example'", "1")).await;
    server.send(&push("from='capulet.example'", "2")).await;
    wait_until_handled(&mut server).await;
    for (from, id) in [("from='juliet@capulet.example'", "3"), ("", "4")] {
        server.send(&push(from, id)).await;
        let Some(Event::RosterPush { version, item }) = events.next().await else { panic!("no push") };
        assert_eq!((version, item.subscription), (Some(format!("v{id}")), Subscription::Both));
        assert!(server.read_empty_element().await.contains(&format!("type='result' id='{id}'")));
    }
}

/// Covers roster get and removal, and subscription requests (RFC 6121 §2.2, §2.3, §2.5, §3.1).
#[tokio::test]
async fn roster_and_subscription_requests_follow_rfc_6121() {
    let (client, _events, mut server) = ScriptedServer::with_client(config()).await;
    let nurse = BareJid::parse("nurse@capulet.example").expect("a JID");
    let answering = async {
        let received = server.read_until("</iq>").await;
        assert!(received.contains("<query xmlns='jabber:iq:roster' ver=''/>"), "{received}");
        let id = id_of(&received);
        server.send(&format!("<iq type='result' id='{id}'><query xmlns='jabber:iq:roster' ver='7'><item jid='nurse@capulet.example'/></query></iq>")).await;
    };
    let (roster, ()) = tokio::join!(client.roster(Some("")), answering);
    assert_eq!(roster.expect("an answer").map(|roster| roster.items.len()), Some(1));

    let answering = async {
        let received = server.read_until("</iq>").await;
        assert!(
            received.contains("jid='nurse@capulet.example'") && received.contains("subscription='remove'"),
            "{received}"
        );
        let id = id_of(&received);
        server.send(&format!("<iq type='result' id='{id}'/>")).await;
    };
    let (removed, ()) = tokio::join!(client.remove_contact(&nurse), answering);
    removed.expect("an answer");

    client.subscribe(&nurse).await.expect("connected");
    assert_eq!(server.read_empty_element().await, "<presence to='nurse@capulet.example' type='subscribe'/>");
    client.approve_subscription(&nurse).await.expect("connected");
    assert_eq!(server.read_empty_element().await, "<presence to='nurse@capulet.example' type='subscribed'/>");
}

/// RFC 6120 §4.4: queued stanzas are sent, both sides close their streams, and then the connection closes.
#[tokio::test]
async fn close_flushes_stanzas_and_closes_the_stream() {
    let (client, mut events, mut server) = ScriptedServer::with_client(config()).await;
    client.set_unavailable().await.expect("connected");
    let server_close = async {
        assert_eq!(server.read_until("</stream:stream>").await, "<presence type='unavailable'/></stream:stream>");
        server.send("<message><body>late</body></message></stream:stream>").await;
        assert_eq!(server.read_to_end().await, "");
    };
    tokio::join!(client.close(), server_close);
    assert!(matches!(events.next().await, Some(Event::Message(_))), "the last message is reported");
    assert!(events.next().await.is_none());
    assert!(matches!(client.set_unavailable().await, Err(Error::Closed)));
}

#[tokio::test]
async fn dropping_the_event_receiver_closes_the_stream() {
    let (_client, events, mut server) = ScriptedServer::with_client(config()).await;
    drop(events);
    assert_eq!(server.read_until("</stream:stream>").await, "</stream:stream>");
}

#[tokio::test]
async fn connection_loss_fails_pending_requests() {
    let (client, mut events, server) = ScriptedServer::with_client(config()).await;
    let lost = async {
        let mut server = server;
        server.read_until("</iq>").await;
    };
    let (answer, ()) = tokio::join!(client.ping(None), lost);
    assert!(matches!(answer, Err(Error::NotConnected)), "{answer:?}");
    assert!(matches!(events.next().await, Some(Event::Ended { reason: Error::Closed | Error::Io(_), .. })));
    assert!(events.next().await.is_none(), "no reconnection was asked for");
    assert_eq!(client.jid(), None);
}

/// RFC 6120 §4.9.3.3: a newer session has taken the resource. If the client reconnected, the two would replace each
/// other forever.
#[tokio::test]
async fn client_does_not_reconnect_after_a_conflict_error() {
    let reconnecting = Config { reconnect: Some(Backoff::default()), ..config() };
    let (_client, mut events, mut server) = ScriptedServer::with_client(reconnecting).await;
    server
        .send("<stream:error><conflict xmlns='urn:ietf:params:xml:ns:xmpp-streams'/></stream:error></stream:stream>")
        .await;
    let Some(Event::Ended { reason: Error::Stream(error), .. }) = events.next().await else {
        panic!("no stream error")
    };
    assert_eq!(error.condition, StreamCondition::Conflict);
    assert!(events.next().await.is_none());
    assert_eq!(server.read_to_end().await, "</stream:stream>");
}

/// The task that awaits a response may be the one that reads events, so the client must read past a full event queue.
#[tokio::test]
async fn iq_response_is_processed_when_the_event_queue_is_full() {
    let (client, mut events, mut server) = ScriptedServer::with_client(config()).await;
    let answering = async {
        let received = server.read_until("</iq>").await;
        for _ in 0..2000 {
            server.send("<presence from='nurse@capulet.example/kitchen'/>").await;
        }
        server.send(&format!("<iq type='result' id='{}'/>", id_of(&received))).await;
    };
    let (answer, ()) = tokio::join!(client.ping(None), answering);
    answer.expect("an answer");
    for _ in 0..2000 {
        assert!(matches!(events.next().await, Some(Event::Presence(_))));
    }
}

/// Guarantee P7: unread events cause backpressure on the server. The client can still send.
#[tokio::test(start_paused = true)]
async fn unread_events_apply_backpressure_to_the_server() {
    let (client, _events, mut server) = ScriptedServer::with_client(config()).await;
    let mut written = 0;
    // The paused clock advances only when all tasks are blocked, so a timeout means that the pipe is full.
    while timeout(LONG_TIMEOUT, server.send("<presence from='nurse@capulet.example/kitchen'/>")).await.is_ok() {
        written += 1;
        assert!(written < 10_000, "the client keeps reading although its events are unread");
    }
    client.set_unavailable().await.expect("connected");
    assert_eq!(server.read_empty_element().await, "<presence type='unavailable'/>");
}

#[tokio::test(start_paused = true)]
async fn unanswered_request_times_out() {
    let (client, _events, _server) = ScriptedServer::with_client(config()).await;
    let iq = Envelope::iq(IqType::Get, "1", Some(&Element::new(ns::VERSION, "query")));
    assert!(matches!(client.request(iq, LONG_TIMEOUT).await, Err(Error::TimedOut(_))));
}

#[tokio::test]
async fn client_state_is_indicated_only_to_a_server_that_offers_it() {
    for is_offered in [false, true] {
        let offer = is_offered.then(|| Element::new(ns::CLIENT_STATE, "csi"));
        let features = Element::new(ns::STREAM, "features").with_children(offer);
        let (client, _events, mut server) = ScriptedServer::with_features(config(), features).await;
        client.set_active(false).await.expect("a session");
        client.set_available().await.expect("a session");
        assert_eq!(server.read_until("<presence").await.contains("<inactive"), is_offered);
    }
}

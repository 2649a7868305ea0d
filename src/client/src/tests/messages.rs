//! Tests of carbons (XEP-0280) and receipts (XEP-0184).

use vesta_xmpp::payload::carbon::Direction;
use vesta_xmpp::{BareJid, Jid};

use super::server::{ScriptedServer, config};
use crate::{Config, Event, stanza};

fn carbon_xml(from: &str, name: &str, body: &str) -> String {
    format!(
        "<message {from} type='chat'><{name} xmlns='urn:xmpp:carbons:2'><forwarded xmlns='urn:xmpp:forward:0'>\
         <message xmlns='jabber:client' from='romeo@montague.example/garden' to='juliet@capulet.example/chamber' type='chat'>\
         <body>{body}</body></message></forwarded></{name}></message>"
    )
}

/// XEP-0280 §4, §11, threat T24: carbons are accepted only from the client's own account, and forged ones are counted.
#[tokio::test]
async fn carbons_are_accepted_only_from_own_account() {
    let (client, mut events, mut server) = ScriptedServer::with_client(config()).await;
    let answering = async {
        let received = server.read_until("</iq>").await;
        assert!(received.contains("<enable xmlns='urn:xmpp:carbons:2'/>"), "{received}");
        let id = received.split(" id='").nth(1).and_then(|rest| rest.split('\'').next()).expect("an id");
        server.send(&format!("<iq type='result' id='{id}'/>")).await;
    };
    let (enabled, ()) = tokio::join!(client.enable_carbons(), answering);
    enabled.expect("an answer");

    for forger in ["tybalt@capulet.example/street", "capulet.example", "juliet@capulet.example/balcony"] {
        server.send(&carbon_xml(&format!("from='{forger}'"), "received", "forged")).await;
    }
    for (name, expected) in [("received", Direction::Received), ("sent", Direction::Sent)] {
        server.send(&carbon_xml("from='juliet@capulet.example'", name, "Hist!")).await;
        let Some(Event::Carbon { direction, message, stamp }) = events.next().await else { panic!("no copy") };
        assert_eq!((direction, stamp), (expected, None));
        assert_eq!(stanza::body(&message).as_deref(), Some("Hist!"));
        assert_eq!(message.from.map(|from| from.to_string()).as_deref(), Some("romeo@montague.example/garden"));
    }
    assert_eq!(client.forged_stanza_count(), 3);
}

#[tokio::test]
async fn message_marked_private_is_not_treated_as_a_carbon() {
    let (_client, mut events, mut server) = ScriptedServer::with_client(config()).await;
    server.send("<message from='a@b'><body>Hist!</body><private xmlns='urn:xmpp:carbons:2'/></message>").await;
    assert!(matches!(events.next().await, Some(Event::Message(_))));
}

const RECEIPT_REQUEST: &str = "<message from='romeo@montague.example/garden' type='chat' id='1'><body>Hist!</body>\
                      <request xmlns='urn:xmpp:receipts'/></message>";

/// XEP-0184 §5: the client requests receipts, sends them if configured to, and reports incoming ones.
#[tokio::test]
async fn receipts_are_requested_and_reported() {
    let (client, mut events, mut server) = ScriptedServer::with_client(config()).await;
    let romeo = Jid::parse("romeo@montague.example/garden").expect("a JID");
    client.send(stanza::with_receipt_request(stanza::chat(romeo.clone(), "Hist!"))).await.expect("connected");
    let received = server.read_until("</message>").await;
    assert!(received.contains("<request xmlns='urn:xmpp:receipts'/>"), "{received}");
    let sent = received.split(" id='").nth(1).and_then(|rest| rest.split('\'').next()).expect("an id");
    let receipt = format!("<received xmlns='urn:xmpp:receipts' id='{sent}'/>");
    server.send(&format!("<message from='romeo@montague.example/garden' type='chat'>{receipt}</message>")).await;
    let Some(Event::Delivered { id, from }) = events.next().await else { panic!("no receipt") };
    assert_eq!((&*id, from), (sent, romeo));
}

#[tokio::test]
async fn receipts_are_sent_only_when_configured() {
    for answer_receipts in [false, true] {
        let (client, mut events, mut server) =
            ScriptedServer::with_client(Config { answer_receipts, ..config() }).await;
        server.send(RECEIPT_REQUEST).await;
        // Neither an error nor a message without an id gets a receipt.
        server.send(&RECEIPT_REQUEST.replace("type='chat'", "type='error'")).await;
        server.send(&RECEIPT_REQUEST.replace(" id='1'", "")).await;
        for _ in 0..3 {
            assert!(matches!(events.next().await, Some(Event::Message(_))));
        }
        client.set_unavailable().await.expect("connected");
        let received = server.read_until("<presence type='unavailable'/>").await;
        let receipts = received.matches("<received xmlns='urn:xmpp:receipts' id='1'/>").count();
        assert_eq!(receipts, usize::from(answer_receipts), "{received}");
        let answered = received.starts_with("<message to='romeo@montague.example/garden' type='chat'");
        assert_eq!(answered, answer_receipts, "{received}");
    }
}

/// XEP-0359 §5: a message's archive id is the one that the client's own server assigned.
#[test]
fn archive_id_is_the_stanza_id_assigned_by_own_account() {
    let message = stanza::chat(Jid::parse("juliet@capulet.example").expect("a JID"), "Hist!");
    let id_assigned_by = |by: &str| {
        let mut message = message.clone();
        let by = Jid::parse(by).expect("a JID");
        message.append(&vesta_xmpp::payload::stanza_id::StanzaId { id: "7".into(), by }.to_element());
        stanza::archive_id(&message, &BareJid::parse("juliet@capulet.example").expect("a bare JID"))
    };
    assert_eq!(id_assigned_by("juliet@capulet.example").as_deref(), Some("7"));
    assert_eq!(id_assigned_by("romeo@montague.example"), None);
}

/// The server sends its ping after the messages, so the ping's response shows that the client has read them all.
#[tokio::test(start_paused = true)]
async fn slow_subscriber_applies_backpressure_and_loses_nothing() {
    let (client, events, mut server) = ScriptedServer::with_client(config()).await;
    let mut messages = client.messages();
    let sending = async {
        server.send(&"<message from='a@b' type='chat'><body>.</body></message>".repeat(3_000)).await;
        server.send("<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>").await;
        server.read_until("id='p'").await;
        tokio::time::Instant::now()
    };
    let reading = async {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        let started_at = tokio::time::Instant::now();
        for _ in 0..3_000 {
            messages.next().await.expect("a message");
        }
        started_at
    };
    tokio::select! {
        (answered, started_at) = async { tokio::join!(sending, reading) } => assert!(answered >= started_at),
        () = events.discard() => panic!("the client has ended"),
    }
    assert_eq!(messages.missed_count(), 0);
}

#[tokio::test]
async fn new_messages_excludes_history_echoes_and_automatic_replies() {
    let (client, _events, mut server) = ScriptedServer::with_client(config()).await;
    let mut messages = client.new_messages();
    let own = client.jid().expect("a session");
    let delay = "<delay xmlns='urn:xmpp:delay' stamp='2002-09-10T23:08:25Z'/>";
    for (kind, from, extra) in [
        ("groupchat", "room@b/nurse", delay),
        ("chat", own.as_str(), ""),
        ("chat", "bot@b/x", "<automatic xmlns='urn:vesta:automatic'/>"),
        ("chat", "offline@b/x", delay),
        ("groupchat", "room@b/late", &delay.replace("stamp", "from='b' stamp")),
    ] {
        server.send(&format!("<message type='{kind}' from='{from}'><body>.</body>{extra}</message>")).await;
    }
    for expected in ["offline@b/x", "room@b/late"] {
        assert_eq!(messages.next().await.expect("a message").from.as_str(), expected);
    }
}

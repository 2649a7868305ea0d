//! Tests that one bad stanza or list item fails nothing but itself.

use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Jid, ns};

use super::server::{ScriptedServer, config};
use crate::{Config, Error, Event};

const STRANGER: &str = "tybalt@capulet.example/street";

fn contents_beyond_the_limits() -> [String; 4] {
    let attributes = String::from_iter((0..300).map(|number| format!(" a{number}=''")));
    [
        format!("<n xmlns='urn:x'>{}{}</n>", "<n>".repeat(100), "</n>".repeat(100)),
        format!("<n xmlns='urn:x'>{}</n>", "x".repeat(20_000)),
        format!("<n xmlns='urn:x'{attributes}/>"),
        format!("<{} xmlns='urn:x'/>", "n".repeat(300)),
    ]
}

/// Answers the client's next request with this payload.
async fn answer(server: &mut ScriptedServer, payload: &str) {
    let request = server.read_until("</iq>").await;
    let id = request.split(" id='").nth(1).and_then(|rest| rest.split('\'').next()).expect("an id");
    server.send(&format!("<iq type='result' id='{id}'>{payload}</iq>")).await;
}

#[tokio::test]
async fn stanza_beyond_a_limit_does_not_end_the_session() {
    let config = Config { stanza_bytes_max: 10_000, ..config() };
    let (client, mut events, mut server) = ScriptedServer::with_client(config).await;
    for content in contents_beyond_the_limits() {
        server.send(&format!("<message from='{STRANGER}'>{content}</message>")).await;
        server.send(&format!("<presence from='{STRANGER}'>{content}</presence>")).await;
        server.send(&format!("<iq from='{STRANGER}' type='get' id='bad'>{content}</iq>")).await;
        let refusal = server.read_until("</iq>").await;
        assert!(refusal.starts_with("<iq") && refusal.contains("<policy-violation"), "{refusal}");

        let query = Element::new(ns::VERSION, "query");
        let (response, ()) = tokio::join!(client.get(None, &query), answer(&mut server, &content));
        assert!(matches!(response, Err(Error::Refused(error)) if error.condition == Condition::PolicyViolation));

        server.send(&format!("<message from='{STRANGER}' id='good'/>")).await;
        assert!(matches!(events.next().await, Some(Event::Message(message)) if message.id.as_deref() == Some("good")));
    }
}

#[tokio::test]
async fn invalid_address_does_not_fail_its_list() {
    let (client, _events, mut server) = ScriptedServer::with_client(config()).await;
    let list = |namespace| format!("<query xmlns='{namespace}'><item jid='i♥u@example.com'/><item jid='a@b'/></query>");
    let roster_xml = list(ns::ROSTER);
    let (roster, ()) = tokio::join!(client.roster(None), answer(&mut server, &roster_xml));
    assert_eq!(roster.expect("a response").expect("a roster").items.len(), 1);

    let account = Jid::parse(super::server::ACCOUNT).expect("a JID");
    let items_xml = list(ns::DISCO_ITEMS);
    let (items, ()) = tokio::join!(client.items(account, None), answer(&mut server, &items_xml));
    assert_eq!(items.expect("a response").len(), 1);
}

#[tokio::test]
async fn stanza_above_the_announced_limit_is_refused_and_not_sent() {
    let limit = Element::new(ns::STREAM_LIMITS, "max-bytes").with_text("10000");
    let features =
        Element::new(ns::STREAM, "features").with_child(Element::new(ns::STREAM_LIMITS, "limits").with_child(limit));
    let (client, _events, mut server) = ScriptedServer::with_features(config(), features).await;
    let to = Jid::parse(STRANGER).expect("a JID");
    let outcome = client.chat(to.clone(), &"x".repeat(10_000)).await;
    assert!(matches!(outcome, Err(Error::Refused(error)) if error.condition == Condition::PolicyViolation));
    client.chat(to, "short").await.expect("a session");
    assert!(server.read_until("</message>").await.contains("short"));
}

#[tokio::test]
async fn stranger_cannot_cause_an_answer_above_the_servers_limit() {
    let config = Config { answer_receipts: true, ..config() };
    let (client, events, mut server) = ScriptedServer::with_client(config).await;
    let mut messages = client.new_messages();
    let long = ">".repeat(70_000);
    let provoke = async {
        for (name, kind, content) in [
            ("iq", "get", "<ping xmlns='urn:xmpp:ping'/>"),
            ("iq", "get", "<unknown xmlns='urn:x'/>"),
            ("message", "chat", "<body>Hi</body><request xmlns='urn:xmpp:receipts'/>"),
        ] {
            server.send(&format!("<{name} type='{kind}' from='{STRANGER}' id='{long}'>{content}</{name}>")).await;
        }
        let message = messages.next().await.expect("a message");
        assert!(matches!(client.send(message.automatic_reply(&long)).await, Err(Error::Refused(_))));
        server.send(&format!("<iq type='get' from='{STRANGER}' id='short'><ping xmlns='urn:xmpp:ping'/></iq>")).await;
        assert!(server.read_until("short").await.len() < 200);
    };
    tokio::select! {
        () = provoke => {}
        reason = events.until_ended() => panic!("{reason}"),
    }
}

//! Tests of the typed events that `Events::recv` returns.

use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::muc::join::Join;
use vesta_xmpp::{BareJid, PresenceType};

use super::server::{ScriptedServer, config};
use crate::stanza::Show;
use crate::{ClientEvent, ErrorKind, Events, LeaveReason, MucEvent};

const DELAY_XML: &str = "<delay xmlns='urn:xmpp:delay' stamp='2002-09-10T23:08:25Z'/>";

async fn next_room_event(events: &mut Events) -> MucEvent {
    match events.recv().await {
        Some(ClientEvent::Room { event, .. }) => event,
        other => panic!("expected a room's event: {other:?}"),
    }
}

#[tokio::test]
async fn messages_and_presence_are_parsed() {
    let (client, mut events, mut server) = ScriptedServer::with_client(config()).await;
    server.send(&format!("<message from='a@b/c' type='chat' id='1'><body>Hi</body>{DELAY_XML}</message>")).await;
    let Some(ClientEvent::Message(message)) = events.recv().await else { panic!("expected a message") };
    assert_eq!((message.body.as_deref(), message.delayed_at), (Some("Hi"), DateTime::parse("2002-09-10T23:08:25Z")));

    // An automatic reply is reported as a separate event, so that a bot does not answer it.
    client.send(message.automatic_reply("Hi")).await.expect("connected");
    let answer = server.read_until("</message>").await;
    server.send(&answer.replacen("<message", "<message from='bot@b/c'", 1)).await;
    assert!(matches!(events.recv().await, Some(ClientEvent::AutomaticAnswer(_))));
    server.send("<message from='a@b/c' type='error'><body>Hi</body></message>").await;
    assert!(matches!(events.recv().await, Some(ClientEvent::OtherMessage(_))));
    let error = "<error type='cancel'><item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
    server.send(&format!("<message from='a@b/c' type='error'>{error}</message>")).await;
    assert!(matches!(events.recv().await, Some(ClientEvent::MessageError { .. })));
    server.send(&format!("<presence from='a@b/c' type='error'>{error}</presence>")).await;
    assert!(matches!(events.recv().await, Some(ClientEvent::Presence(presence)) if presence.error.is_some()));
    server.send("<message from='a@b/c'><subject>News</subject><thread>7</thread></message>").await;
    let Some(ClientEvent::Message(message)) = events.recv().await else { panic!("expected a message") };
    assert_eq!((message.subject.as_deref(), message.thread.as_deref()), (Some("News"), Some("7")));

    server.send("<presence from='a@b/c'><show>dnd</show><status>Busy</status><priority>-3</priority></presence>").await;
    let Some(ClientEvent::Presence(presence)) = events.recv().await else { panic!("expected a presence") };
    assert_eq!(
        (presence.kind, presence.show, presence.status.as_deref(), presence.priority),
        (PresenceType::Available, Some(Show::DoNotDisturb), Some("Busy"), -3)
    );

    drop(server);
    client.close().await;
    assert_eq!(client.set_available().await.map_err(|error| error.kind()), Err(ErrorKind::Disconnected));
}

#[tokio::test]
async fn room_events_are_parsed_and_leaving_addresses_the_occupant() {
    let (client, mut events, mut server) = ScriptedServer::with_client(config()).await;
    let own_presence = |kind: &str| {
        format!(
            "<presence from='coven@rooms/me' {kind}><x xmlns='http://jabber.org/protocol/muc#user'>\
             <item affiliation='none' role='participant'/><status code='110'/></x></presence>"
        )
    };
    let address = BareJid::parse("coven@rooms").expect("a JID");
    let (room, ()) = tokio::join!(client.join(&address, "me", Join::default()), async {
        server.read_until("</presence>").await;
        server.send(&own_presence("")).await;
    });
    assert_eq!(next_room_event(&mut events).await, MucEvent::Joined { nick: "me".into(), is_new: false });

    server
        .send(&format!("<message from='coven@rooms/hag' type='groupchat'><body>Hi</body>{DELAY_XML}</message>"))
        .await;
    let MucEvent::Message { nick, message } = next_room_event(&mut events).await else { panic!("expected a message") };
    assert_eq!((nick.as_deref(), message.delayed_at.is_some()), (Some("hag"), true));

    room.expect("joined").leave().await.expect("connected");
    let sent = server.read_until("/>").await;
    assert!(sent.contains("to='coven@rooms/me'"), "{sent}");
    server.send(&own_presence("type='unavailable'")).await;
    assert_eq!(next_room_event(&mut events).await, MucEvent::Left(LeaveReason::Left));
}

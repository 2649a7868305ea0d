//! Tests the Matrix bridge against a Synapse homeserver.

use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use vesta_tests::deployment::free_address;
use vesta_tests::http;
use vesta_xmpp::{Element, ns};

use super::synapse::{BRIDGE_USER, Synapse, registration};
use super::{
    ROOM, groupchat_xml, start_bridge, start_server_with_bridge_config, wait_for_bridge_status, wait_until_connected,
};
use crate::federation::user::{User, to_xml};
use crate::plugins::online_users;

const IMAGE_BYTES: &[u8] = b"\x89PNG and so on";

fn stanza_id(message: &Element) -> &str {
    message.child(ns::STANZA_ID, "stanza-id").and_then(|it| it.attribute("id")).expect("the room's id")
}

#[tokio::test]
#[ignore = "needs Synapse: tests/run --full bridges"]
async fn matrix_bridge_relays_both_ways_and_recovers_from_restarts() {
    let homeserver = free_address(None);
    let listen = free_address(None);
    let keys = format!(
        "url = 'http://{homeserver}'\nserver_name = 'matrix.test'\ntoken = 'sixteen bytes or more'\nlisten = '{listen}'\nprivate_ranges = ['127.0.0.1']\n\
         links = [{{ room = '{ROOM}', matrix = '#garden:matrix.test' }}]"
    );
    let (mut single, file) = start_server_with_bridge_config("matrix", &keys).await;
    let homeserver = Synapse::configure(homeserver, &registration(&file).await, json!({})).await;
    let mut synapse = homeserver.start().await;
    let mut juliet = homeserver.register("juliet").await;
    juliet
        .request_json(Method::PUT, "profile/@juliet:matrix.test/displayname", json!({ "displayname": "Juliet C." }))
        .await;
    juliet.create_room("garden", "private_chat").await;
    let _bridge = start_bridge("matrix", &file);
    wait_for_bridge_status(&single.endpoints, "the advice", |it| {
        it["description"].as_str().is_some_and(|it| it.contains("Invite @_xmpp_bridge:matrix.test"))
    })
    .await;
    juliet.change_membership("invite", BRIDGE_USER).await;
    wait_until_connected(&single.endpoints).await;
    let [mut romeo] = online_users(&single.endpoints, ["romeo"]).await;
    romeo.join_room(ROOM, "Romeo").await;

    // Messages and corrections from XMPP reach Matrix.
    romeo.send(groupchat_xml("m1", "<body>But soft</body>"));
    let echo = romeo.expect_stanza(&["id='m1'"]).await;
    let event = juliet.wait_for_event(&["But soft", "@_xmpp_romeo_"]).await;
    let event = event["event_id"].as_str().unwrap();
    juliet.wait_for_event(&["m.room.member", "\"displayname\":\"Romeo\"", "\"join\""]).await;
    romeo.send(groupchat_xml("m2", "<body>But, soft!</body><replace xmlns='urn:xmpp:message-correct:0' id='m1'/>"));
    juliet.wait_for_event(&["m.replace", "\"m.new_content\"", "But, soft!", event]).await;

    // Replies, edits and reactions from Matrix reach XMPP.
    let reply = json!({ "msgtype": "m.text", "body": "Ay <me>\u{1}", "m.relates_to": { "m.in_reply_to": { "event_id": event } } });
    let matrix_event_id = juliet.send("send/m.room.message", reply).await;
    let bridged_message = romeo
        .expect_stanza(&[
            &format!("from='{ROOM}/Juliet C.|matrix'"),
            "Ay &lt;me",
            &format!("<reply xmlns='urn:xmpp:reply:0' id='{}'", stanza_id(&echo)),
        ])
        .await;
    let edit = json!({ "msgtype": "m.text", "body": "* O", "m.new_content": { "msgtype": "m.text", "body": "O" }, "m.relates_to": { "rel_type": "m.replace", "event_id": matrix_event_id } });
    juliet.send("send/m.room.message", edit).await;
    romeo.expect_stanza(&[">O<", &format!("<replace xmlns='urn:xmpp:message-correct:0' id='{matrix_event_id}'")]).await;
    let reaction = juliet
        .send(
            "send/m.reaction",
            json!({ "m.relates_to": { "rel_type": "m.annotation", "event_id": event, "key": "🌹" } }),
        )
        .await;
    romeo.expect_stanza(&["<reaction>🌹<", stanza_id(&echo)]).await;
    juliet.send(&format!("redact/{reaction}"), json!({})).await;
    romeo.expect_stanza(&[&format!("<reactions xmlns='urn:xmpp:reactions:0' id='{}'/>", stanza_id(&echo))]).await;

    let quoted = "<fallback xmlns='urn:xmpp:fallback:0' for='urn:xmpp:reply:0'><body start='0' end='4'/></fallback>";
    romeo.send(groupchat_xml(
        "m3",
        &format!(
            "<body>&gt; O\nShe speaks</body><reply xmlns='urn:xmpp:reply:0' id='{}'/>{quoted}",
            stanza_id(&bridged_message)
        ),
    ));
    juliet.wait_for_event(&["\"body\":\"She speaks\"", "m.in_reply_to", &matrix_event_id]).await;
    romeo.send(groupchat_xml(
        "m4",
        &format!(
            "<reactions xmlns='urn:xmpp:reactions:0' id='{}'><reaction>🌙</reaction></reactions>",
            stanza_id(&bridged_message)
        ),
    ));
    juliet.wait_for_event(&["m.annotation", "🌙", &matrix_event_id]).await;
    romeo.send(groupchat_xml(
        "m5",
        &format!("<retract xmlns='urn:xmpp:message-retract:1' id='{}'/><body>retracted</body>", stanza_id(&echo)),
    ));
    juliet.wait_for_event(&["\"type\":\"m.room.redaction\"", event]).await;
    juliet.send(&format!("redact/{matrix_event_id}"), json!({})).await;
    romeo
        .expect_stanza(&[
            "Juliet C.",
            &format!("<retract xmlns='urn:xmpp:message-retract:1' id='{}'", stanza_id(&bridged_message)),
        ])
        .await;

    // Files are shared in both directions.
    let uploaded: Value =
        serde_json::from_slice(&juliet.request(Method::POST, "media/v3/upload", b"a picture".into()).await).unwrap();
    let picture = juliet
        .send(
            "send/m.room.message",
            json!({ "msgtype": "m.image", "body": "../a b.png", "url": uploaded["content_uri"] }),
        )
        .await;
    let link = romeo.expect_stanza(&["jabber:x:oob", "a%20b.png"]).await.child(ns::CLIENT, "body").unwrap().text();
    let link = link.strip_prefix(&format!("http://{listen}")).unwrap();
    assert!(http::get(listen, link).await.is_some_and(|(status, body)| status == 200 && body.contains("a picture")));
    assert_eq!(http::get(listen, &link.replace("/media/", "/media/0")).await.unwrap().0, 404);
    juliet.send(&format!("redact/{picture}"), json!({})).await;
    assert_eq!(http::get(listen, link).await.unwrap().0, 404);
    let files = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/rose.png", files.local_addr().unwrap());
    romeo.send(groupchat_xml("m6", &format!("<body>{url}</body><x xmlns='jabber:x:oob'><url>{url}</url></x>")));
    let (mut download, _) = files.accept().await.unwrap();
    assert!(download.read(&mut [0; 1024]).await.unwrap() > 0);
    download
        .write_all(
            &[format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", IMAGE_BYTES.len()).as_bytes(), IMAGE_BYTES]
                .concat(),
        )
        .await
        .unwrap();
    let image = juliet.wait_for_event(&["m.image", "rose.png"]).await;
    assert_eq!(
        juliet
            .request(
                Method::GET,
                &image["content"]["url"].as_str().unwrap().replace("mxc://", "client/v1/media/download/"),
                Vec::new()
            )
            .await,
        IMAGE_BYTES
    );
    let forged = reqwest::Client::builder()
        .no_proxy()
        .build()
        .unwrap()
        .put(format!("http://{listen}/_matrix/app/v1/transactions/1"))
        .bearer_auth("guess");
    assert_eq!(forged.body("{}").send().await.unwrap().status(), 403);

    // Messages survive a restart of Synapse or Vesta, without duplicates.
    synapse.kill().await;
    romeo.send(groupchat_xml("m7", "<body>while Synapse is away</body>"));
    wait_for_bridge_status(&single.endpoints, "the outage", |it| it["status"] == "failing").await;
    let _synapse = homeserver.start().await;
    juliet.wait_for_event(&["while Synapse is away"]).await;
    assert_eq!(romeo.unmatched_stanzas.iter().filter(|it| to_xml(it).contains("She speaks")).count(), 1);
    single.process.kill().await;
    juliet.send("send/m.room.message", json!({ "msgtype": "m.emote", "body": "waits for Vesta" })).await;
    single.restart().await;
    let mut romeo = User::new_online(single.endpoints.client_config(&romeo.bare_jid, 0)).await;
    romeo.join_room(ROOM, "Romeo").await;
    romeo.send(groupchat_xml("m8", "<body>back</body>"));
    romeo.expect_stanza(&[">/me waits for Vesta<"]).await;
    juliet.wait_for_event(&["\"body\":\"back\""]).await;
    for text in ["while Synapse is away", "waits for Vesta", "She speaks"] {
        assert_eq!(
            juliet.events().await.iter().filter(|it| it["content"].to_string().contains(text)).count(),
            1,
            "{text}"
        );
    }

    juliet
        .request_json(
            Method::PUT,
            &format!("rooms/{}/state/m.room.encryption", juliet.room),
            json!({ "algorithm": "m.megolm.v1.aes-sha2" }),
        )
        .await;
    romeo.expect_stanza(&["end-to-end encrypted"]).await;
    juliet.wait_for_event(&["m.notice", "end-to-end encrypted"]).await;
    wait_for_bridge_status(&single.endpoints, "the refusal", |it| {
        it["description"].as_str().is_some_and(|it| it.contains("encrypted"))
    })
    .await;
    romeo.send(groupchat_xml("m9", "<body>in plaintext</body>"));
    romeo.expect_stanza(&["was not relayed", "encrypted"]).await;
}

//! A back end's history shows the content that was delivered, whatever else the message claims to be.

use serde_json::{Value, json};
use vesta_tests::deployment::DOMAIN;

use super::{Site, retract};
use crate::plugins::online_users;

/// The `body`, `custom` and `deleted` of each listed message, oldest first.
async fn list(site: &Site, path: &str, page_size: u32) -> Value {
    let mut messages = Vec::new();
    let mut cursor = Value::Null;
    loop {
        let mut page =
            site.api.request_ok(&format!("GET {path}"), json!({ "limit": page_size, "cursor": cursor })).await;
        let items = page["items"].as_array().expect("a list");
        messages.extend(items.iter().map(|it| json!([it["body"], it["custom"], it["deleted"]])));
        cursor = page["next"].take();
        if cursor.is_null() {
            return messages.into_iter().rev().collect();
        }
    }
}

#[tokio::test]
async fn only_a_retraction_that_has_removed_a_message_is_left_out() {
    let site = Site::start("").await;
    let [mut ann, mut ben] = online_users(&site.server.endpoints, ["ann", "ben"]).await;
    let room = format!("garden@rooms.{DOMAIN}");
    ann.join_room(&room, "ann").await;
    ben.join_room(&room, "ben").await;
    let chat = format!("/users/{}/conversations/{}/messages", ben.bare_jid, ann.bare_jid);
    let custom =
        |number: u32| format!("<json xmlns='urn:xmpp:json:0'>[{number}]</json><store xmlns='urn:xmpp:hints'/>");
    let reaction = "<reactions xmlns='urn:xmpp:reactions:0' id='m'/>";
    for (to, kind, path) in
        [(ben.bare_jid.clone(), "chat", chat), (room.clone(), "groupchat", format!("/rooms/{room}/messages"))]
    {
        for (id, content) in [
            ("m", "<body>mistake</body>".to_owned()),
            ("a", format!("{}<body>made up</body>", retract("unknown"))),
            ("r", format!("{}<body>fallback</body>", retract("m"))),
            ("r", format!("{}<body>same id</body>", retract("unknown"))),
            ("b", retract("unknown")),
            ("c", retract("unknown") + &custom(1)),
            ("d", format!("<displayed xmlns='urn:xmpp:chat-markers:0' id='m'/>{reaction}{}", custom(2))),
            ("e", format!("<retracted xmlns='urn:xmpp:message-retract:1' id='x'/>{}", custom(3))),
            ("f", "<body>last</body>".to_owned()),
        ] {
            ann.send(format!("<message to='{to}' type='{kind}' id='{id}'>{content}</message>"));
        }
        ben.expect_stanza(&[">last<"]).await;
        let expected = json!([
            [null, null, true],
            ["made up", null, false],
            ["same id", null, false],
            [null, [1], false],
            [null, [2], false],
            [null, [3], false],
            ["last", null, false],
        ]);
        for page_size in [1, 2, 3, 50] {
            assert_eq!(list(&site, &path, page_size).await, expected, "{kind}, pages of {page_size}");
        }
    }
}

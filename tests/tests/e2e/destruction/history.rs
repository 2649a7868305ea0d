//! A back end's history shows the content that was delivered, whatever else the message claims to be.

use serde_json::{Value, json};
use vesta_tests::deployment::DOMAIN;

use super::{Policy, Site, retract};
use crate::plugins::online_users;

/// The `body`, `custom`, `deleted` and retraction's body of each listed message, oldest first.
async fn list(site: &Site, path: &str, page_size: u32) -> Value {
    let mut messages = Vec::new();
    let mut cursor = Value::Null;
    loop {
        let mut page =
            site.api.request_ok(&format!("GET {path}"), json!({ "limit": page_size, "cursor": cursor })).await;
        let items = page["items"].as_array().expect("a list");
        messages
            .extend(items.iter().map(|it| json!([it["body"], it["custom"], it["deleted"], it["retraction"]["body"]])));
        cursor = page["next"].take();
        if cursor.is_null() {
            return messages.into_iter().rev().collect();
        }
    }
}

#[tokio::test]
async fn no_retraction_hides_its_own_content() {
    for policy in [Policy::Delete, Policy::Keep] {
        check_history(policy).await;
    }
}

async fn check_history(policy: Policy) {
    let site = Site::start(&policy.settings()).await;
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
            [null, null, true, "fallback"],
            ["made up", null, false, null],
            ["same id", null, false, null],
            [null, [1], false, null],
            [null, [2], false, null],
            [null, [3], false, null],
            ["last", null, false, null],
        ]);
        for page_size in [1, 2, 3, 50] {
            assert_eq!(list(&site, &path, page_size).await, expected, "{policy:?}, {kind}, pages of {page_size}");
        }
    }
}

/// A cursor carries 200 retractions to the pages of their messages. Further ones are listed as messages.
#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn retractions_beyond_a_cursor_stay_visible() {
    const COUNT: usize = 230;
    let site = Site::start("").await;
    let [ann, mut ben] = online_users(&site.server.endpoints, ["ann", "ben"]).await;
    let to = ben.bare_jid.clone();
    for number in 0..COUNT {
        ann.send(format!("<message to='{to}' type='chat' id='m{number}'><body>.</body></message>"));
    }
    for number in 0..COUNT {
        let content = retract(&format!("m{number}")) + &format!("<body>{number}</body>");
        ann.send(format!("<message to='{to}' type='chat' id='r{number}'>{content}</message>"));
        ben.expect_stanza(&[&format!(">{number}<")]).await;
    }
    let path = format!("/users/{to}/conversations/{}/messages", ann.bare_jid);
    for page_size in [7, 50, 500] {
        let listed = list(&site, &path, page_size).await;
        let items = listed.as_array().expect("a list");
        let texts = items.iter().flat_map(|it| [&it[0], &it[3]]).filter_map(Value::as_str);
        let mut numbers = Vec::from_iter(texts.map(|text| text.parse::<usize>().expect("a retraction's text")));
        numbers.sort_unstable();
        assert_eq!(numbers, Vec::from_iter(0..COUNT), "pages of {page_size}");
        let items_max = if page_size == 500 { COUNT } else { 2 * COUNT - 200 };
        assert!(items.len() <= items_max, "{} items in pages of {page_size}", items.len());
    }
}

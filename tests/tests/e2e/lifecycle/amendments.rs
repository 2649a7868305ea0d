//! A name's next owner cannot correct or retract the one-to-one messages of an earlier owner.

use serde_json::{Value, json};

use super::succession::{ANN, Origin};
use crate::identity::site::{Site, User, assert_shows};

/// The site after the first Ann has written to Ben, and her heir has got the name.
struct Succession {
    site: Site,
    heir: User,
    ben: User,
}

/// The path of the back end's history of a user's conversation with the name Ann.
fn history_path(user: &User) -> String {
    format!("/users/{}/conversations/{ANN}/messages", user.jid)
}

/// The item for the message that its sender has given this id.
async fn history_item(site: &Site, user: &User, origin_id: &str) -> Value {
    let page = site.api.get(&history_path(user)).await;
    let items = page["items"].as_array().expect("a list");
    let item = items.iter().find(|it| it["origin_id"] == origin_id);
    item.unwrap_or_else(|| panic!("no {origin_id} in {page}")).clone()
}

async fn history_item_path(site: &Site, user: &User, origin_id: &str) -> String {
    let item = history_item(site, user, origin_id).await;
    format!("{}/{}", history_path(user), item["id"].as_str().expect("an id"))
}

impl Succession {
    async fn start(origin: Origin) -> Self {
        let site = Site::start().await;
        let olga = site.register("olga").await;
        let mut ann = site.register("ann").await;
        let mut ben = site.register("ben").await;
        ann.write(&ben.jid, "first").await;
        ann.write(&ben.jid, "inherited").await;
        ben.news().await;
        let heir = origin.replace(&site, &ann, olga).await;
        Self { site, heir, ben }
    }

    /// No form of correction or retraction of the first Ann's message reaches Ben's client or inbox.
    async fn check_amendments(&mut self) {
        let Self { heir, ben, .. } = self;
        let replace = |id: &str| format!("<replace xmlns='urn:xmpp:message-correct:0' id='{id}'/>");
        let references = [
            replace("inherited"),
            replace("unknown") + &replace("inherited"),
            "<retract xmlns='urn:xmpp:message-retract:1' id='inherited'/>".into(),
            "<apply-to xmlns='urn:xmpp:fasten:0' id='inherited'><retract xmlns='urn:xmpp:message-retract:0'/></apply-to>"
                .into(),
        ];
        for (row, reference) in references.iter().enumerate() {
            for kind in ["chat", "normal", "headline"] {
                heir.message(kind, &ben.jid, &format!("{kind}-{row}"), &format!("<body>forged</body>{reference}"))
                    .await;
                assert_shows(&(ben.news().await + &ben.inbox().await), &[], &["forged"]);
                let answer = heir.news().await;
                assert!(kind == "headline" || answer.contains("<forbidden"), "{kind}, {reference}: {answer}");
            }
        }
        // A message of the heir's with the same id does not change that.
        heir.message("chat", &ben.jid, "inherited", "<store xmlns='urn:xmpp:hints'/><decoy xmlns='urn:example'/>")
            .await;
        heir.correct(&ben.jid, "inherited", "forged").await;
        heir.write(&ben.jid, "typo").await;
        heir.correct(&ben.jid, "typo", "fixed").await;
        assert_shows(&ben.news().await, &["fixed"], &["forged"]);
    }

    /// A back end sees whose messages they are, and cannot change the first Ann's in the heir's name.
    async fn check_back_end(&mut self) {
        let Self { site, heir, ben } = self;
        let edit = json!({ "body": "edited" });
        assert_eq!(history_item(site, ben, "first").await["from_removed"], true);
        let path = history_item_path(site, ben, "first").await;
        let (_, refusal) = site.api.request(&format!("PUT {path}"), edit.clone()).await;
        assert_eq!(refusal["code"], "message-author-foreign");

        site.api.request_ok(&format!("DELETE {path}"), Value::Null).await;
        let deleted = history_item(site, ben, "first").await;
        assert_eq!([&deleted["deleted"], &deleted["from_removed"]], [true, true]);
        let news = ben.news().await;
        assert!(!news.contains("<retract") && !news.contains("edited"), "{news}");

        heir.write(&ben.jid, "own").await;
        ben.news().await;
        assert_eq!(history_item(site, ben, "own").await["from_removed"], false);
        let path = history_item_path(site, ben, "own").await;
        site.api.request_ok(&format!("PUT {path}"), edit).await;
        assert_eq!(history_item(site, ben, "own").await["body"], "edited");
    }
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn next_owner_cannot_amend_inherited_messages() {
    for origin in Origin::ALL {
        let mut succession = Box::pin(Succession::start(origin)).await;
        succession.check_amendments().await;
        succession.check_back_end().await;
    }
}

/// No guard has seen this correction, because its author had another name when it was delivered.
#[tokio::test]
async fn stored_correction_of_an_inherited_message_is_a_separate_message() {
    let site = Site::start().await;
    let mut ann = site.register("ann").await;
    let mut ben = site.register("ben").await;
    let mut olga = site.register("olga").await;
    ann.write(&ben.jid, "inherited").await;
    olga.correct(&ben.jid, "inherited", "forged").await;
    ben.news().await;
    site.remove(&ann).await;
    assert_eq!(history_item(&site, &ben, "inherited").await["from_removed"], true);
    site.rename(&mut olga, "ann").await;
    for (text, is_from_removed) in [("inherited", true), ("forged", false)] {
        let item = history_item(&site, &ben, text).await;
        assert_eq!(json!([item["body"], item["edits"], item["from_removed"]]), json!([text, [], is_from_removed]));
    }
    let path = history_item_path(&site, &ben, "forged").await;
    site.api.request_ok(&format!("DELETE {path}"), Value::Null).await;
    assert_eq!(history_item(&site, &ben, "inherited").await["body"], "inherited");
    assert!(!ben.news().await.contains("<retract"));
}

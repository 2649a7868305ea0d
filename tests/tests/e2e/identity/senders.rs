//! Filters and administrators see the account behind a room's stanza.

use serde_json::json;
use vesta_tests::deployment::DOMAIN;

use super::site::{OTHER_DOMAIN, ROOM, Site, assert_shows, body, mediated};

const STRANGER: &str = "sam@other.vesta.example";

#[tokio::test]
async fn invitation_names_its_inviter_and_obeys_the_invitees_filters() {
    let site = Site::start().await;
    let [mut friend, mut pest, mut stranger] = site.occupants(ROOM, ["fay", "pat", STRANGER]).await;
    let mut ann = site.register("ann").await;
    ann.block(&pest.jid).await;
    for (inviter, reason) in [(&mut pest, "pest"), (&mut stranger, "stranger"), (&mut friend, "friend")] {
        inviter.invite(ROOM, &ann.jid, reason).await;
    }
    let news = ann.news().await;
    assert_shows(&news, &["friend"], &["pest", "stranger"]);
    assert!(news.contains(&format!("<invite from='{}'", friend.jid)), "{news}");
    ann.message("normal", ROOM, "1", &mediated("decline", &format!("to='{}'", friend.jid), "busy")).await;
    assert_shows(&friend.news().await, &["busy"], &[]);

    ann.join(ROOM, "ann").await;
    pest.message("normal", ROOM, "2", &mediated("decline", &format!("to='{}'", ann.jid), "decline")).await;
    pest.write(&format!("{ROOM}/ann"), "private").await;
    friend.write(&format!("{ROOM}/ann"), "hello").await;
    assert_shows(&ann.news().await, &["hello"], &["decline", "private"]);
}

#[tokio::test]
async fn forged_invitation_does_not_make_a_stranger_known() {
    let site = Site::start().await;
    let mut ann = site.register("ann").await;
    let mut stranger = site.register(STRANGER).await;
    for inviter in [ROOM, DOMAIN, "owner@vesta.example"] {
        let content = body("forged") + &mediated("invite", &format!("from='{inviter}'"), "forged");
        stranger.message("normal", &ann.jid, "1", &content).await;
    }
    stranger.write(&ann.jid, "later").await;
    assert_shows(&ann.news().await, &[], &["forged", "later"]);
}

#[tokio::test]
async fn blocked_domain_neither_posts_nor_reads_in_a_local_room() {
    let site = Site::start().await;
    let [mut ann, mut sam] = site.occupants(ROOM, ["ann", STRANGER]).await;
    sam.write(ROOM, "before").await;
    site.ctl(&format!("setting set modules.access_lists.blocked {OTHER_DOMAIN} --domain {DOMAIN}")).await;
    sam.join(ROOM, "sam").await;
    sam.write(ROOM, "after").await;
    ann.write(ROOM, "reply").await;
    assert_shows(&ann.news().await, &["before", "reply"], &["after"]);
    assert_shows(&sam.archive(ROOM).await, &["before"], &["reply"]);
}

#[tokio::test]
async fn only_an_administrator_sees_the_account_behind_a_nickname() {
    let site = Site::start().await;
    let [mut ann] = site.occupants(ROOM, ["ann"]).await;
    let mut heckler = site.register("heckler").await;
    site.join(&mut heckler, ROOM, "Boss").await;
    let forgery = format!("<author xmlns='urn:vesta:audit' id='{}'/>", ann.jid);
    heckler.message("groupchat", ROOM, "1", &(body("go home") + &forgery)).await;
    ann.write(ROOM, "go on").await;
    site.rename(&mut heckler, "heckler2").await;
    site.remove(&heckler).await;
    for query in [&format!("room={ROOM}"), "text=go", ""] {
        let found = site.search(&format!("{query}&sender={}", heckler.jid)).await;
        let found = Vec::from_iter(found.iter().map(|it| json!([it["body"], it["sender"], it["sender_removed"]])));
        assert_eq!(found, [json!(["go home", heckler.jid, true])], "{query}");
    }
    assert_eq!(site.search(&format!("room={ROOM}")).await[0]["sender"], ann.jid);
    ann.news().await;
    let archive = ann.archive(ROOM).await;
    assert_shows(&archive, &["go home"], &[]);
    assert!(!archive.contains("heckler") && !archive.contains("urn:vesta:audit"), "{archive}");
}

#[tokio::test]
async fn private_message_in_a_room_has_a_sender_even_after_the_room_has_gone() {
    let site = Site::start().await;
    let [mut ann, mut ben] = site.occupants(ROOM, ["ann", "ben"]).await;
    site.log_in(&ben.jid).await.join(ROOM, "ben").await;
    for text in ["erased", "removed"] {
        ann.write(&format!("{ROOM}/ben"), text).await;
    }
    assert!(!(ben.news().await + &ben.archive("").await + &site.export(&ben).await).contains("urn:vesta:audit"));
    site.api.request_ok(&format!("DELETE /rooms/{ROOM}"), json!({})).await;
    let newest = &site.search(&format!("account={}&sender={}", ben.jid, ann.jid)).await[0];
    assert_eq!(newest["sender"], ann.jid);
    let route = format!("DELETE /users/{}/messages/{}", ben.jid, newest["id"].as_str().unwrap());
    site.api.request_ok(&route, json!({ "reason": "abuse" })).await;
    assert_shows(&ann.archive("").await, &["erased"], &["removed"]);
    site.erase(&ann).await;
    assert_shows(&ben.archive("").await, &[], &["erased", "removed"]);
}

#[tokio::test]
async fn subscriber_of_another_host_reads_nothing_while_subscriptions_are_off() {
    let site = Site::start().await;
    let [mut ann] = site.occupants(ROOM, ["ann"]).await;
    let mut sam = site.register(STRANGER).await;
    site.api.request_ok(&format!("PATCH /rooms/{ROOM}"), json!({ "members_only": false })).await;
    sam.subscribe(ROOM, "nick='sam'").await;
    ann.write(ROOM, "before").await;
    assert_shows(&sam.news().await, &["before"], &[]);
    site.ctl(&format!("setting set modules.mucsub.enabled false --domain {DOMAIN}")).await;
    ann.write(ROOM, "after").await;
    let mut sam = site.log_in(STRANGER).await;
    assert_shows(&(sam.archive("").await + &sam.inbox().await), &[], &["after"]);
}

#[tokio::test]
async fn unwanted_subscription_ends_for_good_by_leaving_or_blocking() {
    let site = Site::start().await;
    site.ctl("setting set modules.strangers.enabled false").await;
    let mut owner = site.log_in("owner@vesta.example").await;
    owner.join(ROOM, "owner").await;
    for name in ["leaves", "blocks"] {
        let mut user = site.register(name).await;
        let attributes = format!("jid='{}' nick='{name}'", user.jid);
        site.ctl(&format!("room affiliation {ROOM} {} member", user.jid)).await;
        owner.subscribe(ROOM, &attributes).await;
        owner.write(ROOM, "before").await;
        assert_shows(&user.news().await, &["before"], &[]);
        match name {
            "leaves" => drop(user.request("set", ROOM, "<unsubscribe xmlns='urn:xmpp:mucsub:0'/>").await),
            _ => user.block(&owner.jid).await,
        }
        user.news().await;
        assert!(owner.subscribe(ROOM, &attributes).await.contains("<forbidden"), "{name}");
        owner.write(ROOM, "after").await;
        assert_shows(&user.news().await, &[], &["after"]);
    }
}

#[tokio::test]
async fn blocked_user_leaves_the_inbox_and_the_unread_count() {
    let site = Site::start().await;
    let mut ann = site.register("ann").await;
    let mut spammer = site.register("spammer").await;
    spammer.write(&ann.jid, "spam").await;
    assert!(ann.inbox().await.contains("all-unread='1'"));
    ann.block(&spammer.jid).await;
    ann.news().await;
    let inbox = ann.inbox().await;
    assert!(inbox.contains("all-unread='0'") && !inbox.contains(&spammer.jid), "{inbox}");
    site.api.request_ok(&format!("POST /users/{}/inbox/read", ann.jid), json!({ "jid": spammer.jid })).await;
}

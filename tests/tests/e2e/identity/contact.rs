//! The rows of the contact table (`modules/contact_table`) that need a router: its fan-out, which can skip the
//! recipient's account, and the messages that are submitted in a user's name.

use serde_json::json;
use vesta_client::xmpp::{Element, ns};
use vesta_tests::deployment::DOMAIN;

use super::site::{OTHER_DOMAIN, ROOM, Site, User, assert_shows, body};

const PUBSUB: &str = "pubsub.vesta.example";

async fn pubsub_request(user: &mut User, request: &str) {
    let response = user.request("set", PUBSUB, &format!("<pubsub xmlns='{}'>{request}</pubsub>", ns::PUBSUB)).await;
    assert!(!response.contains("type='error'"), "{response}");
}

async fn publish(user: &mut User, text: &str) {
    let item = format!("<item><note xmlns='urn:example:note'>{text}</note></item>");
    pubsub_request(user, &format!("<publish node='news'>{item}</publish>")).await;
}

/// Everything that has arrived, including the node's notifications, which precede its answer.
async fn events(user: &mut User) -> String {
    let query = format!("<query xmlns='{}' node='news'/>", ns::DISCO_INFO);
    user.request("get", PUBSUB, &query).await + &user.news().await
}

#[tokio::test]
async fn events_of_a_node_skip_those_who_block_the_publisher_and_name_nobody() {
    let site = Site::start().await;
    let mut ann = site.register("ann").await;
    let mut ben = site.register("ben").await;
    let mut pest = site.register("pest").await;
    pubsub_request(&mut pest, "<create node='news'/>").await;
    for user in [&mut ann, &mut ben] {
        let request = format!("<subscribe node='news' jid='{}'/>", user.jid);
        pubsub_request(user, &request).await;
    }
    ann.block(&pest.jid).await;

    publish(&mut pest, "event").await;
    assert_shows(&events(&mut ann).await, &[], &["event"]);
    let received = events(&mut ben).await;
    assert_shows(&received, &["event"], &[]);
    assert!(!received.contains("urn:vesta"), "{received}");
}

#[tokio::test]
async fn active_privacy_list_stops_private_messages_in_a_room() {
    let site = Site::start().await;
    let [mut ann, mut fay, mut pest] = site.occupants(ROOM, ["ann", "fay", "pest"]).await;
    let list = format!("<list name='mine'><item type='jid' value='{}' action='deny' order='1'/></list>", pest.jid);
    for request in [list.as_str(), "<active name='mine'/>"] {
        ann.request("set", "", &format!("<query xmlns='jabber:iq:privacy'>{request}</query>")).await;
    }
    pest.write(&format!("{ROOM}/ann"), "unwanted").await;
    fay.write(&format!("{ROOM}/ann"), "welcome").await;
    let received = ann.news().await;
    assert_shows(&received, &["welcome"], &["unwanted"]);
    assert!(!received.contains("urn:vesta"), "{received}");
}

/// Sends a text to `recipient` by each way that submits a message in the sender's name.
async fn submit_by_all_paths(site: &Site, sender: &mut User, recipient: &str, label: &str) {
    sender.message("chat", "staff@broadcast.vesta.example", label, &body(&format!("{label} broadcast"))).await;
    let message = json!({ "to": recipient, "body": format!("{label} back end") });
    site.api.request(&format!("POST /users/{}/messages", sender.jid), message).await;
}

#[tokio::test]
async fn submitted_messages_obey_blocks_and_the_lists_of_both_hosts() {
    let site = Site::start().await;
    let mut boss = site.register("boss").await;
    let mut sam = site.register(&format!("sam@{OTHER_DOMAIN}")).await;
    site.ctl("setting set modules.strangers.enabled false").await;
    site.ctl(&format!("setting set modules.broadcast.senders {} --domain {DOMAIN}", boss.jid)).await;
    site.ctl(&format!("group create {DOMAIN} staff")).await;
    site.ctl(&format!("group add {DOMAIN} staff {}", sam.jid)).await;
    let recipient = sam.jid.clone();
    submit_by_all_paths(&site, &mut boss, &recipient, "allowed").await;

    let settings = [
        ("access_lists.blocked", OTHER_DOMAIN, DOMAIN),
        ("access_lists.blocked", DOMAIN, OTHER_DOMAIN),
        ("access_lists.allowed", "partner.example", DOMAIN),
        ("access_lists.allowed", "partner.example", OTHER_DOMAIN),
    ];
    for (key, value, host) in settings {
        site.ctl(&format!("setting set modules.{key} {value} --domain {host}")).await;
        submit_by_all_paths(&site, &mut boss, &recipient, "refused").await;
        site.ctl(&format!("setting reset modules.{key} --domain {host}")).await;
    }
    sam.block(&boss.jid).await;
    submit_by_all_paths(&site, &mut boss, &recipient, "refused").await;

    let shown = ["allowed broadcast", "allowed back end"];
    assert_shows(&sam.archive("").await, &shown, &["refused broadcast", "refused back end"]);
}

/// Waits until the user has got presence from `contact`, which is unavailable or not.
async fn wait_for_presence(user: &mut User, contact: &str, is_unavailable: bool) {
    let is_expected = |stanza: &Element| {
        stanza.name() == "presence"
            && stanza.attribute("from").is_some_and(|from| from.starts_with(contact))
            && stanza.attribute("type") == is_unavailable.then_some("unavailable")
    };
    user.receive_until(is_expected).await;
}

#[tokio::test]
async fn contacts_go_offline_for_each_other_while_a_domain_is_isolated() {
    let site = Site::start().await;
    let mut ann = site.register("ann").await;
    let mut sam = site.register(&format!("sam@{OTHER_DOMAIN}")).await;
    for kind in ["subscribe", "subscribed"] {
        ann.send(&format!("<presence type='{kind}' to='{}'/>", sam.jid)).await;
        sam.send(&format!("<presence type='{kind}' to='{}'/>", ann.jid)).await;
    }
    ann.news().await;
    sam.news().await;

    for (command, is_unavailable) in [("isolate", true), ("unisolate", false)] {
        site.ctl(&format!("domain {command} {OTHER_DOMAIN}")).await;
        wait_for_presence(&mut ann, &sam.jid, is_unavailable).await;
        wait_for_presence(&mut sam, &ann.jid, is_unavailable).await;
    }
}

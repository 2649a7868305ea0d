//! A retraction, a removal or an erasure reaches every copy of a message.

use std::path::Path;

use serde_json::{Value, json};
use tokio::task::JoinSet;
use vesta_tests::deployment::{Options, free_address};
use vesta_tests::with_timeout;

use super::site::{ROOM, Site, UNARCHIVED_ROOM, assert_shows};
use crate::fixtures::wait_until;

#[tokio::test]
async fn sleeping_phone_gets_no_erased_or_retracted_message() {
    for (room, is_archived) in [(ROOM, true), (UNARCHIVED_ROOM, false)] {
        let site = Site::start_with(Options::with_overrides(&format!("modules.archive.enabled = {is_archived}"))).await;
        let [mut ann, mut ben, mut phone] = site.occupants(room, ["ann", "ben", "phone"]).await;
        phone.sleep().await;
        for to in [room, &phone.jid, &format!("{room}/phone")] {
            ann.write(to, "erased").await;
            ben.write(to, "retracted").await;
            ben.write(to, "kept").await;
            ben.retract(to, "retracted").await;
            ben.write(to, "draft").await;
            ben.correct(to, "draft", "corrected").await;
            ben.retract(to, "corrected").await;
        }
        site.erase(&ann).await;
        phone.resume().await;
        let news = phone.news().await;
        assert_shows(&news, &["kept"], &["erased", "retracted", "draft", "corrected"]);
        assert_eq!(news.matches(">kept<").count(), 3);
        phone.join(room, "phone").await;
        assert_shows(
            &(phone.news().await + &phone.archive("").await),
            &["kept"],
            &["erased", "retracted", "draft", "corrected"],
        );
    }
}

#[tokio::test]
async fn resumed_client_gets_no_status_of_an_erased_account() {
    let site = Site::start().await;
    let [mut ann, mut ben, mut phone] = site.occupants(ROOM, ["ann", "ben", "phone"]).await;
    phone.sleep().await;
    for (user, nick, status) in [(&mut ann, "ann", "erased"), (&mut ben, "ben", "kept")] {
        for to in [&phone.jid, &format!("{ROOM}/{nick}")] {
            for kind in ["", "type='unavailable'"] {
                user.send(&format!("<presence to='{to}' {kind}><status>{status}</status></presence>")).await;
            }
        }
    }
    site.erase(&ann).await;
    phone.resume().await;
    let news = phone.news().await;
    assert_eq!(["<presence", ">kept<", ">erased<"].map(|it| news.matches(it).count()), [8, 4, 0], "{news}");
}

#[tokio::test]
async fn retracted_message_is_kept_only_for_audits_and_only_where_the_site_keeps_it() {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("data/released/0e77ce3/sqlite.tar.gz");
    for (policy, is_upgraded, kept) in
        [("auto", false, [0, 0]), ("keep", false, [2, 1]), ("auto", true, [2, 0]), ("delete", true, [0, 0])]
    {
        let options = Options::with_overrides(&format!("modules.archive.retracted_messages = '{policy}'"));
        let site = Site::start_with(Options { data_archive: is_upgraded.then(|| released.clone()), ..options }).await;
        let [mut ann, mut ben] = site.occupants(ROOM, ["ann", "ben"]).await;
        ann.write(&ben.jid, "stays").await;
        ben.retract(&ann.jid, "stays").await;
        ann.write(&ben.jid, "direct").await;
        ann.correct(&ben.jid, "direct", "corrected").await;
        ann.retract(&ben.jid, "direct").await;
        ann.write(ROOM, "public").await;
        ann.retract(ROOM, "public").await;
        for user in [&mut ann, &mut ben] {
            user.news().await;
            let all = [user.archive("").await, user.archive(ROOM).await, user.inbox().await, site.export(user).await];
            assert_shows(&all.concat(), &["stays"], &["direct", "corrected", "public"]);
        }
        assert_eq!([site.search("text=direct").await.len(), site.search("text=public").await.len()], kept, "{policy}");
    }
}

#[tokio::test]
async fn retracted_or_removed_message_leaves_the_join_history() {
    let site = Site::start().await;
    let mut ann = site.register("ann").await;
    let mut ben = site.register("ben").await;
    for room in [ROOM, UNARCHIVED_ROOM] {
        site.join(&mut ann, room, "ann").await;
        for text in ["kept", "retracted", "removed"] {
            ann.write(room, text).await;
        }
        let newest = &site.api.get(&format!("/rooms/{room}/join-history")).await["messages"][0];
        assert_eq!(newest["sender"], ann.jid);
        site.api
            .request_ok(&format!("DELETE /rooms/{room}/history/{}", newest["id"].as_str().unwrap()), Value::Null)
            .await;
        assert!(ann.news().await.contains("<moderated"));
        ann.retract(room, "retracted").await;
        site.join(&mut ben, room, "ben").await;
        assert_shows(&ben.archive(room).await, &["kept"], &["retracted", "removed"]);
    }
}

#[tokio::test]
async fn administrator_removes_a_chat_message_from_both_archives_and_a_queue() {
    let site = Site::start().await;
    let mut ann = site.register("ann").await;
    let mut ben = site.register("ben").await;
    ben.sleep().await;
    ann.write(&ben.jid, "kept").await;
    ann.write(&ben.jid, "removed").await;
    let newest = &site.search(&format!("account={}", ann.jid)).await[0];
    let route = |id: &str| format!("DELETE /users/{}/messages/{id}", ann.jid);
    assert_eq!(site.api.request(&route("1"), json!({ "reason": "abuse" })).await.0, 404);
    site.api.request_ok(&route(newest["id"].as_str().unwrap()), json!({ "reason": "abuse" })).await;
    ben.resume().await;
    for user in [&mut ann, &mut ben] {
        assert_shows(&(user.archive("").await + &user.inbox().await), &["kept"], &["removed"]);
    }
}

#[tokio::test]
async fn waiting_webhook_event_loses_the_content_of_a_retracted_message() {
    let site = Site::start_with(Options::with_overrides("plugins.private_ranges = ['127.0.0.1']")).await;
    let address = free_address(None);
    site.ctl(&format!("webhook add app http://{address} --events message.direct --events message.room --include-body"))
        .await;
    let [mut ann, ben] = site.occupants(ROOM, ["ann", "ben"]).await;
    for to in [ROOM, &ben.jid] {
        ann.write(to, "kept").await;
        ann.write(to, "retracted").await;
        ann.retract(to, "retracted").await;
    }
    wait_until("failed attempts", async || {
        site.ctl("--json webhook deliveries app").await.matches("refused").count() == 6
    })
    .await;
    let (sender, mut events) = tokio::sync::mpsc::channel(6);
    let app = axum::Router::new().fallback(async move |body: String| sender.send(body).await.unwrap());
    let listener = tokio::net::TcpListener::bind(address).await.unwrap();
    let mut tasks = JoinSet::new();
    tasks.spawn(axum::serve(listener, app).into_future());
    for _ in 0..6 {
        let event: Value = serde_json::from_str(&with_timeout("an event", events.recv()).await.unwrap()).unwrap();
        assert_eq!(event["data"]["body"].is_null(), event["data"]["id"] == "retracted", "{event}");
    }
}

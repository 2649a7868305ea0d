//! Tests how an app's back end reads and manages messages, groups, files and profiles.

use serde_json::{Value, json};
use vesta_tests::deployment::{DOMAIN, SingleServer, free_address};

use super::back_end::{Receiver, options, room};
use crate::administration::console_url;
use crate::federation::user::User;
use crate::fixtures::{account_jid, ctl_json, run_ctl};
use crate::plugins::online_users;

const ALL_SCOPES: &str = "--scopes read --scopes upload --scopes delete";

struct App {
    server: SingleServer,
    token: String,
    http: reqwest::Client,
}

impl App {
    async fn start(scopes: &str, settings: &str) -> (Self, [User; 2]) {
        let settings = format!("modules.mucsub.enabled = true\nmodules.inbox.enabled = true\n{settings}");
        let server = SingleServer::start_with(&options(&settings)).await;
        let issued =
            ctl_json(&server.endpoints, format!("token create app back-end --domain {DOMAIN} {scopes}").trim()).await;
        let users = online_users(&server.endpoints, ["ann", "ben"]).await;
        let http = reqwest::Client::builder().no_proxy().build().expect("a client");
        (Self { server, token: issued["token"].as_str().expect("a token").into(), http }, users)
    }

    /// The answer or the problem.
    async fn request(&self, method: &str, path: &str, body: Value) -> Value {
        let request = self
            .http
            .request(method.parse().expect("a method"), format!("{}/api/v1{path}", console_url(&self.server.process)));
        request.bearer_auth(&self.token).json(&body).send().await.expect("a response").json().await.expect("JSON")
    }

    async fn call(&self, method: &str, path: &str, body: Value) -> Value {
        let answer = self.request(method, path, body).await;
        assert!(answer["detail"].is_null(), "{method} {path}: {answer}");
        answer
    }

    async fn list(&self, path: &str, limit: u32) -> Vec<Value> {
        let mut items = Vec::new();
        let mut cursor = Value::Null;
        loop {
            let mut page = self.call("GET", path, json!({ "limit": limit, "cursor": cursor })).await;
            items.append(page["items"].as_array_mut().expect("a list"));
            cursor = page["next"].take();
            if cursor.is_null() {
                return items;
            }
        }
    }

    async fn put_group(&self) -> String {
        let path = format!("/rooms/{}", room());
        let members = ["ann", "ben"].map(account_jid);
        self.call("PUT", &path, json!({ "title": "Garden", "members": members, "real_addresses_for": "moderators" }))
            .await;
        path
    }

    async fn ctl(&self, command: &str) {
        run_ctl(&self.server.endpoints, command).await;
    }
}

fn user(name: &str, rest: &str) -> String {
    format!("/users/{}/{rest}", account_jid(name))
}

fn conversation(name: &str, peer: &str) -> String {
    user(name, &format!("conversations/{}/messages", account_jid(peer)))
}

fn item(list: &str, object: &Value) -> String {
    format!("{list}/{}", object["id"].as_str().expect("an id"))
}

fn fields(object: &Value, names: &str) -> Value {
    names.split(' ').map(|name| object[name].clone()).collect()
}

#[tokio::test]
async fn editing_or_deleting_spares_a_later_message_with_the_same_id() {
    let (app, [ann, mut ben]) = App::start(ALL_SCOPES, "").await;
    for body in ["first", "second"] {
        ann.send(format!("<message type='chat' id='same' to='{}'><body>{body}</body></message>", ben.bare_jid));
        ben.expect_stanza(&[body]).await;
    }
    let list = conversation("ben", "ann");
    let first = item(&list, &app.list(&list, 10).await[1]);
    assert_eq!(app.request("PUT", &first, json!({ "body": "edited" })).await["code"], "message-id-reused");
    app.call("DELETE", &first, json!({})).await;
    for list in [list, conversation("ann", "ben")] {
        let messages = Value::from_iter(app.list(&list, 10).await.iter().map(|it| fields(it, "body deleted")));
        assert_eq!(messages, json!([["second", false], [null, true]]));
    }
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn history_shows_edits_and_deletions_of_old_messages() {
    let (app, [ann, mut ben]) = App::start(ALL_SCOPES, "").await;
    let in_room = app.put_group().await + "/messages";
    let custom = json!({ "order": [7, "<é>\u{1}"] });
    for (send, list, (field, address), later) in [
        (in_room.clone(), in_room, ("from", &ann.bare_jid), 3),
        (user("ann", "messages"), conversation("ben", "ann"), ("to", &ben.bare_jid.clone()), 260),
    ] {
        let sent = app.call("POST", &send, json!({ field: address, "body": "secret 1", "custom": custom })).await;
        ben.expect_stanza(&["secret 1", "urn:xmpp:json:0"]).await;
        for _ in 0..later {
            app.call("POST", &send, json!({ field: address, "body": "other" })).await;
        }
        app.call("PUT", &item(&list, &sent), json!({ "body": "secret 2", "file_url": "https://files.example/a" }))
            .await;
        ben.expect_stanza(&["secret 2", "<replace", sent["id"].as_str().unwrap()]).await;
        let messages = app.list(&list, later / 3).await;
        let first = &messages[later as usize];
        assert_eq!(
            fields(first, "origin_id from body file_url payload"),
            json!([sent["id"], ann.bare_jid, "secret 2", "https://files.example/a", null])
        );
        assert_eq!(fields(&first["edits"][0], "body custom"), json!(["secret 1", custom]));

        app.call("DELETE", &item(&list, first), json!({})).await;
        ben.expect_stanza(&["<retract"]).await;
        let messages = app.list(&list, 1000).await;
        assert_eq!(messages.len(), later as usize + 1);
        assert_eq!(
            fields(&messages[later as usize], "id from deleted body payload edits"),
            json!([first["id"], ann.bare_jid, true, null, null, []])
        );
        assert_eq!(app.request("PUT", &item(&list, &sent), json!({ "body": "3" })).await["code"], "message-deleted");
    }
    app.ctl(&format!("user lock {}", ann.bare_jid)).await;
    let list = conversation("ben", "ann");
    assert_eq!(
        app.call("DELETE", &item(&list, &app.list(&list, 1000).await[0]), json!({})).await["code"],
        "message-removed-silently"
    );
    let senders_copy = json!(app.list(&conversation("ann", "ben"), 1000).await);
    assert!(senders_copy[0]["deleted"] == true && !senders_copy.to_string().contains("secret"));
}

#[tokio::test]
async fn token_without_scopes_gains_no_rights() {
    let (app, _users) = App::start("", "").await;
    let in_room = app.put_group().await + "/messages";
    let direct = conversation("ann", "ben");
    let files = user("ann", "files");
    let deletions = [&in_room, &direct, &files, &user("ann", "conversations")].map(|it| ("DELETE", format!("{it}/1")));
    let reads = [&in_room, &direct, &files, "/users", "/rooms"].map(|it| ("GET", it.to_owned()));
    for (method, path) in deletions.into_iter().chain(reads).chain([("POST", files), ("POST", "/presence".into())]) {
        assert_eq!(app.request(method, &path, json!({})).await["code"], "token-scope-missing", "{method} {path}");
    }
}

#[tokio::test]
async fn group_calls_are_idempotent_and_webhooks_follow_members_markers_and_connections() {
    let (app, [mut ann, ben]) = App::start(ALL_SCOPES, "").await;
    let mut receiver = Receiver::start().await;
    let (path, _) = tokio::join!(app.put_group(), app.put_group());
    let events = "--events room.affiliation --events room.subscription --events message.read --events user.offline";
    app.ctl(&format!("webhook add app {} {events}", receiver.url)).await;
    app.put_group().await;
    assert_eq!(app.list(&user("ben", "inbox"), 10).await[0]["title"], "Garden");
    let to_room = format!("type='set' to='{}'", room());
    ann.send_iq(&to_room, "<unsubscribe xmlns='urn:xmpp:mucsub:0'/>").await;
    assert_eq!(
        receiver.next().await["data"],
        json!({ "room": room(), "account": ann.bare_jid, "subscription": "none" })
    );
    let subscribe = "<subscribe xmlns='urn:xmpp:mucsub:0' nick='Support'><event node='urn:xmpp:mucsub:nodes:messages'/></subscribe>";
    assert!(ann.send_iq(&to_room, subscribe).await.contains("reserved nickname"));
    ann.join_room(&room(), "ann").await;
    ann.send(format!("<presence to='{}/Support'/>", room()));
    ann.expect_stanza(&["reserved nickname"]).await;

    let member = format!("{path}/members/{}", ann.bare_jid);
    for _ in 0..2 {
        app.call("DELETE", &member, json!({})).await;
    }
    assert_eq!(receiver.next().await["data"]["affiliation"], "none");
    ben.send(format!(
        "<message type='groupchat' to='{}'><displayed xmlns='urn:xmpp:chat-markers:0' id='m'/></message>",
        room()
    ));
    assert_eq!(fields(&receiver.next().await["data"], "account jid id"), json!([ben.bare_jid, room(), "m"]));
    app.ctl(&format!("session close {}", ben.full_jid)).await;
    assert_eq!(fields(&receiver.next().await["data"], "account presence"), json!([ben.bare_jid, "offline"]));
    let presence = app.call("POST", "/presence", json!({ "users": [ann.bare_jid, account_jid("nobody")] })).await;
    assert_eq!(
        [0, 1].map(|at| fields(&presence["items"][at], "online presence")),
        [json!([true, "online"]), json!([false, "offline"])]
    );
    assert_eq!(
        app.request("POST", "/presence", json!({ "users": ["ann@other.example"] })).await["code"],
        "user-foreign"
    );

    assert_eq!(app.request("PUT", &member, json!({ "nick": "ben" })).await["code"], "room-nick-taken");
    for changed in [true, false] {
        assert_eq!(app.call("PUT", &member, json!({ "nick": "Ann Lee" })).await["changed"], changed);
    }
    app.ctl(&format!("room affiliation {} {} outcast", room(), ann.bare_jid)).await;
    app.call("DELETE", &member, json!({})).await;
    assert_eq!(app.request("PUT", &member, json!({})).await["code"], "room-member-banned");
    app.ctl(&format!("room create taken@rooms.{DOMAIN} --owner {} membersonly=1", ann.bare_jid)).await;
    assert_eq!(
        app.request("PUT", &format!("/rooms/taken@rooms.{DOMAIN}"), json!({ "members": [ben.bare_jid] })).await["code"],
        "room-not-private"
    );
}

#[tokio::test]
async fn deleted_file_and_conversation_are_gone_for_their_owner() {
    let web = free_address(None);
    let (app, [_ann, mut ben]) =
        App::start(ALL_SCOPES, &format!("web.http = ['{web}']\nmodules.upload.url = 'http://{web}'")).await;
    let file = app.call("POST", &user("ann", "files"), json!({ "name": "a b.txt", "size": 2 })).await;
    let [upload_url, url] = ["upload_url", "file_url"].map(|it| file[it].as_str().unwrap());
    assert_eq!(app.http.put(upload_url).body("hi").send().await.unwrap().status(), 201);
    app.call("POST", &user("ann", "messages"), json!({ "to": ben.bare_jid, "file_url": url })).await;
    ben.expect_stanza(&[&format!("<body>{url}"), &format!("<url>{url}")]).await;
    for (name, code, status) in [("ben", "upload-not-found", 200), ("ann", "upload-deleted", 404)] {
        assert_eq!(app.request("DELETE", &item(&user(name, "files"), &file), json!({})).await["code"], code);
        assert_eq!(app.http.get(url).send().await.unwrap().status(), status);
    }
    app.call("POST", &user("ben", "messages"), json!({ "to": ben.bare_jid, "body": "note" })).await;
    assert_eq!(app.list(&user("ben", "conversations"), 1).await.len(), 2);
    assert_eq!(
        app.call("DELETE", conversation("ben", "ann").trim_end_matches("/messages"), json!({})).await["deleted"],
        1
    );
    assert_eq!(app.call("GET", &user("ben", "inbox"), json!({})).await["unread_messages"], 0);
    for (path, count) in
        [(conversation("ben", "ann"), 0), (conversation("ann", "ben"), 1), (user("ben", "conversations"), 1)]
    {
        assert_eq!(app.list(&path, 10).await.len(), count, "{path}");
    }
}

#[tokio::test]
async fn contact_details_from_the_back_end_are_private_unless_published() {
    for is_published in [false, true] {
        let (app, [mut ann, mut ben]) = App::start(
            "",
            &format!("modules.search.enabled = true\nmodules.vcard.publish_app_contact_details = {is_published}"),
        )
        .await;
        for name in ["cy", "staff"] {
            let email = (name == "cy").then_some("cy@mail.example");
            app.call("POST", "/users", json!({ "account": account_jid(name), "password": "secret", "email": email }))
                .await;
        }
        app.ctl(&format!("user set-profile {} --email staff@mail.example", account_jid("staff"))).await;
        app.call("PUT", &user("ann", "profile"), json!({ "email": "ann@mail.example" })).await;
        // A client writes back what it has read.
        let own = ann.send_iq("type='get'", "<vCard xmlns='vcard-temp'/>").await;
        assert!(own.contains("ann@mail") && !own.contains("urn:vesta"), "{own}");
        ann.send_iq("type='set'", own[own.find("<vCard").unwrap()..].trim_end_matches("</iq>")).await;
        let found = ben
            .send_iq(
                &format!("type='set' to='search.{DOMAIN}'"),
                "<query xmlns='jabber:iq:search'><email>@mail.ex</email></query>",
            )
            .await;
        for name in ["ann", "cy", "staff"] {
            let card =
                ben.send_iq(&format!("type='get' to='{}'", account_jid(name)), "<vCard xmlns='vcard-temp'/>").await;
            assert_eq!(
                [card.contains("@mail"), found.contains(&format!("{name}@"))],
                [is_published || name == "staff"; 2],
                "{card} {found}"
            );
        }
    }
}

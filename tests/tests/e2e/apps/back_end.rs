//! Tests the calls of an app's back end, and the webhook for messages.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options, SingleServer};
use vesta_tests::process::Process;
use vesta_tests::{http, poll_until, postgres, with_timeout};

use crate::administration::console_url;
use crate::federation::user::{User, to_xml};
use crate::fixtures::{account_jid, ctl_json, run_ctl, start_server, wait_until};
use crate::plugins::online_users;

pub(super) fn options(overrides: &str) -> Options {
    let common =
        "console.http = '127.0.0.1:0'\nmodules.back_end.enabled = true\nplugins.private_ranges = ['127.0.0.1']";
    Options { hosts: vec!["other.example".into()], ..Options::with_overrides(&format!("{common}\n{overrides}")) }
}

pub(super) fn room() -> String {
    format!("garden@rooms.{DOMAIN}")
}

/// A request's path and body.
type Request = (String, Value);

fn direct(from: &str, to: &str, body: &str) -> Request {
    (format!("/users/{}/messages", account_jid(from)), json!({ "to": account_jid(to), "body": body }))
}

fn in_room(from: Option<&str>, body: &str) -> Request {
    (format!("/rooms/{}/messages", room()), json!({ "from": from.map(account_jid), "body": body }))
}

fn with((path, mut body): Request, field: &str, value: &str) -> Request {
    body[field] = value.into();
    (path, body)
}

struct BackEnd {
    url: String,
    token: String,
    http: reqwest::Client,
}

impl BackEnd {
    async fn new(process: &Process, endpoints: &Endpoints) -> Self {
        let issued = ctl_json(endpoints, &format!("token create app back-end --domain {DOMAIN}")).await;
        let http = reqwest::Client::builder().no_proxy().build().expect("a client");
        Self { url: console_url(process), token: issued["token"].as_str().expect("a token").into(), http }
    }

    /// `None` if the router is dead.
    async fn post(&self, (path, body): &Request, key: Option<&str>) -> Option<(u16, Value)> {
        let mut request = self.http.post(format!("{}/api/v1{path}", self.url)).bearer_auth(&self.token).json(body);
        if let Some(key) = key {
            request = request.header("Idempotency-Key", key);
        }
        let response = request.send().await.ok()?;
        Some((response.status().as_u16(), response.json().await.ok()?))
    }

    async fn send(&self, request: Request, key: Option<&str>) -> Value {
        let (status, answer) = self.post(&request, key).await.expect("a response");
        assert_eq!(status, 200, "{request:?}: {answer}");
        answer
    }

    /// All refused requests share one key, which none of them may use up.
    async fn assert_refused(&self, request: Request, status: u16, cause: &str) {
        let (found, problem) = self.post(&request, Some("shared")).await.expect("a response");
        assert!(found == status && problem["detail"].to_string().contains(cause), "{request:?}: {problem}");
    }

    async fn create_room(&self, settings: &[&str]) {
        let body = json!({ "room": room(), "owner": [account_jid("juliet")], "settings": settings });
        self.send(("/rooms".into(), body), None).await;
    }
}

/// Counts and removes the user's received stanzas that contain `text`.
async fn count_received(user: &mut User, text: &str) -> usize {
    user.send_iq("type='get'", "<ping xmlns='urn:xmpp:ping'/>").await;
    user.unmatched_stanzas.extract_if(.., |it| to_xml(it).contains(text)).count()
}

/// The number of messages in the user's own archive, or in a room's.
async fn count_archived(user: &mut User, room: Option<&str>) -> usize {
    let query =
        "<query xmlns='urn:xmpp:mam:2'><set xmlns='http://jabber.org/protocol/rsm'><max>100</max></set></query>";
    user.send_iq(&format!("type='set' to='{}'", room.unwrap_or(&user.bare_jid)), query).await;
    count_received(user, "<result").await
}

#[tokio::test]
async fn message_is_delivered_copied_and_archived_once_across_repeats_and_a_crash() {
    let mut server = SingleServer::start_with(&options("")).await;
    let mut api = BackEnd::new(&server.process, &server.endpoints).await;
    let [mut romeo, mut juliet] = online_users(&server.endpoints, ["romeo", "juliet"]).await;
    romeo.send_iq("type='set'", "<enable xmlns='urn:xmpp:carbons:2'/>").await;
    let request = with(direct("romeo", "juliet", "secret <b> & é"), "payload", "<order xmlns='urn:example' n='7'/>");
    let answers = join_all((0..30).map(|_| api.send(request.clone(), Some("shared")))).await;
    assert!(answers.iter().all(|it| *it == answers[0]), "{answers:?}");
    let id = answers[0]["id"].as_str().unwrap();
    juliet.expect_stanza(&[id, "secret &lt;b", "n='7'", "stanza-id"]).await;
    romeo.expect_stanza(&[id, "<sent"]).await;
    for user in [&mut romeo, &mut juliet] {
        assert_eq!([count_received(user, id).await, count_archived(user, None).await], [0, 1]);
    }
    let sent = "vesta_module_events_total{module=\"back_end\",event=\"sent\"}";
    assert_eq!(http::fetch_metric(server.http_address, sent).await, Some(1));
    api.send(direct("romeo", "romeo", "note"), None).await;
    assert_eq!([count_received(&mut romeo, ">note<").await, count_archived(&mut romeo, None).await], [1, 2]);
    let audit = ctl_json(&server.endpoints, "audit list --command message.send-as").await.to_string();
    assert!(audit.contains("juliet") && !audit.contains("secret") && !audit.contains("urn:example"), "{audit}");

    server.endpoints.add_user(&account_jid("nurse")).await;
    api.send(with(direct("romeo", "nurse", ""), "payload", "<move xmlns='urn:example'/>"), None).await;
    let entries = async || ctl_json(&server.endpoints, "audit list --command message.send-as --search nurse").await;
    assert_eq!(entries().await["items"][0]["outcome"], "done");
    for _ in 0..3 {
        api.send(direct("nurse", "romeo", "again"), None).await;
    }
    // A new hour may have begun.
    assert!((2..=3).contains(&entries().await["items"].as_array().unwrap().len()));
    server.process.kill().await;
    server.restart().await;
    api.url = console_url(&server.process);
    assert_eq!(api.send(with(request, "idempotency_key", "shared"), None).await, answers[0]);
    api.assert_refused(direct("romeo", "juliet", "other"), 409, "different message").await;
    let mut nurse = User::new_online(server.endpoints.client_config(&account_jid("nurse"), 0)).await;
    nurse.expect_stanza(&["<move", "<delay"]).await;
}

#[tokio::test]
async fn refusal_names_its_cause_and_changes_nothing() {
    let server = SingleServer::start_with(&options("limits.stanza = '16 KiB'")).await;
    let api = BackEnd::new(&server.process, &server.endpoints).await;
    let endpoints = &server.endpoints;
    let [mut romeo, mut juliet, mut tybalt, nurse, prince] =
        online_users(endpoints, ["romeo", "juliet", "tybalt", "nurse", "prince"]).await;
    let block = format!("<block xmlns='urn:xmpp:blocking'><item jid='{}'/></block>", romeo.bare_jid);
    tybalt.send_iq("type='set'", &block).await;
    run_ctl(endpoints, &format!("user lock {}", nurse.bare_jid)).await;
    run_ctl(endpoints, &format!("role grant {} viewer", prince.bare_jid)).await;
    run_ctl(endpoints, "rule add a reject --pattern poison").await;
    run_ctl(endpoints, "rule add b mask --pattern dagger --text rose").await;
    let changed = |field, value: &str| with(direct("romeo", "juliet", "hi"), field, value);
    for (request, status, cause) in [
        (direct("nobody", "juliet", "hi"), 404, "no account nobody"),
        (direct("romeo", "nobody", "hi"), 404, "no account nobody"),
        (direct("romeo", "tybalt", "hi"), 403, "has blocked romeo"),
        (direct("tybalt", "romeo", "hi"), 403, "has blocked romeo"),
        (direct("nurse", "romeo", "hi"), 403, "locked"),
        (direct("prince", "romeo", "hi"), 403, "has a role"),
        (in_room(Some("prince"), "hi"), 403, "has a role"),
        (in_room(None, "hi"), 404, "no room"),
        (with(in_room(None, "hi"), "from", "a@other.example"), 403, "limited to"),
        (("/tokens".into(), json!({ "name": "a", "role": "viewer" })), 403, "may not run"),
        (changed("to", &room()), 400, "not a user"),
        (changed("body", "poison"), 403, "rule"),
        (changed("body", ""), 400, "body or a payload"),
        (changed("body", "\u{1}"), 400, "control characters"),
        (changed("body", &"&".repeat(4000)), 400, "limits.stanza"),
        (changed("idempotency_key", "another"), 400, "different values"),
        (changed("payload", "</message><message>"), 400, "well-formed"),
        (changed("payload", "{}"), 400, "well-formed"),
        (changed("payload", "<a xmlns='a'>&#1;</a>"), 400, "well-formed"),
        (changed("payload", "<body>hi</body>"), 400, "namespace"),
        (changed("payload", "<s:stanza-id xmlns:s='urn:xmpp:sid:0'/>"), 400, "only the server"),
        (changed("payload", &format!("<a xmlns='a'>{}{}", "<a>".repeat(65), "</a>".repeat(66))), 400, "valid stanza"),
    ] {
        api.assert_refused(request, status, cause).await;
    }
    join_all((0..8).map(|_| api.assert_refused(direct("romeo", "tybalt", "hi"), 403, "blocked"))).await;
    assert_eq!([count_archived(&mut romeo, None).await, count_archived(&mut juliet, None).await], [0, 0]);
    api.send(direct("romeo", "juliet", "dagger"), Some("shared")).await;
    juliet.expect_stanza(&[">rose<"]).await;
    let openfire = api.http.get(format!("{}/plugins/restapi/v1/users", api.url)).bearer_auth(&api.token);
    assert_eq!(openfire.send().await.unwrap().status(), 403);
    assert!(run_ctl(endpoints, "token list").await.contains("back-end"));
}

#[tokio::test]
async fn sending_is_off_by_default() {
    let server = start_server("console.http = '127.0.0.1:0'").await;
    let api = BackEnd::new(&server.process, &server.endpoints).await;
    for request in [direct("romeo", "juliet", "hi"), in_room(None, "hi")] {
        api.assert_refused(request, 409, "modules.back_end.enabled").await;
    }
}

#[tokio::test]
async fn room_applies_its_rules_and_reaches_subscribers() {
    let server =
        SingleServer::start_with(&options("modules.mucsub.enabled = true\nmodules.inbox.enabled = true")).await;
    let api = BackEnd::new(&server.process, &server.endpoints).await;
    let room = room();
    let [romeo, mut juliet, mut nurse] = online_users(&server.endpoints, ["romeo", "juliet", "nurse"]).await;
    api.create_room(&["moderatedroom=1"]).await;
    juliet.join_room(&room, "Jules").await;
    run_ctl(&server.endpoints, &format!("room subscribe {room} {}", nurse.bare_jid)).await;
    let as_romeo = |nick| with(in_room(Some("romeo"), "hi"), "nick", nick);
    for (cause, next_affiliation) in [("no voice", "outcast"), ("banned", "member")] {
        api.assert_refused(as_romeo("R"), 403, cause).await;
        run_ctl(&server.endpoints, &format!("room affiliation {room} {} {next_affiliation}", romeo.bare_jid)).await;
    }
    api.assert_refused(as_romeo("Jules"), 409, "nickname").await;
    join_all((0..8).map(|_| api.send(as_romeo("R"), Some("shared")))).await;
    api.send(in_room(None, "notice"), None).await;
    api.send(with(in_room(Some("juliet"), ""), "payload", "<move xmlns='urn:example'/>"), None).await;
    for user in [&mut juliet, &mut nurse] {
        assert!(!to_xml(&user.expect_stanza(&["/R'", ">hi<"]).await).contains("urn:vesta:submission"));
        user.expect_stanza(&[&format!("from='{room}'"), ">notice<"]).await;
        user.expect_stanza(&["/Jules'", "<move"]).await;
        assert_eq!(count_received(user, ">hi<").await, 0);
    }
    assert_eq!(count_archived(&mut juliet, Some(&room)).await, 3);
    api.send(direct("romeo", "nurse", "private"), None).await;
    // Romeo is a member, so the notice after his own message is unread.
    for (user, unread) in [(&nurse, 3), (&romeo, 1)] {
        let request = api.http.get(format!("{}/api/v1/users/{}/inbox", api.url, user.bare_jid));
        let inbox: Value = request.bearer_auth(&api.token).send().await.unwrap().json().await.unwrap();
        assert!(inbox["items"][0]["body"] == "private" && inbox["unread_messages"] == unread, "{inbox}");
    }
}

#[tokio::test]
async fn absent_sender_and_the_room_itself_retract_their_messages() {
    let server = SingleServer::start_with(&options("modules.inbox.enabled = true")).await;
    let issued =
        ctl_json(&server.endpoints, &format!("token create app back-end --domain {DOMAIN} --scopes delete")).await;
    let token = issued["token"].as_str().unwrap().into();
    let api = BackEnd { token, ..BackEnd::new(&server.process, &server.endpoints).await };
    let room = room();
    let [_romeo, mut juliet] = online_users(&server.endpoints, ["romeo", "juliet"]).await;
    api.create_room(&[]).await;
    juliet.join_room(&room, "Jules").await;
    for (from, by_stanza_id) in [(Some("romeo"), true), (Some("romeo"), false), (None, true), (None, false)] {
        let inbox = async || ctl_json(&server.endpoints, &format!("inbox list {}", account_jid("juliet"))).await;
        let sent = api.send(in_room(from, "oops"), None).await;
        let id = if by_stanza_id { inbox().await["items"][0]["id"].take() } else { sent["id"].clone() };
        let retract = format!("<retract xmlns='urn:xmpp:message-retract:1' id={id}/>");
        api.send(with(in_room(from, ""), "payload", &retract), None).await;
        juliet.expect_stanza(&[">oops<"]).await;
        juliet.send_iq(&format!("type='set' to='{room}'"), "<query xmlns='urn:xmpp:mam:2'/>").await;
        assert_eq!(count_received(&mut juliet, ">oops<").await, 0, "{from:?} {id}");
        let inbox = inbox().await;
        assert!(inbox["unread_messages"] == 0 && inbox["items"][0]["body"].is_null(), "{inbox}");
    }
}

#[tokio::test]
async fn token_for_one_domain_subscribes_no_user_of_another() {
    let server = SingleServer::start_with(&options("modules.mucsub.enabled = true")).await;
    let api = BackEnd::new(&server.process, &server.endpoints).await;
    let room = room();
    for account in ["juliet@vesta.example", "paris@other.example"] {
        server.endpoints.add_user(account).await;
    }
    api.create_room(&[]).await;
    for (member, status) in [("juliet@vesta.example", 200), ("paris@other.example", 403), ("x@other.example", 403)] {
        let request = api.http.put(format!("{}/api/v1/rooms/{room}/subscribers/{member}", api.url));
        let response = request.bearer_auth(&api.token).json(&json!({})).send().await.unwrap();
        assert_eq!(response.status(), status, "{member}");
    }
    run_ctl(&server.endpoints, &format!("room subscribe {room} paris@other.example")).await;
    let missing = server.endpoints.run_ctl(&["room", "subscribe", &room, "x@other.example"], "").await;
    assert!(missing.stderr.contains("x@other.example"), "{}", missing.stdout);
}

/// A webhook's receiver, which does not answer message events while `is_stalled` is set.
pub(super) struct Receiver {
    pub(super) url: String,
    events: mpsc::Receiver<Value>,
    is_stalled: watch::Sender<bool>,
    _server: JoinSet<std::io::Result<()>>,
}

impl Receiver {
    pub(super) async fn start() -> Self {
        let (sender, events) = mpsc::channel(10_000);
        let (is_stalled, mut stall) = watch::channel(false);
        let receive = move |body: String| async move {
            let event: Value = serde_json::from_str(&body).expect("JSON");
            // Both fail only when the test has ended.
            let _ = stall.wait_for(|is_stalled| !is_stalled || event["data"]["via"].is_null()).await;
            let _ = sender.send(event).await;
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let mut server = JoinSet::new();
        server.spawn(axum::serve(listener, axum::Router::new().fallback(receive)).into_future());
        Self { url, events, is_stalled, _server: server }
    }

    pub(super) async fn next(&mut self) -> Value {
        with_timeout("an event", self.events.recv()).await.expect("a running server")
    }
}

#[tokio::test]
async fn webhook_gets_each_accepted_message_once_if_it_names_messages() {
    let server = SingleServer::start_with(&options("")).await;
    let api = BackEnd::new(&server.process, &server.endpoints).await;
    let endpoints = &server.endpoints;
    let room = room();
    let [mut romeo, mut juliet] = online_users(endpoints, ["romeo", "juliet"]).await;
    api.create_room(&[]).await;
    romeo.join_room(&room, "R").await;
    juliet.join_room(&room, "J").await;
    let mut app = Receiver::start().await;
    let mut plain = Receiver::start().await;
    run_ctl(endpoints, &format!("webhook add all {}", plain.url)).await;
    run_ctl(endpoints, &format!("webhook add plain {} --events message.room", plain.url)).await;
    run_ctl(
        endpoints,
        &format!("webhook add app {} --events message.direct --events message.room --include-body", app.url),
    )
    .await;
    romeo.send_chat(&account_jid("nobody"), "lost");
    for (kind, to, name) in [("chat", &juliet.bare_jid, "message.direct"), ("groupchat", &room, "message.room")] {
        let send =
            |content: &str| romeo.send(format!("<message type='{kind}' to='{to}' id='api-1'>{content}</message>"));
        send("<active xmlns='http://jabber.org/protocol/chatstates'/>");
        for hint in ["", "<no-store xmlns='urn:xmpp:hints'/>"] {
            send(&format!("<body>hi</body>{hint}"));
            let event = app.next().await;
            let fields = ["id", "from", "to", "via", "body"].map(|name| event["data"][name].clone());
            assert_eq!(json!([event["type"], fields]), json!([name, ["api-1", romeo.bare_jid, to, "xmpp", "hi"]]));
            assert_eq!(event["data"]["stanza_id"].is_string(), hint.is_empty());
        }
        send("<move xmlns='urn:example'/>");
        assert_eq!(app.next().await["data"]["payload"], "<move xmlns='urn:example'/>");
    }
    for request in [direct("romeo", "juliet", "bot"), in_room(Some("romeo"), "bot"), in_room(None, "bot")] {
        let sent = api.send(request, None).await;
        let event = app.next().await;
        assert!(event["data"]["id"] == sent["id"] && event["data"]["via"] == "api", "{event}");
        juliet.expect_stanza(&[">bot<", event["data"]["stanza_id"].as_str().unwrap()]).await;
    }
    let event = plain.next().await;
    assert!(event["data"]["room"] == room && event["data"]["body"].is_null(), "{event}");
    assert_eq!(run_ctl(endpoints, "webhook deliveries app").await.lines().count(), 9);
    assert!(!run_ctl(endpoints, "webhook deliveries all").await.contains("message."));

    let payload = "<move xmlns='urn:example'/>";
    let request = with(in_room(Some("romeo"), &"x".repeat(9_000)), "nick", "R");
    let sent = api.send(with(request, "payload", payload), None).await;
    let data = app.next().await["data"].take();
    assert_eq!(json!([data["payload"], data["truncated"]]), json!([payload, "body"]));
    let mut event = plain.next().await;
    while event["data"]["id"] != sent["id"] {
        event = plain.next().await;
    }
    assert!(event["data"]["payload"].is_null(), "{event}");
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn slow_receiver_of_messages_delays_neither_chat_nor_other_events() {
    const MESSAGES: usize = 3_000;
    for storage in ["sqlite".to_owned(), postgres::create_database().await] {
        let server = SingleServer::start_with(&options(&format!("storage.url = '{storage}'"))).await;
        let [romeo, mut juliet] = online_users(&server.endpoints, ["romeo", "juliet"]).await;
        let mut app = Receiver::start().await;
        run_ctl(
            &server.endpoints,
            &format!("webhook add app {} --events message.direct --events room.created", app.url),
        )
        .await;
        app.is_stalled.send_replace(true);
        (0..MESSAGES).for_each(|number| romeo.send_chat(&juliet.bare_jid, &number.to_string()));
        for _ in 0..MESSAGES {
            juliet.expect_stanza(&["<body"]).await;
        }
        juliet.join_room(&room(), "J").await;
        assert_eq!(app.next().await["type"], "room.created");
        app.is_stalled.send_replace(false);
        let mut ids = BTreeSet::new();
        while ids.len() < MESSAGES {
            ids.insert(app.next().await["data"]["id"].to_string());
        }
        wait_until("an empty queue", async || ctl_json(&server.endpoints, "webhook get app").await["pending"] == 0)
            .await;
    }
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn slow_repeats_send_once_although_a_router_dies() {
    const MESSAGES: usize = 90;
    let database = postgres::create_database().await;
    let mut cluster = Cluster::start_on_database(&options(""), &database).await;
    let apis = join_all(cluster.routers.iter().map(|it| BackEnd::new(&it.process, &cluster.endpoints))).await;
    let names = ["juliet", "romeo", "nurse", "tybalt", "paris"];
    let mut users = online_users(&cluster.endpoints, names).await;
    apis[0].create_room(&[]).await;
    users[0].join_room(&room(), "J").await;
    let request = |number: usize| match number % 6 {
        5 => in_room(Some("romeo"), "public"),
        user => direct(names[user], names[(user + 1) % 5], "private"),
    };
    let answered = watch::Sender::new(0);
    let send = async |number: usize| {
        tokio::time::sleep(Duration::from_millis(5 * number as u64)).await;
        let request = request(number);
        let key = number.to_string();
        let first = apis[number % 2].post(&request, Some(&key)).await;
        answered.send_modify(|count| *count += 1);
        let repeat = async || apis[1 + number % 2].post(&request, Some(&key)).await.filter(|it| it.0 == 200);
        let last = poll_until("a success", repeat).await;
        assert!(first.as_ref().is_none_or(|first| first.0 == 503 || *first == last), "{first:?}");
    };
    let kill = async {
        answered.subscribe().wait_for(|count| *count >= 10).await.unwrap();
        cluster.routers[0].process.kill().await;
    };
    tokio::join!(join_all((0..MESSAGES).map(&send)), kill);
    // As if each router had died an hour ago, before it recorded its success.
    postgres::execute_sql(&database, "UPDATE idempotency_keys SET successes = 0, created_at = created_at - 3600000")
        .await;
    for number in 0..6 {
        apis[1].send(request(number), Some(&number.to_string())).await;
    }
    assert_eq!(count_received(&mut users[0], ">public<").await, MESSAGES / 6);
    assert_eq!(count_archived(&mut users[0], Some(&room())).await, MESSAGES / 6);
    for user in &mut users {
        assert_eq!(
            [count_received(user, ">private<").await, count_archived(user, None).await],
            [MESSAGES / 6, MESSAGES / 3]
        );
    }
}

//! Tests that a back end's trace continues to every program that hears of its message, and that nobody else can start
//! one.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use axum::http::HeaderMap;
use serde_json::json;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options, SingleServer, free_address};
use vesta_tests::otlp::{Receiver, Span};
use vesta_tests::process::Process;
use vesta_tests::push::Providers;
use vesta_tests::{poll_until, with_timeout};

use crate::administration::console_url;
use crate::fixtures::{account_jid, add_users, ctl_json, run_ctl};
use crate::plugins::{online_users, start_python};

const TRACE_ID: u128 = 0x4bf92f3577b34da6a3ce929d0e0e4736;
const CALLER_SPAN_ID: u64 = 0x00f067aa0ba902b7;
const WEBHOOK_SECRET: &str = "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5";
const DEVICE: &str = "android:APA91b-token_0123456789";

fn trace_parent(trace_id: u128, flags: &str) -> String {
    format!("00-{trace_id:032x}-{CALLER_SPAN_ID:016x}-{flags}")
}

/// A server that samples nothing by itself.
fn options(receiver: SocketAddr, overrides: &str) -> Options {
    let telemetry = format!(
        "telemetry = {{ otlp = 'http://{receiver}', protocol = 'http/protobuf', trace_ratio = 0.0, \
         trace_slow_after = '1 h' }}"
    );
    super::back_end::options(&format!("{telemetry}\n{overrides}"))
}

/// A webhook that passes on the header `traceparent` of each request.
struct Webhook {
    /// The line of the configuration that adds the webhook.
    setting: String,
    headers: mpsc::Receiver<Option<String>>,
    _server: JoinSet<std::io::Result<()>>,
}

impl Webhook {
    async fn start(event: &str) -> Self {
        let (sender, headers) = mpsc::channel(100);
        let receive = async move |headers: HeaderMap| {
            let header = headers.get("traceparent").map(|value| value.to_str().expect("ASCII").to_owned());
            sender.send(header).await.expect("a running test");
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let mut server = JoinSet::new();
        server.spawn(axum::serve(listener, axum::Router::new().fallback(receive)).into_future());
        let setting = format!(
            "plugins.webhooks = [{{ name = 'app', url = 'http://{address}', events = ['{event}'], \
             secret = '{WEBHOOK_SECRET}' }}]"
        );
        Self { setting, headers, _server: server }
    }

    async fn next_header(&mut self) -> Option<String> {
        with_timeout("a webhook request", self.headers.recv()).await.expect("a running server")
    }
}

async fn issue_token(endpoints: &Endpoints) -> String {
    let issued = ctl_json(endpoints, &format!("token create app back-end --domain {DOMAIN}")).await;
    issued["token"].as_str().expect("a token").to_owned()
}

/// Sends a message from Ann to Ben, and returns the response's status.
async fn post_message(node: &Process, token: &str, trace_parent: &str, body: &str) -> u16 {
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let url = format!("{}/api/v1/users/{}/messages", console_url(node), account_jid("ann"));
    let message = json!({ "to": account_jid("ben"), "body": body });
    let request = http.post(url).bearer_auth(token).header("traceparent", trace_parent).json(&message);
    request.send().await.expect("a response").status().as_u16()
}

/// Waits until the caller's trace is one tree below the caller's span, and has spans with these names.
async fn wait_for_spans(receiver: &Receiver, names: &[&str]) -> Vec<Span> {
    poll_until(&format!("the spans {names:?}"), async || {
        let mut spans = receiver.received_telemetry().spans.clone();
        spans.retain(|span| span.trace_id == TRACE_ID.to_be_bytes());
        let has_parent = |span: &Span| {
            span.parent_span_id == CALLER_SPAN_ID.to_be_bytes() || spans.iter().any(|it| it.id == span.parent_span_id)
        };
        let has_all = names.iter().all(|name| spans.iter().any(|span| span.name == *name));
        (has_all && spans.iter().all(has_parent)).then_some(spans)
    })
    .await
}

/// Asserts that a program's `traceparent` names the span of the request that it has got.
fn assert_continues(header: &str, spans: &[Span], name: &str) {
    let is_named = |span: &Span| {
        let id = u64::from_be_bytes(span.id[..].try_into().expect("eight bytes"));
        span.name == name && header == format!("00-{TRACE_ID:032x}-{id:016x}-01")
    };
    assert!(spans.iter().any(is_named), "{header}: {spans:#?}");
}

#[tokio::test]
async fn only_an_authenticated_caller_decides_about_sampling() {
    let receiver = Receiver::start().await;
    let mut webhook = Webhook::start("message.direct").await;
    let mut server = SingleServer::start_with(&options(receiver.http_address, &webhook.setting)).await;
    let [ann, mut ben] = online_users(&server.endpoints, ["ann", "ben"]).await;
    let token = issue_token(&server.endpoints).await;

    assert_eq!(post_message(&server.process, "wrong", &trace_parent(1, "01"), "refused").await, 401);
    let header = format!("<header name='traceparent'>{}</header>", trace_parent(2, "01"));
    let headers = format!("<headers xmlns='http://jabber.org/protocol/shim'>{header}</headers>");
    ann.send(format!("<message type='chat' to='{}'><body>forced</body>{headers}</message>", ben.bare_jid));
    assert_eq!(webhook.next_header().await, None);
    assert_eq!(post_message(&server.process, &token, "00-nonsense", "invalid").await, 200);
    assert_eq!(webhook.next_header().await, None);

    assert_eq!(post_message(&server.process, &token, &trace_parent(3, "00"), "unsampled").await, 200);
    let header = webhook.next_header().await.expect("a header");
    assert!(header.starts_with(&format!("00-{:032x}-", 3)) && header.ends_with("-00"), "{header}");

    assert_eq!(post_message(&server.process, &token, &trace_parent(TRACE_ID, "01"), "sampled").await, 200);
    let header = webhook.next_header().await.expect("a header");
    ben.expect_stanza(&[">sampled<"]).await;
    assert_continues(&header, &wait_for_spans(&receiver, &["REST call", "webhook request"]).await, "webhook request");

    run_ctl(&server.endpoints, "rule add spam drop --pattern lottery").await;
    assert_ne!(post_message(&server.process, &token, &trace_parent(TRACE_ID, "01"), "lottery").await, 200);

    server.process.terminate().await;
    let spans = receiver.received_telemetry().spans.clone();
    assert!(spans.iter().any(|span| span.attributes.get("vesta.outcome.cause").is_some_and(|it| it == "rule:spam")));
    let trace_ids = BTreeSet::from_iter(spans.iter().map(|span| &span.trace_id[..]));
    assert!((1..=3u128).all(|id| !trace_ids.contains(&id.to_be_bytes()[..])), "{spans:#?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL, Node.js, grpcio: tests/run --ci"]
async fn trace_continues_from_every_router_to_webhooks_plugins_and_push() {
    let receiver = Receiver::start().await;
    let providers = Providers::start().await;
    let mut webhook = Webhook::start("message.direct").await;
    let listen = free_address(None).to_string();
    let log = providers.directory().join("probe.log");
    let probe = start_python("tests/support/clients/plugins/probe.py", &[&listen], &log).await;
    let plugin =
        format!("plugins.grpc = [{{ name = 'probe', url = 'http://{listen}', kinds = ['chat'], timeout = '10 s' }}]");
    let settings = [webhook.setting.clone(), plugin, providers.config()].join("\n");
    let cluster = Cluster::start_with(&options(receiver.http_address, &settings)).await;
    let endpoints = &cluster.endpoints;
    add_users(endpoints, &["ann", "ben"]).await;
    super::push_providers::add_device(endpoints, "ben", "android", &[("service", "fcm"), ("token", DEVICE)]).await;
    let token = issue_token(endpoints).await;

    for (number, router) in cluster.routers.iter().enumerate() {
        assert_eq!(post_message(&router.process, &token, &trace_parent(TRACE_ID, "01"), "trace").await, 200);
        let webhook_header = webhook.next_header().await.expect("a header");
        assert!(webhook_header.starts_with(&format!("00-{TRACE_ID:032x}-")), "router {number}: {webhook_header}");
    }
    let push = providers.wait_for(DEVICE, 1).await.remove(0);
    let names = ["REST call", "back end's message", "plug-in call", "webhook request", "push request"];
    let spans = wait_for_spans(&receiver, &names).await;
    assert_continues(push["headers"]["traceparent"].as_str().unwrap(), &spans, "push request");
    assert_eq!(probe.read_log().matches(&format!("00-{TRACE_ID:032x}-")).count(), cluster.routers.len());
    assert!(spans.iter().any(|span| span.attributes.get("vesta.outcome").is_some_and(|it| it == "pushed")));
}

#[tokio::test]
#[ignore = "needs Node.js: tests/run --ci"]
async fn deferred_notification_continues_the_trace_of_its_newest_message() {
    const RATE_LIMIT: usize = 8;
    let receiver = Receiver::start().await;
    let providers = Providers::start().await;
    let server = SingleServer::start_with(&options(receiver.http_address, &providers.config())).await;
    let endpoints = &server.endpoints;
    add_users(endpoints, &["ann", "ben"]).await;
    super::push_providers::add_device(endpoints, "ben", "android", &[("service", "fcm"), ("token", DEVICE)]).await;
    let token = issue_token(endpoints).await;

    // Each waits for its notification, so that the queue merges none.
    for count in 1..=RATE_LIMIT {
        assert_eq!(post_message(&server.process, &token, &trace_parent(1, "00"), "early").await, 200);
        providers.wait_for(DEVICE, count).await;
    }
    for trace_id in [2, TRACE_ID] {
        assert_eq!(post_message(&server.process, &token, &trace_parent(trace_id, "00"), "late").await, 200);
    }
    let pushes = providers.wait_for(DEVICE, RATE_LIMIT + 1).await;
    let header = pushes[RATE_LIMIT]["headers"]["traceparent"].as_str().unwrap_or_default();
    assert!(header.starts_with(&format!("00-{TRACE_ID:032x}-")), "{header:?}");
}

#[tokio::test]
async fn trace_continues_through_the_stanzas_that_a_command_causes() {
    let receiver = Receiver::start().await;
    let mut webhook = Webhook::start("message.offline").await;
    let server = SingleServer::start_with(&options(receiver.http_address, &webhook.setting)).await;
    add_users(&server.endpoints, &["ann", "ben"]).await;
    let room = super::back_end::room();
    let owner = account_jid("ann");
    run_ctl(&server.endpoints, &format!("room create {room} --owner {owner} membersonly=1")).await;

    let url = format!("{}/api/v1/rooms/{room}/affiliations/{}", console_url(&server.process), account_jid("ben"));
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let request = http.put(url).bearer_auth(issue_token(&server.endpoints).await);
    let request = request.header("traceparent", trace_parent(TRACE_ID, "01")).json(&json!({ "affiliation": "member" }));
    assert_eq!(request.send().await.unwrap().status(), 200);

    let header = webhook.next_header().await.expect("a header");
    let spans = wait_for_spans(&receiver, &["REST call", "shard's command", "webhook request"]).await;
    assert_continues(&header, &spans, "webhook request");
}

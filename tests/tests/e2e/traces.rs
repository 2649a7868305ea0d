//! Tests traces across the processes of a cluster, and the `OTEL_*` variables.

use std::collections::BTreeSet;

use vesta_client::xmpp::ns;
use vesta_tests::deployment::{Cluster, DOMAIN, Options};
use vesta_tests::otlp::{Receiver, Span};
use vesta_tests::player::TestClient;
use vesta_tests::process::{Process, ProcessOptions};
use vesta_tests::{poll_until, postgres};

use crate::fixtures::{new_user, wait_until};

const BODY: &str = "wherefore art thou";

async fn start_traced_cluster(receiver: &Receiver, ratio: f64, slow_after: &str) -> Cluster {
    let settings = format!(
        "[telemetry]\notlp = 'http://{}'\ntrace_ratio = {ratio:?}\ntrace_slow_after = '{slow_after}'",
        receiver.grpc_address
    );
    let variables =
        [("OTEL_BSP_SCHEDULE_DELAY", "100"), ("OTEL_LOGS_EXPORTER", "none"), ("OTEL_METRICS_EXPORTER", "none")];
    let process_options = ProcessOptions {
        environment: variables.map(|(name, value)| (name.into(), value.into())).into(),
        ..ProcessOptions::default()
    };
    Cluster::start_with_process_options(
        3,
        &Options::with_overrides(&settings),
        &postgres::create_database().await,
        |_| process_options.clone(),
    )
    .await
}

async fn deliver_message(sender: &mut TestClient, to: &str, kind: &str, recipient: &mut TestClient) {
    sender.send(&format!("<message to='{to}' type='{kind}' id='m1'><body>{BODY}</body></message>")).await;
    recipient.wait_for("the message", |it| it.child(ns::CLIENT, "body").is_some()).await;
}

/// Waits for a trace with this root span name and sampling reason, whose spans form one tree and include the names in
/// `steps`.
async fn wait_for_trace(receiver: &Receiver, root: &str, reason: &str, steps: &[&str]) -> Vec<Span> {
    poll_until(&format!("a {reason} trace of a {root} with {steps:?}"), async || {
        let spans = &receiver.received_telemetry().spans;
        let roots = spans.iter().filter(|it| {
            it.name == root && it.parent_span_id.is_empty() && it.attributes["vesta.sampling.reason"] == reason
        });
        let mut traces =
            roots.map(|root| spans.iter().filter(|it| it.trace_id == root.trace_id).cloned().collect::<Vec<_>>());
        traces.find(|trace| {
            trace
                .iter()
                .all(|span| span.parent_span_id.is_empty() || trace.iter().any(|it| it.id == span.parent_span_id))
                && steps.iter().all(|step| trace.iter().any(|it| it.name == *step))
        })
    })
    .await
}

fn node_names(trace: &[Span]) -> BTreeSet<&str> {
    trace.iter().map(|span| span.node.as_str()).collect()
}

fn attribute_values<'a>(trace: &'a [Span], name: &str) -> BTreeSet<&'a str> {
    trace.iter().filter_map(|span| span.attributes.get(name)).map(String::as_str).collect()
}

const MESSAGE_SPANS: [&str; 4] = ["sender's shard", "database write", "recipient's shard", "deliver"];

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn message_login_and_room_message_each_form_one_trace_across_processes() {
    let receiver = Receiver::start().await;
    let cluster = start_traced_cluster(&receiver, 1.0, "1 h").await;
    let mut romeo = new_user(&cluster.endpoints, "romeo", 0).await;
    let mut juliet = new_user(&cluster.endpoints, "juliet", 1).await;
    assert_eq!(node_names(&wait_for_trace(&receiver, "login", "ratio", &["authenticate", "bind"]).await).len(), 2);

    deliver_message(&mut romeo, &format!("juliet@{DOMAIN}"), "chat", &mut juliet).await;
    let trace = wait_for_trace(&receiver, "message", "ratio", &MESSAGE_SPANS).await;
    assert!(node_names(&trace).len() >= 3, "{trace:#?}");
    assert_eq!(attribute_values(&trace, "messaging.message.id"), BTreeSet::from(["m1"]));
    assert!(attribute_values(&trace, "vesta.outcome").contains("delivered"), "{trace:#?}");

    let room = format!("ball@rooms.{DOMAIN}");
    for (player, nick) in [(&mut romeo, "r"), (&mut juliet, "j")] {
        player.send(&format!("<presence to='{room}/{nick}'><x xmlns='{}'/></presence>", ns::MUC)).await;
        player.wait_for("the subject", |it| it.child(ns::CLIENT, "subject").is_some()).await;
        let form = format!("<query xmlns='{}'><x xmlns='jabber:x:data' type='submit'/></query>", ns::MUC_OWNER);
        player.send_iq(&format!("type='set' to='{room}'"), &form).await;
    }
    deliver_message(&mut romeo, &room, "groupchat", &mut juliet).await;
    let room_nodes =
        async || node_names(&wait_for_trace(&receiver, "room message", "ratio", &MESSAGE_SPANS).await).len();
    wait_until("both occupants' managers to export", async || room_nodes().await >= 3).await;

    let spans = receiver.received_telemetry().spans.clone();
    assert!(spans.iter().any(|span| span.name == "take over a shard"));
    let all = format!("{spans:?}");
    assert!(![BODY, "romeo", "juliet"].iter().any(|private| all.contains(private)), "{all}");
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn without_sampling_only_failed_and_requested_traces_are_exported() {
    let receiver = Receiver::start().await;
    let cluster = start_traced_cluster(&receiver, 0.0, "1 h").await;
    let mut romeo = new_user(&cluster.endpoints, "romeo", 0).await;
    let mut juliet = new_user(&cluster.endpoints, "juliet", 1).await;
    let address = format!("juliet@{DOMAIN}");
    deliver_message(&mut romeo, &address, "chat", &mut juliet).await;

    romeo.send("<message to='tybalt@elsewhere.example' type='chat' id='1'><body/></message>").await;
    let failed = wait_for_trace(&receiver, "message", "failed", &["sender's shard"]).await;
    assert!(failed.iter().all(|span| span.attributes["error.type"] == "remote-server-not-found"), "{failed:#?}");
    assert_eq!(receiver.received_telemetry().spans.len(), failed.len());

    romeo.send(&format!("<message to='nobody@{DOMAIN}' type='chat' id='2'><body>{BODY}</body></message>")).await;
    let has_id = |span: &&Span| span.attributes.get("messaging.message.id").is_some_and(|id| id == "2");
    let find_span = async || receiver.received_telemetry().spans.iter().find(has_id).cloned();
    let dropped = poll_until("the span of the dropped message", find_span).await;
    assert_eq!(dropped.attributes["vesta.outcome.cause"], "no-such-account");

    cluster.endpoints.run_ctl_with_retry(&["trace", &address, "--for", "5m"], "").await;
    let mut cluster = cluster;
    cluster.managers[0].process.wait_for_log("tracing an account").await;
    deliver_message(&mut romeo, &address, "chat", &mut juliet).await;
    wait_for_trace(&receiver, "message", "on_demand", &MESSAGE_SPANS).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn slow_message_is_traced_without_being_sampled() {
    let receiver = Receiver::start().await;
    // With a threshold of zero, every message counts as slow.
    let cluster = start_traced_cluster(&receiver, 0.0, "0 s").await;
    let mut romeo = new_user(&cluster.endpoints, "romeo", 0).await;
    let mut juliet = new_user(&cluster.endpoints, "juliet", 1).await;
    deliver_message(&mut romeo, &format!("juliet@{DOMAIN}"), "chat", &mut juliet).await;
    wait_for_trace(&receiver, "message", "slow", &MESSAGE_SPANS).await;
}

#[tokio::test]
async fn otel_environment_variables_configure_export_of_all_signals_over_http() {
    let receiver = Receiver::start().await;
    let directory = tempfile::tempdir().unwrap();
    let variables = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", &*format!("http://{}/otlp", receiver.http_address)),
        ("OTEL_EXPORTER_OTLP_HEADERS", "authorization=Bearer%20s3cret"),
        ("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"),
        ("OTEL_SERVICE_NAME", "chat"),
        ("OTEL_RESOURCE_ATTRIBUTES", "service.instance.id=pod-1"),
        ("OTEL_TRACES_SAMPLER", "xray"),
        ("VESTA_CLIENTS_STARTTLS", "127.0.0.1:0"),
        ("VESTA_CLIENTS_DIRECT_TLS", "127.0.0.1:0"),
        ("VESTA_ADMINISTRATION_HTTP", "127.0.0.1:0"),
    ]
    .map(|(name, value)| (name.to_owned(), value.to_owned()));
    let process_options = ProcessOptions { environment: variables.into(), ..ProcessOptions::default() };
    let data = directory.path().join("data");
    let mut server = Process::start(
        "vesta",
        &["serve", "--data", data.to_str().unwrap()],
        &directory.path().join("log"),
        &process_options,
    );
    server.wait_for_log("clients can connect").await;
    assert!(server.terminate().await.success());
    assert!(server.read_log().contains("ignoring OTEL_TRACES_SAMPLER") && !server.read_log().contains("s3cret"));

    let requests = &receiver.received_telemetry().last_request_by_path;
    assert_eq!(Vec::from_iter(requests.keys()), ["/otlp/v1/logs", "/otlp/v1/metrics", "/otlp/v1/traces"]);
    for (headers, resource) in requests.values() {
        assert_eq!([&headers["authorization"], &headers["content-encoding"]], ["Bearer s3cret", "gzip"]);
        assert_eq!([&resource["service.name"], &resource["service.instance.id"]], ["chat", "pod-1"]);
    }
}

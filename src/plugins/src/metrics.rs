//! Metrics of plug-ins, webhooks and rules.

use std::sync::LazyLock;
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;
use vesta_telemetry::{Family, configured, label_set};

use crate::Config;

const METHODS: [&str; 3] = ["filter", "answer", "authenticate"];
const CALL_RESULTS: [&str; 2] = ["success", "failure"];
const DELIVERY_RESULTS: [&str; 4] = ["delivered", "retried", "failed", "dropped"];

label_set! {
    struct PluginLabel { plugin: String = configured() }
    struct CallLabels {
        plugin: String = configured(),
        method: &'static str = METHODS,
        result: &'static str = CALL_RESULTS,
    }
    struct RuleLabel { rule: String = configured() }
    struct DeliveryLabels {
        webhook: String = configured(),
        result: &'static str = DELIVERY_RESULTS,
    }
    struct DropLabel { kind: &'static str = ["event", "stanza"] }
}

static CALLS: LazyLock<Family<CallLabels, Counter>> = LazyLock::new(Family::default);
static CALL_DURATIONS: LazyLock<Family<PluginLabel, Histogram>> =
    LazyLock::new(|| Family::new_with_constructor(|| Histogram::new(exponential_buckets(0.000_25, 3.0, 10))));
static STREAM_FAILURES: LazyLock<Family<PluginLabel, Counter>> = LazyLock::new(Family::default);
static RULE_MATCHES: LazyLock<Family<RuleLabel, Counter>> = LazyLock::new(Family::default);
static WEBHOOK_DELIVERIES: LazyLock<Family<DeliveryLabels, Counter>> = LazyLock::new(Family::default);
static DROPPED_ITEMS: LazyLock<Family<DropLabel, Counter>> = LazyLock::new(Family::default);

/// Registers the metrics of plug-ins, webhooks and rules.
pub fn register(registry: &mut Registry) {
    let help = "Times that the event stream to a gRPC plug-in broke or could not be opened";
    registry.register("vesta_plugin_stream_failures", help, STREAM_FAILURES.clone());
    registry.register("vesta_plugin_calls", "Calls to gRPC plug-ins, by plug-in, method and result", CALLS.clone());
    registry.register("vesta_plugin_call_seconds", "Duration of calls to gRPC plug-ins", CALL_DURATIONS.clone());
    registry.register(
        "vesta_plugin_dropped",
        "Events and stanzas of plug-ins, webhooks and rules dropped because a queue was full",
        DROPPED_ITEMS.clone(),
    );
    registry.register("vesta_rule_matches", "Stanzas that have matched a built-in rule", RULE_MATCHES.clone());
    registry.register(
        "vesta_webhook_deliveries",
        "Webhook requests by result: delivered, retried, failed, or dropped at a full queue",
        WEBHOOK_DELIVERIES.clone(),
    );
}

/// Starts the series of the enabled plug-ins, webhooks and rules at 0.
pub fn declare_series(config: &Config) {
    config.grpc.iter().filter(|it| it.enabled).for_each(|it| declare_plugin(&it.name));
    config.webhooks.iter().filter(|it| it.enabled).for_each(|it| declare_webhook(&it.name));
    config.rules.iter().filter(|it| it.enabled).for_each(|it| declare_rule(&it.name));
}

fn declare_plugin(name: &str) {
    for method in METHODS {
        for result in CALL_RESULTS {
            CALLS.declare(&CallLabels { plugin: name.into(), method, result });
        }
    }
    let label = PluginLabel { plugin: name.into() };
    CALL_DURATIONS.declare(&label);
    STREAM_FAILURES.declare(&label);
}

fn declare_webhook(name: &str) {
    for result in DELIVERY_RESULTS {
        WEBHOOK_DELIVERIES.declare(&DeliveryLabels { webhook: name.into(), result });
    }
}

fn declare_rule(name: &str) {
    RULE_MATCHES.declare(&RuleLabel { rule: name.into() });
}

/// Gives each metric a sample, for the generated reference.
#[doc(hidden)]
pub fn add_samples(name: &str) {
    declare_plugin(name);
    declare_webhook(name);
    declare_rule(name);
}

pub(crate) fn record_call(plugin: &str, method: &'static str, is_ok: bool, duration: Duration) {
    let result = if is_ok { "success" } else { "failure" };
    CALLS.get_or_create(&CallLabels { plugin: plugin.into(), method, result }).inc();
    CALL_DURATIONS.get_or_create(&PluginLabel { plugin: plugin.into() }).observe(duration.as_secs_f64());
}

pub(crate) fn count_stream_failure(plugin: &str) {
    STREAM_FAILURES.get_or_create(&PluginLabel { plugin: plugin.into() }).inc();
}

pub(crate) fn count_rule_match(rule: &str) {
    RULE_MATCHES.get_or_create(&RuleLabel { rule: rule.into() }).inc();
}

pub(crate) fn count_dropped(kind: &'static str, count: u64) {
    DROPPED_ITEMS.get_or_create(&DropLabel { kind }).inc_by(count);
}

/// Counts the outcome of one webhook request.
pub fn count_delivery(webhook: &str, result: &'static str) {
    WEBHOOK_DELIVERIES.get_or_create(&DeliveryLabels { webhook: webhook.into(), result }).inc();
}

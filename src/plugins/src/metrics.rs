//! Metrics of plug-ins, webhooks and rules.

use std::sync::LazyLock;
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;

type Labels<const N: usize> = [(&'static str, String); N];

static CALLS: LazyLock<Family<Labels<3>, Counter>> = LazyLock::new(Family::default);
static CALL_DURATIONS: LazyLock<Family<Labels<1>, Histogram>> =
    LazyLock::new(|| Family::new_with_constructor(|| Histogram::new(exponential_buckets(0.000_25, 3.0, 10))));
static RULE_MATCHES: LazyLock<Family<Labels<1>, Counter>> = LazyLock::new(Family::default);
static WEBHOOK_DELIVERIES: LazyLock<Family<Labels<2>, Counter>> = LazyLock::new(Family::default);
static DROPPED_ITEMS: LazyLock<Family<Labels<1>, Counter>> = LazyLock::new(Family::default);

/// Registers the metrics of plug-ins, webhooks and rules.
pub fn register(registry: &mut Registry) {
    ["event", "stanza"].into_iter().for_each(|kind| count_dropped(kind, 0));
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

/// Gives each metric a sample, for the generated reference.
#[doc(hidden)]
pub fn add_samples(name: &str) {
    record_call(name, "filter", true, Duration::ZERO);
    count_rule_match(name);
    count_delivery(name, "delivered");
}

pub(crate) fn record_call(plugin: &str, method: &str, is_ok: bool, duration: Duration) {
    let result = if is_ok { "success" } else { "failure" };
    CALLS.get_or_create(&[("plugin", plugin.into()), ("method", method.into()), ("result", result.into())]).inc();
    CALL_DURATIONS.get_or_create(&[("plugin", plugin.into())]).observe(duration.as_secs_f64());
}

pub(crate) fn count_rule_match(rule: &str) {
    RULE_MATCHES.get_or_create(&[("rule", rule.into())]).inc();
}

pub(crate) fn count_dropped(kind: &str, count: u64) {
    DROPPED_ITEMS.get_or_create(&[("kind", kind.into())]).inc_by(count);
}

/// Counts the outcome of one webhook request.
pub fn count_delivery(webhook: &str, result: &str) {
    WEBHOOK_DELIVERIES.get_or_create(&[("webhook", webhook.into()), ("result", result.into())]).inc();
}

//! The metrics of rollbacks. Their values come from the database, because a rollback restarts the process.

use std::sync::LazyLock;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use vesta_engine::Timestamp;
use vesta_storage::rollback::Rollback;

static COUNT: LazyLock<Counter> = LazyLock::new(Counter::default);
static TIME: LazyLock<Gauge> = LazyLock::new(Gauge::default);

pub fn register_metrics(registry: &mut Registry) {
    let help = "Restores and failovers in which the database lost committed writes. All routers report the same count";
    registry.register("vesta_database_rollbacks", help, COUNT.clone());
    let help = "When the database was last found rolled back, empty or foreign, or 0 if never";
    registry.register("vesta_database_rollback_timestamp_seconds", help, TIME.clone());
}

pub fn report_rollback(rollback: Rollback) {
    COUNT.inc_by(rollback.count.saturating_sub(COUNT.get()));
    report_time(rollback.recorded_at);
}

pub fn report_time(time: Timestamp) {
    TIME.set((time.0 / 1_000) as i64);
}

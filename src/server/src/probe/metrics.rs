//! The probe's metrics.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use vesta_telemetry::{Family, label_set};

use super::step::{Step, StepTimer};

label_set! {
    struct StepLabel { step: &'static str = Step::ALL.map(Step::name) }
}

/// The results of `vesta probe`.
#[derive(Debug, Default)]
pub struct Metrics {
    success: Gauge,
    awaiting_access: Gauge,
    attempts: Counter,
    failures: Family<StepLabel, Counter>,
    failing: Family<StepLabel, Gauge>,
    durations: Family<StepLabel, Gauge<f64, AtomicU64>>,
}

fn labels(step: Step) -> StepLabel {
    StepLabel { step: step.name() }
}

impl Metrics {
    /// All metrics of a probe's process. Every series starts at zero.
    pub fn registry(&self) -> Registry {
        let mut registry = Registry::default();
        crate::telemetry::register_process_metrics(&mut registry);
        crate::telemetry::register_build_info(&mut registry, "probe");

        let probe = registry.sub_registry_with_prefix("vesta_probe");
        probe.register(
            "success",
            "1 if the last check logged in and delivered a message, 0 if not",
            self.success.clone(),
        );
        probe.register(
            "awaiting_access",
            "1 if the server refuses the probe's own account, which has not logged in yet",
            self.awaiting_access.clone(),
        );
        probe.register("failing", "1 for the step at which the last check failed", self.failing.clone());
        probe.register("attempts", "Attempts, including retries", self.attempts.clone());
        probe.register("failures", "Failed attempts, by step", self.failures.clone());
        probe.register("duration_seconds", "Time that the last attempt spent in each step", self.durations.clone());
        registry
    }

    pub(super) fn record_attempt(&self, timer: &StepTimer, failed_step: Option<Step>) {
        self.attempts.inc();
        if let Some(step) = failed_step {
            self.failures.get_or_create(&labels(step)).inc();
        }
        for step in Step::ALL {
            self.durations.get_or_create(&labels(step)).set(timer.duration_of(step).as_secs_f64());
        }
    }

    pub(super) fn set_awaiting_access(&self, is_awaiting: bool) {
        self.awaiting_access.set(is_awaiting.into());
    }

    pub(super) fn record_check(&self, failed_step: Option<Step>) {
        self.success.set(failed_step.is_none().into());
        for step in Step::ALL {
            self.failing.get_or_create(&labels(step)).set((failed_step == Some(step)).into());
        }
    }
}

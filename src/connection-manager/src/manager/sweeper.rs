//! One task that handles all idle peers, so that connections and detached sessions need no timers of their own.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use vesta_telemetry::QueueLevel;
use vesta_wire::attach::EndReason;
use vesta_xmpp::StreamError;
use vesta_xmpp::stream_error::StreamCondition;

use crate::clock::to_seconds;
use crate::config::LivenessConfig;
use crate::metrics::{CLIENT_OUTPUT_QUEUE, CLIENT_WINDOW_QUEUE, LimitLabel};
use crate::state::ManagerState;
use crate::uplink::session::{QueueSizes, Session};
use crate::uplink::window;

/// Sweeps all sessions periodically until `stop`.
pub(crate) async fn run(shared: Arc<ManagerState>, config: LivenessConfig, stop: CancellationToken) {
    let mut ticks = tokio::time::interval(config.sweep_interval);
    while stop.run_until_cancelled(ticks.tick()).await.is_some() {
        sweep(&shared, &config, shared.clock.now_seconds());
    }
}

fn sweep(shared: &ManagerState, config: &LivenessConfig, now_s: u32) {
    let mut total = QueueSizes::default();
    let mut windows = QueueLevel::default();
    let mut outputs = QueueLevel::default();
    shared.uplink.for_each_session(|session| {
        let sizes = session.queue_sizes();
        windows = windows.merge(QueueLevel::new(sizes.unaccepted_stanzas, window::WINDOW_STANZAS_MAX));
        let bytes =
            QueueLevel { item_count: 0, ..QueueLevel::new(sizes.outgoing_bytes, shared.limits.outgoing_bytes_max) };
        outputs =
            outputs.merge(QueueLevel::new(sizes.outgoing_stanzas, shared.limits.outgoing_stanzas_max)).merge(bytes);
        total.unaccepted_stanzas += sizes.unaccepted_stanzas;
        total.outgoing_bytes += sizes.outgoing_bytes;
        total.detached_sessions += sizes.detached_sessions;
        let is_detached = sizes.detached_sessions > 0;
        if is_detached {
            // Drop a session that expired long ago without any router ending it.
            if session.is_past_expiry_grace(now_s) {
                shared.uplink.remove_expired(session);
            }
            return;
        }
        session.sweep_acks();
        let has_timed_out = session.check_responsiveness(now_s, to_seconds(config.ack_timeout))
            || check_liveness(session, config, now_s);
        if has_timed_out {
            shared.metrics.record_limit(LimitLabel::Idle);
        }
    });
    shared.metrics.stanzas_unaccepted.set(total.unaccepted_stanzas as i64);
    shared.metrics.outgoing_bytes.set(total.outgoing_bytes as i64);
    shared.metrics.sessions_detached.set(total.detached_sessions as i64);
    CLIENT_WINDOW_QUEUE.report_level(windows);
    CLIENT_OUTPUT_QUEUE.report_level(outputs);
    shared.login_queue.report_metrics(shared.login_budget.waiting_step_count());
    shared.metrics.session_starts_waiting.set(shared.login_budget.waiter_count() as i64);
    shared.metrics.login_window.set(shared.login_budget.window_size() as i64);
    shared.uplink.report_metrics();
}

/// Pings an idle session or ends its stream. Returns whether the stream was ended.
fn check_liveness(session: &Session, config: &LivenessConfig, now_s: u32) -> bool {
    let idle_s = u64::from(session.idle_seconds(now_s));
    if config.idle_timeout.is_some_and(|after| idle_s >= after.as_secs()) {
        let error =
            StreamError::new(StreamCondition::ConnectionTimeout).with_text("The connection was idle for too long.");
        session.end_with(EndReason::Lost, error);
        return true;
    }
    if idle_s >= config.ping_after_idle.as_secs() {
        session.ping(now_s, to_seconds(config.ping_after_idle));
    }
    false
}

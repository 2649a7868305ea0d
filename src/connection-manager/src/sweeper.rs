//! One task that handles all idle peers, so that connections and detached sessions need no timers of their own.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use vesta_telemetry::QueueLevel;
use vesta_wire::attach::EndReason;
use vesta_xmpp::StreamError;
use vesta_xmpp::stream_error::StreamCondition;

use crate::clock::seconds;
use crate::config::LivenessConfig;
use crate::connection::Shared;
use crate::metrics::{CLIENT_OUTPUT, CLIENT_WINDOW, LimitLabel};
use crate::uplink::session::{QueueSizes, Session};
use crate::uplink::window;

/// Sweeps all sessions periodically until `stop`.
pub(crate) async fn run(shared: Arc<Shared>, config: LivenessConfig, stop: CancellationToken) {
    let mut ticks = tokio::time::interval(config.sweep_every);
    while stop.run_until_cancelled(ticks.tick()).await.is_some() {
        sweep(&shared, &config, shared.clock.now_s());
    }
}

fn sweep(shared: &Shared, config: &LivenessConfig, now_s: u32) {
    let (mut total, mut windows, mut outputs) = (QueueSizes::default(), QueueLevel::default(), QueueLevel::default());
    shared.uplink.for_each_session(|session| {
        let sizes = session.queue_sizes();
        windows = windows.merge(QueueLevel::of(sizes.unaccepted, window::STANZAS_MAX));
        let bytes = QueueLevel { items: 0, ..QueueLevel::of(sizes.outgoing_bytes, shared.limits.outgoing_bytes) };
        outputs = outputs.merge(QueueLevel::of(sizes.outgoing_stanzas, shared.limits.outgoing_stanzas)).merge(bytes);
        total.unaccepted += sizes.unaccepted;
        total.outgoing_bytes += sizes.outgoing_bytes;
        total.detached += sizes.detached;
        if sizes.detached > 0 {
            // Drop a session that expired long ago without any router ending it.
            if session.is_past_expiry_grace(now_s) {
                shared.uplink.remove_expired(session);
            }
            return;
        }
        session.sweep_acks();
        if check_liveness(session, config, now_s) {
            shared.metrics.record_limit(LimitLabel::Idle);
        }
    });
    shared.metrics.stanzas_unaccepted.set(total.unaccepted as i64);
    shared.metrics.outgoing_bytes.set(total.outgoing_bytes as i64);
    shared.metrics.sessions_detached.set(total.detached as i64);
    CLIENT_WINDOW.report(windows);
    CLIENT_OUTPUT.report(outputs);
    shared.login_queue.report_metrics();
    shared.metrics.session_starts_waiting.set(shared.login_budget.waiting() as i64);
    shared.uplink.report_metrics();
}

/// Pings an idle session or ends its stream. Returns whether the stream was ended.
fn check_liveness(session: &Session, config: &LivenessConfig, now_s: u32) -> bool {
    let idle_s = u64::from(session.idle_seconds(now_s));
    if config.close_after.is_some_and(|after| idle_s >= after.as_secs()) {
        let error =
            StreamError::new(StreamCondition::ConnectionTimeout).with_text("The connection was idle for too long.");
        session.end_with(EndReason::Lost, error);
        return true;
    }
    if idle_s >= config.ping_after.as_secs() {
        session.ping(now_s, seconds(config.ping_after));
    }
    false
}

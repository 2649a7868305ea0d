//! Reports dead tokens to their accounts. A lost report does no harm, because the next notification for the token
//! causes another.

use std::time::Duration;

use async_trait::async_trait;
use futures_util::{StreamExt, stream};
use tokio::sync::mpsc;
use vesta_engine::push::DeadToken;
use vesta_xmpp::BareJid;

pub(crate) const QUEUED_REPORTS_MAX: usize = 4096;
const CONCURRENT_REPORTS_MAX: usize = 16;
/// The waits before the attempts. Together they outlast a failover.
const DELAY_SECONDS: [u64; 4] = [0, 1, 4, 15];

pub(crate) type Report = (BareJid, DeadToken);

/// Delivers a report to an account, on whichever router leads its shard by now.
#[async_trait]
pub trait DeadTokenSink: Send + Sync {
    /// Makes one attempt.
    ///
    /// # Errors
    /// The account is unavailable.
    async fn report(&self, account: &BareJid, token: &DeadToken) -> Result<(), String>;
}

pub(crate) async fn forward(mut reports: mpsc::Receiver<Report>, sink: &dyn DeadTokenSink) {
    let reports = stream::poll_fn(|context| reports.poll_recv(context));
    reports.for_each_concurrent(CONCURRENT_REPORTS_MAX, |report| deliver(report, sink)).await;
}

async fn deliver((account, token): Report, sink: &dyn DeadTokenSink) {
    let mut error = String::new();
    for seconds in DELAY_SECONDS {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        match sink.report(&account, &token).await {
            Ok(()) => return,
            Err(reason) => error = reason,
        }
    }
    tracing::warn!(%account, error, "cannot remove a dead push token; will retry after its next notification");
}

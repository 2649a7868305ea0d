//! Groups queued writes into batches, each of which shares one commit.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout_at};
use tokio_util::sync::CancellationToken;

use super::queue::QueuedWrite;

/// The maximum number of writes per transaction.
pub(crate) const WRITES_PER_BATCH_MAX: usize = 1024;
/// A batch with this many urgent (not deferrable) writes suggests that more writes are coming, so the next batch waits
/// briefly to fill.
const BUSY_BATCH_WRITES_MIN: usize = 2;
/// The minimum interval between transaction starts under load, which amortizes a transaction's fixed cost over more
/// writes. Timers have millisecond resolution, so the actual wait is 1 ms longer.
const BUSY_COMMIT_INTERVAL: Duration = Duration::from_millis(2);
/// How long deferrable writes (receipts, read markers and senders' copies of messages) wait to share the commit of an
/// urgent write. They make up five sixths of a conversation's rows.
const DEFERRAL_MAX: Duration = Duration::from_millis(25);
/// If no urgent write has arrived for this long, deferrable writes are committed without waiting to share a commit with
/// one.
const URGENT_WRITE_INTERVAL_MAX: Duration = Duration::from_millis(100);
/// Once this many deferrable writes are waiting, they are committed without waiting for an urgent write.
const DEFERRED_WRITES_MAX: usize = 16;

/// The receiving end of a write queue.
pub(crate) struct Batches {
    queue: mpsc::Receiver<QueuedWrite>,
    /// Closes the queue when cancelled.
    stop: CancellationToken,
    /// When the next transaction may begin.
    next_transaction_at: Instant,
    /// Until when deferrable writes wait for an urgent one.
    defers_until: Instant,
}

impl Batches {
    pub(crate) fn new(queue: mpsc::Receiver<QueuedWrite>, stop: CancellationToken) -> Self {
        let now = Instant::now();
        Self { queue, stop, next_transaction_at: now, defers_until: now }
    }

    /// The next batch, sorted by shard. `None` once the queue is closed and empty.
    pub(crate) async fn next(&mut self) -> Option<Vec<QueuedWrite>> {
        let mut batch = self.next_without_delay().await?;
        if Instant::now() < self.defers_until {
            wait_while_deferrable(&mut self.queue, &mut batch).await;
        }
        self.fill_batch(&mut batch).await;
        if batch.iter().any(|write| !write.is_deferrable) {
            self.defers_until = Instant::now() + URGENT_WRITE_INTERVAL_MAX;
        }
        // The sort is stable, so each shard's writes keep their order. All writers lock shards in the same order, so
        // they cannot deadlock. Sorting cached keys avoids most moves of the writes.
        batch.sort_by_cached_key(|write| write.fence.shard);
        Some(batch)
    }

    /// The queued writes, as soon as there is one.
    pub(crate) async fn next_without_delay(&mut self) -> Option<Vec<QueuedWrite>> {
        let mut batch = Vec::with_capacity(self.queue.len().min(WRITES_PER_BATCH_MAX));
        loop {
            tokio::select! {
                biased;
                count = self.queue.recv_many(&mut batch, WRITES_PER_BATCH_MAX) => return (count > 0).then_some(batch),
                () = self.stop.cancelled(), if !self.queue.is_closed() => self.queue.close(),
            }
        }
    }

    /// Waits for more writes to join the batch, if the last transaction was recent and large.
    async fn fill_batch(&mut self, batch: &mut Vec<QueuedWrite>) {
        if Instant::now() < self.next_transaction_at && batch.len() < WRITES_PER_BATCH_MAX {
            let _ = self.stop.run_until_cancelled(sleep_until(self.next_transaction_at)).await;
            while batch.len() < WRITES_PER_BATCH_MAX
                && let Ok(write) = self.queue.try_recv()
            {
                batch.push(write);
            }
        }
        let urgent = batch.iter().filter(|write| !write.is_deferrable).count();
        let interval = if urgent < BUSY_BATCH_WRITES_MIN { Duration::ZERO } else { BUSY_COMMIT_INTERVAL };
        self.next_transaction_at = Instant::now() + interval;
    }
}

/// Adds queued writes to a batch of deferrable writes, until an urgent write arrives or [`DEFERRAL_MAX`] has passed.
async fn wait_while_deferrable(queue: &mut mpsc::Receiver<QueuedWrite>, batch: &mut Vec<QueuedWrite>) {
    let deadline = Instant::now() + DEFERRAL_MAX;
    while batch.len() < DEFERRED_WRITES_MAX && batch.iter().all(|write| write.is_deferrable) {
        let received = timeout_at(deadline, queue.recv_many(batch, WRITES_PER_BATCH_MAX - DEFERRED_WRITES_MAX)).await;
        let is_closed_or_timed_out = matches!(received, Ok(0) | Err(_));
        if is_closed_or_timed_out {
            return;
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use vesta_engine::Fence;
    use vesta_xmpp::BareJid;

    use super::*;
    use crate::writes::operation::Operation;

    pub(crate) fn write_for_shard(shard: u32) -> QueuedWrite {
        let account = BareJid::parse("romeo@montague.example").expect("a JID");
        let fence = Fence { shard, generation: 1, term: 1 };
        QueuedWrite::without_reply(fence, account, Operation::Change(Vec::new()))
    }

    #[tokio::test(start_paused = true)]
    async fn deferrable_write_waits_only_until_an_urgent_one_or_the_deadline() {
        let (sender, mut queue) = mpsc::channel(1);
        let started = Instant::now();
        let mut batch = vec![write_for_shard(1)];
        batch[0].is_deferrable = true;
        wait_while_deferrable(&mut queue, &mut batch).await;
        assert_eq!(started.elapsed(), DEFERRAL_MAX, "measured on the paused clock");
        assert!(sender.try_send(write_for_shard(2)).is_ok());
        wait_while_deferrable(&mut queue, &mut batch).await;
        assert_eq!((started.elapsed(), batch.len()), (DEFERRAL_MAX, 2));
    }
}

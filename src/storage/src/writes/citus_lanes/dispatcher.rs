//! Passes each write to its *lane*: a queue with a task and connections of its own. Each Citus worker has a lane, and
//! two more take the writes for the coordinator. The store's writers forward all their writes here once the archive is
//! distributed.

use std::collections::HashMap;
use std::sync::Arc;

use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::debug;
use vesta_engine::StoreError;

use super::lane::Lane;
pub(crate) use super::lane::LaneContext;
use super::order::{AccountOrder, Finished, LaneId, RoutedWrite};
use crate::database::{ArchiveLayout, Database, WorkerId};
use crate::metrics::WRITE_QUEUE;
use crate::statements::citus::location::{Locations, SELECT_LOCATIONS};
use crate::writes::commit_batches::{Batches, WRITES_PER_BATCH_MAX};
use crate::writes::queue::{QUEUED_BYTES_MAX, QueuedWrite};

/// A lane's share of the store's byte budget. A worker that is down leaves the rest to the others.
const LANE_BYTES_MAX: usize = QUEUED_BYTES_MAX / 4;
/// A lane's channel holds every write that the store's byte budget admits.
const LANE_CAPACITY: usize = QUEUED_BYTES_MAX / size_of::<QueuedWrite>();
/// The number of lanes' reports that can wait for the dispatcher.
const REPORTS_MAX: usize = 256;

struct LaneQueue {
    writes: mpsc::Sender<QueuedWrite>,
    /// The size of the lane's unanswered writes.
    size_bytes: usize,
}

struct Dispatcher {
    context: LaneContext,
    layout: Arc<ArchiveLayout>,
    order: AccountOrder,
    lanes: HashMap<LaneId, LaneQueue>,
    finished: mpsc::Sender<Finished>,
    tasks: TaskTracker,
}

/// Starts a dispatcher and returns its queue. It ends once the queue's senders are dropped and all writes are answered.
pub(crate) fn start(context: LaneContext, tasks: &TaskTracker) -> mpsc::Sender<QueuedWrite> {
    let (sender, writes) = mpsc::channel(WRITES_PER_BATCH_MAX);
    // SQLite is never distributed, so nothing is sent to this queue.
    let Database::Postgres(server) = &*context.database else { return sender };
    let layout = server.archive.clone();
    let (finished, reports) = mpsc::channel(REPORTS_MAX);
    let dispatcher = Dispatcher {
        context,
        layout,
        order: AccountOrder::default(),
        lanes: HashMap::new(),
        finished,
        tasks: tasks.clone(),
    };
    tasks.spawn(dispatcher.run(writes, reports));
    sender
}

impl Dispatcher {
    async fn run(mut self, mut queue: mpsc::Receiver<QueuedWrite>, mut reports: mpsc::Receiver<Finished>) {
        let mut writes = Vec::new();
        let mut is_open = true;
        while is_open || !self.order.is_idle() {
            tokio::select! {
                biased;
                Some(report) = reports.recv() => self.finish(report),
                count = queue.recv_many(&mut writes, WRITES_PER_BATCH_MAX), if is_open => {
                    is_open = count > 0;
                    self.locate_new_accounts(&writes).await;
                    for write in writes.drain(..) {
                        self.dispatch(write);
                    }
                }
            }
        }
    }

    /// Looks up and caches the workers of accounts that have none cached. If the lookup fails, the writes go to the
    /// coordinator's lane, which waits for the database and splits them by worker.
    async fn locate_new_accounts(&self, writes: &[QueuedWrite]) {
        let is_new = |write: &&QueuedWrite| write.operation.uses_worker() && self.worker_for(write).is_none();
        let accounts: Vec<_> = writes.iter().filter(is_new).map(|write| &write.account).collect();
        if accounts.is_empty() || self.context.retry_policy.is_unavailable() {
            return;
        }
        let rows = self.context.database.fetch_bulk_rows(&SELECT_LOCATIONS, &Locations::parameters(&accounts)).await;
        match rows.and_then(|rows| Locations::from_rows(&rows)) {
            Ok(locations) => locations.cache(&self.layout, &accounts),
            Err(fault) => debug!(reason = %fault, "cannot look up the Citus workers of accounts"),
        }
    }

    fn worker_for(&self, write: &QueuedWrite) -> Option<WorkerId> {
        Some(self.layout.locations.lock().get(write.account.as_str())?.worker)
    }

    fn lane_for(&self, write: &QueuedWrite) -> LaneId {
        match self.worker_for(write) {
            Some(worker) if write.operation.uses_worker() => LaneId::Worker(worker),
            _ if write.operation.changes_owner() => LaneId::Accounts,
            _ => LaneId::Coordinator,
        }
    }

    /// Passes a write to its lane, or holds it behind its account's earlier writes. Refuses it if the lane is full.
    fn dispatch(&mut self, mut write: QueuedWrite) {
        let lane = self.lane_for(&write);
        if self.lanes.get(&lane).is_some_and(|queue| queue.size_bytes >= LANE_BYTES_MAX) {
            WRITE_QUEUE.record_overflow();
            return write
                .reply
                .send(Err(StoreError::Unavailable("too many writes are waiting for one Citus node".into())));
        }
        // Only a write for a worker may wait to share a commit. In another lane, a waiting write would hold up the
        // account's next message.
        write.is_deferrable &= write.operation.uses_worker();
        if let Some(routed) = self.order.admit(RoutedWrite { lane, write }) {
            self.enqueue(routed);
        }
    }

    /// Accounts for a lane's answered writes, and passes on the writes that were held behind them.
    fn finish(&mut self, report: Finished) {
        self.lane(report.lane).size_bytes -= report.size_bytes;
        for account in &report.accounts {
            for routed in self.order.finish(account) {
                self.enqueue(routed);
            }
        }
    }

    fn enqueue(&mut self, RoutedWrite { lane, write }: RoutedWrite) {
        let queue = self.lane(lane);
        queue.size_bytes += write.size_bytes();
        // This fails only if the lane's task has ended. Dropping the write answers it with an error.
        if let Err(refused) = queue.writes.try_send(write) {
            self.finish(Finished::new(lane, &[refused.into_inner()]));
        }
    }

    /// A lane's queue. The lane starts on first use, and ends after the dispatcher.
    fn lane(&mut self, id: LaneId) -> &mut LaneQueue {
        self.lanes.entry(id).or_insert_with(|| {
            let (writes, queue) = mpsc::channel(LANE_CAPACITY);
            let lane = Lane::new(id, self.context.clone(), self.layout.clone());
            self.tasks.spawn(lane.run(Batches::new(queue, CancellationToken::new()), self.finished.clone()));
            LaneQueue { writes, size_bytes: 0 }
        })
    }
}

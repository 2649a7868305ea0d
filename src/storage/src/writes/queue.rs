//! The queue of pending writes. Submitting never blocks: if the queue is full, the write fails immediately.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use vesta_engine::{Fence, StoreError};
use vesta_telemetry::QueueLevel;
use vesta_xmpp::BareJid;

use super::operation::{Operation, OperationOutput};

/// The maximum number of queued writes per writer. Further ones fail as `Unavailable`. This covers all clients'
/// writes in flight during a database outage of a few seconds.
const QUEUED_WRITES_MAX: usize = 65_536;
/// The maximum number of bytes queued across all writers of a store. Further writes fail as `Unavailable`.
pub(crate) const QUEUED_BYTES_MAX: usize = 128 * 1024 * 1024;

/// The result of a write.
pub(crate) type WriteOutcome = Result<OperationOutput, StoreError>;

/// A queued write.
pub(crate) struct QueuedWrite {
    pub(crate) fence: Fence,
    pub(crate) account: BareJid,
    pub(crate) operation: Operation,
    pub(crate) reply: Reply,
    /// Whether the write may wait briefly for others to share its commit.
    pub(crate) is_deferrable: bool,
    /// The write's share of the byte budget, released on drop.
    _reservation: Option<Reservation>,
}

impl QueuedWrite {
    /// The write's share of the byte budget.
    pub(crate) fn size_bytes(&self) -> usize {
        size_of::<Self>() + self.operation.size_bytes()
    }
}

/// Delivers a write's result to its caller. If dropped unanswered, it reports that the store was closed.
pub(crate) struct Reply(Option<ReplyTarget>);

enum ReplyTarget {
    Task(oneshot::Sender<WriteOutcome>),
    /// A completion callback. The mutex is never locked: it only makes [`QueuedWrite`] `Sync`, so that a batch can be
    /// borrowed across awaits.
    Callback(Mutex<Callback>),
}

pub(crate) type Callback = Box<dyn FnOnce(Result<(), StoreError>) + Send>;

impl Reply {
    pub(crate) fn send(mut self, outcome: WriteOutcome) {
        self.send_once(outcome);
    }

    fn send_once(&mut self, outcome: WriteOutcome) {
        match self.0.take() {
            Some(ReplyTarget::Task(task)) => {
                // The caller may have stopped waiting.
                let _ = task.send(outcome);
            }
            Some(ReplyTarget::Callback(done)) => done.into_inner()(outcome.map(drop)),
            None => {}
        }
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        self.send_once(Err(StoreError::Unavailable("the store was closed before the operation completed".into())));
    }
}

/// The byte budget of a store's write queues. Counts the bytes in use.
#[derive(Clone, Default)]
pub(crate) struct ByteBudget(Arc<AtomicUsize>);

/// One write's reservation in the byte budget.
struct Reservation {
    budget: ByteBudget,
    reserved_bytes: usize,
}

impl ByteBudget {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    fn reserve(&self, reserved_bytes: usize) -> Option<Reservation> {
        let used_bytes = self.0.fetch_add(reserved_bytes, Ordering::Relaxed);
        // If the budget is exceeded, dropping `reservation` releases the bytes.
        let reservation = Reservation { budget: self.clone(), reserved_bytes };
        (used_bytes + reserved_bytes <= QUEUED_BYTES_MAX).then_some(reservation)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget.0.fetch_sub(self.reserved_bytes, Ordering::Relaxed);
    }
}

/// The sending end of a writer's queue.
pub(crate) struct WriteQueue {
    writes: mpsc::Sender<QueuedWrite>,
    budget: ByteBudget,
}

impl WriteQueue {
    /// Creates a queue and the writer's receiving end.
    pub(crate) fn new(budget: ByteBudget) -> (Self, mpsc::Receiver<QueuedWrite>) {
        let (writes, queue) = mpsc::channel(QUEUED_WRITES_MAX);
        (Self { writes, budget }, queue)
    }

    /// Queues an operation and waits until it is durable.
    pub(crate) async fn write(&self, fence: Fence, account: &BareJid, operation: Operation) -> WriteOutcome {
        let (task, outcome) = oneshot::channel();
        let is_deferrable = false;
        self.enqueue(fence, account, operation, ReplyTarget::Task(task), is_deferrable);
        outcome.await.unwrap_or_else(|_| {
            Err(StoreError::Unavailable("the store was closed before the operation completed".into()))
        })
    }

    /// Queues an operation. `done` is called when the operation is durable or has failed.
    pub(crate) fn submit(&self, fence: Fence, account: &BareJid, operation: Operation, done: Callback) {
        let is_deferrable = false;
        self.enqueue(fence, account, operation, ReplyTarget::Callback(Mutex::new(done)), is_deferrable);
    }

    /// Like [`WriteQueue::submit`], for an operation that may wait briefly for others to share its commit.
    pub(crate) fn submit_deferrable(&self, fence: Fence, account: &BareJid, operation: Operation, done: Callback) {
        let is_deferrable = true;
        self.enqueue(fence, account, operation, ReplyTarget::Callback(Mutex::new(done)), is_deferrable);
    }

    fn enqueue(&self, fence: Fence, account: &BareJid, operation: Operation, target: ReplyTarget, is_deferrable: bool) {
        let reply = Reply(Some(target));
        let queue_full_error = || {
            crate::metrics::WRITE_QUEUE.record_overflow();
            Err(StoreError::Unavailable("too many writes are waiting".into()))
        };
        let Some(reservation) = self.budget.reserve(size_of::<QueuedWrite>() + operation.size_bytes()) else {
            return reply.send(queue_full_error());
        };
        let write = QueuedWrite {
            fence,
            account: account.clone(),
            operation,
            reply,
            is_deferrable,
            _reservation: Some(reservation),
        };
        match self.writes.try_send(write) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Full(write)) => write.reply.send(queue_full_error()),
            Err(mpsc::error::TrySendError::Closed(write)) => {
                write.reply.send(Err(StoreError::Unavailable("the store is closed".into())));
            }
        }
    }

    /// The queue's fill level: the higher of its write count and the byte budget that all queues share, each relative
    /// to its limit.
    pub(crate) fn queue_level(&self) -> QueueLevel {
        let bytes = QueueLevel::new(self.budget.0.load(Ordering::Relaxed), QUEUED_BYTES_MAX);
        QueueLevel::new(self.queued_writes(), QUEUED_WRITES_MAX).merge(QueueLevel { item_count: 0, ..bytes })
    }

    /// The number of queued writes.
    pub(crate) fn queued_writes(&self) -> usize {
        self.writes.max_capacity() - self.writes.capacity()
    }
}

#[cfg(test)]
impl QueuedWrite {
    /// Creates a write whose result is discarded.
    pub(crate) fn without_reply(fence: Fence, account: BareJid, operation: Operation) -> Self {
        Self { fence, account, operation, reply: Reply(None), is_deferrable: false, _reservation: None }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use bytes::Bytes;
    use vesta_engine::store::Change;

    use super::*;

    const FENCE: Fence = Fence { shard: 1, generation: 1, term: 1 };

    fn put_operation(bytes: usize) -> Operation {
        Operation::Change(vec![Change::DataPut { key: "k".into(), value: Bytes::from(vec![0; bytes]) }])
    }

    #[test]
    fn full_queue_rejects_a_write_immediately_and_accepts_later_ones() {
        let account = BareJid::parse("romeo@montague.example").expect("a JID");
        let (sender, outcomes) = channel();
        let (queue, mut writer) = WriteQueue::new(ByteBudget::new());
        let submit = |bytes: usize| {
            let sender = sender.clone();
            queue.submit(
                FENCE,
                &account,
                put_operation(bytes),
                Box::new(move |outcome| sender.send(outcome).expect("receiver is open")),
            );
        };
        let half = QUEUED_BYTES_MAX / 2;
        submit(half);
        submit(half);
        assert!(matches!(outcomes.try_recv(), Ok(Err(StoreError::Unavailable(reason))) if reason.contains("too many")));
        assert!(outcomes.try_recv().is_err(), "the first write is still queued");

        let QueuedWrite { reply, .. } = writer.try_recv().expect("it is in the queue");
        reply.send(Ok(OperationOutput::Done(true)));
        assert_eq!(outcomes.try_recv(), Ok(Ok(())));
        submit(half);
        assert!(outcomes.try_recv().is_err(), "the write is queued");
        drop(writer);
        assert!(matches!(outcomes.try_recv(), Ok(Err(StoreError::Unavailable(reason))) if reason.contains("closed")));
    }

    #[test]
    fn write_queue_is_also_bounded_by_count() {
        let account = BareJid::parse("romeo@montague.example").expect("a JID");
        let (sender, outcomes) = channel();
        let (queue, _writer) = WriteQueue::new(ByteBudget::new());
        for _ in 0..=QUEUED_WRITES_MAX {
            let sender = sender.clone();
            let done = Box::new(move |outcome: Result<(), StoreError>| sender.send(outcome).expect("channel open"));
            queue.submit(FENCE, &account, put_operation(0), done);
        }
        assert_eq!(queue.queued_writes(), QUEUED_WRITES_MAX);
        assert!(matches!(outcomes.try_recv(), Ok(Err(StoreError::Unavailable(_)))));
        assert!(outcomes.try_recv().is_err(), "the other writes are still queued");
    }
}

//! The sending side of a link: collects the owner's frames into batches, as far as the peer's credits allow.
//!
//! [`Batches`] is the body of the gRPC request or response. The HTTP/2 stream's own task therefore reads the link's
//! channel, and no task or channel lies in between.
//!
//! A frame may [wait](crate::pacing) for others to share a batch with. Frames are never reordered.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use futures_util::Stream;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, Sleep, sleep_until};

use super::batch::{BATCH_FRAMES_MAX, Batch, next_batch};
use crate::pacing::{Pacing, Urgency, WAITING_DELIVERIES_MAX, WAITING_FRAMES_MAX};

/// `None` once the link has ended.
type SharedSendQueue<S, B> = Arc<Mutex<Option<SendQueue<S, B>>>>;

/// Creates the sending side of a link whose owner sends into `from_owner`.
pub(super) fn new<S, B: Batch>(from_owner: mpsc::Receiver<S>) -> (SendQueueHandle<S, B>, Batches<S, B>) {
    let queue = SendQueue {
        from_owner,
        owner_frames: Vec::new(),
        frames: VecDeque::new(),
        urgency: None,
        delivery_count: 0,
        flush: Flush::Now,
        packs_runs: false,
        credits: 0,
        ungranted_credits: 0,
        pacing: Pacing::default(),
        waker: Waker::noop().clone(),
    };
    let shared = Arc::new(Mutex::new(Some(queue)));
    (SendQueueHandle(shared.clone()), Batches(shared))
}

/// The batches to send. The stream ends after the owner's last frame, or when the [`SendQueueHandle`] is dropped.
pub(super) struct Batches<S, B: Batch>(SharedSendQueue<S, B>);

impl<S, B: Batch<Frame: From<S>>> Stream for Batches<S, B> {
    type Item = B;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<B>> {
        match &mut *self.0.lock() {
            Some(queue) => queue.poll_batch(context),
            None => Poll::Ready(None),
        }
    }
}

/// The receiving side's access to the queue. Dropping it discards the unsent frames, and closes the owner's channel.
pub(super) struct SendQueueHandle<S, B: Batch>(SharedSendQueue<S, B>);

impl<S, B: Batch> SendQueueHandle<S, B> {
    /// Adds credits that the peer has granted. With them, it announces whether it understands [runs](super::runs).
    pub(super) fn add_credits(&self, credits: u32, takes_runs: bool) {
        self.change(|queue| {
            queue.credits += credits as usize;
            queue.packs_runs |= takes_runs;
        });
    }

    /// Grants credits to the peer, without delay.
    pub(super) fn grant_credits(&self, credits: u32) {
        self.change(|queue| queue.ungranted_credits += credits);
    }

    /// Refuses further frames from the owner. Those that it has sent still leave.
    pub(super) fn close(&self) {
        self.change(|queue| queue.from_owner.close());
    }

    fn change(&self, change: impl FnOnce(&mut SendQueue<S, B>)) {
        if let Some(queue) = &mut *self.0.lock() {
            change(queue);
            queue.waker.wake_by_ref();
        }
    }
}

impl<S, B: Batch> Drop for SendQueueHandle<S, B> {
    fn drop(&mut self) {
        let queue = self.0.lock().take();
        if let Some(queue) = queue {
            queue.waker.wake();
        }
    }
}

/// When the waiting frames are sent.
enum Flush {
    /// The timer is dropped with its batch, so that it does not wake the process for nothing.
    At(Pin<Box<Sleep>>),
    /// After the tasks that are runnable now, which may add frames. Larger batches are the main way to save CPU.
    AfterOtherTasks,
    Now,
}

struct SendQueue<S, B: Batch> {
    from_owner: mpsc::Receiver<S>,
    /// The buffer for reading `from_owner`.
    owner_frames: Vec<S>,
    /// The frames waiting to be sent, at most [`BATCH_FRAMES_MAX`].
    frames: VecDeque<B::Frame>,
    /// The highest urgency among the frames.
    urgency: Option<Urgency>,
    /// How many frames of [`Urgency::Delivery`] have been added since the last batch.
    delivery_count: u32,
    flush: Flush,
    /// Whether the peer has announced that it understands [runs](super::runs).
    packs_runs: bool,
    /// How many more frames the peer allows this side to send. A frame uses its credit when it enters `frames`.
    credits: usize,
    /// The credits that the next batch grants to the peer.
    ungranted_credits: u32,
    pacing: Pacing,
    /// Wakes the task that polls [`Batches`].
    waker: Waker,
}

impl<S, B: Batch<Frame: From<S>>> SendQueue<S, B> {
    fn poll_batch(&mut self, context: &mut Context<'_>) -> Poll<Option<B>> {
        self.waker.clone_from(context.waker());
        let is_input_ended = self.read_owner_frames(context);
        if self.ungranted_credits == 0 {
            if self.frames.is_empty() {
                return if is_input_ended { Poll::Ready(None) } else { Poll::Pending };
            }
            if !is_input_ended {
                ready!(self.poll_flush(context));
            }
        }
        Poll::Ready(Some(self.take_batch()))
    }

    /// Takes as many of the owner's frames as the credits and the batch allow. Returns `true` if no more will come.
    fn read_owner_frames(&mut self, context: &mut Context<'_>) -> bool {
        loop {
            let capacity = self.credits.min(BATCH_FRAMES_MAX - self.frames.len());
            if capacity == 0 {
                return self.from_owner.is_closed() && self.from_owner.is_empty();
            }
            match self.from_owner.poll_recv_many(context, &mut self.owner_frames, capacity) {
                Poll::Pending => return false,
                Poll::Ready(0) => return true,
                Poll::Ready(_) => self.add_owner_frames(),
            }
            if matches!(self.flush, Flush::AfterOtherTasks) {
                return false;
            }
        }
    }

    /// Moves `owner_frames` into the batch, and schedules its flush.
    fn add_owner_frames(&mut self) {
        let is_due = !self.frames.is_empty() && matches!(self.flush, Flush::Now);
        let urgency_before = self.urgency;
        self.credits -= self.owner_frames.len();
        for frame in self.owner_frames.drain(..).map(B::Frame::from) {
            let urgency = B::urgency(&frame);
            if urgency == Urgency::Delivery {
                self.delivery_count += 1;
            }
            self.urgency = self.urgency.max(Some(urgency));
            self.frames.push_back(frame);
        }
        if is_due {
            return;
        }
        if self.frames.len() >= WAITING_FRAMES_MAX || self.delivery_count >= WAITING_DELIVERIES_MAX {
            self.flush = Flush::AfterOtherTasks;
        } else if let Some(urgency) = self.urgency
            && self.urgency > urgency_before
        {
            self.flush = match self.pacing.deadline(urgency, Instant::now()) {
                Some(deadline) => Flush::At(Box::pin(sleep_until(deadline))),
                None => Flush::AfterOtherTasks,
            };
        }
    }

    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<()> {
        match &mut self.flush {
            Flush::At(timer) => timer.as_mut().poll(context),
            Flush::AfterOtherTasks => {
                self.flush = Flush::Now;
                // Unlike `yield_now`, this costs no `epoll_wait`.
                context.waker().wake_by_ref();
                Poll::Pending
            }
            Flush::Now => Poll::Ready(()),
        }
    }

    /// Removes one batch of frames. Those that do not fit follow without delay.
    fn take_batch(&mut self) -> B {
        self.pacing.record_deliveries(self.delivery_count, Instant::now());
        self.delivery_count = 0;
        self.flush = Flush::Now;
        self.urgency = None;
        next_batch(&mut self.frames, std::mem::take(&mut self.ungranted_credits), self.packs_runs)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::StreamExt;
    use vesta_telemetry::Trace;
    use vesta_xmpp::{Envelope, Flags, MessageType, StanzaType};

    use super::*;
    use crate::attach::ToManager;
    use crate::proto::ToManagerBatch;
    use crate::{ShardId, Term};

    fn delivery() -> ToManager {
        let mut stanza = Envelope::new(StanzaType::Message(MessageType::Chat));
        stanza.flags.set(Flags::BODY);
        ToManager::Deliver {
            shard: ShardId(0),
            term: Term(1),
            targets: Vec::new(),
            stanza: Arc::new(stanza),
            receipt_number: 0,
            trace: Trace::NONE,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn dense_deliveries_wait_until_a_batch_is_full_or_due() {
        let (owner, from_owner) = mpsc::channel(BATCH_FRAMES_MAX);
        let (queue, mut batches) = new::<ToManager, ToManagerBatch>(from_owner);
        queue.add_credits(u32::MAX, false);
        let mut wait_of = async |frames: Vec<ToManager>| {
            let started = Instant::now();
            let frame_count = frames.len();
            for frame in frames {
                owner.send(frame).await.expect("the queue is open");
            }
            let batch = batches.next().await.expect("a batch");
            assert_eq!(batch.frames.len(), frame_count);
            started.elapsed()
        };
        assert_eq!(wait_of(vec![delivery()]).await, Duration::ZERO, "the link is quiet");
        for _ in 0..100 {
            let full_batch = Vec::from_iter((0..WAITING_DELIVERIES_MAX).map(|_| delivery()));
            assert_eq!(wait_of(full_batch).await, Duration::ZERO);
        }
        assert_eq!(wait_of(vec![delivery()]).await, Duration::from_millis(1));
        assert_eq!(wait_of(vec![delivery(), ToManager::Pong]).await, Duration::ZERO);
        tokio::time::sleep(Duration::from_secs(1)).await;
        for _ in 0..2 {
            assert_eq!(wait_of(vec![delivery()]).await, Duration::ZERO, "the deliveries are sparse again");
        }
    }
}

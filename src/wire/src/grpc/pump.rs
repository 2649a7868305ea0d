//! Moves frames between a [`Link`] and a gRPC stream of batches, in both directions, in one task. A link's *owner* is
//! the local code that sends and receives its frames.
//!
//! Flow control uses credits: the peer may send one frame for each slot that this side has reserved in the link's local
//! receive channel. Slots are reserved in steps of [`CREDITS_PER_GRANT`], and each step is granted to the peer once its
//! slots are free. If the local code does not read, the peer therefore stops after [`QUEUED_FRAMES_MAX`] frames, and no
//! buffer in between grows.
//!
//! ```text
//! owner → Link channel (FRAMES_MAX) → outbox (BATCH_FRAMES_MAX) → one batch → HTTP/2 → …   while there are credits
//! owner ← Link channel (FRAMES_MAX) ← … one batch ← HTTP/2                                  as many as were granted
//! ```
//!
//! A frame may [wait](crate::pacing) for others to share a batch with. Frames are never reordered.
//!
//! The link ends when either side drops its half, the gRPC stream ends or breaks, or the peer sends a malformed frame
//! or exceeds its credits. Both halves then close, and each side notices. Frames that a side sent before dropping its
//! half are still delivered if the peer takes them within [`CALL_TIMEOUT`]. When the process stops, they are discarded.
//!
//! The task yields before it sends a batch, so that every runnable task can add to the batch. This saves system calls.

use std::collections::VecDeque;
use std::pin::{Pin, pin};
use std::time::Duration;

use futures_util::{Stream, StreamExt};
use tokio::sync::mpsc;
use tokio::sync::mpsc::PermitIterator;
use tokio::task::yield_now;
use tokio::time::{Instant, Sleep, sleep};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::CALL_TIMEOUT;
use super::batch::{BATCH_FRAMES_MAX, Batch, next_batch, unpack};
use crate::convert::MalformedMessage;
use crate::link::{Link, QUEUED_FRAMES_MAX};
use crate::pacing::{Pacing, Urgency, WAITING_FRAMES_MAX};

/// How many flow-control credits are granted to the peer at once. Each credit allows one frame.
const CREDITS_PER_GRANT: usize = QUEUED_FRAMES_MAX / 4;

/// Why a link ended without either side closing it.
#[derive(Debug, thiserror::Error)]
pub(super) enum LinkBroken {
    /// The connection broke.
    #[error("{}", .0.message())]
    Stream(#[from] Status),
    /// The peer sent a malformed frame.
    #[error(transparent)]
    Malformed(#[from] MalformedMessage),
    /// The other side sent more frames than it was granted.
    #[error("the peer sent more frames than it was granted")]
    NoCredit,
}

/// Moves frames in both directions until the link ends. `transport_end` yields the frames that the local code sends on
/// the link. `outgoing` takes the batches to send, and `incoming` yields the received ones. Frames of type
/// `S` are sent in batches of type `Out`, and frames of type `R` are received in batches of type `In`.
///
/// # Errors
/// The link ended without either side closing it.
pub(super) async fn pump<S, R, Out, In>(
    transport_end: Link<R, S>,
    outgoing: mpsc::Sender<Out>,
    mut incoming: impl Stream<Item = Result<In, Status>> + Unpin,
    stop: CancellationToken,
) -> Result<(), LinkBroken>
where
    Out: Batch,
    Out::Frame: From<S>,
    In: Batch,
    R: TryFrom<In::Frame, Error = MalformedMessage>,
{
    let Link { sender: to_owner, receiver: mut from_owner } = transport_end;
    let mut slots = ReservedSlots::default();
    let mut owner_frames = Vec::new();
    let mut outbox = Outbox::<Out>::default();
    let mut flush_timer = pin!(sleep(Duration::ZERO));
    let mut is_owner_closed = false;
    let mut close_timer = pin!(sleep(CALL_TIMEOUT));
    loop {
        if is_owner_closed && from_owner.is_empty() && outbox.frames.is_empty() {
            break;
        }
        let capacity = outbox.free_capacity();
        tokio::select! {
            () = stop.cancelled() => return Ok(()),
            // Receive the peer's frames and credits.
            batch = incoming.next() => {
                let Some(batch) = batch.transpose()? else { return Ok(()) };
                outbox.packs_runs |= batch.takes_runs();
                let (frames, granted) = unpack(batch);
                outbox.credits += granted as usize;
                slots.deliver(frames)?;
            }
            // Reserve room for more of the peer's frames. This fails once the owner has dropped its receiver.
            permits = to_owner.reserve_many(CREDITS_PER_GRANT), if !is_owner_closed => match permits {
                Ok(permits) => slots.add(permits),
                Err(_) => {
                    is_owner_closed = true;
                    from_owner.close();
                    close_timer.as_mut().reset(Instant::now() + CALL_TIMEOUT);
                }
            },
            // Move the owner's frames into the outbox. A count of 0 means that the owner has dropped its sender. The
            // pump then ends, once the outbox is flushed.
            count = from_owner.recv_many(&mut owner_frames, capacity), if capacity > 0 => {
                if count > 0 {
                    outbox.add_all(&mut owner_frames, flush_timer.as_mut());
                    if outbox.is_flush_due {
                        outbox.fill_before_flush(&mut from_owner).await;
                    }
                } else if outbox.frames.is_empty() {
                    break;
                } else {
                    outbox.is_flush_due = true;
                }
            }
            () = &mut flush_timer, if outbox.is_waiting() => outbox.is_flush_due = true,
            () = &mut close_timer, if is_owner_closed => break,
            // Send a batch if frames are due, or if there are credits to grant.
            slot = outgoing.reserve(), if outbox.is_flush_due || slots.ungranted_credits > 0 => {
                let Ok(slot) = slot else { return Ok(()) };
                let granted = std::mem::take(&mut slots.ungranted_credits);
                slot.send(outbox.take_batch(granted));
            }
        }
    }
    drop(outgoing);
    await_peer_close(incoming, &stop).await;
    Ok(())
}

/// Waits until the peer has seen this side's end of stream. Resetting the stream earlier would lose frames in flight.
async fn await_peer_close<In>(mut incoming: impl Stream<Item = Result<In, Status>> + Unpin, stop: &CancellationToken) {
    let ended = async { while let Some(Ok(_)) = incoming.next().await {} };
    tokio::select! {
        () = ended => {}
        () = sleep(CALL_TIMEOUT) => {}
        () = stop.cancelled() => {}
    }
}

/// The frames waiting to be sent, at most [`BATCH_FRAMES_MAX`].
struct Outbox<B: Batch> {
    frames: VecDeque<B::Frame>,
    /// The highest urgency among the frames.
    urgency: Option<Urgency>,
    /// Whether the frames must be sent as soon as the stream takes a batch.
    is_flush_due: bool,
    /// Whether the peer has announced that it understands [runs](super::runs).
    packs_runs: bool,
    /// How many more frames the peer allows this side to send. A frame uses its credit when it enters the outbox.
    credits: usize,
    pacing: Pacing,
}

impl<B: Batch> Default for Outbox<B> {
    fn default() -> Self {
        Self {
            frames: VecDeque::new(),
            urgency: None,
            packs_runs: false,
            is_flush_due: false,
            credits: 0,
            pacing: Pacing::default(),
        }
    }
}

impl<B: Batch> Outbox<B> {
    /// How many frames may be added. Zero once a flush is due, so that nothing delays the flush.
    fn free_capacity(&self) -> usize {
        if self.is_flush_due { 0 } else { self.credits.min(BATCH_FRAMES_MAX - self.frames.len()) }
    }

    fn add(&mut self, frame: B::Frame) {
        self.credits -= 1;
        self.urgency = self.urgency.max(Some(B::urgency(&frame)));
        self.frames.push_back(frame);
        self.is_flush_due |= self.frames.len() >= WAITING_FRAMES_MAX;
    }

    /// Moves all of `frames` into the outbox, and schedules the flush: at once, or by setting `flush_timer`.
    fn add_all<S>(&mut self, frames: &mut Vec<S>, flush_timer: Pin<&mut Sleep>)
    where
        B::Frame: From<S>,
    {
        let urgency_before = self.urgency;
        for frame in frames.drain(..) {
            self.add(B::Frame::from(frame));
        }
        // The batch's deadline changes only if a new frame is more urgent than all that are already waiting.
        let has_become_more_urgent = self.urgency > urgency_before;
        if has_become_more_urgent && let Some(urgency) = self.urgency {
            match self.pacing.deadline(urgency, Instant::now()) {
                Some(deadline) => flush_timer.reset(deadline),
                None => self.is_flush_due = true,
            }
        }
    }

    /// Lets all runnable tasks send their frames, and adds as many as fit to the batch that is due. Under load, larger
    /// batches are the main way to save CPU.
    async fn fill_before_flush<S>(&mut self, from_owner: &mut mpsc::Receiver<S>)
    where
        B::Frame: From<S>,
    {
        yield_now().await;
        while self.credits > 0 && self.frames.len() < BATCH_FRAMES_MAX {
            let Ok(frame) = from_owner.try_recv() else { break };
            self.add(B::Frame::from(frame));
        }
    }

    /// Whether frames are waiting for the flush timer.
    fn is_waiting(&self) -> bool {
        !self.is_flush_due && !self.frames.is_empty()
    }

    /// Removes one batch of frames from the outbox, which also grants `granted_credits` to the peer. Frames that do not
    /// fit must be sent without delay in the next batch.
    fn take_batch(&mut self, granted_credits: u32) -> B {
        self.pacing.record_batch(Instant::now());
        let batch = next_batch(&mut self.frames, granted_credits, self.packs_runs);
        self.is_flush_due = !self.frames.is_empty();
        self.urgency = None;
        batch
    }
}

/// Capacity in the link's local receive channel that is reserved for the peer's frames.
struct ReservedSlots<'a, R> {
    /// The reserved slots, in steps of [`CREDITS_PER_GRANT`]. The oldest step is used first.
    permits: VecDeque<PermitIterator<'a, R>>,
    /// How many reserved channel slots have not yet been granted to the peer as flow-control credits.
    ungranted_credits: u32,
}

impl<R> Default for ReservedSlots<'_, R> {
    fn default() -> Self {
        Self { permits: VecDeque::new(), ungranted_credits: 0 }
    }
}

impl<'a, R> ReservedSlots<'a, R> {
    fn add(&mut self, permits: PermitIterator<'a, R>) {
        self.permits.push_back(permits);
        self.ungranted_credits += CREDITS_PER_GRANT as u32;
    }

    /// Puts the peer's frames into the link's local receive channel, using one reserved channel slot for each.
    fn deliver<F>(&mut self, frames: Vec<F>) -> Result<(), LinkBroken>
    where
        R: TryFrom<F, Error = MalformedMessage>,
    {
        for frame in frames {
            let frame = R::try_from(frame)?;
            while self.permits.front().is_some_and(|step| step.len() == 0) {
                self.permits.pop_front();
            }
            let slot = self.permits.front_mut().and_then(Iterator::next).ok_or(LinkBroken::NoCredit)?;
            slot.send(frame);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tokio_stream::wrappers::ReceiverStream;
    use tokio_util::task::TaskTracker;

    use super::*;
    use crate::attach::{ToManager, ToRouter};
    use crate::link::{self, ManagerLink};
    use crate::pacing::ACK_DELAY;
    use crate::proto::{self, to_manager};
    use crate::{Epoch, Sequence, SessionId, ShardId};

    /// A manager's link whose peer is simulated by the test.
    struct TestLink {
        manager_link: ManagerLink,
        sent_batches: mpsc::Receiver<proto::ToRouterBatch>,
        incoming: mpsc::Sender<Result<proto::ToManagerBatch, Status>>,
        pump_task: tokio::task::JoinHandle<Result<(), LinkBroken>>,
    }

    fn start_link() -> TestLink {
        let (manager_link, transport_end) = link::pair::<ToRouter, ToManager>();
        let (outgoing, sent_batches) = mpsc::channel(1);
        let (incoming, received) = mpsc::channel(1);
        let pumping = pump(transport_end, outgoing, ReceiverStream::new(received), CancellationToken::new());
        TestLink { manager_link, sent_batches, incoming, pump_task: TaskTracker::new().spawn(pumping) }
    }

    fn pong_batch(count: usize) -> proto::ToManagerBatch {
        let pong = proto::ToManager { frame: Some(to_manager::Frame::Pong(to_manager::Pong {})) };
        proto::ToManagerBatch { frames: vec![pong; count], credits: 0 }
    }

    async fn expect_credits(sent: &mut mpsc::Receiver<proto::ToRouterBatch>, expected: usize) {
        let mut sum = 0;
        while sum < expected {
            sum += sent.recv().await.expect("a batch").credits as usize;
        }
        assert_eq!(sum, expected);
    }

    #[tokio::test]
    async fn credits_are_granted_and_replenished_as_frames_are_read() {
        let mut test_link = start_link();
        expect_credits(&mut test_link.sent_batches, QUEUED_FRAMES_MAX).await;
        test_link.incoming.send(Ok(pong_batch(QUEUED_FRAMES_MAX))).await.expect("the pump runs");
        for _ in 0..CREDITS_PER_GRANT {
            test_link.manager_link.receiver.recv().await.expect("a frame");
        }
        expect_credits(&mut test_link.sent_batches, CREDITS_PER_GRANT).await;
    }

    #[tokio::test]
    async fn more_frames_than_granted_break_the_link() {
        let mut test_link = start_link();
        expect_credits(&mut test_link.sent_batches, QUEUED_FRAMES_MAX).await;
        test_link.incoming.send(Ok(pong_batch(QUEUED_FRAMES_MAX + 1))).await.expect("the pump runs");
        assert!(matches!(test_link.pump_task.await.expect("no panic"), Err(LinkBroken::NoCredit)));
    }

    #[tokio::test]
    async fn sent_frames_never_exceed_the_granted_credits() {
        let mut test_link = start_link();
        expect_credits(&mut test_link.sent_batches, QUEUED_FRAMES_MAX).await;
        for _ in 0..10 {
            test_link.manager_link.sender.send(ToRouter::Ping).await.expect("the link is up");
        }
        assert_eq!(grant_and_count_sent(3, &mut test_link).await, 3);
        assert_eq!(grant_and_count_sent(2, &mut test_link).await, 2);
        // The local side drops the link. Its queued frames still wait for credits.
        let (owner, _) = link::pair();
        drop(std::mem::replace(&mut test_link.manager_link, owner));
        assert_eq!(grant_and_count_sent(100, &mut test_link).await, 5);
        assert!(test_link.sent_batches.recv().await.is_none());
    }

    /// Grants `credits` and returns how many of the ten frames are then sent.
    async fn grant_and_count_sent(credits: u32, test_link: &mut TestLink) -> usize {
        let grant = proto::ToManagerBatch { frames: vec![], credits };
        test_link.incoming.send(Ok(grant)).await.expect("the pump runs");
        let mut frames = 0;
        while frames < credits.min(5) as usize {
            frames += test_link.sent_batches.recv().await.expect("a batch").frames.len();
        }
        frames
    }

    #[tokio::test(start_paused = true)]
    async fn ack_is_batched_with_the_next_frame_or_sent_alone_after_a_delay() {
        let mut test_link = start_link();
        expect_credits(&mut test_link.sent_batches, QUEUED_FRAMES_MAX).await;
        let grant = proto::ToManagerBatch { frames: vec![], credits: 10 };
        test_link.incoming.send(Ok(grant)).await.expect("the pump runs");
        let session = SessionId { shard: ShardId(0), number: 1 };
        let delivered = |number| ToRouter::Delivered { session, epoch: Epoch(1), sequence: Sequence(number) };
        let started = Instant::now();
        test_link.manager_link.sender.send(delivered(1)).await.expect("the link is up");
        for _ in 0..10 {
            yield_now().await;
        }
        assert!(test_link.sent_batches.try_recv().is_err(), "the ack is delayed");
        test_link.manager_link.sender.send(ToRouter::Ping).await.expect("the link is up");
        assert_eq!(test_link.sent_batches.recv().await.expect("a batch").frames.len(), 2);
        assert!(started.elapsed() < ACK_DELAY);
        test_link.manager_link.sender.send(delivered(2)).await.expect("the link is up");
        assert_eq!(test_link.sent_batches.recv().await.expect("a batch").frames.len(), 1);
        assert!(started.elapsed() >= ACK_DELAY);
        // The local side drops the link, so no further frame can follow.
        let started = Instant::now();
        test_link.manager_link.sender.send(delivered(3)).await.expect("the link is up");
        let (owner, _) = link::pair();
        drop(std::mem::replace(&mut test_link.manager_link, owner));
        assert_eq!(test_link.sent_batches.recv().await.expect("a batch").frames.len(), 1);
        assert!(test_link.sent_batches.recv().await.is_none());
        assert!(started.elapsed() < ACK_DELAY);
    }

    #[tokio::test]
    async fn a_malformed_frame_breaks_the_link() {
        let mut test_link = start_link();
        expect_credits(&mut test_link.sent_batches, QUEUED_FRAMES_MAX).await;
        let batch = proto::ToManagerBatch { frames: vec![proto::ToManager { frame: None }], credits: 0 };
        test_link.incoming.send(Ok(batch)).await.expect("the pump runs");
        assert!(matches!(test_link.pump_task.await.expect("no panic"), Err(LinkBroken::Malformed(_))));
        assert!(test_link.manager_link.receiver.recv().await.is_none());
        test_link.manager_link.sender.closed().await;
    }
}

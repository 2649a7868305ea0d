//! Moves frames between a [`Link`] and a gRPC stream of batches. The pump's task receives, and the
//! [send queue](super::send_queue) sends. A link's *owner* is the local code that sends and receives its frames.
//!
//! Flow control uses credits: the peer may send one frame for each slot that this side has reserved in the link's local
//! receive channel. Slots are reserved in steps of [`CREDITS_PER_GRANT`], and each step is granted to the peer once its
//! slots are free. If the local code does not read, the peer therefore stops after [`QUEUED_FRAMES_MAX`] frames, and no
//! buffer in between grows.
//!
//! ```text
//! owner → Link channel (FRAMES_MAX) → send queue (BATCH_FRAMES_MAX) → one batch → HTTP/2   while there are credits
//! owner ← Link channel (FRAMES_MAX) ← one batch ← HTTP/2                                   as many as were granted
//! ```
//!
//! The link ends when either side drops its half, the gRPC stream ends or breaks, or the peer sends a malformed frame
//! or exceeds its credits. Both halves then close, and each side notices. Frames that a side sent before dropping its
//! half are still delivered if the peer takes them within [`CALL_TIMEOUT`]. When the process stops, they are discarded.

use std::collections::VecDeque;
use std::pin::pin;

use futures_util::{Stream, StreamExt};
use tokio::sync::mpsc;
use tokio::sync::mpsc::PermitIterator;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::CALL_TIMEOUT;
use super::batch::{Batch, unpack};
use super::send_queue::{self, Batches, SendQueueHandle};
use crate::convert::MalformedMessage;
use crate::link::{self, Link, QUEUED_FRAMES_MAX};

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

/// The transport's end of a link, which sends frames of type `S` in batches of type `Out`, and receives frames of type
/// `R`. Dropping it ends the link.
pub(super) struct Pump<S, R, Out: Batch> {
    // The owner's sender closes before its receiver does.
    queue: SendQueueHandle<S, Out>,
    to_owner: mpsc::Sender<R>,
}

impl<S, R, Out: Batch> Pump<S, R, Out> {
    /// Creates a link. Returns the owner's end, the batches to send, and the pump.
    pub(super) fn new_link() -> (Link<S, R>, Batches<S, Out>, Self) {
        let (owner_end, Link { sender: to_owner, receiver: from_owner }) = link::pair();
        let (queue, batches) = send_queue::new(from_owner);
        (owner_end, batches, Self { queue, to_owner })
    }

    /// Handles the peer's batches until the link ends.
    ///
    /// # Errors
    /// The link ended without either side closing it.
    pub(super) async fn run<In>(
        self,
        incoming: impl Stream<Item = Result<In, Status>> + Unpin,
        stop: CancellationToken,
    ) -> Result<(), LinkBroken>
    where
        In: Batch,
        R: TryFrom<In::Frame, Error = MalformedMessage>,
    {
        stop.run_until_cancelled(self.receive(incoming)).await.unwrap_or(Ok(()))
    }

    async fn receive<In>(&self, mut incoming: impl Stream<Item = Result<In, Status>> + Unpin) -> Result<(), LinkBroken>
    where
        In: Batch,
        R: TryFrom<In::Frame, Error = MalformedMessage>,
    {
        let mut slots = ReservedSlots { permits: VecDeque::new() };
        let mut reservation = pin!(self.to_owner.reserve_many(CREDITS_PER_GRANT));
        loop {
            tokio::select! {
                biased;
                permits = &mut reservation => {
                    // This fails once the owner has dropped its receiver.
                    let Ok(permits) = permits else { break };
                    slots.permits.push_back(permits);
                    self.queue.grant_credits(CREDITS_PER_GRANT as u32);
                    reservation.set(self.to_owner.reserve_many(CREDITS_PER_GRANT));
                }
                batch = incoming.next() => {
                    let Some(batch) = batch.transpose()? else { return Ok(()) };
                    slots.deliver(self.take_credits(batch))?;
                }
            }
        }
        self.close(incoming).await;
        Ok(())
    }

    /// Passes a batch's credits to the send queue, and returns its frames.
    fn take_credits<In: Batch>(&self, batch: In) -> Vec<In::Frame> {
        let takes_runs = batch.takes_runs();
        let (frames, credits) = unpack(batch);
        if credits > 0 {
            self.queue.add_credits(credits, takes_runs);
        }
        frames
    }

    /// Lets the last queued frames leave, and waits until the peer has seen their end. Resetting the stream earlier
    /// would lose frames in flight.
    async fn close<In: Batch>(&self, mut incoming: impl Stream<Item = Result<In, Status>> + Unpin) {
        self.queue.close();
        let peer_closed = async {
            while let Some(Ok(batch)) = incoming.next().await {
                self.take_credits(batch);
            }
        };
        let _ = timeout(CALL_TIMEOUT, peer_closed).await;
    }
}

/// Capacity in the link's local receive channel that is reserved for the peer's frames.
struct ReservedSlots<'a, R> {
    /// The reserved slots, in steps of [`CREDITS_PER_GRANT`]. The oldest step is used first.
    permits: VecDeque<PermitIterator<'a, R>>,
}

impl<R> ReservedSlots<'_, R> {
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
    use futures_util::FutureExt;
    use tokio::task::yield_now;
    use tokio::time::Instant;
    use tokio_stream::wrappers::ReceiverStream;
    use tokio_util::task::TaskTracker;

    use super::*;
    use crate::attach::{ToManager, ToRouter};
    use crate::link::ManagerLink;
    use crate::pacing::ACK_DELAY;
    use crate::proto::{self, to_manager};
    use crate::{Epoch, Sequence, SessionId, ShardId};

    /// A manager's link whose peer is simulated by the test.
    struct TestLink {
        manager_link: ManagerLink,
        sent_batches: Batches<ToRouter, proto::ToRouterBatch>,
        incoming: mpsc::Sender<Result<proto::ToManagerBatch, Status>>,
        pump_task: tokio::task::JoinHandle<Result<(), LinkBroken>>,
    }

    fn start_link() -> TestLink {
        let (manager_link, sent_batches, pump) = Pump::<ToRouter, ToManager, _>::new_link();
        let (incoming, received) = mpsc::channel(1);
        let pumping = pump.run(ReceiverStream::new(received), CancellationToken::new());
        TestLink { manager_link, sent_batches, incoming, pump_task: TaskTracker::new().spawn(pumping) }
    }

    fn pong_batch(count: usize) -> proto::ToManagerBatch {
        let pong = proto::ToManager { frame: Some(to_manager::Frame::Pong(to_manager::Pong {})) };
        proto::ToManagerBatch { frames: vec![pong; count], credits: 0 }
    }

    async fn expect_credits(sent: &mut Batches<ToRouter, proto::ToRouterBatch>, expected: usize) {
        let mut sum = 0;
        while sum < expected {
            sum += sent.next().await.expect("a batch").credits as usize;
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
        assert!(test_link.sent_batches.next().await.is_none());
    }

    /// Grants `credits` and returns how many of the ten frames are then sent.
    async fn grant_and_count_sent(credits: u32, test_link: &mut TestLink) -> usize {
        let grant = proto::ToManagerBatch { frames: vec![], credits };
        test_link.incoming.send(Ok(grant)).await.expect("the pump runs");
        let mut frames = 0;
        while frames < credits.min(5) as usize {
            frames += test_link.sent_batches.next().await.expect("a batch").frames.len();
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
            assert!(test_link.sent_batches.next().now_or_never().is_none(), "the ack is delayed");
        }
        test_link.manager_link.sender.send(ToRouter::Ping).await.expect("the link is up");
        assert_eq!(test_link.sent_batches.next().await.expect("a batch").frames.len(), 2);
        assert!(started.elapsed() < ACK_DELAY);
        test_link.manager_link.sender.send(delivered(2)).await.expect("the link is up");
        assert_eq!(test_link.sent_batches.next().await.expect("a batch").frames.len(), 1);
        assert!(started.elapsed() >= ACK_DELAY);
        // The local side drops the link, so no further frame can follow.
        let started = Instant::now();
        test_link.manager_link.sender.send(delivered(3)).await.expect("the link is up");
        let (owner, _) = link::pair();
        drop(std::mem::replace(&mut test_link.manager_link, owner));
        assert_eq!(test_link.sent_batches.next().await.expect("a batch").frames.len(), 1);
        assert!(test_link.sent_batches.next().await.is_none());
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

//! Queues the replies to stanzas that another router has forwarded to this one.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use vesta_wire::ShardId;
use vesta_wire::attach::Leader;
use vesta_wire::forward::{FromOwner, REQUESTS_PER_DONE_FRAME_MAX};
use vesta_wire::pacing::{Pacing, Urgency, WAITING_FRAMES_MAX};
use vesta_xmpp::hash::HashSet;

use crate::config::QueueLimits;

/// A link counts as congested when more of its stanzas than this are unanswered.
const CONGESTION_THRESHOLD: usize = QueueLimits::DEFAULT.pending_stanzas / 64;

/// The replies queued for one link. Their number is bounded by the capacity of the other router's forwarding queues.
pub struct ForwardReplies {
    leader_of: Box<dyn Fn(ShardId) -> Leader + Send + Sync>,
    state: Mutex<ReplyQueue>,
    /// Notified when there are replies to send.
    wake: Notify,
    /// Notified when the queued replies should wait no longer.
    flush: Notify,
}

#[derive(Default)]
struct ReplyQueue {
    /// The replies other than `Done`.
    queue: Vec<FromOwner>,
    /// The request numbers of the finished frames that no `Done` reply has covered yet.
    done_numbers: Vec<u64>,
    /// Shards with a refused frame. Their later frames are refused too, until the sending router starts to retransmit.
    refused_shards: HashSet<ShardId>,
}

impl ForwardReplies {
    pub fn new(leader_of: impl Fn(ShardId) -> Leader + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self {
            leader_of: Box::new(leader_of),
            state: Mutex::default(),
            wake: Notify::new(),
            flush: Notify::new(),
        })
    }

    /// Whether too many frames are unanswered. Each one's guard holds a reference to `self`, so the reference count
    /// gives their number.
    pub fn is_congested(self: &Arc<Self>) -> bool {
        Arc::strong_count(self) > CONGESTION_THRESHOLD
    }

    /// Queues the ack of a frame. The first ack starts a batch, and a full batch is sent without further delay.
    pub fn send_done(&self, number: u64) {
        let mut state = self.state.lock();
        state.done_numbers.push(number);
        match state.done_numbers.len() {
            1 => self.wake.notify_one(),
            WAITING_FRAMES_MAX => self.flush.notify_one(),
            _ => {}
        }
    }

    /// Refuses a frame, and all later frames for its shard until the sending router starts to retransmit.
    pub fn refuse(&self, request_number: u64, shard: ShardId) {
        let leader = (self.leader_of)(shard);
        self.state.lock().refused_shards.insert(shard);
        self.send(FromOwner::NotLeader { request_number, leader });
    }

    /// Queues a reply, and has the current batch sent without further delay.
    pub fn send(&self, reply: FromOwner) {
        self.state.lock().queue.push(reply);
        self.flush.notify_one();
        self.wake.notify_one();
    }

    /// Whether a frame for `shard` may be processed. `is_restart` marks the start of a retransmission, which ends the
    /// refusal of that shard's frames.
    pub fn accepts_frame(&self, shard: ShardId, is_restart: bool) -> bool {
        let mut state = self.state.lock();
        if is_restart {
            state.refused_shards.remove(&shard);
        }
        !state.refused_shards.contains(&shard)
    }

    /// Waits for replies, and returns them as one batch.
    ///
    /// Requests finish in any order. Their acks are therefore delayed here rather than on the link, so that one `Done`
    /// reply can cover a long range of request numbers.
    pub async fn next_batch(&self, pacing: &mut Pacing) -> Vec<FromOwner> {
        self.wake.notified().await;
        if let Some(deadline) = pacing.deadline(Urgency::Ack, Instant::now()) {
            let _ = tokio::time::timeout_at(deadline, self.flush.notified()).await;
        }
        pacing.record_batch(Instant::now());
        let mut state = self.state.lock();
        let mut replies = std::mem::take(&mut state.queue);
        let mut done = std::mem::take(&mut state.done_numbers);
        drop(state);
        done.sort_unstable();
        let consecutive_runs = done.chunk_by(|one, next| next - one == 1);
        let ranges = consecutive_runs.flat_map(|run| run.chunks(REQUESTS_PER_DONE_FRAME_MAX as usize));
        for range in ranges {
            let first = range[0];
            let last = range[range.len() - 1];
            replies.push(FromOwner::Done { request_numbers: first..=last });
        }
        replies
    }
}

impl std::fmt::Debug for ForwardReplies {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Answers").field("waiting", &self.state.lock().queue.len()).finish_non_exhaustive()
    }
}

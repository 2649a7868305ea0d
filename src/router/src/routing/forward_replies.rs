//! Queues the replies to stanzas that another router has forwarded to this one.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use vesta_wire::ShardId;
use vesta_wire::attach::Leader;
use vesta_wire::forward::{FromOwner, REQUESTS_PER_DONE_FRAME_MAX};
use vesta_xmpp::hash::HashSet;

use crate::config::QueueLimits;

/// A link counts as congested when more of its stanzas than this are unanswered.
const CONGESTION_THRESHOLD: usize = QueueLimits::DEFAULT.pending_stanzas / 64;

/// The replies queued for one link. Their number is bounded by the capacity of the other router's forwarding queues.
pub struct ForwardReplies {
    leader_of: Box<dyn Fn(ShardId) -> Leader + Send + Sync>,
    state: Mutex<ReplyQueue>,
    wake: Notify,
}

#[derive(Default)]
struct ReplyQueue {
    queue: Vec<FromOwner>,
    /// Shards with a refused frame. Their later frames are refused too, until the sending router starts to retransmit.
    refused_shards: HashSet<ShardId>,
}

impl ReplyQueue {
    fn add(&mut self, reply: FromOwner) {
        match (self.queue.last_mut(), &reply) {
            (Some(FromOwner::Done { request_numbers }), FromOwner::Done { request_numbers: next })
                if request_numbers.end().checked_add(1) == Some(*next.start())
                    && next.end() - request_numbers.start() < REQUESTS_PER_DONE_FRAME_MAX.into() =>
            {
                *request_numbers = *request_numbers.start()..=*next.end();
            }
            _ => self.queue.push(reply),
        }
    }
}

impl ForwardReplies {
    pub fn new(leader_of: impl Fn(ShardId) -> Leader + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self { leader_of: Box::new(leader_of), state: Mutex::default(), wake: Notify::new() })
    }

    /// Whether too many frames are unanswered. Each one's guard holds a reference to `self`, so the reference count gives their number.
    pub fn is_congested(self: &Arc<Self>) -> bool {
        Arc::strong_count(self) > CONGESTION_THRESHOLD
    }

    pub fn send_done(&self, number: u64) {
        self.send(FromOwner::Done { request_numbers: number..=number });
    }

    /// Refuses a frame, and all later frames for its shard until the sending router starts to retransmit.
    pub fn refuse(&self, request_number: u64, shard: ShardId) {
        let leader = (self.leader_of)(shard);
        self.state.lock().refused_shards.insert(shard);
        self.send(FromOwner::NotLeader { request_number, leader });
    }

    pub fn send(&self, reply: FromOwner) {
        self.state.lock().add(reply);
        self.wake.notify_one();
    }

    pub fn accepts_frame(&self, shard: ShardId, is_restart: bool) -> bool {
        let mut state = self.state.lock();
        if is_restart {
            state.refused_shards.remove(&shard);
        }
        !state.refused_shards.contains(&shard)
    }

    pub async fn next_batch(&self) -> Vec<FromOwner> {
        self.wake.notified().await;
        std::mem::take(&mut self.state.lock().queue)
    }
}

impl std::fmt::Debug for ForwardReplies {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Answers").field("waiting", &self.state.lock().queue.len()).finish_non_exhaustive()
    }
}

//! A replica's heartbeat and election timers. A leader sends heartbeats, and a follower that has had no contact with a leader for too long
//! starts an election.
//!
//! openraft's ticks are off, because they would poll each group twenty times a second. Here a replica sleeps until a timer expires. In an
//! idle cluster of 64 shards, ticks would be most of the routers' work (ARCHITECTURE.md §7).
//!
//! If the leader's process has exited, followers skip the election timeout and start elections at once, one after the other
//! ([`LastContact::record_leader_exit`]).
//!
//! This module chooses only the timing. openraft decides who may be a candidate, who gets a vote and whose lease holds. Even when
//! triggered, it starts no election while the leader has been in contact within the lease.

use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Raft, ServerState};
use parking_lot::Mutex;
use tokio::sync::Notify;
use vesta_wire::raft::GroupId;

use super::machine::{Machine, StateMachine};
use super::settings::RaftSettings;
use super::types::Types;
use crate::clock;

/// The time of a replica's last contact with its leader, if any.
#[derive(Clone, Default)]
pub(crate) struct Heard(Arc<Inner>);

#[derive(Default)]
struct Inner {
    last: Mutex<Option<Instant>>,
    is_gone: Notify,
}

impl Heard {
    /// Records contact with the leader.
    pub(crate) fn now(&self) {
        *self.0.last.lock() = Some(clock::instant());
    }

    /// Whether the last contact was within `time`.
    pub(crate) fn is_within(&self, time: Duration) -> bool {
        self.0.last.lock().is_some_and(|last| clock::instant() < last + time)
    }

    /// Records that the leader's process has exited.
    pub(crate) fn nobody(&self) {
        *self.0.last.lock() = None;
        self.0.is_gone.notify_one();
    }
}

/// Runs a replica's timers until it stops.
pub(crate) async fn run<M: Machine>(
    group: GroupId,
    raft: Raft<Types, StateMachine<M>>,
    heard: Heard,
    settings: RaftSettings,
) {
    let mut server = raft.server_metrics();
    let mut election_timer = ElectionTimer::after_start(&settings);
    loop {
        let (state, is_alone) = {
            let server = server.borrow_and_update();
            (server.state, server.membership_config.nodes().count() == 1)
        };
        let wait = match state {
            ServerState::Leader if !is_alone => until_beat(settings.heartbeat),
            ServerState::Follower | ServerState::Candidate => election_timer.left(&heard, settings.lease()),
            ServerState::Leader | ServerState::Learner | ServerState::Shutdown => Duration::MAX,
        };
        tokio::select! {
            changed = server.changed() => match changed {
                // The vote, the leader or the membership changed. Restart the election timeout.
                Ok(()) => {
                    election_timer = ElectionTimer::new(&settings);
                    continue;
                }
                Err(_) => return,
            },
            () = heard.0.is_gone.notified() => {
                let left: Vec<_> = {
                    let server = server.borrow_watched();
                    server.membership_config.voter_ids().filter(|it| Some(*it) != server.current_leader).collect()
                };
                election_timer = ElectionTimer::in_turn(place(group, *raft.node_id(), &left), &settings);
                continue;
            }
            () = tokio::time::sleep(wait) => {}
        }
        let asked = if state == ServerState::Leader {
            raft.trigger().heartbeat().await
        } else if election_timer.left(&heard, settings.lease()).is_zero() {
            election_timer = ElectionTimer::new(&settings);
            raft.trigger().elect(true).await
        } else {
            continue;
        };
        if asked.is_err() {
            return;
        }
    }
}

/// The election timeout of a replica that does not lead.
struct ElectionTimer {
    since: Instant,
    timeout: Duration,
}

impl ElectionTimer {
    /// A new random timeout for each wait, so that two followers rarely start elections at the same time.
    fn new(settings: &RaftSettings) -> Self {
        let (shortest, longest) = settings.election_timeout;
        ElectionTimer { since: clock::instant(), timeout: clock::between(shortest, longest) }
    }

    /// A short timeout after start-up. An existing leader makes contact soon, and there is none if all nodes have just started.
    fn after_start(settings: &RaftSettings) -> Self {
        ElectionTimer { since: clock::instant(), timeout: clock::between(Duration::ZERO, settings.heartbeat) }
    }

    /// A staggered timeout after the leader has exited. The first candidate waits until the others have noticed too, and each later one
    /// until its predecessor should have been elected.
    fn in_turn(place: u32, settings: &RaftSettings) -> Self {
        ElectionTimer { since: clock::instant(), timeout: settings.heartbeat / 4 + settings.heartbeat / 2 * place }
    }

    /// The remaining time. The timeout starts only once the last leader's lease has expired.
    fn left(&self, heard: &Heard, lease: Duration) -> Duration {
        let heard = *heard.0.last.lock();
        let from = heard.map_or(self.since, |heard| self.since.max(heard + lease));
        (from + self.timeout).saturating_duration_since(clock::instant())
    }
}

/// A node's position, from 0, in the order in which the remaining voters start elections. The order differs per group, so that a lost
/// router's groups get different leaders.
fn place(group: GroupId, node: u64, left: &[u64]) -> u32 {
    let count = left.len().max(1) as u32;
    let place = left.iter().position(|voter| *voter == node).unwrap_or_default() as u32;
    (place + group.0 % count) % count
}

/// Time until the next heartbeat. All leaders in this process send theirs at the same moment, so that heartbeats to one router are batched
/// (`vesta_wire::grpc`).
fn until_beat(every: Duration) -> Duration {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(clock::instant);
    let since = clock::instant().saturating_duration_since(*ORIGIN).as_nanos();
    let every = every.as_nanos().max(1);
    Duration::from_nanos(u64::try_from(every - since % every).unwrap_or(u64::MAX))
}

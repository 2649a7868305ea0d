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
pub(crate) struct LastContact(Arc<Inner>);

#[derive(Default)]
struct Inner {
    last: Mutex<Option<Instant>>,
    leader_exited: Notify,
}

impl LastContact {
    /// Records contact with the leader.
    pub(crate) fn record(&self) {
        *self.0.last.lock() = Some(clock::instant());
    }

    /// Whether the last contact was within `time`.
    pub(crate) fn is_within(&self, time: Duration) -> bool {
        self.0.last.lock().is_some_and(|last| clock::instant() < last + time)
    }

    /// Records that the leader's process has exited.
    pub(crate) fn record_leader_exit(&self) {
        *self.0.last.lock() = None;
        self.0.leader_exited.notify_one();
    }
}

/// Runs a replica's timers until it stops.
pub(crate) async fn run<M: Machine>(
    group: GroupId,
    raft: Raft<Types, StateMachine<M>>,
    last_contact: LastContact,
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
            ServerState::Leader if !is_alone => until_next_heartbeat(settings.heartbeat),
            ServerState::Follower | ServerState::Candidate => election_timer.remaining(&last_contact, settings.lease()),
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
            () = last_contact.0.leader_exited.notified() => {
                let survivors: Vec<_> = {
                    let server = server.borrow_watched();
                    server.membership_config.voter_ids().filter(|it| Some(*it) != server.current_leader).collect()
                };
                election_timer = ElectionTimer::staggered(election_rank(group, *raft.node_id(), &survivors), &settings);
                continue;
            }
            () = tokio::time::sleep(wait) => {}
        }
        let triggered = if state == ServerState::Leader {
            raft.trigger().heartbeat().await
        } else if election_timer.remaining(&last_contact, settings.lease()).is_zero() {
            election_timer = ElectionTimer::new(&settings);
            raft.trigger().elect(true).await
        } else {
            continue;
        };
        if triggered.is_err() {
            return;
        }
    }
}

/// The election timeout of a replica that does not lead.
struct ElectionTimer {
    started_at: Instant,
    timeout: Duration,
}

impl ElectionTimer {
    /// A new random timeout for each wait, so that two followers rarely start elections at the same time.
    fn new(settings: &RaftSettings) -> Self {
        let (shortest, longest) = settings.election_timeout;
        ElectionTimer { started_at: clock::instant(), timeout: clock::random_duration(shortest, longest) }
    }

    /// A short timeout after start-up. An existing leader makes contact soon, and there is none if all nodes have just started.
    fn after_start(settings: &RaftSettings) -> Self {
        ElectionTimer {
            started_at: clock::instant(),
            timeout: clock::random_duration(Duration::ZERO, settings.heartbeat),
        }
    }

    /// A staggered timeout after the leader has exited. The first candidate waits until the others have noticed too, and each later one
    /// until its predecessor should have been elected.
    fn staggered(rank: u32, settings: &RaftSettings) -> Self {
        ElectionTimer { started_at: clock::instant(), timeout: settings.heartbeat / 4 + settings.heartbeat / 2 * rank }
    }

    /// The remaining time. The timeout starts only once the last leader's lease has expired.
    fn remaining(&self, last_contact: &LastContact, lease: Duration) -> Duration {
        let last_contact = *last_contact.0.last.lock();
        let from = last_contact.map_or(self.started_at, |last_contact| self.started_at.max(last_contact + lease));
        (from + self.timeout).saturating_duration_since(clock::instant())
    }
}

/// A node's position, from 0, in the order in which the remaining voters start elections. The order differs per group, so that a lost
/// router's groups get different leaders.
fn election_rank(group: GroupId, node: u64, survivors: &[u64]) -> u32 {
    let count = survivors.len().max(1) as u32;
    let index = survivors.iter().position(|voter| *voter == node).unwrap_or_default() as u32;
    (index + group.0 % count) % count
}

/// Time until the next heartbeat. All leaders in this process send theirs at the same moment, so that heartbeats to one router are batched
/// (`vesta_wire::grpc`).
fn until_next_heartbeat(interval: Duration) -> Duration {
    static FIRST_HEARTBEAT_AT: LazyLock<Instant> = LazyLock::new(clock::instant);
    let since = clock::instant().saturating_duration_since(*FIRST_HEARTBEAT_AT).as_nanos();
    let interval = interval.as_nanos().max(1);
    Duration::from_nanos(u64::try_from(interval - since % interval).unwrap_or(u64::MAX))
}

//! A replica's heartbeat and election timers. A leader sends heartbeats, and a follower that has had no contact with a
//! leader for too long starts an election.
//!
//! openraft's timers are off, because they know nothing of shared heartbeats. Here a replica sleeps until a timer
//! expires, and a leader until [`super::heartbeats`] finds that its group needs a heartbeat of its own.
//!
//! If the leader's process has exited, followers skip the election timeout and start elections at once, one after the
//! other ([`LastLeaderContact::record_leader_exit`]).
//!
//! A refused connection to the leader counts as such an exit. If a firewall sent the refusal, the old leader is still
//! running, so two leaders overlap briefly and the newer one wins.
//!
//! This module chooses only the timing. openraft decides who may be a candidate, who gets a vote and whose lease holds.
//! Even when triggered, it starts no election while the leader has been in contact within the lease.

use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::async_runtime::watch::WatchReceiver;
use openraft::error::Fatal;
use openraft::raft::VoteRequest;
use openraft::{Raft, ServerState};
use parking_lot::Mutex;
use tokio::sync::Notify;
use vesta_wire::NodeId;
use vesta_wire::raft::GroupId;

use super::leadership::TransferTerm;
use super::machine::{Machine, StateMachine};
use super::settings::RaftSettings;
use super::types::{Types, Vote};
use crate::clock;

/// The argument with which openraft begins an election with a pre-vote.
const WITH_PRE_VOTE: bool = true;

/// The time of a replica's last contact with its leader, if any.
#[derive(Clone, Default)]
pub(crate) struct LastLeaderContact(Arc<Inner>);

#[derive(Default)]
struct Inner {
    last_contact: Mutex<Option<Contact>>,
    leader_exited: Notify,
}

#[derive(Clone, Copy)]
struct Contact {
    at: Instant,
    /// The leader and its term, if the contact was an AppendEntries.
    leader: Option<(NodeId, u64)>,
}

impl LastLeaderContact {
    /// Records contact with the leader. Only the contact of an AppendEntries names the leader, and can be renewed.
    pub(crate) fn record(&self, leader: Option<(NodeId, u64)>) {
        *self.0.last_contact.lock() = Some(Contact { at: clock::monotonic_now(), leader });
    }

    /// Records a shared heartbeat, if the same leader's last contact in the same term was within `lease`. Returns
    /// whether it was.
    pub(crate) fn renew(&self, leader: NodeId, term: u64, lease: Duration) -> bool {
        let mut last_contact = self.0.last_contact.lock();
        let now = clock::monotonic_now();
        let Some(contact) = last_contact.as_mut() else { return false };
        let is_renewable = contact.leader == Some((leader, term)) && now < contact.at + lease;
        if is_renewable {
            contact.at = now;
        }
        is_renewable
    }

    fn time(&self) -> Option<Instant> {
        self.0.last_contact.lock().map(|contact| contact.at)
    }

    /// The time until the leader's lease ends, unless it has ended.
    fn remaining_lease(&self, lease: Duration) -> Option<Duration> {
        let remaining = (self.time()? + lease).saturating_duration_since(clock::monotonic_now());
        if remaining.is_zero() { None } else { Some(remaining) }
    }

    /// Whether the last contact was within `time`.
    pub(crate) fn is_within(&self, time: Duration) -> bool {
        self.time().is_some_and(|last| clock::monotonic_now() < last + time)
    }

    /// Records that the leader's process has exited.
    pub(crate) fn record_leader_exit(&self) {
        *self.0.last_contact.lock() = None;
        self.0.leader_exited.notify_one();
    }
}

/// Runs a replica's timers until it stops. Each round sleeps until the timer of the replica's role expires, and then
/// sends a heartbeat, starts an election, or aborts a leadership transfer that has taken longer than a lease.
pub(crate) async fn run<M: Machine>(
    group: GroupId,
    raft: Raft<Types, StateMachine<M>>,
    last_contact: LastLeaderContact,
    heartbeat_due: Arc<Notify>,
    transfer_term: TransferTerm,
    settings: RaftSettings,
) {
    let mut server = raft.server_metrics();
    let mut election_timer = ElectionTimer::after_start(&settings);
    // How long the leadership transfer in progress has taken so far.
    let mut transfer_time = Duration::ZERO;
    loop {
        let (state, is_alone) = {
            let server = server.borrow_and_update();
            (server.state, server.membership_config.nodes().count() == 1)
        };
        // The groups of one leader get their heartbeats together. Waking at the end of the lease, and not after each
        // group's random timeout, lets an idle node check them all at once.
        let election_wait = last_contact
            .remaining_lease(settings.lease_duration())
            .unwrap_or_else(|| election_timer.remaining(&last_contact, settings.lease_duration()));
        let expiry = async {
            match state {
                ServerState::Leader if !is_alone => {
                    heartbeat_due.notified().await;
                    let phase = heartbeat_phase(group, settings.heartbeat_interval);
                    if !phase.is_zero() {
                        tokio::time::sleep(phase).await;
                    }
                }
                ServerState::Follower | ServerState::Candidate => tokio::time::sleep(election_wait).await,
                // A leader without other members sends no heartbeats, and a learner starts no elections.
                ServerState::Leader | ServerState::Learner | ServerState::Shutdown => std::future::pending().await,
            }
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
                let rank = election_rank(group, *raft.node_id(), &survivors);
                election_timer = ElectionTimer::staggered(rank, &settings);
                continue;
            }
            () = expiry => {}
        }
        let term = raft.metrics().borrow_watched().current_term;
        let is_transferring = state == ServerState::Leader && transfer_term.is_in_progress(term);
        transfer_time = if is_transferring { transfer_time + settings.heartbeat_interval } else { Duration::ZERO };
        let triggered = if transfer_time > settings.lease_duration() {
            tracing::warn!(group = group.0, "the successor has not taken over a Raft group; starting an election");
            transfer_time = Duration::ZERO;
            abort_transfer(&raft, term).await
        } else if state == ServerState::Leader {
            raft.trigger().heartbeat().await
        } else if election_timer.remaining(&last_contact, settings.lease_duration()).is_zero() {
            election_timer = ElectionTimer::new(&settings);
            raft.trigger().elect(WITH_PRE_VOTE).await
        } else {
            // Only the lease has ended, or a leader has made contact during the sleep.
            continue;
        };
        if triggered.is_err() {
            // The replica has stopped.
            return;
        }
    }
}

/// Stands for election again. openraft cannot cancel a transfer, and a leader starts no election. So the leader first
/// steps down, by giving its vote in the next term to the id 0, which no node has.
async fn abort_transfer<M: Machine>(raft: &Raft<Types, StateMachine<M>>, term: u64) -> Result<(), Fatal<Types>> {
    const NO_NODE: u64 = 0;
    let last_log_id = raft.data_metrics().borrow_watched().last_log;
    let own_vote = raft.metrics().borrow_watched().vote;
    let request =
        VoteRequest { vote: Vote::new(term + 1, NO_NODE), last_log_id, leadership_transfer_from: Some(own_vote) };
    raft.vote(request).await.map_err(|_| Fatal::Stopped)?;
    raft.trigger().elect(WITH_PRE_VOTE).await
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
        ElectionTimer { started_at: clock::monotonic_now(), timeout: clock::random_duration(shortest, longest) }
    }

    /// A short timeout after start-up. An existing leader makes contact soon, and there is none if all nodes have just
    /// started.
    fn after_start(settings: &RaftSettings) -> Self {
        ElectionTimer {
            started_at: clock::monotonic_now(),
            timeout: clock::random_duration(Duration::ZERO, settings.heartbeat_interval),
        }
    }

    /// A staggered timeout after the leader has exited. The first candidate waits until the others have noticed too,
    /// and each later one until its predecessor should have been elected.
    fn staggered(rank: u32, settings: &RaftSettings) -> Self {
        ElectionTimer {
            started_at: clock::monotonic_now(),
            timeout: settings.heartbeat_interval / 4 + settings.heartbeat_interval / 2 * rank,
        }
    }

    /// The remaining time. The timeout starts only once the last leader's lease has expired.
    fn remaining(&self, last_contact: &LastLeaderContact, lease: Duration) -> Duration {
        let from = last_contact.time().map_or(self.started_at, |contact_at| self.started_at.max(contact_at + lease));
        (from + self.timeout).saturating_duration_since(clock::monotonic_now())
    }
}

/// A node's position, from 0, in the order in which the remaining voters start elections. The order differs per group,
/// so that a lost router's groups get different leaders.
fn election_rank(group: GroupId, node: u64, survivors: &[u64]) -> u32 {
    let count = survivors.len().max(1) as u32;
    let index = survivors.iter().position(|voter| *voter == node).unwrap_or_default() as u32;
    (index + group.0 % count) % count
}

/// How many consecutive groups send their heartbeats at the same moment, so that those to one router are batched
/// (`vesta_wire::grpc`). A larger burst would delay stanzas.
const GROUPS_PER_HEARTBEAT_BURST: u32 = 64;

/// A group's offset within the heartbeat interval. Reversing the bits gives 0, ½, ¼, ¾ and so on, which spreads any
/// number of bursts.
fn heartbeat_phase(group: GroupId, interval: Duration) -> Duration {
    let burst = (group.0.saturating_sub(1) / GROUPS_PER_HEARTBEAT_BURST) as u8;
    interval * u32::from(burst.reverse_bits()) / 256
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeats_of_many_groups_are_spread_evenly() {
        let phase = |group| heartbeat_phase(GroupId(group), Duration::from_secs(16));
        assert!((0..=64).all(|group| phase(group).is_zero()));
        let phases = std::collections::BTreeSet::from_iter((0..=1024).map(phase));
        assert!(phases.into_iter().eq((0..16).map(Duration::from_secs)));
    }
}

//! Membership changes and leadership transfers of a group.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, Fatal, InitializeError, RaftError};
use openraft::{ChangeMembers, Instant};
use tracing::info;
use vesta_wire::NodeId;
use vesta_wire::attach::RouterInfo;
use vesta_wire::raft::Membership;

use super::convert;
use super::group::Group;
use super::machine::Machine;
use super::types::{Metrics, Types};
use crate::clock;

/// Why a change of a group's members, or of its leader, did not happen.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipChangeError {
    /// This node is not the leader. Carries the leader, if known.
    #[error("this node does not lead the group")]
    NotLeader(Option<NodeId>),
    /// The change would be unsafe, or another change is in progress.
    #[error("the change is refused: {0}")]
    Refused(String),
    /// A quorum or the new leader did not answer in time. The change may still take effect.
    #[error("it is not known whether the change was made")]
    OutcomeUnknown,
}

impl<M: Machine> Group<M> {
    /// Bootstraps the group: writes the first membership into an empty log, with all of `members` as voters, and starts
    /// an election. Each initial member may call this, with the same list. Returns `false`, and does nothing, if the
    /// group already has a membership.
    pub async fn initialize(&self, members: &[RouterInfo]) -> Result<bool, MembershipChangeError> {
        let nodes: BTreeMap<_, _> =
            members.iter().map(|router| (router.node.0, convert::member_from_router(router))).collect();
        match self.inner.raft.initialize(nodes).await {
            Ok(()) => Ok(true),
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(false),
            Err(error) => Err(MembershipChangeError::Refused(error.to_string())),
        }
    }

    /// Changes the group to these members. New members first receive the log as learners. Once the new voters have
    /// caught up, the voters change by joint consensus, and the remaining members are removed. The call is idempotent,
    /// and completes a change that was interrupted here or on an earlier leader.
    ///
    /// A leader that is not among the new voters awaits `before_transfer`, transfers leadership to one of them, and
    /// returns [`MembershipChangeError::NotLeader`]. The new leader must complete the change.
    pub async fn set_members(
        &self,
        voters: &[RouterInfo],
        learners: &[RouterInfo],
        before_transfer: impl Future<Output = ()>,
    ) -> Result<(), MembershipChangeError> {
        let metrics = self.metrics();
        let own = self.inner.node;
        if metrics.current_leader != Some(own.0) {
            return Err(MembershipChangeError::NotLeader(metrics.current_leader.map(NodeId)));
        }
        if self.inner.settings.is_standalone {
            return Err(MembershipChangeError::Refused("this process has no Raft log to replicate".into()));
        }
        let mut wanted: BTreeSet<u64> = voters.iter().map(|router| router.node.0).collect();
        let stays_voter = wanted.contains(&own.0);
        if !stays_voter {
            let present = self.status().voters;
            if let Some(successor) =
                self.most_recent_responder(present.into_iter().filter(|node| wanted.contains(&node.0)))
            {
                self.transfer_leadership(successor, before_transfer).await?;
                return Err(MembershipChangeError::NotLeader(Some(successor)));
            }
            // None of the new voters can take over yet, so this node stays a voter.
            wanted.insert(own.0);
        }
        self.add_learners(voters.iter().chain(learners)).await?;
        self.replace_voters(&wanted).await?;
        wanted.extend(learners.iter().map(|router| router.node.0));
        self.remove_other_members(&wanted).await?;
        // A leader that must leave is still a voter here, so the caller has to repeat the call.
        if stays_voter { Ok(()) } else { Err(MembershipChangeError::OutcomeUnknown) }
    }

    /// Waits until the incoming voters have nearly caught up, and then makes `wanted` the group's voters.
    async fn replace_voters(&self, wanted: &BTreeSet<u64>) -> Result<(), MembershipChangeError> {
        // Wait only for incoming voters. An unreachable current voter would block the change.
        let voting = self.status().voters;
        let incoming: Vec<_> = wanted.iter().copied().map(NodeId).filter(|node| !voting.contains(node)).collect();
        let have_caught_up = |metrics: &Metrics| incoming.iter().all(|node| is_nearly_caught_up(metrics, *node));
        self.wait_until(CATCH_UP_TIMEOUT, have_caught_up).await?;
        // During joint consensus there are two sets of voters, so an interrupted change does not count as complete.
        let wanted_voters: Vec<_> = wanted.iter().copied().map(NodeId).collect();
        let is_complete = self.membership().voters == [wanted_voters];
        if !is_complete {
            self.change_membership(ChangeMembers::ReplaceAllVoters(wanted.clone())).await?;
        }
        Ok(())
    }

    /// Removes the members that are not in `kept`.
    async fn remove_other_members(&self, kept: &BTreeSet<u64>) -> Result<(), MembershipChangeError> {
        let members = self.membership().members;
        let obsolete_members: BTreeSet<_> =
            members.iter().map(|it| it.node.0).filter(|node| !kept.contains(node)).collect();
        if !obsolete_members.is_empty() {
            self.change_membership(ChangeMembers::RemoveNodes(obsolete_members)).await?;
        }
        Ok(())
    }

    /// Adds the missing members as learners, without waiting for them to catch up.
    async fn add_learners(&self, routers: impl Iterator<Item = &RouterInfo>) -> Result<(), MembershipChangeError> {
        let members = self.membership().members;
        let missing = routers.filter(|router| members.iter().all(|member| member.node != router.node));
        let missing: BTreeMap<_, _> =
            missing.map(|router| (router.node.0, convert::member_from_router(router))).collect();
        if missing.is_empty() { Ok(()) } else { self.change_membership(ChangeMembers::AddNodes(missing)).await }
    }

    async fn change_membership(
        &self,
        change: ChangeMembers<u64, super::types::Member>,
    ) -> Result<(), MembershipChangeError> {
        self.inner.observer.prepare_to_write(&self.inner.raft).await;
        let retain_removed_voters = false;
        let changed = self.inner.raft.change_membership(change, retain_removed_voters);
        match tokio::time::timeout(self.inner.settings.proposal_timeout, changed).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward)))) => {
                Err(MembershipChangeError::NotLeader(forward.leader_id.map(NodeId)))
            }
            Err(_) | Ok(Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) | RaftError::Fatal(_))) => {
                Err(MembershipChangeError::OutcomeUnknown)
            }
            Ok(Err(RaftError::APIError(error))) => Err(MembershipChangeError::Refused(error.to_string())),
        }
    }

    /// The members as this replica knows them; they may not be committed yet.
    pub fn membership(&self) -> Membership {
        convert::membership_to_wire(self.metrics().membership_config.membership())
    }

    /// The time since a member last answered this leader. `None` if it has never answered or this node does not lead.
    pub fn time_since_reply(&self, node: NodeId) -> Option<Duration> {
        let metrics = self.inner.observer.metrics.borrow_watched();
        // A shared heartbeat follows an AppendEntries of the same term.
        let since_append = time_since_reply(&metrics, node)?;
        let shared_at = self.inner.observer.followers.last_shared_heartbeat(node, metrics.current_term);
        let since_shared = shared_at.map(|time| clock::monotonic_now().saturating_duration_since(time));
        Some(since_append.min(since_shared.unwrap_or(Duration::MAX)))
    }

    /// The node that answered most recently, if any answered within the lease.
    pub fn most_recent_responder(&self, nodes: impl IntoIterator<Item = NodeId>) -> Option<NodeId> {
        let lease = self.inner.settings.lease_duration();
        let responders = nodes.into_iter().filter_map(|node| Some((self.time_since_reply(node)?, node)));
        responders.filter(|(time_since_reply, _)| *time_since_reply <= lease).min().map(|(_, node)| node)
    }

    /// Transfers leadership to another voter. [`super::Leadership::is_leader`] turns false at once and proposals are
    /// refused. `before_transfer` is awaited before the other voter may lead.
    ///
    /// Returns when `to` leads. If that takes more than two election timeouts, returns
    /// [`MembershipChangeError::OutcomeUnknown`]. This node then stands for election again, as it does if the call is
    /// cancelled.
    pub async fn transfer_leadership(
        &self,
        to: NodeId,
        before_transfer: impl Future<Output = ()>,
    ) -> Result<(), MembershipChangeError> {
        let metrics = self.metrics();
        if metrics.current_leader != Some(self.inner.node.0) {
            return Err(MembershipChangeError::NotLeader(metrics.current_leader.map(NodeId)));
        }
        if to == self.inner.node {
            return Ok(());
        }
        if metrics.membership_config.voter_ids().all(|voter| voter != to.0) {
            return Err(MembershipChangeError::Refused(format!("node {to} is not a voter")));
        }
        let (_, longest_election_timeout) = self.inner.settings.election_timeout;
        let time_limit = longest_election_timeout * 2;
        // Check that the target is alive. If it had just exited, the group would be leaderless until the voters
        // noticed.
        let refused = |error: Fatal<Types>| MembershipChangeError::Refused(error.to_string());
        let started = clock::monotonic_now();
        self.inner.observer.followers.require_appends();
        self.inner.raft.trigger().heartbeat().await.map_err(refused)?;
        let has_answered = |metrics: &Metrics| {
            time_since_reply(metrics, to).is_some_and(|silence| silence <= clock::monotonic_now() - started)
        };
        self.wait_until(time_limit, |metrics| has_answered(metrics) && is_nearly_caught_up(metrics, to)).await?;
        info!(group = self.inner.id.0, %to, "transferring Raft leadership");
        self.inner.transfer_term.begin(metrics.current_term);
        before_transfer.await;
        self.inner.raft.trigger().transfer_leader(to.0).await.map_err(refused)?;
        self.wait_until(time_limit, |metrics| metrics.current_leader == Some(to.0)).await
    }

    /// Waits until openraft's metrics meet `condition`. After `time_limit`, the outcome is unknown.
    async fn wait_until(
        &self,
        time_limit: Duration,
        condition: impl Fn(&Metrics) -> bool + Send,
    ) -> Result<(), MembershipChangeError> {
        let reached = self.inner.raft.wait(Some(time_limit)).metrics(condition, "change of members").await;
        reached.map(drop).map_err(|_| MembershipChangeError::OutcomeUnknown)
    }
}

fn time_since_reply(metrics: &Metrics, node: NodeId) -> Option<Duration> {
    let replies_by_node = metrics.heartbeat.as_ref()?;
    let last_reply_at = replies_by_node.get(&node.0)?.as_ref()?;
    Some(last_reply_at.elapsed())
}

/// Whether a member's log is within one message of the leader's. The rest arrives during the election.
fn is_nearly_caught_up(metrics: &Metrics, node: NodeId) -> bool {
    // Only a leader has replication metrics. A node that no longer leads has nothing to wait for.
    let Some(replication) = &metrics.replication else { return true };
    let Some(Some(matched)) = replication.get(&node.0) else { return false };
    matched.index() + SUCCESSOR_LAG_MAX >= metrics.last_log_index.unwrap_or(0)
}

/// How many entries a successor may lag when the transfer starts.
const SUCCESSOR_LAG_MAX: u64 = 64;

/// How long one call waits for new voters to catch up. The next call continues the wait.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(4);

//! Batches proposals: those that arrive while an entry is being replicated go into the next one. On an idle node, a proposal does
//! not wait unless it was deferred.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use openraft::Raft;
use openraft::errors::{ClientWriteError, RaftError};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tracing::warn;
use vesta_wire::NodeId;

use super::codec;
use super::machine::{Machine, StateMachine};
use super::pacer::Pacer;
use super::types::Types;
use crate::metrics::raft::RAFT_METRICS;

/// Why a proposal has no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The command was not proposed, because this node doesn't lead the group or its lease has expired. Carries the leader, if known.
    #[error("this node does not lead the group")]
    NotLeader(Option<NodeId>),
    /// The command was proposed, but it is unknown whether it will be applied: no quorum answered in time, another leader took over, or
    /// the replica stopped. The proposer must be able to retry it.
    #[error("it is not known whether the proposal was applied")]
    OutcomeUnknown,
}

/// A queued command and the channel for its reply.
pub(crate) struct Proposal {
    pub(crate) command: Bytes,
    /// Whether the command may wait for another command to share an entry with.
    pub(crate) is_deferred: bool,
    pub(crate) reply: oneshot::Sender<Result<Bytes, ProposeError>>,
}

/// Proposes the queued commands, one entry at a time, until the queue is closed.
pub(crate) async fn run<M: Machine>(
    raft: Raft<Types, StateMachine<M>>,
    mut queue: mpsc::Receiver<Proposal>,
    pacer: Pacer,
    timeout: Duration,
) {
    let mut follow_up_until = None;
    while let Some(first) = queue.recv().await {
        let mut entry = ProposalBatch::new(first, M::COMMANDS_PER_ENTRY);
        entry.wait_for_urgent(&mut queue).await;
        let _in_flight = pacer.start_entry();
        if follow_up_until.is_none_or(|until| Instant::now() > until) {
            pacer.wait_for_tick().await;
        }
        entry.fill_from_queue(&mut queue);
        let batch = codec::encode_batch(&entry.commands);
        let started = Instant::now();
        let outcome = match tokio::time::timeout(timeout, raft.client_write(batch)).await {
            Ok(Ok(response)) => Ok(response.data),
            Ok(Err(error)) => Err(to_propose_error(error)),
            Err(_) => Err(ProposeError::OutcomeUnknown),
        };
        match outcome {
            Ok(_) => RAFT_METRICS.commit_duration.observe(started.elapsed()),
            Err(_) => _ = RAFT_METRICS.proposals_failed.inc(),
        }
        follow_up_until = (entry.commands.len() == 1).then(|| Instant::now() + FOLLOW_UP_PROPOSAL_WINDOW);
        send_replies(entry.proposers, outcome);
    }
}

/// The proposals of one log entry.
struct ProposalBatch {
    commands: Vec<Bytes>,
    proposers: Vec<oneshot::Sender<Result<Bytes, ProposeError>>>,
    size_bytes: usize,
    commands_max: usize,
    /// Whether the entry has a command that was not deferred.
    is_urgent: bool,
}

impl ProposalBatch {
    fn new(first: Proposal, commands_max: usize) -> Self {
        let mut entry = ProposalBatch {
            commands: Vec::new(),
            proposers: Vec::new(),
            size_bytes: 0,
            commands_max,
            is_urgent: false,
        };
        entry.add(first);
        entry
    }

    fn add(&mut self, Proposal { command, is_deferred, reply }: Proposal) {
        self.size_bytes += command.len();
        self.is_urgent |= !is_deferred;
        self.commands.push(command);
        self.proposers.push(reply);
    }

    fn has_capacity(&self) -> bool {
        self.commands.len() < self.commands_max && self.size_bytes < ENTRY_BYTES_MAX
    }

    /// Waits for a command that was not deferred, for [`PROPOSAL_DEFERRAL_MAX`] at most.
    async fn wait_for_urgent(&mut self, queue: &mut mpsc::Receiver<Proposal>) {
        let deadline = Instant::now() + PROPOSAL_DEFERRAL_MAX;
        while !self.is_urgent
            && self.has_capacity()
            && let Ok(Some(next)) = tokio::time::timeout_at(deadline, queue.recv()).await
        {
            self.add(next);
        }
    }

    /// Adds the proposals that are already queued, until the entry is full.
    fn fill_from_queue(&mut self, queue: &mut mpsc::Receiver<Proposal>) {
        while self.has_capacity()
            && let Ok(next) = queue.try_recv()
        {
            self.add(next);
        }
    }
}

fn send_replies(
    proposers: Vec<oneshot::Sender<Result<Bytes, ProposeError>>>,
    outcome: Result<Vec<Bytes>, ProposeError>,
) {
    let mut replies = outcome.map(VecDeque::from);
    for proposer in proposers {
        let reply = match &mut replies {
            Ok(replies) => Ok(replies.pop_front().unwrap_or_default()),
            Err(error) => Err(*error),
        };
        // If the proposer is gone, the reply is dropped. The command is still applied.
        let _ = proposer.send(reply);
    }
}

fn to_propose_error(error: RaftError<Types, ClientWriteError<Types>>) -> ProposeError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
            ProposeError::NotLeader(forward.leader_id.map(NodeId))
        }
        RaftError::APIError(error) => {
            warn!(%error, "a Raft proposal was interrupted; it will be retried");
            ProposeError::OutcomeUnknown
        }
        RaftError::Fatal(error) => {
            warn!(%error, "a Raft proposal reached a stopped replica; it will be retried");
            ProposeError::OutcomeUnknown
        }
    }
}

/// Capacity of the proposal queue. Further callers wait for space.
pub(crate) const QUEUE_CAPACITY: usize = 4096;

/// An entry accepts no more commands once it holds this many bytes.
const ENTRY_BYTES_MAX: usize = 256 * 1024;

/// How long a deferred command waits for another one.
const PROPOSAL_DEFERRAL_MAX: Duration = Duration::from_millis(250);

/// A command that arrives this soon after a single-command entry probably has the same proposer, such as a room that many users are
/// joining. The command does not wait for the node's next batching tick, which would limit that proposer to one command per tick.
const FOLLOW_UP_PROPOSAL_WINDOW: Duration = Duration::from_millis(2);

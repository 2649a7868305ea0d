//! Batches proposals: those that arrive while an entry is being replicated go into the next one. On an idle node, a
//! proposal does not wait unless it was deferred.

use std::time::Duration;

use bytes::Bytes;
use openraft::Raft;
use openraft::errors::{ClientWriteError, RaftError};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tracing::warn;
use vesta_wire::NodeId;

use super::codec;
use super::leadership::LeadershipObserver;
use super::machine::{Machine, StateMachine};
use super::pacer::Pacer;
use super::types::Types;
use crate::metrics::raft::RAFT_METRICS;

/// Why a proposal has no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The command was not proposed, because this node doesn't lead the group or its lease has expired. Carries the
    /// leader, if known.
    #[error("this node does not lead the group")]
    NotLeader(Option<NodeId>),
    /// The command was proposed, but it is unknown whether it will be applied: no quorum answered in time, another
    /// leader took over, or the replica stopped. The proposer must be able to retry it.
    #[error("it is not known whether the proposal was applied")]
    OutcomeUnknown,
}

/// A queued command and the channel for its reply.
pub(crate) struct Proposal {
    /// Without a command, the proposal only makes the earlier ones due, and is answered after them.
    pub(crate) command: Option<Bytes>,
    /// Until this time, the command may wait for another command to share an entry with.
    pub(crate) due_at: Instant,
    /// Whether a failed command is proposed again, ahead of later ones, for as long as its proposer waits.
    pub(crate) is_retried: bool,
    pub(crate) reply: oneshot::Sender<Result<Bytes, ProposeError>>,
}

impl Proposal {
    /// Whether this is a retried proposal whose proposer has stopped waiting.
    fn is_abandoned(&self) -> bool {
        self.is_retried && self.reply.is_closed()
    }
}

/// Proposes the queued commands, one entry at a time, until the queue is closed.
pub(crate) async fn run<M: Machine>(
    raft: Raft<Types, StateMachine<M>>,
    observer: LeadershipObserver,
    mut queue: mpsc::Receiver<Proposal>,
    pacer: Pacer,
    timeout: Duration,
) {
    while let Some(first) = queue.recv().await {
        let mut entry = ProposalBatch::new(first, M::COMMANDS_PER_ENTRY);
        entry.wait_until_due(&mut queue).await;
        entry.drop_abandoned();
        while entry.has_commands() {
            observer.prepare_to_write(&raft).await;
            propose_entry(&raft, &mut entry, &mut queue, &pacer, timeout).await;
            entry.drop_abandoned();
        }
        // Answers the remaining proposals, which have no command.
        entry.succeed(Vec::new());
    }
}

/// Makes one attempt to commit `entry`, together with the queued proposals that fit into it. Afterwards the entry holds
/// only the proposals that must be retried.
async fn propose_entry<M: Machine>(
    raft: &Raft<Types, StateMachine<M>>,
    entry: &mut ProposalBatch,
    queue: &mut mpsc::Receiver<Proposal>,
    pacer: &Pacer,
    timeout: Duration,
) {
    let _in_flight = pacer.start_entry();
    // A full entry does not wait for the tick on which a busy node's groups propose together.
    if entry.has_capacity() {
        pacer.wait_for_tick().await;
    }
    entry.fill_from_queue(queue);
    let commands = Vec::from_iter(entry.proposals.iter().filter_map(|it| it.command.clone()));
    let started = Instant::now();
    let outcome = match tokio::time::timeout(timeout, raft.client_write(codec::encode_batch(&commands))).await {
        Ok(written) => written.map_err(to_propose_error),
        Err(_) => Err(ProposeError::OutcomeUnknown),
    };
    match outcome {
        Ok(response) => {
            RAFT_METRICS.commit_duration.observe(started.elapsed());
            entry.succeed(response.data);
        }
        Err(error) => {
            RAFT_METRICS.proposals_failed.inc();
            entry.fail(error);
            entry.drop_abandoned();
            if entry.has_commands() {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// The proposals of one log entry. A reply is dropped if its proposer is gone.
struct ProposalBatch {
    proposals: Vec<Proposal>,
    size_bytes: usize,
    commands_max: usize,
    due_at: Instant,
}

impl ProposalBatch {
    fn new(first: Proposal, commands_max: usize) -> Self {
        let mut entry = ProposalBatch { proposals: Vec::new(), size_bytes: 0, commands_max, due_at: first.due_at };
        entry.add(first);
        entry
    }

    fn add(&mut self, proposal: Proposal) {
        self.size_bytes += proposal.command.as_ref().map_or(0, Bytes::len);
        self.due_at = self.due_at.min(proposal.due_at);
        self.proposals.push(proposal);
    }

    fn has_capacity(&self) -> bool {
        self.proposals.len() < self.commands_max && self.size_bytes < ENTRY_BYTES_MAX
    }

    /// Drops the retried commands that nobody waits for.
    fn drop_abandoned(&mut self) {
        self.proposals.retain(|it| !it.is_abandoned());
    }

    fn has_commands(&self) -> bool {
        self.proposals.iter().any(|it| it.command.is_some())
    }

    /// Adds arriving proposals, until one of the entry's proposals is due or the entry is full.
    async fn wait_until_due(&mut self, queue: &mut mpsc::Receiver<Proposal>) {
        while self.due_at > Instant::now()
            && self.has_capacity()
            && let Ok(Some(next)) = tokio::time::timeout_at(self.due_at, queue.recv()).await
        {
            self.add(next);
        }
    }

    /// Adds the proposals that are already queued, until the entry is full.
    fn fill_from_queue(&mut self, queue: &mut mpsc::Receiver<Proposal>) {
        while self.has_capacity()
            && let Ok(next) = queue.try_recv()
        {
            if !next.is_abandoned() {
                self.add(next);
            }
        }
    }

    /// Answers and removes all proposals. `replies` has one item for each proposal that has a command.
    fn succeed(&mut self, replies: Vec<Bytes>) {
        let mut replies = replies.into_iter();
        for Proposal { command, reply, .. } in self.proposals.drain(..) {
            let answer = if command.is_some() { replies.next().unwrap_or_default() } else { Bytes::new() };
            let _ = reply.send(Ok(answer));
        }
    }

    /// Keeps the proposals that are retried, and answers the others with `error`.
    fn fail(&mut self, error: ProposeError) {
        self.size_bytes = 0;
        for proposal in std::mem::take(&mut self.proposals) {
            if proposal.is_retried {
                self.add(proposal);
            } else {
                let _ = proposal.reply.send(Err(error));
            }
        }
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

const RETRY_DELAY: Duration = Duration::from_millis(100);

//! The shard's Raft state machine, and a leader's handle for reading it and proposing commands.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio_util::sync::CancellationToken;
use vesta_engine::ports::OutcomeUnknown;
use vesta_engine::store::Fence;
use vesta_engine::{Session, SessionKey, Timestamp};
use vesta_wire::cluster::ClusterId;
use vesta_wire::{ShardId, Term};
use vesta_xmpp::BareJid;

use super::{Command, Outcome, ShardState};
use crate::raft::{Group, Machine, ProposeError, RestoreError, SnapshotEncoder};

/// How many session numbers are reserved for each generation of a shard (quorum recovery starts a new one). Far more
/// than a shard ever binds.
const SESSIONS_PER_GENERATION: u64 = 1 << 32;

/// How long a command that no client waits for may be deferred.
pub const COMMIT_DELAY: Duration = Duration::from_millis(250);

/// Lets Raft apply commands to a [`ShardState`], and take and restore its snapshots.
#[derive(Debug, Default)]
pub struct ShardMachine(pub ShardState);

impl Machine for ShardMachine {
    fn apply(&mut self, _index: u64, command: &[u8]) -> Bytes {
        match Command::decode(command) {
            Ok(command) => self.0.apply(command).encode(),
            Err(error) => crate::unreadable::exit_on_unreadable_state(&error),
        }
    }

    fn snapshot(&self) -> Bytes {
        self.0.encode()
    }

    fn capture(&self) -> SnapshotEncoder {
        let captured = self.0.capture();
        Box::new(move || captured.encode())
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), RestoreError> {
        self.0 = ShardState::decode(snapshot).map_err(|error| RestoreError(error.to_string()))?;
        Ok(())
    }
}

/// One leadership's access to the replicated state.
pub struct ReplicatedState {
    pub shard: ShardId,
    /// The generation and term of the leadership. The store rejects writes with an older fence.
    pub fence: Fence,
    /// The generation in which the cluster was bootstrapped. Session numbers are unique within it.
    pub bootstrap_generation: u64,
    /// Where this leadership's session numbers begin within the generation. See [`session_number_offset`].
    pub session_number_offset: u64,
    pub group: Group<ShardMachine>,
    /// Cancelled when the leadership ends.
    pub leadership_ended: CancellationToken,
}

impl ReplicatedState {
    /// Reads the state under its lock.
    pub fn read<R>(&self, reader: impl FnOnce(&ShardState) -> R) -> R {
        self.group.read(|machine| reader(&machine.0))
    }

    /// The leadership's term, extended with its generation so that it rises across quorum recoveries too.
    pub fn term(&self) -> Term {
        term_in_generation(self.fence.generation, self.fence.term)
    }

    /// Whether no other leader has acted between the leadership of `term` and this one.
    pub fn directly_follows_term(&self, term: Term) -> bool {
        self.group.previous_term().is_some_and(|previous| term_in_generation(self.fence.generation, previous) == term)
    }

    /// The highest session number that an earlier generation may have used.
    pub fn max_session_of_earlier_generations(&self) -> u64 {
        max_session_before(self.fence.generation)
    }

    /// New sessions get higher numbers than this.
    pub fn session_number_floor(&self) -> u64 {
        self.max_session_of_earlier_generations() + self.session_number_offset
    }

    /// Proposes a command to the shard and waits until it is applied.
    ///
    /// # Errors
    /// [`OutcomeUnknown`] if the outcome is unknown. The command may still be applied.
    pub async fn propose(&self, command: Command) -> Result<Outcome, OutcomeUnknown> {
        // An ended leadership must not propose, even if this node leads again in a newer term.
        if self.leadership_ended.is_cancelled() {
            return Err(OutcomeUnknown);
        }
        self.decode_outcome(self.group.propose(command.encode()).await)
    }

    /// See [`Group::propose_within`]. The returned future fails only when the leadership ends.
    pub async fn propose_within(
        self: &Arc<Self>,
        delay: Duration,
        command: Command,
    ) -> impl Future<Output = Result<Outcome, OutcomeUnknown>> + use<> {
        let proposing = self.group.propose_within(delay, command.encode());
        // `run_until_cancelled` yields `None` if the leadership ends first, here and below.
        let pending_reply = self.leadership_ended.run_until_cancelled(proposing).await;
        let this = self.clone();
        async move {
            let pending_reply = pending_reply.ok_or(OutcomeUnknown)?;
            let reply = this.leadership_ended.run_until_cancelled(pending_reply).await.ok_or(OutcomeUnknown)?;
            this.decode_outcome(reply)
        }
    }

    fn decode_outcome(&self, reply: Result<Bytes, ProposeError>) -> Result<Outcome, OutcomeUnknown> {
        let reply = reply.map_err(|error| {
            tracing::warn!(shard = %self.shard, %error, "cannot commit a shard command; if this persists, check `vesta ctl cluster status`");
            OutcomeUnknown
        })?;
        Outcome::decode(&reply).map_err(|error| {
            tracing::error!(shard = %self.shard, %error, "cannot decode the shard's reply; report this bug");
            OutcomeUnknown
        })
    }

    pub fn is_detached(&self, key: SessionKey) -> bool {
        self.read(|state| state.record(key).is_some_and(|record| record.resumption_if_detached().is_some()))
    }

    /// Whether a session is detached or its manager is presumed lost.
    pub fn is_presumed_lost(&self, key: SessionKey) -> bool {
        self.read(|state| state.record(key).is_some_and(|record| record.resumption_if_detached_or_lost().is_some()))
    }

    pub fn account_of(&self, key: SessionKey) -> Option<BareJid> {
        self.read(|state| state.record(key).map(|record| record.session.jid.to_bare()))
    }

    pub fn session(&self, key: SessionKey) -> Option<Arc<Session>> {
        self.read(|state| state.record(key).map(|record| record.session.clone()))
    }
}

/// The term reported to connection managers and other routers. Raft terms restart with each generation, so this value
/// includes the generation and is greater than that of every earlier leadership.
pub fn term_in_generation(generation: u64, term: u64) -> Term {
    /// Enough for 100 elections per second for 300 years.
    const TERM_BITS: u32 = 40;
    Term((generation << TERM_BITS) + term)
}

/// The highest session number of the generations before this one.
pub fn max_session_before(generation: u64) -> u64 {
    generation.saturating_sub(1) * SESSIONS_PER_GENERATION
}

/// Keeps session numbers from repeating when a restored database repeats a generation. Generated pubsub ids and the ids
/// by which other servers deduplicate are derived from them. The cluster's id is random for each bootstrap, and the
/// time covers Raft logs that were restored too. At least a quarter of the generation's numbers remain.
pub fn session_number_offset(cluster: ClusterId, now: Timestamp) -> u64 {
    let cluster_part = cluster.0 % (SESSIONS_PER_GENERATION / 4);
    let time_part = now.0 / 1_000 % (SESSIONS_PER_GENERATION / 2);
    cluster_part + time_part
}

//! XEP-0198 §5: a session continues on a new stream, at any connection manager.
//!
//! ```text
//! verify ─► fence the old stream ─► finish its frames ─► Raft: next epoch ─► answer, then retransmit
//! ```
//!
//! Finishing the old stream's frames makes both stanza counts final. The wait for them runs outside the account's
//! queue, because the frames are in that queue.
//!
//! The newest request wins: an earlier stream is closed with `conflict`, and a delayed earlier request is refused. If
//! the old manager and the leader are lost together without a [checkpoint](super::checkpoint) or a
//! [hand-over](super::hand_over), the session ends and its client binds again.
//!
//! Detached sessions expire on the leader's monotonic clock, which restarts with each new leader, so a clock jump
//! cannot expire them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::timeout;
use vesta_engine::SessionKey;
use vesta_engine::hooks::Activity;
use vesta_wire::attach::{
    BoundSession, RESUMED_ELSEWHERE_TEXT, RequestId, ResumedSession, ResumptionDigest, ToManager,
};
use vesta_wire::{Epoch, Sequence, SessionId, StreamId};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::stream_management::{Counters, HandledCountTooHigh, Refusal};
use vesta_xmpp::{BareJid, FullJid, StreamError};

use super::{Failover, FailoverEvent};
use crate::clock;
use crate::routing::managers::ManagerHandle;
use crate::shard::delivery::DrainedSequences;
use crate::shard::state::{Command, Outcome, ReplicatedSession, Resumption};

/// How long the old stream's frames may take, which covers a short database outage. The client may then retry.
const OLD_STREAM_DRAIN_TIMEOUT: Duration = Duration::from_secs(20);
/// How often to check whether the old manager is lost, while waiting for the old stream's frames.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The most ended sessions whose handled-stanza count a shard keeps (P7).
const ENDED_SESSIONS_MAX: usize = 1_024;

/// A client's request to resume.
#[derive(Clone, Debug)]
pub struct ResumeRequest {
    /// The request's number on this leader. A higher number supersedes a lower one.
    pub attempt_number: u64,
    pub manager: Arc<ManagerHandle>,
    pub request: RequestId,
    /// The session's number.
    pub session_number: u64,
    /// The digest of the resumption secret.
    pub secret_digest: ResumptionDigest,
    /// The client's count of received stanzas.
    pub handled_count: u32,
    /// The new stream.
    pub stream: StreamId,
    /// The new stream's login details, to be saved in the session's replicated state.
    pub login_data: bytes::Bytes,
    /// The account's credential generation when the new stream authenticated.
    pub credential_generation: Option<u64>,
}

/// Why a resumption is refused.
#[derive(Clone, Copy, Debug)]
enum RefusalReason {
    /// The session has ended; its client learns how many of its stanzas were handled.
    SessionEnded(u32),
    /// No session has this id, secret and account. It may have ended under an earlier leader.
    UnknownSession,
    /// The session's manager and the leader that knew its stanza counts were both lost.
    StateLost,
    /// The old stream's stanzas are still being processed. The client may try again.
    OldStreamNotDrained,
    /// The new stream's login has been revoked since it authenticated.
    Revoked,
    /// The database is unavailable for the access check. The client may try again.
    AccessCheckFailed,
    /// A later request has resumed the session.
    Superseded,
    /// The client acknowledged more than was sent.
    HandledCountTooHigh(HandledCountTooHigh),
}

impl RefusalReason {
    /// The reason's label in metrics and logs, and the refusal to send to the client.
    fn to_label_and_refusal(self) -> (&'static str, Refusal) {
        let failed = |condition| Refusal::Failed { condition, handled: None };
        match self {
            RefusalReason::SessionEnded(handled) => {
                ("ended", Refusal::Failed { condition: Condition::ItemNotFound, handled: Some(handled) })
            }
            RefusalReason::UnknownSession => ("unknown", failed(Condition::ItemNotFound)),
            RefusalReason::StateLost => ("state_lost", failed(Condition::ItemNotFound)),
            RefusalReason::OldStreamNotDrained => ("unsettled", failed(Condition::ResourceConstraint)),
            RefusalReason::Revoked => ("revoked", failed(Condition::NotAuthorized)),
            RefusalReason::AccessCheckFailed => ("unchecked", failed(Condition::ResourceConstraint)),
            RefusalReason::Superseded => ("superseded", failed(Condition::Conflict)),
            RefusalReason::HandledCountTooHigh(too_many) => ("handled_count_too_high", Refusal::TooMany(too_many)),
        }
    }
}

impl ResumeRequest {
    fn answer(&self, result: Result<ResumedSession, Refusal>) {
        self.manager.send(ToManager::Resumed { request: self.request, result });
    }

    fn refuse(&self, failover: &Failover, account: &BareJid, reason: RefusalReason) {
        let (reason, refusal) = reason.to_label_and_refusal();
        tracing::info!(%account, shard = %failover.state.shard, session = self.session_number, reason, "resumption refused");
        failover.router.metrics.count_refused_resumption(reason);
        self.answer(Err(refusal));
    }

    fn refuse_missing_session(&self, failover: &Failover, account: &BareJid) {
        let handled = failover.resumptions.ended_handled_counts.lock().get(self.secret_digest);
        self.refuse(failover, account, handled.map_or(RefusalReason::UnknownSession, RefusalReason::SessionEnded));
    }
}

/// The handled-stanza counts of ended resumable sessions, which are reported to clients that resume too late
/// (XEP-0198 §5).
#[derive(Debug, Default)]
struct EndedSessionHandledCounts {
    /// Each session's secret digest and count, oldest first.
    entries: VecDeque<(ResumptionDigest, u32)>,
}

impl EndedSessionHandledCounts {
    fn insert(&mut self, digest: ResumptionDigest, handled: u32) {
        if self.entries.len() >= ENDED_SESSIONS_MAX {
            self.entries.pop_front();
        }
        self.entries.push_back((digest, handled));
    }

    fn get(&self, digest: ResumptionDigest) -> Option<u32> {
        self.entries.iter().find(|(known, _)| *known == digest).map(|(_, handled)| *handled)
    }
}

/// The command that makes a session resumable. Its client's frames are counted from `sequence`.
pub fn make_resumable_command(
    key: SessionKey,
    sequence: Sequence,
    resumable: &vesta_wire::attach::ResumptionParameters,
) -> Command {
    let resumption = Resumption {
        secret_digest: resumable.secret_digest,
        timeout_seconds: resumable.timeout_seconds,
        inbound_sequence_base: sequence.0,
        outbound_sequence_base: resumable.sent_before_enable.0,
        detached_at: None,
        pending_redelivery_ids: Vec::new(),
        unacked_messages: Vec::new(),
        last_resume_checkpoint: Default::default(),
        checkpoint: Vec::new(),
    };
    Command::MakeResumable { key, resumption }
}

/// The resumption requests that this leader has seen.
#[derive(Debug, Default)]
pub(super) struct Resumptions {
    attempt_count: AtomicU64,
    ended_handled_counts: Mutex<EndedSessionHandledCounts>,
}

impl Failover {
    /// Numbers a resumption request. A later request supersedes an earlier one.
    pub fn next_resume_attempt(&self) -> u64 {
        self.resumptions.attempt_count.fetch_add(1, Ordering::Relaxed) + 1
    }

    #[cfg(test)]
    pub fn resume_attempt_count(&self) -> u64 {
        self.resumptions.attempt_count.load(Ordering::Relaxed)
    }

    /// Records that a session has ended after `accepted` frames from its client.
    pub fn on_session_ended(&self, record: &ReplicatedSession, accepted: Option<Sequence>) {
        if let (Some(resumption), Some(accepted)) = (&record.resumption, accepted) {
            let counters = Counters::new(resumption.inbound_sequence_base, resumption.outbound_sequence_base);
            self.resumptions.ended_handled_counts.lock().insert(resumption.secret_digest, counters.handled(accepted.0));
        }
        self.clear_detached(&record.session.jid.to_bare(), record.session.key);
    }

    /// Starts a resumption. The answer goes to the manager.
    pub fn resume_when_drained(self: &Arc<Self>, account: BareJid, resume: ResumeRequest) {
        let this = self.clone();
        self.spawn(async move { this.prepare_resumption(account, resume).await });
    }

    /// Checks the new stream's access, waits until the old stream's frames have finished, and then queues the `Resume`
    /// event. Refuses the request if a step fails.
    async fn prepare_resumption(self: &Arc<Self>, account: BareJid, resume: ResumeRequest) {
        let Some(leader) = self.leader.upgrade() else { return };
        if let Err(error) = leader.check_access(account.clone(), resume.credential_generation).await {
            let reason = if error.condition == Condition::NotAuthorized {
                RefusalReason::Revoked
            } else {
                RefusalReason::AccessCheckFailed
            };
            return resume.refuse(self, &account, reason);
        }
        let Some((key, _)) = self.find_resumable(&account, &resume) else {
            return resume.refuse_missing_session(self, &account);
        };
        if self.restore_resumption_checkpoint(key, &resume.manager.name, resume.stream) {
            // Only messages were replicated, so presence must be refreshed.
            self.refresh_presence(key);
        }
        let can_resume = timeout(OLD_STREAM_DRAIN_TIMEOUT, self.fence_and_wait_until_drained(key)).await;
        match can_resume {
            Ok(true) => self.enqueue(&account, FailoverEvent::Resume { key, resume }),
            Ok(false) => {
                let error = StreamError::new(StreamCondition::Reset).with_text("The session was lost.");
                self.end_session(&account, key, Some(error));
                resume.refuse(self, &account, RefusalReason::StateLost);
            }
            Err(_) => resume.refuse(self, &account, RefusalReason::OldStreamNotDrained),
        }
    }

    /// The requested session, if the account and the secret match.
    fn find_resumable(&self, account: &BareJid, resume: &ResumeRequest) -> Option<(SessionKey, Resumption)> {
        self.state.read(|state| {
            let record =
                state.record_by_number(resume.session_number).filter(|it| !self.is_invalidated(it.session.key))?;
            let resumption = record.resumption.as_deref()?;
            // The comparison's timing reveals nothing useful about a 256-bit digest (T15).
            let is_own =
                record.session.jid.bare_str() == account.as_str() && resumption.secret_digest == resume.secret_digest;
            is_own.then(|| (record.session.key, resumption.clone()))
        })
    }

    /// Fences the session's old stream and waits for its frames to finish. Returns `false` if no node knows its inbound
    /// count any more.
    async fn fence_and_wait_until_drained(self: &Arc<Self>, key: SessionKey) -> bool {
        loop {
            // Stop if the leadership or the session has ended, or if the session was resumed. The `Resume` event
            // handles each case.
            if self.state.session(key).is_none() {
                return true;
            }
            let Some(notifier) = self.delivery.fence_old_stream(key) else { return true };
            let mut next_progress = std::pin::pin!(notifier.notified());
            next_progress.as_mut().enable();
            self.restore_handed_over_session(key);
            if self.delivery.sequences_if_drained(key).is_some() {
                return true;
            }
            // A frame may only be waiting for its deferred commit, so commit now.
            self.state.group.hasten();
            // Releases senders now, or two sessions that are being resumed could wait for each other.
            self.replicate_and_release_senders(&[key]).await;
            if !self.delivery.has_complete_state(key) {
                // Delay restoring a hibernating session's checkpoint while the previous leader may still hand the
                // session over, because that leader also has the stanzas that came later.
                let expects_hand_over = self.expects_hand_over(clock::monotonic_now());
                let awaits_hand_over = expects_hand_over && self.delivery.is_hibernating(key);
                if !awaits_hand_over {
                    let is_restored = self.restore_checkpoint(key);
                    if is_restored {
                        continue;
                    }
                }
                if !expects_hand_over && self.is_without_manager(key) {
                    return false;
                }
            }
            // Wait with a timeout, because the loss of a manager causes no notification.
            let _ = timeout(POLL_INTERVAL, next_progress).await;
        }
    }

    /// Moves a session to the new stream once the old stream's frames have finished, and answers the resumption
    /// request.
    pub async fn resume(self: &Arc<Self>, account: &BareJid, key: SessionKey, resume: ResumeRequest) {
        if !self.router.managers.is_newest_link(&resume.manager) {
            return; // The manager has repeated the request over a newer link, and may already be using that one.
        }
        let Some((current_key, resumption)) = self.find_resumable(account, &resume) else {
            return resume.refuse_missing_session(self, account);
        };
        if self.delivery.is_attempt_superseded(key, resume.attempt_number) {
            return resume.refuse(self, account, RefusalReason::Superseded);
        }
        // If another stream has resumed the session meanwhile, or a frame is still in progress, the wait starts again.
        let settled = if current_key == key { self.delivery.sequences_if_drained(key) } else { None };
        let Some(settled) = settled else {
            return self.resume_when_drained(account.clone(), resume);
        };
        let counters = Counters::new(resumption.inbound_sequence_base, resumption.outbound_sequence_base);
        // The XEP-0198 counts start when stream management is enabled. The stanzas sent before that count as acked.
        let mut counters = counters.with_acknowledged(settled.confirmed_up_to.0.max(resumption.outbound_sequence_base));
        let Some(old_record) = self.state.read(|state| state.record(key).cloned()) else {
            return resume.refuse_missing_session(self, account);
        };
        if let Err(too_many) = counters.acknowledge(resume.handled_count, settled.last_sent_to_client.0) {
            // The client has left the old stream in any case.
            self.detach(account, key).await;
            self.delivery.on_stream_ended(key);
            self.close_old_stream(old_record);
            return resume.refuse(self, account, RefusalReason::HandledCountTooHigh(too_many));
        }
        let delivered = Sequence(counters.acknowledged());
        // Replicate first: until the new manager has the retransmitted stanzas, only this leader holds them.
        let is_replicated = self.replicate_unacked(&[key], delivered).await;
        if !is_replicated {
            return self.router.redirect_to_leader(self.state.shard, &resume.manager, resume.request);
        }
        let command = self.resume_command(key, &old_record, &resume, settled.accepted_up_to, delivered);
        match self.state.propose(command).await {
            Ok(Outcome::Resumed { session }) => {
                self.attach_new_stream(session, &resumption, &resume, settled, delivered);
                // A repeated request gets the same epoch. Its stream is then the recorded one, which must stay open.
                if old_record.session.key != session {
                    self.close_old_stream(old_record);
                }
            }
            Ok(_) => resume.refuse_missing_session(self, account),
            // The command may still commit. The manager asks again, and then gets the same epoch.
            Err(_) => self.router.redirect_to_leader(self.state.shard, &resume.manager, resume.request),
        }
    }

    /// The command that moves a session to the new stream. The session has accepted the client's frames up to
    /// `accepted`, and the client has the stanzas up to `delivered`.
    fn resume_command(
        &self,
        key: SessionKey,
        old_record: &ReplicatedSession,
        resume: &ResumeRequest,
        accepted: Sequence,
        delivered: Sequence,
    ) -> Command {
        let pending_redelivery_ids = self.stored_ids_to_redeliver(key, delivered);
        let checkpoint = self.resumption_checkpoint(old_record, accepted, delivered);
        Command::Resume {
            key,
            manager: resume.manager.name.clone(),
            stream: resume.stream,
            pending_redelivery_ids,
            checkpoint,
            login_data: self.router.replicable_login(resume.login_data.clone()),
        }
    }

    /// Completes a committed resumption: answers the request, then retransmits the stanzas after `last_delivered`.
    fn attach_new_stream(
        self: &Arc<Self>,
        key: SessionKey,
        resumption: &Resumption,
        resume: &ResumeRequest,
        settled: DrainedSequences,
        last_delivered: Sequence,
    ) {
        let Some(jid) = self.state.session(key).map(|session| session.jid.clone()) else { return };
        let time_detached = self.time_detached(key, resumption);
        self.router.metrics.detached_duration.observe(time_detached);
        self.clear_detached(&jid.to_bare(), key);
        // The sweep drops the replicated stanzas and the checkpoint once the new manager has the stanzas.
        self.unacked_sessions.insert(key);
        self.router.metrics.sessions_resumed.inc();
        self.report_activity(key, Activity::Resumed);
        let resumed = ResumedSession {
            bound_session: self.bound_session(key, jid),
            resumption_timeout_seconds: resumption.timeout_seconds,
            last_accepted: settled.accepted_up_to,
            received_before_enable: Sequence(resumption.inbound_sequence_base),
            last_delivered,
            sent_before_enable: Sequence(resumption.outbound_sequence_base),
            received_messages: self.delivery.delivered_messages(key, last_delivered),
            high_water_marks: self.delivery.high_water_marks(key, last_delivered),
        };
        let answer = || resume.answer(Ok(resumed));
        let may_have_missed_presence =
            self.delivery.attach_resumed(key, resume.manager.clone(), resume.attempt_number, last_delivered, answer);
        if may_have_missed_presence {
            self.refresh_presence(key);
        }
    }

    /// How long a session has been detached: by the wall clock if it hibernates, and otherwise by its expiry timer,
    /// which this call starts if it is not running.
    fn time_detached(&self, key: SessionKey, resumption: &Resumption) -> Duration {
        let now = clock::monotonic_now();
        let remaining = self.expiry_deadline(key, resumption, now).saturating_duration_since(now);
        if let Some(detached_at) = resumption.detached_at
            && self.delivery.is_hibernating(key)
        {
            return Duration::from_millis(clock::now().0.saturating_sub(detached_at.0));
        }
        Duration::from_secs(resumption.timeout_seconds.into()).saturating_sub(remaining)
    }

    fn bound_session(&self, key: SessionKey, jid: FullJid) -> BoundSession {
        let session = SessionId { shard: self.state.shard, number: key.number };
        BoundSession { session, epoch: Epoch(key.epoch), jid, term: self.state.term() }
    }

    fn close_old_stream(&self, old_record: ReplicatedSession) {
        if let Some(link) = self.router.managers.link(&old_record.manager, self.state.shard) {
            let conflict = StreamError::new(StreamCondition::Conflict).with_text(RESUMED_ELSEWHERE_TEXT);
            link.close_session(self.state.shard, old_record.session.key, conflict);
        }
    }

    /// Sends a session its contacts' presence again.
    pub fn refresh_presence(self: &Arc<Self>, key: SessionKey) {
        if let Some(account) = self.state.account_of(key) {
            self.enqueue(&account, FailoverEvent::RefreshPresence(key));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handled_counts_of_ended_sessions_are_kept_up_to_a_limit() {
        let digest = |number: usize| {
            let mut bytes = [0; 32];
            bytes[..8].copy_from_slice(&number.to_be_bytes());
            ResumptionDigest(bytes)
        };
        let mut counts = EndedSessionHandledCounts::default();
        for number in 0..=ENDED_SESSIONS_MAX {
            counts.insert(digest(number), number as u32);
        }
        assert_eq!(counts.get(digest(0)), None, "the oldest is forgotten");
        assert_eq!(counts.get(digest(ENDED_SESSIONS_MAX)), Some(ENDED_SESSIONS_MAX as u32));
        assert_eq!(counts.entries.len(), ENDED_SESSIONS_MAX);
    }
}

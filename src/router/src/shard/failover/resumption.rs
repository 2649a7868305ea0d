//! XEP-0198 §5 at a shard's leader: a session goes on over another stream, at whatever connection manager.
//!
//! ```text
//! proof ─► fence: the old stream is heard no more ─► all that it had sent is done ─► Raft: the next epoch ─► answer, then what is missing
//! ```
//!
//! The wait in the middle makes both counts final: the client is told exactly what came, and sends the rest again. It happens
//! beside the account's other events, since what is waited for may be among them.
//!
//! Whoever wishes so last has the session: a stream that has resumed it before is closed with `conflict`, and an earlier wish that was held up
//! comes to nothing: its client has given that stream up, and has resumed over another one. Where both the
//! old manager and the leader were lost at once, nobody knows what came from the client any more ([`super::checkpoint`]); the session
//! ends, and its client binds anew.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::timeout;
use vesta_engine::SessionKey;
use vesta_engine::hooks::Activity;
use vesta_wire::attach::{BoundSession, Digest, RequestId, ResumedSession, ToManager};
use vesta_wire::{Epoch, Sequence, SessionId, StreamId};
use vesta_xmpp::management::{Counters, Refusal, TooMany};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, FullJid, StreamError};

use super::{Event, Failover};
use crate::clock;
use crate::links::managers::ManagerHandle;
use crate::shard::delivery::Settled;
use crate::shard::state::{Command, Outcome, Record, Resumption};

/// How long it may take until all is done that the old stream had sent: as long as a database may be away. Then the client may try
/// again.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(20);
/// How often it is looked meanwhile whether the old manager is lost.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The counts of so many sessions that have ended are kept for their clients (P7), in each shard.
const COUNTS_MAX: usize = 1_024;

/// A client's wish to resume.
#[derive(Clone, Debug)]
pub struct Resume {
    /// Its number among all wishes that this leader has heard.
    pub attempt: u64,
    /// To be answered there.
    pub manager: Arc<ManagerHandle>,
    /// The request.
    pub request: RequestId,
    /// The session's number.
    pub number: u64,
    /// What the client proves itself with.
    pub digest: Digest,
    /// How many stanzas it says it got.
    pub handled: u32,
    /// Its new stream.
    pub stream: StreamId,
}

/// Why a resumption is refused.
#[derive(Clone, Copy, Debug)]
enum Reason {
    /// The session has ended; its client learns how many of its stanzas were handled.
    Ended(u32),
    /// No session has this id, secret and account. It may have ended under an earlier leader.
    Unknown,
    /// The session's manager and the leader that knew its counts were both lost.
    StateLost,
    /// The old stream's stanzas are still being processed. The client may try again.
    Unsettled,
    /// A later request has resumed the session.
    Superseded,
    /// The client acknowledged more than was sent.
    TooMany(TooMany),
}

impl Reason {
    /// The label in metrics and logs, and the answer.
    fn describe(self) -> (&'static str, Refusal) {
        let failed = |condition| Refusal::Failed { condition, handled: None };
        match self {
            Reason::Ended(handled) => {
                ("ended", Refusal::Failed { condition: Condition::ItemNotFound, handled: Some(handled) })
            }
            Reason::Unknown => ("unknown", failed(Condition::ItemNotFound)),
            Reason::StateLost => ("state_lost", failed(Condition::ItemNotFound)),
            Reason::Unsettled => ("unsettled", failed(Condition::ResourceConstraint)),
            Reason::Superseded => ("superseded", failed(Condition::Conflict)),
            Reason::TooMany(too_many) => ("handled_count_too_high", Refusal::TooMany(too_many)),
        }
    }
}

impl Resume {
    fn answer(&self, result: Result<ResumedSession, Refusal>) {
        self.manager.send(ToManager::Resumed { request: self.request, result });
    }

    fn refuse(&self, failover: &Failover, account: &BareJid, reason: Reason) {
        let (reason, refusal) = reason.describe();
        tracing::info!(%account, shard = %failover.state.shard, session = self.number, reason, "resumption refused");
        failover.router.metrics.resumption_refused(reason);
        self.answer(Err(refusal));
    }

    fn refuse_missing(&self, failover: &Failover, account: &BareJid) {
        let handled = failover.resumptions.last_counts.lock().of(self.digest);
        self.refuse(failover, account, handled.map_or(Reason::Unknown, Reason::Ended));
    }
}

/// The counts of sessions that ended while they could be resumed: a client that comes too late learns what was handled (§5).
#[derive(Debug, Default)]
struct LastCounts(VecDeque<(Digest, u32)>);

impl LastCounts {
    /// A session has ended with so many of its client's stanzas handled.
    fn insert(&mut self, digest: Digest, handled: u32) {
        if self.0.len() >= COUNTS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((digest, handled));
    }

    fn of(&self, digest: Digest) -> Option<u32> {
        self.0.iter().find(|(known, _)| *known == digest).map(|(_, handled)| *handled)
    }
}

/// From this place on a session's client counts, and may resume the session.
pub fn made_resumable(key: SessionKey, place: Sequence, resumable: &vesta_wire::attach::Resumable) -> Command {
    let resumption = Resumption {
        digest: resumable.digest,
        seconds: resumable.seconds,
        received_before: place.0,
        sent_before: resumable.sent_before.0,
        detached_at: None,
        pending_entries: Vec::new(),
        unacked: Vec::new(),
        resumed_from: Default::default(),
        checkpoint: Vec::new(),
    };
    Command::MakeResumable { key, resumption }
}

/// The resumption requests that this leader has seen.
#[derive(Debug, Default)]
pub(super) struct Resumptions {
    attempts: AtomicU64,
    last_counts: Mutex<LastCounts>,
}

impl Failover {
    /// Numbers a resumption request. A later request supersedes an earlier one.
    pub fn next_attempt(&self) -> u64 {
        self.resumptions.attempts.fetch_add(1, Ordering::Relaxed) + 1
    }

    #[cfg(test)]
    pub fn attempts(&self) -> u64 {
        self.resumptions.attempts.load(Ordering::Relaxed)
    }

    /// A session has ended after `accepted` frames from its client.
    pub fn session_ended(&self, record: &Record, accepted: Option<Sequence>) {
        if let (Some(resumption), Some(accepted)) = (&record.resumption, accepted) {
            let counters = Counters::new(resumption.received_before, resumption.sent_before);
            self.resumptions.last_counts.lock().insert(resumption.digest, counters.handled(accepted.0));
        }
        self.attached_again(&record.session.jid.to_bare(), record.session.key);
    }

    /// Begins to resume a session. The answer goes to the manager.
    pub fn resume_when_settled(self: &Arc<Self>, account: BareJid, resume: Resume) {
        let this = self.clone();
        self.spawn(async move { this.prepare_resumption(account, resume).await });
    }

    /// Waits until the session is settled, then has the account's event take it over.
    async fn prepare_resumption(self: &Arc<Self>, account: BareJid, resume: Resume) {
        let Some((key, _)) = self.find_resumable(&account, &resume) else {
            return resume.refuse_missing(self, &account);
        };
        if self.restore_resumption_checkpoint(key, &resume.manager.name, resume.stream) {
            // Of what its client had not got, only messages were kept.
            self.refresh(key);
        }
        let settled = timeout(SETTLE_TIMEOUT, self.settle(key)).await;
        match settled {
            Ok(true) => self.enqueue(&account, Event::Resume { key, resume }),
            Ok(false) => {
                let error = StreamError::new(StreamCondition::Reset).with_text("The session was lost.");
                self.end_session(&account, key, Some(error));
                resume.refuse(self, &account, Reason::StateLost);
            }
            Err(_) => resume.refuse(self, &account, Reason::Unsettled),
        }
    }

    /// The session meant, if the client proves that it is its own.
    fn find_resumable(&self, account: &BareJid, resume: &Resume) -> Option<(SessionKey, Resumption)> {
        self.state.read(|state| {
            let record = state.of_number(resume.number)?;
            let resumption = record.resumption.as_deref()?;
            // A digest of 256 bit of a secret: the time that the comparison takes tells nothing of use (T15).
            let is_own = record.session.jid.bare_str() == account.as_str() && resumption.digest == resume.digest;
            is_own.then(|| (record.session.key, resumption.clone()))
        })
    }

    /// Fences the session and waits until all that came from its client is done. `false`: nobody knows what came.
    async fn settle(self: &Arc<Self>, key: SessionKey) -> bool {
        loop {
            // The leadership is over, or the session has ended or goes on over another stream by now: that is for the event to see.
            let Some(step) = self.state.session(key).and_then(|_| self.delivery.fence(key)) else { return true };
            let mut next = std::pin::pin!(step.notified());
            next.as_mut().enable();
            if self.delivery.settled(key).is_some() {
                return true;
            }
            // Its client is here and is about to get what waits for it. Else two that are being resumed could wait for each other.
            self.secure_unacked(&[key]).await;
            if !self.delivery.is_whole(key) {
                if self.restore_checkpoint(key) {
                    continue;
                }
                if self.is_without_manager(key) {
                    return false;
                }
            }
            // Looked again after a while in any case: a lost manager tells nothing.
            let _ = timeout(LOOK_EVERY, next).await;
        }
    }

    /// The event: the session goes on over the stream that asks.
    pub async fn resume(self: &Arc<Self>, account: &BareJid, key: SessionKey, resume: Resume) {
        if !self.router.managers.is_newest(&resume.manager) {
            return; // The manager has asked again over another link, and may go on over that already.
        }
        let Some((newest, resumption)) = self.find_resumable(account, &resume) else {
            return resume.refuse_missing(self, account);
        };
        if self.delivery.is_granted_after(key, resume.attempt) {
            return resume.refuse(self, account, Reason::Superseded);
        }
        // Another stream has resumed it meanwhile: that one is fenced now. Or something was still under way.
        let Some(settled) = self.delivery.settled(key).filter(|_| newest == key) else {
            return self.resume_when_settled(account.clone(), resume);
        };
        let counters = Counters::new(resumption.received_before, resumption.sent_before);
        let mut counters = counters.with_acknowledged(settled.confirmed.0.max(resumption.sent_before));
        let Some(before) = self.state.read(|state| state.record(key).cloned()) else {
            return resume.refuse_missing(self, account);
        };
        if let Err(too_many) = counters.acknowledge(resume.handled, settled.sent.0) {
            // Its client has left the old stream all the same.
            self.detach(account, key).await;
            self.delivery.left(key);
            self.close_old_stream(before);
            return resume.refuse(self, account, Reason::TooMany(too_many));
        }
        let delivered = Sequence(counters.acknowledged());
        // Only this leader has what is sent again from here on, until the new manager has it.
        if !self.replicate_unacked(&[key], delivered).await {
            return self.router.redirect(self.state.shard, &resume.manager, resume.request);
        }
        let pending_entries = self.entries_to_redeliver(key, delivered);
        let from = self.resumption_checkpoint(&before, settled.accepted, delivered);
        let command =
            Command::Resume { key, manager: resume.manager.name.clone(), stream: resume.stream, pending_entries, from };
        match self.state.propose(command).await {
            Ok(Outcome::Resumed { session }) => {
                self.take_over(session, &resumption, &resume, (settled, delivered));
                if before.session.key != session {
                    self.close_old_stream(before);
                }
            }
            Ok(_) => resume.refuse_missing(self, account),
            // It may be resumed yet. The manager asks again, here or elsewhere, and its stream gets the epoch that it has.
            Err(_) => self.router.redirect(self.state.shard, &resume.manager, resume.request),
        }
    }

    fn take_over(
        self: &Arc<Self>,
        key: SessionKey,
        resumption: &Resumption,
        resume: &Resume,
        (settled, delivered): (Settled, Sequence),
    ) {
        let Some(jid) = self.state.session(key).map(|session| session.jid.clone()) else { return };
        let now = clock::instant();
        let left = self.waits_until(key, resumption, now).saturating_duration_since(now);
        self.router.metrics.detached_for.observe(Duration::from_secs(resumption.seconds.into()).saturating_sub(left));
        self.attached_again(&jid.to_bare(), key);
        self.unacked.note(key);
        self.router.metrics.resumed();
        self.report_activity(key, Activity::Resumed);
        // Before the stanzas that are sent again.
        resume.answer(Ok(ResumedSession {
            bound: self.bound_session(key, jid),
            seconds: resumption.seconds,
            accepted: settled.accepted,
            received_before: Sequence(resumption.received_before),
            delivered,
            sent_before: Sequence(resumption.sent_before),
            entries: self.delivery.got(key, delivered),
            heard: self.delivery.heard(key, delivered),
        }));
        if self.delivery.resumed(key, resume.manager.clone(), resume.attempt, delivered) {
            self.refresh(key);
        }
    }

    fn bound_session(&self, key: SessionKey, jid: FullJid) -> BoundSession {
        let session = SessionId { shard: self.state.shard, number: key.number };
        BoundSession { session, epoch: Epoch(key.epoch), jid, term: self.state.term() }
    }

    /// The stream that the session had before, if it is still there, has nothing to say any more.
    fn close_old_stream(&self, before: Record) {
        if let Some(link) = self.router.managers.link(&before.manager) {
            let conflict =
                StreamError::new(StreamCondition::Conflict).with_text("Another stream has resumed this session.");
            link.close(self.state.shard, before.session.key, conflict);
        }
    }

    /// A session's client has missed presence: it is told anew.
    pub fn refresh(self: &Arc<Self>, key: SessionKey) {
        if let Some(account) = self.state.account_of(key) {
            self.enqueue(&account, Event::Refresh(key));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counts_of_ended_sessions_are_kept_for_a_while() {
        let digest = |number: usize| {
            let mut bytes = [0; 32];
            bytes[..8].copy_from_slice(&number.to_be_bytes());
            Digest(bytes)
        };
        let mut counts = LastCounts::default();
        for number in 0..=COUNTS_MAX {
            counts.insert(digest(number), number as u32);
        }
        assert_eq!(counts.of(digest(0)), None, "the oldest is forgotten");
        assert_eq!(counts.of(digest(COUNTS_MAX)), Some(COUNTS_MAX as u32));
        assert_eq!(counts.0.len(), COUNTS_MAX);
    }
}

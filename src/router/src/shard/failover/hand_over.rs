//! Gives the resumable sessions to the next leader after a transfer.
//!
//! A session's counts and unacked stanzas are at its manager and at the shard's leader. A new leader learns them from
//! the manager, so a manager that dies during a transfer would take the only copy with it (P4). The old leader
//! therefore sends its copy, in the frames that the manager would send. The new leader keeps it for a few seconds, and
//! uses it only for sessions that no manager announces.
//!
//! The copy goes straight to the next leader, because the Raft log would write it three times and almost never need it.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use vesta_engine::SessionKey;
use vesta_wire::administration::AdministrationError;
use vesta_wire::attach::ToRouter;
use vesta_wire::cluster::{HandedOverSession, SessionHandOver};
use vesta_wire::{Epoch, Sequence, SessionId};

use super::Failover;
use crate::shard::delivery::{MailboxSnapshot, SessionProgress};

/// How long the old leader keeps trying to send the sessions. A stopping router waits this long at most.
const SEND_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The pause before the old leader asks again whether the next leader is ready.
const RETRY_DELAY: Duration = Duration::from_millis(10);
/// How long a new leader expects sessions to be handed over or announced.
const HAND_OVER_WINDOW: Duration = Duration::from_secs(2);
/// Roughly how many bytes of sessions one call carries.
const BYTES_PER_CALL: usize = 1024 * 1024;

/// The sessions from the previous leader that are not restored yet, by number. Bounded by that leader's mailboxes.
#[derive(Debug, Default)]
pub(super) struct HandedOverSessions {
    by_number: Mutex<BTreeMap<u64, HandedOverSession>>,
}

/// Sending sessions, on the old leader.
impl Failover {
    /// Sends the mailboxes of the ended leadership to the next one.
    pub async fn hand_over_sessions(&self, snapshots: Vec<MailboxSnapshot>) {
        let mut sessions = snapshots.into_iter().filter_map(|snapshot| self.encode_snapshot(snapshot)).peekable();
        let send_all = async {
            while sessions.peek().is_some() {
                let batch = take_batch(&mut sessions);
                let hand_over = SessionHandOver { shard: self.state.shard, term: self.state.term(), sessions: batch };
                self.send_hand_over(hand_over).await?;
            }
            Ok(())
        };
        let sent = tokio::time::timeout(SEND_TIMEOUT, send_all).await;
        if let Err(reason) = sent.unwrap_or_else(|_| Err("timed out".to_owned())) {
            tracing::info!(shard = %self.state.shard, reason, "the shard's next leader did not take its sessions; it learns them from the connection managers");
        }
    }

    /// Sends one batch of sessions, and retries until the next leader has started.
    async fn send_hand_over(&self, hand_over: SessionHandOver) -> Result<(), String> {
        let router = &self.router;
        loop {
            let leader = router.leader(hand_over.shard);
            let newer_leader = if leader.term > hand_over.term { leader.node } else { None };
            let answer = match newer_leader.and_then(|node| router.router_info(node)) {
                Some(next) if next.node == router.node_id() => router.accept_hand_over(hand_over.clone()),
                Some(next) => {
                    let call = router.dialers.cluster.hand_over_sessions(&next.address, hand_over.clone());
                    call.await.map_err(|error| error.to_string())?
                }
                None => Err(AdministrationError::NoLeader),
            };
            match answer {
                Ok(_) => return Ok(()),
                Err(AdministrationError::NoLeader) => tokio::time::sleep(RETRY_DELAY).await,
                Err(error) => return Err(error.to_string()),
            }
        }
    }

    /// Encodes a mailbox as the frames that its manager would send: the announcement, the unacked stanzas and the
    /// unaccepted inbound frames. `None` if the session has ended.
    fn encode_snapshot(
        &self,
        MailboxSnapshot { key, progress, stanzas, unsent_count, unaccepted_frames }: MailboxSnapshot,
    ) -> Option<HandedOverSession> {
        let record = self.state.read(|state| state.record(key).cloned())?;
        let session = SessionId { shard: self.state.shard, number: key.number };
        let epoch = Epoch(key.epoch);
        let sequences = (progress.inbound_accepted_up_to.0 + 1..).map(Sequence);
        let mut encoded = self.checkpoint_frames(&record, progress, stanzas);
        let inbound = sequences.zip(unaccepted_frames).map(|(sequence, event)| ToRouter::Inbound {
            session,
            epoch,
            sequence,
            event,
        });
        encoded.extend(inbound.map(ToRouter::to_bytes));
        Some(HandedOverSession { session_number: key.number, frames: encoded, unsent_count })
    }
}

/// Takes as many sessions as fit into one call. The first session is taken whatever its size.
fn take_batch(sessions: &mut Peekable<impl Iterator<Item = HandedOverSession>>) -> Vec<HandedOverSession> {
    let mut batch = Vec::new();
    let mut bytes = 0;
    while let Some(session) = sessions.next_if(|it| batch.is_empty() || bytes + encoded_size(it) <= BYTES_PER_CALL) {
        bytes += encoded_size(&session);
        batch.push(session);
    }
    batch
}

fn encoded_size(session: &HandedOverSession) -> usize {
    session.frames.iter().map(Bytes::len).sum()
}

/// The inverse of `Failover::encode_snapshot`. `None` if a frame cannot be decoded, or the first is no `Announce`.
fn decode_snapshot(
    HandedOverSession { session_number: number, frames, unsent_count }: HandedOverSession,
) -> Option<MailboxSnapshot> {
    let mut frames = frames.into_iter().map(ToRouter::from_bytes);
    let first_frame = frames.next()?;
    let Some(ToRouter::Announce {
        epoch,
        last_received: received,
        last_delivered: delivered,
        last_accepted: accepted,
        last_sent: sent,
        received_messages,
        high_water_marks,
        ..
    }) = first_frame
    else {
        return None;
    };
    let key = SessionKey { number, epoch: epoch.0 };
    let progress = SessionProgress {
        outbound_received_up_to: received,
        outbound_delivered_up_to: delivered,
        inbound_accepted_up_to: accepted,
        inbound_sent_up_to: sent,
        received_messages,
        high_water_marks,
    };
    let mut snapshot =
        MailboxSnapshot { key, progress, stanzas: Vec::new(), unsent_count, unaccepted_frames: Vec::new() };
    for frame in frames {
        match frame? {
            ToRouter::Restore { stanzas, .. } => snapshot.stanzas = stanzas,
            ToRouter::Inbound { event, .. } => snapshot.unaccepted_frames.push(event),
            _ => {}
        }
    }
    Some(snapshot)
}

/// Receiving sessions, on the new leader.
impl Failover {
    /// Accepts sessions from the previous leader. Returns `false` if an intermediate leader has made their stanza
    /// counts obsolete.
    pub fn accept_hand_over(&self, hand_over: SessionHandOver) -> bool {
        if !self.state.directly_follows_term(hand_over.term) {
            return false;
        }
        let by_number = hand_over.sessions.into_iter().map(|it| (it.session_number, it));
        self.handed_over_sessions.by_number.lock().extend(by_number);
        true
    }

    /// Whether the previous leader may still hand sessions over.
    pub(super) fn expects_hand_over(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.active_since()) < HAND_OVER_WINDOW
    }

    /// Restores a session from the previous leader's copy, unless its manager has already supplied the state.
    pub(super) fn restore_handed_over_session(&self, key: SessionKey) {
        let session = self.handed_over_sessions.by_number.lock().remove(&key.number);
        if self.delivery.is_up_to_date(key) {
            return;
        }
        let Some(session) = session else { return };
        let Some(snapshot) = decode_snapshot(session) else {
            return tracing::error!(shard = %self.state.shard, session = key.number, "cannot decode a session from the shard's previous leader; report this bug");
        };
        // A snapshot from another epoch belongs to another stream of the session, and is dropped.
        if snapshot.key == key {
            for (sequence, frame) in self.delivery.restore_snapshot(snapshot) {
                self.with_leader(|leader| leader.replay_frame(key, sequence, frame));
            }
        }
    }

    /// Restores all inherited sessions once the managers' time to announce them has passed.
    pub(super) fn sweep_handed_over_sessions(&self, now: Instant) {
        if !self.expects_hand_over(now) {
            self.restore_inherited_sessions();
        }
    }

    /// Restores the sessions that no manager has announced, from the previous leader's copies or else from their
    /// checkpoints.
    pub fn restore_inherited_sessions(&self) {
        let numbers: Vec<_> = self.handed_over_sessions.by_number.lock().keys().copied().collect();
        for number in numbers {
            match self.state.read(|state| state.record_by_number(number).map(|record| record.session.key)) {
                Some(key) => self.restore_handed_over_session(key),
                // The session has ended meanwhile.
                None => drop(self.handed_over_sessions.by_number.lock().remove(&number)),
            }
        }
        self.restore_hibernating_sessions();
    }
}

//! Slows and refuses the senders of stanzas that fill a session's outbox, and limits an account's outboxes together
//! (P7).
//!
//! An *outbox* holds the stanzas that a session has not confirmed yet. While a session reads too slowly, the acks to
//! its senders are delayed. When its outbox is nearly full, further stanzas are refused. Room traffic and messages that
//! can be stored are exempt, because they wait elsewhere: in the session's *backlog* (see `catch_up`) or in the message
//! store.

use std::sync::Arc;
use std::time::Duration;

use vesta_engine::{Session, SessionKey};
use vesta_wire::Epoch;
use vesta_wire::forward::IngressId;
use vesta_wire::peers::PEER_SHARD;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, Envelope, Flags, Jid, StanzaError, StreamError};

use super::{AccountEvent, ShardLeader};
use crate::routing::AckGuard;
use crate::routing::backlog::{is_room_traffic, is_state};

/// How long a sender's ack waits for a recipient that is behind. The limit keeps two such clients from waiting for each
/// other.
const ACK_DELAY_MAX: Duration = Duration::from_secs(5);
const ACK_DELAY_STEP: Duration = Duration::from_millis(100);

impl ShardLeader {
    /// The account's slow readers whose outboxes the stanza would enter, because it can wait neither in their backlogs
    /// nor in the message store.
    fn slow_recipients(&self, account: &BareJid, stanza: &Envelope) -> Vec<SessionKey> {
        if !self.delivery.has_slow_readers() || is_state(stanza) || stanza.flags.has(Flags::BULK) {
            return Vec::new();
        }
        let may_wait_in_store = self.router.engine().may_wait_in_store(account, stanza);
        let sender = stanza.from.as_ref().map(Jid::bare_str);
        let is_queued_for = |session: &Session| {
            let is_addressed = stanza.to.as_ref().is_none_or(|to| !to.is_full() || *to == *session.jid);
            let has_joined = || session.directed.iter().any(|to| Some(to.bare_str()) == sender);
            let waits_in_backlog = is_room_traffic(stanza) && (stanza.flags.has(Flags::FEED) || has_joined());
            let waits_in_store = may_wait_in_store && session.accepts_messages();
            is_addressed && !waits_in_backlog && !waits_in_store
        };
        let mut sessions: Vec<_> = self.state.read(|state| {
            let sessions = state.records_of_account(account).map(|record| &record.session);
            sessions.filter(|session| is_queued_for(session)).map(|session| session.key).collect()
        });
        sessions.retain(|key| self.delivery.is_slow_reader(*key));
        sessions
    }

    /// Applies backpressure to a stanza for sessions that are behind.
    ///
    /// # Errors
    /// The stanza must be refused, because an outbox is nearly full.
    pub(super) fn slow_sender(
        self: &Arc<Self>,
        account: &BareJid,
        stanza: &Envelope,
        ingress: Option<IngressId>,
        guard: &AckGuard,
    ) -> Result<(), StanzaError> {
        // A retransmitted stanza may have been delivered already, so it must not be refused.
        if stanza.flags.has(Flags::MAYBE_APPLIED) || stanza.flags.has(Flags::MAYBE_DELIVERED) {
            return Ok(());
        }
        let sessions = self.slow_recipients(account, stanza);
        if sessions.is_empty() {
            return Ok(());
        }
        let Some(sender) = stanza.from.as_ref() else { return Ok(()) };
        let engine = self.router.engine();
        // The key under which this sender's share of an outbox is counted.
        let party = engine.routes().sender_quota_key(sender);
        // A response cannot be bounced, so it is dropped only as part of a flood.
        let is_request = stanza.kind.may_be_answered();
        let is_refused_by = |key: &SessionKey| {
            self.delivery.is_flooded_by(*key, party) || (is_request && self.delivery.is_nearly_full(*key))
        };
        if sessions.iter().any(is_refused_by) {
            crate::metrics::queues::OUTBOX_QUEUE.record_overflow();
            return Err(StanzaError::new(Condition::ResourceConstraint)
                .with_text("The recipient has not read its earlier stanzas yet. Try again later."));
        }
        // Only a client's ack is delayed. A peer's stream and a congested router's lanes also carry the stanzas of
        // other senders, which a delay would slow too.
        let is_from_client = ingress.is_some_and(|ingress| ingress.session.shard != PEER_SHARD);
        if is_request && is_from_client && guard.is_awaited() && !guard.is_from_congested_router() {
            self.delay_ack(sessions, guard.clone_for_routing());
        }
        Ok(())
    }

    /// Keeps a frame unacknowledged while these sessions are behind. Its sender's window then fills, and its manager
    /// reads more slowly.
    fn delay_ack(self: &Arc<Self>, sessions: Vec<SessionKey>, guard: AckGuard) {
        let leader = self.clone();
        self.spawn(async move {
            let caught_up = async {
                while sessions.iter().any(|key| leader.delivery.is_slow_reader(*key)) {
                    tokio::time::sleep(ACK_DELAY_STEP).await;
                }
            };
            // Either way, the sender may continue.
            let _ = tokio::time::timeout(ACK_DELAY_MAX, caught_up).await;
            guard.mark_done();
        });
    }

    /// Checks whether the account's sessions together have too many unconfirmed stanzas. If so, marks this session as
    /// overflowing, and returns `true` unless it was marked already. The caller must then end it.
    pub(super) fn exceeds_account_outbox_limit(&self, key: SessionKey) -> bool {
        let Some(account) = self.state.account_of(key) else { return false };
        let sessions: Vec<_> =
            self.state.read(|state| state.records_of_account(&account).map(|it| it.session.key).collect());
        sessions.len() > 1 && self.delivery.mark_overflowing_if_account_over_limit(key, &sessions)
    }

    /// Ends the stream of a client that does not take its stanzas. Its session hibernates if it can, and otherwise
    /// ends.
    pub(super) fn give_up_on(self: &Arc<Self>, key: SessionKey) {
        let has_begun_hibernation = self.failover.begin_hibernation(key);
        if has_begun_hibernation {
            return;
        }
        let error = StreamError::new(StreamCondition::ResourceConstraint).with_text("The client reads too slowly.");
        self.router.metrics.count_outbox_overflow();
        // The session may have ended meanwhile.
        if let Some(account) = self.state.account_of(key) {
            let close = AccountEvent::Close { session_number: key.number, epoch: Epoch(key.epoch), error };
            self.submit_or_refuse(&account, close);
        }
    }
}

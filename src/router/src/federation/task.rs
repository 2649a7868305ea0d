//! The task of one peer's outbound queue. It sends batches to polling streams, asks a connection manager to connect when there is no
//! stream, and bounces undeliverable stanzas.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::mpsc;
use vesta_common::backoff;
use vesta_common::pool::Permit;
use vesta_engine::{DomainKind, StoreError};
use vesta_wire::attach::ToManager;
use vesta_wire::levels;
use vesta_wire::peers::{ConnectionLog, PeerReply, QueuePoll, QueuedStanza};
use vesta_xmpp::hash::digest128;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, MessageType, PresenceType, StanzaError, StanzaType};

use super::PeerQueueLeader;
use super::journal::{CompletedWrite, Journal};
use super::usage::QueueSize;
use super::window::{SendWindow, State, WindowEntry};
use super::{PeerStatus, PendingManagerCall};
use crate::clock;
use crate::routing::RoutedStanza;
use crate::routing::managers::ManagerHandle;

/// How long a manager's poll waits for stanzas. The wait is shorter while acks are outstanding, because the next poll carries them.
const POLL_TIMEOUT: Duration = Duration::from_secs(20);
const TICK_INTERVAL: Duration = Duration::from_millis(250);
/// A stream that has not polled for this long, or an attempt to connect that takes this long, is abandoned.
const STREAM_TIMEOUT: Duration = Duration::from_secs(100);
/// The longest delay between attempts to connect. New traffic shortens the delay to `RETRY_DELAY_MAX_WITH_TRAFFIC`.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(120);
const RETRY_DELAY_MAX_WITH_TRAFFIC: Duration = Duration::from_secs(2);
/// How long a component's instances have to reconnect, after the last one was lost or the leader has changed.
const COMPONENT_GRACE: Duration = Duration::from_secs(3);
/// How long attempts to connect must have failed before the stanzas that are not stored bounce. It covers a restart of the peer.
const OUTAGE_GRACE: Duration = Duration::from_secs(10);
const COMPONENT_INSTANCES_MAX: usize = 256;
/// How long a stanza that is queued only in memory may wait for a stream before it is bounced.
const UNSTORED_STANZA_TIMEOUT_MS: u64 = 120_000;
/// How many expired messages are bounced per tick, so that their errors do not overflow the senders' queues.
const BOUNCES_PER_TICK_MAX: usize = 256;
/// How long an empty queue without a stream is kept.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

pub(super) enum Event {
    Stanza(RoutedStanza),
    Poll(PendingManagerCall, QueuePoll),
    DialFailed {
        connection_trace: ConnectionLog,
        is_permanent: bool,
    },
    /// The peer has sent stanzas. The value describes how the peer was authenticated.
    StanzasReceived(Arc<str>),
    /// An administrator has requested a connection attempt.
    Dial,
    Wake,
}

struct Stream {
    id: u64,
    lease: u64,
    /// The number of the last batch sent to this stream.
    last_sent_batch: u64,
    last_acked_batch: u64,
    manager: Arc<ManagerHandle>,
    auth_method: Arc<str>,
    polled_at: Instant,
    pending_poll: Option<PendingManagerCall>,
}

struct QueueTask {
    leader: Arc<dyn PeerQueueLeader>,
    queue_jid: BareJid,
    window: SendWindow,
    journal: Journal,
    streams: Vec<Stream>,
    pending_dial: Option<(Arc<ManagerHandle>, Instant, Permit<String>)>,
    wants_dial: bool,
    /// Consecutive connection attempts after which the peer acknowledged nothing.
    consecutive_failures: u32,
    /// When the first attempt failed, of those since the last stream.
    unreachable_since: Option<Instant>,
    /// When the last attempt failed or the last stream ended.
    disconnected_at: Instant,
    retry_at: Instant,
    /// Messages that were queued before this time are bounced, because the peer does not exist.
    bounce_queued_before: u64,
    last_active_at: Instant,
    ticked_at: Instant,
    incoming_auth_method: Option<Arc<str>>,
    connection_trace: ConnectionLog,
}

pub(super) async fn run(
    leader: Arc<dyn PeerQueueLeader>,
    queue_jid: BareJid,
    mut events: mpsc::Receiver<Box<Event>>,
    status: Arc<Mutex<PeerStatus>>,
) {
    let ((sender, mut completions), now) = (mpsc::unbounded_channel(), clock::monotonic_now());
    let mut task = QueueTask {
        journal: Journal::new(leader.clone(), queue_jid.clone(), sender),
        disconnected_at: leader.quorum_held_since(),
        leader: leader.clone(),
        queue_jid,
        window: SendWindow::default(),
        streams: Vec::new(),
        pending_dial: None,
        wants_dial: false,
        consecutive_failures: 0,
        unreachable_since: None,
        retry_at: now,
        bounce_queued_before: 0,
        last_active_at: now,
        ticked_at: now,
        incoming_auth_method: None,
        connection_trace: ConnectionLog::default(),
    };
    while !leader.peer_queues().leadership_ended.is_cancelled() {
        let is_quiet =
            task.window.oldest_queued_at().is_none() && task.journal.is_empty() && task.pending_dial.is_none();
        let (mut new_events, mut written) = (Vec::new(), Vec::new());
        tokio::select! {
            biased;
            () = leader.peer_queues().leadership_ended.cancelled() => break,
            _ = completions.recv_many(&mut written, 1024) => {}
            _ = events.recv_many(&mut new_events, 1024) => {}
            () = tokio::time::sleep(if is_quiet { POLL_TIMEOUT / 2 } else { TICK_INTERVAL }) => {}
        }
        task.handle_completed_writes(written);
        for event in new_events {
            task.handle(*event).await;
        }
        Box::pin(task.drive_queue()).await;
        *status.lock() = task.status();
        let is_idle = task.streams.is_empty() && task.journal.is_empty() && task.window.oldest_queued_at().is_none();
        if is_idle
            && clock::monotonic_now() > task.last_active_at + IDLE_TIMEOUT
            && task.journal.remove_placeholder_account().await.is_ok()
        {
            let mut queues = leader.peer_queues().queues.lock();
            if events.is_empty() {
                queues.remove(&task.queue_jid);
                return;
            }
        }
    }
    events.close();
    task.streams
        .drain(..)
        .filter_map(|stream| stream.pending_poll)
        .for_each(|caller| caller.redirect(leader.peer_queues()));
    while task.journal.pending_writes > 0
        && let Some(written) = completions.recv().await
    {
        task.handle_completed_writes(vec![written]);
    }
    while let Some(event) = events.recv().await {
        leader.reject_event(*event);
    }
}

fn random_u128() -> u128 {
    digest128(&[clock::random_id().as_bytes()])
}

impl QueueTask {
    fn is_component(&self) -> bool {
        self.queue_jid.local().is_none()
    }

    fn is_absent_component(&self) -> bool {
        self.is_component()
            && self.streams.is_empty()
            && clock::monotonic_now() > self.disconnected_at + COMPONENT_GRACE
    }

    /// Whether a stanza is queued durably. Room messages are not: rooms keep their own history, and a late copy would lack context. An
    /// occupant who has missed some is removed, and learns of it when the peer is back.
    fn should_store(&self, stanza: &Envelope) -> bool {
        let is_from_service = || {
            stanza.from.as_ref().is_some_and(|it| {
                self.leader.peer_queues().router.engine().routes().kind(it.domain()) == Some(DomainKind::Service)
            })
        };
        match stanza.kind {
            StanzaType::Message(MessageType::Groupchat) if is_from_service() => false,
            // The error may report that the database is down. A component must get it before the answers to its later requests.
            StanzaType::Message(MessageType::Error) if self.is_component() => false,
            StanzaType::Message(kind) => kind != MessageType::Headline && !stanza.is_ephemeral(),
            StanzaType::Presence(
                PresenceType::Subscribe
                | PresenceType::Subscribed
                | PresenceType::Unsubscribe
                | PresenceType::Unsubscribed,
            ) => !self.is_component(),
            StanzaType::Presence(PresenceType::Unavailable) => {
                self.streams.is_empty() && is_from_service() && is_removal_after_error(stanza)
            }
            StanzaType::Presence(_) | StanzaType::Iq(_) => false,
        }
    }

    async fn handle(&mut self, event: Event) {
        let now = clock::monotonic_now();
        self.last_active_at = now;
        if matches!(event, Event::Stanza(_) | Event::StanzasReceived(_)) {
            self.retry_at = self.retry_at.min(self.disconnected_at + RETRY_DELAY_MAX_WITH_TRAFFIC);
        }
        match event {
            Event::Stanza(routed) => self.enqueue(routed).await,
            Event::Poll(caller, poll) => self.handle_poll(caller, poll),
            Event::DialFailed { connection_trace, is_permanent } if self.streams.is_empty() => {
                self.handle_dial_failure(connection_trace, is_permanent)
            }
            Event::StanzasReceived(authentication) => self.incoming_auth_method = Some(authentication),
            Event::Dial => (self.wants_dial, self.retry_at) = (self.streams.is_empty(), now),
            Event::Wake => {
                if let Err(error) = Box::pin(self.journal.update_key()).await {
                    tracing::debug!(queue = %self.queue_jid, %error, "cannot index a peer's queue; the next leader will");
                }
            }
            Event::DialFailed { .. } => {}
        }
    }

    async fn enqueue(&mut self, routed: RoutedStanza) {
        let is_stored = self.should_store(&routed.stanza);
        if self.is_absent_component() {
            return self.refuse(routed, &component_absent_error());
        }
        if is_stored && let Err(error) = Box::pin(self.journal.load_and_create_account()).await {
            return self.handle_store_error(routed, error);
        }
        self.push(routed, is_stored);
    }

    fn push(&mut self, routed: RoutedStanza, is_stored: bool) {
        let dedup_key = routed.ingress.map(|it| self.leader.dedup_key_of(it).0);
        if !if is_stored {
            self.has_storage_capacity(&routed.stanza)
        } else {
            self.window.has_capacity_for_unstored(&routed.stanza)
        } {
            crate::metrics::queues::PEER_QUEUE.record_overflow();
            return self.refuse(
                routed,
                &StanzaError::new(Condition::ResourceConstraint).with_text("The queue for the remote server is full."),
            );
        }
        let RoutedStanza { stanza, .. } = &routed;
        // A retransmitted frame may produce different stanzas than the original, so the id includes the recipient.
        let id = |dedup_key: u128| {
            digest128(&[&dedup_key.to_be_bytes(), stanza.to.as_ref().map_or("", |to| to.as_str()).as_bytes()])
        };
        if !is_stored {
            let id = matches!(stanza.kind, StanzaType::Message(_)).then(|| dedup_key.map_or_else(random_u128, id));
            self.window.push(WindowEntry {
                queued_stanza: QueuedStanza { id, position: 0, stanza: routed.stanza },
                queued_at: clock::now(),
                state: State::Ready,
            });
            return routed.guard.mark_done();
        }
        let id = dedup_key.map_or_else(random_u128, id);
        self.journal.append(routed, id, &mut self.window);
    }

    fn has_storage_capacity(&self, stanza: &Envelope) -> bool {
        let engine = self.leader.peer_queues().router.engine();
        let limit = QueueSize {
            stanza_count: engine.settings().peers.queue_messages,
            bytes: engine.limits().peer_queue_bytes_max,
        };
        self.journal.message_count < limit.stanza_count && self.journal.usage.has_capacity_for(stanza, limit)
    }

    fn refuse(&self, routed: RoutedStanza, error: &StanzaError) {
        self.leader.peer_queues().router.metrics.peers.count_stanzas("bounced", 1);
        self.leader.peer_queues().router.fail_stanza(routed, error);
    }

    fn handle_store_error(&mut self, routed: RoutedStanza, error: StoreError) {
        match error {
            // The stanza is dropped unacknowledged, so the sending router retransmits it to the next leader.
            StoreError::Fenced if routed.guard.will_be_retransmitted() => {}
            StoreError::Fenced => self.leader.clone().retry_later(&self.queue_jid, routed),
            // An error cannot be bounced, and without it the remote sender would take its message for delivered (P1).
            _ if routed.stanza.kind == StanzaType::Message(MessageType::Error) => self.push(routed, false),
            error => self.refuse(routed, &error.into()),
        }
    }

    fn handle_completed_writes(&mut self, writes: impl IntoIterator<Item = Box<CompletedWrite>>) {
        let mut durable = None;
        for CompletedWrite { routed_stanza, id, position, outcome } in writes.into_iter().map(|it| *it) {
            self.journal.pending_writes -= 1;
            match (outcome, position) {
                (Ok(()), None) if !self.journal.contains(id) => {
                    self.refuse(routed_stanza, &Condition::ResourceConstraint.into())
                }
                (Ok(()), _) => {
                    durable = position.or(durable);
                    routed_stanza.guard.mark_done();
                }
                (Err(error), _) => {
                    if let Some(position) = position {
                        self.journal.set_stored(id, false);
                        self.journal.message_count = self.journal.message_count.saturating_sub(1);
                        self.journal.usage.remove(&routed_stanza.stanza);
                        self.window.remove_matching(|item| item.queued_stanza.position == position);
                    }
                    self.handle_store_error(routed_stanza, error);
                }
            }
        }
        durable.into_iter().for_each(|position| self.window.mark_written(position));
    }

    fn handle_poll(&mut self, caller: PendingManagerCall, poll: QueuePoll) {
        self.drop_lost_streams();
        if let Some(at) = self.streams.iter().position(|stream| stream.id == poll.stream_id) {
            let stream = &mut self.streams[at];
            let (is_current, has_received_all_batches) =
                (stream.lease == poll.lease, stream.last_sent_batch == poll.last_received_batch);
            if is_current && poll.last_acked_batch > stream.last_acked_batch {
                (stream.last_acked_batch, self.consecutive_failures) = (poll.last_acked_batch, 0);
                let is_done = |it: &WindowEntry| matches!(it.state, State::Sent { stream_id: stream, batch_number: batch } if stream == poll.stream_id && batch <= poll.last_acked_batch);
                let sent = self.remove_matching(is_done);
                self.leader.peer_queues().router.metrics.peers.count_stanzas("sent", sent.len());
            }
            if is_current && has_received_all_batches && !poll.is_closed {
                let stream = &mut self.streams[at];
                (stream.polled_at, stream.manager, stream.pending_poll) =
                    (clock::monotonic_now(), caller.manager.clone(), Some(caller));
                return;
            }
            // The stream has ended, or a reply to one of its polls was lost. In the second case the stream gets a new lease on the queue,
            // and its unacknowledged stanzas are sent again.
            let largest = self.drop_stream(at);
            // RFC 6120 §13.12: every server accepts stanzas of 10,000 bytes. If the peer has ended the stream over a larger stanza, sending
            // that stanza again would end each new stream too.
            if let Some(oversized) = largest.filter(|it| poll.is_rejected && it.stanza.estimated_size() > 10_000) {
                let error = StanzaError::new(Condition::PolicyViolation)
                    .with_text("The stanza exceeds the remote server's size limit.");
                self.bounce(&error, |item| Arc::ptr_eq(&item.queued_stanza.stanza, &oversized.stanza));
            }
        }
        if poll.is_closed || self.streams.len() >= if self.is_component() { COMPONENT_INSTANCES_MAX } else { 1 } {
            return caller.reply(PeerReply::default());
        }
        let (lease, manager, polled_at) = (random_u128() as u64 | 1, caller.manager.clone(), clock::monotonic_now());
        let QueuePoll { stream_id: id, authentication_method: authentication, connection_log, .. } = poll;
        self.streams.push(Stream {
            id,
            lease,
            last_sent_batch: 0,
            last_acked_batch: 0,
            manager,
            auth_method: authentication,
            polled_at,
            pending_poll: None,
        });
        (self.connection_trace, self.pending_dial, self.wants_dial, self.bounce_queued_before) =
            (connection_log, None, false, 0);
        self.unreachable_since = None;
        caller.reply(PeerReply { lease, ..PeerReply::default() });
    }

    fn drop_stream(&mut self, at: usize) -> Option<QueuedStanza> {
        let largest = self.window.requeue_unacked(self.streams.remove(at).id);
        self.disconnected_at = clock::monotonic_now();
        if largest.is_some() {
            self.back_off();
        }
        largest
    }

    fn drop_lost_streams(&mut self) {
        let is_lost = |it: &Stream| it.manager.is_closed() || clock::monotonic_now() > it.polled_at + STREAM_TIMEOUT;
        while let Some(at) = self.streams.iter().position(is_lost) {
            self.drop_stream(at);
        }
    }

    fn back_off(&mut self) {
        self.disconnected_at = clock::monotonic_now();
        self.retry_at =
            self.disconnected_at + backoff::delay(TICK_INTERVAL, RETRY_DELAY_MAX, self.consecutive_failures);
        self.consecutive_failures += 1;
    }

    fn handle_dial_failure(&mut self, steps: ConnectionLog, is_permanent: bool) {
        let cause = steps.text.lines().last().unwrap_or_default();
        if self.consecutive_failures == 0 {
            tracing::info!(queue = %self.queue_jid, cause, "cannot connect to another server; `vesta ctl federation test` has the details");
        }
        (self.connection_trace, self.pending_dial, self.wants_dial) = (steps, None, false);
        self.back_off();
        let now = clock::monotonic_now();
        let unreachable_since = *self.unreachable_since.get_or_insert(now);
        if is_permanent {
            self.bounce_queued_before = clock::now().0 + 1;
        } else if now >= unreachable_since + OUTAGE_GRACE {
            self.bounce(&unreachable_error(), |item| item.queued_stanza.position == 0);
        }
    }

    fn remove_matching(&mut self, is_removed: impl FnMut(&WindowEntry) -> bool) -> Vec<QueuedStanza> {
        let removed = self.window.remove_matching(is_removed);
        let stored = || removed.stanzas.iter().filter(|it| it.position > 0);
        stored().for_each(|it| self.journal.usage.remove(&it.stanza));
        self.journal.delete_messages(removed.stored_id_ranges, stored().count());
        removed.stanzas
    }

    fn bounce(&mut self, error: &StanzaError, mut is_bounced: impl FnMut(&WindowEntry) -> bool) {
        let stanzas = self.remove_matching(|item| item.state == State::Ready && is_bounced(item));
        self.leader.peer_queues().router.metrics.peers.count_stanzas("bounced", stanzas.len());
        stanzas.iter().for_each(|it| self.leader.peer_queues().router.bounce(&it.stanza, error));
    }

    async fn drive_queue(&mut self) {
        let now = clock::monotonic_now();
        if !self.leader.peer_queues().router.store.is_away()
            && let Err(error) = self.journal.fill_window(&mut self.window).await
        {
            tracing::debug!(queue = %self.queue_jid, %error, "cannot read a peer's queue; retrying");
        }
        self.drop_lost_streams();
        if now >= self.ticked_at + TICK_INTERVAL {
            self.ticked_at = now;
            self.expire_stanzas();
        }
        // Rendezvous hashing keeps a sender's stanzas going to the same instance of a component while other instances connect and
        // disconnect.
        let ids: Vec<_> = self.streams.iter().map(|stream| stream.id).collect();
        let chosen = |queued: &QueuedStanza| {
            let sender = queued.stanza.from.as_ref().map_or("", |from| from.bare_str());
            ids.iter().copied().max_by_key(|id| digest128(&[&id.to_be_bytes(), sender.as_bytes()]))
        };
        for stream in self.streams.iter_mut().filter(|stream| stream.pending_poll.is_some()) {
            let stanzas = self.window.take_batch(stream.id, stream.last_sent_batch + 1, |it| {
                ids.len() == 1 || chosen(it) == Some(stream.id)
            });
            stream.last_sent_batch += u64::from(!stanzas.is_empty());
            let is_due = now
                >= stream.polled_at
                    + if stream.last_acked_batch < stream.last_sent_batch { TICK_INTERVAL / 2 } else { POLL_TIMEOUT };
            if let Some(caller) = stream.pending_poll.take_if(|_| is_due || !stanzas.is_empty()) {
                caller.reply(PeerReply {
                    lease: stream.lease,
                    batch_number: stream.last_sent_batch,
                    stanzas,
                    authentication_key: String::new(),
                });
            }
        }
        self.dial(now);
    }

    fn expire_stanzas(&mut self) {
        let (now, timeout) = (
            clock::now().0,
            self.leader.peer_queues().router.engine().settings().peers.queue_timeout.as_millis() as u64,
        );
        let (error, refused_until) = match self.bounce_queued_before {
            _ if self.is_absent_component() => (component_absent_error(), u64::MAX),
            until if self.window.oldest_queued_at().is_some_and(|oldest| oldest.0 < until) => {
                (Condition::RemoteServerNotFound.into(), until)
            }
            _ => (unreachable_error(), 0),
        };
        let (has_stream, mut remaining) = (!self.streams.is_empty(), BOUNCES_PER_TICK_MAX);
        self.bounce(&error, |item| {
            let timeout = if item.queued_stanza.position > 0 { timeout } else { UNSTORED_STANZA_TIMEOUT_MS };
            let is_late = remaining > 0
                && (item.queued_at.0 < refused_until || (!has_stream && item.queued_at.0 + timeout < now));
            remaining -= usize::from(is_late);
            is_late
        });
    }

    fn dial(&mut self, now: Instant) {
        // A manager that has gone says nothing about the peer, so another one is asked at once.
        self.pending_dial.take_if(|(manager, ..)| manager.is_closed());
        if self.pending_dial.take_if(|(_, since, _)| now > *since + STREAM_TIMEOUT).is_some() {
            self.back_off();
        }
        let is_needed = self.wants_dial
            || self.window.oldest_queued_at().is_some_and(|oldest| oldest.0 >= self.bounce_queued_before);
        if !is_needed
            || self.is_component()
            || !self.streams.is_empty()
            || self.pending_dial.is_some()
            || now < self.retry_at
        {
            return;
        }
        let mut managers = self.leader.peer_queues().router.managers.links();
        managers.retain(|manager| manager.protocol_version >= levels::PEER_CALLS && !manager.is_closed());
        // Count the connection attempt against the quota of any one sender with queued stanzas. If none has quota left, the next tick
        // retries.
        let senders = self.journal.usage.senders().chain(self.window.unstored_usage.senders()).cloned().map(Some);
        let mut quota_keys = self.wants_dial.then_some(None).into_iter().chain(senders).peekable();
        let permit = match quota_keys.peek() {
            Some(_) => quota_keys
                .find_map(|quota_key| self.leader.peer_queues().router.peer_dial_permits.try_take(quota_key, 1)),
            None => self.leader.peer_queues().router.peer_dial_permits.try_take(None, 1),
        };
        if let Some((manager, permit)) =
            managers.get((random_u128() % managers.len().max(1) as u128) as usize).zip(permit)
        {
            manager.send(ToManager::Dial(self.queue_jid.clone()));
            self.pending_dial = Some((manager.clone(), now, permit));
        }
    }

    fn status(&self) -> PeerStatus {
        PeerStatus {
            state: match () {
                () if !self.streams.is_empty() => "connected",
                () if self.wants_dial || (self.pending_dial.is_some() && self.consecutive_failures == 0) => {
                    "connecting"
                }
                () if self.consecutive_failures > 0 || self.is_component() => "failing",
                () => "idle",
            },
            managers: self.streams.iter().map(|stream| stream.manager.name.name.clone()).collect(),
            outgoing_auth_method: self.streams.first().map(|stream| stream.auth_method.clone()),
            incoming_auth_method: self.incoming_auth_method.clone(),
            stored_message_count: self.journal.message_count,
            oldest_queued_at: self.window.oldest_queued_at(),
            connection_trace: self.connection_trace.clone(),
        }
    }
}

/// Whether a presence tells an occupant that the room has removed it because it was unreachable (XEP-0045 §11.1).
fn is_removal_after_error(presence: &Envelope) -> bool {
    let user = presence.to_element().ok().and_then(|presence| User::from_stanza(&presence));
    user.is_some_and(|user| {
        user.statuses.contains(&Status::OwnPresence) && user.statuses.contains(&Status::Unreachable)
    })
}

fn component_absent_error() -> StanzaError {
    StanzaError::new(Condition::ServiceUnavailable).with_text("The component is not connected.")
}

fn unreachable_error() -> StanzaError {
    StanzaError::new(Condition::RemoteServerTimeout).with_text("That server cannot be reached.")
}

//! The task of one peer's outbound queue. It sends batches to polling streams, asks a connection manager to connect
//! when there is no stream, and bounces undeliverable stanzas.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::OptionFuture;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use vesta_common::backoff;
use vesta_common::pool::Permit;
use vesta_engine::message_store::StoredId;
use vesta_wire::attach::ToManager;
use vesta_wire::levels;
use vesta_wire::peers::{ConnectionLog, PeerReply, QueuePoll, QueuedStanza, size_limit_error};
use vesta_xmpp::hash::digest128;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, StanzaError};

use super::backlogs::{PeerBacklogs, route_of};
use super::journal::Journal;
use super::positions::StoredPositions;
use super::window::{SendWindow, State, WindowEntry};
use super::{PeerQueueLeader, PeerStatus, PendingManagerCall};
use crate::clock;
use crate::routing::backlog::is_removal_from_room;
use crate::routing::managers::ManagerHandle;
use crate::routing::{RoutedStanza, RouterCore};

/// How long a manager's poll waits for stanzas. The wait is shorter while acks are outstanding, because the next poll
/// carries them.
const POLL_TIMEOUT: Duration = Duration::from_secs(20);
const TICK_INTERVAL: Duration = Duration::from_millis(250);
/// A stream that has not polled for this long, or an attempt to connect that takes this long, is abandoned.
const STREAM_TIMEOUT: Duration = Duration::from_secs(100);
/// The longest delay between attempts to connect. New traffic shortens the delay to `RETRY_DELAY_MAX_WITH_TRAFFIC`.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(120);
const RETRY_DELAY_MAX_WITH_TRAFFIC: Duration = Duration::from_secs(2);
/// How long a new leader waits for the poll of an existing stream. Only that stream's manager knows which stanzas it
/// has written.
const INHERITED_STREAM_GRACE: Duration = Duration::from_secs(1);
/// The same if the database shows that the queue was in use.
const INHERITED_QUEUE_GRACE: Duration = Duration::from_secs(5);
/// How long a component's instances have to reconnect, after the last one was lost or the leader has changed.
const COMPONENT_GRACE: Duration = Duration::from_secs(5);
/// How long attempts to connect must have failed before the stanzas that are not stored bounce. It covers a restart of
/// the peer.
const OUTAGE_GRACE: Duration = Duration::from_secs(10);
const COMPONENT_INSTANCES_MAX: usize = 256;
/// How long a stanza that is queued only in memory may wait for a stream before it is bounced.
const UNSTORED_STANZA_TIMEOUT_MS: u64 = 120_000;
/// How many expired messages are bounced per tick, so that their errors do not overflow the senders' queues.
const BOUNCES_PER_TICK_MAX: usize = 256;
/// How long an empty queue without a stream is kept.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// The most events, or completed writes, that one turn of the task's loop handles.
const ITEMS_PER_TURN_MAX: usize = 1024;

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
    /// An earlier leader has left this queue in the database.
    Wake,
}

pub(super) struct Stream {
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

pub(super) struct QueueTask {
    pub(super) leader: Arc<dyn PeerQueueLeader>,
    pub(super) queue_jid: BareJid,
    pub(super) window: SendWindow,
    pub(super) journal: Journal,
    pub(super) backlogs: PeerBacklogs,
    pub(super) positions: StoredPositions,
    /// Whether an earlier leader has left data of this queue in the database.
    pub(super) has_stored_queue: bool,
    /// Whether the managers take stanzas too slowly for their senders to wait.
    pub(super) is_stalled: bool,
    /// The stanzas that have bounced, but must wait in the journal instead.
    to_store: Vec<Arc<Envelope>>,
    pub(super) streams: Vec<Stream>,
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
    let (sender, mut completions) = mpsc::unbounded_channel();
    let now = clock::monotonic_now();
    let mut task = QueueTask {
        journal: Journal::new(leader.clone(), queue_jid.clone(), sender),
        disconnected_at: leader.quorum_held_since(),
        leader: leader.clone(),
        queue_jid,
        window: SendWindow::default(),
        backlogs: PeerBacklogs::default(),
        positions: StoredPositions::new(now),
        has_stored_queue: false,
        is_stalled: false,
        to_store: Vec::new(),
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
        let is_quiet = task.is_empty() && task.pending_dial.is_none();
        let mut new_events = Vec::new();
        let mut written = Vec::new();
        tokio::select! {
            biased;
            () = leader.peer_queues().leadership_ended.cancelled() => break,
            _ = completions.recv_many(&mut written, ITEMS_PER_TURN_MAX) => {}
            Some(outcome) = OptionFuture::from(task.positions.write.as_mut()) => task.finish_saving(outcome),
            _ = events.recv_many(&mut new_events, ITEMS_PER_TURN_MAX) => {}
            () = tokio::time::sleep(if is_quiet { POLL_TIMEOUT / 2 } else { TICK_INTERVAL }) => {}
        }
        task.handle_completed_writes(written);
        for event in new_events {
            task.handle(*event).await;
        }
        Box::pin(task.drive_queue()).await;
        *status.lock() = task.status();
        let is_idle = task.streams.is_empty() && task.is_empty();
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
    task.report_unsent();
    while let Some(event) = events.recv().await {
        leader.reject_event(*event);
    }
}

pub(super) fn random_u128() -> u128 {
    digest128(&[clock::random_id().as_bytes()])
}

impl QueueTask {
    pub(super) fn is_component(&self) -> bool {
        self.queue_jid.local().is_none()
    }

    pub(super) fn is_absent_component(&self) -> bool {
        self.is_component()
            && self.streams.is_empty()
            && clock::monotonic_now() > self.disconnected_at + COMPONENT_GRACE
    }

    pub(super) fn router(&self) -> &Arc<RouterCore> {
        &self.leader.peer_queues().router
    }

    /// Whether a stream that the previous leader served may yet poll this one.
    pub(super) fn awaits_inherited_stream(&self) -> bool {
        let grace = if self.has_stored_queue { INHERITED_QUEUE_GRACE } else { INHERITED_STREAM_GRACE };
        !self.router().config.is_single_node() && clock::monotonic_now() < self.leader.quorum_held_since() + grace
    }

    /// Whether attempts to connect have failed for so long that only the journal keeps stanzas.
    pub(super) fn is_unreachable(&self) -> bool {
        self.unreachable_since.is_some_and(|since| clock::monotonic_now() >= since + OUTAGE_GRACE)
    }

    fn is_empty(&self) -> bool {
        let has_unsaved_positions = self.backlogs.has_changed_positions() && self.stores_positions();
        self.window.oldest_queued_at().is_none()
            && self.journal.is_empty()
            && self.backlogs.is_empty()
            && !self.positions.has_work()
            && !has_unsaved_positions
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
            Event::Dial => {
                self.wants_dial = self.streams.is_empty();
                self.retry_at = now;
            }
            Event::Wake => {
                self.has_stored_queue = true;
                if let Err(error) = Box::pin(self.journal.update_key()).await {
                    tracing::debug!(queue = %self.queue_jid, %error, "cannot index a peer's queue; the next leader will");
                }
            }
            Event::DialFailed { .. } => {}
        }
    }

    /// Applies the acks in a stream's poll, and keeps the poll for the next batch. A new stream gets a lease instead.
    fn handle_poll(&mut self, caller: PendingManagerCall, poll: QueuePoll) {
        self.drop_lost_streams();
        if let Some(at) = self.streams.iter().position(|stream| stream.id == poll.stream_id) {
            let stream = &mut self.streams[at];
            let is_current = stream.lease == poll.lease;
            let has_received_all_batches = stream.last_sent_batch == poll.last_received_batch;
            if is_current && poll.last_acked_batch > stream.last_acked_batch {
                stream.last_acked_batch = poll.last_acked_batch;
                self.consecutive_failures = 0;
                let is_done = |entry: &WindowEntry| match entry.state {
                    State::Sent { stream_id, batch_number } => {
                        stream_id == poll.stream_id && batch_number <= poll.last_acked_batch
                    }
                    State::Writing | State::Ready => false,
                };
                let sent = self.remove_matching(is_done);
                self.confirm_room_messages(&sent);
                self.router().metrics.peers.count_stanzas("sent", sent.len());
            }
            if is_current && has_received_all_batches && !poll.is_closed {
                self.window.release_received(poll.stream_id);
                let stream = &mut self.streams[at];
                stream.polled_at = clock::monotonic_now();
                stream.manager = caller.manager.clone();
                if poll.is_busy {
                    let batch_number = stream.last_sent_batch;
                    return caller.reply(PeerReply { lease: stream.lease, batch_number, ..PeerReply::default() });
                }
                stream.pending_poll = Some(caller);
                return;
            }
            // The stream has ended, or a reply to one of its polls was lost. In the second case the stream gets a new
            // lease on the queue, and its unacknowledged stanzas are sent again.
            let largest = self.drop_stream(at);
            // RFC 6120 §13.12: every server accepts stanzas of 10,000 bytes. If the peer has ended the stream over a
            // larger stanza, sending that stanza again would end each new stream too.
            if let Some(oversized) = largest.filter(|it| poll.is_rejected && it.stanza.estimated_size() > 10_000) {
                self.remove_matching(|item| Arc::ptr_eq(&item.queued_stanza.stanza, &oversized.stanza));
                self.router().metrics.peers.count_stanzas("bounced", 1);
                if let Some(error) = size_limit_error(&oversized.stanza) {
                    self.router().send_generated(Arc::new(error));
                }
            }
        }
        let streams_max = if self.is_component() { COMPONENT_INSTANCES_MAX } else { 1 };
        if poll.is_closed || self.streams.len() >= streams_max {
            return caller.reply(PeerReply::default());
        }
        // The lowest bit is set so that a lease is never 0, the value in a reply that grants none.
        let lease = random_u128() as u64 | 1;
        let manager = caller.manager.clone();
        let polled_at = clock::monotonic_now();
        let QueuePoll { stream_id: id, authentication_method: authentication, connection_log, .. } = poll;
        tracing::debug!(queue = %self.queue_jid, stream = id, manager = %manager.name, "a stream has taken a peer's queue");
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
        self.connection_trace = connection_log;
        self.pending_dial = None;
        self.wants_dial = false;
        self.bounce_queued_before = 0;
        self.unreachable_since = None;
        caller.reply(PeerReply { lease, ..PeerReply::default() });
    }

    fn confirm_room_messages(&mut self, sent: &[QueuedStanza]) {
        for stanza in sent.iter().map(|it| &it.stanza).filter(|stanza| stanza.stored_id() > 0) {
            if let Some(route) = route_of(stanza) {
                self.backlogs.confirm(&route, StoredId(stanza.stored_id()));
            }
        }
    }

    /// Removes a stream, and requeues its unacknowledged stanzas. Returns the largest of them.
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
        // Traffic causes many attempts in a short outage, and their number must not delay the next one.
        let outage = self.unreachable_since.map_or(RETRY_DELAY_MAX, |since| self.disconnected_at - since);
        let delay_max = (outage / 2).clamp(RETRY_DELAY_MAX_WITH_TRAFFIC, RETRY_DELAY_MAX);
        self.retry_at = self.disconnected_at + backoff::delay(TICK_INTERVAL, delay_max, self.consecutive_failures);
        self.consecutive_failures += 1;
    }

    fn handle_dial_failure(&mut self, steps: ConnectionLog, is_permanent: bool) {
        let cause = steps.text.lines().last().unwrap_or_default();
        if self.consecutive_failures == 0 {
            tracing::info!(queue = %self.queue_jid, cause, "cannot connect to another server; `vesta ctl federation test` has the details");
        }
        self.connection_trace = steps;
        self.pending_dial = None;
        self.wants_dial = false;
        self.back_off();
        self.unreachable_since.get_or_insert_with(clock::monotonic_now);
        if is_permanent {
            self.bounce_queued_before = clock::now().0 + 1;
            self.bounce_backlogs(&Condition::RemoteServerNotFound.into());
        } else if self.is_unreachable() {
            self.bounce(&unreachable_error(), |item| item.queued_stanza.position == 0);
            self.bounce_backlogs(&unreachable_error());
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
        for queued in stanzas {
            match queued.position {
                0 => self.bounce_stanza(&queued.stanza, error),
                _ => self.send_bounce(&queued.stanza, error),
            }
        }
    }

    /// Bounces a stanza that was only in memory. An occupant's removal is kept instead, because the room has forgotten
    /// that occupant.
    pub(super) fn bounce_stanza(&mut self, stanza: &Arc<Envelope>, error: &StanzaError) {
        if self.should_store(stanza) && is_removal_from_room(stanza) {
            self.to_store.push(stanza.clone());
        } else {
            self.send_bounce(stanza, error);
        }
    }

    fn send_bounce(&self, stanza: &Envelope, error: &StanzaError) {
        self.router().metrics.peers.count_stanzas("bounced", 1);
        self.router().bounce(stanza, error);
    }

    /// Does the queue's pending work: refills the window, expires stanzas, answers polls, and connects if needed.
    async fn drive_queue(&mut self) {
        let now = clock::monotonic_now();
        if !self.router().store.is_away()
            && let Err(error) = self.journal.fill_window(&mut self.window).await
        {
            tracing::debug!(queue = %self.queue_jid, %error, "cannot read a peer's queue; retrying");
        }
        self.drop_lost_streams();
        if now >= self.ticked_at + TICK_INTERVAL {
            self.ticked_at = now;
            self.expire_stanzas();
            self.is_stalled = self.window.release_overdue(now) || (self.is_stalled && self.window.has_unsent());
        }
        for stanza in std::mem::take(&mut self.to_store) {
            self.enqueue(RoutedStanza::untracked(stanza)).await;
        }
        if let Err(error) = self.advance_backlogs().await {
            tracing::debug!(queue = %self.queue_jid, %error, "cannot read a peer's backlog; retrying");
        }
        self.save_positions(now).await;
        // Rendezvous hashing keeps a sender's stanzas going to the same instance of a component while other instances
        // connect and disconnect.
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
            let awaits_ack = stream.last_acked_batch < stream.last_sent_batch;
            let poll_timeout = if awaits_ack { TICK_INTERVAL / 2 } else { POLL_TIMEOUT };
            let is_due = now >= stream.polled_at + poll_timeout;
            if (is_due || !stanzas.is_empty())
                && let Some(caller) = stream.pending_poll.take()
            {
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

    /// Bounces the stanzas whose peer is absent or does not exist, and those that have waited too long for a stream.
    fn expire_stanzas(&mut self) {
        let now = clock::now().0;
        let timeout = self.router().engine().settings().peers.queue_timeout.as_millis() as u64;
        let (error, refused_until) = match self.bounce_queued_before {
            _ if self.is_absent_component() => (component_absent_error(), u64::MAX),
            until if self.window.oldest_queued_at().is_some_and(|oldest| oldest.0 < until) => {
                (Condition::RemoteServerNotFound.into(), until)
            }
            _ => (unreachable_error(), 0),
        };
        if self.is_absent_component() {
            self.bounce_backlogs(&error);
        }
        let has_stream = !self.streams.is_empty();
        let mut remaining = BOUNCES_PER_TICK_MAX;
        self.bounce(&error, |item| {
            let timeout = if item.queued_stanza.position > 0 { timeout } else { UNSTORED_STANZA_TIMEOUT_MS };
            let is_late = remaining > 0
                && (item.queued_at.0 < refused_until || (!has_stream && item.queued_at.0 + timeout < now));
            remaining -= usize::from(is_late);
            is_late
        });
    }

    /// Asks a random manager to connect to the peer, if a stream is needed and an attempt is due.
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
            || self.awaits_inherited_stream()
        {
            return;
        }
        let mut managers = self.router().managers.links();
        managers.retain(|manager| manager.protocol_version >= levels::PEER_CALLS && !manager.is_closed());
        // Count the connection attempt against the quota of any one sender with queued stanzas. If none has quota left,
        // the next tick retries.
        let senders = self.journal.usage.senders().chain(self.window.unstored_usage.senders()).cloned().map(Some);
        let mut quota_keys = self.wants_dial.then_some(None).into_iter().chain(senders).peekable();
        let permit = match quota_keys.peek() {
            Some(_) => quota_keys.find_map(|quota_key| self.router().peer_dial_permits.try_take(quota_key, 1)),
            None => self.router().peer_dial_permits.try_take(None, 1),
        };
        let random_index = (random_u128() % managers.len().max(1) as u128) as usize;
        if let Some((manager, permit)) = managers.get(random_index).zip(permit) {
            manager.send(ToManager::Dial(self.queue_jid.clone()));
            self.pending_dial = Some((manager.clone(), now, permit));
        }
    }

    fn status(&self) -> PeerStatus {
        let is_first_attempt = self.pending_dial.is_some() && self.consecutive_failures == 0;
        let state = if !self.streams.is_empty() {
            "connected"
        } else if self.wants_dial || is_first_attempt {
            "connecting"
        } else if self.consecutive_failures > 0 || self.is_component() {
            "failing"
        } else {
            "idle"
        };
        PeerStatus {
            state,
            managers: self.streams.iter().map(|stream| stream.manager.name.name.clone()).collect(),
            outgoing_auth_method: self.streams.first().map(|stream| stream.auth_method.clone()),
            incoming_auth_method: self.incoming_auth_method.clone(),
            stored_message_count: self.journal.message_count,
            oldest_queued_at: self.window.oldest_queued_at(),
            connection_trace: self.connection_trace.clone(),
        }
    }
}

pub(super) fn component_absent_error() -> StanzaError {
    StanzaError::new(Condition::ServiceUnavailable).with_text("The component is not connected.")
}

fn unreachable_error() -> StanzaError {
    StanzaError::new(Condition::RemoteServerTimeout).with_text("That server cannot be reached.")
}

//! An established stream with a server or a component. Acknowledgements follow XEP-0198, without resumption: after a
//! lost connection, the peer's queue at the router resends the unacknowledged stanzas on a new stream.
//!
//! One loop serves both directions. It *submits* the stanzas that it reads to a router, and *polls* the router for the
//! next batch to write. A stream may write only while the router gives it a *lease* on the peer's queue.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::{BoxFuture, OptionFuture};
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until};
use vesta_common::rate::Bucket;
use vesta_wire::peers::{ConnectionLog, PeerCall, PeerReply, QueuePoll, size_limit_error};
use vesta_xmpp::scan::{Item, Scanned};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::stream_management::{self, Command};
use vesta_xmpp::{BareJid, Element, Envelope, StanzaError, ns};

use super::dialback::{self, Request, Verdict};
use super::receiver::Receiver;
use super::sender::Sender;
use super::tls::CertificateChain;
use super::xml::{CloseCause, XmlStream};
use super::{NEGOTIATION_TIMEOUT, PeerContext, queue_address};
use crate::admission::limits::AdmittedConnection;
use crate::metrics::LimitLabel;

/// The namespace of bidirectional streams (XEP-0288).
pub(super) const BIDI_NAMESPACE: &str = "urn:xmpp:bidi";
pub(super) const BIDI_FEATURE_NAMESPACE: &str = "urn:xmpp:features:bidi";
/// The namespace of Vesta's extension in which `<id/>` precedes a message, so that the receiver can deduplicate it
/// across streams.
pub(super) const MESSAGE_IDS_NAMESPACE: &str = "urn:vesta:federation";

const TIMEOUT_CHECK_INTERVAL: Duration = Duration::from_secs(20);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(120);
/// How long the peer may take to read or to acknowledge.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the peer has to send its end tag after this side's.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Replaces `CLOSE_TIMEOUT` while written stanzas are unacknowledged, because the next stream would repeat them.
const CLOSE_TIMEOUT_WITH_BACKLOG: Duration = Duration::from_secs(10);
/// How often `Sender` forgets old ids of written stanzas. It exceeds the time that a shard is without a leader, so the
/// ids still exist when a new leader resends those stanzas.
const ID_GENERATION_INTERVAL: Duration = Duration::from_secs(120);
/// The size limit of Prosody and ejabberd, which end the stream over a larger stanza and may not announce that.
const ASSUMED_STANZA_BYTES_MAX: usize = 512 << 10;
/// Per-stream limits on authenticated domains and on dialback requests in progress.
const AUTHENTICATED_DOMAINS_MAX: usize = 64;
const PENDING_DIALBACKS_MAX: usize = 32;
const PRE_AUTH_PENDING_DIALBACKS_MAX: usize = 8;
/// Reading pauses while this many bytes are waiting to be written to the peer.
const OUTPUT_BYTES_MAX: usize = 8 << 20;
const PRE_AUTH_OUTPUT_BYTES_MAX: usize = 8 << 10;

/// The lease number of a stream that the router has not allowed to send from the peer's queue.
const NO_LEASE: u64 = 0;

/// The outcome of a negotiation.
pub(super) struct NegotiatedStream {
    /// The address of the peer's queue at the routers: `local@remote` for a server, or a component's domain.
    pub(super) queue_jid: BareJid,
    pub(super) auth_method: Arc<str>,
    pub(super) negotiation_log: ConnectionLog,
    pub(super) is_incoming: bool,
    /// The domains that the peer may send from.
    pub(super) authenticated_domains: Vec<String>,
    /// Whether this stream carries the stanzas from the router's outgoing queue to the peer.
    pub(super) is_sending: bool,
    /// Whether the stream will start sending once it is known whether the peer enables stream management.
    pub(super) sends_after_sm_negotiation: bool,
    /// Whether this side has sent `<enable/>` and awaits the answer.
    pub(super) awaits_sm_enabled: bool,
    pub(super) has_message_ids: bool,
    pub(super) peer_stanza_bytes_max: Option<usize>,
    /// The stream's id and the peer's certificates, for dialback requests.
    pub(super) dialback_context: Option<(String, CertificateChain)>,
    /// An element that the negotiation has read and left to the session.
    pub(super) first_element: Option<Element>,
    /// The stanzas to write after a component's `<handshake/>`.
    pub(super) greeting_stanzas: Option<Vec<Envelope>>,
}

impl NegotiatedStream {
    pub(super) fn new(queue_jid: BareJid, auth_method: &str) -> Self {
        Self {
            queue_jid,
            auth_method: auth_method.into(),
            negotiation_log: ConnectionLog::default(),
            is_incoming: false,
            authenticated_domains: Vec::new(),
            is_sending: false,
            sends_after_sm_negotiation: false,
            awaits_sm_enabled: false,
            has_message_ids: false,
            peer_stanza_bytes_max: None,
            dialback_context: None,
            first_element: None,
            greeting_stanzas: None,
        }
    }

    pub(super) fn is_component(&self) -> bool {
        self.queue_jid.local().is_none()
    }
}

struct Session {
    context: PeerContext,
    admission_guard: Option<AdmittedConnection>,
    xml: XmlStream,
    negotiated: NegotiatedStream,
    sender: Sender,
    receiver: Receiver,
    has_stream_management: bool,
    /// The number of stanzas read at the peer's last `<r/>`. Cleared once all of them are acknowledged.
    read_count_at_ack_request: Option<u64>,
    pending_submit: Option<BoxFuture<'static, Option<u64>>>,
    pending_poll: Option<BoxFuture<'static, Option<PeerReply>>>,
    dialbacks: FuturesUnordered<BoxFuture<'static, (Request, Verdict)>>,
    stanza_bucket: Bucket,
    byte_bucket: Bucket,
    paused_until: Instant,
    /// The times of the last stanza in either direction, the last progress of the output, and the last keepalive.
    last_stanza_at: Instant,
    last_progress_at: Instant,
    pinged_at: Instant,
    polled_at: Instant,
    ids_aged_at: Instant,
    /// The deadline for the peer's end tag. Set once this side has sent its own.
    closes_at: Option<Instant>,
}

/// Serves a negotiated stream until it ends. `admitted` is `None` for a connection that this side has opened.
pub(super) async fn run(
    context: PeerContext,
    xml: XmlStream,
    mut negotiated: NegotiatedStream,
    admitted: Option<AdmittedConnection>,
) {
    let stream_id = crate::random::next_u64();
    let now = Instant::now();
    // The router sees this log only if the stream polls. An incoming stream does so only if it is bidirectional, which
    // needs a valid certificate.
    if negotiated.is_incoming {
        negotiated.negotiation_log =
            ConnectionLog::new(&["the peer has opened a bidirectional stream, with a valid certificate".into()]);
    }
    let poll = QueuePoll {
        stream_id,
        authentication_method: negotiated.auth_method.clone(),
        connection_log: negotiated.negotiation_log.clone(),
        ..QueuePoll::default()
    };
    let mut session = Session {
        stanza_bucket: Bucket::new(context.config.stanza_rate, now),
        byte_bucket: Bucket::new(context.config.byte_rate, now),
        context,
        admission_guard: admitted,
        xml,
        negotiated,
        sender: Sender::new(poll),
        receiver: Receiver::new(stream_id),
        has_stream_management: false,
        read_count_at_ack_request: None,
        pending_submit: None,
        pending_poll: None,
        dialbacks: FuturesUnordered::new(),
        paused_until: now,
        last_stanza_at: now,
        last_progress_at: now,
        pinged_at: now,
        polled_at: now,
        ids_aged_at: now,
        closes_at: None,
    };
    let Err(cause) = session.serve().await;
    Box::pin(session.finish(cause)).await;
}

impl Session {
    /// Runs the stream. It returns only when the stream ends, with the cause as the error.
    async fn serve(&mut self) -> Result<std::convert::Infallible, CloseCause> {
        if !self.negotiated.authenticated_domains.is_empty() {
            self.mark_authenticated();
        }
        if let Some(element) = self.negotiated.first_element.take() {
            self.handle_element(&element)?;
        }
        let stop = self.context.shared.peers.stop.clone();
        let mut tick = Instant::now() + TIMEOUT_CHECK_INTERVAL;
        loop {
            self.follow_configuration()?;
            let may_read = self.handle_buffered_input()?;
            self.start_router_calls();
            let is_paused = self.paused_until > Instant::now();
            let mut wake_at = self.closes_at.map_or(tick, |closes_at| closes_at.min(tick));
            if is_paused {
                wake_at = wake_at.min(self.paused_until);
            }
            tokio::select! {
                bytes = self.xml.flush_and_read(may_read && !is_paused) => self.rate_limit(0, bytes?),
                Some(accepted) = OptionFuture::from(self.pending_submit.as_mut()) => self.handle_submit_result(accepted)?,
                Some(reply) = OptionFuture::from(self.pending_poll.as_mut()) => {
                    self.pending_poll = None;
                    self.handle_poll_reply(reply.ok_or_else(CloseCause::no_router)?)?;
                }
                Some((request, verdict)) = self.dialbacks.next() => self.handle_dialback_result(request, verdict)?,
                () = stop.cancelled(), if self.closes_at.is_none() => self.begin_closing(),
                () = sleep_until(wake_at) => {
                    tick = Instant::now() + TIMEOUT_CHECK_INTERVAL;
                    self.check_timeouts()?;
                }
            }
        }
    }

    /// Handles the input that has been read, for as long as the queues have room. Returns `true` if it is used up, so
    /// that the socket may be read again.
    fn handle_buffered_input(&mut self) -> Result<bool, CloseCause> {
        while self.may_handle_input() {
            let Some(scanned) = self.xml.scan()? else { return Ok(true) };
            self.handle_item(scanned)?;
        }
        Ok(false)
    }

    /// Applies the outcome of a submission: the new count of accepted stanzas, or `None` if no router took them.
    fn handle_submit_result(&mut self, accepted: Option<u64>) -> Result<(), CloseCause> {
        let Some(accepted) = accepted else {
            // Leave a failed future in place of this one, so that `finish` neither submits nor acknowledges later
            // stanzas. An ack is cumulative, so it would also cover the stanzas that were just lost.
            self.pending_submit = Some(Box::pin(async { None }));
            return Err(CloseCause::no_router());
        };
        self.pending_submit = None;
        self.receiver.stanzas_accepted = accepted;
        self.answer_ack_request();
        Ok(())
    }

    /// Whether the queues have room for the effects of more input. A component's input also waits until the reply to
    /// its handshake has been written.
    fn may_handle_input(&self) -> bool {
        let output_bytes_max = if self.is_unauthenticated() { PRE_AUTH_OUTPUT_BYTES_MAX } else { OUTPUT_BYTES_MAX };
        self.receiver.has_capacity()
            && self.xml.output.len() < output_bytes_max
            && self.negotiated.greeting_stanzas.is_none()
    }

    fn mark_authenticated(&mut self) {
        self.xml.set_stanza_limit(self.stanza_limit());
        if let Some(admitted) = &mut self.admission_guard {
            admitted.mark_logged_in(&self.negotiated.queue_jid);
        }
    }

    fn stanza_limit(&self) -> usize {
        let domains = self.negotiated.authenticated_domains.iter();
        let limits = domains.map(|domain| self.context.config.stream_bytes_max(domain));
        limits.fold(self.context.config.stanza_bytes_max, usize::max)
    }

    /// Applies a new configuration. A stream whose features have announced another stanza limit is closed, so that the
    /// peer opens a new one.
    fn follow_configuration(&mut self) -> Result<(), CloseCause> {
        let is_current = |config: &Arc<_>| Arc::ptr_eq(config, &self.context.config);
        if self.context.shared.peers.config.load().as_ref().is_some_and(is_current) {
            return Ok(());
        }
        let old_limit = self.stanza_limit();
        self.context = PeerContext::new(&self.context.shared).ok_or(StreamCondition::HostGone)?;
        if self.stanza_limit() != old_limit && !self.is_unauthenticated() {
            self.xml.set_stanza_limit(self.stanza_limit());
            if self.negotiated.is_incoming && self.closes_at.is_none() {
                self.begin_closing();
            }
        }
        Ok(())
    }

    fn is_unauthenticated(&self) -> bool {
        self.negotiated.is_incoming && self.negotiated.authenticated_domains.is_empty()
    }

    /// Submits the received stanzas and polls for stanzas to send, unless those calls are in progress.
    fn start_router_calls(&mut self) {
        if self.pending_submit.is_none() {
            self.pending_submit = self.receiver.submit_to_router(&self.context, &self.negotiated);
            if self.pending_submit.is_none() {
                self.answer_ack_request();
            }
        }
        self.record_output_progress();
        self.poll_queue_if_due();
    }

    /// Takes note of an empty output buffer. Without stream management, the written stanzas now count as delivered. If
    /// the peer owes no answer either, the progress timeout starts again.
    fn record_output_progress(&mut self) {
        if self.xml.output.is_empty() && !self.has_stream_management {
            self.sender.mark_flushed();
        }
        if self.xml.output.is_empty() && self.sender.unacked_count() == 0 && !self.negotiated.awaits_sm_enabled {
            self.last_progress_at = Instant::now();
        }
    }

    /// Asks the router for the next batch of the peer's queue. A stream that cannot take one polls rarely, and says
    /// that it is busy.
    fn poll_queue_if_due(&mut self) {
        let is_ready = self.negotiated.is_sending && !self.negotiated.awaits_sm_enabled && self.closes_at.is_none();
        let is_busy = !self.xml.output.is_empty() || !self.sender.has_capacity();
        // The router gives the queue to another stream if this one does not poll.
        let is_due = !is_busy || Instant::now() >= self.polled_at + TIMEOUT_CHECK_INTERVAL;
        if is_ready && is_due && self.pending_poll.is_none() {
            self.polled_at = Instant::now();
            let uplink = self.context.shared.uplink.clone();
            let queue_jid = self.negotiated.queue_jid.clone();
            let poll = QueuePoll { is_busy, ..self.sender.poll_request.clone() };
            self.pending_poll = Some(Box::pin(async move {
                uplink.call_peer_queue(&queue_jid, NEGOTIATION_TIMEOUT, |_| PeerCall::Poll(poll.clone())).await
            }));
        }
    }

    /// Writes the batch that the router has sent. A stanza that is too large for the peer is answered with an error.
    fn handle_poll_reply(&mut self, reply: PeerReply) -> Result<(), CloseCause> {
        if reply.lease == NO_LEASE {
            self.negotiated.is_sending = false;
            // The router does not let this stream send. A bidirectional stream still stays open, because the peer may
            // be sending on it.
            if self.negotiated.is_component() {
                return Err(CloseCause::refused(StreamCondition::Conflict, "the component has too many instances"));
            }
            if self.negotiated.authenticated_domains.is_empty() {
                self.begin_closing();
            }
            return Ok(());
        }
        // Confirm a component's handshake only now that its stream holds a lease on the outgoing queue, so that stanzas
        // can reach it.
        if let Some(greeting) = self.negotiated.greeting_stanzas.take() {
            self.xml.write("<handshake/>");
            for stanza in &greeting {
                stanza.write(&mut self.xml.output, None);
            }
        }
        if !reply.stanzas.is_empty() {
            self.last_stanza_at = Instant::now();
        }
        let bytes_max = self.peer_stanza_bytes_max();
        let output = &mut self.xml.output;
        let too_large = self.sender.write(reply, &self.negotiated, bytes_max, self.has_stream_management, output);
        for stanza in too_large {
            if let Some(error) = size_limit_error(&stanza) {
                self.receiver.push(None, error);
            }
        }
        Ok(())
    }

    /// The largest stanza to send. If another server announces no limit, it is assumed to accept the usual size, or
    /// this server's own limit if the operator has raised that.
    fn peer_stanza_bytes_max(&self) -> usize {
        match self.negotiated.peer_stanza_bytes_max {
            Some(announced) => announced,
            None if self.negotiated.is_component() => usize::MAX,
            None => ASSUMED_STANZA_BYTES_MAX.max(self.context.config.stanza_bytes_max),
        }
    }

    /// Passes a stanza to the receiver, and any other element to `handle_element`.
    fn handle_item(&mut self, scanned: Scanned) -> Result<(), CloseCause> {
        // Non-stanza elements count only against the byte rate.
        let is_stanza = !matches!(scanned, Scanned::Item(Item::Element(_)));
        self.rate_limit(usize::from(is_stanza), 0);
        let is_authenticated = !self.negotiated.authenticated_domains.is_empty();
        match scanned {
            Scanned::Item(Item::Stanza(stanza)) => self.receiver.receive(&self.context, &self.negotiated, stanza)?,
            Scanned::Skipped { stanza: Some(stanza), error } => {
                self.receiver.receive_skipped(&self.context, &self.negotiated, stanza, error)?
            }
            Scanned::Skipped { stanza: None, error } if is_authenticated => {
                tracing::warn!(peer = self.negotiated.queue_jid.domain(), %error, "dropped a stanza without valid addresses");
                self.receiver.drop_stanza();
            }
            Scanned::Item(Item::Rejected(rejected)) if is_authenticated => {
                self.receiver.receive_rejected(&self.negotiated, rejected)
            }
            // Libraries that are made for clients put their own namespace on a component's stanzas.
            Scanned::Item(Item::Element(element))
                if self.negotiated.is_component() && element.namespace() == ns::CLIENT =>
            {
                let stanza = Envelope::read_standalone(&element.to_bytes(""));
                let stanza = stanza.map_err(|error| CloseCause::Refused(error.into()))?;
                self.receiver.receive(&self.context, &self.negotiated, stanza)?
            }
            Scanned::Item(Item::Element(element)) => return self.handle_element(&element),
            _ => return Err(StreamCondition::NotAuthorized.into()),
        }
        self.last_stanza_at = Instant::now();
        self.start_deferred_sending();
        Ok(())
    }

    /// Lets an incoming bidirectional stream send. It has waited for the peer's `<enable/>` or first stanza.
    fn start_deferred_sending(&mut self) {
        if self.negotiated.sends_after_sm_negotiation {
            self.negotiated.sends_after_sm_negotiation = false;
            self.negotiated.is_sending = true;
        }
    }

    /// Handles an element that is not a stanza: a message id, dialback or stream management.
    fn handle_element(&mut self, element: &Element) -> Result<(), CloseCause> {
        match (element.namespace(), element.name()) {
            (MESSAGE_IDS_NAMESPACE, "id") => {
                self.receiver.next_message_id = element.attribute("value").map(str::to_owned)
            }
            (MESSAGE_IDS_NAMESPACE, "ids") => self.negotiated.has_message_ids = true,
            (ns::STREAM_MANAGEMENT, name @ ("enabled" | "failed")) if self.negotiated.awaits_sm_enabled => {
                self.negotiated.awaits_sm_enabled = false;
                self.has_stream_management = name == "enabled";
                self.receiver.start_sm_counting();
            }
            (dialback::NAMESPACE, "result" | "verify") if self.closes_at.is_none() => self.handle_dialback(element)?,
            // After this side's end tag, nothing can be answered, so only acks still matter.
            _ if self.closes_at.is_some() && element.name() != "a" => {}
            _ => self.handle_management_command(element)?,
        }
        Ok(())
    }

    /// Handles an element of stream management (XEP-0198). An element that is no such command ends the stream.
    fn handle_management_command(&mut self, element: &Element) -> Result<(), CloseCause> {
        let is_authenticated = !self.negotiated.authenticated_domains.is_empty();
        let may_enable = is_authenticated && !self.has_stream_management && self.negotiated.is_incoming;
        match Command::read(element)?.ok_or(StreamCondition::UnsupportedStanzaType)? {
            Command::Enable { .. } if may_enable => {
                stream_management::write_enabled(&mut self.xml.output, None);
                // Prosody sends `<enable/>` after its first stanzas, which must not be counted.
                self.receiver.start_sm_counting();
                self.sender.start_sm_counting();
                self.start_deferred_sending();
                self.has_stream_management = true;
            }
            Command::Request if self.has_stream_management => {
                self.read_count_at_ack_request = Some(self.receiver.stanzas_read)
            }
            Command::Answer { handled } if self.has_stream_management => {
                self.sender.acknowledge(handled)?;
                self.last_progress_at = Instant::now();
            }
            _ => stream_management::write_failed(&mut self.xml.output, Condition::UnexpectedRequest, None),
        }
        Ok(())
    }

    /// Answers a pending `<r/>` with the current count. The request stays pending until a router has accepted all
    /// stanzas before it.
    fn answer_ack_request(&mut self) {
        let Some(requested_count) = self.read_count_at_ack_request else { return };
        if self.closes_at.is_some() {
            return;
        }
        stream_management::write_answer(&mut self.xml.output, self.receiver.handled_count());
        if requested_count <= self.receiver.stanzas_accepted {
            self.read_count_at_ack_request = None;
        }
    }

    /// Whether a pair of domains is authenticated on this stream, or may still be. Another pair's failure must then not
    /// close it.
    fn is_in_use(&self) -> bool {
        !self.is_unauthenticated() || !self.dialbacks.is_empty()
    }

    /// Handles a dialback element. A refused request gets a dialback error. If the peer has asked to be authenticated
    /// and the stream has no other use, the refusal also ends the stream.
    fn handle_dialback(&mut self, element: &Element) -> Result<(), CloseCause> {
        if element.attribute("type").is_some() {
            // A session sends no dialback requests, so a response has no effect (T54).
            let text = "received an unsolicited dialback response";
            return if self.is_in_use() {
                Ok(())
            } else {
                Err(CloseCause::refused(StreamCondition::UnsupportedStanzaType, text))
            };
        }
        if let Err(refusal) = self.start_dialback(element) {
            dialback::write_refusal(&mut self.xml, element, refusal.clone());
            if element.name() == "result" && !self.is_in_use() {
                return Err(dialback::stream_error_for(refusal));
            }
        }
        Ok(())
    }

    /// Starts to verify a request's key in the background. The error is the refusal to send to the peer.
    fn start_dialback(&mut self, element: &Element) -> Result<(), StanzaError> {
        let pending_max =
            if self.is_unauthenticated() { PRE_AUTH_PENDING_DIALBACKS_MAX } else { PENDING_DIALBACKS_MAX };
        if self.dialbacks.len() >= pending_max {
            return Err(Condition::ResourceConstraint.into());
        }
        let (id, chain) = self.negotiated.dialback_context.clone().unwrap_or_default();
        let request = Request::parse(&self.context, element, &chain)?;
        // On a stream that this side has opened, the peer chose the stream id, so a key for it proves nothing.
        let may_authenticate = self.negotiated.is_incoming || request.has_valid_certificate;
        if self.negotiated.is_component() || (request.is_authentication() && !may_authenticate) {
            return Err(StanzaError::new(Condition::NotAllowed).with_text("open another stream for this domain"));
        }
        let quota_key = self.admission_guard.as_ref().and_then(AdmittedConnection::quota_key);
        self.dialbacks.push(Box::pin(request.verify_key(self.context.clone(), id, quota_key)));
        Ok(())
    }

    /// Answers a request whose key has been checked. A valid `result` authenticates its domain on this stream.
    fn handle_dialback_result(&mut self, request: Request, verdict: Verdict) -> Result<(), CloseCause> {
        if self.closes_at.is_some() {
            return Ok(());
        }
        if !request.is_authentication() {
            request.write_answer(&mut self.xml, &verdict);
            return Ok(());
        }
        let domains = &self.negotiated.authenticated_domains;
        let is_new = !domains.contains(&request.remote_domain);
        let verdict = match verdict {
            Ok(true) if is_new && domains.len() >= AUTHENTICATED_DOMAINS_MAX => {
                Err(Condition::ResourceConstraint.into())
            }
            // Peers close the stream when they get "invalid". Other domains use this stream, so the answer is a
            // dialback error instead.
            Ok(false) if self.is_in_use() => Err(Condition::Forbidden.into()),
            verdict => verdict,
        };
        request.write_answer(&mut self.xml, &verdict);
        if verdict != Ok(true) {
            return if self.is_in_use() { Ok(()) } else { Err(CloseCause::Closed) };
        }
        self.add_authenticated_domain(request)
    }

    /// Lets the peer send from the remote domain of `request`. The first authenticated pair of domains also selects the
    /// stream's queue.
    fn add_authenticated_domain(&mut self, request: Request) -> Result<(), CloseCause> {
        if self.negotiated.authenticated_domains.is_empty() {
            let queue_jid = queue_address(&request.local_domain, &request.remote_domain)?;
            // Send on this stream only if dialback authenticated the domains in the stream header, for which the
            // certificate was checked.
            self.negotiated.sends_after_sm_negotiation &= queue_jid == self.negotiated.queue_jid;
            self.negotiated.queue_jid = queue_jid;
            self.negotiated.auth_method = if request.has_valid_certificate { "certificate" } else { "dialback" }.into();
        }
        if !self.negotiated.authenticated_domains.contains(&request.remote_domain) {
            self.negotiated.authenticated_domains.push(request.remote_domain);
        }
        self.mark_authenticated();
        Ok(())
    }

    /// Charges input to the rate limits, and pauses reading if one is exceeded. Components are trusted and never
    /// paused.
    fn rate_limit(&mut self, stanzas: usize, bytes: usize) {
        let now = Instant::now();
        let wait = self.stanza_bucket.take(self.context.config.stanza_rate, stanzas as f64, now);
        let wait = wait.max(self.byte_bucket.take(self.context.config.byte_rate, bytes as f64, now));
        if !wait.is_zero() && !self.negotiated.is_component() {
            self.context.shared.metrics.record_limit(LimitLabel::Rate);
            self.paused_until = now + wait;
        }
    }

    /// Ends a stream that makes no progress, and closes one that is idle or no longer allowed. Otherwise it repeats the
    /// ack request, or sends a keepalive.
    fn check_timeouts(&mut self) -> Result<(), CloseCause> {
        let now = Instant::now();
        self.follow_configuration()?;
        if now >= self.ids_aged_at + ID_GENERATION_INTERVAL {
            self.ids_aged_at = now;
            self.sender.forget_old_ids();
        }
        if let Some(deadline) = self.closes_at {
            return if now >= deadline { Err(CloseCause::Closed) } else { Ok(()) };
        }
        if now > self.last_progress_at + PROGRESS_TIMEOUT + self.sender.time_to_next_ack() {
            return Err(StreamCondition::ConnectionTimeout.into());
        }
        if self.is_idle_or_denied(now) {
            self.begin_closing();
        } else if self.has_stream_management && self.sender.unacked_count() > 0 {
            stream_management::write_request(&mut self.xml.output);
        } else if now > self.last_stanza_at.max(self.pinged_at) + KEEPALIVE_INTERVAL {
            self.pinged_at = now;
            self.xml.write(" ");
        }
        Ok(())
    }

    /// Whether a stream with another server has carried no stanza for too long, or the federation policy no longer
    /// allows its domain. Neither applies to a component.
    fn is_idle_or_denied(&self, now: Instant) -> bool {
        if self.negotiated.is_component() {
            return false;
        }
        if self.is_unauthenticated() {
            return now > self.last_stanza_at + 2 * NEGOTIATION_TIMEOUT;
        }
        let is_denied = !self.context.config.domain_policy.is_remote(self.negotiated.queue_jid.domain());
        is_denied || now > self.last_stanza_at + self.context.config.idle_timeout
    }

    /// Sends this side's end tag. Stanzas that the peer has sent meanwhile are still processed (RFC 6120 §4.4).
    fn begin_closing(&mut self) {
        if self.has_stream_management {
            stream_management::write_answer(&mut self.xml.output, self.receiver.handled_count());
        }
        self.xml.write_end(&CloseCause::Closed);
        let timeout = if self.sender.unacked_count() > 0 { CLOSE_TIMEOUT_WITH_BACKLOG } else { CLOSE_TIMEOUT };
        self.closes_at = Some(Instant::now() + timeout);
        self.pending_poll = None;
    }

    /// Tells the router that the stream has ended, submits the last stanzas, and closes the connection.
    async fn finish(mut self, cause: CloseCause) {
        if self.negotiated.is_component() {
            tracing::info!(component = %self.negotiated.queue_jid, %cause, "a component has disconnected")
        } else {
            tracing::debug!(queue = %self.negotiated.queue_jid, %cause, "a stream with another server has ended")
        }
        self.pending_poll = None;
        if self.negotiated.is_sending {
            let call = self.closing_call(&cause);
            // Ignore the result: if the call is lost, the router times the stream out.
            let uplink = &self.context.shared.uplink;
            uplink.call_peer_queue(&self.negotiated.queue_jid, CLOSE_TIMEOUT, |_| call.clone()).await;
        }
        // Submit the remaining stanzas, because a peer without stream management will not resend them.
        while let Some(batch) = self.next_submission() {
            let Some(accepted) = batch.await else {
                return tracing::warn!(queue = %self.negotiated.queue_jid, "no router accepted a peer's last stanzas; they may be lost");
            };
            self.receiver.stanzas_accepted = accepted;
        }
        if self.closes_at.is_some() {
            return self.xml.shut_down().await;
        }
        if self.has_stream_management {
            stream_management::write_answer(&mut self.xml.output, self.receiver.handled_count());
        }
        self.xml.close(&cause).await;
    }

    /// The call that tells the router that this stream no longer sends. If this side has opened the stream and it ends
    /// without a lease, it counts as a failed connection attempt, unless the manager is stopping.
    fn closing_call(&self, cause: &CloseCause) -> PeerCall {
        let is_outgoing = !self.negotiated.is_incoming && !self.negotiated.is_component();
        let has_lease = self.sender.poll_request.lease != NO_LEASE;
        if is_outgoing && !has_lease && !self.context.shared.peers.stop.is_cancelled() {
            let connection_log = ConnectionLog::failed(&self.negotiated.negotiation_log.steps(), &cause.to_notice());
            return PeerCall::Failed { connection_log, is_permanent: false };
        }
        // After a policy violation, the router checks whether an oversized stanza has caused it, and bounces that.
        let is_rejected =
            matches!(cause, CloseCause::PeerError(error) if error.condition == StreamCondition::PolicyViolation);
        PeerCall::Poll(QueuePoll { is_closed: true, is_rejected, ..self.sender.poll_request.clone() })
    }

    /// After the stream's end, takes the submission that is in progress, or else starts one. `None` if no stanza is
    /// left to submit.
    fn next_submission(&mut self) -> Option<BoxFuture<'static, Option<u64>>> {
        if self.pending_submit.is_some() {
            return self.pending_submit.take();
        }
        self.receiver.withdraw_transient_presence();
        self.receiver.submit_to_router(&self.context, &self.negotiated)
    }
}

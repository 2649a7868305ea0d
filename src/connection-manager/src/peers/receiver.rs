//! The inbound direction of a stream: checks addresses (T55), and submits stanzas one batch at a time, so that they
//! stay in order when a batch is retransmitted. A stanza beyond a limit gets an error and does not end the stream,
//! which other senders share.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use vesta_wire::forward::IngressId;
use vesta_wire::peers::{PeerCall, peer_ingress_id};
use vesta_xmpp::hash::digest128;
use vesta_xmpp::scan::{RejectedStanza, ScanError};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{Envelope, Flags, IqType, Jid, StanzaError, StanzaType};

use super::session::NegotiatedStream;
use super::transient_presence::TransientPresence;
use super::xml::CloseCause;
use super::{NEGOTIATION_TIMEOUT, PeerContext};

/// Reading pauses while this many stanzas or bytes await submission to a router (P7).
const PENDING_STANZAS_MAX: usize = 512;
const PENDING_BYTES_MAX: usize = 1 << 20;

/// Collects a peer's stanzas until they are submitted to a router, and counts them for acks.
pub(super) struct Receiver {
    stream_id: u64,
    /// The number of stanzas queued so far. With `stream_id` it forms a stanza's *ingress id*, by which routers
    /// recognise a retransmission.
    sequence: u64,
    /// The id that the peer has announced for its next message.
    pub(super) next_message_id: Option<String>,
    pending_stanzas: Vec<(IngressId, Arc<Envelope>)>,
    pending_bytes: usize,
    /// The number of stanzas read from the peer. `stanzas_accepted` counts those that are stored or delivered.
    pub(super) stanzas_read: u64,
    pub(super) stanzas_accepted: u64,
    /// The value of `stanzas_read` when stream management began.
    stanzas_read_before_sm: u64,
    transient_presence: TransientPresence,
}

impl Receiver {
    pub(super) fn new(stream_id: u64) -> Self {
        Self {
            stream_id,
            sequence: 0,
            next_message_id: None,
            pending_stanzas: Vec::new(),
            pending_bytes: 0,
            stanzas_read: 0,
            stanzas_accepted: 0,
            stanzas_read_before_sm: 0,
            transient_presence: TransientPresence::default(),
        }
    }

    pub(super) fn start_sm_counting(&mut self) {
        self.stanzas_read_before_sm = self.stanzas_read;
    }

    /// The number of handled stanzas to report in an ack (`h` in XEP-0198).
    pub(super) fn handled_count(&self) -> u32 {
        self.stanzas_accepted.saturating_sub(self.stanzas_read_before_sm) as u32
    }

    pub(super) fn has_capacity(&self) -> bool {
        self.pending_stanzas.len() < PENDING_STANZAS_MAX && self.pending_bytes < PENDING_BYTES_MAX
    }

    /// Checks a peer's stanza and queues it for the router. `Err` ends the stream. A stanza that is only too large is
    /// answered with an error instead.
    pub(super) fn receive(
        &mut self,
        context: &PeerContext,
        negotiated: &NegotiatedStream,
        mut stanza: Envelope,
    ) -> Result<(), CloseCause> {
        if negotiated.is_component() && stanza.to.is_none() {
            let error = StanzaError::new(Condition::BadRequest).with_text("A component's stanza needs a `to`.");
            self.receive_rejected(negotiated, RejectedStanza { kind: stanza.kind, id: stanza.id, to: None, error });
            return Ok(());
        }
        let from = check_addresses(context, negotiated, &mut stanza)?;
        let limit = size_limit(context, &stanza, &from);
        if stanza.content.len() > limit {
            self.refuse(&stanza, &too_large_text(limit));
            return Ok(());
        }
        let domains = &context.config.domain_policy;
        // The peer must not assert data, such as a stanza id, in the name of a local domain. A component's own domain
        // is local too, and is exempt.
        let is_ours = |entity: &Jid| entity.domain() != from.domain() && domains.is_local(entity.domain());
        stanza.strip_impersonations(is_ours).map_err(|error| CloseCause::Refused(error.into()))?;
        self.stanzas_read += 1;
        if negotiated.is_component() {
            self.transient_presence.record(&stanza);
        }
        let key = self.take_deduplication_key(stanza.kind, &from);
        self.push(key, stanza);
        Ok(())
    }

    /// Fills the queue with stanzas that withdraw a component's transient presence, because its stream has ended.
    pub(super) fn withdraw_transient_presence(&mut self) {
        while self.has_capacity()
            && let Some(stanzas) = self.transient_presence.withdraw_next()
        {
            for stanza in stanzas {
                self.push(None, stanza);
            }
        }
    }

    /// Consumes the id that the peer has announced, and derives a deduplication key from it if the stanza is a message.
    /// The sender's domain is part of the key, so that no peer can suppress another's messages.
    fn take_deduplication_key(&mut self, kind: StanzaType, from: &Jid) -> Option<u64> {
        let id = self.next_message_id.take()?;
        if !matches!(kind, StanzaType::Message(_)) {
            return None;
        }
        Some(digest128(&[from.domain().as_bytes(), id.as_bytes()]) as u64)
    }

    /// Answers a stanza that the scanner has skipped because it exceeds a limit, such as that on size.
    pub(super) fn receive_skipped(
        &mut self,
        context: &PeerContext,
        negotiated: &NegotiatedStream,
        mut stanza: Envelope,
        error: ScanError,
    ) -> Result<(), CloseCause> {
        let from = check_addresses(context, negotiated, &mut stanza)?;
        let limit = size_limit(context, &stanza, &from);
        if error == ScanError::TOO_LARGE {
            self.refuse(&stanza, &too_large_text(limit));
        } else {
            self.refuse(&stanza, &format!("The stanza was refused, because {error}."));
        }
        Ok(())
    }

    /// Handles a stanza with an invalid address or attribute. Its sender's address may be the invalid part, so a
    /// component gets the error at its domain, and another server gets none.
    pub(super) fn receive_rejected(&mut self, negotiated: &NegotiatedStream, rejected: RejectedStanza) {
        self.drop_stanza();
        let peer = negotiated.queue_jid.domain();
        if !negotiated.is_component() {
            return tracing::debug!(peer, error = %rejected.error, "dropped a malformed stanza");
        }
        tracing::warn!(component = peer, error = %rejected.error, "refused a component's stanza");
        let component = Jid::from(negotiated.queue_jid.clone());
        let mut stanza = Envelope::new(rejected.kind).with_to(rejected.to.unwrap_or_else(|| component.clone()));
        stanza.id = rejected.id;
        if let Some(error) = stanza.with_from(component).error(&rejected.error) {
            self.push(None, error);
        }
    }

    /// Counts a stanza that is dropped without an answer.
    pub(super) fn drop_stanza(&mut self) {
        self.stanzas_read += 1;
        self.next_message_id = None;
    }

    /// Sends an error to whoever waits for the stanza's outcome: the requester for an IQ response, and otherwise the
    /// sender.
    fn refuse(&mut self, stanza: &Envelope, text: &str) {
        let from = stanza.from.as_ref().map(Jid::as_str);
        tracing::warn!(from, reason = text, "refused a peer's stanza");
        self.drop_stanza();
        let mut refused = Envelope::new(stanza.kind);
        refused.id = stanza.id.clone();
        if matches!(stanza.kind, StanzaType::Iq(IqType::Result | IqType::Error)) {
            // A response cannot be answered, so rebuild its request and answer that.
            refused.kind = StanzaType::Iq(IqType::Get);
            refused.from = stanza.to.clone();
            refused.to = stanza.from.clone();
        } else {
            refused.from = stanza.from.clone();
            refused.to = stanza.to.clone();
        }
        if let Some(error) = refused.error(&StanzaError::new(Condition::PolicyViolation).with_text(text)) {
            self.push(None, error);
        }
    }

    /// Queues a stanza for the router. Its ingress id comes from the deduplication `key`, if there is one, and
    /// otherwise from its position on this stream.
    pub(super) fn push(&mut self, key: Option<u64>, stanza: Envelope) {
        self.sequence += 1;
        self.pending_bytes += stanza.estimated_size();
        let ingress_id = match key {
            // The key alone identifies the message on any stream, so the sequence number is constant.
            Some(key) => peer_ingress_id(key, 1),
            None => peer_ingress_id(self.stream_id, self.sequence),
        };
        self.pending_stanzas.push((ingress_id, Arc::new(stanza)));
    }

    /// Returns a future that submits the pending stanzas to a router. It yields the new `stanzas_accepted`, or `None`
    /// if no router took them. If no stanza is pending, there is no future, and all that were read count as accepted.
    pub(super) fn submit_to_router(
        &mut self,
        context: &PeerContext,
        negotiated: &NegotiatedStream,
    ) -> Option<BoxFuture<'static, Option<u64>>> {
        if self.pending_stanzas.is_empty() {
            self.stanzas_accepted = self.stanzas_read;
            return None;
        }
        let stanzas = std::mem::take(&mut self.pending_stanzas);
        let read = self.stanzas_read;
        let uplink = context.shared.uplink.clone();
        let queue_jid = negotiated.queue_jid.clone();
        let authentication = negotiated.auth_method.clone();
        self.pending_bytes = 0;
        let call = move |is_repeated: bool| {
            let mut stanzas = stanzas.clone();
            // The earlier call may have stored these stanzas' changes without sending the notifications. The flag makes
            // the router send them even if nothing changes now.
            if is_repeated {
                for (_, stanza) in &mut stanzas {
                    Arc::make_mut(stanza).flags.set(Flags::MAYBE_APPLIED);
                }
            }
            PeerCall::Submit { stanzas, authentication_method: authentication.clone() }
        };
        Some(Box::pin(async move { uplink.call_peer_queue(&queue_jid, NEGOTIATION_TIMEOUT, call).await.map(|_| read) }))
    }
}

/// Checks that the stream may carry a stanza between these addresses, and returns its sender. A component's stanza
/// without `from` gets the component's domain.
fn check_addresses(
    context: &PeerContext,
    negotiated: &NegotiatedStream,
    stanza: &mut Envelope,
) -> Result<Jid, CloseCause> {
    if negotiated.authenticated_domains.is_empty() {
        return Err(CloseCause::refused(StreamCondition::NotAuthorized, "this stream is not authenticated"));
    }
    if negotiated.is_component() {
        stanza.from.get_or_insert_with(|| negotiated.queue_jid.clone().into());
    }
    let (Some(from), Some(to)) = (stanza.from.clone(), &stanza.to) else {
        return Err(CloseCause::refused(StreamCondition::ImproperAddressing, "a stanza lacks `from` or `to`"));
    };
    if !negotiated.authenticated_domains.iter().any(|domain| domain == from.domain()) {
        tracing::warn!(peer = negotiated.queue_jid.domain(), %from, "closing a stream that has sent a stanza from another domain");
        return Err(StreamCondition::InvalidFrom.into());
    }
    if !negotiated.is_component() && !context.config.domain_policy.is_local(to.domain()) {
        return Err(StreamCondition::HostUnknown.into());
    }
    Ok(from)
}

/// The size limit for this stanza. A result for one of this server's own requests may have a higher limit than other
/// stanzas. The scanner enforces only the highest limit of the stream's domains, so the exact one is checked here.
fn size_limit(context: &PeerContext, stanza: &Envelope, from: &Jid) -> usize {
    if stanza.kind == StanzaType::Iq(IqType::Result) && stanza.to.as_ref().is_some_and(Jid::is_domain) {
        context.config.stream_bytes_max(from.domain())
    } else {
        context.config.stanza_bytes_max
    }
}

fn too_large_text(limit: usize) -> String {
    format!("The stanza is larger than {limit} bytes.")
}

//! XEP-0198 on a session: stanza counting and enabling resumption.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};

use vesta_wire::Sequence;
use vesta_wire::attach::{self, EndReason, InboundEvent};
use vesta_wire::erasure::ErasedStanzas;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_management::{self, Command, Resumable};
use vesta_xmpp::{Element, Envelope, StreamError};

use super::{Phase, Session, State};
use crate::uplink::resumption;
use crate::uplink::stream_management::{Resumption, StreamManagement};

/// The resumption settings granted to a client that requests resumption.
#[derive(Clone, Debug, Default)]
pub(crate) struct ResumptionConfig {
    /// The resumption timeout in seconds, from the loss of the connection. 0 disables resumption.
    pub(crate) timeout_seconds: u32,
    /// The preferred address for resumption, if any.
    pub(crate) location: Option<String>,
}

impl ResumptionConfig {
    /// The resumption timeout in seconds to grant for an `<enable/>` with these attributes. `None` if resumption is not
    /// granted.
    fn granted_timeout_seconds(&self, resume: bool, max: Option<u32>) -> Option<u32> {
        let seconds = max.map_or(self.timeout_seconds, |max| max.min(self.timeout_seconds));
        if resume && seconds > 0 { Some(seconds) } else { None }
    }
}

/// Seconds that a detached session is kept beyond its resumption timeout if no router ends it.
const EXPIRY_GRACE_SECONDS: u32 = 600;

/// Methods called by the connection's task.
impl Session {
    /// Handles a stream management command from the client. It wakes no task, because the connection itself is the
    /// caller.
    ///
    /// # Errors
    /// The client acknowledged more stanzas than it was sent, which ends the stream.
    pub(crate) fn handle_management_command(
        self: &Arc<Self>,
        command: &Command,
        config: &ResumptionConfig,
    ) -> Result<(), StreamError> {
        let mut state = self.state.lock();
        let state = &mut *state;
        let accepted = state.inbound_window.last_accepted_sequence();
        let has_unaccepted = state.inbound_window.len() > 0;
        match (command, &mut state.stream_management) {
            (Command::Enable { resume, max }, None) => {
                let timeout_s = config.granted_timeout_seconds(*resume, *max);
                let resumable = state.enable_stream_management(self, timeout_s, config);
                // A resumable session gets `<enabled/>` later, from `notify_accepted`.
                if resumable.is_none() {
                    state.outgoing.push(|out| stream_management::write_enabled(out, None));
                }
            }
            (Command::Request, Some(management)) => {
                let handled = management.handle_ack_request(accepted, has_unaccepted);
                state.outgoing.push(|out| stream_management::write_answer(out, handled));
                state.send_pending(self);
            }
            (Command::Answer { handled }, Some(management)) => {
                management.handle_ack(*handled, state.last_received_sequence)?;
                let acked = management.last_acked_sequence();
                state.mark_delivered_up_to(acked);
                let is_unresponsive = false;
                state.set_unresponsive(is_unresponsive);
                state.send_pending(self);
            }
            // A second `<enable/>`, a `<resume/>` after binding, or an ack or ack request before `<enable/>`.
            (Command::Enable { .. }, Some(_)) | (Command::Resume { .. }, _) | (_, None) => {
                let condition = Condition::UnexpectedRequest;
                state.outgoing.push(|out| stream_management::write_failed(out, condition, None));
            }
        }
        Ok(())
    }

    /// Enables stream management within Bind 2, and returns the response once the router has recorded it. The client
    /// counts from `<success/>` on, so this fails if a stanza has already arrived uncounted. The client can then ask
    /// again.
    pub(crate) async fn enable_inline(
        self: &Arc<Self>,
        resume: bool,
        max: Option<u32>,
        config: &ResumptionConfig,
    ) -> Element {
        let resumable = {
            let mut state = self.state.lock();
            let has_received_stanza = state.last_received_sequence != Sequence(0);
            if has_received_stanza || state.stream_management.is_some() {
                return stream_management::failed_element(Condition::UnexpectedRequest, None);
            }
            let resumable = state.enable_stream_management(self, config.granted_timeout_seconds(resume, max), config);
            if let Some(management) = &mut state.stream_management {
                management.is_inline = true;
            }
            resumable
        };
        std::future::poll_fn(|cx| self.poll_enabled(cx)).await;
        stream_management::enabled_element(resumable.as_ref())
    }

    /// Ready once `<enabled/>` no longer waits for the router's confirmation, or once the stream is ending.
    fn poll_enabled(&self, cx: &Context<'_>) -> Poll<()> {
        self.register_waker(cx);
        let state = self.state.lock();
        let is_waiting =
            state.is_writable() && state.stream_management.as_ref().is_some_and(|management| management.is_enabling());
        if is_waiting { Poll::Pending } else { Poll::Ready(()) }
    }

    /// Appends a final ack with the number of handled stanzas, if the client enabled stream management.
    pub(crate) fn write_final_ack(&self, out: &mut Vec<u8>) {
        let state = self.state.lock();
        if let Some(management) = &state.stream_management {
            stream_management::write_answer(
                out,
                management.handled_count(state.inbound_window.last_accepted_sequence()),
            );
        }
    }

    /// Called periodically: requests an ack for unacked stanzas, and stops throttling a client that sends no acks.
    pub(crate) fn sweep_acks(self: &Arc<Self>) {
        let mut state = self.state.lock();
        if let Some(management) = &mut state.stream_management
            && management.has_backlog()
        {
            management.count_stalled_sweep();
            state.send_pending(self);
        }
        if !state.is_writable() {
            return;
        }
        let received = state.last_received_sequence;
        let Some(management) = &mut state.stream_management else { return };
        let is_request_due = management.should_request_ack_at_sweep(received);
        if is_request_due {
            state.outgoing.push(stream_management::write_request);
            state.wake();
        }
    }

    /// Applies an erasure to the stanzas that the client has not acknowledged.
    pub(crate) fn erase_unacked(&self, erased: &ErasedStanzas) {
        if let Some(management) = &mut self.state.lock().stream_management {
            management.erase_unacked(erased);
        }
    }

    /// Whether the session is detached and its shard's leader has been told.
    pub(crate) fn is_detach_reported(&self) -> bool {
        self.state.lock().phase == (Phase::Detached { is_reported: true })
    }

    /// Whether a detached session is long past its resumption timeout.
    pub(crate) fn is_past_expiry_grace(&self, now_s: u32) -> bool {
        let state = self.state.lock();
        let seconds =
            state.stream_management.as_ref().and_then(|management| management.resumption_timeout_s()).unwrap_or(0);
        matches!(state.phase, Phase::Detached { .. })
            && self.idle_seconds(now_s) > seconds.saturating_add(EXPIRY_GRACE_SECONDS)
    }
}

impl State {
    /// Enables stream management. A resumable client gets `<enabled/>` only once the router has recorded the session as
    /// resumable. Until then all other output is buffered, so that both sides count from the same position.
    ///
    /// `timeout_s` is the granted resumption timeout. Without one, the session is not resumable, and
    /// the result is `None`.
    fn enable_stream_management(
        &mut self,
        session: &Arc<Session>,
        timeout_s: Option<u32>,
        config: &ResumptionConfig,
    ) -> Option<Resumable> {
        let last_inbound = self.inbound_window.last_sequence();
        let Some(max) = timeout_s else {
            let management = StreamManagement::new(last_inbound, self.last_received_sequence, Resumption::Never);
            self.stream_management = Some(Box::new(management));
            return None;
        };
        let (id, secret_digest) = resumption::issue_id(session.id);
        let resumable = Resumable { id, max, location: config.location.clone() };
        // The `Resumable` frame gets the next sequence number.
        let sequence = Sequence(last_inbound.0 + 1);
        let resumption = Resumption::Requested(sequence, Box::new(resumable.clone()));
        let mut management = StreamManagement::new(sequence, self.last_received_sequence, resumption);
        management.resumable_since_s = session.last_contact_s.load(Ordering::Relaxed);
        self.stream_management = Some(Box::new(management));
        self.outgoing.set_barrier();
        self.inbound_window.push(InboundEvent::Resumable(attach::ResumptionParameters {
            secret_digest,
            timeout_seconds: max,
            sent_before_enable: self.last_received_sequence,
        }));
        self.send_pending(session);
        Some(resumable)
    }

    /// Sends the client any ack or resumption grant that it is owed, after the router has accepted more of its input.
    pub(super) fn notify_accepted(&mut self) {
        if self.phase != Phase::Live {
            return;
        }
        let accepted = self.inbound_window.last_accepted_sequence();
        let has_unaccepted = self.inbound_window.len() > 0;
        let Some(management) = &mut self.stream_management else { return };
        let granted = management.take_resumption_grant(accepted);
        let handled = management.handle_router_ack(accepted, has_unaccepted);
        if granted.is_none() && handled.is_none() {
            return;
        }
        if let Some(resumable) = granted {
            let is_inline = management.is_inline;
            self.outgoing.release_barrier(|out| {
                // Within Bind 2, `enable_inline` returns `<enabled/>` to its caller instead.
                if !is_inline {
                    stream_management::write_enabled(out, Some(&resumable))
                }
            });
        }
        if let Some(handled) = handled {
            self.outgoing.push(|out| stream_management::write_answer(out, handled));
        }
        self.wake();
    }

    /// Whether the client may resume the session after its connection ends for `reason`. A session that the client
    /// closed, or that the server closed because of the client's input, cannot be resumed.
    pub(super) fn is_resumable_after(&self, reason: EndReason) -> bool {
        let management = self.stream_management.as_ref();
        matches!(reason, EndReason::Lost | EndReason::Draining)
            && management.is_some_and(|management| management.resumption_timeout_s().is_some())
    }

    /// Whether to ask the leader to commit the client's input that it has processed.
    pub(super) fn needs_commit(&self) -> bool {
        let is_ack_owed = self.stream_management.as_ref().is_some_and(|management| management.owes_ack);
        self.inbound_window.needs_commit(is_ack_owed)
    }

    /// Whether unacked stanzas remain to be sent to a new leader, which restores its outbox from them.
    pub(super) fn is_restoring(&self) -> bool {
        self.stream_management.as_ref().is_some_and(|management| management.is_restoring())
    }

    /// The next chunk of unacked stanzas to copy to a new shard leader.
    pub(super) fn next_restore_chunk(&mut self) -> Option<(Sequence, Vec<Arc<Envelope>>)> {
        self.stream_management.as_mut()?.next_restore_chunk()
    }
}

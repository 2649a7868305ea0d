//! Reports how messages end: to the counter, the message's span, the stanza traces and the log.

use vesta_engine::outcome::{MessageOutcome, Report, has_outcome, is_shown};
use vesta_telemetry::{AttributeValue, Span, current_trace};
use vesta_xmpp::{Envelope, Flags, MessageType, StanzaError, StanzaType};

use super::{AckGuard, RoutedStanza, RouterCore};
use crate::clock;

impl RouterCore {
    /// Reports the outcome of a message that has no span.
    pub fn report_outcome(&self, message: &Envelope, outcome: &MessageOutcome, report: Report) {
        if report == Report::First {
            self.metrics.message_outcomes.count(outcome);
        }
        if self.inspection.stanza_tracer.is_active() {
            self.inspection.stanza_tracer.record_outcome(message, outcome);
        }
        if outcome.is_failure() && is_shown(message) {
            self.inspection.undelivered.record(message, outcome, clock::now());
        }
    }

    /// Reports the outcome of a back end's message that no shard sees, in a span of the current task's trace.
    pub fn report_outcome_of_call(&self, message: &Envelope, outcome: &MessageOutcome) {
        let cause = outcome.cause().map(ToString::to_string);
        let mut attributes = vec![("vesta.outcome", AttributeValue::Text(outcome.name()))];
        attributes.extend(cause.as_deref().map(|cause| ("vesta.outcome.cause", AttributeValue::Name(cause))));
        let error = outcome.is_failure().then(|| outcome.name());
        Span::child_of(current_trace()).end_for_message(
            "back end's message",
            error,
            message.id.as_deref(),
            &attributes,
        );
        self.report_outcome(message, outcome, Report::First);
    }

    /// Reports the outcome of a message, also in the span of its `guard`.
    pub(crate) fn report_outcome_in_span(
        &self,
        message: &Envelope,
        outcome: &MessageOutcome,
        report: Report,
        guard: &AckGuard,
    ) {
        let trace = guard.trace();
        if trace.is_some() && report == Report::First {
            // The age is an error if this router's clock is behind.
            self.metrics.message_duration.observe_trace(trace.age().unwrap_or_default(), trace);
        }
        guard.record_outcome(message, outcome);
        self.report_outcome(message, outcome, report);
    }

    /// Reports the outcome of a stanza that the engine does not see, if it gets one.
    pub(crate) fn report_routed(
        &self,
        RoutedStanza { stanza, ingress, guard }: &RoutedStanza,
        outcome: &MessageOutcome,
    ) {
        if has_outcome(stanza, || ingress.is_some()) {
            self.report_outcome_in_span(stanza, outcome, Report::First, guard);
        }
    }

    /// Reports that a stanza which was accepted is bounced after all.
    pub(crate) fn report_late_bounce(&self, stanza: &Envelope, error: &StanzaError) {
        // A stored message is a room's, whose copies for the occupants have no outcome.
        let is_copy = stanza.kind == StanzaType::Message(MessageType::Groupchat) && stanza.stored_id() > 0;
        if has_outcome(stanza, || !is_copy) {
            let outcome = MessageOutcome::Bounced { error: error.clone(), cause: None };
            self.report_outcome(stanza, &outcome, Report::Revision);
        }
    }

    /// Reports a message of which the router sees only the error `response`, because a connection manager or a peer has
    /// refused it.
    pub(crate) fn report_error_response(&self, response: &Envelope, report: Report) {
        if response.kind != StanzaType::Message(MessageType::Error) {
            return;
        }
        let message = Envelope {
            from: response.to.clone(),
            to: response.from.clone(),
            id: response.id.clone(),
            // The content is unknown, so assume that a user misses it.
            flags: Flags::BODY,
            ..Envelope::new(StanzaType::Message(MessageType::Normal))
        };
        self.report_outcome(&message, &MessageOutcome::from_error_response(response, None), report);
    }
}

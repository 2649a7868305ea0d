//! The client's state machine for Stream Management (XEP-0198, version 1.6.3), which spans all streams of a session. It
//! does no I/O: it takes [`Input`]s and returns [`Output`]s, which the connection's owner executes in order.
//!
//! ```text
//! Unmanaged ── bound, offered ──→ Enabling ── enabled ──→ Managed ⇄ (lost, resumed)
//!     ↑                              │ failed                │ not resumed, or the server miscounts
//!     └──────────────────────────────┴───────────────────────┘
//! ```
//!
//! Each sent stanza is kept until it is acknowledged. After resumption, unacknowledged stanzas are retransmitted in the
//! same order and with the same numbers, so none is lost, duplicated or reordered. A new session starts its counts
//! afresh. The previous session's unacknowledged stanzas may or may not have arrived, and are returned to the
//! application.

use std::collections::VecDeque;

use vesta_xmpp::negotiation::initiating::Resumption;
use vesta_xmpp::stream_management::{Command, Counters, Failed, HandledCountTooHigh, ServerElement};
use vesta_xmpp::{Element, Envelope, StanzaType};

use crate::config;

/// An event for the state machine.
#[derive(Debug)]
pub(crate) enum Input {
    /// A resource is bound, which starts a new session.
    Bound {
        /// Whether the server offers stream management.
        offers_stream_management: bool,
    },
    /// The session is resumed, with the number of stanzas that the server has handled.
    Resumed(u32),
    /// Resumption failed. [`Input::Bound`] follows.
    NotResumed(Failed),
    /// A stanza is to be sent.
    Send(Envelope),
    /// A stanza arrived.
    StanzaReceived,
    /// A stream management element arrived from the server.
    ServerNotice(ServerElement),
    /// The send queue is empty, so the client requests an ack before it waits.
    SendQueueEmpty,
    /// Nothing has arrived for a while, so the client requests an ack to check that the server is alive.
    KeepaliveDue,
    /// The client is about to end the stream.
    Closing,
    /// The server has ended the stream with `policy-violation`, perhaps because of a stanza.
    PolicyViolated,
    /// The stream is lost.
    ConnectionLost,
}

/// An action for the connection's owner.
#[derive(Debug, PartialEq)]
pub(crate) enum Output {
    /// Write this element.
    Write(Element),
    /// Write this stanza.
    Send(Envelope),
    /// Report that the server has acknowledged this stanza.
    Acknowledged(Envelope),
    /// Report that a new session has started.
    NewSession {
        /// The previous session's messages and presence that may or may not have arrived.
        unacknowledged: Vec<Envelope>,
        /// Messages of the earlier session that must be sent again, once its presence and rooms are restored.
        resent: Vec<Envelope>,
    },
    /// End the stream with an error.
    Fail(HandledCountTooHigh),
}

/// The client requests an ack after this many stanzas, even if it has more to send.
const STANZAS_PER_ACK_REQUEST: u64 = 32;

/// The stream management state machine.
#[derive(Debug)]
pub(crate) struct StreamManagement {
    /// `None` disables stream management, even if the server offers it.
    policy: Option<config::StreamManagementConfig>,
    state: State,
    counters: Counters,
    /// The number of stanzas received since stream management was enabled.
    received_count: u64,
    /// The number of stanzas sent since `<enable/>`.
    sent_count: u64,
    /// The sent stanzas that are not acknowledged yet, oldest first.
    unacknowledged: VecDeque<Envelope>,
    /// The total size of `unacknowledged`.
    unacknowledged_bytes: usize,
    /// Whether an `<r/>` is not answered yet.
    is_ack_pending: bool,
    /// The value of `sent_count` at the last ack request.
    sent_count_at_last_ack_request: u64,
    /// The server's preferred address for resumption.
    location: Option<String>,
    /// Whether the server may have refused one of `unacknowledged`.
    has_violated_policy: bool,
}

#[derive(Debug, PartialEq)]
enum State {
    /// Stream management is off, so stanzas are not counted.
    Unmanaged,
    /// `<enable/>` awaits its response. Sent stanzas are counted, but received ones are not.
    Enabling,
    /// Stream management is on, and both sides count stanzas.
    Managed {
        /// The id for resumption.
        id: Option<String>,
    },
}

impl StreamManagement {
    /// Creates an unmanaged state machine that waits for [`Input::Bound`].
    pub(crate) fn new(policy: Option<config::StreamManagementConfig>) -> Self {
        Self {
            policy,
            state: State::Unmanaged,
            counters: Counters::new(0, 0),
            received_count: 0,
            sent_count: 0,
            unacknowledged: VecDeque::new(),
            unacknowledged_bytes: 0,
            is_ack_pending: false,
            sent_count_at_last_ack_request: 0,
            location: None,
            has_violated_policy: false,
        }
    }

    /// Processes one input and returns the resulting actions.
    pub(crate) fn handle(&mut self, input: Input) -> Vec<Output> {
        match input {
            Input::Bound { offers_stream_management } => self.on_bound(offers_stream_management),
            Input::Resumed(handled) => self.on_resumed(handled),
            Input::NotResumed(failed) => self.on_resume_failed(&failed),
            Input::Send(stanza) => self.send(stanza),
            Input::StanzaReceived => {
                if self.is_managed() {
                    self.received_count += 1;
                }
                Vec::new()
            }
            Input::ServerNotice(notice) => self.on_notice(notice),
            Input::SendQueueEmpty => Vec::from_iter(self.request_ack_if_due()),
            Input::KeepaliveDue if self.is_managed() => vec![self.request_ack()],
            Input::Closing if self.is_managed() => vec![self.build_ack()],
            Input::KeepaliveDue | Input::Closing => Vec::new(),
            Input::PolicyViolated => {
                self.has_violated_policy = true;
                Vec::new()
            }
            Input::ConnectionLost => {
                self.is_ack_pending = false;
                // The server has not answered `<enable/>`, so there is no session to resume.
                if self.state == State::Enabling {
                    self.state = State::Unmanaged;
                }
                Vec::new()
            }
        }
    }

    /// The id and count for resuming a lost stream; `None` if it is not resumable.
    pub(crate) fn resumption(&self) -> Option<Resumption> {
        match &self.state {
            State::Managed { id: Some(id) } => {
                Some(Resumption { previous: id.clone(), handled: self.counters.handled(self.received_count) })
            }
            _ => None,
        }
    }

    /// The server's preferred address for resumption: `host:port` or `host`.
    pub(crate) fn location(&self) -> Option<&str> {
        self.location.as_deref()
    }

    /// Whether the limits on unacknowledged stanzas allow sending another one.
    pub(crate) fn has_capacity(&self) -> bool {
        self.policy.as_ref().is_none_or(|policy| {
            self.unacknowledged.len() < policy.unacknowledged_max
                && self.unacknowledged_bytes < policy.unacknowledged_bytes_max
        })
    }

    /// Whether more stanzas are unacknowledged than a well-behaved server would leave. Responses to the server's
    /// requests can cause this, because they bypass [`StreamManagement::has_capacity`].
    pub(crate) fn exceeds_hard_limit(&self) -> bool {
        /// How many unacknowledged responses to the server's requests are allowed beyond the configured limit.
        const EXTRA_RESPONSES_MAX: usize = 4096;
        let bound = self.policy.as_ref().map_or(0, |policy| policy.unacknowledged_max);
        self.unacknowledged.len() > bound + EXTRA_RESPONSES_MAX
    }

    /// Whether no sent stanza is waiting for an acknowledgement.
    pub(crate) fn is_fully_acked(&self) -> bool {
        self.unacknowledged.is_empty()
    }

    /// Whether stream management is enabled on this stream.
    pub(crate) fn is_managed(&self) -> bool {
        matches!(self.state, State::Managed { .. })
    }

    /// Stops managing the stream. Returns the unacknowledged messages and presence, which may or may not have arrived.
    pub(crate) fn take_unacked(&mut self) -> Vec<Envelope> {
        self.state = State::Unmanaged;
        self.unacknowledged_bytes = 0;
        let unacknowledged = std::mem::take(&mut self.unacknowledged).into_iter();
        unacknowledged.filter(|stanza| !matches!(stanza.kind, StanzaType::Iq(_))).collect()
    }

    /// Starts a new session: resets all counts, enables stream management if possible, and hands back the previous
    /// session's unacknowledged stanzas.
    fn on_bound(&mut self, is_offered: bool) -> Vec<Output> {
        let largest_overall = self.unacknowledged.iter().max_by_key(|stanza| stanza.estimated_size());
        let is_iq_suspect = largest_overall.is_some_and(|stanza| matches!(stanza.kind, StanzaType::Iq(_)));
        let previous_unacked = self.take_unacked();
        // The server does not name the stanza that it has refused. Resending that one would end every later session
        // too, so the largest is left out. If it was another, the next session leaves out one more.
        let largest = previous_unacked.iter().enumerate().max_by_key(|(_, stanza)| stanza.estimated_size());
        let suspect =
            if self.has_violated_policy && !is_iq_suspect { largest.map(|(position, _)| position) } else { None };
        let policy = self.policy.take();
        *self = Self::new(policy);
        let resends = self.policy.as_ref().is_some_and(|policy| policy.resend);
        let mut resent = Vec::new();
        let mut unacknowledged = Vec::new();
        for (position, stanza) in previous_unacked.into_iter().enumerate() {
            let is_resent = resends && matches!(stanza.kind, StanzaType::Message(_)) && Some(position) != suspect;
            if is_resent { resent.push(stanza) } else { unacknowledged.push(stanza) }
        }
        let mut outputs = Vec::new();
        if let Some(policy) = self.policy.as_ref()
            && is_offered
        {
            self.state = State::Enabling;
            outputs.push(Output::Write(Command::Enable { resume: policy.resume, max: None }.to_element()));
        }
        // This output comes last, because the stanzas that it triggers are counted and must follow `<enable/>`.
        outputs.push(Output::NewSession { unacknowledged, resent });
        outputs
    }

    /// Applies the server's count, and retransmits the stanzas that it has not handled.
    fn on_resumed(&mut self, handled: u32) -> Vec<Output> {
        let mut outputs = self.acknowledge(handled);
        // An invalid count has turned stream management off, and then nothing is retransmitted.
        if self.is_managed() {
            // No ack has been requested on this stream for the retransmitted stanzas.
            self.sent_count_at_last_ack_request = self.counters.acknowledged();
            outputs.extend(self.unacknowledged.iter().cloned().map(Output::Send));
        }
        outputs
    }

    /// Applies the server's final count of handled stanzas for the previous session. An invalid count is ignored.
    fn on_resume_failed(&mut self, failed: &Failed) -> Vec<Output> {
        let mut outputs = match failed.handled {
            Some(handled) => self.acknowledge(handled),
            None => Vec::new(),
        };
        outputs.retain(|output| !matches!(output, Output::Fail(_)));
        self.state = State::Unmanaged;
        outputs
    }

    fn send(&mut self, stanza: Envelope) -> Vec<Output> {
        if self.state == State::Unmanaged {
            return vec![Output::Send(stanza)];
        }
        self.sent_count += 1;
        self.unacknowledged_bytes += stanza.estimated_size();
        self.unacknowledged.push_back(stanza.clone());
        let mut outputs = vec![Output::Send(stanza)];
        if self.sent_count - self.sent_count_at_last_ack_request >= STANZAS_PER_ACK_REQUEST {
            outputs.extend(self.request_ack_if_due());
        }
        outputs
    }

    fn on_notice(&mut self, notice: ServerElement) -> Vec<Output> {
        match notice {
            ServerElement::Enabled { id, location, .. } if self.state == State::Enabling => {
                self.state = State::Managed { id };
                self.location = location;
                Vec::new()
            }
            ServerElement::Failed(_) if self.state == State::Enabling => {
                // The server will acknowledge nothing, so continue without stream management.
                self.take_unacked();
                Vec::new()
            }
            ServerElement::Request if self.is_managed() => vec![self.build_ack()],
            ServerElement::Answer { handled } if self.is_managed() => {
                self.is_ack_pending = false;
                self.acknowledge(handled)
            }
            notice => {
                tracing::debug!(?notice, "ignoring an unexpected stream management element");
                Vec::new()
            }
        }
    }

    /// Releases the stanzas that the server's count `handled` covers. A count that is too high yields `Output::Fail`.
    fn acknowledge(&mut self, handled: u32) -> Vec<Output> {
        if let Err(error) = self.counters.acknowledge(handled, self.sent_count) {
            // A session whose server has acknowledged more stanzas than were sent cannot be continued or resumed.
            self.state = State::Unmanaged;
            return vec![Output::Fail(error)];
        }
        let unacked_count = self.sent_count - self.counters.acknowledged();
        let mut outputs = Vec::new();
        while self.unacknowledged.len() as u64 > unacked_count {
            let Some(stanza) = self.unacknowledged.pop_front() else { break };
            self.unacknowledged_bytes -= stanza.estimated_size();
            outputs.push(Output::Acknowledged(stanza));
        }
        outputs
    }

    /// Requests an ack, unless a request is outstanding or nothing was sent since the last one.
    fn request_ack_if_due(&mut self) -> Option<Output> {
        let is_due = self.is_managed() && !self.is_ack_pending && self.sent_count > self.sent_count_at_last_ack_request;
        if is_due { Some(self.request_ack()) } else { None }
    }

    fn request_ack(&mut self) -> Output {
        self.is_ack_pending = true;
        self.sent_count_at_last_ack_request = self.sent_count;
        Output::Write(Command::Request.to_element())
    }

    fn build_ack(&self) -> Output {
        Output::Write(Command::Answer { handled: self.counters.handled(self.received_count) }.to_element())
    }
}

#[cfg(test)]
mod tests;

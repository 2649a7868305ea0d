//! *Submitted* messages, which an administration command sends in the name of an account or a room, without a session.
//!
//! The command takes a message through the stages of a client's message, and awaits each one, so that it can report a
//! bounce:
//!
//! 1. [`Context::check_outbound`](crate::hooks::Context::check_outbound) in the sender's account, which stores nothing.
//! 2. [`Step::Deliver`] in the recipient's account, room or federation queue.
//! 3. [`Step::RecordSent`] in the sender's account.
//!
//! The router derives the deduplication key from the message's id, so a step may be repeated within the
//! [window](crate::dedup).
//!
//! The sender's copy comes last, so a refused message is stored nowhere.

use vesta_xmpp::{Element, Envelope, Jid, StanzaError, ns};

use super::host::RouteTable;

/// The namespace of the administrative requests that carry a submitted message, and of the `<nick/>` with which such a
/// message asks a room for a nickname.
pub const NAMESPACE: &str = "urn:vesta:submission";
/// The start of a submitted message's id.
pub const ID_PREFIX: &str = "api-";

/// An optional attribute of a [`Step::request`]: the id with which the message is delivered. The message's own id then
/// only serves deduplication. A router before protocol version 11 ignores the attribute.
pub const DELIVERED_ID_ATTRIBUTE: &str = "delivered-id";

/// Whether a command has submitted the message. The id's prefix alone could be forged, so the sender must also be a
/// local bare JID, from which neither a client nor another server can send.
pub fn is_submitted(routes: &RouteTable, message: &Envelope) -> bool {
    let is_local_bare_jid = |from: &Jid| !from.is_full() && routes.is_local(from.domain());
    let has_submitted_id = message.id.as_ref().is_some_and(|id| id.starts_with(ID_PREFIX));
    has_submitted_id && message.from.as_ref().is_some_and(is_local_bare_jid)
}

/// One stage of a submission, as a request to a shard leader. The leader answers only when all the work that the stage
/// causes is complete, which is also when it would acknowledge a client's stanza.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Processes the message at its [recipient](crate::Engine::recipient).
    Deliver,
    /// Stores the sender's copy, and lets the modules copy it to the sender's sessions.
    RecordSent {
        /// Whether the message belongs in the sender's archive.
        is_archived: bool,
    },
}

impl Step {
    fn name(self) -> &'static str {
        match self {
            Self::Deliver => "deliver",
            Self::RecordSent { is_archived: true } => "archive-sent",
            Self::RecordSent { is_archived: false } => "copy-sent",
        }
    }

    /// The payload of the administrative IQ that asks for this step.
    pub fn request(self, message: &Envelope) -> Element {
        Element::new(NAMESPACE, self.name()).with_text(to_text(message))
    }

    /// Reads a [`Step::request`].
    pub fn parse(request: &Element) -> Option<(Self, Envelope)> {
        let steps = [Self::Deliver, Self::RecordSent { is_archived: true }, Self::RecordSent { is_archived: false }];
        let step = steps.into_iter().find(|step| request.is(NAMESPACE, step.name()))?;
        let message = Envelope::read_standalone(request.text().as_bytes()).ok()?;
        Some((step, message))
    }
}

/// A message as standalone XML.
pub fn to_text(message: &Envelope) -> String {
    let mut bytes = Vec::new();
    message.write_standalone(&mut bytes);
    String::from_utf8_lossy(&bytes).into_owned()
}

/// The answer to a [`Step`] whose message has bounced.
pub fn refusal(bounce: &Envelope) -> Element {
    let error = bounce.to_element().ok().and_then(|mut bounce| bounce.take_child(ns::CLIENT, "error"));
    error.unwrap_or_else(|| Element::new(ns::CLIENT, "error"))
}

/// The error in the answer to a [`Step`], if that is a [`refusal`].
pub fn parse_refusal(answer: &Element) -> Option<StanzaError> {
    answer.is(ns::CLIENT, "error").then(|| StanzaError::from_element(answer))
}

//! Turns a message's bounce into a command's error.

use vesta_engine::extension::format_optional_jid;
use vesta_management::coded::{Error, ErrorKind};
use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{Envelope, StanzaError};

use crate::xep0045_muc::administration::no_room;

/// The stage that has refused a message.
#[derive(Clone, Copy)]
pub(super) enum Refuser {
    Rule,
    Sender,
    Recipient,
    Room,
}

/// Builds the error for a refused message, with a text that names the likely cause.
pub(super) fn explain(refuser: Refuser, message: &Envelope, error: &StanzaError) -> Error {
    let from = format_optional_jid(&message.from);
    let to = format_optional_jid(&message.to);
    if matches!((error.condition, refuser), (Condition::ItemNotFound, Refuser::Room)) {
        return no_room(to);
    }
    let kind = error_kind(refuser, error);
    let text = error.text.as_ref().map(|text| format!(": {text}")).unwrap_or_default();
    let cause = [error.condition.name(), &text].concat();
    let notice = match (refuser, error.condition) {
        (Refuser::Rule, _) => {
            notice!("message-refused-by-rule", "a rule or plug-in has refused the message ({cause})", cause)
        }
        (Refuser::Sender, Condition::NotAcceptable) => {
            notice!("recipient-blocked", "{from} has blocked {to} ({cause})", from, to, cause)
        }
        (Refuser::Sender, _) => notice!("sender-refused", "{from} cannot send this message ({cause})", from, cause),
        (Refuser::Recipient, Condition::ServiceUnavailable) if error.text.is_none() => notice!(
            "recipient-unavailable",
            "{to} has blocked {from}, or is offline and cannot store the message ({cause})",
            from,
            to,
            cause
        ),
        (Refuser::Room, Condition::Forbidden) if error.text.is_none() => {
            notice!("sender-without-voice", "{from} has no voice in {to} ({cause})", from, to, cause)
        }
        (Refuser::Room, Condition::Conflict) => {
            notice!("nick-taken", "another user of {to} has the nickname; choose one with nick ({cause})", to, cause)
                .at("nick")
        }
        (Refuser::Recipient | Refuser::Room, _) => {
            notice!("message-refused", "{to} has refused the message ({cause})", to, cause)
        }
    };
    kind.because(notice)
}

/// Classifies a refusal. A stanza error of type `wait` is temporary, so the caller may repeat the request.
fn error_kind(refuser: Refuser, error: &StanzaError) -> ErrorKind {
    let is_temporary = error.kind == ErrorType::Wait;
    let is_from_room = matches!(refuser, Refuser::Room);
    match error.condition {
        Condition::BadRequest | Condition::JidMalformed if is_from_room => ErrorKind::Invalid,
        Condition::Conflict => ErrorKind::Conflict,
        Condition::PolicyViolation if is_temporary => ErrorKind::Throttled,
        Condition::ResourceConstraint | Condition::InternalServerError => ErrorKind::Unavailable,
        _ if is_temporary => ErrorKind::Unavailable,
        _ => ErrorKind::Forbidden,
    }
}

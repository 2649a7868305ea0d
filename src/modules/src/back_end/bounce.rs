//! Turns a message's bounce into a command's error.

use vesta_engine::extension::format_optional_jid;
use vesta_management::coded::{Error, ErrorKind};
use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{Envelope, StanzaError};

/// The stage that has refused a message.
#[derive(Clone, Copy)]
pub(super) enum Refuser {
    Rule,
    Sender,
    Recipient,
    Room,
}

pub(super) fn explain(refuser: Refuser, message: &Envelope, error: &StanzaError) -> Error {
    let (from, to) = (format_optional_jid(&message.from), format_optional_jid(&message.to));
    let kind = match (error.condition, refuser) {
        (Condition::ItemNotFound, Refuser::Room) => return not_found!("?", "there is no room {to}", to),
        (Condition::BadRequest | Condition::JidMalformed, Refuser::Room) => ErrorKind::Invalid,
        (Condition::Conflict, _) => ErrorKind::Conflict,
        (Condition::PolicyViolation, _) if error.kind == ErrorType::Wait => ErrorKind::Throttled,
        (Condition::ResourceConstraint | Condition::InternalServerError, _) => ErrorKind::Unavailable,
        _ if error.kind == ErrorType::Wait => ErrorKind::Unavailable,
        _ => ErrorKind::Forbidden,
    };
    let cause = match (refuser, error.condition) {
        (Refuser::Rule, _) => "a rule or plug-in has refused the message".to_owned(),
        (Refuser::Sender, Condition::NotAcceptable) => format!("{from} has blocked {to}"),
        (Refuser::Sender, _) => format!("{from} cannot send this message"),
        (Refuser::Recipient, Condition::ServiceUnavailable) if error.text.is_none() => {
            format!("{to} has blocked {from}, or is offline and cannot store the message")
        }
        (Refuser::Room, Condition::Forbidden) if error.text.is_none() => format!("{from} has no voice in {to}"),
        (Refuser::Room, Condition::Conflict) => format!("another user of {to} has the nickname; choose one with nick"),
        (Refuser::Recipient | Refuser::Room, _) => format!("{to} has refused the message"),
    };
    let text = error.text.as_ref().map(|text| format!(": {text}")).unwrap_or_default();
    kind.because(format!("{cause} ({}{text})", error.condition.name()))
}

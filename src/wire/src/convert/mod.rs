//! Converts between this crate's own types and the generated protobuf types. The conversions are total and checked:
//! malformed input from a peer is an error, never a panic.
//!
//! JIDs from a trusted peer are already normalized and are not normalized again. Byte fields share the receive buffer.

mod administration;
mod cluster;
mod common;
#[cfg(test)]
mod formats;
mod forward;
mod login;
mod peers;
mod raft;
mod relay;
pub(crate) mod stanza;
#[cfg(test)]
mod tests;
mod to_manager;
mod to_router;
mod trace;

use tonic::Status;
use vesta_xmpp::{BareJid, FullJid, Jid};

pub(crate) use administration::{session_records_from_proto, user_records_from_proto};
pub(crate) use raft::{snapshot_from_parts, split_snapshot};
pub(crate) use stanza::WireEnvelope;

use crate::link::LinkError;

/// A message lacks a required field or has an invalid value. The peer is at fault, and the link is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a message is malformed at {0}")]
pub struct MalformedMessage(pub &'static str);

impl MalformedMessage {
    /// Converts a malformed response from `address` into the error of that call.
    pub(crate) fn into_link_error(self, address: &str) -> LinkError {
        LinkError::Refused { address: address.to_owned(), reason: self.to_string() }
    }
}

impl From<MalformedMessage> for Status {
    fn from(malformed: MalformedMessage) -> Self {
        Status::invalid_argument(malformed.to_string())
    }
}

/// Converts a required field, and fails if it is missing.
fn required_field<P, T>(value: Option<P>, field: &'static str) -> Result<T, MalformedMessage>
where
    P: TryInto<T>,
    MalformedMessage: From<P::Error>,
{
    Ok(value.ok_or(MalformedMessage(field))?.try_into()?)
}

impl From<std::convert::Infallible> for MalformedMessage {
    fn from(never: std::convert::Infallible) -> Self {
        match never {}
    }
}

fn jid(text: &str, field: &'static str) -> Result<Jid, MalformedMessage> {
    Jid::from_prepared(text).map_err(|_| MalformedMessage(field))
}

pub(crate) fn parse_bare_jid(text: &str, field: &'static str) -> Result<BareJid, MalformedMessage> {
    BareJid::from_prepared(text).map_err(|_| MalformedMessage(field))
}

fn parse_full_jid(text: &str, field: &'static str) -> Result<FullJid, MalformedMessage> {
    FullJid::from_prepared(text).map_err(|_| MalformedMessage(field))
}

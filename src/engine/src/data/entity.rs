//! The outputs of a service [entity](crate::service), such as a room: changes to its replicated records, and outgoing
//! stanzas.

use std::sync::Arc;

use bytes::Bytes;
use vesta_xmpp::{Envelope, Jid};

/// A change to one replicated record of a service entity, such as an occupant of a room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordChange {
    /// The record's name, unique within its room or other service entity.
    pub name: String,
    /// The new value; `None` deletes the record.
    pub value: Option<Bytes>,
}

/// A stanza that a service entity, such as a room, sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outgoing {
    /// The stanza, without `to`.
    pub stanza: Arc<Envelope>,
    /// The recipients. Each gets one copy.
    pub to: Vec<Jid>,
}

impl Outgoing {
    /// A stanza to a single recipient.
    pub fn to(to: impl Into<Jid>, stanza: Envelope) -> Self {
        Self { stanza: Arc::new(stanza), to: vec![to.into()] }
    }
}

//! The record changes and outgoing stanzas of an [entity](crate::service).

use std::sync::Arc;

use bytes::Bytes;
use vesta_xmpp::{Envelope, Jid};

/// A change to one record of an entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordChange {
    /// The record's name, unique within the entity.
    pub name: String,
    /// The new value; `None` deletes the record.
    pub value: Option<Bytes>,
}

/// A stanza that an entity sends.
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

//! Defines [`Broadcast`], which delivers one stanza to many sessions of one shard.

use std::sync::Arc;

use vesta_wire::Term;
use vesta_xmpp::{Envelope, Jid};

use super::{AckGuard, with_duplicate_flag};

/// A stanza without `to`, for sessions of one shard.
#[derive(Clone, Debug)]
pub struct Broadcast {
    pub stanza: Arc<Envelope>,
    pub recipients: Arc<[Jid]>,
    pub guard: AckGuard,
    /// The term of the shard leader that sent the stanza, for example on behalf of a room.
    pub term: Term,
}

impl Broadcast {
    /// Marks the stanza as a possible duplicate, so that sessions that already have it are skipped.
    pub fn mark_possible_duplicate(&mut self) {
        self.stanza = with_duplicate_flag(self.stanza.clone());
    }
}

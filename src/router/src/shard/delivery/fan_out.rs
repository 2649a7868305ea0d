//! A stanza for many sessions of one shard.

use std::sync::Arc;

use vesta_wire::Term;
use vesta_xmpp::{Envelope, Jid};

use super::{AckGuard, again};

/// A stanza without `to`, and its recipients: full JIDs of accounts of one shard.
#[derive(Clone, Debug)]
pub struct Broadcast {
    /// The stanza.
    pub stanza: Arc<Envelope>,
    /// To whom.
    pub recipients: Arc<[Jid]>,
    /// Who waits for it to be done.
    pub guard: AckGuard,
    /// The term of the room's leader that says it.
    pub term: Term,
}

impl Broadcast {
    /// It may be on its way once more: those who have it are passed over.
    pub fn mark_again(&mut self) {
        self.stanza = again(self.stanza.clone());
    }
}

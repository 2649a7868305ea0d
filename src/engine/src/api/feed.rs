//! The API for a module that delivers the feed messages which a subscriber has missed. `data::feed` explains feeds.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_xmpp::{BareJid, Envelope};

use super::hooks::{Context, Hooks};
use crate::data::feed::{FeedMarks, feed_message};
use crate::data::message_store::StoredId;
use crate::data::session::Session;

/// Fills the gaps in a session's feeds from their sources' message stores.
#[async_trait]
pub trait FeedReader: Send + Sync {
    /// Delivers the messages that `session` lacks before the stored feed message `stanza`, and returns whether `stanza`
    /// is to be delivered now. `false` means that the session has `stanza` already, or that the reader will deliver it
    /// later. Not called if the router sees that there is no gap.
    async fn fill_gap(&self, context: &mut Context<'_>, session: &Session, stanza: &Envelope) -> bool;
}

impl Hooks {
    /// Sets the reader for the feeds of the host's accounts. Without one, gaps are not filled.
    pub fn feed_reader(&mut self, reader: Arc<dyn FeedReader>) {
        self.feed_reader = Some(reader);
    }
}

impl Context<'_> {
    /// The high-water marks of a session that is bound or has just ended. `None` until a new leader has learned them.
    pub fn feed_marks(&self, session: &Session) -> Option<FeedMarks> {
        self.ports.feed_marks(session.key)
    }

    /// Delivers `wrapper`, which holds the message `inner` from the store of `source`, with a delay stamp.
    pub fn deliver_missed(&self, session: &Session, source: &BareJid, inner: &Envelope, wrapper: Envelope) {
        let mut stanza = feed_message(source, inner, wrapper);
        StoredId(inner.stored_id()).add_delay_stamp(&mut stanza, &self.account.jid, None);
        self.deliver(session.key, stanza);
    }
}

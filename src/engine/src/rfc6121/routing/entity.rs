//! Sends the stanzas of a service's entities, such as rooms, in order with the entity's stored messages.

use std::sync::Arc;

use vesta_xmpp::{Envelope, Jid, StanzaError};

use super::deliver::bounce;
use super::keys::marks_of_asked;
use super::store::{New, append, enqueue, messages};
use crate::api::hooks::Context;
use crate::data::delivery_class::DeliveryClass;
use crate::data::entity::Outgoing;
use crate::data::log::{LogId, bear_id};
use crate::data::store::StoreError;
use crate::data::writes::{Step, Way};

/// Stores an entity's message and sends it once it is durable. Implements [`Context::post`].
pub(crate) async fn post(
    context: &mut Context<'_>,
    asked: &Arc<Envelope>,
    message: Envelope,
    kept: &Envelope,
    to: Vec<Jid>,
) -> Result<Option<Arc<Envelope>>, StanzaError> {
    context.limits().check_message(kept)?;
    context.account.load_log(context.ports).await?;
    let marks = marks_of_asked(context, asked);
    if let Some(first) = messages(context).find(marks) {
        if context.account.log.is_entry_under_way(first) {
            enqueue(context, None, Step::Again { stanza: asked.clone(), marks });
        }
        return Ok(None);
    }
    let mut posted = None;
    let new = New { way: Way::In, marks, archived: true, waits: false };
    let (owner, ids) = (context.account.jid.clone(), context.ports.archive_ids());
    append(context, kept, new, |entry| {
        let mut message = message;
        bear_id(&mut message, &owner, ids, entry.id, true);
        let message = posted.insert(Arc::new(message)).clone();
        Step::Posted { outgoing: Outgoing { stanza: message, to }, asked: asked.clone(), entry: entry.id }
    })?;
    Ok(posted)
}

/// Handles a failed write of [`post`]: bounces the stanza that caused it.
pub(crate) fn post_failed(context: &mut Context<'_>, asked: &Envelope, entry: LogId, error: StoreError) {
    let marks = marks_of_asked(context, asked);
    messages(context).forget(entry, marks);
    // Later decisions may depend on the message, so the entity is loaded again.
    context.account.forget_modules();
    bounce(context, asked, &error.into());
}

impl Context<'_> {
    /// Sends stanzas from the entity, after all stanzas that it has sent so far. `cause` is the stanza that triggered them.
    pub fn say(&mut self, asked: &Arc<Envelope>, outgoing: Vec<Outgoing>) {
        if outgoing.is_empty() {
            return;
        }
        if self.account.log.is_busy() {
            return enqueue(self, None, Step::Say { outgoing, asked: asked.clone() });
        }
        say(self, &outgoing);
    }

    /// Stores a message of the entity and sends it once it is durable, after all stanzas sent so far. `cause` is the stanza that triggered
    /// it. `stored_form` is the message plus data that only readers of the store may see. Returns the message as sent, with its id, or
    /// `None` if `cause` is a duplicate.
    ///
    /// # Errors
    /// The error to return to the sender of `cause`. Nothing was stored or sent.
    pub async fn post(
        &mut self,
        asked: &Arc<Envelope>,
        message: Envelope,
        kept: &Envelope,
        to: Vec<Jid>,
    ) -> Result<Option<Arc<Envelope>>, StanzaError> {
        post(self, asked, message, kept, to).await
    }
}

/// Passes the stanzas to the router for delivery.
pub(crate) fn say(context: &Context<'_>, outgoing: &[Outgoing]) {
    for Outgoing { stanza, to } in outgoing {
        context.ports.send(DeliveryClass::of_entity(stanza), stanza, to);
    }
}

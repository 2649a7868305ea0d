//! Sends the stanzas of a service's entities, such as rooms, in order with the entity's stored messages.

use std::sync::Arc;

use vesta_xmpp::{Envelope, Jid, StanzaError};

use super::deliver::bounce;
use super::keys::entity_message_dedup_keys;
use super::store::{NewEntry, append, enqueue, recent_messages};
use crate::api::hooks::Context;
use crate::data::delivery_class::DeliveryClass;
use crate::data::entity::Outgoing;
use crate::data::message_store::{StoredId, attach_id};
use crate::data::store::StoreError;
use crate::data::writes::{MessageDirection, Step};

/// Stores an entity's message and sends it once it is durable. Implements [`Context::post`].
pub(crate) async fn post(
    context: &mut Context<'_>,
    cause: &Arc<Envelope>,
    message: Envelope,
    stored_form: &Envelope,
    to: Vec<Jid>,
) -> Result<Option<Arc<Envelope>>, StanzaError> {
    context.limits().check_message(stored_form)?;
    context.account.load_message_store(context.ports).await?;
    let keys = entity_message_dedup_keys(context, cause);
    if let Some(first_copy_id) = recent_messages(context).find(keys) {
        if context.account.message_store.is_entry_pending(first_copy_id) {
            enqueue(context, None, Step::Duplicate { stanza: cause.clone(), keys });
        }
        return Ok(None);
    }
    let mut posted = None;
    let new = NewEntry { direction: MessageDirection::In, keys, archived: true, is_offline: false };
    let (owner, ids) = (context.account.jid.clone(), context.ports.archive_ids());
    append(context, stored_form, new, |entry| {
        let mut message = message;
        attach_id(&mut message, &owner, ids, entry.id, true);
        let message = posted.insert(Arc::new(message)).clone();
        Step::EntityMessageStored { outgoing: Outgoing { stanza: message, to }, cause: cause.clone(), entry: entry.id }
    })?;
    Ok(posted)
}

/// Handles a failed write of [`post`]: bounces the stanza that caused it.
pub(crate) fn handle_post_failure(context: &mut Context<'_>, cause: &Envelope, entry: StoredId, error: StoreError) {
    let keys = entity_message_dedup_keys(context, cause);
    recent_messages(context).forget(entry, keys);
    // The entity's cached state may already reflect the failed message, so drop the cache to force a reload.
    context.account.clear_module_caches();
    bounce(context, cause, &error.into());
}

impl Context<'_> {
    /// Sends stanzas from the entity, after all stanzas that it has sent so far. `cause` is the stanza that triggered them.
    pub fn send_in_order(&mut self, cause: &Arc<Envelope>, outgoing: Vec<Outgoing>) {
        if outgoing.is_empty() {
            return;
        }
        if self.account.message_store.has_pending_writes() {
            return enqueue(self, None, Step::EntityStanzasQueued { outgoing, cause: cause.clone() });
        }
        send_outgoing(self, &outgoing);
    }

    /// Stores a message of the entity and sends it once it is durable, after all stanzas sent so far. `cause` is the stanza that triggered
    /// it. `stored_form` is the message plus data that only readers of the store may see. Returns the message as sent, with its id, or
    /// `None` if `cause` is a duplicate.
    ///
    /// # Errors
    /// The error to return to the sender of `cause`. Nothing was stored or sent.
    pub async fn post(
        &mut self,
        cause: &Arc<Envelope>,
        message: Envelope,
        stored_form: &Envelope,
        to: Vec<Jid>,
    ) -> Result<Option<Arc<Envelope>>, StanzaError> {
        post(self, cause, message, stored_form, to).await
    }
}

/// Passes the stanzas to the router for delivery.
pub(crate) fn send_outgoing(context: &Context<'_>, outgoing: &[Outgoing]) {
    for Outgoing { stanza, to } in outgoing {
        context.ports.send(DeliveryClass::of_entity_stanza(stanza), stanza, to);
    }
}

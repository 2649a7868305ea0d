//! Sends a room's events to its subscribers, as a [feed](vesta_engine::feed).

use std::sync::Arc;

use vesta_engine::feed::Publication;
use vesta_engine::hooks::Context;
use vesta_engine::message_store::StoredId;
use vesta_xmpp::{Envelope, Jid, StanzaError};

use crate::xep0045_muc::subscription::{Notification, wrap};

/// Sends events that are not stored, after all stanzas that the room has sent so far.
pub(crate) fn notify(context: &mut Context<'_>, cause: &Arc<Envelope>, notifications: Vec<Notification>) {
    for Notification { node, stanza, to, except } in notifications {
        let room = context.account.jid.clone();
        let id = context.random_id();
        let wrap = &|inner: &Envelope| wrap(&room, node, &id, inner);
        context.publish(cause, &stanza, Publication { subscribers: to, except, author: cause.sender_bare_jid(), wrap });
    }
}

/// Like [`Context::store_and_send`], and also sends the message to the subscribers.
pub(crate) async fn store_and_notify(
    context: &mut Context<'_>,
    cause: &Arc<Envelope>,
    message: Envelope,
    stored_form: &Envelope,
    occupants: Vec<Jid>,
    subscribers: Option<Notification>,
) -> Result<Option<Arc<Envelope>>, StanzaError> {
    let Some(Notification { node, to, except, .. }) = subscribers else {
        return context.store_and_send(cause, message, stored_form, occupants).await;
    };
    let room = context.account.jid.clone();
    let ids = context.load_archive_ids().await?;
    let wrap = &|inner: &Envelope| wrap(&room, node, &ids.format(&room, StoredId(inner.stored_id())), inner);
    let publication = Publication { subscribers: to, except, author: cause.sender_bare_jid(), wrap };
    context.store_and_publish(cause, message, stored_form, occupants, publication).await
}

//! Sends an entity's [feed](crate::feed), and delivers it in a subscriber's account. A feed is the messages that a
//! service entity, such as a room, stores once and sends to subscribed accounts. The subscriber's account does not
//! store, copy or bounce them.

use std::sync::Arc;

use vesta_xmpp::{Envelope, MessageType, StanzaType};

use super::decide::is_stored;
use super::store::{NOT_STORED, enqueue};
use super::{copy, deliver, filter};
use crate::api::features::ClusterFeature;
use crate::api::hooks::Context;
use crate::data::delivery_class::DeliveryClass;
use crate::data::feed::{FeedBroadcast, Publication, Subscribers, is_announcement, is_authored_by};
use crate::data::writes::AfterWriteStep;

impl Context<'_> {
    /// Loads the filters for [`Context::may_receive`], which an admin request does not do by itself.
    pub async fn load_filters(&mut self) {
        Box::pin(filter::try_load(self)).await;
    }

    /// Sends a stanza to the subscribers of the current service entity, after all stanzas that the entity has sent so
    /// far.
    pub fn publish(&mut self, cause: &Arc<Envelope>, inner: &Envelope, publication: Publication<'_>) {
        let previous_id = None;
        let Some(feed) = publication.into_broadcast(&self.account.jid, inner, previous_id) else { return };
        if self.account.message_store.has_pending_writes() {
            let sender = None;
            enqueue(self, sender, AfterWriteStep::FeedQueued { feed, triggering_stanza: cause.clone() })
        } else {
            send(self, &feed)
        }
    }

    /// Tells the subscribers' shards the id of the entity's newest message, if an earlier leader may have stored it
    /// without sending it. Sessions that lack messages then get them from the store. Call it when the entity is loaded.
    pub fn announce_newest_message(&mut self, cause: &Arc<Envelope>, subscribers: Subscribers) {
        let newest = self.account.message_store.last_assigned_id();
        let is_recent = newest != NOT_STORED && newest.arrival_time() >= self.ports.remembers_since();
        if !is_recent {
            return;
        }
        // An announcement is an empty message that carries only the id.
        let announcement = Envelope { logged: newest.0, ..Envelope::new(StanzaType::Message(MessageType::Groupchat)) };
        self.publish(
            cause,
            &announcement,
            Publication { subscribers, except: Vec::new(), author: None, wrap: &Envelope::clone },
        );
    }
}

/// Passes a feed message to the router. During a rolling upgrade it goes out as headlines, which older routers neither
/// store nor bounce.
pub(crate) fn send(context: &Context<'_>, feed: &FeedBroadcast) {
    if context.all_routers_support(ClusterFeature::Feeds) {
        return context.ports.publish(feed);
    }
    for stanza in feed.plain_copies(MessageType::Headline, feed.subscribers.as_slice()) {
        context.ports.route(DeliveryClass::StateUpdate, stanza);
    }
}

/// Delivers a feed message to the session that its `to` names, after any earlier messages that the session lacks.
pub(crate) async fn handle_inbound(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    let session = context.sessions().into_iter().find(|it| stanza.to.as_ref() == Some(&*it.jid));
    let Some(session) = session.filter(|it| it.accepts_messages()) else { return };
    // Boxed, because it would otherwise enlarge the future of every event.
    Box::pin(filter::try_load(context)).await;
    // The feed reader first sends the earlier messages that the session lacks, and says whether this one is due now. It
    // runs before the filters, so that it does not take a blocked message for a gap later.
    let is_due = match context.hooks.feed_reader.as_ref() {
        Some(reader) if is_stored(&stanza) => reader.fill_gap(context, &session, &stanza).await,
        _ => true,
    };
    if is_due && !is_announcement(&stanza) && context.may_receive(&stanza) {
        deliver(context, &[session], stanza);
    }
}

/// Shows a feed message to the account's watchers.
pub(crate) async fn notify_watchers(context: &mut Context<'_>, stanza: &Envelope) {
    filter::try_load(context).await;
    // The router skips an account whose cache shows that it has no watcher.
    context.account.keep_cached();
    if context.may_receive(stanza) && !is_authored_by(stanza, &context.account.jid) {
        copy::notify_watchers(context, stanza).await;
    }
}

//! Shows an account items that its PEP nodes do not store, such as shared bookmarks. This file builds the answers and
//! notifications for such items, which no other user may see.

use vesta_engine::hooks::Context;
use vesta_engine::roster::Audience;
use vesta_xmpp::{Element, Jid, MessageType, ns};

use super::items::{requested_count, requested_ids};
use super::notifications::Notification;
use super::transaction::{Transaction, wrap_in_pubsub};
use crate::paging;
use crate::refusal::Refusal;

/// Answers the request `<items/>` in `pubsub` from these ids and payloads, which are sorted oldest first.
pub(crate) fn answer_from_items(
    pubsub: &Element,
    request: &Element,
    mut items: Vec<(String, Option<Element>)>,
) -> Result<Option<Element>, Refusal> {
    let ids = requested_ids(request)?;
    items.retain(|(id, _)| ids.is_empty() || ids.contains(&id.as_str()));
    if let Some(count) = requested_count(request)? {
        let older_count = items.len().saturating_sub(count);
        items.drain(..older_count);
    }
    let (range, set) = paging::select_page(pubsub, &items, |(id, payload)| {
        (id, payload.as_ref().map_or(0, |it| it.to_bytes("").len() as u64))
    })?;
    let page = items.drain(range).map(|(id, it)| Element::new(ns::PUBSUB, "item").with("id", id).with_children(it));
    let answer = Element::new(ns::PUBSUB, "items").with_optional("node", request.attribute("node")).with_children(page);
    Ok(wrap_in_pubsub(answer).map(|pubsub| pubsub.with_children(set)))
}

fn items_event(node: &str, change: Element) -> Element {
    Element::new(ns::PUBSUB_EVENT, "event")
        .with_child(Element::new(ns::PUBSUB_EVENT, "items").with("node", node).with_child(change))
}

impl Transaction<'_> {
    /// Sends an `<item/>` or `<retract/>` to the account's interested or subscribed sessions. The node need not exist.
    pub(crate) fn notify_account(&mut self, context: &Context<'_>, name: &str, change: Element) {
        let node = self.state.nodes.get(name);
        let account = &context.account.jid;
        let now = context.now();
        if node.is_some_and(|it| !it.options.is_enabled("deliver_notifications")) {
            return;
        }
        let member = node.and_then(|node| node.members.get(account));
        let subscriptions = member.into_iter().flat_map(|member| &member.subscriptions);
        let subscribers =
            subscriptions.filter(|it| it.delivery_enabled && it.is_active(now)).map(|it| it.jid.clone()).collect();
        // Unless the account's bare JID has subscribed, the sessions' capabilities decide which of them are notified.
        let uses_capabilities = node.is_none_or(|it| it.subscription(account, now).is_none());
        let event = items_event(name, change);
        let notification = self.queue_notification(name, MessageType::Headline, &[event], subscribers);
        notification.pep_contacts.set(account, uses_capabilities);
    }

    /// Sends a session `item` in place of a last item, unless the node's options disable last items. The node need not
    /// exist.
    pub(crate) fn send_as_last_item(&mut self, name: &str, item: Element, session: &Jid) {
        let sends_last_item = self.options(name).is_none_or(|options| {
            options.get("send_last_published_item") == "on_sub_and_presence"
                && options.is_enabled("deliver_notifications")
        });
        if sends_last_item {
            self.queue_notification(name, MessageType::Headline, &[items_event(name, item)], vec![session.clone()]);
        }
    }

    pub(crate) fn has_notifications(&self) -> bool {
        !self.notifications.is_empty()
    }
}

impl Notification {
    /// Removes `account` and its sessions from the recipients, and returns a separate notification for them, whose
    /// item's payload has passed through `replace`. Returns `None`, and changes nothing, if there is no payload.
    pub(crate) fn split_off(&mut self, account: &Jid, replace: impl FnOnce(Element) -> Element) -> Option<Self> {
        let mut rest = self.message.to_element().ok()?;
        let event = rest.take_child(ns::PUBSUB_EVENT, "event")?;
        let item = event.child(ns::PUBSUB_EVENT, "items")?.child(ns::PUBSUB_EVENT, "item")?;
        let payload = replace(item.children().next()?.clone());
        let mut message = self.message.clone();
        let mut content = Vec::new();
        items_event(&self.node, item.without_content().with_child(payload)).write(&mut content, ns::CLIENT);
        for child in rest.children() {
            child.write(&mut content, ns::CLIENT);
        }
        message.content = content.into();

        let mut pep_contacts = Audience::default();
        pep_contacts.set(account, self.pep_contacts.contains(account));
        self.pep_contacts.set(account, false);
        let recipients = self.recipients.extract_if(.., |it| it.bare_str() == account.as_str()).collect();
        Some(Self { node: self.node.clone(), message, recipients, actor: self.actor.clone(), pep_contacts })
    }
}

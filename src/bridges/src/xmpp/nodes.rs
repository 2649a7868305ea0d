//! Keeps the bridge subscribed to the linked pubsub nodes, and reads their notifications.

use std::time::Duration;

use vesta_xmpp::{Element, IqType, Jid, ns};

use super::{Event, State, XmppHandle};
use crate::link::{DropReason, LinkId, Origin, Sender};
use crate::status::Part;

const RESUBSCRIBE_INTERVAL: Duration = Duration::from_secs(3);
/// After this many intervals, the bridge checks that it is still subscribed.
const INTERVALS_PER_CHECK: u64 = 10;

impl XmppHandle {
    /// The links whose XMPP end is this pubsub node.
    pub(super) fn links_of_node(&self, service: &Jid, node: &str) -> impl Iterator<Item = LinkId> {
        (0..self.links.len()).filter(move |link| {
            let linked = self.links[*link].node.as_ref();
            linked.is_some_and(|(linked_service, linked_node)| *linked_service == *service && *linked_node == node)
        })
    }

    /// Subscribes to the link's node, if it has one, and subscribes again whenever the subscription is lost.
    pub(super) async fn stay_subscribed(&self, link: LinkId) {
        let Some((service, node)) = &self.links[link].node else { return };
        for round in 1..=u64::MAX {
            self.wait_until_connected().await;
            let is_check_due = round.is_multiple_of(INTERVALS_PER_CHECK);
            if is_check_due && self.has_lost_subscription(service, node).await {
                let was_subscribed = self.state.lock().subscribed_links.remove(&link);
                if was_subscribed {
                    self.status
                        .record_error(Some(link), "the node has ended the subscription, so items may be missing");
                }
            }
            let is_subscribed = self.state.lock().subscribed_links.contains(&link);
            if !is_subscribed {
                let problem = self.subscribe_to_node(service, node).await.err();
                if problem.is_none() {
                    self.state.lock().subscribed_links.insert(link);
                }
                self.status.set_problem(Some(link), Part::Xmpp, problem);
            }
            tokio::time::sleep(RESUBSCRIBE_INTERVAL).await;
        }
    }

    /// Requests a subscription. The error is the problem to show in the link's status.
    async fn subscribe_to_node(&self, service: &Jid, node: &str) -> Result<(), String> {
        let subscribe = Element::new(ns::PUBSUB, "subscribe").with("node", node).with("jid", self.own_jid.as_str());
        let request = Element::new(ns::PUBSUB, "pubsub").with_child(subscribe);
        match self.request(IqType::Set, service.clone(), &request).await {
            Ok(Some(answer)) if answer.children().any(|it| it.attribute("subscription") == Some("pending")) => {
                Err("the node's owner has yet to approve the subscription".to_owned())
            }
            Ok(_) => Ok(()),
            Err(error) => Err(format!("cannot subscribe: {error}")),
        }
    }

    /// Asks the service for the bridge's subscriptions, and returns `true` only if it answers with a list that lacks
    /// `node`. A node may end a subscription without a notification, as when it bans the subscriber or has
    /// `notify_delete` off.
    async fn has_lost_subscription(&self, service: &Jid, node: &str) -> bool {
        let request = Element::new(ns::PUBSUB, "pubsub").with_child(Element::new(ns::PUBSUB, "subscriptions"));
        let Ok(Some(answer)) = self.request(IqType::Get, service.clone(), &request).await else { return false };
        answer
            .child(ns::PUBSUB, "subscriptions")
            .is_some_and(|all| all.children().all(|it| it.attribute("node") != Some(node)))
    }

    /// Handles the child of a pubsub `<event/>`.
    pub(super) fn on_notification(&self, state: &mut State, service: &Jid, change: &Element) {
        let node = change.attribute("node").unwrap_or_default();
        let ends_subscription =
            change.is(ns::PUBSUB_EVENT, "delete") || change.attribute("subscription") == Some("none");
        if ends_subscription {
            for link in self.links_of_node(service, node) {
                state.subscribed_links.remove(&link);
            }
        }
        let Some(link) = self.links_of_node(service, node).next() else { return };
        let emit = |item: &Element, payload: Option<&Element>| {
            let id = item.attribute("id").unwrap_or_default().into();
            self.emit(Event::Item { service: service.clone(), node: node.into(), id, payload: payload.cloned() });
        };
        for retraction in change.children().filter(|it| it.is(ns::PUBSUB_EVENT, "retract")) {
            emit(retraction, None);
        }
        for item in change.children().filter(|it| it.is(ns::PUBSUB_EVENT, "item")) {
            match item.children().next() {
                // The bridge has published this item itself, so relaying it would cause a loop.
                Some(payload) if payload.attribute("by") == Some(self.own_jid.domain()) => {}
                Some(payload) => emit(item, Some(payload)),
                None => {
                    let cause = "a notification has no payload; set the node's deliver_payloads";
                    self.drop_message(&Origin::xmpp(Some(link), Sender::Nobody), DropReason::Malformed, cause);
                }
            }
        }
    }
}

//! Shows an account its *shared* bookmarks, which administrators define, beside its *own* ones. They appear in the
//! native node (XEP-0402) and in the legacy node (XEP-0048), but are kept out of the nodes' stored items.
//!
//! A client may remove a shared bookmark. The request succeeds and its notifications lack the bookmark, so that no
//! client joins the room again in response. Nothing is stored, and the next read has the bookmark again.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, IqRequest};
use vesta_xmpp::{BareJid, Element, Jid, ns};

use super::formats::{LEGACY_ITEM_ID, LEGACY_NODE, NATIVE_NODE, legacy_storage_element, room_of_item, to_legacy};
use super::shared::{SharedBookmarks, targets};
use crate::entity::parse_boolean;
use crate::groups::GroupCache;
use crate::refusal::Refusal;
use crate::xep0060_pubsub::{Notification, Transaction, action_element, answer_from_items};
use crate::xep0163_pep::{NodeOverlay, Pep};

pub(crate) struct SharedOverlay(pub(crate) Arc<GroupCache>);

#[async_trait]
impl NodeOverlay for SharedOverlay {
    fn covers(&self, node: &str) -> bool {
        [NATIVE_NODE, LEGACY_NODE].contains(&node)
    }

    async fn process_request(
        &self,
        pep: &Pep,
        context: &mut Context<'_>,
        request: &IqRequest<'_>,
        pubsub: &Element,
        notifications: &mut Vec<Notification>,
    ) -> Result<Option<Element>, Refusal> {
        let mut view = MergedView::open(pep, context, Some(&self.0)).await?;
        let answer = match view.answer(context, request, pubsub).await {
            Ok(answer) => answer,
            Err(refusal) => {
                view.nodes.close(context);
                return Err(refusal);
            }
        };
        view.commit(context, notifications).await.map(|()| answer)
    }

    async fn send_last_item(
        &self,
        pep: &Pep,
        context: &mut Context<'_>,
        node: &str,
        to: &Jid,
    ) -> Result<bool, Refusal> {
        if node != LEGACY_NODE || self.0.bookmarks_of_account(context).await?.is_empty() {
            return Ok(false);
        }
        let mut view = MergedView::open(pep, context, Some(&self.0)).await?;
        view.nodes.send_last_item_on_presence(context, node, to).await?;
        // If the node has no stored item to send, a list is sent in its place, to carry the shared bookmarks.
        if !view.nodes.has_notifications() {
            let (id, own) = view.own_list(context).await?;
            view.nodes.send_as_last_item(node, item_change(&id, Some(own)), to);
        }
        view.commit_and_notify(context).await?;
        Ok(true)
    }
}

/// A transaction on an account's nodes, with the shared bookmarks that its answer and notifications show.
pub(super) struct MergedView<'p> {
    pep: &'p Pep,
    pub(super) shared: SharedBookmarks,
    pub(super) nodes: Transaction<'p>,
}

/// How a request continues once its shared bookmarks are dealt with.
enum Next {
    Answer(Option<Element>),
    /// The stored node handles the request with these items in place of the client's.
    ReplaceItems(Vec<Element>),
    /// The stored node handles the request as it is.
    Forward,
}

impl<'p> MergedView<'p> {
    pub(super) async fn open(
        pep: &'p Pep,
        context: &mut Context<'_>,
        groups: Option<&GroupCache>,
    ) -> Result<Self, Refusal> {
        let shared = match groups {
            Some(groups) => SharedBookmarks::load(context, groups).await?,
            None => SharedBookmarks::default(),
        };
        Ok(Self { pep, shared, nodes: pep.open_transaction(context).await? })
    }

    /// Commits the transaction, and adds the shared bookmarks to the notifications for the account itself.
    async fn commit(self, context: &mut Context<'_>, notifications: &mut Vec<Notification>) -> Result<(), Refusal> {
        let outcome = self.pep.commit(context, self.nodes, notifications).await;
        self.shared.merge_into_notifications(&context.account.jid, notifications);
        outcome
    }

    pub(super) async fn commit_and_notify(self, context: &mut Context<'_>) -> Result<(), Refusal> {
        let pep = self.pep;
        let mut notifications = Vec::new();
        let outcome = self.commit(context, &mut notifications).await;
        pep.send_notifications(context, notifications).await;
        outcome
    }

    /// The account's own bookmarks as a legacy list, with its item's id.
    async fn own_list(&self, context: &Context<'_>) -> Result<(String, Element), Refusal> {
        let legacy = self.nodes.newest_items(context, LEGACY_NODE, 1).await?;
        let storage = match legacy_storage_element(&legacy) {
            Some(storage) => storage.clone(),
            None => to_legacy(&self.nodes.newest_items(context, NATIVE_NODE, u32::MAX).await?, &[]),
        };
        Ok((legacy.last().map_or(LEGACY_ITEM_ID, |item| &item.id).to_owned(), storage))
    }

    /// The part of a client's legacy list that is stored.
    pub(super) async fn own_part(&self, context: &Context<'_>, submitted: &Element) -> Result<Element, Refusal> {
        if !self.shared.may_be_in(submitted) {
            return Ok(submitted.clone());
        }
        let (_, stored) = self.own_list(context).await?;
        Ok(self.shared.remove_from(submitted, &stored))
    }

    async fn is_stored(&mut self, context: &Context<'_>, node: &str, id: &str) -> Result<bool, Refusal> {
        Ok(self.nodes.options(node).is_some() && self.nodes.load_item(context, node, id).await?.is_some())
    }

    /// Notifies the account's sessions of the current state of these rooms and URLs, unless it has its own bookmarks
    /// for them.
    pub(super) async fn announce(mut self, context: &mut Context<'_>, mut changed: Vec<&str>) -> Result<(), Refusal> {
        let (id, own) = self.own_list(context).await?;
        let own_targets = targets(&own);
        changed.retain(|target| !own_targets.contains(*target));
        for room in changed.iter().filter(|it| BareJid::parse(it).is_ok_and(|room| room.local().is_some())) {
            self.nodes.notify_account(context, NATIVE_NODE, item_change(room, self.shared.native_payload(room)));
        }
        if !changed.is_empty() {
            self.nodes.notify_account(context, LEGACY_NODE, item_change(&id, Some(own)));
        }
        self.commit_and_notify(context).await
    }

    /// Answers a request to one of the nodes. The part that concerns shared bookmarks is handled here, and the stored
    /// node handles the rest.
    async fn answer(
        &mut self,
        context: &mut Context<'_>,
        request: &IqRequest<'_>,
        pubsub: &Element,
    ) -> Result<Option<Element>, Refusal> {
        let action = action_element(pubsub).unwrap_or(pubsub);
        let node = action.attribute("node").unwrap_or_default();
        let next = match (action.namespace(), action.name(), request.is_set()) {
            // This comes before the check for shared bookmarks. A client may save its copy of a shared bookmark that
            // an administrator has deleted since, and `publish` recognizes such a copy by its content.
            (ns::PUBSUB, "publish", true) => self.publish(context, node, action).await?,
            _ if self.shared.is_empty() => Next::Forward,
            (ns::PUBSUB, "items", false) => {
                Next::Answer(answer_from_items(pubsub, action, self.merged_items(context, node).await?)?)
            }
            (ns::PUBSUB, "retract", true) => self.retract(context, node, action).await?,
            // The client has been shown items, so it expects the node to exist.
            (_, "subscribe" | "configure" | "purge" | "delete", _) => {
                self.nodes.ensure_node(context, node, &[])?;
                Next::Forward
            }
            _ => Next::Forward,
        };
        let rewritten = match next {
            Next::Answer(answer) => return Ok(answer),
            Next::ReplaceItems(items) => {
                let new_action = replace_children(action, items);
                let other_children = pubsub.children().filter(|it| it.name() != action.name()).cloned();
                Some(replace_children(pubsub, [new_action]).with_children(other_children))
            }
            Next::Forward => None,
        };
        self.nodes.handle_payload(context, request.from, request.stanza, rewritten.as_ref().unwrap_or(pubsub)).await
    }

    /// The ids and payloads that the client sees in a node. The account's own bookmark hides a shared one for its room.
    async fn merged_items(
        &mut self,
        context: &Context<'_>,
        node: &str,
    ) -> Result<Vec<(String, Option<Element>)>, Refusal> {
        if node == LEGACY_NODE {
            let (id, own) = self.own_list(context).await?;
            return Ok(vec![(id, Some(self.shared.merge_into(own)))]);
        }
        let own = self.nodes.newest_items(context, node, u32::MAX).await?;
        for item in &own {
            self.shared.remove_room(&item.id);
        }
        let shared = self.shared.native_items().map(|(id, payload)| (id, Some(payload)));
        Ok(shared.chain(own.into_iter().map(|item| (item.id, item.payload))).collect())
    }

    /// Keeps the unchanged shared bookmarks in a `<publish/>` from being stored.
    async fn publish(&mut self, context: &Context<'_>, node: &str, action: &Element) -> Result<Next, Refusal> {
        let item = only_child(action).filter(|it| it.is(ns::PUBSUB, "item"));
        let Some(item) = item else { return Ok(Next::Forward) };
        let Some(payload) = only_child(item) else { return Ok(Next::Forward) };
        if self.shared.may_be_in(payload) && node == LEGACY_NODE {
            // The notifications after the commit show only the shared bookmarks that the client has kept.
            self.shared.retain_listed(payload);
            let own_part = self.own_part(context, payload).await?;
            return Ok(Next::ReplaceItems(vec![replace_children(item, [own_part])]));
        }
        let id = item.attribute("id").unwrap_or_default();
        let is_only_shared = node != LEGACY_NODE
            && self.shared.is_repeated_by(&room_of_item(id), payload)
            && !self.is_stored(context, node, id).await?;
        if !is_only_shared {
            return Ok(Next::Forward);
        }
        // The item only repeats a shared bookmark. It is confirmed and announced, but not stored.
        self.nodes.notify_account(context, node, item_change(id, Some(payload.clone())));
        let published = replace_children(action, [Element::new(ns::PUBSUB, "item").with("id", id)]);
        Ok(Next::Answer(Some(Element::new(ns::PUBSUB, "pubsub").with_child(published))))
    }

    /// Confirms the retraction of items that exist only as shared bookmarks, and leaves the others to the stored node.
    async fn retract(&mut self, context: &Context<'_>, node: &str, action: &Element) -> Result<Next, Refusal> {
        let mut remaining = Vec::new();
        for item in action.children() {
            let id = item.attribute("id").unwrap_or_default();
            // A shared room is also taken out of the view, so that the notifications after the commit omit it.
            let is_shared = if node == LEGACY_NODE { id == LEGACY_ITEM_ID } else { self.shared.remove_room(id) };
            if !is_shared || self.is_stored(context, node, id).await? {
                remaining.push(item.clone());
            } else if action.attribute("notify").and_then(parse_boolean) != Some(false) {
                self.nodes.notify_account(context, node, item_change(id, None));
            }
        }
        let is_done = remaining.is_empty() && action.children().next().is_some();
        Ok(if is_done { Next::Answer(None) } else { Next::ReplaceItems(remaining) })
    }
}

/// An event's `<item/>`, or its `<retract/>` if there is no payload.
fn item_change(id: &str, payload: Option<Element>) -> Element {
    let name = if payload.is_some() { "item" } else { "retract" };
    Element::new(ns::PUBSUB_EVENT, name).with("id", id).with_children(payload)
}

fn only_child(parent: &Element) -> Option<&Element> {
    let mut children = parent.children();
    let first = children.next();
    if children.next().is_none() { first } else { None }
}

fn replace_children(parent: &Element, children: impl IntoIterator<Item = Element>) -> Element {
    parent.without_content().with_children(children)
}

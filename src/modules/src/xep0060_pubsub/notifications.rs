//! Builds event notifications and selects their recipients. They are collected during a transaction, and sent once it
//! is durable.

use bytes::Bytes;
use vesta_engine::hooks::Context;
use vesta_engine::roster::Audience;
use vesta_engine::{ClusterFeature, DeliveryClass, relayed};
use vesta_xmpp::envelope::Name;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, Jid, MessageType, StanzaType, ns};

use super::access::{Access, AccessModel};
use super::node::Node;
use super::transaction::Transaction;
use crate::refusal::Refusal;

/// A notification message about a node, with its recipients.
pub(crate) struct Notification {
    pub(crate) node: String,
    pub(crate) message: Envelope,
    /// Explicit recipients.
    pub(super) recipients: Vec<Jid>,
    /// The user who has caused the notification, if that is not the sender of the current request.
    pub(super) actor: Option<Jid>,
    /// For PEP: the accounts whose sessions get the notification if their capabilities ask for the node. May include
    /// the owner.
    pub(crate) pep_contacts: Audience,
}

impl Notification {
    /// Builds the `<message/>` that carries a notification's content.
    pub(crate) fn build_message(from: BareJid, kind: MessageType, content: Bytes) -> Envelope {
        let payload = Some(Name::new(ns::PUBSUB_EVENT, "event"));
        Envelope { content, payload, flags: Flags::OTHER, ..Envelope::new(StanzaType::Message(kind)) }.with_from(from)
    }

    /// Sends the notification to its explicit recipients.
    pub(crate) fn send(&self, context: &Context<'_>) {
        send_message(context, self.message_with_id(context), &self.recipients);
    }

    /// Like [`Notification::send`], for the pubsub service, whose address hides who has caused the notification. Local
    /// users' filters get to know that user, who is `requester` unless the notification has an actor of its own.
    pub(super) fn send_for(&self, context: &Context<'_>, requester: &Jid) {
        let actor = self.actor.as_ref().unwrap_or(requester);
        let mut message = self.message_with_id(context);
        let can_name_actor = context.all_routers_support(ClusterFeature::RelayedSenders);
        let is_local_user = |to: &Jid| to.local().is_some() && context.routes.is_host(to.domain());

        let admitted = self.recipients.iter().filter(|to| context.admits_pair(actor, to)).cloned();
        let (with_actor, others): (Vec<_>, Vec<_>) = admitted.partition(|to| can_name_actor && is_local_user(to));
        if !others.is_empty() {
            send_message(context, message.clone(), &others);
        }
        if !with_actor.is_empty() {
            relayed::name_sender(&mut message, actor);
            send_message(context, message, &with_actor);
        }
    }

    fn message_with_id(&self, context: &Context<'_>) -> Envelope {
        Envelope { id: Some(context.random_id().into()), ..self.message.clone() }
    }

    pub(super) fn recipient_count(&self) -> usize {
        self.recipients.len()
    }
}

fn send_message(context: &Context<'_>, message: Envelope, recipients: &[Jid]) {
    if message.kind == StanzaType::Message(MessageType::Headline) {
        // A virtual host may subscribe. A fan-out skips it because it has no session, so it gets its own copy.
        for host in recipients.iter().filter(|it| it.is_domain() && context.routes.is_host(it.domain())) {
            context.send(DeliveryClass::Durable, message.clone(), std::slice::from_ref(host));
        }
        return context.fan_out(message, recipients);
    }
    // A message of type `normal` is stored for offline recipients.
    let to: Vec<_> = recipients.iter().filter(|to| context.may_send(&message, to)).cloned().collect();
    context.send(DeliveryClass::Durable, message, &to);
}

fn message_type(node: &Node) -> MessageType {
    // A headline reaches only online recipients.
    if node.options.get("notification_type") == "normal" && !node.options.is_enabled("presence_based_delivery") {
        MessageType::Normal
    } else {
        MessageType::Headline
    }
}

impl Transaction<'_> {
    /// Queues a message with these children, to be sent after the commit. Returns the queued notification, so that the
    /// caller can add PEP contacts.
    pub(super) fn queue_notification(
        &mut self,
        name: &str,
        kind: MessageType,
        children: &[Element],
        recipients: Vec<Jid>,
    ) -> &mut Notification {
        let mut content = Vec::new();
        for child in children {
            child.write(&mut content, ns::CLIENT);
        }
        let mut message = Notification::build_message(self.address.clone(), kind, content.into());
        message.payload = children.first().map(|child| Name::new(child.namespace(), child.name()));
        self.notifications.push(Notification {
            node: name.to_owned(),
            message,
            recipients,
            actor: None,
            pep_contacts: Audience::default(),
        });
        self.notifications.last_mut().expect("it was just pushed")
    }

    /// Notifies the subscribers who still have access to the node, and for PEP also the contacts who have access.
    pub(super) async fn notify_subscribers(
        &mut self,
        context: &mut Context<'_>,
        name: &str,
        change: Element,
    ) -> Result<(), Refusal> {
        let node = self.node(name)?;
        let now = context.now();
        if !node.options.is_enabled("deliver_notifications") {
            return Ok(());
        }
        let subscriptions = node.members.values().flat_map(|member| &member.subscriptions);
        let subscribers =
            subscriptions.filter(|it| it.delivery_enabled && it.is_active(now)).map(|it| it.jid.clone()).collect();
        // Under these access models, a subscriber loses access only through a change of affiliation, which also ends
        // the subscription, or by ceasing to be an administrator.
        let has_administrator = node.members.values().flat_map(|it| &it.subscriptions).any(|it| it.is_by_administrator);
        let skips_access_check =
            !has_administrator && matches!(node.options.access_model(), AccessModel::Open | AccessModel::Authorize);
        let subscribers =
            if skips_access_check { subscribers } else { self.filter_by_access(context, node, subscribers).await? };
        let contacts =
            if self.profile.is_pep { self.contacts_with_access(context, node).await? } else { Audience::default() };
        let kind = message_type(node);
        let event = Element::new(ns::PUBSUB_EVENT, "event").with_child(change);
        let notification = self.queue_notification(name, kind, &[event], subscribers);
        notification.pep_contacts = contacts;
        Ok(())
    }

    /// The account and those of its presence subscribers who may read a personal node, but have not subscribed to it.
    async fn contacts_with_access(&self, context: &mut Context<'_>, node: &Node) -> Result<Audience, Refusal> {
        let now = context.now();
        let contacts = context.contacts().await?;
        let mut candidates = contacts.subscribers();
        let mut audience = Audience::default();
        candidates.push(self.address.clone().into());
        if contacts.is_visible_to_domain() {
            // A shared group shows the account to its whole domain, so the audience may start as that domain. The
            // node's members can be exceptions to it, such as outcasts, so each of them is checked.
            let members = node.members.keys().filter(|member| contacts.is_presence_subscriber(member));
            candidates.extend(members.cloned().map(Jid::from));
            if matches!(node.options.access_model(), AccessModel::Open | AccessModel::Presence) {
                audience = Audience::of_domain(self.address.domain());
            }
        }
        let accesses = self.read_access_for_each(context, node, &candidates).await?;
        for (contact, access) in candidates.iter().zip(accesses) {
            // A contact with a subscription is notified as a subscriber instead.
            let is_included = access == Access::Granted && node.subscription(contact, now).is_none();
            audience.set(contact, is_included);
        }
        Ok(audience)
    }

    /// The node's owners. For a personal node, they include its account.
    pub(super) fn owners(&self, name: &str) -> Result<Vec<Jid>, Refusal> {
        let owners = self.node(name)?.owners().chain(self.profile.is_pep.then_some(&self.address));
        Ok(owners.cloned().map(Jid::from).collect())
    }

    /// The node's owners whom `actor` may contact. A subscriber's address is a text of the subscriber's choice.
    pub(super) async fn owners_reachable_by(
        &self,
        context: &Context<'_>,
        name: &str,
        actor: &Jid,
    ) -> Result<Vec<Jid>, Refusal> {
        let mut reachable = Vec::new();
        for owner in self.owners(name)? {
            if let Some(permit) = context.may_contact(actor, &owner.to_bare()).await? {
                reachable.push(permit.user().clone().into());
            }
        }
        Ok(reachable)
    }

    /// Notifies `to` of a subscription's new state (§8.8.4), and the owners too if the node has `notify_sub`.
    /// `actor` has made the change.
    pub(super) async fn announce_subscription(
        &mut self,
        context: &Context<'_>,
        actor: &Jid,
        name: &str,
        jid: &Jid,
        state: &str,
        mut to: Vec<Jid>,
    ) -> Result<(), Refusal> {
        if self.node(name)?.options.is_enabled("notify_sub") {
            to.extend(self.owners_reachable_by(context, name, actor).await?);
        }
        if !to.is_empty() {
            let change = Element::new(ns::PUBSUB_EVENT, "subscription").with("node", name).with("jid", jid.as_str());
            let event = Element::new(ns::PUBSUB_EVENT, "event").with_child(change.with("subscription", state));
            self.queue_notification(name, MessageType::Headline, &[event], to);
        }
        Ok(())
    }

    /// Returns those of `jids` that may read the node.
    async fn filter_by_access(
        &self,
        context: &mut Context<'_>,
        node: &Node,
        jids: Vec<Jid>,
    ) -> Result<Vec<Jid>, Refusal> {
        let accesses = self.read_access_for_each(context, node, &jids).await?;
        Ok(jids
            .into_iter()
            .zip(accesses)
            .filter(|(_, access)| *access == Access::Granted)
            .map(|(jid, _)| jid)
            .collect())
    }
}

//! The pubsub service (XEP-0060). Each node is an entity of its own, whose internal JID is `HASH-OF-NAME@SERVICE`. A
//! request that names a node is routed to that JID, and the service's own address answers the rest.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{AccountError, Context, IqAnswer};
use vesta_engine::service::{AccountReference, Service, is_service_itself};
use vesta_engine::shard_request::Encoded;
use vesta_engine::{DeliveryClass, StoreError};
use vesta_xmpp::payload::disco::{Identity, Info, Item, Items};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, DedupKey, Element, Envelope, Flags, IqType, Jid, PresenceType, StanzaType, ns};

use super::directory::{ALL_NODES, NODES, PUBLIC_NODES, read_discoverable, title_of};
use super::discovery::FEATURES;
use super::errors::pubsub_error;
use super::lifecycle::{INSTANT_NODE_ATTRIBUTE, too_many_nodes};
use super::members::authorization_form;
use super::node::{Member, NODES_KEY, creator_key, member_key};
use super::requests::{Available, Forget, InternalRequest};
use super::subscriptions::memberships_result;
use super::transaction::{Transaction, action_element};
use super::{Creation, Notification, Pubsub, node_address};
use crate::entity::{hash_name, is_discovery_or_ping, parse_stored_xml, payload_of, values_by_account};
use crate::paging::{CatalogPaging, escaped_size};
use crate::refusal::{Refusal, respond};

/// The node that a stanza is about.
fn target_node_name(stanza: &Envelope) -> Option<String> {
    if let StanzaType::Message(_) = stanza.kind {
        return authorization_form(stanza)?.value("pubsub#node").map(str::to_owned);
    }
    let payload = stanza.payload_element().ok()??;
    let named = match payload.namespace() {
        ns::PUBSUB | ns::PUBSUB_OWNER => action_element(&payload)?,
        ns::DISCO_INFO | ns::DISCO_ITEMS => &payload,
        _ => return Available::decode(&payload).map(|it| it.node).filter(|node| !node.is_empty()),
    };
    named.attribute("node").filter(|node| !node.is_empty()).map(str::to_owned)
}

/// The request for a user's own subscriptions or affiliations (§5.6, §5.7).
fn membership_query(payload: &Element) -> Option<&Element> {
    action_element(payload)
        .filter(|verb| payload.namespace() == ns::PUBSUB && matches!(verb.name(), "subscriptions" | "affiliations"))
}

#[async_trait]
impl Service for Pubsub {
    fn locate(&self, stanza: &Envelope) -> Option<String> {
        target_node_name(stanza).map(|node| hash_name(&node))
    }

    fn is_stateless(&self, stanza: &Envelope) -> bool {
        match stanza.kind {
            StanzaType::Presence(_) => true,
            StanzaType::Iq(IqType::Get) => {
                is_discovery_or_ping(stanza) || payload_of(stanza).is_some_and(|it| membership_query(&it).is_some())
            }
            _ => false,
        }
    }

    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>) {
        let Some(from) = &stanza.from else { return };
        let mut notifications = Vec::new();
        let is_to_service_domain = stanza.to.as_ref().is_some_and(Jid::is_domain);
        let outcome = if !is_to_service_domain {
            // A node cannot be addressed by its internal JID, only through the service's domain.
            Err(Condition::ServiceUnavailable.into())
        } else if stanza.kind == StanzaType::Presence(PresenceType::Available) {
            self.handle_presence(context, from, &stanza, &mut notifications).await.map(|()| None)
        } else if matches!(stanza.kind, StanzaType::Presence(_)) || !stanza.kind.may_be_answered() {
            return;
        } else if self.is_refused_by_block_lists(context, from, &stanza).await {
            context.count_event("block_lists", "refused", 1);
            Err(Refusal::from(Condition::Forbidden).with_text(crate::block_lists::REFUSAL_TEXT))
        } else if is_service_itself(&context.account.jid) {
            let is_forwarded = self.forward_instant_node_creation(context, &stanza);
            if is_forwarded {
                return;
            }
            self.handle_service_request(context, from, &stanza).await
        } else {
            self.handle_node_request(context, from, &stanza, &mut notifications).await
        };
        let needs_response = match stanza.kind {
            StanzaType::Iq(_) => true,
            StanzaType::Message(_) => outcome.is_err(),
            StanzaType::Presence(_) => false,
        };
        if needs_response {
            respond(context, &stanza, outcome);
        }
        pass_on_dedup_key(&stanza, &mut notifications);
        send_notifications(context, from, &notifications);
    }

    async fn administer(&self, context: &mut Context<'_>, request: &Arc<Envelope>) -> IqAnswer {
        let from = Jid::from(context.account.jid.to_domain());
        let mut notifications = Vec::new();
        let payload = payload_of(request).ok_or(Condition::BadRequest)?;
        let target = || node_address(&context.account.jid, &target_node_name(request)?);
        let is_set = true;
        let answer = match InternalRequest::decode(is_set, &payload) {
            Some(InternalRequest::Forget { account }) => {
                self.remove_account(context, &account, &mut notifications).await.map(|()| None)
            }
            Some(InternalRequest::Erase { account }) => {
                let mut nodes = Transaction::open(context, &self.profile).await?;
                nodes.erase_creator(&account);
                nodes.commit(context).await?;
                Ok(None)
            }
            None if is_service_itself(&context.account.jid) => {
                self.handle_service_request(context, &from, request).await
            }
            // Any other request is an ordinary pubsub request, and must name the node that this entity holds.
            None if target().as_ref() == Some(&context.account.jid) => {
                self.handle_node_request(context, &from, request, &mut notifications).await
            }
            None => Err(Condition::BadRequest.into()),
        };
        send_notifications(context, &from, &notifications);
        answer.map_err(|refusal| refusal.explain(context))
    }

    fn references_to(&self, account: &BareJid) -> Option<Vec<AccountReference>> {
        Some([member_key(account), creator_key(account)].map(AccountReference::Key).into())
    }

    async fn account_removed(&self, context: &Context<'_>, domain: &str) -> Result<(), AccountError> {
        let account = &context.account.jid;
        for key in [member_key(account), creator_key(account)] {
            for (entity, _) in values_by_account(context, domain, &key).await? {
                context.ask_shard(&entity, Forget { account: account.clone() }).await?;
            }
        }
        Ok(())
    }
}

/// Derives each notification's deduplication key from the request's key. If the request is retransmitted to a new
/// leader, recipients can then recognise the repeated notifications (P2).
///
/// The notifications are numbered from the last one. The first attempt may begin by retracting an old item, which the
/// retransmission no longer finds, so numbering from the first one would give the same notification two numbers.
fn pass_on_dedup_key(request: &Envelope, notifications: &mut [Notification]) {
    let Some(key) = request.unstored_dedup_key() else { return };
    for (number, notification) in (1_u64..).zip(notifications.iter_mut().rev()) {
        notification.message.set_dedup_key(DedupKey { sender: key.sender ^ number.reverse_bits(), ..key });
    }
}

fn send_notifications(context: &Context<'_>, requester: &Jid, notifications: &[Notification]) {
    for notification in notifications {
        context.count_event("pubsub", "notified", notification.recipient_count());
        notification.send_for(context, requester);
    }
}

impl Pubsub {
    fn is_administrator(&self, context: &Context<'_>, jid: &Jid) -> bool {
        jid.as_str() == context.account.jid.domain()
            || self.profile.administrators.iter().any(|it| it.as_str() == jid.bare_str())
    }

    /// Whether a user on a shared block list asks for a change. Such a user can only read and unsubscribe.
    async fn is_refused_by_block_lists(&self, context: &Context<'_>, from: &Jid, stanza: &Envelope) -> bool {
        let Some(lists) = &self.block_lists else { return false };
        if stanza.kind == StanzaType::Iq(IqType::Get) || self.is_administrator(context, from) {
            return false;
        }
        let unsubscribes = |payload: Element| action_element(&payload).is_some_and(|it| it.name() == "unsubscribe");
        lists.contains(context, from).await && !payload_of(stanza).is_some_and(unsubscribes)
    }

    /// §8.1.2: generates a name for an instant node, and forwards the request to that node's internal JID. Returns
    /// `false` for other stanzas.
    fn forward_instant_node_creation(&self, context: &Context<'_>, stanza: &Envelope) -> bool {
        if stanza.kind != StanzaType::Iq(IqType::Set) {
            return false;
        }
        let Some(mut pubsub) = payload_of(stanza) else {
            return false;
        };
        if !pubsub.is(ns::PUBSUB, "pubsub") || action_element(&pubsub).is_none_or(|verb| verb.name() != "create") {
            return false;
        }
        let create = Element::new(ns::PUBSUB, "create")
            .with("node", hash_name(&context.stanza_key()))
            .with(INSTANT_NODE_ATTRIBUTE, "true");
        let pubsub = Element::new(ns::PUBSUB, "pubsub")
            .with_child(create)
            .with_children(pubsub.take_child(ns::PUBSUB, "configure"));
        let request = Envelope { content: pubsub.to_bytes(ns::CLIENT), to: None, ..stanza.clone() };
        context.send(DeliveryClass::Durable, request, &[context.account.jid.clone().into()]);
        true
    }

    /// Runs a request to one node as a transaction. On success, commits it and stores its notifications in
    /// `notifications`.
    async fn handle_node_request(
        &self,
        context: &mut Context<'_>,
        from: &Jid,
        stanza: &Envelope,
        notifications: &mut Vec<Notification>,
    ) -> Result<Option<Element>, Refusal> {
        let mut nodes = Transaction::open(context, &self.profile).await?;
        let was_new = nodes.is_new();
        let was_member = nodes.has_member(from);
        let is_disco =
            stanza.payload.as_ref().is_some_and(|it| [ns::DISCO_INFO, ns::DISCO_ITEMS].contains(&&*it.namespace));
        let disco_query = if is_disco { payload_of(stanza) } else { None };
        let mut outcome = match (authorization_form(stanza), disco_query) {
            (Some(form), _) => nodes.apply_authorization_form(context, from, &form).await.map(|()| None),
            (_, Some(query)) if stanza.kind == StanzaType::Iq(IqType::Get) => {
                nodes.answer_disco_query(context, from, &query).await.map(Some)
            }
            _ => nodes.handle_request(context, from, stanza).await,
        };
        // Only now is it known whether the request has created the node or added a member. Nothing is committed yet, so
        // a failed check undoes the request.
        let has_created_node = was_new && !nodes.state.nodes.is_empty();
        if outcome.is_ok() && has_created_node {
            // Logins skip the service while `node_check` says that it has no nodes, which is no longer true.
            self.node_check.reset();
            outcome = self.check_may_create_node(context, from).await.and(outcome);
        } else if outcome.is_ok() && !was_member && nodes.has_member(from) {
            outcome = self.check_subscription_quota(context, from).await.and(outcome);
        }
        match outcome {
            Ok(_) => *notifications = nodes.commit(context).await?,
            Err(_) => nodes.close(context),
        }
        outcome
    }

    /// Checks that `from` may create a node. Requests to other nodes run concurrently, so requests in progress can
    /// exceed the quotas.
    async fn check_may_create_node(&self, context: &Context<'_>, from: &Jid) -> Result<(), Refusal> {
        let store = context.store();
        let domain = context.account.jid.domain();
        if self.is_administrator(context, from) {
            return Ok(());
        }
        match self.config.creation {
            Creation::Anyone => {}
            Creation::Local if from.domain() == context.host.domain => {}
            Creation::Local | Creation::Nobody => {
                return Err(Refusal::from(Condition::Forbidden).with_text("You may not create nodes here."));
            }
        }
        if store.data_count(domain, &creator_key(from)).await? >= self.config.limits.nodes_per_account {
            return Err(too_many_nodes(self.config.limits.nodes_per_account, "An account"));
        }
        if store.catalog_size(domain, NODES_KEY).await? >= self.config.nodes_max {
            return Err(too_many_nodes(self.config.nodes_max, "The service"));
        }
        Ok(())
    }

    /// Checks that `from` may become a member of one more node.
    async fn check_subscription_quota(&self, context: &Context<'_>, from: &Jid) -> Result<(), Refusal> {
        let limit = self.config.subscriptions_per_account;
        if context.store().data_count(context.account.jid.domain(), &member_key(from)).await? < limit {
            return Ok(());
        }
        Err(pubsub_error(Condition::PolicyViolation, "too-many-subscriptions")
            .with_text(format!("An account can subscribe to at most {limit} nodes.")))
    }

    /// Answers a request that names no node.
    async fn handle_service_request(
        &self,
        context: &mut Context<'_>,
        from: &Jid,
        stanza: &Envelope,
    ) -> Result<Option<Element>, Refusal> {
        let payload = payload_of(stanza).ok_or(Condition::ServiceUnavailable)?;
        match (payload.namespace(), stanza.kind, membership_query(&payload)) {
            (ns::DISCO_INFO, StanzaType::Iq(IqType::Get), _) => {
                let features = FEATURES
                    .iter()
                    .chain(&[ns::DISCO_INFO, ns::DISCO_ITEMS, ns::PING, ns::RSM])
                    .map(|it| (*it).to_owned());
                let identities = vec![Identity::new("pubsub", "service").with_name("Publish-subscribe")];
                Ok(Some(Info { identities, features: features.collect(), ..Info::default() }.to_element()))
            }
            (ns::DISCO_ITEMS, StanzaType::Iq(IqType::Get), _) => {
                self.list_nodes(context, from, &payload).await.map(Some)
            }
            (ns::PING, StanzaType::Iq(IqType::Get), _) => Ok(None),
            (ns::PUBSUB, StanzaType::Iq(IqType::Get), Some(verb)) => {
                let memberships = load_memberships(context, &context.account.jid, from).await?;
                Ok(Some(memberships_result(verb, &memberships, context.now())))
            }
            // No nodes are stored under the service's own JID, so a transaction on that JID is empty. It correctly
            // answers the remaining requests, which name no node.
            (ns::PUBSUB | ns::PUBSUB_OWNER, StanzaType::Iq(_), _) => {
                Transaction::open(context, &self.profile).await?.handle_request(context, from, stanza).await
            }
            _ => Err(Condition::ServiceUnavailable.into()),
        }
    }

    /// §5.2: the nodes that are public or that the requester is a member of, by name.
    async fn list_nodes(&self, context: &Context<'_>, from: &Jid, query: &Element) -> Result<Element, Refusal> {
        let service = &context.account.jid;
        let sees_all = self.is_administrator(context, from);
        let paging = CatalogPaging::parse(query, if sees_all { ALL_NODES } else { PUBLIC_NODES })?;
        let memberships = &if sees_all { Vec::new() } else { load_memberships(context, service, from).await? };
        let read = |query| async move {
            if sees_all {
                NODES.read(context.store(), service, &query, &|_| true).await
            } else {
                read_discoverable(context, &query, memberships.iter().cloned().collect()).await
            }
        };
        let size = context.store().catalog_size(service.domain(), NODES_KEY).await?;
        let (rows, set) = paging.select(size, read, |row| escaped_size([&*row.summary])).await?;
        let items = rows.into_iter().map(|row| Item {
            jid: service.clone().into(),
            name: title_of(&row),
            node: Some(row.name),
        });
        Ok(Items { node: None, items: items.collect() }.to_element().with_children(set))
    }

    /// Handles directed presence: the service forwards it to each node that the sender is subscribed to, and those
    /// nodes send their last items.
    async fn handle_presence(
        &self,
        context: &mut Context<'_>,
        from: &Jid,
        stanza: &Envelope,
        notifications: &mut Vec<Notification>,
    ) -> Result<(), Refusal> {
        if let Some(name) = target_node_name(stanza) {
            let mut nodes = Transaction::open(context, &self.profile).await?;
            if nodes.node(&name).is_ok_and(|node| node.is_subscribed(from, context.now())) {
                nodes.send_last_item_on_presence(context, &name, from).await?;
            }
            *notifications = nodes.commit(context).await?;
            return Ok(());
        }
        Ok(forward_presence(context, &context.account.jid, from).await?)
    }

    /// Removes a deleted account's memberships, and erases it as the node's creator.
    async fn remove_account(
        &self,
        context: &mut Context<'_>,
        account: &BareJid,
        notifications: &mut Vec<Notification>,
    ) -> Result<(), Refusal> {
        // A delayed request may arrive after someone has registered the removed account's name again.
        if context.store().is_removal_pending(account).await? {
            let mut nodes = Transaction::open(context, &self.profile).await?;
            nodes.remove_account(context, account).await?;
            nodes.erase_creator(account);
            *notifications = nodes.commit(context).await?;
        }
        Ok(())
    }
}

/// Tells each node to which `from` subscribes that it has become available.
pub(super) async fn forward_presence(context: &Context<'_>, service: &BareJid, from: &Jid) -> Result<(), StoreError> {
    let memberships = load_memberships(context, service, from).await?;
    for (node, _) in memberships.into_iter().filter(|(_, member)| !member.subscriptions.is_empty()) {
        // The IQ only serves to encode the payload, by which the presence is routed to the node.
        let marker = Envelope::iq(IqType::Get, "", Some(&Available { node }.encode()));
        let kind = StanzaType::Presence(PresenceType::Available);
        let presence = Envelope { kind, id: None, flags: Flags::OTHER, ..marker }.with_from(from.clone());
        context.send(DeliveryClass::BestEffort, presence, &[service.clone().into()]);
    }
    Ok(())
}

/// A JID's affiliations and subscriptions in all nodes of the service, by node name.
async fn load_memberships(
    context: &Context<'_>,
    service: &BareJid,
    jid: &Jid,
) -> Result<Vec<(String, Member)>, StoreError> {
    let mut members = Vec::new();
    for (_, value) in values_by_account(context, service.domain(), &member_key(jid)).await? {
        members.extend(parse_stored_xml(&value)?.children().map(Member::parse).collect::<Result<Vec<_>, _>>()?);
    }
    members.sort_by(|(name, _), (other_name, _)| name.cmp(other_name));
    Ok(members)
}

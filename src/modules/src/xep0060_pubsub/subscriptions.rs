//! Handles a subscriber's requests: subscribing, unsubscribing, options and lists (§5.6, §5.7, §6.1 to §6.4).
//!
//! A *member* of a node is a bare JID with an affiliation or with subscriptions, of which each resource can have one.

use vesta_engine::hooks::Context;
use vesta_engine::{ContactPermit, Timestamp};
use vesta_xmpp::payload::data_form::{FieldKind, Form, FormKind};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Jid, ns};

use super::access::{Access, Affiliation, read_access};
use super::errors::{cancel_error, pubsub_error, unsupported};
use super::node::{Member, Node, Subscription};
use super::transaction::{Request, Transaction, submitted_form, wrap_in_pubsub};
use crate::entity::{field, parse_boolean};
use crate::refusal::Refusal;

/// How many resources of one account may be subscribed to a node.
const SUBSCRIPTIONS_PER_MEMBER_MAX: usize = 16;

/// Builds the form with a subscription's options, or with the default options for `None`.
fn options_form(subscription: Option<&Subscription>) -> Element {
    let delivers = u8::from(subscription.is_none_or(|it| it.delivery_enabled)).to_string();
    let expires = subscription.and_then(|it| it.expires_at).map(|it| it.to_string());
    let label = "Date and time at which the subscription ends";
    Form::of_type(FormKind::Form, "http://jabber.org/protocol/pubsub#subscribe_options")
        .with(field("pubsub#deliver", FieldKind::Boolean, "Receive notifications", Some(&delivers)))
        .with(field("pubsub#expire", FieldKind::TextSingle, label, expires.as_deref()))
        .to_element()
}

pub(super) fn default_options() -> Option<Element> {
    wrap_in_pubsub(Element::new(ns::PUBSUB, "default").with_child(options_form(None)))
}

/// Applies the form that is submitted in `options`, if there is one, to a subscription.
fn with_options(mut subscription: Subscription, options: Option<&Element>) -> Result<Subscription, Refusal> {
    let Some(form) = submitted_form(options)? else { return Ok(subscription) };
    let invalid = || pubsub_error(Condition::BadRequest, "invalid-options");
    if let Some(value) = form.value("pubsub#deliver") {
        subscription.delivery_enabled = parse_boolean(value).ok_or_else(invalid)?;
    }
    if form.field("pubsub#expire").is_some() {
        let value = form.value("pubsub#expire").filter(|value| !value.is_empty());
        subscription.expires_at = value.map(|value| DateTime::parse(value).ok_or_else(invalid)).transpose()?;
    }
    Ok(subscription)
}

/// Builds the answer to a user's request for their own subscriptions or affiliations. `members` holds each node's name
/// with the user's membership in it.
pub(super) fn memberships_result(verb: &Element, members: &[(String, Member)], now: Timestamp) -> Element {
    let mut list = Element::new(ns::PUBSUB, verb.name()).with_optional("node", verb.attribute("node"));
    for (node, member) in members {
        let is_requested = verb.attribute("node").is_none_or(|asked| asked == node);
        if !is_requested {
            continue;
        }
        if verb.name() == "subscriptions" {
            let unexpired = member.subscriptions.iter().filter(|it| !it.has_expired(now));
            list = list.with_children(unexpired.map(|it| it.to_element(ns::PUBSUB, Some(node))));
        } else if member.affiliation != Affiliation::None {
            list.push(
                Element::new(ns::PUBSUB, "affiliation")
                    .with("node", node)
                    .with("affiliation", member.affiliation.name()),
            );
        }
    }
    Element::new(ns::PUBSUB, "pubsub").with_child(list)
}

/// The JID in a request's `jid` attribute. `None` if it is missing, is invalid, or is not one of the requester's.
fn own_jid_in_request(request: &Request<'_>) -> Option<Jid> {
    let jid = Jid::parse(request.action_element.attribute("jid")?).ok()?;
    if jid.bare_str() == request.from.bare_str() { Some(jid) } else { None }
}

impl Transaction<'_> {
    /// Whether `jid` is an administrator of all nodes who would not be admitted to `node` otherwise.
    fn reads_only_as_administrator(&self, node: &Node, jid: &Jid, now: Timestamp) -> bool {
        if self.profile.is_pep || !self.owns_all_nodes(jid) {
            return false;
        }
        let affiliation = node.members.get(jid.bare_str()).map(|it| it.affiliation).unwrap_or_default();
        let is_approved = node.has_approved_subscription(jid, now);
        read_access(affiliation, node.options.access_model(), is_approved) != Access::Granted
    }

    /// §6.1: subscribes the requester, or records a pending subscription and asks the owners to approve it.
    pub(super) async fn subscribe(
        &mut self,
        context: &mut Context<'_>,
        request: &Request<'_>,
    ) -> Result<Option<Element>, Refusal> {
        let name = request.node()?;
        let jid = own_jid_in_request(request).ok_or_else(|| pubsub_error(Condition::BadRequest, "invalid-jid"))?;
        let is_pending = self.read_access_for(context, name, &jid).await? == Access::NeedsApproval;
        if !is_pending {
            self.check_access(context, name, &jid).await?;
        }
        let node = self.node(name)?;
        let before = node.subscription(&jid, context.now());
        if !node.options.is_enabled("subscribe") {
            return Err(unsupported("subscribe"));
        }
        let is_already_pending = is_pending && before.is_some_and(|it| it.is_pending);
        // A retransmitted request may find the subscription that its own first attempt has stored.
        if is_already_pending && !request.is_retransmitted {
            return Err(pubsub_error(Condition::NotAuthorized, "pending-subscription"));
        }
        let becomes_active = !is_pending && before.is_none_or(|it| it.is_pending);
        let is_by_administrator = self.reads_only_as_administrator(node, &jid, context.now());
        let existing = before.cloned().unwrap_or_else(|| Subscription::new(jid.clone(), is_pending));
        let subscription = Subscription { is_pending, is_by_administrator, ..existing };
        let subscription = with_options(subscription, request.pubsub.child(ns::PUBSUB, "options"))?;
        let result = subscription.to_element(ns::PUBSUB, Some(name));
        let permit = self.permit_to_contact(context, request.from, &jid).await?;
        self.add_subscription(context, name, &permit, subscription)?;
        if becomes_active {
            self.announce_subscription(context, request.from, name, &jid, "subscribed", Vec::new()).await?;
        }
        if is_pending {
            self.request_approval(context, name, &jid).await?
        } else {
            self.send_last_item(context, name, &jid).await?
        }
        Ok(wrap_in_pubsub(result))
    }

    /// Asks whether `actor` may make a node send stanzas to `jid`. The service's administrators need no consent of
    /// their own host's users.
    pub(super) async fn permit_to_contact(
        &self,
        context: &Context<'_>,
        actor: &Jid,
        jid: &Jid,
    ) -> Result<ContactPermit, Refusal> {
        let has_authority = !self.profile.is_pep && self.owns_all_nodes(actor) && jid.domain() == context.host.domain;
        let actor: &Jid = if has_authority { &self.address } else { actor };
        let permit = context.may_contact(actor, &jid.to_bare()).await?;
        permit.ok_or_else(|| Refusal::from(Condition::Forbidden).with_text(format!("You cannot contact {jid}.")))
    }

    /// Adds a subscription, or activates a pending one. `permit` is for the subscriber.
    pub(super) fn add_subscription(
        &mut self,
        context: &Context<'_>,
        name: &str,
        permit: &ContactPermit,
        subscription: Subscription,
    ) -> Result<(), Refusal> {
        debug_assert_eq!(permit.user().as_str(), subscription.jid.bare_str());
        self.save_subscription(context, name, subscription)
    }

    /// Adds or replaces a subscription, and drops the member's expired ones.
    fn save_subscription(
        &mut self,
        context: &Context<'_>,
        name: &str,
        subscription: Subscription,
    ) -> Result<(), Refusal> {
        self.change_member(name, &subscription.jid.clone(), |member| {
            member.subscriptions.retain(|it| it.jid != subscription.jid && !it.has_expired(context.now()));
            // Evict the oldest full JID: resources are often random, so its session has probably ended.
            if member.subscriptions.len() >= SUBSCRIPTIONS_PER_MEMBER_MAX {
                let oldest = member.subscriptions.iter().position(|it| it.jid.is_full());
                member.subscriptions.remove(oldest.unwrap_or(0));
            }
            member.subscriptions.push(subscription);
        })
    }

    /// Returns the requester's subscription for the `jid` and `node` attributes of the request.
    fn subscription_for_request(&self, context: &Context<'_>, request: &Request<'_>) -> Result<Subscription, Refusal> {
        let jid = request
            .action_element
            .attribute("jid")
            .ok_or_else(|| pubsub_error(Condition::BadRequest, "jid-required"))?;
        let jid = Jid::parse(jid).map_err(|_| pubsub_error(Condition::BadRequest, "invalid-jid"))?;
        if jid.bare_str() != request.from.bare_str() {
            return Err(Condition::Forbidden.into());
        }
        match self.node(request.node()?)?.subscription(&jid, context.now()) {
            // This service assigns no subscription ids, so any id is invalid.
            Some(_) if request.action_element.attribute("subid").is_some() => {
                Err(pubsub_error(Condition::NotAcceptable, "invalid-subid"))
            }
            Some(subscription) => Ok(subscription.clone()),
            // The first attempt may have ended the subscription already. A stand-in lets the retransmission succeed.
            None if request.is_retransmitted && request.action_element.name() == "unsubscribe" => {
                let is_pending = false;
                Ok(Subscription::new(jid, is_pending))
            }
            None => Err(cancel_error(Condition::UnexpectedRequest, "not-subscribed")),
        }
    }

    pub(super) async fn unsubscribe(
        &mut self,
        context: &Context<'_>,
        request: &Request<'_>,
    ) -> Result<Option<Element>, Refusal> {
        let name = request.node()?;
        let jid = self.subscription_for_request(context, request)?.jid;
        self.change_member(name, &jid, |member| member.subscriptions.retain(|it| it.jid != jid))?;
        self.announce_subscription(context, request.from, name, &jid, "none", Vec::new()).await?;
        Ok(wrap_in_pubsub(
            Element::new(ns::PUBSUB, "subscription")
                .with("node", name)
                .with("jid", jid.as_str())
                .with("subscription", "none"),
        ))
    }

    /// §6.3: returns a subscription's options, or changes them if `is_set`.
    pub(super) fn subscription_options(
        &mut self,
        context: &Context<'_>,
        request: &Request<'_>,
        is_set: bool,
    ) -> Result<Option<Element>, Refusal> {
        let name = request.node()?;
        let subscription = self.subscription_for_request(context, request)?;
        if is_set {
            let changed = with_options(subscription, Some(request.action_element))?;
            self.save_subscription(context, name, changed)?;
            return Ok(None);
        }
        let options = Element::new(ns::PUBSUB, "options").with("node", name).with("jid", subscription.jid.as_str());
        Ok(wrap_in_pubsub(options.with_child(options_form(Some(&subscription)))))
    }

    /// §5.6, §5.7: lists the requester's subscriptions or affiliations in the nodes of this transaction.
    pub(super) fn own_memberships(&self, context: &Context<'_>, request: &Request<'_>) -> Option<Element> {
        let member = |node: &super::node::Node| {
            let member = node.members.get(request.from.bare_str()).cloned().unwrap_or_default();
            Member { affiliation: self.affiliation(node, request.from), ..member }
        };
        let members: Vec<_> = self.state.nodes.iter().map(|(name, node)| (name.clone(), member(node))).collect();
        Some(memberships_result(request.action_element, &members, context.now()))
    }
}

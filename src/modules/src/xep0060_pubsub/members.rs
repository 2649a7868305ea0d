//! An owner's requests about subscriptions and affiliations (§8.6 to §8.9).

use vesta_engine::hooks::Context;
use vesta_xmpp::payload::data_form::{FieldKind, Form, FormKind};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, Jid, MessageType, StanzaType, ns};

use super::access::{self, Access, AccessModel, Affiliation};
use super::errors::bad_request;
use super::node::{Node, Subscription};
use super::transaction::{Request, Transaction, wrap_in_pubsub};
use crate::entity::{field, jid_attribute, parse_boolean};
use crate::refusal::Refusal;

const AUTHORIZATION_FORM_TYPE: &str = "http://jabber.org/protocol/pubsub#subscribe_authorization";

/// Extracts an owner's answer to a subscription request from a message, if it has one.
pub(crate) fn authorization_form(stanza: &Envelope) -> Option<Form> {
    let is_message = matches!(stanza.kind, StanzaType::Message(_)) && !stanza.kind.is_error();
    // A cheap check first, so that most messages need not be parsed.
    let may_have_form = stanza.flags.has(Flags::OTHER)
        && str::from_utf8(&stanza.content).is_ok_and(|content| content.contains("subscribe_authorization"));
    if !is_message || !may_have_form {
        return None;
    }
    let message = stanza.to_element().ok()?;
    let mut forms =
        message.children().filter(|child| child.is(ns::DATA_FORMS, "x")).filter_map(|x| Form::parse(x).ok());
    forms.find(|form| form.kind == FormKind::Submit && form.form_type() == Some(AUTHORIZATION_FORM_TYPE))
}

impl Transaction<'_> {
    /// §8.6: asks the owners to approve a subscription.
    pub(super) async fn request_approval(
        &mut self,
        context: &Context<'_>,
        name: &str,
        subscriber: &Jid,
    ) -> Result<(), Refusal> {
        let form = Form {
            title: Some("Subscription request".into()),
            ..Form::of_type(FormKind::Form, AUTHORIZATION_FORM_TYPE)
        }
        .with(field("pubsub#node", FieldKind::TextSingle, "Node", Some(name)))
        .with(field("pubsub#subscriber_jid", FieldKind::JidSingle, "Subscriber", Some(subscriber.as_str())))
        .with(field("pubsub#allow", FieldKind::Boolean, "Allow this subscription?", Some("false")));
        let owners = self.owners_reachable_by(context, name, subscriber).await?;
        self.queue_notification(name, MessageType::Normal, &[form.to_element()], owners);
        Ok(())
    }

    /// §8.6: handles an owner's approval or denial of a subscription request.
    pub(crate) async fn apply_authorization_form(
        &mut self,
        context: &mut Context<'_>,
        from: &Jid,
        form: &Form,
    ) -> Result<(), Refusal> {
        let subscriber = form.value("pubsub#subscriber_jid").and_then(|jid| Jid::parse(jid).ok());
        let (Some(name), Some(jid), Some(is_approved)) =
            (form.value("pubsub#node"), subscriber, form.value("pubsub#allow").and_then(parse_boolean))
        else {
            return Err(bad_request("The form needs pubsub#node, pubsub#subscriber_jid and pubsub#allow."));
        };
        let node = self.node(name)?;
        if self.affiliation(node, from) != Affiliation::Owner {
            return Err(Condition::Forbidden.into());
        }
        // Another owner may have answered already.
        let is_still_pending = node.subscription(&jid, context.now()).is_some_and(|it| it.is_pending);
        if is_still_pending {
            self.set_subscription(context, from, name, &jid, is_approved).await?;
        }
        Ok(())
    }

    /// Changes a subscription at an owner's request, and notifies the subscriber (§8.8.4).
    async fn set_subscription(
        &mut self,
        context: &mut Context<'_>,
        owner: &Jid,
        name: &str,
        jid: &Jid,
        is_subscribed: bool,
    ) -> Result<(), Refusal> {
        let node = self.node(name)?;
        let before = node.subscription(jid, context.now()).cloned();
        let is_unchanged = match &before {
            Some(existing) => is_subscribed && !existing.is_pending && !existing.is_by_administrator,
            None => !is_subscribed,
        };
        if is_unchanged {
            return Ok(());
        }
        if is_subscribed {
            // A pending subscription is the subscriber's own request.
            let actor = if before.is_some() { jid } else { owner };
            let permit = self.permit_to_contact(context, actor, jid).await?;
            let is_pending = false;
            let subscription = before.unwrap_or_else(|| Subscription::new(jid.clone(), is_pending));
            self.add_subscription(
                context,
                name,
                &permit,
                Subscription { is_pending, is_by_administrator: false, ..subscription },
            )?;
            match self.read_access_for(context, name, jid).await? {
                Access::Granted => {}
                Access::Forbidden => {
                    return Err(Refusal::from(Condition::NotAcceptable)
                        .with_text(format!("The affiliation of {jid} forbids a subscription.")));
                }
                // The access model would refuse the subscriber, so the owner's decision also grants membership.
                _ => self.change_member(name, jid, |member| member.affiliation = Affiliation::Member)?,
            }
        } else {
            self.change_member(name, jid, |member| member.subscriptions.retain(|it| it.jid != *jid))?;
        }
        let state = if is_subscribed { "subscribed" } else { "none" };
        self.announce_subscription(context, owner, name, jid, state, vec![jid.clone()]).await?;
        if is_subscribed { self.send_last_item(context, name, jid).await } else { Ok(()) }
    }

    /// §8.8: lists a node's subscriptions, or changes them if `is_set`.
    pub(super) async fn manage_subscriptions(
        &mut self,
        context: &mut Context<'_>,
        request: &Request<'_>,
        is_set: bool,
    ) -> Result<Option<Element>, Refusal> {
        let (name, node) = self.owned_node(request)?;
        if !is_set {
            let all = node
                .members
                .values()
                .flat_map(|member| &member.subscriptions)
                .filter(|it| !it.has_expired(context.now()));
            let list = Element::new(ns::PUBSUB_OWNER, "subscriptions").with("node", name);
            return Ok(wrap_in_pubsub(list.with_children(all.map(|it| it.to_element(ns::PUBSUB_OWNER, None)))));
        }
        for change in request.action_element.children() {
            let jid = jid_attribute(change, "jid")?;
            let is_subscribed = match change.attribute("subscription") {
                Some("subscribed") => true,
                Some("none") => false,
                Some(_) => {
                    return Err(Refusal::from(Condition::NotAcceptable)
                        .with_text("A subscription can be set to subscribed or none."));
                }
                None => continue,
            };
            crate::xep0175_anonymous::check_guest_may_send_to(context, request.from, &jid)?;
            self.set_subscription(context, request.from, name, &jid, is_subscribed).await?;
        }
        Ok(None)
    }

    /// §8.9: lists a node's affiliations, or changes them if `is_set`.
    pub(super) async fn manage_affiliations(
        &mut self,
        context: &Context<'_>,
        request: &Request<'_>,
        is_set: bool,
    ) -> Result<Option<Element>, Refusal> {
        let (name, node) = self.owned_node(request)?;
        let model = node.options.access_model();
        let had_owner = node.owners().next().is_some();
        if !is_set {
            return Ok(wrap_in_pubsub(self.list_affiliations(name, node)));
        }
        for change in request.action_element.children() {
            let jid = jid_attribute(change, "jid")?;
            let Some(affiliation_name) = change.attribute("affiliation") else { continue };
            let affiliation =
                Affiliation::from_name(affiliation_name).ok_or_else(|| bad_request("There is no such affiliation."))?;
            // An owner gets the node's subscription requests.
            let is_new_owner =
                affiliation == Affiliation::Owner && self.affiliation(self.node(name)?, &jid) != Affiliation::Owner;
            if is_new_owner {
                self.permit_to_contact(context, request.from, &jid).await?;
            }
            self.set_affiliation(name, model, &jid, affiliation)?;
        }
        let has_lost_last_owner = had_owner && self.node(name)?.owners().next().is_none();
        if has_lost_last_owner {
            return Err(Refusal::from(Condition::NotAcceptable).with_text("A node needs an owner."));
        }
        Ok(None)
    }

    /// Builds the `<affiliations/>` of a node. A personal node's account comes last.
    fn list_affiliations(&self, name: &str, node: &Node) -> Element {
        let other_members = node.members.keys().filter(|jid| **jid != self.address);
        let pep_account = self.profile.is_pep.then_some(&self.address);
        let mut list = Element::new(ns::PUBSUB_OWNER, "affiliations").with("node", name);
        for jid in other_members.chain(pep_account) {
            let affiliation = self.affiliation(node, jid);
            if affiliation != Affiliation::None {
                let entry = Element::new(ns::PUBSUB_OWNER, "affiliation").with("jid", jid.as_str());
                list = list.with_child(entry.with("affiliation", affiliation.name()));
            }
        }
        list
    }

    /// Changes one affiliation, and ends the member's subscriptions if the new affiliation gives it no access.
    fn set_affiliation(
        &mut self,
        name: &str,
        model: AccessModel,
        jid: &Jid,
        affiliation: Affiliation,
    ) -> Result<(), Refusal> {
        if self.profile.is_pep {
            let is_owner = self.owns_all_nodes(jid);
            let becomes_owner = affiliation == Affiliation::Owner;
            if is_owner != becomes_owner {
                return Err(
                    Refusal::from(Condition::NotAcceptable).with_text("A personal node's only owner is its account.")
                );
            }
            // The owner of a personal node is not stored as a member, so there is nothing to change.
            if is_owner {
                return Ok(());
            }
        }
        self.change_member(name, jid, |member| {
            member.affiliation = affiliation;
            // The subscriptions end only if the member would lack access even after meeting the model's condition.
            let qualifies = true;
            if access::read_access(affiliation, model, qualifies) != Access::Granted {
                member.subscriptions.clear();
            }
        })
    }

    /// Removes a deleted account from the nodes, and deletes those that it alone owned.
    pub(crate) async fn remove_account(&mut self, context: &mut Context<'_>, account: &BareJid) -> Result<(), Refusal> {
        for name in self.state.nodes.keys().cloned().collect::<Vec<_>>() {
            let is_sole_owner = self.node(&name)?.owners().eq([account]);
            if is_sole_owner {
                let redirect = None;
                self.remove_node(context, &name, redirect).await?;
                continue;
            }
            self.changes.push(vesta_engine::store::Change::DataRemove { key: super::node::creator_key(account) });
            self.change_member(&name, account, |member| {
                member.subscriptions.clear();
                // A ban outlives the banned account.
                if member.affiliation != Affiliation::Outcast {
                    member.affiliation = Affiliation::None;
                }
            })?;
        }
        Ok(())
    }
}

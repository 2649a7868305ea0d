//! An owner's requests about subscriptions and affiliations (§8.6 to §8.9).

use vesta_engine::hooks::Context;
use vesta_xmpp::payload::data_form::{FieldKind, Form, FormKind};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, Jid, MessageType, StanzaType, ns};

use super::access::{self, Access, Affiliation};
use super::errors::bad_request;
use super::node::Subscription;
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
    pub(super) fn request_approval(&mut self, name: &str, subscriber: &Jid) -> Result<(), Refusal> {
        let form = Form {
            title: Some("Subscription request".into()),
            ..Form::of_type(FormKind::Form, AUTHORIZATION_FORM_TYPE)
        }
        .with(field("pubsub#node", FieldKind::TextSingle, "Node", Some(name)))
        .with(field("pubsub#subscriber_jid", FieldKind::JidSingle, "Subscriber", Some(subscriber.as_str())))
        .with(field("pubsub#allow", FieldKind::Boolean, "Allow this subscription?", Some("false")));
        let owners = self.owners(name)?;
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
        if node.subscription(&jid, context.now()).is_some_and(|it| it.is_pending) {
            self.set_subscription(context, name, &jid, is_approved).await?;
        }
        Ok(())
    }

    /// Changes a subscription at an owner's request, and notifies the subscriber (§8.8.4).
    async fn set_subscription(
        &mut self,
        context: &mut Context<'_>,
        name: &str,
        jid: &Jid,
        is_subscribed: bool,
    ) -> Result<(), Refusal> {
        let node = self.node(name)?;
        let before = node.subscription(jid, context.now()).cloned();
        let is_unchanged = match &before {
            Some(existing) => is_subscribed && !existing.is_pending,
            None => !is_subscribed,
        };
        if is_unchanged {
            return Ok(());
        }
        if is_subscribed {
            let subscription = before.unwrap_or_else(|| Subscription::new(jid.clone(), false));
            self.save_subscription(context, name, Subscription { is_pending: false, ..subscription })?;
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
        self.announce_subscription(name, jid, state, vec![jid.clone()])?;
        if is_subscribed { self.send_last_item(context, name, jid).await } else { Ok(()) }
    }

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
            match (jid_attribute(change, "jid")?, change.attribute("subscription")) {
                (jid, Some(state @ ("subscribed" | "none"))) => {
                    crate::xep0175_anonymous::check_guest_may_send_to(context, request.from, &jid)?;
                    self.set_subscription(context, name, &jid, state == "subscribed").await?
                }
                (_, None) => {}
                _ => {
                    return Err(Refusal::from(Condition::NotAcceptable)
                        .with_text("A subscription can be set to subscribed or none."));
                }
            }
        }
        Ok(None)
    }

    pub(super) fn manage_affiliations(
        &mut self,
        request: &Request<'_>,
        is_set: bool,
    ) -> Result<Option<Element>, Refusal> {
        let (name, node) = self.owned_node(request)?;
        let model = node.options.access_model();
        let had_owner = node.owners().next().is_some();
        if !is_set {
            let members = node
                .members
                .keys()
                .filter(|jid| **jid != self.address)
                .chain(self.profile.is_pep.then_some(&self.address));
            let members =
                members.map(|jid| (jid, self.affiliation(node, jid))).filter(|(_, it)| *it != Affiliation::None);
            let entry = |(jid, it): (&BareJid, Affiliation)| {
                Element::new(ns::PUBSUB_OWNER, "affiliation").with("jid", jid.as_str()).with("affiliation", it.name())
            };
            return Ok(wrap_in_pubsub(
                Element::new(ns::PUBSUB_OWNER, "affiliations").with("node", name).with_children(members.map(entry)),
            ));
        }
        let refuse = |text| Err(Refusal::from(Condition::NotAcceptable).with_text(text));
        for change in request.action_element.children() {
            let (jid, Some(affiliation_name)) = (jid_attribute(change, "jid")?, change.attribute("affiliation")) else {
                continue;
            };
            let affiliation =
                Affiliation::from_name(affiliation_name).ok_or_else(|| bad_request("There is no such affiliation."))?;
            if self.profile.is_pep {
                let is_owner = self.owns_all_nodes(&jid);
                let becomes_owner = affiliation == Affiliation::Owner;
                if is_owner != becomes_owner {
                    return refuse("A personal node's only owner is its account.");
                }
                if is_owner {
                    continue;
                }
            }
            self.change_member(name, &jid, |member| {
                member.affiliation = affiliation;
                // The subscriptions end only if the member would lack access even after meeting the model's condition.
                let qualifies = true;
                if access::read_access(affiliation, model, qualifies) != Access::Granted {
                    member.subscriptions.clear();
                }
            })?;
        }
        if had_owner && self.node(name)?.owners().next().is_none() {
            refuse("A node needs an owner.")
        } else {
            Ok(None)
        }
    }

    /// Removes a deleted account from the nodes, and deletes those that it alone owned.
    pub(crate) async fn remove_account(&mut self, context: &mut Context<'_>, account: &BareJid) -> Result<(), Refusal> {
        for name in self.state.nodes.keys().cloned().collect::<Vec<_>>() {
            if self.node(&name)?.owners().eq([account]) {
                self.remove_node(context, &name, None).await?;
                continue;
            }
            self.changes.push(vesta_engine::store::Change::DataRemove { key: super::node::creator_key(account) });
            self.change_member(&name, account, |member| {
                member.subscriptions.clear();
                if member.affiliation != Affiliation::Outcast {
                    member.affiliation = Affiliation::None;
                }
            })?;
        }
        Ok(())
    }
}

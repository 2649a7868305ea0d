//! Creating, configuring and deleting nodes (§8.1 to §8.4).

use std::collections::BTreeMap;

use vesta_engine::hooks::Context;
use vesta_engine::store::Change;
use vesta_xmpp::payload::data_form::{Form, FormKind};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Jid, ns};

use super::access::Affiliation;
use super::errors::{bad_request, pubsub_error, unsupported};
use super::node::{Node, creator_key};
use super::options::Options;
use super::transaction::{Request, Transaction, submitted_form, wrap_in_pubsub};
use crate::entity::hash_name;
use crate::refusal::Refusal;

/// The attribute that marks a `<create/>` for an instant node. The service has chosen the node's name, so the result
/// must include it.
pub(super) const INSTANT_NODE_ATTRIBUTE: &str = "instant";

pub(super) fn too_many_nodes(limit: u64, quota_subject: &str) -> Refusal {
    pubsub_error(Condition::NotAllowed, "max-nodes-exceeded")
        .with_text(format!("{quota_subject} can have at most {limit} nodes."))
}

impl Transaction<'_> {
    /// Creates a node (§8.1). The result names the node only if the service has chosen the name.
    pub(super) fn create_node(
        &mut self,
        context: &Context<'_>,
        request: &Request<'_>,
    ) -> Result<Option<Element>, Refusal> {
        let is_named = request.action_element.attribute("node").is_some_and(|name| !name.is_empty());
        let name = if is_named { request.node()?.to_owned() } else { hash_name(&context.stanza_key()) };
        let configuration = submitted_form(request.pubsub.child(ns::PUBSUB, "configure"))?;
        if configuration.as_ref().is_some_and(|form| form.value("pubsub#node_type") == Some("collection")) {
            return Err(unsupported("collections"));
        }
        match self.state.nodes.get(&name) {
            // The first copy of this request has already created the node.
            Some(node) if request.is_retransmitted && node.creator.as_str() == request.from.bare_str() => {}
            // Another user gets `forbidden` from `add_node` instead, and so does not learn that a personal node exists.
            Some(_) if !self.profile.is_pep || self.owns_all_nodes(request.from) => {
                return Err(Condition::Conflict.into());
            }
            _ => {
                let options = self.initial_options(&name, configuration.as_ref())?;
                self.add_node(context, &name, request.from, options)?;
            }
        }
        let is_instant = !is_named || request.action_element.attribute(INSTANT_NODE_ATTRIBUTE).is_some();
        if !is_instant {
            return Ok(None);
        }
        Ok(wrap_in_pubsub(Element::new(ns::PUBSUB, "create").with("node", name)))
    }

    /// The options of a new node: the defaults for its name, changed by the creator's form if there is one.
    pub(super) fn initial_options(&self, name: &str, form: Option<&Form>) -> Result<Options, Refusal> {
        let defaults = self.profile.default_options(name);
        let Some(form) = form else { return Ok(defaults) };
        defaults.with_form_applied(form)?.check_limits(&self.profile.limits)
    }

    /// Adds a node. For PEP, this also checks the creator's permission and the node quota. The pubsub service checks
    /// both separately.
    pub(super) fn add_node(
        &mut self,
        context: &Context<'_>,
        name: &str,
        creator: &Jid,
        options: Options,
    ) -> Result<(), Refusal> {
        if self.profile.is_pep {
            if !self.owns_all_nodes(creator) {
                return Err(Condition::Forbidden.into());
            }
            self.check_node_count(name)?;
        }
        let node = Node {
            options,
            creator: creator.to_bare(),
            created_at: context.now(),
            members: BTreeMap::new(),
            item_index: Some(Vec::new()),
            last_item: None,
        };
        self.state.nodes.insert(name.to_owned(), node);
        self.has_node_changes = true;
        // The account or the service that holds the nodes owns all of them, so it needs no affiliation.
        let is_created_by_holder = creator.bare_str() == self.address.as_str();
        if !is_created_by_holder {
            self.changes.push(Change::DataPut { key: creator_key(creator), value: Default::default() });
            self.change_member(name, creator, |member| member.affiliation = Affiliation::Owner)?;
        }
        Ok(())
    }

    /// Answers a request for the default options of a node (§8.3).
    pub(super) fn default_configuration(&self) -> Option<Element> {
        let no_node_name = "";
        let form = self.profile.default_options(no_node_name).to_form(FormKind::Form).to_element();
        wrap_in_pubsub(Element::new(ns::PUBSUB_OWNER, "default").with_child(form))
    }

    /// Answers an owner's request for a node's configuration form, or applies the submitted form (§8.2).
    pub(super) async fn configure_node(
        &mut self,
        context: &mut Context<'_>,
        request: &Request<'_>,
        is_set: bool,
    ) -> Result<Option<Element>, Refusal> {
        let (name, node) = self.owned_node(request)?;
        if !is_set {
            let form = node.options.to_form(FormKind::Form).to_element();
            return Ok(wrap_in_pubsub(Element::new(ns::PUBSUB_OWNER, "configure").with("node", name).with_child(form)));
        }
        if request.action_element.child(ns::DATA_FORMS, "x").is_none() {
            return Err(bad_request("The request has no form."));
        }
        let Some(form) = submitted_form(Some(request.action_element))? else { return Ok(None) };
        let options = node.options.with_form_applied(&form)?.check_limits(&self.profile.limits)?;
        self.replace_options(context, name, options).await?;
        Ok(None)
    }

    /// Gives a node new options, removes the items that it may no longer keep, and notifies the subscribers if the
    /// options ask for that.
    async fn replace_options(
        &mut self,
        context: &mut Context<'_>,
        name: &str,
        options: Options,
    ) -> Result<(), Refusal> {
        let max_items = if options.is_enabled("persist_items") {
            options.capped_number("max_items", self.profile.limits.items_max)
        } else {
            0
        };
        let values = options.is_enabled("deliver_payloads").then(|| options.to_form(FormKind::Result).to_element());
        let is_announced = options.is_enabled("notify_config");
        self.load_index(context, name).await?;
        self.has_node_changes = true;
        let node = self.node_mut(name)?;
        node.options = options;
        node.last_item = None;
        self.keep_newest(name, max_items)?;
        if is_announced {
            let event = Element::new(ns::PUBSUB_EVENT, "configuration").with("node", name).with_children(values);
            self.notify_subscribers(context, name, event).await?;
        }
        Ok(())
    }

    /// Handles an owner's request to delete a node (§8.4).
    pub(super) async fn delete_node(
        &mut self,
        context: &mut Context<'_>,
        request: &Request<'_>,
    ) -> Result<Option<Element>, Refusal> {
        // The first copy of a retransmitted request may have deleted the node already.
        if request.is_retransmitted && self.node(request.node()?).is_err() {
            return Ok(None);
        }
        let (name, _) = self.owned_node(request)?;
        let uri =
            request.action_element.child(ns::PUBSUB_OWNER, "redirect").and_then(|redirect| redirect.attribute("uri"));
        self.remove_node(context, name, uri).await?;
        Ok(None)
    }

    /// Removes a node with its items and members. `redirect` is the URI of its successor, for the notification.
    pub(super) async fn remove_node(
        &mut self,
        context: &mut Context<'_>,
        name: &str,
        redirect: Option<&str>,
    ) -> Result<(), Refusal> {
        if self.node(name)?.options.is_enabled("notify_delete") {
            let redirect = redirect.map(|uri| Element::new(ns::PUBSUB_EVENT, "redirect").with("uri", uri));
            let event = Element::new(ns::PUBSUB_EVENT, "delete").with("node", name).with_children(redirect);
            self.notify_subscribers(context, name, event).await?;
        }
        self.clear_items(name)?;
        if let Some(node) = self.state.nodes.remove(name) {
            self.changed_members.extend(node.members.into_keys());
        }
        self.has_node_changes = true;
        Ok(())
    }
}

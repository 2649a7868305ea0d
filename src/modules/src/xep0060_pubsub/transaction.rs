//! A transaction on an account's PEP nodes, or on one node of the pubsub service: loads the nodes, dispatches a
//! request, and commits its changes in one write.
//!
//! The store has one value that lists the nodes, one value for each *member* (a bare JID with an affiliation or a
//! subscription), and one collection of items for each node.

use std::collections::{BTreeMap, BTreeSet};

use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
use vesta_engine::roster::Contacts;
use vesta_engine::store::Change;
use vesta_xmpp::payload::data_form::{Form, FormKind};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, IqType, Jid, StanzaType, ns};

use super::Limits;
use super::access::{self, Access, AccessModel, Affiliation};
use super::errors::{bad_request, presence_subscription_required, pubsub_error, unsupported};
use super::node::{MEMBER_KEY_PREFIX, Member, NODES_KEY, Node, member_key};
use super::notifications::Notification;
use super::options::{Options, Preset};
use crate::entity::parse_stored_xml;
use crate::refusal::Refusal;

/// The maximum size of a node name or an item id in bytes.
pub(super) const NAME_BYTES_MAX: usize = 1_023;
/// An account's cache keeps a node's item index only up to this many entries, so that an idle session uses little
/// memory.
const CACHED_INDEX_ENTRIES_MAX: usize = 4;
/// The maximum number of owners whose rosters are consulted for the access models `presence` and `roster`.
const OWNER_ROSTERS_CHECKED_MAX: usize = 8;
/// The default options of a PEP node (XEP-0163 §5).
const PEP_DEFAULTS: Preset =
    &[("access_model", "presence"), ("max_items", "1"), ("send_last_published_item", "on_sub_and_presence")];

/// The settings in which the pubsub service and PEP differ.
pub(crate) struct ServiceProfile {
    pub(crate) limits: Limits,
    pub(crate) is_pep: bool,
    /// The accounts that own every node.
    pub(crate) administrators: Vec<BareJid>,
    /// The defaults of well-known nodes.
    pub(crate) presets: Vec<(&'static str, Preset)>,
}

impl ServiceProfile {
    pub(super) fn default_options(&self, node: &str) -> Options {
        let options = Options::default().with_preset(if self.is_pep { PEP_DEFAULTS } else { &[] });
        self.presets
            .iter()
            .filter(|(name, _)| *name == node)
            .fold(options, |options, (_, preset)| options.with_preset(preset))
    }
}

/// The state of an account's PEP nodes, or of one node of the pubsub service. It is cached between transactions.
#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) nodes: BTreeMap<String, Node>,
    /// The size of all items. `None` until it is needed.
    pub(super) total_item_bytes: Option<u64>,
    /// Whether [`NODES_KEY`] is in the store.
    is_stored: bool,
}

/// A parsed pubsub request.
pub(super) struct Request<'a> {
    pub(super) from: &'a Jid,
    pub(super) pubsub: &'a Element,
    /// The child of `<pubsub/>` that names the operation, such as `<publish/>`.
    pub(super) action_element: &'a Element,
    /// Whether the request is a retransmission, which an earlier leader may have executed already.
    pub(super) is_retransmitted: bool,
}

impl<'a> Request<'a> {
    pub(super) fn node(&self) -> Result<&'a str, Refusal> {
        match self.action_element.attribute("node") {
            None | Some("") => Err(pubsub_error(Condition::BadRequest, "nodeid-required")),
            Some(node) if node.len() > NAME_BYTES_MAX => Err(bad_request("The node's name is longer than 1023 bytes.")),
            Some(node) => Ok(node),
        }
    }
}

/// The child of `<pubsub/>` that names the operation, such as `<publish/>`.
pub(crate) fn action_element(pubsub: &Element) -> Option<&Element> {
    let mut same_namespace_children = pubsub.children().filter(|child| child.namespace() == pubsub.namespace());
    let is_modifier = |child: &Element| matches!(child.name(), "configure" | "options" | "publish-options");
    let first = same_namespace_children.next()?;
    // `<configure/>` and `<options/>` modify the operation that follows them, but are operations when they stand alone.
    Some(if is_modifier(first) { same_namespace_children.next().unwrap_or(first) } else { first })
}

pub(crate) fn pubsub_payload(stanza: &Envelope) -> Result<Element, Refusal> {
    Ok(stanza.payload_element().ok().flatten().filter(|it| it.name() == "pubsub").ok_or(Condition::BadRequest)?)
}

/// The submitted form in an element. `None` if there is none or it was cancelled.
pub(super) fn submitted_form(parent: Option<&Element>) -> Result<Option<Form>, Refusal> {
    let form = parent.and_then(|parent| parent.child(ns::DATA_FORMS, "x")).map(Form::parse).transpose()?;
    Ok(form.filter(|form| form.kind != FormKind::Cancel))
}

pub(super) fn wrap_in_pubsub(child: Element) -> Option<Element> {
    Some(Element::new(child.namespace(), "pubsub").with_child(child))
}

/// A set of changes to an account's PEP nodes, or to one node of the pubsub service. They apply to the in-memory state
/// at once, and to the store with [`Transaction::commit`]. If the transaction is dropped instead, the next one reloads
/// the state.
pub(crate) struct Transaction<'p> {
    pub(super) profile: &'p ServiceProfile,
    /// The address that hosts the nodes: the account's JID for PEP, or the service's domain.
    pub(super) address: BareJid,
    pub(super) state: State,
    pub(super) changes: Vec<Change>,
    pub(super) has_node_changes: bool,
    pub(super) changed_members: BTreeSet<BareJid>,
    /// The nodes whose items have changed.
    pub(crate) changed_item_nodes: BTreeSet<String>,
    pub(super) notifications: Vec<Notification>,
}

impl<'p> Transaction<'p> {
    pub(crate) async fn open(context: &mut Context<'_>, profile: &'p ServiceProfile) -> Result<Self, StoreError> {
        let state = match context.account.take_cached::<State>() {
            Some(state) => state,
            None => load_state(context, profile).await?,
        };
        let address = if profile.is_pep { context.account.jid.clone() } else { context.account.jid.to_domain() };
        Ok(Self {
            profile,
            address,
            state,
            changes: Default::default(),
            has_node_changes: Default::default(),
            changed_members: Default::default(),
            changed_item_nodes: Default::default(),
            notifications: Default::default(),
        })
    }

    /// Whether the account has never had a node.
    pub(crate) fn is_new(&self) -> bool {
        !self.state.is_stored
    }

    /// Stores the list of nodes even if it is empty, so that the account is no longer new.
    pub(crate) fn mark_initialized(&mut self) {
        self.has_node_changes = true;
    }

    pub(crate) fn options(&self, node: &str) -> Option<&Options> {
        self.state.nodes.get(node).map(|node| &node.options)
    }

    /// Processes an IQ request.
    pub(crate) async fn handle_request(
        &mut self,
        context: &mut Context<'_>,
        from: &Jid,
        stanza: &Envelope,
    ) -> Result<Option<Element>, Refusal> {
        self.handle_payload(context, from, stanza, &pubsub_payload(stanza)?).await
    }

    /// Processes an IQ request whose payload is already parsed.
    pub(crate) async fn handle_payload(
        &mut self,
        context: &mut Context<'_>,
        from: &Jid,
        stanza: &Envelope,
        pubsub: &Element,
    ) -> Result<Option<Element>, Refusal> {
        // Names for the values of `is_owner_request` and `is_set` in the table below.
        const USER: bool = false;
        const OWNER: bool = true;
        const GET: bool = false;
        const SET: bool = true;

        let verb = action_element(pubsub).ok_or_else(|| bad_request("The request is empty."))?;
        let request =
            &Request { from, pubsub, action_element: verb, is_retransmitted: stanza.flags.has(Flags::MAYBE_APPLIED) };
        let is_set = stanza.kind == StanzaType::Iq(IqType::Set);
        // Only a `set` can grow the nodes or the members.
        let size_before = is_set.then(|| self.metadata_size());
        let is_owner_request = pubsub.namespace() == ns::PUBSUB_OWNER;
        let answer = match (is_owner_request, verb.name(), is_set) {
            (USER, "create", SET) => self.create_node(context, request),
            (USER, "publish", SET) => self.publish(context, request).await,
            (USER, "retract", SET) => self.retract(context, request).await,
            (USER, "items", GET) => self.retrieve_items(context, request).await,
            (USER, "subscribe", SET) => self.subscribe(context, request).await,
            (USER, "unsubscribe", SET) => self.unsubscribe(context, request).await,
            (USER, "options", _) => self.subscription_options(context, request, is_set),
            (USER, "default", GET) => Ok(super::subscriptions::default_options()),
            (USER, "subscriptions" | "affiliations", GET) => Ok(self.own_memberships(context, request)),
            (OWNER, "default", GET) => Ok(self.default_configuration()),
            (OWNER, "configure", _) => self.configure_node(context, request, is_set).await,
            (OWNER, "delete", SET) => self.delete_node(context, request).await,
            (OWNER, "purge", SET) => self.purge(context, request).await,
            (OWNER, "subscriptions", _) => self.manage_subscriptions(context, request, is_set).await,
            (OWNER, "affiliations", _) => self.manage_affiliations(context, request, is_set).await,
            (_, "collection", _) => Err(unsupported("collections")),
            _ => Err(bad_request("Unknown publish-subscribe request.")),
        }?;
        let has_metadata_changes = self.has_node_changes || !self.changed_members.is_empty();
        if has_metadata_changes && let Some(before) = size_before {
            self.check_metadata_growth(context, verb.attribute("node").unwrap_or_default(), before).await?;
        }
        Ok(answer)
    }

    /// Writes the changes, and returns the notifications to send.
    pub(crate) async fn commit(mut self, context: &mut Context<'_>) -> Result<Vec<Notification>, StoreError> {
        // A node of the service is an entity of its own, so deleting the node removes the entity.
        if !self.profile.is_pep && self.has_node_changes && self.state.nodes.is_empty() {
            context.remove_entity().await?;
            return Ok(self.notifications);
        }
        self.queue_member_records();
        if self.has_node_changes {
            self.queue_node_list();
            let was_stored = std::mem::replace(&mut self.state.is_stored, true);
            if !was_stored && !self.profile.is_pep {
                context.create_entity().await?;
            }
        }
        if !self.changes.is_empty() {
            context.write(std::mem::take(&mut self.changes)).await?;
        }
        let notifications = std::mem::take(&mut self.notifications);
        self.save_to_cache(context);
        Ok(notifications)
    }

    /// Adds the store changes that rewrite the record of each changed member. A record without a node is removed.
    fn queue_member_records(&mut self) {
        for jid in &self.changed_members {
            let memberships =
                self.state.nodes.iter().filter_map(|(name, node)| Some(node.members.get(jid)?.to_element(name)));
            let key = member_key(jid);
            let record = Element::new("", "member").with_children(memberships);
            self.changes.push(if record.nodes().is_empty() {
                Change::DataRemove { key }
            } else {
                Change::DataPut { key, value: record.to_bytes("") }
            });
        }
    }

    /// Adds the store change that rewrites the list of nodes.
    fn queue_node_list(&mut self) {
        let nodes = self.state.nodes.iter().map(|(name, node)| node.to_element(name));
        let list = Element::new("", "nodes").with_children(nodes);
        self.changes.push(Change::DataPut { key: NODES_KEY.into(), value: list.to_bytes("") });
    }

    /// Ends the transaction without writing. The cache is kept if nothing was changed.
    pub(crate) fn close(self, context: &mut Context<'_>) {
        if self.changes.is_empty() && !self.has_node_changes && self.changed_members.is_empty() {
            self.save_to_cache(context);
        }
    }

    /// Caches the state for the next transaction, unless the account has never had a node.
    fn save_to_cache(mut self, context: &mut Context<'_>) {
        if !self.state.is_stored {
            return;
        }
        self.invalidate_last_items();
        if !self.profile.is_pep {
            // Ask to keep a node of the pubsub service in memory, because it may have more subscribers than the shard's
            // share of the ordinary cache can hold.
            context.account.keep_cached();
            return context.account.cache(self.state);
        }
        let mut bytes = 0;
        for (name, node) in &mut self.state.nodes {
            if node.item_index.as_ref().is_some_and(|index| index.len() > CACHED_INDEX_ENTRIES_MAX) {
                node.item_index = None;
            }
            bytes += name.len() + node.memory_bytes();
        }
        context.account.cache_sized(self.state, bytes);
    }

    pub(super) fn node(&self, name: &str) -> Result<&Node, Refusal> {
        self.state.nodes.get(name).ok_or(Condition::ItemNotFound.into())
    }

    pub(super) fn node_mut(&mut self, name: &str) -> Result<&mut Node, Refusal> {
        self.state.nodes.get_mut(name).ok_or(Condition::ItemNotFound.into())
    }

    /// Whether `jid` owns every node in this transaction, as the hosting account or as an administrator.
    pub(super) fn owns_all_nodes(&self, jid: &Jid) -> bool {
        jid.bare_str() == self.address.as_str()
            || self.profile.administrators.iter().any(|it| it.as_str() == jid.bare_str())
    }

    pub(super) fn affiliation(&self, node: &Node, jid: &Jid) -> Affiliation {
        if self.owns_all_nodes(jid) {
            Affiliation::Owner
        } else {
            node.members.get(jid.bare_str()).map_or(Affiliation::None, |member| member.affiliation)
        }
    }

    /// Returns the name and the node that a request addresses, or `forbidden` unless the requester owns the node.
    pub(super) fn owned_node<'r>(&self, request: &Request<'r>) -> Result<(&'r str, &Node), Refusal> {
        let name = request.node()?;
        let node = self.node(name)?;
        if self.affiliation(node, request.from) == Affiliation::Owner {
            Ok((name, node))
        } else {
            Err(Condition::Forbidden.into())
        }
    }

    /// Returns the read access that each of these JIDs has to a node.
    pub(super) async fn read_access_for_each(
        &self,
        context: &mut Context<'_>,
        node: &Node,
        jids: &[Jid],
    ) -> Result<Vec<Access>, StoreError> {
        let model = node.options.access_model();
        let now = context.now();
        let is_contact = |roster: &Contacts<'_>, jid: &Jid| match model {
            AccessModel::Roster => roster.is_in_any_group(jid, node.options.allowed_roster_groups()),
            _ => roster.is_presence_subscriber(jid),
        };
        let mut rosters = Vec::new();
        // A roster decides only about JIDs that have no affiliation.
        let needs_rosters = matches!(model, AccessModel::Presence | AccessModel::Roster)
            && jids.iter().any(|jid| self.affiliation(node, jid) == Affiliation::None);
        if needs_rosters {
            if self.profile.is_pep {
                // The shared groups are loaded only if the personal roster does not already admit everybody.
                let personal = context.personal_contacts().await?;
                let needs_groups = !jids.iter().all(|jid| is_contact(&personal, jid));
                rosters.push(if needs_groups {
                    context.contacts().await?
                } else {
                    context.personal_contacts().await?
                });
            } else {
                for owner in node.owners().take(OWNER_ROSTERS_CHECKED_MAX) {
                    rosters.push(context.contacts_of(owner).await?);
                }
            }
        }
        let qualifies = |jid: &Jid| match model {
            AccessModel::Presence | AccessModel::Roster => rosters.iter().any(|roster| is_contact(roster, jid)),
            AccessModel::Authorize => node.has_approved_subscription(jid, now),
            AccessModel::Open | AccessModel::Whitelist => false,
        };
        Ok(jids.iter().map(|jid| access::read_access(self.affiliation(node, jid), model, qualifies(jid))).collect())
    }

    pub(super) async fn read_access_for(
        &self,
        context: &mut Context<'_>,
        name: &str,
        jid: &Jid,
    ) -> Result<Access, Refusal> {
        let accesses = self.read_access_for_each(context, self.node(name)?, std::slice::from_ref(jid)).await?;
        Ok(accesses.first().copied().unwrap_or(Access::Forbidden))
    }

    /// Whether a node exists and `jid` may retrieve its items.
    pub(crate) async fn may_read(&self, context: &mut Context<'_>, name: &str, jid: &Jid) -> Result<bool, Refusal> {
        Ok(self.node(name).is_ok() && self.read_access_for(context, name, jid).await? == Access::Granted)
    }

    /// Checks that `jid` may retrieve the node's items.
    pub(super) async fn check_access(&self, context: &mut Context<'_>, name: &str, jid: &Jid) -> Result<(), Refusal> {
        match self.read_access_for(context, name, jid).await? {
            Access::Granted => Ok(()),
            Access::NeedsApproval => Err(pubsub_error(Condition::NotAuthorized, "not-subscribed")),
            Access::NeedsPresenceSubscription => Err(presence_subscription_required()),
            Access::NeedsRosterGroup => Err(pubsub_error(Condition::NotAuthorized, "not-in-roster-group")),
            Access::Closed => Err(pubsub_error(Condition::NotAllowed, "closed-node")),
            Access::Forbidden => Err(Condition::Forbidden.into()),
        }
    }

    /// Whether `jid` has a subscription, or an affiliation other than outcast, with any node in this transaction.
    pub(crate) fn has_member(&self, jid: &Jid) -> bool {
        self.state
            .nodes
            .values()
            .any(|node| node.members.get(jid.bare_str()).is_some_and(|it| it.affiliation != Affiliation::Outcast))
    }

    /// Changes a JID's affiliation or subscriptions for a node. A member that is left with neither is removed.
    pub(super) fn change_member(
        &mut self,
        name: &str,
        jid: &Jid,
        change: impl FnOnce(&mut Member),
    ) -> Result<(), Refusal> {
        let bare = jid.to_bare();
        let limit = self.profile.limits.subscribers_max;
        let is_full = self.state.nodes.values().map(|node| node.members.len() as u64).sum::<u64>() >= limit;
        let node = self.node_mut(name)?;
        let before = node.members.get(&bare);
        let was_empty = node.members.is_empty();
        let mut member = before.cloned().unwrap_or_default();
        change(&mut member);
        if member == Member::default() {
            node.members.remove(&bare);
        } else if before.is_none() && is_full {
            return Err(pubsub_error(Condition::PolicyViolation, "too-many-subscriptions")
                .with_text(format!("The limit is {limit} subscribers and affiliates.")));
        } else {
            node.members.insert(bare.clone(), member);
        }
        // The stored node records whether it has any members, so it changes with the first member and with the last.
        self.has_node_changes |= node.members.is_empty() != was_empty;
        self.changed_members.insert(bare);
        Ok(())
    }
}

/// Reads the nodes and their members from the store.
async fn load_state(context: &mut Context<'_>, profile: &ServiceProfile) -> Result<State, StoreError> {
    let value = if profile.is_pep {
        context.read_value(NODES_KEY).await?
    } else {
        // The state will be cached, so no write of an earlier shard leader may arrive after it is read.
        context.wait_for_fence().await?;
        context.store().data(&context.account.jid, NODES_KEY).await?
    };
    let Some(value) = value else { return Ok(State::default()) };
    let list = parse_stored_xml(&value)?;
    let mut nodes: BTreeMap<_, _> = list.children().map(Node::parse).collect::<Result<_, _>>()?;
    let has_members = list.children().any(|node| node.attribute("members").is_some());
    if has_members {
        for (key, record) in context.store().data_with_prefix(&context.account.jid, MEMBER_KEY_PREFIX).await? {
            add_member_record(&mut nodes, &key, &record)?;
        }
    }
    Ok(State { nodes, total_item_bytes: None, is_stored: true })
}

/// Adds the memberships in one JID's stored record to the nodes that they name.
fn add_member_record(nodes: &mut BTreeMap<String, Node>, key: &str, record: &[u8]) -> Result<(), StoreError> {
    let jid = BareJid::parse(&key[MEMBER_KEY_PREFIX.len()..])
        .map_err(|error| StoreError::Broken(format!("{key}: {error}")))?;
    for element in parse_stored_xml(record)?.children() {
        let (name, member) = Member::parse(element)?;
        if let Some(node) = nodes.get_mut(&name) {
            node.members.insert(jid.clone(), member);
        }
    }
    Ok(())
}

//! The requests of administrators and of the service itself to nodes, and their XML encoding.

use schemars::JsonSchema;
use serde::Serialize;
use vesta_engine::admin_requests::GetAsOwner;
use vesta_engine::shard_request::{Children, Each, Encoded, Place, ShardRequest};
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::payload::disco;
use vesta_xmpp::{BareJid, Element, ns};

const INTERNAL_NAMESPACE: &str = "urn:vesta:pubsub";

vesta_engine::shard_requests! {
    pub(super) enum InternalRequest in INTERNAL_NAMESPACE;
    /// Ends a removed account's memberships.
    set Forget = "forget" { account: BareJid = "jid" } -> ();
    /// Erases an account as the node's creator.
    set Erase = "erase" { account: BareJid = "jid" } -> ();
}

vesta_engine::encoded! {
    pub(super) in INTERNAL_NAMESPACE;
    /// Routes a subscriber's presence to a node.
    Available = "available" { node: String = "node" }
}

vesta_engine::encoded! {
    pub(crate) in ns::PUBSUB_OWNER;
    Configure = "configure" { node: String = "node", form: Option<Form> = DataForm }
    Purge = "purge" { node: String = "node" }
    Delete = "delete" { node: String = "node" }
    Affiliations = "affiliations" { node: String = "node", rows: Vec<Affiliate> = Children }
    Subscriptions = "subscriptions" { node: String = "node", rows: Vec<Subscription> = Children }
    #[derive(Serialize, JsonSchema)]
    Affiliate = "affiliation" { member: String = "jid", affiliation: String = "affiliation" }
    #[derive(Serialize, JsonSchema)]
    Subscription = "subscription" { subscriber: String = "jid", state: String = "subscription" }
}

vesta_engine::encoded! {
    pub(super) in ns::PUBSUB;
    Retract = "retract" { node: String = "node", ids: Vec<String> = Each("item", "id") }
    Items = "items" { node: String = "node", max: Option<u32> = "max_items", rows: Vec<ItemRow> = Children }
    ItemRow = "item" { id: String = "id", payload: Vec<Element> = Children }
}

vesta_engine::encoded! {
    pub(crate) in ns::DISCO_ITEMS;
    NodeList = "query" { rows: Vec<NodeRow> = Children }
    #[derive(Serialize, JsonSchema)]
    NodeRow = "item" { node: String = "node", title: Option<String> = "name" }
}

/// Encodes an optional data form as an element's child.
struct DataForm;

impl Place<Option<Form>> for DataForm {
    fn write(self, form: &Option<Form>, element: Element) -> Element {
        element.with_children(form.iter().map(Form::to_element))
    }

    fn read(self, element: &Element) -> Option<Option<Form>> {
        element.children().next().map(Form::parse).transpose().ok()
    }
}

fn in_pubsub(action: Element) -> Element {
    Element::new(action.namespace(), "pubsub").with_child(action)
}

/// A `get` of XEP-0060. The response is the same element with its content.
pub(super) struct Get<T>(pub(super) T);

impl<T: Encoded> Encoded for Get<T> {
    fn encode(&self) -> Element {
        in_pubsub(self.0.encode())
    }

    fn decode(pubsub: &Element) -> Option<Self> {
        pubsub.children().find_map(T::decode).map(Self)
    }
}

impl<T: Encoded + Send + Sync> ShardRequest for Get<T> {
    type Response = Self;

    fn to_iq(&self) -> (bool, Element) {
        let is_set = false;
        (is_set, self.encode())
    }
}

/// A `set` of XEP-0060.
pub(crate) struct Set<T>(pub(crate) T);

impl<T: Encoded + Send + Sync> ShardRequest for Set<T> {
    type Response = ();

    fn to_iq(&self) -> (bool, Element) {
        let is_set = true;
        (is_set, in_pubsub(self.0.encode()))
    }
}

/// Creates the named node with a configuration (§8.1.3).
pub(super) struct Create(pub(super) String, pub(super) Form);

impl ShardRequest for Create {
    type Response = ();

    fn to_iq(&self) -> (bool, Element) {
        let Self(node, form) = self;
        let configure = Element::new(ns::PUBSUB, "configure").with_child(form.to_element());
        let create = Element::new(ns::PUBSUB, "create").with("node", node);
        let is_set = true;
        (is_set, in_pubsub(create).with_child(configure))
    }
}

/// Lists the nodes of an account (§5.2).
pub(crate) struct ListNodes;

impl ShardRequest for ListNodes {
    type Response = NodeList;

    fn to_iq(&self) -> (bool, Element) {
        let is_set = false;
        (is_set, disco::Items::default().to_element())
    }
}

/// A request to an account's personal nodes, on behalf of its user.
pub(crate) struct AsOwner<R>(pub(crate) R);

impl<R: ShardRequest> ShardRequest for AsOwner<R> {
    type Response = R::Response;

    fn to_iq(&self) -> (bool, Element) {
        let (is_set, query) = self.0.to_iq();
        (is_set, GetAsOwner { query }.encode())
    }
}

//! A node, its members, and their stored form.
//!
//! | key in the account or entity | value |
//! |---|---|
//! | [`NODES_KEY`] | its nodes, with their options |
//! | `pubsub:member:{bare JID}` | that JID's affiliations and subscriptions, so that the service finds them by key |
//! | `pubsub:creator:{bare JID}` | nothing; counts a JID's nodes in the service |
//! | collection `pubsub:{node}` | the items |

use std::collections::BTreeMap;

use vesta_engine::store::ItemEntry;
use vesta_engine::{StoreError, Timestamp};
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::{BareJid, Element, Jid, ns};

use super::access::Affiliation;
use super::options::Options;

/// The key of the value that lists an account's or entity's nodes.
///
/// The database triggers of the table `catalog_entries` also name this key, and rely on the length of a node's internal
/// localpart.
pub(crate) const NODES_KEY: &str = "pubsub";
/// The key of a member record is this prefix, followed by the bare JID of the member.
pub(super) const MEMBER_KEY_PREFIX: &str = "pubsub:member:";

pub(super) fn member_key(jid: &Jid) -> String {
    [MEMBER_KEY_PREFIX, jid.bare_str()].concat()
}

/// Whether a stored member record contains only bans.
pub(super) fn is_ban(record: &[u8]) -> bool {
    let is_outcast = |node: &Element| {
        Member::parse(node).is_ok_and(|(_, it)| it.affiliation == Affiliation::Outcast && it.subscriptions.is_empty())
    };
    let Ok(record) = Element::parse(record) else { return false };
    record.children().all(is_outcast)
}

pub(super) fn creator_key(jid: &Jid) -> String {
    format!("pubsub:creator:{}", jid.bare_str())
}

pub(crate) fn item_collection(node: &str) -> String {
    format!("pubsub:{node}")
}

/// A node as it is held in memory. Its items stay in the store.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) options: Options,
    pub(super) creator: BareJid,
    pub(super) created_at: Timestamp,
    pub(super) members: BTreeMap<BareJid, Member>,
    /// The stored items, oldest first. `None` until they are needed.
    pub(super) item_index: Option<Vec<ItemEntry>>,
    /// The cached notification of the newest item. `None` means that nothing is cached, and `Some(None)` means that the
    /// node is known to have no item.
    pub(super) last_item: Option<Option<LastItem>>,
}

/// A node's newest item, ready to be sent.
#[derive(Clone, Debug)]
pub(super) struct LastItem {
    pub(super) published_at: Timestamp,
    pub(super) publisher: Option<Jid>,
    /// The children of the notification.
    pub(super) content: bytes::Bytes,
}

/// A bare JID's affiliation with one node, and its subscriptions to that node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) affiliation: Affiliation,
    pub(super) subscriptions: Vec<Subscription>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Subscription {
    pub(super) jid: Jid,
    /// Whether the subscription awaits an owner's approval.
    pub(super) is_pending: bool,
    /// Whether the subscriber got the subscription only as an administrator of all nodes. It then gives no access of
    /// its own, so it has no effect once the settings no longer list the subscriber.
    pub(super) is_by_administrator: bool,
    /// The option `pubsub#deliver`.
    pub(super) delivery_enabled: bool,
    /// The option `pubsub#expire`.
    pub(super) expires_at: Option<DateTime>,
}

impl Subscription {
    pub(super) fn new(jid: Jid, is_pending: bool) -> Self {
        Self { jid, is_pending, is_by_administrator: false, delivery_enabled: true, expires_at: None }
    }

    pub(super) fn has_expired(&self, now: Timestamp) -> bool {
        self.expires_at.is_some_and(|expires| expires <= DateTime::from_unix_ms(now.0))
    }

    pub(super) fn is_active(&self, now: Timestamp) -> bool {
        !self.is_pending && !self.has_expired(now)
    }

    pub(super) fn to_element(&self, namespace: &str, node: Option<&str>) -> Element {
        let state = if self.is_pending { "pending" } else { "subscribed" };
        let element =
            Element::new(namespace, "subscription").with_optional("node", node).with("jid", self.jid.as_str());
        element.with("subscription", state).with_optional("expiry", self.expires_at.map(|it| it.to_string()))
    }
}

impl Member {
    /// Builds the stored form of this membership in the named node.
    pub(super) fn to_element(&self, node: &str) -> Element {
        let subscription = |it: &Subscription| {
            it.to_element("", None)
                .with_optional("muted", (!it.delivery_enabled).then_some("true"))
                .with_optional("administrator", it.is_by_administrator.then_some("true"))
        };
        let element = Element::new("", "node").with("name", node).with("affiliation", self.affiliation.name());
        element.with_children(self.subscriptions.iter().map(subscription))
    }

    /// Parses one child of a JID's stored memberships into the node's name and the JID's membership in that node.
    pub(super) fn parse(element: &Element) -> Result<(String, Self), StoreError> {
        Self::parse_valid(element).ok_or_else(|| StoreError::Broken("a stored pubsub member is invalid".into()))
    }

    /// Like `parse`, but returns `None` if the element is invalid.
    fn parse_valid(element: &Element) -> Option<(String, Self)> {
        let affiliation = Affiliation::from_name(element.attribute("affiliation")?)?;
        let node_name = element.attribute("name")?.to_owned();
        let subscriptions = element.children().map(parse_stored_subscription).collect::<Option<_>>()?;
        Some((node_name, Self { affiliation, subscriptions }))
    }
}

/// Parses a subscription as `Member::to_element` writes it. Returns `None` if it is invalid.
fn parse_stored_subscription(element: &Element) -> Option<Subscription> {
    Some(Subscription {
        jid: Jid::parse(element.attribute("jid")?).ok()?,
        is_pending: element.attribute("subscription")? == "pending",
        is_by_administrator: element.attribute("administrator").is_some(),
        delivery_enabled: element.attribute("muted").is_none(),
        expires_at: element.attribute("expiry").and_then(DateTime::parse),
    })
}

impl Node {
    pub(super) fn last_item_bytes(&self) -> usize {
        match &self.last_item {
            Some(Some(item)) => item.content.len(),
            Some(None) | None => 0,
        }
    }

    /// The approximate memory use.
    pub(super) fn memory_bytes(&self) -> usize {
        const NODE_OVERHEAD_BYTES: usize = 1024;
        const MEMBER_OVERHEAD_BYTES: usize = 384;
        let index: usize = self.item_index.iter().flatten().map(|entry| size_of::<ItemEntry>() + entry.key.len()).sum();
        NODE_OVERHEAD_BYTES
            + self.options.stored_bytes()
            + self.members.len() * MEMBER_OVERHEAD_BYTES
            + index
            + self.last_item_bytes()
    }

    /// Whether the bare JID of `jid`, or any of its resources, has an active subscription.
    pub(super) fn is_subscribed(&self, jid: &Jid, now: Timestamp) -> bool {
        self.members.get(jid.bare_str()).is_some_and(|member| member.subscriptions.iter().any(|it| it.is_active(now)))
    }

    /// Like `is_subscribed`, but an administrator's own subscription does not count.
    pub(super) fn has_approved_subscription(&self, jid: &Jid, now: Timestamp) -> bool {
        let Some(member) = self.members.get(jid.bare_str()) else { return false };
        member.subscriptions.iter().any(|it| it.is_active(now) && !it.is_by_administrator)
    }

    /// The unexpired subscription of exactly this JID. It may be pending.
    pub(super) fn subscription(&self, jid: &Jid, now: Timestamp) -> Option<&Subscription> {
        self.members.get(jid.bare_str())?.subscriptions.iter().find(|it| it.jid == *jid && !it.has_expired(now))
    }

    /// The owners that are stored as members. A personal node has none.
    pub(super) fn owners(&self) -> impl Iterator<Item = &BareJid> {
        self.members.iter().filter(|(_, member)| member.affiliation == Affiliation::Owner).map(|(jid, _)| jid)
    }

    /// Builds the stored form of the node. It only records whether there are members, which are stored separately.
    pub(super) fn to_element(&self, name: &str) -> Element {
        let element = Element::new("", "node")
            .with("name", name)
            .with("creator", self.creator.as_str())
            .with("created", self.created_at.0.to_string());
        element
            .with_optional("members", (!self.members.is_empty()).then_some("true"))
            .with_child(self.options.to_non_default_form().to_element())
    }

    /// Parses a stored node into its name and the node, without its members.
    pub(super) fn parse(element: &Element) -> Result<(String, Self), StoreError> {
        Self::parse_valid(element).ok_or_else(|| StoreError::Broken("a stored pubsub node is invalid".into()))
    }

    /// Like `parse`, but returns `None` if the element is invalid.
    fn parse_valid(element: &Element) -> Option<(String, Self)> {
        let form = Form::parse(element.child(ns::DATA_FORMS, "x")?).ok()?;
        let options = Options::default().with_form_applied(&form).ok()?;
        let creator = BareJid::parse(element.attribute("creator")?).ok()?;
        let created_at = Timestamp(element.attribute("created")?.parse().ok()?);
        let name = element.attribute("name")?.to_owned();
        let node = Self { options, creator, created_at, members: BTreeMap::new(), item_index: None, last_item: None };
        Some((name, node))
    }
}

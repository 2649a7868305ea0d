//! XEP-0492: Chat Notification Settings (version 0.2.0).
//!
//! Clients keep the settings in PEP, and push and the inbox read them. A room's `<notify/>` is an extension of its
//! bookmark (XEP-0402). The XEP names no place for other chats, so theirs is an item of a private node, with the chat's
//! bare JID as its id.
//!
//! `mentions` decides whether a message mentions the user. `rename` moves the setting for a renamed contact.

mod mentions;
mod rename;

use std::collections::BTreeMap;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Context, Hooks, Order};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::{Account, StoreError};
use vesta_xmpp::{BareJid, Element};

use crate::manifest::{Manifest, SettingsPlace};
use crate::xep0060_pubsub::stored::load_items;
use crate::xep0060_pubsub::{Item, Preset};
use crate::xep0163_pep::{Conversions, Pep};
use crate::xep0402_bookmarks::NATIVE_NODE as BOOKMARKS_NODE;

pub(crate) use self::mentions::is_mentioned;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "messages", section: "push", rank: 2 }]);

/// The XEP whose settings this module reads. It gives a server no part, so the manual lists it among the XEPs between
/// clients.
pub const SPEC: Spec = Spec {
    number: 492,
    title: "Chat notification settings",
    version: "0.2.0",
    status: Status::Complete,
    since: "0.1.2",
    note: "",
};

const NAME: &str = "notification_settings";
/// The XEP's namespace, and the name of the private node.
const NAMESPACE: &str = "urn:xmpp:notification-settings:1";
/// The namespace of version 0.1.0, which released clients still write.
const OLD_NAMESPACE: &str = "urn:xmpp:notification-settings:0";
/// The PEP nodes that hold settings.
const NODES: [&str; 2] = [BOOKMARKS_NODE, NAMESPACE];
/// The default options of the private node: only its owner reads it, and it keeps as many items as PEP allows.
const PRIVATE_NODE_PRESET: Preset =
    &[("access_model", "whitelist"), ("max_items", "max"), ("send_last_published_item", "never")];
/// A `BTreeMap`'s nodes may be half empty, so a cache's size estimate counts each entry's fixed size twice.
const MAP_OVERHEAD_FACTOR: usize = 2;

/// Key `notification_settings`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    // A host with a push app or with the inbox always has this module, whatever the value of `enabled`.
    /// Enables muting at a host that has neither a push app nor the inbox. Each of those includes it.
    pub enabled: bool,
}

/// The module that lets users mute conversations.
pub struct NotificationSettings(pub(crate) Arc<Pep>);

impl Module for NotificationSettings {
    fn name(&self) -> &'static str {
        NAME
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    /// PEP handles all requests, and the XEP defines no disco feature.
    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.account_renamed(Order::Changes, self);
    }
}

/// Tells PEP how to treat the nodes that hold settings. Each rule is a pair of a node's name and what applies to it.
pub(crate) fn add_conversions(conversions: &mut Conversions) {
    let private_node = NAMESPACE;
    conversions.presets.push((private_node, PRIVATE_NODE_PRESET));
    conversions.item_checks.push((private_node, check_item));
    for node in NODES {
        conversions.derived_caches.push((node, forget_cached_settings));
    }
}

/// Drops the settings that `load` has cached. PEP calls this when a node with settings changes.
fn forget_cached_settings(account: &mut Account) {
    account.forget_cached::<Arc<Settings>>();
}

/// Checks an `<item/>` that a client publishes to the private node. The error is the text for that client.
fn check_item(item: &Element) -> Result<(), &'static str> {
    let id = item.attribute("id").unwrap_or_default();
    BareJid::parse(id).map_err(|_| "The item's id must be the bare JID of a contact or room.")?;
    let notify = item.children().next().and_then(notify_element);
    let notify = notify.ok_or("The payload must be <notify xmlns='urn:xmpp:notification-settings:1'/>.")?;
    let mut settings = notify.children().filter(|it| it.namespace() == notify.namespace());
    let is_valid = settings.all(|it| ["always", "on-mention", "never", "advanced"].contains(&it.name()));
    if !is_valid {
        return Err("A setting must be <always/>, <on-mention/> or <never/>.");
    }
    Ok(())
}

/// Whether the item with this node and id is a setting for the conversation with `contact`.
pub(crate) fn is_setting_for(node: &str, id: &str, contact: &BareJid) -> bool {
    node == NAMESPACE && BareJid::parse(id).is_ok_and(|it| it == *contact)
}

/// Which messages of a conversation cause a notification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Level {
    Always,
    OnMention,
    Never,
}

/// The service discovery identities of the devices that get push notifications.
#[derive(Clone, Copy)]
pub(crate) enum ClientType {
    Phone,
    Web,
}

/// A conversation's setting for each type of client.
#[derive(Clone, Copy)]
struct Levels {
    phone: Level,
    web: Level,
    /// For a client that has no setting for its own type.
    other: Level,
}

/// An account's settings, by the bare JID of the contact or room.
#[derive(Default)]
pub(crate) struct Settings(BTreeMap<String, Levels>);

impl Settings {
    /// If both nodes have a setting for a conversation, the newer one applies.
    fn from_items(mut items: Vec<Item>) -> Self {
        items.sort_by_key(|item| item.published_at);
        Self(items.iter().filter_map(parse_item).collect())
    }

    /// The level of a conversation for a type of client. A conversation without a setting always notifies.
    pub(crate) fn level(&self, conversation: &str, client: ClientType) -> Level {
        let Some(levels) = self.0.get(conversation) else { return Level::Always };
        match client {
            ClientType::Phone => levels.phone,
            ClientType::Web => levels.web,
        }
    }

    /// Whether a message without a mention causes no notification on a client that has no setting for its own type.
    ///
    /// A private conversation with an occupant has the address `ROOM/NICKNAME`. It is muted only if the room is set to
    /// `<never/>`.
    pub(crate) fn is_muted(&self, conversation: &str) -> bool {
        match conversation.split_once('/') {
            Some((room, _nickname)) => self.0.get(room).is_some_and(|levels| levels.other == Level::Never),
            None => self.0.get(conversation).is_some_and(|levels| levels.other != Level::Always),
        }
    }

    /// An estimate of the memory that the settings take.
    fn size_bytes(&self) -> usize {
        let entry_bytes = MAP_OVERHEAD_FACTOR * size_of::<(String, Levels)>();
        let map_bytes: usize = self.0.keys().map(|jid| jid.len() + entry_bytes).sum();
        size_of::<Self>() + map_bytes
    }
}

/// The conversation that an item names, and its levels. `None` if the item has no setting, or its id is no bare JID.
fn parse_item(item: &Item) -> Option<(String, Levels)> {
    let notify = notify_element(item.payload.as_ref()?)?;
    let conversation = BareJid::parse(&item.id).ok()?;
    let unknown_client_type = None;
    let levels = Levels {
        phone: select_level(notify, Some("phone")),
        web: select_level(notify, Some("web")),
        other: select_level(notify, unknown_client_type),
    };
    Some((conversation.to_string(), levels))
}

/// Finds the `<notify/>` in an item's payload. A bookmark has it among its extensions. In the private node, it is the
/// payload itself.
fn notify_element(payload: &Element) -> Option<&Element> {
    if let Some(extensions) = payload.child(BOOKMARKS_NODE, "extensions") {
        return extensions.child(NAMESPACE, "notify").or_else(|| extensions.child(OLD_NAMESPACE, "notify"));
    }
    let is_notify = payload.is(NAMESPACE, "notify") || payload.is(OLD_NAMESPACE, "notify");
    is_notify.then_some(payload)
}

/// The clients to which a setting applies, from the least specific to the most specific.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Specificity {
    AnyIdentity,
    AnyClient,
    OneClientType,
}

/// The level of the most specific setting that matches a client's identity (§3).
fn select_level(notify: &Element, client_type: Option<&str>) -> Level {
    let settings = notify.children().filter(|it| it.namespace() == notify.namespace());
    let matching = settings.filter_map(|setting| match_setting(setting, client_type));
    let most_specific = matching.max_by_key(|(specificity, _)| *specificity);
    most_specific.map_or(Level::Always, |(_, level)| level)
}

/// Reads a child of `<notify/>`. `None` if the child is no setting, or is a setting for other clients.
fn match_setting(setting: &Element, client_type: Option<&str>) -> Option<(Specificity, Level)> {
    let level = match setting.name() {
        "always" => Level::Always,
        "on-mention" => Level::OnMention,
        "never" => Level::Never,
        _ => return None,
    };
    // Version 0.1.0 of the XEP names a type of client in `client-type`. Version 0.2.0 has two attributes in its place,
    // for the category and the type of a service discovery identity.
    let (category, kind) = match setting.attribute("client-type") {
        Some(kind) => (Some("client"), Some(kind)),
        None => (setting.attribute("identity-category"), setting.attribute("identity-type")),
    };
    let specificity = match (category, kind) {
        (None, None) => Specificity::AnyIdentity,
        (Some("client"), None) => Specificity::AnyClient,
        (Some("client"), Some(kind)) if Some(kind) == client_type => Specificity::OneClientType,
        _ => return None,
    };
    Some((specificity, level))
}

/// Loads the settings of the context's account. They stay cached until one of their nodes changes.
pub(crate) async fn load(context: &mut Context<'_>) -> Result<Arc<Settings>, StoreError> {
    if !context.hooks.has_module(NAME) {
        return Ok(Arc::default());
    }
    if let Some(settings) = context.account.cached::<Arc<Settings>>() {
        return Ok(settings.clone());
    }
    let settings = Arc::new(Settings::from_items(load_items(context, &NODES).await?));
    context.account.cache_sized(settings.clone(), settings.size_bytes());
    Ok(settings)
}

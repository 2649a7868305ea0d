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
use crate::xep0060_pubsub::Item;
use crate::xep0060_pubsub::stored::load_items;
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
const NODES: [&str; 2] = [BOOKMARKS_NODE, NAMESPACE];

/// Key `notification_settings`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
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

pub(crate) fn add_conversions(conversions: &mut Conversions) {
    conversions.presets.push((
        NAMESPACE,
        &[("access_model", "whitelist"), ("max_items", "max"), ("send_last_published_item", "never")],
    ));
    conversions.item_checks.push((NAMESPACE, check_item));
    for node in NODES {
        conversions.derived_caches.push((node, Account::forget_cached::<Arc<Settings>>));
    }
}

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
    other: Level,
}

/// An account's settings, by the bare JID of the contact or room.
#[derive(Default)]
pub(crate) struct Settings(BTreeMap<String, Levels>);

impl Settings {
    /// If both nodes have a setting for a conversation, the newer one applies.
    fn from_items(mut items: Vec<Item>) -> Self {
        items.sort_by_key(|item| item.published_at);
        let entry = |item: &Item| {
            let notify = notify_element(item.payload.as_ref()?)?;
            let [phone, web, other] = [Some("phone"), Some("web"), None].map(|it| select_level(notify, it));
            Some((BareJid::parse(&item.id).ok()?.to_string(), Levels { phone, web, other }))
        };
        Self(items.iter().filter_map(entry).collect())
    }

    pub(crate) fn level(&self, conversation: &str, client: ClientType) -> Level {
        self.0.get(conversation).map_or(Level::Always, |levels| match client {
            ClientType::Phone => levels.phone,
            ClientType::Web => levels.web,
        })
    }

    /// Whether an ordinary message causes no notification on a client that has no setting for its own type. Only a
    /// room's `<never/>` also mutes its private messages.
    pub(crate) fn is_muted(&self, conversation: &str) -> bool {
        match conversation.split_once('/') {
            Some((room, _)) => self.0.get(room).is_some_and(|levels| levels.other == Level::Never),
            None => self.0.get(conversation).is_some_and(|levels| levels.other != Level::Always),
        }
    }
}

fn notify_element(payload: &Element) -> Option<&Element> {
    [NAMESPACE, OLD_NAMESPACE].into_iter().find_map(|namespace| match payload.child(BOOKMARKS_NODE, "extensions") {
        Some(extensions) => extensions.child(namespace, "notify"),
        None => payload.is(namespace, "notify").then_some(payload),
    })
}

/// The most specific setting that matches a client's identity (§3).
fn select_level(notify: &Element, client_type: Option<&str>) -> Level {
    let with_specificity = |setting: &Element| {
        let level = match setting.name() {
            "always" => Level::Always,
            "on-mention" => Level::OnMention,
            "never" => Level::Never,
            _ => return None,
        };
        let identity = match setting.attribute("client-type") {
            Some(kind) => (Some("client"), Some(kind)),
            None => (setting.attribute("identity-category"), setting.attribute("identity-type")),
        };
        match identity {
            (None, None) => Some((0, level)),
            (Some("client"), None) => Some((1, level)),
            (Some("client"), kind) if kind == client_type => Some((2, level)),
            _ => None,
        }
    };
    let settings = notify.children().filter(|it| it.namespace() == notify.namespace()).filter_map(with_specificity);
    settings.max_by_key(|(specificity, _)| *specificity).map_or(Level::Always, |(_, level)| level)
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
    let bytes: usize = settings.0.keys().map(|jid| jid.len() + 2 * size_of::<(String, Levels)>()).sum();
    context.account.cache_sized(settings.clone(), size_of::<Settings>() + bytes);
    Ok(settings)
}

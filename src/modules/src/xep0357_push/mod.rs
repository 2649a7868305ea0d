//! XEP-0357: Push Notifications (version 0.4.1).
//!
//! A push registration belongs to the resource that made it. Its app server is notified of each message unless that
//! client has an active session. This includes room messages, call proposals (XEP-0353), and messages that were
//! unacknowledged when the connection was lost.
//!
//! A session whose resource has a push registration may hibernate (stay resumable for days without a connection), so a
//! sleeping phone stays in its rooms.
//!
//! Notifications are best effort. A registration is removed after `errors_max` consecutive permanent errors from the
//! app server, when the account's logins are invalidated (as by a password change), or when its device is revoked.
//!
//! A host with apps of its own also has a built-in app server, `push.DOMAIN`. Its devices are part of the account's
//! registrations, and the account passes their notifications directly to the gateway.
//!
//! | file | subject |
//! |---|---|
//! | `registration`, `stored` | a registration; an account's list of them |
//! | `summary` | which messages cause a notification, and what it says |
//! | `history` | a registration's rate limit and deduplication |
//! | `traces` | the traces that later notifications continue |
//! | `third_party` | publishing to another app server |
//! | `app_server` | the built-in app server's devices |
//! | `notifier`, `badge` | selecting the registrations to notify; the unread count |
//! | `cancellation` | dropping the queued notifications of a removed device or a retracted message |
//! | `requests` | `<enable/>`, `<disable/>` and revocation |
//! | `ad_hoc`, `service` | the registration commands; the address `push.DOMAIN` |
//! | `commands`, `user_devices` | the administrators' commands |

mod ad_hoc;
mod app_server;
mod badge;
mod cancellation;
pub(crate) mod commands;
mod history;
mod notifier;
mod registration;
mod requests;
mod room_titles;
mod service;
mod stored;
mod summary;
#[cfg(test)]
mod tests;
mod third_party;
mod traces;
pub(crate) mod user_devices;

use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Hooks, Order, Scope};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::push::SharedGateway;

use self::app_server::AppServer;
use self::notifier::Notifier;
use self::requests::Requests;
use crate::manifest::{ConsolePage, Manifest, SettingsPlace};

pub(crate) use self::badge::unread_total_changed;
pub(crate) use self::stored::STORAGE_KEY;
pub use self::stored::count_enabled_devices;

pub(crate) const MANIFEST: Manifest = Manifest::new(&[
    SettingsPlace { prefix: "", topic: "messages", section: "push", rank: 1 },
    SettingsPlace { prefix: "subdomain", topic: "apps", section: "native-push", rank: 21 },
    SettingsPlace { prefix: "share_tokens", topic: "apps", section: "native-push", rank: 22 },
])
.with_events(&["deferred", "dropped", "failed", "muted", "queued", "registered", "sent", "unregistered"])
.with_ranges(&[("registrations_max", 1..=u32::MAX as i128)])
.with_pages(&[ConsolePage { name: "apps", section: "integrations", rank: 31, command: "push.apps", detail_pages: &[] }])
.with_declarations(|it| {
    user_devices::declare(it);
    commands::declare(it);
});

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 357,
    title: "Push Notifications",
    version: "0.4.1",
    status: Status::Complete,
    since: "0.1.1",
    note: "the user's server, and an app server for APNs, FCM and Web Push; no message text by default",
};

const NAMESPACE: &str = "urn:xmpp:push:0";

/// Key `push`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module.
    pub enabled: bool,
    /// Tells third-party app servers who sent the message.
    pub include_sender: bool,
    /// Tells third-party app servers the first 200 characters of an unencrypted message.
    pub include_body: bool,
    /// Sent in place of a message's text, because some app servers for iOS wake the app only for a notification with a
    /// text. Empty sends none.
    pub body_placeholder: String,
    /// A registration is removed after this many permanent errors in a row from its app server.
    pub errors_max: u32,
    /// Most registrations per account. A further one replaces the oldest.
    pub registrations_max: usize,
    /// The built-in app server's address is `SUBDOMAIN.DOMAIN`. It exists only at a host that has an app in
    /// `push.apps`.
    pub subdomain: String,
    /// Lets several accounts register one device token, for apps that stay logged in to several accounts. Otherwise the
    /// account that registers a token takes it over.
    pub share_tokens: bool,
    /// The connection to the push providers, if the host has an app.
    #[serde(skip)]
    pub gateway: Option<SharedGateway>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: true,
            include_sender: false,
            include_body: false,
            body_placeholder: "New message".into(),
            errors_max: 16,
            registrations_max: 10,
            subdomain: "push".into(),
            share_tokens: false,
            gateway: None,
        }
    }
}

/// The push notifications module.
pub struct Push(pub Config);

impl Module for Push {
    fn name(&self) -> &'static str {
        "push"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        let app_server = AppServer::new(&self.0, &hooks.host().domain).map(Arc::new);
        let requests =
            Arc::new(Requests { registrations_max: self.0.registrations_max, app_server: app_server.clone() });
        let notifier = Arc::new(Notifier { config: Arc::new(self.0.clone()), room_titles: Arc::default() });
        hooks.account.feature(NAMESPACE);
        hooks.iq_set(NAMESPACE, "enable", Scope::OwnAccount, requests.clone());
        hooks.iq_set(NAMESPACE, "disable", Scope::OwnAccount, requests.clone());
        hooks.access_revoked(Order::Changes, requests);
        hooks.session_activity(Order::Copies, notifier.clone());
        hooks.watcher(notifier.clone());
        commands::register(hooks);
        if let Some(app_server) = app_server {
            hooks.session_available(Order::Copies, notifier.clone());
            hooks.signal(badge::CHANGE_SIGNAL, notifier);
            cancellation::register(hooks, app_server.gateway.clone());
            service::register(hooks, app_server);
        }
    }
}

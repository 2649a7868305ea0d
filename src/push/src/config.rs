//! The table `[push]`. The doc comments become the generated configuration file.

use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_common::address::IpRange;
use vesta_common::quantity::{Period, Size};
use vesta_common::secret::Hidden;
use vesta_xmpp::jid::prepare_domain;

/// The longest lifetime that FCM accepts.
const TTL_MAX: Duration = Duration::from_secs(28 * 24 * 3600);
const QUEUE_BYTES_MIN: u64 = 64 << 10;

/// Push notifications for the operator's own apps.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "NativePush")]
pub struct Config {
    /// Private address ranges that users' Web Push endpoints may have, such as `["10.0.8.7"]` for a push service of
    /// your own.
    pub(crate) allow_private: Vec<IpRange>,
    /// Most notifications that wait at one router, per app and provider. Beyond that, the oldest is dropped.
    pub(crate) queue_notifications: usize,
    /// Most memory for those notifications.
    pub(crate) queue_size: Size,
    /// The apps. A host with an app has the service `push.DOMAIN`.
    pub(crate) apps: Vec<AppConfig>,
}

impl Default for Config {
    fn default() -> Self {
        Self { allow_private: Vec::new(), queue_notifications: 100_000, queue_size: Size(64 << 20), apps: Vec::new() }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct AppConfig {
    /// The name with which clients register: up to 64 letters, digits, dots, hyphens and underscores.
    pub name: String,
    /// The virtual hosts whose users may register. Default: all.
    pub hosts: Vec<String>,
    /// What a notification reveals: `none`, `sender` (the default), or `full`, which adds the message's text.
    pub content: Disclosure,
    /// A message's notification replaces an earlier one with the same key, such as `"{conversation}"`. Default: none.
    pub collapse_key: String,
    /// How long Vesta and the provider try to deliver a notification. Default: 1 day.
    pub ttl: Period,
    /// The same for a call. Default: 30 seconds.
    pub call_ttl: Period,
    /// A table for Apple devices: `team_id`, `key_id`, `topic`, `private_key_file`, and optionally `sandbox` and
    /// `templates`.
    pub apns: Option<ApnsConfig>,
    /// A table for Firebase Cloud Messaging: `service_account_file`, and optionally `templates`.
    pub fcm: Option<FcmConfig>,
    /// A table for browsers: `subject`, `private_key_file`, and optionally `templates`.
    pub webpush: Option<WebPushConfig>,
}

impl Default for AppConfig {
    fn default() -> Self {
        Self {
            name: String::new(),
            hosts: Vec::new(),
            content: Disclosure::Sender,
            collapse_key: String::new(),
            ttl: Period::from_secs(24 * 3600),
            call_ttl: Period::from_secs(30),
            apns: None,
            fcm: None,
            webpush: None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Disclosure {
    /// Only the kind, the id and the unread count.
    None,
    /// Also the account, the sender and the conversation.
    Sender,
    /// Also the message's text.
    Full,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ApnsConfig {
    /// The id of the Apple developer team.
    pub team_id: String,
    /// The id of the signing key.
    pub key_id: Option<String>,
    /// File that contains the key's id, instead of `key_id`. Reloaded when it changes.
    pub key_id_file: Option<PathBuf>,
    /// The app's bundle id.
    pub topic: String,
    /// The signing key, as PEM.
    pub private_key: Option<Hidden>,
    /// The `.p8` file with the signing key. Reloaded when it changes.
    pub private_key_file: Option<PathBuf>,
    /// Environment variable that contains the signing key.
    pub private_key_variable: Option<String>,
    /// Uses Apple's development environment.
    pub sandbox: bool,
    /// Replaces Apple's URL.
    pub url: Option<String>,
    /// PEM file with the CAs to trust, instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// The payloads.
    pub templates: TemplateConfig,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct FcmConfig {
    /// The service account's key, as JSON.
    pub service_account: Option<Hidden>,
    /// The JSON file with the service account's key. Reloaded when it changes.
    pub service_account_file: Option<PathBuf>,
    /// Environment variable that contains the service account's key.
    pub service_account_variable: Option<String>,
    /// Replaces Google's URL.
    pub url: Option<String>,
    /// PEM file with the CAs to trust, instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// The payloads.
    pub templates: TemplateConfig,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct WebPushConfig {
    /// A `mailto:` or `https:` address at which push services can contact the operator.
    pub subject: String,
    /// The VAPID key, as PEM or base64url.
    pub private_key: Option<Hidden>,
    /// File that contains the VAPID key. Reloaded when it changes.
    pub private_key_file: Option<PathBuf>,
    /// Environment variable that contains the VAPID key.
    pub private_key_variable: Option<String>,
    /// PEM file with the CAs to trust, instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// The payloads.
    pub templates: TemplateConfig,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TemplateConfig {
    /// JSON for a message.
    pub message: Option<String>,
    /// JSON for a call.
    pub call: Option<String>,
    /// JSON for a changed unread count.
    pub badge: Option<String>,
    /// JSON that wakes the app without an alert.
    pub background: Option<String>,
}

impl Config {
    /// Checks the keys that do not depend on a provider.
    pub(crate) fn validate(&self) -> Result<(), String> {
        if self.queue_notifications == 0 {
            return Err("queue_notifications: set at least 1".into());
        }
        if self.queue_size.0 < QUEUE_BYTES_MIN {
            return Err("queue_size: set at least 64 KiB".into());
        }
        for (index, app) in self.apps.iter().enumerate() {
            if self.apps[..index].iter().any(|earlier| earlier.name == app.name) {
                return Err(app.error("name: two apps have it; rename one"));
            }
            app.validate().map_err(|reason| app.error(&reason))?;
        }
        Ok(())
    }
}

impl AppConfig {
    pub fn error(&self, reason: &str) -> String {
        format!("the app {:?}: {reason}", self.name)
    }

    pub fn serves(&self, host: &str) -> bool {
        self.hosts.is_empty() || self.hosts.iter().any(|listed| prepare_domain(listed).is_ok_and(|it| it == host))
    }

    fn validate(&self) -> Result<(), String> {
        if !is_identifier(&self.name) || self.name.len() > 64 {
            return Err("name: use 1 to 64 letters, digits, dots, hyphens and underscores".into());
        }
        if let Some(host) = self.hosts.iter().find(|host| prepare_domain(host).is_err()) {
            return Err(format!("hosts: {host:?} is not a domain"));
        }
        for (key, ttl) in [("ttl", self.ttl), ("call_ttl", self.call_ttl)] {
            if !(Duration::from_secs(1)..=TTL_MAX).contains(&ttl.0) {
                return Err(format!("{key}: set 1 second to 28 days"));
            }
        }
        if self.apns.is_none() && self.fcm.is_none() && self.webpush.is_none() {
            return Err("add a table [push.apps.apns], [push.apps.fcm] or [push.apps.webpush]".into());
        }
        Ok(())
    }
}

/// Whether `text` is not empty, and has only ASCII letters, digits, dots, hyphens and underscores.
pub(crate) fn is_identifier(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}

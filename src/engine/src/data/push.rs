//! The port through which the push module reaches APNs, FCM and Web Push services.

use std::fmt::{self, Debug};
use std::sync::Arc;

use async_trait::async_trait;
use vesta_xmpp::{BareJid, Element};

use super::time::Timestamp;

/// The namespace of the administrative request that reports a [`DeadToken`].
pub const FEEDBACK_NAMESPACE: &str = "urn:vesta:push:feedback:0";

/// Sends notifications to the apps of one virtual host.
#[async_trait]
pub trait PushGateway: Debug + Send + Sync {
    /// The host's apps, once for each of their platforms.
    fn apps(&self) -> Vec<App>;

    /// This router's delivery statistics for an app. `Apns` and `ApnsVoip` are counted together.
    fn health(&self, _app: &App) -> Health {
        Health::default()
    }

    /// Checks a device before it is registered, and returns it in canonical form. It may wait a few seconds for DNS.
    ///
    /// # Errors
    /// The reason for the refusal, as a sentence for the client.
    async fn check_device(&self, device: Device) -> Result<Device, String>;

    /// Queues a notification without blocking. The gateway retries, and counts what it has to drop.
    fn send(&self, notification: Notification);

    /// Like [`PushGateway::send`], for a message from the room with this title.
    fn send_from_room(&self, notification: Notification, _title: String) {
        self.send(notification);
    }

    /// Drops the account's obsolete notifications that are queued, and does not retry those in flight.
    fn cancel(&self, _account: &BareJid, _is_obsolete: &dyn Fn(&Notification) -> bool) {}

    /// Makes one attempt that bypasses the queue, and waits for the response. For an administrator's test.
    ///
    /// # Errors
    /// The reason why the provider did not accept the notification.
    async fn send_now(&self, notification: Notification) -> Result<(), String>;
}

/// A host's gateway in a module's configuration. Equal only to its clones.
#[derive(Clone, Debug)]
pub struct SharedGateway(pub Arc<dyn PushGateway>);

impl PartialEq for SharedGateway {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for SharedGateway {}

/// The service that issued a device's token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Platform {
    /// The Apple Push Notification service.
    Apns,
    /// APNs with a PushKit token, which receives only calls.
    ApnsVoip,
    /// Firebase Cloud Messaging.
    Fcm,
    /// A browser's push service (RFC 8030).
    WebPush,
}

impl Platform {
    /// All platforms.
    pub const ALL: [Self; 4] = [Self::Apns, Self::ApnsVoip, Self::Fcm, Self::WebPush];

    /// The platform's name in the protocol, in stored data and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Apns => "apns",
            Self::ApnsVoip => "apns-voip",
            Self::Fcm => "fcm",
            Self::WebPush => "webpush",
        }
    }

    /// The inverse of [`Platform::name`].
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|platform| platform.name() == name)
    }
}

/// An app on one platform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct App {
    /// The app's name in the configuration.
    pub name: String,
    /// The platform.
    pub platform: Platform,
    /// For Web Push, the `applicationServerKey` with which browsers subscribe, in base64url.
    pub vapid_public_key: Option<String>,
}

/// The statistics of one router's deliveries for an app, since the router started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Health {
    /// Notifications that wait or are in flight.
    pub queued: u64,
    /// Notifications that the provider has accepted.
    pub sent: u64,
    /// Notifications that were rejected, expired or dropped.
    pub failed: u64,
    /// Why the latest request failed. `None` after a success.
    pub last_error: Option<String>,
}

/// One installation of an app. `Debug` hides its token and keys.
#[derive(Clone, PartialEq, Eq)]
pub struct Device {
    /// The app's name.
    pub app: String,
    /// The platform.
    pub platform: Platform,
    /// The device token, or the endpoint URL of a Web Push subscription.
    pub token: String,
    /// A Web Push subscription's public key in base64url. Empty on other platforms.
    pub p256dh: String,
    /// A Web Push subscription's authentication secret in base64url. Empty on other platforms.
    pub auth: String,
}

impl Debug for Device {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "a device of {} on {}", self.app, self.platform.name())
    }
}

/// The occasion of a notification, which selects its template, priority and lifetime.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Kind {
    /// A message that the user should see.
    #[default]
    Message,
    /// An incoming call.
    Call,
    /// The unread count has changed. Browsers do not get it, because they must show every push.
    Badge,
    /// The app should connect without alerting the user. Browsers do not get it.
    Background,
}

/// The values for a notification's template.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// The occasion.
    pub kind: Kind,
    /// The sender's address.
    pub sender: Option<String>,
    /// The sender's nickname or roster name.
    pub sender_name: Option<String>,
    /// The bare JID of the contact or room.
    pub conversation: Option<String>,
    /// The message's text.
    pub body: Option<String>,
    /// The id of the message or call.
    pub id: Option<String>,
    /// The account's unread count.
    pub badge: Option<u64>,
    /// Hashes of the message's author and ids, by which a later retraction (XEP-0424) finds this notification. An
    /// unused place is 0. They are not available to templates.
    pub retraction_keys: [u64; 4],
}

/// A notification for one device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notification {
    /// The device's owner, whose share of the queue is charged, and to whom a [`DeadToken`] is reported.
    pub account: BareJid,
    /// The module's name for the registration.
    pub node: String,
    /// The recipient.
    pub device: Device,
    /// The values for the template.
    pub content: Content,
}

/// A provider's report that a token no longer works. It reaches the account as an administrative request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadToken {
    /// The notification's [`node`](Notification::node).
    pub node: String,
    /// The token. A registration that has another token by now stays.
    pub token: String,
    /// When the token was known to be dead. A registration that was renewed later stays.
    pub since: Timestamp,
}

impl DeadToken {
    /// The payload of the administrative request.
    pub fn to_element(&self) -> Element {
        Element::new(FEEDBACK_NAMESPACE, "dead-token")
            .with("node", self.node.clone())
            .with("token", self.token.clone())
            .with("since", self.since.0.to_string())
    }

    /// The inverse of [`DeadToken::to_element`].
    pub fn from_element(element: &Element) -> Option<Self> {
        Some(Self {
            node: element.attribute("node")?.into(),
            token: element.attribute("token")?.into(),
            since: Timestamp(element.attribute("since")?.parse().ok()?),
        })
    }
}

//! The values that rooms and [`mucsub`](super::mucsub) share: settings, protocol, and the stored forms of current and
//! ended subscriptions.

pub(crate) mod period;
pub(crate) mod protocol;
mod settings;
mod stored;

pub use protocol::{NAMESPACE, Node, Nodes, Notification, unwrap, wrap};
pub use settings::{Config, SubscribeOthers};
pub(crate) use stored::is_in_force;
pub use stored::{KEY_PREFIX, Subscription, subscription_key, subscriptions_of};

/// The module's name.
pub const MODULE_NAME: &str = "mucsub";

/// The key of a room's value with the time of its last event on the config node, as a message id.
pub(crate) const CONFIG_CHANGED_KEY: &str = "mucsub-config-changed";

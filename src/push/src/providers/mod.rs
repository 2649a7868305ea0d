//! The providers' protocols.
//!
//! They are written on `reqwest`, `rustls` and `aws-lc-rs`, because the crates `a2`, `web-push` and `web-push-native`
//! bring a second cryptography library. The first two also bring their own HTTP clients, and a user's endpoint must go
//! through the one that checks addresses (T47).
//!
//! | file | subject |
//! |---|---|
//! | `apns` | Apple's provider API |
//! | `fcm`, `service_account` | FCM's HTTP v1 API; its OAuth access tokens |
//! | `webpush`, `endpoint`, `encryption` | RFC 8030 and RFC 8292; the checks of a user's URL; RFC 8291 |
//! | `http`, `keys` | clients and responses; secrets and signed tokens |

mod apns;
mod encryption;
mod endpoint;
mod fcm;
mod http;
mod keys;
mod service_account;
mod webpush;

use std::sync::Arc;

use async_trait::async_trait;
use serde_json::{Value, json};
use vesta_engine::push::{Device, Kind, Platform};

pub use self::keys::Credentials;
use crate::config::{AppConfig, Config};
use crate::push::{Failure, Push};
use crate::template::Templates;

/// An app's settings for one provider. An error about a setting begins with its key.
#[async_trait]
pub(crate) trait Provider: Send + Sync {
    /// The name of the provider's table, and its label in metrics.
    fn name(&self) -> &'static str;

    fn platforms(&self) -> &'static [Platform];

    /// Checks the settings that are not secret.
    fn validate(&self) -> Result<(), String>;

    fn templates(&self) -> Result<Templates, String>;

    fn read_credentials(&self) -> Result<Credentials, String>;

    fn sender(&self, credentials: &Credentials) -> Result<Arc<dyn Sender>, String>;

    /// See [`vesta_engine::push::PushGateway::check_device`].
    async fn check_device(&self, device: Device) -> Result<Device, String>;

    /// The server through which the device is reached, if that differs between devices.
    fn origin(&self, _device: &Device) -> Arc<str> {
        Arc::default()
    }
}

/// A provider's client with one set of credentials.
#[async_trait]
pub(crate) trait Sender: Send + Sync {
    /// Makes one attempt.
    async fn send(&self, push: &Push, payload: Value) -> Result<(), Failure>;

    fn vapid_public_key(&self) -> Option<String> {
        None
    }
}

/// The providers that an app is configured for.
pub(crate) fn of_app(app: &AppConfig, config: &Config) -> impl Iterator<Item = Box<dyn Provider>> {
    let mut providers: Vec<Box<dyn Provider>> = Vec::new();
    if let Some(apns) = &app.apns {
        providers.push(Box::new(apns.clone()));
    }
    if let Some(fcm) = &app.fcm {
        providers.push(Box::new(fcm.clone()));
    }
    if let Some(web) = &app.webpush {
        providers.push(Box::new(webpush::WebPush::new(web.clone(), &config.allow_private)));
    }
    providers.into_iter()
}

/// The default template for a payload that the app's own code displays.
fn data_template(kind: Kind) -> Value {
    match kind {
        Kind::Message | Kind::Call => json!({
            "kind": "{kind}",
            "account": "{account}",
            "title": "{title}",
            "room_title": "{room_title}",
            "body": "{body}",
            "sender": "{sender}",
            "conversation": "{conversation}",
            "id": "{id}",
            "badge": "{badge}",
        }),
        _ => json!({ "kind": "{kind}", "account": "{account}", "conversation": "{conversation}", "badge": "{badge}" }),
    }
}

//! Web Push (RFC 8030), with the application server identified by VAPID (RFC 8292).

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use hashlink::LruCache;
use parking_lot::Mutex;
use serde_json::{Value, json};
use url::Url;
use vesta_common::address::IpRange;
use vesta_common::http::{AllowList, Client};
use vesta_engine::push::{Device, Platform};

use super::encryption::{PLAINTEXT_BYTES_MAX, SubscriptionKeys};
use super::http::{self, Response};
use super::keys::{Credentials, SigningKey, encode_base64};
use super::{Provider, Sender, data_template, endpoint};
use crate::config::WebPushConfig;
use crate::push::{Action, Failure, Push, RetryCause, unix_time};
use crate::template::{Format, Templates};

/// RFC 8292 §2 allows 24 hours. A token is reused for half of its lifetime.
const TOKEN_LIFETIME: Duration = Duration::from_secs(12 * 3600);
const CACHED_TOKENS_MAX: usize = 256;
const FORMAT: Format =
    Format { bytes_max: PLAINTEXT_BYTES_MAX, default: data_template, check: |_, _| Ok(()), convert: |_| {} };

pub(super) struct WebPush {
    config: WebPushConfig,
    allowed: AllowList,
}

impl WebPush {
    pub fn new(config: WebPushConfig, allow_private: &[IpRange]) -> Self {
        Self { config, allowed: AllowList { ranges: allow_private.iter().map(|range| range.0).collect(), host: None } }
    }
}

#[async_trait]
impl Provider for WebPush {
    fn name(&self) -> &'static str {
        "webpush"
    }

    fn platforms(&self) -> &'static [Platform] {
        &[Platform::WebPush]
    }

    fn validate(&self) -> Result<(), String> {
        let WebPushConfig { subject, templates, .. } = &self.config;
        let is_contact = |url: Url| url.scheme() == "https" || (url.scheme() == "mailto" && url.path().contains('@'));
        if !Url::parse(subject).is_ok_and(is_contact) || subject.contains([' ', '<']) {
            return Err("subject: set a contact such as mailto:ops@example.com or https://example.com".into());
        }
        if templates.badge.is_some() || templates.background.is_some() {
            return Err("templates: browsers get only `message` and `call`; remove the others".into());
        }
        Ok(())
    }

    fn templates(&self) -> Result<Templates, String> {
        Templates::new(&self.config.templates, &FORMAT)
    }

    fn read_credentials(&self) -> Result<Credentials, String> {
        let file = self.config.private_key_file.as_deref();
        let variable = self.config.private_key_variable.as_deref();
        Credentials::read("private_key", self.config.private_key.as_ref(), file, variable)
    }

    fn sender(&self, Credentials { secret, source, .. }: &Credentials) -> Result<Arc<dyn Sender>, String> {
        let remedy = "create one with `openssl ecparam -name prime256v1 -genkey -noout`";
        let ca = self.config.ca_file.as_deref();
        Ok(Arc::new(WebPushSender {
            key: SigningKey::es256(&secret.0).ok_or_else(|| format!("{source}: not a P-256 private key; {remedy}"))?,
            subject: self.config.subject.clone(),
            pooled: http::client(self.allowed.clone(), ca, |builder| builder)?,
            unpooled: http::client(self.allowed.clone(), ca, |builder| builder.pool_max_idle_per_host(0))?,
            authorizations: Mutex::new(LruCache::new(CACHED_TOKENS_MAX)),
        }))
    }

    async fn check_device(&self, device: Device) -> Result<Device, String> {
        let url = endpoint::parse(&device.token)?;
        let keys = SubscriptionKeys::parse(&device.p256dh, &device.auth)?;
        endpoint::check_address(&url, &self.allowed).await?;
        Ok(Device { token: url.into(), p256dh: encode_base64(keys.p256dh), auth: encode_base64(keys.auth), ..device })
    }

    fn origin(&self, device: &Device) -> Arc<str> {
        // A canonical endpoint is `https://authority/path`.
        device.token.split('/').nth(2).unwrap_or_default().into()
    }
}

struct WebPushSender {
    key: SigningKey,
    subject: String,
    /// For the browser vendors' services.
    pooled: Client,
    /// For other origins. Users can name any number of them, so idle connections would be unbounded.
    unpooled: Client,
    /// The `Authorization` header by origin.
    authorizations: Mutex<LruCache<String, Authorization>>,
}

/// A signed `Authorization` header.
struct Authorization {
    header: String,
    /// The Unix time of the signature.
    signed_at: Duration,
}

impl WebPushSender {
    /// The VAPID header for the origin of `url`, from the cache if it is recent enough.
    fn authorization(&self, url: &Url) -> Result<String, Failure> {
        let origin = url.origin().ascii_serialization();
        let now = unix_time();
        if let Some(Authorization { header, signed_at }) = self.authorizations.lock().get(&origin)
            && now.abs_diff(*signed_at) < TOKEN_LIFETIME / 2
        {
            return Ok(header.clone());
        }
        let claims = json!({ "aud": origin, "exp": (now + TOKEN_LIFETIME).as_secs(), "sub": self.subject });
        let header = format!("vapid t={}, k={}", self.key.sign_jwt(None, &claims)?, self.key.public_key());
        self.authorizations.lock().insert(origin, Authorization { header: header.clone(), signed_at: now });
        Ok(header)
    }
}

#[async_trait]
impl Sender for WebPushSender {
    async fn send(&self, push: &Push, payload: Value) -> Result<(), Failure> {
        let device = &push.notification.device;
        // A subscription that does not parse can never work, so its token is removed.
        let malformed = Action::RemoveToken(None);
        let url = endpoint::parse(&device.token).map_err(|reason| malformed.because(reason))?;
        let keys = SubscriptionKeys::parse(&device.p256dh, &device.auth).map_err(|reason| malformed.because(reason))?;
        let body = keys
            .encrypt(payload.to_string().as_bytes())
            .map_err(|_| Action::Discard.because("cannot encrypt the payload"))?;
        let client = if endpoint::is_browser_service(&url) { &self.pooled } else { &self.unpooled };
        let mut request = http::post(client, url.as_str())?
            .header("authorization", self.authorization(&url)?)
            .header("content-encoding", "aes128gcm")
            .header("content-type", "application/octet-stream")
            .header("ttl", push.seconds_left())
            // With a lower urgency, Android delays a message until the phone wakes.
            .header("urgency", "high");
        if let Some(id) = &push.collapse_id {
            request = request.header("topic", id);
        }
        let response = Response::fetch(request.body(body)).await?;
        // The user chooses the path, so no response may pause the origin or blame the app's credentials.
        let action = match response.status {
            200..300 => return Ok(()),
            404 | 410 => Action::RemoveToken(None),
            // Microsoft's service throttles with this status.
            406 => response.retry(RetryCause::Throttled),
            _ => response.default_action(),
        };
        Err(response.failure(action, &format!("from {}", url.authority())))
    }

    fn vapid_public_key(&self) -> Option<String> {
        Some(self.key.public_key())
    }
}

//! Sends notifications to the Apple Push Notification service (APNs), over HTTP/2.
//!
//! A request has two tokens: the *device token* addresses the device, and the *provider token*, a JWT that this server
//! signs, authenticates the request.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use reqwest::ClientBuilder;
use serde_json::{Value, json};
use vesta_common::http::Client;
use vesta_engine::push::{Device, Kind, Platform};

use super::http::{self, Response};
use super::keys::{Credentials, SigningKey};
use super::{Provider, Sender, data_template};
use crate::config::{ApnsConfig, is_identifier};
use crate::push::{Action, Failure, Push, RetryCause, unix_time};
use crate::template::{Format, Templates};

/// Apple refuses a provider token after 60 minutes.
const TOKEN_LIFETIME: Duration = Duration::from_secs(40 * 60);
/// Apple refuses more frequent renewals.
const RENEWAL_INTERVAL_MIN: Duration = Duration::from_secs(20 * 60);
/// Apple reports when a device token became invalid, and a device that has registered again since then is kept. An
/// older reported time is raised to this long ago, so that only a recent registration keeps the token.
const REREGISTRATION_GRACE: Duration = Duration::from_secs(3600);
/// A VoIP payload may have 5120 bytes, but the same template also serves calls to ordinary tokens.
const FORMAT: Format = Format { bytes_max: 4096, default: default_template, check: check_template, convert: |_| {} };

fn default_template(kind: Kind) -> Value {
    let alert = |body: &str| {
        json!({
            "alert": { "title": "{title}", "subtitle": "{room_title}", "body": body },
            "badge": "{badge}",
            "sound": "default",
            "thread-id": "{conversation}",
            "mutable-content": 1,
        })
    };
    let mut template = data_template(kind);
    // A message has these values in `aps`, so they are not repeated as data.
    if let (Kind::Message, Some(fields)) = (kind, template.as_object_mut()) {
        fields.retain(|name, _| !["title", "room_title", "body", "badge"].contains(&name.as_str()));
    }
    template["aps"] = match kind {
        Kind::Message => alert("{body|New message}"),
        Kind::Call => alert("Incoming call"),
        Kind::Badge => json!({ "badge": "{badge|0}" }),
        _ => json!({ "content-available": 1 }),
    };
    template
}

fn check_template(kind: Kind, template: &Value) -> Result<(), String> {
    // A call's payload may go to a VoIP token, which needs no `aps`.
    if kind == Kind::Call || is_visible(template) || template["aps"]["content-available"] == 1 {
        return Ok(());
    }
    Err(r#"add an object "aps" with "alert", "badge", "sound" or "content-available": 1"#.into())
}

/// Whether the user notices this payload, as an alert, a badge or a sound.
pub(super) fn is_visible(payload: &Value) -> bool {
    ["alert", "badge", "sound"].iter().any(|key| payload["aps"].get(key).is_some())
}

fn check_apple_id(key: &str, id: &str) -> Result<(), String> {
    let is_valid = id.len() == 10 && id.bytes().all(|byte| byte.is_ascii_alphanumeric());
    if !is_valid {
        return Err(format!("{key}: set the 10 letters and digits from the Apple developer account"));
    }
    Ok(())
}

/// Apple does not promise a length. Tokens have 32 bytes on devices, and more in the simulator.
fn is_device_token(token: &str) -> bool {
    (16..=512).contains(&token.len()) && token.len().is_multiple_of(2) && token.bytes().all(|it| it.is_ascii_hexdigit())
}

impl ApnsConfig {
    fn base_url(&self) -> &str {
        let apple = if self.sandbox { "https://api.sandbox.push.apple.com" } else { "https://api.push.apple.com" };
        self.url.as_deref().unwrap_or(apple).trim().trim_end_matches('/')
    }
}

#[async_trait]
impl Provider for ApnsConfig {
    fn name(&self) -> &'static str {
        "apns"
    }

    fn platforms(&self) -> &'static [Platform] {
        &[Platform::Apns, Platform::ApnsVoip]
    }

    fn validate(&self) -> Result<(), String> {
        check_apple_id("team_id", &self.team_id)?;
        if !is_identifier(&self.topic) {
            return Err("topic: set the app's bundle id, such as com.example.chat".into());
        }
        http::allow_operator_url("url", self.base_url()).map(drop)
    }

    fn templates(&self) -> Result<Templates, String> {
        Templates::new(&self.templates, &FORMAT)
    }

    fn read_credentials(&self) -> Result<Credentials, String> {
        let key_id = match (&self.key_id, &self.key_id_file) {
            (Some(id), None) => id.clone(),
            (None, Some(file)) => {
                vesta_common::secret::read(file).map_err(|reason| format!("key_id_file: {reason}"))?
            }
            _ => return Err("key_id: set either key_id or key_id_file".into()),
        };
        check_apple_id("key_id", key_id.trim())?;
        let file = self.private_key_file.as_deref();
        let variable = self.private_key_variable.as_deref();
        let credentials = Credentials::read("private_key", self.private_key.as_ref(), file, variable)?;
        Ok(Credentials { key_id: Some(key_id.trim().into()), ..credentials })
    }

    fn sender(&self, Credentials { secret, key_id, source }: &Credentials) -> Result<Arc<dyn Sender>, String> {
        let key = SigningKey::es256(&secret.0)
            .ok_or_else(|| format!("{source}: not a P-256 private key; use the .p8 file from Apple"))?;
        let allowed = http::allow_operator_url("url", self.base_url())?;
        Ok(Arc::new(ApnsSender {
            client: http::client(allowed, self.ca_file.as_deref(), ClientBuilder::http2_prior_knowledge)?,
            url: self.base_url().into(),
            topic: self.topic.clone(),
            tokens: Mutex::new(ProviderTokens {
                key,
                key_id: key_id.clone(),
                team_id: self.team_id.clone(),
                current: None,
                discarded_at: None,
            }),
            has_succeeded: AtomicBool::new(false),
        }))
    }

    async fn check_device(&self, device: Device) -> Result<Device, String> {
        let token = device.token.trim().to_ascii_lowercase();
        if !is_device_token(&token) {
            return Err("An APNs token must be 8 to 256 bytes, written as hexadecimal digits.".into());
        }
        Ok(Device { token, p256dh: String::new(), auth: String::new(), ..device })
    }
}

/// Issues and caches the provider token. Times are Unix times, so a corrected clock renews the token.
struct ProviderTokens {
    key: SigningKey,
    key_id: Option<String>,
    team_id: String,
    current: Option<IssuedToken>,
    /// When a refused token was last discarded.
    discarded_at: Option<Duration>,
}

struct IssuedToken {
    token: String,
    issued_at: Duration,
}

impl ProviderTokens {
    fn get(&mut self, now: Duration) -> Result<String, Failure> {
        if let Some(IssuedToken { token, issued_at }) = &self.current
            && now.abs_diff(*issued_at) < TOKEN_LIFETIME
        {
            return Ok(token.clone());
        }
        let token = self.key.sign_jwt(self.key_id.as_deref(), &json!({ "iss": self.team_id, "iat": now.as_secs() }))?;
        self.current = Some(IssuedToken { token: token.clone(), issued_at: now });
        Ok(token)
    }

    /// Forgets a token that Apple has refused, unless it was already replaced or the last such renewal is too recent.
    fn discard_expired(&mut self, token: &str, now: Duration) {
        let may_renew = self.discarded_at.is_none_or(|at| now.abs_diff(at) >= RENEWAL_INTERVAL_MIN);
        if may_renew && self.current.take_if(|current| current.token == token).is_some() {
            self.discarded_at = Some(now);
        }
    }
}

struct ApnsSender {
    client: Client,
    url: String,
    topic: String,
    tokens: Mutex<ProviderTokens>,
    /// Whether Apple has accepted a notification, which shows that the `sandbox` setting is right.
    has_succeeded: AtomicBool,
}

/// The header values that tell Apple how to deliver a notification.
struct Delivery {
    push_type: &'static str,
    topic_suffix: &'static str,
    priority: &'static str,
}

impl Delivery {
    const IMMEDIATE: &'static str = "10";
    const POWER_SAVING: &'static str = "5";

    fn of(push: &Push, payload: &Value) -> Self {
        if push.notification.device.platform == Platform::ApnsVoip {
            return Self { push_type: "voip", topic_suffix: ".voip", priority: Self::IMMEDIATE };
        }
        if !is_visible(payload) {
            return Self { push_type: "background", topic_suffix: "", priority: Self::POWER_SAVING };
        }
        let priority = if push.is_urgent() { Self::IMMEDIATE } else { Self::POWER_SAVING };
        Self { push_type: "alert", topic_suffix: "", priority }
    }
}

#[async_trait]
impl Sender for ApnsSender {
    async fn send(&self, push: &Push, payload: Value) -> Result<(), Failure> {
        let device = &push.notification.device;
        // An imported registration has not passed `check_device`, and the token becomes part of the path.
        if !is_device_token(&device.token) {
            return Err(Action::RemoveToken(None).because("the device token is malformed"));
        }
        let Delivery { push_type, topic_suffix, priority } = Delivery::of(push, &payload);
        let token = self.tokens.lock().get(unix_time())?;
        let mut request = http::post(&self.client, &format!("{}/3/device/{}", self.url, device.token))?
            .header("authorization", format!("bearer {token}"))
            .header("apns-push-type", push_type)
            .header("apns-topic", format!("{}{topic_suffix}", self.topic))
            .header("apns-priority", priority)
            .header("apns-expiration", unix_time().as_secs() + push.seconds_left());
        if let Some(id) = &push.collapse_id {
            request = request.header("apns-collapse-id", id);
        }
        let response = Response::fetch(request.json(&payload)).await?;
        if response.status == 200 {
            self.has_succeeded.store(true, Ordering::Relaxed);
            return Ok(());
        }
        if response.body["reason"] == "ExpiredProviderToken" {
            self.tokens.lock().discard_expired(&token, unix_time());
        }
        Err(classify(&response, self.has_succeeded.load(Ordering::Relaxed), unix_time()))
    }
}

/// Decides what to do about an error response. `now` is the Unix time.
fn classify(response: &Response, has_succeeded: bool, now: Duration) -> Failure {
    let reason = response.body["reason"].as_str().unwrap_or_default();
    let action = match (response.status, reason) {
        // The device token is no longer valid. `timestamp` says since when, in Unix milliseconds.
        (410, _) => {
            let since = response.body["timestamp"].as_u64().map(Duration::from_millis);
            Action::RemoveToken(since.map(|since| since.clamp(now.saturating_sub(REREGISTRATION_GRACE), now)))
        }
        // With the wrong `sandbox` setting every token is bad, and none must be removed for that.
        (400, "BadDeviceToken") if has_succeeded => Action::RemoveToken(None),
        (400, "IdleTimeout") => response.retry(RetryCause::Unavailable),
        (403, "Forbidden") => Action::Discard,
        (403, _) => response.retry(RetryCause::Credentials),
        (503, _) => response.pause(),
        _ => response.default_action(),
    };
    response.failure(action, reason)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::providers::keys::encode_base64;

    #[test]
    fn provider_token_is_reused_for_20_to_60_minutes() {
        let key = SigningKey::es256(&encode_base64([7; 32])).unwrap();
        let mut tokens = ProviderTokens { key, key_id: None, team_id: "T".into(), current: None, discarded_at: None };
        let minute = |count: u64| Duration::from_secs(60 * count);
        let [first, reused, second] = [0, 39, 41].map(|count| tokens.get(minute(count)).unwrap());
        assert!(first == reused && first != second);
        tokens.discard_expired(&second, minute(62));
        let third = tokens.get(minute(62)).unwrap();
        tokens.discard_expired(&third, minute(63));
        assert!(third != second && tokens.get(minute(63)).unwrap() == third);
    }

    #[test]
    fn configuration_error_removes_no_token() {
        for (status, reason, has_succeeded, is_removed) in [
            (410, "Unregistered", false, true),
            (400, "BadDeviceToken", true, true),
            (400, "BadDeviceToken", false, false),
            (400, "DeviceTokenNotForTopic", true, false),
            (403, "InvalidProviderToken", true, false),
            (404, "BadPath", true, false),
            (413, "PayloadTooLarge", true, false),
        ] {
            let response = Response { status, retry_after: None, body: json!({ "reason": reason }) };
            let action = classify(&response, has_succeeded, Duration::ZERO).action;
            assert_eq!(matches!(action, Action::RemoveToken(_)), is_removed, "{reason}");
        }
    }
}

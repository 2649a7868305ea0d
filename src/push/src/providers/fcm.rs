//! Firebase Cloud Messaging, through its HTTP v1 API. A template is the API's `message` object without a target.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use serde_json::{Value, json};
use vesta_common::http::Client;
use vesta_engine::push::{Device, Kind, Platform};

use super::http::{self, Response};
use super::keys::Credentials;
use super::service_account::ServiceAccount;
use super::{Provider, Sender, data_template};
use crate::config::FcmConfig;
use crate::push::{Action, Failure, Push, Retry, RetryCause, unix_time};
use crate::template::{Format, Templates};

const TOKEN_BYTES_MAX: usize = 2048;
/// The wait that Google asks for after a 429 without `Retry-After`.
const QUOTA_DELAY: Duration = Duration::from_secs(60);
/// The shortest wait that Google asks for before a retry.
const BACKOFF_MIN: Duration = Duration::from_secs(10);
const MESSAGE_FIELDS: [&str; 6] = ["data", "notification", "android", "apns", "webpush", "fcm_options"];
/// The objects whose values must all be strings.
const DATA_POINTERS: [&str; 3] = ["/data", "/android/data", "/webpush/data"];
/// FCM allows 4096 bytes. The rest is for the delivery options and the keys that FCM adds.
const FORMAT: Format = Format {
    bytes_max: 3800,
    default: |kind| json!({ "data": data_template(kind) }),
    check: check_template,
    convert: stringify_data,
};

/// Refuses a template with an unknown top-level field, or with a data key that FCM reserves.
fn check_template(_: Kind, template: &Value) -> Result<(), String> {
    for (name, value) in template.as_object().into_iter().flatten() {
        if !MESSAGE_FIELDS.contains(&name.as_str()) || !value.is_object() {
            let allowed = MESSAGE_FIELDS.join(", ");
            return Err(format!("{name:?} is not allowed; the top level has only the objects {allowed}"));
        }
    }
    let is_reserved =
        |key: &str| ["from", "message_type"].contains(&key) || key.starts_with("google") || key.starts_with("gcm");
    for pointer in DATA_POINTERS {
        let Some(Value::Object(data)) = template.pointer(pointer) else { continue };
        if let Some(key) = data.keys().find(|key| is_reserved(key)) {
            return Err(format!("FCM reserves the data key {key:?}; choose another"));
        }
    }
    Ok(())
}

/// Turns each data value into a string, because FCM accepts no other type there.
fn stringify_data(message: &mut Value) {
    for pointer in DATA_POINTERS {
        let Some(Value::Object(data)) = message.pointer_mut(pointer) else { continue };
        for value in data.values_mut().filter(|value| !value.is_string()) {
            *value = value.to_string().into();
        }
    }
}

impl FcmConfig {
    fn base_url(&self) -> &str {
        self.url.as_deref().unwrap_or("https://fcm.googleapis.com").trim().trim_end_matches('/')
    }
}

#[async_trait]
impl Provider for FcmConfig {
    fn name(&self) -> &'static str {
        "fcm"
    }

    fn platforms(&self) -> &'static [Platform] {
        &[Platform::Fcm]
    }

    fn validate(&self) -> Result<(), String> {
        http::allow_operator_url("url", self.base_url()).map(drop)
    }

    fn templates(&self) -> Result<Templates, String> {
        Templates::new(&self.templates, &FORMAT)
    }

    fn read_credentials(&self) -> Result<Credentials, String> {
        let file = self.service_account_file.as_deref();
        let variable = self.service_account_variable.as_deref();
        Credentials::read("service_account", self.service_account.as_ref(), file, variable)
    }

    fn sender(&self, credentials: &Credentials) -> Result<Arc<dyn Sender>, String> {
        let account = ServiceAccount::new(credentials, self.ca_file.as_deref())?;
        let allowed = http::allow_operator_url("url", self.base_url())?;
        Ok(Arc::new(FcmSender {
            client: http::client(allowed, self.ca_file.as_deref(), |builder| builder)?,
            url: format!("{}/v1/projects/{}/messages:send", self.base_url(), account.project_id),
            account,
        }))
    }

    async fn check_device(&self, device: Device) -> Result<Device, String> {
        let token = device.token.trim().to_owned();
        if !(1..=TOKEN_BYTES_MAX).contains(&token.len()) || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(format!("An FCM token must have 1 to {TOKEN_BYTES_MAX} ASCII characters without spaces."));
        }
        Ok(Device { token, p256dh: String::new(), auth: String::new(), ..device })
    }
}

struct FcmSender {
    client: Client,
    url: String,
    account: ServiceAccount,
}

#[async_trait]
impl Sender for FcmSender {
    async fn send(&self, push: &Push, message: Value) -> Result<(), Failure> {
        self.post(push, message).await.map_err(|mut failure| {
            // Google's minimum back-off applies to repeated requests. One with a new access token is not a repetition.
            if let Action::Retry(retry) = &mut failure.action
                && retry.cause != RetryCause::Credentials
            {
                retry.backoff_min = BACKOFF_MIN;
            }
            failure
        })
    }
}

impl FcmSender {
    async fn post(&self, push: &Push, mut message: Value) -> Result<(), Failure> {
        let access_token = self.account.access_token().await?;
        let device_token = push.notification.device.token.as_str();
        message["token"] = device_token.into();
        add_delivery_options(push, &mut message);
        let request =
            http::post(&self.client, &self.url)?.bearer_auth(&access_token).json(&json!({ "message": message }));
        let response = Response::fetch(request).await?;
        if response.status == 200 {
            return Ok(());
        }
        let failure = classify(&response);
        if response.status == 401 && failure.action != Action::Discard {
            self.account.discard(&access_token);
        }
        Err(failure)
    }
}

/// Adds the priority, lifetime and collapse key for each platform, because a token does not tell which one it is for.
fn add_delivery_options(push: &Push, message: &mut Value) {
    let is_visible = message.get("notification").is_some() || super::apns::is_visible(&message["apns"]["payload"]);
    let seconds = push.seconds_left();
    let is_urgent = push.is_urgent();
    // FCM throttles collapsible messages, which would delay wake-ups.
    let collapse_id = if push.kind() != Kind::Background { push.collapse_id.as_ref() } else { None };
    let options = json!({
        "android": { "priority": if is_urgent { "HIGH" } else { "NORMAL" }, "ttl": format!("{seconds}s"), "collapse_key": collapse_id },
        "apns": {
            "headers": {
                "apns-push-type": if is_visible { "alert" } else { "background" },
                // FCM refuses priority 10 for a message with only data.
                "apns-priority": if is_visible && is_urgent { "10" } else { "5" },
                "apns-expiration": (unix_time().as_secs() + seconds).to_string(),
                "apns-collapse-id": collapse_id,
            },
            "payload": (!is_visible).then(|| json!({ "aps": { "content-available": 1 } })),
        },
        "webpush": { "headers": { "TTL": seconds.to_string(), "Urgency": if is_urgent { "high" } else { "normal" }, "Topic": collapse_id } },
    });
    fill_in(message, &options);
}

/// Adds the fields of `defaults` that `target` lacks, at any depth.
fn fill_in(target: &mut Value, defaults: &Value) {
    let (Value::Object(target), Value::Object(defaults)) = (target, defaults) else { return };
    for (name, value) in defaults.iter().filter(|(_, value)| !value.is_null()) {
        // Header names ignore letter case, so the template's spelling of a name is kept.
        let name = target.keys().find(|it| it.eq_ignore_ascii_case(name)).unwrap_or(name).clone();
        let field = target.entry(name).or_insert_with(|| if value.is_object() { json!({}) } else { value.clone() });
        fill_in(field, value);
    }
}

/// Decides what to do about an error response. The status alone never removes a token, because a wrong project also
/// gives 404, and a bad payload also gives 400.
fn classify(response: &Response) -> Failure {
    let error = &response.body["error"];
    let text = error["message"].as_str().unwrap_or_default();
    let details = || error["details"].as_array().into_iter().flatten();
    let code = details().find_map(|detail| detail["errorCode"].as_str()).unwrap_or_default();
    let mut violations = details().filter_map(|detail| detail["fieldViolations"].as_array()).flatten();
    let blames_token =
        violations.any(|it| it["field"] == "message.token") || text.contains("not a valid FCM registration token");
    let action = match (response.status, code) {
        (_, "UNREGISTERED") => Action::RemoveToken(None),
        (400, _) if blames_token => Action::RemoveToken(None),
        (_, "SENDER_ID_MISMATCH" | "THIRD_PARTY_AUTH_ERROR") => Action::Discard,
        (401 | 403, _) => response.retry(RetryCause::Credentials),
        (429, _) if response.retry_after.is_none() => {
            Action::Retry(Retry { cause: RetryCause::Throttled, after: QUOTA_DELAY, ..Retry::default() })
        }
        (503, _) => response.pause(),
        _ => response.default_action(),
    };
    response.failure(action, &format!("{code} {text}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payload_or_credential_error_removes_no_token() {
        for (status, code, field, is_removed) in [
            (404, "UNREGISTERED", "", true),
            (400, "INVALID_ARGUMENT", "message.token", true),
            (400, "INVALID_ARGUMENT", "message.data[0].value", false),
            (400, "INVALID_ARGUMENT", "", false),
            (403, "SENDER_ID_MISMATCH", "", false),
            (401, "", "", false),
            (404, "", "", false),
        ] {
            let details = json!([{ "errorCode": code }, { "fieldViolations": [{ "field": field }] }]);
            let response = Response { status, retry_after: None, body: json!({ "error": { "details": details } }) };
            assert_eq!(classify(&response).action == Action::RemoveToken(None), is_removed, "{status} {code} {field}");
        }
    }

    #[test]
    fn template_cannot_set_a_target_or_a_reserved_key() {
        for template in [json!({ "topic": "all" }), json!({ "android": 1 }), json!({ "data": { "from": "{sender}" } })]
        {
            assert!(check_template(Kind::Message, &template).is_err(), "{template}");
        }
    }
}

//! The code that the commands `ldap`, `oidc` and `jwt` share. A form's fields are the keys of
//! `[authentication.PROVIDER]`.

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use vesta_identity::{DiagnosticSteps, jwt, ldap};

use crate::command_registry::{Call, text_of};
use crate::commands::common::{Step, require_all_domains};
use crate::commands::configuration::domains;
use crate::error::{Error, Result};
use crate::state::setting_details::redact_url;
use crate::state::settings::{Setting, Source};
use crate::types::{Domain, Done, OneDomain, Page, Password};

const PROVIDERS_KEY: &str = "authentication.providers";

/// An on/off setting. Unlike a checkbox, a form can leave it unchanged.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Switch {
    On,
    Off,
}

/// Returns the provider's current settings as form values.
fn provider_settings(call: &Call, domain: &Domain, provider: &str) -> Result<Value> {
    let settings = call.identity_settings(domain.as_str())?;
    let mut values = match provider {
        ldap::PROVIDER_NAME => json!(settings.ldap),
        jwt::PROVIDER_NAME => json!(call.jwt_settings(domain.as_str())?),
        _ => json!(settings.oidc),
    };
    // These two fields of the form are not keys of the provider's table.
    values["administrators"] = values["roles"]["administrator"].take();
    values["logins"] = call.hosts_with_provider(provider).contains(&domain.to_string()).into();
    // The form shows each boolean as a `Switch`.
    for value in values.as_object_mut().into_iter().flat_map(|values| values.values_mut()) {
        if let Value::Bool(is_on) = *value {
            *value = json!(if is_on { Switch::On } else { Switch::Off });
        }
    }
    Ok(values)
}

pub(super) async fn show_provider<Form: DeserializeOwned>(
    call: Call,
    OneDomain { domain }: OneDomain,
    provider: &str,
) -> Result<Form> {
    let mut values = provider_settings(&call, &domain, provider)?;
    // A domain may inherit its URLs from the deployment, whose credentials its administrator must not see.
    if call.caller.grant.domain.is_some() {
        values["urls"] = text_of(&values["urls"]).lines().map(redact_url).collect();
        for key in ["issuer", "jwks_url"] {
            values[key] = values[key].as_str().map(redact_url).into();
        }
    }
    serde_json::from_value(values)
        .map_err(|error| failure!(Unavailable, "configuration-invalid", "{rest}", rest = error.to_string()))
}

/// Saves the fields that differ from the current values. The provider's secret is not part of `form`, and is saved
/// whenever it is given.
pub(super) async fn configure_provider(
    call: &Call,
    domain: Domain,
    provider: &str,
    form: Value,
    (secret_name, secret): (&str, Option<Password>),
) -> Result<Done> {
    require_all_domains(call)?;
    let before = provider_settings(call, &domain, provider)?;
    let settings = domains::describe_settings(call, &Some(domain.clone())).await?;
    let mut changes = Vec::new();
    if let Some(secret) = secret {
        changes.push((setting_key(provider, secret_name), String::from_utf8_lossy(secret.expose()).into_owned()));
    }
    changes.extend(changed_settings(provider, &form, &before, &settings));
    let changes = Vec::from_iter(changes.iter().map(|(key, value)| (key.as_str(), Some(value.as_str()))));
    let is_changed = |key: &str| changes.iter().any(|(changed, _)| *changed == key);
    if let Some(setting) = settings.iter().find(|it| it.source == Source::File && is_changed(&it.key)) {
        return Err(domains::set_in_file(&setting.key));
    }
    call.put_entries(domain.as_str(), &changes).await?;
    done!("provider-settings-saved", "Saved the settings. Test them next.")
}

/// The key of the setting that stores a form's field.
fn setting_key(provider: &str, field: &str) -> String {
    format!("authentication.{provider}.{}", if field == "administrators" { "roles.administrator" } else { field })
}

/// The keys and new values of the settings in which `form` differs from the current form values, `before`.
fn changed_settings(provider: &str, form: &Value, before: &Value, settings: &[Setting]) -> Vec<(String, String)> {
    let Some(fields) = form.as_object() else { return Vec::new() };
    // With a new preset, these fields are saved even if they are unchanged, because the preset would replace them.
    let has_new_preset = !form["preset"].is_null() && form["preset"] != before["preset"];
    let overrides_preset = |name: &str| has_new_preset && ["user_filter", "username_attribute"].contains(&name);
    let mut changes = Vec::new();
    for (name, value) in fields {
        let needs_saving = !value.is_null() && (*value != before[name] || overrides_preset(name));
        if !needs_saving {
            continue;
        }
        if name == "logins" {
            let is_on = value == "on";
            changes.push((PROVIDERS_KEY.to_owned(), provider_list(settings, provider, is_on)));
        } else {
            changes.push((setting_key(provider, name), setting_text(name, value)));
        }
    }
    changes
}

/// The list of providers after `provider` is switched on or off. A provider that is switched on goes first in the list.
/// An empty list falls back to `internal`.
fn provider_list(settings: &[Setting], provider: &str, is_on: bool) -> String {
    let mut providers = Vec::new();
    if is_on {
        providers.push(provider);
    }
    let current = settings.iter().filter(|it| it.key == PROVIDERS_KEY).flat_map(|it| it.value.split(", "));
    providers.extend(current.filter(|it| *it != provider));
    if providers.is_empty() { "internal".into() } else { providers.join(",") }
}

/// Converts the value of a form's field to the text that its setting stores.
fn setting_text(field: &str, value: &Value) -> String {
    let is_switch = matches!(field, "starttls" | "introspect" | "accept_id_tokens" | "require_audience");
    if is_switch {
        (value == "on").to_string()
    } else if value.is_array() {
        // A list is stored with a line break after each item.
        text_of(value) + "\n"
    } else {
        text_of(value).trim().into()
    }
}

/// The error for settings with which a provider cannot start.
pub(super) fn misconfigured(rest: String) -> Error {
    invalid!("configuration-invalid", "{rest}", rest)
}

pub(super) fn numbered_steps(steps: DiagnosticSteps) -> Page<Step> {
    (1..).zip(steps.0).map(Step::new).collect()
}

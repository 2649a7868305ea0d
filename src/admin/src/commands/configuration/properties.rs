//! Commands for a domain's properties: values that scripts store, and that have no effect. They are rows of the
//! run-time settings.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::property_secrets::is_secret;
use crate::command_registry::Role::Administrator;
use crate::command_registry::{Call, Registry};
use crate::error::Result;
use crate::state::Admin;
pub(crate) use crate::state::setting_details::HIDDEN;
use crate::state::settings::PROPERTY_KEY_PREFIX;
use crate::types::{Domain, Done, Listing, Page};

const PROPERTIES_PER_DOMAIN_MAX: usize = 1_000;
const KEY_BYTES_MAX: usize = 255;
const VALUE_BYTES_MAX: usize = 4_096;

pub(crate) fn register(registry: &mut Registry) {
    let text = "Properties. Lists the values that scripts have stored for a domain.";
    registry
        .define("property.list", "GET /domains/{domain}/properties", Administrator, text, list)
        .describe_group("Manage the values that scripts store for a domain");
    let text = "Set property. It has no effect. Of a secret, only the key is stored.";
    registry.define("property.set", "PUT /domains/{domain}/properties/{key}", Administrator, text, set);
    let text = "Remove property";
    registry.define("property.remove", "DELETE /domains/{domain}/properties/{key}", Administrator, text, remove);
}

/// The key of a room service's description. A description is never a secret, and viewers may read it.
pub(crate) fn description_key(service: &str) -> String {
    format!("chatservice.{service}.description")
}

/// The inverse of `description_key`. `None` for any other key.
fn described_service(key: &str) -> Option<&str> {
    key.strip_prefix("chatservice.")?.strip_suffix(".description")
}

/// The descriptions of a domain's room services, by subdomain.
pub(crate) async fn service_descriptions(admin: &Admin, domain: &str) -> Result<BTreeMap<String, String>> {
    let entries = admin.load_setting_entries().await?.into_iter().filter(|entry| entry.scope == domain);
    let mut descriptions = BTreeMap::new();
    for entry in entries {
        if let Some(service) = entry.key.strip_prefix(PROPERTY_KEY_PREFIX).and_then(described_service) {
            descriptions.insert(service.to_owned(), entry.value);
        }
    }
    Ok(descriptions)
}

#[derive(Serialize, JsonSchema)]
struct Property {
    key: String,
    value: String,
}

async fn load(call: &Call, domain: &Domain) -> Result<Vec<Property>> {
    call.require_host(domain.as_str())?;
    let entries = call.load_setting_entries().await?.into_iter().filter(|entry| entry.scope == domain.as_str());
    Ok(entries
        .filter_map(|it| Some(Property { key: it.key.strip_prefix(PROPERTY_KEY_PREFIX)?.into(), value: it.value }))
        .collect())
}

#[derive(Deserialize, JsonSchema)]
struct PropertySearch {
    /// The domain whose properties are listed.
    domain: Domain,
    #[serde(flatten)]
    listing: Listing,
}

async fn list(call: Call, PropertySearch { domain, listing }: PropertySearch) -> Result<Page<Property>> {
    listing.searched_page(load(&call, &domain).await?, |it| it.key.clone())
}

#[derive(Deserialize, JsonSchema)]
struct OneProperty {
    /// The property's domain.
    domain: Domain,
    /// The property's key.
    key: String,
}

#[derive(Deserialize, JsonSchema)]
struct NewValue {
    #[serde(flatten)]
    target: OneProperty,
    /// The new value.
    value: String,
}

async fn set(call: Call, NewValue { target: OneProperty { domain, key }, value }: NewValue) -> Result<Done> {
    if key.is_empty() || key.len() > KEY_BYTES_MAX || value.len() > VALUE_BYTES_MAX {
        let count = KEY_BYTES_MAX;
        let max = VALUE_BYTES_MAX;
        let error =
            invalid!("property-size-invalid", "a key has 1 to {count} bytes, and a value at most {max}", count, max);
        return Err(error.at(if value.len() > max { "value" } else { "key" }));
    }
    let other_count = load(&call, &domain).await?.iter().filter(|it| it.key != key).count();
    if other_count >= PROPERTIES_PER_DOMAIN_MAX {
        return Err(invalid!(
            "property-limit",
            "a domain can have {count} properties",
            count = PROPERTIES_PER_DOMAIN_MAX
        ));
    }
    // Nothing would ever read a secret, so the database need not hold it.
    let value = if described_service(&key).is_none() && is_secret(&key, &value) { HIDDEN } else { &value };
    call.put_entry(domain.as_str(), &format!("{PROPERTY_KEY_PREFIX}{key}"), Some(value)).await?;
    done!("property-saved", "Saved {key}.", key)
}

async fn remove(call: Call, OneProperty { domain, key }: OneProperty) -> Result<Done> {
    let exists = load(&call, &domain).await?.iter().any(|it| it.key == key);
    if !exists {
        return Err(not_found!("property-not-found", "there is no property {key:?}", key));
    }
    call.put_entry(domain.as_str(), &format!("{PROPERTY_KEY_PREFIX}{key}"), None).await?;
    done!("property-removed", "Removed {key}.", key)
}

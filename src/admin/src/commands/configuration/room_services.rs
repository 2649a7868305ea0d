//! Commands for a domain's room services, which are entries in its run-time settings.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use vesta_management::types::mark_fields_unchanged_if_omitted;
use vesta_modules::xep0045_muc::administration as rooms;
use vesta_modules::xep0045_muc::administration::{ADDITIONAL_SERVICES_SETTING, HIDDEN_SERVICES_SETTING};
use vesta_xmpp::BareJid;

use super::properties::{description_key, service_descriptions};
use crate::command_registry::Role::{Administrator, Viewer};
use crate::command_registry::{Call, Registry, text_of};
use crate::error::Result;
use crate::services::settings;
use crate::types::{Domain, Done, Listing, Page};

/// Serializes this router's changes to the lists of services, which are read and written back.
static CHANGE: tokio::sync::Semaphore = tokio::sync::Semaphore::const_new(1);

pub(crate) fn register(registry: &mut Registry) {
    registry.define("room.services", "GET /domains/{domain}/room-services", Viewer, "Room services", list);
    registry.define("room.add-service", "POST /domains/{domain}/room-services", Administrator, "Add room service", add);
    let text = "Edit room service. Omitted fields keep their values.";
    registry.define("room.update-service", "PATCH /domains/{domain}/room-services/{name}", Administrator, text, update);
    let text = "Remove room service. It must have no rooms.";
    registry.define(
        "room.remove-service",
        "DELETE /domains/{domain}/room-services/{name}",
        Administrator,
        text,
        remove,
    );
}

/// The address of a service, which need not exist.
pub(crate) fn address(domain: &str, name: &str) -> Result<BareJid> {
    let is_valid = !name.contains([',', '@']) && !name.split('.').any(str::is_empty);
    let address = if is_valid { BareJid::parse(&format!("{name}.{domain}")).ok() } else { None };
    address.ok_or_else(|| {
        invalid!("subdomain-invalid", "{name:?} is not a subdomain, such as \"conference\"", name).at("name")
    })
}

fn subdomain<'a>(domain: &str, service: &'a BareJid) -> &'a str {
    service.as_str().strip_suffix(domain).unwrap_or_default().trim_end_matches('.')
}

/// Runs another command as the same caller, and discards its result.
async fn run(call: &Call, command: &str, input: Value) -> Result<()> {
    call.admin.call_with_json(&call.caller, command, input).await.map(drop)
}

/// The items of a list setting, in lower case.
async fn list_setting(call: &Call, domain: &str, key: &str) -> Result<Vec<String>> {
    let rows =
        call.admin.call_list_command(&call.caller, "setting.list", json!({ "domain": domain }), usize::MAX).await?;
    let value = rows.iter().find(|row| row["key"] == key).map(|row| text_of(&row["value"])).unwrap_or_default();
    Ok(value.split_terminator(", ").map(str::to_lowercase).collect())
}

async fn add_to_services(call: &Call, domain: &str, name: &str) -> Result<()> {
    let is_listed = true;
    set_listed(call, domain, ADDITIONAL_SERVICES_SETTING, name, is_listed).await
}

async fn remove_from_services(call: &Call, domain: &str, name: &str) -> Result<()> {
    let is_listed = false;
    set_listed(call, domain, ADDITIONAL_SERVICES_SETTING, name, is_listed).await
}

/// Adds a name to a list setting, or removes it.
async fn set_listed(call: &Call, domain: &str, key: &str, name: &str, is_listed: bool) -> Result<()> {
    let mut names = list_setting(call, domain, key).await?;
    let was_listed = names.iter().any(|it| it == name);
    if was_listed != is_listed {
        names.retain(|it| it != name);
        if is_listed {
            names.push(name.to_owned());
        }
        run(call, "setting.set", json!({ "domain": domain, "key": key, "value": names.join(",") })).await?;
    }
    Ok(())
}

#[derive(Deserialize, JsonSchema)]
struct ListServices {
    /// The domain whose room services are listed.
    domain: Domain,
    #[serde(flatten)]
    listing: Listing,
}

#[derive(Serialize, JsonSchema)]
struct ServiceRow {
    name: String,
    address: String,
    description: Option<String>,
    /// Whether it is the domain's main service, which cannot be removed.
    main: bool,
    /// Whether service discovery omits it.
    hidden: bool,
    rooms: u64,
}

async fn list(call: Call, ListServices { domain, listing }: ListServices) -> Result<Page<ServiceRow>> {
    let server = call.admin.unrestricted_module_call();
    let domain = domain.as_str();
    let hidden = list_setting(&call, domain, HIDDEN_SERVICES_SETTING).await?;
    let mut descriptions = service_descriptions(&call.admin, domain).await?;
    let mut rows = Vec::new();
    for service in rooms::services(&server, domain)? {
        let name = subdomain(domain, &service).to_owned();
        let rooms = rooms::room_count(&server, &service).await?;
        let description = descriptions.remove(&name);
        // The main service comes first.
        let main = rows.is_empty();
        let hidden = hidden.contains(&name);
        rows.push(ServiceRow { name, address: service.to_string(), description, main, hidden, rooms });
    }
    listing.searched_short_list(rows, |row| row.address.as_str())
}

#[derive(Deserialize, JsonSchema)]
struct OneService {
    /// The domain that has the service.
    domain: Domain,
    /// The service's subdomain, such as "conference".
    name: String,
}

#[derive(Deserialize, JsonSchema)]
#[schemars(transform = mark_fields_unchanged_if_omitted)]
struct ServiceFields {
    #[serde(flatten)]
    service: OneService,
    /// A note for administrators.
    description: Option<String>,
    /// Whether service discovery omits it.
    hidden: Option<bool>,
}

/// Saves the description and the visibility of a service. `None` keeps a value, and an empty description removes it.
async fn save_details(
    call: &Call,
    domain: &str,
    name: &str,
    description: Option<&str>,
    hidden: Option<bool>,
) -> Result<()> {
    let key = description_key(name);
    match description {
        Some("") if service_descriptions(&call.admin, domain).await?.contains_key(name) => {
            run(call, "property.remove", json!({ "domain": domain, "key": key })).await?;
        }
        Some("") | None => {}
        Some(text) => run(call, "property.set", json!({ "domain": domain, "key": key, "value": text })).await?,
    }
    match hidden {
        Some(is_hidden) => set_listed(call, domain, HIDDEN_SERVICES_SETTING, name, is_hidden).await,
        None => Ok(()),
    }
}

/// Adds a service to the settings. Concurrent calls for the same service all succeed.
pub(crate) async fn create(
    call: &Call,
    domain: &str,
    name: &str,
    description: Option<&str>,
    is_hidden: bool,
) -> Result<()> {
    let address = address(domain, name)?;
    let permit = CHANGE.acquire().await;
    let name = subdomain(domain, &address);
    add_to_services(call, domain, name).await?;
    if let Err(error) = save_details(call, domain, name, description, Some(is_hidden)).await {
        // Remove the service again, so that a failure leaves nothing behind.
        return Err(match remove_from_services(call, domain, name).await {
            Ok(()) => error,
            Err(cause) => error.kind.because(notice!(
                "room-service-incomplete",
                "{rest}; the new service could not be removed: {cause}",
                rest = error.notice,
                cause
            )),
        });
    }
    drop(permit);
    if !call.admin.router.config.is_single_node() {
        // The service's first room may belong to another router, which must have read the setting by then.
        tokio::time::sleep(2 * settings::POLL_INTERVAL).await;
    }
    Ok(())
}

/// Removes a service from the settings, unless it has rooms. Returns whether it was removed.
pub(crate) async fn remove_if_empty(call: &Call, domain: &str, service: &BareJid) -> Result<bool> {
    let server = call.admin.unrestricted_module_call();
    let _permit = CHANGE.acquire().await;
    if rooms::room_count(&server, service).await? > 0 {
        return Ok(false);
    }
    if server.database().account_exists(service).await? {
        // The service has a record with its defaults. Only a running service can delete them, so that must happen
        // before it is removed from the list. If the configuration file sets the list, that removal would fail after
        // the defaults are gone. Saving the unchanged list first detects this case in time.
        let value = list_setting(call, domain, ADDITIONAL_SERVICES_SETTING).await?.join(",");
        run(call, "setting.set", json!({ "domain": domain, "key": ADDITIONAL_SERVICES_SETTING, "value": value }))
            .await?;
        rooms::remove_defaults(&server, service).await?;
    }
    let name = subdomain(domain, service);
    remove_from_services(call, domain, name).await?;
    let remove_description = Some("");
    let keep_visibility = None;
    save_details(call, domain, name, remove_description, keep_visibility).await?;
    Ok(true)
}

async fn add(call: Call, ServiceFields { service, description, hidden }: ServiceFields) -> Result<Done> {
    let server = call.admin.unrestricted_module_call();
    let domain = service.domain.as_str();
    let address = address(domain, &service.name)?;
    // This fails if the domain has no main room service.
    rooms::main_service(&server, domain)?;
    if rooms::services(&server, domain)?.contains(&address) {
        let name = &service.name;
        let error = failure!(Conflict, "room-service-exists", "the room service {name:?} exists already", name);
        return Err(error.at("name"));
    }
    create(&call, domain, &service.name, description.as_deref(), hidden == Some(true)).await?;
    done!("room-service-added", "Added the room service {address}.", address)
}

async fn update(call: Call, ServiceFields { service, description, hidden }: ServiceFields) -> Result<Done> {
    let domain = service.domain.as_str();
    let _permit = CHANGE.acquire().await;
    let address = rooms::service_named(&call.admin.unrestricted_module_call(), domain, &service.name)?;
    save_details(&call, domain, subdomain(domain, &address), description.as_deref(), hidden).await?;
    done!("room-service-saved", "Saved the room service {address}.", address)
}

async fn remove(call: Call, OneService { domain, name }: OneService) -> Result<Done> {
    let server = call.admin.unrestricted_module_call();
    let domain = domain.as_str();
    let address = rooms::service_named(&server, domain, &name)?;
    if address == rooms::main_service(&server, domain)? {
        return Err(failure!(Conflict, "room-service-is-main", "the main room service cannot be removed"));
    }
    let is_removed = remove_if_empty(&call, domain, &address).await?;
    if !is_removed {
        return Err(failure!(Conflict, "room-service-used", "{address} still has rooms; destroy them first", address));
    }
    done!("room-service-removed", "Removed the room service {address}.", address)
}

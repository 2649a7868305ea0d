//! The routes for room services, and the addresses of rooms.

use serde_json::{Value, json};
use vesta_modules::xep0045_muc::administration::{
    ADDITIONAL_SERVICES_SETTING, HIDDEN_SERVICES_SETTING, main_service, services,
};
use vesta_xmpp::BareJid;

use super::call::{Call, required};
use super::failure::{Failure, Outcome};
use super::properties;
use crate::commands::properties::{description_key, service_descriptions};
use crate::error::{Result, invalid_input, not_found_error};
use crate::{ErrorKind, settings};

/// Openfire's default service. It means the main service, unless a service has this name.
const DEFAULT_NAME: &str = "conference";
/// Serializes this router's changes to the lists of services, which are read and written back.
static CREATION: tokio::sync::Semaphore = tokio::sync::Semaphore::const_new(1);

fn address(call: &Call, name: &str) -> Result<BareJid> {
    let is_valid = !name.contains([',', '@']) && !name.split('.').any(str::is_empty);
    let address = BareJid::parse(&format!("{name}.{}", call.domain)).ok().filter(|_| is_valid);
    address.ok_or_else(|| invalid_input(format!("{name:?} is not a subdomain, such as {DEFAULT_NAME:?}")))
}

fn subdomain<'a>(call: &Call, service: &'a BareJid) -> &'a str {
    service.as_str().strip_suffix(call.domain.as_str()).unwrap_or_default().trim_end_matches('.')
}

fn find(call: &Call, name: &str) -> Result<Option<BareJid>> {
    let (server, address) = (call.admin.unrestricted_module_call(), address(call, name)?);
    let main = main_service(&server, &call.domain)?;
    let is_served = services(&server, &call.domain)?.contains(&address);
    Ok(is_served.then_some(address).or(name.eq_ignore_ascii_case(DEFAULT_NAME).then_some(main)))
}

fn requested_name(call: &Call) -> &str {
    call.query.text("servicename").unwrap_or(DEFAULT_NAME)
}

/// The service that the query names.
pub(super) fn requested(call: &Call) -> Outcome<BareJid> {
    let name = requested_name(call);
    find(call, name)?
        .ok_or_else(|| Failure::new("MUCServiceNotFoundException", not_found_error(format!("room service {name:?}"))))
}

/// The address of a room at the service that the query names. Neither needs to exist.
pub(super) fn room_address(call: &Call, name: &str) -> Result<String> {
    let service = find(call, requested_name(call))?.unwrap_or(address(call, requested_name(call))?);
    let room = BareJid::parse(&format!("{name}@{service}")).ok().filter(|room| room.domain() == service.as_str());
    room.map(|room| room.to_string()).ok_or_else(|| invalid_input(format!("{name:?} is not a valid room name")))
}

/// The address of the room that the path names, at an existing service.
pub(super) fn requested_room(call: &Call) -> Outcome<String> {
    requested(call)?;
    Ok(room_address(call, call.path("roomName"))?)
}

async fn list_setting(call: &Call, key: &str) -> Result<Vec<String>> {
    let value = properties::load(call, "setting.list", Some(&call.domain)).await?.remove(key).unwrap_or_default();
    Ok(value.split_terminator(", ").map(str::to_lowercase).collect())
}

/// Adds a name to a list setting, or removes it.
async fn set_listed(call: &Call, key: &str, name: &str, is_listed: bool) -> Result<()> {
    let mut names = list_setting(call, key).await?;
    if names.iter().any(|it| it == name) != is_listed {
        names.retain(|it| it != name);
        names.extend(is_listed.then(|| name.to_owned()));
        call.run("setting.set", json!({ "domain": call.domain, "key": key, "value": names.join(",") })).await?;
    }
    Ok(())
}

pub(super) async fn list(call: &Call) -> Outcome<Value> {
    let hidden = list_setting(call, HIDDEN_SERVICES_SETTING).await?;
    let stored = service_descriptions(&call.admin, &call.domain).await?;
    let rows = services(&call.admin.unrestricted_module_call(), &call.domain)?.into_iter().map(|service| {
        let name = subdomain(call, &service).to_owned();
        let description = stored.get(&name).unwrap_or(&name);
        json!({ "serviceName": name, "description": description, "hidden": hidden.contains(&name) })
    });
    Ok(json!({ "chatService": Value::from_iter(rows) }))
}

pub(super) async fn create(call: &Call) -> Outcome<()> {
    let name = required(&call.body, "serviceName")?;
    if find(call, name)?.is_some() {
        let error = ErrorKind::Conflict.with_detail(format!("the room service {name:?} exists already"));
        return Err(Failure::new("AlreadyExistsException", error));
    }
    add(call, name, call.body["description"].as_str(), call.body["hidden"] == true).await
}

/// Creates the service that the query names, unless it exists. Returns whether it is new.
pub(super) async fn create_requested(call: &Call) -> Outcome<bool> {
    match find(call, requested_name(call))? {
        Some(_) => Ok(false),
        None => add(call, requested_name(call), None, false).await.map(|()| true),
    }
}

/// Undoes [`create_requested`], unless a concurrent request has created a room at the service.
pub(super) async fn remove_requested(call: &Call) -> Result<()> {
    let (address, _permit) = (address(call, requested_name(call))?, CREATION.acquire().await);
    let suffix = format!("@{address}");
    let rooms = call.list_field("room.list", json!({ "domain": call.domain }), "room").await?;
    let is_used = rooms.iter().any(|room| room.ends_with(&suffix));
    set_listed(call, ADDITIONAL_SERVICES_SETTING, subdomain(call, &address), is_used).await
}

async fn add(call: &Call, name: &str, description: Option<&str>, is_hidden: bool) -> Outcome<()> {
    let (address, permit) = (address(call, name)?, CREATION.acquire().await);
    let name = subdomain(call, &address);
    set_listed(call, ADDITIONAL_SERVICES_SETTING, name, true).await?;
    let details = async {
        set_listed(call, HIDDEN_SERVICES_SETTING, name, is_hidden).await?;
        if let Some(text) = description {
            call.run("property.set", json!({ "domain": call.domain, "key": description_key(name), "value": text }))
                .await?;
        }
        Result::Ok(())
    };
    if let Err(error) = details.await {
        return Err(
            Failure::from(error).after_rollback(set_listed(call, ADDITIONAL_SERVICES_SETTING, name, false).await)
        );
    }
    drop(permit);
    if !call.admin.router.config.is_single_node() {
        // The service's first room may belong to another router, which must have read the setting by then.
        tokio::time::sleep(2 * settings::POLL_INTERVAL).await;
    }
    Ok(())
}

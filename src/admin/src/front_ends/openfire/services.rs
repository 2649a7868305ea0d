//! The routes for room services, and the addresses of rooms.

use serde_json::{Value, json};
use vesta_modules::xep0045_muc::administration::{main_service, services};
use vesta_xmpp::BareJid;

use super::call::{Call, required};
use super::failure::{Failure, Outcome};
use crate::command_registry;
use crate::commands::configuration::room_services::{self, address};
use crate::error::Result;

/// Openfire's default service. It means the main service, unless a service has this name.
const DEFAULT_NAME: &str = "conference";

fn command_call(call: &Call) -> command_registry::Call {
    command_registry::Call { admin: call.admin.clone(), caller: call.caller.clone() }
}

/// The address of the room service with this name, if the caller's domain has one.
fn find(call: &Call, name: &str) -> Result<Option<BareJid>> {
    let server = call.admin.unrestricted_module_call();
    let address = address(&call.domain, name)?;
    let main = main_service(&server, &call.domain)?;
    let is_served = services(&server, &call.domain)?.contains(&address);
    if is_served {
        return Ok(Some(address));
    }
    Ok(name.eq_ignore_ascii_case(DEFAULT_NAME).then_some(main))
}

fn requested_name(call: &Call) -> &str {
    call.query.text("servicename").unwrap_or(DEFAULT_NAME)
}

/// The service that the query names.
pub(super) fn requested(call: &Call) -> Outcome<BareJid> {
    let name = requested_name(call);
    find(call, name)?.ok_or_else(|| {
        Failure::new(
            "MUCServiceNotFoundException",
            not_found!("room-service-not-found", "there is no room service {name:?}", subdomain = name),
        )
    })
}

/// The address of a room at the service that the query names. Neither needs to exist.
pub(super) fn room_address(call: &Call, name: &str) -> Result<String> {
    let service = find(call, requested_name(call))?.unwrap_or(address(&call.domain, requested_name(call))?);
    let room = BareJid::parse(&format!("{name}@{service}")).ok().filter(|room| room.domain() == service.as_str());
    room.map(|room| room.to_string())
        .ok_or_else(|| invalid!("room-invalid", "{name:?} is not a valid room name", text = name))
}

/// The address of the room that the path names, at an existing service.
pub(super) fn requested_room(call: &Call) -> Outcome<String> {
    // This call only checks that the service exists.
    requested(call)?;
    Ok(room_address(call, call.path("roomName"))?)
}

pub(super) async fn list(call: &Call) -> Outcome<Value> {
    let rows = call.list("room.services", json!({ "domain": call.domain })).await?.into_iter().map(|row| {
        let description = row["description"].as_str().or(row["name"].as_str());
        json!({ "serviceName": row["name"], "description": description, "hidden": row["hidden"] })
    });
    Ok(json!({ "chatService": Value::from_iter(rows) }))
}

pub(super) async fn create(call: &Call) -> Outcome<()> {
    let name = required(&call.body, "serviceName")?;
    if find(call, name)?.is_some() {
        let error = failure!(Conflict, "room-service-exists", "the room service {name:?} exists already", name);
        return Err(Failure::new("AlreadyExistsException", error));
    }
    add(call, name, call.body["description"].as_str(), call.body["hidden"] == true).await
}

/// Creates the service that the query names, unless it exists. Returns whether it is new.
pub(super) async fn create_requested(call: &Call) -> Outcome<bool> {
    let name = requested_name(call);
    if find(call, name)?.is_some() {
        return Ok(false);
    }
    let description = None;
    let is_hidden = false;
    add(call, name, description, is_hidden).await?;
    Ok(true)
}

/// Undoes [`create_requested`], unless a concurrent request has created a room at the service.
pub(super) async fn remove_requested(call: &Call) -> Result<()> {
    let service = address(&call.domain, requested_name(call))?;
    room_services::remove_if_empty(&command_call(call), &call.domain, &service).await.map(drop)
}

async fn add(call: &Call, name: &str, description: Option<&str>, is_hidden: bool) -> Outcome<()> {
    Ok(room_services::create(&command_call(call), &call.domain, name, description, is_hidden).await?)
}

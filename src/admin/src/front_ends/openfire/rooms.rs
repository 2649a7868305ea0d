//! The routes of Openfire's REST API for rooms, their occupants and their history. Each route translates between a
//! *room entity*, which is Openfire's JSON object for a room, and Vesta's `room.*` commands.

use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use vesta_wire::levels;

use super::affiliations::Affiliations;
use super::call::{CONCURRENT_COMMANDS, Call, items, localpart, required, strings};
use super::failure::{Failure, Outcome};
use super::services::{self, requested_room, room_address};
use crate::command_registry::text_of;
use crate::command_registry::validation::unknown_choice;
use crate::error::{Result, none_if_not_found};
use crate::types::matches;

/// Openfire's fields, each with the room commands' field for the same value.
const VALUE_FIELDS: [(&str, &str); 7] = [
    ("naturalName", "title"),
    ("description", "description"),
    ("subject", "subject"),
    ("maxUsers", "occupants_max"),
    ("logEnabled", "archived"),
    ("allowPM", "private_messages_from"),
    ("broadcastPresenceRoles", "presence_of"),
];
/// Like [`VALUE_FIELDS`], for the fields that are false in a new room unless the request sets them.
const FLAG_FIELDS: [(&str, &str); 8] = [
    ("publicRoom", "public"),
    ("registrationEnabled", "registration"),
    ("canOccupantsChangeSubject", "participants_change_subject"),
    ("canOccupantsInvite", "members_invite"),
    ("canChangeNickname", "nickname_changes"),
    ("loginRestrictedToNickname", "reserved_nickname_only"),
    ("membersOnly", "members_only"),
    ("moderated", "moderated"),
];
/// The XEP-0045 form fields that a room's refusal may name, each with Openfire's field.
const FORM_FIELDS: [(&str, &str); 4] = [
    ("muc#roomconfig_roomname", "naturalName"),
    ("muc#roomconfig_roomdesc", "description"),
    ("muc#roomconfig_roomsecret", "password"),
    ("muc#roomconfig_maxusers", "maxUsers"),
];
/// The number of newest messages in a room's history.
const HISTORY_LENGTH: usize = 100;

pub(super) async fn list(call: &Call) -> Outcome<Value> {
    let service = services::requested(call)?;
    let search = call.query.text("search");
    let subdomain = service.as_str().strip_suffix(format!(".{}", call.domain).as_str());
    let only_public = call.query.text("type") != Some("all");
    let input = json!({ "domain": call.domain, "service": subdomain, "only_public": only_public, "search": search });
    let mut rows = call.list("room.list", input).await?;
    // The command matches each word of the term, but Openfire matches the whole term, so filter again.
    rows.retain(|row| matches(search, localpart(&text_of(&row["room"]))) || matches(search, &text_of(&row["title"])));
    let rooms = stream::iter(rows).map(|row| async move { none_if_not_found(details(call, &row).await) });
    let rooms: Vec<_> = rooms.buffered(CONCURRENT_COMMANDS).try_collect().await?;
    Ok(json!({ "chatRooms": Value::from_iter(rooms.into_iter().flatten()) }))
}

/// The room's row in `room.list`. A page starts at its cursor, so a page of one row at the room's address has that
/// room, if it exists.
async fn find(call: &Call, room: &str) -> Result<Option<Value>> {
    let page = call.run("room.list", json!({ "domain": call.domain, "cursor": room, "limit": 1 })).await?;
    Ok(items(&page["items"]).first().filter(|row| row["room"] == room).cloned())
}

async fn exists(call: &Call, room: &str) -> Result<bool> {
    // A service that does not exist has no rooms. `create_room` then creates the service too.
    if services::requested(call).is_err() {
        return Ok(false);
    }
    let outcome = call.run("room.subject", json!({ "room": room })).await;
    Ok(none_if_not_found(outcome)?.is_some())
}

pub(super) async fn show(call: &Call) -> Outcome<Value> {
    let room = requested_room(call)?;
    let row = find(call, &room).await?.ok_or_else(|| not_found!("room-not-found", "there is no room {room}", room))?;
    Ok(details(call, &row).await?)
}

/// The room entity for a row of `room.list`.
async fn details(call: &Call, row: &Value) -> Result<Value> {
    let address = text_of(&row["room"]);
    let settings = call.run("room.get", json!({ "room": address })).await?;
    let mut room = json!({
        "roomName": localpart(&address),
        "creationDate": row["created"],
        "modificationDate": row["created"],
        "persistent": settings["persistent"],
        "canAnyoneDiscoverJID": settings["real_addresses_for"] == "anyone",
    });
    for (field, name) in VALUE_FIELDS.into_iter().chain(FLAG_FIELDS) {
        room[field] = settings[name].clone();
    }
    Affiliations::load(call, &address).await?.write_fields(call, &mut room).await?;
    Ok(room)
}

/// Normalizes a field's value, which must be one of `choices` in any case.
fn parse_choice(field: &str, value: &str, choices: &[&'static str]) -> Result<&'static str> {
    let choice = choices.iter().copied().find(|choice| choice.eq_ignore_ascii_case(value.trim()));
    choice.ok_or_else(|| unknown_choice(field, &choices.join(", ")))
}

/// The input of `room.create` or `room.update` for a room entity. The flags that the entity omits get `default_flag`.
fn command_input(room: &str, fields: &Value, default_flag: Option<bool>) -> Result<Value> {
    if fields["maxUsers"].as_i64().is_some_and(i64::is_negative) {
        return Err(invalid!("number-out-of-range", "maxUsers must not be negative; 0 means the service's limit"));
    }
    let mut input = json!({ "room": room });
    // Client libraries send an empty list of roles when their user gives none, so an empty list counts as omitted.
    for (field, name) in VALUE_FIELDS.into_iter().filter(|(field, _)| fields[field] != json!([])) {
        input[name] = fields[field].clone();
    }
    for (field, name) in FLAG_FIELDS {
        input[name] = fields[field].as_bool().or(default_flag).into();
    }
    let senders = ["anyone", "participants", "moderators", "none"];
    input["private_messages_from"] = match required(fields, "allowPM") {
        Ok(given) => parse_choice("allowPM", given, &senders)?.into(),
        Err(_) => Value::Null,
    };
    for (index, role) in strings(&input["presence_of"]).iter().enumerate() {
        input["presence_of"][index] =
            parse_choice("broadcastPresenceRoles", role, &["moderator", "participant", "visitor"])?.into();
    }
    input["logging_notice"] = input["archived"].clone();
    input["real_addresses_for"] = fields["canAnyoneDiscoverJID"]
        .as_bool()
        .map(|is_public| if is_public { "anyone" } else { "moderators" })
        .into();
    input["password_protected"] = fields["password"].as_str().map(|password| !password.is_empty()).into();
    input["password"] = required(fields, "password").ok().into();
    Ok(input)
}

/// Runs `room.create` or `room.update`. An error names the caller's field.
async fn save(call: &Call, command: &str, input: Value) -> Result<Value> {
    call.run(command, input).await.map_err(|mut error| {
        if let Some((_, field)) = FORM_FIELDS.iter().find(|(name, _)| error.notice.argument("setting") == Some(name)) {
            let condition = error.notice.argument("condition").map(|it| format!("{it}: ")).unwrap_or_default();
            error.notice = error.notice.reworded(|_| format!("{condition}The value of {field} is invalid."));
        }
        error
    })
}

/// Creates a room, and its service if that is missing. If a step fails, the earlier steps are undone.
async fn create_room(call: &Call, room: &str, fields: &Value) -> Outcome<()> {
    let empty = Affiliations::default();
    let mut affiliations = empty.with_fields(call, fields).await?;
    affiliations.add_default_owner(call);
    let default_flag = Some(false);
    let input = command_input(room, fields, default_flag)?;
    let is_new_service = services::create_requested(call).await?;
    let outcome = create_with_affiliations(call, room, input, &affiliations).await;
    match outcome {
        Ok(()) => empty.invite_newcomers(&affiliations, call, room).await,
        Err(failure) if is_new_service => {
            let rollback = services::remove_requested(call).await;
            Err(failure.after_rollback(rollback))
        }
        Err(failure) => Err(failure),
    }
}

/// Runs `room.create`, and grants the affiliations. If that is refused, closes the room again.
async fn create_with_affiliations(call: &Call, room: &str, input: Value, affiliations: &Affiliations) -> Outcome<()> {
    save(call, "room.create", input).await?;
    let outcome = Affiliations::default().apply_differences(affiliations, call, room).await;
    let Err(error) = outcome else { return Ok(()) };
    let rollback = call.run("room.close", json!({ "room": room })).await;
    Err(Failure::from(error).after_rollback(rollback))
}

pub(super) async fn create(call: &Call) -> Outcome<()> {
    create_room(call, &room_address(call, required(&call.body, "roomName")?)?, &call.body).await
}

/// Creates one room of a bulk request, and returns the message for its result.
async fn create_if_missing(call: &Call, fields: &Value) -> Outcome<&'static str> {
    let room = room_address(call, required(fields, "roomName")?)?;
    if exists(call, &room).await? {
        return Ok("The room exists already, and was not changed.");
    }
    create_room(call, &room, fields).await.map(|()| "Created.")
}

pub(super) async fn create_many(call: &Call) -> Outcome<Value> {
    let mut successes = Vec::new();
    let mut failures = Vec::new();
    for fields in items(&call.body["chatRooms"]) {
        let (list, result, message) = match create_if_missing(call, fields).await {
            Ok(message) => (&mut successes, "Success", message.to_owned()),
            Err(failure) => (&mut failures, "Failure", failure.error.to_string()),
        };
        list.push(json!({ "roomName": fields["roomName"], "resultType": result, "message": message }));
    }
    Ok(json!({ "success": successes, "failure": failures, "other": [] }))
}

/// Updates a room, or creates it if it is missing. If a step fails, the earlier steps are undone.
pub(super) async fn update(call: &Call) -> Outcome<()> {
    let room = room_address(call, call.path("roomName"))?;
    let fields = &call.body;
    if required(fields, "roomName").is_ok_and(|name| room_address(call, name).as_ref() != Ok(&room)) {
        return Err(invalid!("name-immutable", "rooms cannot be renamed").into());
    }
    if !exists(call, &room).await? {
        return create_room(call, &room, fields).await;
    }
    let old = Affiliations::load(call, &room).await?;
    let new = old.with_fields(call, fields).await?;
    let default_flag = None;
    let mut input = command_input(&room, fields, default_flag)?;
    // A room becomes persistent at once, but temporary only at the end of this function.
    input["persistent"] = fields["persistent"].as_bool().filter(|is_persistent| *is_persistent).into();
    let saved = call.run("room.get", json!({ "room": room })).await?;
    let access = take_access_settings(&room, &mut input);
    let undo_input = input_that_restores(&room, &saved, &input);

    save(call, "room.update", input).await?;
    let outcome = change_affiliations_and_access(call, &room, &old, &new, access, &saved).await;
    if let Err(failure) = outcome {
        let rollback = call.run("room.update", undo_input).await;
        return Err(failure.after_rollback(rollback));
    }
    // Only an occupied room becomes temporary, because an empty one would be destroyed at once, with its archive.
    let should_become_temporary = fields["persistent"] == false && saved["persistent"] == true;
    if should_become_temporary && !occupant_rows(call).await?.is_empty() {
        call.run("room.update", json!({ "room": room, "persistent": false })).await?;
    }
    old.invite_newcomers(&new, call, &room).await
}

/// Moves the access settings out of an update's input, into an input of their own, so that they can be saved last. A
/// room that becomes members-only before its new members are listed would remove them. And a password cannot be read,
/// so a rollback could not restore it.
fn take_access_settings(room: &str, input: &mut Value) -> Value {
    let mut access = json!({ "room": room });
    for name in ["members_only", "password_protected", "password"] {
        access[name] = input[name].take();
    }
    access
}

/// The input of a `room.update` that gives the settings in `input` their `saved` values again.
fn input_that_restores(room: &str, saved: &Value, input: &Value) -> Value {
    let mut restoring = json!({ "room": room });
    for (name, value) in saved.as_object().into_iter().flatten() {
        if !input[name].is_null() {
            restoring[name] = value.clone();
        }
    }
    restoring
}

/// Changes the affiliations, and then the access settings if they differ from the `saved` ones. If the access settings
/// are refused, restores the affiliations.
async fn change_affiliations_and_access(
    call: &Call,
    room: &str,
    old: &Affiliations,
    new: &Affiliations,
    access: Value,
    saved: &Value,
) -> Outcome<()> {
    old.change_to(new, call, room).await?;
    let is_access_unchanged = access["password"].is_null()
        && ["members_only", "password_protected"].iter().all(|it| access[it].is_null() || access[it] == saved[it]);
    if is_access_unchanged {
        return Ok(());
    }
    let outcome = save(call, "room.update", access).await;
    let Err(error) = outcome else { return Ok(()) };
    let rollback = old.undo_change_to(new, call, room).await;
    Err(Failure::from(error).after_rollback(rollback))
}

pub(super) async fn delete(call: &Call) -> Outcome<()> {
    call.run("room.close", json!({ "room": requested_room(call)? })).await?;
    Ok(())
}

async fn occupant_rows(call: &Call) -> Outcome<Vec<Value>> {
    let room = requested_room(call)?;
    let mut rows = call.list("room.occupants", json!({ "room": room })).await?;
    for row in &mut rows {
        row["jid"] = format!("{room}/{}", text_of(&row["nick"])).into();
        row["userAddress"] = row["address"].take();
    }
    Ok(rows)
}

pub(super) async fn occupants(call: &Call) -> Outcome<Value> {
    let rows = occupant_rows(call).await?;
    Ok(json!({ "occupants": rows }))
}

pub(super) async fn participants(call: &Call) -> Outcome<Value> {
    let mut rows = occupant_rows(call).await?;
    rows.retain(|row| row["role"] == "participant");
    Ok(json!({ "participants": rows }))
}

pub(super) async fn history(call: &Call) -> Outcome<Value> {
    let room = requested_room(call)?;
    let input = json!({ "room": room });
    let is_archived = call.run("room.get", input.clone()).await?["archived"] == true;
    // A room without an archive has only the history that it sends to joining users, which older routers cannot read.
    let newest = if is_archived || call.admin.router.feature_level() < levels::JOIN_HISTORY {
        call.admin.call_list_command(&call.caller, "room.history", input, HISTORY_LENGTH).await?
    } else {
        items(&call.run("room.join-history", input).await?["messages"]).to_vec()
    };
    let messages = newest.iter().rev().map(|message| {
        json!({
            "to": room,
            "from": message["from"],
            "type": "groupchat",
            "body": message["body"],
            "delay_stamp": message["time"],
            "delay_from": room,
        })
    });
    Ok(json!({ "message": Value::from_iter(messages) }))
}

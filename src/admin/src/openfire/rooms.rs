//! Openfire's chat room routes. A group in an affiliation list is expanded to its members at the time of the request.

use serde_json::{Value, json};

use vesta_modules::xep0045_muc::administration::{main_service, services};
use vesta_xmpp::BareJid;

use super::format::{Reply, list_items, string_items};
use super::sessions::to_unix_millis;
use super::{Call, groups, localpart, unknown_route_error};
use crate::error::{Result, invalid_input, not_found_error};
use crate::registry::text_of;
use crate::types::matches;

/// Openfire's text fields, each with the room setting that it maps to.
const TEXT_SETTINGS: [(&str, &str); 3] =
    [("naturalName", "roomname"), ("description", "roomdesc"), ("allowPM", "allowpm")];
const FLAG_SETTINGS: [(&str, &str); 7] = [
    ("persistent", "persistentroom"),
    ("publicRoom", "publicroom"),
    ("canOccupantsChangeSubject", "changesubject"),
    ("canOccupantsInvite", "allowinvites"),
    ("logEnabled", "enablearchiving"),
    ("membersOnly", "membersonly"),
    ("moderated", "moderatedroom"),
];
/// For each affiliation: Openfire's field for its users, the field for its groups, and the affiliation's name.
const AFFILIATION_LISTS: [(&str, &str, &str); 4] = [
    ("owners", "ownerGroups", "owner"),
    ("admins", "adminGroups", "admin"),
    ("members", "memberGroups", "member"),
    ("outcasts", "outcastGroups", "outcast"),
];

pub(super) async fn route(call: &Call, method: &str, path: &[&str]) -> Result<Reply> {
    let server_call = call.admin.unrestricted_module_call();
    let (main, services) = (main_service(&server_call, &call.domain)?, services(&server_call, &call.domain)?);
    let subdomain = |service: &BareJid| service.as_str().split('.').next().unwrap_or_default().to_owned();
    // Openfire's default name, `conference`, means the main service, unless a service has that name.
    let name = call.parameter("servicename").unwrap_or("conference");
    let named = services.iter().find(|service| subdomain(service) == name).or((name == "conference").then_some(&main));
    let service = named.ok_or_else(|| not_found_error(format!("room service {name:?}")))?;
    let address = |name: &str| format!("{}@{service}", name.to_lowercase());
    let room = &address(path.get(1).unwrap_or(&""));
    match (method, path) {
        ("GET", ["chatservices"]) => {
            return Ok(Reply::Document(
                "chatServices",
                json!({ "chatService": Vec::from_iter(services.iter().map(|it| json!({ "serviceName": subdomain(it), "hidden": false }))) }),
            ));
        }
        ("GET", ["chatrooms"]) => return list(call).await,
        ("POST", ["chatrooms"]) => create(call, &address(call.required_field("roomName")?), &call.body).await?,
        ("POST", ["chatrooms", "bulk"]) => {
            let (mut success, mut failure) = (Vec::new(), Vec::new());
            for fields in list_items(&call.body, "chatRooms") {
                match create(call, &address(&text_of(&fields["roomName"])), fields).await {
                    Ok(()) => success.push(
                        json!({ "roomName": fields["roomName"], "resultType": "Success", "message": "Created." }),
                    ),
                    Err(error) => failure.push(
                        json!({ "roomName": fields["roomName"], "resultType": "Failure", "message": error.detail }),
                    ),
                }
            }
            return Ok(Reply::Document("results", json!({ "success": success, "failure": failure, "other": [] })));
        }
        ("GET", ["chatrooms", name]) => {
            // A page of `room.list` starts at its cursor, so with this room as the cursor, the first row is this room if it exists.
            let rows = call
                .admin
                .call_list_command(&call.caller, "room.list", json!({ "domain": call.domain, "cursor": room }), 1)
                .await?;
            let row = rows
                .first()
                .filter(|row| row["room"] == *room)
                .ok_or_else(|| not_found_error(format!("room {name:?}")))?;
            return Ok(Reply::Document("chatRoom", room_details(call, row).await?));
        }
        ("PUT", ["chatrooms", _]) if call.required_field("roomName").is_ok_and(|name| address(name) != *room) => {
            return Err(invalid_input("rooms cannot be renamed"));
        }
        ("PUT", ["chatrooms", _]) => update(call, room, &call.body).await?,
        ("DELETE", ["chatrooms", _]) => drop(call.run_command("room.close", json!({ "room": room })).await?),
        ("GET", ["chatrooms", _, "participants"]) => {
            return Ok(Reply::list("participants", occupants(call, room).await?));
        }
        ("GET", ["chatrooms", _, "occupants"]) => return Ok(Reply::list("occupants", occupants(call, room).await?)),
        ("GET", ["chatrooms", _, "chathistory"]) => return show_history(call, room).await,
        ("POST", ["chatrooms", _, "invite", named @ ..]) => {
            for user in named.iter().map(|name| name.to_string()).chain(string_items(&call.body, "jidsToInvite")) {
                let body = format!("You are invited to xmpp:{room}?join {}", text_of(&call.body["reason"]));
                call.run_command("message.send", json!({ "to": call.account_jid(&user), "body": body.trim() })).await?;
            }
            return Ok(Reply::Done);
        }
        (_, ["chatrooms", _, list, rest @ ..]) => return route_affiliations(call, method, room, list, rest).await,
        _ => return Err(unknown_route_error()),
    }
    Ok(if method == "POST" { Reply::Created } else { Reply::Done })
}

async fn list(call: &Call) -> Result<Reply> {
    let mut rooms = Vec::new();
    for row in call.run_list_command("room.list", json!({ "domain": call.domain })).await? {
        let matches_search = [localpart(&row["room"]), &text_of(&row["title"])]
            .iter()
            .any(|text| matches(call.parameter("search"), text));
        if matches_search && (row["public"] == true || call.parameter("type") == Some("all")) {
            rooms.extend(crate::error::none_if_not_found(room_details(call, &row).await)?);
        }
    }
    Ok(Reply::list("chatRooms", rooms))
}

async fn room_details(call: &Call, row: &Value) -> Result<Value> {
    let input = json!({ "room": row["room"] });
    let (settings, affiliates) = (
        call.run_list_command("room.show", input.clone()).await?,
        call.run_list_command("room.affiliations", input).await?,
    );
    let setting =
        |name: &str| settings.iter().find(|it| it["name"] == name).map(|it| text_of(&it["value"])).unwrap_or_default();
    let mut room = json!({
        "roomName": localpart(&row["room"]),
        "subject": call.run_command("room.subject", json!({ "room": row["room"] })).await?["subject"],
        "creationDate": to_unix_millis(&row["created"]),
        "modificationDate": to_unix_millis(&row["created"]),
        "maxUsers": setting("maxusers").parse::<u64>().unwrap_or(0),
        "canAnyoneDiscoverJID": setting("whois") == "anyone",
        "broadcastPresenceRoles": Value::from_iter(setting("presencebroadcast").lines()),
    });
    TEXT_SETTINGS.iter().for_each(|(field, name)| room[field] = setting(name).into());
    FLAG_SETTINGS.iter().for_each(|(field, name)| room[field] = matches!(setting(name).as_str(), "1" | "true").into());
    for (list, groups, affiliation) in AFFILIATION_LISTS {
        room[list] =
            affiliates.iter().filter(|it| it["affiliation"] == affiliation).map(|it| it["member"].clone()).collect();
        room[groups] = json!([]);
    }
    Ok(room)
}

fn settings_from_fields(fields: &Value) -> Vec<String> {
    let given = |field: &str| (!fields[field].is_null()).then(|| text_of(&fields[field]));
    let mut lines: Vec<_> = TEXT_SETTINGS
        .iter()
        .chain(&FLAG_SETTINGS)
        .filter_map(|(field, name)| Some(format!("{name}={}", given(field)?)))
        .collect();
    lines.extend(given("maxUsers").filter(|count| count != "0").map(|count| format!("maxusers={count}")));
    lines.extend(
        given("canAnyoneDiscoverJID")
            .map(|flag| format!("whois={}", if flag == "true" { "anyone" } else { "moderators" })),
    );
    lines.extend(string_items(fields, "broadcastPresenceRoles").iter().map(|role| format!("presencebroadcast={role}")));
    if let Some(password) = given("password") {
        lines.extend([format!("passwordprotectedroom={}", !password.is_empty()), format!("roomsecret={password}")]);
    }
    lines
}

async fn create(call: &Call, room: &str, fields: &Value) -> Result<()> {
    let mut owners: Vec<_> = string_items(fields, "owners").iter().map(|owner| call.account_jid(owner)).collect();
    if owners.is_empty() {
        owners.push(call.caller.account.as_ref().map_or_else(|| call.domain.clone(), ToString::to_string));
    }
    call.run_command("room.create", json!({ "room": room, "owner": owners, "settings": settings_from_fields(fields) }))
        .await?;
    set_subject_and_affiliations(call, room, fields).await
}

async fn update(call: &Call, room: &str, fields: &Value) -> Result<()> {
    call.run_command("room.configure", json!({ "room": room, "settings": settings_from_fields(fields) })).await?;
    set_subject_and_affiliations(call, room, fields).await
}

async fn set_subject_and_affiliations(call: &Call, room: &str, fields: &Value) -> Result<()> {
    if let Some(subject) = fields["subject"].as_str() {
        call.run_command("room.set-subject", json!({ "room": room, "subject": subject })).await?;
    }
    for (list, group_list, affiliation) in
        AFFILIATION_LISTS.into_iter().filter(|(list, groups, _)| !fields[list].is_null() || !fields[groups].is_null())
    {
        let mut users = string_items(fields, list);
        for group in string_items(fields, group_list) {
            users.extend(groups::members(call, &group).await?);
        }
        if !users.is_empty() || affiliation != "owner" {
            replace_affiliation_list(call, room, affiliation, &users).await?;
        }
    }
    Ok(())
}

async fn users_with_affiliation(call: &Call, room: &str, affiliation: &str) -> Result<Vec<String>> {
    let all = call.run_list_command("room.affiliations", json!({ "room": room })).await?;
    Ok(all.iter().filter(|it| it["affiliation"] == affiliation).map(|it| text_of(&it["member"])).collect())
}

async fn set_affiliation(call: &Call, room: &str, affiliation: &str, users: &[String]) -> Result<()> {
    for user in users {
        let member = if *user == call.domain { user.clone() } else { call.account_jid(user) };
        call.run_command("room.affiliation", json!({ "room": room, "member": member, "affiliation": affiliation }))
            .await?;
    }
    Ok(())
}

async fn replace_affiliation_list(call: &Call, room: &str, affiliation: &str, users: &[String]) -> Result<()> {
    let mut to_remove = users_with_affiliation(call, room, affiliation).await?;
    to_remove
        .retain(|holder| !users.iter().any(|user| user == holder || call.account_jid(user).to_lowercase() == *holder));
    set_affiliation(call, room, affiliation, users).await?;
    set_affiliation(call, room, "none", &to_remove).await
}

async fn route_affiliations(call: &Call, method: &str, room: &str, list: &str, rest: &[&str]) -> Result<Reply> {
    let (list, _, affiliation) =
        AFFILIATION_LISTS.into_iter().find(|(name, ..)| *name == list).ok_or_else(unknown_route_error)?;
    let mut users = match rest {
        [] => string_items(&call.body, list),
        [user] => vec![user.to_string()],
        ["group", group] => groups::members(call, group).await?,
        _ => return Err(unknown_route_error()),
    };
    match method {
        "GET" => {
            Ok(Reply::list(list, users_with_affiliation(call, room, affiliation).await?.into_iter().map(Value::from)))
        }
        "POST" => set_affiliation(call, room, affiliation, &users).await.map(|()| Reply::Created),
        "PUT" => replace_affiliation_list(call, room, affiliation, &users).await.map(|()| Reply::Created),
        "DELETE" => {
            let holders = users_with_affiliation(call, room, affiliation).await?;
            users.retain(|user| holders.contains(&call.account_jid(user).to_lowercase()));
            set_affiliation(call, room, "none", &users).await.map(|()| Reply::Done)
        }
        _ => Err(unknown_route_error()),
    }
}

async fn occupants(call: &Call, room: &str) -> Result<Vec<Value>> {
    let occupant = |it: &Value| json!({ "jid": format!("{room}/{}", text_of(&it["nick"])), "userAddress": it["address"], "role": it["role"], "affiliation": it["affiliation"] });
    Ok(call.run_list_command("room.occupants", json!({ "room": room })).await?.iter().map(occupant).collect())
}

async fn show_history(call: &Call, room: &str) -> Result<Reply> {
    let newest = call.admin.call_list_command(&call.caller, "room.history", json!({ "room": room }), 100).await?;
    let messages = newest.iter().rev().map(|it| {
        json!({ "to": room, "from": it["from"], "type": "groupchat", "body": it["body"], "delay_stamp": it["time"], "delay_from": room })
    });
    Ok(Reply::Document("messages", json!({ "message": Value::from_iter(messages) })))
}

//! Openfire's group routes. A group's description and administrators are stored as its properties, and have no effect.

use serde_json::{Value, json};

use super::format::{Reply, string_items};
use super::{Call, unknown_route_error};
use crate::error::{Result, invalid_input};
use crate::registry::text_of;

pub(super) async fn route(call: &Call, method: &str, path: &[&str]) -> Result<Reply> {
    match (method, path) {
        ("GET", []) => {
            let mut groups = Vec::new();
            for group in call.run_list_command("group.list", json!({ "domain": call.domain })).await? {
                groups.push(group_summary(call, &text_of(&group["name"])).await?);
            }
            Ok(Reply::list("groups", groups))
        }
        ("POST", []) => {
            let name = call.required_field("name")?;
            call.run_command("group.create", group_input(call, name)).await?;
            update(call, name).await.map(|()| Reply::Created)
        }
        ("GET", [name]) => {
            let (members, mut group) = (members(call, name).await?, group_summary(call, name).await?);
            let admins = string_items(&group, "admins");
            group["members"] = members.into_iter().filter(|member| !admins.contains(member)).collect();
            Ok(Reply::Document("group", group))
        }
        ("PUT", [name]) if call.required_field("name").is_ok_and(|new| new != *name) => {
            Err(invalid_input("groups cannot be renamed"))
        }
        ("PUT", [name]) => update(call, name).await.map(|()| Reply::Done),
        ("DELETE", [name]) => call.run_command("group.delete", group_input(call, name)).await.map(|_| Reply::Done),
        _ => Err(unknown_route_error()),
    }
}

fn group_input(call: &Call, name: &str) -> Value {
    json!({ "domain": call.domain, "name": name })
}

pub(super) async fn members(call: &Call, name: &str) -> Result<Vec<String>> {
    Ok(call
        .run_list_command("group.show", group_input(call, name))
        .await?
        .iter()
        .map(|member| text_of(&member["account"]))
        .collect())
}

async fn group_summary(call: &Call, name: &str) -> Result<Value> {
    let properties = string_items(&call.run_command("group.properties", group_input(call, name)).await?, "properties");
    let values = |prefix| properties.iter().filter_map(move |property| property.strip_prefix::<&str>(prefix));
    Ok(
        json!({ "name": name, "description": values("description=").next(), "shared": true, "admins": Value::from_iter(values("admin=")) }),
    )
}

/// Updates a group's members, administrators and description. A list that the body omits is not changed.
async fn update(call: &Call, name: &str) -> Result<()> {
    let (current_members, old) = (members(call, name).await?, group_summary(call, name).await?);
    let given = |list| {
        (!call.body[list].is_null()).then(|| {
            Vec::from_iter(string_items(&call.body, list).iter().map(|it| call.account_jid(it).to_lowercase()))
        })
    };
    let admins = given("admins").unwrap_or_else(|| string_items(&old, "admins"));
    let wanted = [given("members").unwrap_or_else(|| current_members.clone()), admins.clone()].concat();
    for (command, included, excluded) in
        [("group.add", &wanted, &current_members), ("group.remove", &current_members, &wanted)]
    {
        for accounts in Vec::from_iter(included.iter().filter(|account| !excluded.contains(account))).chunks(500) {
            call.run_command(command, json!({ "domain": call.domain, "name": name, "accounts": accounts })).await?;
        }
    }
    let mut properties =
        string_items(&call.run_command("group.properties", group_input(call, name)).await?, "properties");
    properties.retain(|property| !property.starts_with("description=") && !property.starts_with("admin="));
    properties.extend(
        call.body["description"].as_str().or(old["description"].as_str()).map(|text| format!("description={text}")),
    );
    properties.extend(admins.iter().map(|admin| format!("admin={admin}")));
    call.run_command("group.set-properties", json!({ "domain": call.domain, "name": name, "properties": properties }))
        .await
        .map(drop)
}

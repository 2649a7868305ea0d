//! Openfire's routes for users, their rosters, groups and vCards, and lockouts.

use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};

use super::format::{Reply, list_items, string_items};
use super::{CONCURRENT_COMMANDS, Call, localpart, unknown_route_error};
use crate::ErrorKind;
use crate::error::{Result, invalid_input, none_if_not_found, not_found_error};
use crate::registry::text_of;
use crate::types::matches;

/// The roster subscription states, indexed by Openfire's `subscriptionType`.
const SUBSCRIPTION_STATES: [&str; 4] = ["none", "to", "from", "both"];

pub(super) async fn route(call: &Call, method: &str, path: &[&str]) -> Result<Reply> {
    let account = call.account_jid(path.get(1).unwrap_or(&""));
    let run = async |command| call.run_command(command, json!({ "account": account })).await;
    match (method, path) {
        ("GET", ["users"]) => return list(call).await,
        ("POST", ["users"]) => create(call).await?,
        ("GET", ["users", _]) => {
            return Ok(Reply::Document("user", user_details(call, run("user.show").await?["account"].take()).await?));
        }
        ("PUT", ["users", _]) => update(call, &account).await?,
        ("DELETE", ["users", _]) => drop(run("user.remove").await?),
        ("POST", ["lockouts", _]) => drop(run("user.lock").await?),
        ("DELETE", ["lockouts", _]) => drop(run("user.unlock").await?),
        ("GET", ["users", _, "groups"]) => {
            let names = call
                .run_list_command("user.groups", json!({ "account": account }))
                .await?
                .into_iter()
                .map(|mut it| it["name"].take());
            return Ok(Reply::Document("groups", json!({ "groupnames": Value::from_iter(names) })));
        }
        ("POST" | "DELETE", ["users", _, "groups", named @ ..]) => {
            run("user.show").await?;
            for name in named.iter().map(|name| name.to_string()).chain(string_items(&call.body, "groupnames")) {
                change_membership(call, &account, &name, method == "POST").await?;
            }
        }
        ("GET", ["users", _, "roster"]) => return show_roster(call, &account).await,
        ("POST", ["users", _, "roster"]) => set_contact(call, &account, call.required_field("jid")?, true).await?,
        ("PUT", ["users", _, "roster", contact]) => set_contact(call, &account, contact, false).await?,
        ("DELETE", ["users", _, "roster", contact]) => {
            drop(call.run_command("user.remove-contact", json!({ "account": account, "contact": contact })).await?)
        }
        ("GET", ["users", _, "vcard"]) => return Ok(Reply::Xml(text_of(&run("user.vcard").await?["vcard"]))),
        ("PUT", ["users", _, "vcard"]) => {
            drop(call.run_command("user.set-vcard", json!({ "account": account, "vcard": call.body_text })).await?)
        }
        ("DELETE", ["users", _, "vcard"]) => drop(run("user.set-vcard").await?),
        _ => return Err(unknown_route_error()),
    }
    Ok(if method == "POST" { Reply::Created } else { Reply::Done })
}

async fn user_details(call: &Call, account: Value) -> Result<Value> {
    let profile = call.run_command("user.profile", json!({ "account": account })).await?;
    let properties =
        string_items(&call.run_command("user.properties", json!({ "account": account })).await?, "properties");
    let properties =
        properties.iter().filter_map(|it| it.split_once('=')).map(|(key, value)| json!({ "key": key, "value": value }));
    Ok(
        json!({ "username": localpart(&account), "name": profile["name"], "email": profile["email"], "properties": Value::from_iter(properties) }),
    )
}

async fn list(call: &Call) -> Result<Reply> {
    let mut users = call.run_list_command("user.list", json!({ "domain": call.domain })).await?;
    users.retain(|user| matches(call.parameter("search"), localpart(&user["account"])));
    let users =
        stream::iter(users).map(|mut user| user_details(call, user["account"].take())).buffered(CONCURRENT_COMMANDS);
    let mut users: Vec<_> = users.try_collect().await?;
    if let Some(key) = call.parameter("propertyKey") {
        let is_wanted =
            |it: &&Value| it["key"] == key && call.parameter("propertyValue").is_none_or(|value| it["value"] == value);
        users.retain(|user| list_items(user, "properties").iter().any(is_wanted));
    }
    Ok(Reply::list("users", users))
}

async fn save_properties(call: &Call, account: &str) -> Result<()> {
    if call.body["properties"].is_null() {
        return Ok(());
    }
    let field = |property: &Value, name: &str| text_of(property.get(name).unwrap_or(&property[format!("@{name}")]));
    let lines = list_items(&call.body, "properties")
        .into_iter()
        .map(|it| format!("{}={}", field(it, "key"), field(it, "value")));
    call.run_command("user.set-properties", json!({ "account": account, "properties": Value::from_iter(lines) }))
        .await
        .map(drop)
}

async fn create(call: &Call) -> Result<()> {
    let (account, body) = (call.account_jid(call.required_field("username")?), &call.body);
    call.run_command(
        "user.add",
        json!({ "account": account, "password": body["password"], "name": body["name"], "email": body["email"] }),
    )
    .await?;
    save_properties(call, &account).await
}

async fn update(call: &Call, account: &str) -> Result<()> {
    if call.required_field("username").is_ok_and(|name| call.account_jid(name).to_lowercase() != account.to_lowercase())
    {
        return Err(invalid_input("accounts cannot be renamed"));
    }
    let mut profile = call.run_command("user.profile", json!({ "account": account })).await?;
    for field in ["name", "email"].into_iter().filter(|field| !call.body[field].is_null()) {
        profile[field] = call.body[field].clone();
    }
    profile["account"] = account.into();
    call.run_command("user.set-profile", profile).await?;
    if let Ok(password) = call.required_field("password") {
        call.run_command("user.passwd", json!({ "account": account, "password": password })).await?;
    }
    save_properties(call, account).await
}

/// Adds the account to a group, or removes it. Adding it to a missing group creates the group.
async fn change_membership(call: &Call, account: &str, name: &str, is_added: bool) -> Result<()> {
    let members = json!({ "domain": call.domain, "name": name, "accounts": [account] });
    if !is_added {
        return call.run_command("group.remove", members).await.map(drop);
    }
    if none_if_not_found(call.run_command("group.add", members.clone()).await)?.is_none() {
        call.run_command("group.create", json!({ "domain": call.domain, "name": name })).await?;
        call.run_command("group.add", members).await?;
    }
    Ok(())
}

async fn show_roster(call: &Call, account: &str) -> Result<Reply> {
    let items = call.run_list_command("user.roster", json!({ "account": account })).await?.into_iter().map(|it| {
        let subscription = SUBSCRIPTION_STATES.iter().position(|name| it["subscription"] == *name);
        json!({ "jid": it["contact"], "nickname": it["name"], "subscriptionType": subscription, "groups": it["groups"] })
    });
    Ok(Reply::Document("roster", json!({ "rosterItem": Value::from_iter(items) })))
}

async fn set_contact(call: &Call, account: &str, contact: &str, is_new: bool) -> Result<()> {
    let existing = call.run_list_command("user.roster", json!({ "account": account, "search": contact })).await?;
    let existing = existing.iter().find(|it| it["contact"] == contact.to_lowercase());
    let mut input = json!({ "account": account, "contact": contact });
    input["subscription"] = match (existing, is_new, text_of(&call.body["subscriptionType"]).as_str()) {
        (Some(_), true, _) => {
            return Err(ErrorKind::Conflict.with_detail(format!("{contact} is in the roster already")));
        }
        (None, false, _) => return Err(not_found_error(format!("contact {contact}"))),
        (.., "-1") => return call.run_command("user.remove-contact", input).await.map(drop),
        (.., "") => Value::Null,
        (.., number) => {
            let name = number.parse().ok().and_then(|index: usize| SUBSCRIPTION_STATES.get(index));
            json!(name.ok_or_else(|| invalid_input("subscriptionType must be -1 to 3"))?)
        }
    };
    let old = |field: &str| existing.map_or(Value::Null, |it| it[field].clone());
    input["name"] = if call.body["nickname"].is_null() { old("name") } else { call.body["nickname"].clone() };
    input["groups"] =
        if call.body["groups"].is_null() { old("groups") } else { string_items(&call.body, "groups").into() };
    call.run_command("user.set-contact", input).await.map(drop)
}

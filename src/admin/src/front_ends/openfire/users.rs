//! The routes for users and lockouts.

use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use vesta_engine::login::INTERNAL_PROVIDER;
use vesta_xmpp::Secret;

use super::call::{CONCURRENT_COMMANDS, Call, items, localpart, required, strings};
use super::failure::{Failure, Outcome};
use crate::command_registry::{is_storable_text, text_of};
use crate::error::{ErrorKind, Result, none_if_not_found};
use crate::types::matches;

/// The user entity for an account.
async fn details(call: &Call, account: &str) -> Result<Value> {
    let profile = call.run("user.profile", json!({ "account": account })).await?;
    let lines = strings(&call.run("user.properties", json!({ "account": account })).await?["properties"]);
    let pairs = lines.iter().filter_map(|it| it.split_once('='));
    let properties = Value::from_iter(pairs.map(|(key, value)| json!({ "key": key, "value": value })));
    Ok(
        json!({ "username": localpart(account), "name": profile["name"], "email": profile["email"], "properties": properties }),
    )
}

pub(super) async fn show(call: &Call) -> Outcome<Value> {
    Ok(details(call, &call.account()?).await?)
}

pub(super) async fn list(call: &Call) -> Outcome<Value> {
    let input = json!({ "domain": call.domain, "search": call.query.text("search") });
    let mut accounts = call.list_field("user.list", input, "account").await?;
    // In Openfire, the search term must be part of the user name, so filter again.
    accounts.retain(|account| matches(call.query.text("search"), localpart(account)));
    let users = stream::iter(accounts).map(|account| async move { none_if_not_found(details(call, &account).await) });
    let users: Vec<_> = users.buffered(CONCURRENT_COMMANDS).try_collect().await?;
    let mut users = Vec::from_iter(users.into_iter().flatten());
    if let Some(key) = call.query.text("propertyKey") {
        let is_wanted =
            |it: &Value| it["key"] == key && call.query.text("propertyValue").is_none_or(|value| it["value"] == value);
        users.retain(|user| items(&user["properties"]).iter().any(is_wanted));
    }
    Ok(json!({ "users": users }))
}

/// The body's properties as `KEY=VALUE` lines. They are checked here, before the request changes anything.
fn property_lines(body: &Value) -> Result<Option<Vec<String>>> {
    let Some(properties) = body["properties"].as_array() else { return Ok(None) };
    let line = |property: &Value| match required(property, "key")? {
        key if key.contains('=') => {
            Err(invalid!("row-name-invalid", "the property key {key:?} contains an equals sign", key))
        }
        key => Ok(format!("{key}={}", text_of(&property["value"]))),
    };
    let lines = properties.iter().map(line).collect::<Result<Vec<_>>>()?;
    if !is_storable_text(&lines.join("\n")) {
        return Err(invalid!("text-invalid", "properties must be at most 64 KiB"));
    }
    Ok(Some(lines))
}

/// Runs `user.add` or `user.update` with the body's fields.
async fn save(call: &Call, command: &str, account: &str, properties: Option<Vec<String>>) -> Outcome<()> {
    let body = &call.body;
    let password = required(&call.body, "password").ok();
    call.run(
        command,
        json!({ "account": account, "password": password, "name": body["name"], "email": body["email"] }),
    )
    .await?;
    if let Some(properties) = properties {
        call.run("user.set-properties", json!({ "account": account, "properties": properties })).await?;
    }
    Ok(())
}

pub(super) async fn create(call: &Call) -> Outcome<()> {
    let account = call.account_jid(required(&call.body, "username")?)?;
    required(&call.body, "password").map_err(|error| Failure::new("PasswordIsNull", error))?;
    save(call, "user.add", &account, property_lines(&call.body)?).await
}

fn domain_of(account: &str) -> &str {
    account.rsplit('@').next().unwrap_or_default()
}

/// Updates a user. If the body has another user name, renames the account first.
pub(super) async fn update(call: &Call) -> Outcome<()> {
    let old = call.account()?;
    let properties = property_lines(&call.body)?;
    let domain = domain_of(&old);
    let new = match call.body["username"].as_str().unwrap_or_default() {
        "" => old.clone(),
        jid if jid.contains('@') => call.account_jid(jid)?,
        name => call.account_jid(&format!("{name}@{domain}"))?,
    };
    if domain_of(&new) != domain {
        return Err(invalid!("domain-immutable", "a user cannot move to another domain").into());
    }
    if new != old {
        check_password(call, &old).await?;
        rename(call, &old, &new).await?;
    }
    save(call, "user.update", &new, properties).await
}

/// Fails if the body has a password that the account cannot get. A request with several steps checks this before the
/// first.
pub(super) async fn check_password(call: &Call, account: &str) -> Result<()> {
    let Ok(password) = required(&call.body, "password") else { return Ok(()) };
    let user = call.run("user.show", json!({ "account": account })).await?;
    let is_internal = user["provider"].as_str().is_none_or(|provider| provider == INTERNAL_PROVIDER);
    let engine = call.admin.router.engine();
    match engine.login_policy(domain_of(account)) {
        Some(policy) if is_internal && policy.has(INTERNAL_PROVIDER) => {
            policy.passwords.require_usable(&Secret::from(password)).map_err(|cause| ErrorKind::Invalid.because(cause))
        }
        _ => Err(invalid!("password-external", "an identity provider manages the password of {account}", account)),
    }
}

/// Renames an account. The body's name and email address are saved first, because they may be refused, and a rename
/// ends sessions and tokens permanently. If the rename is refused, they are restored.
async fn rename(call: &Call, old: &str, new: &str) -> Outcome<()> {
    let user = call.run("user.show", json!({ "account": old })).await?;
    let recovery = call.run("user.recovery-email", json!({ "account": old })).await?;
    call.run("user.update", json!({ "account": old, "name": call.body["name"], "email": call.body["email"] })).await?;
    let outcome = call.run("user.rename", json!({ "account": old, "new_name": localpart(new) })).await;
    let Err(error) = outcome else { return Ok(()) };
    // An interrupted rename continues by itself, so it is not rolled back.
    let is_interrupted = error.kind == ErrorKind::Unavailable;
    if is_interrupted {
        return Err(error.into());
    }
    let rollback = restore_profile(call, old, &user, &recovery).await;
    Err(Failure::from(error).after_rollback(rollback))
}

/// Restores the name and the email addresses from the earlier outputs of `user.show` and `user.recovery-email`.
async fn restore_profile(call: &Call, account: &str, user: &Value, recovery: &Value) -> Result<()> {
    let profile = json!({ "account": account, "name": text_of(&user["name"]), "email": text_of(&user["email"]) });
    call.run("user.update", profile).await?;
    // Restore the recovery address too. A client may have written the profile's address, so that address must not get
    // the reset links.
    if recovery["email"] != user["email"] {
        call.run("user.set-recovery-email", json!({ "account": account, "email": recovery["email"] })).await?;
    }
    Ok(())
}

async fn run_on_account(call: &Call, command: &str) -> Outcome<()> {
    call.run(command, json!({ "account": call.account()? })).await?;
    Ok(())
}

pub(super) async fn delete(call: &Call) -> Outcome<()> {
    run_on_account(call, "user.remove").await
}

pub(super) async fn lock(call: &Call) -> Outcome<()> {
    run_on_account(call, "user.lock").await
}

pub(super) async fn unlock(call: &Call) -> Outcome<()> {
    run_on_account(call, "user.unlock").await
}

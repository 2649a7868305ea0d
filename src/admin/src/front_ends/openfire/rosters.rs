//! The routes for a user's roster.

use serde_json::{Value, json};

use super::call::{Call, bare_jid, required};
use super::failure::{Failure, Outcome};
use crate::error::{ErrorKind, Result};

/// The roster subscription states, indexed by Openfire's `subscriptionType`.
const SUBSCRIPTION_STATES: [&str; 4] = ["none", "to", "from", "both"];
/// The `subscriptionType` that removes an item.
const REMOVE: i64 = -1;
/// The exception for deleting a contact who is not in the roster.
pub(super) const ITEM_NOT_FOUND: &str = "RosterItemNotFound";

pub(super) async fn list(call: &Call) -> Outcome<Value> {
    let rows = call.list("user.roster", json!({ "account": call.account()? })).await?;
    Ok(json!({ "rosterItem": Value::from_iter(rows.iter().map(to_entity)) }))
}

fn to_entity(row: &Value) -> Value {
    let subscription = SUBSCRIPTION_STATES.iter().position(|name| row["subscription"] == *name);
    json!({ "jid": row["contact"], "nickname": row["name"], "subscriptionType": subscription, "groups": row["groups"] })
}

async fn find(call: &Call, contact: &str) -> Result<Option<Value>> {
    let items = call.list("user.roster", json!({ "account": call.account()?, "search": contact })).await?;
    Ok(items.into_iter().find(|it| it["contact"] == contact))
}

pub(super) async fn add(call: &Call) -> Outcome<()> {
    let contact = bare_jid(required(&call.body, "jid")?)?;
    if find(call, &contact).await?.is_some() {
        return Err(failure!(Conflict, "contact-exists", "{contact} is in the roster already", contact).into());
    }
    save(call, &contact, &Value::Null).await
}

pub(super) async fn update(call: &Call) -> Outcome<()> {
    let contact = bare_jid(call.path("rosterJid"))?;
    let old = find(call, &contact)
        .await?
        .ok_or_else(|| not_found!("contact-not-found", "there is no contact {contact}", contact))?;
    if call.body["subscriptionType"] == REMOVE { delete(call).await } else { save(call, &contact, &old).await }
}

/// Sets a contact from the body. Omitted fields keep their values from `old`, which is null for a new contact.
async fn save(call: &Call, contact: &str, old: &Value) -> Outcome<()> {
    let mut input = json!({ "account": call.account()?, "contact": contact });
    if let Some(number) = call.body["subscriptionType"].as_i64() {
        let state = usize::try_from(number).ok().and_then(|index| SUBSCRIPTION_STATES.get(index));
        let state = state.ok_or_else(|| {
            invalid!("number-out-of-range", "subscriptionType must be 0 to 3, or -1 to remove a contact")
        })?;
        input["subscription"] = json!(state);
    }
    for (field, name) in [("nickname", "name"), ("groups", "groups")] {
        input[name] = if call.body[field].is_null() { old[name].clone() } else { call.body[field].clone() };
    }
    call.run("user.set-contact", input).await?;
    Ok(())
}

pub(super) async fn delete(call: &Call) -> Outcome<()> {
    let contact = bare_jid(call.path("rosterJid"))?;
    if find(call, &contact).await?.is_none() {
        return Err(Failure::new(
            ITEM_NOT_FOUND,
            not_found!("contact-not-found", "there is no contact {contact}", contact),
        ));
    }
    match call.run("user.remove-contact", json!({ "account": call.account()?, "contact": contact })).await {
        // A roster refuses to remove a contact only if a shared group provides it.
        Err(error) if error.kind == ErrorKind::Invalid => Err(Failure::new("SharedGroupException", error)),
        outcome => Ok(outcome.map(drop)?),
    }
}

//! `/userservice`, the interface of the plug-in's predecessor. All input is in parameters, and every answer has the
//! status 200.

use axum::http::header;
use axum::response::{IntoResponse, Response};
use serde_json::json;
use vesta_xmpp::Element;

use super::call::{Call, PublicCall};
use super::failure::{Failure, Outcome};
use super::format::xml_text;
use super::{authentication, groups, memberships, rosters, users};
use crate::command_registry::is_storable_text;
use crate::command_registry::validation::unstorable_text;
use crate::error::{ErrorKind, Result};

pub(super) async fn handle(call: PublicCall) -> Response {
    let answer = if call.admin.config.openfire_userservice {
        Box::pin(run(call)).await.unwrap_or_else(|failure| answer_to_failure(&failure))
    } else {
        error_answer("UserServiceDisabled")
    };
    ([(header::CONTENT_TYPE, "text/xml")], xml_text(&answer) + "\n").into_response()
}

fn answer_to_failure(failure: &Failure) -> Element {
    match (failure.error.kind, failure.exception("users")) {
        (ErrorKind::Forbidden | ErrorKind::Throttled, _) => error_answer("RequestNotAuthorised"),
        (ErrorKind::Unavailable, _) => error_answer(&failure.error.to_string()),
        (_, "PasswordIsNull") => error_answer("IllegalArgumentException"),
        // In this interface, deleting a contact who is not in the roster succeeds.
        (_, rosters::ITEM_NOT_FOUND) => success(),
        (_, exception) => error_answer(exception),
    }
}

fn error_answer(text: &str) -> Element {
    Element::new("", "error").with_text(text)
}

fn success() -> Element {
    Element::new("", "result").with_text("ok")
}

fn group_list(names: Vec<String>) -> Element {
    Element::new("", "result")
        .with_children(names.into_iter().map(|name| Element::new("", "groupname").with_text(name)))
}

/// Escapes the characters that a user name cannot contain (XEP-0106).
fn escape_username(name: &str) -> String {
    let escape = |it: char| if " \"&'/:<>@".contains(it) { format!("\\{:02x}", u32::from(it)) } else { it.to_string() };
    name.trim().chars().map(escape).collect()
}

fn group_names(call: &Call) -> Vec<String> {
    let names = call.query.raw("groups").unwrap_or_default().split(',').map(str::trim);
    names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

/// Presents the parameters as the path and the body that the handlers for users and rosters expect.
fn convert_parameters(call: &mut Call) -> Result<()> {
    let query = &call.query;
    if !query.0.iter().all(|(_, value)| is_storable_text(value)) {
        return Err(unstorable_text("a parameter"));
    }
    let username = escape_username(query.raw("username").unwrap_or_default());
    let contact = query.raw("item_jid").unwrap_or_default();
    let subscription = query.text("subscription").unwrap_or("0").parse::<i64>();
    call.body = json!({
        "username": username,
        "password": query.raw("password"),
        "name": query.raw("name"),
        "email": query.raw("email"),
        "jid": contact,
        "nickname": query.raw("name").unwrap_or_default(),
        "subscriptionType": subscription.map_err(|_| invalid!("field-not-integer", "subscription must be a number"))?,
        "groups": group_names(call),
    });
    call.path_parameters = vec![("username", username), ("rosterJid", contact.to_owned())];
    Ok(())
}

async fn run(PublicCall { admin, client, query }: PublicCall) -> Outcome<Element> {
    let caller = authentication::by_secret(&admin, query.raw("secret").unwrap_or_default(), client).await?;
    let mut call = Call::new(admin, caller, query);
    convert_parameters(&mut call)?;
    let call = &call;
    match call.query.raw("type").unwrap_or_default() {
        "grouplist" => return Ok(group_list(groups::names(call).await?)),
        "usergrouplist" => return Ok(group_list(memberships::groups_of(call, &call.account()?).await?)),
        "add" => add_user(call).await?,
        "update" => update_user(call).await?,
        "delete" => users::delete(call).await?,
        "enable" => users::unlock(call).await?,
        "disable" => users::lock(call).await?,
        "add_roster" => rosters::add(call).await?,
        "update_roster" => rosters::update(call).await?,
        "delete_roster" => rosters::delete(call).await?,
        _ => return Err(invalid!("command-not-found", "the type is unknown").into()),
    }
    Ok(success())
}

/// Creates a user in the given groups. If joining them fails, deletes the user again.
async fn add_user(call: &Call) -> Outcome<()> {
    users::create(call).await?;
    let outcome = memberships::join(call, &group_names(call)).await;
    let Err(failure) = outcome else { return Ok(()) };
    let rollback = users::delete(call).await.map_err(|failure| failure.error);
    Err(failure.after_rollback(rollback))
}

/// Updates a user. The parameter `groups`, if present, replaces the user's groups.
async fn update_user(call: &Call) -> Outcome<()> {
    if call.query.raw("groups").is_none() {
        return users::update(call).await;
    }
    let wanted = group_names(call);
    let mut others = memberships::groups_of(call, &call.account()?).await?;
    others.retain(|name| !wanted.contains(name));
    users::check_password(call, &call.account()?).await?;
    memberships::join(call, &wanted).await?;
    users::update(call).await?;
    memberships::leave(call, &others).await
}

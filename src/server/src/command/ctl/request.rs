//! Sends administration commands to the server.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use vesta_admin::grpc::{Request, RequestWithOptions, released_notice};
use vesta_admin::registry::{Input, command, text_of};
use vesta_management::coded::{Error, ErrorKind};
use vesta_wire::administration::{Administration, AdministrationError, notice_from_text};
use vesta_wire::grpc::AdministrationClient;
use vesta_xmpp::BareJid;

use crate::command::common::{Failure, output};

/// The number of items requested per page of a list.
pub(super) const PAGE_SIZE: u32 = 1000;

/// Sends a command to the server. The outer error is a transport failure, and the inner one is the command's own error.
pub(super) async fn send_command(
    server: &AdministrationClient,
    name: &str,
    input: Input,
    with_notices: bool,
) -> Result<Result<Value, Error>, Failure> {
    let request = Request { command: name.into(), input };
    let request = json!(RequestWithOptions { request, with_notices }).to_string();
    let reply = with_wait_notice(server.run_json_command(request.into())).await?;
    let outcome: Result<Value, Error> = serde_json::from_slice(&reply).map_err(unreadable_answer)?;
    // If the notice has no code, derive the notice from its English text.
    Ok(outcome.map_err(|error| match error.notice.code() {
        Some(_) => error,
        None => error.kind.because(notice_from_text(error.notice.english())),
    }))
}

/// Runs an administration command with a JSON object as its input, and returns its result.
pub(super) async fn call_command(server: &AdministrationClient, name: &str, input: Value) -> Result<Value, Failure> {
    call_with_notices(server, name, input).await.map(vesta_notice::in_english)
}

/// Like [`call_command`], with the result's notices as values.
pub(super) async fn call_with_notices(
    server: &AdministrationClient,
    name: &str,
    input: Value,
) -> Result<Value, Failure> {
    // These subcommands exit with 1, not 64, if a room, group or node has refused a value.
    let is_refusal = |error: &Error| error.notice.argument("condition").is_some();
    let input = input.as_object().cloned().unwrap_or_default();
    let with_notices = true;
    let outcome = send_command(server, name, input, with_notices).await?;
    outcome.map_err(|error| match error.kind {
        ErrorKind::Invalid if is_refusal(&error) => Failure::Unreachable(error.to_string()),
        _ => error.into(),
    })
}

/// Like [`call_command`], for the subcommands of release 0.1.0, which exit with 1 and not 64 if the server refuses a
/// value. Returns `None` if the server is too old to have the command.
pub(super) async fn call_if_supported(
    server: &AdministrationClient,
    name: &str,
    input: Value,
) -> Result<Option<Value>, Failure> {
    match call_command(server, name, input).await {
        Ok(output) => Ok(Some(output)),
        Err(Failure::Administration(AdministrationError::Unavailable(notice)))
            if notice.code() == Some("server-too-old") =>
        {
            Ok(None)
        }
        Err(Failure::Refused(error)) if is_unknown_command(&error) => Ok(None),
        Err(Failure::Refused(error)) => Err(Failure::Unreachable(released_notice(&error.notice).to_string())),
        Err(failure) => Err(failure),
    }
}

/// The errors of releases before 0.1.3 may have no code.
fn is_unknown_command(error: &Error) -> bool {
    error.code() == "command-not-found" || error.notice.english().starts_with("there is no command ")
}

/// Converts a command's output to its type.
pub(super) fn parse_output<T: DeserializeOwned>(output: Value) -> Result<T, Failure> {
    serde_json::from_value(output).map_err(unreadable_answer)
}

fn unreadable_answer(error: serde_json::Error) -> Failure {
    Failure::Unreachable(format!("cannot read the server's answer: {error}"))
}

/// Runs a list command, and returns the items of all its pages.
pub(super) async fn list_all_pages(
    server: &AdministrationClient,
    name: &str,
    mut input: Value,
) -> Result<Vec<Value>, Failure> {
    let mut items = Vec::new();
    if command(name)?.input("limit").is_some() {
        input["limit"] = PAGE_SIZE.into();
    }
    loop {
        let mut page = call_command(server, name, input.clone()).await?;
        if let Some(page_items) = page["items"].as_array_mut() {
            items.append(page_items);
        }
        input["cursor"] = page["next"].take();
        if input["cursor"].is_null() {
            return Ok(items);
        }
    }
}

/// Prints some fields of each item as a row.
pub(super) fn print_rows<const N: usize>(items: &[Value], fields: [&str; N]) {
    output::print_table(&fields, items.iter().map(|item| fields.map(|field| text_of(&item[field]))));
}

/// Prints one field of a command's result.
pub(super) fn print_field(result: &Value, field: &str) {
    output::print_line(text_of(&result[field]));
}

/// Formats an item of `room.show` or `pubsub.show` as `NAME=VALUE`.
pub(super) fn format_setting(item: &Value) -> String {
    let value = match item["values"].as_array() {
        Some(values) => Vec::from_iter(values.iter().map(text_of)).join(","),
        // A server of release 0.1.1 returns only `value`, not `values`.
        None => text_of(&item["value"]).replace('\n', ","),
    };
    format!("{}={value}", text_of(&item["name"]))
}

pub(super) fn parse_address(text: &str) -> Result<BareJid, Failure> {
    BareJid::parse(text).map_err(|error| Failure::Usage(format!("{text:?} is not an address: {error}")))
}

/// Awaits an answer, and prints a notice if it is slow. A router may be waiting for a shard's leader or for the
/// database.
pub(super) async fn with_wait_notice<T>(mut answer: impl Future<Output = T> + Unpin) -> T {
    /// The delay before the notice is printed.
    const NOTICE_DELAY: Duration = Duration::from_secs(1);
    static NOTICE: std::sync::Once = std::sync::Once::new();
    match tokio::time::timeout(NOTICE_DELAY, &mut answer).await {
        Ok(answer) => answer,
        Err(_) => {
            NOTICE.call_once(|| {
                output::print_error_line(
                    "vesta: no response yet; the server may be waiting for another node or its database",
                )
            });
            answer.await
        }
    }
}

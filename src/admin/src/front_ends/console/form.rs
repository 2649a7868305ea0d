//! Serves a command's form, and runs the command when it is submitted. A command without `forms/NAME.html` gets a
//! generated form.

use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::Response;
use fluent_bundle::FluentArgs;
use serde::Deserialize;
use serde_json::{Value, json};
use vesta_xmpp::BareJid;

use super::login::redirect_with_notice;
use super::request::{ConsoleRequest, parameter_values};
use super::submission::Submission;
use super::view::Variables;
use crate::command_registry::{Command, Input, text_of};
use crate::commands::all::command;
use crate::error::{Error, Notice, Result};
use crate::support::pages::{template_exists, to_value, url};

/// The maximum number of rows in one bulk action.
const BULK_ROWS_MAX: usize = 1_000;

/// Finds the command, and checks the caller's role and the selection. In a bulk action, each `_each` parameter holds a
/// selected row, and `_field` names the input field that gets it.
fn permitted_command(request: &ConsoleRequest, name: &str, selected: &[&str]) -> Result<&'static Command> {
    let command = command(name)?;
    if !command.is_permitted_for(&request.caller) {
        return Err(failure!(Forbidden, "role-too-low", "your role does not allow this command"));
    }
    let is_bulk_action = request.parameter("_field").is_some();
    if is_bulk_action && selected.is_empty() {
        return Err(invalid!("selection-empty", "select at least one row first"));
    }
    if selected.len() > BULK_ROWS_MAX {
        return Err(invalid!("selection-too-large", "select at most {count} rows", count = BULK_ROWS_MAX));
    }
    Ok(command)
}

/// Renders a command's template from `folder` as a whole page. The browser's script shows that page in a dialog.
async fn respond(
    request: &ConsoleRequest,
    status: StatusCode,
    command: &Command,
    folder: &str,
    mut variables: Variables,
) -> Response {
    let own_template = format!("{folder}/{}.html", command.name);
    let template = if template_exists(&own_template) { own_template } else { format!("{folder}/generated.html") };
    variables.push(("template", template.into()));
    request.respond(status, "command.html".into(), [request.form_variables(command), variables].concat()).await
}

pub(super) async fn show(Path(name): Path<String>, request: ConsoleRequest) -> Response {
    match permitted_command(&request, &name, &parameter_values(&request.query, "_each")) {
        Ok(command) => respond(&request, StatusCode::OK, command, "forms", Vec::new()).await,
        Err(error) => request.error_page(&error),
    }
}

/// Runs the command, once or for each selected row. If that fails, shows the form again with the error.
pub(super) async fn submit(Path(name): Path<String>, request: ConsoleRequest) -> Response {
    let mut selected = parameter_values(&request.form, "_each");
    let command = match permitted_command(&request, &name, &selected) {
        Ok(command) => command,
        Err(error) => return request.error_page(&error),
    };
    let submission = Submission::parse(&request.form);
    if submission.is_unchanged() {
        return finish(&request, request.back_path(), &request.language.text("form-unchanged", &FluentArgs::new()));
    }
    let input = check_accounts(&request, &submission).await.and_then(|()| submission.input_for(command));
    let outcome = match (input, request.parameter("_field")) {
        (Ok(input), Some(field)) => run_for_each(&request, command, input, field, &mut selected).await,
        (Ok(input), None) => run(&request, command, input).await,
        (Err(error), _) => Err(error),
    };
    match outcome {
        Ok(response) => response,
        Err(error) => show_error(&request, command, &submission, &selected, &error).await,
    }
}

/// Catches mistyped user names for the commands that accept any address.
async fn check_accounts(request: &ConsoleRequest, submission: &Submission) -> Result<()> {
    for (address, field) in submission.required_accounts() {
        let Ok(account) = BareJid::parse(&address) else { continue };
        let is_in_callers_domain = request.caller.grant.domain.as_ref().is_none_or(|own| own == account.domain());
        if is_in_callers_domain && request.admin.store.user(&account).await?.is_none() {
            let error = invalid!(
                "user-name-unknown",
                "{address} has no account; to use it anyway, enter the whole address",
                address
            );
            return Err(error.at(field));
        }
    }
    Ok(())
}

/// Runs the command, and responds with its download, with a redirect that shows its message, or with its result page.
async fn run(request: &ConsoleRequest, command: &Command, input: Input) -> Result<Response> {
    let output = request.admin.run(&request.caller, command.name, input.clone()).await?;
    if let Some(download) = command.download {
        return Ok(download(request.admin.clone(), vesta_notice::in_english(output)));
    }
    if let Ok(message) = Notice::deserialize(&output["message"])
        && !template_exists(&format!("results/{}.html", command.name))
    {
        return Ok(finish(request, &next_path(request, &input, &output), &request.language.render(&message)));
    }
    let variables = vec![("input", to_value(&input)), ("output", to_value(&request.language.render_all(output)))];
    Ok(respond(request, StatusCode::OK, command, "results", variables).await)
}

/// The page after a success. In `_next`, a parameter's value `{NAME}` stands for that field of the output or the input.
/// `_next_if_deleted` is the page after an edit that returns only a message, because its object no longer exists.
fn next_path(request: &ConsoleRequest, input: &Input, output: &Value) -> String {
    let has_only_message = output.as_object().is_some_and(|it| it.len() == 1);
    let next_if_deleted = if has_only_message { request.parameter("_next_if_deleted") } else { None };
    let Some(next) = next_if_deleted.or(request.parameter("_next")) else { return request.back_path().into() };
    let (path, query) = next.split_once('?').unwrap_or((next, ""));
    let resolve_placeholder = |value: &str| {
        let name = value.strip_prefix('{')?.strip_suffix('}')?;
        output.get(name).or(input.get(name)).map(text_of)
    };
    let parameters = url::form_urlencoded::parse(query.as_bytes());
    url(path, parameters.map(|(name, value)| (name, resolve_placeholder(&value).unwrap_or(value.into()))))
}

/// Runs the command for each selected row. After a failure, `selected` has the remaining rows.
async fn run_for_each(
    request: &ConsoleRequest,
    command: &Command,
    mut input: Input,
    field: &str,
    selected: &mut Vec<&str>,
) -> Result<Response> {
    let count = selected.len();
    for done in 0..count {
        let name = selected[0];
        input.extend(command.input_from_text([(field, name)]));
        let outcome = request.admin.run(&request.caller, command.name, input.clone()).await;
        if let Err(Error { kind, notice: rest }) = outcome {
            let notice =
                notice!("bulk-failed", "{done} of {count} succeeded; {name} failed: {rest}", done, count, name, rest);
            return Err(kind.because(notice));
        }
        selected.remove(0);
    }
    let notice = request.language.text("form-bulk-done", &FluentArgs::from_iter([("count", count)]));
    Ok(finish(request, request.back_path(), &notice))
}

/// Redirects to a page that shows the notice. A request from the browser's script gets status 204 instead, because
/// `fetch` would follow a redirection itself and use up the notice.
fn finish(request: &ConsoleRequest, path: &str, notice: &str) -> Response {
    let mut response = redirect_with_notice(path, notice);
    if request.parameter("_script").is_some() {
        *response.status_mut() = StatusCode::NO_CONTENT;
    }
    response
}

/// Shows the form again, with the error and the values that the user has entered.
async fn show_error(
    request: &ConsoleRequest,
    command: &Command,
    submission: &Submission,
    selected: &[&str],
    error: &Error,
) -> Response {
    let text = request.language.render(&error.notice);
    let field = submission.field_of_error(&error.notice);
    let entered = submission.fields.iter().map(|(name, field)| (name.clone(), field.text.clone()));
    let pairs = submission.fields.iter().map(|(name, field)| (name.clone(), to_value(&field.pairs)));
    let variables = vec![
        ("error", to_value(&json!({ "text": text, "field": field }))),
        ("submitted", minijinja::Value::from_pairs(request.form.iter().cloned().chain(entered))),
        ("submitted_pairs", minijinja::Value::from_pairs(pairs)),
        ("selected", to_value(&selected)),
    ];
    respond(request, error.kind.http_status(), command, "forms", variables).await
}

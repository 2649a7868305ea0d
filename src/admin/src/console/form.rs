//! Renders a command's form and handles its submission. Parameters that begin with an underscore are for the console, not the command.

use askama::Template;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::Response;

use super::login::{ConsoleRequest, local_path_or_root, redirect_with_notice};
use super::{Layout, Link, as_sentence, pages, panel, render, url};
use crate::error::{Result, invalid_input};
use crate::registry::{Command, Effect, Field, Kind, command, commands, text_of};
use crate::{Error, ErrorKind};

/// The maximum number of rows in one bulk action.
const BULK_ROWS_MAX: usize = 1_000;

/// One field of a form.
#[derive(Template)]
#[template(path = "control.html")]
pub(super) struct Control {
    id: String,
    name: String,
    label: String,
    help: String,
    /// An `input` type, `textarea`, `select`, or `fixed` for a value that cannot be edited.
    kind: &'static str,
    value: String,
    choices: Vec<String>,
    is_required: bool,
    /// The label of a choice's empty option.
    blank_label: &'static str,
}

impl Control {
    pub(super) fn new(field: &Field, values: &[(String, String)], form: usize) -> Self {
        let kind = match (field.kind, field.format.as_str()) {
            _ if !field.choices.is_empty() => "select",
            (Kind::List, _) | (_, "multiline") => "textarea",
            (Kind::Flag, _) if field.is_kept_if_missing() => "select",
            (Kind::Flag, _) => "checkbox",
            (Kind::Number, _) => "number",
            _ if field.is_file() => "file",
            (_, "password") => "password",
            (_, "date") => "date",
            _ => "text",
        };
        let values = values
            .iter()
            .filter(|(name, _)| *name == field.name && !matches!(kind, "password" | "file"))
            .map(|(_, value)| value.as_str());
        Self {
            id: format!("field-{form}-{}", field.name),
            name: field.name.clone(),
            label: field.label(),
            help: field.description.replace('`', "").replace(", in base64", "")
                + if field.kind == Kind::List { " One per line." } else { "" },
            kind,
            value: values.collect::<Vec<_>>().join("\n"),
            choices: if field.kind == Kind::Flag { vec!["true".into(), "false".into()] } else { field.choices.clone() },
            is_required: field.is_required,
            blank_label: if field.name == "domain" && !field.is_kept_if_missing() {
                "All domains"
            } else {
                "Unchanged"
            },
        }
    }
}

/// Finds the command input for a page parameter. Some commands name it differently, such as `to` for `account`.
fn input_field_for_parameter<'a>(command: &'a Command, name: &str) -> Option<&'a Field> {
    let other = match name {
        "account" => command.input("accounts").or(command.input("to")),
        "session" => command.input("to"),
        "domain" => command.input("invited"),
        _ => None,
    };
    command.input(name).or(other)
}

/// A button that opens a command's form with these values, if the caller may run the command.
pub(super) fn command_link(
    request: &ConsoleRequest,
    name: &str,
    values: &[(String, String)],
    back: &str,
) -> Option<Link> {
    let command = command(name).ok().filter(|command| command.is_permitted_for(&request.caller))?;
    let values = values
        .iter()
        .filter_map(|(name, value)| Some((input_field_for_parameter(command, name)?.name.as_str(), value.as_str())));
    let href = url(&format!("/run/{name}"), values.chain(Some(("_back", back)).filter(|_| !back.is_empty())));
    let class = match command.effect {
        Effect::Destructive => "danger",
        _ if name.ends_with(".create") || name.ends_with(".add") => "primary",
        _ => "",
    };
    Some(Link { label: command.title.into(), href, class })
}

#[derive(Template)]
#[template(path = "form.html")]
struct FormView {
    layout: Layout,
    command: &'static Command,
    is_destructive: bool,
    has_file: bool,
    controls: Vec<Control>,
    /// The values of the rows selected for a bulk action. `field` is the name of their column.
    bulk_values: Vec<String>,
    field: String,
    back_path: String,
    error: String,
}

fn selected_rows(request: &ConsoleRequest) -> Vec<String> {
    request.parameters.iter().filter(|(name, _)| name == "_each").map(|(_, value)| value.clone()).collect()
}

fn permitted_command(request: &ConsoleRequest, name: &str) -> Result<&'static Command> {
    let command = command(name)?;
    if !command.is_permitted_for(&request.caller) {
        return Err(ErrorKind::Forbidden.with_detail("your role does not allow this command"));
    }
    match selected_rows(request).len() {
        0 if request.parameter("_field").is_some() => Err(invalid_input("select at least one row first")),
        count if count > BULK_ROWS_MAX => Err(invalid_input(format!("select at most {BULK_ROWS_MAX} rows"))),
        _ => Ok(command),
    }
}

fn render_form(
    request: &ConsoleRequest,
    command: &'static Command,
    bulk_values: Vec<String>,
    error: Option<&Error>,
) -> Response {
    let field = request.parameter("_field").unwrap_or_default();
    let bulk_input = input_field_for_parameter(command, field).map(|it| &it.name);
    let control = |field: &Field| {
        let mut control = Control::new(field, &request.parameters, 0);
        if command.name.ends_with(".create") && (field.is_kept_if_missing() || field.name != "domain") {
            control.blank_label = "Default";
        }
        let is_path_parameter = command.path.contains(&format!("{{{}}}", field.name));
        // After an error, the field stays editable so that the user can correct it.
        if is_path_parameter && !control.value.is_empty() && error.is_none() {
            control.kind = "fixed";
        }
        if field.name == "domain" && control.kind != "fixed" && request.caller.grant.domain.is_none() {
            (control.kind, control.choices) = ("select", request.admin.hosts());
        }
        control
    };
    let view = FormView {
        layout: request.layout(command.title, ""),
        command,
        is_destructive: command.effect == Effect::Destructive,
        has_file: command.inputs.iter().any(Field::is_file),
        controls: command
            .inputs
            .iter()
            .filter(|it| Some(&it.name) != bulk_input && it.schema["deprecated"] != true)
            .map(control)
            .collect(),
        bulk_values,
        field: field.into(),
        back_path: local_path_or_root(request.parameter("_back").unwrap_or("/commands")).into(),
        error: error.map(|error| as_sentence(&error.detail)).unwrap_or_default(),
    };
    render(error.map_or(StatusCode::OK, |error| error.kind.http_status()), &view)
}

pub(super) async fn show_form(Path(name): Path<String>, request: ConsoleRequest) -> Response {
    permitted_command(&request, &name).map_or_else(
        |error| request.error_page(&error),
        |command| render_form(&request, command, selected_rows(&request), None),
    )
}

pub(super) async fn submit(Path(name): Path<String>, request: ConsoleRequest) -> Response {
    let command = match permitted_command(&request, &name) {
        Ok(command) => command,
        Err(error) => return request.error_page(&error),
    };
    // A browser submits every field of a form, so an empty field must leave the current value unchanged.
    let is_given = |(name, value): &&(String, String)| {
        let is_unchanged = value.trim().is_empty() && command.input(name).is_some_and(Field::is_kept_if_missing);
        !name.starts_with('_') && !is_unchanged
    };
    let values = || request.parameters.iter().filter(is_given).map(|(name, value)| (name, value));
    let back = local_path_or_root(request.parameter("_back").unwrap_or("/commands"));
    if let Some(field) = input_field_for_parameter(command, request.parameter("_field").unwrap_or_default()) {
        let bulk_values = selected_rows(&request);
        for (done, value) in bulk_values.iter().enumerate() {
            if let Err(error) = request
                .admin
                .call(&request.caller, &name, command.input_from_text(values().chain([(&field.name, value)])))
                .await
            {
                let error = error
                    .kind
                    .with_detail(format!("{done} of {} succeeded; {value} failed: {error}", bulk_values.len()));
                return render_form(&request, command, bulk_values[done..].to_vec(), Some(&error));
            }
        }
        return redirect_with_notice(back, &format!("{}: {} done.", command.title, bulk_values.len()));
    }
    match request.admin.call(&request.caller, &name, command.input_from_text(values())).await {
        Ok(output) if let Some(download) = command.download => download(request.admin.clone(), output),
        Ok(output) if output["message"].is_string() => redirect_with_notice(back, &text_of(&output["message"])),
        Ok(output) => {
            let default_panel = pages::panel(command.name);
            let mut view = panel::empty_view(command, 0, &default_panel);
            view.fill(&request, command, &default_panel, &Vec::new(), &output);
            render(
                StatusCode::OK,
                &request.plain_page(
                    command.title,
                    vec![view],
                    Some(Link { label: "Back".into(), href: back.into(), class: "" }),
                ),
            )
        }
        Err(error) => render_form(&request, command, Vec::new(), Some(&error)),
    }
}

#[derive(Template)]
#[template(path = "commands.html")]
struct IndexView {
    layout: Layout,
    commands: Vec<&'static Command>,
}

pub(super) async fn show_command_index(request: ConsoleRequest) -> Response {
    let commands = commands().iter().filter(|command| command.is_permitted_for(&request.caller)).collect();
    render(StatusCode::OK, &IndexView { layout: request.layout("All commands", ""), commands })
}

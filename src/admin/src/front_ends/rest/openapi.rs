//! The OpenAPI 3.1 document, generated from the registry.

use serde_json::{Map, Value, json};
use vesta_management::command::BackEndAccess;

use super::schemas::Schemas;
use crate::command_registry::{Command, Effect, Field};
use crate::commands::all::commands;

pub(super) fn openapi_document() -> Value {
    let mut paths = json!({});
    let mut schemas = Schemas::default();
    for command in commands() {
        let mut operation = openapi_operation(command);
        schemas.extract(command.name, &mut operation);
        paths[command.path][command.method.to_lowercase()] = operation;
    }
    let mut problem = problem_schema();
    schemas.add("Problem", &mut problem);
    json!({
        "openapi": "3.1.0",
        "info": { "title": "Vesta administration API", "version": env!("CARGO_PKG_VERSION") },
        "servers": [{ "url": super::BASE_PATH }],
        "security": [{ "token": [] }],
        "paths": paths,
        "components": {
            "schemas": schemas.0,
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
            "responses": {
                "Problem": {
                    "description": "An error, as RFC 9457 defines it.",
                    "content": { "application/problem+json": { "schema": problem } },
                },
            },
        },
    })
}

/// The schema of an error response (RFC 9457).
fn problem_schema() -> Value {
    let text = json!({ "type": "string" });
    json!({
        "type": "object",
        "required": ["title", "status", "detail", "code", "field", "arguments"],
        "properties": {
            "type": text, "title": text, "status": { "type": "integer" }, "detail": text,
            "code": { "type": "string", "description": "The error's stable name, such as account-not-found." },
            "field": { "type": ["string", "null"], "description": "The input field that the error is about." },
            "arguments": { "type": "object", "additionalProperties": text, "description": "The error's values, by name." },
        },
    })
}

/// Whether REST adds the `code` of the output's `message`. An extension's own field of that name takes precedence.
pub(super) fn gains_code(command: &Command) -> bool {
    let has_field = |name| command.outputs.iter().any(|field| field.name == name);
    !command.is_list && has_field("message") && !has_field("code")
}

fn openapi_operation(command: &Command) -> Value {
    let has_body = !matches!(command.method, "GET" | "DELETE");
    let (url_fields, body_fields): (Vec<&Field>, Vec<&Field>) =
        command.inputs.iter().partition(|field| !has_body || is_in_path(command, field));
    let url_parameters = url_fields.into_iter().map(|field| url_parameter(command, field));
    let header_parameters = command.inputs.iter().filter_map(header_parameter);
    let mut operation = json!({
        "operationId": command.name,
        "tags": [command.name.split('.').next()],
        "summary": command.title,
        "description": format!("{} Minimum role: {}.", command.details, command.role.name()).trim(),
        "x-role": command.role,
        "x-back-end": command.back_end != BackEndAccess::Denied,
        "x-audited": command.effect != Effect::Read,
        "parameters": url_parameters.chain(header_parameters).collect::<Value>(),
        "responses": {
            "200": { "description": "Success.", "content": { "application/json": { "schema": command.output_schema } } },
            "default": { "$ref": "#/components/responses/Problem" },
        },
    });
    if let Some(scope) = command.back_end_scope {
        operation["x-back-end-scope"] = scope.name().into();
    }
    if gains_code(command) {
        operation["responses"]["200"]["content"]["application/json"]["schema"]["properties"]["code"] =
            json!({ "type": "string", "description": "The message's stable name." });
    }
    if command.download.is_some() {
        operation["responses"]["200"]["content"] = json!({ "application/zip": {} });
    }
    if !body_fields.is_empty() {
        operation["requestBody"] = request_body(command, &body_fields);
    }
    operation
}

fn is_in_path(command: &Command, field: &Field) -> bool {
    command.path.contains(&format!("{{{}}}", field.name))
}

/// Whether a request must have the field. Outside the path, `domain` is optional, because the server fills it in.
fn is_required(command: &Command, field: &Field) -> bool {
    is_in_path(command, field) || (field.is_required && field.name != "domain")
}

/// Describes a field that is in the path or in the query.
fn url_parameter(command: &Command, field: &Field) -> Value {
    let place = if is_in_path(command, field) { "path" } else { "query" };
    json!({
        "name": field.name,
        "in": place,
        "required": is_required(command, field),
        "description": field.description,
        "schema": field.schema,
    })
}

/// Describes the header that may carry the field, if there is one.
fn header_parameter(field: &Field) -> Option<Value> {
    let header = field.header()?;
    Some(json!({
        "name": header,
        "in": "header",
        "required": false,
        "description": field.description,
        "schema": { "type": "string" },
    }))
}

fn request_body(command: &Command, fields: &[&Field]) -> Value {
    let properties: Map<_, _> = fields.iter().map(|field| (field.name.clone(), field.schema.clone())).collect();
    let required: Vec<_> = fields.iter().filter(|field| is_required(command, field)).map(|field| &field.name).collect();
    let schema =
        json!({ "type": "object", "properties": properties, "required": required, "additionalProperties": false });
    json!({ "required": !required.is_empty(), "content": { "application/json": { "schema": schema } } })
}

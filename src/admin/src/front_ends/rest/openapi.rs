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
    let text = json!({ "type": "string" });
    let mut problem = json!({
        "type": "object",
        "required": ["title", "status", "detail", "code", "field", "arguments"],
        "properties": {
            "type": text, "title": text, "status": { "type": "integer" }, "detail": text,
            "code": { "type": "string", "description": "The error's stable name, such as account-not-found." },
            "field": { "type": ["string", "null"], "description": "The input field that the error is about." },
            "arguments": { "type": "object", "additionalProperties": text, "description": "The error's values, by name." },
        },
    });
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

/// Whether REST adds the `code` of the output's `message`. An extension's own field of that name takes precedence.
pub(super) fn gains_code(command: &Command) -> bool {
    let has_field = |name| command.outputs.iter().any(|field| field.name == name);
    !command.is_list && has_field("message") && !has_field("code")
}

fn openapi_operation(command: &Command) -> Value {
    let is_in_path = |field: &Field| command.path.contains(&format!("{{{}}}", field.name));
    // The server fills in a missing domain.
    let is_required = |field: &Field| is_in_path(field) || (field.is_required && field.name != "domain");
    let has_body = !matches!(command.method, "GET" | "DELETE");
    let (parameters, body): (Vec<_>, Vec<_>) = command.inputs.iter().partition(|field| !has_body || is_in_path(field));
    let parameter = |field: &Field| {
        let place = if is_in_path(field) { "path" } else { "query" };
        json!({ "name": field.name, "in": place, "required": is_required(field), "description": field.description, "schema": field.schema })
    };
    let headers = command.inputs.iter().filter_map(|field| {
        let header = field.header()?;
        Some(json!({
            "name": header,
            "in": "header",
            "required": false,
            "description": field.description,
            "schema": { "type": "string" },
        }))
    });
    let mut operation = json!({
        "operationId": command.name,
        "tags": [command.name.split('.').next()],
        "summary": command.title,
        "description": format!("{} Minimum role: {}.", command.details, command.role.name()).trim(),
        "x-role": command.role,
        "x-back-end": command.back_end != BackEndAccess::Denied,
        "x-audited": command.effect != Effect::Read,
        "parameters": parameters.into_iter().map(parameter).chain(headers).collect::<Value>(),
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
    if !body.is_empty() {
        let properties: Map<_, _> = body.iter().map(|field| (field.name.clone(), field.schema.clone())).collect();
        let required: Vec<_> = body.iter().filter(|field| is_required(field)).map(|field| &field.name).collect();
        let schema =
            json!({ "type": "object", "properties": properties, "required": required, "additionalProperties": false });
        operation["requestBody"] =
            json!({ "required": !required.is_empty(), "content": { "application/json": { "schema": schema } } });
    }
    operation
}

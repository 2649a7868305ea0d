//! Builds the OpenAPI document from the table of routes.

use axum::Json;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};

use super::call::PublicCall;
use super::entities::{AFFILIATION_LISTS, ERROR, Entity, Type};
use super::routes::{Body, Handler, ROUTES, Route, parameter_name};

pub(super) async fn as_json(_: PublicCall) -> Response {
    Json(document()).into_response()
}

pub(super) async fn as_yaml(_: PublicCall) -> Response {
    ([(header::CONTENT_TYPE, "application/yaml")], to_yaml(&document(), "").trim_start().to_owned() + "\n")
        .into_response()
}

/// Writes objects as block mappings, and all other values as JSON, which is valid YAML.
fn to_yaml(value: &Value, indent: &str) -> String {
    let Some(fields) = value.as_object().filter(|fields| !fields.is_empty()) else { return format!(" {value}") };
    let entry = |(key, value): (&String, &Value)| {
        // Without quotes, YAML would read a key such as the status 200 as a number.
        let quote = if key.starts_with(|it: char| it.is_ascii_digit()) { "\"" } else { "" };
        format!("\n{indent}{quote}{key}{quote}:{}", to_yaml(value, &format!("{indent}  ")))
    };
    fields.iter().map(entry).collect()
}

fn document() -> Value {
    let mut paths = json!({});
    for route in &ROUTES {
        paths[format!("/restapi/v1/{}", route.path())][route.method.to_lowercase()] = operation(route);
    }
    json!({
        "openapi": "3.0.1",
        "info": { "title": "Openfire's REST API in Vesta", "version": env!("CARGO_PKG_VERSION") },
        "servers": [{ "url": "/plugins" }],
        "security": [{ "secret": [] }, { "basic": [] }],
        "paths": paths,
        "components": {
            "responses": { "failure": { "description": "Failure", "content": content(&Body::Of(&ERROR)) } },
            "securitySchemes": {
                "secret": { "type": "apiKey", "in": "header", "name": "Authorization" },
                "basic": { "type": "http", "scheme": "basic" },
            },
        },
    })
}

fn operation(route: &Route) -> Value {
    let in_path = route.path().split('/').filter_map(parameter_name).map(|name| parameter(name, "path"));
    let in_query = route.query_parameters().map(|name| parameter(name, "query"));
    let parameters = Value::from_iter(in_path.chain(in_query));
    let subject = route.path().split(['/', '.']).next();
    let mut operation = json!({ "tags": [subject], "parameters": parameters });
    let mut success = json!({ "description": "Success" });
    if let Some(content) = content(&route.response) {
        success["content"] = content;
    }
    operation["responses"][route.status.to_string()] = success;
    if let Some(content) = content(&route.request) {
        operation["requestBody"] = json!({ "required": true, "content": content });
    }
    match route.handler {
        Handler::Public(_) => operation["security"] = json!([]),
        Handler::Authenticated(command, _) => {
            let command = crate::commands::all::command(command).expect("the table names existing commands");
            operation["summary"] = command.title.into();
            operation["x-role"] = command.role.name().into();
            operation["responses"]["default"] = json!({ "$ref": "#/components/responses/failure" });
        }
    }
    operation
}

fn parameter(name: &str, place: &str) -> Value {
    let schema = match name {
        "affiliation" => {
            let list_names = Vec::from_iter(AFFILIATION_LISTS.iter().map(|Entity(list_name, _)| *list_name));
            json!({ "type": "string", "enum": list_names })
        }
        "expandGroups" | "sendInvitations" | "encrypted" => schema(&Type::Flag),
        "offset" | "limit" | "startTime" | "endTime" => schema(&Type::Number),
        _ => schema(&Type::Text),
    };
    json!({ "name": name, "in": place, "required": place == "path", "schema": schema })
}

/// OpenAPI's `content` object for a body. `None` if there is no body.
fn content(body: &Body) -> Option<Value> {
    let schema = match body {
        Body::Empty => return None,
        Body::Xml => return Some(json!({ "application/xml": {} })),
        Body::Of(entity) => entity_schema(entity),
        Body::Affiliates => json!({ "anyOf": Vec::from_iter(AFFILIATION_LISTS.iter().map(entity_schema)) }),
    };
    Some(json!({ "application/xml": { "schema": schema }, "application/json": { "schema": schema } }))
}

fn entity_schema(Entity(name, fields): &Entity) -> Value {
    let properties = Value::from_iter(fields.iter().map(|(name, kind)| (*name, schema(kind))));
    json!({ "type": "object", "xml": { "name": name }, "properties": properties })
}

fn schema(kind: &Type) -> Value {
    match kind {
        Type::Text => json!({ "type": "string" }),
        Type::Attribute => json!({ "type": "string", "xml": { "attribute": true } }),
        Type::Flag => json!({ "type": "boolean" }),
        Type::Number => json!({ "type": "integer", "format": "int64" }),
        Type::Date => json!({ "oneOf": [schema(&Type::Number), { "type": "string", "format": "date-time" }] }),
        Type::Object(entity) => entity_schema(entity),
        Type::List(name, item) | Type::Repeated(name, item) => {
            let mut items = schema(item);
            items["xml"] = json!({ "name": name });
            json!({ "type": "array", "items": items, "xml": { "wrapped": matches!(kind, Type::List(..)) } })
        }
    }
}

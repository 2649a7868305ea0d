//! Checks a command's input, and finds the field that an error is about.

use serde::de::DeserializeOwned;
use serde_json::Value;
use vesta_management::command::Input;
use vesta_management::types::{Account, Address, Day, Domain, File, Password, Period, Room, Time};

use super::fields::{FILE_BYTES_MAX, Field, Kind, text_of};
use crate::error::{Error, ErrorKind, Result};

const TEXT_BYTES_MAX: usize = 64 * 1024;
/// The length of the largest file in base64.
const FILE_BASE64_BYTES_MAX: usize = FILE_BYTES_MAX.div_ceil(3) * 4;
/// The arguments that can name a missing object, the most specific first.
const IDENTIFIERS: [&str; 11] =
    ["id", "jid", "key", "node", "session", "router", "subdomain", "name", "account", "room", "domain"];

/// Whether XML forbids the character.
fn is_forbidden(character: char) -> bool {
    (character < ' ' && !matches!(character, '\t' | '\n' | '\r')) || matches!(character, '\u{fffe}' | '\u{ffff}')
}

/// Whether a command accepts this text as a field's value.
pub(crate) fn is_storable_text(text: &str) -> bool {
    text.len() <= TEXT_BYTES_MAX && !text.contains(is_forbidden)
}

pub(crate) fn unstorable_text(name: &str) -> Error {
    invalid!("text-invalid", "{name} must be at most 64 KiB, without control characters").at(name)
}

pub(crate) fn missing_field(name: &str) -> Error {
    invalid!("field-required", "{name} is required", name).at(name)
}

pub(crate) fn wrong_type(name: &str, expected: Kind) -> Error {
    let error = match expected {
        Kind::Text => invalid!("field-not-text", "{name} must be text", name),
        Kind::Number => invalid!("field-not-integer", "{name} must be a whole number", name),
        Kind::Flag => invalid!("field-not-boolean", "{name} must be true or false", name),
        Kind::List => invalid!("field-not-list", "{name} must be a list of strings", name),
    };
    error.at(name)
}

/// Refuses unknown and missing fields, values of the wrong type, and text that XML or SQL cannot hold.
pub(crate) fn validate_input(fields: &[Field], input: &Input) -> Result<()> {
    if let Some(field) = fields.iter().find(|field| field.is_required && !input.contains_key(&field.name)) {
        return Err(missing_field(&field.name));
    }
    for (name, value) in input {
        let field = fields.iter().find(|field| field.name == *name);
        let field = field.ok_or_else(|| invalid!("field-unknown", "there is no field {name:?}", name).at(name))?;
        validate_value(field, value)?;
    }
    Ok(())
}

/// Refuses a value that has the wrong type, is too large, or contains characters that XML forbids.
fn validate_value(field: &Field, value: &Value) -> Result<()> {
    let name = &field.name;
    if field.is_file() && value.as_str().is_some_and(|text| text.len() > FILE_BASE64_BYTES_MAX) {
        return Err(invalid!("file-too-large", "{name} must be at most 512 KiB").at(name));
    }
    if !field.is_json() && !is_of_kind(value, field.kind) {
        return Err(wrong_type(name, field.kind));
    }
    let text = if field.is_json() { value.to_string() } else { text_of(value) };
    let is_too_long = !field.is_file() && text.len() > TEXT_BYTES_MAX;
    if is_too_long || text.contains(is_forbidden) {
        return Err(unstorable_text(name));
    }
    Ok(())
}

fn is_of_kind(value: &Value, kind: Kind) -> bool {
    match kind {
        Kind::Text => value.is_string(),
        Kind::Number => value.is_number(),
        Kind::Flag => value.is_boolean(),
        Kind::List => value.as_array().is_some_and(|items| items.iter().all(Value::is_string)),
    }
}

/// Adds the field to a handler's error about a missing object or a malformed value. Returns any other error unchanged.
pub(super) fn locate_error(fields: &[Field], input: &Input, error: Error) -> Error {
    let is_already_located = error.notice.field().is_some();
    if is_already_located {
        return error;
    }
    let values = given_values(fields, input);
    let code = error.code();
    let is_from_serde = code == "input-invalid";
    let may_be_about_format = error.kind == ErrorKind::Invalid
        && matches!(code, "refused" | "room-setting-invalid" | "configuration-invalid");
    let is_about_missing_object = error.kind == ErrorKind::NotFound || code == "domain-not-served";
    let located = if is_from_serde {
        locate_serde_error(&values, &error)
    } else if may_be_about_format {
        locate_malformed_value(&values, &error)
    } else if is_about_missing_object {
        locate_missing_object(&values, &error)
    } else {
        None
    };
    located.unwrap_or(error)
}

/// Each value of the input with its field. The items of a list count as separate values.
fn given_values<'a>(fields: &'a [Field], input: &'a Input) -> Vec<(&'a Field, &'a Value)> {
    let mut values = Vec::new();
    for (name, value) in input {
        let Some(field) = fields.iter().find(|field| field.name == *name) else { continue };
        match value {
            Value::Array(items) => values.extend(items.iter().map(|item| (field, item))),
            _ => values.push((field, value)),
        }
    }
    values
}

/// Finds the value that Serde refused. The result has that value's field and specific code, and Serde's English text.
fn locate_serde_error(values: &[(&Field, &Value)], error: &Error) -> Option<Error> {
    let candidates = values.iter().filter_map(|(field, value)| Some(format_error(field, value)?.at(&field.name)));
    // Serde reads flattened fields last, so it has not always stopped at the first of several bad values. Therefore
    // prefer the candidate whose text equals Serde's (`false` sorts first).
    let found = candidates.min_by_key(|candidate| candidate.notice.english() != error.notice.english())?;
    Some(error.kind.because(found.notice.reworded(|_| error.to_string())))
}

/// Attributes the error to the first value that does not have its field's format.
fn locate_malformed_value(values: &[(&Field, &Value)], error: &Error) -> Option<Error> {
    let (field, _) = values.iter().find(|(field, value)| format_error(field, value).is_some())?;
    Some(error.clone().at(&field.name))
}

/// Attributes the error to the first value that names the missing object, or an address in the missing domain.
fn locate_missing_object(values: &[(&Field, &Value)], error: &Error) -> Option<Error> {
    let missing = IDENTIFIERS.into_iter().find_map(|it| error.notice.argument(it)).map(str::to_lowercase)?;
    let (field, _) = values.iter().find(|(_, value)| {
        let text = text_of(value).trim().to_lowercase();
        let domain = text.rsplit('@').next();
        text == missing || domain == Some(missing.as_str())
    })?;
    Some(error.clone().at(&field.name))
}

/// Checks a value, or one item of a list, against the field's format or choices.
fn format_error(field: &Field, value: &Value) -> Option<Error> {
    fn error_as<T: DeserializeOwned>(value: &Value) -> Option<serde_json::Error> {
        T::deserialize(value).err()
    }
    let text = text_of(value);
    let choices = field.item_choices();
    let out_of_range = |cause| invalid!("number-out-of-range", "{cause}", text);
    match field.item_format() {
        "account" => error_as::<Account>(value).map(|cause| invalid!("account-invalid", "{cause}", text)),
        "room" => error_as::<Room>(value).map(|cause| invalid!("room-invalid", "{cause}", text)),
        "address" => error_as::<Address>(value).map(|cause| invalid!("address-invalid", "{cause}", text)),
        "domain" => error_as::<Domain>(value).map(|cause| invalid!("domain-invalid", "{cause}", text)),
        "date-time" => error_as::<Time>(value).map(|cause| invalid!("time-invalid", "{cause}", text)),
        "date" => error_as::<Day>(value).map(|cause| invalid!("date-invalid", "{cause}", text)),
        "period" => error_as::<Period>(value).map(|cause| invalid!("duration-invalid", "{cause}", text)),
        "password" => error_as::<Password>(value).map(|cause| invalid!("password-missing", "{cause}")),
        "byte" => error_as::<File>(value).map(|cause| invalid!("file-not-base64", "{cause}")),
        "uint8" => error_as::<u8>(value).map(out_of_range),
        "uint16" => error_as::<u16>(value).map(out_of_range),
        "uint32" => error_as::<u32>(value).map(out_of_range),
        "uint64" | "uint" => error_as::<u64>(value).map(out_of_range),
        "int32" => error_as::<i32>(value).map(out_of_range),
        "int64" => error_as::<i64>(value).map(out_of_range),
        _ => {
            let is_allowed = choices.is_empty() || choices.contains(&text);
            if is_allowed { None } else { Some(unknown_choice(&field.name, &choices.join(", "))) }
        }
    }
}

pub(crate) fn unknown_choice(name: &str, choices: &str) -> Error {
    invalid!("choice-unknown", "{name} must be one of {choices}", choices).at(name)
}

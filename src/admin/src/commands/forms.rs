//! The configuration forms of rooms and pubsub nodes, as lists of settings.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;
use vesta_xmpp::payload::data_form::{Field, FieldKind, Form, FormKind};

use crate::error::{Result, invalid};
use crate::types::Page;

#[derive(Serialize, JsonSchema)]
pub(super) struct Setting {
    name: String,
    /// Several values are on separate lines. A password is left out.
    value: String,
    description: String,
}

pub(super) fn settings(form: &Form, prefix: &str) -> Page<Setting> {
    let setting = |field: &Field| {
        let name = field.name.as_deref().filter(|name| *name != "FORM_TYPE")?;
        let choices: Vec<_> = field.options.iter().map(|option| option.value.as_str()).collect();
        let hint = match field.kind {
            Some(FieldKind::Boolean) => " (0 or 1)".into(),
            _ if choices.is_empty() => String::new(),
            _ => format!(" ({})", choices.join(", ")),
        };
        Some(Setting {
            name: name.strip_prefix(prefix).unwrap_or(name).into(),
            value: if name.ends_with("secret") { String::new() } else { field.values.join("\n") },
            description: field.label.clone().unwrap_or_default() + &hint,
        })
    };
    form.fields.iter().filter_map(setting).collect()
}

/// A submitted form from `NAME=VALUE` lines. A repeated name gives several values.
pub(super) fn submit(form_type: &str, prefix: &str, lines: &[String]) -> Result<Form> {
    let mut fields = BTreeMap::<String, Vec<&str>>::new();
    for line in lines {
        let (name, value) =
            line.split_once('=').ok_or_else(|| invalid(format!("{line:?} is not written NAME=VALUE")))?;
        fields.entry(if name.contains('#') { name.into() } else { [prefix, name].concat() }).or_default().push(value);
    }
    Ok(fields
        .into_iter()
        .fold(Form::of_type(FormKind::Submit, form_type), |form, (name, values)| form.with(Field::new(&name, values))))
}

/// The lines that give one setting this value.
pub(super) fn lines(name: &str, value: Option<&str>) -> Vec<String> {
    value.unwrap_or_default().split('\n').map(|line| format!("{name}={line}")).collect()
}

/// Services ignore unknown fields, so their names are checked against the form that the service offers.
pub(super) fn check_names(submitted: &Form, offered: &Form) -> Result<()> {
    match submitted.fields.iter().filter_map(|field| field.name.as_deref()).find(|name| offered.field(name).is_none()) {
        Some(name) => Err(invalid(format!("there is no setting {name:?}"))),
        None => Ok(()),
    }
}

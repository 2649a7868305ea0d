//! The configuration forms of rooms and pubsub nodes, as administrators see them: typed fields, or lines of
//! `NAME=VALUE`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;
use vesta_management::coded::Result;
use vesta_management::list::Page;
use vesta_xmpp::payload::data_form::{Field, FieldKind, Form, FormKind};

#[derive(Serialize, JsonSchema)]
pub(crate) struct Setting {
    name: String,
    /// Several values are on separate lines. A password is left out.
    value: String,
    description: String,
    /// The same values as a list, since one value can have several lines.
    #[schemars(extend("x-column" = false))]
    values: Vec<String>,
}

/// Lists a form's fields as settings, whose names lack `prefix`. A password's value is shown only if `with_password`.
pub(crate) fn settings_from_form(form: &Form, prefix: &str, with_password: bool) -> Page<Setting> {
    let setting = |field: &Field| {
        let name = field.name.as_deref().filter(|name| *name != "FORM_TYPE")?;
        let hint = value_hint(field);
        let is_hidden = name.ends_with("secret") && !with_password;
        let values = if is_hidden { Vec::new() } else { field.values.clone() };
        Some(Setting {
            name: name.strip_prefix(prefix).unwrap_or(name).into(),
            value: values.join("\n"),
            values,
            description: field.label.clone().unwrap_or_default() + &hint,
        })
    };
    form.fields.iter().filter_map(setting).collect()
}

/// The values that a field accepts, as a suffix for its label. Empty if the field offers no choices.
fn value_hint(field: &Field) -> String {
    if matches!(field.kind, Some(FieldKind::Boolean)) {
        return " (0 or 1)".into();
    }
    let choices: Vec<_> = field.options.iter().map(|option| option.value.as_str()).collect();
    if choices.is_empty() { String::new() } else { format!(" ({})", choices.join(", ")) }
}

/// Builds a submitted form from `NAME=VALUE` lines. A repeated name gives several values.
pub(crate) fn parse_setting_lines(form_type: &str, prefix: &str, lines: &[String]) -> Result<Form> {
    let mut fields = BTreeMap::<String, Vec<&str>>::new();
    for line in lines {
        let Some((name, value)) = line.split_once('=') else {
            // Quote only the start of a malformed line: the rest may be a password, and the error goes to the audit
            // log.
            let name = String::from_iter(line.chars().take_while(|it| it.is_alphanumeric() || "_#".contains(*it)));
            return Err(
                invalid!("form-setting-malformed", "{name:?} is not in the form NAME=VALUE", name).at("settings")
            );
        };
        let has_own_prefix = name.contains('#');
        let full_name = if has_own_prefix { name.to_owned() } else { [prefix, name].concat() };
        fields.entry(full_name).or_default().push(value);
    }
    let mut form = Form::of_type(FormKind::Submit, form_type);
    for (name, values) in fields {
        form = form.with(Field::new(&name, values));
    }
    Ok(form)
}

/// Formats one setting as `NAME=VALUE` lines, one per line of `value`.
pub(crate) fn setting_lines(name: &str, value: Option<&str>) -> Vec<String> {
    value.unwrap_or_default().split('\n').map(|line| format!("{name}={line}")).collect()
}

/// Rejects submitted field names that are not in the `offered` form, because services would silently ignore them.
pub(crate) fn check_names(submitted: &Form, offered: &Form, prefix: &str) -> Result<()> {
    let mut names = submitted.fields.iter().filter_map(|field| field.name.as_deref());
    let Some(name) = names.find(|name| offered.field(name).is_none()) else { return Ok(()) };
    let name = name.strip_prefix(prefix).unwrap_or(name);
    Err(invalid!("form-setting-unknown", "there is no setting {name:?}", name).at("settings"))
}

/// Adds the `typed` fields to a form that was built from `NAME=VALUE` lines. A field that is in both is an error.
pub(crate) fn merge_fields(form: Form, typed: Vec<Field>) -> Result<Form> {
    match typed.iter().filter_map(|field| field.name.as_deref()).find(|name| form.field(name).is_some()) {
        Some(name) => {
            Err(invalid!("form-setting-repeated", "{name} is given twice: as a field, and in settings", name)
                .at("settings"))
        }
        None => Ok(typed.into_iter().fold(form, Form::with)),
    }
}

/// A Rust type that converts to and from the values of a data form field.
pub(crate) trait FormValue: Sized {
    fn read(values: &[String]) -> Self;
    fn write(&self) -> Vec<String>;
}

impl FormValue for String {
    fn read(values: &[String]) -> Self {
        values.concat()
    }

    fn write(&self) -> Vec<String> {
        vec![self.clone()]
    }
}

impl FormValue for Vec<String> {
    fn read(values: &[String]) -> Self {
        values.to_vec()
    }

    fn write(&self) -> Vec<String> {
        self.clone()
    }
}

impl FormValue for bool {
    fn read(values: &[String]) -> Self {
        crate::entity::parse_boolean(&values.concat()) == Some(true)
    }

    fn write(&self) -> Vec<String> {
        vec![u8::from(*self).to_string()]
    }
}

/// A value that is not a number, such as `none`, is read as 0.
impl FormValue for u32 {
    fn read(values: &[String]) -> Self {
        values.concat().parse().unwrap_or(0)
    }

    fn write(&self) -> Vec<String> {
        vec![self.to_string()]
    }
}

/// Defines a struct with one optional field for each field of a form. It is both the input and the output of commands.
macro_rules! typed_form {
    ($name:ident { $($(#[$meta:meta])* $field:ident: $type:ty = $variable:literal,)* }) => {
        #[derive(Clone, Default, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #[schemars(transform = vesta_management::types::mark_fields_unchanged_if_omitted)]
        pub(crate) struct $name {
            $($(#[$meta])* pub(crate) $field: Option<$type>,)*
        }

        impl $name {
            pub(crate) fn read(form: &vesta_xmpp::payload::data_form::Form) -> Self {
                Self { $($field: form.field($variable).map(|it| $crate::forms::FormValue::read(&it.values)),)* }
            }

            /// The form fields for the settings that are `Some`.
            pub(crate) fn fields(&self) -> Vec<vesta_xmpp::payload::data_form::Field> {
                let values = [$(($variable, self.$field.as_ref().map($crate::forms::FormValue::write)),)*].into_iter();
                values.filter_map(|(name, values)| Some(vesta_xmpp::payload::data_form::Field::new(name, values?))).collect()
            }
        }
    };
}
pub(crate) use typed_form;

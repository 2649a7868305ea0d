//! XEP-0004: Data Forms (version 2.13.2), with the `FORM_TYPE` of XEP-0068.

use super::{PayloadError, child_text, expect_element, required_attribute};
use crate::names::named_enum;
use crate::{Element, ns};

/// `<x xmlns='jabber:x:data'/>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Form {
    /// The form's type.
    pub kind: FormKind,
    /// A human-readable title.
    pub title: Option<String>,
    /// Human-readable instructions, one paragraph each.
    pub instructions: Vec<String>,
    /// The fields of one form, or of the only item of a result.
    pub fields: Vec<Field>,
    /// The header of a result table: the fields that each item has (§3.4).
    pub reported: Vec<Field>,
    /// The rows of a table of results.
    pub items: Vec<Vec<Field>>,
}

named_enum! {
    /// The attribute `type` of a form (§3.1).
    FormKind {
        /// A form to fill in.
        Form = "form",
        /// A completed form.
        Submit = "submit",
        /// The submitter canceled the form.
        Cancel = "cancel",
        /// Read-only result data.
        Result = "result",
    }
}

named_enum! {
    /// The attribute `type` of a field (§3.3). A field of an unknown type is treated as a text field.
    FieldKind {
        /// A boolean.
        Boolean = "boolean",
        /// Read-only, human-readable text.
        Fixed = "fixed",
        /// A value that is not shown to the user.
        Hidden = "hidden",
        /// A list of JIDs.
        JidMulti = "jid-multi",
        /// One JID.
        JidSingle = "jid-single",
        /// A list from which the user selects any number of options.
        ListMulti = "list-multi",
        /// A list from which the user selects one option.
        ListSingle = "list-single",
        /// Lines of text.
        TextMulti = "text-multi",
        /// One line of text that must not be shown.
        TextPrivate = "text-private",
        /// One line of text.
        TextSingle = "text-single",
    }
}

/// A field, with its values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Field {
    /// The field's name, `var`. Only a fixed field may have none.
    pub name: Option<String>,
    /// The field's type, if the form states it.
    pub kind: Option<FieldKind>,
    /// A human-readable label.
    pub label: Option<String>,
    /// A human-readable description.
    pub description: Option<String>,
    /// Whether the field must be filled in.
    pub required: bool,
    /// The values, more than one for the types that end in `Multi`.
    pub values: Vec<String>,
    /// The options of a list field.
    pub options: Vec<FieldOption>,
    /// Whether the value is a non-negative integer (XEP-0122).
    pub is_count: bool,
}

/// One choice of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldOption {
    /// A human-readable label.
    pub label: Option<String>,
    /// The value that is submitted if the user selects this option.
    pub value: String,
}

impl Form {
    /// An empty form.
    pub fn new(kind: FormKind) -> Self {
        Self {
            kind,
            title: None,
            instructions: Vec::new(),
            fields: Vec::new(),
            reported: Vec::new(),
            items: Vec::new(),
        }
    }

    /// Creates a form with the hidden `FORM_TYPE` field set to `form_type`, which scopes the field names (XEP-0068 §3).
    pub fn of_type(kind: FormKind, form_type: &str) -> Self {
        Self::new(kind).with(Field { kind: Some(FieldKind::Hidden), ..Field::new("FORM_TYPE", [form_type]) })
    }

    /// Adds a field.
    #[must_use]
    pub fn with(mut self, field: Field) -> Self {
        self.fields.push(field);
        self
    }

    /// The field with this name.
    pub fn field(&self, name: &str) -> Option<&Field> {
        self.fields.iter().find(|field| field.name.as_deref() == Some(name))
    }

    /// The first value of the field with this name.
    pub fn value(&self, name: &str) -> Option<&str> {
        self.field(name)?.values.first().map(String::as_str)
    }

    /// The value of `FORM_TYPE`, which scopes the field names.
    pub fn form_type(&self) -> Option<&str> {
        self.value("FORM_TYPE")
    }

    /// Reads an `<x/>`.
    ///
    /// # Errors
    /// The element is not a data form, its `type` is missing or unknown, or an option has no value.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::DATA_FORMS, "x")?;
        let items = element.children().filter(|child| child.is(ns::DATA_FORMS, "item"));
        Ok(Self {
            kind: FormKind::from_name(required_attribute(element, "type")?).ok_or(PayloadError::Invalid("type"))?,
            title: child_text(element, "title"),
            instructions: child_texts(element, "instructions"),
            fields: parse_fields(element)?,
            reported: element.child(ns::DATA_FORMS, "reported").map(parse_fields).transpose()?.unwrap_or_default(),
            items: items.map(parse_fields).collect::<Result<_, _>>()?,
        })
    }

    /// Writes the `<x/>`.
    pub fn to_element(&self) -> Element {
        let mut form = Element::new(ns::DATA_FORMS, "x").with("type", self.kind.name());
        push_texts(&mut form, "title", &self.title);
        push_texts(&mut form, "instructions", &self.instructions);
        if !self.reported.is_empty() {
            form.push(field_group("reported", &self.reported));
        }
        form.with_children(self.items.iter().map(|item| field_group("item", item)))
            .with_children(self.fields.iter().map(Field::to_element))
    }
}

impl Field {
    /// Creates a field with only a name and values.
    pub fn new<T: Into<String>>(name: &str, values: impl IntoIterator<Item = T>) -> Self {
        Self { name: Some(name.into()), values: values.into_iter().map(Into::into).collect(), ..Self::default() }
    }

    fn parse(element: &Element) -> Result<Self, PayloadError> {
        let options = element.children().filter(|child| child.is(ns::DATA_FORMS, "option"));
        let validation = element.child(ns::DATA_VALIDATION, "validate");
        Ok(Self {
            name: element.attribute("var").map(Into::into),
            kind: element.attribute("type").and_then(FieldKind::from_name),
            label: element.attribute("label").map(Into::into),
            description: child_text(element, "desc"),
            required: element.child(ns::DATA_FORMS, "required").is_some(),
            values: child_texts(element, "value"),
            options: options.map(FieldOption::parse).collect::<Result<_, _>>()?,
            is_count: validation.is_some_and(|rule| *rule == non_negative_integer_validation()),
        })
    }

    fn to_element(&self) -> Element {
        let mut field = Element::new(ns::DATA_FORMS, "field")
            .with_optional("var", self.name.as_deref())
            .with_optional("type", self.kind.map(FieldKind::name))
            .with_optional("label", self.label.as_deref());
        push_texts(&mut field, "desc", &self.description);
        if self.required {
            field.push(Element::new(ns::DATA_FORMS, "required"));
        }
        if self.is_count {
            field.push(non_negative_integer_validation());
        }
        push_texts(&mut field, "value", &self.values);
        field.with_children(self.options.iter().map(FieldOption::to_element))
    }
}

impl FieldOption {
    fn parse(element: &Element) -> Result<Self, PayloadError> {
        let value = child_text(element, "value").ok_or(PayloadError::Missing("value"))?;
        Ok(Self { label: element.attribute("label").map(Into::into), value })
    }

    fn to_element(&self) -> Element {
        let value = Element::new(ns::DATA_FORMS, "value").with_text(&self.value);
        Element::new(ns::DATA_FORMS, "option").with_optional("label", self.label.as_deref()).with_child(value)
    }
}

/// XEP-0122 §3: the `<validate/>` element for a non-negative integer.
fn non_negative_integer_validation() -> Element {
    let range = Element::new(ns::DATA_VALIDATION, "range").with("min", "0");
    Element::new(ns::DATA_VALIDATION, "validate").with("datatype", "xs:integer").with_child(range)
}

fn parse_fields(element: &Element) -> Result<Vec<Field>, PayloadError> {
    element.children().filter(|child| child.is(ns::DATA_FORMS, "field")).map(Field::parse).collect()
}

/// Builds the header (`<reported/>`) or a row (`<item/>`) of a result table.
fn field_group(name: &str, fields: &[Field]) -> Element {
    Element::new(ns::DATA_FORMS, name).with_children(fields.iter().map(Field::to_element))
}

fn child_texts(element: &Element, name: &str) -> Vec<String> {
    element.children().filter(|child| child.is(ns::DATA_FORMS, name)).map(Element::text).collect()
}

/// Adds one child called `name` for each text.
fn push_texts<'a>(element: &mut Element, name: &str, texts: impl IntoIterator<Item = &'a String>) {
    for text in texts {
        element.push(Element::new(ns::DATA_FORMS, name).with_text(text));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fully_populated_form_round_trips() {
        let list = Field {
            kind: Some(FieldKind::ListMulti),
            label: Some("What features will the bot support?".into()),
            description: Some("As many as you like".into()),
            required: true,
            options: vec![
                FieldOption { label: Some("Contests".into()), value: "contests".into() },
                FieldOption { label: None, value: "news".into() },
            ],
            ..Field::new("features", ["news", "search"])
        };
        let form = Form {
            title: Some("Bot Configuration".into()),
            instructions: vec!["Fill out this form".into(), "to configure your new bot!".into()],
            ..Form::of_type(FormKind::Form, "jabber:bot")
                .with(list)
                .with(Field { is_count: true, ..Field::new("max", ["7"]) })
        };
        assert_eq!(form.form_type(), Some("jabber:bot"));
        assert_eq!(Form::parse(&form.to_element()), Ok(form));
    }

    #[test]
    fn result_form_round_trips_reported_fields_and_items() {
        let row = |name: &str| vec![Field::new("name", [name])];
        let form = Form {
            reported: vec![Field { label: Some("Name".into()), ..Field::new("name", [""; 0]) }],
            items: vec![row("Comune di Verona"), row("Verona.com")],
            ..Form::new(FormKind::Result)
        };
        assert_eq!(Form::parse(&form.to_element()), Ok(form));
    }

    #[test]
    fn every_field_type_round_trips_through_its_name() {
        for &kind in FieldKind::ALL {
            assert_eq!(FieldKind::from_name(kind.name()), Some(kind));
        }
    }

    #[test]
    fn form_without_a_valid_type_is_rejected() {
        let form = Element::new(ns::DATA_FORMS, "x");
        assert_eq!(Form::parse(&form), Err(PayloadError::Missing("type")));
        assert_eq!(Form::parse(&form.with("type", "poll")), Err(PayloadError::Invalid("type")));
    }
}

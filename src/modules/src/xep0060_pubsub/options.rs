//! A node's configuration (§16.4.4), as a table of form fields.

use std::collections::BTreeMap;

use vesta_xmpp::payload::data_form::{Field, FieldKind, FieldOption, Form, FormKind};
use vesta_xmpp::stanza_error::Condition;

use super::Limits;
use super::access::AccessModel;
use super::errors::error;
use crate::entity::parse_boolean;
use crate::refusal::Refusal;

pub(super) const FORM_TYPE: &str = "http://jabber.org/protocol/pubsub#node_config";
const FIELD_PREFIX: &str = "pubsub#";
const TEXT_BYTES_MAX: usize = 1_024;
const ROSTER_GROUPS_MAX: usize = 64;

#[derive(Clone, Copy)]
enum Kind {
    Text,
    Texts,
    Jids,
    Flag,
    /// An option for a feature that Vesta does not implement. Its value must be false or empty, and forms omit it.
    Unsupported,
    Choice(&'static [&'static str]),
    /// A positive number, or `max`.
    Count,
}

#[rustfmt::skip]
const FIELDS: &[(&str, Kind, &str, &str)] = &[
    // name                      kind         default  label
    ("title",                    Kind::Text,  "",      "Title"),
    ("description",              Kind::Text,  "",      "Description"),
    ("type",                     Kind::Text,  "",      "Type of the payloads, such as their namespace"),
    ("language",                 Kind::Text,  "",      "Language"),
    ("contact",                  Kind::Jids,  "",      "Contact addresses"),
    ("body_xslt",                Kind::Text,  "",      "URL of an XSLT that converts payloads to message bodies"),
    ("dataform_xslt",            Kind::Text,  "",      "URL of an XSLT that converts payloads to data forms"),
    ("access_model",             Kind::Choice(&["open", "presence", "roster", "authorize", "whitelist"]), "open", "Who may subscribe and retrieve items"),
    ("roster_groups_allowed",    Kind::Texts, "",      "Roster groups with access"),
    ("publish_model",            Kind::Choice(&["publishers", "subscribers", "open"]), "publishers", "Who may publish"),
    ("subscribe",                Kind::Flag,  "1",     "Allow subscriptions"),
    ("persist_items",            Kind::Flag,  "1",     "Store items"),
    ("max_items",                Kind::Count, "100",   "Maximum number of items to store"),
    ("publish_node_full",        Kind::Choice(&["discard-oldest", "retract-oldest", "reject"]), "discard-oldest", "Action when the node is full"),
    ("item_expire",              Kind::Count, "max",   "Seconds after which an item expires"),
    ("max_payload_size",         Kind::Count, "max",   "Maximum payload size in bytes"),
    ("deliver_notifications",    Kind::Flag,  "1",     "Send notifications"),
    ("deliver_payloads",         Kind::Flag,  "1",     "Include payloads in notifications"),
    ("notify_config",            Kind::Flag,  "0",     "Notify of configuration changes"),
    ("notify_delete",            Kind::Flag,  "1",     "Notify of the node's deletion"),
    ("notify_retract",           Kind::Flag,  "1",     "Notify of removed items"),
    ("notify_sub",               Kind::Flag,  "0",     "Notify owners of new and ended subscriptions"),
    ("presence_based_delivery",  Kind::Flag,  "0",     "Notify only subscribers who are online"),
    ("purge_offline",            Kind::Unsupported,   "0",     ""),
    ("tempsub",                  Kind::Unsupported,   "0",     ""),
    ("collection",               Kind::Unsupported,   "0",     ""),
    ("children",                 Kind::Unsupported,   "0",     ""),
    ("notification_type",        Kind::Choice(&["headline", "normal"]), "headline", "Message type of notifications"),
    ("send_last_published_item", Kind::Choice(&["never", "on_sub", "on_sub_and_presence"]), "on_sub", "When to send the last item"),
    ("itemreply",                Kind::Choice(&["owner", "publisher"]), "owner", "Who receives replies (choosing publisher shows who published each item)"),
    ("node_type",                Kind::Choice(&["leaf"]), "leaf", "Node type"),
];

/// Predefined option values, as (name, value) pairs. The names omit the prefix `pubsub#`.
pub(crate) type Preset = &'static [(&'static str, &'static str)];

/// A node's options, holding only the values that differ from the defaults in `FIELDS`. Stored nodes rely on those defaults, so they must
/// not change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Options(BTreeMap<&'static str, Vec<String>>);

impl Options {
    /// The size of the names and values that are stored.
    pub(super) fn bytes(&self) -> usize {
        self.0.iter().map(|(name, values)| name.len() + values.iter().map(String::len).sum::<usize>()).sum()
    }

    pub(crate) fn with_preset(mut self, preset: Preset) -> Self {
        self.0.extend(preset.iter().map(|(name, value)| (*name, vec![(*value).to_owned()])));
        self
    }

    pub(crate) fn get(&self, name: &str) -> &str {
        let default = || FIELDS.iter().find(|field| field.0 == name).map_or("", |field| field.2);
        self.0.get(name).and_then(|values| values.first()).map_or_else(default, String::as_str)
    }

    pub(super) fn is_enabled(&self, name: &str) -> bool {
        self.get(name) == "1"
    }

    /// The value of a numeric option, capped at `limit`. The value `max` yields `limit`.
    pub(super) fn capped_number(&self, name: &str, limit: u64) -> u64 {
        self.get(name).parse().map_or(limit, |count: u64| count.min(limit))
    }

    pub(super) fn groups(&self) -> &[String] {
        self.values_of("roster_groups_allowed")
    }

    fn values_of(&self, name: &str) -> &[String] {
        self.0.get(name).map_or(&[], Vec::as_slice)
    }

    pub(super) fn access_model(&self) -> AccessModel {
        match self.get("access_model") {
            "open" => AccessModel::Open,
            "presence" => AccessModel::Presence,
            "roster" => AccessModel::Roster,
            "authorize" => AccessModel::Authorize,
            _ => AccessModel::Whitelist,
        }
    }

    /// Returns these options with a submitted form's values applied. Unknown fields are ignored.
    pub(super) fn with_form_applied(&self, form: &Form) -> Result<Self, Refusal> {
        let mut changed = self.clone();
        for field in &form.fields {
            let Some((name, kind, default, _)) = field_definition(field) else { continue };
            let reason = if matches!(kind, Kind::Unsupported) {
                "cannot be enabled on this server"
            } else {
                "has an invalid value"
            };
            let invalid =
                || Refusal::from(Condition::NotAcceptable).with_text(format!("{FIELD_PREFIX}{name} {reason}."));
            match normalize(*kind, &field.values).ok_or_else(invalid)? {
                values if values.is_empty() || values == [*default] => changed.0.remove(name),
                values => changed.0.insert(name, values),
            };
        }
        Ok(changed)
    }

    /// Fails if `max_items` or `max_payload_size` exceeds its configured limit.
    pub(super) fn check_limits(self, limits: &Limits) -> Result<Self, Refusal> {
        for (name, limit) in [("max_items", limits.items_max), ("max_payload_size", limits.item_bytes_max)] {
            if self.0.contains_key(name) && self.get(name).parse().is_ok_and(|count: u64| count > limit) {
                return Err(Refusal::from(Condition::NotAcceptable)
                    .with_text(format!("{FIELD_PREFIX}{name} can be at most {limit}.")));
            }
        }
        Ok(self)
    }

    /// §7.1.5: checks the publish options. Each must be known, and equal to the node's setting.
    pub(super) fn check_preconditions(&self, form: &Form, limits: &Limits) -> Result<(), Refusal> {
        let wanted = self.with_form_applied(form)?;
        for field in form.fields.iter().filter(|field| field.name.as_deref().is_some_and(|name| name != "FORM_TYPE")) {
            let is_met = field_definition(field).is_some_and(|(name, kind, ..)| match (*name, kind) {
                ("max_items", _) => {
                    self.capped_number(name, limits.items_max) == wanted.capped_number(name, limits.items_max)
                }
                (_, Kind::Texts | Kind::Jids) => self.values_of(name) == wanted.values_of(name),
                _ => self.get(name) == wanted.get(name),
            });
            if !is_met {
                let text = format!(
                    "The node's configuration does not match the publish option {}.",
                    field.name.as_deref().unwrap_or_default()
                );
                return Err(error(Condition::Conflict, "precondition-not-met").with_text(text));
            }
        }
        Ok(())
    }

    /// Builds the configuration form to fill in, or a form with only the current values for `FormKind::Result`.
    pub(super) fn to_form(&self, kind: FormKind) -> Form {
        let field = |(name, option_kind, _, label): &(&str, Kind, &str, &str)| {
            let (field_kind, choices) = match option_kind {
                Kind::Text | Kind::Count => (FieldKind::TextSingle, Vec::new()),
                Kind::Texts => (FieldKind::ListMulti, self.groups().iter().map(String::as_str).collect()),
                Kind::Jids => (FieldKind::JidMulti, Vec::new()),
                Kind::Flag | Kind::Unsupported => (FieldKind::Boolean, Vec::new()),
                Kind::Choice(choices) => (FieldKind::ListSingle, choices.to_vec()),
            };
            let values = match option_kind {
                Kind::Texts | Kind::Jids => self.values_of(name).to_vec(),
                _ => Some(self.get(name).to_owned()).filter(|value| !value.is_empty()).into_iter().collect(),
            };
            let options = choices
                .into_iter()
                .filter(|_| kind == FormKind::Form)
                .map(|it| FieldOption { label: None, value: it.into() });
            Field {
                kind: Some(field_kind),
                label: Some((*label).into()),
                options: options.collect(),
                ..Field::new(&format!("{FIELD_PREFIX}{name}"), values)
            }
        };
        FIELDS
            .iter()
            .filter(|row| !matches!(row.1, Kind::Unsupported))
            .map(field)
            .fold(Form::of_type(kind, FORM_TYPE), Form::with)
    }

    /// Builds the form that is stored, with only the values that differ from the defaults.
    pub(super) fn to_non_default_form(&self) -> Form {
        let fields = self.0.iter().map(|(name, values)| Field::new(&format!("{FIELD_PREFIX}{name}"), values.clone()));
        fields.fold(Form::new(FormKind::Submit), Form::with)
    }
}

fn field_definition(field: &Field) -> Option<&'static (&'static str, Kind, &'static str, &'static str)> {
    let name = field.name.as_deref()?.strip_prefix(FIELD_PREFIX)?;
    FIELDS.iter().find(|row| row.0 == name)
}

/// Validates and normalizes a field's values. Returns `None` if they are invalid, and an empty list for the default.
fn normalize(kind: Kind, values: &[String]) -> Option<Vec<String>> {
    let values: Vec<&str> = values.iter().map(String::as_str).filter(|value| !value.is_empty()).collect();
    if values.iter().any(|value| value.len() > TEXT_BYTES_MAX) {
        return None;
    }
    let value = match (kind, &values[..]) {
        (Kind::Jids, all) if all.iter().any(|it| vesta_xmpp::Jid::parse(it).is_err()) => return None,
        (Kind::Texts | Kind::Jids, all) => {
            return (all.len() <= ROSTER_GROUPS_MAX).then(|| all.iter().map(|it| (*it).to_owned()).collect());
        }
        (_, []) => return Some(Vec::new()),
        (Kind::Text, [value]) | (Kind::Count, [value @ "max"]) => (*value).to_owned(),
        (Kind::Flag, [value]) => u8::from(parse_boolean(value)?).to_string(),
        (Kind::Unsupported, [value]) if parse_boolean(value) == Some(false) => "0".into(),
        (Kind::Choice(choices), [value]) if choices.contains(value) => (*value).to_owned(),
        (Kind::Count, [value]) => value.trim().parse::<std::num::NonZeroU64>().ok()?.to_string(),
        _ => return None,
    };
    Some(vec![value])
}

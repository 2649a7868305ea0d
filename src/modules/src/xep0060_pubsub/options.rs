//! A pubsub node's configuration (XEP-0060 §16.4.4). The table `OPTION_FIELDS` defines each option, and `Options` uses
//! it to validate submitted forms and to build the forms that clients get.

use std::collections::BTreeMap;

use vesta_xmpp::payload::data_form::{Field, FieldKind, FieldOption, Form, FormKind};
use vesta_xmpp::stanza_error::Condition;

use super::Limits;
use super::access::AccessModel;
use super::errors::pubsub_error;
use crate::entity::parse_boolean;
use crate::refusal::Refusal;

pub(super) const FORM_TYPE: &str = "http://jabber.org/protocol/pubsub#node_config";
const FIELD_PREFIX: &str = "pubsub#";
const TEXT_BYTES_MAX: usize = 1_024;
/// The most values in an option that holds a list.
const LIST_VALUES_MAX: usize = 64;

#[derive(Clone, Copy)]
enum OptionKind {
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

/// An option's name, kind, default value and label.
type OptionDefinition = (&'static str, OptionKind, &'static str, &'static str);

#[rustfmt::skip]
const OPTION_FIELDS: &[OptionDefinition] = &[
    // name                      kind         default  label
    ("title",                    OptionKind::Text,  "",      "Title"),
    ("description",              OptionKind::Text,  "",      "Description"),
    ("type",                     OptionKind::Text,  "",      "Type of the payloads, such as their namespace"),
    ("language",                 OptionKind::Text,  "",      "Language"),
    ("contact",                  OptionKind::Jids,  "",      "Contact addresses"),
    ("body_xslt",                OptionKind::Text,  "",      "URL of an XSLT that converts payloads to message bodies"),
    ("dataform_xslt",            OptionKind::Text,  "",      "URL of an XSLT that converts payloads to data forms"),
    ("access_model",             OptionKind::Choice(&["open", "presence", "roster", "authorize", "whitelist"]), "open", "Who may subscribe and retrieve items"),
    ("roster_groups_allowed",    OptionKind::Texts, "",      "Roster groups with access"),
    ("publish_model",            OptionKind::Choice(&["publishers", "subscribers", "open"]), "publishers", "Who may publish"),
    ("subscribe",                OptionKind::Flag,  "1",     "Allow subscriptions"),
    ("persist_items",            OptionKind::Flag,  "1",     "Store items"),
    ("max_items",                OptionKind::Count, "100",   "Maximum number of items to store"),
    ("publish_node_full",        OptionKind::Choice(&["discard-oldest", "retract-oldest", "reject"]), "discard-oldest", "Action when the node is full"),
    ("item_expire",              OptionKind::Count, "max",   "Seconds after which an item expires"),
    ("max_payload_size",         OptionKind::Count, "max",   "Maximum payload size in bytes"),
    ("deliver_notifications",    OptionKind::Flag,  "1",     "Send notifications"),
    ("deliver_payloads",         OptionKind::Flag,  "1",     "Include payloads in notifications"),
    ("notify_config",            OptionKind::Flag,  "0",     "Notify of configuration changes"),
    ("notify_delete",            OptionKind::Flag,  "1",     "Notify of the node's deletion"),
    ("notify_retract",           OptionKind::Flag,  "1",     "Notify of removed items"),
    ("notify_sub",               OptionKind::Flag,  "0",     "Notify owners of new and ended subscriptions"),
    ("presence_based_delivery",  OptionKind::Flag,  "0",     "Notify only subscribers who are online"),
    ("purge_offline",            OptionKind::Unsupported,   "0",     ""),
    ("tempsub",                  OptionKind::Unsupported,   "0",     ""),
    ("collection",               OptionKind::Unsupported,   "0",     ""),
    ("children",                 OptionKind::Unsupported,   "0",     ""),
    ("notification_type",        OptionKind::Choice(&["headline", "normal"]), "headline", "Message type of notifications"),
    ("send_last_published_item", OptionKind::Choice(&["never", "on_sub", "on_sub_and_presence"]), "on_sub", "When to send the last item"),
    ("itemreply",                OptionKind::Choice(&["owner", "publisher"]), "owner", "Who receives replies (choosing publisher shows who published each item)"),
    ("node_type",                OptionKind::Choice(&["leaf"]), "leaf", "Node type"),
];

/// Predefined option values, as (name, value) pairs. The names omit the prefix `pubsub#`.
pub(crate) type Preset = &'static [(&'static str, &'static str)];

/// A node's options, holding only the values that differ from the defaults in `OPTION_FIELDS`. Stored nodes rely on
/// those defaults, so they must not change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Options(BTreeMap<&'static str, Vec<String>>);

impl Options {
    /// The size of the names and values that are stored.
    pub(super) fn stored_bytes(&self) -> usize {
        self.0.iter().map(|(name, values)| name.len() + values.iter().map(String::len).sum::<usize>()).sum()
    }

    pub(crate) fn with_preset(mut self, preset: Preset) -> Self {
        self.0.extend(preset.iter().map(|(name, value)| (*name, vec![(*value).to_owned()])));
        self
    }

    /// The first value of an option, or else its default. An unknown option has the empty value.
    pub(crate) fn get(&self, name: &str) -> &str {
        if let Some(value) = self.values_of(name).first() {
            return value;
        }
        match OPTION_FIELDS.iter().find(|(known, ..)| *known == name) {
            Some(&(_, _, default, _)) => default,
            None => "",
        }
    }

    pub(super) fn is_enabled(&self, name: &str) -> bool {
        self.get(name) == "1"
    }

    /// The value of a numeric option, capped at `limit`. The value `max` yields `limit`.
    pub(super) fn capped_number(&self, name: &str, limit: u64) -> u64 {
        self.get(name).parse().map_or(limit, |count: u64| count.min(limit))
    }

    pub(super) fn allowed_roster_groups(&self) -> &[String] {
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
            let reason = || match kind {
                OptionKind::Unsupported => {
                    notice!("pubsub-option-unsupported", "pubsub#{name} cannot be enabled on this server.", name)
                }
                _ => notice!("pubsub-option-invalid", "pubsub#{name} has an invalid value.", name),
            };
            let invalid = || Refusal::because(Condition::NotAcceptable, reason().at(name));
            let values = normalize(*kind, &field.values).ok_or_else(invalid)?;
            let is_default = values.is_empty() || values == [*default];
            if is_default {
                changed.0.remove(name);
            } else {
                changed.0.insert(name, values);
            }
        }
        Ok(changed)
    }

    /// Fails if `max_items` or `max_payload_size` exceeds its configured limit.
    pub(super) fn check_limits(self, limits: &Limits) -> Result<Self, Refusal> {
        for (name, limit) in [("max_items", limits.items_max), ("max_payload_size", limits.item_bytes_max)] {
            if self.0.contains_key(name) && self.get(name).parse().is_ok_and(|count: u64| count > limit) {
                let notice = notice!("pubsub-option-too-large", "pubsub#{name} can be at most {count}.", count = limit);
                return Err(Refusal::because(Condition::NotAcceptable, notice.at(name)));
            }
        }
        Ok(self)
    }

    /// §7.1.5: checks the publish options. Each must be known, and equal to the node's setting.
    pub(super) fn check_preconditions(&self, form: &Form, limits: &Limits) -> Result<(), Refusal> {
        let wanted = self.with_form_applied(form)?;
        for field in form.fields.iter().filter(|field| field.name.as_deref().is_some_and(|name| name != "FORM_TYPE")) {
            let is_met = field_definition(field).is_some_and(|(name, kind, ..)| match (*name, kind) {
                // The numbers are compared after capping, so that `max` equals the configured limit.
                ("max_items", _) => {
                    self.capped_number(name, limits.items_max) == wanted.capped_number(name, limits.items_max)
                }
                (_, OptionKind::Texts | OptionKind::Jids) => self.values_of(name) == wanted.values_of(name),
                _ => self.get(name) == wanted.get(name),
            });
            if !is_met {
                let text = format!(
                    "The node's configuration does not match the publish option {}.",
                    field.name.as_deref().unwrap_or_default()
                );
                return Err(pubsub_error(Condition::Conflict, "precondition-not-met").with_text(text));
            }
        }
        Ok(())
    }

    /// Builds the configuration form to fill in, or a form with only the current values for `FormKind::Result`.
    pub(super) fn to_form(&self, kind: FormKind) -> Form {
        let mut form = Form::of_type(kind, FORM_TYPE);
        for &(name, option_kind, _, label) in OPTION_FIELDS {
            if !matches!(option_kind, OptionKind::Unsupported) {
                form = form.with(self.to_field(name, option_kind, label, kind == FormKind::Form));
            }
        }
        form
    }

    /// Builds the form field of one option, with its current values.
    fn to_field(&self, name: &str, kind: OptionKind, label: &str, lists_choices: bool) -> Field {
        let (field_kind, choices): (FieldKind, Vec<&str>) = match kind {
            OptionKind::Text | OptionKind::Count => (FieldKind::TextSingle, Vec::new()),
            OptionKind::Texts => {
                (FieldKind::ListMulti, self.allowed_roster_groups().iter().map(String::as_str).collect())
            }
            OptionKind::Jids => (FieldKind::JidMulti, Vec::new()),
            OptionKind::Flag | OptionKind::Unsupported => (FieldKind::Boolean, Vec::new()),
            OptionKind::Choice(choices) => (FieldKind::ListSingle, choices.to_vec()),
        };
        let values: Vec<String> = if matches!(kind, OptionKind::Texts | OptionKind::Jids) {
            self.values_of(name).to_vec()
        } else {
            match self.get(name) {
                "" => Vec::new(),
                value => vec![value.to_owned()],
            }
        };
        let choices = if lists_choices { choices } else { Vec::new() };
        let options = choices
            .into_iter()
            .map(|choice| FieldOption { label: choice_label(choice).map(String::from), value: choice.into() });
        Field {
            kind: Some(field_kind),
            label: Some(label.into()),
            options: options.collect(),
            ..Field::new(&format!("{FIELD_PREFIX}{name}"), values)
        }
    }

    /// Builds the form that is stored, with only the values that differ from the defaults.
    pub(super) fn to_non_default_form(&self) -> Form {
        let fields = self.0.iter().map(|(name, values)| Field::new(&format!("{FIELD_PREFIX}{name}"), values.clone()));
        fields.fold(Form::new(FormKind::Submit), Form::with)
    }
}

/// Whether a form field names a node option.
pub(super) fn is_option_field(field: &Field) -> bool {
    field_definition(field).is_some()
}

fn field_definition(field: &Field) -> Option<&'static OptionDefinition> {
    let name = field.name.as_deref()?.strip_prefix(FIELD_PREFIX)?;
    OPTION_FIELDS.iter().find(|(known, ..)| *known == name)
}

/// Validates and normalizes a field's values. Returns `None` if they are invalid, and an empty list for the default.
fn normalize(kind: OptionKind, values: &[String]) -> Option<Vec<String>> {
    let values: Vec<&str> = values.iter().map(String::as_str).filter(|value| !value.is_empty()).collect();
    if values.iter().any(|value| value.len() > TEXT_BYTES_MAX) {
        return None;
    }
    let value = match (kind, &values[..]) {
        (OptionKind::Jids, all) if all.iter().any(|it| vesta_xmpp::Jid::parse(it).is_err()) => return None,
        (OptionKind::Texts | OptionKind::Jids, all) => {
            return (all.len() <= LIST_VALUES_MAX).then(|| all.iter().map(|it| (*it).to_owned()).collect());
        }
        (_, []) => return Some(Vec::new()),
        (OptionKind::Text, [value]) | (OptionKind::Count, [value @ "max"]) => (*value).to_owned(),
        (OptionKind::Flag, [value]) => u8::from(parse_boolean(value)?).to_string(),
        (OptionKind::Unsupported, [value]) if parse_boolean(value) == Some(false) => "0".into(),
        (OptionKind::Choice(choices), [value]) if choices.contains(value) => (*value).to_owned(),
        (OptionKind::Count, [value]) => value.trim().parse::<std::num::NonZeroU64>().ok()?.to_string(),
        _ => return None,
    };
    Some(vec![value])
}

/// The label of a choice whose value does not explain itself.
fn choice_label(value: &str) -> Option<&'static str> {
    Some(match value {
        "presence" => "Contacts who see the owner's presence",
        "roster" => "Contacts in the allowed roster groups",
        "authorize" => "Users whom an owner approves",
        "whitelist" => "Members only",
        "discard-oldest" => "Delete the oldest item",
        "retract-oldest" => "Delete the oldest item and notify subscribers",
        "on_sub" => "On subscription",
        "on_sub_and_presence" => "On subscription and when coming online",
        _ => return None,
    })
}

//! The types of the fields in a room's configuration form, and the values that each accepts.

use vesta_xmpp::payload::data_form::{FieldKind, FieldOption};
use vesta_xmpp::payload::muc::Role;

use super::options::RoomConfig;

/// The maximum size in bytes of a text setting, such as the name, description or password.
pub(super) const TEXT_BYTES_MAX: usize = 1_024;

/// A field of the owner's form.
pub(super) struct FormField {
    pub(super) name: &'static str,
    pub(super) label: &'static str,
    pub(super) accessor: FieldAccessor,
    pub(super) position: usize,
    /// The name in commands. Empty for the password.
    pub(super) admin_name: &'static str,
}

pub(super) const ROLES: [Role; 3] = [Role::Moderator, Role::Participant, Role::Visitor];

/// The type of a form field, and an accessor for its setting.
pub(super) enum FieldAccessor {
    Text(fn(&mut RoomConfig) -> &mut String),
    PrivateText(fn(&mut RoomConfig) -> &mut String),
    Flag(fn(&mut RoomConfig) -> &mut bool),
    Roles(fn(&mut RoomConfig) -> &mut Vec<Role>),
    /// A choice between `anyone` and `moderators`.
    AnyoneOrModerators(fn(&mut RoomConfig) -> &mut bool),
    /// A minimum role. [`Role::None`] means nobody.
    MinimumRole(fn(&mut RoomConfig) -> &mut Role),
    /// A limit, where 0 means unlimited.
    Limit(fn(&mut RoomConfig) -> &mut u32),
    Count(fn(&mut RoomConfig) -> &mut u32),
}
use FieldAccessor::{AnyoneOrModerators, Count, Flag, Limit, MinimumRole, PrivateText, Roles, Text};

impl FieldAccessor {
    /// Whether an empty value clears this field. For other field types, an empty value leaves the setting unchanged.
    pub(super) fn may_be_empty(&self) -> bool {
        matches!(self, Text(_) | PrivateText(_) | Roles(_) | Limit(_))
    }

    pub(super) fn kind(&self) -> FieldKind {
        match self {
            Text(_) | Count(_) => FieldKind::TextSingle,
            PrivateText(_) => FieldKind::TextPrivate,
            Flag(_) => FieldKind::Boolean,
            Roles(_) => FieldKind::ListMulti,
            AnyoneOrModerators(_) | MinimumRole(_) | Limit(_) => FieldKind::ListSingle,
        }
    }

    /// The options of a list field, extended by its `current` values.
    pub(super) fn options(&self, current: &[String]) -> Vec<FieldOption> {
        match self {
            Text(_) | PrivateText(_) | Flag(_) | Count(_) => Vec::new(),
            Roles(_) => self.options_from(&ROLES.map(Role::name), current),
            AnyoneOrModerators(_) => self.options_from(&["moderators", "anyone"], current),
            MinimumRole(_) => self.options_from(&MINIMUM_ROLES.map(|(name, _)| name), current),
            Limit(_) => self.options_from(&["10", "20", "50", "100", "500", "1000", "none"], current),
        }
    }

    /// The `offered` values as options, followed by those `current` values that are not among them.
    fn options_from(&self, offered: &[&str], current: &[String]) -> Vec<FieldOption> {
        let others = current.iter().map(String::as_str).filter(|value| !offered.contains(value));
        let mut options = Vec::new();
        for value in offered.iter().copied().chain(others) {
            let means_no_own_limit = matches!(self, Limit(_)) && value == "none";
            let label = if means_no_own_limit { Some("Service limit".into()) } else { None };
            options.push(FieldOption { label, value: value.into() });
        }
        options
    }

    /// The field's setting as form values. `config` does not change: it is mutable only because reading and writing
    /// share one accessor.
    pub(super) fn read(&self, config: &mut RoomConfig) -> Vec<String> {
        match self {
            Text(text) | PrivateText(text) => vec![text(config).clone()],
            Flag(flag) => vec![if *flag(config) { "1" } else { "0" }.into()],
            Roles(roles) => roles(config).iter().map(|role| role.name().to_owned()).collect(),
            AnyoneOrModerators(anyone) => vec![if *anyone(config) { "anyone" } else { "moderators" }.into()],
            MinimumRole(role) => {
                let role = *role(config);
                MINIMUM_ROLES.iter().filter(|(_, it)| *it == role).map(|(name, _)| (*name).to_owned()).collect()
            }
            Count(count) => vec![count(config).to_string()],
            Limit(limit) => match *limit(config) {
                0 => vec!["none".into()],
                limit => vec![limit.to_string()],
            },
        }
    }

    /// Stores `values` in the field's setting. Returns `None` if they are invalid.
    pub(super) fn write(&self, config: &mut RoomConfig, values: &[String]) -> Option<()> {
        let value = values.first().map(String::as_str).unwrap_or_default();
        match self {
            Text(text) | PrivateText(text) if value.len() <= TEXT_BYTES_MAX => *text(config) = value.to_owned(),
            Text(_) | PrivateText(_) => return None,
            Flag(flag) => {
                *flag(config) = match value {
                    "1" | "true" => true,
                    "0" | "false" => false,
                    _ => return None,
                }
            }
            Roles(roles) => {
                let parsed_roles = values.iter().map(|name| Role::from_name(name).filter(|role| *role != Role::None));
                *roles(config) = parsed_roles.collect::<Option<_>>()?;
            }
            AnyoneOrModerators(anyone) => {
                *anyone(config) = match value {
                    "anyone" => true,
                    "moderators" => false,
                    _ => return None,
                }
            }
            MinimumRole(role) => {
                let (_, minimum) = MINIMUM_ROLES.iter().find(|(name, _)| *name == value)?;
                *role(config) = *minimum;
            }
            Count(count) => *count(config) = value.parse().ok()?,
            Limit(limit) => *limit(config) = if matches!(value, "none" | "") { 0 } else { value.parse().ok()? },
        }
        Some(())
    }
}

/// The values of `allowpm`, each with the lowest role that may send private messages. No role is above moderator, so
/// "none" needs a special value.
const MINIMUM_ROLES: [(&str, Role); 4] = [
    ("anyone", Role::Visitor),
    ("participants", Role::Participant),
    ("moderators", Role::Moderator),
    ("none", Role::None),
];

//! A room's configuration and its data form (XEP-0045 §10.2, §16.5.3).
//!
//! [`FIELDS`] maps each form field to its setting. The configuration is stored as a submitted form, so a field that an
//! older version did not know gets its default.

use vesta_notice::Notice;
use vesta_xmpp::ns;
use vesta_xmpp::payload::data_form::{Field, FieldKind, FieldOption, Form, FormKind};
use vesta_xmpp::payload::muc::Role;
use vesta_xmpp::stanza_error::Condition;

use super::history::HISTORY_MESSAGES_MAX;
use crate::refusal::Refusal;

/// The maximum size in bytes of a text setting, such as the name, description or password.
const TEXT_BYTES_MAX: usize = 1_024;

/// The configuration of a room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RoomConfig {
    /// The human-readable name.
    pub(crate) name: String,
    /// The human-readable description.
    pub(crate) description: String,
    /// The language of the discussion.
    pub(crate) language: String,
    /// The URI of a pubsub node that belongs to the room.
    pub(crate) pubsub_node_uri: String,
    /// Whether service discovery lists the room.
    pub(crate) is_public: bool,
    /// Whether the room persists after its last occupant leaves.
    pub(crate) is_persistent: bool,
    /// Whether only members may join.
    pub(crate) is_members_only: bool,
    /// Whether occupants need to be granted voice to speak.
    pub(crate) is_moderated: bool,
    /// Whether members need to be granted voice too, so that only owners and administrators speak.
    pub(crate) is_for_announcements: bool,
    /// Whether all occupants see real JIDs, and not only moderators.
    pub(crate) is_non_anonymous: bool,
    /// Whether joining requires [`RoomConfig::secret`].
    pub(crate) has_password: bool,
    /// The password.
    pub(crate) secret: String,
    /// Whether occupants are warned that the discussion is logged.
    pub(crate) is_logged: bool,
    /// Whether messages are stored in the archive (XEP-0313).
    pub(crate) is_archived: bool,
    /// Days after which messages are deleted, unless the domain's retention is shorter. With 0, only the domain's
    /// applies.
    pub(crate) retention_days: u32,
    /// The maximum number of history messages sent to a joining user.
    pub(crate) history_messages_max: u32,
    /// Whether participants may change the subject, and not only moderators.
    pub(crate) participants_may_change_subject: bool,
    /// Whether members, and not only administrators, may invite to a members-only room. In an open room every occupant
    /// may invite.
    pub(crate) members_may_invite: bool,
    /// The lowest role that may send private messages.
    pub(crate) private_message_min_role: Role,
    /// The minimum interval in seconds between two messages of one account (XEP-0500). 0 disables slow mode.
    pub(crate) slow_mode_seconds: u32,
    /// The maximum number of occupants. 0 means the service's limit.
    pub(crate) occupants_max: u32,
    /// The roles whose presence is broadcast.
    pub(crate) broadcast_roles: Vec<Role>,
    /// The roles that may read the member list.
    pub(crate) member_list_roles: Vec<Role>,
    /// Whether users may register with the room (§7.10).
    pub(crate) allows_registration: bool,
    /// Whether occupants may change their nicks.
    pub(crate) allows_nick_change: bool,
    /// Whether a user who has a reserved nick must use it.
    pub(crate) requires_reserved_nick: bool,
    /// Whether users may subscribe, if the host has MUC/Sub.
    pub(crate) allows_subscription: bool,
}

impl Default for RoomConfig {
    fn default() -> Self {
        Self {
            name: String::new(),
            description: String::new(),
            language: String::new(),
            pubsub_node_uri: String::new(),
            is_public: true,
            is_persistent: false,
            is_members_only: false,
            is_moderated: false,
            is_for_announcements: false,
            is_non_anonymous: false,
            has_password: false,
            secret: String::new(),
            is_logged: true,
            is_archived: true,
            retention_days: 0,
            history_messages_max: HISTORY_MESSAGES_MAX as u32,
            participants_may_change_subject: false,
            members_may_invite: false,
            private_message_min_role: Role::Visitor,
            slow_mode_seconds: 0,
            occupants_max: 0,
            broadcast_roles: ROLES.to_vec(),
            member_list_roles: vec![Role::Moderator],
            allows_registration: true,
            allows_nick_change: true,
            requires_reserved_nick: false,
            allows_subscription: true,
        }
    }
}

const ROLES: [Role; 3] = [Role::Moderator, Role::Participant, Role::Visitor];

/// The type of a form field, and an accessor for its setting.
enum FieldAccessor {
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

const PASSWORD_PROTECTED_FIELD: &str = "muc#roomconfig_passwordprotectedroom";
const PASSWORD_FIELD: &str = "muc#roomconfig_roomsecret";
/// The field has ejabberd's name.
pub(crate) const SUBSCRIPTION_FIELD: &str = "allow_subscription";
const LOGGING_FIELD: &str = "muc#roomconfig_enablelogging";
const ARCHIVING_FIELD: &str = "muc#roomconfig_enablearchiving";

#[rustfmt::skip]
const FIELDS: &[(&str, &str, FieldAccessor)] = &[
    ("muc#roomconfig_roomname",              "Room name",                              Text(|it| &mut it.name)),
    ("muc#roomconfig_roomdesc",              "Description",                              Text(|it| &mut it.description)),
    ("muc#roomconfig_lang",                  "Language",                       Text(|it| &mut it.language)),
    ("muc#roomconfig_pubsub",                "Associated pubsub node",      Text(|it| &mut it.pubsub_node_uri)),
    ("muc#roomconfig_publicroom",            "List the room publicly",                        Flag(|it| &mut it.is_public)),
    ("muc#roomconfig_persistentroom",        "Keep the room when it is empty",            Flag(|it| &mut it.is_persistent)),
    ("muc#roomconfig_membersonly",           "Only members can join",                        Flag(|it| &mut it.is_members_only)),
    ("muc#roomconfig_moderatedroom",         "Only occupants with voice can speak (moderated)",     Flag(|it| &mut it.is_moderated)),
    ("muc#roomconfig_whois",                 "Who can see real addresses",                       AnyoneOrModerators(|it| &mut it.is_non_anonymous)),
    (PASSWORD_PROTECTED_FIELD,                        "Require a password",                 Flag(|it| &mut it.has_password)),
    (PASSWORD_FIELD,                         "Password",                                      PrivateText(|it| &mut it.secret)),
    (LOGGING_FIELD,                          "Tell occupants that the room is logged",      Flag(|it| &mut it.is_logged)),
    (ARCHIVING_FIELD,                        "Archive messages",                             Flag(|it| &mut it.is_archived)),
    ("muc#maxhistoryfetch",                  "Maximum number of history messages for joining users", Count(|it| &mut it.history_messages_max)),
    ("muc#roomconfig_changesubject",         "Participants may change the subject",           Flag(|it| &mut it.participants_may_change_subject)),
    ("muc#roomconfig_allowinvites",          "Members can invite others to a members-only room", Flag(|it| &mut it.members_may_invite)),
    ("muc#roomconfig_allowpm",               "Who may send private messages",                 MinimumRole(|it| &mut it.private_message_min_role)),
    ("muc#roomconfig_slow_mode_duration",    "Seconds between two messages of one user (slow mode)",     Count(|it| &mut it.slow_mode_seconds)),
    ("muc#roomconfig_maxusers",              "Maximum number of occupants",               Limit(|it| &mut it.occupants_max)),
    ("muc#roomconfig_presencebroadcast",     "Roles whose presence is broadcast",                Roles(|it| &mut it.broadcast_roles)),
    ("muc#roomconfig_getmemberlist",         "Roles that can read the member list",              Roles(|it| &mut it.member_list_roles)),
    // XEP-0045 has no fields for these three, so they have Openfire's names.
    ("x-muc#roomconfig_registration",        "Users can register with the room",                 Flag(|it| &mut it.allows_registration)),
    ("x-muc#roomconfig_canchangenick",       "Occupants can change their nicknames",             Flag(|it| &mut it.allows_nick_change)),
    ("x-muc#roomconfig_reservednick",        "Users must use their reserved nicknames",          Flag(|it| &mut it.requires_reserved_nick)),
    // In XEP-0045, the members of a moderated room always have voice.
    ("x-muc#roomconfig_announcements",       "Only owners and administrators can speak",         Flag(|it| &mut it.is_for_announcements)),
    ("x-muc#roomconfig_retention_days",      "Days after which messages are deleted, including existing ones (0: the domain's retention)", Count(|it| &mut it.retention_days)),
    (SUBSCRIPTION_FIELD,                     "Users can subscribe, to get messages without joining", Flag(|it| &mut it.allows_subscription)),
];

impl RoomConfig {
    /// The configuration as a data form: of type `form` for an owner to fill in, or of type `submit` for storage.
    pub(crate) fn to_form(&self, kind: FormKind) -> Form {
        let mut config = self.clone();
        let mut form = Form::of_type(kind, ns::MUC_CONFIGURATION_FORM);
        if kind == FormKind::Form {
            form.title = Some("Room configuration".into());
        }
        form.fields.extend(FIELDS.iter().map(|(name, label, accessor)| {
            let values = accessor.read(&mut config);
            let options = accessor.options(&values);
            let field = Field { label: Some((*label).into()), ..Field::new(name, values) };
            Field { kind: Some(accessor.kind()), options, is_count: matches!(accessor, Count(_)), ..field }
        }));
        form
    }

    /// The configuration that results from submitting `form`. Omitted fields keep their values, and unknown fields are
    /// ignored.
    ///
    /// # Errors
    /// `not-acceptable` (§10.2) for an invalid value, or for a password-protected room with an empty password.
    pub(crate) fn with_form(&self, form: &Form) -> Result<Self, Refusal> {
        let refused = |notice| Refusal::because(Condition::NotAcceptable, notice);
        let mut config = self.clone();
        let mut submitted = Vec::new();
        for (name, _, accessor) in FIELDS {
            let Some(field) = form.field(name) else { continue };
            // XEP-0004 §3.2: a field may have no value, or an empty one.
            let values: Vec<_> = field.values.iter().filter(|value| !value.is_empty()).cloned().collect();
            if !values.is_empty() || accessor.may_be_empty() {
                accessor.write(&mut config, &values).ok_or_else(|| refused(invalid_value(name)))?;
                submitted.push(*name);
            }
        }
        let submitted_without = |present, absent| submitted.contains(&present) && !submitted.contains(&absent);
        // If a client submits only the logging field, apply its value to archiving too, so that no messages are stored
        // without the occupants' knowledge.
        if submitted_without(LOGGING_FIELD, ARCHIVING_FIELD) {
            config.is_archived = config.is_logged;
        }
        // Some clients submit a password without the `passwordprotectedroom` field, and expect it to protect the room.
        if submitted_without(PASSWORD_FIELD, PASSWORD_PROTECTED_FIELD) {
            config.has_password = !config.secret.is_empty();
        }
        if config.has_password && config.secret.is_empty() {
            let notice = notice!("room-password-missing", "A password-protected room needs a password.");
            return Err(refused(notice.at("password")));
        }
        Ok(config)
    }

    /// The first field of which [`Self::with_form`] would ignore a value: an empty one that cannot clear it, or a
    /// second one.
    pub(crate) fn field_with_ignored_value(form: &Form) -> Option<&'static str> {
        FIELDS.iter().find_map(|(name, _, accessor)| {
            let mut values = form.field(name)?.values.iter().filter(|value| !value.is_empty());
            let is_ignored = match values.next() {
                None => !accessor.may_be_empty(),
                Some(first) => !matches!(accessor, Roles(_)) && values.any(|value| value != first),
            };
            is_ignored.then_some(*name)
        })
    }

    /// Whether some users join as visitors.
    pub(crate) fn restricts_voice(&self) -> bool {
        self.is_moderated || self.is_for_announcements
    }

    /// The password required to join, if any.
    pub(crate) fn password(&self) -> Option<&str> {
        self.has_password.then_some(self.secret.as_str())
    }
}

impl FieldAccessor {
    /// Whether an empty value clears this field. For other field types, an empty value leaves the setting unchanged.
    fn may_be_empty(&self) -> bool {
        matches!(self, Text(_) | PrivateText(_) | Roles(_) | Limit(_))
    }

    fn kind(&self) -> FieldKind {
        match self {
            Text(_) | Count(_) => FieldKind::TextSingle,
            PrivateText(_) => FieldKind::TextPrivate,
            Flag(_) => FieldKind::Boolean,
            Roles(_) => FieldKind::ListMulti,
            AnyoneOrModerators(_) | MinimumRole(_) | Limit(_) => FieldKind::ListSingle,
        }
    }

    /// The options of a list field, extended by its `current` values.
    fn options(&self, current: &[String]) -> Vec<FieldOption> {
        let options = |values: &[&str]| {
            let others = current.iter().map(String::as_str).filter(|value| !values.contains(value));
            let all = values.iter().copied().chain(others);
            let label = |value| (matches!(self, Limit(_)) && value == "none").then(|| "Service limit".into());
            all.map(|value| FieldOption { label: label(value), value: value.into() }).collect::<Vec<_>>()
        };
        match self {
            Text(_) | PrivateText(_) | Flag(_) | Count(_) => Vec::new(),
            Roles(_) => options(&ROLES.map(Role::name)),
            AnyoneOrModerators(_) => options(&["moderators", "anyone"]),
            MinimumRole(_) => options(&MINIMUM_ROLES.map(|(name, _)| name)),
            Limit(_) => options(&["10", "20", "50", "100", "500", "1000", "none"]),
        }
    }

    fn read(&self, config: &mut RoomConfig) -> Vec<String> {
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
    fn write(&self, config: &mut RoomConfig, values: &[String]) -> Option<()> {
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
            MinimumRole(role) => *role(config) = MINIMUM_ROLES.iter().find(|(name, _)| *name == value)?.1,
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

/// The notice for an invalid value. That of a text setting also names the commands' input field.
fn invalid_value(setting: &str) -> Notice {
    let field = match setting {
        "muc#roomconfig_roomname" => "title",
        "muc#roomconfig_roomdesc" => "description",
        "muc#roomconfig_lang" => "language",
        "muc#roomconfig_pubsub" => "pubsub_node",
        PASSWORD_FIELD => "password",
        _ => return notice!("room-setting-invalid", "The value of {setting} is invalid.", setting),
    };
    notice!("room-text-too-long", "The value of {setting} is invalid.", setting, field).at(field)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn submitted_form(fields: &[(&str, &str)]) -> Form {
        let form = Form::of_type(FormKind::Submit, ns::MUC_CONFIGURATION_FORM);
        fields
            .iter()
            .fold(form, |form, (name, value)| form.with(Field::new(&["muc#roomconfig_", name].concat(), [*value])))
    }

    #[test]
    fn room_config_round_trips_through_its_form() {
        let config = RoomConfig {
            name: "A Dark Cave".into(),
            is_public: false,
            is_non_anonymous: true,
            is_logged: false,
            has_password: true,
            secret: "cauldronburn".into(),
            private_message_min_role: Role::None,
            slow_mode_seconds: 20,
            occupants_max: 7,
            broadcast_roles: vec![Role::Moderator],
            ..RoomConfig::default()
        };
        for kind in [FormKind::Form, FormKind::Submit] {
            let form = Form::parse(&config.to_form(kind).to_element()).expect("a form");
            assert_eq!(RoomConfig::default().with_form(&form), Ok(config.clone()));
        }
    }

    #[test]
    fn omitted_form_fields_keep_their_values() {
        let config = RoomConfig { is_moderated: true, ..RoomConfig::default() };
        let changed = config.with_form(&submitted_form(&[("persistentroom", "true"), ("unheard_of", "1")]));
        assert_eq!(changed, Ok(RoomConfig { is_persistent: true, ..config }));
    }

    /// An owner who disables logging and omits the archiving field wants no messages stored.
    #[test]
    fn archiving_follows_logging_when_its_field_is_omitted() {
        let is_archived =
            |fields: &[_]| RoomConfig::default().with_form(&submitted_form(fields)).map(|it| it.is_archived);
        assert_eq!(is_archived(&[("enablelogging", "0")]), Ok(false));
        assert_eq!(is_archived(&[("enablelogging", "0"), ("enablearchiving", "1")]), Ok(true));
        assert_eq!(is_archived(&[("roomname", "A Dark Cave")]), Ok(true));
    }

    #[test]
    fn a_password_protects_the_room_unless_the_same_form_switches_protection_off() {
        let password = |before: &RoomConfig, fields: &[_]| {
            before.with_form(&submitted_form(fields)).expect("accepted").password().map(str::to_owned)
        };
        let open = RoomConfig::default();
        let protected = RoomConfig { has_password: true, secret: "old".into(), ..RoomConfig::default() };
        for before in [&open, &protected] {
            assert_eq!(password(before, &[("roomsecret", "new")]), Some("new".into()));
            assert_eq!(password(before, &[("roomsecret", "new"), ("passwordprotectedroom", "")]), Some("new".into()));
            assert_eq!(password(before, &[("roomsecret", "new"), ("passwordprotectedroom", "0")]), None);
            assert_eq!(password(before, &[("roomsecret", "")]), None);
        }
        assert_eq!(password(&protected, &[("roomname", "A Dark Cave")]), Some("old".into()));
    }

    #[test]
    fn an_empty_value_clears_texts_and_lists_and_leaves_other_fields_unchanged() {
        let config = RoomConfig { name: "A Dark Cave".into(), is_moderated: true, ..RoomConfig::default() };
        let empty = ["roomname", "getmemberlist", "moderatedroom", "whois", "allowpm"].map(|name| (name, ""));
        let expected = RoomConfig { name: String::new(), member_list_roles: Vec::new(), ..config.clone() };
        assert_eq!(config.with_form(&submitted_form(&empty)), Ok(expected));
    }

    #[test]
    fn invalid_field_values_are_rejected() {
        let long = "x".repeat(TEXT_BYTES_MAX + 1);
        let cases = [
            ("publicroom", "perhaps"),
            ("whois", "nobody"),
            ("allowpm", "everyone"),
            ("maxusers", "-1"),
            ("slow_mode_duration", "soon"),
            ("presencebroadcast", "none"),
            ("roomname", &long),
            ("passwordprotectedroom", "1"),
        ];
        for (name, value) in cases {
            let error = RoomConfig::default().with_form(&submitted_form(&[(name, value)])).err();
            assert_eq!(error.map(|it| it.error.condition), Some(Condition::NotAcceptable), "{name}");
        }
    }
}

//! A room's configuration and its data form (XEP-0045 §10.2, §16.5.3).
//!
//! The configuration is stored as a submitted form, so a field that an older version did not know gets its default.

mod declaration;
mod field;
mod options;

use std::sync::LazyLock;

use vesta_notice::Notice;
use vesta_xmpp::ns;
use vesta_xmpp::payload::data_form::{Field, Form, FormKind};
use vesta_xmpp::stanza_error::Condition;

use self::field::FieldAccessor::{Count, PrivateText, Roles, Text};
use self::field::FormField;
pub(crate) use self::options::{Configuration, HISTORY_MESSAGES_MAX, RoomConfig};
use crate::refusal::Refusal;

const PASSWORD_PROTECTED_FIELD: &str = "muc#roomconfig_passwordprotectedroom";
const PASSWORD_FIELD: &str = "muc#roomconfig_roomsecret";
/// The field has ejabberd's name.
pub(crate) const SUBSCRIPTION_FIELD: &str = "allow_subscription";
const LOGGING_FIELD: &str = "muc#roomconfig_enablelogging";
const ARCHIVING_FIELD: &str = "muc#roomconfig_enablearchiving";

/// The fields of the owner's form, in their order.
static FIELDS: LazyLock<Vec<FormField>> = LazyLock::new(|| {
    let mut fields = options::form_fields();
    fields.sort_by_key(|field| field.position);
    fields
});

/// Whether messages expire earlier after this change of a room's `retention_days`, in which 0 sets no limit.
pub(crate) fn shortens_retention(old_days: u32, new_days: u32) -> bool {
    new_days > 0 && (old_days == 0 || new_days < old_days)
}

impl RoomConfig {
    /// The configuration as a data form: of type `form` for an owner to fill in, or of type `submit` for storage.
    pub(crate) fn to_form(&self, kind: FormKind) -> Form {
        let mut config = self.clone();
        let mut form = Form::of_type(kind, ns::MUC_CONFIGURATION_FORM);
        if kind == FormKind::Form {
            form.title = Some("Room configuration".into());
        }
        for FormField { name, label, accessor, .. } in FIELDS.iter() {
            let values = accessor.read(&mut config);
            let options = accessor.options(&values);
            let field = Field { label: Some((*label).into()), ..Field::new(name, values) };
            let is_count = matches!(accessor, Count(_));
            form.fields.push(Field { kind: Some(accessor.kind()), options, is_count, ..field });
        }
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
        for known in FIELDS.iter() {
            let FormField { name, accessor, .. } = known;
            let Some(field) = form.field(name) else { continue };
            // XEP-0004 §3.2: a field may have no value, or an empty one.
            let values: Vec<_> = field.values.iter().filter(|value| !value.is_empty()).cloned().collect();
            if !values.is_empty() || accessor.may_be_empty() {
                let written = accessor.write(&mut config, &values);
                written.ok_or_else(|| refused(invalid_value(known)))?;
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
        FIELDS.iter().find_map(|FormField { name, accessor, .. }| {
            let mut values = form.field(name)?.values.iter().filter(|value| !value.is_empty());
            let is_ignored = match values.next() {
                None => !accessor.may_be_empty(),
                Some(first) => !matches!(accessor, Roles(_)) && values.any(|value| value != first),
            };
            is_ignored.then_some(*name)
        })
    }

    /// The name and the default value of each field.
    pub(crate) fn default_values() -> Vec<(&'static str, Vec<String>)> {
        let mut defaults = Self::default();
        FIELDS.iter().map(|field| (field.name, field.accessor.read(&mut defaults))).collect()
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

/// The notice for an invalid value. A text is invalid only if it is too long, and its notice also names the input field
/// of the admin commands.
fn invalid_value(form_field: &FormField) -> Notice {
    let setting = form_field.name;
    let field = match form_field.accessor {
        Text(_) => form_field.admin_name,
        PrivateText(_) => "password",
        _ => return notice!("room-setting-invalid", "The value of {setting} is invalid.", setting),
    };
    notice!("room-text-too-long", "The value of {setting} is invalid.", setting, field).at(field)
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::payload::muc::Role;

    use super::field::TEXT_BYTES_MAX;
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

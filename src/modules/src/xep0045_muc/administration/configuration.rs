//! Presets and implied values for a room's configuration in commands.

use schemars::JsonSchema;
use serde::Deserialize;

pub(super) use crate::xep0045_muc::room::config::Configuration;

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Preset {
    PrivateTeam,
    PublicChannel,
    Announcements,
}

impl Configuration {
    /// Fills in the preset's values for the fields that have none.
    pub(super) fn apply_preset(&mut self, preset: Preset) {
        let is_private = preset == Preset::PrivateTeam;
        self.public.get_or_insert(!is_private);
        self.members_only.get_or_insert(is_private);
        self.moderated.get_or_insert(false);
        self.announcements.get_or_insert(preset == Preset::Announcements);
        self.participants_change_subject.get_or_insert(is_private);
        self.real_addresses_for.get_or_insert_with(|| if is_private { "anyone" } else { "moderators" }.into());
    }

    /// Adds the current `archived` if only `logging_notice` is given. A room would otherwise give both the same value.
    pub(super) fn keep_archiving(&mut self, current: Option<bool>) {
        if self.archived.is_none() && self.logging_notice.is_some() {
            self.archived = current;
        }
    }
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::payload::data_form::{Form, FormKind};

    use super::*;
    use crate::xep0045_muc::room::RoomConfig;

    #[test]
    fn every_field_but_the_password_is_read_and_written_unchanged() {
        let config = RoomConfig { name: "Garden".into(), is_public: false, is_logged: false, ..RoomConfig::default() };
        let form = config.to_form(FormKind::Form);
        let fields = Configuration::read(&form).fields();
        assert_eq!(fields.len() + ["FORM_TYPE", "roomsecret"].len(), form.fields.len());
        let submitted = fields.into_iter().fold(Form::new(FormKind::Submit), Form::with);
        assert_eq!(RoomConfig::default().with_form(&submitted), Ok(config));
    }
}

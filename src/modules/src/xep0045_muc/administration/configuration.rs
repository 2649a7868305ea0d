//! A room's configuration as typed fields.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::forms::typed_form;

typed_form!(Configuration {
    /// The room's title.
    title: String = "muc#roomconfig_roomname",
    /// What the room is about.
    description: String = "muc#roomconfig_roomdesc",
    /// The language of its conversations.
    language: String = "muc#roomconfig_lang",
    /// Whether it is listed publicly.
    public: bool = "muc#roomconfig_publicroom",
    /// Whether it stays when it is empty.
    persistent: bool = "muc#roomconfig_persistentroom",
    /// Whether only members can join.
    members_only: bool = "muc#roomconfig_membersonly",
    /// Whether only occupants with voice can speak.
    moderated: bool = "muc#roomconfig_moderatedroom",
    /// Whether joining needs the password.
    password_protected: bool = "muc#roomconfig_passwordprotectedroom",
    /// Who sees the occupants' real addresses.
    #[schemars(extend("enum" = ["moderators", "anyone", null]))]
    real_addresses_for: String = "muc#roomconfig_whois",
    /// Whether messages are archived.
    archived: bool = "muc#roomconfig_enablearchiving",
    /// Whether occupants are told that the room is logged.
    logging_notice: bool = "muc#roomconfig_enablelogging",
    /// The maximum number of history messages for a joining user.
    history_max: u32 = "muc#maxhistoryfetch",
    /// The maximum number of occupants. 0 means the service's limit.
    occupants_max: u32 = "muc#roomconfig_maxusers",
    /// Seconds between two messages of one user.
    slow_mode_seconds: u32 = "muc#roomconfig_slow_mode_duration",
    /// Whether participants can change the subject.
    participants_change_subject: bool = "muc#roomconfig_changesubject",
    /// Whether members can invite others to a members-only room.
    members_invite: bool = "muc#roomconfig_allowinvites",
    /// Who can send private messages.
    #[schemars(extend("enum" = ["anyone", "participants", "moderators", "none", null]))]
    private_messages_from: String = "muc#roomconfig_allowpm",
    /// The roles whose presence is broadcast: moderator, participant or visitor.
    presence_of: Vec<String> = "muc#roomconfig_presencebroadcast",
    /// The roles that can read the member list.
    member_list_for: Vec<String> = "muc#roomconfig_getmemberlist",
    /// The URI of a pubsub node that belongs to the room.
    pubsub_node: String = "muc#roomconfig_pubsub",
    /// Whether users can register with the room.
    registration: bool = "x-muc#roomconfig_registration",
    /// Whether occupants can change their nicknames.
    nickname_changes: bool = "x-muc#roomconfig_canchangenick",
    /// Whether a user who has a reserved nickname must use it.
    reserved_nickname_only: bool = "x-muc#roomconfig_reservednick",
    /// Whether only owners and administrators can speak.
    #[schemars(extend("x-column" = false))]
    announcements: bool = "x-muc#roomconfig_announcements",
    /// Days after which messages are deleted, including existing ones. The domain's retention applies if it is shorter,
    /// or with 0.
    #[schemars(extend("x-column" = false))]
    retention_days: u32 = "x-muc#roomconfig_retention_days",
    /// Whether users can subscribe, if modules.mucsub is enabled. Switching it off ends all subscriptions.
    #[schemars(extend("x-column" = false))]
    subscriptions: bool = "allow_subscription",
});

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
        self.archived = self.archived.or(self.logging_notice.and(current));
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

//! The options of a room. An entry is all that an option needs, besides the code that obeys it.
//!
//! - `default`: the value of a new room, and of a stored room that lacks the option.
//! - `form_field`, `label`: the field in the owner's form (XEP-0045 §16.5.3). Its name is also the stored one.
//! - `control`: the [`FieldAccessor`] that gives the field its type, and validates it.
//! - `position`: the field's place in that form.
//! - `admin_field`: the name and type in the REST API, `vesta ctl` and the console, whose help text is the doc comment.
//!   `x-column = false` keeps a new option out of the columns that scripts read.

use vesta_xmpp::payload::muc::Role;

use super::declaration::room_options;
use super::field::{FieldAccessor, FormField, ROLES};

/// The maximum number of messages that a room keeps in memory (P7). Older messages are available from the archive.
pub(crate) const HISTORY_MESSAGES_MAX: usize = 100;

room_options! {
    name: String {
        default: String::new(),
        form_field: "muc#roomconfig_roomname",
        label: "Room name",
        control: Text,
        position: 1,
        /// The room's title.
        admin_field: title: String,
    }

    description: String {
        default: String::new(),
        form_field: "muc#roomconfig_roomdesc",
        label: "Description",
        control: Text,
        position: 2,
        /// What the room is about.
        admin_field: description: String,
    }

    language: String {
        default: String::new(),
        form_field: "muc#roomconfig_lang",
        label: "Language",
        control: Text,
        position: 3,
        /// The language of its conversations.
        admin_field: language: String,
    }

    is_public: bool {
        default: true,
        form_field: "muc#roomconfig_publicroom",
        label: "List the room publicly",
        control: Flag,
        position: 5,
        /// Whether it is listed publicly.
        admin_field: public: bool,
    }

    is_persistent: bool {
        default: false,
        form_field: "muc#roomconfig_persistentroom",
        label: "Keep the room when it is empty",
        control: Flag,
        position: 6,
        /// Whether it stays when it is empty.
        admin_field: persistent: bool,
    }

    is_members_only: bool {
        default: false,
        form_field: "muc#roomconfig_membersonly",
        label: "Only members can join",
        control: Flag,
        position: 7,
        /// Whether only members can join.
        admin_field: members_only: bool,
    }

    is_moderated: bool {
        default: false,
        form_field: "muc#roomconfig_moderatedroom",
        label: "Only occupants with voice can speak (moderated)",
        control: Flag,
        position: 8,
        /// Whether only occupants with voice can speak.
        admin_field: moderated: bool,
    }

    has_password: bool {
        default: false,
        form_field: "muc#roomconfig_passwordprotectedroom",
        label: "Require a password",
        control: Flag,
        position: 10,
        /// Whether joining needs the password.
        admin_field: password_protected: bool,
    }

    is_non_anonymous: bool {
        default: false,
        form_field: "muc#roomconfig_whois",
        label: "Who can see real addresses",
        control: AnyoneOrModerators,
        position: 9,
        /// Who sees the occupants' real addresses.
        #[schemars(extend("enum" = ["moderators", "anyone", null]))]
        admin_field: real_addresses_for: String,
    }

    is_archived: bool {
        default: true,
        form_field: "muc#roomconfig_enablearchiving",
        label: "Archive messages",
        control: Flag,
        position: 13,
        /// Whether messages are archived.
        admin_field: archived: bool,
    }

    is_logged: bool {
        default: true,
        form_field: "muc#roomconfig_enablelogging",
        label: "Tell occupants that the room is logged",
        control: Flag,
        position: 12,
        /// Whether occupants are told that the room is logged.
        admin_field: logging_notice: bool,
    }

    history_messages_max: u32 {
        default: HISTORY_MESSAGES_MAX as u32,
        form_field: "muc#maxhistoryfetch",
        label: "Maximum number of history messages for joining users",
        control: Count,
        position: 14,
        /// The maximum number of history messages for a joining user.
        admin_field: history_max: u32,
    }

    occupants_max: u32 {
        default: 0,
        form_field: "muc#roomconfig_maxusers",
        label: "Maximum number of occupants",
        control: Limit,
        position: 19,
        /// The maximum number of occupants. 0 means the service's limit.
        admin_field: occupants_max: u32,
    }

    slow_mode_seconds: u32 {
        default: 0,
        form_field: "muc#roomconfig_slow_mode_duration",
        label: "Seconds between two messages of one user (slow mode)",
        control: Count,
        position: 18,
        /// Seconds between two messages of one user.
        admin_field: slow_mode_seconds: u32,
    }

    participants_may_change_subject: bool {
        default: false,
        form_field: "muc#roomconfig_changesubject",
        label: "Participants may change the subject",
        control: Flag,
        position: 15,
        /// Whether participants can change the subject.
        admin_field: participants_change_subject: bool,
    }

    members_may_invite: bool {
        default: false,
        form_field: "muc#roomconfig_allowinvites",
        label: "Members can invite others to a members-only room",
        control: Flag,
        position: 16,
        /// Whether members can invite others to a members-only room.
        admin_field: members_invite: bool,
    }

    private_message_min_role: Role {
        default: Role::Visitor,
        form_field: "muc#roomconfig_allowpm",
        label: "Who may send private messages",
        control: MinimumRole,
        position: 17,
        /// Who can send private messages.
        #[schemars(extend("enum" = ["anyone", "participants", "moderators", "none", null]))]
        admin_field: private_messages_from: String,
    }

    broadcast_roles: Vec<Role> {
        default: ROLES.to_vec(),
        form_field: "muc#roomconfig_presencebroadcast",
        label: "Roles whose presence is broadcast",
        control: Roles,
        position: 20,
        /// The roles whose presence is broadcast: moderator, participant or visitor.
        admin_field: presence_of: Vec<String>,
    }

    member_list_roles: Vec<Role> {
        default: vec![Role::Moderator],
        form_field: "muc#roomconfig_getmemberlist",
        label: "Roles that can read the member list",
        control: Roles,
        position: 21,
        /// The roles that can read the member list.
        admin_field: member_list_for: Vec<String>,
    }

    pubsub_node_uri: String {
        default: String::new(),
        form_field: "muc#roomconfig_pubsub",
        label: "Associated pubsub node",
        control: Text,
        position: 4,
        /// The URI of a pubsub node that belongs to the room.
        admin_field: pubsub_node: String,
    }

    // XEP-0045 has no fields for these three, so they have Openfire's names.
    allows_registration: bool {
        default: true,
        form_field: "x-muc#roomconfig_registration",
        label: "Users can register with the room",
        control: Flag,
        position: 22,
        /// Whether users can register with the room.
        admin_field: registration: bool,
    }

    allows_nick_change: bool {
        default: true,
        form_field: "x-muc#roomconfig_canchangenick",
        label: "Occupants can change their nicknames",
        control: Flag,
        position: 23,
        /// Whether occupants can change their nicknames.
        admin_field: nickname_changes: bool,
    }

    requires_reserved_nick: bool {
        default: false,
        form_field: "x-muc#roomconfig_reservednick",
        label: "Users must use their reserved nicknames",
        control: Flag,
        position: 24,
        /// Whether a user who has a reserved nickname must use it.
        admin_field: reserved_nickname_only: bool,
    }

    // In XEP-0045, the members of a moderated room always have voice.
    is_for_announcements: bool {
        default: false,
        form_field: "x-muc#roomconfig_announcements",
        label: "Only owners and administrators can speak",
        control: Flag,
        position: 25,
        /// Whether only owners and administrators can speak.
        #[schemars(extend("x-column" = false))]
        admin_field: announcements: bool,
    }

    retention_days: u32 {
        default: 0,
        form_field: "x-muc#roomconfig_retention_days",
        label: "Days after which messages are deleted, including existing ones (0: the domain's retention)",
        control: Count,
        position: 26,
        /// Days after which messages are deleted, including existing ones. The domain's retention applies if it is
        /// shorter, or with 0.
        #[schemars(extend("x-column" = false))]
        admin_field: retention_days: u32,
    }

    // The field has ejabberd's name.
    allows_subscription: bool {
        default: true,
        form_field: "allow_subscription",
        label: "Users can subscribe, to get messages without joining",
        control: Flag,
        position: 27,
        /// Whether users can subscribe, if modules.mucsub is enabled. Switching it off ends all subscriptions.
        #[schemars(extend("x-column" = false))]
        admin_field: subscriptions: bool,
    }

    // Commands take the password apart from the configuration, and never return it.
    secret: String {
        default: String::new(),
        form_field: "muc#roomconfig_roomsecret",
        label: "Password",
        control: PrivateText,
        position: 11,
    }
}

//! Creates, reads, changes and destroys rooms.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::Role::{Operator, Viewer};
use vesta_management::coded::{ErrorKind, Result, none_if_not_found};
use vesta_management::list::Page;
use vesta_management::types::{Account, Address, Done, Password, Prose, Room, Saved, mark_fields_unchanged_if_omitted};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::payload::data_form::{Field, Form, FormKind};
use vesta_xmpp::payload::muc::owner::Destroy;
use vesta_xmpp::{Jid, ns};

use super::super::defaults::upgrade_pending;
use super::super::room::config::{SUBSCRIPTION_FIELD, shortens_retention};
use super::super::room::{OWNERS_FIELD, RoomConfig};
use super::configuration::{Configuration, Preset};
use super::{OneRoom, send_to_room};
use crate::destruction::{Act, Guard, has_archived_messages};
use crate::forms::{self, Setting};
use crate::xep0045_muc::requests::{Close, Configure, GetConfiguration, GetSubject, SetSubject};

const FIELD_PREFIX: &str = "muc#roomconfig_";

pub(super) fn declare(it: &mut Declarations) {
    it.define("room.create", "POST /rooms", Operator, "Create room. The room is persistent.", create).allow_back_end();
    it.define("room.get", "GET /rooms/{room}", Viewer, "Room. Shows one room's owner, subject and configuration.", get)
        .allow_back_end();
    it.define("room.update", "PATCH /rooms/{room}", Operator, "Edit room. Omitted fields keep their values.", update)
        .allow_back_end();
    it.define("room.show", "GET /rooms/{room}/settings", Viewer, "Settings", show_settings).allow_back_end();
    it.define("room.configure", "PATCH /rooms/{room}/settings", Operator, "Configure room", configure);
    let text = "Change. Changes one of the room's settings.";
    it.define("room.set", "PUT /rooms/{room}/settings/{name}", Operator, text, set_setting);
    let text = "Subject. Shows the room's current subject.";
    it.define("room.subject", "GET /rooms/{room}/subject", Viewer, text, get_subject);
    it.define("room.set-subject", "PUT /rooms/{room}/subject", Operator, "Set subject", set_subject).allow_back_end();
    let text = "Destroy room. Its archive is deleted too, unless the domain keeps all messages.";
    it.define("room.close", "DELETE /rooms/{room}", Operator, text, destroy_room).allow_back_end();
}

pub(super) async fn read_configuration(call: &CommandContext, room: &Room) -> Result<Form> {
    let form = send_to_room(call, room, GetConfiguration {}).await?.form;
    form.ok_or_else(|| not_found!("room-configuration-not-found", "there is no configuration of {room}", room))
}

/// Builds the request that submits `form` to the room. Fails if the form has a field that rooms do not offer, or a
/// shorter retention that the caller may not set.
async fn configuration_request(call: &CommandContext, room: &Room, form: Form) -> Result<Configure> {
    let affiliation_fields = ["muc#roomconfig_roomadmins", OWNERS_FIELD].map(|name| Field::new(name, [""; 0]));
    let offered = affiliation_fields.into_iter().fold(RoomConfig::default().to_form(FormKind::Form), Form::with);
    forms::check_names(&form, &offered, FIELD_PREFIX)?;
    if let Some(new_days) = Configuration::read(&form).retention_days {
        let current = none_if_not_found(read_configuration(call, room).await)?;
        let old_days = current.and_then(|it| Configuration::read(&it).retention_days).unwrap_or(0);
        if shortens_retention(old_days, new_days) {
            let has_messages = has_archived_messages(call.database(), room).await?;
            Guard::for_caller(call, room).may_destroy(Act::ShortenRetention { has_messages })?;
        }
    }
    Ok(Configure { form })
}

async fn submit_configuration(call: &CommandContext, room: &Room, form: Form) -> Result<()> {
    let request = configuration_request(call, room, form).await?;
    send_to_room(call, room, request).await
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Details {
    room: Room,
    owner: Vec<Address>,
    subject: String,
    #[serde(flatten)]
    configuration: Configuration,
}

pub(super) async fn get(call: CommandContext, OneRoom { room }: OneRoom) -> Result<Details> {
    let form = read_configuration(&call, &room).await?;
    let subject = read_subject(&call, &room).await?;
    let owners = form.field(OWNERS_FIELD).into_iter().flat_map(|field| &field.values);
    let owner = owners.filter_map(|owner| Jid::parse(owner).ok().map(Address)).collect();
    Ok(Details { room, owner, subject, configuration: Configuration::read(&form) })
}

/// The fields that creating and updating a room share.
#[derive(Clone, Deserialize, JsonSchema)]
#[schemars(description = "", transform = mark_fields_unchanged_if_omitted)]
pub(super) struct EditableFields {
    #[serde(flatten)]
    configuration: Configuration,
    /// The text that occupants see when they join.
    subject: Option<String>,
    /// The password for joining.
    password: Option<Password>,
    /// Decides who can find, join and speak in the room. The other fields take precedence.
    preset: Option<Preset>,
}

impl EditableFields {
    fn apply_preset(&mut self) {
        if let Some(preset) = self.preset {
            self.configuration.apply_preset(preset);
        }
    }
}

/// Fails if the room is on an older router, which would ignore `announcements` or `retention_days`, or if it cannot
/// have subscriptions.
fn check_supported(wanted: &Configuration, current: &Configuration) -> Result<()> {
    if wanted.subscriptions == Some(true) && current.subscriptions.is_none() {
        return Err(ErrorKind::Invalid.because(super::subscriptions::disabled().at("subscriptions")));
    }
    // A room's form lacks the fields that its router does not know.
    let ignores_announcements = wanted.announcements == Some(true) && current.announcements.is_none();
    let ignores_retention = wanted.retention_days.is_some_and(|days| days > 0) && current.retention_days.is_none();
    let is_ignored = ignores_announcements || ignores_retention;
    if is_ignored { Err(ErrorKind::Invalid.because(upgrade_pending())) } else { Ok(()) }
}

/// Builds a configuration form from `NAME=VALUE` lines. [`SUBSCRIPTION_FIELD`] is the only name without a prefix.
fn parse_settings(lines: &[String]) -> Result<Form> {
    let mut form = forms::parse_setting_lines(ns::MUC_CONFIGURATION_FORM, FIELD_PREFIX, lines)?;
    for name in form.fields.iter_mut().filter_map(|field| field.name.as_mut()) {
        if name.strip_prefix(FIELD_PREFIX) == Some(SUBSCRIPTION_FIELD) {
            *name = SUBSCRIPTION_FIELD.into();
        }
    }
    if let Some(name) = RoomConfig::field_with_ignored_value(&form) {
        let name = name.trim_start_matches(FIELD_PREFIX);
        return Err(invalid!("room-setting-not-single", "{name} takes exactly one value", name).at("settings"));
    }
    Ok(form)
}

/// Builds the configuration form from the typed fields, the owners and the `NAME=VALUE` lines in `settings`.
fn build_form(fields: &EditableFields, owners: Option<&[Address]>, settings: &[String]) -> Result<Form> {
    let mut form = parse_settings(settings)?;
    let mut typed = fields.configuration.fields();
    let password = fields.password.as_ref().map(|it| String::from_utf8_lossy(it.expose()));
    typed.extend(password.map(|it| Field::new("muc#roomconfig_roomsecret", [it])));
    if let Some(owners) = owners {
        let in_settings =
            form.fields.extract_if(.., |field| field.name.as_deref() == Some(OWNERS_FIELD)).flat_map(|it| it.values);
        let all = Vec::from_iter(in_settings.chain(owners.iter().map(|it| it.bare_str().to_owned())));
        typed.push(Field::new(OWNERS_FIELD, all));
    }
    forms::merge_fields(form, typed)
}

#[derive(Deserialize, JsonSchema)]
struct NewRoom {
    /// The room, as name@rooms.domain.
    room: Room,
    /// The owners' addresses. Without any, only administrators and owner groups manage the room.
    #[serde(default)]
    owner: Vec<Address>,
    #[serde(flatten)]
    fields: EditableFields,
    /// Further settings by their names in XEP-0045, each as NAME=VALUE, such as membersonly=1.
    #[serde(default)]
    settings: Vec<String>,
}

/// The value of a `NAME=VALUE` line, if the line starts with `name_and_sign`, with or without `FIELD_PREFIX` before it.
fn setting_value<'a>(line: &'a str, name_and_sign: &str) -> Option<&'a str> {
    line.trim_start_matches(FIELD_PREFIX).strip_prefix(name_and_sign)
}

/// Whether a `NAME=VALUE` line asks for a persistent room. `None` if the line is about another setting.
fn requested_persistence(line: &str) -> Option<bool> {
    let value = setting_value(line, "persistentroom=")?;
    Some(crate::entity::parse_boolean(value) == Some(true))
}

/// Sets a new room's `persistent` field, and drops the equivalent settings. Fails if the caller asks for a temporary
/// room.
fn make_persistent(fields: &mut EditableFields, settings: &mut Vec<String>) -> Result<()> {
    let asks_for_temporary_room = fields.configuration.persistent == Some(false)
        || settings.iter().any(|line| requested_persistence(line) == Some(false));
    if asks_for_temporary_room {
        return Err(invalid!("room-not-persistent", "a new room is empty, so it must be persistent").at("persistent"));
    }
    fields.configuration.persistent = Some(true);
    settings.retain(|line| requested_persistence(line).is_none());
    Ok(())
}

/// Creates a room by submitting its first configuration. If a later step fails, the room is destroyed again.
async fn create(
    call: CommandContext,
    NewRoom { room, owner, mut fields, mut settings }: NewRoom,
) -> Result<Saved<Details>> {
    if none_if_not_found(read_configuration(&call, &room).await)?.is_some() {
        return Err(failure!(Conflict, "room-exists", "{room} exists already", room).at("room"));
    }
    make_persistent(&mut fields, &mut settings)?;
    fields.apply_preset();
    let mut notice = notice!("room-created", "Created {room}.", room);
    // A `roomname` setting overrides the `title` field, for compatibility with release 0.1.1.
    let has_name_setting = settings.iter().any(|it| setting_value(it, "roomname=").is_some());
    if has_name_setting && fields.configuration.title.is_some() {
        fields.configuration.title = None;
        notice = notice.followed_by(notice!("room-title-replaced", "The setting roomname has replaced the title."));
    }
    let form = build_form(&fields, Some(&owner), &settings)?;
    // The form also has the `NAME=VALUE` settings. Reading it back lets `finish_creation` check those too.
    fields.configuration = Configuration::read(&form);
    submit_configuration(&call, &room, form).await?;
    if let Err(error) = finish_creation(&call, &room, fields).await {
        destroy_room(call, DestroyRoom { room, reason: None, alternate: None }).await?;
        return Err(error);
    }
    Ok(Saved::new(notice, get(call, OneRoom { room }).await?))
}

/// Creates a private room in which members cannot choose their nicknames, or applies the fields to an existing one.
pub(super) async fn put_private(
    call: &CommandContext,
    room: Room,
    members: &[Account],
    mut fields: EditableFields,
) -> Result<()> {
    if none_if_not_found(read_configuration(call, &room).await)?.is_none() {
        let fields = with_private_defaults(fields.clone());
        let new_room = NewRoom { room: room.clone(), owner: Vec::new(), fields, settings: Vec::new() };
        match create(call.clone(), new_room).await {
            // Somebody else has just created the room, so it is checked and updated like any existing one.
            Err(error) if error.code() == "room-exists" => {}
            outcome => return outcome.map(drop),
        }
    }
    // A user may have created a room of this name in order to read the group's messages. So an existing room is
    // accepted only if all its owners are members and it does not stay open by omission.
    let old = get(call.clone(), OneRoom { room: room.clone() }).await?;
    let has_other_owner = old.owner.iter().any(|owner| members.iter().all(|it| it.as_str() != owner.as_str()));
    fields.apply_preset();
    let would_stay_open = old.configuration.members_only != Some(true) && fields.configuration.members_only.is_none();
    if has_other_owner || would_stay_open {
        return Err(failure!(
            Conflict,
            "room-not-private",
            "{room} exists, and is open or has an owner who is not in members",
            room
        )
        .at("room"));
    }
    fields.configuration.persistent.get_or_insert(true);
    update(call.clone(), RoomUpdate { room, owner: None, fields }).await.map(drop)
}

/// Gives the fields that the caller has omitted the values of a private group.
fn with_private_defaults(mut fields: EditableFields) -> EditableFields {
    fields.preset.get_or_insert(Preset::PrivateTeam);
    fields.configuration.members_invite.get_or_insert(false);
    fields.configuration.registration.get_or_insert(false);
    fields.configuration.reserved_nickname_only.get_or_insert(true);
    fields
}

/// Checks that a new room supports the requested fields, and sets its subject.
async fn finish_creation(call: &CommandContext, room: &Room, fields: EditableFields) -> Result<()> {
    check_supported(&fields.configuration, &Configuration::read(&read_configuration(call, room).await?))?;
    match fields.subject.filter(|subject| !subject.is_empty()) {
        Some(text) => send_to_room(call, room, SetSubject { text }).await,
        None => Ok(()),
    }
}

#[derive(Deserialize, JsonSchema)]
#[schemars(transform = mark_fields_unchanged_if_omitted)]
struct RoomUpdate {
    /// The room, as name@rooms.domain.
    room: Room,
    /// All its owners' addresses.
    owner: Option<Vec<Address>>,
    #[serde(flatten)]
    fields: EditableFields,
}

async fn update(
    call: CommandContext,
    RoomUpdate { room, owner, mut fields }: RoomUpdate,
) -> Result<Saved<Option<Details>>> {
    let old = get(call.clone(), OneRoom { room: room.clone() }).await?;
    let old_form = read_configuration(&call, &room).await?;
    fields.apply_preset();
    check_supported(&fields.configuration, &old.configuration)?;
    fields.configuration.keep_archiving(old.configuration.archived);
    // Ignore an empty owner list if the room already has no owner, as after its last owner's account was removed.
    let owner = owner.filter(|owner| !owner.is_empty() || !old.owner.is_empty());
    let form = build_form(&fields, owner.as_deref(), &[])?;
    // Validate the form before writing the subject, so that a refused request changes nothing.
    let checked = RoomConfig::default().with_form(&old_form).and_then(|config| config.with_form(&form));
    checked.map_err(|error| ErrorKind::Invalid.because(error.into_notice()))?;
    let request = configuration_request(&call, &room, form).await?;
    if let Some(subject) = fields.subject.filter(|subject| *subject != old.subject) {
        send_to_room(&call, &room, SetSubject { text: subject }).await?;
    }
    send_to_room(&call, &room, request).await?;
    let details = none_if_not_found(get(call, OneRoom { room: room.clone() }).await)?;
    let saved = notice!("room-saved", "Saved {room}.", room);
    if details.is_none() {
        let notice = notice!("room-destroyed-empty", "Destroyed {room}, because it is empty and not persistent.", room);
        return Ok(Saved::new(notice, details));
    }
    // A new limit on the age of messages gets a warning.
    let notice = match fields.configuration.retention_days {
        Some(count @ 1..) if Some(count) != old.configuration.retention_days => {
            let days = if count == 1 { "day" } else { "days" };
            saved.followed_by(notice!(
                "room-messages-expire",
                "Messages older than {count} {days} will be deleted.",
                count
            ))
        }
        _ => saved,
    };
    Ok(Saved::new(notice, details))
}

#[derive(Deserialize, JsonSchema)]
struct ShowSettings {
    /// The room, as name@rooms.domain.
    room: Room,
    /// Includes the room's password. Only for `vesta ctl`.
    #[serde(default)]
    with_password: bool,
}

async fn show_settings(
    call: CommandContext,
    ShowSettings { room, with_password }: ShowSettings,
) -> Result<Page<Setting>> {
    if with_password && !call.is_cli_caller() {
        return Err(failure!(Forbidden, "room-password-hidden", "only vesta ctl can read a room's password"));
    }
    Ok(forms::settings_from_form(&read_configuration(&call, &room).await?, FIELD_PREFIX, with_password))
}

#[derive(Deserialize, JsonSchema)]
struct Settings {
    /// The room, as name@rooms.domain.
    room: Room,
    /// Each as NAME=VALUE, such as membersonly=1.
    settings: Vec<String>,
}

async fn configure(call: CommandContext, Settings { room, settings }: Settings) -> Result<Done> {
    let form = parse_settings(&settings)?;
    check_supported(&Configuration::read(&form), &Configuration::read(&read_configuration(&call, &room).await?))?;
    submit_configuration(&call, &room, form).await?;
    let is_gone = none_if_not_found(read_configuration(&call, &room).await)?.is_none();
    let configured = notice!("room-configured", "Configured {room}.", room);
    let gone = notice!("room-gone", "The room was destroyed, because it is empty and not persistent.");
    Ok(if is_gone { configured.followed_by(gone) } else { configured }.into())
}

#[derive(Deserialize, JsonSchema)]
struct OneSetting {
    /// The room, as name@rooms.domain.
    room: Room,
    /// The setting's name.
    name: String,
    /// The new value. Several values are on separate lines.
    value: Option<Prose>,
}

async fn set_setting(call: CommandContext, OneSetting { room, name, value }: OneSetting) -> Result<Done> {
    configure(call, Settings { room, settings: forms::setting_lines(&name, value.as_ref().map(|it| it.as_str())) })
        .await
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Subject {
    /// The text that occupants see when they join.
    subject: Option<String>,
}

async fn read_subject(call: &CommandContext, room: &Room) -> Result<String> {
    Ok(send_to_room(call, room, GetSubject {}).await?.map(|it| it.text).unwrap_or_default())
}

async fn get_subject(call: CommandContext, OneRoom { room }: OneRoom) -> Result<Subject> {
    Ok(Subject { subject: Some(read_subject(&call, &room).await?).filter(|text| !text.is_empty()) })
}

#[derive(Deserialize, JsonSchema)]
struct NewSubject {
    /// The room, as name@rooms.domain.
    room: Room,
    #[serde(flatten)]
    new: Subject,
}

async fn set_subject(call: CommandContext, NewSubject { room, new }: NewSubject) -> Result<Done> {
    // This fails if the room does not exist.
    read_configuration(&call, &room).await?;
    send_to_room(&call, &room, SetSubject { text: new.subject.unwrap_or_default() }).await?;
    done!("room-subject-saved", "Set the subject of {room}.", room)
}

#[derive(Deserialize, JsonSchema)]
struct DestroyRoom {
    /// The room, as name@rooms.domain.
    room: Room,
    /// The reason that the occupants see.
    reason: Option<String>,
    /// A room to point them to.
    alternate: Option<Room>,
}

async fn destroy_room(call: CommandContext, DestroyRoom { room, reason, alternate }: DestroyRoom) -> Result<Done> {
    let destroy = Destroy { alternate: alternate.map(|room| room.0.into()), reason, password: None };
    send_to_room(&call, &room, Close { destroy }).await?;
    done!("room-destroyed", "Destroyed {room}.", room)
}

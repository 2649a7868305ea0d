//! Imports the configuration with which a room service's new rooms start.

use vesta_modules::xep0045_muc::put_room_defaults;
use vesta_xmpp::BareJid;
use vesta_xmpp::payload::data_form::{Field, Form, FormKind};

use super::plan::Plan;
use crate::openfire::properties::Properties;
use crate::{Importer, Result};

/// Each boolean property of a service, with its field in the room configuration form.
const FLAGS: [(&str, &str); 10] = [
    ("room.publicRoom", "muc#roomconfig_publicroom"),
    ("room.persistent", "muc#roomconfig_persistentroom"),
    ("room.moderated", "muc#roomconfig_moderatedroom"),
    ("room.membersOnly", "muc#roomconfig_membersonly"),
    ("room.canOccupantsInvite", "muc#roomconfig_allowinvites"),
    ("room.canOccupantsChangeSubject", "muc#roomconfig_changesubject"),
    ("room.logEnabled", "muc#roomconfig_enablelogging"),
    ("room.registrationEnabled", "x-muc#roomconfig_registration"),
    ("room.canChangeNickname", "x-muc#roomconfig_canchangenick"),
    ("room.loginRestrictedToNickname", "x-muc#roomconfig_reservednick"),
];
/// Each property that turns on the broadcast of a role's presence, with that role.
const BROADCAST_ROLES: [(&str, &str); 3] = [
    ("room.broadcastModerator", "moderator"),
    ("room.broadcastParticipant", "participant"),
    ("room.broadcastVisitor", "visitor"),
];

/// Stores the room defaults of the service at `subdomain`, if its properties set any.
pub(super) fn import(
    plan: &mut Plan<'_>,
    importer: &mut Importer,
    subdomain: &str,
    properties: &Properties,
) -> Result<()> {
    let fields = fields(properties);
    if fields.is_empty() {
        return Ok(());
    }
    let form = fields.into_iter().fold(Form::new(FormKind::Submit), Form::with);
    let service = BareJid::parse(&format!("{subdomain}.{}", plan.domain));
    let (Ok(service), Ok(change)) = (service, put_room_defaults(&form)) else {
        let reason = "a value is invalid; set the defaults of new rooms in the console";
        plan.not_in_force(format_args!("{subdomain}: room.*"), reason);
        return Ok(());
    };
    if importer.create_account_or_entity("room defaults", &service, service.as_str(), importer.options.now)? {
        importer.add_changes(&service, [change])?;
    }
    Ok(())
}

/// The form fields for those `room.*` properties that are set.
fn fields(properties: &Properties) -> Vec<Field> {
    let flag = |name: &str| properties.get(name).map(|value| value.eq_ignore_ascii_case("true"));
    let mut fields = Vec::new();
    for (property, name) in FLAGS {
        if let Some(is_set) = flag(property) {
            fields.push(Field::new(name, [u8::from(is_set).to_string()]));
        }
    }
    if let Some(is_public) = flag("room.canAnyoneDiscoverJID") {
        let whois = if is_public { "anyone" } else { "moderators" };
        fields.push(Field::new("muc#roomconfig_whois", [whois.to_owned()]));
    }
    if let Some(senders) = properties.get("room.allowpm") {
        fields.push(Field::new("muc#roomconfig_allowpm", [senders.to_lowercase()]));
    }
    if let Some(users_max) = properties.number("room.maxUsers")
        && users_max > 0
    {
        fields.push(Field::new("muc#roomconfig_maxusers", [users_max.to_string()]));
    }
    let broadcast = BROADCAST_ROLES.into_iter().filter(|(property, _)| properties.is_enabled(property, true));
    let roles = Vec::from_iter(broadcast.map(|(_, role)| role.to_owned()));
    if roles.len() < BROADCAST_ROLES.len() {
        fields.push(Field::new("muc#roomconfig_presencebroadcast", roles));
    }
    fields
}

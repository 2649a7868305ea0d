//! Service discovery for the MUC service and its rooms (XEP-0045 §6).

use std::sync::Arc;

use vesta_engine::hooks::Context;
use vesta_xmpp::payload::data_form::{Field, FieldKind, Form, FormKind};
use vesta_xmpp::payload::disco::{Identity, Info, Item, Items};
use vesta_xmpp::payload::muc::Affiliation;
use vesta_xmpp::payload::rsm;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, StanzaError, StanzaType, ns};

use super::commands;
use super::effects::{Outcome, send_answer};
use crate::xep0045_muc::mucsub;
use crate::xep0045_muc::room::{
    DIRECTORY_KEY, DirectoryEntry, LEGACY_MODERATION_NAMESPACE, ROOM_KEY, Room, RoomConfig, TOMBSTONE_FEATURE,
};

/// The maximum number of rooms in one response. Clients page through the rest (XEP-0059).
const ROOMS_PER_PAGE_MAX: u32 = 200;
/// XEP-0045 §7.12: the disco node that returns the requester's reserved nick.
const RESERVED_NICK_NODE: &str = "x-roomuser-item";

/// Handles a stanza addressed to the service itself.
pub(super) async fn handle_service_stanza(
    context: &mut Context<'_>,
    stanza: &Arc<Envelope>,
    by_administrator: bool,
) -> Outcome {
    let StanzaType::Iq(kind) = stanza.kind else {
        return Err(Condition::ServiceUnavailable.into());
    };
    // A result or an error can be a room's response to a request that a command has sent.
    if !stanza.kind.may_be_answered() {
        commands::on_room_response(context, stanza);
        return Ok(());
    }
    let payload = stanza.payload_element().ok().flatten().ok_or(Condition::BadRequest)?;
    let has_subscriptions = context.hooks.has_module(mucsub::MODULE_NAME);
    let result = match (payload.namespace(), kind) {
        (ns::DISCO_INFO, IqType::Get) if let Some(node) = node_of(&payload) => {
            let commands = if by_administrator { commands::command_items(&context.account.jid) } else { Vec::new() };
            Some(command_node_info(node, commands)?)
        }
        (ns::DISCO_INFO, IqType::Get) => Some(service_disco_info(context, has_subscriptions)),
        (ns::DISCO_ITEMS, IqType::Get) if payload.attribute("node") == Some(ns::COMMANDS) => {
            let items = if by_administrator { commands::command_items(&context.account.jid) } else { Vec::new() };
            Some(Items { node: Some(ns::COMMANDS.into()), items }.to_element())
        }
        (ns::DISCO_ITEMS, IqType::Get) => {
            reject_unknown_node(&payload)?;
            // XEP-0045 §6.3: the public rooms, sorted by address. An administrator also sees the hidden ones.
            let key = if by_administrator { ROOM_KEY } else { DIRECTORY_KEY };
            Some(list_rooms(context, &payload, key).await?)
        }
        (ns::COMMANDS, IqType::Set) => {
            if !by_administrator {
                return Err(Condition::Forbidden.into());
            }
            let Some(answer) = commands::execute(context, stanza, &payload).await? else {
                // The command is answered when the room responds.
                return Ok(());
            };
            Some(answer)
        }
        (mucsub::NAMESPACE, _) if has_subscriptions => {
            let from = stanza.from.as_ref().ok_or(Condition::BadRequest)?;
            Some(mucsub::requests::list_own(context, from, &payload, kind == IqType::Set).await?)
        }
        (ns::PING, IqType::Get) => None,
        // XEP-0307: a unique room name.
        (ns::MUC_UNIQUE, IqType::Get) => Some(Element::new(ns::MUC_UNIQUE, "unique").with_text(context.random_id())),
        _ => return Err(Condition::ServiceUnavailable.into()),
    };
    send_answer(context, stanza, Some(stanza.result(result.as_ref())));
    Ok(())
}

/// Answers disco#info for the service itself (§6.2).
fn service_disco_info(context: &Context<'_>, has_subscriptions: bool) -> Element {
    let own_features = [
        ns::COMMANDS,
        ns::DISCO_INFO,
        ns::DISCO_ITEMS,
        ns::HATS,
        ns::MUC,
        ns::MUC_STABLE_ID,
        ns::MUC_UNIQUE,
        ns::OCCUPANT_ID,
        ns::PING,
        ns::RSM,
        ns::VCARD,
    ];
    let features = own_features
        .into_iter()
        .chain(context.hooks.service_features(context.account.jid.domain()))
        .chain(has_subscriptions.then_some(mucsub::NAMESPACE))
        .map(str::to_owned)
        .collect();
    let identities = vec![Identity::new("conference", "text").with_name("Rooms")];
    Info { identities, features, ..Info::default() }.to_element()
}

/// Lists all rooms, for administrators.
pub(super) async fn all_rooms(context: &Context<'_>, request: &Envelope) -> Result<Element, StanzaError> {
    let payload = request.payload_element().ok().flatten().filter(|it| it.is(ns::DISCO_ITEMS, "query"));
    list_rooms(context, &payload.ok_or(Condition::ServiceUnavailable)?, ROOM_KEY).await
}

/// Lists the rooms that have stored a directory entry under `key`.
async fn list_rooms(context: &Context<'_>, payload: &Element, key: &str) -> Result<Element, StanzaError> {
    let paging = payload.child(ns::RSM, "set").map(rsm::Request::parse).transpose()?;
    let limit = paging.as_ref().and_then(|paging| paging.max).unwrap_or(ROOMS_PER_PAGE_MAX).min(ROOMS_PER_PAGE_MAX);
    let after = match paging.as_ref().map(|paging| &paging.position) {
        None | Some(rsm::Position::First) => None,
        Some(rsm::Position::After(jid)) => Some(BareJid::parse(jid).map_err(|_| Condition::ItemNotFound)?),
        Some(_) => return Err(Condition::FeatureNotImplemented.into()),
    };
    let RoomPage { items, first_and_last_room, may_have_more } = scan_page(context, key, after.as_ref(), limit).await?;
    let mut result = Items { node: None, items }.to_element();
    // XEP-0045 §6.3: a partial list is marked as a page even if the client did not request paging.
    if paging.is_some() || may_have_more {
        let page = match first_and_last_room {
            Some((first, last)) => {
                rsm::Page { first: Some(first.to_string()), last: Some(last.to_string()), ..rsm::Page::default() }
            }
            None => rsm::Page::default(),
        };
        result.push(page.to_element());
    }
    Ok(result)
}

/// A page of existing rooms.
struct RoomPage {
    items: Vec<Item>,
    /// The first and the last room that was scanned.
    first_and_last_room: Option<(BareJid, BareJid)>,
    /// Whether the page is full.
    may_have_more: bool,
}

/// Scans the next `limit` room directory entries after `after`, and returns the rooms that still exist.
async fn scan_page(
    context: &Context<'_>,
    key: &str,
    after: Option<&BareJid>,
    limit: u32,
) -> Result<RoomPage, StanzaError> {
    let found = context.store().data_by_account(context.account.jid.domain(), key, after, limit).await?;
    let generation = context.raft_generation();
    let item = |(jid, value): &(BareJid, bytes::Bytes)| {
        let listing = DirectoryEntry::parse(value).filter(|it| it.exists_in_generation(generation))?;
        let has_name = !listing.name.trim().is_empty();
        let name = if has_name { Some(listing.name) } else { jid.local().map(vesta_xmpp::jid::unescape_local) };
        Some(Item { name, ..Item::new(jid.clone()) })
    };
    let items = found.iter().filter_map(item).collect();
    let first_and_last_room = match (found.first(), found.last()) {
        (Some((first, _)), Some((last, _))) => Some((first.clone(), last.clone())),
        _ => None,
    };
    Ok(RoomPage { items, first_and_last_room, may_have_more: found.len() >= limit as usize })
}

/// The first page of all rooms, and whether there are more.
pub(super) async fn first_room_page(context: &Context<'_>) -> Result<(Vec<Item>, bool), StanzaError> {
    let RoomPage { items, first_and_last_room, .. } = scan_page(context, ROOM_KEY, None, ROOMS_PER_PAGE_MAX).await?;
    let has_more = match first_and_last_room {
        Some((_, last)) => {
            let limit = 1;
            let next_page = scan_page(context, ROOM_KEY, Some(&last), limit).await?;
            next_page.first_and_last_room.is_some()
        }
        None => false,
    };
    Ok((items, has_more))
}

/// Answers disco#info for a room (§6.4).
pub(super) fn room_disco_info(
    context: &Context<'_>,
    room: &Room,
    requester: &Jid,
    payload: &Element,
) -> Result<Element, StanzaError> {
    if payload.attribute("node") == Some(RESERVED_NICK_NODE) {
        let nick = room.reserved_nick(requester).map(|nick| Identity::new("conference", "text").with_name(nick));
        let info =
            Info { node: Some(RESERVED_NICK_NODE.into()), identities: nick.into_iter().collect(), ..Info::default() };
        return Ok(info.to_element());
    }
    if payload.attribute("node") == Some(ns::MUC_TRAFFIC) {
        // XEP-0045 §18.1.1: the room forwards all traffic, so it has no list of allowed namespaces.
        return Err(Condition::ServiceUnavailable.into());
    }
    if let Some(node) = node_of(payload) {
        return command_node_info(node, room.hat_command_items(requester));
    }
    let name = Some(room.config.name.as_str()).filter(|name| !name.is_empty()).or(context.account.jid.local());
    let identity = Identity::new("conference", "text").with_name(name.unwrap_or_default());
    let features = room_features(room);
    let forms = vec![room_information_form(room, requester)];
    Ok(Info { node: None, identities: vec![identity], features, forms }.to_element())
}

/// The features in a room's disco#info, some of which state its configuration.
fn room_features(room: &Room) -> Vec<String> {
    let config = &room.config;
    let choose = |condition: bool, yes: &str, no: &str| if condition { yes.to_owned() } else { no.to_owned() };
    let mut features = vec![
        ns::DISCO_INFO.to_owned(),
        ns::DISCO_ITEMS.to_owned(),
        ns::MUC.to_owned(),
        ns::MUC_CONFIGURATION_FORM.to_owned(),
        ns::MUC_INFORMATION_FORM.to_owned(),
        ns::MUC_REGISTRATION_FORM.to_owned(),
        ns::MUC_REQUEST_FORM.to_owned(),
        ns::MUC_SELF_PING.to_owned(),
        ns::MUC_STABLE_ID.to_owned(),
        ns::OCCUPANT_ID.to_owned(),
        ns::PING.to_owned(),
        ns::AFFILIATION_VERSIONS.to_owned(),
        ns::COMMANDS.to_owned(),
        ns::HATS.to_owned(),
        ns::REGISTER.to_owned(),
        ns::VCARD.to_owned(),
        choose(config.is_public, "muc_public", "muc_hidden"),
        choose(config.is_persistent, "muc_persistent", "muc_temporary"),
        choose(config.is_members_only, "muc_membersonly", "muc_open"),
        choose(config.restricts_voice(), "muc_moderated", "muc_unmoderated"),
        choose(config.is_non_anonymous, "muc_nonanonymous", "muc_semianonymous"),
        choose(config.has_password, "muc_passwordprotected", "muc_unsecured"),
    ];
    if !config.allows_registration {
        features.retain(|feature| feature != ns::REGISTER);
    }
    if room.subscribers.settings.enabled && config.allows_subscription {
        features.push(mucsub::NAMESPACE.to_owned());
    }
    if config.is_archived {
        let archive_features = [
            ns::ARCHIVE,
            ns::ARCHIVE_EXTENDED,
            ns::STANZA_ID,
            ns::MODERATION,
            LEGACY_MODERATION_NAMESPACE,
            ns::RETRACTION,
            TOMBSTONE_FEATURE,
        ];
        features.extend(archive_features.map(str::to_owned));
    }
    features
}

/// A labelled form field with one value.
fn field(name: &str, label: &str, kind: FieldKind, value: String) -> Field {
    Field { kind: Some(kind), label: Some(label.into()), ..Field::new(name, [value]) }
}

/// The part of a room's information form that follows from its configuration, and that every requester sees.
fn configuration_summary(config: &RoomConfig) -> Form {
    let flag = |is_set: bool| String::from(if is_set { "1" } else { "0" });
    Form::of_type(FormKind::Result, ns::MUC_INFORMATION_FORM)
        .with(field("muc#roomconfig_roomname", "Name", FieldKind::TextSingle, config.name.clone()))
        .with(field("muc#roominfo_description", "Description", FieldKind::TextSingle, config.description.clone()))
        .with(field("muc#roominfo_lang", "Language", FieldKind::TextSingle, config.language.clone()))
        .with(field(
            "muc#roomconfig_changesubject",
            "Occupants may change the subject",
            FieldKind::Boolean,
            flag(config.participants_may_change_subject),
        ))
        .with(field(
            "muc#roomconfig_allowinvites",
            "Occupants may invite others",
            FieldKind::Boolean,
            flag(!config.is_members_only || config.members_may_invite),
        ))
        .with(field(
            "muc#roominfo_subjectmod",
            "Participants may change the subject",
            FieldKind::Boolean,
            flag(config.participants_may_change_subject),
        ))
        .with(field(
            "muc#roominfo_slow_mode_duration",
            "Seconds between messages",
            FieldKind::TextSingle,
            config.slow_mode_seconds.to_string(),
        ))
        .with(field(
            "muc#maxhistoryfetch",
            "Maximum number of history messages",
            FieldKind::TextSingle,
            config.history_messages_max.to_string(),
        ))
}

/// The form in a room's disco#info (§6.4), with the fields that `requester` may see.
fn room_information_form(room: &Room, requester: &Jid) -> Form {
    let config = &room.config;
    let mut form = configuration_summary(config);
    // XEP-0045, "Information Leaks": only users who may read a hidden room see its occupant count and subject.
    if config.is_public || room.may_read_archive(requester) {
        let occupants = room.occupants().len().to_string();
        let subject = room.subject().unwrap_or_default();
        form = form.with(field("muc#roominfo_occupants", "Number of occupants", FieldKind::TextSingle, occupants));
        form = form.with(field("muc#roominfo_subject", "Subject", FieldKind::TextSingle, subject));
    }
    let contacts = room.contact_jids(requester);
    if !contacts.is_empty() {
        form = form.with(Field {
            kind: Some(FieldKind::JidMulti),
            label: Some("Contact addresses".into()),
            ..Field::new("muc#roominfo_contactjid", contacts)
        });
    }
    if !config.pubsub_node_uri.is_empty() {
        // COMPAT: Smack and Movim read the field name from before version 1.35.5 (2026-05).
        for name in ["muc#roomconfig_pubsub", "muc#roominfo_pubsub"] {
            form =
                form.with(field(name, "Associated pubsub node", FieldKind::TextSingle, config.pubsub_node_uri.clone()));
        }
    }
    if !room.avatar_hashes.is_empty() {
        let avatars = Field::new("muc#roominfo_avatarhash", room.avatar_hashes.iter().map(String::as_str));
        form = form.with(Field { kind: Some(FieldKind::TextMulti), label: Some("Avatar hashes".into()), ..avatars });
    }
    form
}

/// Answers disco#items for a room (§6.5). Only occupants and members get the occupant list (threat T35), limited to the
/// occupants that they would see in the room.
pub(super) fn room_disco_items(room: &Room, requester: &Jid, payload: &Element) -> Result<Element, StanzaError> {
    if payload.attribute("node") == Some(ns::COMMANDS) {
        return Ok(Items { node: Some(ns::COMMANDS.into()), items: room.hat_command_items(requester) }.to_element());
    }
    reject_unknown_node(payload)?;
    let may_list_occupants =
        room.participant(requester).is_some() || room.affiliation(requester) >= Affiliation::Member;
    let listed = if may_list_occupants { Vec::from_iter(room.visible_occupants()) } else { Vec::new() };
    let occupants = listed.into_iter().map(|it| Item::new(it.address.clone()));
    Ok(Items { node: None, items: occupants.collect() }.to_element())
}

fn reject_unknown_node(payload: &Element) -> Outcome {
    if node_of(payload).is_some() {
        return Err(Condition::ItemNotFound.into());
    }
    Ok(())
}

fn node_of(payload: &Element) -> Option<&str> {
    payload.attribute("node").filter(|node| !node.is_empty())
}

/// Answers disco#info for the list of commands, or for one of the `commands` that the requester may run
/// (XEP-0050 §2.3).
fn command_node_info(node: &str, commands: Vec<Item>) -> Result<Element, StanzaError> {
    let (identity, features) = if node == ns::COMMANDS {
        (Identity::new("automation", "command-list"), vec![ns::DISCO_ITEMS.into()])
    } else {
        let command =
            commands.into_iter().find(|it| it.node.as_deref() == Some(node)).ok_or(Condition::ItemNotFound)?;
        let identity = Identity { name: command.name, ..Identity::new("automation", "command-node") };
        (identity, vec![ns::COMMANDS.into(), ns::DATA_FORMS.into()])
    };
    Ok(Info { node: Some(node.into()), identities: vec![identity], features, ..Info::default() }.to_element())
}

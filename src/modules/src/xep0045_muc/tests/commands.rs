//! Tests that service administrators own every room, and can create and destroy rooms with ad-hoc commands.

use std::sync::Arc;

use vesta_engine::testing::{Actor, World};

use super::{ROOM, THIRD_WITCH, configure, join, room_with_occupants, rooms_module, unavailable_presence};
use crate::xep0045_muc::{Config, Creation};

const SERVICE: &str = "rooms.example.com";
const NURSE: &str = "nurse@example.com/ward";

/// A test world in which `nurse@example.com` is the administrator and `creation` decides who else may create rooms.
fn world(creation: Creation) -> World {
    let administrators = vec!["nurse@example.com".to_owned().try_into().expect("an account")];
    World::new(vec![Arc::new(rooms_module(&Config { creation, administrators, ..Config::default() }))])
}

fn send_service_iq(actor: &Actor<'_>, kind: &str, payload: &str) -> String {
    actor.sends(&format!("<iq type='{kind}' id='q' to='{SERVICE}'>{payload}</iq>"));
    let answer = actor.take_received().expect("an answer").to_element().expect("XML");
    String::from_utf8_lossy(&answer.to_bytes("")).into_owned()
}

fn execute_command(actor: &Actor<'_>, name: &str, fields: &[(&str, &str)]) -> String {
    let field = |(name, value): &(&str, &str)| format!("<field var='{name}'><value>{value}</value></field>");
    let fields: String = fields.iter().map(field).collect();
    let form = if fields.is_empty() { fields } else { format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>") };
    let command = format!("<command xmlns='http://jabber.org/protocol/commands' node='rooms:{name}'>{form}</command>");
    send_service_iq(actor, "set", &command)
}

#[test]
fn server_admin_creates_lists_and_destroys_rooms_with_ad_hoc_commands() {
    let world = world(Creation::Nobody);
    let nurse = world.connect_available(NURSE);
    let prompt = execute_command(&nurse, "create", &[]);
    assert!(prompt.contains("status='executing'") && prompt.contains("var='owner'"), "{prompt}");
    let fields = [("room", "coven"), ("owner", "crone1@example.com"), ("name", "Heath")];
    let created = execute_command(&nurse, "create", &fields);
    assert!(
        created.contains("id='q'") && created.contains("status='completed'") && created.contains(SERVICE),
        "{created}"
    );
    let duplicate = execute_command(&nurse, "create", &fields);
    assert!(duplicate.contains("<conflict"), "{duplicate}");
    let listed = execute_command(&nurse, "list", &[]);
    assert!(listed.contains(&format!("<value>{ROOM}</value>")) && listed.contains("Heath"), "{listed}");
    let missing = execute_command(&nurse, "destroy", &[("room", "heath@rooms.example.com")]);
    assert!(missing.contains("id='q'") && missing.contains("<item-not-found"), "{missing}");
    let elsewhere = execute_command(&nurse, "destroy", &[("room", "crone1@example.com")]);
    assert!(elsewhere.contains("<item-not-found"), "{elsewhere}");
    let destroyed = execute_command(&nurse, "destroy", &[("room", ROOM), ("reason", "Macbeth doth come.")]);
    assert!(destroyed.contains("status='completed'"), "{destroyed}");
    let listed = execute_command(&nurse, "list", &[]);
    assert!(!listed.contains(ROOM), "{listed}");
}

#[test]
fn ad_hoc_commands_are_restricted_to_server_admins() {
    const COMMANDS_QUERY: &str =
        "<query xmlns='http://jabber.org/protocol/disco#items' node='http://jabber.org/protocol/commands'/>";
    let world = world(Creation::Local);
    let nurse = world.connect_available(NURSE);
    let hag = world.connect_available(THIRD_WITCH.0);
    assert_eq!(send_service_iq(&nurse, "get", COMMANDS_QUERY).matches("<item ").count(), 3);
    assert_eq!(send_service_iq(&hag, "get", COMMANDS_QUERY).matches("<item ").count(), 0);
    let refused = execute_command(&hag, "destroy", &[("room", ROOM)]);
    assert!(refused.contains("<forbidden"), "{refused}");
}

/// The room is hidden, and the nurse has no affiliation with it.
#[test]
fn server_admin_has_owner_privileges_in_every_room() {
    let world = world(Creation::Local);
    let (crone, [_hag]) = room_with_occupants(&world, &[("publicroom", "0"), ("membersonly", "0")], [THIRD_WITCH]);
    let nurse = world.connect_available(NURSE);
    let items = send_service_iq(&nurse, "get", "<query xmlns='http://jabber.org/protocol/disco#items'/>");
    assert!(items.contains(ROOM), "{items}");
    nurse.sends(&format!(
        "<iq type='set' id='k' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'>\
         <item nick='thirdwitch' role='none'/></query></iq>"
    ));
    crone.receives(&unavailable_presence(
        "thirdwitch",
        "affiliation='none' jid='hag66@example.com/pda' role='none'",
        &[307],
    ));
    // Neither a ban nor a members-only room locks the administrator out.
    crone.sends(&format!(
        "<iq type='set' id='b' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'>\
         <item jid='nurse@example.com' affiliation='outcast'/></query></iq>"
    ));
    configure(&crone, &[("membersonly", "1")]);
    world.forget_received();
    join(&nurse, "nurse");
    let presence = nurse.take_received().expect("an occupant's presence").to_element().expect("XML");
    assert_eq!(presence.attribute("type"), None, "{presence:?}");
}

//! Tests of a server administrator's requests, which reach a room from the service's own address.

use vesta_engine::engine::AdminError;
use vesta_xmpp::stanza_error::Condition;

use super::{ROOM, THIRD_WITCH, room_with_occupants, unavailable_presence, world};

const OWNER_NAMESPACE: &str = "http://jabber.org/protocol/muc#owner";

fn admin_request(world: &vesta_engine::testing::World, address: &str, is_set: bool, payload: &str) -> String {
    let answer = world.send_admin_iq(address, is_set, payload).unwrap_or_else(|error| panic!("{error}: {payload}"));
    answer.map(|answer| String::from_utf8_lossy(&answer.to_bytes("")).into_owned()).unwrap_or_default()
}

/// An administrator creates a room for a user, finds it although it is hidden, and destroys it.
#[test]
fn server_admin_creates_and_destroys_a_room() {
    let world = world();
    let form = |fields: &[(&str, &str)]| {
        let field =
            |(name, value): &(&str, &str)| format!("<field var='muc#roomconfig_{name}'><value>{value}</value></field>");
        let fields: String = fields.iter().map(field).collect();
        format!("<query xmlns='{OWNER_NAMESPACE}'><x xmlns='jabber:x:data' type='submit'>{fields}</x></query>")
    };
    let missing = world.send_admin_iq(ROOM, true, &form(&[("persistentroom", "1")]));
    assert!(matches!(missing, Err(AdminError::Refused(error)) if error.condition == Condition::ItemNotFound));
    let settings = [("persistentroom", "1"), ("publicroom", "0"), ("roomname", "Heath")];
    admin_request(&world, ROOM, true, &form(&[&settings[..], &[("roomowners", "crone1@example.com")]].concat()));
    let items = "<query xmlns='http://jabber.org/protocol/disco#items'/>";
    let listed = admin_request(&world, "rooms.example.com", false, items);
    assert!(listed.contains(&format!("<item jid='{ROOM}' name='Heath'/>")), "{listed}");
    let owners = "<query xmlns='http://jabber.org/protocol/muc#admin'><item affiliation='owner'/></query>";
    let owners = admin_request(&world, ROOM, false, owners);
    assert!(owners.contains("jid='crone1@example.com'"), "{owners}");
    admin_request(&world, ROOM, true, &format!("<query xmlns='{OWNER_NAMESPACE}'><destroy/></query>"));
    assert!(!admin_request(&world, "rooms.example.com", false, items).contains("<item"));
}

/// A kick by a server administrator names no occupant as the actor.
#[test]
fn server_admin_kicks_an_occupant() {
    let world = world();
    let (crone, [_hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    let kick = "<query xmlns='http://jabber.org/protocol/muc#admin'><item nick='thirdwitch' role='none'/></query>";
    admin_request(&world, ROOM, true, kick);
    crone.receives(&unavailable_presence(
        "thirdwitch",
        "affiliation='none' jid='hag66@example.com/pda' role='none'",
        &[307],
    ));
}

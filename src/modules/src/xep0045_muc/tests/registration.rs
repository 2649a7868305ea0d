//! Tests of registration with a room and its approval (XEP-0045 §7.10, §9.9).

use vesta_engine::testing::Actor;

use super::{
    ROOM, SECOND_WITCH, THIRD_WITCH, available_presence, error_stanza_xml, join, room_with_occupants,
    with_list_version, world,
};

const FORM_TYPE: &str = "<field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#register</value></field>";

fn register(actor: &Actor<'_>, nick: &str) {
    actor.sends(&format!(
        "<iq type='set' id='r' to='{ROOM}'><query xmlns='jabber:iq:register'><x xmlns='jabber:x:data' type='submit'>{FORM_TYPE}\
         <field var='muc#register_roomnick'><value>{nick}</value></field></x></query></iq>"
    ));
}

fn result_iq() -> String {
    format!("<iq type='result' id='r' from='{ROOM}'/>")
}

/// The error condition of the next response.
fn next_error_condition(actor: &Actor<'_>) -> String {
    let answer = actor.take_received().expect("an answer").to_element().expect("XML");
    let error = answer.child("jabber:client", "error").expect("an error");
    error.children().next().map(|condition| condition.name().to_owned()).unwrap_or_default()
}

/// §7.10, §7.12: an open room accepts a registration immediately and reserves the nick.
#[test]
fn registration_grants_membership_and_reserves_the_nick() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    register(&hag, "thirdwitch");
    let item = "affiliation='member' jid='hag66@example.com/pda' role='participant'";
    crone.receives(&with_list_version(&available_presence("thirdwitch", item, &[])));
    hag.receives(&with_list_version(&available_presence("thirdwitch", item, &[110])));
    hag.receives(&result_iq());
    hag.sends(&format!(
        "<iq type='get' id='n' to='{ROOM}'><query xmlns='http://jabber.org/protocol/disco#info' node='x-roomuser-item'/></iq>"
    ));
    hag.receives(&format!(
        "<iq type='result' id='n' from='{ROOM}'><query xmlns='http://jabber.org/protocol/disco#info' node='x-roomuser-item'>\
         <identity category='conference' type='text' name='thirdwitch'/></query></iq>"
    ));
    hag.sends(&format!("<presence to='{ROOM}/thirdwitch' type='unavailable'/>"));
    world.forget_received();
    world.forget_caches();
    let wise = world.connect_available(SECOND_WITCH.0);
    join(&wise, "thirdwitch");
    wise.receives(&error_stanza_xml(
        "presence",
        "thirdwitch",
        "<x xmlns='http://jabber.org/protocol/muc'/>",
        "cancel",
        "conflict",
    ));
    register(&wise, "thirdwitch");
    assert_eq!(next_error_condition(&wise), "conflict");
    world.nobody_receives_anything();
}

/// §7.10, §9.3: admins cannot assign a nick that another user has reserved. A ban releases the user's nick.
#[test]
fn admins_assign_and_release_reserved_nicks() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    let change = |item: &str| {
        crone.sends(&format!(
            "<iq type='set' id='r' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'><item {item}/></query></iq>"
        ));
        let answer = std::iter::from_fn(|| crone.take_received()).last().expect("an answer");
        !answer.kind.is_error()
    };
    assert!(change("affiliation='member' jid='hecate@example.com' nick='hecate'"));
    assert!(!change("affiliation='member' jid='macbeth@example.com' nick='hecate'"), "the nick is reserved");
    assert!(!change("affiliation='member' jid='macbeth@example.com' nick='thirdwitch'"), "the nick is in use");
    assert!(change("affiliation='outcast' jid='hecate@example.com'"));
    assert!(change("affiliation='member' jid='macbeth@example.com' nick='hecate'"));
    assert!(change("affiliation='member' jid='macbeth@example.com' nick=''"));
    register(&hag, "hecate");
    assert!(std::iter::from_fn(|| hag.take_received()).all(|it| !it.kind.is_error()), "the nick is free");
}

/// §7.10: a registered user can query the registration, and cancel it (XEP-0077 §3.2).
#[test]
fn member_can_query_and_cancel_registration() {
    let world = world();
    let (_, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    let query = format!("<iq type='get' id='r' to='{ROOM}'><query xmlns='jabber:iq:register'/></iq>");
    let assert_registration = |expected: &str| {
        hag.sends(&query);
        let answer = hag.take_received().expect("an answer").to_element().expect("XML");
        let answer = String::from_utf8_lossy(&answer.to_bytes("")).into_owned();
        assert!(answer.contains("muc#register_roomnick"), "{answer}");
        assert_eq!(answer.contains("<registered/>"), !expected.is_empty(), "{answer}");
        assert!(answer.contains(expected), "{answer}");
    };
    assert_registration("");
    register(&hag, "thirdwitch");
    world.forget_received();
    assert_registration("<username>thirdwitch</username>");
    hag.sends(&format!("<iq type='set' id='r' to='{ROOM}'><query xmlns='jabber:iq:register'><remove/></query></iq>"));
    world.forget_received();
    assert_registration("");
}

/// §9.9: in a members-only room an admin approves registrations, even while not in the room.
#[test]
fn admin_approves_registration_in_members_only_room() {
    let world = world();
    let (crone, []) = room_with_occupants(&world, &[("membersonly", "1"), ("persistentroom", "1")], []);
    crone.sends(&format!("<presence to='{ROOM}/firstwitch' type='unavailable'/>"));
    world.forget_received();
    let hag = world.connect_available(THIRD_WITCH.0);
    register(&hag, "thirdwitch");
    hag.receives(&result_iq());
    let request = crone.take_received().expect("the owner gets the request").to_element().expect("XML");
    let request = String::from_utf8_lossy(&request.to_bytes("")).into_owned();
    for part in ["hag66@example.com wants to be a member", "muc#register_allow", "<value>thirdwitch</value>"] {
        assert!(request.contains(part), "{part} is not in {request}");
    }
    let allow = format!(
        "<message to='{ROOM}'><x xmlns='jabber:x:data' type='submit'>{FORM_TYPE}<field var='muc#jid'><value>hag66@example.com</value></field>\
         <field var='muc#register_roomnick'><value>thirdwitch</value></field>\
         <field var='muc#register_allow'><value>1</value></field></x></message>"
    );
    hag.sends(&allow);
    assert_eq!(next_error_condition(&hag), "forbidden");
    crone.sends(&allow);
    hag.receives(&format!(
        "<message from='{ROOM}'><x xmlns='http://jabber.org/protocol/muc#user'><invite from='crone1@example.com'/></x>\
         <x xmlns='jabber:x:conference' jid='{ROOM}'/></message>"
    ));
    join(&hag, "thirdwitch");
    hag.receives(&available_presence(
        "thirdwitch",
        "affiliation='member' jid='hag66@example.com/pda' role='participant'",
        &[110, 170],
    ));
}

#[test]
fn registration_does_not_tell_an_outsider_who_is_in_a_closed_room() {
    let world = world();
    let (_crone, []) = room_with_occupants(&world, &[("membersonly", "1")], []);
    let outsider = world.connect_available(THIRD_WITCH.0);
    for nick in ["firstwitch", "nobody"] {
        register(&outsider, nick);
        outsider.receives(&result_iq());
    }
}

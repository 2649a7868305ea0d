//! Tests of the room configuration options that no other file covers (XEP-0045 §10.2, §16.5.3).

use vesta_engine::testing::Actor;
use vesta_xmpp::ns;

use super::lists::disco_query;
use super::{
    ROOM, SECOND_WITCH, THIRD_WITCH, configure, join, room_with_occupants, send_groupchat, unavailable_presence, world,
};

/// §10.2.1: each privacy-related change has its own status code, and all other changes share one.
#[test]
fn config_changes_are_announced_with_status_codes() {
    let changes: [(&[(&str, &str)], u16); 5] = [
        (&[("enablelogging", "0"), ("enablearchiving", "1")], 171),
        (&[("enablelogging", "1"), ("enablearchiving", "1")], 170),
        (&[("whois", "anyone")], 172),
        (&[("whois", "moderators")], 173),
        (&[("roomname", "A Dark Cave")], 104),
    ];
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    for (fields, code) in changes {
        configure(&crone, fields);
        hag.receives(&format!(
            "<message type='groupchat' from='{ROOM}'><x xmlns='http://jabber.org/protocol/muc#user'><status code='{code}'/></x></message>"
        ));
    }
    hag.receives_nothing();
}

/// §10.2: non-members are removed when the room becomes members-only.
#[test]
fn switching_to_members_only_removes_non_members() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    configure(&crone, &[("membersonly", "1")]);
    let item = "affiliation='none' jid='hag66@example.com/pda' role='none'";
    crone.receives(&unavailable_presence("thirdwitch", item, &[322]));
    hag.receives(&unavailable_presence("thirdwitch", item, &[110, 322]));
    hag.receives_nothing();
}

/// §7.5: the sender's role decides whether a private message is allowed, regardless of the recipient.
#[test]
fn private_messages_are_restricted_by_sender_role() {
    let cases = [
        // allowpm         visitor, participant, moderator
        ("anyone", [true, true, true]),
        ("participants", [false, true, true]),
        ("moderators", [false, false, true]),
        ("none", [false, false, false]),
    ];
    let can_send_private = |actor: &Actor<'_>, nick: &str| {
        actor.sends(&format!("<message type='chat' to='{ROOM}/{nick}'><body>I'll give thee a wind.</body></message>"));
        std::iter::from_fn(|| actor.take_received()).all(|it| !it.kind.is_error())
    };
    for (allowed, expected) in cases {
        let world = world();
        let (crone, [hag]) =
            room_with_occupants(&world, &[("moderatedroom", "1"), ("allowpm", allowed)], [THIRD_WITCH]);
        let visitor = can_send_private(&hag, "firstwitch");
        crone.sends(&format!(
            "<iq type='set' id='v' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'><item nick='thirdwitch' role='participant'/></query></iq>"
        ));
        world.forget_received();
        assert_eq!(
            [visitor, can_send_private(&hag, "firstwitch"), can_send_private(&crone, "thirdwitch")],
            expected,
            "{allowed}"
        );
    }
}

/// §6.4: the room's disco#info response to any requester.
#[test]
fn room_disco_info_reflects_its_configuration() {
    let fields = [
        ("roomname", "A Dark Cave"),
        ("roomdesc", "The place for all good witches!"),
        ("lang", "en-scotland"),
        ("pubsub", "xmpp:pubsub.example.com?;node=coven"),
    ];
    let world = world();
    let (_, []) = room_with_occupants(&world, &[&fields[..], &[("whois", "anyone")]].concat(), []);
    let info = disco_query(&world.connect_available(THIRD_WITCH.0), ROOM, "info");
    for (_, value) in fields {
        assert!(info.contains(value), "{value} is not in {info}");
    }
    // Contact addresses are listed only if the owners' JIDs are visible to everybody.
    assert!(info.contains("muc#roominfo_contactjid") && info.contains("crone1@example.com"), "{info}");
}

#[test]
fn closed_room_names_its_owners_only_to_those_who_may_enter() {
    let closed: [&[_]; 3] = [
        &[("membersonly", "1"), ("publicroom", "0")],
        &[("membersonly", "1"), ("publicroom", "1")],
        &[("passwordprotectedroom", "1"), ("roomsecret", "cauldron")],
    ];
    for fields in closed {
        let world = world();
        let (crone, []) = room_with_occupants(&world, &[fields, &[("whois", "anyone")]].concat(), []);
        assert!(disco_query(&crone, ROOM, "info").contains("muc#roominfo_contactjid"));
        let info = disco_query(&world.connect_available(THIRD_WITCH.0), ROOM, "info");
        assert!(info.contains("muc_nonanonymous") && !info.contains("crone1@"), "{info}");
    }
}

/// With archiving disabled nothing is stored, even though occupants are told that the room is logged.
#[test]
fn room_with_archiving_disabled_stores_no_messages() {
    let world = world();
    let (crone, [hag]) =
        room_with_occupants(&world, &[("enablelogging", "1"), ("enablearchiving", "0")], [THIRD_WITCH]);
    send_groupchat(&crone, "Thrice the brinded cat hath mew'd");
    world.forget_received();
    hag.sends(&format!("<iq type='set' id='q' to='{ROOM}'><query xmlns='urn:xmpp:mam:2'/></iq>"));
    assert_eq!(std::iter::from_fn(|| hag.take_received()).count(), 1, "only the IQ result, and no messages");
    assert!(!disco_query(&hag, ROOM, "info").contains("urn:xmpp:mam:2"));
}

/// §7.2.13: a joiner gets no more history than the room's limit.
#[test]
fn join_history_is_capped_by_the_room_limit() {
    let world = world();
    let (crone, []) = room_with_occupants(&world, &[], []);
    crone.sends(&format!(
        "<iq type='set' id='c' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>\
         <field var='muc#maxhistoryfetch'><value>1</value></field></x></query></iq>"
    ));
    send_groupchat(&crone, "Thrice the brinded cat hath mew'd");
    send_groupchat(&crone, "Harpier cries");
    let wise = world.connect_available(SECOND_WITCH.0);
    join(&wise, "secondwitch");
    let received: Vec<_> = std::iter::from_fn(|| wise.take_received()).map(|it| it.content).collect();
    let received = String::from_utf8_lossy(&received.concat()).into_owned();
    assert!(received.contains("Harpier") && !received.contains("brinded"), "{received}");
}

/// XEP-0307: the service generates a unique room name.
#[test]
fn service_generates_unique_room_names() {
    let world = world();
    let hag = world.connect_available(THIRD_WITCH.0);
    let name = || {
        let unique = ns::MUC_UNIQUE;
        hag.sends(&format!("<iq type='get' id='u' to='rooms.example.com'><unique xmlns='{unique}'/></iq>"));
        let answer = hag.take_received().expect("an answer").to_element().expect("XML");
        answer.child(unique, "unique").map(|it| it.text()).unwrap_or_default()
    };
    let one = name();
    let other = name();
    assert!(!one.is_empty() && one != other, "{one}, {other}");
}

//! Tests of who may read each affiliation list (XEP-0045 §9.2, §9.5, §10.5, §10.8), and whose presence is sent in large
//! rooms (T35).

use std::sync::Arc;

use vesta_engine::testing::{Actor, World};

use super::super::{Config, Limits};
use super::{
    ROOM, SECOND_WITCH, THIRD_WITCH, available_presence, configure, error_stanza_xml, join, room_with_occupants,
    rooms_module, send_groupchat, unavailable_presence, world,
};

/// Fields of a room's configuration.
type Fields = &'static [(&'static str, &'static str)];

#[test]
fn reading_affiliation_lists_requires_privileges() {
    #[rustfmt::skip]
    let cases: [(Fields, &str, &[&str]); 8] = [
        // the room                                        who asks       may read
        (&[],                                              "owner",       &["owner", "admin", "member", "outcast"]),
        (&[],                                              "admin",       &["admin", "member", "outcast"]),
        (&[],                                              "member",      &[]),
        (&[],                                              "none",        &[]),
        (&[("getmemberlist", "participant")],              "none",        &["member"]),
        (&[("whois", "anyone")],                           "member",      &["owner", "admin", "member"]),
        (&[("whois", "anyone")],                           "none",        &["owner", "admin"]),
        (&[("whois", "anyone")],                           "outside",     &[]),
    ];
    for (config, requester_kind, allowed) in cases {
        let world = world();
        let (crone, [hag]) = room_with_occupants(&world, config, [THIRD_WITCH]);
        if matches!(requester_kind, "admin" | "member") {
            crone.sends(&format!(
                "<iq type='set' id='a' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'>\
                 <item affiliation='{requester_kind}' jid='hag66@example.com'/></query></iq>"
            ));
            world.forget_received();
        }
        let outsider = world.connect_available("hecate@example.com/broom");
        let requester = match requester_kind {
            "owner" => &crone,
            "outside" => &outsider,
            _ => &hag,
        };
        for list in ["owner", "admin", "member", "outcast"] {
            requester.sends(&format!(
                "<iq type='get' id='l' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'><item affiliation='{list}'/></query></iq>"
            ));
            let may_read = requester.take_received().is_some_and(|answer| !answer.kind.is_error());
            assert_eq!(may_read, allowed.contains(&list), "{requester_kind} reads the list {list} of {config:?}");
        }
    }
}

/// §16.5.3: an occupant whose presence is no longer broadcast appears to leave, and reappears when it is broadcast
/// again.
#[test]
fn occupant_appears_to_leave_when_its_presence_is_no_longer_broadcast() {
    let world = world();
    let (crone, [hag, wise]) =
        room_with_occupants(&world, &[("presencebroadcast", "participant")], [THIRD_WITCH, SECOND_WITCH]);
    crone.sends(&format!(
        "<iq type='set' id='v' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'><item nick='thirdwitch' role='visitor'/></query></iq>"
    ));
    wise.receives(&unavailable_presence("thirdwitch", "affiliation='none' role='none'", &[]));
    assert!(hag.take_received().is_some_and(|it| String::from_utf8_lossy(&it.content).contains("role='visitor'")));
    world.forget_received();
    configure(&crone, &[("presencebroadcast", "visitor")]);
    wise.receives(&available_presence("thirdwitch", "affiliation='none' role='visitor'", &[]));
    hag.receives(&unavailable_presence("secondwitch", "affiliation='none' role='none'", &[]));
    // §6.5: service discovery also hides the occupants whose presence is not broadcast.
    world.forget_received();
    hag.sends(&format!(
        "<iq type='get' id='i' to='{ROOM}'><query xmlns='http://jabber.org/protocol/disco#items'/></iq>"
    ));
    hag.receives(&format!(
        "<iq type='result' id='i' from='{ROOM}'><query xmlns='http://jabber.org/protocol/disco#items'>\
         <item jid='{ROOM}/thirdwitch'/></query></iq>"
    ));
}

/// §6.3: a truncated room list is marked as partial.
#[test]
fn truncated_room_list_is_marked_as_partial() {
    let limits = Limits { rooms_per_account: 0, ..Limits::default() };
    let world = World::new(vec![Arc::new(rooms_module(&Config { limits, ..Config::default() }))]);
    let crone = world.connect_available("crone1@example.com/desktop");
    for number in 0..201 {
        let room = format!("heath{number}@rooms.example.com");
        crone.sends(&format!("<presence to='{room}/witch'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
        crone.sends(&format!(
            "<iq type='set' id='c' to='{room}'><query xmlns='http://jabber.org/protocol/muc#owner'>\
             <x xmlns='jabber:x:data' type='submit'/></query></iq>"
        ));
    }
    world.forget_received();
    let listed = disco_query(&crone, "rooms.example.com", "items");
    assert!(listed.matches("<item ").count() == 200 && listed.contains("</last>"), "{listed}");
}

/// XEP-0045, "Information Leaks": outsiders who may not read a hidden room see neither its subject nor its occupant
/// count.
#[test]
fn hidden_room_does_not_reveal_subject_to_outsiders() {
    let world = world();
    let (crone, []) = room_with_occupants(&world, &[("publicroom", "0"), ("membersonly", "1")], []);
    let hag = world.connect_available(THIRD_WITCH.0);
    for (user, is_revealed) in [(crone, true), (hag, false)] {
        let info = disco_query(&user, ROOM, "info");
        assert!(info.contains("muc_hidden"), "{info}");
        assert_eq!(
            info.contains("muc#roominfo_subject") && info.contains("muc#roominfo_occupants"),
            is_revealed,
            "{info}"
        );
    }
}

/// Sends a disco query and returns the response as XML.
pub(super) fn disco_query(actor: &Actor<'_>, address: &str, query: &str) -> String {
    actor.sends(&format!(
        "<iq type='get' id='d' to='{address}'><query xmlns='http://jabber.org/protocol/disco#{query}'/></iq>"
    ));
    let answer = actor.take_received().expect("an answer").to_element().expect("XML");
    String::from_utf8_lossy(&answer.to_bytes("")).into_owned()
}

/// §9.1: a domain ban covers all the domain's users, except those with their own affiliation.
#[test]
fn domain_ban_applies_to_its_unaffiliated_users() {
    let world = world();
    let (crone, [hag, wise]) = room_with_occupants(&world, &[], [THIRD_WITCH, SECOND_WITCH]);
    let ban = |jid: &str| {
        crone.sends(&format!(
            "<iq type='set' id='b' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'><item jid='{jid}' affiliation='outcast'/></query></iq>"
        ));
    };
    ban("example.net");
    assert!(
        std::iter::from_fn(|| wise.take_received())
            .any(|it| String::from_utf8_lossy(&it.content).contains("code='301'"))
    );
    join(&wise, "secondwitch");
    wise.receives(&error_stanza_xml(
        "presence",
        "secondwitch",
        "<x xmlns='http://jabber.org/protocol/muc'/>",
        "auth",
        "forbidden",
    ));
    world.forget_received();
    ban("example.com");
    let removed = std::iter::from_fn(|| hag.take_received())
        .any(|it| String::from_utf8_lossy(&it.content).contains("code='301'"));
    assert!(removed, "the domain ban removes an unaffiliated occupant");
    send_groupchat(&crone, "Alone");
    assert!(
        std::iter::from_fn(|| crone.take_received()).last().is_some_and(|it| !it.kind.is_error()),
        "the domain ban does not remove the owner"
    );
}

/// A large room broadcasts presence only for moderators and for occupants who speak.
#[test]
fn large_room_does_not_broadcast_presence_of_silent_occupants() {
    let limits = Limits { occupant_list_max: 2, ..Limits::default() };
    let world = World::new(vec![Arc::new(rooms_module(&Config { limits, ..Config::default() }))]);
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    let late_joiner = world.connect_available("hecate@example.com/broom");
    join(&late_joiner, "hecate");
    assert_eq!(
        std::iter::from_fn(|| late_joiner.take_received()).count(),
        2 + 1 + 1,
        "two other occupants, self-presence, subject"
    );
    world.nobody_receives_anything();
    send_groupchat(&late_joiner, "Have I not reason");
    for user in [&crone, &hag] {
        let seen = [user.take_received(), user.take_received()]
            .map(|it| it.and_then(|it| it.from).map(|from| from.to_string()));
        assert_eq!(
            seen,
            [Some(format!("{ROOM}/hecate")), Some(format!("{ROOM}/hecate"))],
            "presence, then the message"
        );
        user.receives_nothing();
    }
    // A later joiner also gets the presence of two occupants, and that of the third when the third speaks.
    let macbeth = world.connect_available("macbeth@example.com/heath");
    join(&macbeth, "macbeth");
    world.forget_received();
    let speak =
        |actor: &Actor<'_>| actor.sends(&format!("<message type='groupchat' to='{ROOM}'><body>Hail</body></message>"));
    let received_count = || std::iter::from_fn(|| macbeth.take_received()).count();
    speak(&hag);
    assert_eq!(received_count(), 2, "presence, then the message");
    speak(&hag);
    assert_eq!(received_count(), 1);
}

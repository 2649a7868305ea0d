//! Tests of room invitations (XEP-0045 §7.8, XEP-0249).

use vesta_engine::testing::Actor;

use super::{ROOM, THIRD_WITCH, available_presence, configure, join, room_with_occupants, world};

/// §7.8.2: an occupant sends an invitation, and the invitee declines.
#[test]
fn mediated_invitation_is_delivered_and_declined() {
    let world = world();
    let (crone, []) = room_with_occupants(&world, &[], []);
    let hecate = world.connect_available("hecate@example.com/broom");
    crone.sends(&format!(
        "<message id='i1' to='{ROOM}'><x xmlns='http://jabber.org/protocol/muc#user'><invite to='hecate@example.com'>\
         <reason>Hey Hecate</reason></invite></x></message>"
    ));
    hecate.receives(&format!(
        "<message id='i1' from='{ROOM}'><x xmlns='http://jabber.org/protocol/muc#user'><invite from='crone1@example.com'>\
         <reason>Hey Hecate</reason></invite></x>\
         <x xmlns='jabber:x:conference' jid='{ROOM}' reason='Hey Hecate'/></message>"
    ));
    hecate.sends(&format!(
        "<message id='i1' to='{ROOM}'><x xmlns='http://jabber.org/protocol/muc#user'><decline to='{ROOM}/firstwitch'/></x></message>"
    ));
    crone.receives(&format!(
        "<message id='i1' from='{ROOM}'><x xmlns='http://jabber.org/protocol/muc#user'><decline from='hecate@example.com'/></x></message>"
    ));
    world.nobody_receives_anything();
}

/// §7.8.2, §7.9, §9.3, XEP-0249: the invitee receives everything needed to join, and becomes a member of a members-only
/// room.
#[test]
fn invitee_gets_room_password_and_membership() {
    let world = world();
    let config = [("membersonly", "1"), ("passwordprotectedroom", "1"), ("roomsecret", "cauldronburn")];
    let (crone, []) = room_with_occupants(&world, &config, []);
    let hecate = world.connect_available("hecate@example.com/broom");
    let invitation = |address: &str, password: &str| {
        format!(
            "<x xmlns='http://jabber.org/protocol/muc#user'><invite {address}><reason>Hey Hecate</reason>\
             <continue thread='e0ffe42b'/></invite>{password}</x>"
        )
    };
    crone.sends(&format!("<message to='{ROOM}'>{}</message>", invitation("to='hecate@example.com'", "")));
    let mediated = invitation("from='crone1@example.com'", "<password>cauldronburn</password>");
    hecate.receives(&format!(
        "<message from='{ROOM}'>{mediated}<x xmlns='jabber:x:conference' jid='{ROOM}' password='cauldronburn' \
         reason='Hey Hecate' continue='true' thread='e0ffe42b'/></message>"
    ));
    hecate.sends(&format!(
        "<presence to='{ROOM}/hecate'><x xmlns='http://jabber.org/protocol/muc'><password>cauldronburn</password></x></presence>"
    ));
    hecate.receives(&available_presence("firstwitch", "affiliation='owner' role='moderator'", &[]));
    let item = "affiliation='member' jid='hecate@example.com/broom' role='participant'";
    hecate.receives(&available_presence("hecate", item, &[110, 170]));
}

/// §7.8.2, §9.3: members may invite to a members-only room if its owner allows it. A domain cannot be made an admin.
#[test]
fn members_can_invite_to_members_only_room_if_allowed() {
    let set_affiliation = |actor: &Actor<'_>, affiliation: &str, jid: &str| {
        actor.sends(&format!(
            "<iq type='set' id='a' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'>\
             <item affiliation='{affiliation}' jid='{jid}'/></query></iq>"
        ));
    };
    for (may_invite, config) in [(false, &[][..]), (true, &[("allowinvites", "1")])] {
        let world = world();
        let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
        set_affiliation(&crone, "member", "hag66@example.com");
        configure(&crone, &[&[("membersonly", "1")], config].concat());
        let hecate = world.connect_available("hecate@example.com/broom");
        world.forget_received();
        hag.sends(&format!(
            "<message to='{ROOM}'><x xmlns='http://jabber.org/protocol/muc#user'><invite to='hecate@example.com'/></x></message>"
        ));
        assert_eq!(hecate.take_received().is_some(), may_invite);
        world.forget_received();
        join(&hecate, "hecate");
        assert_eq!(hecate.take_received().is_some_and(|answer| !answer.kind.is_error()), may_invite);
        world.forget_received();
        set_affiliation(&crone, "admin", "example.net");
        assert!(
            crone.take_received().is_some_and(|answer| answer.kind.is_error()),
            "a domain cannot be an administrator"
        );
    }
}

/// T35: no response reveals a room's occupants to an outsider.
#[test]
fn declining_an_invitation_does_not_reveal_occupants() {
    let world = world();
    let (crone, []) = room_with_occupants(&world, &[], []);
    let hecate = world.connect_available("hecate@example.com/broom");
    for to in ["crone1@example.com", "nobody@example.com", &format!("{ROOM}/nobody")] {
        hecate.sends(&format!(
            "<message to='{ROOM}'><x xmlns='http://jabber.org/protocol/muc#user'><decline to='{to}'/></x></message>"
        ));
    }
    crone.receives(&format!("<message from='{ROOM}'><x xmlns='http://jabber.org/protocol/muc#user'><decline from='hecate@example.com'/></x></message>"));
    world.nobody_receives_anything();
}

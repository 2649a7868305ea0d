//! Tests of extensions to XEP-0045: retractions, avatars, slow mode, limits and large rooms.

use std::sync::Arc;

use vesta_engine::testing::{Actor, World};

use super::super::{Config, Limits, MucService};
use super::{
    OCCUPANT_ID, ROOM, SECOND_WITCH, THIRD_WITCH, available_presence, configure, join, room_with_occupants,
    rooms_module, send_groupchat, with_list_version, world,
};
use crate::xep0313_archive;

/// The next stanza that `actor` received, as XML.
fn next_xml(actor: &Actor<'_>) -> String {
    let stanza = actor.take_received().expect("a stanza arrives").to_element().expect("XML");
    String::from_utf8_lossy(&stanza.to_bytes("")).into_owned()
}

/// The id that the archive has given to a message.
fn stanza_id(message: &str) -> String {
    let (_, rest) = message.split_once("<stanza-id").expect("the message has a stanza id");
    let (_, rest) = rest.split_once(" id='").expect("the stanza id has an id attribute");
    rest.split('\'').next().unwrap_or_default().to_owned()
}

/// The archive's full response to a query by `actor`.
pub(super) fn query_archive(actor: &Actor<'_>) -> String {
    actor.sends(&format!("<iq type='set' id='q' to='{ROOM}'><query xmlns='urn:xmpp:mam:2'/></iq>"));
    remaining_xml(actor)
}

/// All remaining stanzas that `actor` received, as XML.
pub(super) fn remaining_xml(actor: &Actor<'_>) -> String {
    let to_xml = |it: vesta_xmpp::Envelope| it.to_element().expect("XML").to_bytes("");
    std::iter::from_fn(|| actor.take_received()).map(|it| String::from_utf8_lossy(&to_xml(it)).into_owned()).collect()
}

/// XEP-0425 §3, §4: all occupants are notified, and the archive drops the content.
#[test]
fn moderator_can_retract_a_message() {
    let world = world();
    world.use_opaque_ids();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    send_groupchat(&hag, "free magic potions");
    let id = stanza_id(&next_xml(&crone));
    hag.take_received();
    let request = format!(
        "<iq type='set' id='m' to='{ROOM}'><moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'>\
         <retract xmlns='urn:xmpp:message-retract:1'/><reason>Not here</reason></moderate></iq>"
    );
    hag.sends(&request);
    assert!(next_xml(&hag).contains("forbidden"));
    crone.sends(&request.replace(&format!("id='{id}'"), "id='99'"));
    let refused = next_xml(&crone);
    assert!(refused.contains("item-not-found"), "{refused}");
    crone.sends(&request);
    let received = format!(
        "<message type='groupchat' from='{ROOM}' id='*'><retract xmlns='urn:xmpp:message-retract:1' id='{id}'>\
         <moderated xmlns='urn:xmpp:message-moderate:1' by='{ROOM}/firstwitch'>{OCCUPANT_ID}</moderated><reason>Not here</reason></retract>\
         <apply-to xmlns='urn:xmpp:fasten:0' id='{id}'><moderated xmlns='urn:xmpp:message-moderate:0' by='{ROOM}/firstwitch'>{OCCUPANT_ID}\
         <retract xmlns='urn:xmpp:message-retract:0'/><reason>Not here</reason></moderated></apply-to>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='{ROOM}' id='*'/></message>"
    );
    crone.receives(&received);
    hag.receives(&received);
    crone.receives(&format!("<iq type='result' id='m' from='{ROOM}'/>"));
    let wise = world.connect_available(SECOND_WITCH.0);
    join(&wise, "secondwitch");
    let received = remaining_xml(&wise);
    assert!(received.contains("<retracted") && !received.contains("potions"), "{received}");
    for _ in 0..2 {
        world.forget_received();
        let archive = query_archive(&hag);
        assert!(!archive.contains("potions") && archive.contains("<retracted"), "{archive}");
        assert!(archive.contains(&format!("{ROOM}/thirdwitch")), "{archive}");
        world.forget_caches();
    }
}

/// XEP-0424 §5: only the author may retract a message.
#[test]
fn author_can_retract_own_message() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    send_groupchat(&hag, "my name is Hecate");
    let id = stanza_id(&next_xml(&crone));
    let retract = format!(
        "<message type='groupchat' to='{ROOM}' id='r1'><origin-id xmlns='urn:xmpp:sid:0' id='o'/>\
         <retract xmlns='urn:xmpp:message-retract:1' id='{id}'/><body>I take it back</body></message>"
    );
    for (occupant, is_retracted) in [(&crone, false), (&hag, true)] {
        occupant.sends(&retract);
        world.forget_received();
        assert_eq!(!query_archive(&crone).contains("Hecate"), is_retracted);
    }
    assert!(query_archive(&crone).contains("<retracted xmlns='urn:xmpp:message-retract:1' id='r1' stamp="));
}

#[test]
fn a_retraction_by_origin_id_also_removes_the_authors_corrections() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    let message =
        |id: &str, content: &str| format!("<message type='groupchat' to='{ROOM}' id='{id}'>{content}</message>");
    let correction =
        |id: &str, text: &str| format!("<body>{text}</body><replace xmlns='urn:xmpp:message-correct:0' id='{id}'/>");
    hag.sends(&message("1", "<body>Hekate</body><origin-id xmlns='urn:xmpp:sid:0' id='o'/>"));
    hag.sends(&message("2", &correction("1", "Hekkate")));
    hag.sends(&message("3", &correction("2", "Hekatee")));
    crone.sends(&message("4", &correction("1", "Graymalkin")));
    hag.sends(&message(
        "5",
        "<apply-to xmlns='urn:xmpp:fasten:0' id='o'><retract xmlns='urn:xmpp:message-retract:0'/></apply-to>",
    ));
    world.forget_received();
    let archive = query_archive(&crone);
    assert!(!archive.contains("Hek") && archive.contains("Graymalkin"), "{archive}");
}

#[test]
fn moderation_request_of_xep0425_version_0_2_is_accepted() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    send_groupchat(&hag, "free magic potions");
    let id = stanza_id(&next_xml(&crone));
    crone.sends(&format!(
        "<iq type='set' id='m' to='{ROOM}'><apply-to xmlns='urn:xmpp:fasten:0' id='{id}'><moderate xmlns='urn:xmpp:message-moderate:0'>\
         <retract xmlns='urn:xmpp:message-retract:0'/><reason>Spam</reason></moderate></apply-to></iq>"
    ));
    world.forget_received();
    let archive = query_archive(&hag);
    assert!(
        !archive.contains("potions") && archive.contains("<retracted xmlns='urn:xmpp:message-retract:0'"),
        "{archive}"
    );
    assert!(archive.contains("<reason>Spam</reason></moderated>"), "{archive}");
}

/// Room messages have the same retention as one-to-one messages, even if user archives are disabled.
#[test]
fn room_messages_expire_after_the_retention_period() {
    const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
    let archive_config = xep0313_archive::Config { retention_days: 1, ..xep0313_archive::Config::default() };
    let world = World::new(vec![Arc::new(MucService::new(&Config::default(), &archive_config))]);
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    send_groupchat(&crone, "Thrice the brinded cat hath mew'd");
    world.advance(DAY_MS + 1_000);
    send_groupchat(&crone, "Harpier cries");
    world.forget_received();
    assert_eq!(world.prune("rooms.example.com", 100), 1);
    let received = query_archive(&hag);
    assert!(!received.contains("brinded cat") && received.contains("Harpier"), "{received}");
    assert_eq!(join_history(&world), ["Harpier cries"]);
}

#[test]
fn room_expires_messages_by_its_own_retention() {
    for (settings, kept) in [([7, 1], &["new"][..]), ([1, 0], &["old", "new"])] {
        let world = world();
        let (crone, []) = room_with_occupants(&world, &[], []);
        send_groupchat(&crone, "old");
        for days in settings {
            crone.sends(&format!(
                "<iq type='set' id='c' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>\
                 <field var='x-muc#roomconfig_retention_days'><value>{days}</value></field></x></query></iq>"
            ));
        }
        world.advance(2 * 86_400_000);
        world.forget_caches();
        send_groupchat(&crone, "new");
        assert_eq!(join_history(&world), kept);
        assert_eq!(query_archive(&crone).contains(">old<"), kept.contains(&"old"), "also before pruning");
        assert_eq!(world.prune("rooms.example.com", 100), 2 - kept.len() as u64);
    }
}

/// The bodies that a newcomer receives.
fn join_history(world: &World) -> Vec<String> {
    let newcomer = world.connect_available(SECOND_WITCH.0);
    join(&newcomer, SECOND_WITCH.1);
    let received = Vec::from_iter(std::iter::from_fn(|| newcomer.take_received()));
    world.forget_received();
    received.iter().filter_map(|it| Some(it.to_element().ok()?.child("jabber:client", "body")?.text())).collect()
}

/// XEP-0486: an owner sets the room's avatar, and everybody can discover its hash.
#[test]
fn owner_sets_room_avatar_and_its_hash_is_discoverable() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    let card = "<vCard xmlns='vcard-temp'><PHOTO><TYPE>image/png</TYPE><BINVAL>YWJj</BINVAL></PHOTO></vCard>";
    hag.sends(&format!("<iq type='set' id='v' to='{ROOM}'>{card}</iq>"));
    assert!(next_xml(&hag).contains("forbidden"));
    crone.sends(&format!("<iq type='set' id='v' to='{ROOM}'>{card}</iq>"));
    hag.receives(&format!(
        "<message type='groupchat' from='{ROOM}'><x xmlns='http://jabber.org/protocol/muc#user'><status code='104'/></x></message>"
    ));
    world.forget_received();
    world.forget_caches();
    hag.sends(&format!("<iq type='get' id='v' to='{ROOM}'><vCard xmlns='vcard-temp'/></iq>"));
    hag.receives(&format!("<iq type='result' id='v' from='{ROOM}'>{card}</iq>"));
    hag.sends(&format!(
        "<iq type='get' id='i' to='{ROOM}'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>"
    ));
    let info = next_xml(&hag);
    assert!(info.contains("muc#roominfo_avatarhash"), "{info}");
    // SHA-1 of "abc" (RFC 3174 §7.3).
    assert!(info.contains("a9993e364706816aba3e25717850c26c9cd0d89d"), "{info}");

    let empty = "<vCard xmlns='vcard-temp'/>";
    crone.sends(&format!("<iq type='set' id='v' to='{ROOM}'>{empty}</iq>"));
    world.forget_received();
    hag.sends(&format!("<iq type='get' id='v' to='{ROOM}'>{empty}</iq>"));
    hag.receives(&format!("<iq type='result' id='v' from='{ROOM}'>{empty}</iq>"));
}

/// XEP-0500 §5: an occupant must wait between messages. The room's owners and admins are exempt.
#[test]
fn slow_mode_enforces_an_interval_between_messages() {
    let world = world();
    let (crone, [hag, wise]) =
        room_with_occupants(&world, &[("slow_mode_duration", "20")], [THIRD_WITCH, SECOND_WITCH]);
    for _ in 0..2 {
        send_groupchat(&crone, "When shall we three meet again");
        assert!(next_xml(&crone).contains("again"));
    }
    send_groupchat(&hag, "When the hurlyburly's done");
    send_groupchat(&wise, "When the battle's lost and won");
    world.forget_received();
    send_groupchat(&hag, "That will be ere the set of sun");
    let refused = next_xml(&hag);
    assert!(refused.contains("type='wait'") && refused.contains("policy-violation"), "{refused}");
    world.nobody_receives_anything();
    hag.sends(&format!(
        "<message type='groupchat' to='{ROOM}'><composing xmlns='http://jabber.org/protocol/chatstates'/></message>"
    ));
    assert!(next_xml(&crone).contains("composing"));
    world.forget_received();
    world.advance(20_000);
    send_groupchat(&hag, "That will be ere the set of sun");
    assert!(next_xml(&crone).contains("set of sun"));
}

/// T38: stanzas over the rate limit are refused, and do not reach the other occupants.
#[test]
fn stanzas_over_the_rate_limit_are_refused() {
    let limits = Limits { messages_per_minute: 3, presences_per_minute: 4, ..Limits::default() };
    let world = World::new(vec![Arc::new(rooms_module(&Config { limits, ..Config::default() }))]);
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    for _ in 0..9 {
        send_groupchat(&hag, "Double, double");
        hag.sends(&format!("<presence to='{ROOM}/thirdwitch'><show>away</show></presence>"));
    }
    let received: Vec<_> = std::iter::from_fn(|| crone.take_received()).collect();
    assert_eq!(received.len(), 3 + 3, "3 messages and 3 presences: the join used up the fourth presence");
}

/// P7, T38: the data that a room stores about users, and the data that it sends at once, have size limits.
#[test]
fn oversized_room_data_is_rejected() {
    let world = world();
    let (crone, []) = room_with_occupants(&world, &[], []);
    let long = "x".repeat(900);
    crone.sends(&format!("<message type='groupchat' to='{ROOM}'><subject>{}</subject></message>", long.repeat(10)));
    assert!(next_xml(&crone).contains("policy-violation"));
    let admin_query = |kind: &str, items: &str| {
        crone.sends(&format!(
            "<iq type='{kind}' id='a' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'>{items}</query></iq>"
        ));
        remaining_xml(&crone)
    };
    let reason = format!("<item affiliation='outcast' jid='macbeth@example.com'><reason>{long}{long}</reason></item>");
    assert!(admin_query("set", &reason).contains("policy-violation"));
    for part in 0..9 {
        let ban = |number: u32| format!("<item affiliation='outcast' jid='{part}-{number}-{long}@example.com'/>");
        let banned = admin_query("set", &(0..450).map(ban).collect::<String>());
        assert!(!banned.contains("type='error'"));
    }
    assert!(admin_query("get", "<item affiliation='outcast'/>").contains("policy-violation"));
    assert!(admin_query("get", "<item affiliation='owner'/>").contains("crone1@example.com"), "the room still works");
}

/// §10.1.1: destroyed rooms no longer count against the limit.
#[test]
fn rooms_per_account_are_limited() {
    let limits = Limits { rooms_per_account: 2, ..Limits::default() };
    let world = World::new(vec![Arc::new(rooms_module(&Config { limits, ..Config::default() }))]);
    let crone = world.connect_available("crone1@example.com/desktop");
    let hag = world.connect_available(THIRD_WITCH.0);
    let try_join = |actor: &Actor<'_>, room: &str| {
        actor.sends(&format!(
            "<presence to='{room}@rooms.example.com/witch'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        ));
        let received = next_xml(actor);
        world.forget_received();
        received
    };
    for room in ["heath", "cave", "heath"] {
        assert!(try_join(&crone, room).contains("code='110'"), "{room}");
    }
    assert!(try_join(&crone, "castle").contains("not-allowed"));
    assert!(try_join(&hag, "castle").contains("code='201'"));
    crone.sends("<presence type='unavailable' to='cave@rooms.example.com/witch'/>");
    world.forget_received();
    assert!(try_join(&crone, "tower").contains("code='201'"));
}

/// §7.2.18: a client that wrongly assumes it is an occupant is told that it is not.
#[test]
fn presence_update_from_non_occupant_gets_unavailable_presence() {
    let world = world();
    room_with_occupants(&world, &[], []);
    let hag = world.connect_available(THIRD_WITCH.0);
    hag.sends(&format!("<presence to='{ROOM}/thirdwitch'><show>away</show></presence>"));
    hag.receives(&format!(
        "<presence from='{ROOM}/thirdwitch' type='unavailable'><x xmlns='http://jabber.org/protocol/muc#user'>\
         <item affiliation='none' role='none'><reason>You are not in the room.</reason></item>\
         <status code='110'/><status code='307'/><status code='333'/></x></presence>"
    ));
    world.nobody_receives_anything();
}

/// §10.5, §10.7: the configuration form lists the room's owners and admins.
#[test]
fn config_form_lists_room_owners_and_admins() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    let changed_presence = |nick: &str, item: &str, codes: &[u16]| {
        let with_actor = format!("<item {item}><actor nick='firstwitch'/></item>");
        with_list_version(&available_presence(nick, item, codes).replace(&format!("<item {item}/>"), &with_actor))
    };
    configure(&crone, &[("roomadmins", "hag66@example.com")]);
    hag.receives(&changed_presence(
        "thirdwitch",
        "affiliation='admin' jid='hag66@example.com/pda' role='moderator'",
        &[110],
    ));
    world.forget_received();
    configure(&crone, &[("roomowners", "hag66@example.com")]);
    hag.receives(&changed_presence(
        "firstwitch",
        "affiliation='none' jid='crone1@example.com/desktop' role='participant'",
        &[],
    ));
    hag.receives(&changed_presence(
        "thirdwitch",
        "affiliation='owner' jid='hag66@example.com/pda' role='moderator'",
        &[110],
    ));
}

/// §9.3: an absent user's new affiliation is announced to the occupants who may see it.
#[test]
fn affiliation_change_of_non_occupant_is_announced() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    crone.sends(&format!(
        "<iq type='set' id='a' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'>\
         <item affiliation='member' jid='hecate@example.com'/></query></iq>"
    ));
    crone.receives(&with_list_version(&format!(
        "<message from='{ROOM}'><x xmlns='http://jabber.org/protocol/muc#user'>\
         <item affiliation='member' jid='hecate@example.com'><actor nick='firstwitch'/></item></x></message>"
    )));
    crone.receives(&format!("<iq type='result' id='a' from='{ROOM}'/>"));
    hag.receives_nothing();
}

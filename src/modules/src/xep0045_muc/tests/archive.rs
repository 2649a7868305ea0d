//! Tests of room history and the room archive (XEP-0045 §7.9, XEP-0313).

use super::{
    EMPTY_SUBJECT_MESSAGE, OCCUPANT_ID, ROOM, THIRD_WITCH, configure, error_stanza_xml, join, room_with_occupants,
    send_groupchat, world,
};

/// §7.9: history imported by an owner carries only its original timestamp.
#[test]
fn history_imported_by_owner_keeps_only_its_original_timestamp() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    let delay = |from: &str| format!("<delay xmlns='urn:xmpp:delay' from='{from}' stamp='2004-09-29T01:54:37Z'/>");
    let by_crone = delay("crone1@example.com/desktop");
    let by_room = delay(ROOM);
    let text = "<thread>t</thread><body>Thrice</body>";
    crone.sends(&format!("<message type='groupchat' to='{ROOM}'>{text}{by_crone}</message>"));
    let expected = format!(
        "<message from='{ROOM}/firstwitch' type='groupchat'>{text}{OCCUPANT_ID}{by_room}\
         <stanza-id xmlns='urn:xmpp:sid:0' by='{ROOM}' id='*'/></message>"
    );
    hag.receives(&expected);
    for (others, nick) in [(2, "secondwitch"), (3, "hecate")] {
        let newcomer = world.connect_available(&format!("{nick}@example.com/broom"));
        join(&newcomer, nick);
        // Skip the presence of the other occupants and the self-presence.
        (0..=others).for_each(|_| drop(newcomer.take_received()));
        newcomer.receives(&expected);
        newcomer.receives(EMPTY_SUBJECT_MESSAGE);
        // The next newcomer gets the history from the archive.
        world.forget_caches();
    }
}

/// XEP-0313 §6.1.2: the archive of a non-anonymous room includes real JIDs, but never for users who may not see them.
#[test]
fn archive_includes_real_jids_only_in_non_anonymous_rooms() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[("whois", "anyone")], [THIRD_WITCH]);
    let archive = || {
        hag.sends(&format!("<iq type='set' id='q' to='{ROOM}'><query xmlns='urn:xmpp:mam:2'/></iq>"));
        let results: Vec<_> = std::iter::from_fn(|| hag.take_received()).map(|it| it.content).collect();
        String::from_utf8_lossy(&results.concat()).into_owned()
    };
    send_groupchat(&crone, "Thrice");
    assert!(hag.take_received().is_some_and(|expected| !String::from_utf8_lossy(&expected.content).contains("crone1")));
    let archive_xml = archive();
    assert!(
        archive_xml.contains("<item affiliation='owner' jid='crone1@example.com' role='moderator'/>"),
        "{archive_xml}"
    );
    configure(&crone, &[("whois", "moderators")]);
    world.forget_received();
    let archive_xml = archive();
    assert!(archive_xml.contains("Thrice") && !archive_xml.contains("crone1@example.com"), "{archive_xml}");
}

/// XEP-0313: only users who may join the room may read its archive.
#[test]
fn only_users_who_may_join_can_read_the_archive() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    send_groupchat(&crone, "Thrice");
    crone.sends(&format!(
        "<message type='groupchat' to='{ROOM}'><body>off the record</body><no-store xmlns='urn:xmpp:hints'/></message>"
    ));
    world.forget_received();
    let query = format!("<iq type='set' id='q' to='{ROOM}'><query xmlns='urn:xmpp:mam:2' queryid='f'/></iq>");
    hag.sends(&query);
    let result = hag.take_received().expect("a message").to_element().expect("XML");
    let result = String::from_utf8_lossy(&result.to_bytes("")).into_owned();
    assert!(result.contains("Thrice") && result.contains("coven@rooms.example.com/firstwitch"), "{result}");
    assert!(!result.contains("crone1@example.com"), "{result}");
    assert!(hag.take_received().is_some_and(|answer| answer.id.as_deref() == Some("q") && !answer.kind.is_error()));
    hag.receives_nothing();
    configure(&crone, &[("membersonly", "1")]);
    world.forget_received();
    hag.sends(&query);
    hag.receives(
        &error_stanza_xml("iq", "", "<query xmlns='urn:xmpp:mam:2' queryid='f'/>", "auth", "forbidden")
            .replace("<iq", "<iq id='q'"),
    );
}

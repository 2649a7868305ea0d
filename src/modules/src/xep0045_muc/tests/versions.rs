//! Tests of XEP-0463: a joiner receives the changes to the affiliation list.

use vesta_engine::testing::Actor;

use super::{ROOM, THIRD_WITCH, room_with_occupants, world};

fn join_and_leave(actor: &Actor<'_>, since: &str) -> Vec<String> {
    actor.sends(&format!(
        "<presence to='{ROOM}/hecate'><x xmlns='http://jabber.org/protocol/muc'><mav xmlns='urn:xmpp:muc:affiliations:1'{since}/></x></presence>"
    ));
    let to_xml = |it: vesta_xmpp::Envelope| it.to_element().expect("XML").to_bytes("");
    let received = std::iter::from_fn(|| actor.take_received())
        .map(|it| String::from_utf8_lossy(&to_xml(it)).into_owned())
        .collect();
    actor.sends(&format!("<presence to='{ROOM}/hecate' type='unavailable'/>"));
    while actor.take_received().is_some() {}
    received
}

fn list_version(received: &str) -> String {
    let (_, rest) = received.split_once("until='").unwrap_or_else(|| panic!("there is no version: {received}"));
    rest.split('\'').next().unwrap_or_default().to_owned()
}

#[test]
fn known_affiliation_version_returns_only_changes() {
    let world = world();
    let (crone, [_hag]) = room_with_occupants(&world, &[("persistentroom", "1"), ("whois", "anyone")], [THIRD_WITCH]);
    let set_affiliation = |jid: &str, affiliation: &str| {
        crone.sends(&format!(
            "<iq type='set' id='a' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'>\
             <item affiliation='{affiliation}' jid='{jid}'/></query></iq>"
        ));
    };
    set_affiliation("hecate@example.com", "admin");
    let hecate = world.connect_available("hecate@example.com/broom");
    let received = join_and_leave(&hecate, "");
    // §5.2.1: the list arrives before any presence.
    assert!(received[0].starts_with("<message") && received[0].contains("crone1@example.com"), "{received:?}");
    let version = list_version(&received[0]);
    assert!(received.iter().any(|it| it.contains("code='110'") && list_version(it) == version), "{received:?}");
    let again = join_and_leave(&hecate, &format!(" since='{version}'"));
    assert!(again[0].starts_with("<presence"), "nothing has changed: {again:?}");
    set_affiliation("hag66@example.com", "member");
    set_affiliation("macbeth@example.com", "outcast");
    let changed = join_and_leave(&hecate, &format!(" since='{version}'"));
    assert!(changed[0].contains(&format!("since='{version}'")), "{changed:?}");
    assert!(changed[0].contains("affiliation='member' jid='hag66@example.com'"), "{changed:?}");
    assert!(!changed[0].contains("crone1@example.com"), "{changed:?}");
    // A new leader knows the affiliation list's current version, but not the earlier changes.
    let version = list_version(&changed[0]);
    world.forget_caches();
    assert!(join_and_leave(&hecate, &format!(" since='{version}'"))[0].starts_with("<presence"));
    assert!(join_and_leave(&hecate, " since='heard of nowhere'")[0].contains("crone1@example.com"));
}

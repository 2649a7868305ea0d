//! Tests of XEP-0463: a joiner receives the changes to the affiliation list.

use vesta_engine::testing::Actor;

use super::{HAG, ROOM, coven, world};

fn enter(who: &Actor<'_>, since: &str) -> Vec<String> {
    who.sends(&format!(
        "<presence to='{ROOM}/hecate'><x xmlns='http://jabber.org/protocol/muc'><mav xmlns='urn:xmpp:muc:affiliations:1'{since}/></x></presence>"
    ));
    let written = |it: vesta_xmpp::Envelope| it.to_element().expect("XML").to_bytes("");
    let told =
        std::iter::from_fn(|| who.takes()).map(|it| String::from_utf8_lossy(&written(it)).into_owned()).collect();
    who.sends(&format!("<presence to='{ROOM}/hecate' type='unavailable'/>"));
    while who.takes().is_some() {}
    told
}

fn until(told: &str) -> String {
    let (_, rest) = told.split_once("until='").unwrap_or_else(|| panic!("there is no version: {told}"));
    rest.split('\'').next().unwrap_or_default().to_owned()
}

#[test]
fn known_affiliation_version_returns_only_changes() {
    let world = world();
    let (crone, [_hag]) = coven(&world, &[("persistentroom", "1"), ("whois", "anyone")], [HAG]);
    let make = |jid: &str, affiliation: &str| {
        crone.sends(&format!(
            "<iq type='set' id='a' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'>\
             <item affiliation='{affiliation}' jid='{jid}'/></query></iq>"
        ));
    };
    make("hecate@example.com", "admin");
    let hecate = world.online("hecate@example.com/broom");
    let told = enter(&hecate, "");
    // §5.2.1: the list arrives before any presence.
    assert!(told[0].starts_with("<message") && told[0].contains("crone1@example.com"), "{told:?}");
    let version = until(&told[0]);
    assert!(told.iter().any(|it| it.contains("code='110'") && until(it) == version), "{told:?}");
    let again = enter(&hecate, &format!(" since='{version}'"));
    assert!(again[0].starts_with("<presence"), "nothing has changed: {again:?}");
    make("hag66@example.com", "member");
    make("macbeth@example.com", "outcast");
    let changed = enter(&hecate, &format!(" since='{version}'"));
    assert!(changed[0].contains(&format!("since='{version}'")), "{changed:?}");
    assert!(changed[0].contains("affiliation='member' jid='hag66@example.com'"), "{changed:?}");
    assert!(!changed[0].contains("crone1@example.com"), "{changed:?}");
    // A new leader knows the current version, but not the earlier changes.
    let version = until(&changed[0]);
    world.forget_caches();
    assert!(enter(&hecate, &format!(" since='{version}'"))[0].starts_with("<presence"));
    assert!(enter(&hecate, " since='heard of nowhere'")[0].contains("crone1@example.com"));
}

//! Tests of one account that is in a room with two devices, under one nickname or under two.

use std::sync::Arc;

use vesta_engine::testing::{Actor, World};
use vesta_xmpp::BareJid;
use vesta_xmpp::payload::stanza_id::StanzaId;

use super::extensions::remaining_xml;
use super::{Config, ROOM, join, room_with_occupants, rooms_module, send_groupchat, unavailable_presence};
use crate::xep0054_vcard::VCards;
use crate::xep0280_carbons::Carbons;
use crate::xep0313_archive::Archive;

const KIM: &str = "kim@example.com";
const ORIGIN_ID: &str = "<origin-id xmlns='urn:xmpp:sid:0' id='1'/>";

fn world() -> World {
    let archive = Archive::new(&Default::default());
    let vcards = VCards::new(&Default::default());
    World::new(vec![Arc::new(rooms_module(&Config::default())), Arc::new(archive), Arc::new(Carbons), Arc::new(vcards)])
}

/// Sets up a room, and returns its owner and Kim's phone and laptop. Both devices have carbons enabled.
fn room_with_two_devices<'w>(
    world: &'w World,
    config: &[(&str, &str)],
    laptop_nick: &str,
) -> (Actor<'w>, [Actor<'w>; 2]) {
    let (crone, devices) =
        room_with_occupants(world, config, [("kim@example.com/phone", "kim"), ("kim@example.com/laptop", laptop_nick)]);
    devices.iter().for_each(|device| device.sends("<iq type='set' id='c'><enable xmlns='urn:xmpp:carbons:2'/></iq>"));
    world.forget_received();
    (crone, devices)
}

fn send_private(actor: &Actor<'_>, nick: &str, content: &str) {
    actor.sends(&format!("<message type='chat' to='{ROOM}/{nick}'>{content}</message>"));
}

/// The archive ids of all messages that a device has received.
fn archive_ids(device: &Actor<'_>) -> Vec<String> {
    let messages = std::iter::from_fn(|| device.take_received()).map(|it| it.to_element().expect("XML"));
    messages.map(|message| StanzaId::from_stanza(&message, KIM).expect("the message is archived").id).collect()
}

fn archived_count(world: &World) -> usize {
    world.store().stored_messages(&BareJid::parse(KIM).expect("a JID")).len()
}

fn send_admin_change(owner: &Actor<'_>, item: &str) {
    owner.sends(&format!("<iq type='set' id='a' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'><item {item}/></query></iq>"));
}

#[test]
fn a_private_message_reaches_each_device_of_a_nickname_once_and_is_archived_once() {
    for (origin, is_store_slow) in [(ORIGIN_ID, false), (ORIGIN_ID, true), ("", false), ("", true)] {
        let world = world();
        let (crone, [phone, laptop]) = room_with_two_devices(&world, &[], "kim");
        if is_store_slow {
            world.pause_store_writes();
        }
        // Without an origin id, two identical messages are not treated as duplicates.
        for body in ["ok", if origin.is_empty() { "ok" } else { "bye" }] {
            send_private(&crone, "kim", &format!("<body>{body}</body>{origin}"));
        }
        world.resume_store_writes();
        let ids = archive_ids(&phone);
        assert!(ids.len() == 2 && ids[0] != ids[1], "{ids:?}");
        assert_eq!((archive_ids(&laptop), archived_count(&world)), (ids, 2));
    }
}

#[test]
fn a_retransmitted_private_message_reaches_no_device_twice() {
    for origin in [ORIGIN_ID, ""] {
        let world = world();
        let (crone, _) = room_with_two_devices(&world, &[], "kim");
        let message = format!("<message type='chat' to='{ROOM}/kim'><body>x</body>{origin}</message>");
        crone.sends(&message);
        world.forget_received();
        crone.sends_again(&message);
        world.forget_caches();
        crone.sends_again(&message);
        world.nobody_receives_anything();
        assert_eq!(archived_count(&world), 1);
    }
}

#[test]
fn a_private_message_to_one_of_two_nicknames_reaches_that_device() {
    let world = world();
    let (crone, [phone, laptop]) = room_with_two_devices(&world, &[], "kim2");
    for (nick, device) in [("kim", &phone), ("kim2", &laptop)] {
        send_private(&crone, nick, &format!("<body>x</body>{ORIGIN_ID}"));
        assert_eq!(archive_ids(device).len(), 1);
        world.nobody_receives_anything();
    }
}

#[test]
fn messages_subjects_and_bans_reach_both_devices_once() {
    for nick in ["kim", "kim2"] {
        let world = world();
        let (crone, devices) = room_with_two_devices(&world, &[], nick);
        let assert_each_receives_once =
            |text: &str| devices.iter().for_each(|it| assert_eq!(remaining_xml(it).matches(text).count(), 1, "{text}"));
        send_groupchat(&devices[0], "Hello");
        assert_each_receives_once("<body>Hello</body>");
        crone.sends(&format!("<message type='groupchat' to='{ROOM}'><subject>Fire</subject></message>"));
        assert_each_receives_once("<subject>Fire</subject>");
        send_admin_change(&crone, &format!("affiliation='member' jid='{KIM}'"));
        assert_each_receives_once("code='110'");
        send_admin_change(&crone, &format!("affiliation='outcast' jid='{KIM}'"));
        assert_each_receives_once("code='110'");
        devices.iter().for_each(|device| send_groupchat(device, "Still here?"));
        assert_each_receives_once("not-acceptable");
    }
}

#[test]
fn a_kick_removes_the_devices_of_that_nickname() {
    for (nick, is_laptop_kicked) in [("kim", true), ("kim2", false)] {
        let world = world();
        let (crone, [phone, laptop]) = room_with_two_devices(&world, &[], nick);
        send_admin_change(&crone, "nick='kim' role='none'");
        assert!(remaining_xml(&phone).contains("code='110'"));
        assert_eq!(remaining_xml(&laptop).contains("code='110'"), is_laptop_kicked);
    }
}

#[test]
fn occupant_stays_when_one_of_its_devices_leaves() {
    let world = world();
    let (crone, [phone, laptop]) = room_with_two_devices(&world, &[], "kim");
    phone.sends(&format!("<presence type='unavailable' to='{ROOM}/kim'/>"));
    phone.receives(&unavailable_presence("kim", "affiliation='none' jid='kim@example.com/phone' role='none'", &[110]));
    world.nobody_receives_anything();
    send_private(&crone, "kim", "<body>x</body>");
    assert_eq!((archive_ids(&phone).len(), archive_ids(&laptop).len()), (0, 1));
}

#[test]
fn a_nickname_change_moves_both_devices() {
    let world = world();
    let (crone, devices) = room_with_two_devices(&world, &[], "kim");
    join(&devices[0], "kimberly");
    devices.iter().for_each(|device| assert_eq!(remaining_xml(device).matches("code='303'").count(), 1));
    send_private(&crone, "kimberly", "<body>x</body>");
    assert_eq!(devices.map(|device| archive_ids(&device).len()), [1, 1]);
}

#[test]
fn vcard_response_comes_from_queried_nick_and_reaches_requesting_device() {
    let world = world();
    let (crone, [phone, laptop]) = room_with_two_devices(&world, &[], "kim2");
    let card = "<vCard xmlns='vcard-temp'><FN>Kim</FN></vCard>";
    phone.sends(&format!("<iq type='set' id='v'>{card}</iq>"));
    world.forget_received();
    for (requester, nick) in [(&crone, "kim"), (&crone, "kim2"), (&laptop, "kim")] {
        requester.sends(&format!("<iq type='get' id='v' to='{ROOM}/{nick}'><vCard xmlns='vcard-temp'/></iq>"));
        requester.receives(&format!("<iq type='result' id='v' from='{ROOM}/{nick}'>{card}</iq>"));
        world.nobody_receives_anything();
    }
}

#[test]
fn a_decline_reaches_every_device_of_the_inviter() {
    for nick in ["kim", "kim2"] {
        let world = world();
        let (_, devices) = room_with_two_devices(&world, &[("whois", "anyone")], nick);
        let hecate = world.connect_available("hecate@example.com/broom");
        hecate.sends(&format!(
            "<message to='{ROOM}'><x xmlns='http://jabber.org/protocol/muc#user'><decline to='{KIM}'/></x></message>"
        ));
        assert_eq!(devices.map(|device| remaining_xml(&device).matches("<decline").count()), [1, 1]);
    }
}

#[test]
fn a_device_can_change_to_the_nickname_of_the_accounts_other_device() {
    let world = world();
    let (crone, [phone, laptop]) = room_with_two_devices(&world, &[], "kim2");
    laptop.sends(&format!("<presence to='{ROOM}/kim'/>"));
    let received = remaining_xml(&laptop);
    assert!(received.contains("code='303'") && !received.contains("conflict"), "{received}");
    world.forget_caches();
    send_groupchat(&crone, "Welcome");
    for device in [&phone, &laptop] {
        assert!(remaining_xml(device).contains("Welcome"));
    }
    send_groupchat(&laptop, "Thanks");
    assert!(remaining_xml(&crone).contains(&format!("from='{ROOM}/kim'")));
}

#[test]
fn self_ping_to_missing_room_reports_not_joined() {
    let world = world();
    let kim = world.connect_available("kim@example.com/phone");
    for (to, condition) in [(format!("{ROOM}/kim"), "<not-acceptable"), (ROOM.into(), "<item-not-found")] {
        kim.sends(&format!("<iq type='get' id='p' to='{to}'><ping xmlns='urn:xmpp:ping'/></iq>"));
        assert!(remaining_xml(&kim).contains(condition), "{to}");
    }
}

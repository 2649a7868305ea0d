//! Transcript tests for the examples of XEP-0045 and related XEPs, with their shared helpers.

mod administration;
mod archive;
mod commands;
mod devices;
mod extensions;
pub(crate) mod groups;
mod hats;
mod invitations;
mod lists;
mod options;
mod presence;
mod registration;
mod removal;
mod subscriptions;
mod versions;

use std::sync::Arc;

use vesta_engine::testing::{Actor, World};

use super::{Config, Creation, MucService};

const ROOM: &str = "coven@rooms.example.com";

fn rooms_module(config: &Config) -> MucService {
    MucService::new(config, &crate::xep0313_archive::Config::default())
}

fn world() -> World {
    World::new(vec![Arc::new(rooms_module(&Config::default()))])
}

/// Builds the `muc#user` element of a room's presence, with an `<item/>` and status codes.
fn muc_user_xml(item: &str, codes: &[u16]) -> String {
    let codes: String = codes.iter().map(|code| format!("<status code='{code}'/>")).collect();
    format!("<x xmlns='http://jabber.org/protocol/muc#user'><item {item}/>{codes}</x>")
}

fn available_presence(nick: &str, item: &str, codes: &[u16]) -> String {
    format!("<presence from='{ROOM}/{nick}'>{}{OCCUPANT_ID}</presence>", muc_user_xml(item, codes))
}

fn unavailable_presence(nick: &str, item: &str, codes: &[u16]) -> String {
    format!("<presence from='{ROOM}/{nick}' type='unavailable'>{}{OCCUPANT_ID}</presence>", muc_user_xml(item, codes))
}

/// Adds the list version (XEP-0463) that a stanza carries when it announces an affiliation change.
fn with_list_version(stanza: &str) -> String {
    stanza.replace("<item", "<mav xmlns='urn:xmpp:muc:affiliations:1' since='*' until='*'/><item")
}

const OCCUPANT_ID: &str = "<occupant-id xmlns='urn:xmpp:occupant-id:0' id='*'/>";
const EMPTY_SUBJECT_MESSAGE: &str = "<message from='coven@rooms.example.com' type='groupchat'><subject/></message>";

fn join(actor: &Actor<'_>, nick: &str) {
    actor.sends(&format!("<presence to='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
}

/// Sends a groupchat message to the room.
fn send_groupchat(actor: &Actor<'_>, body: &str) {
    actor.sends(&format!("<message type='groupchat' to='{ROOM}'><body>{body}</body></message>"));
}

/// Submits the room's configuration form.
fn configure(actor: &Actor<'_>, fields: &[(&str, &str)]) {
    let field =
        |(name, value): &(&str, &str)| format!("<field var='muc#roomconfig_{name}'><value>{value}</value></field>");
    let fields: String = fields.iter().map(field).collect();
    actor.sends(&format!(
        "<iq type='set' id='c' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#owner'>\
         <x xmlns='jabber:x:data' type='submit'>{fields}</x></query></iq>"
    ));
}

fn error_stanza_xml(stanza_name: &str, nick: &str, content: &str, kind: &str, condition: &str) -> String {
    let resource = if nick.is_empty() { String::new() } else { format!("/{nick}") };
    format!(
        "<{stanza_name} from='{ROOM}{resource}' type='error'>{content}<error type='{kind}'>\
         <{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></{stanza_name}>"
    )
}

/// Sets up a room that `crone1@example.com` has created and `others` have joined. All received stanzas are discarded.
fn room_with_occupants<'w, const N: usize>(
    world: &'w World,
    config: &[(&str, &str)],
    others: [(&str, &str); N],
) -> (Actor<'w>, [Actor<'w>; N]) {
    let crone = world.connect_available("crone1@example.com/desktop");
    join(&crone, "firstwitch");
    configure(&crone, config);
    let others = others.map(|(jid, nick)| {
        let actor = world.connect_available(jid);
        join(&actor, nick);
        actor
    });
    world.forget_received();
    (crone, others)
}

const THIRD_WITCH: (&str, &str) = ("hag66@example.com/pda", "thirdwitch");
const SECOND_WITCH: (&str, &str) = ("wiccarocks@example.net/laptop", "secondwitch");

/// §10.1.2: joining a nonexistent room creates it, and an empty form unlocks it.
#[test]
fn joining_a_nonexistent_room_creates_an_instant_room() {
    let world = world();
    let crone = world.connect_available("crone1@example.com/desktop");
    let hag = world.connect_available("hag66@example.com/pda");
    join(&crone, "firstwitch");
    let item = "affiliation='owner' jid='crone1@example.com/desktop' role='moderator'";
    crone.receives(&available_presence("firstwitch", item, &[110, 170, 201]));
    crone.receives(EMPTY_SUBJECT_MESSAGE);
    // §10.1.3: nobody else may join while the room is locked.
    join(&hag, "thirdwitch");
    hag.receives(&error_stanza_xml(
        "presence",
        "thirdwitch",
        "<x xmlns='http://jabber.org/protocol/muc'/>",
        "cancel",
        "item-not-found",
    ));
    configure(&crone, &[]);
    crone.receives(&format!("<iq type='result' id='c' from='{ROOM}'/>"));
    join(&hag, "thirdwitch");
    // §7.2.2: the other occupants, then self-presence, then the subject. Only moderators see real JIDs.
    hag.receives(&available_presence("firstwitch", "affiliation='owner' role='moderator'", &[]));
    hag.receives(&available_presence(
        "thirdwitch",
        "affiliation='none' jid='hag66@example.com/pda' role='participant'",
        &[110, 170],
    ));
    hag.receives(EMPTY_SUBJECT_MESSAGE);
    crone.receives(&available_presence(
        "thirdwitch",
        "affiliation='none' jid='hag66@example.com/pda' role='participant'",
        &[],
    ));
    world.nobody_receives_anything();
}

/// §7.4: a groupchat message reaches all occupants, including its sender, in one order, and is stored for later
/// joiners.
#[test]
fn groupchat_message_reaches_all_occupants_and_later_joiners() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    hag.sends(&format!("<message type='groupchat' id='1' to='{ROOM}'><body>Harpier cries</body></message>"));
    let expected = format!(
        "<message from='{ROOM}/thirdwitch' type='groupchat' id='1'><body>Harpier cries</body>{OCCUPANT_ID}\
         <stanza-id xmlns='urn:xmpp:sid:0' by='{ROOM}' id='*'/>"
    );
    crone.receives(&format!("{expected}</message>"));
    hag.receives(&format!("{expected}</message>"));
    let wise = world.connect_available("wiccarocks@example.net/laptop");
    join(&wise, "secondwitch");
    wise.take_received();
    wise.take_received();
    wise.take_received();
    wise.receives(&format!("{expected}<delay xmlns='urn:xmpp:delay' from='{ROOM}' stamp='*'/></message>"));
    wise.receives(EMPTY_SUBJECT_MESSAGE);
    wise.receives_nothing();
}

/// P5: the occupants and the history survive a leader change.
#[test]
fn room_state_survives_a_leader_change() {
    let world = world();
    let (crone, [hag, wise]) = room_with_occupants(
        &world,
        &[("moderatedroom", "1"), ("roomname", "A Dark Cave")],
        [THIRD_WITCH, SECOND_WITCH],
    );
    send_groupchat(&crone, "Thrice");
    world.forget_received();
    world.forget_caches();
    hag.sends(&format!("<message type='groupchat' id='1' to='{ROOM}'><body>Harpier cries</body></message>"));
    hag.receives(
        &error_stanza_xml("message", "", "<body>Harpier cries</body>", "auth", "forbidden")
            .replace("<message", "<message id='1'"),
    );
    crone.sends(&format!("<message type='groupchat' id='2' to='{ROOM}'><body>Double</body></message>"));
    for user in [crone, hag, wise] {
        let stanza = user.take_received().expect("a message");
        assert_eq!(stanza.id.as_deref(), Some("2"));
    }
    let late_joiner = world.connect_available("hecate@example.com/broom");
    join(&late_joiner, "hecate");
    let received: Vec<_> = std::iter::from_fn(|| late_joiner.take_received()).collect();
    assert_eq!(received.len(), 3 + 1 + 2 + 1, "other occupants, self-presence, history, subject");
}

/// A temporary room and its history are deleted when the last occupant leaves.
#[test]
fn empty_room_is_destroyed_unless_persistent() {
    for (persistent, code) in [("0", &[110, 170, 201][..]), ("1", &[110, 170])] {
        let world = world();
        let (crone, []) = room_with_occupants(&world, &[("persistentroom", persistent)], []);
        crone.sends(&format!("<presence to='{ROOM}/firstwitch' type='unavailable'/>"));
        world.forget_received();
        join(&crone, "firstwitch");
        crone.receives(&available_presence(
            "firstwitch",
            "affiliation='owner' jid='crone1@example.com/desktop' role='moderator'",
            code,
        ));
    }
}

/// §10.1.3, §17.2: an unconfigured room is visible only to its owner.
#[test]
fn locked_room_is_visible_only_to_its_owner() {
    let world = world();
    let crone = world.connect_available("crone1@example.com/desktop");
    let hag = world.connect_available("hag66@example.com/pda");
    join(&crone, "firstwitch");
    world.forget_received();
    let disco_query = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
    let requests = [("message", "type='groupchat'", "<body>?</body>"), ("iq", "type='get'", disco_query)];
    for (name, attributes, content) in requests {
        hag.sends(&format!("<{name} {attributes} id='1' to='{ROOM}'>{content}</{name}>"));
        let refused = error_stanza_xml(name, "", content, "cancel", "item-not-found");
        hag.receives(&refused.replace(&format!("<{name} from"), &format!("<{name} id='1' from")));
    }
    crone.sends(&format!("<iq type='get' id='1' to='{ROOM}'>{disco_query}</iq>"));
    assert!(crone.take_received().is_some_and(|answer| !answer.kind.is_error()));
    world.nobody_receives_anything();
}

/// §10.1.3: an unconfigured room is destroyed when its creator leaves.
#[test]
fn unconfigured_room_is_destroyed_when_its_creator_leaves() {
    let world = world();
    let crone = world.connect_available("crone1@example.com/desktop");
    join(&crone, "firstwitch");
    world.forget_received();
    crone.sends(&format!("<presence to='{ROOM}/firstwitch' type='unavailable'/>"));
    crone.receives(&format!(
        "<presence from='{ROOM}/firstwitch' type='unavailable'><x xmlns='http://jabber.org/protocol/muc#user'>\
         <item affiliation='owner' jid='crone1@example.com/desktop' role='none'/><status code='110'/></x>{OCCUPANT_ID}</presence>"
    ));
    world.nobody_receives_anything();
}

/// §8.2, §9.1: a moderator kicks an occupant, and an admin bans one permanently.
#[test]
fn occupant_can_be_kicked_and_banned() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    let change = |item: &str| {
        format!(
            "<iq type='set' id='k' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'><item {item}><reason>Avaunt!</reason></item></query></iq>"
        )
    };
    let removed = |affiliation: &str, codes: &str| {
        format!(
            "<presence from='{ROOM}/thirdwitch' type='unavailable'><x xmlns='http://jabber.org/protocol/muc#user'>\
             <item affiliation='{affiliation}' jid='hag66@example.com/pda' role='none'><actor nick='firstwitch'/><reason>Avaunt!</reason></item>\
             {codes}</x>{OCCUPANT_ID}</presence>"
        )
    };
    hag.sends(&change("nick='firstwitch' role='none'"));
    hag.take_received().filter(|answer| answer.kind.is_error()).expect("an unprivileged occupant is refused");
    crone.sends(&change("nick='thirdwitch' role='none'"));
    crone.receives(&removed("none", "<status code='307'/>"));
    crone.receives(&format!("<iq type='result' id='k' from='{ROOM}'/>"));
    hag.receives(&removed("none", "<status code='110'/><status code='307'/>"));
    join(&hag, "thirdwitch");
    world.forget_received();
    crone.sends(&change("jid='hag66@example.com' affiliation='outcast'"));
    crone.receives(&with_list_version(&removed("outcast", "<status code='301'/>")));
    hag.receives(&with_list_version(&removed("outcast", "<status code='110'/><status code='301'/>")));
    join(&hag, "thirdwitch");
    hag.receives(&error_stanza_xml(
        "presence",
        "thirdwitch",
        "<x xmlns='http://jabber.org/protocol/muc'/>",
        "auth",
        "forbidden",
    ));
}

/// §7.5: a private message reaches one occupant, from the sender's occupant JID.
#[test]
fn private_message_reaches_only_the_addressed_occupant() {
    let world = world();
    let (_, [hag, wise]) = room_with_occupants(&world, &[], [THIRD_WITCH, SECOND_WITCH]);
    wise.sends(&format!(
        "<message type='chat' id='p' to='{ROOM}/thirdwitch'><body>I'll give thee a wind.</body></message>"
    ));
    hag.receives(&format!(
        "<message type='chat' id='p' from='{ROOM}/secondwitch'><body>I'll give thee a wind.</body>{OCCUPANT_ID}\
         <x xmlns='http://jabber.org/protocol/muc#user'/></message>"
    ));
    wise.sends(&format!("<message type='chat' id='p' to='{ROOM}/nobody'><body>?</body></message>"));
    let answer = wise.take_received().expect("an answer");
    assert!(answer.kind.is_error());
    let outsider = world.connect_available("hecate@example.com/broom");
    outsider.sends(&format!("<message type='chat' id='p' to='{ROOM}/thirdwitch'><body>?</body></message>"));
    outsider.receives(
        &error_stanza_xml("message", "thirdwitch", "<body>?</body>", "modify", "not-acceptable")
            .replace("<message", "<message id='p'"),
    );
    world.nobody_receives_anything();
}

/// T36: an occupant cannot impersonate the room or another occupant.
#[test]
fn forged_room_elements_are_stripped_from_messages() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[("enablelogging", "0")], [THIRD_WITCH]);
    hag.sends(&format!(
        "<message type='groupchat' to='{ROOM}'><body>!</body><occupant-id xmlns='urn:xmpp:occupant-id:0' id='stolen'/>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='{ROOM}' id='forged'/>\
         <x xmlns='http://jabber.org/protocol/muc#user'><status code='307'/></x></message>"
    ));
    crone
        .receives(&format!("<message from='{ROOM}/thirdwitch' type='groupchat'><body>!</body>{OCCUPANT_ID}</message>"));
}

/// §4.2: everybody may speak in an unmoderated room. §5.1.3: an assigned role survives an affiliation change.
#[test]
fn roles_follow_room_moderation_and_survive_affiliation_changes() {
    let world = world();
    let (crone, [hag, wise]) = room_with_occupants(&world, &[("moderatedroom", "1")], [THIRD_WITCH, SECOND_WITCH]);
    let admin_change = |item: &str| {
        crone.sends(&format!(
            "<iq type='set' id='a' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'><item {item}/></query></iq>"
        ));
    };
    admin_change("nick='secondwitch' role='moderator'");
    admin_change("jid='wiccarocks@example.net' affiliation='member'");
    configure(&crone, &[("moderatedroom", "0")]);
    world.forget_received();
    send_groupchat(&hag, "At last!");
    assert!(hag.take_received().is_some_and(|expected| !expected.kind.is_error()));
    wise.sends(&format!(
        "<iq type='set' id='k' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'><item nick='thirdwitch' role='none'/></query></iq>"
    ));
    assert!(std::iter::from_fn(|| wise.take_received()).all(|answer| !answer.kind.is_error()), "still a moderator");
}

/// §7.13: a visitor requests voice, and a moderator grants it.
#[test]
fn visitor_requests_voice_and_moderator_grants_it() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[("moderatedroom", "1")], [THIRD_WITCH]);
    let form = |kind: &str, allow: &str| {
        format!(
            "<x xmlns='jabber:x:data' type='{kind}'><field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#request</value></field>\
             <field var='muc#role'><value>participant</value></field>{allow}</x>"
        )
    };
    hag.sends(&format!("<message to='{ROOM}'>{}</message>", form("submit", "")));
    let request = crone.take_received().expect("the moderators are asked").to_element().expect("XML");
    assert!(String::from_utf8_lossy(&request.to_bytes("")).contains("muc#request_allow"));
    let allow = "<field var='muc#roomnick'><value>thirdwitch</value></field><field var='muc#request_allow'><value>true</value></field>";
    crone.sends(&format!("<message to='{ROOM}'>{}</message>", form("submit", allow)));
    let item = "affiliation='none' jid='hag66@example.com/pda' role='participant'";
    crone.receives(&available_presence("thirdwitch", item, &[]));
    hag.receives(&available_presence("thirdwitch", item, &[110]));
}

/// §8.1: only moderators may set the subject, and later joiners receive it.
#[test]
fn moderator_sets_subject_and_later_joiners_receive_it() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    let subject = format!("<message type='groupchat' to='{ROOM}'><subject>Fire Burn</subject></message>");
    hag.sends(&subject);
    hag.receives(&error_stanza_xml("message", "", "<subject>Fire Burn</subject>", "auth", "forbidden"));
    crone.sends(&subject);
    world.forget_received();
    world.forget_caches();
    let wise = world.connect_available("wiccarocks@example.net/laptop");
    join(&wise, "secondwitch");
    let last = std::iter::from_fn(|| wise.take_received()).last().expect("the subject");
    let last = last.to_element().expect("XML");
    assert_eq!(last.child("jabber:client", "subject").map(|it| it.text()), Some("Fire Burn".into()));
}

/// §8.1: a message with a thread is an ordinary message, even if it has a subject.
#[test]
fn a_message_with_a_thread_does_not_change_the_subject() {
    let world = world();
    let (_, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    hag.sends(&format!("<message type='groupchat' to='{ROOM}'><subject>Toads</subject><thread>t</thread></message>"));
    assert!(hag.take_received().is_some_and(|it| !it.kind.is_error()), "accepted as an ordinary message");
    let wise = world.connect_available(SECOND_WITCH.0);
    join(&wise, "secondwitch");
    assert!(std::iter::from_fn(|| wise.take_received()).last().is_some_and(|it| it.content == "<subject/>".as_bytes()));
}

/// §10.9: the room is destroyed, and all occupants receive the alternate venue.
#[test]
fn owner_destroys_the_room() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[("persistentroom", "1")], [THIRD_WITCH]);
    let destroy = "<destroy jid='heath@rooms.example.com'><reason>Macbeth doth come.</reason></destroy>";
    let iq = format!(
        "<iq type='set' id='d' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#owner'>{destroy}</query></iq>"
    );
    hag.sends(&iq);
    hag.take_received().filter(|answer| answer.kind.is_error()).expect("an unprivileged occupant is refused");
    crone.sends(&iq);
    hag.receives(&format!(
        "<presence from='{ROOM}/thirdwitch' type='unavailable'><x xmlns='http://jabber.org/protocol/muc#user'>\
         <item affiliation='none' jid='hag66@example.com/pda' role='none'/>{destroy}<status code='110'/></x>{OCCUPANT_ID}</presence>"
    ));
    crone.take_received();
    crone.receives(&format!("<iq type='result' id='d' from='{ROOM}'/>"));
    hag.sends(&format!("<message type='groupchat' id='1' to='{ROOM}'><body>?</body></message>"));
    hag.receives(
        &error_stanza_xml("message", "", "<body>?</body>", "cancel", "item-not-found")
            .replace("<message", "<message id='1'"),
    );
}

/// §17.4: a request to an occupant, and its answer.
#[test]
fn iqs_are_relayed_between_occupants() {
    let world = world();
    let (_, [hag, wise]) = room_with_occupants(&world, &[], [THIRD_WITCH, SECOND_WITCH]);
    hag.sends(&format!("<iq type='get' id='v' to='{ROOM}/secondwitch'><query xmlns='jabber:iq:version'/></iq>"));
    let request = wise.take_received().expect("the request");
    assert_eq!(request.from.as_ref().map(|from| from.as_str()), Some("coven@rooms.example.com/thirdwitch"));
    let id = request.id.as_deref().unwrap_or_default();
    wise.sends(&format!("<iq type='result' id='{id}' to='{ROOM}/thirdwitch'/>"));
    hag.receives(&format!("<iq type='result' id='v' from='{ROOM}/secondwitch'/>"));
    // §6.6: non-occupants may not query occupants.
    let discovery = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
    let outsider = world.connect_available("hecate@example.com/broom");
    outsider.sends(&format!("<iq type='get' id='d' to='{ROOM}/secondwitch'>{discovery}</iq>"));
    let refused =
        error_stanza_xml("iq", "secondwitch", discovery, "modify", "bad-request").replace("<iq", "<iq id='d'");
    outsider.receives(&refused);
    world.nobody_receives_anything();
}

/// If the store fails to write a message, the sender gets an error, no occupant receives it, and the room keeps
/// working. A retry is delivered.
#[test]
fn message_that_cannot_be_stored_is_bounced_and_not_broadcast() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    world.pause_store_writes();
    let message = format!(
        "<message type='groupchat' id='1' to='{ROOM}'><body>Harpier cries</body><origin-id xmlns='urn:xmpp:sid:0' id='o1'/></message>"
    );
    hag.sends(&message);
    hag.sends(&format!("<presence to='{ROOM}/thirdwitch'><show>away</show></presence>"));
    world.nobody_receives_anything();
    world.store().set_unavailable(true);
    world.resume_store_writes();
    world.store().set_unavailable(false);
    assert!(hag.take_received().is_some_and(|answer| answer.kind.is_error()));
    crone.take_received().filter(|it| !it.kind.is_error()).expect("the presence is still broadcast");
    hag.take_received();
    world.nobody_receives_anything();
    hag.sends(&message);
    assert!(crone.take_received().is_some(), "the retry is not dropped as a duplicate");
}

#[test]
fn bounced_message_whose_commit_succeeded_reaches_nobody() {
    let world = world();
    let (crone, [hag]) = room_with_occupants(&world, &[], [THIRD_WITCH]);
    let late = world.connect_available("hecate@example.com/broom");
    world.pause_store_writes();
    send_groupchat(&hag, "bounced");
    world.store().lose_responses();
    world.resume_store_writes();
    assert!(hag.take_received().is_some_and(|answer| answer.kind.is_error()));
    send_groupchat(&hag, "next");
    join(&late, "hecate");
    for occupant in [hag, crone, late] {
        let received = crate::transcript::take_received_xml(&occupant).concat();
        assert!(received.contains(">next<") && !received.contains(">bounced<"), "{received}");
    }
}

/// §6: discovery lists the service and its public rooms.
#[test]
fn rooms_are_found_by_discovery() {
    let world =
        World::new(vec![Arc::new(crate::xep0030_disco::ServiceDiscovery), Arc::new(rooms_module(&Config::default()))]);
    let (crone, []) = room_with_occupants(&world, &[("roomname", "A Dark Cave")], []);
    let items = "<query xmlns='http://jabber.org/protocol/disco#items'/>";
    crone.sends(&format!("<iq type='get' id='1' to='example.com'>{items}</iq>"));
    crone.receives(
        "<iq type='result' id='1' from='example.com'><query xmlns='http://jabber.org/protocol/disco#items'>\
         <item jid='rooms.example.com' name='Rooms'/></query></iq>",
    );
    crone.sends(&format!("<iq type='get' id='2' to='rooms.example.com'>{items}</iq>"));
    crone.receives(&format!(
        "<iq type='result' id='2' from='rooms.example.com'><query xmlns='http://jabber.org/protocol/disco#items'>\
         <item jid='{ROOM}' name='A Dark Cave'/></query></iq>"
    ));
    configure(&crone, &[("publicroom", "0")]);
    world.forget_received();
    crone.sends(&format!("<iq type='get' id='3' to='rooms.example.com'>{items}</iq>"));
    crone.receives(&format!("<iq type='result' id='3' from='rooms.example.com'>{items}</iq>"));
    crone.sends(&format!(
        "<iq type='get' id='4' to='{ROOM}'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>"
    ));
    let info = crone.take_received().expect("an answer").to_element().expect("XML");
    let info = String::from_utf8_lossy(&info.to_bytes("")).into_owned();
    for feature in ["muc_hidden", "muc_temporary", "muc_open", "muc_unmoderated", "muc_semianonymous", "muc_unsecured"]
    {
        assert!(info.contains(&format!("'{feature}'")), "{feature} is not in {info}");
    }
}

#[test]
fn room_creation_follows_the_configured_policy() {
    for (creation, jid, is_allowed) in [
        (Creation::Local, "crone1@example.com/desktop", true),
        (Creation::Local, "wiccarocks@example.net/laptop", false),
        (Creation::Anyone, "wiccarocks@example.net/laptop", true),
        (Creation::Nobody, "crone1@example.com/desktop", false),
    ] {
        let world = World::new(vec![Arc::new(rooms_module(&Config { creation, ..Config::default() }))]);
        let user = world.connect_available(jid);
        join(&user, "witch");
        let answer = user.take_received().expect("an answer");
        assert_eq!(!answer.kind.is_error(), is_allowed, "{creation:?} {jid}");
    }
}

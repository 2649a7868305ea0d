//! Tests of personal eventing (PEP).

use vesta_engine::testing::{Actor, World};
use vesta_xmpp::ns;
use vesta_xmpp::sasl::{Hash, encode_base64};

use crate::transcript::{asks, between, form, gets, iq, received, users, world};

const JULIET: &str = "juliet@example.com";
const OK: &str = "'result'";
const NICK: &str = "http://jabber.org/protocol/nick";
const BOOKMARKS: &str = "urn:xmpp:bookmarks:1";
/// The SHA-1 of "abc".
const PHOTO_HASH: &str = "a9993e364706816aba3e25717850c26c9cd0d89d";
const CARD: &str =
    "<vCard xmlns='vcard-temp'><FN>Juliet</FN><PHOTO><TYPE>image/jpeg</TYPE><BINVAL>YW\nJj</BINVAL></PHOTO></vCard>";
const OLD_BOOKMARKS: &str = "<storage xmlns='storage:bookmarks'><url url='https://example.com/'/><conference jid='ball@rooms.example.com' autojoin='true'><nick>J</nick></conference></storage>";

fn pubsub(request: &str) -> String {
    format!("<pubsub xmlns='{}'>{request}</pubsub>", ns::PUBSUB)
}

fn publication(node: &str, id: &str, payload: &str, options: &str) -> String {
    pubsub(&format!(
        "<publish node='{node}'><item id='{id}'>{payload}</item></publish><publish-options>{}</publish-options>",
        form("pubsub#", options)
    ))
}

fn nick(name: &str, options: &str) -> String {
    publication(NICK, "current", &format!("<nick xmlns='{NICK}'>{name}</nick>"), options)
}

fn items(node: &str) -> String {
    pubsub(&format!("<items node='{node}'/>"))
}

fn private(content: &str) -> String {
    format!("<query xmlns='jabber:iq:private'>{content}</query>")
}

/// Sends presence whose hash says that the client wants `claimed`, and answers a query with `answered`. Returns the messages received.
fn advertise(actor: &Actor<'_>, claimed: &str, answered: &str) -> Vec<String> {
    let hash = encode_base64(&Hash::Sha1.of(format!("client/pc//<{claimed}+notify<").as_bytes()));
    actor.sends(&format!("<presence><c xmlns='{}' hash='sha-1' node='app' ver='{hash}'/></presence>", ns::CAPS));
    let mut all = received(actor);
    if let Some(query) = all.iter().find(|it| it.starts_with("<iq")) {
        let (id, to) = (between(query, " id='", '\''), between(query, " from='", '\''));
        let info = format!(
            "<query xmlns='{}'><identity category='client' type='pc'/><feature var='{answered}+notify'/></query>",
            ns::DISCO_INFO
        );
        actor.sends(&format!("<iq type='result' id='{id}' to='{to}'>{info}</iq>"));
        all.extend(received(actor));
    }
    all.retain(|it| it.starts_with("<message"));
    all
}

fn couple(world: &World) -> [Actor<'_>; 2] {
    world.befriend(JULIET, "romeo@example.com");
    users(world, ["juliet", "romeo"])
}

#[test]
fn only_interested_sessions_of_contacts_get_the_last_item_and_later_ones() {
    let world = world("");
    let ([juliet, romeo], [stranger]) = (couple(&world), users(&world, ["tybalt"]));
    let indifferent = world.online("romeo@example.com/other");
    asks(&juliet, "set", "", &nick("Jules", ""), OK);
    let last = advertise(&romeo, NICK, NICK);
    assert!(last.len() == 1 && last[0].contains("Jules") && last[0].contains("<delay"), "{last:?}");
    assert_eq!((advertise(&stranger, NICK, NICK).len(), advertise(&juliet, NICK, NICK).len()), (0, 1));
    assert_eq!(world.count("caps queried"), 1);
    assert!(advertise(&romeo, NICK, NICK).is_empty());
    world.forget_received();
    world.forget_caches();
    iq(&juliet, "set", "", &nick("Julie", ""));
    gets(&juliet, &[OK, "Julie"]);
    gets(&romeo, &["headline from='juliet@example.com' to='romeo@example.com/pc' Julie"]);
    indifferent.receives_nothing();
    stranger.receives_nothing();
}

#[test]
fn answer_that_does_not_match_its_hash_is_not_shared() {
    let world = world("");
    let ([juliet, romeo], [liar]) = (couple(&world), users(&world, ["tybalt"]));
    asks(&juliet, "set", "", &nick("Jules", ""), OK);
    advertise(&liar, NICK, "other");
    assert_eq!(advertise(&romeo, NICK, NICK).len(), 1);
    assert_eq!((world.count("caps queried"), world.count("caps unverified")), (2, 1));
}

#[test]
fn new_contact_gets_the_last_item_and_a_blocked_one_gets_nothing() {
    let world = world("");
    let [juliet, romeo] = users(&world, ["juliet", "romeo"]);
    asks(&juliet, "set", "", &nick("Jules", ""), OK);
    advertise(&romeo, NICK, NICK);
    romeo.sends(&format!("<presence type='subscribe' to='{JULIET}'/>"));
    juliet.sends("<presence type='subscribed' to='romeo@example.com'/>");
    assert_eq!(received(&romeo).iter().filter(|it| it.contains("Jules")).count(), 1);
    iq(&juliet, "set", "", "<block xmlns='urn:xmpp:blocking'><item jid='romeo@example.com'/></block>");
    world.forget_received();
    asks(&juliet, "set", "", &nick("Julie", ""), OK);
    romeo.receives_nothing();
}

#[test]
fn private_nodes_stay_private_and_open_ones_serve_strangers() {
    let world = world("");
    let ([juliet, romeo], [stranger]) = (couple(&world), users(&world, ["tybalt"]));
    advertise(&romeo, NICK, NICK);
    world.forget_received();
    asks(&juliet, "set", "", &nick("Secret", "access_model=whitelist persist_items=true"), OK);
    asks(&romeo, "get", JULIET, &items(NICK), "closed-node");
    asks(&juliet, "set", "", &nick("Public", "access_model=open"), "precondition-not-met");
    asks(&juliet, "set", "", &publication("keys", "1", "<key xmlns='x'/>", "access_model=open max_items=max"), OK);
    asks(&stranger, "get", JULIET, &items("keys"), "<key");
    asks(&stranger, "set", JULIET, &publication("keys", "1", "<forged xmlns='x'/>", ""), "forbidden");
    asks(&romeo, "get", JULIET, &format!("<query xmlns='{}'/>", ns::DISCO_ITEMS), "'keys' !nick");
}

#[test]
fn strangers_cannot_tell_whether_an_account_or_a_node_exists() {
    let world = world("");
    let [juliet, stranger] = users(&world, ["juliet", "tybalt"]);
    asks(&juliet, "set", "", &nick("Jules", ""), OK);
    asks(&juliet, "set", "", &publication("private", "1", "<x xmlns='x'/>", "access_model=whitelist"), OK);
    let requests = |node: &str| {
        let disco = |namespace| ("get", format!("<query xmlns='{namespace}' node='{node}'/>"));
        let subscribe = pubsub(&format!("<subscribe node='{node}' jid='tybalt@example.com'/>"));
        [
            ("get", items(node)),
            ("set", subscribe),
            ("set", publication(node, "1", "<x xmlns='x'/>", "")),
            disco(ns::DISCO_INFO),
            disco(ns::DISCO_ITEMS),
        ]
    };
    let answers = |to: &str, node| {
        requests(node).map(|(kind, request)| {
            // XEP-0030 §8 asks for an empty list.
            let pattern = if request.contains(ns::DISCO_ITEMS) { "'result' !jid=" } else { "'error'" };
            asks(&stranger, kind, to, &request, pattern).replace(to, "")
        })
    };
    for node in [NICK, "private", "absent"] {
        assert_eq!(answers(JULIET, node), answers("nobody@example.com", node));
    }
}

#[test]
fn full_node_of_private_data_refuses_instead_of_dropping_an_item() {
    let world = world("[pep.limits]\nitems_max = 1\nnodes_per_account = 1");
    let [juliet] = users(&world, ["juliet"]);
    asks(&juliet, "set", "", &publication("n", "1", "<x xmlns='x'/>", "max_items=max"), OK);
    asks(&juliet, "set", "", &publication("n", "2", "<x xmlns='x'/>", ""), "node-full");
    asks(&juliet, "set", "", &nick("Jules", ""), "max-nodes-exceeded");
    asks(&juliet, "get", "", &items("n"), "id='1' !id='2'");
}

#[test]
fn avatar_is_the_same_in_vcard_pep_and_presence() {
    let world = world("");
    let [juliet, romeo] = couple(&world);
    asks(&juliet, "set", "", CARD, OK);
    asks(&romeo, "get", JULIET, &items("urn:xmpp:avatar:metadata"), &format!("{PHOTO_HASH} bytes='3' image/jpeg"));
    asks(&romeo, "get", JULIET, &items("urn:xmpp:avatar:data"), "YWJj");
    let id = "b".repeat(40);
    asks(
        &juliet,
        "set",
        "",
        &publication("urn:xmpp:avatar:data", &id, "<data xmlns='urn:xmpp:avatar:data'>bmV3</data>", ""),
        OK,
    );
    let metadata =
        format!("<metadata xmlns='urn:xmpp:avatar:metadata'><info id='{id}' bytes='3' type='image/png'/></metadata>");
    asks(&juliet, "set", "", &publication("urn:xmpp:avatar:metadata", &id, &metadata, ""), OK);
    asks(&romeo, "get", JULIET, "<vCard xmlns='vcard-temp'/>", "<FN>Juliet bmV3 image/png !image/jpeg");
    juliet.sends("<presence/>");
    gets(&romeo, &[&format!("<photo>{id}<")]);
    world.forget_received();
    asks(&juliet, "set", "", "<vCard xmlns='vcard-temp'><FN>Juliet</FN></vCard>", OK);
    asks(&romeo, "get", JULIET, "<vCard xmlns='vcard-temp'/>", "<FN> !PHOTO");
    juliet.sends("<presence/>");
    gets(&romeo, &["<presence !<photo>"]);
}

#[test]
fn bookmarks_are_converted_both_ways() {
    let world = world("");
    let [juliet, romeo] = couple(&world);
    advertise(&juliet, BOOKMARKS, BOOKMARKS);
    world.forget_received();
    iq(&juliet, "set", "", &private(OLD_BOOKMARKS));
    gets(&juliet, &["<event id='ball@rooms.example.com' <nick>J", OK]);
    let conference =
        format!("<conference xmlns='{BOOKMARKS}' name='Tomb'><extensions><pin xmlns='x'/></extensions></conference>");
    iq(
        &juliet,
        "set",
        "",
        &publication(
            BOOKMARKS,
            "tomb@rooms.example.com",
            &conference,
            "max_items=max access_model=whitelist send_last_published_item=never",
        ),
    );
    iq(
        &juliet,
        "set",
        "",
        &pubsub(&format!("<retract node='{BOOKMARKS}' notify='1'><item id='ball@rooms.example.com'/></retract>")),
    );
    gets(&juliet, &[OK, "Tomb", OK, "<retract"]);
    let expected = "jid='tomb@rooms.example.com' <url !ball@";
    asks(&juliet, "get", "", &private("<storage xmlns='storage:bookmarks'/>"), expected);
    asks(&juliet, "get", "", &items("storage:bookmarks"), expected);
    iq(
        &juliet,
        "set",
        "",
        &private(
            "<storage xmlns='storage:bookmarks'><conference jid='tomb@rooms.example.com' name='Vault'/></storage>",
        ),
    );
    gets(&juliet, &["Vault <pin", OK]);
    asks(&romeo, "get", JULIET, &items(BOOKMARKS), "closed-node");
}

#[test]
fn photo_and_bookmarks_from_before_pep_appear_in_its_nodes() {
    let (old, new) = (world("pep.enabled = false"), world(""));
    let [before] = users(&old, ["juliet"]);
    asks(&before, "set", "", CARD, OK);
    asks(&before, "set", "", &private(OLD_BOOKMARKS), OK);
    new.copy_values(&old, JULIET);
    let [stranger] = users(&new, ["tybalt"]);
    asks(&stranger, "get", JULIET, &items("urn:xmpp:avatar:metadata"), PHOTO_HASH);
    asks(
        &new.online("juliet@example.com/pc"),
        "get",
        "",
        &items(BOOKMARKS),
        "id='ball@rooms.example.com' autojoin='true'",
    );
}

#[test]
fn displayed_marker_is_published_and_hidden_from_the_contact() {
    let world = world("");
    let [juliet, romeo] = couple(&world);
    let markers = "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/><displayed xmlns='urn:xmpp:mds:displayed:0'><stanza-id xmlns='urn:xmpp:sid:0' by='juliet@example.com' id='s1'/></displayed>";
    juliet.sends(&format!("<message type='chat' to='romeo@example.com'>{markers}</message>"));
    gets(&romeo, &["chat-markers !mds"]);
    asks(&juliet, "get", "", &items("urn:xmpp:mds:displayed:0"), "id='romeo@example.com' id='s1'");
}

#[test]
fn vcard4_requests_are_a_view_of_its_node() {
    let world = world("");
    let ([juliet, romeo], [stranger]) = (couple(&world), users(&world, ["tybalt"]));
    let card = |content| format!("<vcard xmlns='urn:ietf:params:xml:ns:vcard-4.0'>{content}</vcard>");
    asks(&juliet, "set", "", &card("<fn><text>Capulet</text></fn>"), OK);
    asks(&romeo, "get", JULIET, &items("urn:xmpp:vcard4"), "Capulet");
    asks(&romeo, "get", JULIET, &card(""), "Capulet");
    asks(&stranger, "get", JULIET, &card(""), "result !Capulet");
}

#[test]
fn server_answers_for_the_node_of_its_own_capabilities() {
    let world = world("");
    let [juliet] = users(&world, ["juliet"]);
    let features = String::from_utf8_lossy(&world.engine().stream_features("example.com")).replace('"', "'");
    let hash = between(&features, "ver='", '\'');
    asks(
        &juliet,
        "get",
        "example.com",
        &format!("<query xmlns='{}' node='urn:vesta:server#{hash}'/>", ns::DISCO_INFO),
        "result urn:xmpp:blocking",
    );
}

fn publish_avatar(actor: &Actor<'_>, image: &[u8]) -> String {
    let id = crate::entity::hex(&Hash::Sha1.of(image));
    let data = format!("<data xmlns='urn:xmpp:avatar:data'>{}</data>", encode_base64(image));
    let metadata = format!("<metadata xmlns='urn:xmpp:avatar:metadata'><info id='{id}' type='image/png'/></metadata>");
    asks(actor, "set", "", &publication("urn:xmpp:avatar:data", &id, &data, ""), OK);
    asks(actor, "set", "", &publication("urn:xmpp:avatar:metadata", &id, &metadata, ""), OK);
    id
}

#[test]
fn an_avatar_without_options_shows_in_rooms_and_not_to_other_strangers() {
    let world = world("");
    let ([juliet, stranger], room) = (users(&world, ["juliet", "stranger"]), "ball@rooms.example.com");
    let (id, card) = (publish_avatar(&juliet, b"abc"), "<vCard xmlns='vcard-temp'/>");
    juliet.sends(&format!("<presence to='{room}/J'><x xmlns='{}'/></presence>", ns::MUC));
    iq(&juliet, "set", room, &format!("<query xmlns='{}'>{}</query>", ns::MUC_OWNER, form("", "")));
    stranger.sends(&format!("<presence to='{room}/S'><x xmlns='{}'/></presence>", ns::MUC));
    assert!(received(&stranger).concat().contains(&format!("<photo>{id}<")));
    asks(&stranger, "get", &format!("{room}/J"), card, "YWJj");
    asks(&stranger, "get", JULIET, card, "!YWJj");
}

#[test]
fn a_vcard_can_be_saved_as_it_was_read_beside_a_large_avatar() {
    let world = world("");
    let [juliet] = users(&world, ["juliet"]);
    publish_avatar(&juliet, &[7; 100 << 10]);
    let read = asks(&juliet, "get", "", "<vCard xmlns='vcard-temp'/>", "<PHOTO>");
    let card = read[read.find("<vCard").unwrap()..].replace("</vCard></iq>", "<FN>Juliet</FN></vCard>");
    asks(&juliet, "set", "", &card, OK);
    asks(&juliet, "get", "", "<vCard xmlns='vcard-temp'/>", "<FN>Juliet <BINVAL>BwcH");
    asks(&juliet, "set", "", &card.replacen("BwcH", "AAAA", 1), "policy-violation");
}

#[test]
fn each_form_of_a_bookmark_keeps_what_the_other_does_not_know() {
    let world = world("");
    let [juliet] = users(&world, ["juliet"]);
    let native = |name: &str| {
        let extensions = "<extensions><pin xmlns='x'/><mute xmlns='y'/></extensions>";
        let conference = format!("<conference xmlns='{BOOKMARKS}' name='{name}'>{extensions}</conference>");
        publication(BOOKMARKS, "tomb@rooms.example.com", &conference, "")
    };
    asks(&juliet, "set", "", &native("Tomb"), OK);
    let saved = "<conference jid='tomb@rooms.example.com' name='Tomb' minimize='1'><print_status>all</print_status><pin xmlns='x'/></conference>";
    asks(&juliet, "set", "", &private(&format!("<storage xmlns='storage:bookmarks'>{saved}</storage>")), OK);
    asks(&juliet, "get", "", &items(BOOKMARKS), "<extensions><pin xmlns='x'/><mute xmlns='y'/></extensions>");
    asks(&juliet, "set", "", &native("Vault"), OK);
    asks(
        &juliet,
        "get",
        "",
        &private("<storage xmlns='storage:bookmarks'/>"),
        "Vault minimize='1' <print_status>all <pin <mute",
    );
}

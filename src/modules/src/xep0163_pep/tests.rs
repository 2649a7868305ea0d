//! Tests of personal eventing (PEP).

use vesta_engine::testing::{Actor, World};
use vesta_xmpp::ns;
use vesta_xmpp::sasl::{Hash, encode_base64};

use crate::groups::Sharing;
use crate::groups::tests::{add_members, create_group};
use crate::transcript::{
    assert_iq_response, assert_receives, form_xml, online_users, send_iq, take_received_xml, text_between, world,
};

const JULIET: &str = "juliet@example.com";
const IQ_RESULT_PATTERN: &str = "'result'";
const NICK_NODE: &str = "http://jabber.org/protocol/nick";
const BOOKMARKS_NODE: &str = "urn:xmpp:bookmarks:1";
/// The SHA-1 of "abc".
const PHOTO_HASH: &str = "a9993e364706816aba3e25717850c26c9cd0d89d";
const CARD: &str =
    "<vCard xmlns='vcard-temp'><FN>Juliet</FN><PHOTO><TYPE>image/jpeg</TYPE><BINVAL>YW\nJj</BINVAL></PHOTO></vCard>";
const OLD_BOOKMARKS: &str = "<storage xmlns='storage:bookmarks'><url url='https://example.com/'/><conference jid='ball@rooms.example.com' autojoin='true'><nick>J</nick></conference></storage>";

pub(crate) fn wrap_in_pubsub(request: &str) -> String {
    format!("<pubsub xmlns='{}'>{request}</pubsub>", ns::PUBSUB)
}

pub(crate) fn publish_xml(node: &str, id: &str, payload: &str, options: &str) -> String {
    wrap_in_pubsub(&format!(
        "<publish node='{node}'><item id='{id}'>{payload}</item></publish><publish-options>{}</publish-options>",
        form_xml("pubsub#", options)
    ))
}

fn nick_publication(name: &str, options: &str) -> String {
    publish_xml(NICK_NODE, "current", &format!("<nick xmlns='{NICK_NODE}'>{name}</nick>"), options)
}

pub(crate) fn items_request(node: &str) -> String {
    wrap_in_pubsub(&format!("<items node='{node}'/>"))
}

pub(crate) fn private_storage_query(content: &str) -> String {
    format!("<query xmlns='jabber:iq:private'>{content}</query>")
}

/// Sends presence whose caps hash says that the client wants the node `claimed`, and answers the server's disco#info
/// query with the node `answered`. Returns the messages received.
pub(crate) fn advertise_caps(actor: &Actor<'_>, claimed: &str, answered: &str) -> Vec<String> {
    let hash = encode_base64(&Hash::Sha1.compute_digest(format!("client/pc//<{claimed}+notify<").as_bytes()));
    actor.sends(&format!("<presence><c xmlns='{}' hash='sha-1' node='app' ver='{hash}'/></presence>", ns::CAPS));
    let mut all = take_received_xml(actor);
    if let Some(query) = all.iter().find(|it| it.starts_with("<iq")) {
        let id = text_between(query, " id='", '\'');
        let to = text_between(query, " from='", '\'');
        let info = format!(
            "<query xmlns='{}'><identity category='client' type='pc'/><feature var='{answered}+notify'/></query>",
            ns::DISCO_INFO
        );
        actor.sends(&format!("<iq type='result' id='{id}' to='{to}'>{info}</iq>"));
        all.extend(take_received_xml(actor));
    }
    all.retain(|it| it.starts_with("<message"));
    all
}

fn mutual_contacts(world: &World) -> [Actor<'_>; 2] {
    world.befriend(JULIET, "romeo@example.com");
    online_users(world, ["juliet", "romeo"])
}

#[test]
fn only_interested_sessions_of_contacts_get_the_last_item_and_later_ones() {
    let world = world("");
    let [juliet, romeo] = mutual_contacts(&world);
    let [stranger] = online_users(&world, ["tybalt"]);
    let uninterested = world.connect_available("romeo@example.com/other");
    assert_iq_response(&juliet, "set", "", &nick_publication("Jules", ""), IQ_RESULT_PATTERN);
    let last = advertise_caps(&romeo, NICK_NODE, NICK_NODE);
    assert!(last.len() == 1 && last[0].contains("Jules") && last[0].contains("<delay"), "{last:?}");
    assert_eq!(
        (advertise_caps(&stranger, NICK_NODE, NICK_NODE).len(), advertise_caps(&juliet, NICK_NODE, NICK_NODE).len()),
        (0, 1)
    );
    assert_eq!(world.counter_value("caps queried"), 1);
    assert!(advertise_caps(&romeo, NICK_NODE, NICK_NODE).is_empty());
    world.forget_received();
    world.forget_caches();
    send_iq(&juliet, "set", "", &nick_publication("Julie", ""));
    assert_receives(&juliet, &[IQ_RESULT_PATTERN, "Julie"]);
    assert_receives(&romeo, &["headline from='juliet@example.com' to='romeo@example.com/pc' Julie"]);
    uninterested.receives_nothing();
    stranger.receives_nothing();
}

#[test]
fn caps_answer_with_wrong_hash_is_not_cached_for_other_clients() {
    let world = world("");
    let [juliet, romeo] = mutual_contacts(&world);
    let [liar] = online_users(&world, ["tybalt"]);
    assert_iq_response(&juliet, "set", "", &nick_publication("Jules", ""), IQ_RESULT_PATTERN);
    advertise_caps(&liar, NICK_NODE, "other");
    assert_eq!(advertise_caps(&romeo, NICK_NODE, NICK_NODE).len(), 1);
    assert_eq!((world.counter_value("caps queried"), world.counter_value("caps unverified")), (2, 1));
}

#[test]
fn new_contact_gets_the_last_item_and_a_blocked_one_gets_nothing() {
    let world = world("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    assert_iq_response(&juliet, "set", "", &nick_publication("Jules", ""), IQ_RESULT_PATTERN);
    advertise_caps(&romeo, NICK_NODE, NICK_NODE);
    romeo.sends(&format!("<presence type='subscribe' to='{JULIET}'/>"));
    juliet.sends("<presence type='subscribed' to='romeo@example.com'/>");
    assert_eq!(take_received_xml(&romeo).iter().filter(|it| it.contains("Jules")).count(), 1);
    send_iq(&juliet, "set", "", "<block xmlns='urn:xmpp:blocking'><item jid='romeo@example.com'/></block>");
    world.forget_received();
    assert_iq_response(&juliet, "set", "", &nick_publication("Julie", ""), IQ_RESULT_PATTERN);
    romeo.receives_nothing();
}

#[test]
fn whitelist_nodes_refuse_contacts_and_open_nodes_serve_strangers() {
    let world = world("");
    let [juliet, romeo] = mutual_contacts(&world);
    let [stranger] = online_users(&world, ["tybalt"]);
    advertise_caps(&romeo, NICK_NODE, NICK_NODE);
    world.forget_received();
    let payload = nick_publication("Secret", "access_model=whitelist persist_items=true");
    assert_iq_response(&juliet, "set", "", &payload, IQ_RESULT_PATTERN);
    assert_iq_response(&romeo, "get", JULIET, &items_request(NICK_NODE), "closed-node");
    assert_iq_response(&juliet, "set", "", &nick_publication("Public", "access_model=open"), "precondition-not-met");
    let payload = publish_xml("keys", "1", "<key xmlns='x'/>", "access_model=open max_items=max");
    assert_iq_response(&juliet, "set", "", &payload, IQ_RESULT_PATTERN);
    assert_iq_response(&stranger, "get", JULIET, &items_request("keys"), "<key");
    assert_iq_response(&stranger, "set", JULIET, &publish_xml("keys", "1", "<forged xmlns='x'/>", ""), "forbidden");
    assert_iq_response(&romeo, "get", JULIET, &format!("<query xmlns='{}'/>", ns::DISCO_ITEMS), "'keys' !nick");
}

#[test]
fn strangers_cannot_tell_whether_an_account_or_a_node_exists() {
    let world = world("");
    let [juliet, stranger] = online_users(&world, ["juliet", "tybalt"]);
    assert_iq_response(&juliet, "set", "", &nick_publication("Jules", ""), IQ_RESULT_PATTERN);
    let payload = publish_xml("private", "1", "<x xmlns='x'/>", "access_model=whitelist");
    assert_iq_response(&juliet, "set", "", &payload, IQ_RESULT_PATTERN);
    let requests = |node: &str| {
        let disco = |namespace| ("get", format!("<query xmlns='{namespace}' node='{node}'/>"));
        let subscribe = wrap_in_pubsub(&format!("<subscribe node='{node}' jid='tybalt@example.com'/>"));
        [
            ("get", items_request(node)),
            ("set", subscribe),
            ("set", publish_xml(node, "1", "<x xmlns='x'/>", "")),
            disco(ns::DISCO_INFO),
            disco(ns::DISCO_ITEMS),
        ]
    };
    let answers = |to: &str, node| {
        requests(node).map(|(kind, request)| {
            // XEP-0030 §8 asks for an empty list.
            let pattern = if request.contains(ns::DISCO_ITEMS) { "'result' !jid=" } else { "'error'" };
            assert_iq_response(&stranger, kind, to, &request, pattern).replace(to, "")
        })
    };
    for node in [NICK_NODE, "private", "absent"] {
        assert_eq!(answers(JULIET, node), answers("nobody@example.com", node));
    }
}

#[test]
fn full_node_of_private_data_refuses_instead_of_dropping_an_item() {
    let world = world("[pep.limits]\nitems_max = 1\nnodes_per_account = 1");
    let [juliet] = online_users(&world, ["juliet"]);
    let payload = publish_xml("n", "1", "<x xmlns='x'/>", "max_items=max");
    assert_iq_response(&juliet, "set", "", &payload, IQ_RESULT_PATTERN);
    assert_iq_response(&juliet, "set", "", &publish_xml("n", "2", "<x xmlns='x'/>", ""), "node-full");
    assert_iq_response(&juliet, "set", "", &publish_xml("other", "1", "<x xmlns='x'/>", ""), "max-nodes-exceeded");
    assert_iq_response(&juliet, "get", "", &items_request("n"), "id='1' !id='2'");
}

#[test]
fn posts_that_use_up_a_quota_leave_room_for_keys_and_bookmarks() {
    for limit in ["nodes_per_account = 8", "bytes_max = 20000"] {
        let world = world(&format!("[pep.limits]\n{limit}"));
        let [juliet] = online_users(&world, ["juliet"]);
        let publishes = |node: &str| {
            send_iq(&juliet, "set", "", &publish_xml(node, "a@b", "<conference xmlns='urn:xmpp:bookmarks:1'/>", ""));
            take_received_xml(&juliet).concat().contains(IQ_RESULT_PATTERN)
        };
        assert!(!(0..1_000).all(|post| publishes(&format!("urn:xmpp:microblog:0:comments/{post}"))), "{limit}");
        for node in [BOOKMARKS_NODE, NICK_NODE] {
            assert!(publishes(node), "{limit}: {node}");
        }
        if limit.starts_with("bytes_max") {
            assert!(!(0..1_000).all(|size| publishes(&format!("urn:xmpp:avatar:data:{size}"))));
        }
        for node in ["eu.siacs.conversations.axolotl.bundles:1", "urn:xmpp:omemo:2:bundles"] {
            assert!(publishes(node), "{limit}: {node}");
        }
        assert!(!(0..1_000).all(|device| publishes(&format!("eu.siacs.conversations.axolotl.bundles:{device}"))));
    }
}

/// Gajim 2.1 crashes if it finds this feature.
#[test]
fn server_assist_is_announced_only_if_configured() {
    for (config, pattern) in [("", "!server-assist"), ("displayed.announce_server_assist = true", "server-assist")] {
        let world = world(config);
        let [juliet] = online_users(&world, ["juliet"]);
        let query = format!("<query xmlns='{}'/>", ns::DISCO_INFO);
        assert_iq_response(&juliet, "get", JULIET, &query, &format!("{IQ_RESULT_PATTERN} {pattern}"));
    }
}

#[test]
fn avatar_is_the_same_in_vcard_pep_and_presence() {
    let world = world("");
    let [juliet, romeo] = mutual_contacts(&world);
    assert_iq_response(&juliet, "set", "", CARD, IQ_RESULT_PATTERN);
    let payload = items_request("urn:xmpp:avatar:metadata");
    assert_iq_response(&romeo, "get", JULIET, &payload, &format!("{PHOTO_HASH} bytes='3' image/jpeg"));
    assert_iq_response(&romeo, "get", JULIET, &items_request("urn:xmpp:avatar:data"), "YWJj");
    let id = "b".repeat(40);
    let payload = publish_xml("urn:xmpp:avatar:data", &id, "<data xmlns='urn:xmpp:avatar:data'>bmV3</data>", "");
    assert_iq_response(&juliet, "set", "", &payload, IQ_RESULT_PATTERN);
    let metadata =
        format!("<metadata xmlns='urn:xmpp:avatar:metadata'><info id='{id}' bytes='3' type='image/png'/></metadata>");
    let payload = publish_xml("urn:xmpp:avatar:metadata", &id, &metadata, "");
    assert_iq_response(&juliet, "set", "", &payload, IQ_RESULT_PATTERN);
    assert_iq_response(&romeo, "get", JULIET, "<vCard xmlns='vcard-temp'/>", "<FN>Juliet bmV3 image/png !image/jpeg");
    juliet.sends("<presence/>");
    assert_receives(&romeo, &[&format!("<photo>{id}<")]);
    world.forget_received();
    assert_iq_response(&juliet, "set", "", "<vCard xmlns='vcard-temp'><FN>Juliet</FN></vCard>", IQ_RESULT_PATTERN);
    assert_iq_response(&romeo, "get", JULIET, "<vCard xmlns='vcard-temp'/>", "<FN> !PHOTO");
    juliet.sends("<presence/>");
    assert_receives(&romeo, &["<presence !<photo>"]);
}

#[test]
fn bookmarks_are_converted_both_ways() {
    let world = world("");
    let [juliet, romeo] = mutual_contacts(&world);
    advertise_caps(&juliet, BOOKMARKS_NODE, BOOKMARKS_NODE);
    world.forget_received();
    send_iq(&juliet, "set", "", &private_storage_query(OLD_BOOKMARKS));
    assert_receives(&juliet, &["<event id='ball@rooms.example.com' <nick>J", IQ_RESULT_PATTERN]);
    let conference = format!(
        "<conference xmlns='{BOOKMARKS_NODE}' name='Tomb'><extensions><pin xmlns='x'/></extensions></conference>"
    );
    send_iq(
        &juliet,
        "set",
        "",
        &publish_xml(
            BOOKMARKS_NODE,
            "tomb@rooms.example.com",
            &conference,
            "max_items=max access_model=whitelist send_last_published_item=never",
        ),
    );
    send_iq(
        &juliet,
        "set",
        "",
        &wrap_in_pubsub(&format!(
            "<retract node='{BOOKMARKS_NODE}' notify='1'><item id='ball@rooms.example.com'/></retract>"
        )),
    );
    assert_receives(&juliet, &[IQ_RESULT_PATTERN, "Tomb", IQ_RESULT_PATTERN, "<retract"]);
    let expected = "jid='tomb@rooms.example.com' <url !ball@";
    assert_iq_response(&juliet, "get", "", &private_storage_query("<storage xmlns='storage:bookmarks'/>"), expected);
    assert_iq_response(&juliet, "get", "", &items_request("storage:bookmarks"), expected);
    send_iq(
        &juliet,
        "set",
        "",
        &private_storage_query(
            "<storage xmlns='storage:bookmarks'><conference jid='tomb@rooms.example.com' name='Vault'/></storage>",
        ),
    );
    assert_receives(&juliet, &["Vault <pin", IQ_RESULT_PATTERN]);
    assert_iq_response(&romeo, "get", JULIET, &items_request(BOOKMARKS_NODE), "closed-node");
}

#[test]
fn legacy_photo_and_bookmarks_are_imported_into_pep() {
    let old = world("pep.enabled = false");
    let new = world("");
    let [before] = online_users(&old, ["juliet"]);
    assert_iq_response(&before, "set", "", CARD, IQ_RESULT_PATTERN);
    assert_iq_response(&before, "set", "", &private_storage_query(OLD_BOOKMARKS), IQ_RESULT_PATTERN);
    new.copy_values(&old, JULIET);
    let [stranger] = online_users(&new, ["tybalt"]);
    assert_iq_response(&stranger, "get", JULIET, &items_request("urn:xmpp:avatar:metadata"), PHOTO_HASH);
    assert_iq_response(
        &new.connect_available("juliet@example.com/pc"),
        "get",
        "",
        &items_request(BOOKMARKS_NODE),
        "id='ball@rooms.example.com' autojoin='true'",
    );
}

#[test]
fn displayed_marker_is_published_and_hidden_from_the_contact() {
    let world = world("");
    let [juliet, romeo] = mutual_contacts(&world);
    let markers = "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/><displayed xmlns='urn:xmpp:mds:displayed:0'><stanza-id xmlns='urn:xmpp:sid:0' by='juliet@example.com' id='s1'/></displayed>";
    juliet.sends(&format!("<message type='chat' to='romeo@example.com'>{markers}</message>"));
    assert_receives(&romeo, &["chat-markers !mds"]);
    let payload = items_request("urn:xmpp:mds:displayed:0");
    assert_iq_response(&juliet, "get", "", &payload, "id='romeo@example.com' id='s1'");
}

#[test]
fn vcard4_iqs_read_and_write_the_pep_node() {
    let world = world("");
    let [juliet, romeo] = mutual_contacts(&world);
    let [stranger] = online_users(&world, ["tybalt"]);
    let card = |content| format!("<vcard xmlns='urn:ietf:params:xml:ns:vcard-4.0'>{content}</vcard>");
    assert_iq_response(&juliet, "set", "", &card("<fn><text>Capulet</text></fn>"), IQ_RESULT_PATTERN);
    assert_iq_response(&romeo, "get", JULIET, &items_request("urn:xmpp:vcard4"), "Capulet");
    assert_iq_response(&romeo, "get", JULIET, &card(""), "Capulet");
    assert_iq_response(&stranger, "get", JULIET, &card(""), "result !Capulet");
}

#[test]
fn vcards_of_contacts_are_private_by_default() {
    let world = world("");
    let [juliet, romeo] = mutual_contacts(&world);
    let card = "<vcard xmlns='urn:ietf:params:xml:ns:vcard-4.0'><note><text>Banished</text></note></vcard>";
    for contact in ["romeo@example.com", "tybalt@example.com"] {
        assert_iq_response(&juliet, "set", "", &publish_xml("urn:xmpp:contacts", contact, card, ""), IQ_RESULT_PATTERN);
    }
    let payload = items_request("urn:xmpp:contacts");
    assert_iq_response(&juliet, "get", "", &payload, "id='romeo@example.com' id='tybalt@example.com'");
    assert_iq_response(&romeo, "get", JULIET, &items_request("urn:xmpp:contacts"), "error !Banished");
}

#[test]
fn server_answers_for_the_node_of_its_own_capabilities() {
    let world = world("");
    let [juliet] = online_users(&world, ["juliet"]);
    let features = String::from_utf8_lossy(&world.engine().stream_features("example.com")).replace('"', "'");
    let hash = text_between(&features, "ver='", '\'');
    let payload = format!("<query xmlns='{}' node='urn:vesta:server#{hash}'/>", ns::DISCO_INFO);
    assert_iq_response(&juliet, "get", "example.com", &payload, "result urn:xmpp:blocking");
}

fn publish_avatar(actor: &Actor<'_>, image: &[u8]) -> String {
    let id = hex::encode(Hash::Sha1.compute_digest(image));
    let data = format!("<data xmlns='urn:xmpp:avatar:data'>{}</data>", encode_base64(image));
    let metadata = format!("<metadata xmlns='urn:xmpp:avatar:metadata'><info id='{id}' type='image/png'/></metadata>");
    assert_iq_response(actor, "set", "", &publish_xml("urn:xmpp:avatar:data", &id, &data, ""), IQ_RESULT_PATTERN);
    let payload = publish_xml("urn:xmpp:avatar:metadata", &id, &metadata, "");
    assert_iq_response(actor, "set", "", &payload, IQ_RESULT_PATTERN);
    id
}

#[test]
fn default_avatar_is_visible_in_rooms_but_not_to_other_strangers() {
    let world = world("");
    let [juliet, stranger] = online_users(&world, ["juliet", "stranger"]);
    let room = "ball@rooms.example.com";
    let id = publish_avatar(&juliet, b"abc");
    let card = "<vCard xmlns='vcard-temp'/>";
    juliet.sends(&format!("<presence to='{room}/J'><x xmlns='{}'/></presence>", ns::MUC));
    send_iq(&juliet, "set", room, &format!("<query xmlns='{}'>{}</query>", ns::MUC_OWNER, form_xml("", "")));
    stranger.sends(&format!("<presence to='{room}/S'><x xmlns='{}'/></presence>", ns::MUC));
    assert!(take_received_xml(&stranger).concat().contains(&format!("<photo>{id}<")));
    assert_iq_response(&stranger, "get", &format!("{room}/J"), card, "YWJj");
    assert_iq_response(&stranger, "get", JULIET, card, "!YWJj");
}

#[test]
fn vcard_with_large_avatar_can_be_saved_unchanged() {
    let world = world("");
    let [juliet] = online_users(&world, ["juliet"]);
    publish_avatar(&juliet, &[7; 100 << 10]);
    let read = assert_iq_response(&juliet, "get", "", "<vCard xmlns='vcard-temp'/>", "<PHOTO>");
    let card = read[read.find("<vCard").unwrap()..].replace("</vCard></iq>", "<FN>Juliet</FN></vCard>");
    assert_iq_response(&juliet, "set", "", &card, IQ_RESULT_PATTERN);
    assert_iq_response(&juliet, "get", "", "<vCard xmlns='vcard-temp'/>", "<FN>Juliet <BINVAL>BwcH");
    assert_iq_response(&juliet, "set", "", &card.replacen("BwcH", "AAAA", 1), "policy-violation");
}

#[test]
fn bookmark_conversion_preserves_format_specific_fields() {
    let world = world("");
    let [juliet] = online_users(&world, ["juliet"]);
    let native = |name: &str| {
        let extensions = "<extensions><pin xmlns='x'/><mute xmlns='y'/></extensions>";
        let conference = format!("<conference xmlns='{BOOKMARKS_NODE}' name='{name}'>{extensions}</conference>");
        publish_xml(BOOKMARKS_NODE, "tomb@rooms.example.com", &conference, "")
    };
    assert_iq_response(&juliet, "set", "", &native("Tomb"), IQ_RESULT_PATTERN);
    let saved = "<conference jid='tomb@rooms.example.com' name='Tomb' minimize='1'><print_status>all</print_status><pin xmlns='x'/></conference>";
    let payload = private_storage_query(&format!("<storage xmlns='storage:bookmarks'>{saved}</storage>"));
    assert_iq_response(&juliet, "set", "", &payload, IQ_RESULT_PATTERN);
    let payload = items_request(BOOKMARKS_NODE);
    assert_iq_response(&juliet, "get", "", &payload, "<extensions><pin xmlns='x'/><mute xmlns='y'/></extensions>");
    assert_iq_response(&juliet, "set", "", &native("Vault"), IQ_RESULT_PATTERN);
    let payload = private_storage_query("<storage xmlns='storage:bookmarks'/>");
    assert_iq_response(&juliet, "get", "", &payload, "Vault minimize='1' <print_status>all <pin <mute");
}

/// Logs Romeo in with another resource, and returns the last items that he gets.
fn last_items_on_login(world: &World, resource: &str) -> String {
    advertise_caps(&world.connect(&format!("romeo@example.com/{resource}")), NICK_NODE, NICK_NODE).concat()
}

#[test]
fn offline_contacts_last_item_is_cached_after_first_login() {
    let world = world("");
    let [juliet, _romeo] = mutual_contacts(&world);
    assert_iq_response(&juliet, "set", "", &nick_publication("Jules", ""), IQ_RESULT_PATTERN);
    juliet.disconnects();
    assert!(last_items_on_login(&world, "first").contains("Jules"));
    let second = world.connect("romeo@example.com/second");
    world.store().take_calls();
    assert!(advertise_caps(&second, NICK_NODE, NICK_NODE).concat().contains("Jules"));
    assert_eq!(world.store().take_calls(), [""; 0]);
}

#[test]
fn cached_last_item_follows_publications_options_retractions_and_expiry() {
    let world = world("");
    let [juliet, _romeo] = mutual_contacts(&world);
    let change = |request: &str| {
        world.forget_received();
        assert_iq_response(&juliet, "set", "", request, IQ_RESULT_PATTERN);
    };
    for name in ["Jules", "Julia"] {
        change(&nick_publication(name, "item_expire=60"));
        assert!(last_items_on_login(&world, name).contains(&format!(">{name}<")));
    }
    let options = form_xml("pubsub#", "deliver_payloads=0");
    change(&format!(
        "<pubsub xmlns='{}'><configure node='{NICK_NODE}'>{options}</configure></pubsub>",
        ns::PUBSUB_OWNER
    ));
    assert!(last_items_on_login(&world, "a").contains("<item id='current'/>"));
    change(&wrap_in_pubsub(&format!("<retract node='{NICK_NODE}'><item id='current'/></retract>")));
    assert_eq!(last_items_on_login(&world, "b"), "");
    change(&nick_publication("J", ""));
    assert_ne!(last_items_on_login(&world, "c"), "");
    world.advance(60_000);
    assert_eq!(last_items_on_login(&world, "d"), "");
}

#[test]
fn offline_colleagues_send_their_last_items_in_batches() {
    let world = world("");
    let names = Vec::from_iter((0..210).map(|number| format!("colleague{number}")));
    for name in &names {
        let [colleague] = online_users(&world, [name]);
        assert_iq_response(&colleague, "set", "", &nick_publication(name, ""), IQ_RESULT_PATTERN);
        colleague.disconnects();
    }
    create_group(&world, "Staff", Sharing::Everybody, &Vec::from_iter(names[1..].iter().map(String::as_str)));
    let [romeo] = online_users(&world, ["romeo"]);
    assert_eq!(advertise_caps(&romeo, NICK_NODE, NICK_NODE).len(), 200);
    world.advance(250);
    assert_eq!(take_received_xml(&romeo).len(), 9);
    add_members(&world, "Staff", &["colleague0"]);
    assert_receives(&romeo, &["'set' colleague0@", ">colleague0</nick>"]);
}

#[test]
fn viewers_of_a_public_group_are_notified_within_the_access_model() {
    for (options, patterns) in [("", &["Jules"][..]), ("access_model=whitelist", &[])] {
        let world = world("");
        let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
        create_group(&world, "Desk", Sharing::Everybody, &["juliet"]);
        world.forget_received();
        advertise_caps(&juliet, NICK_NODE, NICK_NODE);
        advertise_caps(&romeo, NICK_NODE, NICK_NODE);
        send_iq(&juliet, "set", "", &nick_publication("Jules", options));
        assert_receives(&romeo, patterns);
        world.forget_received();
        send_iq(&romeo, "set", "", &nick_publication("Rom", ""));
        juliet.receives_nothing();
    }
}

//! Transcripts of shared bookmarks.

use vesta_engine::engine::{AdminCommand, AdminError};
use vesta_engine::shard_request::ShardRequest;
use vesta_engine::testing::{Actor, World};
use vesta_xmpp::{Jid, Secret, ns};

use super::{LEGACY_NODE, NATIVE_NODE};
use crate::groups::Sharing;
use crate::groups::bookmarks::requests::{Create, Delete, Update};
use crate::groups::bookmarks::{Bookmark, BookmarkList, Nickname, Target};
use crate::groups::tests::{add_members, create_group, delete_group, remove_members};
use crate::transcript::{assert_iq_response, assert_receives, online_users, send_iq, world};
use crate::xep0163_pep::tests::{advertise_caps, items_request, private_storage_query, publish_xml, wrap_in_pubsub};

const ENTITY: &str = "bookmarks@roster-groups.example.com";
const JULIET: &str = "juliet@example.com";
const ROOM: &str = "desk@rooms.example.com";
const OWN: &str = "<conference jid='own@rooms.example.com'/>";

fn try_request(world: &World, request: &dyn ShardRequest<Response = ()>) -> Result<(), AdminError> {
    world.send_admin_iq(ENTITY, true, &String::from_utf8_lossy(&request.to_iq().1.to_bytes(""))).map(drop)
}

fn request(world: &World, request: &dyn ShardRequest<Response = ()>) {
    try_request(world, request).expect("the request succeeds");
}

fn for_staff(name: &str, address: &str) -> Bookmark {
    let target = Target::parse(address).expect("an address");
    Bookmark { groups: ["Staff".into()].into(), ..Bookmark::new(name.into(), target) }
}

fn desk() -> Bookmark {
    Bookmark { autojoin: true, ..for_staff("Desk", ROOM) }
}

/// Juliet is in a group that has a room's bookmark, and Romeo is not.
fn juliet_and_romeo(world: &World) -> [Actor<'_>; 2] {
    let users = online_users(world, ["juliet", "romeo"]);
    create_group(world, "Staff", Sharing::Nobody, &["juliet"]);
    request(world, &Create { bookmark: desk() });
    users
}

/// Two more sessions of an account, which want the native and the legacy node's notifications.
fn listeners<'w>(world: &'w World, account: &str) -> [Actor<'w>; 2] {
    let sessions = [NATIVE_NODE, LEGACY_NODE].map(|node| {
        let session = world.connect(&format!("{account}/{}", &node[..3]));
        advertise_caps(&session, node, node);
        session
    });
    world.forget_received();
    sessions
}

fn storage(entries: &str) -> String {
    format!("<storage xmlns='{LEGACY_NODE}'>{entries}</storage>")
}

#[track_caller]
fn assert_accepted(actor: &Actor<'_>, payload: &str) {
    assert_iq_response(actor, "set", "", payload, "'result'");
}

/// Reads the bookmarks in all three protocols, and returns the answer from private storage.
#[track_caller]
fn assert_reads(actor: &Actor<'_>, pattern: &str) -> String {
    assert_iq_response(actor, "get", "", &items_request(NATIVE_NODE), pattern);
    assert_iq_response(actor, "get", "", &items_request(LEGACY_NODE), pattern);
    assert_iq_response(actor, "get", "", &private_storage_query(&storage("")), pattern)
}

#[test]
fn member_without_nodes_reads_shared_bookmarks_in_all_protocols() {
    let world = world("");
    let [juliet, romeo] = juliet_and_romeo(&world);
    request(&world, &Create { bookmark: for_staff("Again", ROOM) });
    request(&world, &Create { bookmark: Bookmark { is_feed: true, ..for_staff("News", "https://example.com/?a&b") } });
    world.forget_caches();
    let list = assert_reads(&juliet, "'result' desk@ name='Desk' autojoin='true' !Again !<nick");
    assert!(list.contains("url='https://example.com/?a&amp;b' rss='true'"), "{list}");
    let by_id = wrap_in_pubsub(&format!("<items node='{NATIVE_NODE}'><item id='other'/></items>"));
    assert_iq_response(&juliet, "get", "", &by_id, "'result' !desk@");
    assert_reads(&romeo, "!desk@ !News");
}

#[test]
fn last_item_has_shared_bookmarks_with_or_without_a_stored_list() {
    let world = world("");
    let [juliet, _] = juliet_and_romeo(&world);
    let last = advertise_caps(&juliet, LEGACY_NODE, LEGACY_NODE);
    assert!(last.len() == 1 && last[0].contains(ROOM), "{last:?}");
    send_iq(&juliet, "set", "", &private_storage_query(&storage(OWN)));
    let last = advertise_caps(&world.connect("juliet@example.com/phone"), LEGACY_NODE, LEGACY_NODE);
    assert!(last.len() == 1 && [ROOM, "own@", "<delay"].iter().all(|it| last[0].contains(it)), "{last:?}");
}

#[test]
fn nickname_comes_from_the_vcard_or_the_address() {
    let world = world("");
    let [juliet, _] = juliet_and_romeo(&world);
    request(&world, &Update { bookmark: Bookmark { nickname: Nickname::FullName, ..desk() } });
    assert_reads(&juliet, "desk@ !<nick");
    assert_accepted(&juliet, "<vCard xmlns='vcard-temp'><FN>Capulet</FN></vCard>");
    assert_reads(&juliet, "<nick>Capulet<");
    request(&world, &Update { bookmark: Bookmark { nickname: Nickname::Username, ..desk() } });
    assert_reads(&juliet, "<nick>juliet<");
}

#[test]
fn unchanged_shared_bookmark_is_not_stored_even_from_an_outdated_list() {
    let world = world("private.bytes_max = 150");
    let [juliet, _] = juliet_and_romeo(&world);
    let answer = assert_reads(&juliet, ROOM);
    let as_read = &answer[answer.find("<conference").unwrap()..answer.find("</storage>").unwrap()];
    let respelled = format!("{OWN}<conference name='Desk' autojoin='1' minimize='0' jid='{ROOM}'><nick/></conference>");
    let native = format!("<conference xmlns='{NATIVE_NODE}' autojoin='1' name='Desk'><extensions/></conference>");
    assert_accepted(&juliet, &private_storage_query(&storage(&respelled)));
    assert_accepted(&juliet, &publish_xml(LEGACY_NODE, "current", &storage(&respelled), ""));
    assert_accepted(&juliet, &publish_xml(NATIVE_NODE, ROOM, &native, ""));
    assert_reads(&juliet, "own@ desk@");
    remove_members(&world, "Staff", &["juliet"]);
    assert_reads(&juliet, "own@ !desk@");
    assert_accepted(&juliet, &private_storage_query(&storage(&[OWN, as_read].concat())));
    assert_reads(&juliet, "own@ !desk@");
    assert_accepted(
        &juliet,
        &private_storage_query(&storage(&as_read.replace("'Desk'", "'M'").replace(" autojoin='true'", ""))),
    );
    assert_reads(&juliet, "desk@ 'M' !shared_bookmark");
}

#[test]
fn own_bookmark_wins_and_outlives_the_shared_one() {
    let world = world("");
    let [juliet, _] = juliet_and_romeo(&world);
    assert_accepted(
        &juliet,
        &publish_xml(NATIVE_NODE, ROOM, &format!("<conference xmlns='{NATIVE_NODE}' name='Mine'/>"), ""),
    );
    assert_reads(&juliet, "Mine !Desk !autojoin");
    let same = storage(&format!("<conference name='Desk' autojoin='true' jid='{ROOM}'/>"));
    assert_accepted(&juliet, &private_storage_query(&same));
    let sessions = listeners(&world, JULIET);
    request(&world, &Delete { name: "Desk".into() });
    sessions.iter().for_each(|it| it.receives_nothing());
    assert_reads(&juliet, "Desk");
}

#[test]
fn removal_by_a_client_succeeds_and_is_not_undone_by_its_notification() {
    let world = world("");
    let [juliet, _] = juliet_and_romeo(&world);
    let [native, legacy] = listeners(&world, JULIET);
    let retract = |id| wrap_in_pubsub(&format!("<retract node='{NATIVE_NODE}' notify='1'><item id='{id}'/></retract>"));
    assert_accepted(&juliet, &retract(ROOM));
    assert_receives(&native, &["<retract desk@"]);
    assert_iq_response(&juliet, "set", "", &retract("other@rooms.example.com"), "item-not-found");
    for write in [publish_xml(LEGACY_NODE, "current", &storage(OWN), ""), private_storage_query(&storage(OWN))] {
        assert_accepted(&juliet, &write);
        assert_receives(&legacy, &["own@ !desk@"]);
    }
    assert_reads(&juliet, "own@ desk@");
    assert_accepted(&juliet, &retract("own@rooms.example.com"));
    assert_receives(&legacy, &["!own@ desk@"]);
}

#[test]
fn only_affected_accounts_are_notified_of_a_change() {
    let world = world("");
    juliet_and_romeo(&world);
    let juliet = listeners(&world, JULIET);
    let romeo = listeners(&world, "romeo@example.com");
    let assert_told = |[native, legacy]: &[Actor<'_>; 2], name: Option<&str>| {
        assert_receives(native, &[name.unwrap_or("<retract desk@")]);
        assert_receives(legacy, &[name.unwrap_or("<storage !desk@")]);
        juliet.iter().chain(&romeo).for_each(|it| it.receives_nothing());
    };
    add_members(&world, "Staff", &["romeo"]);
    assert_told(&romeo, Some("Desk"));
    remove_members(&world, "Staff", &["romeo"]);
    assert_told(&romeo, None);
    request(&world, &Update { bookmark: Bookmark { is_for_everybody: true, ..desk() } });
    assert_told(&romeo, Some("Desk"));
    request(&world, &Update { bookmark: desk() });
    assert_told(&romeo, None);
    request(&world, &Update { bookmark: Bookmark { label: Some("Help".into()), ..desk() } });
    assert_told(&juliet, Some("Help"));
    request(&world, &Update { bookmark: for_staff("Desk", "mailto:help@example.com") });
    assert_receives(&juliet[0], &["<retract desk@"]);
    request(&world, &Update { bookmark: desk() });
    world.forget_received();
    delete_group(&world, "Staff");
    assert_told(&juliet, None);
}

#[test]
fn readers_of_an_open_node_get_no_shared_bookmarks() {
    let world = world("");
    let [juliet, romeo] = juliet_and_romeo(&world);
    let list = storage(&format!("{OWN}<conference name='Desk' autojoin='true' jid='{ROOM}'/>"));
    let publish = publish_xml(LEGACY_NODE, "current", &list, "access_model=open");
    assert_accepted(&juliet, &publish);
    for (actor, jid, pattern) in [(&romeo, "romeo@example.com", "own@ !desk@"), (&juliet, JULIET, "own@ desk@")] {
        let subscribe =
            format!("<pubsub xmlns='{}'><subscribe node='{LEGACY_NODE}' jid='{jid}'/></pubsub>", ns::PUBSUB);
        send_iq(actor, "set", JULIET, &subscribe);
        assert_receives(actor, &["'result'", pattern]);
        assert_iq_response(actor, "get", JULIET, &items_request(LEGACY_NODE), pattern);
    }
    send_iq(&juliet, "set", "", &publish);
    request(&world, &Create { bookmark: for_staff("News", "https://example.com/") });
    assert_receives(&juliet, &["'result'", "own@ desk@", "own@ desk@ News"]);
    assert_receives(&romeo, &["own@ !desk@"]);
}

#[test]
fn bookmark_follows_a_rename_and_reused_names_inherit_nothing() {
    let world = world("");
    let [juliet, romeo] = juliet_and_romeo(&world);
    let [paris] = online_users(&world, ["paris"]);
    let bookmark = Bookmark { accounts: [Jid::parse("paris@example.com").unwrap()].into(), ..desk() };
    request(&world, &Update { bookmark });
    delete_group(&world, "Staff");
    create_group(&world, "Staff", Sharing::Nobody, &["juliet"]);
    assert_reads(&juliet, "!desk@");
    let rename = "<replace xmlns='urn:vesta:groups' old='paris@example.com' new='romeo@example.com'/>";
    world.send_admin_iq(ENTITY, true, rename).unwrap();
    assert_reads(&paris, "!desk@");
    assert_reads(&romeo, "desk@");
    world.administer("romeo@example.com", AdminCommand::Remove).unwrap();
    world.administer("romeo@example.com", AdminCommand::Create { password: Secret::from("heir") }).unwrap();
    assert_reads(&world.connect("romeo@example.com/new"), "!desk@");
}

#[test]
fn invalid_bookmark_is_refused() {
    let world = world("");
    let [juliet, _] = juliet_and_romeo(&world);
    let refuses = |invalid: &dyn ShardRequest<Response = ()>, reason: &str| {
        assert!(try_request(&world, invalid).unwrap_err().to_string().contains(reason), "{reason}");
    };
    refuses(&Create { bookmark: desk() }, "exists already");
    refuses(&Create { bookmark: for_staff("", ROOM) }, "1 to 255 bytes");
    refuses(&Update { bookmark: Bookmark { groups: ["Typo".into()].into(), ..desk() } }, "no group");
    let accounts = [Jid::parse("typo@example.com").unwrap()].into();
    refuses(&Update { bookmark: Bookmark { accounts, ..desk() } }, "not an account");
    let target = Target::Url("https://example.com/".into());
    refuses(&Update { bookmark: Bookmark { target, ..desk() } }, "only to a room");
    for address in ["", "example.com", "desk@rooms.example.com/nick", "JavaScript:go()", "https://a/\nb"] {
        assert!(Target::parse(address).is_err(), "{address}");
    }
    assert_reads(&juliet, "desk@");
}

#[test]
fn bookmark_past_the_size_limit_is_refused() {
    let mut list = BookmarkList::default();
    let url = format!("https://example.com/{}", "x".repeat(2_000));
    let refusal = (0..300).find_map(|number| list.insert(for_staff(&number.to_string(), &url)).err());
    assert!(refusal.is_some_and(|it| it.english().contains("512 KiB")));
    assert_eq!(list.insert(for_staff("0", &url)), Ok(()));
}

#[test]
fn legacy_save_keeps_a_native_item_whose_address_has_another_case() {
    let names = ["bookclub@rooms.example.com", "BookClub@Rooms.example.com"];
    for (id, saved) in names.into_iter().flat_map(|id| names.map(|saved| (id, saved))) {
        let world = world("");
        let [juliet] = online_users(&world, ["juliet"]);
        let native = format!(
            "<conference xmlns='{NATIVE_NODE}'><extensions><pinned xmlns='urn:example'/></extensions></conference>"
        );
        let publish = format!("<publish node='{NATIVE_NODE}'><item id='{id}'>{native}</item></publish>");
        assert_iq_response(&juliet, "set", "", &wrap_in_pubsub(&publish), "result");
        let legacy = format!("<storage xmlns='{LEGACY_NODE}'><conference jid='{saved}' name='Books'/></storage>");
        assert_iq_response(&juliet, "set", "", &format!("<query xmlns='jabber:iq:private'>{legacy}</query>"), "result");
        assert_iq_response(&juliet, "get", "", &items_request(NATIVE_NODE), &format!("id='{id}' Books <pinned"));
    }
}

//! Tests of affiliations through groups.

use vesta_engine::testing::{Actor, World};
use vesta_xmpp::ns;

use super::ROOM;
use crate::groups::Sharing;
use crate::groups::tests::{add_members, create_group, delete_group, remove_members};
use crate::transcript::{assert_iq_response, assert_receives, online_users, send_iq, take_received_xml, world};

/// Returns everything that the actor has received.
pub(crate) fn join(actor: &Actor<'_>, nick: &str) -> String {
    super::join(actor, nick);
    take_received_xml(actor).concat()
}

pub(crate) fn create_room(world: &World, owner: &Actor<'_>) {
    join(owner, "owner");
    let form = crate::transcript::form_xml("muc#roomconfig_", "membersonly=1 persistentroom=1");
    send_iq(owner, "set", ROOM, &format!("<query xmlns='{}'>{form}</query>", ns::MUC_OWNER));
    world.forget_received();
}

pub(crate) fn grant(world: &World, group: &str, affiliation: &str) {
    let request = format!("<group xmlns='urn:vesta:rooms:groups' name='{group}' affiliation='{affiliation}'/>");
    world.send_admin_iq(ROOM, true, &request).expect("the room accepts the group");
}

fn admin_query(item: &str) -> String {
    format!("<query xmlns='{}'><item {item}/></query>", ns::MUC_ADMIN)
}

#[test]
fn membership_follows_the_group_and_ends_with_it() {
    let world = world("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    create_group(&world, "Staff", Sharing::Nobody, &[]);
    create_room(&world, &juliet);
    grant(&world, "Staff", "member");
    assert!(join(&romeo, "romeo").contains("registration-required"));
    add_members(&world, "Staff", &["romeo"]);
    assert_receives(&juliet, &["romeo@ 'member'"]);
    assert_iq_response(&juliet, "get", ROOM, &admin_query("affiliation='member'"), "romeo@");
    assert_iq_response(
        &juliet,
        "set",
        ROOM,
        &admin_query("affiliation='none' jid='romeo@example.com'"),
        "not-allowed group",
    );
    assert!(join(&romeo, "romeo").contains("'member'"));
    remove_members(&world, "Staff", &["romeo"]);
    assert_receives(&romeo, &["unavailable '321'"]);
    assert_iq_response(&romeo, "set", ROOM, "<query xmlns='urn:xmpp:mam:2'/>", "forbidden");
    delete_group(&world, "Staff");
    create_group(&world, "Staff", Sharing::Nobody, &["romeo"]);
    assert!(join(&romeo, "romeo").contains("registration-required"));
}

#[test]
fn personal_affiliation_wins_until_it_is_removed() {
    let world = world("");
    let [juliet, tybalt] = online_users(&world, ["juliet", "tybalt"]);
    create_group(&world, "Staff", Sharing::Nobody, &["juliet", "tybalt"]);
    create_room(&world, &juliet);
    let set =
        |to: &str| send_iq(&juliet, "set", ROOM, &admin_query(&format!("affiliation='{to}' jid='tybalt@example.com'")));
    set("outcast");
    world.forget_received();
    grant(&world, "Staff", "member");
    assert_iq_response(&juliet, "get", ROOM, &admin_query("affiliation='owner'"), "'result' jid='juliet@example.com'");
    assert!(join(&tybalt, "tybalt").contains("forbidden"));
    set("admin");
    join(&tybalt, "tybalt");
    set("none");
    assert_receives(&tybalt, &["'member' 'participant' !unavailable"]);
}

#[test]
fn groups_give_and_take_moderation_and_ban_their_members_across_leader_changes() {
    let world = world("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    create_room(&world, &juliet);
    for affiliation in ["member", "admin", "outcast"] {
        create_group(&world, affiliation, Sharing::Nobody, &[]);
        grant(&world, affiliation, affiliation);
    }
    add_members(&world, "member", &["romeo"]);
    join(&romeo, "romeo");
    add_members(&world, "admin", &["romeo"]);
    assert_receives(&romeo, &["'admin' 'moderator'"]);
    world.forget_caches();
    remove_members(&world, "admin", &["romeo"]);
    assert_receives(&romeo, &["'member' 'participant'"]);
    add_members(&world, "outcast", &["romeo"]);
    assert_receives(&romeo, &["unavailable '301'"]);
}

#[test]
fn clients_edits_and_reserved_nicks_do_not_outlast_the_group() {
    let world = world("");
    let [juliet, romeo, paris] = online_users(&world, ["juliet", "romeo", "paris"]);
    create_group(&world, "Staff", Sharing::Nobody, &["romeo", "paris"]);
    create_room(&world, &juliet);
    grant(&world, "Staff", "member");
    let set = |user: &str, to: &str| {
        send_iq(
            &juliet,
            "set",
            ROOM,
            &admin_query(&format!("affiliation='{to}' jid='{user}@example.com' nick='lover'")),
        )
    };
    ["admin", "member", "member"].into_iter().for_each(|to| set("romeo", to));
    assert!(join(&paris, "lover").contains("conflict"));
    remove_members(&world, "Staff", &["romeo"]);
    assert!(join(&romeo, "lover").contains("registration-required"));
    set("paris", "member");
    add_members(&world, "Staff", &["romeo"]);
    assert!(join(&paris, "lover").contains("'110'"));
}

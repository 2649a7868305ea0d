//! Tests that a user who registers a removed account's name inherits none of its affiliations, except bans.

use vesta_engine::engine::{AdminCommand, AdminError};
use vesta_engine::testing::World;
use vesta_xmpp::Secret;

use super::extensions::{query_archive, remaining_xml};
use super::{ROOM, join, room_with_occupants, send_groupchat, world};

const CRONE: &str = "crone1@example.com";
const MEMBERS_ONLY: [(&str, &str); 2] = [("persistentroom", "1"), ("membersonly", "1")];

fn register(world: &World, account: &str) -> Result<(), AdminError> {
    world.administer(account, AdminCommand::Create { password: Secret::from("new owner") })
}

fn admin_query(world: &World, is_set: bool, item: &str) -> String {
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'><item {item}/></query>");
    let answer = world.ask(ROOM, is_set, &query).expect("accepted");
    answer.map(|answer| String::from_utf8_lossy(&answer.to_bytes("")).into_owned()).unwrap_or_default()
}

fn assert_has_no_access(world: &World, account: &str) {
    world.forget_caches();
    let newcomer = world.online(&format!("{account}/new"));
    join(&newcomer, "newcomer");
    assert!(remaining_xml(&newcomer).contains("registration-required"));
    assert!(query_archive(&newcomer).contains("forbidden"));
}

#[test]
fn reregistered_account_does_not_inherit_room_ownership() {
    let world = world();
    let (crone, []) = room_with_occupants(&world, &MEMBERS_ONLY, []);
    send_groupchat(&crone, "secret");
    assert_eq!(world.administer(CRONE, AdminCommand::Remove), Ok(()));
    assert!(!admin_query(&world, false, "affiliation='owner'").contains(CRONE));
    assert_eq!(register(&world, CRONE), Ok(()));
    assert_has_no_access(&world, CRONE);

    // The room stays manageable without an owner.
    admin_query(&world, true, "affiliation='member' jid='hag66@example.com'");
    admin_query(&world, true, "affiliation='owner' jid='hecate@example.com'");
}

#[test]
fn account_removal_releases_its_reserved_nickname_and_keeps_its_ban() {
    let world = world();
    room_with_occupants(&world, &MEMBERS_ONLY, []);
    for (account, item) in
        [("hag66@example.com", "affiliation='member' nick='hag'"), ("macbeth@example.net", "affiliation='outcast'")]
    {
        world.account(account);
        admin_query(&world, true, &format!("jid='{account}' {item}"));
        assert_eq!(world.administer(account, AdminCommand::Remove), Ok(()));
        assert_eq!(register(&world, account), Ok(()));
    }
    assert_has_no_access(&world, "hag66@example.com");
    assert!(admin_query(&world, false, "affiliation='outcast'").contains("macbeth@example.net"));
    admin_query(&world, true, "affiliation='member' jid='hecate@example.com' nick='hag'");
}

#[test]
fn a_name_cannot_be_registered_until_an_interrupted_removal_is_finished() {
    let world = world();
    let (crone, []) = room_with_occupants(&world, &MEMBERS_ONLY, []);
    crone.disconnects();
    world.interrupt_removal(CRONE);
    world.set_undecided(true);
    assert!(matches!(register(&world, CRONE), Err(AdminError::Undecided(_))));
    world.set_undecided(false);
    assert_eq!(world.administer(CRONE, AdminCommand::FinishRemoval), Ok(()));
    assert!(!world.is_removal_pending(CRONE));
    assert_eq!(register(&world, CRONE), Ok(()));
    assert_has_no_access(&world, CRONE);
}

#[test]
fn the_request_to_forget_an_account_does_nothing_if_it_is_late_or_from_a_client() {
    let world = world();
    let (crone, []) = room_with_occupants(&world, &MEMBERS_ONLY, []);
    let request = format!("<forget xmlns='urn:vesta:rooms:account-removed' jid='{CRONE}'/>");
    crone.sends(&format!("<iq type='set' id='f' to='{ROOM}'>{request}</iq>"));
    assert!(remaining_xml(&crone).contains("service-unavailable"));
    assert_eq!(world.ask(ROOM, true, &request), Ok(None));
    assert!(admin_query(&world, false, "affiliation='owner'").contains(CRONE));
}

//! Tests that a user who registers a removed account's name inherits none of its affiliations, except bans.

use vesta_engine::engine::{AdminCommand, AdminError};
use vesta_engine::testing::World;
use vesta_xmpp::Secret;

use super::extensions::{query_archive, remaining_xml};
use super::{ROOM, join, room_with_occupants, send_groupchat, world};

const OWNER_JID: &str = "crone1@example.com";
const MEMBERS_ONLY_CONFIG: [(&str, &str); 2] = [("persistentroom", "1"), ("membersonly", "1")];

fn register(world: &World, account: &str) -> Result<(), AdminError> {
    world.administer(account, AdminCommand::Create { password: Secret::from("new owner") })
}

fn admin_query(world: &World, is_set: bool, item: &str) -> String {
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'><item {item}/></query>");
    let answer = world.send_admin_iq(ROOM, is_set, &query).expect("accepted");
    answer.map(|answer| String::from_utf8_lossy(&answer.to_bytes("")).into_owned()).unwrap_or_default()
}

fn assert_has_no_access(world: &World, account: &str) {
    world.forget_caches();
    let newcomer = world.connect_available(&format!("{account}/new"));
    join(&newcomer, "newcomer");
    assert!(remaining_xml(&newcomer).contains("registration-required"));
    assert!(query_archive(&newcomer).contains("forbidden"));
}

#[test]
fn reregistered_account_does_not_inherit_room_ownership() {
    let world = world();
    let (crone, []) = room_with_occupants(&world, &MEMBERS_ONLY_CONFIG, []);
    send_groupchat(&crone, "secret");
    assert_eq!(world.administer(OWNER_JID, AdminCommand::Remove), Ok(()));
    assert!(!admin_query(&world, false, "affiliation='owner'").contains(OWNER_JID));
    assert_eq!(register(&world, OWNER_JID), Ok(()));
    assert_has_no_access(&world, OWNER_JID);

    // The room stays manageable without an owner.
    admin_query(&world, true, "affiliation='member' jid='hag66@example.com'");
    admin_query(&world, true, "affiliation='owner' jid='hecate@example.com'");
}

#[test]
fn account_removal_releases_its_reserved_nickname_and_keeps_its_ban() {
    let world = world();
    room_with_occupants(&world, &MEMBERS_ONLY_CONFIG, []);
    for (account, item) in
        [("hag66@example.com", "affiliation='member' nick='hag'"), ("macbeth@example.net", "affiliation='outcast'")]
    {
        world.ensure_account(account);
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
    let (crone, []) = room_with_occupants(&world, &MEMBERS_ONLY_CONFIG, []);
    crone.disconnects();
    world.interrupt_removal(OWNER_JID);
    world.set_commits_failing(true);
    assert!(matches!(register(&world, OWNER_JID), Err(AdminError::Undecided(_))));
    world.set_commits_failing(false);
    assert_eq!(world.administer(OWNER_JID, AdminCommand::FinishRemoval), Ok(()));
    assert!(!world.is_removal_pending(OWNER_JID));
    assert_eq!(register(&world, OWNER_JID), Ok(()));
    assert_has_no_access(&world, OWNER_JID);
}

#[test]
fn late_or_client_sent_account_removal_request_is_ignored() {
    let world = world();
    let (crone, []) = room_with_occupants(&world, &MEMBERS_ONLY_CONFIG, []);
    let request = format!("<forget xmlns='urn:vesta:rooms:account-removed' jid='{OWNER_JID}'/>");
    crone.sends(&format!("<iq type='set' id='f' to='{ROOM}'>{request}</iq>"));
    assert!(remaining_xml(&crone).contains("service-unavailable"));
    assert_eq!(world.send_admin_iq(ROOM, true, &request), Ok(None));
    assert!(admin_query(&world, false, "affiliation='owner'").contains(OWNER_JID));
}

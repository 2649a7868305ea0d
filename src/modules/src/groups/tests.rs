//! Transcripts of shared groups.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::FutureExt;
use vesta_engine::Store;
use vesta_engine::engine::{AdminCommand, AdminError};
use vesta_engine::shard_request::ShardRequest;
use vesta_engine::testing::World;
use vesta_xmpp::payload::roster::{Roster, Subscription};
use vesta_xmpp::{Element, Jid, PresenceType, StanzaType, ns};

use super::requests::{NAMESPACE, Request};
use super::{Sharing, group_address};
use crate::transcript::{assert_iq_response, assert_receives, online_users, send_iq, take_received_xml, world};
use crate::xep0045_muc::tests::groups::{create_room, grant, join};

const ROOM: &str = "coven@rooms.example.com";
const ROSTER_QUERY: &str = "<query xmlns='jabber:iq:roster' ver=''/>";

fn run_group_command(world: &World, verb: &str, names: &[&str]) -> Result<Option<Element>, AdminError> {
    let members: String = names.iter().map(|name| format!("<member jid='{name}@example.com'/>")).collect();
    let group = group_address("example.com", Some("Staff")).expect("an address");
    world.send_admin_iq(group.as_str(), true, &format!("<{verb} xmlns='{NAMESPACE}' name='Staff'>{members}</{verb}>"))
}

fn try_request(world: &World, group: &str, request: &Request) -> Result<Option<Element>, AdminError> {
    let group = group_address("example.com", Some(group)).expect("an address");
    world.send_admin_iq(group.as_str(), true, &String::from_utf8_lossy(&request.to_iq().1.to_bytes("")))
}

fn request(world: &World, group: &str, request: &Request) {
    try_request(world, group, request).expect("the request succeeds");
}

fn addresses(names: &[&str]) -> BTreeSet<Jid> {
    let address =
        |name: &&str| if name.contains('@') { Jid::parse(name) } else { Jid::parse(&format!("{name}@example.com")) };
    names.iter().map(|name| address(name).expect("an address")).collect()
}

pub(crate) fn create_group(world: &World, name: &str, sharing: Sharing, members: &[&str]) {
    request(world, name, &Request::Create { name: name.into() });
    request(world, name, &Request::Configure { label: None, sharing });
    add_members(world, name, members);
}

pub(crate) fn add_members(world: &World, group: &str, members: &[&str]) {
    request(world, group, &Request::Add(addresses(members)));
}

pub(crate) fn remove_members(world: &World, group: &str, members: &[&str]) {
    request(world, group, &Request::Remove(addresses(members)));
}

pub(crate) fn delete_group(world: &World, group: &str) {
    request(world, group, &Request::Delete);
}

#[test]
fn members_see_each_other_immediately_until_removed() {
    let world = world("");
    let [juliet, romeo, other] = online_users(&world, ["juliet", "romeo", "tybalt"]);
    run_group_command(&world, "create", &[]).unwrap();
    run_group_command(&world, "add", &["juliet"]).unwrap();
    run_group_command(&world, "add", &["romeo"]).unwrap();
    assert_receives(&juliet, &["'set' romeo@ 'both' <group>Staff", "<presence romeo@example.com/pc"]);
    assert_receives(&romeo, &["'set' juliet@ 'both'", "<presence juliet@example.com/pc"]);
    romeo.disconnects();
    assert_receives(&juliet, &["unavailable"]);
    let romeo = world.connect("romeo@example.com/pc");
    assert_iq_response(&romeo, "get", "", ROSTER_QUERY, "juliet@ <group>Staff");
    romeo.sends("<presence/>");
    assert_receives(&romeo, &["from='romeo@", "from='juliet@"]);
    assert_receives(&juliet, &["from='romeo@"]);
    run_group_command(&world, "remove", &["romeo"]).unwrap();
    assert_receives(&juliet, &["'remove' romeo@", "unavailable"]);
    assert_receives(&romeo, &["'remove' juliet@", "unavailable"]);
    other.receives_nothing();
    assert!(world.store().roster_items(&world.ensure_account("juliet@example.com")).is_empty());
}

#[test]
fn own_roster_item_is_merged_and_survives_group_deletion() {
    let world = world("");
    let [juliet, _] = online_users(&world, ["juliet", "romeo"]);
    run_group_command(&world, "create", &[]).unwrap();
    run_group_command(&world, "add", &["juliet", "romeo"]).unwrap();
    world.forget_received();
    let set =
        |item: &str| format!("<query xmlns='jabber:iq:roster'><item jid='romeo@example.com' {item}</item></query>");
    assert_iq_response(&juliet, "set", "", &set("subscription='remove'>"), "not-allowed");
    send_iq(&juliet, "set", "", &set("name='Love'><group>Staff</group><group>Mine</group>"));
    world.forget_received();
    assert_iq_response(&juliet, "get", "", ROSTER_QUERY, "'Love' 'both' Staff Mine");
    run_group_command(&world, "delete", &[]).unwrap();
    assert_receives(&juliet, &["'Love' !'both' !Staff Mine", "unavailable"]);
}

#[test]
fn adding_unknown_accounts_or_too_many_members_fails() {
    let world = world("groups.members_max = 2");
    online_users(&world, ["a", "b", "c"]);
    run_group_command(&world, "create", &[]).unwrap();
    let refusal = |names| run_group_command(&world, "add", names).unwrap_err().to_string();
    assert!(refusal(&["a", "nobody"]).contains("nobody@example.com is not an account"));
    assert!(refusal(&["a", "b", "c"]).contains("members_max"));
    run_group_command(&world, "add", &["a", "b"]).unwrap();
    world.administer("a@example.com", AdminCommand::Remove).unwrap();
    assert_eq!(run_group_command(&world, "show", &[]).unwrap().unwrap().children().count(), 1);
}

/// A client's contacts, each with its subscription and groups.
type Contacts = BTreeMap<String, (Subscription, BTreeSet<String>)>;

fn apply_items(contacts: &mut Contacts, stanza: &vesta_xmpp::Envelope) {
    for item in Roster::parse(&stanza.payload_element().unwrap().unwrap()).unwrap().items {
        let name = item.jid.local().unwrap().to_owned();
        match item.subscription {
            Subscription::Remove => contacts.remove(&name),
            subscription => contacts.insert(name, (subscription, item.groups.into_iter().collect())),
        };
    }
}

#[test]
fn pushes_and_presence_follow_the_sharing_rules_through_random_changes() {
    const USERS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
    const GROUPS: [&str; 3] = ["X", "Y", "Z"];
    let world = world("");
    let actors = online_users(&world, USERS);
    GROUPS.iter().for_each(|name| create_group(&world, name, Sharing::Members, &[]));
    let mut groups =
        BTreeMap::from(GROUPS.map(|name| (name, (name.to_owned(), Sharing::Members, BTreeSet::<&str>::new()))));
    let mut clients = USERS.map(|_| (Contacts::new(), BTreeSet::new()));
    let mut draws = (0u32..).map(|number| vesta_xmpp::hash::digest128(&[&number.to_be_bytes()]));
    let mut pick = |count: usize| (draws.next().unwrap() % count as u128) as usize;
    for step in 0..600 {
        let name = GROUPS[pick(3)];
        let users = [USERS[pick(6)], USERS[pick(6)]];
        let (label, sharing, members) = groups.get_mut(name).unwrap();
        match pick(9) {
            0..3 => {
                members.extend(users);
                add_members(&world, name, &users);
            }
            3..5 => {
                members.retain(|it| !users.contains(it));
                remove_members(&world, name, &users);
            }
            5 | 6 => {
                let viewers = Sharing::Groups([GROUPS[pick(3)].into(), GROUPS[pick(3)].into()].into());
                *sharing = [Sharing::Nobody, Sharing::Members, Sharing::Everybody, viewers][pick(4)].clone();
                *label = format!("{name}{}", pick(2));
                request(&world, name, &Request::Configure { label: Some(label.clone()), sharing: sharing.clone() });
            }
            7 => {
                delete_group(&world, name);
                create_group(&world, name, sharing.clone(), &users);
                *label = name.into();
                *members = users.into();
            }
            _ => {
                world.forget_caches();
                ["<presence type='unavailable'/>", "<presence/>"].iter().for_each(|xml| actors[step % 6].sends(xml));
                clients[step % 6].1.clear();
            }
        }
        let seen_in = |viewer: &str, member: &str| -> BTreeSet<String> {
            let sees = |sharing: &Sharing, members: &BTreeSet<&str>| match sharing {
                Sharing::Nobody | Sharing::Everybody => *sharing == Sharing::Everybody,
                _ => {
                    members.contains(viewer) || sharing.viewer_groups().any(|it| groups[it.as_str()].2.contains(viewer))
                }
            };
            groups
                .values()
                .filter(|it| viewer != member && it.2.contains(member) && sees(&it.1, &it.2))
                .map(|it| it.0.clone())
                .collect()
        };
        for ((user, actor), (pushed, online)) in USERS.into_iter().zip(&actors).zip(&mut clients) {
            while let Some(stanza) = actor.take_received() {
                match (stanza.kind, stanza.from.as_ref().and_then(Jid::local).unwrap_or_default()) {
                    (StanzaType::Iq(_), _) => apply_items(pushed, &stanza),
                    (StanzaType::Presence(PresenceType::Available), from) if from != user => {
                        online.insert(from.to_owned());
                    }
                    (_, from) => drop(online.remove(from)),
                }
            }
            let subscription =
                |other| if seen_in(other, user).is_empty() { Subscription::To } else { Subscription::Both };
            let mut expected = Contacts::from(USERS.map(|it| (it.to_owned(), (subscription(it), seen_in(user, it)))));
            expected.retain(|_, (_, groups)| !groups.is_empty());
            let mut fetched = Contacts::new();
            send_iq(actor, "get", "", ROSTER_QUERY);
            apply_items(&mut fetched, &actor.take_received().unwrap());
            assert_eq!((&fetched, &*pushed), (&expected, &expected), "{user} at step {step}: {groups:?}");
            assert!(online.iter().eq(expected.keys()), "{user} sees {online:?} at step {step}: {groups:?}");
        }
    }
}

#[test]
fn one_new_member_costs_one_push_per_viewer_and_no_read_per_viewer() {
    let store_calls = |viewer_count: usize| {
        let world = world("");
        online_users(&world, ["a", "b", "new"]);
        let viewers =
            Vec::from_iter((0..viewer_count).map(|it| world.connect_available(&format!("v{it}@example.com/pc"))));
        create_group(&world, "Desk", Sharing::Everybody, &["a", "b"]);
        world.forget_received();
        world.store().take_calls();
        add_members(&world, "Desk", &["new"]);
        for viewer in &viewers {
            assert_receives(viewer, &["'set' new@ 'to'", "<presence new@"]);
        }
        world.store().take_calls().len()
    };
    assert_eq!(store_calls(1), store_calls(30));
}

#[test]
fn presence_to_everybody_skips_blocked_users_and_other_domains() {
    let world = world("");
    let [juliet, romeo, tybalt] = online_users(&world, ["juliet", "romeo", "tybalt"]);
    let outsider = world.connect_available("x@example.net/pc");
    create_group(&world, "Desk", Sharing::Everybody, &["juliet"]);
    world.forget_received();
    send_iq(&juliet, "set", "", "<block xmlns='urn:xmpp:blocking'><item jid='tybalt@example.com'/></block>");
    juliet.sends("<presence><show>away</show></presence>");
    assert_receives(&tybalt, &["unavailable"]);
    assert_receives(&romeo, &["away"]);
    outsider.receives_nothing();
}

#[test]
fn member_on_another_domain_is_asked_once_and_is_approved_without_a_roster_item() {
    let world = world("");
    let [juliet] = online_users(&world, ["juliet"]);
    let romeo = world.connect_available("romeo@example.net/pc");
    create_group(&world, "Staff", Sharing::Members, &["juliet", "romeo@example.net"]);
    assert_receives(&juliet, &["'set' romeo@example.net 'both'"]);
    assert_receives(&romeo, &["<presence juliet@example.com/pc", "'subscribe'"]);
    romeo.sends("<presence type='subscribed' to='juliet@example.com'/>");
    romeo.sends("<presence type='subscribe' to='juliet@example.com'/>");
    assert!(take_received_xml(&juliet).iter().any(|it| it.contains("romeo@example.net/pc")));
    world.forget_received();
    assert_iq_response(&romeo, "get", "", ROSTER_QUERY, "juliet@ 'both'");
    world.connect_available("juliet@example.com/phone");
    assert!(!take_received_xml(&romeo).concat().contains("subscribe"));
    remove_members(&world, "Staff", &["romeo@example.net"]);
    world.forget_received();
    juliet.sends("<presence><show>away</show></presence>");
    romeo.sends("<presence><show>dnd</show></presence>");
    assert_receives(&juliet, &["away"]);
    assert_receives(&romeo, &["dnd"]);
    assert_iq_response(&romeo, "get", "", ROSTER_QUERY, "juliet@ !'to' !'from' !'both'");
}

#[test]
fn account_can_be_in_any_number_of_groups() {
    let world = world("");
    let [juliet, _] = online_users(&world, ["juliet", "romeo"]);
    (0..100).for_each(|it| create_group(&world, &format!("G{it}"), Sharing::Members, &["juliet", "romeo"]));
    world.forget_received();
    world.forget_caches();
    assert_eq!(assert_iq_response(&juliet, "get", "", ROSTER_QUERY, "romeo@").matches("<group>").count(), 100);
}

#[test]
fn change_that_a_room_has_missed_is_published_again() {
    let world = world("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    create_group(&world, "Staff", Sharing::Nobody, &["romeo"]);
    create_room(&world, &juliet);
    grant(&world, "Staff", "admin");
    join(&romeo, "romeo");
    world.forget_received();
    world.set_commits_failing(true);
    assert!(
        try_request(&world, "Staff", &Request::Remove(addresses(&["romeo"])))
            .unwrap_err()
            .to_string()
            .contains("is saved")
    );
    world.set_commits_failing(false);
    world.forget_caches();
    request(&world, "Staff", &Request::Publish);
    assert_receives(&romeo, &["unavailable '321'"]);
}

#[test]
fn oversized_roster_is_refused_with_its_cause() {
    let world = world("");
    let names = Vec::from_iter((0..3_200).map(|number| format!("{number:0>1000}@example.org")));
    create_group(&world, "Staff", Sharing::Everybody, &[]);
    for batch in names.chunks(200) {
        add_members(&world, "Staff", &Vec::from_iter(batch.iter().map(String::as_str)));
    }
    assert_iq_response(&world.connect("juliet@example.com/pc"), "get", "", ROSTER_QUERY, "policy-violation 3200");
}

#[test]
fn removed_account_unsubscribes_from_members_on_other_servers() {
    let world = world("");
    world.add_remote_domain("far.example");
    let [juliet] = online_users(&world, ["juliet"]);
    create_group(&world, "Staff", Sharing::Members, &["juliet", "paris@far.example"]);
    juliet.disconnects();
    world.administer("juliet@example.com", AdminCommand::Remove).unwrap();
    let last = std::iter::from_fn(|| world.take_sent_to_remote()).last().unwrap();
    assert_eq!(last.kind, StanzaType::Presence(PresenceType::Unsubscribe));
}

#[test]
fn roster_name_comes_from_the_vcard_and_follows_an_administrators_change() {
    let world = world("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    let card = |name: &str| format!("<vCard xmlns='vcard-temp'><FN>{name}</FN></vCard>");
    send_iq(&juliet, "set", "", &card("Capulet"));
    create_group(&world, "Staff", Sharing::Everybody, &["juliet"]);
    assert_receives(&romeo, &["name='Capulet'", "<presence"]);
    send_iq(&juliet, "set", "", &card("Prince"));
    romeo.receives_nothing();
    let request =
        format!("<as-owner xmlns='{}'>{}</as-owner>", vesta_engine::admin_requests::NAMESPACE, card("Montague"));
    world.send_admin_iq("juliet@example.com", true, &request).unwrap();
    assert_receives(&romeo, &["name='Montague'"]);
}

#[test]
fn removed_account_goes_offline_for_viewers_that_it_has_not_blocked() {
    let world = world("");
    let [juliet, romeo, tybalt] = online_users(&world, ["juliet", "romeo", "tybalt"]);
    create_group(&world, "Staff", Sharing::Members, &["juliet", "romeo", "tybalt"]);
    send_iq(&romeo, "set", "", "<block xmlns='urn:xmpp:blocking'><item jid='tybalt@example.com'/></block>");
    let count_unavailable = |it| take_received_xml(it).iter().filter(|xml| xml.contains("'unavailable'")).count();
    assert_eq!([&juliet, &tybalt].map(count_unavailable), [0, 1]);
    world.administer("romeo@example.com", AdminCommand::Remove).unwrap();
    assert_eq!([&juliet, &tybalt].map(count_unavailable), [1, 0]);
}

#[test]
fn shared_group_request_names_only_the_groups_in_the_roster() {
    let world = world("");
    let [romeo] = online_users(&world, ["romeo"]);
    create_group(&world, "Staff", Sharing::Members, &["romeo"]);
    create_group(&world, "Hidden", Sharing::Nobody, &["romeo"]);
    world.forget_received();
    let request = "<sharedgroup xmlns='http://www.jivesoftware.org/protocol/sharedgroup'/>";
    assert_iq_response(&romeo, "get", "", request, "<group>Staff</group> !Hidden");
}

fn create_rule(world: &World, name: &str) {
    create_group(world, name, Sharing::Nobody, &[]);
    request(world, name, &Request::IncludeAll(Some(0)));
}

fn stored_member_count(world: &World, group: &str) -> u64 {
    let group = group_address("example.com", Some(group)).expect("an address");
    world.store().group_size(&group).now_or_never().unwrap().unwrap()
}

#[test]
fn rule_gives_its_rights_to_later_accounts_without_storing_or_reading_them() {
    let world = world("");
    let [juliet] = online_users(&world, ["juliet"]);
    create_rule(&world, "All");
    create_room(&world, &juliet);
    grant(&world, "All", "member");
    let [romeo, probe] = online_users(&world, ["romeo", "vesta-probe-0123456789"]);
    world.forget_caches();
    world.store().take_calls();
    assert!(join(&romeo, "romeo").contains("'member'"));
    assert!(!world.store().take_calls().contains(&"accounts"));
    assert!(join(&probe, "probe").contains("registration-required"));
    assert_eq!(stored_member_count(&world, "All"), 0);

    world.forget_received();
    let query = format!("<query xmlns='{}'><item affiliation='member'/></query>", ns::MUC_ADMIN);
    assert_iq_response(&juliet, "get", ROOM, &query, "romeo@ !juliet@example.com' !probe");
    delete_group(&world, "All");
    assert!(take_received_xml(&romeo).concat().contains("'321'"));
}

#[test]
fn group_that_is_shared_with_a_rule_is_seen_by_every_account() {
    let world = world("");
    let [doctor, patient] = online_users(&world, ["doctor", "patient"]);
    create_group(&world, "All", Sharing::Nobody, &[]);
    create_group(&world, "Doctors", Sharing::Groups(["All".into()].into()), &["doctor"]);
    patient.receives_nothing();
    request(&world, "All", &Request::IncludeAll(Some(0)));
    assert_receives(&patient, &["'set' doctor@ 'to' <group>Doctors", "<presence doctor@example.com/pc"]);
    doctor.sends("<presence><show>away</show></presence>");
    assert_receives(&patient, &["doctor@ away"]);

    let newcomer = world.connect("newcomer@example.com/pc");
    assert_iq_response(&newcomer, "get", "", ROSTER_QUERY, "doctor@ !patient@");
    delete_group(&world, "All");
    assert_receives(&patient, &["'remove' doctor@", "unavailable"]);
}

#[test]
fn members_keep_their_rights_while_a_list_becomes_a_rule_and_a_list_again() {
    let world = world("");
    let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
    create_group(&world, "All", Sharing::Members, &["juliet", "romeo"]);
    request(&world, "All", &Request::IncludeAll(Some(2)));
    request(&world, "All", &Request::Configure { label: None, sharing: Sharing::Nobody });
    create_room(&world, &juliet);
    grant(&world, "All", "member");
    join(&romeo, "romeo");
    for stored_members in [2, 0] {
        request(&world, "All", &Request::Settle);
        assert_eq!(stored_member_count(&world, "All"), stored_members);
    }
    let share = Request::Configure { label: None, sharing: Sharing::Members };
    assert!(try_request(&world, "All", &share).unwrap_err().to_string().contains("still being listed"));

    request(&world, "All", &Request::IncludeAll(None));
    add_members(&world, "All", &["juliet"]);
    request(&world, "All", &Request::Settle);
    request(&world, "All", &Request::EndRule(2));
    add_members(&world, "All", &["romeo"]);
    request(&world, "All", &Request::EndRule(2));
    assert_eq!(stored_member_count(&world, "All"), 2);
    assert!(!take_received_xml(&romeo).concat().contains("unavailable"));
    let [tybalt] = online_users(&world, ["tybalt"]);
    assert!(join(&tybalt, "tybalt").contains("registration-required"));
}

//! Tests changes that take effect before their commit: no leader change may lose them (P5), and a nickname stays
//! unknown until then (P6).

use std::time::Duration;

use tokio::time::{Instant, sleep};
use vesta_wire::attach::ToRouter;
use vesta_xmpp::{IqType, StanzaType};

use super::manager::{FakeManager, cluster_and_manager, cluster_and_manager_with, is_from, is_unavailable};
use super::module::rooms_module;
use super::rooms::{configure_room, join_room, room_jid};
use super::test_cluster::{ROUTER_NAMES, shard_of_account};
use crate::shard::state::ShardState;

#[tokio::test(start_paused = true)]
async fn change_is_answered_at_once_but_accepted_only_with_a_quorum() {
    let (cluster, mut manager) = cluster_and_manager().await;
    let session = manager.bind_as(&cluster.account_led_by(ROUTER_NAMES[0]).await, None).await;
    let state = cluster.shard_leader(ROUTER_NAMES[0], session.shard).state.clone();
    let is_committed = || {
        let snapshot = ShardState::decode(&state.read(ShardState::encode)).unwrap();
        snapshot.record_by_number(session.number).unwrap().session.interested
    };
    ROUTER_NAMES[1..].iter().for_each(|name| cluster.network.partition(name));
    manager.send_xml(session, "<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq>");
    assert_eq!(manager.next_stanza(session).await.kind, StanzaType::Iq(IqType::Result));
    // Longer than the proposal timeout.
    manager.process_frames_until_idle(Duration::from_secs(6)).await;
    assert_eq!((manager.unaccepted_count(session), is_committed()), (1, false));
    ROUTER_NAMES[1..].iter().for_each(|name| cluster.network.heal(name));
    manager.connect_to_all_routers();
    manager.wait_all_accepted(session).await;
    sleep(Duration::from_secs(1)).await;
    assert!(is_committed());
}

#[tokio::test(start_paused = true)]
async fn manager_can_hasten_the_commit() {
    let (cluster, mut manager) = cluster_and_manager().await;
    for is_hastened in [false, true] {
        let session = manager.bind_available(&cluster.account_led_by(ROUTER_NAMES[0]).await, "phone").await;
        let start = Instant::now();
        if is_hastened {
            manager.send(session.shard, ToRouter::Commit(session.shard));
        }
        manager.wait_all_accepted(session).await;
        assert_eq!(start.elapsed() < Duration::from_millis(50), is_hastened);
    }
}

#[tokio::test(start_paused = true)]
async fn message_during_a_failover_reaches_a_device_whose_presence_was_uncommitted() {
    let (cluster, mut manager) = cluster_and_manager().await;
    let (juliet, romeo) = cluster.two_accounts().await;
    let sender = manager.bind_available(&romeo, "pc").await;
    let desktop = manager.bind_available(&juliet, "pc").await;
    let mut late = FakeManager::attach(&cluster, "cm-2").await;
    let phone = late.bind_available(&juliet, "phone").await;
    cluster.kill(ROUTER_NAMES[0]);
    manager.send_chat(sender, &juliet, "hello");
    manager.wait_for_new_leader(phone.shard, ROUTER_NAMES[0]).await;
    manager.process_frames_during("a delay", sleep(Duration::from_millis(300))).await;
    tokio::join!(late.expect_messages(phone, &["hello"]), manager.expect_messages(desktop, &["hello"]));
}

#[tokio::test(start_paused = true)]
async fn contact_sees_an_uncommitted_presence_for_as_long_as_its_session_lasts() {
    for has_manager_died in [false, true] {
        let (cluster, mut manager) = cluster_and_manager().await;
        let (juliet, romeo) = cluster.two_accounts().await;
        cluster.subscribe_mutually(&juliet, &romeo).await;
        let contact = manager.bind_available(&romeo, "pc").await;
        let mut late = FakeManager::attach(&cluster, "cm-2").await;
        let phone = late.bind_available(&juliet, "phone").await;
        let jid = late.jid(phone).to_string();
        manager.receive_until(contact, |it| is_from(it, &jid)).await;
        cluster.kill(ROUTER_NAMES[0]);
        if has_manager_died {
            cluster.network.partition("cm-2");
            manager.receive_until(contact, |it| is_from(it, &jid) && is_unavailable(it)).await;
            continue;
        }
        let tablet = manager.bind_available(&romeo, "tablet").await;
        manager.wait_for_new_leader(phone.shard, ROUTER_NAMES[0]).await;
        manager.process_frames_during("a delay", sleep(Duration::from_secs(2))).await;
        let answer = manager.receive_until(tablet, |it| it.sender_bare_jid().as_ref() == Some(&juliet));
        assert!(!is_unavailable(&late.process_frames_during("the probe is answered", answer).await));
    }
}

#[tokio::test(start_paused = true)]
async fn room_announces_nobody_before_the_commit() {
    let (cluster, mut manager) = cluster_and_manager_with(vec![rooms_module()]).await;
    let mut rooms = (0..).map(|number| room_jid(&format!("r{number}")));
    let room = rooms.find(|it| cluster.leader(shard_of_account(it)) == Some(ROUTER_NAMES[0])).unwrap();
    let accounts = cluster.accounts_led_by(ROUTER_NAMES[0]).await;
    let owner = manager.bind_as(&accounts[0], None).await;
    let guest = manager.bind_as(&accounts[1], None).await;
    join_room(&mut manager, owner, &room).await;
    configure_room(&mut manager, owner, &room, "").await;
    manager.process_frames_until_idle(Duration::from_secs(1)).await;
    manager.take_inbox(owner);
    ROUTER_NAMES[1..].iter().for_each(|name| cluster.network.partition(name));
    manager.send_xml(
        guest,
        &format!("<presence to='{room}/guest'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
    manager.send_xml(guest, &format!("<message type='groupchat' id='first' to='{room}'><body>!</body></message>"));
    manager.assert_no_stanzas(owner).await;
    manager.assert_no_stanzas(guest).await;
    ROUTER_NAMES[1..].iter().for_each(|name| cluster.network.heal(name));
    manager.connect_to_all_routers();
    manager.expect_messages(owner, &["first"]).await;
}

#[tokio::test(start_paused = true)]
async fn session_that_is_replaced_during_a_failover_ends_its_directed_presence() {
    let (cluster, mut manager) = cluster_and_manager().await;
    let (juliet, romeo) = cluster.two_accounts().await;
    let stranger = manager.bind_available(&romeo, "pc").await;
    let mut late = FakeManager::attach(&cluster, "cm-2").await;
    let phone = late.bind_as(&juliet, Some("phone")).await;
    late.send_xml(phone, &format!("<presence to='{romeo}'/>"));
    manager.next_stanza(stranger).await;
    cluster.kill(ROUTER_NAMES[0]);
    manager.wait_for_new_leader(phone.shard, ROUTER_NAMES[0]).await;
    tokio::join!(manager.bind_as(&juliet, Some("phone")), async {
        sleep(Duration::from_millis(300)).await;
        late.wait_closed(phone).await
    });
    manager.receive_until(stranger, is_unavailable).await;
}

#[tokio::test(start_paused = true)]
async fn answered_write_and_ended_directed_presence_leave_nothing_to_retransmit() {
    let (cluster, mut manager) = cluster_and_manager().await;
    let (juliet, romeo) = cluster.two_accounts().await;
    let other = manager.bind_available(&romeo, "pc").await;
    let phone = manager.bind_available(&juliet, "phone").await;
    let write = "<iq type='set' id='w'><query xmlns='jabber:iq:roster'><item jid='nurse@example.com'/></query></iq>";
    for (sender, xml) in
        [(phone, write.to_owned()), (other, format!("<presence id='w' to='{juliet}/phone' type='unavailable'/>"))]
    {
        manager.send_xml(phone, "<presence/>");
        manager.send_xml(phone, &format!("<presence to='{romeo}/pc'/>"));
        manager.next_stanza(other).await;
        manager.process_frames_until_idle(Duration::from_millis(10)).await;
        assert!(manager.unaccepted_count(phone) > 0);
        manager.send_xml(sender, &xml);
        manager.receive_until(phone, |it| it.id.as_deref() == Some("w")).await;
        manager.process_frames_until_idle(Duration::from_millis(1)).await;
        assert_eq!(manager.unaccepted_count(phone), 0, "{xml}");
    }
}

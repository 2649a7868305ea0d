//! Tests of messages held by a detached session, whose client may never receive them. Another device gets them, and no
//! device gets them twice.

use std::sync::Arc;
use std::time::Duration;

use vesta_engine::module::Module;
use vesta_modules::xep0280_carbons;
use vesta_wire::attach::{ResumptionDigest, ToManager};
use vesta_wire::{SessionId, StreamId};
use vesta_xmpp::{BareJid, Envelope};

use super::manager::{
    FakeManager, SECRET_DIGEST, bind_frame, chat_message_xml, cluster_and_manager_with, is_message, numbered_ids,
};
use super::module::offline_module;
use super::test_cluster::{ROUTER_NAMES, TestCluster, shard_of_account};
use crate::shard::state::SESSIONS_PER_ACCOUNT_MAX;

/// Sets up Juliet with offline messages but no archive. Her phone has lost its connection before receiving the messages
/// `ids`.
async fn setup_unacked_phone(ids: &[&str]) -> (FakeManager, BareJid, SessionId, SessionId) {
    let (cluster, mut manager) = cluster_and_manager_with(vec![offline_module()]).await;
    let (juliet, romeo) = cluster.two_accounts().await;
    let sender_session = manager.bind_as(&romeo, Some("orchard")).await;
    let phone = manager.bind_available(&juliet, "phone").await;
    manager.enable_resumption(phone, SECRET_DIGEST).await;
    manager.send_chats(sender_session, &juliet, ids);
    assert_eq!(manager.next_stanza_ids(phone, ids.len()).await, ids);
    (manager, juliet, sender_session, phone)
}

/// P1: messages that only a detached session holds may never be read there. The next device gets them, in order.
#[tokio::test(start_paused = true)]
#[ignore = "slow: tests/run --full extended"]
async fn messages_held_only_by_a_detached_session_also_go_to_the_next_device() {
    let (mut manager, juliet, sender_session, phone) = setup_unacked_phone(&["1"]).await;
    manager.lose_connection(phone);
    manager.send_chat(sender_session, &juliet, "2");
    manager.wait_all_accepted(sender_session).await;
    let laptop = manager.log_in(&juliet, "laptop").await;
    manager.send_chat(sender_session, &juliet, "3");
    manager.expect_messages(laptop, &["1", "2", "3"]).await;
    // The phone's resumption timeout expires. The laptop already has every message.
    manager.process_frames_until_idle(Duration::from_secs(400)).await;
    manager.assert_only_presence(laptop).await;
}

/// P1: the phone was already gone when the laptop logged in, but the server had not noticed.
#[tokio::test(start_paused = true)]
#[ignore = "slow: tests/run --full extended"]
async fn messages_held_only_by_an_expired_session_go_to_newer_sessions() {
    let (mut manager, juliet, _, phone) = setup_unacked_phone(&["1"]).await;
    let laptop = manager.bind_available(&juliet, "laptop").await;
    manager.lose_connection(phone);
    // Longer than the resumption timeout.
    tokio::time::sleep(Duration::from_secs(400)).await;
    manager.expect_messages(laptop, &["1"]).await;
    manager.assert_only_presence(laptop).await;
}

/// Juliet's phone and tablet both use stream management. A message for them reaches their managers, but not the
/// clients.
async fn setup_two_devices() -> (FakeManager, BareJid, [SessionId; 2]) {
    let (mut manager, juliet, sender_session, phone) = setup_unacked_phone(&[]).await;
    let tablet = manager.bind_available(&juliet, "tablet").await;
    manager.enable_resumption(tablet, ResumptionDigest([8; 32])).await;
    manager.send_chat(sender_session, &juliet, "1");
    for device in [phone, tablet] {
        manager.receive_until(device, is_message).await;
    }
    (manager, juliet, [phone, tablet])
}

/// P1, P2: the next device also gets a message that two detached sessions hold, since neither may ever resume.
#[tokio::test(start_paused = true)]
#[ignore = "slow: tests/run --full extended"]
async fn message_held_by_two_detached_sessions_reaches_the_next_device_once() {
    let (mut manager, juliet, devices) = setup_two_devices().await;
    devices.into_iter().for_each(|device| manager.lose_connection(device));
    manager.process_frames_until_idle(Duration::from_secs(1)).await;
    let laptop = manager.log_in(&juliet, "laptop").await;
    manager.receive_until(laptop, is_message).await;
    // The resumption timeout of both sessions expires.
    manager.process_frames_until_idle(Duration::from_secs(400)).await;
    manager.assert_only_presence(laptop).await;
}

/// P1, P2: the next device also gets the message if it is already online when the two connections are lost.
#[tokio::test(start_paused = true)]
#[ignore = "slow: tests/run --full extended"]
async fn message_held_by_two_expired_sessions_reaches_a_newer_session_once() {
    let (mut manager, juliet, devices) = setup_two_devices().await;
    let laptop = manager.bind_available(&juliet, "laptop").await;
    devices.into_iter().for_each(|device| manager.lose_connection(device));
    // Longer than the resumption timeout.
    manager.process_frames_until_idle(Duration::from_secs(400)).await;
    manager.receive_until(laptop, is_message).await;
    manager.assert_only_presence(laptop).await;
}

/// A message to a vanished resource goes to all other sessions (RFC 6121 §8.5.3.2.1), and is neither lost nor
/// duplicated when they end (P1, P2).
#[tokio::test(start_paused = true)]
#[ignore = "slow: tests/run --full extended"]
async fn message_to_a_vanished_resource_reaches_each_other_device_once() {
    let (mut manager, juliet, sender_session, phone) = setup_unacked_phone(&[]).await;
    let tablet = manager.bind_available(&juliet, "tablet").await;
    manager.enable_resumption(tablet, ResumptionDigest([8; 32])).await;
    manager.send_chat(sender_session, &format!("{juliet}/gone"), "1");
    for device in [phone, tablet] {
        manager.receive_until(device, is_message).await;
    }
    manager.lose_connection(phone);
    // Longer than the resumption timeout.
    manager.process_frames_until_idle(Duration::from_secs(400)).await;
    manager.assert_only_presence(tablet).await;
    // The tablet has not acked the message either, and no other session exists.
    manager.close_stream(tablet);
    manager.wait_all_accepted(tablet).await;
    let laptop = manager.log_in(&juliet, "laptop").await;
    manager.expect_messages(laptop, &["1"]).await;
}

/// P2: the second device leaves before reading the message. The first session still holds it.
#[tokio::test(start_paused = true)]
async fn message_shared_with_another_device_reaches_the_resumed_session_once() {
    let (mut manager, juliet, _, phone) = setup_unacked_phone(&["1"]).await;
    manager.lose_connection(phone);
    manager.process_frames_until_idle(Duration::from_secs(1)).await;
    let laptop = manager.bind_as(&juliet, Some("laptop")).await;
    manager.enable_resumption(laptop, ResumptionDigest([8; 32])).await;
    manager.send_xml(laptop, "<presence/>");
    manager.receive_until(laptop, is_message).await;
    manager.close_stream(laptop);
    manager.wait_all_accepted(laptop).await;
    let phone = manager.expect_resumed(&juliet, phone, 0).await;
    manager.receive_until(phone, is_message).await;
    manager.assert_only_presence(phone).await;
}

/// Offline messages are flushed as fast as the client takes them. The router does not poll for a detached session,
/// which gets the rest when it resumes.
#[tokio::test(start_paused = true)]
async fn offline_flush_continues_when_a_detached_session_resumes() {
    let cluster = TestCluster::with_modules(vec![offline_module()]).await;
    let mut first = FakeManager::attach(&cluster, "cm-1").await;
    let mut second = FakeManager::attach(&cluster, "cm-2").await;
    let (juliet, romeo) = cluster.two_accounts().await;
    let sender_session = second.bind_as(&romeo, None).await;
    // More than one flush batch.
    let ids = numbered_ids(40);
    second.send_chats(sender_session, &juliet, &ids);
    second.wait_all_accepted(sender_session).await;
    let phone = first.bind_as(&juliet, Some("phone")).await;
    first.enable_resumption(phone, SECRET_DIGEST).await;
    // Until the first batch is confirmed, the session gets no more.
    first.withhold_receipts();
    first.send_xml(phone, "<presence/>");
    first.receive_until(phone, is_message).await;
    first.lose_connection(phone);
    first.process_frames_until_idle(Duration::from_secs(1)).await;
    first.release_receipts();
    first.process_frames_until_idle(Duration::from_secs(1)).await;
    let leader = cluster.shard_leader(ROUTER_NAMES[0], phone.shard);
    assert!(leader.is_flush_deferred(&juliet), "the flush is deferred, not polled");

    let phone = second.expect_resumed(&juliet, phone, 0).await;
    second.expect_messages(phone, &ids).await;
    second.assert_only_presence(phone).await;
}

fn archive_module() -> Arc<dyn Module> {
    Arc::new(vesta_modules::xep0313_archive::Archive::new(&Default::default()))
}

/// Kills the leader of an account's shard, and waits until the new leader has learned of all sessions.
async fn replace_leader(cluster: &TestCluster, manager: &mut FakeManager, account: &BareJid) {
    cluster.kill(ROUTER_NAMES[1]);
    manager.wait_for_new_leader(shard_of_account(account), ROUTER_NAMES[1]).await;
    manager.process_frames_until_idle(Duration::from_secs(1)).await;
}

/// Juliet's phone is detached with `messages` messages that her desktop was also sent. The new leader does not know
/// that the desktop has them.
async fn setup_detached_phone_and_desktop(messages: usize) -> (FakeManager, SessionId) {
    let (cluster, mut manager) = cluster_and_manager_with(vec![offline_module(), archive_module()]).await;
    let (sender, recipient) = cluster.two_accounts().await;
    let sender_session = manager.bind_as(&sender, None).await;
    let phone = manager.bind_available(&recipient, "phone").await;
    manager.enable_resumption(phone, SECRET_DIGEST).await;
    let desktop = manager.bind_available(&recipient, "desktop").await;
    (1..=messages).for_each(|number| manager.send_chat(sender_session, &recipient, &number.to_string()));
    let last = messages.to_string();
    manager.receive_until(desktop, |stanza| stanza.id.as_deref() == Some(&*last)).await;
    manager.lose_connection(phone);
    manager.process_frames_until_idle(Duration::from_secs(1)).await;
    replace_leader(&cluster, &mut manager, &recipient).await;
    (manager, desktop)
}

/// P2: a presence update does not trigger redelivery.
#[tokio::test(start_paused = true)]
async fn presence_update_does_not_redeliver_messages_of_a_detached_session() {
    let (mut manager, desktop) = setup_detached_phone_and_desktop(1).await;
    manager.send_xml(desktop, "<presence><show>away</show></presence>");
    manager.assert_only_presence(desktop).await;
}

/// P2: nothing is redelivered when the other device takes messages again after declining them for a while, however many
/// messages there are.
#[tokio::test(start_paused = true)]
async fn raising_priority_does_not_redeliver_messages_of_a_detached_session() {
    let (mut manager, desktop) = setup_detached_phone_and_desktop(101).await;
    manager.send_xml(desktop, "<presence><priority>-1</priority></presence>");
    manager.send_xml(desktop, "<presence/>");
    manager.assert_only_presence(desktop).await;
}

/// Juliet's phone has lost its connection while holding an offline message that is not archived. Her desktop has
/// declined messages so far.
struct DetachedPhoneFixture {
    cluster: TestCluster,
    manager: FakeManager,
    sender_session: SessionId,
    juliet: BareJid,
    desktop_session: SessionId,
}

impl DetachedPhoneFixture {
    async fn with_module(module: Arc<dyn Module>) -> Self {
        let (cluster, mut manager) = cluster_and_manager_with(vec![offline_module(), module]).await;
        let (romeo, juliet) = cluster.two_accounts().await;
        let sender_session = manager.bind_as(&romeo, None).await;
        let desktop_session = manager.bind_as(&juliet, Some("desktop")).await;
        manager.enable_resumption(desktop_session, SECRET_DIGEST).await;
        manager.send_xml(desktop_session, "<iq type='set' id='copies'><enable xmlns='urn:xmpp:carbons:2'/></iq>");
        manager.send_xml(desktop_session, "<presence><priority>-1</priority></presence>");
        manager.wait_all_accepted(desktop_session).await;
        let hint = "<no-permanent-store xmlns='urn:xmpp:hints'/></message>";
        manager.send_xml(sender_session, &chat_message_xml(&juliet, "waited").replace("</message>", hint));
        manager.wait_all_accepted(sender_session).await;
        let phone = manager.bind_as(&juliet, Some("phone")).await;
        manager.enable_resumption(phone, SECRET_DIGEST).await;
        manager.send_xml(phone, "<presence/>");
        manager.receive_until(phone, is_offline_message).await;
        manager.process_frames_until_idle(Duration::from_secs(1)).await;
        manager.lose_connection(phone);
        manager.process_frames_until_idle(Duration::from_secs(1)).await;
        Self { cluster, manager, sender_session, juliet, desktop_session }
    }
}

fn is_offline_message(stanza: &Envelope) -> bool {
    stanza.id.as_deref() == Some("waited")
}

/// P1: the desktop's manager has a carbon that its client never receives. A new leader must not count that as delivery
/// of the message.
#[tokio::test(start_paused = true)]
#[ignore = "slow: tests/run --full extended"]
async fn message_with_only_an_unacked_carbon_returns_to_offline_storage() {
    let mut it = DetachedPhoneFixture::with_module(Arc::new(xep0280_carbons::Carbons)).await;
    replace_leader(&it.cluster, &mut it.manager, &it.juliet).await;
    it.manager.send_xml(it.desktop_session, "<presence/>");
    // Longer than the phone's resumption timeout.
    it.manager.process_frames_until_idle(Duration::from_secs(400)).await;
    it.manager.close_stream(it.desktop_session);
    it.manager.wait_all_accepted(it.desktop_session).await;
    let laptop = it.manager.log_in(&it.juliet, "laptop").await;
    it.manager.receive_until(laptop, is_offline_message).await;
}

/// P1, F11: a new leader cannot query the store for more offline messages. It still delivers the messages that only the
/// phone holds.
#[tokio::test(start_paused = true)]
async fn messages_of_a_detached_session_are_shared_while_the_store_is_unavailable() {
    let mut it = DetachedPhoneFixture::with_module(archive_module()).await;
    replace_leader(&it.cluster, &mut it.manager, &it.juliet).await;
    // The roster is read with the first presence.
    it.manager.send_xml(it.desktop_session, "<presence><priority>-1</priority></presence>");
    it.manager.wait_all_accepted(it.desktop_session).await;
    it.cluster.store.set_unavailable(true);
    it.manager.send_xml(it.desktop_session, "<presence/>");
    // The message must arrive before the phone's resumption timeout expires.
    it.manager.process_frames_until_idle(Duration::from_secs(60)).await;
    assert!(it.manager.take_inbox(it.desktop_session).iter().any(is_offline_message));
}

/// P1: a new leader must not count the message as delivered just because the desktop has received much newer ones
/// addressed only to it.
#[tokio::test(start_paused = true)]
async fn undelivered_message_reaches_a_session_that_received_many_newer_ones() {
    let mut it = DetachedPhoneFixture::with_module(archive_module()).await;
    let desktop = it.manager.jid(it.desktop_session).to_string();
    for number in 1..=40 {
        it.manager.send_chat(it.sender_session, &desktop, &number.to_string());
    }
    it.manager.receive_until(it.desktop_session, |stanza| stanza.id.as_deref() == Some("40")).await;
    replace_leader(&it.cluster, &mut it.manager, &it.juliet).await;
    it.manager.send_xml(it.desktop_session, "<presence/>");
    it.manager.receive_until(it.desktop_session, is_offline_message).await;
}

/// P1: a client that keeps crashing can still log in, and gets the messages of the session that has made room.
#[tokio::test(start_paused = true)]
async fn oldest_detached_session_makes_room_at_the_limit() {
    let (mut manager, juliet, _, phone) = setup_unacked_phone(&["1"]).await;
    let tablet = manager.bind_as(&juliet, None).await;
    manager.enable_resumption(tablet, SECRET_DIGEST).await;
    for _ in 2..SESSIONS_PER_ACCOUNT_MAX {
        manager.bind_as(&juliet, None).await;
    }
    let refusal = manager.request(&juliet, |request| bind_frame(request, &juliet, None, StreamId(1_000))).await;
    assert!(matches!(refusal, ToManager::Bound { result: Err(_), .. }), "{refusal:?}");

    for session in [phone, tablet] {
        manager.lose_connection(session);
        manager.process_frames_until_idle(Duration::from_secs(2)).await;
    }
    let laptop = manager.log_in(&juliet, "laptop").await;
    manager.expect_messages(laptop, &["1"]).await;
    assert!(manager.resume(&juliet, phone.number, SECRET_DIGEST, 0).await.is_err());
    manager.expect_resumed(&juliet, tablet, 0).await;
}

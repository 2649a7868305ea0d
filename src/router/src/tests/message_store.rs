//! Tests that messages are accepted and delivered only once they are durable.

use std::time::Duration;

use vesta_engine::Store;
use vesta_engine::store::Fence;
use vesta_xmpp::BareJid;
use vesta_xmpp::stanza_error::Condition;

use super::manager::{chat_message_xml, cluster_and_manager, to_xml};
use super::module::PANIC_MESSAGE_ID;
use super::test_cluster::{ROUTER_NAMES, TestCluster, shard_of_account};
use super::user_pair::UserPair;

fn message_ids(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("log-{number}")).collect()
}

fn stored_count(cluster: &TestCluster, account: &BareJid) -> usize {
    cluster.store.stored_messages(account).len()
}

fn stored_counts(it: &UserPair) -> (usize, usize) {
    (stored_count(&it.cluster, &it.sender), stored_count(&it.cluster, &it.recipient))
}

async fn send_with_writes_paused(it: &mut UserPair, ids: &[impl AsRef<str>]) {
    it.cluster.store.pause_writes();
    it.send_all(ids);
    it.manager.assert_no_stanzas(it.recipient_session).await;
}

/// P1: the frame is accepted only when the message is stored for both the sender and the recipient. Unstored stanzas of
/// other sessions are delivered meanwhile, while those of the same session stay behind it.
#[tokio::test(start_paused = true)]
async fn a_message_is_accepted_when_it_is_durable() {
    let (cluster, mut manager) = cluster_and_manager().await;
    let (sender, recipient) = cluster.two_accounts().await;
    let sending = manager.bind_as(&sender, None).await;
    let other = manager.bind_as(&sender, None).await;
    let receiving = manager.bind_available(&recipient, "phone").await;
    cluster.store.pause_writes();
    manager.send_chat(sending, &recipient, "log-1");
    manager.send_chat(sending, &recipient, "behind");
    manager.send_chat(other, &recipient, "beside");
    assert_eq!(manager.next_stanza_ids(receiving, 1).await, ["beside"]);
    manager.wait_all_accepted(other).await;
    manager.assert_no_stanzas(receiving).await;
    assert_eq!(manager.unaccepted_count(sending), 2);
    cluster.store.resume_writes();
    assert_eq!(manager.next_stanza_ids(receiving, 2).await, ["log-1", "behind"]);
    manager.wait_all_accepted(sending).await;
    assert_eq!((stored_count(&cluster, &sender), stored_count(&cluster, &recipient)), (1, 1));
}

/// P1: a message that can't be stored is not delivered and bounces to its sender. The frame is then complete.
#[tokio::test(start_paused = true)]
async fn message_that_cannot_be_stored_bounces() {
    let mut it = UserPair::on_one_manager(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    it.send("log-0");
    assert_eq!(it.manager.next_stanza_ids(it.recipient_session, 1).await, ["log-0"]);
    it.cluster.store.set_unavailable(true);
    it.send("log-1");
    let answer = it.manager.next_stanza(it.sender_session).await;
    assert!(to_xml(&answer).contains(Condition::ResourceConstraint.name()), "{}", to_xml(&answer));
    it.manager.assert_no_stanzas(it.sender_session).await;
    it.wait_all_accepted().await;
    it.manager.assert_no_stanzas(it.recipient_session).await;
}

/// P2, P3: the sender's frames are retransmitted to the next leader of its shard. The recipient's leader deduplicates
/// them, although they are not durable yet.
#[tokio::test(start_paused = true)]
async fn sender_leader_failure_during_write_stores_and_delivers_once() {
    let mut it = UserPair::on_one_manager(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    let ids = message_ids(20);
    send_with_writes_paused(&mut it, &ids).await;
    it.cluster.kill(ROUTER_NAMES[0]);
    it.manager.wait_for_new_leader(shard_of_account(&it.sender), ROUTER_NAMES[0]).await;
    it.manager.assert_no_stanzas(it.recipient_session).await;
    assert_eq!(it.unaccepted_count(), ids.len());
    it.cluster.store.resume_writes();
    it.assert_delivered_once(&ids).await;
    assert_eq!(stored_counts(&it), (ids.len(), ids.len()));
}

/// P2, P3: the pending writes of the recipient's leader are fenced. The next leader stores and delivers the messages.
#[tokio::test(start_paused = true)]
async fn recipient_leader_failure_during_write_stores_and_delivers_once() {
    let mut it = UserPair::on_one_manager(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    let ids = message_ids(20);
    send_with_writes_paused(&mut it, &ids).await;
    it.cluster.kill(ROUTER_NAMES[1]);
    it.manager.wait_for_new_leader(it.recipient_session.shard, ROUTER_NAMES[1]).await;
    it.manager.assert_no_stanzas(it.recipient_session).await;
    it.cluster.store.resume_writes();
    it.assert_delivered_once(&ids).await;
    assert_eq!(stored_counts(&it), (ids.len(), ids.len()));
}

/// P3: while the store is slow, the recipient's shard moves its leadership to another router and the sender's shard
/// stays.
#[tokio::test(start_paused = true)]
async fn pending_writes_are_not_reordered_by_recipient_leadership_transfer() {
    let mut it = UserPair::on_one_router(ROUTER_NAMES[0]).await;
    let ids = message_ids(30);
    send_with_writes_paused(&mut it, &ids[..10]).await;
    let old_leader = it.cluster.shard_leader(ROUTER_NAMES[0], it.recipient_session.shard);
    it.manager.hand_over(&old_leader).await;
    it.send_all(&ids[10..20]);
    // Longer than the timeout for ending a leadership.
    it.manager.process_frames_until_idle(Duration::from_secs(7)).await;
    it.send_all(&ids[20..]);
    it.cluster.store.resume_writes();
    it.assert_delivered_once(&ids).await;
    assert_eq!(stored_counts(&it), (ids.len(), ids.len()));
}

/// P3: the leadership returns to the router whose writes are still pending.
#[tokio::test(start_paused = true)]
async fn pending_writes_are_not_reordered_when_their_router_regains_leadership() {
    let mut it = UserPair::on_one_router(ROUTER_NAMES[0]).await;
    let ids = message_ids(20);
    send_with_writes_paused(&mut it, &ids[..10]).await;
    let old_leader = it.cluster.shard_leader(ROUTER_NAMES[0], it.recipient_session.shard);
    it.manager.hand_over(&old_leader).await;
    let other = it.manager.wait_for_new_leader(it.recipient_session.shard, ROUTER_NAMES[0]).await;
    let shard_leader = it.cluster.shard_leader(other, it.recipient_session.shard);
    let verona = it.cluster.router(ROUTER_NAMES[0]).node_id();
    let transfer = shard_leader.state.group.transfer_leadership(verona, std::future::ready(()));
    it.manager.process_frames_during("the first leader", transfer).await.expect("the first router leads again");
    it.manager.wait_for_new_leader(it.recipient_session.shard, other).await;
    it.send_all(&ids[10..]);
    it.manager.assert_no_stanzas(it.recipient_session).await;
    it.cluster.store.resume_writes();
    it.assert_delivered_once(&ids).await;
}

/// P3: a leader that learns of its successor only from the store does not answer in the successor's place.
#[tokio::test(start_paused = true)]
async fn message_to_a_fenced_leader_waits_for_the_next_leader() {
    let mut it = UserPair::on_one_manager(ROUTER_NAMES[1], ROUTER_NAMES[0]).await;
    let fence = it.cluster.shard_leader(ROUTER_NAMES[0], it.recipient_session.shard).state.fence;
    let successor = Fence { term: fence.term + 1, ..fence };
    it.cluster.store.log_state(successor, &it.recipient, 1).await.expect("the store accepts the newer fence");
    let ids = ["log-1".to_owned(), "log-2".to_owned()];
    it.send_all(&ids);
    it.manager.process_frames_until_idle(Duration::from_secs(3)).await;
    assert_eq!(it.unaccepted_count(), 2);
    it.cluster.kill(ROUTER_NAMES[0]);
    it.assert_delivered_once(&ids).await;
    it.manager.assert_no_stanzas(it.sender_session).await;
}

/// P2: the next leader deduplicates against the durable messages.
#[tokio::test(start_paused = true)]
async fn next_leader_deduplicates_messages_stored_by_the_previous_one() {
    let mut it = UserPair::on_one_manager(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    let message = chat_message_xml(&it.recipient, "log-1")
        .replace("</message>", "<origin-id xmlns='urn:xmpp:sid:0' id='o'/></message>");
    it.manager.send_xml(it.sender_session, &message);
    assert_eq!(it.manager.next_stanza_ids(it.recipient_session, 1).await, ["log-1"]);
    it.wait_all_accepted().await;
    it.manager.wait_all_accepted(it.recipient_session).await;
    it.cluster.kill(ROUTER_NAMES[1]);
    it.manager.wait_for_new_leader(it.recipient_session.shard, ROUTER_NAMES[1]).await;
    it.manager.send_xml(it.sender_session, &message);
    it.wait_all_accepted().await;
    it.manager.assert_no_stanzas(it.recipient_session).await;
    assert_eq!(stored_counts(&it), (1, 1));
}

/// A bug in the processing after a message is stored is reported to the sender, and affects no other event.
#[tokio::test(start_paused = true)]
async fn panic_after_storing_a_message_affects_no_other_event() {
    let mut it = UserPair::on_one_manager(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    send_with_writes_paused(&mut it, &[PANIC_MESSAGE_ID, "log-1", "log-2"]).await;
    it.cluster.store.resume_writes();
    assert_eq!(it.manager.next_stanza_ids(it.recipient_session, 3).await, [PANIC_MESSAGE_ID, "log-1", "log-2"]);
    let answer = it.manager.next_stanza(it.sender_session).await;
    assert!(to_xml(&answer).contains(Condition::InternalServerError.name()), "{}", to_xml(&answer));
    it.send("log-3");
    assert_eq!(it.manager.next_stanza_ids(it.recipient_session, 1).await, ["log-3"]);
    it.wait_all_accepted().await;
    assert_eq!(stored_count(&it.cluster, &it.recipient), 4);
}

/// Each host's archives are pruned by exactly one router, whichever is the leader.
#[tokio::test(start_paused = true)]
async fn expired_archive_messages_are_pruned() {
    let (cluster, mut manager) = cluster_and_manager().await;
    let (sender, recipient) = cluster.two_accounts().await;
    for number in 1..=1_234 {
        cluster.store_message(&recipient, number).await;
    }
    let sending = manager.bind_as(&sender, None).await;
    manager.send_chat(sending, &recipient, "log-new");
    manager.wait_all_accepted(sending).await;
    let is_pending = || stored_count(&cluster, &recipient) > 1;
    manager.process_frames_while("the expired messages are pruned", Duration::from_millis(100), is_pending).await;
}

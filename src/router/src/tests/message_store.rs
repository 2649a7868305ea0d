//! Tests that messages are accepted and delivered only once they are durable.

use vesta_engine::Store;
use vesta_engine::store::Fence;
use vesta_xmpp::BareJid;
use vesta_xmpp::stanza_error::Condition;

use super::manager::{FakeManager, chat_message_xml, to_xml};
use super::module::PANIC_MESSAGE_ID;
use super::test_cluster::{ROUTER_NAMES, TestCluster, await_with_timeout, shard_of_account};
use super::user_pair::UserPair;
use crate::cluster::shards::transfer_shard_leadership;

fn message_ids(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("log-{number}")).collect()
}

fn stored_count(cluster: &TestCluster, account: &BareJid) -> usize {
    cluster.store.stored_messages(account).len()
}

/// P1: the frame is accepted only when the message is stored for both the sender and the recipient. Unstored stanzas of other sessions are
/// delivered meanwhile, while those of the same session stay behind it.
#[tokio::test(start_paused = true)]
async fn a_message_is_accepted_when_it_is_durable() {
    let cluster = TestCluster::three_routers().await;
    let mut manager = FakeManager::attach(&cluster, "cm-1").await;
    let sender = cluster.account_led_by(ROUTER_NAMES[0]).await;
    let recipient = cluster.account_led_by(ROUTER_NAMES[1]).await;
    let sending = manager.bind_as(&sender, None).await;
    let other = manager.bind_as(&sender, None).await;
    let receiving = manager.bind_available(&recipient, "phone").await;
    cluster.store.pause_writes();
    manager.send_xml(sending, &chat_message_xml(&recipient, "log-1"));
    manager.send_xml(sending, &chat_message_xml(&recipient, "behind"));
    manager.send_xml(other, &chat_message_xml(&recipient, "beside"));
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
    let UserPair { cluster, mut manager, sender_session, recipient, recipient_session, .. } =
        UserPair::on_one_manager(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    manager.send_xml(sender_session, &chat_message_xml(&recipient, "log-0"));
    assert_eq!(manager.next_stanza_ids(recipient_session, 1).await, ["log-0"]);
    cluster.store.set_unavailable(true);
    manager.send_xml(sender_session, &chat_message_xml(&recipient, "log-1"));
    let answer = manager.next_stanza(sender_session).await;
    assert!(to_xml(&answer).contains(Condition::ResourceConstraint.name()), "{}", to_xml(&answer));
    manager.assert_no_stanzas(sender_session).await;
    manager.wait_all_accepted(sender_session).await;
    manager.assert_no_stanzas(recipient_session).await;
}

/// P2, P3: the sender's frames are retransmitted to the next leader of its shard. The recipient's leader deduplicates them, although they
/// are not durable yet.
#[tokio::test(start_paused = true)]
async fn sender_leader_failure_during_write_stores_and_delivers_once() {
    let UserPair { cluster, mut manager, sender, sender_session, recipient, recipient_session } =
        UserPair::on_one_manager(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    let ids = message_ids(20);
    cluster.store.pause_writes();
    for id in &ids {
        manager.send_xml(sender_session, &chat_message_xml(&recipient, id));
    }
    manager.assert_no_stanzas(recipient_session).await;
    cluster.kill(ROUTER_NAMES[0]);
    manager.wait_for_new_leader(shard_of_account(&sender), ROUTER_NAMES[0]).await;
    manager.assert_no_stanzas(recipient_session).await;
    assert_eq!(manager.unaccepted_count(sender_session), ids.len());
    cluster.store.resume_writes();
    assert_eq!(manager.next_stanza_ids(recipient_session, ids.len()).await, ids);
    manager.wait_all_accepted(sender_session).await;
    manager.assert_no_stanzas(recipient_session).await;
    assert_eq!((stored_count(&cluster, &sender), stored_count(&cluster, &recipient)), (ids.len(), ids.len()));
}

/// P2, P3: the pending writes of the recipient's leader are fenced. The next leader stores and delivers the messages.
#[tokio::test(start_paused = true)]
async fn recipient_leader_failure_during_write_stores_and_delivers_once() {
    let UserPair { cluster, mut manager, sender, sender_session, recipient, recipient_session } =
        UserPair::on_one_manager(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    let ids = message_ids(20);
    cluster.store.pause_writes();
    for id in &ids {
        manager.send_xml(sender_session, &chat_message_xml(&recipient, id));
    }
    manager.assert_no_stanzas(recipient_session).await;
    cluster.kill(ROUTER_NAMES[1]);
    manager.wait_for_new_leader(shard_of_account(&recipient), ROUTER_NAMES[1]).await;
    manager.assert_no_stanzas(recipient_session).await;
    cluster.store.resume_writes();
    assert_eq!(manager.next_stanza_ids(recipient_session, ids.len()).await, ids);
    manager.wait_all_accepted(sender_session).await;
    manager.assert_no_stanzas(recipient_session).await;
    assert_eq!((stored_count(&cluster, &sender), stored_count(&cluster, &recipient)), (ids.len(), ids.len()));
}

/// P3: while the store is slow, the recipient's shard moves its leadership to another router and the sender's shard stays.
#[tokio::test(start_paused = true)]
async fn pending_writes_are_not_reordered_by_recipient_leadership_transfer() {
    let UserPair { cluster, mut manager, sender, sender_session, recipient, recipient_session } =
        UserPair::on_one_router(ROUTER_NAMES[0]).await;
    let ids = message_ids(30);
    cluster.store.pause_writes();
    ids[..10].iter().for_each(|id| manager.send_xml(sender_session, &chat_message_xml(&recipient, id)));
    manager.assert_no_stanzas(recipient_session).await;
    let verona = cluster.router(ROUTER_NAMES[0]);
    let shard_leader = verona.active_shard_leader(shard_of_account(&recipient)).expect("the router leads the shard");
    manager.process_frames_during("another leader", transfer_shard_leadership(verona.node_id(), &shard_leader)).await;
    ids[10..20].iter().for_each(|id| manager.send_xml(sender_session, &chat_message_xml(&recipient, id)));
    // Longer than the timeout for ending a leadership.
    manager.process_frames_until_idle(std::time::Duration::from_secs(7)).await;
    ids[20..].iter().for_each(|id| manager.send_xml(sender_session, &chat_message_xml(&recipient, id)));
    cluster.store.resume_writes();
    assert_eq!(manager.next_stanza_ids(recipient_session, ids.len()).await, ids);
    manager.wait_all_accepted(sender_session).await;
    manager.assert_no_stanzas(recipient_session).await;
    assert_eq!((stored_count(&cluster, &sender), stored_count(&cluster, &recipient)), (ids.len(), ids.len()));
}

/// P3: the leadership returns to the router whose writes are still pending.
#[tokio::test(start_paused = true)]
async fn pending_writes_are_not_reordered_when_their_router_regains_leadership() {
    let UserPair { cluster, mut manager, sender_session, recipient, recipient_session, .. } =
        UserPair::on_one_router(ROUTER_NAMES[0]).await;
    let ids = message_ids(20);
    cluster.store.pause_writes();
    ids[..10].iter().for_each(|id| manager.send_xml(sender_session, &chat_message_xml(&recipient, id)));
    manager.assert_no_stanzas(recipient_session).await;
    let verona = cluster.router(ROUTER_NAMES[0]);
    let shard_leader = verona.active_shard_leader(shard_of_account(&recipient)).expect("the router leads the shard");
    manager.process_frames_during("another leader", transfer_shard_leadership(verona.node_id(), &shard_leader)).await;
    let other = manager.wait_for_new_leader(shard_of_account(&recipient), ROUTER_NAMES[0]).await;
    let shard_leader =
        cluster.router(other).active_shard_leader(shard_of_account(&recipient)).expect("the router leads the shard");
    manager
        .process_frames_during(
            "the first leader",
            shard_leader.state.group.transfer_leadership(verona.node_id(), std::future::ready(())),
        )
        .await
        .expect("the first router leads again");
    manager.wait_for_new_leader(shard_of_account(&recipient), other).await;
    ids[10..].iter().for_each(|id| manager.send_xml(sender_session, &chat_message_xml(&recipient, id)));
    manager.assert_no_stanzas(recipient_session).await;
    cluster.store.resume_writes();
    assert_eq!(manager.next_stanza_ids(recipient_session, ids.len()).await, ids);
    manager.wait_all_accepted(sender_session).await;
    manager.assert_no_stanzas(recipient_session).await;
}

/// P3: a leader that learns of its successor only from the store does not answer in the successor's place.
#[tokio::test(start_paused = true)]
async fn message_to_a_fenced_leader_waits_for_the_next_leader() {
    let UserPair { cluster, mut manager, sender_session, recipient, recipient_session, .. } =
        UserPair::on_one_manager(ROUTER_NAMES[1], ROUTER_NAMES[0]).await;
    let verona = cluster.router(ROUTER_NAMES[0]);
    let fence =
        verona.active_shard_leader(shard_of_account(&recipient)).expect("the router leads the shard").state.fence;
    let successor = Fence { term: fence.term + 1, ..fence };
    cluster.store.log_state(successor, &recipient, 1).await.expect("the store accepts the newer fence");
    let ids = ["log-1".to_owned(), "log-2".to_owned()];
    ids.iter().for_each(|id| manager.send_xml(sender_session, &chat_message_xml(&recipient, id)));
    manager.process_frames_until_idle(std::time::Duration::from_secs(3)).await;
    assert_eq!(manager.unaccepted_count(sender_session), 2);
    cluster.kill(ROUTER_NAMES[0]);
    assert_eq!(manager.next_stanza_ids(recipient_session, 2).await, ids);
    manager.wait_all_accepted(sender_session).await;
    manager.assert_no_stanzas(recipient_session).await;
    manager.assert_no_stanzas(sender_session).await;
}

/// P2: the next leader deduplicates against the durable messages.
#[tokio::test(start_paused = true)]
async fn next_leader_deduplicates_messages_stored_by_the_previous_one() {
    let UserPair { cluster, mut manager, sender, sender_session, recipient, recipient_session } =
        UserPair::on_one_manager(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    let message = chat_message_xml(&recipient, "log-1")
        .replace("</message>", "<origin-id xmlns='urn:xmpp:sid:0' id='o'/></message>");
    manager.send_xml(sender_session, &message);
    assert_eq!(manager.next_stanza_ids(recipient_session, 1).await, ["log-1"]);
    manager.wait_all_accepted(sender_session).await;
    cluster.kill(ROUTER_NAMES[1]);
    manager.wait_for_new_leader(shard_of_account(&recipient), ROUTER_NAMES[1]).await;
    manager.send_xml(sender_session, &message);
    manager.wait_all_accepted(sender_session).await;
    manager.assert_no_stanzas(recipient_session).await;
    assert_eq!((stored_count(&cluster, &sender), stored_count(&cluster, &recipient)), (1, 1));
}

/// A bug in the processing after a message is stored is reported to the sender, and affects no other event.
#[tokio::test(start_paused = true)]
async fn panic_after_storing_a_message_affects_no_other_event() {
    let UserPair { cluster, mut manager, sender_session, recipient, recipient_session, .. } =
        UserPair::on_one_manager(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    cluster.store.pause_writes();
    for id in [PANIC_MESSAGE_ID, "log-1", "log-2"] {
        manager.send_xml(sender_session, &chat_message_xml(&recipient, id));
    }
    manager.assert_no_stanzas(recipient_session).await;
    cluster.store.resume_writes();
    assert_eq!(manager.next_stanza_ids(recipient_session, 3).await, [PANIC_MESSAGE_ID, "log-1", "log-2"]);
    let answer = manager.next_stanza(sender_session).await;
    assert!(to_xml(&answer).contains(Condition::InternalServerError.name()), "{}", to_xml(&answer));
    manager.send_xml(sender_session, &chat_message_xml(&recipient, "log-3"));
    assert_eq!(manager.next_stanza_ids(recipient_session, 1).await, ["log-3"]);
    manager.wait_all_accepted(sender_session).await;
    assert_eq!(stored_count(&cluster, &recipient), 4);
}

/// Each host's archives are pruned by exactly one router, whichever is the leader.
#[tokio::test(start_paused = true)]
async fn expired_archive_messages_are_pruned() {
    let cluster = TestCluster::three_routers().await;
    let mut manager = FakeManager::attach(&cluster, "cm-1").await;
    let (sender, recipient) =
        (cluster.account_led_by(ROUTER_NAMES[0]).await, cluster.account_led_by(ROUTER_NAMES[1]).await);
    for number in 1..=1_234 {
        cluster.store_message(&recipient, number).await;
    }
    let sending = manager.bind_as(&sender, None).await;
    manager.send_xml(sending, &chat_message_xml(&recipient, "log-new"));
    manager.wait_all_accepted(sending).await;
    await_with_timeout("the expired messages are pruned", async {
        while stored_count(&cluster, &recipient) > 1 {
            manager.process_frames_until_idle(std::time::Duration::from_millis(100)).await;
        }
    })
    .await;
}

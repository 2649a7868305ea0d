//! Tests that messages which are not stored are neither lost (P1) nor duplicated (P2): they are acked once two nodes
//! have them, and deduplicated per receiving session.

use std::time::Duration;

use vesta_wire::SessionId;

use super::manager::{FakeManager, SECRET_DIGEST};
use super::test_cluster::{ROUTER_NAMES, TestCluster};
use super::user_pair::UserPair;

const ONE_SECOND: Duration = Duration::from_secs(1);
/// The initial leaders of the recipient's shard and of the sender's shard.
const RECIPIENT_LEADER: &str = ROUTER_NAMES[0];
const SENDER_LEADER: &str = ROUTER_NAMES[1];

async fn set_up_user_pair() -> (UserPair, FakeManager) {
    UserPair::on_separate_managers(SENDER_LEADER, RECIPIENT_LEADER).await
}

#[tokio::test(start_paused = true)]
async fn message_held_only_by_the_leader_stays_unacked_and_arrives_after_failover() {
    let (mut it, mut second) = set_up_user_pair().await;
    second.withhold_receipts();
    it.send("delivered");
    assert_eq!(second.next_stanza_ids(it.recipient_session, 1).await, ["delivered"]);
    second.set_drop_deliveries(true);
    it.send("dropped");
    tokio::join!(second.process_frames_until_idle(ONE_SECOND), it.manager.process_frames_until_idle(ONE_SECOND));
    assert_eq!(it.unaccepted_count(), 2, "the leader has a receipt for neither message");

    it.cluster.kill(RECIPIENT_LEADER);
    second.wait_for_new_leader(it.recipient_session.shard, RECIPIENT_LEADER).await;
    second.set_drop_deliveries(false);
    second.release_receipts();
    it.assert_delivered_once_by(&mut second, &["dropped"]).await;
}

#[tokio::test(start_paused = true)]
async fn message_resent_in_another_session_is_deduplicated_after_failover() {
    let (mut it, mut second) = set_up_user_pair().await;
    let content = "<body>Hist!</body><origin-id xmlns='urn:xmpp:sid:0' id='1'/>";
    let message = format!("<message type='chat' id='1' to='{}'>{content}</message>", it.recipient);
    it.manager.send_xml(it.sender_session, &message);
    tokio::join!(second.next_stanza_ids(it.recipient_session, 1), it.wait_all_accepted());

    it.cluster.kill(RECIPIENT_LEADER);
    let successor = it.manager.bind_as(&it.sender, None).await;
    it.manager.send_xml(successor, &message);
    it.manager.send_chat(successor, &it.recipient, "2");
    assert_eq!(second.next_stanza_ids(it.recipient_session, 1).await, ["2"]);
}

#[tokio::test(start_paused = true)]
async fn message_acked_after_losing_the_recipient_manager_survives_leader_failure() {
    let (mut it, mut second) = set_up_user_pair().await;
    second.enable_resumption(it.recipient_session, SECRET_DIGEST).await;
    drop(second);
    for id in ["1", "log-2", "3"] {
        it.send(id);
        it.wait_all_accepted().await;
    }
    assert_eq!(replicated_unacked_count(&it.cluster, it.recipient_session), 3);

    it.cluster.kill(RECIPIENT_LEADER);
    let session = it.manager.expect_resumed(&it.recipient, it.recipient_session, 0).await;
    assert_eq!(it.manager.next_stanza_ids(session, 3).await, ["1", "log-2", "3"]);
    it.manager.assert_no_stanzas(session).await;
    let is_pending = || replicated_unacked_count(&it.cluster, session) > 0;
    it.manager.process_frames_while("the shard drops the messages that a manager has", ONE_SECOND, is_pending).await;
}

#[tokio::test(start_paused = true)]
async fn message_in_transit_during_resumption_on_another_manager_survives_failover() {
    let (mut it, mut second) = set_up_user_pair().await;
    second.enable_resumption(it.recipient_session, SECRET_DIGEST).await;
    it.send("1");
    tokio::join!(second.next_stanza_ids(it.recipient_session, 1), it.wait_all_accepted());
    it.manager.set_drop_deliveries(true);
    let session = it.manager.expect_resumed(&it.recipient, it.recipient_session, 0).await;

    it.cluster.kill(RECIPIENT_LEADER);
    it.manager.wait_for_new_leader(session.shard, RECIPIENT_LEADER).await;
    it.manager.set_drop_deliveries(false);
    assert_eq!(it.manager.next_stanza_ids(session, 1).await, ["1"]);
    it.manager.assert_no_stanzas(session).await;
}

/// Partitions the leader before the recipient has acked the first message, and optionally kills the recipient's
/// manager. The recipient then starts another session and gets a second message before the old leader returns. Returns
/// the ids of the errors that the sender gets.
async fn partition_with_unacked_message(manager_dies: bool) -> Vec<String> {
    let (mut it, mut second) = set_up_user_pair().await;
    second.enable_resumption(it.recipient_session, SECRET_DIGEST).await;
    it.send("1");
    tokio::join!(second.next_stanza_ids(it.recipient_session, 1), it.wait_all_accepted());

    it.cluster.network.partition(RECIPIENT_LEADER);
    let mut second = Some(second);
    if manager_dies {
        second = None;
    }
    it.manager.wait_for_new_leader(it.recipient_session.shard, RECIPIENT_LEADER).await;
    if let Some(second) = &mut second {
        second.wait_for_new_leader(it.recipient_session.shard, RECIPIENT_LEADER).await;
        second.acknowledge_all(it.recipient_session);
        second.process_frames_until_idle(ONE_SECOND).await;
    }
    let session = it.manager.bind_available(&it.recipient, "phone").await;
    it.send("2");
    assert_eq!(it.manager.next_stanza_ids(session, 1).await, ["2"]);

    it.cluster.network.heal(RECIPIENT_LEADER);
    let run_for_a_minute = async |manager: Option<&mut FakeManager>| {
        let Some(manager) = manager else { return };
        manager.connect_to_all_routers();
        manager.process_frames_during("a minute", tokio::time::sleep(60 * ONE_SECOND)).await;
    };
    tokio::join!(run_for_a_minute(Some(&mut it.manager)), run_for_a_minute(second.as_mut()));
    it.manager.assert_only_presence(session).await;
    let errors = it.manager.take_inbox(it.sender_session).into_iter().filter(|stanza| stanza.kind.is_error());
    errors.map(|error| error.id.as_deref().unwrap_or_default().to_owned()).collect()
}

/// P1, P3: the message is neither delivered after a newer one nor silently lost.
#[tokio::test(start_paused = true)]
async fn message_held_only_by_a_partitioned_leader_bounces_to_its_sender() {
    assert_eq!(partition_with_unacked_message(true).await, ["1"]);
}

/// P2: the old leader creates no duplicate when the partition heals.
#[tokio::test(start_paused = true)]
async fn partitioned_leader_neither_resends_nor_bounces_a_message_a_manager_acked() {
    assert_eq!(partition_with_unacked_message(false).await, [""; 0]);
}

/// The number of unacked messages that the shard has replicated for a session.
fn replicated_unacked_count(cluster: &TestCluster, session: SessionId) -> usize {
    let router = cluster.router(cluster.leader(session.shard).unwrap_or(SENDER_LEADER));
    router.shard_group(session.shard).expect("each router has each shard").read(|machine| {
        let resumption = machine.0.record_by_number(session.number).and_then(|record| record.resumption.as_ref());
        resumption.expect("the session can be resumed").unacked_messages.len()
    })
}

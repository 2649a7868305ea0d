//! Tests of stanza delivery between accounts on different routers.

use std::time::Duration;

use vesta_engine::Store;
use vesta_engine::store::Fence;
use vesta_wire::SessionId;
use vesta_wire::attach::ResumptionDigest;
use vesta_xmpp::BareJid;

use super::manager::{
    FakeManager, SECRET_DIGEST, chat_message_xml, cluster_and_manager, cluster_and_manager_with, is_message,
    numbered_ids,
};
use super::module::offline_module;
use super::test_cluster::{ROUTER_NAMES, TestCluster, shard_of_account};
use super::user_pair::UserPair;

#[tokio::test(start_paused = true)]
async fn message_between_routers_is_delivered_once_and_then_accepted() {
    let cluster = TestCluster::three_routers().await;
    let mut one = FakeManager::attach(&cluster, "cm-1").await;
    let mut other = FakeManager::attach(&cluster, "cm-2").await;
    for (from, to) in [(0, 1), (1, 2), (2, 2)] {
        let sender = cluster.account_led_by(ROUTER_NAMES[from]).await;
        let recipient = cluster.accounts_led_by(ROUTER_NAMES[to]).await.pop().expect("an account");
        let sending = one.bind_as(&sender, None).await;
        let receiving = other.bind_available(&recipient, "phone").await;
        one.send_chat(sending, &recipient, "hello");
        assert_eq!(other.next_stanza_ids(receiving, 1).await, ["hello"]);
        one.wait_all_accepted(sending).await;
        other.assert_no_stanzas(receiving).await;
        other.close_stream(receiving);
    }
}

/// P3: stanzas queued for a link that breaks repeatedly are retransmitted in order and deduplicated.
#[tokio::test(start_paused = true)]
async fn stanzas_arrive_once_and_in_order_while_router_links_break() {
    let mut it = UserPair::on_one_manager(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    let ids = numbered_ids(100);
    for (number, id) in ids.iter().enumerate() {
        it.send(id);
        if number % 30 == 10 {
            it.cluster.network.break_links(ROUTER_NAMES[1]);
        }
        tokio::task::yield_now().await;
    }
    it.assert_delivered_once(&ids).await;
}

/// RFC 6121 §8.5.2.2.1, RFC 6120 §10.5.3: a stanza to an unknown account or an unserved domain bounces, from any shard.
#[tokio::test(start_paused = true)]
async fn undeliverable_stanza_bounces_with_an_error() {
    let (cluster, mut manager) = cluster_and_manager().await;
    let sender = cluster.account_led_by(ROUTER_NAMES[0]).await;
    let sending = manager.bind_as(&sender, None).await;
    for to in ["nobody1@example.com", "nobody2@example.com", "nobody3@example.com", "romeo@elsewhere.example"] {
        let to = vesta_xmpp::BareJid::parse(to).expect("a JID");
        manager.send_chat(sending, &to, "anybody");
        let answer = manager.next_stanza(sending).await;
        assert!(answer.kind.is_error() && answer.id.as_deref() == Some("anybody"));
    }
    manager.wait_all_accepted(sending).await;
}

/// Juliet's account, with 300 large offline messages from one sender.
struct BacklogFixture {
    manager: FakeManager,
    sender_session: SessionId,
    recipient: BareJid,
    message_ids: Vec<String>,
    cluster: TestCluster,
}

impl BacklogFixture {
    async fn new() -> Self {
        let (cluster, mut manager) = cluster_and_manager_with(vec![offline_module()]).await;
        let (sender, recipient) = cluster.two_accounts().await;
        let sender_session = manager.bind_as(&sender, None).await;
        let large = format!("<subject>{}</subject></message>", "x".repeat(40_000));
        let message_ids = numbered_ids(300);
        for id in &message_ids {
            manager.send_xml(sender_session, &chat_message_xml(&recipient, id).replace("</message>", &large));
        }
        manager.wait_all_accepted(sender_session).await;
        Self { manager, sender_session, recipient, message_ids, cluster }
    }

    /// Binds a session with stream management that becomes available and acknowledges nothing.
    async fn connect(&mut self, resource: &str, digest: ResumptionDigest) -> SessionId {
        let session = self.manager.bind_as(&self.recipient, Some(resource)).await;
        self.manager.enable_resumption(session, digest).await;
        self.manager.send_xml(session, "<presence/>");
        self.manager.process_frames_until_idle(Duration::from_secs(1)).await;
        session
    }

    /// Reads and acknowledges batches until the session has received all messages.
    async fn read_all(&mut self, session: SessionId) -> Vec<String> {
        let mut received = Vec::new();
        while received.len() < self.message_ids.len() {
            let batch = self.manager.take_inbox(session);
            assert!(!batch.is_empty() && batch.len() < 100, "{} at once, after {}", batch.len(), received.len());
            let messages = batch.into_iter().filter(is_message);
            received.extend(messages.map(|stanza| stanza.id.as_deref().unwrap_or_default().to_owned()));
            self.manager.acknowledge_all(session);
            self.manager.process_frames_until_idle(Duration::from_secs(1)).await;
        }
        received
    }
}

/// P1, P7: the offline messages exceed a session's limit of unacked stanzas. A new message from the same sender arrives
/// after them.
#[tokio::test(start_paused = true)]
async fn offline_messages_are_flushed_as_fast_as_the_client_reads() {
    let mut it = BacklogFixture::new().await;
    let receiving = it.connect("phone", SECRET_DIGEST).await;
    it.message_ids.push("meanwhile".into());
    it.manager.send_chat(it.sender_session, &it.recipient, "meanwhile");
    it.manager.process_frames_until_idle(Duration::from_secs(1)).await;
    assert_eq!(it.read_all(receiving).await, it.message_ids);
    it.manager.wait_all_accepted(it.sender_session).await;
    it.manager.assert_no_stanzas(receiving).await;
}

/// P1, P2: the leader is killed after some of the offline messages have arrived. The next leader continues the flush
/// without a new stanza to trigger it.
#[tokio::test(start_paused = true)]
async fn offline_flush_continues_under_the_next_leader() {
    let mut it = BacklogFixture::new().await;
    let receiving = it.connect("phone", SECRET_DIGEST).await;
    it.cluster.kill(ROUTER_NAMES[1]);
    it.manager.wait_for_new_leader(shard_of_account(&it.recipient), ROUTER_NAMES[1]).await;
    it.manager.process_frames_until_idle(Duration::from_secs(1)).await;
    assert_eq!(it.read_all(receiving).await, it.message_ids);
    it.manager.assert_no_stanzas(receiving).await;
}

/// Juliet's phone, which is not available yet and has 100 offline messages.
struct OfflinePhoneFixture {
    manager: FakeManager,
    session: SessionId,
    recipient: BareJid,
    message_ids: Vec<String>,
    cluster: TestCluster,
}

impl OfflinePhoneFixture {
    async fn with_negative_priority() -> Self {
        let (cluster, mut manager) = cluster_and_manager_with(vec![offline_module()]).await;
        let (sender, recipient) = cluster.two_accounts().await;
        let sending = manager.bind_as(&sender, None).await;
        let session = manager.bind_as(&recipient, Some("phone")).await;
        manager.send_xml(session, "<presence><priority>-1</priority></presence>");
        manager.wait_all_accepted(session).await;
        let message_ids = numbered_ids(100);
        manager.send_chats(sending, &recipient, &message_ids);
        manager.wait_all_accepted(sending).await;
        Self { manager, session, recipient, message_ids, cluster }
    }

    /// Makes the phone available and kills its shard's leader during the flush. Each message must arrive once, in
    /// order.
    async fn assert_flush_survives_leader_kill(mut self) {
        self.manager.send_xml(self.session, "<presence/>");
        self.manager.process_frames_until_idle(Duration::from_secs(1)).await;
        self.cluster.kill(ROUTER_NAMES[1]);
        self.manager.wait_for_new_leader(shard_of_account(&self.recipient), ROUTER_NAMES[1]).await;
        self.manager.set_drop_deliveries(false);
        self.assert_receives_all().await;
    }

    async fn assert_receives_all(&mut self) {
        self.manager.expect_messages(self.session, &self.message_ids).await;
        self.manager.assert_only_presence(self.session).await;
    }
}

/// P2: the message store has not recorded which offline messages were flushed.
#[tokio::test(start_paused = true)]
async fn flushed_offline_messages_still_in_the_store_are_not_duplicated() {
    let it = OfflinePhoneFixture::with_negative_priority().await;
    // The store now refuses the leader's writes.
    let fence = it.cluster.shard_leader(ROUTER_NAMES[1], shard_of_account(&it.recipient)).state.fence;
    let successor = Fence { term: fence.term + 1, ..fence };
    it.cluster.store.log_state(successor, &it.recipient, 1).await.expect("the store accepts the newer fence");
    it.assert_flush_survives_leader_kill().await;
}

/// P1: the flushed messages have not left the leader when it dies.
#[tokio::test(start_paused = true)]
async fn flushed_but_undelivered_offline_messages_survive_leader_failure() {
    let mut it = OfflinePhoneFixture::with_negative_priority().await;
    it.manager.set_drop_deliveries(true);
    it.assert_flush_survives_leader_kill().await;
}

/// P1: one offline message is for the desktop only, whose manager has not received it when the leader is killed. The
/// phone has received the rest.
#[tokio::test(start_paused = true)]
async fn offline_message_for_one_device_is_kept_until_that_device_has_it() {
    let cluster = TestCluster::with_modules(vec![offline_module()]).await;
    let mut first = FakeManager::attach(&cluster, "cm-1").await;
    let mut second = FakeManager::attach(&cluster, "cm-2").await;
    let (sender, recipient) = cluster.two_accounts().await;
    let sending = first.bind_as(&sender, None).await;
    first.send_chat(sending, &recipient, "1");
    first.send_chat(sending, &format!("{recipient}/desktop"), "2");
    first.wait_all_accepted(sending).await;
    let desktop = second.bind_as(&recipient, Some("desktop")).await;

    second.set_drop_deliveries(true);
    let phone = first.log_in(&recipient, "phone").await;
    first.expect_messages(phone, &["1"]).await;
    first.process_frames_until_idle(Duration::from_secs(1)).await;
    second.process_frames_until_idle(Duration::from_secs(1)).await;
    cluster.kill(ROUTER_NAMES[1]);
    second.set_drop_deliveries(false);
    for manager in [&mut first, &mut second] {
        manager.wait_for_new_leader(shard_of_account(&recipient), ROUTER_NAMES[1]).await;
        manager.process_frames_until_idle(Duration::from_secs(1)).await;
    }
    second.expect_messages(desktop, &["2"]).await;
    second.assert_no_stanzas(desktop).await;
    first.assert_only_presence(phone).await;
}

/// The desktop's manager is slow to send receipts. Meanwhile the phone gets all offline messages, and new ones too.
#[tokio::test(start_paused = true)]
async fn slow_device_does_not_block_the_offline_flush_to_another() {
    let cluster = TestCluster::with_modules(vec![offline_module()]).await;
    let mut first = FakeManager::attach(&cluster, "cm-1").await;
    let mut second = FakeManager::attach(&cluster, "cm-2").await;
    let (sender, recipient) = cluster.two_accounts().await;
    let sending = first.bind_as(&sender, None).await;
    // More than one flush batch.
    let mut ids = numbered_ids(100);
    first.send_chats(sending, &recipient, &ids);
    first.wait_all_accepted(sending).await;

    second.withhold_receipts();
    let desktop = second.log_in(&recipient, "desktop").await;
    second.process_frames_until_idle(Duration::from_secs(1)).await;
    let phone = first.log_in(&recipient, "phone").await;
    ids.push("now".into());
    first.send_chat(sending, &recipient, "now");
    first.expect_messages(phone, &ids).await;
    second.release_receipts();
    second.expect_messages(desktop, &ids).await;
    first.wait_all_accepted(sending).await;
    first.assert_only_presence(phone).await;
    second.assert_only_presence(desktop).await;
}

/// P1: the store fails during the flush, and no later stanza triggers a retry.
#[tokio::test(start_paused = true)]
async fn offline_flush_continues_when_the_store_recovers() {
    let mut it = OfflinePhoneFixture::with_negative_priority().await;
    it.cluster.store.set_unavailable(true);
    it.manager.send_xml(it.session, "<presence/>");
    it.manager.process_frames_until_idle(Duration::from_secs(2)).await;
    it.cluster.store.set_unavailable(false);
    it.assert_receives_all().await;
}

/// P7: messages in flight to an overloaded manager are not read from the store again.
#[tokio::test(start_paused = true)]
async fn in_flight_offline_messages_are_not_reread_from_the_store() {
    let mut it = OfflinePhoneFixture::with_negative_priority().await;
    it.manager.set_drop_deliveries(true);
    it.manager.send_xml(it.session, "<presence/>");
    it.manager.process_frames_until_idle(Duration::from_secs(1)).await;
    assert!(it.cluster.store.take_calls().contains(&"log_page"));
    it.manager.process_frames_until_idle(Duration::from_secs(2)).await;
    assert!(!it.cluster.store.take_calls().contains(&"log_page"));
}

/// P7: the cost of a message to an offline account does not grow with the number of earlier ones.
#[tokio::test(start_paused = true)]
async fn store_state_of_an_offline_account_is_read_once() {
    let it = BacklogFixture::new().await;
    let store_calls = it.cluster.store.take_calls();
    // Once for the recipient and once for the sender.
    assert!(store_calls.iter().filter(|call| **call == "log_state").count() <= 2, "{store_calls:?}");
}

/// P3: a second device comes online after the first has received some of the messages and lost its connection.
#[tokio::test(start_paused = true)]
async fn offline_flush_restarts_from_the_beginning_for_the_next_device() {
    let mut it = BacklogFixture::new().await;
    let phone = it.connect("phone", SECRET_DIGEST).await;
    it.manager.lose_connection(phone);
    it.manager.process_frames_until_idle(Duration::from_secs(1)).await;
    let desktop = it.connect("desktop", ResumptionDigest([8; 32])).await;
    assert_eq!(it.read_all(desktop).await, it.message_ids);
    it.manager.assert_no_stanzas(desktop).await;
}

//! Tests the delivery of a room's messages to its subscribers (P5).

use std::sync::Arc;
use std::time::Duration;

use vesta_engine::module::Module;
use vesta_modules::xep0045_muc::{MucService, mucsub};
use vesta_modules::xep0357_push::Push;
use vesta_wire::SessionId;
use vesta_xmpp::{BareJid, IqType, StanzaType};

use super::manager::{FakeManager, SECRET_DIGEST, cluster_and_manager_with};
use super::rooms::room_jid;
use super::test_cluster::{ROUTER_NAMES, TestCluster, shard_of_account};

pub(super) fn subscription_modules() -> Vec<Arc<dyn Module>> {
    let config = mucsub::Config { enabled: true, ..Default::default() };
    let rooms = MucService::new(&Default::default(), &Default::default()).with_subscriptions(config);
    vec![Arc::new(rooms), Arc::new(mucsub::MucSub(config)), Arc::new(Push(Default::default()))]
}

pub(super) fn subscribe_xml(room: &BareJid, nick: &str) -> String {
    let event = "<event node='urn:xmpp:mucsub:nodes:messages'/>";
    format!(
        "<iq type='set' id='s' to='{room}'><subscribe xmlns='urn:xmpp:mucsub:0' nick='{nick}'>{event}</subscribe></iq>"
    )
}

/// The first router leads Juliet's shard, the second the room's, and the third Romeo's. Romeo also acts as Juliet's
/// push app server.
struct FeedFixture {
    cluster: TestCluster,
    manager: FakeManager,
    room: BareJid,
    juliet: BareJid,
    phone: SessionId,
    romeo: SessionId,
    sent_count: usize,
}

impl FeedFixture {
    async fn new() -> Self {
        let (cluster, mut manager) = cluster_and_manager_with(subscription_modules()).await;
        let mut rooms = (0..1_000).map(|number| room_jid(&format!("r{number}")));
        let room = rooms.find(|it| cluster.leader(shard_of_account(it)) == Some(ROUTER_NAMES[1])).expect("a room");
        let juliet = cluster.account_led_by(ROUTER_NAMES[0]).await;
        let phone = manager.bind_available(&juliet, "phone").await;
        let romeo = manager.bind_available(&cluster.account_led_by(ROUTER_NAMES[2]).await, "pc").await;
        for (session, nick) in [(romeo, "romeo"), (phone, "juliet")] {
            manager.send_xml(session, &subscribe_xml(&room, nick));
            manager.receive_until(session, |it| it.kind == StanzaType::Iq(IqType::Result)).await;
        }
        Self { cluster, manager, room, juliet, phone, romeo, sent_count: 0 }
    }

    fn send(&mut self, session: SessionId, count: usize) {
        for id in self.sent_count..self.sent_count + count {
            self.manager.send_xml(
                session,
                &format!("<message type='groupchat' id='{id}' to='{}'><body>!</body></message>", self.room),
            );
        }
        self.sent_count += count;
    }

    async fn settle(&mut self) {
        self.manager.wait_all_accepted(self.romeo).await;
        self.manager.process_frames_until_idle(Duration::from_secs(6)).await;
    }

    async fn enable_push(&mut self) {
        let enable = format!("<enable xmlns='urn:xmpp:push:0' jid='{}' node='n'/>", self.manager.jid(self.romeo));
        self.manager.send_xml(self.phone, &format!("<iq type='set' id='push'>{enable}</iq>"));
        self.settle().await;
        self.manager.take_inbox(self.phone);
    }

    async fn assert_receives_from(&mut self, session: SessionId, first: usize) {
        self.settle().await;
        let inbox = self.manager.take_inbox(session);
        let ids: Vec<usize> =
            inbox.iter().filter_map(|it| mucsub::unwrap(it)?.1.attribute("id")?.parse().ok()).collect();
        assert_eq!(ids, Vec::from_iter(first..self.sent_count));
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: tests/run --full extended"]
async fn every_device_gets_each_message_once_whichever_router_is_killed() {
    for router in ROUTER_NAMES {
        let mut it = FeedFixture::new().await;
        let tablet = it.manager.bind_available(&it.juliet, "tablet").await;
        it.send(it.romeo, 30);
        for _ in 0..20 {
            it.manager.process_frame().await;
        }
        it.cluster.kill(router);
        it.send(it.romeo, 5);
        for session in [it.phone, tablet, it.romeo] {
            it.assert_receives_from(session, 0).await;
        }
        assert_eq!(it.cluster.store.stored_messages(&it.room).len(), it.sent_count);
    }
}

#[tokio::test(start_paused = true)]
async fn unacked_and_missed_messages_reach_the_next_session_from_the_rooms_store() {
    let mut it = FeedFixture::new().await;
    it.send(it.romeo, 2);
    it.assert_receives_from(it.phone, 0).await;
    it.manager.enable_resumption_with_timeout(it.phone, SECRET_DIGEST, 2).await;
    it.manager.lose_connection(it.phone);
    for count in [3, 150] {
        it.send(it.romeo, count);
        it.settle().await;
    }
    let tablet = it.manager.bind_available(&it.juliet, "tablet").await;
    it.send(it.romeo, 2);
    it.assert_receives_from(tablet, 2).await;
    assert!(it.cluster.store.stored_messages(&it.juliet).is_empty());
}

#[tokio::test(start_paused = true)]
async fn hibernating_subscriber_misses_nothing_when_its_leader_is_killed() {
    // 450 unacked messages do not fit into the checkpoint.
    for (unacked, sent_later) in [(1, 0), (450, 2)] {
        let mut it = FeedFixture::new().await;
        it.enable_push().await;
        it.manager.enable_resumption_with_timeout(it.phone, SECRET_DIGEST, 2).await;
        it.manager.lose_connection(it.phone);
        it.send(it.romeo, unacked);
        it.settle().await;
        assert!(it.manager.drop_session(it.phone).is_some(), "the session hibernates");
        it.send(it.romeo, 2);
        it.settle().await;
        it.cluster.kill(ROUTER_NAMES[0]);
        it.manager.wait_for_new_leader(it.phone.shard, ROUTER_NAMES[0]).await;
        it.send(it.romeo, sent_later);
        it.settle().await;
        let phone = it.manager.expect_resumed(&it.juliet, it.phone, 0).await;
        it.assert_receives_from(phone, 0).await;
    }
}

#[tokio::test(start_paused = true)]
async fn offline_device_gets_a_push_for_messages_of_others_only() {
    let mut it = FeedFixture::new().await;
    it.enable_push().await;
    it.manager.close_stream(it.phone);
    it.settle().await;
    let push_count = async |it: &mut FeedFixture, sender| {
        it.send(sender, 1);
        it.settle().await;
        it.manager.take_inbox(it.romeo).iter().filter(|it| it.kind == StanzaType::Iq(IqType::Set)).count()
    };
    let romeo = it.romeo;
    assert_eq!(push_count(&mut it, romeo).await, 1);
    let tablet = it.manager.bind_available(&it.juliet, "tablet").await;
    assert_eq!(push_count(&mut it, romeo).await, 1);
    assert_eq!(push_count(&mut it, tablet).await, 0);
}

#[tokio::test(start_paused = true)]
async fn message_to_online_and_offline_subscribers_reads_nothing_once_warm() {
    let mut it = FeedFixture::new().await;
    it.manager.close_stream(it.phone);
    it.settle().await;
    it.cluster.shard_leader(ROUTER_NAMES[0], it.phone.shard).clear_cache();
    it.send(it.romeo, 1);
    it.settle().await;
    assert!(it.cluster.store.take_calls().contains(&"data_keys"));
    it.send(it.romeo, 5);
    it.assert_receives_from(it.romeo, 0).await;
    let calls = it.cluster.store.take_calls();
    assert!(!calls.iter().any(|it| ["data", "data_keys", "all_data", "log_page"].contains(it)), "{calls:?}");
}

#[tokio::test(start_paused = true)]
async fn full_watcher_queue_drops_neither_pushes_nor_messages() {
    let mut it = FeedFixture::new().await;
    it.enable_push().await;
    it.manager.close_stream(it.phone);
    it.settle().await;
    let leader = it.cluster.shard_leader(ROUTER_NAMES[0], it.phone.shard);
    for is_full in [true, false] {
        let _permits = is_full.then(|| leader.fill_watcher_queue());
        it.send(it.romeo, 1);
        it.settle().await;
        let has_push = it.manager.take_inbox(it.romeo).iter().any(|it| it.kind == StanzaType::Iq(IqType::Set));
        assert!(has_push);
    }
    let tablet = it.manager.bind_available(&it.juliet, "tablet").await;
    it.assert_receives_from(tablet, 0).await;
}

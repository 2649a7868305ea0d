//! Tests rooms whose leaders are killed, hand over leadership or lose their links while all occupants send messages
//! (P5).

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use vesta_engine::Store;
use vesta_engine::service::REMOVE_WHEN_EMPTY_KEY;
use vesta_engine::store::Change;
use vesta_modules::xep0045_muc::MucService;
use vesta_modules::xep0313_archive;
use vesta_wire::SessionId;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::{BareJid, Envelope, FullJid, MessageType, StanzaType};

use super::manager::{FakeManager, SECRET_DIGEST, is_unavailable, to_xml};
use super::module::rooms_module;
use super::test_cluster::{
    QUEUE_LIMITS, ROUTER_NAMES, TEST_FENCE, TINY_QUEUES, TestCluster, await_with_timeout, poll_while, shard_of_account,
};
use crate::QueueLimits;
use crate::cluster::shards::{set_leader_active, transfer_all_leaderships};

/// A room with one occupant per test account, spread over two connection managers.
struct RoomFixture {
    cluster: TestCluster,
    room: BareJid,
    managers: [FakeManager; 2],
    /// Each occupant's manager index, session and count of sent messages.
    occupants: Vec<(usize, SessionId, usize)>,
}

impl RoomFixture {
    /// Sets up a room whose shard the first router, Verona, leads. The occupants' accounts are spread over all three
    /// routers.
    async fn new() -> Self {
        let cluster = TestCluster::with_modules(vec![rooms_module()]).await;
        let managers = [FakeManager::attach(&cluster, "cm-1").await, FakeManager::attach(&cluster, "cm-2").await];
        let is_led_by_verona = |room: &BareJid| cluster.leader(shard_of_account(room)) == Some(ROUTER_NAMES[0]);
        let room = (0..1000).map(|number| room_jid(&format!("room{number}"))).find(is_led_by_verona).expect("a room");
        let mut fixture = Self { cluster, room, managers, occupants: Vec::new() };
        for name in ROUTER_NAMES {
            for account in fixture.cluster.accounts_led_by(name).await {
                fixture.join_room(&account).await;
            }
        }
        // Until all managers have been notified of a join, the next leader would process it again.
        fixture.process_frames_until_idle().await;
        fixture
    }

    async fn join_room(&mut self, account: &BareJid) {
        let manager_index = self.occupants.len() % 2;
        let manager = &mut self.managers[manager_index];
        let session = manager.bind_available(account, "phone").await;
        join_room(manager, session, &self.room).await;
        if self.occupants.is_empty() {
            configure_room(manager, session, &self.room, "").await;
        }
        self.occupants.push((manager_index, session, 0));
    }

    /// Makes every occupant send `count` messages.
    fn send_from_all(&mut self, count: usize) {
        for _ in 0..count {
            for (number, (manager_index, session, sent)) in self.occupants.iter_mut().enumerate() {
                let room = &self.room;
                let id = format!("{number}-{sent}");
                let xml = format!("<message type='groupchat' id='{id}' to='{room}'><body>!</body></message>");
                self.managers[*manager_index].send_xml(*session, &xml);
                *sent += 1;
            }
        }
    }

    /// Makes the first occupant, whose shard is on the room's router, send messages, and waits until they are accepted.
    async fn send_from_first(&mut self, count: usize) {
        let (manager_index, session, sent) = &mut self.occupants[0];
        for _ in 0..count {
            let xml = format!("<message type='groupchat' id='0-{sent}' to='{}'><body>!</body></message>", self.room);
            self.managers[*manager_index].send_xml(*session, &xml);
            *sent += 1;
        }
        self.wait_all_accepted().await;
    }

    fn set_second_router_active(&self, is_active: bool) {
        let router = self.cluster.router(ROUTER_NAMES[1]);
        router.all_shard_leaders().iter().for_each(|leader| set_leader_active(&router, leader, is_active));
    }

    /// Changes an occupant's presence.
    fn set_show(&mut self, occupant: usize, show: &str) {
        let (manager_index, session, _) = self.occupants[occupant];
        let presence = format!("<presence to='{}'><show>{show}</show></presence>", self.occupant_jid(occupant));
        self.managers[manager_index].send_xml(session, &presence);
    }

    /// The occupant's JID in the room.
    fn occupant_jid(&self, occupant: usize) -> FullJid {
        let (manager_index, session, _) = self.occupants[occupant];
        let nick = self.managers[manager_index].jid(session).local().expect("a localpart");
        self.room.with_resource(nick).expect("a nick")
    }

    /// Lets both managers receive frames until the links are quiet.
    async fn process_frames_until_idle(&mut self) {
        let [one, other] = &mut self.managers;
        let idle_time = Duration::from_secs(2);
        tokio::join!(one.process_frames_until_idle(idle_time), other.process_frames_until_idle(idle_time));
    }

    /// The sum of a counter over all routers.
    fn count(&self, counter: &str) -> u64 {
        self.cluster.sum_of_series(&format!("vesta_router_{counter}_total"))
    }

    /// Asserts that every occupant's latest presence from `occupant` contains `show`.
    fn assert_all_received_presence(&mut self, occupant: usize, show: &str) {
        let occupant_jid = self.occupant_jid(occupant);
        for (manager_index, session, _) in &self.occupants {
            let inbox = self.managers[*manager_index].take_inbox(*session);
            let of_occupant = |it: &&Envelope| it.from.as_ref().is_some_and(|from| *from == *occupant_jid);
            let last = inbox.iter().rfind(of_occupant).map(to_xml).expect("the occupant's presence has arrived");
            assert!(last.contains(show), "{last}");
        }
    }

    async fn wait_all_accepted(&mut self) {
        await_with_timeout("everything is accepted", async {
            while self.unaccepted_count() > 0 {
                self.process_frames_until_idle().await;
            }
        })
        .await;
    }

    fn unaccepted_count(&self) -> usize {
        self.occupants
            .iter()
            .map(|(manager_index, session, _)| self.managers[*manager_index].unaccepted_count(*session))
            .sum()
    }

    /// Asserts that every occupant received every message once, all in the same order and in each sender's order, and
    /// that nobody was seen to leave.
    async fn assert_delivered(mut self) {
        self.wait_all_accepted().await;
        self.process_frames_until_idle().await;
        let mut first: Option<Vec<String>> = None;
        for (manager_index, session, _) in &self.occupants {
            let mut received = Vec::new();
            for stanza in self.managers[*manager_index].take_inbox(*session) {
                assert!(!is_unavailable(&stanza), "{}", to_xml(&stanza));
                if matches!(stanza.kind, StanzaType::Message(_)) {
                    received.push(stanza.id.as_deref().unwrap_or_default().to_owned());
                }
            }
            let first = first.get_or_insert_with(|| received.clone());
            assert_eq!(received, *first, "all occupants receive the same messages");
        }
        let received = first.expect("there are occupants");
        for (number, (.., sent)) in self.occupants.iter().enumerate() {
            let prefix = format!("{number}-");
            let own: Vec<_> =
                received.iter().filter_map(|id| id.strip_prefix(&prefix)?.parse::<usize>().ok()).collect();
            assert_eq!(own, (0..*sent).collect::<Vec<_>>(), "of occupant {number}");
        }
    }
}

pub(super) fn room_jid(name: &str) -> BareJid {
    BareJid::parse(&format!("{name}@rooms.example.com")).expect("a JID")
}

/// Makes a session join a room, creating the room if necessary.
pub(super) async fn join_room(manager: &mut FakeManager, session: SessionId, room: &BareJid) {
    let nick = manager.jid(session).local().expect("a localpart");
    let join = "<x xmlns='http://jabber.org/protocol/muc'/>";
    let presence = format!("<presence to='{room}/{nick}'>{join}</presence>");
    manager.send_xml(session, &presence);
    manager.receive_until(session, |stanza| stanza.kind == StanzaType::Message(MessageType::Groupchat)).await;
}

/// Submits the room's configuration form with these fields, as the room's creator.
pub(super) async fn configure_room(manager: &mut FakeManager, session: SessionId, room: &BareJid, fields: &str) {
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>");
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>");
    manager.send_xml(session, &format!("<iq type='set' id='c' to='{room}'>{query}</iq>"));
    manager.receive_until(session, |stanza| stanza.id.as_deref() == Some("c")).await;
}

#[tokio::test(start_paused = true)]
async fn room_messages_arrive_once_and_in_one_order_when_the_leader_is_killed() {
    let mut fixture = RoomFixture::new().await;
    for _ in 0..3 {
        fixture.send_from_all(5);
        // Start the delivery, so that the leader dies in the middle of it.
        for manager in &mut fixture.managers {
            manager.process_frame().await;
        }
    }
    fixture.cluster.kill(ROUTER_NAMES[0]);
    fixture.send_from_all(5);
    fixture.assert_delivered().await;
}

#[tokio::test(start_paused = true)]
async fn room_traffic_continues_during_leadership_transfer() {
    let mut fixture = RoomFixture::new().await;
    for name in [ROUTER_NAMES[0], ROUTER_NAMES[1]] {
        fixture.send_from_all(5);
        transfer_all_leaderships(&fixture.cluster.router(name)).await;
        fixture.send_from_all(5);
    }
    fixture.assert_delivered().await;
}

/// P1: a message is not accepted while an occupant's manager refuses it because the manager expects a later leader of
/// the occupant's shard.
#[tokio::test(start_paused = true)]
async fn room_message_refused_by_a_manager_is_delivered_by_the_next_leader() {
    let mut fixture = RoomFixture::new().await;
    let leader = |shard| fixture.cluster.leader(shard);
    let at_padua = fixture.occupants.iter().filter(|(_, session, _)| leader(session.shard) == Some(ROUTER_NAMES[1]));
    for (manager_index, session, _) in at_padua {
        fixture.managers[*manager_index].learn_next_term(session.shard);
    }
    fixture.send_from_all(2);
    fixture.process_frames_until_idle().await;
    fixture.cluster.kill(ROUTER_NAMES[1]);
    fixture.assert_delivered().await;
}

/// P1: a message is not accepted while a manager is briefly unreachable and only the leader of an occupant's shard
/// holds the message.
#[tokio::test(start_paused = true)]
async fn room_message_for_an_unreachable_manager_is_delivered_by_the_next_leader() {
    let mut fixture = RoomFixture::new().await;
    fixture.cluster.network.partition("cm-1");
    fixture.send_from_all(2);
    fixture.process_frames_until_idle().await;
    fixture.cluster.kill(ROUTER_NAMES[1]);
    fixture.cluster.network.heal("cm-1");
    fixture.assert_delivered().await;
}

/// P5: a leaderless shard delays the sender by at most ten seconds. Its occupants receive every message once it has a
/// leader.
#[tokio::test(start_paused = true)]
async fn room_messages_wait_for_leaderless_occupant_shards() {
    for limits in [QueueLimits::DEFAULT, TINY_QUEUES] {
        QUEUE_LIMITS.set(limits);
        let mut fixture = RoomFixture::new().await;
        fixture.set_second_router_active(false);
        fixture.send_from_first(40).await;
        assert!(fixture.cluster.router(ROUTER_NAMES[0]).lanes.pending_count() <= limits.pending_stanzas);
        fixture.set_second_router_active(true);
        fixture.assert_delivered().await;
    }
}

#[tokio::test(start_paused = true)]
async fn occupant_who_loses_unarchived_messages_is_told_to_rejoin() {
    QUEUE_LIMITS.set(TINY_QUEUES);
    let mut fixture = RoomFixture::new().await;
    let no_archive = "<field var='muc#roomconfig_enablearchiving'><value>0</value></field>";
    let [one, other] = &mut fixture.managers;
    other
        .process_frames_during("configuration", configure_room(one, fixture.occupants[0].1, &fixture.room, no_archive))
        .await;
    fixture.set_second_router_active(false);
    fixture.send_from_first(40).await;
    fixture.set_second_router_active(true);
    fixture.process_frames_until_idle().await;
    for (index, (manager, session, _)) in fixture.occupants.clone().into_iter().enumerate() {
        let own = Some(fixture.occupant_jid(index).into());
        let is_removed =
            fixture.managers[manager].take_inbox(session).iter().any(|it| is_unavailable(it) && it.from == own);
        assert_eq!(is_removed, fixture.cluster.leader(session.shard) == Some(ROUTER_NAMES[1]));
    }
    assert!(fixture.count("stanzas_lost") > 0);
}

#[tokio::test(start_paused = true)]
async fn burst_beyond_the_queues_is_slowed_and_takes_one_frame_per_router() {
    QUEUE_LIMITS.set(TINY_QUEUES);
    let mut fixture = RoomFixture::new().await;
    let frames_before = fixture.count("stanzas_forwarded");
    fixture.send_from_first(200).await;
    assert_eq!(fixture.count("stanzas_forwarded") - frames_before, 200 * 2);
    assert!(fixture.count("backpressure_waits") > 0);
    fixture.assert_delivered().await;
}

#[tokio::test(start_paused = true)]
async fn burst_longer_than_the_history_survives_the_rooms_leader() {
    let mut fixture = RoomFixture::new().await;
    fixture.set_second_router_active(false);
    fixture.send_from_first(150).await;
    fixture.cluster.kill(ROUTER_NAMES[0]);
    fixture.set_second_router_active(true);
    fixture.send_from_all(1);
    fixture.assert_delivered().await;
}

/// P5: the newest message of a shortened backlog reaches the occupants' new leader before their manager has announced
/// them.
#[tokio::test(start_paused = true)]
async fn gap_is_filled_if_the_manager_reaches_the_new_leader_late() {
    QUEUE_LIMITS.set(TINY_QUEUES);
    let mut fixture = RoomFixture::new().await;
    fixture.set_second_router_active(false);
    fixture.send_from_first(40).await;
    fixture.cluster.kill(ROUTER_NAMES[1]);
    // The managers process no frames meanwhile.
    tokio::time::sleep(Duration::from_secs(4)).await;
    fixture.assert_delivered().await;
}

/// P3: a partitioned leader still has an old presence to broadcast after the next leader has broadcast a newer one.
#[tokio::test(start_paused = true)]
async fn stale_occupant_presence_from_an_old_leader_is_not_delivered() {
    let mut fixture = RoomFixture::new().await;
    fixture.process_frames_until_idle().await;
    // Verona cannot deliver to the occupants on Padua.
    let padua = fixture.cluster.router(ROUTER_NAMES[1]);
    let leaderships = padua.all_shard_leaders();
    leaderships.iter().for_each(|shard_leader| set_leader_active(&padua, shard_leader, false));
    fixture.set_show(0, "away");
    fixture.process_frames_until_idle().await;
    fixture.cluster.network.partition(ROUTER_NAMES[0]);
    leaderships.iter().for_each(|shard_leader| set_leader_active(&padua, shard_leader, true));
    fixture.set_show(0, "dnd");
    fixture.wait_all_accepted().await;
    fixture.process_frames_until_idle().await;
    fixture.cluster.network.heal(ROUTER_NAMES[0]);
    fixture.process_frames_until_idle().await;
    fixture.assert_all_received_presence(0, "dnd");
}

/// P5: presence updates that a leader has not yet delivered to its occupants survive the end of its leadership.
#[tokio::test(start_paused = true)]
async fn undelivered_occupant_presence_survives_a_leader_change() {
    let mut fixture = RoomFixture::new().await;
    fixture.process_frames_until_idle().await;
    fixture.cluster.network.partition("cm-1");
    fixture.set_show(1, "away");
    fixture.managers[1].process_frames_until_idle(Duration::from_millis(200)).await;
    transfer_all_leaderships(&fixture.cluster.router(ROUTER_NAMES[1])).await;
    fixture.cluster.network.heal("cm-1");
    fixture.process_frames_until_idle().await;
    fixture.assert_all_received_presence(1, "away");
}

/// The number of copies per link does not depend on the number of shards, occupants or concurrent messages.
#[tokio::test(start_paused = true)]
async fn room_message_crosses_each_link_once() {
    let mut fixture = RoomFixture::new().await;
    fixture.process_frames_until_idle().await;
    // One copy from the room's leader to each other router that leads occupants, and one from each router to each of
    // its occupants' managers.
    let leader = |shard| fixture.cluster.leader(shard).expect("every shard has a leader");
    let links: HashSet<_> =
        fixture.occupants.iter().map(|(manager_index, session, _)| (leader(session.shard), *manager_index)).collect();
    let mut routers: HashSet<_> = links.iter().map(|(router, _)| *router).collect();
    routers.remove(leader(shard_of_account(&fixture.room)));
    let link_count = routers.len() as u64 + links.len() as u64;
    for messages in [1, 3] {
        let before = fixture.count("stanzas_spread_copies");
        let (manager_index, session, _) = fixture.occupants[0];
        let message = format!("<message type='groupchat' to='{}'><body>!</body></message>", fixture.room);
        (0..messages).for_each(|_| fixture.managers[manager_index].send_xml(session, &message));
        fixture.process_frames_until_idle().await;
        // Copies are counted by the stanza's memory address, so two stanzas may be counted as one.
        let fan_out_copies = fixture.count("stanzas_spread_copies") - before;
        assert!(
            (1..=messages * link_count).contains(&fan_out_copies),
            "{fan_out_copies} copies of {messages} went over {link_count} links"
        );
    }
}

/// Archive retention also applies to room archives.
#[tokio::test(start_paused = true)]
async fn expired_room_archive_messages_are_pruned() {
    let archive = xep0313_archive::Config { retention_days: 1, ..xep0313_archive::Config::default() };
    let cluster = TestCluster::with_modules(vec![Arc::new(MucService::new(&Default::default(), &archive))]).await;
    let room = room_jid("coven");
    cluster.create_account(&room).await;
    cluster.store_message(&room, 1).await;
    poll_while("the old message is gone", Duration::from_secs(1), || !cluster.store.stored_messages(&room).is_empty())
        .await;
}

/// A single process loses all room occupancy when it exits.
#[tokio::test(start_paused = true)]
async fn temporary_room_is_destroyed_after_a_full_cluster_restart() {
    let cluster = TestCluster::single_router_with(vec![rooms_module()]).await;
    let mut manager = FakeManager::attach(&cluster, "cm-1").await;
    let session = manager.bind_available(&cluster.account_led_by(ROUTER_NAMES[0]).await, "phone").await;
    let [coven, heath] = ["coven", "heath"].map(room_jid);
    for (room, persistent) in [(&coven, 0), (&heath, 1)] {
        join_room(&mut manager, session, room).await;
        let field = format!("<field var='muc#roomconfig_persistentroom'><value>{persistent}</value></field>");
        configure_room(&mut manager, session, room, &field).await;
    }
    cluster.kill(ROUTER_NAMES[0]);
    cluster.start(ROUTER_NAMES[0]).await.expect("the router restarts");
    await_with_timeout("the temporary room is destroyed", async {
        while cluster.store.account_exists(&coven).await != Ok(false) {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    })
    .await;
    assert_eq!(cluster.store.account_exists(&heath).await, Ok(true));
}

#[tokio::test(start_paused = true)]
async fn one_sweep_removes_many_pages_of_empty_temporary_rooms() {
    let cluster = TestCluster::single_router_with(vec![rooms_module()]).await;
    let mut manager = FakeManager::attach(&cluster, "cm-1").await;
    let session = manager.bind_available(&cluster.account_led_by(ROUTER_NAMES[0]).await, "phone").await;
    let coven = room_jid("coven");
    join_room(&mut manager, session, &coven).await;
    configure_room(
        &mut manager,
        session,
        &coven,
        "<field var='muc#roomconfig_persistentroom'><value>0</value></field>",
    )
    .await;
    cluster.kill(ROUTER_NAMES[0]);
    for copy in (0..500).map(|number| room_jid(&format!("coven{number}"))) {
        let values = cluster.store.all_data(&coven).await.expect("the store works").into_iter();
        let changes = values.map(|(key, value)| Change::DataPut { key, value }).collect();
        cluster.create_account(&copy).await;
        cluster.store.write(TEST_FENCE, &copy, changes).await.expect("the store works");
    }
    cluster.start(ROUTER_NAMES[0]).await.expect("the router restarts");
    tokio::time::sleep(Duration::from_secs(25)).await;
    assert_eq!(cluster.store.data_by_account(coven.domain(), REMOVE_WHEN_EMPTY_KEY, None, 1).await, Ok(Vec::new()));
}

/// P5: the next leader knows the occupants and treats none of them as gone.
#[tokio::test(start_paused = true)]
async fn occupied_temporary_room_survives_a_leader_change() {
    let mut fixture = RoomFixture::new().await;
    // A join that is not yet complete would be processed again.
    fixture.process_frames_until_idle().await;
    fixture.cluster.kill(ROUTER_NAMES[0]);
    let [one, other] = &mut fixture.managers;
    let one_minute = || tokio::time::sleep(Duration::from_secs(60));
    tokio::join!(
        one.process_frames_during("a while", one_minute()),
        other.process_frames_during("a while", one_minute())
    );
    fixture.send_from_all(1);
    fixture.assert_delivered().await;
}

/// P1: the room's next leader retransmits a message while the first copy is still in flight to a manager, and that copy
/// is lost.
#[tokio::test(start_paused = true)]
async fn retransmitted_room_message_is_not_acked_while_first_copy_is_in_flight() {
    let mut fixture = RoomFixture::new().await;
    fixture.process_frames_until_idle().await;
    let account = fixture.cluster.account_led_by(ROUTER_NAMES[2]).await;
    let mut third = FakeManager::attach(&fixture.cluster, "cm-3").await;
    let session = third.bind_available(&account, "tablet").await;
    join_room(&mut third, session, &fixture.room).await;
    tokio::join!(fixture.process_frames_until_idle(), third.process_frames_until_idle(Duration::from_secs(1)));
    // From here on, the third manager reads no frames.
    let (manager_index, sender, _) = fixture.occupants[2];
    fixture.managers[manager_index]
        .send_xml(sender, &format!("<message type='groupchat' to='{}'><body>!</body></message>", fixture.room));
    fixture.process_frames_until_idle().await;
    fixture.cluster.kill(ROUTER_NAMES[0]);
    fixture.managers[manager_index].wait_for_new_leader(shard_of_account(&fixture.room), ROUTER_NAMES[0]).await;
    fixture.process_frames_until_idle().await;
    assert_eq!(fixture.unaccepted_count(), 1);
}

/// The session's new manager can tell the next leader which room message the session received last, even with no
/// messages since the resumption (P2, P5).
#[tokio::test(start_paused = true)]
async fn resumed_occupant_misses_no_messages_when_its_leader_is_killed() {
    let mut fixture = RoomFixture::new().await;
    fixture.process_frames_until_idle().await;
    let (manager_index, session, _) = fixture.occupants.pop().expect("an occupant");
    let account = fixture.managers[manager_index].jid(session).to_bare();
    fixture.managers[manager_index].enable_resumption(session, SECRET_DIGEST).await;
    let mut third = FakeManager::attach(&fixture.cluster, "cm-3").await;
    third.resume(&account, session.number, SECRET_DIGEST, 0).await.expect("the session is resumable");
    third.set_drop_deliveries(true);
    fixture.send_from_all(1);
    tokio::join!(fixture.process_frames_until_idle(), third.process_frames_until_idle(Duration::from_secs(1)));

    fixture.cluster.kill(ROUTER_NAMES[2]);
    third.set_drop_deliveries(false);
    let mut received = third.next_stanza_ids(session, fixture.occupants.len()).await;
    received.sort();
    assert_eq!(received, (0..fixture.occupants.len()).map(|number| format!("{number}-0")).collect::<Vec<_>>());
}

/// Every occupant sees a lost session leave the room exactly once.
#[tokio::test(start_paused = true)]
async fn lost_session_leaves_the_room() {
    let mut fixture = RoomFixture::new().await;
    let (manager_index, session, _) = fixture.occupants.pop().expect("an occupant");
    let nick = fixture.managers[manager_index].jid(session).to_bare();
    fixture.managers[manager_index].close_stream(session);
    for (manager_index, session, _) in &fixture.occupants {
        let unavailable = fixture.managers[*manager_index].receive_until(*session, is_unavailable).await;
        assert_eq!(unavailable.from.as_ref().and_then(|from| from.resource()), nick.local());
        let user = User::from_stanza(&unavailable.to_element().expect("XML")).expect("a room's presence");
        assert!(!user.statuses.contains(&Status::OwnPresence));
    }
}

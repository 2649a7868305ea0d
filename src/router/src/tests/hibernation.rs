//! Tests that sessions with push notifications stay resumable and in their rooms, despite busy rooms and lost nodes
//! (P4).

use std::sync::Arc;
use std::time::Duration;

use vesta_engine::SessionKey;
use vesta_engine::module::Module;
use vesta_modules::xep0045_muc::{self, MucService};
use vesta_modules::xep0357_push::Push;
use vesta_wire::SessionId;
use vesta_wire::erasure::ErasedStanzas;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, Envelope, IqType, MessageType, PresenceType, StanzaType};

use super::manager::{FakeManager, SECRET_DIGEST, is_message};
use super::rooms::{configure_room, join_room, room_jid};
use super::test_cluster::{ROUTER_NAMES, TestCluster, shard_of_account};

/// Longer than a session's ordinary resumption time.
const PAST_RESUMPTION_TIMEOUT: Duration = Duration::from_secs(6);

/// Juliet's phone and Romeo share two rooms. Romeo's session also acts as the phone's push app server.
struct PushFixture {
    cluster: TestCluster,
    phone_manager: FakeManager,
    phone: SessionId,
    manager: FakeManager,
    romeo: SessionId,
    juliet: BareJid,
    /// The rooms that removed the phone when it resumed.
    rooms_left: Vec<BareJid>,
}

impl PushFixture {
    async fn new() -> Self {
        let mut rooms = xep0045_muc::Config::default();
        rooms.limits.messages_per_minute = 10_000;
        let modules: Vec<Arc<dyn Module>> =
            vec![Arc::new(MucService::new(&rooms, &Default::default())), Arc::new(Push(Default::default()))];
        let cluster = TestCluster::with_modules(modules).await;
        let mut phone_manager = FakeManager::attach(&cluster, "cm-1").await;
        let mut manager = FakeManager::attach(&cluster, "cm-2").await;
        let (juliet, romeo) = cluster.two_accounts().await;
        let phone = phone_manager.bind_available(&juliet, "phone").await;
        let romeo = manager.bind_available(&romeo, "pc").await;
        let enable = format!("<enable xmlns='urn:xmpp:push:0' jid='{}' node='n'/>", manager.jid(romeo));
        phone_manager.send_xml(phone, &format!("<iq type='set' id='push'>{enable}</iq>"));
        for room in [room_jid("busy"), room_jid("quiet")] {
            join_room(&mut manager, romeo, &room).await;
            configure_room(&mut manager, romeo, &room, "").await;
            join_room(&mut phone_manager, phone, &room).await;
        }
        let mut it = Self { cluster, phone_manager, phone, manager, romeo, juliet, rooms_left: Vec::new() };
        it.run_for(Duration::from_secs(2)).await;
        it.phone_manager.take_inbox(phone);
        it.phone_manager.enable_resumption_with_timeout(phone, SECRET_DIGEST, 2).await;
        it
    }

    async fn run_for(&mut self, time: Duration) {
        tokio::join!(self.phone_manager.process_frames_until_idle(time), self.manager.process_frames_until_idle(time));
    }

    async fn send_groupchat(&mut self, name: &str, id: &str) {
        let xml = format!("<message type='groupchat' id='{id}' to='{}'><body>!</body></message>", room_jid(name));
        self.manager.send_xml(self.romeo, &xml);
        let accepted = self.manager.wait_all_accepted(self.romeo);
        self.phone_manager.process_frames_during("the room has the message", accepted).await;
    }

    async fn assert_push_sent(&mut self, id: &str) {
        self.manager.take_inbox(self.romeo);
        self.send_groupchat("quiet", id).await;
        self.manager.receive_until(self.romeo, |stanza| stanza.kind == StanzaType::Iq(IqType::Set)).await;
    }

    fn held_room_message_count(&self) -> usize {
        let leader = self.cluster.shard_leader(ROUTER_NAMES[0], self.phone.shard);
        let queued = leader.delivery.queued_stanzas(SessionKey { number: self.phone.number, epoch: 1 });
        queued.iter().filter(|stanza| stanza.kind == StanzaType::Message(MessageType::Groupchat)).count()
    }

    /// Resumes the phone's session at Romeo's manager, and returns the ids of the messages that it receives.
    async fn resume_and_collect_ids(&mut self, handled: u32) -> Vec<String> {
        let resumed = self.manager.resume(&self.juliet, self.phone.number, SECRET_DIGEST, handled).await;
        let (phone, _) = resumed.expect("the session is there");
        let mut received = Vec::new();
        loop {
            self.manager.process_frames_until_idle(Duration::from_secs(2)).await;
            let burst = self.manager.take_inbox(phone);
            if burst.is_empty() {
                break;
            }
            received.extend(burst);
            self.manager.acknowledge_all(phone);
        }
        let (messages, others): (Vec<_>, Vec<_>) = received.into_iter().partition(is_message);
        let removals = others.iter().filter(|it| it.kind == StanzaType::Presence(PresenceType::Unavailable));
        self.rooms_left = removals.filter_map(Envelope::sender_bare_jid).collect();
        messages.into_iter().map(|it| it.id.unwrap_or_default().into()).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn hibernating_session_gets_pushes_and_resumes_after_a_handover() {
    let mut it = PushFixture::new().await;
    it.send_groupchat("quiet", "seen").await;
    it.phone_manager.lose_connection(it.phone);
    it.send_groupchat("quiet", "early").await;
    it.run_for(PAST_RESUMPTION_TIMEOUT).await;
    assert!(it.phone_manager.drop_session(it.phone).is_some(), "the router tells the manager to drop the session");
    it.assert_push_sent("late").await;
    it.manager.send_chat(it.romeo, &it.juliet, "chat");
    it.run_for(PAST_RESUMPTION_TIMEOUT).await;

    let shard_leader = it.cluster.shard_leader(ROUTER_NAMES[0], shard_of_account(&it.juliet));
    it.manager.hand_over(&shard_leader).await;
    it.run_for(PAST_RESUMPTION_TIMEOUT).await;
    it.assert_push_sent("last").await;
    assert_eq!(it.resume_and_collect_ids(1).await, ["chat", "early", "late", "last"]);
}

#[tokio::test(start_paused = true)]
async fn hibernating_session_and_its_messages_survive_a_killed_leader() {
    let mut it = PushFixture::new().await;
    it.phone_manager.lose_connection(it.phone);
    it.send_groupchat("quiet", "counted").await;
    it.send_groupchat("busy", "only").await;
    it.send_groupchat("quiet", "first").await;
    it.run_for(PAST_RESUMPTION_TIMEOUT).await;
    it.phone_manager.drop_session(it.phone);
    it.manager.send_chat(it.romeo, &it.juliet, "chat");
    it.manager.wait_all_accepted(it.romeo).await;
    it.cluster.kill(ROUTER_NAMES[0]);
    it.run_for(PAST_RESUMPTION_TIMEOUT).await;
    it.assert_push_sent("last").await;
    let mut ids = it.resume_and_collect_ids(1).await;
    assert_eq!(ids.extract_if(.., |id| id == "only").count(), 1);
    assert_eq!(ids, ["chat", "first", "last"]);
}

/// The connection is lost silently, so the manager takes messages until the session is behind.
#[tokio::test(start_paused = true)]
async fn client_that_stops_reading_hibernates_and_loses_no_room_message() {
    let mut it = PushFixture::new().await;
    it.manager.send_chat(it.romeo, &it.juliet, "chat");
    let sent = Vec::from_iter((0..2_500).map(|number| number.to_string()));
    for id in &sent {
        it.send_groupchat("busy", id).await;
    }
    it.phone_manager.set_unresponsive(it.phone, true);
    it.run_for(Duration::from_secs(70)).await;
    assert_eq!(it.phone_manager.drop_session(it.phone), Some(StreamCondition::ConnectionTimeout));
    assert_eq!(it.held_room_message_count(), 0);

    let ids = it.resume_and_collect_ids(0).await;
    assert_eq!((ids[0].as_str(), &ids[1..]), ("chat", &sent[..]));
    assert_eq!(it.rooms_left, []);
}

#[tokio::test(start_paused = true)]
async fn hibernating_session_holds_few_room_messages_and_learns_of_a_loss() {
    let mut it = PushFixture::new().await;
    let no_archive = "<field var='muc#roomconfig_enablearchiving'><value>0</value></field>";
    configure_room(&mut it.manager, it.romeo, &room_jid("quiet"), no_archive).await;
    it.phone_manager.lose_connection(it.phone);
    it.run_for(PAST_RESUMPTION_TIMEOUT).await;
    let sent = Vec::from_iter((0..1_400).map(|number| number.to_string()));
    for id in &sent {
        it.send_groupchat("quiet", "unarchived").await;
        it.send_groupchat("busy", id).await;
        assert!(it.held_room_message_count() < 100);
    }
    it.phone_manager.drop_session(it.phone);
    let mut ids = it.resume_and_collect_ids(0).await;
    ids.retain(|id| !id.is_empty());
    assert_eq!(ids, sent);
    assert_eq!(it.rooms_left, [room_jid("quiet")], "the client must rejoin the room that has no archive");
}

#[tokio::test(start_paused = true)]
async fn large_unacknowledged_notifications_do_not_prevent_hibernation() {
    let mut it = PushFixture::new().await;
    let phone = it.phone_manager.jid(it.phone);
    let avatar = "x".repeat(60_000);
    for _ in 0..5 {
        let xml = format!("<message type='headline' id='avatar' to='{phone}'><x xmlns='urn:x'>{avatar}</x></message>");
        it.manager.send_xml(it.romeo, &xml);
    }
    it.run_for(Duration::from_millis(500)).await;
    it.phone_manager.lose_connection(it.phone);
    it.run_for(PAST_RESUMPTION_TIMEOUT).await;
    it.phone_manager.drop_session(it.phone);
    it.assert_push_sent("last").await;
    assert_eq!(it.resume_and_collect_ids(0).await, ["avatar", "avatar", "avatar", "avatar", "avatar", "last"]);
}

#[tokio::test(start_paused = true)]
async fn session_ends_after_the_push_timeout_or_without_a_registration() {
    for is_disabled in [false, true] {
        let mut it = PushFixture::new().await;
        if is_disabled {
            let disable = format!("<disable xmlns='urn:xmpp:push:0' jid='{}'/>", it.manager.jid(it.romeo));
            it.phone_manager.send_xml(it.phone, &format!("<iq type='set' id='off'>{disable}</iq>"));
            it.phone_manager.wait_all_accepted(it.phone).await;
        }
        it.phone_manager.lose_connection(it.phone);
        it.run_for(PAST_RESUMPTION_TIMEOUT).await;
        if !is_disabled {
            it.run_for(it.cluster.router(ROUTER_NAMES[0]).config.hibernation_timeout + PAST_RESUMPTION_TIMEOUT).await;
        }
        assert!(it.manager.resume(&it.juliet, it.phone.number, SECRET_DIGEST, 0).await.is_err());
    }
}

#[tokio::test(start_paused = true)]
async fn unresponsive_client_gets_pushes_until_it_answers() {
    let mut it = PushFixture::new().await;
    for (is_unresponsive, push_count) in [(false, 0), (true, 2), (false, 0)] {
        it.manager.take_inbox(it.romeo);
        it.phone_manager.set_unresponsive(it.phone, is_unresponsive);
        it.run_for(Duration::from_secs(1)).await;
        it.send_groupchat("quiet", "unacked").await;
        it.run_for(Duration::from_secs(1)).await;
        let received = it.manager.take_inbox(it.romeo);
        assert_eq!(received.iter().filter(|it| it.kind == StanzaType::Iq(IqType::Set)).count(), push_count);
    }
}

#[tokio::test(start_paused = true)]
async fn messages_that_a_rooms_new_leader_repeats_cause_no_push() {
    let mut it = PushFixture::new().await;
    let name = ["busy", "quiet"].into_iter().find(|name| shard_of_account(&room_jid(name)) != it.phone.shard).unwrap();
    it.phone_manager.lose_connection(it.phone);
    it.run_for(PAST_RESUMPTION_TIMEOUT).await;
    it.send_groupchat(name, "old").await;
    let shard = shard_of_account(&room_jid(name));
    it.manager.hand_over(&it.cluster.shard_leader(it.cluster.leader(shard).unwrap(), shard)).await;
    it.run_for(PAST_RESUMPTION_TIMEOUT).await;
    it.manager.take_inbox(it.romeo);
    it.send_groupchat(name, "new").await;
    it.run_for(PAST_RESUMPTION_TIMEOUT).await;
    assert_eq!(it.manager.take_inbox(it.romeo).iter().filter(|it| it.kind == StanzaType::Iq(IqType::Set)).count(), 1);
}

#[tokio::test(start_paused = true)]
async fn hibernating_session_gets_no_status_of_a_sender_who_has_left() {
    let mut it = PushFixture::new().await;
    it.phone_manager.lose_connection(it.phone);
    it.run_for(PAST_RESUMPTION_TIMEOUT).await;
    it.manager.send_xml(it.romeo, &format!("<presence to='{}'><status>secret</status></presence>", it.juliet));
    it.manager.send_xml(it.romeo, &format!("<presence to='{}' type='unavailable'/>", it.juliet));
    it.run_for(PAST_RESUMPTION_TIMEOUT).await;
    let phone = it.manager.expect_resumed(&it.juliet, it.phone, 0).await;
    let first = it.manager.receive_until(phone, |_| true).await;
    assert_eq!(first.kind, StanzaType::Presence(PresenceType::Unavailable));
}

/// A new leader restores a detached session's queue from its manager, and a hibernating one's from Raft.
#[tokio::test(start_paused = true)]
async fn new_leader_restores_no_erased_stanza() {
    for absence in [Duration::from_millis(300), PAST_RESUMPTION_TIMEOUT] {
        let mut it = PushFixture::new().await;
        it.phone_manager.lose_connection(it.phone);
        for (ids, pause) in
            [(["counted", "secret", "early"], absence), (["late", "secret", "last"], Duration::from_millis(300))]
        {
            for id in ids {
                let xml = format!("<message type='chat' id='{id}' to='{}'><body>{id}</body></message>", it.juliet);
                it.manager.send_xml(it.romeo, &xml);
            }
            it.run_for(pause).await;
        }
        if absence == PAST_RESUMPTION_TIMEOUT {
            it.phone_manager.drop_session(it.phone);
        }
        let leader = it.cluster.shard_leader(ROUTER_NAMES[0], it.phone.shard);
        let key = leader.sessions_if_restored().unwrap()[0];
        let mut erased = ErasedStanzas::default();
        erased.insert(leader.queued_stanzas(key).iter().find(|it| it.id.as_deref() == Some("secret")).unwrap());
        assert!(leader.erase_queued(&[(key, erased)]).await);
        it.run_for(Duration::from_millis(100)).await;

        it.cluster.kill(ROUTER_NAMES[0]);
        it.run_for(PAST_RESUMPTION_TIMEOUT).await;
        assert_eq!(it.resume_and_collect_ids(1).await, ["early", "late", "last"]);
    }
}

//! Scripted versions of failures that the simulation found. A seed stops replaying its failure when unrelated code
//! changes, so each test here forces the critical order of events. `shard/delivery/tests.rs` has the ones that need no
//! cluster.

use std::sync::Arc;
use std::time::Duration;
use vesta_telemetry::Trace;

use vesta_wire::forward::{IngressId, ToOwner};
use vesta_wire::link::ForwardLink;
use vesta_wire::{Epoch, Sequence, SessionId, Term};
use vesta_xmpp::{BareJid, Envelope, Flags, Jid, MessageType, PresenceType, StanzaType};

use super::manager::{FakeManager, cluster_and_manager_with, to_xml};
use super::module::rooms_module;
use super::rooms::{configure_room, join_room, room_jid};
use super::test_cluster::{ROUTER_NAMES, TestCluster, shard_of_account};

/// Long enough for every frame to arrive.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
const MUC_JOIN_PAYLOAD: &str = "<x xmlns='http://jabber.org/protocol/muc'/>";

/// One router with a room, its owner, and a guest. The test plays a second router and forwards stanzas in any order.
struct RoomFixture {
    cluster: TestCluster,
    manager: FakeManager,
    room: BareJid,
    owner: SessionId,
    guest: SessionId,
    link: ForwardLink,
    frames_sent: u64,
}

impl RoomFixture {
    async fn new() -> Self {
        let cluster = TestCluster::single_router_with(vec![rooms_module()]).await;
        let mut manager = FakeManager::attach(&cluster, "cm-1").await;
        let accounts = cluster.accounts_led_by(ROUTER_NAMES[0]).await;
        let owner = manager.bind_available(&accounts[0], "pc").await;
        let guest = manager.bind_available(&accounts[1], "pc").await;
        let room = |number: u32| room_jid(&format!("room{number}"));
        let room = (0..).map(room).find(|room| shard_of_account(room) != guest.shard).expect("a room in another shard");
        join_room(&mut manager, owner, &room).await;
        configure_room(&mut manager, owner, &room, "").await;
        let link = cluster.link_from_fake_router().await;
        Self { cluster, manager, room, owner, guest, link, frames_sent: 0 }
    }

    fn guest_occupant_jid(&self) -> Jid {
        self.room.with_resource("guest").expect("a nickname").into()
    }

    /// Forwards the guest's presence to the room, as frame `sequence` of the guest's session.
    async fn forward_guest_presence(&mut self, sequence: u64, kind: PresenceType, flags: Flags) {
        let content = if kind == PresenceType::Available { MUC_JOIN_PAYLOAD } else { "" };
        let xml = format!("<presence xmlns='jabber:client'>{content}</presence>");
        let stanza = Envelope::read_standalone(xml.as_bytes()).expect("a stanza");
        let mut stanza = stanza.with_from(self.manager.jid(self.guest).clone()).with_to(self.guest_occupant_jid());
        stanza.kind = StanzaType::Presence(kind);
        stanza.flags.set(flags);
        let ingress = IngressId { session: self.guest, epoch: Epoch(1), sequence: Sequence(sequence), stanza_index: 0 };
        self.frames_sent += 1;
        let frame = ToOwner::Stanza {
            request_number: self.frames_sent,
            shard: shard_of_account(&self.room),
            ingress: Some(ingress),
            starts_retransmission: false,
            stanza: Arc::new(stanza),
            recipients: Vec::new(),
            term: Term(0),
            trace: Trace::NONE,
            further_parts: Vec::new(),
        };
        self.link.sender.send(frame).await.expect("the link is up");
        self.manager.process_frames_until_idle(IDLE_TIMEOUT).await;
    }

    /// The type of the last presence that a session has received for the guest's nickname.
    fn last_presence_of_guest(&mut self, observer: SessionId) -> Option<StanzaType> {
        let guest = Some(self.guest_occupant_jid());
        self.manager.take_inbox(observer).iter().rfind(|it| it.from == guest).map(|it| it.kind)
    }
}

/// The answer to the first copy may exist only on the room's leader, so a retransmitted join gets a complete answer of
/// its own.
#[tokio::test(start_paused = true)]
async fn retransmitted_join_is_answered_again() {
    let mut fixture = RoomFixture::new().await;
    for flags in [Flags::default(), Flags::MAYBE_APPLIED] {
        fixture.forward_guest_presence(10, PresenceType::Available, flags).await;

        let received: Vec<_> = fixture.manager.take_inbox(fixture.guest).iter().map(to_xml).collect();
        assert!(received.last().is_some_and(|it| it.contains("<subject")), "no subject in {received:?}");
    }
}

/// The previous leader may have removed the occupant and died before the broadcast.
#[tokio::test(start_paused = true)]
async fn retransmitted_leave_of_a_removed_occupant_is_broadcast() {
    let mut fixture = RoomFixture::new().await;
    fixture.forward_guest_presence(10, PresenceType::Unavailable, Flags::MAYBE_APPLIED).await;
    for observer in [fixture.owner, fixture.guest] {
        assert_eq!(fixture.last_presence_of_guest(observer), Some(StanzaType::Presence(PresenceType::Unavailable)));
    }
}

#[tokio::test(start_paused = true)]
async fn stale_join_does_not_undo_a_leave_delayed_by_the_archive() {
    let mut fixture = RoomFixture::new().await;
    fixture.forward_guest_presence(9, PresenceType::Available, Flags::default()).await;
    fixture.cluster.store.pause_writes();
    let message = format!("<message type='groupchat' to='{}'><body>!</body></message>", fixture.room);
    fixture.manager.send_xml(fixture.owner, &message);
    fixture.manager.process_frames_until_idle(IDLE_TIMEOUT).await;
    fixture.forward_guest_presence(11, PresenceType::Unavailable, Flags::default()).await;
    fixture.cluster.store.resume_writes();
    fixture.manager.receive_until(fixture.owner, |it| it.kind == StanzaType::Message(MessageType::Groupchat)).await;
    fixture.forward_guest_presence(10, PresenceType::Available, Flags::MAYBE_APPLIED).await;
    assert_eq!(fixture.last_presence_of_guest(fixture.owner), Some(StanzaType::Presence(PresenceType::Unavailable)));
}

/// The request's frame must stay unacknowledged while only the old leader holds the answer.
#[tokio::test(start_paused = true)]
async fn iq_answer_survives_a_broken_link_followed_by_a_leader_change() {
    let (cluster, mut manager) = cluster_and_manager_with(Vec::new()).await;
    let session = manager.bind_available(&cluster.account_led_by(ROUTER_NAMES[0]).await, "pc").await;
    manager.wait_all_accepted(session).await;
    // The write ends after the link is cut.
    cluster.store.set_latency(|| tokio::time::sleep(Duration::from_millis(140)));
    let item = "<query xmlns='jabber:iq:roster'><item jid='nurse@example.com'/></query>";
    manager.send_xml(session, &format!("<iq type='set' id='add'>{item}</iq>"));
    manager.process_frames_until_idle(Duration::from_millis(200)).await;
    cluster.network.partition("cm-1");
    manager.process_frames_until_idle(Duration::from_millis(50)).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    // The manager links again and learns which frames are done, but the answer is lost on its way.
    manager.set_drop_deliveries(true);
    cluster.network.heal("cm-1");
    manager.process_frames_until_idle(IDLE_TIMEOUT).await;
    cluster.kill(ROUTER_NAMES[0]);
    manager.process_frames_until_idle(Duration::from_millis(50)).await;
    manager.set_drop_deliveries(false);
    let answer = manager.receive_until(session, |it| it.id.as_deref() == Some("add")).await;
    assert!(!answer.kind.is_error(), "{}", to_xml(&answer));
}

/// An accepted request is never retransmitted, so a leader change would lose an answer that is still in the outbox.
#[tokio::test(start_paused = true)]
async fn iq_is_not_accepted_before_its_answer_on_a_full_link() {
    let (cluster, mut manager) = cluster_and_manager_with(Vec::new()).await;
    let session = manager.bind_available(&cluster.account_led_by(ROUTER_NAMES[0]).await, "pc").await;
    manager.wait_all_accepted(session).await;
    manager.fill_link(session.shard).await;
    manager.send_xml(session, "<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq>");
    tokio::time::sleep(Duration::from_millis(100)).await;
    manager.wait_all_accepted(session).await;
    let received = manager.take_inbox(session);
    assert!(received.iter().any(|it| it.id.as_deref() == Some("roster")), "{received:?}");
}

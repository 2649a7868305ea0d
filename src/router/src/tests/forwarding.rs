//! Tests of the order of frames between routers.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use vesta_telemetry::Trace;

use vesta_wire::forward::{FromOwner, IngressId, ToOwner};
use vesta_wire::link::ForwardLink;
use vesta_wire::{Epoch, Sequence, SessionId, ShardId, Term};
use vesta_xmpp::{BareJid, Envelope, FullJid, Jid, MessageType, PresenceType, StanzaType};

use super::manager::{FakeManager, cluster_and_manager, cluster_and_manager_with};
use super::module::offline_module;
use super::rooms::room_jid;
use super::test_cluster::{ROUTER_NAMES, SHARD_COUNT, TestCluster, await_with_timeout, shard_of_account};
use super::user_pair::UserPair;

use crate::routing::RoutedStanza;
use crate::routing::queued::ForwardItem;
use crate::shard::leader::QUEUED_EVENTS_PER_SENDER_MAX;

/// A fake router that forwards stanzas to the test cluster's first router, Verona.
struct FakeRouter {
    link: ForwardLink,
    recipient: BareJid,
    /// Answers that arrived in one frame with an earlier answer.
    buffered_answers: VecDeque<(u64, bool)>,
}

impl FakeRouter {
    async fn connect(cluster: &TestCluster, recipient: &BareJid) -> Self {
        let link = cluster.link_from_fake_router().await;
        Self { link, recipient: recipient.clone(), buffered_answers: VecDeque::new() }
    }

    async fn send(&self, request_number: u64, id: &str, starts_retransmission: bool) {
        let mut stanza = Envelope::new(StanzaType::Message(MessageType::Chat)).with_to(self.recipient.clone());
        stanza.id = Some(id.into());
        let session = SessionId { shard: ShardId(0), number: 1 };
        let sequence = Sequence(id.bytes().map(u64::from).sum());
        let ingress = Some(IngressId { session, epoch: Epoch(1), sequence, stanza_index: 0 });
        let shard = shard_of_account(&self.recipient);
        let stanza = Arc::new(stanza);
        let recipients = Vec::new();
        let term = Term(0);
        let frame = ToOwner::Stanza {
            request_number,
            shard,
            ingress,
            starts_retransmission,
            stanza,
            recipients,
            term,
            trace: Trace::NONE,
            further_parts: Vec::new(),
        };
        self.link.sender.send(frame).await.expect("the link is up");
    }

    /// Sends a session an occupant's presence, first from the room's new leader and then from its previous one.
    async fn send_reordered_presence(&self, cluster: &TestCluster, recipient: &FullJid) {
        let at = shard_of_account(&self.recipient);
        let room = |number: u32| room_jid(&format!("coven{number}"));
        let room = (0..).map(room).find(|room| shard_of_account(room) != at).expect("a room in another shard");
        let occupant = room.with_resource("firstwitch").expect("a nick");
        let Term(known) = cluster.router(ROUTER_NAMES[0]).leader(shard_of_account(&room)).term;
        for (number, id, term) in [(1, "new", known + 1), (2, "old", known)] {
            let mut stanza = Envelope::new(StanzaType::Presence(PresenceType::Available)).with_from(occupant.clone());
            stanza.id = Some(id.into());
            let frame = ToOwner::Stanza {
                request_number: number,
                shard: at,
                ingress: None,
                starts_retransmission: false,
                stanza: Arc::new(stanza),
                recipients: vec![recipient.clone().into()],
                term: Term(term),
                trace: Trace::NONE,
                further_parts: Vec::new(),
            };
            self.link.sender.send(frame).await.expect("the link is up");
        }
    }

    /// The number of the next answer, and whether it is a refusal.
    async fn next_answer(&mut self) -> (u64, bool) {
        loop {
            if let Some(answer) = self.buffered_answers.pop_front() {
                return answer;
            }
            match await_with_timeout("an answer", self.link.receiver.recv()).await {
                Some(FromOwner::Done { request_numbers }) => {
                    self.buffered_answers.extend(request_numbers.map(|request_number| (request_number, false)))
                }
                Some(FromOwner::NotLeader { request_number, .. }) => {
                    self.buffered_answers.push_back((request_number, true))
                }
                other => panic!("{other:?}"),
            }
        }
    }
}

async fn one_router_and_account() -> (TestCluster, FakeManager, BareJid) {
    let cluster = TestCluster::single_router().await;
    let manager = FakeManager::attach(&cluster, "cm-1").await;
    let recipient = cluster.account_led_by(ROUTER_NAMES[0]).await;
    (cluster, manager, recipient)
}

/// The receiving router refuses the first frame, and leads again before it sees the second. The second frame must not
/// overtake the first (P3).
#[tokio::test(start_paused = true)]
async fn frames_after_a_refusal_are_refused_until_the_sender_retransmits() {
    let (cluster, mut manager, recipient) = one_router_and_account().await;
    let receiving = manager.bind_available(&recipient, "phone").await;
    let mut sender = FakeRouter::connect(&cluster, &recipient).await;
    let verona = cluster.router(ROUTER_NAMES[0]);
    verona.set_leader_active(shard_of_account(&recipient), false);
    sender.send(1, "a", false).await;
    assert_eq!(sender.next_answer().await, (1, true));
    verona.set_leader_active(shard_of_account(&recipient), true);
    sender.send(2, "b", false).await;
    assert_eq!(sender.next_answer().await, (2, true));
    sender.send(3, "a", true).await;
    sender.send(4, "b", false).await;
    assert_eq!((sender.next_answer().await, sender.next_answer().await), ((3, false), (4, false)));
    assert_eq!(manager.next_stanza_ids(receiving, 2).await, ["a", "b"]);
    manager.assert_no_stanzas(receiving).await;
}

/// P2: the first link breaks before the sending router gets its ack, so that router retransmits over a new link.
#[tokio::test(start_paused = true)]
async fn stanza_retransmitted_over_another_link_is_deduplicated() {
    let (cluster, mut manager, recipient) = one_router_and_account().await;
    let receiving = manager.bind_available(&recipient, "phone").await;
    for _ in 0..2 {
        let mut sender = FakeRouter::connect(&cluster, &recipient).await;
        sender.send(1, "once", false).await;
        assert_eq!(sender.next_answer().await, (1, false));
    }
    assert_eq!(manager.next_stanza_ids(receiving, 1).await, ["once"]);
    manager.assert_no_stanzas(receiving).await;
}

/// P1: the router that holds the client's frame must report the account's overload. An error sent by the recipient's
/// leader could be lost with that leader, after the client was told that the message was handled.
#[tokio::test(start_paused = true)]
async fn full_account_queue_is_reported_to_the_forwarding_router() {
    let cluster = TestCluster::single_router().await;
    let recipient = cluster.account_led_by(ROUTER_NAMES[0]).await;
    let mut sender = FakeRouter::connect(&cluster, &recipient).await;
    cluster.shard_leader(ROUTER_NAMES[0], shard_of_account(&recipient)).suspend();
    let too_many = QUEUED_EVENTS_PER_SENDER_MAX as u64 + 1;
    for number in 1..=too_many {
        sender.send(number, "delayed", false).await;
    }
    let answer = await_with_timeout("an answer", sender.link.receiver.recv()).await;
    assert!(
        matches!(answer, Some(FromOwner::Failed { request_number: number, .. }) if number == too_many),
        "{answer:?}"
    );
}

/// P3: a router that sends a room's presence is the room's leader, even if it has not been announced yet. Presence from
/// the previous leader is then stale.
#[tokio::test(start_paused = true)]
async fn presence_from_new_room_leader_makes_old_leader_presence_stale() {
    let (cluster, mut manager, recipient) = one_router_and_account().await;
    let receiving = manager.bind_as(&recipient, Some("phone")).await;
    let sender = FakeRouter::connect(&cluster, &recipient).await;
    sender.send_reordered_presence(&cluster, manager.jid(receiving)).await;
    assert_eq!(manager.next_stanza_ids(receiving, 1).await, ["new"]);
    manager.assert_no_stanzas(receiving).await;
}

/// P7: if the queues are too full to query the room again, its stale presence is delivered. It is usually still
/// correct.
#[tokio::test(start_paused = true)]
async fn stale_room_presence_is_delivered_when_the_room_cannot_be_queried() {
    let (cluster, mut manager, recipient) = one_router_and_account().await;
    let receiving = manager.bind_as(&recipient, Some("phone")).await;
    let sender = FakeRouter::connect(&cluster, &recipient).await;
    let verona = cluster.router(ROUTER_NAMES[0]);
    let other_shard = ShardId((receiving.shard.0 + 1) % SHARD_COUNT);
    verona.set_leader_active(other_shard, false);
    let user = |number: usize| Jid::parse(&format!("witch{number}@example.com/broom")).expect("a JID");
    for number in 0..=verona.config.queue_limits.pending_stanzas / 4 {
        let probe = Envelope::new(StanzaType::Presence(PresenceType::Probe));
        let arrived = RoutedStanza::untracked(Arc::new(probe));
        verona.queue_forward(other_shard, ForwardItem::Single(arrived));
        verona.lanes.defer_probe(user(number), recipient.clone().into());
    }
    sender.send_reordered_presence(&cluster, manager.jid(receiving)).await;
    assert_eq!(manager.next_stanza_ids(receiving, 2).await, ["new", "old"]);
}

/// A leader that is still applying earlier entries reports no leader. The sender must keep the leader that it knows for
/// that term.
#[tokio::test(start_paused = true)]
async fn refusal_without_leader_hint_does_not_clear_the_known_leader() {
    let mut it = UserPair::on_one_manager(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    let verona = it.cluster.router(ROUTER_NAMES[0]);
    let padua = it.cluster.router(ROUTER_NAMES[1]);
    let known = verona.leader(it.recipient_session.shard);
    verona.learn_leader(vesta_wire::attach::Leader { node: None, ..known });
    assert_eq!(verona.leader(it.recipient_session.shard), known);
    padua.set_leader_active(it.recipient_session.shard, false);
    it.send("delayed");
    it.manager.assert_no_stanzas(it.recipient_session).await;
    padua.set_leader_active(it.recipient_session.shard, true);
    assert_eq!(it.manager.next_stanza_ids(it.recipient_session, 1).await, ["delayed"]);
    it.wait_all_accepted().await;
}

/// A client that is told that a contact was removed may assume that the contact knows. A request is answered only after
/// all its effects are complete.
#[tokio::test(start_paused = true)]
async fn request_is_answered_after_its_effects_reach_other_shards() {
    let (cluster, mut manager) = cluster_and_manager().await;
    let (owner, contact) = cluster.two_accounts().await;
    cluster.subscribe_mutually(&owner, &contact).await;
    let owner_session = manager.bind_as(&owner, None).await;
    let contact_session = manager.bind_available(&contact, "phone").await;
    manager.send_xml(contact_session, "<iq type='get' id='interested'><query xmlns='jabber:iq:roster'/></iq>");
    manager.receive_until(contact_session, |stanza| stanza.id.as_deref() == Some("interested")).await;
    let padua = cluster.router(ROUTER_NAMES[1]);
    padua.set_leader_active(shard_of_account(&contact), false);
    let item = format!("<item jid='{contact}' subscription='remove'/>");
    manager.send_xml(
        owner_session,
        &format!("<iq type='set' id='remove'><query xmlns='jabber:iq:roster'>{item}</query></iq>"),
    );
    manager.assert_no_stanzas(owner_session).await;
    padua.set_leader_active(shard_of_account(&contact), true);
    let is_unsubscribe = |stanza: &Envelope| stanza.kind == StanzaType::Presence(PresenceType::Unsubscribe);
    manager.receive_until(contact_session, is_unsubscribe).await;
    assert_eq!(manager.next_stanza(owner_session).await.id.as_deref(), Some("remove"));
}

#[tokio::test(start_paused = true)]
async fn stored_message_does_not_bounce_when_its_confirmation_is_lost() {
    let (cluster, mut manager) = cluster_and_manager_with(vec![offline_module()]).await;
    let (romeo, juliet) = cluster.two_accounts().await;
    let sender = manager.bind_as(&romeo, None).await;
    manager.send_chat(sender, &juliet, "confirmed");
    manager.wait_all_accepted(sender).await;

    cluster.network.drop_outgoing(ROUTER_NAMES[1]);
    manager.send_chat(sender, &juliet, "stored");
    manager.process_frames_until_idle(Duration::from_millis(100)).await;
    cluster.network.refuses_forwarding.store(true, Ordering::Relaxed);
    cluster.network.break_links(ROUTER_NAMES[1]);
    cluster.network.restore_outgoing(ROUTER_NAMES[1]);
    manager.send_chat(sender, &juliet, "unsent");
    manager.wait_all_accepted(sender).await;
    assert_eq!(manager.next_stanza_ids(sender, 1).await, ["unsent"]);
    manager.assert_no_stanzas(sender).await;

    cluster.network.refuses_forwarding.store(false, Ordering::Relaxed);
    let mut manager = FakeManager::attach(&cluster, "cm-2").await;
    let recipient = manager.bind_as(&juliet, None).await;
    manager.send_xml(recipient, "<presence/>");
    manager.process_frames_until_idle(Duration::from_secs(5)).await;
    let ids = Vec::from_iter(manager.take_inbox(recipient).into_iter().filter_map(|it| it.id.map(String::from)));
    assert_eq!(ids, ["confirmed", "stored"]);
}

/// A router that has lost its disk gets broadcasts at its old address before it knows the number of shards.
#[tokio::test(start_paused = true)]
async fn router_that_has_not_joined_infers_no_leader_from_a_broadcast() {
    let cluster = TestCluster::single_router().await;
    let node = cluster.new_node(ROUTER_NAMES[0]);
    cluster.network.nodes.lock().insert(ROUTER_NAMES[0].to_owned(), node.clone());
    let mut link = cluster.link_from_fake_router().await;
    let occupant = room_jid("coven").with_resource("firstwitch").expect("a nick");
    let presence = Envelope::new(StanzaType::Presence(PresenceType::Available)).with_from(occupant);
    let frame = ToOwner::Stanza {
        request_number: 1,
        shard: ShardId(1),
        ingress: None,
        starts_retransmission: false,
        stanza: Arc::new(presence),
        recipients: vec![Jid::parse("juliet@example.com/balcony").expect("a JID")],
        term: Term(9),
        trace: Trace::NONE,
        further_parts: Vec::new(),
    };
    link.sender.send(frame).await.expect("the link is up");
    let answer = await_with_timeout("an answer", link.receiver.recv()).await;
    assert!(matches!(answer, Some(FromOwner::NotLeader { .. })), "{answer:?}");
    for shard in (0..SHARD_COUNT).map(ShardId) {
        assert_eq!(node.router.leader(shard).node, None, "{shard}");
    }
}

//! Tests login, resource binding, conflicts, and the ways in which sessions end.

use std::sync::Arc;
use std::time::Duration;
use vesta_telemetry::Trace;

use vesta_engine::{SessionKey, Store};
use vesta_wire::administration::{AccountAction, AccountCommand, CommandOutcome};
use vesta_wire::attach::{EndReason, ToManager, ToRouter};
use vesta_wire::forward::IngressId;
use vesta_wire::{Epoch, Sequence, SessionId, StreamId};
use vesta_xmpp::sasl::{CredentialAnswer, CredentialQuery, SaslCondition};
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, Envelope, Jid, MessageType, Secret, StanzaType};

use super::calls::administer;
use super::manager::{FakeManager, cluster_and_manager, is_from, is_unavailable};
use super::module::PANIC_NAMESPACE;
use super::test_cluster::{ROUTER_NAMES, TestCluster, shard_of_account};
use crate::routing::{AckGuard, RoutedStanza};
use crate::shard::delivery::{FrameArrival, UnconfirmedStanza};
use crate::shard::leader::{AccountEvent, QUEUED_EVENTS_PER_SENDER_MAX, ShardLeader};
use crate::shard::state::Command;

const FIRST_ROUTER: &str = ROUTER_NAMES[0];

fn juliet() -> BareJid {
    BareJid::parse("juliet@example.com").expect("a JID")
}

fn romeo() -> BareJid {
    BareJid::parse("romeo@example.com").expect("a JID")
}

/// One router with the accounts of Juliet and Romeo. Only an account that exists can bind a resource.
async fn cluster_with_accounts() -> (TestCluster, FakeManager) {
    let cluster = TestCluster::single_router().await;
    cluster.create_account(&juliet()).await;
    cluster.create_account(&romeo()).await;
    let manager = FakeManager::attach(&cluster, "cm-1").await;
    (cluster, manager)
}

/// One router on which Juliet's contact Romeo is available. Also returns his session.
async fn cluster_with_contact() -> (TestCluster, FakeManager, SessionId) {
    let cluster = TestCluster::single_router().await;
    cluster.subscribe_mutually(&juliet(), &romeo()).await;
    let mut manager = FakeManager::attach(&cluster, "cm-1").await;
    let contact = manager.bind_available(&romeo(), "orchard").await;
    (cluster, manager, contact)
}

/// Waits for unavailable presence from `sender`.
async fn wait_for_unavailable(manager: &mut FakeManager, session: SessionId, sender: &str) {
    manager.receive_until(session, |stanza| is_unavailable(stanza) && is_from(stanza, sender)).await;
}

/// The leader of the account's shard checks a PLAIN password (RFC 4616, T14).
#[tokio::test(start_paused = true)]
async fn a_login_is_answered_by_the_leader_of_the_account() {
    let cluster = TestCluster::single_router().await;
    let mut manager = FakeManager::attach(&cluster, "cm-1").await;
    let action = AccountAction::Create { password: Secret::from("secret") };
    assert_eq!(administer(&cluster, FIRST_ROUTER, &juliet(), action).await, Ok(CommandOutcome::Done));
    for (account, password, is_correct) in
        [(juliet(), "secret", true), (juliet(), "secrets", false), (romeo(), "secret", false)]
    {
        let question = CredentialQuery::Password { account: account.clone(), password: Secret::from(password) };
        let reply = manager
            .request(&account, |request| ToRouter::Ask { request, question: question.clone(), trace: Trace::NONE })
            .await;
        let ToManager::Answered { answer, .. } = reply else { panic!("{reply:?}") };
        match answer {
            CredentialAnswer::Accepted { .. } => assert!(is_correct),
            CredentialAnswer::Denied(SaslCondition::NotAuthorized) => assert!(!is_correct),
            other => panic!("{other:?}"),
        }
    }
}

/// Resource binding with a server-generated and with a client-chosen resource (RFC 6120 §7.6, §7.7).
#[tokio::test(start_paused = true)]
async fn bind_uses_the_requested_resource_or_generates_one() {
    let (_cluster, mut manager) = cluster_with_accounts().await;
    let balcony = manager.bind("juliet@example.com/balcony").await;
    assert_eq!(manager.jid(balcony).as_str(), "juliet@example.com/balcony");
    let other = manager.bind_as(&juliet(), None).await;
    assert_eq!(manager.jid(other).bare_str(), "juliet@example.com");
    assert!(manager.jid(other).resource().len() > 20 && other != balcony);
}

#[tokio::test(start_paused = true)]
async fn repeated_bind_on_a_stream_returns_the_same_session() {
    let (_cluster, mut manager) = cluster_with_accounts().await;
    let first = manager.bind_stream(&juliet(), None, StreamId(77)).await;
    let jid = manager.jid(first).clone();
    let again = manager.bind_stream(&juliet(), None, StreamId(77)).await;
    assert_eq!((again, manager.jid(again)), (first, &jid));
}

/// RFC 6120 §7.7.2.2: the newest stream wins. RFC 6121 §4.5: the contacts see the older one leave.
#[tokio::test(start_paused = true)]
async fn resource_conflict_closes_the_older_stream_on_any_manager() {
    let cluster = TestCluster::single_router().await;
    cluster.subscribe_mutually(&juliet(), &romeo()).await;
    let mut one = FakeManager::attach(&cluster, "cm-1").await;
    let mut other = FakeManager::attach(&cluster, "cm-2").await;
    let contact = other.bind_available(&romeo(), "orchard").await;
    let older = one.bind_available(&juliet(), "balcony").await;
    let newer = other.bind("juliet@example.com/balcony").await;
    assert_eq!(one.wait_closed(older).await, StreamCondition::Conflict);
    wait_for_unavailable(&mut other, contact, "juliet@example.com/balcony").await;
    one.send_chat(older, &romeo(), "too-late");
    other.send_chat(newer, &romeo(), "in-time");
    other.receive_until(contact, |stanza| stanza.id.as_deref() == Some("in-time")).await;
    other.assert_no_stanzas(contact).await;
}

/// RFC 6121 §4.5.2: the server broadcasts unavailable presence for a client that disconnects.
#[tokio::test(start_paused = true)]
async fn client_disconnect_is_acked_and_contacts_get_unavailable_presence() {
    let (_cluster, mut manager, contact) = cluster_with_contact().await;
    let session = manager.bind_available(&juliet(), "balcony").await;
    manager.close_stream(session);
    manager.wait_all_accepted(session).await;
    wait_for_unavailable(&mut manager, contact, "juliet@example.com/balcony").await;
}

/// The ack guard of a session's first inbound frame, for the stanzas that the frame causes.
fn first_frame_guard(leader: &Arc<ShardLeader>, session: SessionId) -> AckGuard {
    let frame = IngressId { session, epoch: Epoch(1), sequence: Sequence(1), stanza_index: 0 };
    assert_eq!(
        leader.delivery.register_frame(session.number, frame.epoch, frame.sequence, None),
        Some(FrameArrival::Next)
    );
    AckGuard::for_session(leader, frame, Trace::NONE)
}

/// P7: a room looks up its occupants just before one of them leaves. The sender must not wait forever for that
/// occupant.
#[tokio::test(start_paused = true)]
async fn sender_does_not_wait_for_an_ended_recipient_session() {
    let (cluster, mut manager) = cluster_with_accounts().await;
    let sending = manager.bind("romeo@example.com/orchard").await;
    let leaving = manager.bind("juliet@example.com/balcony").await;
    let leader = |session: SessionId| cluster.shard_leader(FIRST_ROUTER, session.shard);
    let key = |session: SessionId| SessionKey { number: session.number, epoch: 1 };
    manager.close_stream(leaving);
    manager.wait_all_accepted(leaving).await;

    let sender_leader = leader(sending);
    let guard = first_frame_guard(&sender_leader, sending);
    let room = Jid::parse("coven@rooms.example.com").expect("a JID");
    let message = Envelope { logged: 7, ..Envelope::new(StanzaType::Message(MessageType::Groupchat)).with_from(room) };
    leader(leaving).delivery.deliver(&[key(leaving)], &Arc::new(message), &guard);
    guard.mark_done();
    assert_eq!(sender_leader.delivery.sequences_if_drained(key(sending)), None);
    manager.process_frames_until_idle(Duration::from_secs(3)).await;
    assert!(sender_leader.delivery.sequences_if_drained(key(sending)).is_some());
}

/// When a room relays a message to an unreachable recipient, the error goes to the room, not to the original sender.
#[tokio::test(start_paused = true)]
async fn error_for_a_relayed_message_does_not_go_to_the_original_sender() {
    let (cluster, mut manager) = cluster_with_accounts().await;
    let sending = manager.bind("romeo@example.com/orchard").await;
    let first_router = cluster.router(FIRST_ROUTER);
    let guard = first_frame_guard(&cluster.shard_leader(FIRST_ROUTER, sending.shard), sending);
    let jid = |text: &str| Jid::parse(text).expect("a JID");
    let private_message = Envelope::new(StanzaType::Message(MessageType::Chat));
    let private_message =
        private_message.with_from(jid("coven@rooms.example.com/firstwitch")).with_to(jid("hecate@example.net"));
    first_router.route(RoutedStanza { stanza: Arc::new(private_message), ingress: None, guard });
    manager.assert_no_stanzas(sending).await;
}

/// P1: the error for a recipient's full queue is delivered as part of the sender's frame. Sent separately, the error
/// could be lost after the frame has been acked.
#[tokio::test(start_paused = true)]
async fn full_queue_error_reaches_the_sender_before_its_frame_is_acked() {
    let (cluster, mut manager) = cluster_and_manager().await;
    let accounts = cluster.accounts_led_by(FIRST_ROUTER).await;
    let sending = manager.bind_as(&accounts[0], None).await;
    let first_router = cluster.router(FIRST_ROUTER);
    let leaders = [0, 1].map(|at| cluster.shard_leader(FIRST_ROUTER, shard_of_account(&accounts[at])));
    let guard = first_frame_guard(&leaders[0], sending);
    // Suspend both shards, so that their events stay queued.
    leaders.iter().for_each(ShardLeader::suspend);
    let message = Envelope::new(StanzaType::Message(MessageType::Chat)).with_from(manager.jid(sending).clone());
    let stanza = Arc::new(message.with_to(accounts[1].clone()));
    for _ in 0..QUEUED_EVENTS_PER_SENDER_MAX {
        first_router.route(RoutedStanza::untracked(stanza.clone()));
    }
    let frame = IngressId { session: sending, epoch: Epoch(1), sequence: Sequence(1), stanza_index: 0 };
    first_router.route(RoutedStanza { stanza, ingress: Some(frame), guard });
    assert!(manager.next_stanza(sending).await.kind.is_error());
}

#[tokio::test(start_paused = true)]
async fn lost_manager_sessions_end_after_the_grace_period_and_contacts_are_notified() {
    let (cluster, mut contact_manager, contact) = cluster_with_contact().await;
    let mut lost = FakeManager::attach(&cluster, "cm-2").await;
    lost.bind_available(&juliet(), "balcony").await;
    cluster.network.partition("cm-2");
    wait_for_unavailable(&mut contact_manager, contact, "juliet@example.com/balcony").await;
    cluster.network.heal("cm-2");
    // Only the manager's links were down. On reconnecting, it learns that its sessions have ended and closes their
    // streams.
    lost.connect_to_all_routers();
    let session = lost.sessions().remove(0);
    assert_eq!(lost.wait_closed(session).await, StreamCondition::Reset);
}

/// The periodic sweep for lost sessions reads the replicated state, where a session appears before its manager knows of
/// it.
#[tokio::test(start_paused = true)]
async fn sweep_does_not_end_a_session_that_is_still_binding() {
    let (cluster, mut manager) = cluster_with_accounts().await;
    let session = manager.bind_available(&juliet(), "balcony").await;
    let shard_leader = cluster.shard_leader(FIRST_ROUTER, session.shard);
    let record = shard_leader.state.read(|state| state.all_records().next().cloned()).expect("the session is bound");
    let key = record.session.key;
    let sweep_event = AccountEvent::StreamEnded {
        session_number: key.number,
        epoch: Epoch(key.epoch),
        reason: EndReason::Lost,
        reported_by: None,
    };
    assert!(shard_leader.submit(&juliet(), sweep_event).is_ok());
    manager.send_chat(session, &juliet(), "to-myself");
    manager.receive_until(session, |stanza| stanza.id.as_deref() == Some("to-myself")).await;
}

#[tokio::test(start_paused = true)]
async fn sessions_survive_if_their_manager_reconnects_in_time() {
    let (cluster, mut manager) = cluster_with_accounts().await;
    let balcony = manager.bind_available(&juliet(), "balcony").await;
    let orchard = manager.bind_available(&romeo(), "orchard").await;
    for id in ["a", "b", "c"] {
        cluster.network.break_links("cm-1");
        manager.send_chat(orchard, &juliet(), id);
    }
    assert_eq!(manager.next_stanza_ids(balcony, 3).await, ["a", "b", "c"]);
    manager.wait_all_accepted(orchard).await;
    manager.assert_no_stanzas(balcony).await;
}

#[tokio::test(start_paused = true)]
async fn manager_restart_ends_its_old_sessions_immediately() {
    let (cluster, mut contact_manager, contact) = cluster_with_contact().await;
    let mut old = FakeManager::attach(&cluster, "cm-2").await;
    old.bind_available(&juliet(), "balcony").await;
    let start = tokio::time::Instant::now();
    cluster.network.break_links("cm-2");
    let _new = FakeManager::attach(&cluster, "cm-2").await;
    wait_for_unavailable(&mut contact_manager, contact, "juliet@example.com/balcony").await;
    assert!(start.elapsed() < super::test_cluster::MANAGER_GRACE_PERIOD);
}

/// P7: the client's session ends, and none of its undelivered stanzas are lost.
#[tokio::test(start_paused = true)]
async fn session_of_a_client_that_stops_reading_ends_and_loses_no_message() {
    let (cluster, mut manager) = cluster_with_accounts().await;
    let balcony = manager.bind_available(&juliet(), "balcony").await;
    let orchard = manager.bind("romeo@example.com/orchard").await;
    manager.wait_all_accepted(balcony).await;
    manager.stop_reading(balcony);
    let window = crate::QueueLimits::DEFAULT.send_window;
    let ids: Vec<String> = (0..window + 10).map(|number| number.to_string()).collect();
    for id in &ids {
        manager.send_chat(orchard, &juliet(), id);
        // Like a real manager, limit the unaccepted frames to a window.
        if manager.unaccepted_count(orchard) > 200 {
            manager.wait_all_accepted(orchard).await;
        }
    }
    assert_eq!(manager.wait_closed(balcony).await, StreamCondition::ResourceConstraint);
    manager.wait_all_accepted(orchard).await;
    manager.process_frames_until_idle(Duration::from_secs(2)).await;
    assert_eq!(cluster.module.undelivered_ids(), ids[..window]);
    assert_eq!(cluster.store.stored_messages(&juliet()).iter().filter(|entry| entry.waiting).count(), 10);
}

/// A leader ended a session and died before notifying anyone, or its proposal was applied after it had timed out.
#[tokio::test(start_paused = true)]
async fn contacts_get_unavailable_presence_after_an_unannounced_session_end() {
    let (cluster, mut manager, contact) = cluster_with_contact().await;
    let session = manager.bind_available(&juliet(), "balcony").await;
    let shard_leader = cluster.shard_leader(FIRST_ROUTER, shard_of_account(&juliet()));
    let key = SessionKey { number: session.number, epoch: 1 };
    shard_leader.state.group.propose(Command::End { key }.encode()).await.expect("applied");
    wait_for_unavailable(&mut manager, contact, "juliet@example.com/balcony").await;
    manager.process_frames_until_idle(Duration::from_secs(3)).await;
    manager.assert_no_stanzas(contact).await;
    assert_eq!(
        shard_leader.state.read(|state| state.all_departed_sessions().count()),
        0,
        "the ended session is then removed from the state"
    );
}

/// P1: two sessions hold a message. The first ends without notification, and the second ends before the leader notices
/// the first end. The message must not be lost.
#[tokio::test(start_paused = true)]
async fn message_held_by_two_sessions_that_end_together_reaches_a_later_session() {
    let (cluster, mut manager) = cluster_with_accounts().await;
    let sending = manager.bind("romeo@example.com/orchard").await;
    let devices = [manager.bind_available(&juliet(), "phone").await, manager.bind_available(&juliet(), "tablet").await];
    devices.into_iter().for_each(|device| manager.stop_reading(device));
    manager.send_chat(sending, &juliet(), "1");
    for device in devices {
        manager.receive_until(device, |stanza| stanza.id.as_deref() == Some("1")).await;
    }
    let laptop = manager.bind_available(&juliet(), "laptop").await;
    let shard_leader = cluster.shard_leader(FIRST_ROUTER, shard_of_account(&juliet()));
    let key = SessionKey { number: devices[0].number, epoch: 1 };
    shard_leader.state.group.propose(Command::End { key }.encode()).await.expect("applied");
    manager.close_stream(devices[1]);
    manager.receive_until(laptop, |stanza| stanza.id.as_deref() == Some("1")).await;
    manager.assert_only_presence(laptop).await;
}

/// P2: when a session ends after its leader's term, that leader forwards to the new leader only the stanzas that no
/// other session has.
#[tokio::test(start_paused = true)]
async fn stanza_held_by_another_session_is_not_forwarded_to_the_new_leader() {
    let (cluster, mut manager) = cluster_with_accounts().await;
    let session = manager.bind_available(&juliet(), "balcony").await;
    let shard_leader = cluster.shard_leader(FIRST_ROUTER, session.shard);
    let key = SessionKey { number: session.number, epoch: 1 };
    let undelivered = [("another's", 1), ("its own", 0)].map(|(id, other_recipient_count)| {
        let message = Envelope::new(StanzaType::Message(MessageType::Chat)).with_from(romeo()).with_to(juliet());
        UnconfirmedStanza {
            stanza: Arc::new(Envelope { id: Some(id.into()), ..message }),
            guard: AckGuard::none(),
            other_recipient_count,
        }
    });
    let ended = shard_leader.state.session(key).expect("the session is bound");
    shard_leader
        .forward_to_next_leader(AccountEvent::SessionDeparted { session: ended, undelivered: undelivered.into() });
    manager.expect_messages(session, &["its own"]).await;
    manager.assert_only_presence(session).await;
}

#[tokio::test(start_paused = true)]
async fn handler_panic_fails_only_its_own_event() {
    let (_cluster, mut manager) = cluster_with_accounts().await;
    let session = manager.bind("juliet@example.com/balcony").await;
    manager.send_xml(session, &format!("<iq type='get' id='bug'><query xmlns='{PANIC_NAMESPACE}'/></iq>"));
    manager.send_xml(session, "<presence/>");
    let answer = manager.next_stanza(session).await;
    assert_eq!((answer.id.as_deref(), answer.kind.is_error()), (Some("bug"), true));
    manager.next_stanza(session).await;
    manager.wait_all_accepted(session).await;
}

/// T20: the stream is closed even if its manager's link to the router is down at the time.
#[tokio::test(start_paused = true)]
async fn session_closed_while_its_manager_is_disconnected_closes_on_reconnect() {
    let (cluster, mut manager) = cluster_with_accounts().await;
    let session = manager.bind_available(&juliet(), "balcony").await;
    cluster.network.partition("cm-1");
    manager.process_frames_until_idle(Duration::from_secs(1)).await;
    let action = AccountAction::CloseSessions { resource: None };
    assert_eq!(administer(&cluster, FIRST_ROUTER, &juliet(), action).await, Ok(CommandOutcome::Done));
    cluster.network.heal("cm-1");
    manager.connect_to_all_routers();
    // The stream closes either immediately or when it is announced. The error depends on which comes first.
    manager.wait_closed(session).await;
}

#[tokio::test(start_paused = true)]
async fn stream_is_closed_although_the_sweep_finds_its_ended_session_first() {
    let (cluster, mut manager) = cluster_with_accounts().await;
    let session = manager.bind_available(&juliet(), "balcony").await;
    let leader = cluster.shard_leader(FIRST_ROUTER, session.shard);
    let key = SessionKey { number: session.number, epoch: 1 };
    leader.state.propose(Command::End { key }).await.expect("the leader has a quorum");
    leader.clean_up_ended_sessions();
    leader.wait_until_idle().await;

    leader.handle_departed_session(key, Some(StreamCondition::UndefinedCondition.into()));
    assert_eq!(manager.wait_closed(session).await, StreamCondition::UndefinedCondition);
    manager.process_frames_until_idle(Duration::from_secs(5)).await;
    assert!(leader.state.read(|state| state.departed_session(key).is_none()));
}

#[tokio::test(start_paused = true)]
async fn session_of_an_account_that_the_database_has_lost_ends() {
    let cluster = TestCluster::single_router().await;
    let mut manager = FakeManager::attach(&cluster, "cm-1").await;
    let router = cluster.router(ROUTER_NAMES[0]);
    let account = vesta_xmpp::BareJid::parse("lost@example.com").expect("a JID");
    let create = || {
        router.run_account_command(AccountCommand {
            account: account.clone(),
            action: AccountAction::Create { password: "correct horse battery".into() },
        })
    };
    for is_name_reused in [false, true] {
        create().await.expect("the name is free");
        let session = manager.bind_as(&account, None).await;
        let fence = router.active_shard_leader(session.shard).expect("a leader").state.fence;
        assert_eq!(cluster.store.remove_account(fence, &account).await, Ok(true));
        if is_name_reused {
            create().await.expect("the name is free");
        }
        assert_eq!(manager.wait_closed(session).await, StreamCondition::NotAuthorized);
    }
}

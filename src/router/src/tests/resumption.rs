//! Tests of XEP-0198 §5: sessions resume at any manager while routers and managers fail.

use std::time::Duration;

use vesta_engine::SessionKey;
use vesta_wire::SessionId;
use vesta_wire::attach::ResumptionDigest;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::stream_management::{HandledCountTooHigh, Refusal};
use vesta_xmpp::{BareJid, Envelope};

use super::manager::{FakeManager, SECRET_DIGEST, is_from, is_unavailable};
use super::test_cluster::{MANAGER_GRACE_PERIOD, ROUTER_NAMES, TestCluster, shard_of_account};
use crate::cluster::shards::set_leader_active;
use crate::shard::leader::ShardLeader;

const NOT_FOUND_REFUSAL: Refusal = Refusal::Failed { condition: Condition::ItemNotFound, handled: None };

/// Juliet, who uses stream management, and her contact Romeo. Each has a separate manager and shard leader.
struct ResumptionFixture {
    cluster: TestCluster,
    /// Juliet's manager.
    first: FakeManager,
    /// Romeo's manager, where Juliet resumes.
    second: FakeManager,
    juliet: BareJid,
    session: SessionId,
    contact: SessionId,
}

impl ResumptionFixture {
    async fn new() -> Self {
        let cluster = TestCluster::three_routers().await;
        let mut first = FakeManager::attach(&cluster, "cm-1").await;
        let mut second = FakeManager::attach(&cluster, "cm-2").await;
        let (juliet, romeo) = cluster.two_accounts().await;
        cluster.subscribe_mutually(&juliet, &romeo).await;
        let contact = second.bind_available(&romeo, "orchard").await;
        let session = first.bind_available(&juliet, "balcony").await;
        let balcony = first.jid(session).to_string();
        second.receive_until(contact, |stanza| is_from(stanza, &balcony)).await;
        first.assert_only_presence(session).await;
        first.enable_resumption(session, SECRET_DIGEST).await;
        Self { cluster, first, second, juliet, session, contact }
    }

    /// Romeo sends messages to Juliet. Returns when her manager has them.
    async fn send_to_juliet(&mut self, ids: &[&str]) {
        self.second.send_chats(self.contact, &self.juliet, ids);
        assert_eq!(self.first.next_stanza_ids(self.session, ids.len()).await, ids);
        self.second.wait_all_accepted(self.contact).await;
    }

    /// Juliet has received three messages from Romeo and one from herself, and has acknowledged one.
    async fn with_unacked_messages() -> Self {
        let mut it = Self::new().await;
        it.send_to_juliet(&["1", "2", "3"]).await;
        it.first.acknowledge(it.session, 1);
        it.first.send_chat(it.session, &it.juliet, "to herself");
        it.first.wait_all_accepted(it.session).await;
        assert_eq!(it.first.next_stanza_ids(it.session, 1).await, ["to herself"]);
        it
    }

    async fn resume(&mut self, handled: u32) -> Result<u64, Refusal> {
        let (session, count) = self.second.resume(&self.juliet, self.session.number, SECRET_DIGEST, handled).await?;
        assert_eq!(session, self.session);
        Ok(count)
    }
}

/// P4: no stanza is lost or duplicated, and her contacts see no presence change.
#[tokio::test(start_paused = true)]
async fn session_resumes_at_another_manager_after_its_manager_dies() {
    let mut it = ResumptionFixture::with_unacked_messages().await;
    drop(it.first);
    tokio::time::sleep(Duration::from_secs(60)).await;
    it.second.send_chat(it.contact, &it.juliet, "4");
    it.second.wait_all_accepted(it.contact).await;

    let (session, handled) =
        it.second.resume(&it.juliet, it.session.number, SECRET_DIGEST, 2).await.expect("the session is there");
    assert_eq!(handled, 1, "the handled count covers her one stanza");
    assert_eq!(it.second.next_stanza_ids(session, 3).await, ["3", "to herself", "4"]);
    it.second.assert_no_stanzas(session).await;
    it.second.send_chat(session, &it.juliet, "here I am");
    assert_eq!(it.second.next_stanza_ids(session, 1).await, ["here I am"]);
    it.second.assert_no_stanzas(it.contact).await;
}

/// P4: a session that was considered lost with its manager is fully restored when the manager announces it again.
#[tokio::test(start_paused = true)]
async fn session_survives_a_temporary_partition_of_its_manager() {
    let mut it = ResumptionFixture::new().await;
    it.cluster.network.partition("cm-1");
    tokio::time::sleep(MANAGER_GRACE_PERIOD * 3).await;
    it.cluster.network.heal("cm-1");
    it.first.process_frames_until_idle(MANAGER_GRACE_PERIOD).await;
    // Longer than the resumption timeout.
    tokio::time::sleep(Duration::from_secs(400)).await;
    it.send_to_juliet(&["1"]).await;
    it.second.assert_no_stanzas(it.contact).await;
}

/// P6: of two streams that resume a session, the later one wins.
#[tokio::test(start_paused = true)]
async fn last_resumption_wins_and_earlier_streams_are_closed() {
    let mut it = ResumptionFixture::new().await;
    it.send_to_juliet(&["1"]).await;
    it.resume(0).await.expect("resumption succeeds while the old stream is alive");
    assert_eq!(it.first.wait_closed(it.session).await, StreamCondition::Conflict);
    assert_eq!(it.second.next_stanza_ids(it.session, 1).await, ["1"]);
    it.first.send_chat(it.session, &it.juliet, "a ghost");

    let mut third = FakeManager::attach(&it.cluster, "cm-3").await;
    let session = third.expect_resumed(&it.juliet, it.session, 1).await;
    assert_eq!(it.second.wait_closed(it.session).await, StreamCondition::Conflict);
    third.assert_no_stanzas(session).await;
    it.second.assert_no_stanzas(it.contact).await;
}

/// Both streams ask the leader before either has an answer. A client that times out retries elsewhere, and must not
/// lose that stream to its earlier request.
#[tokio::test(start_paused = true)]
async fn later_of_two_concurrent_resumptions_wins() {
    let mut it = ResumptionFixture::new().await;
    let mut third = FakeManager::attach(&it.cluster, "cm-3").await;
    drop(it.first);
    let (one, other) = tokio::join!(
        it.second.resume(&it.juliet, it.session.number, SECRET_DIGEST, 0),
        third.resume(&it.juliet, it.session.number, SECRET_DIGEST, 0)
    );
    match one {
        Ok(_) => assert_eq!(it.second.wait_closed(it.session).await, StreamCondition::Conflict),
        Err(refusal) => assert_eq!(refusal, Refusal::Failed { condition: Condition::Conflict, handled: None }),
    }
    let (session, _) = other.expect("the later request wins");
    third.assert_no_stanzas(session).await;
    assert_eq!(third.close_condition(session), None);
    let leader = it.cluster.shard_leader(it.cluster.leader(session.shard).expect("a leader"), session.shard);
    assert_eq!(leader.state.read(|state| state.records_of_account(&it.juliet).count()), 1);
}

/// Waits until a stream has asked the shard's leader to resume a session.
async fn wait_for_resume_request(leader: &ShardLeader, manager: &mut FakeManager) {
    while leader.failover.resume_attempt_count() == 0 {
        manager.process_frames_until_idle(Duration::from_millis(1)).await;
    }
}

/// Closes a session's stream while another stream is resuming the session.
async fn close_during_resumption(leader: &ShardLeader, manager: &mut FakeManager, session: SessionId) {
    wait_for_resume_request(leader, manager).await;
    manager.process_frames_until_idle(Duration::from_millis(100)).await;
    manager.close_stream(session);
    manager.process_frames_until_idle(Duration::from_millis(100)).await;
}

/// A resumption waits until all stanzas from the session's client are handled. Another stream then takes the resource,
/// which ends the wait.
#[tokio::test(start_paused = true)]
async fn pending_resumption_gets_the_handled_count_when_the_session_ends() {
    let mut it = ResumptionFixture::new().await;
    let mut third = FakeManager::attach(&it.cluster, "cm-3").await;
    let leader = it.cluster.shard_leader(ROUTER_NAMES[0], it.session.shard);
    // Juliet's message to Romeo can't be forwarded for a while.
    let padua = it.cluster.router(ROUTER_NAMES[1]);
    let suspended = padua.active_shard_leader(it.contact.shard).expect("the router leads the shard");
    set_leader_active(&padua, &suspended, false);
    let romeo = it.second.jid(it.contact).to_bare();
    it.first.send_chat(it.session, &romeo, "1");
    it.first.process_frames_until_idle(Duration::from_millis(100)).await;
    assert_eq!(it.first.unaccepted_count(it.session), 1);

    let conflicting = async {
        wait_for_resume_request(&leader, &mut third).await;
        third.bind_as(&it.juliet, Some("balcony")).await
    };
    let (resumed, _) = tokio::join!(it.second.resume(&it.juliet, it.session.number, SECRET_DIGEST, 0), conflicting);
    assert_eq!(resumed, Err(Refusal::Failed { condition: Condition::ItemNotFound, handled: Some(0) }));
}

/// P4: the old stream closes while another one is resuming the session. The close is ignored.
#[tokio::test(start_paused = true)]
async fn a_session_that_is_being_resumed_is_not_ended_by_its_old_stream() {
    let ResumptionFixture { cluster, mut first, mut second, juliet, session, contact } = ResumptionFixture::new().await;
    let leader = cluster.shard_leader(ROUTER_NAMES[0], session.shard);
    // Juliet's message to Romeo can't be forwarded for a while.
    let padua = cluster.router(ROUTER_NAMES[1]);
    let suspended = padua.active_shard_leader(contact.shard).expect("the router leads the shard");
    set_leader_active(&padua, &suspended, false);
    first.send_chat(session, &second.jid(contact).to_bare(), "1");
    first.process_frames_until_idle(Duration::from_millis(100)).await;
    assert_eq!(first.unaccepted_count(session), 1);

    let leaving = async {
        close_during_resumption(&leader, &mut first, session).await;
        set_leader_active(&padua, &suspended, true);
    };
    let (resumed, ()) = tokio::join!(second.resume(&juliet, session.number, SECRET_DIGEST, 0), leaving);
    assert_eq!(resumed, Ok((session, 1)), "the handled count covers her one stanza");
    assert_eq!(second.next_stanza_ids(contact, 1).await, ["1"]);
    second.assert_no_stanzas(contact).await;
}

/// The old stream closes during a resumption that then fails. The shard keeps the session's messages, and their senders
/// do not wait for the client to return (P1).
#[tokio::test(start_paused = true)]
async fn failed_resumption_after_old_stream_closes_does_not_block_senders() {
    let ResumptionFixture { cluster, mut first, mut second, juliet, session, contact } = ResumptionFixture::new().await;
    let leader = cluster.shard_leader(ROUTER_NAMES[0], session.shard);
    // Juliet's message does not become durable before the resumption times out.
    cluster.store.pause_writes();
    first.send_chat(session, &second.jid(contact).to_bare(), "log-1");
    first.process_frames_until_idle(Duration::from_millis(100)).await;
    let leaving = close_during_resumption(&leader, &mut first, session);
    let (resumed, ()) = tokio::join!(second.resume(&juliet, session.number, SECRET_DIGEST, 0), leaving);
    assert_eq!(resumed, Err(Refusal::Failed { condition: Condition::ResourceConstraint, handled: None }));
    cluster.store.resume_writes();
    assert_eq!(second.next_stanza_ids(contact, 1).await, ["log-1"]);

    second.send_chat(contact, &juliet, "log-2");
    // Juliet's session stays resumable for longer than this wait.
    second.process_frames_until_idle(Duration::from_secs(60)).await;
    assert_eq!(second.unaccepted_count(contact), 0);
    // Senders wait no longer than for a session whose manager is lost.
    let started = tokio::time::Instant::now();
    for id in ["log-3", "log-4", "log-5"] {
        second.send_chat(contact, &juliet, id);
        second.wait_all_accepted(contact).await;
    }
    assert!(started.elapsed() < Duration::from_secs(10));
    assert_eq!(
        second.resume(&juliet, session.number, SECRET_DIGEST, 0).await,
        Ok((session, 1)),
        "the handled count covers her one stanza"
    );
    assert_eq!(second.next_stanza_ids(session, 4).await, ["log-2", "log-3", "log-4", "log-5"]);
}

/// T16, T19: a guessed secret or another account's session id is refused, and no such attempt disturbs the session.
#[tokio::test(start_paused = true)]
async fn session_cannot_be_resumed_without_its_secret() {
    let mut it = ResumptionFixture::new().await;
    let romeo = it.second.jid(it.contact).to_bare();
    for (account, number, digest) in [
        (it.juliet.clone(), it.session.number, ResumptionDigest([8; 32])),
        (it.juliet.clone(), it.session.number + 1, SECRET_DIGEST),
        (romeo, it.session.number, SECRET_DIGEST),
    ] {
        assert_eq!(it.second.resume(&account, number, digest, 0).await.err(), Some(NOT_FOUND_REFUSAL), "{account}");
    }
    assert_eq!(refusal_count(&it.cluster, "unknown"), 3);
    it.send_to_juliet(&["still here"]).await;
}

/// The sum over all routers of the resumptions refused for this reason.
fn refusal_count(cluster: &TestCluster, reason: &str) -> u64 {
    cluster.sum_of_series(&format!("vesta_router_resumptions_refused_total{{reason=\"{reason}\"}}"))
}

/// P4: the manager dies before it has announced its sessions to the next leader, so only the old leader has their
/// state.
#[tokio::test(start_paused = true)]
async fn session_resumes_if_its_manager_dies_during_one_or_two_handovers() {
    for handovers in 1..=2 {
        let mut it = ResumptionFixture::with_unacked_messages().await;
        let shard = shard_of_account(&it.juliet);
        // The leader cannot finish this frame, because no manager confirms its delivery.
        it.first.send_chat(it.session, &it.juliet, "unfinished");
        for _ in 0..handovers {
            let name = it.cluster.leader(shard).expect("a leader");
            let shard_leader = it.cluster.shard_leader(name, shard);
            it.second.hand_over(&shard_leader).await;
            it.second.wait_for_new_leader(shard, name).await;
        }
        drop(it.first);
        let (session, handled) =
            it.second.resume(&it.juliet, it.session.number, SECRET_DIGEST, 2).await.expect("the session is there");
        assert_eq!(handled, 2);
        assert_eq!(it.second.next_stanza_ids(session, 3).await, ["3", "to herself", "unfinished"]);
        it.second.assert_no_stanzas(session).await;
        it.second.assert_no_stanzas(it.contact).await;
        assert_eq!(refusal_count(&it.cluster, "state_lost"), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn resumption_with_too_high_handled_count_is_refused() {
    let mut it = ResumptionFixture::new().await;
    it.send_to_juliet(&["1", "2"]).await;
    assert_eq!(it.resume(3).await, Err(Refusal::TooMany(HandledCountTooHigh { handled: 3, sent: 2 })));
    assert_eq!(it.resume(2).await, Ok(0), "the session is still resumable");
}

/// The refusal also closes the old stream. Its manager gets no more deliveries, because it would reject them.
#[tokio::test(start_paused = true)]
async fn messages_are_kept_after_a_resumption_with_too_high_handled_count() {
    let mut it = ResumptionFixture::new().await;
    it.send_to_juliet(&["1"]).await;
    assert_eq!(it.resume(2).await, Err(Refusal::TooMany(HandledCountTooHigh { handled: 2, sent: 1 })));
    it.second.send_chat(it.contact, &it.juliet, "2");
    it.second.wait_all_accepted(it.contact).await;
    it.first.assert_no_stanzas(it.session).await;
    assert_eq!(it.resume(1).await, Ok(0));
    assert_eq!(it.second.next_stanza_ids(it.session, 1).await, ["2"]);
}

/// After the resumption timeout the session ends like any other: unavailable presence is sent, and unacked stanzas are
/// rerouted per RFC 6121.
#[tokio::test(start_paused = true)]
async fn unresumed_session_expires_and_its_unacked_stanzas_are_rerouted() {
    let mut it = ResumptionFixture::new().await;
    it.send_to_juliet(&["1"]).await;
    it.first.lose_connection(it.session);
    it.second.assert_no_stanzas(it.contact).await;
    it.first.process_frames_until_idle(Duration::from_secs(200)).await;
    it.second.assert_no_stanzas(it.contact).await;
    let other = it.second.bind_available(&it.juliet, "chamber").await;
    // Juliet may resume for 300 seconds, and not much longer.
    it.second.process_frames_until_idle(Duration::from_secs(102)).await;
    let balcony = it.first.jid(it.session).to_string();
    let has_left = |stanza: &Envelope| is_unavailable(stanza) && is_from(stanza, &balcony);
    assert!(it.second.take_inbox(it.contact).iter().any(has_left));
    it.second.receive_until(other, is_unavailable).await;
    let too_late = Refusal::Failed { condition: Condition::ItemNotFound, handled: Some(0) };
    assert_eq!(it.resume(0).await, Err(too_late), "the refusal includes the handled count");
}

/// P1, P5: the leader dies while the session is detached. The manager's unacked queue has all its stanzas.
#[tokio::test(start_paused = true)]
async fn detached_session_resumes_after_its_leader_is_killed() {
    let mut it = ResumptionFixture::new().await;
    it.send_to_juliet(&["1", "2", "3"]).await;
    it.first.acknowledge(it.session, 1);
    it.first.lose_connection(it.session);
    it.first.process_frames_until_idle(Duration::from_millis(100)).await;
    it.cluster.kill(ROUTER_NAMES[0]);
    it.first.wait_for_new_leader(shard_of_account(&it.juliet), ROUTER_NAMES[0]).await;
    it.first.process_frames_until_idle(Duration::from_secs(2)).await;
    it.second.wait_for_new_leader(shard_of_account(&it.juliet), ROUTER_NAMES[0]).await;
    it.second.send_chat(it.contact, &it.juliet, "4");
    let resuming = it.second.resume(&it.juliet, it.session.number, SECRET_DIGEST, 1);
    let closing = it.first.wait_closed(it.session);
    let (resumed, closed) = tokio::join!(resuming, closing);
    assert_eq!(closed, StreamCondition::Conflict);
    let (session, handled) = resumed.expect("the session is there");
    assert_eq!(handled, 0);
    assert_eq!(it.second.next_stanza_ids(session, 3).await, ["2", "3", "4"]);
    it.second.assert_no_stanzas(it.contact).await;
}

/// P4: the shard has committed the resumption, so the old manager has lost the session, but the new manager has no
/// answer yet.
#[tokio::test(start_paused = true)]
async fn resumption_succeeds_when_the_leader_is_killed_before_answering() {
    let ResumptionFixture { cluster, mut second, juliet, session, .. } =
        ResumptionFixture::with_unacked_messages().await;
    cluster.network.set_slow_link("cm-2", ROUTER_NAMES[0]);
    let leader = cluster.shard_leader(ROUTER_NAMES[0], session.shard);
    let killing = async {
        while leader.state.session(SessionKey { number: session.number, epoch: 2 }).is_none() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        cluster.kill(ROUTER_NAMES[0]);
    };
    let (resumed, ()) = tokio::join!(second.resume(&juliet, session.number, SECRET_DIGEST, 2), killing);
    assert_eq!(resumed, Ok((session, 1)));
    assert_eq!(second.next_stanza_ids(session, 2).await, ["3", "to herself"]);
    second.assert_only_presence(session).await;
}

/// First the session's connection manager is lost, and then its shard's leader is killed or stops (P4).
#[tokio::test(start_paused = true)]
async fn session_resumes_after_losing_its_manager_and_then_its_leader() {
    for is_killed in [true, false] {
        let mut it = ResumptionFixture::with_unacked_messages().await;
        drop(it.first);
        let mut missed = vec!["3", "to herself"];
        if is_killed {
            tokio::time::sleep(MANAGER_GRACE_PERIOD * 3).await;
            it.cluster.kill(ROUTER_NAMES[0]);
        } else {
            // This message is not stored, so the shard keeps it.
            it.second.send_chat(it.contact, &it.juliet, "4");
            missed.push("4");
            it.second.wait_all_accepted(it.contact).await;
            it.second.process_frames_during("the router has stopped", it.cluster.stop(ROUTER_NAMES[0])).await;
        }
        missed.push("5");
        it.second.wait_for_new_leader(shard_of_account(&it.juliet), ROUTER_NAMES[0]).await;
        it.second.send_chat(it.contact, &it.juliet, "5");
        let (session, handled) =
            it.second.resume(&it.juliet, it.session.number, SECRET_DIGEST, 2).await.expect("the session is there");
        assert_eq!(handled, 1, "the handled count covers her one stanza");
        assert_eq!(it.second.next_stanza_ids(session, missed.len()).await, missed);
        it.second.assert_no_stanzas(session).await;
        it.second.send_chat(session, &it.juliet, "here I am");
        assert_eq!(it.second.next_stanza_ids(session, 1).await, ["here I am"]);
        it.second.assert_no_stanzas(it.contact).await;
    }
}

/// No node knows the client's handled count any more. The client must bind a new session, and the resource is free.
#[tokio::test(start_paused = true)]
async fn losing_manager_and_leader_together_requires_a_new_bind() {
    let mut it = ResumptionFixture::new().await;
    drop(it.first);
    it.cluster.kill(ROUTER_NAMES[0]);
    it.second.wait_for_new_leader(shard_of_account(&it.juliet), ROUTER_NAMES[0]).await;
    assert_eq!(it.second.resume(&it.juliet, it.session.number, SECRET_DIGEST, 0).await.err(), Some(NOT_FOUND_REFUSAL));
    let session = it.second.bind_as(&it.juliet, Some("balcony")).await;
    assert_ne!(session, it.session);
}

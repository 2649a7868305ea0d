//! Tests of leaders that are killed, transfer leadership, or lose their quorum.

use std::time::Duration;
use vesta_telemetry::Trace;

use vesta_wire::attach::{ToManager, ToRouter};
use vesta_wire::cluster::ShardChange;
use vesta_wire::{Sequence, ShardId, StreamId};
use vesta_xmpp::sasl::CredentialQuery;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, PresenceType, Secret, StanzaType};

use super::manager::{FakeManager, SECRET_DIGEST, bind_frame, cluster_and_manager, is_from, numbered_ids, to_xml};
use super::test_cluster::{ROUTER_NAMES, SHARD_COUNT, TestCluster, await_with_timeout, shard_of_account};
use super::user_pair::UserPair;
use crate::cluster::shards::{change_shard, set_leader_active, transfer_all_leaderships};

/// P1, P2, P3: the manager announces the session to the next leader and retransmits the unaccepted stanzas. The
/// recipient's shard deduplicates them.
#[tokio::test(start_paused = true)]
async fn stanzas_arrive_once_and_in_order_when_sender_leader_is_killed() {
    let (mut it, mut second) = UserPair::on_separate_managers(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    let ids = numbered_ids(60);
    it.send_all(&ids[..30]);
    second.next_stanza_ids(it.recipient_session, 10).await;
    it.cluster.kill(ROUTER_NAMES[0]);
    it.send_all(&ids[30..]);
    second.process_frames_during("all to be accepted", it.wait_all_accepted()).await;
    assert_eq!(second.next_stanza_ids(it.recipient_session, 50).await, ids[10..]);
    second.assert_no_stanzas(it.recipient_session).await;
}

/// P5: the recipient's session continues under a new leader.
#[tokio::test(start_paused = true)]
async fn unaccepted_stanzas_arrive_in_order_when_recipient_leader_is_killed() {
    let (mut it, mut second) = UserPair::on_separate_managers(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    it.send("before");
    assert_eq!(second.next_stanza_ids(it.recipient_session, 1).await, ["before"]);
    it.wait_all_accepted().await;
    it.cluster.kill(ROUTER_NAMES[1]);
    let ids = numbered_ids(20);
    it.send_all(&ids);
    assert_eq!(second.next_stanza_ids(it.recipient_session, ids.len()).await, ids);
    it.wait_all_accepted().await;
    second.assert_no_stanzas(it.recipient_session).await;
}

/// P3: leaderships are transferred back and forth while stanzas are in flight.
#[tokio::test(start_paused = true)]
async fn order_is_kept_during_leadership_transfers() {
    let mut it = UserPair::on_one_manager(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    let ids = numbered_ids(90);
    for (round, part) in ids.chunks(30).enumerate() {
        let leader =
            await_with_timeout("a leader", it.manager.wait_for_new_leader(it.recipient_session.shard, "")).await;
        it.send_all(&part[..15]);
        transfer_all_leaderships(&it.cluster.router(leader)).await;
        it.send_all(&part[15..]);
        assert_eq!(it.manager.next_stanza_ids(it.recipient_session, 30).await, *part, "round {round}");
    }
    it.wait_all_accepted().await;
    it.manager.assert_no_stanzas(it.recipient_session).await;
}

/// Sends headlines, which are not stored, and returns before they reach the recipient's manager.
async fn headlines_on_a_slow_link() -> (UserPair, FakeManager, Vec<String>) {
    let (mut it, second) = UserPair::on_separate_managers(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    it.cluster.network.set_slow_link("cm-2", ROUTER_NAMES[1]);
    let ids = numbered_ids(5);
    for id in &ids {
        it.manager.send_xml(it.sender_session, &format!("<message type='headline' id='{id}' to='{}'/>", it.recipient));
    }
    // By then the stanzas are on the delayed link.
    it.manager.process_frames_until_idle(Duration::from_millis(5)).await;
    (it, second, ids)
}

/// P1: the recipient's manager must not learn of the next leader before it has received the previous leader's
/// deliveries.
#[tokio::test(start_paused = true)]
async fn deliveries_arrive_before_leadership_is_transferred() {
    let (it, mut second, ids) = headlines_on_a_slow_link().await;
    let router = it.cluster.router(ROUTER_NAMES[1]);
    second.process_frames_during("another leader", transfer_all_leaderships(&router)).await;
    assert_eq!(second.next_stanza_ids(it.recipient_session, ids.len()).await, ids);
    second.assert_no_stanzas(it.recipient_session).await;
}

/// P1: a leader's deliveries also arrive before its shard moves to other routers.
#[tokio::test(start_paused = true)]
async fn deliveries_arrive_before_the_shard_moves_to_other_routers() {
    let (it, mut second, ids) = headlines_on_a_slow_link().await;
    let shard = it.recipient_session.shard;
    let router = it.cluster.router(ROUTER_NAMES[1]);
    let voters = router.other_routers();
    let moved = async {
        while router.active_shard_leader(shard).is_some() {
            // Retried until the new voters have caught up.
            let _ = change_shard(&router, ShardChange { shard, voters: voters.clone(), leader: None }).await;
        }
    };
    second.process_frames_during("the shard to have moved", moved).await;
    assert_eq!(second.next_stanza_ids(it.recipient_session, ids.len()).await, ids);
    second.assert_no_stanzas(it.recipient_session).await;
}

/// A rolling upgrade: the stopping router first transfers all its leaderships.
#[tokio::test(start_paused = true)]
async fn graceful_router_shutdown_loses_no_stanzas() {
    let mut it = UserPair::on_one_router(ROUTER_NAMES[0]).await;
    let ids = numbered_ids(60);
    it.send_all(&ids[..30]);
    let verona = it.cluster.router(ROUTER_NAMES[0]);
    transfer_all_leaderships(&verona).await;
    it.send_all(&ids[30..]);
    verona.stop().await;
    it.cluster.kill(ROUTER_NAMES[0]);
    it.assert_delivered_once(&ids).await;
}

/// RFC 6121 §4.5: presence survives the loss of a router, and so does the obligation to send unavailable presence
/// later.
#[tokio::test(start_paused = true)]
async fn leader_failure_causes_no_presence_flap_and_unavailable_is_sent_later() {
    let (cluster, mut manager) = cluster_and_manager().await;
    let (juliet, romeo) = cluster.two_accounts().await;
    cluster.subscribe_mutually(&juliet, &romeo).await;
    let contact = manager.bind_available(&romeo, "orchard").await;
    let session = manager.bind_available(&juliet, "balcony").await;
    let balcony = manager.jid(session).to_string();
    manager.receive_until(contact, |stanza| is_from(stanza, &balcony)).await;
    manager.wait_all_accepted(session).await;
    cluster.kill(ROUTER_NAMES[0]);
    manager.wait_for_new_leader(shard_of_account(&juliet), ROUTER_NAMES[0]).await;
    manager.assert_no_stanzas(contact).await;
    manager.close_stream(session);
    manager.wait_all_accepted(session).await;
    let unavailable = manager.next_stanza(contact).await;
    assert_eq!(unavailable.kind, StanzaType::Presence(PresenceType::Unavailable), "{}", to_xml(&unavailable));
    manager.assert_no_stanzas(contact).await;
}

#[tokio::test(start_paused = true)]
async fn a_bind_that_finds_no_leader_succeeds_with_the_next_one() {
    let (cluster, mut manager) = cluster_and_manager().await;
    let account = cluster.account_led_by(ROUTER_NAMES[2]).await;
    cluster.kill(ROUTER_NAMES[2]);
    let session = manager.bind_as(&account, Some("phone")).await;
    assert_eq!(manager.jid(session).resource(), "phone");
}

/// P6: a leader without a quorum does nothing irreversible. Requests are refused for a later retry, and frames stay
/// with their manager until a quorum is back under any leader.
#[tokio::test(start_paused = true)]
async fn traffic_waits_without_quorum_and_continues_when_it_returns() {
    let mut it = UserPair::on_one_router(ROUTER_NAMES[0]).await;
    it.manager.process_frames_until_idle(Duration::from_secs(1)).await;
    let verona = it.cluster.router(ROUTER_NAMES[0]);
    for name in &ROUTER_NAMES[1..] {
        it.cluster.network.partition(name);
    }
    let shards = [it.sender_session.shard, it.recipient_session.shard];
    let leads = || shards.iter().any(|shard| verona.active_shard_leader(*shard).is_some());
    it.manager.process_frames_while("verona notices that it has no quorum", Duration::from_millis(100), leads).await;

    let bind = |request| bind_frame(request, &it.sender, None, StreamId(1000));
    assert!(matches!(it.manager.request_once(&it.sender, bind).await, Some(ToManager::NotLeader { .. })));
    let question = CredentialQuery::Password { account: it.sender.clone(), password: Secret::from("secret") };
    let ask = |request| ToRouter::Ask { request, question: question.clone(), trace: Trace::NONE };
    assert!(matches!(it.manager.request_once(&it.sender, ask).await, Some(ToManager::NotLeader { .. })));
    it.send("waiting");
    it.manager.assert_no_stanzas(it.recipient_session).await;
    assert_eq!(it.unaccepted_count(), 1);

    for name in &ROUTER_NAMES[1..] {
        it.cluster.network.heal(name);
    }
    it.manager.connect_to_all_routers();
    assert_eq!(it.manager.next_stanza_ids(it.recipient_session, 1).await, ["waiting"]);
    it.wait_all_accepted().await;
    it.manager.bind_as(&it.sender, Some("again")).await;
}

/// P3: a suspended leader does not fail its stanzas in flight. Otherwise the next leader would process them again,
/// after later stanzas.
#[tokio::test(start_paused = true)]
async fn in_flight_stanzas_keep_their_order_across_quorum_loss() {
    let mut it = UserPair::on_one_router(ROUTER_NAMES[0]).await;
    let verona = it.cluster.router(ROUTER_NAMES[0]);
    let set_leader_active = |account: &BareJid, is_active| {
        let leader = verona.shard_leader_in_any_phase(shard_of_account(account)).expect("the router leads the shard");
        set_leader_active(&verona, &leader, is_active)
    };
    set_leader_active(&it.recipient, false);
    it.send("1");
    it.manager.process_frames_until_idle(Duration::from_secs(5)).await;
    set_leader_active(&it.sender, false);
    it.send("2");
    it.manager.process_frames_until_idle(Duration::from_secs(60)).await;
    assert_eq!(it.unaccepted_count(), 2);
    set_leader_active(&it.sender, true);
    it.manager.process_frames_until_idle(Duration::from_secs(5)).await;
    set_leader_active(&it.recipient, true);
    assert_eq!(it.manager.next_stanza_ids(it.recipient_session, 2).await, ["1", "2"]);
    it.wait_all_accepted().await;
    it.manager.assert_no_stanzas(it.sender_session).await;
}

/// No other node can have led in this term, so the manager need not announce its sessions again, no session times out,
/// and no stanza is lost.
#[tokio::test(start_paused = true)]
async fn leader_regaining_quorum_in_the_same_term_continues_without_loss() {
    let cluster = TestCluster::single_router().await;
    let mut manager = FakeManager::attach(&cluster, "cm-1").await;
    let accounts = cluster.accounts_led_by(ROUTER_NAMES[0]).await;
    let sending = manager.bind_as(&accounts[0], None).await;
    let receiving = manager.bind_available(&accounts[1], "phone").await;
    let verona = cluster.router(ROUTER_NAMES[0]);
    let set_leader_active = |is_active| {
        for shard_leader in verona.all_shard_leaders() {
            set_leader_active(&verona, &shard_leader, is_active);
        }
    };
    for round in ["a", "b"] {
        set_leader_active(false);
        manager.send_chat(sending, &accounts[1], round);
        manager.assert_no_stanzas(receiving).await;
        assert_eq!(manager.unaccepted_count(sending), 1);
        set_leader_active(true);
        assert_eq!(manager.next_stanza_ids(receiving, 1).await, [round]);
        manager.wait_all_accepted(sending).await;
    }
    manager.process_frames_until_idle(Duration::from_secs(40)).await;
    manager.send_chat(sending, &accounts[1], "later");
    assert_eq!(manager.next_stanza_ids(receiving, 1).await, ["later"]);
    assert_eq!(manager.announcements_sent(), 0);
}

/// F7: a router behind a one-way or full partition starts no election that it can't win, and deposes no leader when it
/// returns.
#[tokio::test(start_paused = true)]
async fn partitioned_router_causes_no_elections() {
    /// Allows for the rebalancing of leaderships after the partitioned router returns. Repeated elections would have
    /// used about twenty terms by then.
    const EXTRA_TERMS_MAX: u64 = 5;
    let terms = |cluster: &TestCluster| -> Vec<u64> {
        let term = |shard| cluster.active_leaders(ShardId(shard)).first().expect("the shard has a leader").1.0;
        (0..SHARD_COUNT).map(term).collect()
    };
    for is_one_way in [true, false] {
        let cluster = TestCluster::three_routers().await;
        if is_one_way {
            cluster.network.drop_outgoing(ROUTER_NAMES[0])
        } else {
            cluster.network.partition(ROUTER_NAMES[0])
        }
        // Wait until the other routers lead all shards and have balanced them.
        tokio::time::sleep(Duration::from_secs(30)).await;
        let terms_while_partitioned = terms(&cluster);
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(terms(&cluster), terms_while_partitioned, "mute: {is_one_way}");
        if is_one_way {
            cluster.network.restore_outgoing(ROUTER_NAMES[0])
        } else {
            cluster.network.heal(ROUTER_NAMES[0])
        }
        await_with_timeout("placement has converged", cluster.wait_until_converged()).await;
        let after = terms(&cluster);
        let is_stable =
            terms_while_partitioned.iter().zip(&after).all(|(before, now)| *now <= before + EXTRA_TERMS_MAX);
        assert!(is_stable, "mute: {is_one_way}: {terms_while_partitioned:?} have become {after:?}");
    }
}

/// The stanza bounces with a `resource-constraint` error of type `wait` (RFC 6120 §8.3.3.18).
#[tokio::test(start_paused = true)]
async fn stanza_for_a_shard_without_quorum_eventually_bounces() {
    let (cluster, mut manager) = cluster_and_manager().await;
    let (sender, recipient) = cluster.two_accounts().await;
    let sending = manager.bind_available(&sender, "phone").await;
    // The recipient's shard has no acting leader, and the sender's leader is not told, as if the shard had other
    // voters.
    let verona = cluster.router(ROUTER_NAMES[0]);
    let lost = shard_of_account(&recipient);
    let padua = cluster.router(ROUTER_NAMES[1]);
    padua.set_leader_active(lost, false);
    padua.shard_leader_in_any_phase(lost).expect("the router leads the shard").suspend();
    manager.send_chat(sending, &recipient, "lost");
    let answer = manager.next_stanza(sending).await;
    let error = answer.to_element().expect("readable");
    let error = error.child(vesta_xmpp::ns::CLIENT, "error").expect("an error");
    assert_eq!(error.attribute("type"), Some("wait"));
    assert!(error.child(vesta_xmpp::ns::STANZA_ERRORS, Condition::ResourceConstraint.name()).is_some());
    manager.wait_all_accepted(sending).await;
    assert!(verona.active_shard_leader(shard_of_account(&sender)).is_some());
}

/// P4: a stored message is accepted once its recipient's manager has it. Here the leader dies before its delivery
/// reaches the manager.
#[tokio::test(start_paused = true)]
async fn a_message_that_only_the_leader_had_is_delivered_by_the_next_one() {
    let (mut it, mut second) = UserPair::on_separate_managers(ROUTER_NAMES[1], ROUTER_NAMES[0]).await;
    second.set_drop_deliveries(true);
    it.send("log-1");
    second.process_frames_until_idle(Duration::from_secs(1)).await;
    it.manager.process_frames_until_idle(Duration::from_secs(1)).await;
    assert_eq!(it.unaccepted_count(), 1, "only the leader has the message");

    it.cluster.kill(ROUTER_NAMES[0]);
    second.wait_for_new_leader(it.recipient_session.shard, ROUTER_NAMES[0]).await;
    second.set_drop_deliveries(false);
    it.assert_delivered_once_by(&mut second, &["log-1"]).await;
}

/// P4: a message is not accepted while the manager refuses it because it knows of a newer leader than the sending one.
#[tokio::test(start_paused = true)]
async fn message_refused_by_a_manager_is_accepted_only_after_delivery() {
    let (mut it, mut second) = UserPair::on_separate_managers(ROUTER_NAMES[1], ROUTER_NAMES[0]).await;
    second.learn_next_term(it.recipient_session.shard);
    it.send("log-1");
    second.process_frames_until_idle(Duration::from_secs(1)).await;
    it.manager.process_frames_until_idle(Duration::from_secs(1)).await;
    assert_eq!(it.unaccepted_count(), 1, "only the leader has the message");

    it.cluster.kill(ROUTER_NAMES[0]);
    it.assert_delivered_once_by(&mut second, &["log-1"]).await;
}

/// Transfers a shard's leadership to the router `successor`.
async fn transfer_leadership(cluster: &TestCluster, shard: ShardId, successor: &str) {
    let leader = Some(cluster.router(successor).node_id());
    await_with_timeout("the successor leads the shard", async {
        while cluster.leader(shard) != Some(successor) {
            if let Some(router) = cluster.leader(shard).map(|name| cluster.router(name))
                && let Some(shard_leader) = router.active_shard_leader(shard)
            {
                let voters = shard_leader.state.group.membership().members;
                // Retried until the transfer is possible.
                let _ = change_shard(&router, ShardChange { shard, voters, leader }).await;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
}

/// P1: a refused message is not accepted even if its router leads again by then. In the newer term it no longer holds
/// its earlier deliveries.
#[tokio::test(start_paused = true)]
async fn undelivered_message_is_redelivered_when_its_router_regains_leadership() {
    for is_link_lost in [false, true] {
        let (mut it, mut second) = UserPair::on_separate_managers(ROUTER_NAMES[1], ROUTER_NAMES[0]).await;
        let shard = it.recipient_session.shard;
        it.send("log-1");
        it.manager.process_frames_until_idle(Duration::from_secs(1)).await;
        // The recipient's manager is slow, and learns of the next leader before it processes the message.
        second.learn_next_term(shard);
        for successor in [ROUTER_NAMES[2], ROUTER_NAMES[0]] {
            transfer_leadership(&it.cluster, shard, successor).await;
        }
        if is_link_lost {
            it.cluster.network.break_links("cm-2");
            it.manager.process_frames_until_idle(Duration::from_secs(1)).await;
        }
        it.assert_delivered_once_by(&mut second, &["log-1"]).await;
    }
}

/// P2: a session does not get a message again that its manager already has, even if the leader died before acking it.
#[tokio::test(start_paused = true)]
async fn next_leader_does_not_duplicate_a_delivered_message() {
    let (mut it, mut second) = UserPair::on_separate_managers(ROUTER_NAMES[1], ROUTER_NAMES[0]).await;
    second.withhold_receipts();
    it.send("log-1");
    assert_eq!(second.next_stanza_ids(it.recipient_session, 1).await, ["log-1"]);
    it.manager.process_frames_until_idle(Duration::from_secs(1)).await;
    assert_eq!(it.unaccepted_count(), 1, "the receipt is withheld");

    it.cluster.kill(ROUTER_NAMES[0]);
    tokio::join!(second.wait_for_new_leader(it.recipient_session.shard, ROUTER_NAMES[0]), it.wait_all_accepted());
    second.assert_no_stanzas(it.recipient_session).await;
}

/// P2: a partitioned leader that returns and learns that it was deposed does not cause a duplicate either.
#[tokio::test(start_paused = true)]
async fn deposed_partitioned_leader_does_not_duplicate_a_delivered_message() {
    let (mut it, mut second) = UserPair::on_separate_managers(ROUTER_NAMES[1], ROUTER_NAMES[0]).await;
    // The leader does not learn that the message has arrived.
    second.stop_reading(it.recipient_session);
    it.send("log-1");
    assert_eq!(second.next_stanza_ids(it.recipient_session, 1).await, ["log-1"]);

    let verona = it.cluster.router(ROUTER_NAMES[0]);
    it.cluster.network.partition(ROUTER_NAMES[0]);
    tokio::join!(second.wait_for_new_leader(it.recipient_session.shard, ROUTER_NAMES[0]), it.wait_all_accepted());
    it.cluster.network.heal(ROUTER_NAMES[0]);
    while verona.active_shard_leader(it.recipient_session.shard).is_some() {
        second.process_frames_until_idle(Duration::from_secs(1)).await;
    }
    second.assert_no_stanzas(it.recipient_session).await;
}

/// P1, P4: a message for a session whose manager is disconnected is not accepted yet. The next leader delivers it, in
/// order.
#[tokio::test(start_paused = true)]
async fn message_for_a_disconnected_manager_is_accepted_only_after_delivery() {
    let (mut it, mut second) = UserPair::on_separate_managers(ROUTER_NAMES[1], ROUTER_NAMES[0]).await;
    it.cluster.network.partition("cm-2");
    it.send("log-1");
    it.manager.process_frames_until_idle(Duration::from_secs(1)).await;
    assert_eq!(it.unaccepted_count(), 1, "only the leader has the message");

    it.cluster.kill(ROUTER_NAMES[0]);
    it.manager.wait_for_new_leader(it.recipient_session.shard, ROUTER_NAMES[0]).await;
    it.send("log-2");
    it.manager.process_frames_until_idle(Duration::from_secs(1)).await;
    it.cluster.network.heal("cm-2");
    it.assert_delivered_once_by(&mut second, &["log-1", "log-2"]).await;
}

/// P1: a message that waits for a manager is also not accepted when it is retransmitted after a leader change in the
/// sender's shard.
#[tokio::test(start_paused = true)]
async fn retransmitted_message_is_not_accepted_while_its_manager_is_disconnected() {
    let (mut it, mut second) = UserPair::on_separate_managers(ROUTER_NAMES[1], ROUTER_NAMES[0]).await;
    it.cluster.network.partition("cm-2");
    it.send("log-1");
    it.manager.process_frames_until_idle(Duration::from_secs(1)).await;
    transfer_all_leaderships(&it.cluster.router(ROUTER_NAMES[1])).await;
    it.manager.wait_for_new_leader(it.sender_session.shard, ROUTER_NAMES[1]).await;
    it.manager.process_frames_until_idle(Duration::from_secs(1)).await;
    assert_eq!(it.unaccepted_count(), 1, "only the leader has the message");

    it.cluster.kill(ROUTER_NAMES[0]);
    it.manager.wait_for_new_leader(it.recipient_session.shard, ROUTER_NAMES[0]).await;
    it.cluster.network.heal("cm-2");
    it.assert_delivered_once_by(&mut second, &["log-1"]).await;
}

/// A manager that never returns does not block senders.
#[tokio::test(start_paused = true)]
async fn permanently_lost_manager_does_not_block_senders() {
    let (mut it, mut second) = UserPair::on_separate_managers(ROUTER_NAMES[1], ROUTER_NAMES[0]).await;
    second.enable_resumption(it.recipient_session, SECRET_DIGEST).await;
    drop(second);
    it.send("log-1");
    it.wait_all_accepted().await;
    it.send("log-2");
    it.wait_all_accepted().await;
    let session = it.manager.expect_resumed(&it.recipient, it.recipient_session, 0).await;
    assert_eq!(it.manager.next_stanza_ids(session, 2).await, ["log-1", "log-2"]);
    it.manager.assert_no_stanzas(session).await;
}

/// P3: a stored message that is still unacked is retransmitted by its sender, in order. The next leader therefore
/// delivers from the store only the messages recorded as pending for the session.
#[tokio::test(start_paused = true)]
async fn next_leader_redelivers_only_stored_messages_pending_for_the_session() {
    let (mut it, mut second) = UserPair::on_separate_managers(ROUTER_NAMES[1], ROUTER_NAMES[0]).await;
    second.enable_resumption(it.recipient_session, SECRET_DIGEST).await;
    drop(second);
    it.send("log-1");
    it.wait_all_accepted().await;
    it.cluster.store_message(&it.recipient, 5_000_000_000_000).await;
    it.cluster.kill(ROUTER_NAMES[0]);
    let leader = it.cluster.router(it.manager.wait_for_new_leader(it.recipient_session.shard, ROUTER_NAMES[0]).await);
    let pending = || {
        let shard_leader = leader.active_shard_leader(it.recipient_session.shard)?;
        let key = shard_leader
            .state
            .read(|state| state.record_by_number(it.recipient_session.number).map(|record| record.session.key))?;
        Some(shard_leader.delivery.undelivered_ids(key, Sequence(0))).filter(|pending| !pending.is_empty())
    };
    it.manager
        .process_frames_while("the message store is read", Duration::from_millis(100), || pending().is_none())
        .await;
    assert_eq!(pending().map(|pending| pending.len()), Some(1));
}

/// A leader that has started a transfer accepts no new work, so the transfer must finish even if its requester is gone.
#[tokio::test(start_paused = true)]
async fn leadership_transfer_completes_after_its_requester_is_gone() {
    let (mut it, mut second) = UserPair::on_separate_managers(ROUTER_NAMES[0], ROUTER_NAMES[1]).await;
    let router = it.cluster.router(ROUTER_NAMES[1]);
    let shard_leader = router.active_shard_leader(it.recipient_session.shard).expect("the router leads the shard");
    let voters = shard_leader.state.group.membership().members;
    let leader = voters.iter().map(|voter| voter.node).find(|node| *node != router.node_id());
    // The manager sends no receipt, so the transfer has to wait.
    second.set_drop_deliveries(true);
    it.send("last");
    it.manager.process_frames_until_idle(Duration::from_millis(100)).await;
    let transfer = change_shard(&router, ShardChange { shard: shard_leader.shard, voters, leader });
    assert!(
        tokio::time::timeout(Duration::from_millis(50), transfer).await.is_err(),
        "the transfer waits for pending receipts"
    );
    second.set_drop_deliveries(false);
    second.wait_for_new_leader(it.recipient_session.shard, ROUTER_NAMES[1]).await;
    it.send("next");
    assert_eq!(second.next_stanza_ids(it.recipient_session, 2).await, ["last", "next"]);
}

#[tokio::test(start_paused = true)]
async fn leader_of_an_ended_term_does_not_transfer_a_later_term() {
    let (cluster, mut manager) = cluster_and_manager().await;
    let shard = shard_of_account(&cluster.account_led_by(ROUTER_NAMES[0]).await);
    let ended = cluster.shard_leader(ROUTER_NAMES[0], shard);
    manager.hand_over(&ended).await;
    manager.wait_for_new_leader(shard, ROUTER_NAMES[0]).await;
    transfer_leadership(&cluster, shard, ROUTER_NAMES[0]).await;
    let leaders = cluster.active_leaders(shard);
    manager.hand_over(&ended).await;
    assert_eq!(cluster.active_leaders(shard), leaders);
}

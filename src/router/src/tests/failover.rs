//! Tests of leaders that are killed, transfer leadership, or lose their quorum.

use std::time::Duration;
use vesta_telemetry::Trace;

use vesta_wire::attach::{Digest, ToManager, ToRouter};
use vesta_wire::cluster::ShardChange;
use vesta_wire::{Sequence, ShardId, StreamId};
use vesta_xmpp::sasl::Question;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, PresenceType, Secret, StanzaType};

use super::cast::Cast;
use super::manager::{Manager, chat, printed};
use super::world::{NAMES, SHARDS, World, shard, soon};
use crate::cluster::shards::{change, hand_over, set_acting};

fn ids(count: usize) -> Vec<String> {
    (0..count).map(|number| number.to_string()).collect()
}

/// A message that is not stored.
fn headline(to: &BareJid, id: &str) -> String {
    format!("<message type='headline' id='{id}' to='{to}'/>")
}

/// P1, P2, P3: the manager announces the session to the next leader and retransmits the unaccepted stanzas. The recipient's shard
/// deduplicates them.
#[tokio::test(start_paused = true)]
async fn when_the_sender_s_leader_is_killed_every_stanza_arrives_once_and_in_order() {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) =
        Cast::apart(NAMES[0], NAMES[1]).await;
    let ids = ids(60);
    for id in &ids[..30] {
        first.says(sending, &chat(&recipient, id));
    }
    second.next_ids(receiving, 10).await;
    world.kill(NAMES[0]);
    for id in &ids[30..] {
        first.says(sending, &chat(&recipient, id));
    }
    second.while_waiting("all to be accepted", first.all_accepted(sending)).await;
    assert_eq!(second.next_ids(receiving, 50).await, ids[10..]);
    second.nothing_more(receiving).await;
}

/// P5: the recipient's session continues under a new leader.
#[tokio::test(start_paused = true)]
async fn when_the_recipient_s_leader_is_killed_what_was_not_accepted_arrives_in_order() {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) =
        Cast::apart(NAMES[0], NAMES[1]).await;
    first.says(sending, &chat(&recipient, "before"));
    assert_eq!(second.next_ids(receiving, 1).await, ["before"]);
    first.all_accepted(sending).await;
    world.kill(NAMES[1]);
    let ids = ids(20);
    for id in &ids {
        first.says(sending, &chat(&recipient, id));
    }
    assert_eq!(second.next_ids(receiving, ids.len()).await, ids);
    first.all_accepted(sending).await;
    second.nothing_more(receiving).await;
}

/// P3: leaderships are transferred back and forth while stanzas are in flight.
#[tokio::test(start_paused = true)]
async fn order_is_kept_during_leadership_transfers() {
    let Cast { world, mut manager, sending, recipient, receiving, .. } = Cast::together(NAMES[0], NAMES[1]).await;
    let ids = ids(90);
    for (round, part) in ids.chunks(30).enumerate() {
        let leader = soon("a leader", manager.leader_but(shard(&recipient), "")).await;
        for id in &part[..15] {
            manager.says(sending, &chat(&recipient, id));
        }
        hand_over(&world.router(leader)).await;
        for id in &part[15..] {
            manager.says(sending, &chat(&recipient, id));
        }
        assert_eq!(manager.next_ids(receiving, 30).await, *part, "round {round}");
    }
    manager.all_accepted(sending).await;
    manager.nothing_more(receiving).await;
}

/// P1: the recipient's manager must not learn of the next leader before it has received the previous leader's deliveries.
#[tokio::test(start_paused = true)]
async fn deliveries_arrive_before_leadership_is_transferred() {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) =
        Cast::apart(NAMES[0], NAMES[1]).await;
    world.wires.set_late("cm-2", NAMES[1]);
    let ids = ids(5);
    for id in &ids {
        first.says(sending, &headline(&recipient, id));
    }
    // By then the stanzas are on the delayed link.
    first.take_frames_for(Duration::from_millis(5)).await;
    let router = world.router(NAMES[1]);
    second.while_waiting("another leader", hand_over(&router)).await;
    assert_eq!(second.next_ids(receiving, ids.len()).await, ids);
    second.nothing_more(receiving).await;
}

/// P1: a leader's deliveries also arrive before its shard moves to other routers.
#[tokio::test(start_paused = true)]
async fn deliveries_arrive_before_the_shard_moves_to_other_routers() {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) =
        Cast::apart(NAMES[0], NAMES[1]).await;
    world.wires.set_late("cm-2", NAMES[1]);
    let ids = ids(5);
    for id in &ids {
        first.says(sending, &headline(&recipient, id));
    }
    // By then the stanzas are on the delayed link.
    first.take_frames_for(Duration::from_millis(5)).await;
    let (shard, router) = (shard(&recipient), world.router(NAMES[1]));
    let voters = router.others();
    let moved = async {
        while router.leading(shard).is_some() {
            // Retried until the new voters have caught up.
            let _ = change(&router, ShardChange { shard, voters: voters.clone(), leader: None }).await;
        }
    };
    second.while_waiting("the shard to have moved", moved).await;
    assert_eq!(second.next_ids(receiving, ids.len()).await, ids);
    second.nothing_more(receiving).await;
}

/// A rolling upgrade: the stopping router first transfers all its leaderships.
#[tokio::test(start_paused = true)]
async fn graceful_router_shutdown_loses_no_stanzas() {
    let Cast { world, mut manager, sending, recipient, receiving, .. } = Cast::neighbours(NAMES[0]).await;
    let ids = ids(60);
    for id in &ids[..30] {
        manager.says(sending, &chat(&recipient, id));
    }
    let verona = world.router(NAMES[0]);
    hand_over(&verona).await;
    for id in &ids[30..] {
        manager.says(sending, &chat(&recipient, id));
    }
    verona.stop().await;
    world.kill(NAMES[0]);
    assert_eq!(manager.next_ids(receiving, ids.len()).await, ids);
    manager.all_accepted(sending).await;
    manager.nothing_more(receiving).await;
}

/// RFC 6121 §4.5: presence survives the loss of a router, and so does the obligation to send unavailable presence later.
#[tokio::test(start_paused = true)]
async fn leader_failure_causes_no_presence_flap_and_unavailable_is_sent_later() {
    let world = World::of_three().await;
    let mut manager = Manager::attach(&world, "cm-1").await;
    let juliet = world.account_at(NAMES[0]).await;
    let romeo = world.account_at(NAMES[1]).await;
    world.befriend(&juliet, &romeo).await;
    let contact = manager.online(&romeo, "orchard").await;
    let session = manager.online(&juliet, "balcony").await;
    let balcony = manager.jid(session).to_string();
    manager.until(contact, |stanza| stanza.from.as_ref().is_some_and(|from| from.as_str() == balcony)).await;
    world.kill(NAMES[0]);
    manager.leader_but(shard(&juliet), NAMES[0]).await;
    manager.nothing_more(contact).await;
    manager.leaves(session);
    manager.all_accepted(session).await;
    let farewell = manager.next(contact).await;
    assert_eq!(farewell.kind, StanzaType::Presence(PresenceType::Unavailable), "{}", printed(&farewell));
    manager.nothing_more(contact).await;
}

#[tokio::test(start_paused = true)]
async fn a_bind_that_finds_no_leader_succeeds_with_the_next_one() {
    let world = World::of_three().await;
    let mut manager = Manager::attach(&world, "cm-1").await;
    let account = world.account_at(NAMES[2]).await;
    world.kill(NAMES[2]);
    let session = manager.bind_as(&account, Some("phone")).await;
    assert_eq!(manager.jid(session).resource(), "phone");
}

/// P6: a leader without a quorum does nothing irreversible. Requests are refused for a later retry, and frames stay with their manager
/// until a quorum is back under any leader.
#[tokio::test(start_paused = true)]
async fn traffic_waits_without_quorum_and_continues_when_it_returns() {
    let Cast { world, mut manager, sender, sending, recipient, receiving } = Cast::neighbours(NAMES[0]).await;
    let verona = world.router(NAMES[0]);
    for name in &NAMES[1..] {
        world.wires.cut(name);
    }
    soon("verona learns that it is alone", async {
        while verona.leading(shard(&sender)).is_some() || verona.leading(shard(&recipient)).is_some() {
            manager.take_frames_for(Duration::from_millis(100)).await;
        }
    })
    .await;

    let bind = |request| ToRouter::Bind {
        details: Default::default(),
        request,
        account: sender.clone(),
        resource: None,
        stream: StreamId(1000),
        trace: Trace::NONE,
    };
    assert!(matches!(manager.ask_once(&sender, bind).await, Some(ToManager::NotLeader { .. })));
    let question = Question::Password { account: sender.clone(), password: Secret::from("secret") };
    let ask = |request| ToRouter::Ask { request, question: question.clone(), trace: Trace::NONE };
    assert!(matches!(manager.ask_once(&sender, ask).await, Some(ToManager::NotLeader { .. })));
    manager.says(sending, &chat(&recipient, "waiting"));
    manager.nothing_more(receiving).await;
    assert_eq!(manager.unaccepted(sending), 1);

    for name in &NAMES[1..] {
        world.wires.heal(name);
    }
    manager.link_all();
    assert_eq!(manager.next_ids(receiving, 1).await, ["waiting"]);
    manager.all_accepted(sending).await;
    manager.bind_as(&sender, Some("again")).await;
}

/// P3: a suspended leader does not fail its stanzas in flight. Otherwise the next leader would process them again, after later stanzas.
#[tokio::test(start_paused = true)]
async fn in_flight_stanzas_keep_their_order_across_quorum_loss() {
    let Cast { world, mut manager, sender, sending, recipient, receiving } = Cast::neighbours(NAMES[0]).await;
    let verona = world.router(NAMES[0]);
    let doubt = |account: &BareJid, acts| set_acting(&verona, &verona.holding(shard(account)).expect("it leads"), acts);
    doubt(&recipient, false);
    manager.says(sending, &chat(&recipient, "1"));
    manager.take_frames_for(Duration::from_secs(5)).await;
    doubt(&sender, false);
    manager.says(sending, &chat(&recipient, "2"));
    manager.take_frames_for(Duration::from_secs(60)).await;
    assert_eq!(manager.unaccepted(sending), 2);
    doubt(&sender, true);
    manager.take_frames_for(Duration::from_secs(5)).await;
    doubt(&recipient, true);
    assert_eq!(manager.next_ids(receiving, 2).await, ["1", "2"]);
    manager.all_accepted(sending).await;
    manager.nothing_more(sending).await;
}

/// No other node can have led in this term, so no session is announced again or missed later, and no stanza is lost.
#[tokio::test(start_paused = true)]
async fn leader_regaining_quorum_in_the_same_term_continues_without_loss() {
    let world = World::of_one().await;
    let mut manager = Manager::attach(&world, "cm-1").await;
    let accounts = world.accounts_at(NAMES[0]).await;
    let sending = manager.bind_as(&accounts[0], None).await;
    let receiving = manager.online(&accounts[1], "phone").await;
    let verona = world.router(NAMES[0]);
    let doubt = |acts| {
        for leading in verona.held_shards() {
            set_acting(&verona, &leading, acts);
        }
    };
    for round in ["a", "b"] {
        doubt(false);
        manager.says(sending, &chat(&accounts[1], round));
        manager.nothing_more(receiving).await;
        assert_eq!(manager.unaccepted(sending), 1);
        doubt(true);
        assert_eq!(manager.next_ids(receiving, 1).await, [round]);
        manager.all_accepted(sending).await;
    }
    manager.take_frames_for(Duration::from_secs(40)).await;
    manager.says(sending, &chat(&accounts[1], "later"));
    assert_eq!(manager.next_ids(receiving, 1).await, ["later"]);
    assert_eq!(manager.times_announced(), 0);
}

/// F7: a router that can't send, or can neither send nor receive, starts no election that it can't win, and deposes no leader when it
/// returns.
#[tokio::test(start_paused = true)]
async fn partitioned_router_causes_no_elections() {
    /// Allows for the rebalancing of leaderships after it returns. Repeated elections would have used about twenty terms by then.
    const FEW: u64 = 5;
    let terms = |world: &World| -> Vec<u64> {
        let term = |shard| world.acting(ShardId(shard)).first().expect("somebody leads").1.0;
        (0..SHARDS).map(term).collect()
    };
    for is_mute in [true, false] {
        let world = World::of_three().await;
        match is_mute {
            true => world.wires.silence(NAMES[0]),
            false => world.wires.cut(NAMES[0]),
        }
        // Wait until the other routers lead all shards and have balanced them.
        tokio::time::sleep(Duration::from_secs(30)).await;
        let meanwhile = terms(&world);
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(terms(&world), meanwhile, "mute: {is_mute}");
        match is_mute {
            true => world.wires.give_voice(NAMES[0]),
            false => world.wires.heal(NAMES[0]),
        }
        soon("placement has converged", world.settled()).await;
        let after = terms(&world);
        let is_calm = meanwhile.iter().zip(&after).all(|(before, now)| *now <= before + FEW);
        assert!(is_calm, "mute: {is_mute}: {meanwhile:?} have become {after:?}");
    }
}

/// RFC 6120 §8.3.3.18: `wait`, `resource-constraint`.
#[tokio::test(start_paused = true)]
async fn stanza_for_a_shard_without_quorum_eventually_bounces() {
    let world = World::of_three().await;
    let mut manager = Manager::attach(&world, "cm-1").await;
    let sender = world.account_at(NAMES[0]).await;
    let recipient = world.account_at(NAMES[1]).await;
    let sending = manager.online(&sender, "phone").await;
    // The recipient's shard has no acting leader, and the sender's leader is not told, as if the shard had other voters.
    let verona = world.router(NAMES[0]);
    let lost = shard(&recipient);
    let padua = world.router(NAMES[1]);
    padua.set_acts(lost, false);
    padua.holding(lost).expect("it leads").suspend();
    manager.says(sending, &chat(&recipient, "lost"));
    let answer = manager.next(sending).await;
    let error = answer.to_element().expect("readable");
    let error = error.child(vesta_xmpp::ns::CLIENT, "error").expect("an error");
    assert_eq!(error.attribute("type"), Some("wait"));
    assert!(error.child(vesta_xmpp::ns::STANZA_ERRORS, Condition::ResourceConstraint.name()).is_some());
    manager.all_accepted(sending).await;
    assert!(verona.leading(shard(&sender)).is_some());
}

/// P4: a stored message is accepted once its recipient's manager has it. Here the leader dies before its delivery reaches the manager.
#[tokio::test(start_paused = true)]
async fn a_message_that_only_the_leader_had_is_delivered_by_the_next_one() {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) =
        Cast::apart(NAMES[1], NAMES[0]).await;
    second.set_deaf(true);
    first.says(sending, &chat(&recipient, "log-1"));
    second.take_frames_for(Duration::from_secs(1)).await;
    first.take_frames_for(Duration::from_secs(1)).await;
    assert_eq!(first.unaccepted(sending), 1, "only the leader has the message");

    world.kill(NAMES[0]);
    second.leader_but(shard(&recipient), NAMES[0]).await;
    second.set_deaf(false);
    let (ids, ()) = tokio::join!(second.next_ids(receiving, 1), first.all_accepted(sending));
    assert_eq!(ids, ["log-1"]);
    second.nothing_more(receiving).await;
}

/// P4: a message is not accepted while the manager refuses it because it knows of a newer leader than the sending one.
#[tokio::test(start_paused = true)]
async fn message_refused_by_a_manager_is_accepted_only_after_delivery() {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) =
        Cast::apart(NAMES[1], NAMES[0]).await;
    second.foresees(shard(&recipient));
    first.says(sending, &chat(&recipient, "log-1"));
    second.take_frames_for(Duration::from_secs(1)).await;
    first.take_frames_for(Duration::from_secs(1)).await;
    assert_eq!(first.unaccepted(sending), 1, "only the leader has the message");

    world.kill(NAMES[0]);
    let (ids, ()) = tokio::join!(second.next_ids(receiving, 1), first.all_accepted(sending));
    assert_eq!(ids, ["log-1"]);
    second.nothing_more(receiving).await;
}

/// Transfers a shard's leadership to the router `successor`.
async fn hand_to(world: &World, shard: ShardId, heir: &str) {
    let leader = Some(world.router(heir).node());
    soon("it leads", async {
        while world.leader(shard) != Some(heir) {
            if let Some(router) = world.leader(shard).map(|name| world.router(name))
                && let Some(led) = router.leading(shard)
            {
                let voters = led.state.group.membership().members;
                // Retried until the transfer is possible.
                let _ = change(&router, ShardChange { shard, voters, leader }).await;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
}

/// P1: a refused message is not accepted even if its router leads again by then. In the newer term it no longer holds its earlier
/// deliveries.
#[tokio::test(start_paused = true)]
async fn undelivered_message_is_redelivered_when_its_router_regains_leadership() {
    for is_link_lost in [false, true] {
        let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) =
            Cast::apart(NAMES[1], NAMES[0]).await;
        let shard = shard(&recipient);
        first.says(sending, &chat(&recipient, "log-1"));
        first.take_frames_for(Duration::from_secs(1)).await;
        // The recipient's manager is slow, and learns of the next leader before it processes the message.
        second.foresees(shard);
        for heir in [NAMES[2], NAMES[0]] {
            hand_to(&world, shard, heir).await;
        }
        if is_link_lost {
            world.wires.break_links("cm-2");
            first.take_frames_for(Duration::from_secs(1)).await;
        }
        let (ids, ()) = tokio::join!(second.next_ids(receiving, 1), first.all_accepted(sending));
        assert_eq!(ids, ["log-1"]);
        second.nothing_more(receiving).await;
    }
}

/// P2: a session does not get a message again that its manager already has, even if the leader died before acking it.
#[tokio::test(start_paused = true)]
async fn next_leader_does_not_duplicate_a_delivered_message() {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) =
        Cast::apart(NAMES[1], NAMES[0]).await;
    second.withhold_receipts();
    first.says(sending, &chat(&recipient, "log-1"));
    assert_eq!(second.next_ids(receiving, 1).await, ["log-1"]);
    first.take_frames_for(Duration::from_secs(1)).await;
    assert_eq!(first.unaccepted(sending), 1, "the receipt is withheld");

    world.kill(NAMES[0]);
    let (_, ()) = tokio::join!(second.leader_but(shard(&recipient), NAMES[0]), first.all_accepted(sending));
    second.nothing_more(receiving).await;
}

/// P2: a partitioned leader that returns and learns that it was deposed does not cause a duplicate either.
#[tokio::test(start_paused = true)]
async fn deposed_partitioned_leader_does_not_duplicate_a_delivered_message() {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) =
        Cast::apart(NAMES[1], NAMES[0]).await;
    // The leader does not learn that the message has arrived.
    second.stop_reading(receiving);
    first.says(sending, &chat(&recipient, "log-1"));
    assert_eq!(second.next_ids(receiving, 1).await, ["log-1"]);

    let verona = world.router(NAMES[0]);
    world.wires.cut(NAMES[0]);
    let (_, ()) = tokio::join!(second.leader_but(shard(&recipient), NAMES[0]), first.all_accepted(sending));
    world.wires.heal(NAMES[0]);
    while verona.leading(shard(&recipient)).is_some() {
        second.take_frames_for(Duration::from_secs(1)).await;
    }
    second.nothing_more(receiving).await;
}

/// P1, P4: a message for a session whose manager is disconnected is not accepted yet. The next leader delivers it, in order.
#[tokio::test(start_paused = true)]
async fn message_for_a_disconnected_manager_is_accepted_only_after_delivery() {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) =
        Cast::apart(NAMES[1], NAMES[0]).await;
    world.wires.cut("cm-2");
    first.says(sending, &chat(&recipient, "log-1"));
    first.take_frames_for(Duration::from_secs(1)).await;
    assert_eq!(first.unaccepted(sending), 1, "only the leader has the message");

    world.kill(NAMES[0]);
    first.leader_but(shard(&recipient), NAMES[0]).await;
    first.says(sending, &chat(&recipient, "log-2"));
    first.take_frames_for(Duration::from_secs(1)).await;
    world.wires.heal("cm-2");
    let (ids, ()) = tokio::join!(second.next_ids(receiving, 2), first.all_accepted(sending));
    assert_eq!(ids, ["log-1", "log-2"]);
    second.nothing_more(receiving).await;
}

/// P1: a message that waits for a manager is also not accepted when it is retransmitted after a leader change in the sender's shard.
#[tokio::test(start_paused = true)]
async fn retransmitted_message_is_not_accepted_while_its_manager_is_disconnected() {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) =
        Cast::apart(NAMES[1], NAMES[0]).await;
    world.wires.cut("cm-2");
    first.says(sending, &chat(&recipient, "log-1"));
    first.take_frames_for(Duration::from_secs(1)).await;
    hand_over(&world.router(NAMES[1])).await;
    first.leader_but(sending.shard, NAMES[1]).await;
    first.take_frames_for(Duration::from_secs(1)).await;
    assert_eq!(first.unaccepted(sending), 1, "only the leader has the message");

    world.kill(NAMES[0]);
    first.leader_but(shard(&recipient), NAMES[0]).await;
    world.wires.heal("cm-2");
    let (ids, ()) = tokio::join!(second.next_ids(receiving, 1), first.all_accepted(sending));
    assert_eq!(ids, ["log-1"]);
    second.nothing_more(receiving).await;
}

/// A manager that never returns does not block senders.
#[tokio::test(start_paused = true)]
async fn permanently_lost_manager_does_not_block_senders() {
    let (Cast { manager: mut first, sending, recipient, receiving, .. }, mut second) =
        Cast::apart(NAMES[1], NAMES[0]).await;
    second.counts(receiving, Digest([7; 32])).await;
    drop(second);
    first.says(sending, &chat(&recipient, "log-1"));
    first.all_accepted(sending).await;
    first.says(sending, &chat(&recipient, "log-2"));
    first.all_accepted(sending).await;
    let (session, _) = first.resumes(&recipient, receiving.number, Digest([7; 32]), 0).await.expect("it is there");
    assert_eq!(first.next_ids(session, 2).await, ["log-1", "log-2"]);
    first.nothing_more(session).await;
}

/// P3: a stored message that is still unacked is retransmitted by its sender, in order. The next leader therefore delivers from the store
/// only the messages recorded as pending for the session.
#[tokio::test(start_paused = true)]
async fn next_leader_redelivers_only_stored_messages_pending_for_the_session() {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) =
        Cast::apart(NAMES[1], NAMES[0]).await;
    second.counts(receiving, Digest([7; 32])).await;
    drop(second);
    first.says(sending, &chat(&recipient, "log-1"));
    first.all_accepted(sending).await;
    world.log_entry(&recipient, 5_000_000_000_000).await;
    world.kill(NAMES[0]);
    let leader = world.router(first.leader_but(shard(&recipient), NAMES[0]).await);
    let held = || {
        let leading = leader.leading(shard(&recipient))?;
        let key = leading.state.read(|state| state.of_number(receiving.number).map(|it| it.session.key))?;
        Some(leading.delivery.open(key, Sequence(0))).filter(|held| !held.is_empty())
    };
    soon("the message store is read", async {
        while held().is_none() {
            first.take_frames_for(Duration::from_millis(100)).await;
        }
    })
    .await;
    assert_eq!(held().map(|held| held.len()), Some(1));
}

/// A leader that has started a transfer accepts no new work, so the transfer must finish even if its requester is gone.
#[tokio::test(start_paused = true)]
async fn leadership_transfer_completes_after_its_requester_is_gone() {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) =
        Cast::apart(NAMES[0], NAMES[1]).await;
    let router = world.router(NAMES[1]);
    let led = router.leading(shard(&recipient)).expect("it leads");
    let voters = led.state.group.membership().members;
    let leader = voters.iter().map(|voter| voter.node).find(|node| *node != router.node());
    // The manager sends no receipt, so the transfer has to wait.
    second.set_deaf(true);
    first.says(sending, &chat(&recipient, "last"));
    first.take_frames_for(Duration::from_millis(100)).await;
    let asked = change(&router, ShardChange { shard: led.shard, voters, leader });
    assert!(tokio::time::timeout(Duration::from_millis(50), asked).await.is_err(), "the transfer waits for pending receipts");
    second.set_deaf(false);
    second.leader_but(shard(&recipient), NAMES[1]).await;
    first.says(sending, &chat(&recipient, "next"));
    assert_eq!(second.next_ids(receiving, 2).await, ["last", "next"]);
}

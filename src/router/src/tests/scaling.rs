//! Tests routers that join, leave or lose their disks, and shards that lose their voters.

use std::time::Duration;

use vesta_engine::Store;
use vesta_wire::administration::{ClusterCommand, Outcome};
use vesta_wire::attach::VERSION;
use vesta_wire::cluster::{Admission, AdmitRequest, ClusterAcceptor};
use vesta_wire::{NodeId, ShardId};
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, PresenceType, Secret, StanzaType};

use super::cast::Cast;
use super::manager::{Manager, chat};
use super::world::{LATER, NAMES, SHARDS, World, decommission, shard, soon};
use crate::Acceptor;
use crate::meta::plan::REPLICAS;
use crate::meta::propose;
use crate::meta::state::{FOUNDER, MetaCommand, MetaState};

/// The state of `meta` on one of the running routers.
fn state(world: &World) -> MetaState {
    let living = world.living();
    living[0].meta().expect("it is in the cluster").read(|machine| machine.0.clone())
}

fn assert_spread(world: &World, routers: usize) {
    let state = state(world);
    assert_eq!(state.routers().count(), routers);
    let load = |node: NodeId| state.placements().filter(|(_, it)| it.voters.contains(&node)).count();
    let loads: Vec<_> = state.routers().map(|router| load(router.node)).collect();
    assert_eq!(loads.iter().sum::<usize>(), SHARDS as usize * REPLICAS.min(routers));
    assert!(loads.iter().max() <= loads.iter().min().map(|least| least + 1).as_ref(), "{loads:?}");
}

/// An account in the given shard.
fn in_shard(wanted: u32) -> BareJid {
    let mut accounts = (0..).map(|it| BareJid::parse(&format!("user{it}@example.com")).expect("a JID"));
    accounts.find(|account| shard(account) == ShardId(wanted)).expect("one of them")
}

/// P1, P2, P3, P5: rebalancing is invisible to clients.
#[tokio::test(start_paused = true)]
async fn routers_come_and_go_and_every_stanza_arrives_once_and_in_order() {
    let Cast { world, mut manager, sending, recipient, receiving, .. } = Cast::neighbours(NAMES[0]).await;
    let mut sent = 0;
    let mut says = |manager: &mut Manager| {
        sent += 1;
        manager.says(sending, &chat(&recipient, &sent.to_string()));
    };
    for name in LATER {
        says(&mut manager);
        world.start(name).await.expect("it joins");
        says(&mut manager);
    }
    manager.while_waiting("everything is spread", world.settled()).await;
    assert_spread(&world, 5);
    for name in [NAMES[0], LATER[1]] {
        says(&mut manager);
        assert_eq!(world.order(decommission(name)).await, Ok(Outcome::Done));
        let leaving = world.router(name);
        manager.while_waiting("it is let go", leaving.cancel.cancelled()).await;
        assert!(leaving.has_left());
        world.kill(name);
        says(&mut manager);
    }
    manager.while_waiting("everything is spread again", world.settled()).await;
    assert_spread(&world, 3);
    let ids: Vec<_> = (1..=sent).map(|id| id.to_string()).collect();
    assert_eq!(manager.next_ids(receiving, ids.len()).await, ids);
    manager.all_accepted(sending).await;
    manager.nothing_more(receiving).await;
}

/// F7: a router that forgets a shard's leader must find it again without an election, or rebalancing would stall.
#[tokio::test(start_paused = true)]
async fn router_rediscovers_a_leader_without_an_election() {
    let world = World::of_three().await;
    for name in LATER {
        world.start(name).await.expect("it joins");
    }
    soon("everything is spread", world.settled()).await;
    // Wait until all leader updates have been sent.
    tokio::time::sleep(Duration::from_secs(5)).await;
    let router = world.router(NAMES[0]);
    let far = (0..SHARDS).map(ShardId).find(|shard| router.group(*shard).is_none()).expect("it does not hold all");
    let leader = router.leader(far);
    router.forget_leader(leader.node.expect("it is known"));
    assert!(!world.is_settled());
    soon("the leader is known again", world.settled()).await;
    assert_eq!(router.leader(far), leader);
}

/// D1: a router that loses its disk loses its node id. That includes the bootstrap router, which must not bootstrap a second cluster.
#[tokio::test(start_paused = true)]
async fn router_that_lost_its_disk_rejoins_under_a_new_node_id() {
    let world = World::of_three().await;
    let cluster = state(&world).cluster();
    let before = world.router(NAMES[0]).node();
    world.kill(NAMES[0]);
    world.start(NAMES[0]).await.expect("it joins");
    soon("everything is in its place", world.settled()).await;
    let state = state(&world);
    assert_eq!(state.cluster(), cluster);
    assert!(state.has_let_go(before) && world.router(NAMES[0]).node() > before);
    assert_spread(&world, 3);
}

/// A router without the join token cannot get around it by claiming to be a member.
#[tokio::test(start_paused = true)]
async fn router_with_a_false_membership_claim_is_refused() {
    let world = World::of_three().await;
    let claim = |node, disk_id| AdmitRequest {
        name: "intruder".into(),
        address: "nowhere".into(),
        disk_id,
        token: Secret::new([]),
        zone: String::new(),
        member: state(&world).cluster().map(|cluster| (cluster, node)),
        version: VERSION,
    };
    for router in world.living() {
        for node in [FOUNDER, NodeId(u64::MAX)] {
            let answer = Acceptor(router.clone()).admit(claim(node, 99)).await;
            assert!(!matches!(answer, Admission::Admitted { .. }), "{answer:?}");
        }
    }
    assert_eq!(state(&world).routers().count(), 3);
}

#[tokio::test(start_paused = true)]
async fn shrinking_cluster_removes_the_last_routers_and_admits_no_more() {
    let world = World::of_three().await;
    assert_eq!(world.order(ClusterCommand::Resize { size: Some(2) }).await, Ok(Outcome::Done));
    soon("one is let go", async {
        while world.living().len() > 2 {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    })
    .await;
    soon("everything is in its place", world.settled()).await;
    assert_spread(&world, 2);
    let joining = tokio::time::timeout(Duration::from_secs(60), world.start(LATER[0])).await;
    assert!(joining.is_err(), "it waits: {joining:?}");
}

/// P1, P2, P3, P5: the shards recover from the state of one surviving voter. Clients notice only a delay.
#[tokio::test(start_paused = true)]
async fn shard_without_quorum_recovers_from_one_surviving_voter() {
    let world = World::of_three().await;
    for name in LATER {
        world.start(name).await.expect("it joins");
    }
    soon("everything is spread", world.settled()).await;
    let before = state(&world);
    let (sender, recipient) = (in_shard(1), in_shard(0));
    world.befriend(&sender, &recipient).await;
    let mut manager = Manager::attach(&world, "cm-1").await;
    let (sending, receiving) = (manager.online(&sender, "desk").await, manager.online(&recipient, "phone").await);
    // Drain their presence stanzas.
    manager.take_frames_for(Duration::from_secs(5)).await;
    drop((manager.take_inbox(sending), manager.take_inbox(receiving)));
    manager.says(sending, &chat(&recipient, "before"));
    assert_eq!(manager.next_ids(receiving, 1).await, ["before"]);

    // Kill two of five routers: `meta` keeps its quorum, but some shards lose theirs.
    let lost = &before.placement(ShardId(0)).expect("a shard").voters[..2];
    let names: Vec<_> = lost.iter().map(|node| before.router(*node).expect("a router").name.clone()).collect();
    names.iter().for_each(|name| world.kill(name));
    manager.says(sending, &chat(&recipient, "meanwhile"));
    manager.while_waiting("everything is in its place", world.settled()).await;
    let after = state(&world);
    let generation = |state: &MetaState| state.placement(ShardId(0)).expect("a shard").generation;
    assert!(generation(&after) > generation(&before));
    manager.says(sending, &chat(&recipient, "after"));
    assert_eq!(manager.next_ids(receiving, 2).await, ["meanwhile", "after"]);
    manager.says(receiving, &chat(&sender, "answer"));
    assert_eq!(manager.next_ids(sending, 1).await, ["answer"]);
    // Longer than the timeout for unannounced sessions.
    manager.take_frames_for(Duration::from_secs(45)).await;
    for session in [sending, receiving] {
        assert_eq!(manager.is_closed(session), None);
        manager.nothing_more(session).await;
    }
    let later = manager.bind_as(&recipient, Some("tablet")).await;
    assert!(later.number > 1 << 32, "stored deduplication keys still refer to earlier session numbers");
}

/// RFC 6121 §4.5.2: only the connection managers still know the lost sessions, and none of those may keep appearing online to contacts.
#[tokio::test(start_paused = true)]
async fn contacts_get_unavailable_presence_when_a_shard_loses_all_voters() {
    let world = World::of_three().await;
    world.start(LATER[0]).await.expect("it joins");
    soon("everything is spread", world.settled()).await;
    let (juliet, romeo) = (in_shard(0), in_shard(1));
    world.befriend(&juliet, &romeo).await;
    let mut manager = Manager::attach(&world, "cm-1").await;
    let (balcony, orchard) = (manager.online(&juliet, "balcony").await, manager.online(&romeo, "orchard").await);
    open_where_nothing_is_left(&world, balcony.shard).await;
    let farewell = manager.until(orchard, |it| it.kind == StanzaType::Presence(PresenceType::Unavailable)).await;
    assert_eq!(farewell.from.map(|from| from.to_string()), Some(manager.jid(balcony).to_string()));
    assert_eq!(manager.closed(balcony).await, StreamCondition::Reset);
}

/// Delays in milliseconds that span the time from a router persisting a recovery command until shortly after the recovery.
const MOMENTS: std::ops::Range<u64> = 0..20;

/// Starts a cluster with disks and two online accounts in its first two shards. Every router knows both sessions.
async fn on_disks() -> Cast {
    let world = World::with_disks(&NAMES, Vec::new()).await;
    let (sender, recipient) = (in_shard(1), in_shard(0));
    world.befriend(&sender, &recipient).await;
    let mut manager = Manager::attach(&world, "cm-1").await;
    let (sending, receiving) = (manager.online(&sender, "desk").await, manager.online(&recipient, "phone").await);
    manager.take_frames_for(Duration::from_secs(5)).await;
    Cast { world, manager, sender, sending, recipient, receiving }
}

/// P4: the router that recovers a shard from its own replica may restart at any moment. Its disk must still hold the shard's state.
#[tokio::test(start_paused = true)]
async fn router_restart_during_quorum_recovery_loses_no_sessions() {
    let Cast { world, mut manager, sending, recipient, receiving, .. } = on_disks().await;
    for moment in MOMENTS.step_by(4) {
        let last = NAMES[moment as usize % NAMES.len()];
        open_anew(&world, ShardId(0), world.router(last).node()).await;
        // A commit is persisted only with later entries, so append some. The router then sees the commit on restart.
        for _ in 0..2 {
            decide(&world, &MetaCommand::Resize(None)).await;
        }
        tokio::time::sleep(Duration::from_millis(moment)).await;
        world.crash(last);
        manager.while_waiting("it is back", world.start(last)).await.expect("it is a member");
        manager.while_waiting("everything is in its place", world.settled()).await;
        // Longer than the timeout for unannounced sessions.
        manager.take_frames_for(Duration::from_secs(45)).await;
        assert_eq!(manager.is_closed(receiving), None, "started again after {moment} ms");
        let id = moment.to_string();
        manager.says(sending, &chat(&recipient, &id));
        manager.until(receiving, |stanza| stanza.id.as_deref() == Some(id.as_str())).await;
    }
    assert_eq!(manager.is_closed(sending), None);
}

/// P4: no session is lost if a second quorum recovery is ordered, whether or not the first has started.
#[tokio::test(start_paused = true)]
async fn two_consecutive_quorum_recoveries_lose_no_sessions() {
    let Cast { world, mut manager, receiving, .. } = on_disks().await;
    for moment in MOMENTS.step_by(4) {
        for _ in 0..2 {
            open_anew(&world, ShardId(0), world.router(NAMES[1]).node()).await;
            tokio::time::sleep(Duration::from_millis(moment)).await;
        }
        manager.while_waiting("everything is in its place", world.settled()).await;
        // Longer than the timeout for unannounced sessions.
        manager.take_frames_for(Duration::from_secs(45)).await;
        assert_eq!(manager.is_closed(receiving), None, "recovered again after {moment} ms");
    }
}

/// P4: no session is lost if the disk is so slow that it is unknown whether the new Raft group has committed its initial state.
#[tokio::test(start_paused = true)]
async fn quorum_recovery_on_a_slow_disk_loses_no_sessions() {
    /// Longer than the proposal timeout.
    const SYNC: Duration = Duration::from_millis(5_500);
    /// Several proposal timeouts, but too short to trigger another quorum recovery.
    const SLOW_FOR: Duration = Duration::from_secs(40);
    let Cast { world, mut manager, receiving, .. } = on_disks().await;
    let leads_meta = |name: &str| world.router(name).meta().is_some_and(|meta| meta.leads_now());
    let name = NAMES.into_iter().find(|name| !leads_meta(name)).expect("one of them leads it");
    let router = world.router(name);
    let group = || router.group(ShardId(0)).map(|group| group.id());
    let before = group();
    open_anew(&world, ShardId(0), router.node()).await;
    soon("the new group is there", async {
        while group().is_none() || group() == before {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    })
    .await;
    world.platter(name).set_slow(Some(SYNC));
    manager.while_waiting("some time has passed", tokio::time::sleep(SLOW_FOR)).await;
    world.platter(name).set_slow(None);
    manager.while_waiting("everything is in its place", world.settled()).await;
    // Longer than the timeout for unannounced sessions.
    manager.take_frames_for(Duration::from_secs(45)).await;
    assert_eq!(manager.is_closed(receiving), None);
}

/// Orders quorum recovery of a shard on a router without a replica, as happens when all voters are lost.
async fn open_where_nothing_is_left(world: &World, shard: ShardId) {
    let state = state(world);
    let voters = &state.placement(shard).expect("a shard").voters;
    let on = state.routers().map(|it| it.node).find(|node| !voters.contains(node)).expect("another router");
    open_anew(world, shard, on).await;
}

/// Orders quorum recovery of a shard on the router `on`.
async fn open_anew(world: &World, shard: ShardId, on: NodeId) {
    let generation = world.store.next_generation().await.expect("the store works");
    decide(world, &MetaCommand::Reopen { shard, generation, on }).await;
}

/// Commits a command to `meta`.
async fn decide(world: &World, command: &MetaCommand) {
    for router in world.living() {
        // Only the leader of `meta` succeeds.
        if propose(router.meta().expect("it is in the cluster"), command).await.is_ok() {
            return;
        }
    }
    panic!("nobody leads `meta`");
}

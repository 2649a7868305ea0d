//! The work of the leader of `meta`. It bootstraps the state, assigns the voters of `meta`, executes the plan, starts quorum recovery for
//! leaderless shards, and removes routers that no longer hold replicas.
//!
//! Each step is recorded in the replicated state before it starts and is idempotent, so the next leader of `meta` can resume it.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use vesta_wire::attach::{RouterInfo, VERSION};
use vesta_wire::cluster::{ClusterId, ShardChange};
use vesta_wire::{NodeId, ShardId};

use super::{leaders, shards};
use crate::clock;
use crate::meta::plan::{self, Member, Placed, Situation, Step};
use crate::meta::state::{FOUNDER, MetaCommand, MetaOutcome, MetaState, RouterEntry, Standing};
use crate::meta::{MetaMachine, propose};
use crate::raft::Group;
use crate::router::Router;
use vesta_wire::administration::AdministrationError;

/// A router that has not answered for this long gets no new shards, and another router with the same name may replace it.
const LOST_AFTER: Duration = Duration::from_secs(10);
/// How long a shard is left unchanged after a leader change, while connection managers announce its sessions to the new leader.
const REST: Duration = Duration::from_secs(2);
/// How long a removed router still receives replication, so that it learns of its removal.
const FAREWELL: Duration = Duration::from_secs(5);
/// Interval between checks of which routers answer.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Delay before retrying a failed step.
const TRY_AGAIN: Duration = Duration::from_millis(500);

/// Runs the placer whenever this router leads `meta`, until shutdown. `disk` is this router's disk id.
pub async fn keep(router: Arc<Router>, cluster: ClusterId, disk: u64) {
    let Some(meta) = router.meta().cloned() else { return };
    let mut leadership = meta.leadership();
    loop {
        if leadership.wait_for(|now| now.leading).await.is_err() {
            return;
        }
        let founded = meta.read(|machine| machine.0.cluster().is_some());
        let begun = match founded {
            false => found(&router, &meta, cluster, disk).await,
            true if router.config.is_alone() => tell_version(&router, &meta).await,
            true => Ok(()),
        };
        if let Err(reason) = begun {
            tracing::debug!(reason, "cannot lead the meta group yet");
            tokio::time::sleep(TRY_AGAIN).await;
            continue;
        }
        // A single router needs no placement.
        if router.config.is_alone() {
            return;
        }
        let placer = Placer::new(router.clone(), meta.clone());
        tokio::select! {
            () = placer.run() => {}
            _ = leadership.wait_for(|now| !now.leading) => {}
        }
        router.metrics.moving_shards.set(0);
    }
}

async fn found(router: &Router, meta: &Group<MetaMachine>, cluster: ClusterId, disk: u64) -> Result<(), String> {
    let (name, address) = (router.config.name.as_str().into(), router.config.address.as_str().into());
    let founder = RouterEntry {
        info: RouterInfo { node: FOUNDER, name, address },
        disk,
        zone: router.config.zone.as_str().into(),
        standing: Standing::Stays,
        version: VERSION,
    };
    let generation = router.store.next_generation().await.map_err(|error| error.to_string())?;
    let found = MetaCommand::Found { cluster, generation, shards: router.config.shards, founder };
    propose(meta, &found).await.map(drop).map_err(|error| error.to_string())
}

/// Records this release's version in a cluster of one process. In larger clusters, routers report their version when they rejoin.
async fn tell_version(router: &Router, meta: &Group<MetaMachine>) -> Result<(), String> {
    let Some(entry) = meta.read(|machine| machine.0.entries().next().cloned()) else { return Ok(()) };
    if entry.version == VERSION {
        return Ok(());
    }
    let admit = MetaCommand::Admit { entry: RouterEntry { version: VERSION, ..entry }, instead_of: None };
    if let MetaOutcome::TooOld(level) = propose(meta, &admit).await.map_err(|error| error.to_string())? {
        tracing::error!(
            level,
            known = VERSION,
            "a newer release has written this data; run that release or a later one"
        );
        router.cancel.cancel();
    }
    Ok(())
}

/// The placement work in progress. Dropping it cancels all of its tasks.
struct Placer {
    router: Arc<Router>,
    meta: Group<MetaMachine>,
    since: Instant,
    tasks: JoinSet<Duty>,
    busy: HashSet<Duty>,
    /// Each shard's leader, and when the placer first saw it.
    leaders: HashMap<ShardId, (Option<NodeId>, Instant)>,
    /// Since when each leaderless shard has had no known leader.
    unled: HashMap<ShardId, Instant>,
    /// When the placer first saw that each of these members of `meta` was removed.
    let_go: HashMap<NodeId, Instant>,
}

/// The subject of a task. At most one task runs per subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Duty {
    Members,
    Shard(ShardId),
}

impl Placer {
    fn new(router: Arc<Router>, meta: Group<MetaMachine>) -> Self {
        Self {
            router,
            meta,
            since: clock::instant(),
            tasks: JoinSet::new(),
            busy: HashSet::new(),
            leaders: HashMap::new(),
            unled: HashMap::new(),
            let_go: HashMap::new(),
        }
    }

    async fn run(mut self) {
        let mut applied = self.meta.applied();
        loop {
            applied.borrow_and_update();
            let state = self.meta.read(|machine| machine.0.clone());
            self.note_silence(&state);
            self.keep_members(&state);
            if let Err(reason) = self.take_steps(&state).await {
                tracing::debug!(reason, "shard placement step failed; retrying");
                tokio::time::sleep(TRY_AGAIN).await;
            }
            tokio::select! {
                changed = applied.changed() => if changed.is_err() { return },
                Some(done) = self.tasks.join_next() => match done {
                    Ok(duty) => drop(self.busy.remove(&duty)),
                    // A task that panicked does not return its key.
                    Err(_) => self.busy.clear(),
                },
                () = tokio::time::sleep(LOOK_EVERY) => {}
            }
        }
    }

    /// Whether a router has responded within `LOST_AFTER`.
    fn answers(&self, node: NodeId) -> bool {
        node == self.meta.node() || self.meta.silence(node).is_some_and(|silence| silence <= LOST_AFTER)
    }

    /// Records the routers that have not answered for `LOST_AFTER`, so that replacements with the same name can be admitted.
    fn note_silence(&self, state: &MetaState) {
        let is_lost = |node: &NodeId| !self.answers(*node) && self.has_waited(self.since, LOST_AFTER);
        let lost: BTreeSet<_> = state.entries().map(|entry| entry.info.node).filter(is_lost).collect();
        self.router.set_lost(lost);
    }

    fn has_waited(&self, since: Instant, duration: Duration) -> bool {
        clock::instant().saturating_duration_since(since) > duration
    }

    fn begin(&mut self, duty: Duty, task: impl Future<Output = Result<(), String>> + Send + 'static) {
        self.busy.insert(duty);
        self.tasks.spawn(async move {
            if let Err(reason) = task.await {
                tracing::debug!(?duty, reason, "shard placement step failed; retrying");
                tokio::time::sleep(TRY_AGAIN).await;
            }
            duty
        });
    }

    /// Makes every router a member of `meta`, and some of them voters.
    fn keep_members(&mut self, state: &MetaState) {
        let membership = self.meta.membership();
        let present: Vec<_> = membership.members.iter().map(|member| member.node).collect();
        let now = clock::instant();
        let gone = present.iter().copied().filter(|node| state.has_let_go(*node));
        let hears_farewell: Vec<_> = gone
            .filter(|node| *self.let_go.entry(*node).or_insert(now) + FAREWELL > now && self.answers(*node))
            .collect();
        let situation = situation(&self.router, state, |node| !self.answers(node));
        let voters = plan::meta_voters(&situation.members, membership.voters.last().map_or(&[], Vec::as_slice));
        let mut members: Vec<_> = state.routers().cloned().collect();
        members.extend(membership.members.iter().filter(|member| hears_farewell.contains(&member.node)).cloned());
        let is_done = membership.voters == [voters.clone()]
            && members.len() == present.len()
            && members.iter().all(|member| present.contains(&member.node));
        if is_done || self.busy.contains(&Duty::Members) {
            return;
        }
        let (voters, learners): (Vec<_>, Vec<_>) = members.into_iter().partition(|it| voters.contains(&it.node));
        let meta = self.meta.clone();
        self.begin(Duty::Members, async move {
            meta.reshape(&voters, &learners, std::future::ready(())).await.map_err(|error| error.to_string())
        });
    }

    async fn take_steps(&mut self, state: &MetaState) -> Result<(), String> {
        let situation = situation(&self.router, state, |node| !self.answers(node));
        let moving = situation.shards.iter().filter(|placed| !placed.next.is_empty()).count();
        self.router.metrics.moving_shards.set(moving as i64);
        for (shard, placement) in state.placements().filter(|(_, placement)| !placement.next.is_empty()) {
            self.carry_on(state, shard, &placement.next);
        }
        self.note_leaders(&situation);
        for step in plan::plan(&situation) {
            match step {
                step if !self.has_rested(step.shard()) => {}
                Step::Move { shard, to } => {
                    tracing::info!(%shard, voters = ?to, "moving a shard to other voters");
                    self.propose(&MetaCommand::Move { shard, to }).await?;
                }
                Step::HandOver { shard, to } => self.hand_over(state, shard, to),
            }
        }
        for node in state.entries().map(|entry| entry.info.node) {
            let votes = self.meta.membership().voters.iter().any(|voters| voters.contains(&node));
            if !state.stays(node) && !state.holds(node) && !votes && node != self.meta.node() {
                tracing::info!(%node, name = state.router(node).map(|router| &*router.name), "removing a router from the cluster");
                self.propose(&MetaCommand::Release(node)).await?;
            }
        }
        self.reopen(state, &situation).await
    }

    fn note_leaders(&mut self, situation: &Situation) {
        for (shard, placed) in (0..).map(ShardId).zip(&situation.shards) {
            let known = self.leaders.entry(shard).or_insert((placed.leader, self.since));
            if known.0 != placed.leader {
                *known = (placed.leader, clock::instant());
            }
        }
    }

    fn has_rested(&self, shard: ShardId) -> bool {
        self.leaders.get(&shard).is_none_or(|(_, since)| self.has_waited(*since, REST))
    }

    async fn propose(&self, command: &MetaCommand) -> Result<(), String> {
        propose(&self.meta, command).await.map(drop).map_err(|error| error.to_string())
    }

    /// Changes a shard's voters to `next`, then records the completed move.
    fn carry_on(&mut self, state: &MetaState, shard: ShardId, next: &[NodeId]) {
        if self.busy.contains(&Duty::Shard(shard)) {
            return;
        }
        let change = ShardChange { shard, voters: infos(state, next), leader: None };
        let (router, meta, voters) = (self.router.clone(), self.meta.clone(), next.to_vec());
        let asked = infos(state, &state.placement(shard).map_or(Vec::new(), |placement| placement.holders().collect()));
        self.begin(Duty::Shard(shard), async move {
            ask_leader(&router, &asked, change).await?;
            router.metrics.moved();
            let moved = MetaCommand::Moved { shard, voters };
            propose(&meta, &moved).await.map(drop).map_err(|error| error.to_string())
        });
    }

    fn hand_over(&mut self, state: &MetaState, shard: ShardId, to: NodeId) {
        if self.busy.contains(&Duty::Shard(shard)) {
            return;
        }
        let Some(placement) = state.placement(shard) else { return };
        let voters = infos(state, &placement.voters);
        let change = ShardChange { shard, voters: voters.clone(), leader: Some(to) };
        let router = self.router.clone();
        self.begin(Duty::Shard(shard), async move {
            ask_leader(&router, &voters, change).await?;
            // Waits for the new leader's announcement. Otherwise the plan would repeat the transfer.
            let mut changes = router.leaders_changed();
            let knows = changes.wait_for(|_| router.leader(shard).node == Some(to));
            let _ = tokio::time::timeout(TRY_AGAIN, knows).await;
            Ok(())
        });
    }

    /// Starts quorum recovery, on a reachable router, for shards that have been leaderless for too long. The plan then adds the other
    /// replicas.
    async fn reopen(&mut self, state: &MetaState, situation: &Situation) -> Result<(), String> {
        let now = clock::instant();
        let mut overdue = Vec::new();
        for (shard, placed) in (0..).map(ShardId).zip(&situation.shards) {
            let answering = placed.voters.iter().filter(|node| self.answers(**node)).count();
            let is_led = placed.leader.is_some_and(|leader| self.answers(leader));
            if is_led && 2 * answering > placed.voters.len() {
                self.unled.remove(&shard);
            } else if *self.unled.entry(shard).or_insert(now) + self.router.config.reopen_after < now {
                overdue.push(shard);
            }
        }
        if overdue.is_empty() {
            return Ok(());
        }
        let mut generations = Vec::new();
        for _ in &overdue {
            generations.push(self.router.store.next_generation().await.map_err(|error| error.to_string())?);
        }
        // A leader may exist that could not announce itself. Checked last, because a quorum may have returned in the meantime.
        let led = leaders::led_by_all(
            &self.router,
            &infos(state, &situation.members.iter().map(|it| it.node).collect::<Vec<_>>()),
        )
        .await;
        for (shard, generation) in overdue.into_iter().zip(generations).filter(|(shard, _)| !led.contains(shard)) {
            let loads = |node: NodeId| state.placements().filter(|(_, it)| it.voters.contains(&node)).count();
            // Prefer one of the shard's voters, which has its surviving state.
            let knows = |node: NodeId| state.placement(shard).is_some_and(|it| it.voters.contains(&node));
            let able = situation.members.iter().filter(|it| !it.lost && (!it.leaving || knows(it.node)));
            let Some(on) = able.map(|member| member.node).min_by_key(|node| (!knows(*node), loads(*node))) else {
                return Ok(());
            };
            tracing::error!(%shard, %on, generation, "the shard has lost its quorum permanently; recovering it from a surviving replica. Replace the lost routers");
            self.router.metrics.reopened();
            self.propose(&MetaCommand::Reopen { shard, generation, on }).await?;
            self.unled.remove(&shard);
        }
        Ok(())
    }
}

fn infos(state: &MetaState, nodes: &[NodeId]) -> Vec<RouterInfo> {
    nodes.iter().filter_map(|node| state.router(*node).cloned()).collect()
}

/// Builds the planner's input. `is_lost` identifies the routers that don't answer.
pub fn situation(router: &Router, state: &MetaState, is_lost: impl Fn(NodeId) -> bool) -> Situation {
    let member = |entry: &RouterEntry| Member {
        node: entry.info.node,
        name: entry.info.name.clone(),
        zone: entry.zone.clone(),
        leaving: !state.stays(entry.info.node),
        lost: is_lost(entry.info.node),
    };
    let placed = |(shard, placement): (ShardId, &crate::meta::state::Placement)| Placed {
        voters: placement.voters.clone(),
        next: placement.next.clone(),
        leader: router.leader(shard).node,
    };
    Situation { members: state.entries().map(member).collect(), shards: state.placements().map(placed).collect() }
}

/// Asks a shard's leader to apply `change`. Tries the presumed leader first, then the other holders.
async fn ask_leader(router: &Arc<Router>, holders: &[RouterInfo], change: ShardChange) -> Result<(), String> {
    let known = router.leader(change.shard).node;
    let mut holders: Vec<_> = holders.iter().collect();
    holders.sort_by_key(|holder| Some(holder.node) != known);
    for holder in holders {
        let outcome = match holder.node == router.node() {
            true => Ok(shards::change(router, change.clone()).await),
            false => router.dialers.cluster.change_shard(&holder.address, change.clone()).await,
        };
        match outcome {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(AdministrationError::NoLeader)) => {}
            Ok(Err(error)) => return Err(error.to_string()),
            Err(error) => tracing::debug!(%error, "shard change request failed"),
        }
    }
    Err("none of the shard's voters leads it".into())
}

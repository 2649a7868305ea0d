//! What the leader of `meta` does: founds the state, gives votes in `meta`, carries the plan out, opens shards anew that nobody leads any
//! more, and lets routers go that hold nothing.
//!
//! A step stands in the replicated state before it is begun, and can be repeated: whoever leads `meta` next goes on with it.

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

/// A router that has not answered for so long gets nothing, and another one of its name may take its place.
const LOST_AFTER: Duration = Duration::from_secs(10);
/// A shard that has just got another leader is left alone for so long: connection managers announce its sessions there.
const REST: Duration = Duration::from_secs(2);
/// How long a router that was let go is still told things, so that it hears of it.
const FAREWELL: Duration = Duration::from_secs(5);
/// How often it is looked who answers.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How long to wait before a step that failed is tried again.
const TRY_AGAIN: Duration = Duration::from_millis(500);

/// Runs until the router ends. `disk` is the number of this router's own.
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
        // Where there is nobody else, there is nothing to place.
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

/// Others tell the version of their release when they come back. Where there is nobody to tell, this takes note of it.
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

/// What is done at the moment. Dropping it stops all of it.
struct Placer {
    router: Arc<Router>,
    meta: Group<MetaMachine>,
    since: Instant,
    tasks: JoinSet<Duty>,
    busy: HashSet<Duty>,
    /// Who leads each shard, and since when that is known.
    leaders: HashMap<ShardId, (Option<NodeId>, Instant)>,
    /// Since when nobody is known to lead a shard.
    unled: HashMap<ShardId, Instant>,
    /// Since when a member of `meta` is known to have been let go.
    let_go: HashMap<NodeId, Instant>,
}

/// What a task is about. There is one for each at a time.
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
                    // A task that has panicked can't say which it was.
                    Err(_) => self.busy.clear(),
                },
                () = tokio::time::sleep(LOOK_EVERY) => {}
            }
        }
    }

    /// Whether a router answers.
    fn answers(&self, node: NodeId) -> bool {
        node == self.meta.node() || self.meta.silence(node).is_some_and(|silence| silence <= LOST_AFTER)
    }

    /// Takes note of the routers that have not answered for long, for those who ask to be admitted in their place.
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

    /// Every router is a member of `meta`, some of them vote.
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

    /// Has a shard get the voters that it is about to get, and takes note when it has.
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
            // The new leader tells everybody; until then it would be handed over again.
            let mut changes = router.leaders_changed();
            let knows = changes.wait_for(|_| router.leader(shard).node == Some(to));
            let _ = tokio::time::timeout(TRY_AGAIN, knows).await;
            Ok(())
        });
    }

    /// Shards that nobody has led for long begin anew on a router that answers. The others follow by the plan.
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
        // Somebody may lead who could not say so. Asked last: a majority may have come back meanwhile.
        let led = leaders::led_by_all(
            &self.router,
            &infos(state, &situation.members.iter().map(|it| it.node).collect::<Vec<_>>()),
        )
        .await;
        for (shard, generation) in overdue.into_iter().zip(generations).filter(|(shard, _)| !led.contains(shard)) {
            let loads = |node: NodeId| state.placements().filter(|(_, it)| it.voters.contains(&node)).count();
            // One of its voters knows what is left of it.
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

/// What the plan is made from. `is_lost`: the routers that don't answer.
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

/// Has the leader of a shard change it: whoever is taken for it, then the others.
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

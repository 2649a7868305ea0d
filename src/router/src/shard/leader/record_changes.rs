//! Pipelines the commits of a service entity, so that a room's joins and departures share Raft entries. An entity's
//! *records* are its replicated state, such as a room's occupants. Its *pipeline* is a queue of steps, each of which
//! waits for a commit or sends a stanza.
//!
//! The entity takes its next event while its records are being committed. Its stanzas wait for those commits, in order,
//! so nobody hears of an uncommitted occupant (P6). If the leadership ends, the waiting ack guards are dropped, and
//! their frames are retransmitted. The pipeline is bounded, because each guard holds one of the limited credits that
//! the entity needs to take a stanza (see `routing::credits`).

use std::collections::{BTreeMap, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use vesta_engine::ports::OutcomeUnknown;
use vesta_engine::service::RecordChange;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::{BareJid, Envelope};

use super::ShardLeader;
use crate::routing::{AckGuard, RouterCore};
use crate::shard::state::Command;
use crate::time_slice::TimeSlice;

/// The pipeline of each entity that has steps to run, or whose commit has failed.
#[derive(Default)]
pub(super) struct Pipelines(Mutex<HashMap<BareJid, Pipeline>>);

#[derive(Default)]
struct Pipeline {
    /// The changes that have been proposed but not yet committed, oldest first.
    uncommitted: VecDeque<RecordChange>,
    /// The steps that have not started, in the order in which they must run.
    steps: VecDeque<Step>,
    /// Whether the leadership has ended before a commit. The event in progress must then send nothing either.
    has_failed: bool,
}

/// Waits for a commit or sends a stanza, and returns the number of committed changes.
type Step = BoxFuture<'static, Result<usize, OutcomeUnknown>>;

impl ShardLeader {
    /// An entity's records, with its uncommitted changes.
    pub(super) fn records(&self, entity: &BareJid) -> Vec<(String, Bytes)> {
        let uncommitted = self.pipelines.0.lock().get(entity).map(|it| it.uncommitted.clone());
        let mut records = BTreeMap::from_iter(self.state.read(|state| state.entities().records(entity)));
        for RecordChange { name, value } in uncommitted.unwrap_or_default() {
            match value {
                Some(value) => records.insert(name, value),
                None => records.remove(&name),
            };
        }
        records.into_iter().collect()
    }

    /// Proposes changes to an entity's records, and usually returns before they are committed.
    ///
    /// It waits for the commit on a single node, and in two further cases. One is that nobody would retransmit the
    /// event. The other is that the entity may have no committed record, because the entity's cache and its removal
    /// depend on having one.
    pub(super) async fn change_records(
        self: &Arc<Self>,
        entity: &BareJid,
        changes: Vec<RecordChange>,
        guard: &AckGuard,
    ) -> Result<(), OutcomeUnknown> {
        // `None` if the entity has no pipeline.
        let pending_removals = self.pipelines.0.lock().get(entity).map(|it| count_removals(&it.uncommitted));
        let committed_count = self.state.read(|state| state.entities().record_count(entity));
        let has_pipeline = pending_removals.is_some();
        let may_be_empty = committed_count <= pending_removals.unwrap_or(0) + count_removals(&changes);
        let must_wait = may_be_empty || !guard.is_awaited() || self.router.config.is_single_node();
        let command = Command::ChangeRecords { entity: entity.clone(), changes: changes.clone() };
        let committed = self.state.propose_within(Duration::ZERO, command).await;
        if must_wait && !has_pipeline {
            return committed.await.map(drop);
        }
        let guard = guard.clone();
        let count = changes.len();
        let (sender, done) = oneshot::channel();
        let step = async move {
            committed.await?;
            guard.mark_done();
            // The receiver is gone unless the caller waits for the commit.
            let _ = sender.send(());
            Ok(count)
        };
        self.push_step(entity.clone(), changes, Box::pin(step));
        if must_wait { done.await.map_err(|_| OutcomeUnknown) } else { Ok(()) }
    }

    /// The stanza's sender, if that is an entity whose stanzas must go through [`ShardLeader::send_after_commit`].
    pub(super) fn sender_awaiting_commit(&self, stanza: &Envelope) -> Option<BareJid> {
        if self.router.config.is_single_node() {
            return None;
        }
        let sender = stanza.from.as_ref()?;
        self.pipelines.0.lock().get_key_value(sender.bare_str()).map(|(entity, _)| entity.clone())
    }

    /// Calls `send` once the entity's earlier changes are committed and its earlier stanzas are sent.
    pub(super) fn send_after_commit(
        self: &Arc<Self>,
        entity: BareJid,
        guard: &AckGuard,
        send: impl FnOnce(&Arc<RouterCore>, AckGuard) + Send + 'static,
    ) {
        let router = self.router.clone();
        let guard = guard.clone();
        let step = async move {
            send(&router, guard.clone_for_routing());
            guard.mark_done();
            Ok(0)
        };
        self.push_step(entity, Vec::new(), Box::pin(step));
    }

    /// Appends a step to an entity's pipeline, and starts the pipeline's task if it is new.
    fn push_step(self: &Arc<Self>, entity: BareJid, changes: Vec<RecordChange>, step: Step) {
        let mut pipelines = self.pipelines.0.lock();
        let is_new = !pipelines.contains_key(&entity);
        let pipeline = pipelines.entry(entity.clone()).or_default();
        if pipeline.has_failed {
            return;
        }
        pipeline.uncommitted.extend(changes);
        pipeline.steps.push_back(step);
        drop(pipelines);
        if is_new {
            self.spawn(self.clone().run_steps(entity));
        }
    }

    /// Runs an entity's steps one after another, until its pipeline is empty.
    async fn run_steps(self: Arc<Self>, entity: BareJid) {
        let mut outcome = Ok(0);
        let mut slice = TimeSlice::default();
        while let Some(mut step) = self.next_step(&entity, outcome) {
            // After a failure, the remaining steps are dropped without running, and so are their ack guards.
            if outcome.is_ok() {
                outcome = slice.track(Pin::new(&mut step)).await;
                slice.yield_if_expired().await;
            }
        }
    }

    /// Records the `previous` step's outcome and takes the next step. An empty pipeline is removed, unless it failed.
    fn next_step(&self, entity: &BareJid, previous: Result<usize, OutcomeUnknown>) -> Option<Step> {
        let mut pipelines = self.pipelines.0.lock();
        let pipeline = pipelines.get_mut(entity)?;
        let committed_count = previous.unwrap_or(0);
        pipeline.uncommitted.drain(..committed_count);
        pipeline.has_failed = previous.is_err();
        let step = pipeline.steps.pop_front();
        if step.is_none() && !pipeline.has_failed {
            pipelines.remove(entity);
        }
        step
    }
}

fn count_removals<'a>(changes: impl IntoIterator<Item = &'a RecordChange>) -> usize {
    changes.into_iter().filter(|it| it.value.is_none()).count()
}

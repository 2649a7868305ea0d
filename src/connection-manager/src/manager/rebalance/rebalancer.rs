//! Carries out the planner's decisions, and tells it what became of the clients.
//!
//! The caller sends this manager's `report` to the routers, and passes their answers to `step`. The answers carry the
//! other managers' loads, from which the planner decides how many streams to end.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::plan::{self, Cluster, Decision, Load, Planner, RebalanceConfig};
use super::report::{LoadReport, RouterAnswer, VERSION};
use crate::manager::drain;
use crate::metrics::rebalance::{Outcome, State};
use crate::state::ManagerState;
use crate::uplink::session::Session;

/// A connection manager's part in rebalancing. Created by [`Handle::rebalancer`](crate::Handle::rebalancer).
#[derive(Debug)]
pub struct Rebalancer {
    shared: Arc<ManagerState>,
    /// `None` if rebalancing is off. The manager then still reports its load.
    planner: Option<Planner>,
    state: State,
    ready_since_s: Option<u32>,
    /// The sum of the shards' terms at the last step. It rises with each change of a leader.
    term_sum: u64,
    /// The clients whose outcome is still open. Bounded by the configured rate times [`plan::RESUME_WAIT_SECONDS`].
    reconnections: Vec<Reconnection>,
}

/// A session whose client was asked to reconnect.
#[derive(Debug)]
struct Reconnection {
    session: Arc<Session>,
    deadline_s: u32,
}

impl Reconnection {
    /// What became of the client. `None` while it may still resume.
    fn outcome(&self, shared: &ManagerState) -> Option<Outcome> {
        if shared.uplink.has_newer_stream(&self.session) {
            Some(Outcome::Returned)
        } else if self.session.was_resumed_elsewhere() {
            Some(Outcome::Moved)
        } else {
            (self.session.is_finished() || shared.clock.now_seconds() >= self.deadline_s).then_some(Outcome::NotResumed)
        }
    }
}

impl Rebalancer {
    pub(crate) fn new(shared: Arc<ManagerState>, config: Option<RebalanceConfig>) -> Self {
        let planner = config.map(Planner::new);
        Self { shared, planner, state: State::Waiting, ready_since_s: None, term_sum: 0, reconnections: Vec::new() }
    }

    /// The name of the current state, or `None` if rebalancing is off.
    pub fn state(&self) -> Option<&'static str> {
        self.planner.is_some().then_some(self.state.name())
    }

    /// Builds this manager's next report. `is_ready` is what its load balancer is told.
    pub fn report(&mut self, is_ready: bool) -> LoadReport {
        if !is_ready {
            self.ready_since_s = None;
        } else if self.ready_since_s.is_none() {
            self.ready_since_s = Some(self.shared.clock.now_seconds());
        }
        self.collect_outcomes();
        LoadReport { version: VERSION.into(), is_draining: self.shared.metrics.draining.get() != 0, load: self.load() }
    }

    /// Acts on the routers' answers to a report. Call it at most every two seconds, over which it spreads its moves.
    pub async fn step(&mut self, answers: &[RouterAnswer]) {
        let now_s = self.shared.clock.now_seconds();
        let routers = self.shared.uplink.router_links();
        let own = self.load();
        let Some(planner) = &mut self.planner else { return };
        let has_new_leader = self.term_sum != routers.term_sum;
        self.term_sum = routers.term_sum;
        if has_new_leader || !routers.are_complete || answers.iter().any(RouterAnswer::shows_disturbance) {
            planner.record_disturbance(now_s);
        }
        // If a linked router has not answered in time, this step is skipped. That is no disturbance, which would
        // restart the planner's delay, because an overloaded cluster is often slow.
        let answer = if answers.len() >= routers.count { answers.first() } else { None };
        let Some(own) = own else { return self.set_state(State::Waiting) };
        let Some(answer) = answer else { return self.set_state(State::Waiting) };
        let cluster = Cluster { own, others: answer.ready_managers() };
        let Decision { state, moves } = planner.step(now_s, &cluster);
        if moves == 0 {
            return self.set_state(state);
        }
        let sessions = select_sessions(&self.shared, moves as usize, cluster.seconds_since_scale_up());
        if sessions.is_empty() {
            planner.record_no_movable_sessions(now_s);
            return self.set_state(State::NoMovableSessions);
        }
        self.set_state(state);
        self.ask_to_reconnect(sessions).await;
    }

    /// This manager's load. `None` while it is not ready.
    fn load(&self) -> Option<Load> {
        let shared = &self.shared;
        self.ready_since_s.map(|ready_since_s| Load {
            id: shared.uplink.incarnation(),
            sessions: shared.metrics.sessions.get().max(0) as u64,
            reconnecting: self.reconnections.len() as u64,
            ready_seconds: shared.clock.now_seconds() - ready_since_s,
            is_full: shared.admission.is_nearly_full() || shared.login_queue.is_memory_low(),
        })
    }

    /// Reports the finished reconnections to the planner, and forgets them.
    fn collect_outcomes(&mut self) {
        let Some(planner) = &mut self.planner else { return };
        self.reconnections.retain(|reconnection| {
            let Some(outcome) = reconnection.outcome(&self.shared) else { return true };
            tracing::debug!(jid = %reconnection.session.jid, outcome = outcome.name(), "asked a client to reconnect");
            planner.record_outcome(outcome);
            self.shared.metrics.rebalance.record_outcome(outcome);
            false
        });
    }

    /// Ends the sessions' streams, spread evenly over one step. A session that can no longer be moved when its turn
    /// comes is skipped.
    async fn ask_to_reconnect(&mut self, sessions: Vec<Arc<Session>>) {
        let spacing = Duration::from_secs(plan::STEP_SECONDS.into()) / sessions.len() as u32;
        let start = Instant::now();
        for (index, session) in (0..).zip(sessions) {
            sleep_until(start + spacing * index).await;
            let now_s = self.shared.clock.now_seconds();
            if session.as_candidate(now_s).is_some() {
                session.expect_resumption();
                drain::end_stream(&session);
                self.reconnections.push(Reconnection { session, deadline_s: now_s + plan::RESUME_WAIT_SECONDS });
            }
        }
    }

    /// Publishes the state in the metrics, and logs it if it has changed.
    fn set_state(&mut self, state: State) {
        self.shared.metrics.rebalance.set_state(state);
        if self.state == state {
            return;
        }
        self.state = state;
        let sessions = self.shared.metrics.sessions.get();
        match state {
            State::Moving => tracing::info!(sessions, "rebalancing: moving clients to emptier connection managers"),
            State::Ineffective => tracing::warn!(
                "rebalancing is paused: clients do not reach the emptier connection managers. Check the load balancer's targets and affinity"
            ),
            State::NotResuming => tracing::warn!(
                "rebalancing is paused: clients did not resume their sessions. If yours cannot, set rebalancing.enabled = false"
            ),
            State::Balanced | State::Waiting | State::NoMovableSessions => {
                tracing::debug!(sessions, state = state.name(), "rebalancing moves no clients");
            }
        }
    }
}

/// Up to `count` sessions that a move disturbs least.
fn select_sessions(shared: &ManagerState, count: usize, seconds_since_scale_up: u32) -> Vec<Arc<Session>> {
    let now_s = shared.clock.now_seconds();
    let mut ranked = Vec::new();
    shared.uplink.for_each_session(|session| {
        if let Some(rank) = session.as_candidate(now_s).and_then(|it| plan::rank(it, seconds_since_scale_up)) {
            ranked.push((rank, session.clone()));
        }
    });
    if ranked.len() > count {
        ranked.select_nth_unstable_by_key(count, |(rank, _)| *rank);
    }
    ranked.into_iter().take(count).map(|(_, session)| session).collect()
}

//! Decides how many sessions a connection manager moves away, and which. No I/O, clock or randomness.
//!
//! A manager cannot choose where a client reconnects, because the load balancer does. So the planner starts with a few
//! clients, and goes on only while they resume and the managers below the mean number of sessions gain some.
//!
//! The planner decides once per *step*. An *attempt* is the run of steps between two pauses. A *scale-up* is the moment
//! when a manager becomes ready. A client that was asked to reconnect has *moved* if it resumes at another manager, and
//! has *returned* if it resumes at this one.
//!
//! Rebalancing terminates with any load balancer: [`rank`] admits a session at most twice after each manager that
//! becomes ready.

#[cfg(test)]
mod tests;

use crate::metrics::rebalance::{Outcome, State};
use crate::uplink::session::mobility::{Candidate, Disruption};

/// The time between two steps. All times in this file are in seconds.
pub(super) const STEP_SECONDS: u32 = 2;
/// A client that has not resumed after this time counts as failed. Smack waits up to 15 s before it reconnects.
pub(super) const RESUME_WAIT_SECONDS: u32 = 30;
/// How long a change at another manager may take to show in its load.
const REPORT_LAG_SECONDS: u32 = 3 * STEP_SECONDS;
/// This long after a manager became ready, sessions that were moved already may be moved once more.
const SECOND_PASS_SECONDS: u32 = 300;
/// How long to wait before the sessions are searched again, if none could be moved.
const SEARCH_INTERVAL_SECONDS: u32 = 30;
/// One step moves at most this share of a manager's sessions, rounded up.
const STEP_PERCENT_MAX: u64 = 2;
/// How many clients may be reconnecting at first. Each successful move allows one more.
const INITIAL_WINDOW: u64 = 4;
/// Progress is checked once a fair load balancer would have sent this many clients to the managers below the mean. One
/// of them must arrive.
const ARRIVALS_PER_CHECK: u64 = 4;
/// Clients that have not resumed can end an attempt only once there are this many of them.
const NOT_RESUMED_MIN: u64 = 3;
/// An attempt is ineffective once this many clients have returned for each one that has moved.
const RETURNS_PER_MOVE_MAX: u64 = 8;
/// The pauses after attempts without effect. They outlast a cloud load balancer's registration of a target. Then the
/// planner gives up.
const INEFFECTIVE_PAUSES: &[u32] = &[30, 60, 120, 240, 900];
/// The pauses after attempts in which clients did not resume. Users notice those, so the planner gives up sooner.
const NOT_RESUMING_PAUSES: &[u32] = &[300];

/// The settings of rebalancing.
#[derive(Clone, Copy, Debug)]
pub struct RebalanceConfig {
    /// How far a manager's sessions may exceed the mean.
    pub tolerance_percent: u32,
    /// The most clients that a manager asks to reconnect per second.
    pub sessions_per_second: u32,
    /// How long the cluster must have been healthy and unchanged.
    pub delay_seconds: u32,
}

/// The load of a ready manager.
#[derive(Clone, Copy, Debug, Default, serde::Serialize, serde::Deserialize)]
pub(super) struct Load {
    /// The random id of its process.
    pub id: u64,
    /// Its connected sessions.
    pub sessions: u64,
    /// The clients that it has asked to reconnect, and whose outcome is open.
    pub reconnecting: u64,
    /// How long it has been ready without interruption.
    pub ready_seconds: u32,
    /// Whether it is close to its connection or memory limit.
    pub is_full: bool,
}

/// The ready managers, as one of them sees them.
#[derive(Clone, Debug)]
pub(super) struct Cluster {
    pub own: Load,
    pub others: Vec<Load>,
}

impl Cluster {
    /// The time since a manager last became ready.
    pub(super) fn seconds_since_scale_up(&self) -> u32 {
        self.others.iter().map(|it| it.ready_seconds).fold(self.own.ready_seconds, u32::min)
    }

    fn others_with_room(&self) -> impl Iterator<Item = &Load> {
        self.others.iter().filter(|it| !it.is_full)
    }

    /// The mean number of sessions, rounded up, of this manager and the others that are not full. A reconnecting client
    /// counts for the manager that it has left.
    fn mean(&self) -> u64 {
        let counted = || self.others_with_room().chain([&self.own]);
        let total_sessions: u64 = counted().map(|it| it.sessions + it.reconnecting).sum();
        total_sessions.div_ceil(counted().count() as u64)
    }

    /// This manager's sessions beyond the tolerance, which is at least one session.
    fn excess(&self, tolerance_percent: u32) -> u64 {
        let mean = self.mean();
        let tolerance = (mean * u64::from(tolerance_percent) / 100).max(1);
        self.own.sessions.saturating_sub(mean + tolerance)
    }
}

/// The result of one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Decision {
    pub state: State,
    /// How many clients to ask to reconnect before the next step.
    pub moves: u64,
}

impl Decision {
    fn hold(state: State) -> Self {
        Self { state, moves: 0 }
    }
}

/// One manager's decisions over time.
#[derive(Debug)]
pub(super) struct Planner {
    config: RebalanceConfig,
    /// The time of the last disturbance, from which the configured delay counts.
    disturbed_at: u32,
    other_manager_count: usize,
    seconds_since_scale_up: u32,
    attempt: Attempt,
    /// Why each failed attempt since the last scale-up has failed.
    failures: Vec<State>,
    pause: Option<Pause>,
}

#[derive(Clone, Copy, Debug)]
struct Pause {
    reason: State,
    until: u32,
}

impl Planner {
    pub(super) fn new(config: RebalanceConfig) -> Self {
        Self {
            config,
            disturbed_at: 0,
            other_manager_count: 0,
            seconds_since_scale_up: 0,
            attempt: Attempt::default(),
            failures: Vec::new(),
            pause: None,
        }
    }

    /// Records a drain, an upgrade or trouble at the routers. The delay begins again.
    pub(super) fn record_disturbance(&mut self, now: u32) {
        self.disturbed_at = now;
    }

    pub(super) fn record_outcome(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Moved => self.attempt.moved += 1,
            Outcome::Returned => self.attempt.returned += 1,
            Outcome::NotResumed => self.attempt.not_resumed += 1,
        }
    }

    pub(super) fn record_no_movable_sessions(&mut self, now: u32) {
        self.pause = Some(Pause { reason: State::NoMovableSessions, until: now + SEARCH_INTERVAL_SECONDS });
    }

    /// Decides how many clients to move in this step. A pause or a disturbance ends the current attempt.
    pub(super) fn step(&mut self, now: u32, cluster: &Cluster) -> Decision {
        self.track_membership(now, cluster);
        let excess = cluster.excess(self.config.tolerance_percent);
        let obstacle = self.obstacle(now);
        if obstacle.is_some() {
            self.attempt = Attempt::default();
        }
        if excess == 0 {
            return Decision::hold(State::Balanced);
        }
        if let Some(state) = obstacle {
            return Decision::hold(state);
        }
        match self.attempt.judge(now, cluster) {
            Verdict::Continue => Decision { state: State::Moving, moves: excess.min(self.moves_max(cluster.own)) },
            Verdict::AwaitReports => Decision::hold(State::Moving),
            Verdict::Ineffective => self.back_off(now, State::Ineffective, INEFFECTIVE_PAUSES),
            Verdict::NotResuming => self.back_off(now, State::NotResuming, NOT_RESUMING_PAUSES),
        }
    }

    /// Restarts the delay if a manager has joined or left. A new manager also ends any pause, and clears the earlier
    /// failures.
    fn track_membership(&mut self, now: u32, cluster: &Cluster) {
        let seconds = cluster.seconds_since_scale_up();
        // This time only grows, unless a manager has become ready. Late reports can lower it a little too.
        let is_scale_up = seconds.saturating_add(REPORT_LAG_SECONDS) < self.seconds_since_scale_up;
        if is_scale_up {
            self.failures.clear();
            self.pause = None;
        }
        if is_scale_up || cluster.others.len() != self.other_manager_count {
            self.record_disturbance(now);
        }
        self.seconds_since_scale_up = seconds;
        self.other_manager_count = cluster.others.len();
    }

    /// Why no client may be moved now: a pause, or a recent disturbance.
    fn obstacle(&self, now: u32) -> Option<State> {
        // The delay is at least two steps, because a new manager's reported age lags. Otherwise the streams of clients
        // that were just moved could seem older than the scale-up, and `rank` would move them again.
        let delay = self.config.delay_seconds.max(2 * STEP_SECONDS);
        if let Some(pause) = self.pause
            && now < pause.until
        {
            return Some(pause.reason);
        }
        let was_recently_disturbed = now - self.disturbed_at < delay;
        was_recently_disturbed.then_some(State::Waiting)
    }

    /// The most clients that one step may move: within the configured rate, a share of the sessions, and the window of
    /// clients that may be reconnecting at once.
    fn moves_max(&self, own: Load) -> u64 {
        let by_rate = u64::from(self.config.sessions_per_second) * u64::from(STEP_SECONDS);
        let by_share = (own.sessions * STEP_PERCENT_MAX).div_ceil(100);
        let by_window = (INITIAL_WINDOW + self.attempt.moved).saturating_sub(own.reconnecting);
        by_rate.min(by_share).min(by_window)
    }

    /// Pauses for the next duration in `pauses`. After the last one, the pause lasts until the next scale-up.
    fn back_off(&mut self, now: u32, reason: State, pauses: &[u32]) -> Decision {
        let earlier_failures = self.failures.iter().filter(|it| **it == reason).count();
        let until = pauses.get(earlier_failures).map_or(u32::MAX, |seconds| now + seconds);
        self.failures.push(reason);
        self.pause = Some(Pause { reason, until });
        Decision::hold(reason)
    }
}

/// The outcomes since the last pause.
#[derive(Debug, Default)]
struct Attempt {
    moved: u64,
    returned: u64,
    not_resumed: u64,
    check: Option<ProgressCheck>,
}

enum Verdict {
    Continue,
    /// Too few clients have arrived at the emptier managers, but their load reports may be late.
    AwaitReports,
    Ineffective,
    NotResuming,
}

impl Attempt {
    /// Decides from the outcomes so far whether moving more clients is worthwhile.
    fn judge(&mut self, now: u32, cluster: &Cluster) -> Verdict {
        let resumed = self.moved + self.returned;
        // More than a third of the clients have failed.
        if self.not_resumed >= NOT_RESUMED_MIN && 2 * self.not_resumed > resumed {
            return Verdict::NotResuming;
        }
        // A fair load balancer returns at most half of the clients to this manager. A sticky one needs this check of
        // its own, because new logins at the other managers would pass the progress check.
        if self.returned >= RETURNS_PER_MOVE_MAX * (self.moved + 1) {
            return Verdict::Ineffective;
        }
        self.check_progress(now, cluster, resumed)
    }

    /// Checks that enough of the `resumed` clients have arrived at the managers below the mean. Each passed check
    /// starts a new one.
    fn check_progress(&mut self, now: u32, cluster: &Cluster, resumed: u64) -> Verdict {
        let check = self.check.get_or_insert_with(|| ProgressCheck::new(cluster, resumed));
        let required = check.fair_arrivals(cluster, resumed) / ARRIVALS_PER_CHECK;
        if required == 0 {
            return Verdict::Continue;
        }
        if check.arrivals(cluster) >= required {
            *check = ProgressCheck::new(cluster, resumed);
            return Verdict::Continue;
        }
        let deadline = *check.deadline.get_or_insert(now + REPORT_LAG_SECONDS);
        if now < deadline { Verdict::AwaitReports } else { Verdict::Ineffective }
    }
}

/// Detects clients that only change places among the overloaded managers.
#[derive(Debug)]
struct ProgressCheck {
    /// The managers below the mean, with their load at the start of the check.
    targets: Vec<Load>,
    resumed_before: u64,
    /// When the missing arrivals must have been reported.
    deadline: Option<u32>,
}

impl ProgressCheck {
    fn new(cluster: &Cluster, resumed_before: u64) -> Self {
        let mean = cluster.mean();
        let targets = cluster.others_with_room().filter(|it| it.sessions < mean).copied().collect();
        Self { targets, resumed_before, deadline: None }
    }

    /// How many of this manager's clients a fair load balancer would have sent to the targets.
    fn fair_arrivals(&self, cluster: &Cluster, resumed: u64) -> u64 {
        (resumed - self.resumed_before) * self.targets.len() as u64 / (cluster.others.len() as u64 + 1)
    }

    /// How many sessions the targets have gained since the check began.
    fn arrivals(&self, cluster: &Cluster) -> u64 {
        let gain = |before: &Load| {
            let current = cluster.others.iter().find(|it| it.id == before.id)?;
            current.sessions.checked_sub(before.sessions)
        };
        self.targets.iter().filter_map(gain).sum()
    }
}

/// The order in which sessions are moved, lowest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    is_second_move: bool,
    disruption: Disruption,
    oldest_first: std::cmp::Reverse<u32>,
}

/// Ranks a session, or returns `None` if it must stay.
///
/// A stream that began after the last scale-up normally stays, because the load balancer could already have sent it to
/// the new manager. That covers the sessions that were moved, so no manager needs to know what the others have done.
/// The exception is the *second pass*, which starts `SECOND_PASS_SECONDS` after the scale-up. A resumed stream that
/// began before it may be moved once more.
pub(super) fn rank(candidate: Candidate, seconds_since_scale_up: u32) -> Option<Rank> {
    let Candidate { stream_seconds, was_resumed, disruption } = candidate;
    // A stream that is younger than the scale-up may result from an earlier move.
    let is_second_move = stream_seconds < seconds_since_scale_up;
    let seconds_since_second_pass = seconds_since_scale_up.checked_sub(SECOND_PASS_SECONDS);
    let is_in_second_pass = seconds_since_second_pass
        .is_some_and(|pass_seconds| was_resumed && stream_seconds > pass_seconds + REPORT_LAG_SECONDS);
    let rank = Rank { is_second_move, disruption, oldest_first: std::cmp::Reverse(stream_seconds) };
    (!is_second_move || is_in_second_pass).then_some(rank)
}

//! The metrics of rebalancing.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use vesta_telemetry::{Family, label_set};

/// What a manager's rebalancing is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// This manager is within the tolerance, or below the mean.
    Balanced,
    /// The cluster is changing or unhealthy, or was so until recently.
    Waiting,
    /// Clients are being asked to reconnect.
    Moving,
    /// This manager has too many sessions, but none of them may be moved now.
    NoMovableSessions,
    /// The load balancer does not send the clients to the managers below the mean.
    Ineffective,
    /// Too many clients have failed to resume, so rebalancing is paused.
    NotResuming,
}

impl State {
    pub(crate) const ALL: [Self; 6] =
        [Self::Balanced, Self::Waiting, Self::Moving, Self::NoMovableSessions, Self::Ineffective, Self::NotResuming];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Balanced => "balanced",
            Self::Waiting => "waiting",
            Self::Moving => "moving",
            Self::NoMovableSessions => "no_movable_sessions",
            Self::Ineffective => "ineffective",
            Self::NotResuming => "not_resuming",
        }
    }
}

/// What became of a client that was asked to reconnect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It resumed at another manager.
    Moved,
    /// It resumed at this manager.
    Returned,
    /// Its session has ended, or it has not resumed in time.
    NotResumed,
}

impl Outcome {
    pub(crate) const ALL: [Self; 3] = [Self::Moved, Self::Returned, Self::NotResumed];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Moved => "moved",
            Self::Returned => "returned",
            Self::NotResumed => "not_resumed",
        }
    }
}

label_set! {
    struct OutcomeLabels {
        outcome: &'static str = Outcome::ALL.map(Outcome::name),
    }
    struct StateLabels {
        state: &'static str = State::ALL.map(State::name),
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct RebalanceMetrics {
    outcomes: Family<OutcomeLabels, Counter>,
    states: Family<StateLabels, Gauge>,
}

impl RebalanceMetrics {
    pub(crate) fn register(&self, registry: &mut Registry) {
        let help =
            "Clients that were asked to reconnect to even out the load, by outcome: moved, returned or not_resumed";
        registry.register("vesta_rebalance_sessions", help, self.outcomes.clone());
        let help = "1 for the current state of this connection manager's rebalancing. All are 0 if it is off";
        registry.register("vesta_rebalance_state", help, self.states.clone());
    }

    pub(crate) fn record_outcome(&self, outcome: Outcome) {
        self.outcomes.get_or_create(&OutcomeLabels { outcome: outcome.name() }).inc();
    }

    pub(crate) fn set_state(&self, current: State) {
        for state in State::ALL {
            self.states.get_or_create(&StateLabels { state: state.name() }).set(i64::from(state == current));
        }
    }
}

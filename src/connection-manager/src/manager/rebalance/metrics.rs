//! The metrics of rebalancing.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use vesta_telemetry::{Family, label_set};

use super::plan::{Outcome, State};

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

    pub(super) fn record_outcome(&self, outcome: Outcome) {
        self.outcomes.get_or_create(&OutcomeLabels { outcome: outcome.name() }).inc();
    }

    pub(super) fn set_state(&self, current: State) {
        for state in State::ALL {
            self.states.get_or_create(&StateLabels { state: state.name() }).set(i64::from(state == current));
        }
    }
}

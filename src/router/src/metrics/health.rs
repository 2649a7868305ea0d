//! The gauges of the cluster's health, which `sampler` sets.

use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use vesta_telemetry::GaugeFamily;

#[derive(Debug, Default)]
pub(crate) struct HealthGauges {
    pub(crate) shards: Gauge,
    pub(crate) leaderless_shards: Gauge,
    pub(crate) shards_at_risk: Gauge,
    pub(crate) members: GaugeFamily<[(&'static str, &'static str); 1]>,
    pub(crate) desired_members: Gauge,
    pub(crate) apply_lag: Gauge,
    pub(crate) entities: GaugeFamily<[(&'static str, String); 1]>,
    pub(crate) records: GaugeFamily<[(&'static str, String); 1]>,
}

impl HealthGauges {
    pub(super) fn register(&self, registry: &mut Registry) {
        let gauges = [
            ("vesta_cluster_shards", "Shards in the cluster", &self.shards),
            (
                "vesta_cluster_leaderless_shards",
                "Shards for which this router knows no working leader",
                &self.leaderless_shards,
            ),
            (
                "vesta_cluster_shards_at_risk",
                "Shards with an unreachable voter that would lose their quorum if another voter failed",
                &self.shards_at_risk,
            ),
            (
                "vesta_cluster_desired_members",
                "The configured number of routers, or their actual number if none is set",
                &self.desired_members,
            ),
            (
                "vesta_raft_apply_lag_entries",
                "Log entries not yet applied, in this router's most delayed replica",
                &self.apply_lag,
            ),
        ];
        gauges.into_iter().for_each(|(name, help, gauge)| registry.register(name, help, gauge.clone()));
        let help = "A service's entities that have records, such as occupied group chats, in the shards that this router leads";
        registry.register("vesta_service_entities", help, self.entities.clone());
        registry.register(
            "vesta_service_records",
            "The records of those entities, such as occupants",
            self.records.clone(),
        );
        self.set_members(0, 0, 0);
        let help = "Routers as this router sees them: reachable, unreachable, or leaving the cluster";
        registry.register("vesta_cluster_members", help, self.members.clone());
    }

    pub(crate) fn set_members(&self, reachable: usize, unreachable: usize, leaving: usize) {
        for (state, count) in [("reachable", reachable), ("unreachable", unreachable), ("leaving", leaving)] {
            self.members.get_or_create(&[("state", state)]).set(count as i64);
        }
    }
}

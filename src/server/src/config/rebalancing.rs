//! The `[rebalancing]` table of the configuration file.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_connection_manager::RebalanceConfig;

use super::quantity::Period;

/// Moving sessions to new connection managers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Rebalancing {
    /// Lets a connection manager with more sessions than the others ask resumable clients to reconnect. It needs a load
    /// balancer that spreads connections without affinity. `vesta serve` ignores it.
    pub enabled: bool,
    /// How far a connection manager's sessions may exceed the mean, in percent.
    pub tolerance_percent: u32,
    /// The most clients that one connection manager asks to reconnect per second. It also keeps to about 1% of its
    /// sessions per second.
    pub sessions_per_second: u32,
    /// How long the cluster must have been healthy and unchanged before clients are moved. At least 4 s is used.
    pub delay: Period,
}

impl Default for Rebalancing {
    fn default() -> Self {
        Self { enabled: false, tolerance_percent: 5, sessions_per_second: 100, delay: Period::from_secs(30) }
    }
}

impl Rebalancing {
    /// The connection manager's settings. `None` if rebalancing is off.
    pub(crate) fn manager_config(&self) -> Option<RebalanceConfig> {
        self.enabled.then(|| RebalanceConfig {
            tolerance_percent: self.tolerance_percent,
            sessions_per_second: self.sessions_per_second,
            delay_seconds: u32::try_from(self.delay.0.as_secs()).unwrap_or(u32::MAX),
        })
    }
}

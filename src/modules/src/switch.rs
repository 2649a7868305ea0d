//! The configuration of a module whose only setting is whether it is enabled.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A module's switch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Switch {
    /// Enables the module. While it is disabled, its requests get `service-unavailable`.
    pub enabled: bool,
}

impl Default for Switch {
    fn default() -> Self {
        Self { enabled: true }
    }
}

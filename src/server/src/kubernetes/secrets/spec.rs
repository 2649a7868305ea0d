//! The Secrets that the chart asks for. `_secrets.tpl` renders this as JSON.

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use serde::Deserialize;
use vesta_wire::tls::Role;

/// The Secrets of one release.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Spec {
    /// Labels and annotations, by Secret.
    pub(super) metadata: BTreeMap<String, Metadata>,
    /// Secrets with a random password.
    pub(super) passwords: Vec<String>,
    /// The domain of a self-signed certificate, by Secret.
    pub(super) domains: BTreeMap<String, String>,
    pub(super) internal_tls: Option<InternalTls>,
    /// A ConfigMap that is applied together with the Job, so its resource version precedes any pruning.
    pub(super) marker: Option<String>,
}

impl std::str::FromStr for Spec {
    type Err = serde_json::Error;

    fn from_str(json: &str) -> Result<Self, Self::Err> {
        serde_json::from_str(json)
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Metadata {
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
}

/// The chart's values of the same names, and the names of the Secrets.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct InternalTls {
    pub days: NonZeroU16,
    pub rotation: i64,
    pub ca_generation: u64,
    pub ca: String,
    /// Secrets by role.
    pub roles: BTreeMap<String, String>,
    /// Selects the pods that may connect to each other.
    pub pod_selector: String,
}

impl InternalTls {
    pub fn role_secrets(&self) -> impl Iterator<Item = (Role, &String)> {
        Role::ALL.into_iter().filter_map(|role| Some((role, self.roles.get(role.name())?)))
    }
}

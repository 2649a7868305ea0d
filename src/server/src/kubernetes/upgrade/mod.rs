//! Prepares a release's workloads for the changes that Kubernetes would otherwise refuse.
//!
//! | file | subject |
//! |---|---|
//! | `replicas` | who owns a workload's replica count |
//! | `volumes` | a StatefulSet's claims and their immutable templates |

mod replicas;
mod volumes;

use serde::Deserialize;
use serde_json::Value;

use super::{Api, ApiError, Kind};

const DEPLOYMENT: Kind = Kind { group: "apis/apps/v1", plural: "deployments" };
const STATEFUL_SET: Kind = Kind { group: "apis/apps/v1", plural: "statefulsets" };
const AUTOSCALER: Kind = Kind { group: "apis/autoscaling/v2", plural: "horizontalpodautoscalers" };

/// The parts of the new manifests that need preparation.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    workloads: Vec<Workload>,
    /// KEDA refuses a ScaledObject while this autoscaler exists, and Helm would delete it only afterwards.
    replaced_autoscaler: Option<String>,
}

/// A Deployment or StatefulSet as the new manifests describe it.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Workload {
    kind: String,
    name: String,
    selector: Value,
    #[serde(default)]
    replicas: u32,
    #[serde(default)]
    volume_claim_templates: Vec<Value>,
}

impl Workload {
    fn kind(&self) -> Kind {
        if self.kind == "StatefulSet" { STATEFUL_SET } else { DEPLOYMENT }
    }

    /// An error that names this workload. `reason` continues the sentence.
    fn refusal(&self, reason: &str) -> ApiError {
        ApiError(format!("the {} {} {reason}", self.kind, self.name))
    }
}

impl Plan {
    /// Prepares the workloads that exist, and returns warnings. Changes nothing if one of them cannot be upgraded.
    pub async fn run(&self, api: &Api) -> Result<Vec<String>, ApiError> {
        // Check every workload before the first change.
        let mut existing = Vec::new();
        for workload in &self.workloads {
            let Some(live) = api.get(workload.kind(), &workload.name).await? else { continue };
            if live["spec"]["selector"] != workload.selector {
                return Err(workload.refusal("cannot change its selector. Restore nameOverride, or uninstall first"));
            }
            volumes::check(workload, &live)?;
            volumes::validate_replacement(api, workload, &live).await?;
            existing.push((workload, live));
        }
        if let Some(name) = &self.replaced_autoscaler {
            api.delete(AUTOSCALER, name, "Background").await?;
        }
        let mut warnings = Vec::new();
        for (workload, live) in existing {
            warnings.extend(volumes::expand_claims(api, workload).await?);
            volumes::replace_templates(api, workload, &live).await?;
            replicas::release(api, workload).await?;
        }
        Ok(warnings)
    }
}

//! Leaves `spec.replicas` without an owner.
//!
//! The next apply can then set the count without a conflict with `kubectl scale` or an autoscaler. It can also omit the
//! count, which would otherwise reset it to 1.

use serde_json::{Value, json};

use super::Workload;
use crate::kubernetes::{Api, ApiError};

/// Where a client-side apply records the fields that it owns.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// A patch conflicts if a controller has updated the workload's status meanwhile, so it is retried.
const ATTEMPTS_MAX: u32 = 10;

/// Removes all owners of the workload's `spec.replicas`.
pub(super) async fn release(api: &Api, workload: &Workload) -> Result<(), ApiError> {
    for _ in 0..ATTEMPTS_MAX {
        let live = api.get(workload.kind(), &workload.name).await?;
        let Some(patch) = live.and_then(|live| release_patch(&live["metadata"])) else { return Ok(()) };
        match api.patch(workload.kind(), &workload.name, &patch).await {
            Err(error) if error.is_conflict() => {}
            outcome => return outcome.map(drop),
        }
    }
    Err(workload.refusal("keeps changing. Try again"))
}

/// The patch that removes the count's owners, if it has any.
fn release_patch(metadata: &Value) -> Option<Value> {
    let mut released = metadata.clone();
    if let Some(owners) = released.get_mut("managedFields").and_then(Value::as_array_mut) {
        for owner in owners.iter_mut() {
            remove(owner, "/fieldsV1/f:spec", "f:replicas");
        }
        // An empty set of fields would mean the ownership of `spec` itself.
        owners.retain(|owner| owner["fieldsV1"] != json!({ "f:spec": {} }));
    }
    if let Some(text) = metadata["annotations"][LAST_APPLIED].as_str()
        && let Ok(mut applied) = serde_json::from_str::<Value>(text)
        && remove(&mut applied, "/spec", "replicas").is_some()
    {
        released["annotations"][LAST_APPLIED] = applied.to_string().into();
    }
    if released == *metadata { None } else { Some(json!({ "metadata": released })) }
}

/// Removes and returns `key` of the object at the JSON pointer `parent`.
fn remove(object: &mut Value, parent: &str, key: &str) -> Option<Value> {
    object.pointer_mut(parent)?.as_object_mut()?.remove(key)
}

//! Expands a StatefulSet's claims, and recreates it around its running pods if its claim templates change. No claim is
//! deleted.

use std::time::Duration;

use serde_json::{Value, json};

use super::{STATEFUL_SET, Workload};
use crate::kubernetes::{Api, ApiError, Kind};

const CLAIM: Kind = Kind { group: "api/v1", plural: "persistentvolumeclaims" };
const DELETION_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The fields of a claim template that are compared, beside its size. The API server adds defaults for others.
const COMPARED_FIELDS: [&str; 5] =
    ["/metadata/name", "/metadata/labels", "/metadata/annotations", "/spec/storageClassName", "/spec/accessModes"];

/// How the new claim templates differ from the current ones.
#[derive(Debug, PartialEq, Eq)]
enum Change {
    None,
    Edited,
    Added,
    Removed,
}

/// Compares the workload's new claim templates with those of the `live` StatefulSet.
fn change(workload: &Workload, live: &Value) -> Change {
    let old = live["spec"]["volumeClaimTemplates"].as_array().map_or(&[][..], Vec::as_slice);
    let new = &workload.volume_claim_templates;
    let is_same = |(old, new): (&Value, &Value)| {
        bytes(size(old)) == bytes(size(new))
            && COMPARED_FIELDS.iter().all(|field| old.pointer(field) == new.pointer(field))
    };
    if new.len() > old.len() {
        Change::Added
    } else if new.len() < old.len() {
        Change::Removed
    } else if old.iter().zip(new).all(is_same) {
        Change::None
    } else {
        Change::Edited
    }
}

/// Refuses the changes that would be unsafe.
pub(super) fn check(workload: &Workload, live: &Value) -> Result<(), ApiError> {
    if let Some(wrong) = workload.volume_claim_templates.iter().map(size).find(|size| bytes(size).is_none()) {
        return Err(workload.refusal(&format!("cannot have volumes of {wrong:?}. Set a size such as 10Gi")));
    }
    let replicas = live["spec"]["replicas"].as_u64();
    match change(workload, live) {
        Change::None => Ok(()),
        Change::Added if replicas > Some(1) => Err(workload.refusal(
            "cannot add volumes to its running pods. Delete it with --cascade=orphan, upgrade, \
             and then delete its pods one at a time, beginning with number 0",
        )),
        // A surplus router stops handing over its shards when its StatefulSet is gone.
        _ if live["status"]["replicas"].as_u64() > replicas => {
            Err(workload.refusal("is scaling down. Change its volumes when the surplus pods are gone"))
        }
        _ => Ok(()),
    }
}

/// Lets the API server validate the replacement before the StatefulSet is deleted. The dry run uses another name,
/// because under the StatefulSet's own name it would be a forbidden update.
pub(super) async fn validate_replacement(api: &Api, workload: &Workload, live: &Value) -> Result<(), ApiError> {
    if matches!(change(workload, live), Change::None | Change::Removed) {
        return Ok(());
    }
    let name = format!("{}-check", workload.name);
    match api.dry_run(STATEFUL_SET, &name, &replacement(&name, workload, live)).await {
        // A quota is checked last, and the deletion will make room.
        Err(error) if error.0.contains("exceeded quota") => Ok(()),
        outcome => outcome.map_err(|error| workload.refusal(&format!("cannot have these volumes: {error}"))),
    }
}

/// Expands the claims that are too small. Returns a warning for each claim that still differs from its template.
pub(super) async fn expand_claims(api: &Api, workload: &Workload) -> Result<Vec<String>, ApiError> {
    let mut warnings = Vec::new();
    for template in &workload.volume_claim_templates {
        let volume = template["metadata"]["name"].as_str().unwrap_or_default();
        for ordinal in 0..workload.replicas {
            let name = format!("{volume}-{}-{ordinal}", workload.name);
            let Some(claim) = api.get(CLAIM, &name).await? else { continue };
            if let Err(reason) = expand(api, &name, &claim, size(template)).await {
                warnings.push(format!("the claim {name} keeps its data and its size of {}: {reason}", size(&claim)));
            }
            let class = &template["spec"]["storageClassName"];
            if !class.is_null() && *class != claim["spec"]["storageClassName"] {
                warnings.push(format!(
                    "the claim {name} keeps its data and its storage class: only new claims get {class}"
                ));
            }
        }
    }
    Ok(warnings)
}

/// Raises a claim to the size `wanted`. The error says why the claim keeps another size.
async fn expand(api: &Api, name: &str, claim: &Value, wanted: &str) -> Result<(), String> {
    if bytes(wanted) < bytes(size(claim)) {
        return Err(format!("a volume cannot shrink, so only new claims get {wanted}"));
    }
    if bytes(wanted) > bytes(size(claim)) {
        let patch = json!({ "spec": { "resources": { "requests": { "storage": wanted } } } });
        api.patch(CLAIM, name, &patch).await.map_err(|error| format!("it cannot be expanded to {wanted} ({error})"))?;
    }
    Ok(())
}

/// Deletes the StatefulSet if its claim templates change, and recreates it if they are only edited. If a volume is
/// added or removed, the pod template changes too, so the upgrade itself creates the new StatefulSet.
pub(super) async fn replace_templates(api: &Api, workload: &Workload, live: &Value) -> Result<(), ApiError> {
    match change(workload, live) {
        Change::None => Ok(()),
        // The pods are deleted too, because a StatefulSet never replaces an adopted pod that lacks one of its volumes.
        Change::Added => delete(api, workload, live, "Background").await,
        Change::Removed => delete(api, workload, live, "Orphan").await,
        Change::Edited => {
            delete(api, workload, live, "Orphan").await?;
            recreate(api, workload, live).await
        }
    }
}

/// Deletes the StatefulSet, and waits until it is gone.
async fn delete(api: &Api, workload: &Workload, live: &Value, propagation: &str) -> Result<(), ApiError> {
    api.delete(STATEFUL_SET, &workload.name, propagation).await?;
    let is_old = |set: Value| set["metadata"]["uid"] == live["metadata"]["uid"];
    let deletion = async {
        while api.get(STATEFUL_SET, &workload.name).await?.is_some_and(is_old) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    };
    let outcome = tokio::time::timeout(DELETION_TIMEOUT, deletion).await;
    outcome.map_err(|_| workload.refusal("is still being deleted. Check its finalizers, and upgrade again"))?
}

/// The live StatefulSet with the new claim templates.
fn replacement(name: &str, workload: &Workload, live: &Value) -> Value {
    let old = &live["metadata"];
    let metadata = json!({ "name": name, "labels": old["labels"], "annotations": old["annotations"] });
    let mut set = json!({ "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": live["spec"] });
    set["spec"]["volumeClaimTemplates"] = json!(workload.volume_claim_templates);
    set
}

/// Creates the deleted StatefulSet again, with the new claim templates.
async fn recreate(api: &Api, workload: &Workload, live: &Value) -> Result<(), ApiError> {
    api.apply(STATEFUL_SET, &workload.name, &replacement(&workload.name, workload, live)).await?;
    // Return the fields to their owners, whose next apply would otherwise conflict.
    let owners = json!({ "metadata": { "managedFields": live["metadata"]["managedFields"] } });
    api.patch(STATEFUL_SET, &workload.name, &owners).await.map(drop)
}

/// The storage that a claim or a claim template requests, such as `10Gi`.
fn size(claim: &Value) -> &str {
    claim["spec"]["resources"]["requests"]["storage"].as_str().unwrap_or_default()
}

/// Parses a positive Kubernetes quantity. The API server rewrites `1.5Gi` as `1536Mi`, and `0.1Gi` in thousandths of a
/// byte.
fn bytes(quantity: &str) -> Option<u64> {
    let number = quantity.trim_end_matches(char::is_alphabetic);
    let unit = &quantity[number.len()..];
    let total = (number.parse::<f64>().ok()? * bytes_per_unit(unit)?).round() as u64;
    if total > 0 { Some(total) } else { None }
}

/// The factor that a quantity's suffix stands for.
fn bytes_per_unit(unit: &str) -> Option<f64> {
    Some(match unit {
        "m" => 0.001,
        "" => 1.0,
        "k" => 1e3,
        "M" => 1e6,
        "G" => 1e9,
        "T" => 1e12,
        "P" => 1e15,
        "E" => 1e18,
        "Ki" => 1024.0,
        "Mi" => 1024_f64.powi(2),
        "Gi" => 1024_f64.powi(3),
        "Ti" => 1024_f64.powi(4),
        "Pi" => 1024_f64.powi(5),
        "Ei" => 1024_f64.powi(6),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_equals_its_canonical_form() {
        for (typed, canonical) in [("1.5Gi", "1536Mi"), ("0.1Gi", "107374182400m"), ("2e9", "2G"), ("1000", "1k")] {
            assert_eq!(bytes(typed).unwrap(), bytes(canonical).unwrap());
        }
        for wrong in ["", "5GB", "5 Gi", "0", "-1Gi"] {
            assert_eq!(bytes(wrong), None, "{wrong}");
        }
    }
}

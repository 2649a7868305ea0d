//! The few calls that Vesta makes to the Kubernetes API, as the service account of its pod.

mod objects;
pub mod secrets;
mod trust;
pub(crate) mod upgrade;

use std::net::IpAddr;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, Method, RequestBuilder, StatusCode, Url};
use serde_json::{Value, json};

pub use self::objects::Kind;

const SERVICE_ACCOUNT_DIRECTORY: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// A failed Kubernetes API call, with a message for the operator.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("Kubernetes API: {0}")]
pub struct ApiError(String);

impl ApiError {
    /// Whether another client has created or changed the object first.
    pub fn is_conflict(&self) -> bool {
        self.0.starts_with(StatusCode::CONFLICT.as_str())
    }
}

/// Whether this process runs in a pod.
pub fn is_running_in_pod() -> bool {
    std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
}

/// A client for the pod's own cluster and namespace.
#[derive(Clone)]
pub struct Api {
    client: Client,
    base_url: Url,
    namespace: String,
}

impl Api {
    /// Reads the pod's service account. Makes no request yet.
    pub fn in_cluster() -> Result<Self, ApiError> {
        let variable =
            |name| std::env::var(name).map_err(|_| ApiError(format!("{name} is not set, so this is not a pod")));
        let host = variable("KUBERNETES_SERVICE_HOST")?;
        let port = variable("KUBERNETES_SERVICE_PORT")?;
        let host = if host.parse().is_ok_and(|ip: IpAddr| ip.is_ipv6()) { format!("[{host}]") } else { host };
        let base_url = Url::parse(&format!("https://{host}:{port}")).map_err(error_with_causes)?;
        let tls = trust::client_config(read_service_account_file("ca.crt")?.as_bytes()).map_err(ApiError)?;
        let client = Client::builder()
            .tls_backend_preconfigured(tls)
            .no_proxy()
            .timeout(REQUEST_TIMEOUT)
            .build()
            .map_err(error_with_causes)?;
        Ok(Self { client, base_url, namespace: read_service_account_file("namespace")?.trim().to_owned() })
    }

    /// The ordinals that a StatefulSet should have pods for. Empty if it is scaled to zero or deleted.
    pub async fn desired_ordinals(&self, statefulset: &str) -> Result<Range<u64>, ApiError> {
        let path = ["apis", "apps", "v1", "namespaces", &self.namespace, "statefulsets", statefulset];
        let Some(set) = self.send(self.request(Method::GET, &path)?).await? else { return Ok(0..0) };
        let is_being_deleted = !set["metadata"]["deletionTimestamp"].is_null();
        if is_being_deleted {
            return Ok(0..0);
        }
        let first = set["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
        let replicas =
            set["spec"]["replicas"].as_u64().ok_or_else(|| ApiError("the StatefulSet has no spec.replicas".into()))?;
        Ok(first..first.saturating_add(replicas))
    }

    /// A node's zone label, if it has one.
    pub async fn zone_of(&self, node: &str) -> Result<Option<String>, ApiError> {
        let found = self.send(self.request(Method::GET, &["api", "v1", "nodes", node])?).await?;
        let found = found.ok_or_else(|| ApiError(format!("there is no node {node:?}")))?;
        Ok(found["metadata"]["labels"]["topology.kubernetes.io/zone"].as_str().map(str::to_owned))
    }

    /// Sets a pod's deletion cost. A ReplicaSet that scales down deletes the cheapest pod.
    pub async fn set_deletion_cost(&self, pod: &str, cost: usize) -> Result<(), ApiError> {
        let patch = json!({ "metadata": { "annotations": { "controller.kubernetes.io/pod-deletion-cost": cost.to_string() } } });
        let request = self.pod_request(Method::PATCH, pod)?.header(CONTENT_TYPE, "application/merge-patch+json");
        self.send_pod_request(pod, request.body(patch.to_string())).await
    }

    /// Deletes a pod, with its grace period.
    pub async fn delete_pod(&self, pod: &str) -> Result<(), ApiError> {
        self.send_pod_request(pod, self.pod_request(Method::DELETE, pod)?).await
    }

    fn pod_request(&self, method: Method, pod: &str) -> Result<RequestBuilder, ApiError> {
        self.request(method, &["api", "v1", "namespaces", &self.namespace, "pods", pod])
    }

    async fn send_pod_request(&self, pod: &str, request: RequestBuilder) -> Result<(), ApiError> {
        self.send(request).await?.map(drop).ok_or_else(|| ApiError(format!("there is no pod {pod:?}")))
    }

    fn request(&self, method: Method, path: &[&str]) -> Result<RequestBuilder, ApiError> {
        let mut url = self.base_url.clone();
        url.path_segments_mut().expect("an https URL has a path").pop_if_empty().extend(path);
        // Read the token for each request, because the kubelet rotates it.
        Ok(self.client.request(method, url).bearer_auth(read_service_account_file("token")?.trim()))
    }

    /// Sends a request and returns the JSON response, or `None` for status 404.
    async fn send(&self, request: RequestBuilder) -> Result<Option<Value>, ApiError> {
        let response = request.send().await.map_err(error_with_causes)?;
        let status = response.status();
        let body = response.json::<Value>().await;
        if status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        if !status.is_success() {
            let details = body.unwrap_or_default();
            let message = details["message"].as_str().unwrap_or("no details");
            return Err(ApiError(format!("{status}: {message}")));
        }
        body.map(Some).map_err(error_with_causes)
    }
}

fn read_service_account_file(name: &str) -> Result<String, ApiError> {
    let path = Path::new(SERVICE_ACCOUNT_DIRECTORY).join(name);
    std::fs::read_to_string(&path).map_err(|error| ApiError(format!("cannot read {}: {error}", path.display())))
}

/// Formats an error with its chain of causes, which reqwest omits from its own message.
fn error_with_causes(error: impl std::error::Error + 'static) -> ApiError {
    let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source());
    ApiError(causes.map(ToString::to_string).collect::<Vec<_>>().join(": "))
}

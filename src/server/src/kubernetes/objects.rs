//! The API's verbs, for objects of any kind in the pod's namespace.

use std::time::Duration;

use reqwest::header::CONTENT_TYPE;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::{Api, ApiError};

/// The timeout of these requests. It exceeds the client's default, because admission webhooks can delay a write.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A kind of namespaced object.
#[derive(Debug, Clone, Copy)]
pub struct Kind {
    /// The path of its API group and version, such as `apis/apps/v1`.
    pub group: &'static str,
    /// Its plural name, as in RBAC rules.
    pub plural: &'static str,
}

impl Kind {
    /// ConfigMaps.
    pub const CONFIG_MAP: Self = Self { group: "api/v1", plural: "configmaps" };
    /// Pods.
    pub const POD: Self = Self { group: "api/v1", plural: "pods" };
    /// Secrets.
    pub const SECRET: Self = Self { group: "api/v1", plural: "secrets" };
}

impl Api {
    /// Reads an object, if it exists.
    pub async fn get(&self, kind: Kind, name: &str) -> Result<Option<Value>, ApiError> {
        self.send(self.object_request(Method::GET, kind, Some(name))?).await
    }

    /// Lists the objects that match a label selector.
    pub async fn list(&self, kind: Kind, selector: &str) -> Result<Vec<Value>, ApiError> {
        self.list_with_query(kind, &[("labelSelector", selector)]).await
    }

    /// Reads an object as it was at an earlier resource version. By default, Kubernetes keeps five minutes of history.
    pub async fn get_at(&self, kind: Kind, name: &str, version: &str) -> Result<Option<Value>, ApiError> {
        let selector = format!("metadata.name={name}");
        let query = [("fieldSelector", &*selector), ("resourceVersion", version), ("resourceVersionMatch", "Exact")];
        Ok(self.list_with_query(kind, &query).await?.pop())
    }

    async fn list_with_query(&self, kind: Kind, query: &[(&str, &str)]) -> Result<Vec<Value>, ApiError> {
        let mut request = self.object_request(Method::GET, kind, None)?.build().map_err(super::error_with_causes)?;
        request.url_mut().query_pairs_mut().extend_pairs(query);
        let list = self.send(RequestBuilder::from_parts(self.client.clone(), request)).await?;
        let items = list.and_then(|list| list["items"].as_array().cloned());
        items.ok_or_else(|| ApiError(format!("cannot list {}", kind.plural)))
    }

    /// Creates or updates an object by server-side apply, which RBAC can limit to one name.
    pub async fn apply(&self, kind: Kind, name: &str, object: &Value) -> Result<(), ApiError> {
        self.apply_with_query(kind, name, object, "fieldManager=vesta").await
    }

    /// Fails if [`Self::apply`] would, and stores nothing.
    pub async fn dry_run(&self, kind: Kind, name: &str, object: &Value) -> Result<(), ApiError> {
        self.apply_with_query(kind, name, object, "fieldManager=vesta&dryRun=All").await
    }

    async fn apply_with_query(&self, kind: Kind, name: &str, object: &Value, query: &str) -> Result<(), ApiError> {
        let request = self.object_request(Method::PATCH, kind, Some(name))?;
        let request = request.header(CONTENT_TYPE, "application/apply-patch+yaml").body(object.to_string());
        let mut request = request.build().map_err(super::error_with_causes)?;
        request.url_mut().set_query(Some(query));
        self.send(RequestBuilder::from_parts(self.client.clone(), request)).await.map(drop)
    }

    /// Applies a JSON merge patch to an object, if it exists. An outdated `metadata.resourceVersion` in the patch is a
    /// conflict.
    pub async fn patch(&self, kind: Kind, name: &str, patch: &Value) -> Result<Option<Value>, ApiError> {
        let request = self.object_request(Method::PATCH, kind, Some(name))?;
        self.send(request.header(CONTENT_TYPE, "application/merge-patch+json").body(patch.to_string())).await
    }

    /// Deletes an object, if it exists. `propagation` is `Background`, `Foreground` or `Orphan`.
    pub async fn delete(&self, kind: Kind, name: &str, propagation: &str) -> Result<(), ApiError> {
        let request = self.object_request(Method::DELETE, kind, Some(name))?;
        self.send(request.json(&json!({ "propagationPolicy": propagation }))).await.map(drop)
    }

    /// Builds a request for the object `name`, or without a name for the collection of its kind.
    pub(super) fn object_request(
        &self,
        method: Method,
        kind: Kind,
        name: Option<&str>,
    ) -> Result<RequestBuilder, ApiError> {
        let mut path: Vec<_> = kind.group.split('/').collect();
        path.extend(["namespaces", &self.namespace, kind.plural]);
        path.extend(name);
        Ok(self.request(method, &path)?.timeout(TIMEOUT))
    }
}

//! A local copy of a Secret, which is written back only if the original is unchanged.

use base64::prelude::{BASE64_STANDARD, Engine};
use reqwest::Method;
use reqwest::header::USER_AGENT;
use serde_json::{Value, json};
use vesta_wire::tls::PemCertificateAndKey;

use super::SecretsError;
use super::certificate::{self, Certificate};
use super::spec::Metadata;
use crate::kubernetes::{Api, ApiError, Kind};

/// The Secret's key for the certificates of the trusted CAs.
pub(super) const TRUSTED: &str = "ca.crt";
/// The Secret's key for its own certificate chain.
pub(super) const CERTIFICATE: &str = "tls.crt";
const KEY: &str = "tls.key";

/// The field manager of ordinary writes. It is Helm's, because older charts render these Secrets, and Helm 4 refuses to
/// roll back to such a chart if another field manager has changed a field.
const FIELD_MANAGER: &str = "helm";
/// The field manager that changes a CA. Helm 4 then refuses to restore the old CA, which the pods distrust and whose
/// key may be stolen.
const CA_FIELD_MANAGER: &str = "vesta-ca-replacement";
/// The label that makes an object subject to `kubectl apply --prune --applyset`.
const APPLY_SET: &str = "applyset.kubernetes.io/part-of";
/// The annotation that makes an object subject to `kubectl apply --prune`. It holds a copy of a Secret's data.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

#[derive(Clone)]
pub(super) struct Secret {
    pub name: String,
    pub object: Value,
    /// The name under which Kubernetes records the ownership of the fields that the next write changes.
    field_manager: &'static str,
}

impl Secret {
    /// A Secret that does not exist yet.
    pub fn missing(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            object: json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name } }),
            field_manager: FIELD_MANAGER,
        }
    }

    pub async fn read(api: &Api, name: &str) -> Result<Self, ApiError> {
        let found = api.get(Kind::SECRET, name).await?;
        let mut secret = Self::missing(name);
        if let Some(object) = found {
            secret.object = object;
        }
        Ok(secret)
    }

    /// A new Secret with the content that this one had at an earlier resource version, if it existed then.
    pub async fn recover(api: &Api, name: &str, version: &str) -> Result<Option<Self>, ApiError> {
        let Some(mut earlier) = api.get_at(Kind::SECRET, name, version).await? else { return Ok(None) };
        let mut secret = Self::missing(name);
        for field in ["type", "data"] {
            secret.object[field] = earlier[field].take();
        }
        secret.object["metadata"]["annotations"] = earlier["metadata"]["annotations"].take();
        Ok(Some(secret))
    }

    /// Fails with a conflict if the Secret has been created or changed since it was read.
    pub async fn write(&self, api: &Api) -> Result<(), ApiError> {
        let request = if self.exists() {
            api.object_request(Method::PUT, Kind::SECRET, Some(&self.name))?
        } else {
            api.object_request(Method::POST, Kind::SECRET, None)?
        };
        // The API server takes the field manager from the user agent.
        let written = api.send(request.header(USER_AGENT, self.field_manager).json(&self.object)).await?;
        written
            .map(drop)
            .ok_or_else(|| ApiError(format!("the Secret {} has just been deleted; run this again", self.name)))
    }

    /// Keeps `helm rollback` from undoing the changes of the next write.
    pub fn protect_from_rollback(&mut self) {
        if self.exists() {
            self.field_manager = CA_FIELD_MANAGER;
        }
    }

    pub fn exists(&self) -> bool {
        self.object["metadata"]["resourceVersion"].is_string()
    }

    /// A key's content. Empty if it is missing or not text.
    fn text(&self, key: &str) -> String {
        let bytes = self.object["data"][key].as_str().and_then(|encoded| BASE64_STANDARD.decode(encoded).ok());
        bytes.and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_default()
    }

    pub fn set(&mut self, key: &str, text: &str) {
        self.object["data"][key] = BASE64_STANDARD.encode(text).into();
    }

    pub fn certificates(&self, key: &str) -> Vec<Certificate> {
        certificate::from_pem(&self.text(key))
    }

    pub fn pair(&self) -> PemCertificateAndKey {
        PemCertificateAndKey { certificate: self.text(CERTIFICATE), key: self.text(KEY) }
    }

    pub fn set_pair(&mut self, pair: &PemCertificateAndKey) {
        if !self.exists() {
            self.object["type"] = "kubernetes.io/tls".into();
        }
        self.set(CERTIFICATE, &pair.certificate);
        self.set(KEY, &pair.key);
    }

    /// An annotation's value. Empty if it is missing.
    pub fn annotation(&self, name: &str) -> &str {
        self.object["metadata"]["annotations"][name].as_str().unwrap_or_default()
    }

    pub fn annotate(&mut self, name: &str, value: impl ToString) {
        self.object["metadata"]["annotations"][name] = value.to_string().into();
    }

    /// Adds the chart's labels and annotations, and removes those by which kubectl prunes. Returns whether that changed
    /// any.
    pub fn update_metadata(&mut self, metadata: &Metadata) -> bool {
        let before = self.object["metadata"].clone();
        for (name, value) in &metadata.labels {
            self.object["metadata"]["labels"][name] = value.as_str().into();
        }
        for (name, value) in &metadata.annotations {
            self.annotate(name, value);
        }
        for (field, name) in [("annotations", LAST_APPLIED), ("labels", APPLY_SET)] {
            if let Some(Value::Object(entries)) = self.object["metadata"].get_mut(field) {
                entries.remove(name);
            }
        }
        self.object["metadata"] != before
    }

    pub fn cannot_generate(&self, reason: impl ToString) -> SecretsError {
        SecretsError::Generate { name: self.name.clone(), reason: reason.to_string() }
    }
}

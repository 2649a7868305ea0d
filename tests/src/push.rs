//! Mock push providers that check each request by the published rules. `tests/node/push-providers.js` implements them.

use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::poll_until;
use crate::process::{Process, ProcessOptions, start_node_script};

/// APNs, FCM and a Web Push service. A `token` is a device token or a subscription's endpoint.
pub struct Providers {
    _process: Process,
    directory: TempDir,
    control_url: String,
    http: reqwest::Client,
}

/// A browser's subscription.
#[derive(Clone, Debug)]
pub struct Subscription {
    /// The URL that accepts its notifications.
    pub endpoint: String,
    /// The public key, in base64url.
    pub p256dh: String,
    /// The authentication secret, in base64url.
    pub auth: String,
}

impl Providers {
    /// Starts the providers with new keys.
    pub async fn start() -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().to_str().expect("a plain path");
        let log = directory.path().join("log");
        let mut process = start_node_script("push-providers.js", &[path], &log, &ProcessOptions::default()).await;
        process.wait_for_log("listening").await;
        let control_url =
            process.read_log().split_whitespace().find(|it| it.starts_with("http://")).expect("a URL").into();
        let http = reqwest::Client::builder().no_proxy().pool_max_idle_per_host(0).build().expect("a client");
        Self { _process: process, directory, control_url, http }
    }

    /// The directory with the keys.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// The table `[push]`, with the app `chat` on all providers.
    pub fn config(&self) -> String {
        std::fs::read_to_string(self.directory().join("push.toml")).expect("the script has written it")
    }

    /// Creates a Web Push subscription.
    pub async fn subscribe(&self, name: &str) -> Subscription {
        let response = self.call("subscribe", json!({ "name": name })).await;
        let [endpoint, p256dh, auth] =
            ["endpoint", "p256dh", "auth"].map(|key| response[key].as_str().expect("text").to_owned());
        Subscription { endpoint, p256dh, auth }
    }

    /// All requests for a token: `{provider, token, headers, payload, status, at}`.
    ///
    /// # Panics
    /// A request for any token has broken a provider's rule.
    pub async fn requests(&self, token: &str) -> Vec<Value> {
        let state = self.call("state", json!({})).await;
        assert_eq!(state["violations"], json!([]));
        state["requests"].as_array().into_iter().flatten().filter(|it| it["token"] == token).cloned().collect()
    }

    /// The [requests](Providers::requests) that were accepted.
    pub async fn delivered(&self, token: &str) -> Vec<Value> {
        self.requests(token).await.into_iter().filter(|it| it["status"] == 200 || it["status"] == 201).collect()
    }

    /// Waits until at least `count` notifications for a token were accepted, and returns them.
    pub async fn wait_for(&self, token: &str, count: usize) -> Vec<Value> {
        let description = format!("{count} notifications for {token}");
        poll_until(&description, async || Some(self.delivered(token).await).filter(|it| it.len() >= count)).await
    }

    /// The number of TCP connections so far.
    pub async fn connections(&self) -> u64 {
        self.call("state", json!({})).await["connections"].as_u64().expect("a number")
    }

    /// Makes a token dead.
    pub async fn unregister(&self, token: &str) {
        self.call("unregister", json!({ "token": token })).await;
    }

    /// Sets the next responses for a token, each `{status, headers, body}` or `{stall: true}`.
    pub async fn script(&self, token: &str, responses: Value) {
        self.call("script", json!({ "token": token, "responses": responses })).await;
    }

    /// Begins or ends an outage of all providers.
    pub async fn set_down(&self, is_down: bool) {
        self.call("down", json!({ "down": is_down })).await;
    }

    /// Replaces the APNs key on disk, and revokes the old one.
    pub async fn rotate_apns_key(&self) {
        self.call("rotate", json!({})).await;
    }

    async fn call(&self, command: &str, input: Value) -> Value {
        let response = self.http.post(format!("{}/{command}", self.control_url)).json(&input).send().await;
        response.expect("the providers run").json().await.expect("JSON")
    }
}

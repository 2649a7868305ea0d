//! Runs Synapse with the configuration that it generates, and acts as one of its users.

use std::net::SocketAddr;
use std::path::PathBuf;

use reqwest::Method;
use serde_json::{Value, json};
use tempfile::TempDir;
use vesta_tests::poll_until;
use vesta_tests::process::{Process, run_program, run_vesta};

use super::{launch, world_writable_directory};
use crate::fixtures::write_file;

pub(super) const BRIDGE_USER: &str = "@_xmpp_bridge:matrix.test";

pub(super) async fn registration(config_file: &str) -> String {
    run_vesta(&["bridge", "matrix", "--config", config_file, "--registration"], "").await.expect_success()
}

pub(super) struct Synapse {
    directory: TempDir,
    python: PathBuf,
    address: SocketAddr,
}

impl Synapse {
    /// Apart from `settings`, only the port differs from the generated configuration, and that Synapse contacts no
    /// other server.
    pub(super) async fn configure(address: SocketAddr, registration: &str, mut settings: Value) -> Self {
        let python =
            run_program(concat!(env!("CARGO_MANIFEST_DIR"), "/support/clients/plugins/install"), &["synapse"]).await;
        let directory = world_writable_directory();
        let python = python.trim();
        let path = directory.path();
        let generate = r#"cd "$0" && "$1" -m synapse.app.homeserver --generate-config -H matrix.test -c homeserver.yaml --report-stats=no"#;
        run_program("sh", &["-c", generate, &path.display().to_string(), python]).await;
        settings["listeners"] = json!([{ "port": address.port(), "bind_addresses": ["127.0.0.1"], "type": "http", "resources": [{ "names": ["client"] }] }]);
        settings["app_service_config_files"] = json!([write_file(path, "bridge.yaml", registration)]);
        settings["trusted_key_servers"] = json!([]);
        if settings["federation_domain_whitelist"].is_null() {
            settings["federation_domain_whitelist"] = json!([]);
        }
        write_file(path, "test.yaml", &settings.to_string());
        Self { directory, python: python.into(), address }
    }

    fn path(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }

    pub(super) async fn start(&self) -> Process {
        let arguments =
            ["-m", "synapse.app.homeserver", "-c", &self.path("homeserver.yaml"), "-c", &self.path("test.yaml")];
        launch(&self.python, &arguments, self.directory.path(), self.address).await
    }

    pub(super) async fn register(&self, name: &str) -> MatrixUser {
        let base_url = format!("http://{}", self.address);
        let arguments = ["-c", &self.path("homeserver.yaml"), "-u", name, "-p", "x", "--no-admin", &base_url];
        run_program(self.python.with_file_name("register_new_matrix_user"), &arguments).await;
        let mut user = MatrixUser { base_url, token: String::new(), room: String::new() };
        let login =
            json!({ "type": "m.login.password", "identifier": { "type": "m.id.user", "user": name }, "password": "x" });
        user.token =
            user.request_json(Method::POST, "login", login).await["access_token"].as_str().expect("a token").into();
        user
    }
}

/// A Matrix user.
pub(super) struct MatrixUser {
    base_url: String,
    token: String,
    pub(super) room: String,
}

impl MatrixUser {
    pub(super) async fn request(&self, method: Method, path: &str, body: Vec<u8>) -> Vec<u8> {
        let request = reqwest::Client::builder()
            .no_proxy()
            .build()
            .expect("a client")
            .request(method, format!("{}/_matrix/{path}", self.base_url));
        let request = if self.token.is_empty() { request } else { request.bearer_auth(&self.token) };
        let request = request.header("content-type", "image/png").body(body);
        let response = poll_until("the rate limit to pass", async || {
            Some(request.try_clone()?.send().await.expect("Synapse runs")).filter(|it| it.status() != 429)
        })
        .await;
        let status = response.status();
        let body = response.bytes().await.expect("a body").to_vec();
        assert!(status.is_success(), "{path}: {}", String::from_utf8_lossy(&body));
        body
    }

    pub(super) async fn request_json(&self, method: Method, path: &str, body: Value) -> Value {
        serde_json::from_slice(&self.request(method, &format!("client/v3/{path}"), body.to_string().into()).await)
            .expect("JSON")
    }

    pub(super) async fn send(&self, kind: &str, content: Value) -> String {
        let sent = self.request_json(Method::POST, &format!("rooms/{}/{kind}", self.room), content).await;
        sent["event_id"].as_str().expect("an id").to_owned()
    }

    pub(super) async fn send_text(&self, text: &str) {
        self.send("send/m.room.message", json!({ "msgtype": "m.text", "body": text })).await;
    }

    /// Creates a room, and makes it the current one.
    pub(super) async fn create_room(&mut self, alias: &str, preset: &str) {
        let created =
            self.request_json(Method::POST, "createRoom", json!({ "room_alias_name": alias, "preset": preset })).await;
        self.room = created["room_id"].as_str().expect("an id").into();
    }

    pub(super) async fn upgrade_room(&mut self, version: &str) {
        let upgraded = self
            .request_json(Method::POST, &format!("rooms/{}/upgrade", self.room), json!({ "new_version": version }))
            .await;
        self.room = upgraded["replacement_room"].as_str().expect("an id").into();
    }

    pub(super) async fn set_power(&self, user: &str, level: u32) {
        let path = format!("rooms/{}/state/m.room.power_levels", self.room);
        let mut levels = self.request_json(Method::GET, &path, Value::Null).await;
        levels["users"][user] = level.into();
        self.request_json(Method::PUT, &path, levels).await;
    }

    /// `verb` is `invite`, `kick` or `ban`.
    pub(super) async fn change_membership(&self, verb: &str, user: &str) {
        self.request_json(Method::POST, &format!("rooms/{}/{verb}", self.room), json!({ "user_id": user })).await;
    }

    pub(super) async fn events(&self) -> Vec<Value> {
        serde_json::from_value(
            self.request_json(Method::GET, &format!("rooms/{}/messages?dir=b&limit=200", self.room), Value::Null).await
                ["chunk"]
                .take(),
        )
        .expect("a list")
    }

    /// Waits for an event whose JSON contains all these parts, and returns the newest such event.
    pub(super) async fn wait_for_event(&self, parts: &[&str]) -> Value {
        poll_until(&format!("{parts:?}"), async || {
            self.events().await.into_iter().find(|it| parts.iter().all(|part| it.to_string().contains(part)))
        })
        .await
    }
}

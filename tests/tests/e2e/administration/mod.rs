//! Tests the administration commands through the REST API, `vesta ctl` and XMPP. The console's pages and Openfire's API
//! are tested in `tests/suites/browser`.

mod access;
mod all_accounts;
mod archive;
mod certificates;
mod commands;
mod console;
mod first_admin;
mod first_steps;
mod grpc;
mod inherited_rights;
mod listener;
mod locks;
mod monitoring;
mod objects;
mod openfire;
mod output;
mod rename;
mod rights;
mod rights_table;
mod runtime;
mod secret_destinations;
mod secrets;
mod settings;
mod users;
mod xmpp;

use reqwest::{Method, StatusCode};
use serde_json::Value;
use vesta_tests::deployment::{Endpoints, Options, SingleServer};
use vesta_tests::process::Process;

use crate::fixtures::ctl_json;

const OTHER_DOMAIN: &str = "other.example";

pub fn server_options(overrides: &str) -> Options {
    Options {
        hosts: vec![OTHER_DOMAIN.into()],
        ..Options::with_overrides(&format!("console.http = '127.0.0.1:0'\n{overrides}"))
    }
}

/// Starts a single process, and a client of its API with an administrator's token.
async fn start_with_api(overrides: &str) -> (SingleServer, ApiClient) {
    let server = SingleServer::start_with(&server_options(overrides)).await;
    let api = ApiClient::new(&server.process, &server.endpoints, "administrator").await;
    (server, api)
}

pub fn console_url(process: &Process) -> String {
    let log = process.read_log();
    let line = log.lines().rfind(|line| line.contains("the console is open")).expect("the console listens");
    line.split('"').nth(1).expect("a URL").to_owned()
}

fn http_client() -> reqwest::Client {
    reqwest::Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none()).build().expect("a client")
}

/// The REST API of one router, with one token.
pub struct ApiClient {
    url: String,
    token: String,
    http: reqwest::Client,
}

impl ApiClient {
    /// Creates a token and an API client that uses it. `grant` is the role, followed by any options of
    /// `vesta ctl token create`.
    pub async fn new(process: &Process, access: &Endpoints, grant: &str) -> Self {
        let issued = ctl_json(access, &format!("token create test {grant}")).await;
        Self {
            url: console_url(process),
            token: issued["token"].as_str().expect("a token").into(),
            http: http_client(),
        }
    }

    /// Sends a request and returns its status and JSON body. `route` is a method and a path, such as `GET /users`.
    pub async fn request(&self, route: &str, body: Value) -> (StatusCode, Value) {
        let (method, path) = route.split_once(' ').expect("a method and a path");
        let request = self
            .http
            .request(Method::from_bytes(method.as_bytes()).expect("a method"), format!("{}/api/v1{path}", self.url));
        let request = if body.is_null() { request } else { request.json(&body) };
        let response = request.bearer_auth(&self.token).send().await.expect("a response");
        (response.status(), response.json().await.expect("JSON"))
    }

    pub async fn request_ok(&self, route: &str, body: Value) -> Value {
        let (status, output) = self.request(route, body).await;
        assert_eq!(status, StatusCode::OK, "{route}: {output}");
        output
    }

    pub async fn get(&self, path: &str) -> Value {
        self.request_ok(&format!("GET {path}"), Value::Null).await
    }

    pub async fn download(&self, path: &str) -> Vec<u8> {
        let response = self.http.get(format!("{}/api/v1{path}", self.url)).bearer_auth(&self.token).send().await;
        response
            .and_then(reqwest::Response::error_for_status)
            .expect("a download")
            .bytes()
            .await
            .expect("a body")
            .into()
    }

    /// Fetches a list and returns the field `name` of each item.
    async fn get_field_values(&self, path: &str, name: &str) -> Vec<String> {
        let page = self.get(path).await;
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        page["items"].as_array().expect("a list").iter().map(|item| text(&item[name])).collect()
    }
}

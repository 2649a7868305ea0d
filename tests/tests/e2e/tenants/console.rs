//! Tests the console's controls for a whole domain.

use reqwest::{RequestBuilder, Response};
use vesta_tests::deployment::{DOMAIN, PASSWORD, SingleServer};

use super::site::{ANN, OUTSIDER, TENANT, add_tenant};
use crate::administration::{console_url, server_options};
use crate::fixtures::run_ctl;

/// An administrator's browser.
pub struct Console {
    url: String,
    cookie: String,
    http: reqwest::Client,
}

impl Console {
    /// `None` if the login is refused.
    pub async fn log_in(url: String, account: &str) -> Option<Self> {
        let http = reqwest::Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none());
        let mut console = Self { url, cookie: String::new(), http: http.build().expect("a client") };
        let response = console.post("/login", &[("account", account), ("password", PASSWORD)]).await;
        let cookie = response.headers().get("set-cookie")?.to_str().expect("text");
        console.cookie = cookie.split(';').next()?.to_owned();
        Some(console)
    }

    async fn send(&self, request: RequestBuilder) -> Response {
        request.header("cookie", &self.cookie).send().await.expect("a response")
    }

    async fn get(&self, path: &str) -> Response {
        self.send(self.http.get(format!("{}{path}", self.url))).await
    }

    async fn post(&self, path: &str, fields: &[(&str, &str)]) -> Response {
        let body = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        self.send(self.http.post(format!("{}{path}", self.url)).body(body)).await
    }

    async fn text(&self, path: &str) -> String {
        self.get(path).await.error_for_status().expect("a page").text().await.expect("text")
    }

    /// Opens a command's form from the domain's page, and submits it.
    async fn run(&self, command: &str, domain: &str) -> Response {
        let page = self.text(&format!("/domain?domain={domain}")).await;
        assert!(page.contains(&format!("{command}?")), "{command} is not offered");
        self.submit(command, &[("name", domain)]).await
    }

    /// Opens a command's form, and submits it with these fields.
    pub async fn submit(&self, command: &str, fields: &[(&str, &str)]) -> Response {
        let path = format!("/run/{command}");
        let form = self.text(&path).await;
        let csrf = &form.split_once("name=\"_csrf\" value=\"").expect("a form").1[..64];
        self.post(&path, &[&[("_csrf", csrf)], fields].concat()).await
    }
}

#[tokio::test]
async fn operator_isolates_suspends_and_deletes_a_domain_in_the_console() {
    let server = SingleServer::start_with(&server_options(&format!("administration.admins = ['{OUTSIDER}']"))).await;
    let url = console_url(&server.process);
    add_tenant(&server.endpoints).await;
    server.endpoints.add_user(OUTSIDER).await;
    run_ctl(&server.endpoints, &format!("role grant {ANN} administrator --domain {TENANT}")).await;
    let operator = Console::log_in(url.clone(), OUTSIDER).await.unwrap();
    let tenant = Console::log_in(url.clone(), ANN).await.unwrap();

    operator.run("domain.isolate", TENANT).await;
    assert!(operator.text("/domains").await.contains(">Isolated<"));
    assert!(!tenant.text(&format!("/domain?domain={TENANT}")).await.contains("domain.unisolate"));
    operator.run("domain.unisolate", TENANT).await;

    operator.run("domain.suspend", TENANT).await;
    assert!(operator.text("/domains").await.contains(">Suspended<"));
    assert_eq!(tenant.get("/users").await.status(), 401);
    assert!(Console::log_in(url, ANN).await.is_none());
    operator.run("domain.resume", TENANT).await;
    assert_eq!(tenant.get("/users").await.status(), 200);
    assert!(operator.run("domain.suspend", DOMAIN).await.text().await.unwrap().contains("Your own account is in"));

    let mistyped = operator.submit("domain.delete", &[("name", DOMAIN), ("_confirm.name", TENANT)]).await;
    assert!(mistyped.text().await.unwrap().contains("The typed name does not match."));
    operator.run("domain.delete", TENANT).await;
    assert!(!run_ctl(&server.endpoints, "domain list").await.contains(TENANT));
}

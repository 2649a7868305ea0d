//! Tests the account pages in a cluster without a console, and their limits. `tests/suites/browser/test_account*.py`
//! test the pages themselves.

use std::cell::Cell;
use std::net::SocketAddr;

use reqwest::{Method, RequestBuilder, Response};
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, PASSWORD, SingleServer};
use vesta_tests::player::TestClient;

use super::{PUBLIC_URL, listener_address, server_options};

/// Sends each request to the next listener.
pub(crate) struct Browser {
    listeners: Vec<SocketAddr>,
    request_count: Cell<usize>,
    cookie: String,
    http: reqwest::Client,
}

fn between<'a>(text: &'a str, start: &str, end: char) -> &'a str {
    text.split_once(start)
        .and_then(|(_, rest)| rest.split(end).next())
        .unwrap_or_else(|| panic!("no {start} in {text}"))
}

fn new_password(password: &str) -> String {
    format!("new_password={password}&repeated={password}")
}

impl Browser {
    fn new(listeners: Vec<SocketAddr>) -> Self {
        let http = reqwest::Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none());
        let http = http.timeout(vesta_tests::WAIT_TIMEOUT).build().expect("a client");
        Self { listeners, request_count: Cell::new(0), cookie: String::new(), http }
    }

    pub(crate) async fn with_server(settings: &str) -> (SingleServer, Self) {
        let mut server = SingleServer::start_with(&server_options(settings)).await;
        let browser = Self::new(vec![listener_address(&mut server.process, "http").await]);
        (server, browser)
    }

    fn request(&self, method: Method, page: &str) -> RequestBuilder {
        let listener = self.listeners[self.request_count.replace(self.request_count.get() + 1) % self.listeners.len()];
        let request = self.http.request(method, format!("http://{listener}/account/{page}"));
        request.header("cookie", &self.cookie).header("origin", PUBLIC_URL)
    }

    async fn get(&self, page: &str) -> Response {
        self.request(Method::GET, page).send().await.expect("a response")
    }

    pub(crate) async fn text(&self, page: &str) -> String {
        self.get(page).await.text().await.expect("a page")
    }

    pub(crate) async fn post(&mut self, page: &str, form: &str) -> Response {
        let response = self.request(Method::POST, page).body(form.to_owned()).send().await.expect("a response");
        if let Some(cookie) = response.headers().get("set-cookie").and_then(|it| it.to_str().ok()) {
            assert!(cookie.contains("; HttpOnly") && cookie.ends_with("; Secure"), "{cookie}");
            self.cookie = between(cookie, "", ';').into();
        }
        response
    }

    /// Submits a form of a user who is logged in.
    pub(crate) async fn submit(&mut self, page: &str, action: &str) -> Response {
        let html = self.text(page).await;
        let token = between(&html, "name=\"_csrf\" value=\"", '"');
        self.post(page, &format!("_csrf={token}&password={PASSWORD}&_action={action}")).await
    }
}

async fn assert_recovery_email_follows_only_administrators(access: &Endpoints, account: &str) {
    for (command, expected) in [
        (&["user", "profile", account][..], None),
        (&["domain", "adopt-emails", DOMAIN][..], Some("own")),
        (&["user", "update", account, "--email", "work@mail.example"][..], Some("work")),
        (&["user", "set-recovery-email", account, "--email", "home@mail.example"][..], Some("home")),
        (&["user", "update", account, "--email", "other@mail.example"][..], Some("home")),
        (&["user", "set-recovery-email", account][..], None),
    ] {
        access.run_ctl_with_retry(command, "").await;
        let shown = access.run_ctl_with_retry(&["user", "recovery-email", account], "").await;
        assert_eq!(shown.split_whitespace().find_map(|it| it.strip_suffix("@mail.example")), expected, "{command:?}");
    }
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn every_manager_serves_an_account_from_invitation_to_deletion() {
    let settings = "console.enabled = false\nmodules.invitations.accounts = 'administrators'";
    let mut cluster = Cluster::start_with(&server_options(settings)).await;
    let mut listeners = Vec::new();
    for manager in &mut cluster.managers {
        listeners.push(listener_address(&mut manager.process, "http").await);
    }
    let mut browser = Browser::new(listeners);
    let account = format!("ann@{DOMAIN}");
    let link = async |command: &[&str]| {
        let output = cluster.endpoints.run_ctl_with_retry(command, "").await;
        between(&output, &format!("{PUBLIC_URL}/account/"), '\n').to_owned()
    };

    let invitation = link(&["invite", "create", "--web", DOMAIN]).await;
    assert!(browser.text(&invitation).await.contains("?register;preauth="));
    for (name, status) in [("Ann", 303), ("ben", 404)] {
        let form = format!("user_name={name}&{}", new_password("the first password"));
        assert_eq!(browser.post(&invitation, &form).await.status(), status);
    }
    assert_eq!(browser.submit("", "profile&name=Ann Adler&email=own@mail.example").await.status(), 303);
    assert!(browser.text("").await.contains("Ann Adler"));

    assert_recovery_email_follows_only_administrators(&cluster.endpoints, &account).await;

    let reset = link(&["user", "reset-link", &account]).await;
    let attempts = (0..4).map(|_| browser.request(Method::POST, &reset).body(new_password(PASSWORD)).send());
    let responses = futures_util::future::join_all(attempts).await;
    let mut statuses = Vec::from_iter(responses.into_iter().map(|it| it.unwrap().status().as_u16()));
    statuses.sort_unstable();
    assert_eq!(statuses, [303, 404, 404, 404]);
    assert!(!browser.text("").await.contains("Ann Adler"), "the session has outlived the password");
    let mut client = TestClient::new_online("ann", cluster.endpoints.client_config(&format!("{account}/pc"), 1)).await;

    assert_eq!(browser.post("login", &format!("account=ann&password={PASSWORD}")).await.status(), 303);
    assert!(browser.text("devices").await.contains("name=\"session:ann@"));
    let archive = browser.submit("data", "export").await.bytes().await.unwrap();
    assert!(archive.starts_with(b"PK") && archive[archive.len() - 22..].starts_with(b"PK\x05\x06"));
    assert_eq!(browser.submit("data", "delete&understood=on").await.status(), 303);
    client.receive_until_closed().await;
}

#[tokio::test]
async fn account_pages_refuse_requests_past_their_limits() {
    let (server, mut browser) =
        Browser::with_server("limits.exempt = []\nlimits.connections_per_second = 1000.0").await;
    server.endpoints.add_user(&format!("ann@{DOMAIN}")).await;
    assert_eq!(browser.get(&"a".repeat(17 << 10)).await.status(), 431);
    assert_eq!(browser.post("login", &"a".repeat((256 << 10) + 1)).await.status(), 400);
    for attempt in 0..=30 {
        let page = if attempt % 2 == 0 { "reset?token=a" } else { "invite?token=a" };
        assert_eq!(browser.get(page).await.status(), if attempt < 30 { 404 } else { 429 });
    }
    browser.post("login", &format!("account=ann&password={PASSWORD}")).await;
    for attempt in 0..=5 {
        let response = browser.submit("data", "export").await;
        assert_eq!(response.status(), if attempt < 5 { 200 } else { 429 });
        response.bytes().await.unwrap();
    }
    for attempt in 6..=60 {
        assert_eq!(browser.submit("password", "profile").await.status(), if attempt < 60 { 303 } else { 429 });
    }
    for attempt in 0..=10 {
        let status = browser.post("login", "account=ann&password=wrong").await.status();
        assert_eq!(status, if attempt < 10 { 401 } else { 429 });
    }
}

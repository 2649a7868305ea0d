//! The columns: every role and token scope, for all domains, for the accounts' domain and for another.

use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use vesta_tests::deployment::{DOMAIN, PASSWORD};
use vesta_tests::player::TestClient;

use super::Site;
use super::commands::{Command, ROLES, rank};
use crate::administration::{ApiClient, OTHER_DOMAIN, http_client};

const BACK_END: &str = "back-end";

pub struct Caller {
    /// A role, or [`BACK_END`].
    role: String,
    /// The scope of a back end's token.
    scope: Option<String>,
    pub domain: Option<&'static str>,
    pub api: ApiClient,
}

impl std::fmt::Display for Caller {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let scope = self.scope.as_deref().map(|scope| format!(" with {scope}")).unwrap_or_default();
        write!(formatter, "{}{scope} of {}", self.role, self.domain.unwrap_or("all domains"))
    }
}

/// The strings in a schema's `enum` and `const` members, at any depth.
fn choices(schema: &Value) -> Vec<String> {
    let own = schema["enum"].as_array().into_iter().flatten().chain([&schema["const"]]).filter_map(Value::as_str);
    let alternatives = schema["oneOf"].as_array().into_iter().flatten().chain(schema.get("items"));
    own.map(str::to_owned).chain(alternatives.flat_map(choices)).collect()
}

impl Site {
    /// One caller for each kind of token that `token.create` offers.
    pub async fn callers(&self) -> Vec<Caller> {
        let fields = self.command("token.create").fields;
        let roles = choices(&fields["role"]);
        let scopes = choices(&fields["scopes"]);
        assert_eq!(roles, [&ROLES[..], &[BACK_END]].concat());
        assert!(!scopes.is_empty());
        let mut kinds = Vec::from_iter(roles.into_iter().map(|role| (role, None)));
        kinds.extend(scopes.into_iter().map(|scope| (BACK_END.to_owned(), Some(scope))));
        let mut callers = Vec::new();
        for (role, scope) in kinds {
            for domain in [None, Some(DOMAIN), Some(OTHER_DOMAIN)] {
                let input = json!({ "name": "test", "role": role, "domain": domain, "scopes": scope.as_slice() });
                let issued = self.root.request_ok("POST /tokens", input).await;
                let token = issued["token"].as_str().expect("a token").into();
                let api = ApiClient { url: self.root.url.clone(), token, http: self.root.http.clone() };
                callers.push(Caller { role: role.clone(), scope: scope.clone(), domain, api });
            }
        }
        callers
    }

    pub async fn add_user(&self, account: &str) {
        self.root.request_ok("POST /users", json!({ "account": account, "password": PASSWORD })).await;
    }

    pub async fn add_user_with_role(&self, account: &str, role: &str, domain: Option<&str>) {
        self.add_user(account).await;
        self.root.request_ok(&format!("PUT /roles/{account}"), json!({ "role": role, "domain": domain })).await;
    }
}

impl Caller {
    pub fn is_back_end(&self) -> bool {
        self.role == BACK_END
    }

    /// Whether the caller may run the command on an ordinary account of [`DOMAIN`].
    pub fn may_run(&self, command: &Command) -> bool {
        if self.domain == Some(OTHER_DOMAIN) {
            return false;
        }
        if self.is_back_end() {
            return command.allows_back_end && (command.scope.is_none() || command.scope == self.scope);
        }
        rank(&self.role) >= command.rank
    }

    /// Whether the caller has all rights of this role, for one domain or for all.
    pub fn covers(&self, role: &str, domain: Option<&str>) -> bool {
        !self.is_back_end() && rank(&self.role) >= rank(role) && (self.domain.is_none() || self.domain == domain)
    }

    /// Sends a request to Openfire's REST API. `route` is a method and a path.
    pub async fn call_openfire(&self, route: &str, body: Option<String>) -> (StatusCode, String) {
        let (method, path) = route.split_once(' ').expect("a method and a path");
        let method = Method::from_bytes(method.as_bytes()).expect("a method");
        let request = self.api.http.request(method, format!("{}/plugins/restapi/v1/{path}", self.api.url));
        let response = request.bearer_auth(&self.api.token).body(body.unwrap_or_default()).send().await;
        let response = response.expect("a response");
        (response.status(), response.text().await.expect("a body"))
    }

    /// Logs in to the console and to XMPP, as a new account with the caller's role. A back end has no such account.
    pub async fn log_in(&self, site: &Site) -> Option<Login> {
        if self.is_back_end() {
            return None;
        }
        let account = format!("{}.{}@{DOMAIN}", self.role, self.domain.unwrap_or("all"));
        site.add_user_with_role(&account, &self.role, self.domain).await;
        let config = site.server.endpoints.client_config(&format!("{account}/pc"), 0);
        let client = TestClient::new_online("caller", config).await;
        let http = http_client();
        let url = site.root.url.clone();
        let form = encode_form(&[("account", &account), ("password", PASSWORD)]);
        let response = http.post(format!("{url}/login")).body(form).send().await.expect("a response");
        let cookie = response.headers()["set-cookie"].to_str().expect("text").split(';').next().expect("a cookie");
        let page = http.get(format!("{url}/users")).header("cookie", cookie).send().await.expect("a response");
        let page = page.text().await.expect("a page");
        let csrf = page.split_once("name=\"_csrf\" value=\"").expect("a form").1[..64].to_owned();
        Some(Login { client, http, url, cookie: cookie.into(), csrf })
    }
}

fn encode_form(fields: &[(&str, &str)]) -> String {
    url::form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
}

/// A caller's sessions.
pub struct Login {
    pub client: TestClient,
    http: reqwest::Client,
    url: String,
    cookie: String,
    csrf: String,
}

impl Login {
    /// Submits the console's form of a command. The URL has the fields too, because the form reads them there.
    pub async fn submit(&self, command: &str, fields: &[(&str, &str)]) -> StatusCode {
        let form = encode_form(&[&[("_csrf", self.csrf.as_str())], fields].concat());
        let url = format!("{}/run/{command}?{}", self.url, encode_form(fields));
        let request = self.http.post(url).header("cookie", &self.cookie);
        request.body(form).send().await.expect("a response").status()
    }
}

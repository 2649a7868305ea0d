//! Handles console logins: the session cookie, request authentication (threats T44 to T46), and the set-up of the first
//! administrator.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{FromRequest, RawQuery, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{Html, IntoResponse, Redirect, Response};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde_json::json;
use vesta_xmpp::Secret;

use super::request::{ConsoleRequest, local_path_or_root, parameter_value};
use crate::command_registry::Caller;
use crate::error::{Error, ErrorKind, Result};
use crate::front_ends::request::{ClientAddress, header_text, parse_multipart, parse_urlencoded, read_body};
use crate::services::audit;
use crate::state::Admin;
use crate::support::pages::{self, Language};

const SESSION_COOKIE: &str = "vesta_session";
/// The cookie that carries a command's result message to the page after the redirect.
const NOTICE_COOKIE: &str = "vesta_notice";
const NOTICE_CHARACTERS_MAX: usize = 300;
pub(super) const CLEAR_NOTICE_COOKIE: &str = "vesta_notice=; Path=/; Max-Age=0";

pub(super) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    header_text(headers, header::COOKIE)
        .split(';')
        .find_map(|pair| pair.trim().strip_prefix(name)?.strip_prefix('='))
        .unwrap_or_default()
}

/// Reads a request's form fields. Fails if the `Origin` header names another site.
async fn read_same_origin_form(
    admin: &Admin,
    head: &Parts,
    content: axum::body::Body,
) -> Result<Vec<(String, String)>> {
    let origin = header_text(&head.headers, header::ORIGIN);
    let host = header_text(&head.headers, header::HOST);
    let is_same_host = origin.split_once("://").is_some_and(|(_, name)| name == host);
    let is_own_site = origin.is_empty() || origin == admin.config.console_url || is_same_host;
    if !is_own_site {
        return Err(failure!(Forbidden, "origin-refused", "the request came from another site"));
    }
    let content = read_body(content).await?;
    match multer::parse_boundary(header_text(&head.headers, header::CONTENT_TYPE)) {
        Ok(boundary) => parse_multipart(content, boundary)
            .await
            .map_err(|cause| invalid!("form-malformed", "the form is malformed: {cause}", cause)),
        Err(_) => Ok(parse_urlencoded(&content)),
    }
}

/// The login page for a request without a valid session. After the login, the browser returns to the requested page.
fn ask_to_log_in(admin: &Admin, head: &Parts, path_and_query: &str, error: &Error) -> Response {
    let can_return = head.method == Method::GET && head.uri.path() != "/login";
    let next = if can_return { path_and_query } else { "/" };
    let view = LoginView { next: next.into(), ..LoginView::new(admin, &head.headers) };
    // A visitor who only opens a page before logging in sees no error.
    if error.kind == ErrorKind::Unauthenticated && head.method.is_safe() {
        render(StatusCode::UNAUTHORIZED, &view)
    } else {
        login_error_page(error, view)
    }
}

impl FromRequest<Arc<Admin>> for ConsoleRequest {
    type Rejection = Response;

    async fn from_request(request: Request, admin: &Arc<Admin>) -> std::result::Result<Self, Response> {
        let (head, content) = request.into_parts();
        let session_secret = cookie(&head.headers, SESSION_COOKIE).to_owned();
        let path_and_query = head.uri.path_and_query().map_or("/", |it| it.as_str());
        // The browser requests live updates by itself, so they do not keep a session alive.
        let is_user_activity = !path_and_query.starts_with("/live");
        let caller = admin.caller_for_session(&session_secret, is_user_activity).await;
        let caller = caller.map_err(|error| ask_to_log_in(admin, &head, path_and_query, &error))?;
        let mut console_request = Self {
            admin: admin.clone(),
            caller,
            session_secret,
            language: Language::of_request(&head.headers),
            path: head.uri.path().into(),
            query: parse_urlencoded(head.uri.query().unwrap_or_default().as_bytes()),
            form: Vec::new(),
            notice: percent_decode_str(cookie(&head.headers, NOTICE_COOKIE)).decode_utf8_lossy().into_owned(),
        };
        if !head.method.is_safe() {
            console_request.form = read_same_origin_form(admin, &head, content)
                .await
                .map_err(|error| console_request.error_page(&error))?;
            let expected_token = Secret::from(console_request.csrf_token().as_str());
            if !expected_token.matches(parameter_value(&console_request.form, "_csrf").as_bytes()) {
                let error = failure!(Forbidden, "form-stale", "the form belongs to an earlier login; open it again");
                return Err(console_request.error_page(&error));
            }
        }
        Ok(console_request)
    }
}

/// Redirects to a page that then shows a message.
pub(super) fn redirect_with_notice(path: &str, notice: &str) -> Response {
    let notice: String = notice.chars().take(NOTICE_CHARACTERS_MAX).collect();
    let cookie = format!(
        "{NOTICE_COOKIE}={}; Path=/; Max-Age=30; HttpOnly; SameSite=Strict",
        utf8_percent_encode(&notice, NON_ALPHANUMERIC)
    );
    ([(header::SET_COOKIE, cookie)], Redirect::to(local_path_or_root(path))).into_response()
}

#[derive(Default, serde::Serialize)]
pub(super) struct LoginView {
    /// The set-up token, or empty for a normal login.
    token: String,
    account: String,
    next: String,
    error: String,
    /// The hosts that offer single sign-on.
    providers: Vec<String>,
    #[serde(skip)]
    language: Language,
}

impl LoginView {
    pub(super) fn new(admin: &Admin, headers: &HeaderMap) -> Self {
        Self {
            providers: admin.hosts_with_provider(vesta_identity::oidc::PROVIDER_NAME),
            language: Language::of_request(headers),
            ..Self::default()
        }
    }
}

fn render(status: StatusCode, view: &LoginView) -> Response {
    (status, pages::render("login.html", view.language, vec![("login", pages::to_value(view))]).map(Html))
        .into_response()
}

pub(super) fn login_error_page(error: &Error, view: LoginView) -> Response {
    render(error.kind.http_status(), &LoginView { error: view.language.render(&error.notice), ..view })
}

/// Returns the session cookie's attributes. The cookie is `Secure` unless the browser uses loopback or a configured
/// `http://` URL. The HTTPS listener makes every cookie `Secure`.
pub(super) fn cookie_attributes(admin: &Admin, headers: &HeaderMap) -> Result<&'static str> {
    let origin = header_text(headers, header::ORIGIN);
    let host = header_text(headers, header::HOST);
    let host_name = match host.rsplit_once(':') {
        // A colon within the brackets of an IPv6 address does not begin a port.
        Some((name, port)) if !port.contains(']') => name,
        _ => host,
    };
    let is_loopback = ["localhost", "127.0.0.1", "[::1]"].contains(&host_name);
    let is_plain_http_allowed = is_loopback || admin.config.console_url == format!("http://{host}");
    if is_plain_http_allowed && !origin.starts_with("https:") {
        return Ok("Path=/; HttpOnly; SameSite=Strict");
    }
    if origin.starts_with("http:") {
        return Err(invalid!(
            "https-required",
            "the console needs HTTPS; set console.https, or to allow plain HTTP, set console.public_url to this address"
        ));
    }
    Ok("Path=/; HttpOnly; SameSite=Strict; Secure")
}

/// Checks the form's password and second factor, starts a session, and redirects to the page in `next`.
async fn log_in_with_password(
    admin: &Admin,
    head: &Parts,
    ClientAddress(client): ClientAddress,
    form: &[(String, String)],
) -> Result<Response> {
    let attributes = cookie_attributes(admin, &head.headers)?;
    let [account, password, code] = ["account", "password", "code"].map(|name| parameter_value(form, name));
    let caller = admin.log_in(account, password, Some(code), client, "console").await?;
    let is_role_external = false;
    let cookie = start_session(admin, &caller, is_role_external, client, attributes).await?;
    Ok(([(header::SET_COOKIE, cookie)], Redirect::to(local_path_or_root(parameter_value(form, "next"))))
        .into_response())
}

/// Starts a console session and writes its audit entry. Returns the `Set-Cookie` value.
pub(super) async fn start_session(
    admin: &Admin,
    caller: &Caller,
    is_role_external: bool,
    client: std::net::IpAddr,
    attributes: &str,
) -> Result<String> {
    let cookie = format!("{SESSION_COOKIE}={}; {attributes}", admin.begin_session(caller, is_role_external).await?);
    let domain = caller.grant.domain.as_deref().unwrap_or_default();
    audit::record_entry(admin, caller, "console.login", domain, &json!({ "address": client }), None).await;
    Ok(cookie)
}

pub(super) async fn log_in(
    State(admin): State<Arc<Admin>>,
    Extension(client): Extension<ClientAddress>,
    request: Request,
) -> Response {
    let (head, content) = request.into_parts();
    let form = match read_same_origin_form(&admin, &head, content).await {
        Ok(form) => form,
        Err(error) => return login_error_page(&error, LoginView::new(&admin, &head.headers)),
    };
    log_in_with_password(&admin, &head, client, &form).await.unwrap_or_else(|error| {
        let account = parameter_value(&form, "account").to_owned();
        let next = parameter_value(&form, "next").to_owned();
        login_error_page(&error, LoginView { account, next, ..LoginView::new(&admin, &head.headers) })
    })
}

pub(super) async fn log_out(console_request: ConsoleRequest) -> Response {
    match console_request.admin.revoke_token(&console_request.session_secret).await {
        Ok(_) => {
            ([(header::SET_COOKIE, format!("{SESSION_COOKIE}=; Path=/; Max-Age=0"))], Redirect::to("/")).into_response()
        }
        Err(error) => console_request.error_page(&error),
    }
}

fn expired_link_error() -> Error {
    failure!(
        Unauthenticated,
        "setup-link-expired",
        "the set-up link was used or has expired; log in, or run `vesta ctl console setup`"
    )
}

async fn check_setup_link(admin: &Admin, token: &str) -> Result<()> {
    let outcome = admin.check_setup_token(token).await;
    outcome.map_err(|error| if error.kind == ErrorKind::Unauthenticated { expired_link_error() } else { error })
}

pub(super) async fn show_setup(State(admin): State<Arc<Admin>>, RawQuery(query): RawQuery, head: Parts) -> Response {
    let token = parameter_value(&parse_urlencoded(query.unwrap_or_default().as_bytes()), "token").to_owned();
    let account = format!("admin@{}", admin.config.default_domain);
    let view = LoginView::new(&admin, &head.headers);
    match check_setup_link(&admin, &token).await {
        Ok(()) => render(StatusCode::OK, &LoginView { token, account, ..view }),
        Err(error) => login_error_page(&error, view),
    }
}

pub(super) async fn submit_setup(
    State(admin): State<Arc<Admin>>,
    Extension(client): Extension<ClientAddress>,
    request: Request,
) -> Response {
    let (head, content) = request.into_parts();
    let form = match read_same_origin_form(&admin, &head, content).await {
        Ok(form) => form,
        Err(error) => return login_error_page(&error, LoginView::new(&admin, &head.headers)),
    };
    let token = parameter_value(&form, "token").to_owned();
    let account = parameter_value(&form, "account").to_owned();
    let view = LoginView { token, account, ..LoginView::new(&admin, &head.headers) };
    let outcome = create_administrator(&admin, &head, client, &form).await;
    outcome.unwrap_or_else(|error| login_error_page(&error, view))
}

/// Creates the account that the set-up form describes, makes it an administrator, and logs it in.
async fn create_administrator(
    admin: &Arc<Admin>,
    head: &Parts,
    client: ClientAddress,
    form: &[(String, String)],
) -> Result<Response> {
    let token = parameter_value(form, "token");
    let entered_name = parameter_value(form, "account");
    let password = parameter_value(form, "password");
    check_setup_link(admin, token).await?;
    // If the final login would be refused for lack of HTTPS, fail before the set-up link is used up.
    cookie_attributes(admin, &head.headers)?;
    if password != parameter_value(form, "repeated") {
        return Err(invalid!("passwords-differ", "the two passwords differ"));
    }
    // As at the login, a name needs no domain. `user.add` explains what is wrong with an invalid one.
    let parsed = crate::services::access::parse_login_name(entered_name, &admin.config.default_domain);
    let account = parsed.as_ref().map_or(entered_name, |parsed| parsed.as_str());
    let caller = Caller::unrestricted("set-up link", "console");
    admin.call_with_json(&caller, "user.add", json!({ "account": account, "password": password })).await?;
    // If two requests use the same set-up link, only the one that revokes the token gets the role.
    let was_unused = admin.revoke_token(token).await?;
    if !was_unused {
        return Err(expired_link_error());
    }
    admin.call_with_json(&caller, "role.grant", json!({ "account": account, "role": "administrator" })).await?;
    log_in_with_password(admin, head, client, form).await
}

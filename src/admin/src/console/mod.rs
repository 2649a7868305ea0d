//! The web console. Pages are declared as panels of commands, and rendered from the commands' schemas.
//!
//! | file | subject |
//! |---|---|
//! | `pages` | which commands appear where |
//! | `panel`, `cell`, `chart` | a command's output as a table, facts or charts |
//! | `form` | a command's input as a form, and its submission |
//! | `login` | the cookie, the check of each request, and the first administrator |
//! | `sso` | the login through an OpenID provider |
//! | `export` | CSV |
//!
//! Every page works without scripts. `console.js` adds dialogs and live updates.

mod cell;
mod chart;
mod export;
mod form;
mod login;
mod pages;
mod panel;
mod sso;

use std::convert::Infallible;
use std::sync::Arc;

use askama::Template;
use axum::Router;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::sse::{Event, Sse};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use futures_util::future::join_all;
use futures_util::{Stream, StreamExt, stream};

use self::login::ConsoleRequest;
use self::pages::{DomainScope, PAGES, Page};
use self::panel::PanelView;
pub(crate) use self::sso::redirect_uri;
use crate::error::not_found_error;
use crate::nodes::REPORT_INTERVAL;
use crate::{Admin, Error, ErrorKind};

/// Returns the console's routes. Except for assets and login, every handler extracts a [`ConsoleRequest`], which requires a login
/// (threat T44).
pub(crate) fn routes() -> Router<Arc<Admin>> {
    let asset = |kind: &'static str, text: &'static str| get(async move || ([(header::CONTENT_TYPE, kind)], text));
    let assets = Router::new()
        .route("/console.css", asset("text/css", include_str!("assets/console.css")))
        .route("/console.js", asset("text/javascript", include_str!("assets/console.js")))
        .route("/icon.svg", asset("image/svg+xml", include_str!("assets/icon.svg")));
    let routes = Router::new()
        .nest("/assets", assets)
        .route("/login", post(login::log_in))
        .route("/login/oidc", get(sso::begin_login))
        .route(sso::CALLBACK_PATH, get(sso::finish_login))
        .route("/setup", get(login::show_setup).post(login::submit_setup))
        .route("/logout", post(login::log_out))
        .route("/run/{command}", get(form::show_form).post(form::submit))
        .route("/export/{command}", get(export::download))
        .route("/commands", get(form::show_command_index))
        .fallback(async |request: ConsoleRequest| request.error_page(&not_found_error("such page")));
    PAGES.iter().fold(routes, |routes, page| {
        let routes = routes.route(page.path, get(move |request| show_page(request, page)));
        routes.route(&format!("/live{}", page.path), get(async move |request| live_updates(request, page)))
    })
}

/// A link or a button.
struct Link {
    label: String,
    href: String,
    class: &'static str,
}

/// An entry of the navigation.
struct NavigationEntry {
    section: &'static str,
    starts_section: bool,
    title: &'static str,
    icon: &'static str,
    href: String,
    is_current: bool,
}

/// The data for the layout that all pages share: title, navigation and logged-in user.
struct Layout {
    title: String,
    navigation: Vec<NavigationEntry>,
    account: String,
    role: String,
    csrf: String,
    notice: String,
}

fn url<K: AsRef<str>, V: AsRef<str>>(path: &str, pairs: impl IntoIterator<Item = (K, V)>) -> String {
    let query = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
    if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") }
}

fn render(status: StatusCode, template: &impl Template) -> Response {
    match template.render() {
        Ok(text) => (status, Html(text)).into_response(),
        Err(error) => ErrorKind::Unavailable.with_detail(format!("cannot render the page: {error}")).into_response(),
    }
}

#[derive(Template)]
#[template(path = "page.html")]
struct PageView {
    layout: Layout,
    parent: Option<Link>,
    /// The choices of the domain selector. The empty string stands for all domains.
    domains: Vec<String>,
    domain: String,
    actions: Vec<Link>,
    panels: Vec<PanelView>,
    /// The URL of the server-sent event stream that updates the page, or empty.
    live_url: String,
    error: String,
}

impl ConsoleRequest {
    fn layout(&self, title: &str, current: &str) -> Layout {
        let mut section = "";
        let entry = |page: &'static Page| NavigationEntry {
            section: page.section,
            starts_section: std::mem::replace(&mut section, page.section) != page.section,
            title: page.title,
            icon: page.icon,
            href: url(
                page.path,
                self.parameter("domain").filter(|_| page.scope == DomainScope::OneDomain).map(|it| ("domain", it)),
            ),
            is_current: page.path == current,
        };
        let grant = &self.caller.grant;
        Layout {
            title: title.into(),
            navigation: PAGES
                .iter()
                .filter(|page| page.parent.is_none() && page.is_permitted_for(&self.caller))
                .map(entry)
                .collect(),
            account: self.caller.name.clone(),
            role: [grant.role.name()].into_iter().chain(grant.domain.as_deref()).collect::<Vec<_>>().join(" at "),
            csrf: self.csrf_token(),
            notice: self.notice.clone(),
        }
    }

    fn plain_page(&self, title: &str, panels: Vec<PanelView>, parent: Option<Link>) -> PageView {
        let (domains, domain, actions, live_url, error) = Default::default();
        PageView { layout: self.layout(title, ""), parent, domains, domain, actions, panels, live_url, error }
    }

    fn error_page(&self, error: &Error) -> Response {
        let status = error.kind.http_status();
        let page = self.plain_page(status.canonical_reason().unwrap_or_default(), Vec::new(), None);
        render(status, &PageView { error: as_sentence(&error.detail), ..page })
    }
}

/// Formats an error message as a sentence, with a capital letter and a full stop. A leading address or key keeps its case.
fn as_sentence(text: &str) -> String {
    let (first, rest) = text.split_at(text.chars().next().map_or(0, char::len_utf8));
    let is_address = text.split(' ').next().is_some_and(|word| word.contains(['@', '.', '_']));
    format!("{}{}.", if is_address { first.into() } else { first.to_uppercase() }, rest.trim_end_matches('.'))
}

async fn show_page(request: ConsoleRequest, page: &'static Page) -> Response {
    if !page.is_permitted_for(&request.caller) {
        return match PAGES.iter().find(|other| page.path == "/" && other.is_permitted_for(&request.caller)) {
            Some(first) => Redirect::to(first.path).into_response(),
            None => request.error_page(&ErrorKind::Forbidden.with_detail("your role does not allow this page")),
        };
    }
    let request = request.with_default_domain(page);
    let panels = join_all(
        page.permitted_panels(&request.caller).map(|(index, panel)| panel::load_panel(&request, page, index, panel)),
    )
    .await;
    let parent = PAGES.iter().find(|other| Some(other.path) == page.parent);
    // On a detail page, a failed first panel means that the object is missing or belongs to another domain.
    if let Some(error) = panels.first().and_then(|panel| panel.failure.as_ref()).filter(|_| parent.is_some()) {
        return request.error_page(error);
    }
    let domain = request.parameter("domain");
    let parent = parent.map(|it| Link {
        label: it.title.into(),
        href: url(it.path, domain.map(|it| ("domain", it))),
        class: "",
    });
    let context = request.context_parameters();
    let action = |name: &&str| {
        let parent_after_removal = parent
            .as_ref()
            .filter(|_| [".remove", ".rename", ".erase", ".close", ".delete"].iter().any(|verb| name.ends_with(verb)));
        form::command_link(
            &request,
            name,
            &context,
            parent_after_removal.map_or(&request.path_and_query, |parent| &parent.href),
        )
    };
    let hosts = Some(request.admin.hosts())
        .filter(|hosts| hosts.len() > 1 && page.scope != DomainScope::None && request.caller.grant.domain.is_none());
    let view = PageView {
        layout: request.layout(
            page.parent.and_then(|_| request.parameter(page.title)).unwrap_or(page.title),
            page.parent.unwrap_or(page.path),
        ),
        domains: hosts
            .map(|hosts| (page.scope == DomainScope::AnyDomain).then(String::new).into_iter().chain(hosts).collect())
            .unwrap_or_default(),
        domain: domain.unwrap_or_default().into(),
        actions: page.actions.iter().filter_map(action).collect(),
        live_url: if page.panels.iter().any(|panel| panel.is_live) {
            format!("/live{}", request.path_and_query)
        } else {
            String::new()
        },
        error: String::new(),
        parent,
        panels,
    };
    let mut response = render(StatusCode::OK, &view);
    if !request.notice.is_empty() {
        response.headers_mut().append(header::SET_COOKIE, HeaderValue::from_static(login::CLEAR_NOTICE_COOKIE));
    }
    response
}

/// Streams the page's live panels as server-sent events, once per report interval, until the login ends.
fn live_updates(request: ConsoleRequest, page: &'static Page) -> Sse<impl Stream<Item = Result<Event, Infallible>>> {
    let stop = request.admin.stop_token().cancelled_owned();
    let path_and_query = request.path_and_query.trim_start_matches("/live").to_owned();
    let updates = stream::unfold(
        ConsoleRequest { path_and_query, ..request }.with_default_domain(page),
        move |mut request| async move {
            tokio::time::sleep(REPORT_INTERVAL).await;
            request.caller = request.admin.caller_for_session(&request.session_secret, false).await.ok()?;
            let panels = page.permitted_panels(&request.caller).filter(|(_, panel)| panel.is_live);
            let panels = join_all(panels.map(|(index, panel)| panel::load_panel(&request, page, index, panel))).await;
            let html: Vec<_> = panels.iter().map(|panel| (&panel.id, panel.render().unwrap_or_default())).collect();
            Some((Ok(Event::default().data(serde_json::json!(html).to_string())), request))
        },
    );
    Sse::new(updates.take_until(stop))
}

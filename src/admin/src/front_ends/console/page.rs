//! Serves each template `pages/NAME.html` at `/NAME`, and its live updates at `/live/NAME`.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Router;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use futures_util::{Stream, StreamExt, stream};

use super::request::ConsoleRequest;
use super::{login, navigation};
use crate::state::Admin;
use crate::state::nodes::REPORT_INTERVAL;
use crate::support::pages::files;

pub(super) fn routes() -> Router<Arc<Admin>> {
    let pages = files::below("templates/pages/").filter_map(|(file, _)| file.strip_suffix(".html"));
    pages.fold(Router::new(), |routes, page| {
        let path = navigation::path_of(page);
        let routes = routes.route(&path, get(move |request| show(request, page)));
        routes.route(&format!("/live{path}"), get(async move |request| live_updates(request, page)))
    })
}

async fn show(request: ConsoleRequest, page: &'static str) -> Response {
    if !navigation::is_permitted(&request, page) {
        // A caller who may not see the start page is sent to the first page of their menu.
        return match navigation::menu(&request).iter().flat_map(|it| &it.pages).next() {
            Some(first) if request.path == "/" => Redirect::to(&first.href).into_response(),
            _ => request.error_page(&failure!(Forbidden, "role-too-low", "your role does not allow this page")),
        };
    }
    let mut response = request.respond(StatusCode::OK, format!("pages/{page}.html"), Vec::new()).await;
    if !request.notice.is_empty() {
        response.headers_mut().append(header::SET_COOKIE, HeaderValue::from_static(login::CLEAR_NOTICE_COOKIE));
    }
    response
}

/// Sends the page as a server-sent event once per report interval, until the login ends or the page fails.
fn live_updates(request: ConsoleRequest, page: &'static str) -> Sse<impl Stream<Item = Result<Event, Infallible>>> {
    let stop = request.admin.stop_token().cancelled_owned();
    let request = ConsoleRequest { path: navigation::path_of(page), ..request };
    let updates = stream::unfold(request, move |mut request| async move {
        tokio::time::sleep(REPORT_INTERVAL).await;
        // An update checks the session again, but does not keep it alive.
        let is_user_activity = false;
        request.caller = request.admin.caller_for_session(&request.session_secret, is_user_activity).await.ok()?;
        let html = request.render(format!("pages/{page}.html"), vec![("is_live_update", true.into())]).await.ok()?;
        let has_parts_to_update = html.contains("data-live-region");
        if !has_parts_to_update {
            return None;
        }
        let event = Event::default().data(serde_json::json!(html).to_string());
        Some((Ok(event), request))
    });
    Sse::new(updates.take_until(stop))
}

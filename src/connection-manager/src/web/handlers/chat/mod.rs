//! The chat page: a short page of our own that starts Converse.js, whose files are installed separately.

use std::path::Path;

use axum::body::Body;
use axum::response::{Html, IntoResponse, Redirect, Response};
use http::{StatusCode, header};
use tower_http::services::ServeDir;

use crate::tls::names::server_name;
use crate::web::caller;
use crate::web::error::HttpError;
use crate::web::state::{Request, WebServer};

const CONTENT_SECURITY_POLICY: &str = "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; style-src 'self' 'unsafe-inline'; \
    connect-src * data: blob:; img-src * data: blob:; media-src * blob:; font-src 'self' data:; object-src 'none'; \
    base-uri 'none'; frame-ancestors 'none'";

/// Whether `directory` has the files of Converse.js.
pub fn is_installed(directory: &Path) -> bool {
    directory.join("dist/converse.min.js").exists()
}

pub(crate) async fn respond(web: &WebServer, mut request: Request) -> Result<Response, HttpError> {
    let chat = web.config.chat.as_ref().ok_or_else(HttpError::not_found)?;
    match request.uri().path() {
        // The redirect is relative, so that it also works under a proxy's path prefix.
        "/" | "/chat" => {
            let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
            Ok(Redirect::temporary(&format!("chat/{query}")).into_response())
        }
        "/chat/" if !is_installed(&chat.directory) => {
            let page = include_str!("missing.html").replace("{command}", &escape_html(&chat.install_command));
            Ok((StatusCode::SERVICE_UNAVAILABLE, Html(page)).into_response())
        }
        "/chat/" => {
            let page = include_str!("page.html").replace("{domain}", &escape_html(&domain(web, &request)));
            let page = page.replace("{registration}", &web.shared.feature_offer().registration.to_string());
            let headers =
                [(header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY), (header::REFERRER_POLICY, "no-referrer")];
            Ok((headers, Html(page)).into_response())
        }
        "/chat/start.js" => Ok(([(header::CONTENT_TYPE, "text/javascript")], include_str!("start.js")).into_response()),
        path => {
            // The OMEMO library looks for this file beside the page.
            let path =
                if path == "/chat/curve25519_compiled.wasm" { "/chat/dist/curve25519_compiled.wasm" } else { path };
            *request.uri_mut() = path["/chat".len()..].parse().map_err(|_| HttpError::not_found())?;
            let file = ServeDir::new(&chat.directory).append_index_html_on_directories(false).try_call(request).await;
            Ok(file.map_err(|_| HttpError::not_found())?.map(Body::new))
        }
    }
}

/// The virtual host in the query, or else the most specific one that equals the requested host name or is a parent of
/// it, or else the first.
fn domain(web: &WebServer, request: &Request) -> String {
    let requested = caller::authority(request).map(|it| format!(".{}", it.host().to_ascii_lowercase()));
    let hosts = &web.shared.feature_offer().hosts;
    let matching = hosts.iter().filter(|host| {
        requested.as_ref().is_some_and(|requested| requested.ends_with(&format!(".{}", server_name(host))))
    });
    let mut query = url::form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes());
    let named =
        query.find(|(name, _)| name == "domain").and_then(|(_, value)| hosts.iter().find(|host| **host == value));
    named.or(matching.max_by_key(|host| host.len())).unwrap_or(&hosts[0]).clone()
}

fn escape_html(text: &str) -> String {
    let mut escaped = Vec::new();
    vesta_xmpp::escape_into(&mut escaped, text);
    String::from_utf8_lossy(&escaped).into_owned()
}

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

/// Serves the chat page, its start script, and the files of Converse.js.
pub(crate) async fn respond(web: &WebServer, request: Request) -> Result<Response, HttpError> {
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
        _ => serve_file(&chat.directory, request).await,
    }
}

/// Serves the file below `directory` that the request names below `/chat`.
async fn serve_file(directory: &Path, mut request: Request) -> Result<Response, HttpError> {
    let path = match request.uri().path() {
        // The OMEMO library looks for this file beside the page.
        "/chat/curve25519_compiled.wasm" => "/chat/dist/curve25519_compiled.wasm",
        path => path,
    };
    *request.uri_mut() = path["/chat".len()..].parse().map_err(|_| HttpError::not_found())?;
    let file = ServeDir::new(directory).append_index_html_on_directories(false).try_call(request).await;
    Ok(file.map_err(|_| HttpError::not_found())?.map(Body::new))
}

/// The virtual host that the page logs in to: the one in the query, or else the one that matches the requested host
/// name, or else the first.
fn domain(web: &WebServer, request: &Request) -> String {
    let hosts = &web.shared.feature_offer().hosts;
    let host = host_in_query(hosts, request).or_else(|| host_matching_authority(hosts, request));
    host.unwrap_or(&hosts[0]).clone()
}

/// The virtual host that the query parameter `domain` names.
fn host_in_query<'a>(hosts: &'a [String], request: &Request) -> Option<&'a String> {
    let mut query = url::form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes());
    let (_, value) = query.find(|(name, _)| name == "domain")?;
    hosts.iter().find(|host| **host == value)
}

/// The most specific virtual host that equals the requested host name or is a parent of it.
fn host_matching_authority<'a>(hosts: &'a [String], request: &Request) -> Option<&'a String> {
    // The leading dots make only whole labels match.
    let requested = format!(".{}", caller::authority(request)?.host().to_ascii_lowercase());
    let matching = hosts.iter().filter(|host| requested.ends_with(&format!(".{}", server_name(host))));
    matching.max_by_key(|host| host.len())
}

fn escape_html(text: &str) -> String {
    let mut escaped = Vec::new();
    vesta_xmpp::escape_into(&mut escaped, text);
    String::from_utf8_lossy(&escaped).into_owned()
}

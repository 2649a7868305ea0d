//! Serves the style sheet, the script and the operator's logo.

use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;

use crate::state::account_pages::Config;
use crate::support::pages::files;

pub(super) fn serve(config: &Config, name: &str) -> Option<Response> {
    let join = |paths: &[&str]| Bytes::from(String::from_iter(paths.iter().filter_map(|path| files::read(path))));
    let (media_type, bytes) = match (name, &config.logo) {
        ("style.css", _) => ("text/css; charset=utf-8", join(&["assets/base.css", "assets/account/layout.css"])),
        ("script.js", _) => ("text/javascript", join(&["assets/console/content.js", "assets/account/forms.js"])),
        ("logo", Some(logo)) => (logo.media_type, logo.bytes.clone()),
        ("logo", None) => ("image/svg+xml", join(&["assets/icon.svg"])),
        _ => return None,
    };
    Some(([(CONTENT_TYPE, media_type), (CACHE_CONTROL, "max-age=300")], bytes).into_response())
}

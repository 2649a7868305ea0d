//! Serves the console's style sheets as one file, and its scripts as another.

use axum::Router;
use axum::http::header;
use axum::routing::get;

use crate::support::pages::files;

/// The texts of the console's asset files with this extension.
fn parts(extension: &str) -> impl Iterator<Item = &'static str> {
    files::below("assets/console/").filter(move |(name, _)| name.ends_with(extension)).map(|(_, text)| text)
}

fn style_sheet() -> String {
    files::read("assets/base.css").into_iter().chain(parts(".css")).collect()
}

/// Joins all scripts. Each is wrapped in a block, so that its names are private.
fn script() -> String {
    parts(".js").flat_map(|text| ["{\n", text, "}\n"]).collect()
}

pub(super) fn routes<S: Clone + Send + Sync + 'static>() -> Router<S> {
    let asset = |kind: &'static str, text: fn() -> String| get(async move || ([(header::CONTENT_TYPE, kind)], text()));
    Router::new()
        .route("/console.css", asset("text/css; charset=utf-8", style_sheet))
        .route("/console.js", asset("text/javascript", script))
        .route("/icon.svg", asset("image/svg+xml", || files::read("assets/icon.svg").unwrap_or_default().into()))
}

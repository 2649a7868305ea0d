//! The web console. Its pages and forms are templates in `web/templates`, which get their data from the registry's
//! commands.
//!
//! | file | subject |
//! |---|---|
//! | `page` | serves a page and its live updates |
//! | `form`, `submission` | serves a command's form, and turns the submitted fields into the command's input |
//! | `export` | CSV |
//! | `login`, `sso` | the check of each request, the logins, and the first administrator |
//! | `view` | renders a template for a request, and lets it read |
//! | `list` | a list's search, order and pages |
//! | `chart` | draws a time series |
//! | `navigation` | the menu |
//! | `request` | a logged-in user's request |
//! | `assets` | the style sheet and the script |
//!
//! Every page works without scripts. They add dialogs, pickers, local times and live updates.
//!
//! The console uses no JavaScript library, because the binary must build with Cargo alone and serve no outside assets.
//! So charts are SVG from `plotters`. Templates have no compile-time checks; instead a test follows every link as
//! several roles.

mod assets;
mod chart;
mod export;
mod form;
mod list;
mod login;
mod navigation;
mod page;
mod request;
mod sso;
mod submission;
mod view;

use std::sync::Arc;

use axum::Router;
use axum::routing::{get, post};

use self::request::ConsoleRequest;
use crate::services::access::sso::CALLBACK_PATH;
use crate::state::Admin;

/// Returns the console's routes. Except for assets and login, every handler extracts a [`ConsoleRequest`], which
/// requires a login (threat T44).
pub(crate) fn routes() -> Router<Arc<Admin>> {
    page::routes()
        .nest("/assets", assets::routes())
        .route("/login", post(login::log_in).get(async || axum::response::Redirect::to("/")))
        .route("/login/oidc", get(sso::begin_login))
        .route(CALLBACK_PATH, get(sso::finish_login))
        .route("/setup", get(login::show_setup).post(login::submit_setup))
        .route("/logout", post(login::log_out))
        .route("/run/{command}", get(form::show).post(form::submit))
        .route("/export/{command}", get(export::download))
        .fallback(async |request: ConsoleRequest| {
            request.error_page(&not_found!("page-not-found", "there is no such page"))
        })
}

//! Translates the routes of Openfire's REST API plug-in to commands. They act on the caller's domain, or else on the
//! default domain.
//!
//! | file | subject |
//! |---|---|
//! | `dispatch`, `authentication` | from an HTTP request to a handler, and back |
//! | `routes`, `openapi` | the table of routes, and its OpenAPI document |
//! | `users`, `rosters`, `vcards`, `groups`, `memberships`, `sessions` | the handlers for people |
//! | `rooms`, `affiliations`, `invitations`, `services` | the handlers for rooms |
//! | `properties`, `cluster`, `security_log` | the handlers for the server |
//! | `userservice` | the older interface, whose input is in the URL |
//! | `call`, `failure` | a handler's input and outcome |
//! | `entities`, `format` | the shapes of bodies, and their XML and JSON forms |

mod affiliations;
mod authentication;
mod call;
mod cluster;
mod dispatch;
mod entities;
mod failure;
mod format;
mod groups;
mod invitations;
mod memberships;
mod openapi;
mod properties;
mod rooms;
mod rosters;
mod routes;
mod security_log;
mod services;
mod sessions;
mod users;
mod userservice;
mod vcards;

use std::sync::Arc;

use axum::Router;
use axum::routing::any;

use crate::state::Admin;

const BASE_PATH: &str = "/plugins/restapi/v1";

pub(crate) fn routes() -> Router<Arc<Admin>> {
    Router::new().route(&format!("{BASE_PATH}/{{*rest}}"), any(dispatch::handle_request))
}

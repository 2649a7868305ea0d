//! The account pages, on which users manage their own accounts, accept invitations and reset passwords. Connection
//! managers forward the requests below `/account/` to any router. The templates are in `web/templates/account`.
//!
//! | file | subject |
//! |---|---|
//! | `gateway` | the connection managers' requests |
//! | `refusal` | the page for a request that a connection manager refuses |
//! | `routes` | maps a request to its page and action |
//! | `profile`, `password`, `devices`, `data` | the pages of a user who is logged in |
//! | `reset`, `invitation`, `assets` | the public pages and files |
//! | `recovery_email` | the choice and confirmation of the address for reset links |
//! | `login`, `sso`, `user` | the two logins; the check of a session |
//! | `recovery` | sends reset links by email |
//! | `throttle` | rate limits |
//! | `visit`, `error` | a request and its rendering; its failures |
//!
//! All pages are in one folder and all links are relative, so they work under a proxy's path prefix.
//!
//! The same origin also serves uploads and the chat page. So the pages' content security policy uses nonces, and a
//! session counts only for navigations.

mod assets;
mod content;
mod data;
mod devices;
mod error;
pub(crate) mod gateway;
mod invitation;
mod login;
mod password;
mod profile;
pub(crate) mod recovery;
mod recovery_email;
mod refusal;
mod reset;
mod routes;
mod sso;
mod throttle;
mod user;
mod visit;

pub use self::refusal::refusal_page;
pub use crate::state::account_pages::{Config, HostPolicy, LOGO_BYTES_MAX, Logo};

/// The label and the events that the pages count in `vesta_module_events`.
pub const EVENTS: (&str, &[&str]) = (
    "account_pages",
    &[
        "deleted",
        "email_dropped",
        "email_failed",
        "email_sent",
        "email_skipped",
        "email_throttled",
        "exported",
        "login",
        "login_failed",
        "password_changed",
        "password_reset",
        "registered",
        "throttled",
    ],
);

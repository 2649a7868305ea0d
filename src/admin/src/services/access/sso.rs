//! The addresses to which an OpenID provider sends browsers back.

use crate::state::Admin;

/// On the console.
pub(crate) const CALLBACK_PATH: &str = "/login/oidc/callback";

/// The URL that the provider sends browsers back to.
pub(crate) fn redirect_uri(admin: &Admin) -> String {
    format!("{}{CALLBACK_PATH}", admin.config.console_url)
}

/// On the account pages.
pub(crate) const CALLBACK_PAGE: &str = "sso-callback";

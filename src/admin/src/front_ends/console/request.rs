//! A console request of a logged-in user.

use std::sync::Arc;

use vesta_xmpp::Jid;

use crate::command_registry::{Caller, SCOPE_FIELDS};
use crate::commands::all::command;
use crate::state::Admin;
use crate::support::crypto::digest;
use crate::support::pages::{Language, url};

/// The fields of a query or a form.
pub(super) type Parameters = Vec<(String, String)>;

/// A console request with a valid session cookie.
#[derive(Clone)]
pub(super) struct ConsoleRequest {
    pub(super) admin: Arc<Admin>,
    pub(super) caller: Caller,
    pub(super) session_secret: String,
    pub(super) language: Language,
    pub(super) path: String,
    pub(super) query: Parameters,
    /// The body of a POST.
    pub(super) form: Parameters,
    /// The result of the command that redirected here.
    pub(super) notice: String,
}

pub(super) fn parameter_value<'a>(pairs: &'a [(String, String)], name: &str) -> &'a str {
    pairs.iter().find(|(key, _)| key == name).map_or("", |(_, value)| value)
}

pub(super) fn parameter_values<'a>(pairs: &'a [(String, String)], name: &str) -> Vec<&'a str> {
    pairs.iter().filter(|(key, _)| key == name).map(|(_, value)| value.as_str()).collect()
}

/// Returns `path` if it stays on this site, and otherwise `/`. This prevents open redirects.
pub(super) fn local_path_or_root(path: &str) -> &str {
    let is_local = path.starts_with('/')
        && !path.starts_with("//")
        && path.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\');
    if is_local { path } else { "/" }
}

impl ConsoleRequest {
    pub(super) fn csrf_token(&self) -> String {
        digest(format!("csrf {}", self.session_secret))
    }

    /// A field of the form, or else of the query, unless it is empty.
    pub(super) fn parameter(&self, name: &str) -> Option<&str> {
        [&self.form, &self.query].into_iter().map(|pairs| parameter_value(pairs, name)).find(|it| !it.is_empty())
    }

    pub(super) fn path_and_query(&self) -> String {
        url(&self.path, self.query.iter().cloned())
    }

    /// The page from which a form was opened.
    pub(super) fn back_path(&self) -> &str {
        local_path_or_root(self.parameter("_back").unwrap_or("/"))
    }

    pub(super) fn may_run(&self, name: &str) -> bool {
        command(name).is_ok_and(|command| command.is_permitted_for(&self.caller))
    }

    /// The virtual host that the query names, directly or in an address.
    pub(super) fn named_host(&self) -> Option<String> {
        let host = |name: &&str| self.admin.host_of(Jid::parse(parameter_value(&self.query, name)).ok()?.domain());
        SCOPE_FIELDS.iter().find_map(host)
    }

    /// The domain that a page shows. An unknown one is kept, so that the page fails instead of showing another.
    pub(super) fn domain(&self) -> String {
        if let Some(host) = self.named_host() {
            return host;
        }
        let unknown_domain = parameter_value(&self.query, "domain");
        if !unknown_domain.is_empty() {
            return unknown_domain.to_owned();
        }
        self.caller.grant.domain.clone().unwrap_or_else(|| self.admin.config.default_domain.clone())
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn redirections_stay_on_this_site() {
        for path in ["//evil.example", "/\\evil.example", "https://evil.example", "/\t/evil.example", ""] {
            assert_eq!(super::local_path_or_root(path), "/");
        }
        assert_eq!(super::local_path_or_root("/users?search=a%20b"), "/users?search=a%20b");
    }
}

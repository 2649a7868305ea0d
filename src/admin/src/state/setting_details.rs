//! The description of a configuration key from which a front end can build a form field.

use schemars::JsonSchema;
use serde::Serialize;

use super::settings::Source;

/// Replaces a secret, or the part of a URL that may hold one.
pub const HIDDEN: &str = "(hidden)";

/// Whether the name of a key says that its text is a secret.
pub fn is_secret_key(key: &str) -> bool {
    let key = key.trim().to_lowercase();
    ["secret", "password", "token", "headers", "access_key_id"].iter().any(|ending| key.ends_with(ending))
}

/// Hides a URL's user, password and query. It does not parse the URL, because a password may have unescaped delimiters.
pub fn redact_url(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://").filter(|(scheme, _)| !scheme.contains(['@', '=', ':'])) else {
        // Text without a scheme is hidden as a whole if it may hold credentials.
        return if url.contains(['@', '=']) { HIDDEN.into() } else { url.into() };
    };
    let (address, query) = match rest.split_once(['?', '#']) {
        // The `?` or `#` may be part of a password, so nothing after the scheme is safe to show.
        Some((_, query)) if query.contains('@') => return format!("{scheme}://{HIDDEN}"),
        Some((address, _)) => (address, format!("?{HIDDEN}")),
        None => (rest, String::new()),
    };
    match address.rsplit_once('@') {
        Some((_, host)) => format!("{scheme}://{HIDDEN}@{host}{query}"),
        None => format!("{scheme}://{address}{query}"),
    }
}

/// Whether the name of a key says that it holds URLs.
pub fn is_url_key(key: &str) -> bool {
    ["url", "urls", "issuer"].iter().any(|ending| key.trim().ends_with(ending))
}

/// The type of a setting's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ValueKind {
    /// `true` or `false`.
    Switch,
    /// One of the choices.
    Choice,
    /// Some of the choices, in an order.
    Choices,
    /// A number.
    Number,
    /// A number of days.
    Days,
    /// A number and a unit, such as `100 MiB`.
    Size,
    /// A number and a unit, such as `30 d`.
    Duration,
    /// One line of text.
    Text,
    /// Text that users read, which may have several lines.
    Prose,
    /// A list of texts.
    List,
    /// A list of accounts.
    Accounts,
    /// Text that is never shown.
    Secret,
}

/// A configuration key. In its values, a list has one item per line.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct SettingDetail {
    /// The configuration key.
    pub key: String,
    /// The topic, which is a page of the console.
    pub topic: &'static str,
    /// The section within the topic.
    #[schemars(extend("x-column" = false))]
    pub section: &'static str,
    /// The type of the value.
    pub kind: ValueKind,
    /// The allowed values, if there is a fixed set.
    #[schemars(extend("x-column" = false))]
    pub choices: Vec<String>,
    /// The current value.
    pub value: String,
    /// The built-in default.
    pub default: String,
    /// Where the value comes from.
    pub source: Source,
    /// Whether only the configuration file can set it.
    pub file_only: bool,
    /// Whether a domain can have its own value.
    #[schemars(extend("x-column" = false))]
    pub per_domain: bool,
    /// Whether it can be changed for the requested domain, or for all domains if none was requested.
    #[schemars(extend("x-column" = false))]
    pub editable: bool,
    /// Whether a stored value can be reset. The configuration file may override that value.
    #[schemars(extend("x-column" = false))]
    pub resettable: bool,
    /// The value that is stored for all domains, if one domain was requested.
    #[schemars(extend("x-column" = false))]
    pub inherited: Option<String>,
    /// The domains that have their own value, if no domain was requested.
    #[schemars(extend("x-column" = false))]
    pub overriding_domains: Vec<String>,
    /// The setting's documentation.
    #[schemars(extend("x-column" = false))]
    pub description: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_form_of_url_reveals_its_password() {
        for url in [
            "postgres://db/vesta?sslmode=require&password=hush",
            "postgres://db/vesta?password=a@hush",
            "redis://:hush@a:6379,:hush@b:6379",
            "smtp://ann@example.com:hush/?#hush@mail",
            "host=db password=hush://",
        ] {
            assert!(!redact_url(url).contains("hush"), "{url}");
        }
        assert_eq!(redact_url("postgres://ann:hush@db:5432/vesta"), "postgres://(hidden)@db:5432/vesta");
        assert_eq!(redact_url("sqlite"), "sqlite");
    }
}

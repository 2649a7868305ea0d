//! The page for a request that a connection manager refuses without asking a router.

use crate::support::pages::{self, Language};

/// Explains an HTTP status in the language that an `Accept-Language` value prefers. The page loads no files, because
/// the manager would refuse those too.
pub fn refusal_page(status: u16, accepted_languages: &str) -> Option<String> {
    let (title, text) = match status {
        400 => ("invalid", "incomplete"),
        403 => ("forbidden", "banned"),
        429 => ("throttled", "throttled"),
        431 => ("invalid", "long-headers"),
        503 => ("unavailable", "unavailable"),
        _ => return None,
    };
    let variables = vec![("title", title.into()), ("text", text.into())];
    let page = pages::render("account/refusal.html", Language::negotiate(accepted_languages), variables);
    page.inspect_err(|error| tracing::warn!(%error, "refusing a request in plain English")).ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_refusal_has_its_texts() {
        for status in [400, 403, 429, 431, 503] {
            let page = super::refusal_page(status, "es-MX").unwrap();
            assert!(page.contains("lang=\"es\"") && !page.contains("account-error") && !page.contains("error-title"));
        }
    }
}

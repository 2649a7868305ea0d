//! Stores the notice of a failed command with its audit entry, so that the console can translate it.
//!
//! The notice is an extra field of a subject that names no account. An erasure, also by an earlier release, rewrites
//! the subjects without that field. The entry then keeps only its pseudonymized English text.

use serde_json::{Value, json};

use super::subjects::Subject;
use crate::error::Notice;

/// Appends the notice to an entry's subjects, unless it has no code or quotes a URL, which may hold credentials.
pub(super) fn append(subjects: &str, failure: &Notice) -> Option<String> {
    let failure = &without_english(failure);
    if failure.code().is_none() || failure.to_json().contains("://") {
        return None;
    }
    let mut subjects: Vec<Value> = serde_json::from_str(subjects).ok()?;
    let carrier = json!(Subject { account: String::new(), field: None, item: 0, bytes: 0..0 });
    subjects.push_mut(carrier)["failure"] = json!(failure);
    Some(json!(subjects).to_string())
}

/// Drops the English of coded notices. The entry has that text already, and it may give a URL as an example.
fn without_english(notice: &Notice) -> Notice {
    let bare = notice.clone().reworded(|_| String::new());
    match notice.arguments().get("rest").filter(|rest| rest.code().is_some()) {
        Some(rest) => bare.with("rest", without_english(rest)),
        None => bare,
    }
}

/// Reads the notice from an entry's subjects.
pub(crate) fn read(subjects: &str) -> Option<Notice> {
    let mut subjects: Vec<Value> = serde_json::from_str(subjects).ok()?;
    serde_json::from_value(subjects.last_mut()?.get_mut("failure")?.take()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rewritten_subjects_lose_the_notice_and_urls_are_never_stored() {
        let failure = crate::error::no_account("ann@a.example").notice.reworded(|_| "use https://".into());
        let stored = append("[]", &failure).unwrap();
        assert_eq!(read(&stored).unwrap().argument("account"), Some("ann@a.example"));
        assert!(!json!(serde_json::from_str::<Vec<Subject>>(&stored).unwrap()).to_string().contains("ann"));
        assert_eq!(append("[]", &failure.with("url", "https://a.example/secret")), None);
    }
}

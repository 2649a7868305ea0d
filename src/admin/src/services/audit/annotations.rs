//! The annotations of an audit entry: its *subjects*, which are the places where it names an account, and the notice of
//! a failure. A notice has a code and arguments, from which the console translates the failure.
//!
//! The stored form is a JSON array in the column `subjects`. The failure shares that column so that an erasure by an
//! earlier release removes it too: such a release rewrites the array without the fields that it does not know.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::subjects::Subject;
use crate::error::Notice;

#[derive(Clone, Debug, Default)]
pub(crate) struct Annotations {
    pub(super) subjects: Vec<Subject>,
    pub(crate) failure: Option<Notice>,
}

/// An element of the stored array.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum StoredItem {
    Failure {
        #[serde(flatten)]
        padding: Padding,
        failure: Notice,
    },
    Subject(Subject),
}

/// The fields without which an earlier release cannot parse an element. They are always empty.
#[derive(Default, Serialize, Deserialize)]
struct Padding {
    account: String,
    field: Option<String>,
    item: usize,
    bytes: std::ops::Range<usize>,
}

impl Annotations {
    pub(super) fn new(subjects: Vec<Subject>) -> Self {
        Self { subjects, failure: None }
    }

    /// Adds a failure's notice, unless it has no code or quotes a URL, which may hold credentials.
    pub(super) fn with_failure(self, notice: &Notice) -> Self {
        let notice = without_english(notice);
        if notice.code().is_none() || notice.to_json().contains("://") {
            return self;
        }
        Self { failure: Some(notice), ..self }
    }

    pub(super) fn to_stored(&self) -> String {
        let mut items = Vec::from_iter(self.subjects.iter().cloned().map(StoredItem::Subject));
        if let Some(failure) = self.failure.clone() {
            items.push(StoredItem::Failure { padding: Padding::default(), failure });
        }
        json!(items).to_string()
    }

    /// `None` if the text is malformed.
    pub(crate) fn from_stored(text: &str) -> Option<Self> {
        let mut annotations = Self::default();
        for item in serde_json::from_str::<Vec<StoredItem>>(text).ok()? {
            match item {
                StoredItem::Subject(subject) => annotations.subjects.push(subject),
                StoredItem::Failure { failure, .. } => annotations.failure = Some(failure),
            }
        }
        Some(annotations)
    }
}

/// Drops the English text of a notice, and of a coded notice nested in its argument `rest`. The entry has that text
/// already. The text may also give a URL as an example, for which `with_failure` would discard the notice.
fn without_english(notice: &Notice) -> Notice {
    let bare = notice.clone().reworded(|_| String::new());
    match notice.arguments().get("rest").filter(|rest| rest.code().is_some()) {
        Some(rest) => bare.with("rest", without_english(rest)),
        None => bare,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure() -> Notice {
        crate::error::no_account("ann@a.example").notice.reworded(|_| "use https://".into())
    }

    #[test]
    fn a_failure_is_stored_beside_the_subjects() {
        let subject = Subject { account: "bob@a.example".into(), field: None, item: 0, bytes: 0..13 };
        let stored = Annotations::new(vec![subject.clone()]).with_failure(&failure()).to_stored();
        let read = Annotations::from_stored(&stored).unwrap();
        assert_eq!(read.subjects, [subject]);
        assert_eq!(read.failure.unwrap().argument("account"), Some("ann@a.example"));
    }

    #[test]
    fn an_earlier_release_parses_the_array_and_drops_the_failure() {
        let stored = Annotations::default().with_failure(&failure()).to_stored();
        let rewritten = json!(serde_json::from_str::<Vec<Subject>>(&stored).unwrap()).to_string();
        assert!(!rewritten.contains("ann"), "{rewritten}");
    }

    #[test]
    fn a_failure_that_quotes_a_url_is_not_stored() {
        let failure = failure().with("url", "https://a.example/secret");
        assert_eq!(Annotations::default().with_failure(&failure).to_stored(), "[]");
    }
}

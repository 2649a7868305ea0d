//! `<x xmlns='http://jabber.org/protocol/muc'/>` in the presence with which a user joins a room (§7.2).

use super::super::date_time::DateTime;
use super::super::{PayloadError, child_text, expect_element};
use super::{AffiliationVersions, push_text};
use crate::{Element, ns};

/// The parameters of a join, apart from the nickname.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Join {
    /// The password of the room (§7.2.5).
    pub password: Option<String>,
    /// The requested discussion history.
    pub history: HistoryRequest,
    /// The version of the affiliation list that the client has. An empty value requests the full list (XEP-0463).
    pub versions: Option<AffiliationVersions>,
}

/// §7.2.14: limits on the discussion history. All limits apply together. Without any, the room decides.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HistoryRequest {
    /// The maximum number of characters of XML.
    pub max_characters: Option<u64>,
    /// The maximum number of messages.
    pub max_stanzas: Option<u32>,
    /// The maximum age of the messages, in seconds.
    pub seconds: Option<u64>,
    /// Only messages sent since this time.
    pub since: Option<DateTime>,
}

impl HistoryRequest {
    /// Requests no history.
    pub const NONE: Self = Self { max_characters: None, max_stanzas: Some(0), seconds: None, since: None };
}

impl Join {
    /// Reads an `<x/>`. A malformed history limit is ignored, so that it does not prevent the join.
    ///
    /// # Errors
    /// The element is not a MUC `<x/>`.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::MUC, "x")?;
        let history = element.child(ns::MUC, "history").map(|history| HistoryRequest {
            max_characters: history.attribute("maxchars").and_then(|value| value.parse().ok()),
            max_stanzas: history.attribute("maxstanzas").and_then(|value| value.parse().ok()),
            seconds: history.attribute("seconds").and_then(|value| value.parse().ok()),
            since: history.attribute("since").and_then(DateTime::parse),
        });
        Ok(Self {
            password: child_text(element, "password"),
            history: history.unwrap_or_default(),
            versions: AffiliationVersions::from_parent(element),
        })
    }

    /// Writes the `<x/>`.
    pub fn to_element(&self) -> Element {
        let mut join = Element::new(ns::MUC, "x");
        if self.history != HistoryRequest::default() {
            let history = Element::new(ns::MUC, "history")
                .with_optional("maxchars", self.history.max_characters.map(|it| it.to_string()))
                .with_optional("maxstanzas", self.history.max_stanzas.map(|it| it.to_string()))
                .with_optional("seconds", self.history.seconds.map(|it| it.to_string()))
                .with_optional("since", self.history.since.map(|it| it.to_string()));
            join.push(history);
        }
        push_text(&mut join, "password", self.password.as_deref());
        join.with_children(self.versions.iter().map(AffiliationVersions::to_element))
    }
}

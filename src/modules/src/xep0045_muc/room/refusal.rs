//! A room's refusal, with a notice for an administrator who has sent the request.

use vesta_engine::hooks::Context;
use vesta_notice::Notice;
use vesta_xmpp::StanzaError;
use vesta_xmpp::stanza_error::Condition;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) error: StanzaError,
    notice: Option<Notice>,
}

impl Refusal {
    pub(super) fn new(condition: Condition, notice: Notice) -> Self {
        Self { error: StanzaError::new(condition).with_text(notice.english()), notice: Some(notice) }
    }

    /// The error for the request that `context` handles.
    pub(crate) fn explain(self, context: &Context<'_>) -> StanzaError {
        StanzaError { text: self.notice.map(|it| context.explain(it)).or(self.error.text), ..self.error }
    }

    /// The notice for a command that applies the room's rules itself.
    pub(crate) fn into_notice(self) -> Notice {
        self.notice.unwrap_or_default().reworded(|_| self.error.to_string())
    }
}

impl<E: Into<StanzaError>> From<E> for Refusal {
    fn from(error: E) -> Self {
        Self { error: error.into(), notice: None }
    }
}

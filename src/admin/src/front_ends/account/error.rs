//! The failures that the account pages show.

use fluent_bundle::FluentArgs;
use serde_json::{Value, json};
use vesta_engine::StoreError;

use crate::error::{Error, ErrorKind};
use crate::support::pages::Language;

pub(super) type PageResult<T = axum::response::Response> = Result<T, PageError>;

pub(super) struct PageError {
    pub(super) kind: ErrorKind,
    text: Text,
    /// The form field that the error is about.
    field: Option<&'static str>,
}

enum Text {
    /// An attribute of the Fluent message `account-error`.
    Attribute(&'static str),
    /// A command's error.
    Command(vesta_notice::Notice),
}

impl PageError {
    pub(super) const THROTTLED: Self = Self::new(ErrorKind::Throttled, "throttled");
    pub(super) const NOT_FOUND: Self = Self::new(ErrorKind::NotFound, "not-found");
    pub(super) const NOT_ALLOWED: Self = Self::new(ErrorKind::Forbidden, "not-allowed");
    pub(super) const UNUSABLE_LINK: Self = Self::new(ErrorKind::NotFound, "reset-link");

    pub(super) const fn new(kind: ErrorKind, attribute: &'static str) -> Self {
        Self { kind, text: Text::Attribute(attribute), field: None }
    }

    pub(super) fn invalid(field: &'static str, attribute: &'static str) -> Self {
        Self::new(ErrorKind::Invalid, attribute).at(field)
    }

    /// Converts the failure to look up a link's token.
    pub(super) fn of_link(error: Error) -> Self {
        if error.kind == ErrorKind::Unauthenticated { Self::UNUSABLE_LINK } else { error.into() }
    }

    /// Shows the error beside a field, if the input has caused it.
    pub(super) fn at(self, field: &'static str) -> Self {
        Self { field: (self.kind == ErrorKind::Invalid).then_some(field), ..self }
    }

    pub(super) fn to_view(&self, language: Language) -> Value {
        let text = match &self.text {
            Text::Attribute(name) => language.text(&format!("account-error.{name}"), &FluentArgs::new()),
            Text::Command(notice) => language.render(notice),
        };
        json!({ "kind": self.kind, "text": text, "field": self.field })
    }
}

impl From<Error> for PageError {
    fn from(error: Error) -> Self {
        match error.kind {
            // The detail describes the cluster or the database, so visitors do not see it.
            ErrorKind::Unavailable => {
                tracing::warn!(%error, "a request for the account pages has failed");
                Self::new(error.kind, "unavailable")
            }
            ErrorKind::Throttled => Self::THROTTLED,
            ErrorKind::Unauthenticated => Self::new(error.kind, "session"),
            kind => Self { kind, text: Text::Command(error.notice), field: None },
        }
    }
}

impl From<StoreError> for PageError {
    fn from(error: StoreError) -> Self {
        Error::from(error).into()
    }
}

//! A failed request, with the name of the exception from which client libraries choose their error type.

use crate::error::{Error, ErrorKind, Notice};

pub(super) type Outcome<T> = Result<T, Failure>;

pub(super) struct Failure {
    pub(super) error: Error,
    exception: Option<&'static str>,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { error, exception: None }
    }
}

impl Failure {
    pub(super) fn new(exception: &'static str, error: Error) -> Self {
        Self { error, exception: Some(exception) }
    }

    /// A request that the current state does not allow.
    pub(super) fn conflict(notice: Notice) -> Self {
        Self::new("NotAllowedException", ErrorKind::Conflict.because(notice))
    }

    /// The exception's name. `subject` is the first segment of the route's path.
    pub(super) fn exception(&self, subject: &str) -> &'static str {
        self.exception.unwrap_or(match (self.error.kind, subject) {
            (ErrorKind::NotFound, _) if self.error.code() == "group-not-found" => "GroupNotFoundException",
            (ErrorKind::NotFound, "chatrooms") => "RoomNotFoundException",
            (ErrorKind::NotFound, "system") => "PropertyNotFoundException",
            (ErrorKind::NotFound, "clustering") => "ClusterNodeNotFoundException",
            (ErrorKind::NotFound, _) => "UserNotFoundException",
            (ErrorKind::Conflict, "users") => "UserAlreadyExistsException",
            (ErrorKind::Conflict, "groups") => "GroupAlreadyExistsException",
            (ErrorKind::Conflict, "chatrooms") => "AlreadyExistsException",
            (ErrorKind::Invalid, _) => "IllegalArgumentException",
            (ErrorKind::Unauthenticated, _) => "RequestNotAuthorised",
            _ => "NotAllowedException",
        })
    }

    /// Adds the outcome of undoing the request's earlier steps.
    pub(super) fn after_rollback<T>(mut self, rollback: Result<T, Error>) -> Self {
        if let Err(cause) = rollback {
            self.error.notice =
                self.error.notice.reworded(|it| format!("{it}; the earlier steps could not be undone: {cause}"));
        }
        self
    }
}

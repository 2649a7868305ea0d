//! The traits through which modules answer IQ requests.

use async_trait::async_trait;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, StanzaError};

use super::context::Context;
use super::event::IqRequest;

/// What an IQ handler returns: the result's child element (or an empty result), or the error.
pub type IqAnswer = Result<Option<Element>, StanzaError>;

/// A handler of IQ requests (type `get` or `set`).
#[async_trait]
pub trait IqHandler: Send + Sync {
    /// Answers the request. The engine sends the return value as the only response; the handler must not send one
    /// itself.
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer;

    /// Whether the handler also answers for accounts that do not exist. Otherwise the engine answers
    /// `service-unavailable` for them. Strangers must get the same answer either way (T14).
    fn answers_for_missing_accounts(&self) -> bool {
        false
    }

    /// Whether a request of type `set` changes at most its own session. If not, the request waits until the session's
    /// changes are committed.
    fn stores_nothing(&self) -> bool {
        false
    }
}

/// A handler of all IQ requests in one namespace, for protocols that need more control than [`IqHandler`] gives.
#[async_trait]
pub trait IqResponder: Send + Sync {
    /// Sends exactly one response with [`Context::respond`]. The account may not exist, which strangers must not learn
    /// (T14).
    async fn respond(&self, context: &mut Context<'_>, request: &IqRequest<'_>);

    /// As [`Service::is_stateless`](crate::service::Service::is_stateless), for all requests to a responder that
    /// extends a service.
    fn is_stateless(&self) -> bool {
        false
    }
}

/// Handles IQ requests to the server that involve other accounts, and so must run outside the requesting account's
/// sequential event processing.
pub trait DeferredIq: Send + Sync {
    /// Returns whether the handler takes the request. If so, it must send the response later, through
    /// [`crate::admin_requests`].
    fn take(&self, request: &IqRequest<'_>) -> bool;
}

/// An IQ handler that answers `forbidden`, whether or not the account exists.
pub struct Forbidden;

#[async_trait]
impl IqHandler for Forbidden {
    async fn answer(&self, _: &mut Context<'_>, _: &IqRequest<'_>) -> IqAnswer {
        Err(Condition::Forbidden.into())
    }

    fn answers_for_missing_accounts(&self) -> bool {
        true
    }
}

/// Handles in-band registration before authentication (XEP-0077). The context's account is the one named in the
/// request, or the host's bare JID if the request names none.
#[async_trait]
pub trait RegistrationHandler: Send + Sync {
    /// Answers the request (an IQ of type `get` or `set` in the namespace `jabber:iq:register`).
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer;

    /// Whether the handler also answers `<preauth/>` (XEP-0445). An accepted token is added to the stream's
    /// registration request.
    fn takes_invitations(&self) -> bool {
        false
    }
}

/// The addressee of an IQ request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Scope {
    /// The domain of the virtual host. The context's account is the sender's if the sender belongs to this host, and
    /// otherwise the domain's bare JID.
    Server,
    /// The sender's own account: no `to`, or its own bare JID.
    OwnAccount,
    /// The bare JID of an existing account, queried by another entity. Answer [`Condition::ServiceUnavailable`]
    /// whenever the sender is not authorized, because a missing account gives the same answer (T14, T31).
    ///
    /// [`Condition::ServiceUnavailable`]: vesta_xmpp::stanza_error::Condition::ServiceUnavailable
    OtherAccount,
}

//! IQ requests that the server answers, for itself or on an account's behalf (RFC 6121 §8.4, §8.5.2.1.3, §8.5.2.2.3).

use std::sync::Arc;

use async_trait::async_trait;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, StanzaType, ns};

use super::deliver::{bounce, reply};
use crate::api::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest, IqResponder, Scope};

/// Registers the engine's own IQ handlers.
pub(crate) fn register(hooks: &mut Hooks) {
    for scope in [Scope::Server, Scope::OwnAccount] {
        hooks.iq_set(ns::SESSION, "session", scope, Arc::new(SessionEstablishment));
    }
}

/// Answers a `get` or `set` request with its handler's response, or with `service-unavailable` if it has no handler.
pub(crate) async fn answer(context: &mut Context<'_>, stanza: &Envelope, scope: Scope) {
    if let Some(from) = &stanza.from {
        if scope == Scope::Server {
            // A deferred handler that takes the request sends the response itself, later.
            for handler in context.hooks.deferred.iter() {
                let is_taken = handler.take(&IqRequest { stanza, from, scope });
                if is_taken {
                    return;
                }
            }
        } else {
            // A responder gets all requests to accounts in its namespace, and sends the response itself.
            let responder =
                context.hooks.iq_responders.iter().find(|(namespace, _)| has_payload_namespace(stanza, namespace));
            if let Some((_, responder)) = responder {
                return responder.respond(context, &IqRequest { stanza, from, scope }).await;
            }
        }
    }
    match call_handler(context, stanza, scope).await {
        Ok(payload) => reply(context, stanza.result(payload.as_ref())),
        Err(error) => bounce(context, stanza, &error),
    }
}

/// Answers a request to a service's domain if a module extends the service with the request's namespace. Returns
/// `false` if no module does.
pub(crate) async fn answer_for_service(context: &mut Context<'_>, stanza: &Envelope) -> bool {
    let extension = service_extension(context.hooks, context.account.jid.as_str(), stanza);
    let (Some(handler), Some(from)) = (extension, &stanza.from) else { return false };
    handler.respond(context, &IqRequest { stanza, from, scope: Scope::Server }).await;
    true
}

/// The responder that extends the service at `address` with the stanza's namespace.
pub(crate) fn service_extension<'a>(hooks: &'a Hooks, address: &str, stanza: &Envelope) -> Option<&'a dyn IqResponder> {
    let mut extensions = hooks.service_extensions.iter();
    let (.., handler) =
        extensions.find(|(domain, namespace, _)| domain == address && has_payload_namespace(stanza, namespace))?;
    Some(&**handler)
}

fn has_payload_namespace(stanza: &Envelope, namespace: &str) -> bool {
    stanza.payload.as_ref().is_some_and(|payload| &*payload.namespace == namespace)
}

/// Runs the handler that is registered for the request's type, payload and scope, and returns its answer.
pub(crate) async fn call_handler(context: &mut Context<'_>, stanza: &Envelope, scope: Scope) -> IqAnswer {
    let (StanzaType::Iq(kind), Some(from)) = (stanza.kind, &stanza.from) else {
        return Err(Condition::BadRequest.into());
    };
    // RFC 6120 §8.2.3: exactly one child.
    let Some(payload) = &stanza.payload else { return Err(Condition::BadRequest.into()) };
    let Some(handler) = context.hooks.iq_handler(kind, &payload.namespace, &payload.name, scope) else {
        return Err(Condition::ServiceUnavailable.into());
    };
    // A missing account gives the same answer as an account without a handler for the request (threat T14).
    if scope == Scope::OtherAccount
        && !handler.answers_for_missing_accounts()
        && !context.account.exists(context.ports).await?
    {
        return Err(Condition::ServiceUnavailable.into());
    }
    handler.answer(context, &IqRequest { stanza, from, scope }).await
}

/// RFC 3921 §3, kept as a no-op for old clients (RFC 6121 appendix E).
struct SessionEstablishment;

#[async_trait]
impl IqHandler for SessionEstablishment {
    async fn answer(&self, _: &mut Context<'_>, _: &IqRequest<'_>) -> IqAnswer {
        Ok(None)
    }
}

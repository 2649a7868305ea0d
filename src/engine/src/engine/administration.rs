//! Runs administrators' commands, in order with the account's other events.

use std::sync::{Arc, OnceLock};

use vesta_notice::Notice;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, IqType, Secret, StanzaError};

use super::Engine;
use crate::api::account::Account;
use crate::api::hooks::{AccountError, Context, IqAnswer, IqRequest, Scope};
use crate::api::service::HostedService;
use crate::data::ports::Ports;
#[cfg(doc)]
use crate::data::store::Store;
use crate::data::store::StoreError;
use crate::rfc6121::accounts::lifecycle;
use crate::rfc6121::routing::submitted;

/// An administrator's command for an account. It runs in order with the account's other events.
#[derive(Clone, Debug)]
pub enum AdminCommand {
    /// Creates the account.
    Create {
        /// The password, not yet normalized.
        password: Secret,
    },
    /// Replaces the password and ends all sessions (T20).
    SetPassword {
        /// The new password, not yet normalized.
        password: Secret,
    },
    /// Removes the account, its data and its sessions.
    Remove,
    /// Completes the account's removal, if one is pending ([`Store::begin_removal`]).
    FinishRemoval,
    /// Ends one session, or all.
    CloseSessions {
        /// The resourcepart; `None` for all.
        resource: Option<String>,
    },
    /// Sends an administrative IQ to an account, a host, or a service entity such as a room. For an entity, the request
    /// has the privileges of the service itself ([`Service::administer`](crate::service::Service::administer)).
    Ask {
        /// Whether the request is a `set` rather than a `get`.
        is_set: bool,
        /// The request's payload, as in an IQ.
        payload: Element,
    },
}

/// Why an [`AdminCommand`] failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdminError {
    /// The account exists.
    #[error("the account exists already")]
    Exists,
    /// No such account or session.
    #[error("there is no such {0}")]
    NotFound(&'static str),
    /// The host is not served here.
    #[error("the domain {0} is not served here")]
    UnknownHost(String),
    /// The password can't be used.
    #[error("the password can't be used: {0}")]
    Password(String),
    /// The handler rejected the request with this error.
    #[error("{}", describe_error(.0))]
    Refused(StanzaError),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The cluster is temporarily unable to commit the change, so its outcome is unknown.
    #[error(transparent)]
    Undecided(#[from] crate::data::ports::OutcomeUnknown),
}

fn describe_error(error: &StanzaError) -> String {
    let condition = error.condition.name();
    match &error.text {
        Some(text) => format!("{condition}: {text}"),
        None => condition.to_owned(),
    }
}

impl From<AccountError> for AdminError {
    fn from(error: AccountError) -> Self {
        match error {
            AccountError::Exists => AdminError::Exists,
            AccountError::NotFound => AdminError::NotFound("account"),
            AccountError::Password(reason) => AdminError::Password(reason),
            AccountError::Store(error) => AdminError::Store(error),
            AccountError::Undecided(error) => AdminError::Undecided(error),
        }
    }
}

impl Engine {
    /// Runs [`Step::RecordSent`](crate::submission::Step::RecordSent).
    pub async fn record_sent(
        &self,
        account: &mut Account,
        message: &Arc<Envelope>,
        is_archived: bool,
        ports: &dyn Ports,
    ) {
        if let Some(mut context) = self.context_without_session(account, ports) {
            submitted::record_sent(&mut context, message, is_archived).await;
        }
    }

    /// Runs an administrator's command, and returns its result payload if it has one.
    ///
    /// # Errors
    /// See [`AdminError`].
    pub async fn administer(
        &self,
        account: &mut Account,
        command: AdminCommand,
        ports: &dyn Ports,
    ) -> Result<Option<Element>, AdminError> {
        self.administer_explained(account, command, ports, &OnceLock::new()).await
    }

    /// Like [`Engine::administer`]. `explanation` receives the first notice that a handler
    /// [explains](crate::hooks::Context::explain).
    pub async fn administer_explained(
        &self,
        account: &mut Account,
        command: AdminCommand,
        ports: &dyn Ports,
        explanation: &OnceLock<Notice>,
    ) -> Result<Option<Element>, AdminError> {
        let domain = account.jid.domain().to_owned();
        let hosted_service = self.deployment.services.get(&domain);
        let Some(mut context) = self.context_without_session(account, ports) else {
            return Err(AdminError::UnknownHost(domain));
        };
        context.explanation = Some(explanation);
        match command {
            AdminCommand::Create { password } => lifecycle::create(&mut context, &password).await?,
            AdminCommand::SetPassword { password } => lifecycle::set_password(&mut context, &password).await?,
            AdminCommand::Remove => lifecycle::remove(&mut context).await?,
            AdminCommand::FinishRemoval => lifecycle::finish_removal(&mut context).await?,
            AdminCommand::CloseSessions { resource } => {
                let is_found = lifecycle::close_sessions(&context, resource.as_deref()).await;
                if !is_found {
                    return Err(AdminError::NotFound("session"));
                }
            }
            AdminCommand::Ask { is_set, payload } => {
                let kind = if is_set { IqType::Set } else { IqType::Get };
                let answer = answer_request(&mut context, hosted_service, kind, &payload).await;
                return answer.map_err(AdminError::Refused);
            }
        }
        Ok(None)
    }
}

/// Passes an administrator's request to the service of the context's domain, if there is one, or to the module that
/// handles the payload's namespace. The handler sees an IQ from the domain to the context's account.
async fn answer_request(
    context: &mut Context<'_>,
    hosted_service: Option<&HostedService>,
    kind: IqType,
    payload: &Element,
) -> IqAnswer {
    let request = Envelope::iq(kind, "administration", Some(payload)).with_to(context.account.jid.clone());
    let request = Arc::new(request.with_from(context.account.jid.to_domain()));
    if let Some(hosted_service) = hosted_service
        && is_for_service(payload)
    {
        return hosted_service.service.administer(context, &request).await;
    }
    let hooks = context.hooks;
    let registered = hooks.admin_handlers.iter().find(|(namespace, _)| *namespace == payload.namespace());
    let (Some((_, handler)), Some(from)) = (registered, &request.from) else {
        return Err(
            StanzaError::new(Condition::ServiceUnavailable).with_text("No enabled module handles this request.")
        );
    };
    handler.answer(context, &IqRequest { stanza: &request, from, scope: Scope::Server }).await
}

/// Whether a service answers this request to its domain. It answers all requests, except the engine's own and those in
/// a namespace `urn:vesta:any-owner:…`, which a module handles for accounts and service entities alike.
fn is_for_service(payload: &Element) -> bool {
    let is_engine_request = crate::rfc6121::accounts::admin_requests::is_engine_request(payload);
    let is_for_any_owner = payload.namespace().starts_with("urn:vesta:any-owner:");
    !is_engine_request && !is_for_any_owner
}

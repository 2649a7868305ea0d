//! Handles administrators' requests to an account or a host.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_requests::Encoded;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, Flags, IqType, Jid, MessageType, StanzaError, StanzaType, ns};

use super::admin_requests::{AccountRequest as Request, DeviceList, DeviceSummary, LoginCheck, NAMESPACE, Provision};
use super::devices::{Device, SessionLogin};
use super::ownership::{ClaimDecision, OwnershipContext};
use super::provisioning::ProvisioningRefusal;
use super::revocation::RevocationCause;
use super::{app_tokens, grants, lifecycle, ownership, provisioning, renaming, revocation};
use crate::api::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest, Scope};
use crate::data::access::INTERNAL_PROVIDER;
use crate::data::delivery_class::DeliveryClass;
use crate::data::store::AccessChange;
use crate::data::time::Timestamp;
use crate::rfc6121::roster::saving;
use crate::rfc6121::routing::iq;

pub(crate) fn register(hooks: &mut Hooks) {
    hooks.admin(NAMESPACE, Arc::new(AdminRequestHandler));
}

struct AdminRequestHandler;

#[async_trait]
impl IqHandler for AdminRequestHandler {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let payload = request.payload()?;
        if let Some((identity, lookup)) = Provision::decode(&context.account.jid, &payload) {
            return provisioning_response(provisioning::provision(context, &identity, lookup.as_ref()).await?);
        }
        let request = Request::decode(request.is_set(), &payload).ok_or(Condition::BadRequest)?;
        // `Forget` goes to an account that the store lists as holding a grant. That account may have been renamed to
        // this name a moment ago, so the cache may be wrong to call it missing.
        if matches!(request, Request::Forget { .. }) && context.account.is_known_missing() {
            context.account.reset(lifecycle::EXISTENCE_UNKNOWN);
        }
        // A rename or a removal continues after the account has ceased to exist under this name.
        let needs_account = !matches!(request, Request::RunRenameStep { .. } | Request::FinishRemoval {});
        if needs_account && context.account.jid.local().is_some() && !context.account_exists().await? {
            return Err(Condition::ItemNotFound.into());
        }
        match request {
            Request::RunRenameStep { step, holder } => return renaming::run_step(context, step, holder).await,
            Request::FinishRemoval {} => lifecycle::finish_removal(context).await?,
            Request::GetAsOwner { query } => {
                let is_set = false;
                return run_iq_as_owner(context, is_set, &query).await;
            }
            Request::SetAsOwner { query } => {
                let is_set = true;
                return run_iq_as_owner(context, is_set, &query).await;
            }
            Request::SetSubscription { contact, subscription } => {
                let mut item = context.roster().await?.get(&contact).cloned().ok_or(Condition::ItemNotFound)?;
                item.subscription = subscription;
                item.pending_in = None;
                item.pending_out = false;
                saving::save_item(context, item).await?.send(context);
            }
            Request::Disable { provider } => {
                return provisioning_response(provisioning::disable(context, &provider).await?);
            }
            Request::SetProvider { provider, password } => {
                let password = if provider == INTERNAL_PROVIDER { Some(&password) } else { None };
                ownership::set_owner(context, &provider, password).await?;
            }
            Request::Forget { grantee } => grants::revoke_grants_to(context, &grantee).await?,
            Request::CheckLogin { provider, issued_at } => return check_login(context, &provider, issued_at).await,
            Request::RevokeTokens {} => {
                app_tokens::refuse_undated(context).await?;
                revocation::increment_credential_generation(context, RevocationCause::Tokens, AccessChange::default())
                    .await?;
            }
            Request::ListDevices {} => return list_devices(context).await,
            Request::RevokeDevice { id } => {
                let was_found = context.revoke_device(&id).await?;
                if !was_found {
                    return Err(Condition::ItemNotFound.into());
                }
            }
            Request::Revoke { cause } => {
                revocation::revoke_derived_credentials(context, cause.unwrap_or(RevocationCause::Lock)).await?;
            }
            Request::SendMessage { body, to } => send_message(context, to, body.text),
            Request::Respond { response } => {
                context.respond(Envelope::read_standalone(&response.to_bytes("")).map_err(|_| Condition::BadRequest)?);
            }
        }
        Ok(None)
    }
}

fn provisioning_response(outcome: Result<(), ProvisioningRefusal>) -> IqAnswer {
    let text = match outcome {
        Ok(()) => return Ok(None),
        Err(ProvisioningRefusal::Disabled) => "the directory has disabled or removed this user".into(),
        Err(ProvisioningRefusal::ForeignAccount(reason)) => {
            format!("the provider cannot use the account, because {reason}")
        }
    };
    Err(StanzaError::new(Condition::Conflict).with_text(text))
}

/// Reports whether a login with `provider`'s token would be refused, or would take the account over. The answer is
/// empty if the login would succeed and take nothing over.
async fn check_login(context: &mut Context<'_>, provider: &str, issued_at: Option<Timestamp>) -> IqAnswer {
    if app_tokens::is_revoked(context, issued_at).await? {
        return Ok(Some(LoginCheck::Revoked.encode()));
    }
    let access = context.reload_access().await?.ok_or(Condition::ItemNotFound)?;
    Ok(match ownership::decide_claim(provider, &access, OwnershipContext::from_context(context)) {
        ClaimDecision::Refuse(reason) => Some(LoginCheck::Foreign(reason.to_string()).encode()),
        ClaimDecision::TakeOver => Some(LoginCheck::Takeover.encode()),
        ClaimDecision::Allow | ClaimDecision::AllowKeepingPassword => None,
    })
}

async fn list_devices(context: &mut Context<'_>) -> IqAnswer {
    let devices = context.devices().await?;
    let sessions = context.sessions();
    let describe = |device: Device| {
        let connected = sessions.iter().any(|session| SessionLogin::from_session(session).device == device.id);
        let has_token = device.has_token(context.now());
        let Device { id, software, name, provider, first_seen, last_seen, .. } = device;
        DeviceSummary { id, software, name, provider, first_seen, last_seen, connected, has_token }
    };
    let devices = devices.into_iter().map(describe).collect();
    Ok(Some(DeviceList { sessions: Some(sessions.len()), devices }.encode()))
}

/// Processes an IQ request as if the account's owner had sent it. An `IqResponder` sends its own response, so only an
/// `IqHandler` gives a result here.
pub(crate) async fn run_iq_as_owner(context: &mut Context<'_>, is_set: bool, query: &Element) -> IqAnswer {
    let from = Jid::from(context.account.jid.clone());
    let kind = if is_set { IqType::Set } else { IqType::Get };
    let stanza = Envelope::iq(kind, "administration", Some(query)).with_from(from.clone());
    match context.hooks.iq_responders.iter().find(|(namespace, _)| *namespace == query.namespace()) {
        Some((_, responder)) => {
            responder.respond(context, &IqRequest { stanza: &stanza, from: &from, scope: Scope::OwnAccount }).await;
            Ok(None)
        }
        None => iq::call_handler(context, &stanza, Scope::OwnAccount).await,
    }
}

/// Sends an administrator's message from the host's domain.
fn send_message(context: &Context<'_>, to: Vec<Jid>, body: String) {
    let (full, bare): (Vec<_>, Vec<_>) = to.into_iter().partition(Jid::is_full);
    let mut message = Envelope { flags: Flags::BODY, ..Envelope::new(StanzaType::Message(MessageType::Chat)) };
    message.id = Some(context.random_id().into());
    message.append(&Element::new(ns::CLIENT, "body").with_text(body));
    let message = message.with_from(context.account.jid.to_domain());
    if !bare.is_empty() {
        context.send(DeliveryClass::Durable, message.clone(), &bare);
    }
    // Full JIDs get the message as a headline, which is never stored or redelivered.
    context.fan_out(Envelope { kind: StanzaType::Message(MessageType::Headline), ..message }, &full);
}

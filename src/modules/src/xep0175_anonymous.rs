//! XEP-0175: Best Practices for Use of SASL ANONYMOUS (version 1.2).
//!
//! Runs on hosts whose identity provider is `anonymous`. A guest's account is removed with its session, and cannot exchange stanzas with
//! other servers. A module must call `check_guest_may_send_to` before it sends to an address that a user has supplied.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use vesta_engine::hooks::{
    AccountError, Context, Direction, Filter, FilterDecision, Flow, Hook, Hooks, Order, Rules, SessionEnded,
};
use vesta_engine::login::identity_key;
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::{DomainKind, RouteTable, StoreError, admin_requests};
use vesta_management::coded::none_if_not_found;
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, Jid, StanzaError};

use crate::manifest::Manifest;

pub(crate) const MANIFEST: Manifest = Manifest::new(&[]).with_declarations(declare);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 175,
    title: "Best Practices for Use of SASL ANONYMOUS",
    version: "1.2",
    status: Status::Complete,
    since: "0.1.1",
    note: "on hosts with the provider `anonymous`",
};

const SWEEP_INTERVAL: Duration = Duration::from_secs(600);
/// The number of guests that one request to the routers asks about.
const SWEEP_BATCH_SIZE: usize = 2_000;

/// The module for anonymous guest logins.
pub struct Guests;

impl Module for Guests {
    fn name(&self) -> &'static str {
        "anonymous"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.account.replace_identity("account", "anonymous");
        hooks.session_ended(Order::Copies, self.clone());
        hooks.filter(self);
    }
}

pub(crate) fn declare(declarations: &mut Declarations) {
    declarations.define_job("anonymous", SWEEP_INTERVAL, remove_abandoned_guests);
}

/// Removes guest accounts that were left behind because the guest never bound a resource, or because the server was killed.
async fn remove_abandoned_guests(call: CommandContext, host: BareJid) -> vesta_management::coded::Result<()> {
    let created_before = call.now().0.saturating_sub(SWEEP_INTERVAL.as_millis() as u64);
    let guests =
        call.database().accounts_created_before(host.as_str(), &identity_key("anonymous"), created_before).await?;
    let mut candidates = Vec::new();
    for batch in guests.chunks(SWEEP_BATCH_SIZE) {
        let online = call.online_among(batch).await?;
        candidates.extend(batch.iter().filter(|it| !online.contains(it.as_str())).cloned());
    }
    for account in candidates {
        // The session count comes from the leader of the account's shard, so an unreachable router cannot make a guest look offline.
        let devices = none_if_not_found(call.request(&account, admin_requests::ListDevices {}).await)?;
        if devices.is_some_and(|it| it.sessions == Some(0)) {
            none_if_not_found(call.remove_account(&account).await.map_err(Into::into))?;
        }
    }
    Ok(())
}

/// Removes a guest's account if it has no session. Accounts created before the host became anonymous are kept.
async fn remove_guest(context: &mut Context<'_>) -> Result<(), AccountError> {
    if context.session_count() == 0 && context.read_value(&identity_key("anonymous")).await?.is_some() {
        context.remove_account().await?;
    }
    Ok(())
}

#[async_trait]
impl Hook<SessionEnded> for Guests {
    async fn on(&self, context: &mut Context<'_>, _: &mut SessionEnded) -> Flow {
        if let Err(error) = remove_guest(context).await {
            tracing::debug!(account = %context.account.jid, %error, "cannot remove a guest's account; the periodic sweep will");
        }
        Flow::Continue
    }
}

fn federation_error() -> StanzaError {
    StanzaError::new(Condition::NotAllowed).with_text("Guests cannot reach other servers.")
}

/// Refuses a guest's request that would make a module send to another server.
pub(crate) fn check_guest_may_send_to(
    context: &Context<'_>,
    requester: &Jid,
    recipient: &Jid,
) -> Result<(), StanzaError> {
    let is_remote = context.domain_kind(recipient.domain()) == Some(DomainKind::Remote);
    if is_remote && context.is_guest(requester) { Err(federation_error()) } else { Ok(()) }
}

#[derive(Debug)]
struct LocalOnlyRules(Arc<RouteTable>);

#[async_trait]
impl Filter for Guests {
    async fn load(&self, context: &mut Context<'_>) -> Result<Option<Arc<dyn Rules>>, StoreError> {
        let is_needed = context.settings.peers.federation.is_some()
            && context.domain_kind(context.account.jid.domain()) == Some(DomainKind::Host);
        Ok(is_needed.then(|| Arc::new(LocalOnlyRules(context.routes.clone())) as _))
    }
}

impl Rules for LocalOnlyRules {
    fn named_accounts(&self) -> Option<Vec<Jid>> {
        Some(Vec::new())
    }

    fn check(&self, direction: Direction, peer: &Jid, stanza: &Envelope) -> FilterDecision {
        if self.0.kind(peer.domain()) != Some(DomainKind::Remote) {
            return FilterDecision::Pass;
        }
        stanza
            .error(&federation_error())
            .filter(|_| direction == Direction::Outbound)
            .map_or(FilterDecision::Drop, |error| FilterDecision::Refuse(Box::new(error)))
    }
}

//! XEP-0175: Best Practices for Use of SASL ANONYMOUS (version 1.2).
//!
//! Runs on hosts whose identity provider is `anonymous`. A guest's account is removed with its session, and cannot
//! exchange stanzas with other servers. A module must call `check_guest_may_send_to` before it sends to an address that
//! a user has supplied.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use vesta_engine::hooks::{
    AccountError, Context, Direction, Filter, FilterDecision, Flow, Hook, Hooks, Order, Rules, SessionEnded,
};
use vesta_engine::login::identity_key;
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::store::AccountRecord;
use vesta_engine::{DomainKind, RouteTable, Store, StoreError, admin_requests};
use vesta_management::coded::{self, ErrorKind, none_if_not_found};
use vesta_management::job::hosts_with_module;
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, Jid, StanzaError};

use crate::destruction::{Act, Guard, has_archived_messages};
use crate::due_work;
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
const SWEEP_PAGE_SIZE: u32 = 200;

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
    declarations.define_due_job("anonymous", SWEEP_INTERVAL, hosts_with_accounts, remove_abandoned_guests);
}

async fn hosts_with_accounts(call: CommandContext) -> coded::Result<BTreeSet<String>> {
    let hosts = hosts_with_module(&call.engine(), "anonymous");
    Ok(call.database().domains_with_accounts(&hosts).await?)
}

/// Removes guest accounts that were left behind because the guest never bound a resource, or because the server was
/// killed.
///
/// Only the routers know who is online, so the database cannot select these accounts. A run therefore checks one page
/// of accounts, and goes on to the next page only if it has removed a guest. The first page starts at a random name of
/// the form that guests have. That gives each guest the same chance, and needs no cursor that a restart could lose.
async fn remove_abandoned_guests(call: CommandContext, host: BareJid) -> coded::Result<()> {
    // A new guest may still be about to bind its resource, so only accounts older than one interval are checked.
    let created_before = call.now().0.saturating_sub(SWEEP_INTERVAL.as_millis() as u64);
    let mut cursor = BareJid::parse(&format!("{}@{host}", call.random_id()?)).ok();
    while let Some(after) = cursor.take() {
        let page = wrapping_page(call.database(), &after, SWEEP_PAGE_SIZE).await?;
        let old =
            Vec::from_iter(page.iter().filter(|it| it.created_at.0 < created_before).map(|it| it.account.clone()));
        let online = call.online_among(&old).await?;
        let offline = old.iter().filter(|account| !online.contains(account.as_str()));
        let removals = Vec::from_iter(offline.map(|account| remove_if_abandoned(&call, account)));
        let has_removed_any = due_work::run_all(removals).await?.contains(&true);
        if has_removed_any {
            // This page had an abandoned guest, so the run continues with the next page.
            cursor = page.last().map(|it| it.account.clone());
        }
    }
    Ok(())
}

/// Reads up to `size` accounts that follow `after` in its domain.
/// At the domain's end, the page wraps around to its start.
async fn wrapping_page(store: &dyn Store, after: &BareJid, size: u32) -> Result<Vec<AccountRecord>, StoreError> {
    let mut page = store.accounts(after.domain(), Some(after), size).await?;
    let first = store.accounts(after.domain(), None, size - page.len() as u32).await?;
    page.extend(first.into_iter().filter(|it| it.account.as_str() <= after.as_str()));
    Ok(page)
}

/// Removes the account if it is a guest without a session. Returns whether it was removed.
async fn remove_if_abandoned(call: &CommandContext, account: &BareJid) -> coded::Result<bool> {
    if call.database().data(account, &identity_key("anonymous")).await?.is_none() {
        return Ok(false);
    }
    // The session count comes from the leader of the account's shard, so an unreachable router cannot make a guest look
    // offline.
    let devices = none_if_not_found(call.request(account, admin_requests::ListDevices {}).await)?;
    let is_offline = devices.is_some_and(|it| it.sessions == Some(0));
    if !is_offline {
        return Ok(false);
    }
    match call.remove_account(account).await {
        Ok(()) => Ok(true),
        // A conflict means that the guest's messages are kept. A later run removes the guest once they have expired.
        Err(error) if matches!(error.kind, ErrorKind::NotFound | ErrorKind::Conflict) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Removes a guest's account if it has no session, and no messages that the host must keep. Accounts created before
/// the host became anonymous stay.
async fn remove_guest(context: &mut Context<'_>) -> Result<(), AccountError> {
    if context.session_count() > 0 || context.read_value(&identity_key("anonymous")).await?.is_none() {
        return Ok(());
    }
    context.wait_for_writes().await?;
    let has_messages = has_archived_messages(context.store(), &context.account.jid).await?;
    if let Ok(permit) = Guard::for_user(context).may_destroy(Act::RemoveAccount { has_messages }) {
        permit.remove_own_account(context).await?;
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

/// The filter rules that keep a guest from exchanging stanzas with other servers.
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
        // The rules depend only on a peer's domain, so they treat no local account specially.
        Some(Vec::new())
    }

    fn check(&self, direction: Direction, peer: &Jid, stanza: &Envelope) -> FilterDecision {
        let Self(routes) = self;
        if routes.kind(peer.domain()) != Some(DomainKind::Remote) {
            return FilterDecision::Pass;
        }
        match stanza.error(&federation_error()) {
            Some(error) if direction == Direction::Outbound => FilterDecision::Refuse(Box::new(error)),
            _ => FilterDecision::Drop,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use vesta_engine::store::Credentials;
    use vesta_engine::testing::MemoryStore;
    use vesta_engine::{Fence, Timestamp};

    use super::*;

    #[test]
    fn sweep_page_wraps_around_without_repeating_a_guest() {
        let store = MemoryStore::default();
        let fence = Fence { shard: 0, generation: 1, term: 1 };
        let guest = |name| BareJid::parse(&format!("{name}@guests.example")).unwrap();
        let credentials = Credentials { verifiers: [].into() };
        for account in [2, 4, 6].map(guest) {
            store.create_account(fence, &account, &credentials, Timestamp(1)).now_or_never().unwrap().unwrap();
        }
        for (after, size, expected) in [(1, 2, "24"), (5, 2, "62"), (7, 2, "24"), (4, 9, "624")] {
            let page = wrapping_page(&store, &guest(after), size).now_or_never().unwrap().unwrap();
            assert_eq!(String::from_iter(page.iter().filter_map(|it| it.account.local())), expected);
        }
    }
}

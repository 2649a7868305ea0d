//! Registrations that wait for an administrator.
//!
//! A pending registration's password verifiers are stored like an account's, under the same user name at a domain that
//! is never served. So it cannot log in, receive messages or appear in a group. Only the shard of the future account
//! writes it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{AccountError, Context, Hooks};
use vesta_engine::store::Credentials;
use vesta_engine::{Store, StoreError};
use vesta_management::Role::{UserManager, Viewer};
use vesta_management::coded::{self, Error, ErrorKind};
use vesta_management::job::hosts_with_module;
use vesta_management::list::{Listing, Page};
use vesta_management::permit::NamePermit;
use vesta_management::personal_data::{AccountData, Erasure};
use vesta_management::request::{Request, Respond, register_json};
use vesta_management::types::{Account, Domain, Done, OneAccount, Time};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Jid, Secret, StanzaError};

use crate::due_work;
use crate::entity::hash_name;

/// The most pending registrations of a host.
const PENDING_MAX: u32 = 1_000;
/// A registration that nobody has approved is rejected after 30 days.
const LIFETIME_MS: u64 = 30 * 24 * 3_600_000;

pub(super) fn declare(it: &mut Declarations) {
    it.define(
        "registration.list",
        "GET /domains/{domain}/registrations",
        Viewer,
        "Registrations. Lists those that wait for approval.",
        list,
    )
    .describe_group("Approve or reject registrations");
    let text = "Approve. Creates the account with the password that its user has chosen.";
    it.define("registration.approve", "POST /registrations/{account}/approval", UserManager, text, approve);
    it.define(
        "registration.reject",
        "DELETE /registrations/{account}",
        UserManager,
        "Reject. The name becomes free again.",
        reject,
    );
    it.define_account_data(Approvals);
    it.define_due_job("registration", Duration::from_secs(3_600), hosts_with_expired, reject_expired);
}

pub(super) fn register(hooks: &mut Hooks) {
    register_json::<Decide, _>(hooks, Arc::new(Approvals));
}

/// The domain under which a host's pending registrations are stored. The index `accounts_awaiting_approval` also names
/// its ending.
fn pending_domain(host: &str) -> String {
    format!("{}.registrations.invalid", hash_name(host))
}

/// The JID with the localpart of `name` at another domain.
fn with_domain(name: &BareJid, domain: &str) -> Result<BareJid, StoreError> {
    Jid::from_parts(name.local(), domain, None)
        .map(|it| it.to_bare())
        .map_err(|error| StoreError::Broken(error.to_string()))
}

/// Stores a registration of the context's account.
pub(super) async fn enqueue(context: &mut Context<'_>, password: &Secret) -> Result<(), StanzaError> {
    let store = context.store();
    let domain = pending_domain(&context.host.domain);
    if store.accounts(&domain, None, PENDING_MAX).await?.len() >= PENDING_MAX as usize {
        return Err(StanzaError::new(Condition::ResourceConstraint)
            .with_text("Too many registrations wait for approval. Try again later."));
    }
    let credentials = context.prepare_registration(password).await?;
    let pending = with_domain(&context.account.jid, &domain)?;
    if context.account_exists().await? {
        return Err(AccountError::Exists.into());
    }
    let is_created = store.create_account(context.fence(), &pending, &credentials, context.now()).await?;
    if !is_created {
        // Another registration of this name is already waiting.
        return Err(AccountError::Exists.into());
    }
    context.count_event("registration", "queued", 1);
    tracing::info!(account = %context.account.jid, "a registration waits for approval");
    Ok(())
}

// Asks the future account's shard to approve or reject its registration.
#[derive(Serialize, Deserialize)]
struct Decide {
    is_approved: bool,
}

impl Request for Decide {
    const NAME: &'static str = "urn:vesta:registration:decide";
    type Response = ();
}

/// Whether a registration of this name waits for approval.
pub async fn awaits_approval(store: &dyn Store, account: &BareJid) -> Result<bool, StoreError> {
    store.account_exists(&with_domain(account, &pending_domain(account.domain()))?).await
}

/// Carries out decisions on the future account's shard, and rejects a pending registration when its name is erased.
struct Approvals;

#[async_trait]
impl AccountData for Approvals {
    async fn erase(&self, call: &CommandContext, erasure: &mut Erasure) -> coded::Result<()> {
        if awaits_approval(call.database(), &erasure.account).await? {
            call.send_json(&erasure.account, Decide { is_approved: false }).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl Respond<Decide, Error> for Approvals {
    async fn respond(&self, context: &mut Context<'_>, Decide { is_approved }: Decide) -> coded::Result<()> {
        let store = context.store();
        let account = context.account.jid.clone();
        let pending = with_domain(&account, &pending_domain(account.domain()))?;
        let credentials = read_credentials(store, &pending).await?;
        if credentials.verifiers.is_empty() {
            return Err(not_found!(
                "registration-not-found",
                "no registration of {account} waits for approval",
                account
            ));
        }
        if is_approved {
            context.complete_registration(&credentials).await.map_err(|error| match error {
                AccountError::Exists => failure!(
                    Conflict,
                    "registration-name-taken",
                    "the name {account} has been taken meanwhile; reject this registration",
                    account
                ),
                error => ErrorKind::Unavailable.because(error.to_string()),
            })?;
        }
        store.remove_account(context.fence(), &pending).await?;
        Ok(())
    }
}

/// Reads the verifiers of a pending registration. There are none if no such registration is stored.
async fn read_credentials(store: &dyn Store, pending: &BareJid) -> Result<Credentials, StoreError> {
    let mut credentials = Credentials { verifiers: Default::default() };
    for hash in [Hash::Sha1, Hash::Sha256, Hash::Sha512] {
        if let Some(verifier) = store.verifier(pending, hash).await? {
            credentials.verifiers.insert(hash, verifier);
        }
    }
    Ok(credentials)
}

#[derive(Serialize, JsonSchema)]
struct Row {
    account: Account,
    requested: Time,
}

/// Lists a host's pending registrations, under the addresses that their accounts would get.
async fn pending(call: &CommandContext, host: &str) -> coded::Result<Vec<Row>> {
    let records = call.database().accounts(&pending_domain(host), None, 2 * PENDING_MAX).await?;
    records
        .iter()
        .map(|it| Ok(Row { account: Account(with_domain(&it.account, host)?), requested: Time(it.created_at.0) }))
        .collect()
}

#[derive(Deserialize, JsonSchema)]
struct DomainListing {
    /// The domain whose registrations are listed.
    domain: Domain,
    #[serde(flatten)]
    listing: Listing,
}

async fn list(call: CommandContext, DomainListing { domain, listing }: DomainListing) -> coded::Result<Page<Row>> {
    call.require_host(domain.as_str())?;
    listing.searched_page(pending(&call, domain.as_str()).await?, |it| it.account.to_string())
}

async fn approve(call: CommandContext, OneAccount { account }: OneAccount) -> coded::Result<Done> {
    call.require_host(account.domain())?;
    create_account(&call, &call.permit_name(&account).await?).await?;
    done!("account-created", "Created {account}.", account)
}

/// Turns the pending registration of this name into an account.
async fn create_account(call: &CommandContext, name: &NamePermit) -> coded::Result<()> {
    call.send_json(name, Decide { is_approved: true }).await
}

async fn reject(call: CommandContext, OneAccount { account }: OneAccount) -> coded::Result<Done> {
    call.require_host(account.domain())?;
    call.send_json(&account, Decide { is_approved: false }).await?;
    done!("registration-rejected", "Rejected the registration of {account}.", account)
}

async fn hosts_with_expired(call: CommandContext) -> coded::Result<BTreeSet<String>> {
    let expired_before = call.now().0.saturating_sub(LIFETIME_MS);
    let domains = call.database().domains_with_registrations_before(expired_before).await?;
    if domains.is_empty() {
        return Ok(BTreeSet::new());
    }
    let hosts = hosts_with_module(&call.engine(), "registration").into_iter();
    Ok(hosts.filter(|host| domains.contains(&pending_domain(host))).collect())
}

async fn reject_expired(call: CommandContext, host: BareJid) -> coded::Result<()> {
    let mut expired = pending(&call, host.as_str()).await?;
    expired.retain(|row| row.requested.0 + LIFETIME_MS < call.now().0);
    let rejections = Vec::from_iter(expired.iter().map(|row| reject_unanswered(&call, &row.account)));
    due_work::run_all(rejections).await?;
    Ok(())
}

async fn reject_unanswered(call: &CommandContext, account: &BareJid) -> coded::Result<()> {
    call.send_json(account, Decide { is_approved: false }).await?;
    tracing::info!(%account, "a registration has expired without approval");
    Ok(())
}

//! Renames an account.
//!
//! One transaction moves the account and records the rename as pending. Every later step is idempotent, so any router
//! can complete it:
//!
//! 1. Rosters, grants, bans, blocks and conversations get the new address. Until then the account cannot log in, so it
//!    escapes no ban.
//! 2. The modules do the work that needs a scan, such as the account's messages in rooms.
//! 3. The old name is removed like an account, which frees it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use vesta_engine::message_store::StoredMessage;
use vesta_engine::rename::{PendingRename, Rename, RenameStep};
use vesta_engine::{Store, admin_requests};
use vesta_management::CommandContext;
use vesta_management::permit::NamePermit;
use vesta_storage::relayed::Mentions;
use vesta_xmpp::BareJid;

use crate::command_registry::CommandSet;
use crate::error::{Error, Result};
use crate::state::Admin;

const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const DRAIN_INTERVAL: Duration = Duration::from_millis(50);
/// After this many attempts the account moves anyway, so that a client cannot prevent its rename by reconnecting.
const DRAIN_ATTEMPTS: usize = 100;

pub(crate) fn name_taken_error(name: &BareJid) -> Error {
    failure!(Conflict, "account-exists", "the account {name} exists already").at("new_name")
}

async fn read_pending(admin: &Admin, rename: &Rename) -> Result<Option<PendingRename>> {
    Ok(admin.store.pending_rename(&rename.old).await?.filter(|pending| pending.rename == *rename))
}

pub(crate) async fn is_pending(admin: &Admin, rename: &Rename) -> Result<bool> {
    Ok(read_pending(admin, rename).await?.is_some())
}

/// Ends the account's sessions, and moves it to its new name.
pub(crate) async fn begin(admin: &Admin, old: &BareJid, new: &NamePermit) -> Result<()> {
    let rename = Rename { old: old.clone(), new: BareJid::clone(new) };
    finish_removal(admin, &rename.new).await?;
    admin.store.store_derived_tenure(old).await?;
    for _ in 0..DRAIN_ATTEMPTS {
        // `Drain` closes the account's sessions. Its answer is `Some` until they have ended and their unacked messages
        // are stored.
        let is_drained = admin.request(&rename.old, rename.step(RenameStep::Drain)).await?.is_none();
        if is_drained {
            break;
        }
        tokio::time::sleep(DRAIN_INTERVAL).await;
    }
    admin.request(&rename.old, rename.step(RenameStep::Move)).await?;
    // If the account is still under its old name, the new name was taken meanwhile.
    if admin.store.account_exists(&rename.old).await? { Err(name_taken_error(&rename.new)) } else { Ok(()) }
}

/// Runs the remaining steps of a rename, if it is pending.
pub(crate) async fn complete(admin: &Arc<Admin>, rename: &Rename) -> Result<()> {
    // An attempt fails if another rename rewrites the same messages, or another router completes this one first.
    if let Err(error) = run_remaining_steps(admin, rename).await {
        tracing::debug!(account = %rename.new, %error, "a step of a rename has failed; retrying");
        run_remaining_steps(admin, rename).await?;
    }
    finish_removal(admin, &rename.old).await
}

/// Runs steps 1 and 2 of the module's documentation. Does nothing if the rename is no longer pending.
async fn run_remaining_steps(admin: &Arc<Admin>, rename: &Rename) -> Result<()> {
    let Some(pending) = read_pending(admin, rename).await? else { return Ok(()) };
    let call = admin.unrestricted_module_call();
    // An account without a stored id has its name as its id. That id must stay the old name.
    admin.store.keep_id_after_rename(rename).await?;
    // This block is step 1. Its last call clears `blocks_login`, so a later attempt skips the block.
    if pending.blocks_login {
        // The new name's shard loads the moved account, and revokes its derived credentials.
        admin.request(&rename.new, rename.step(RenameStep::Adopt)).await?;
        update_holders(admin, &call, rename).await?;
        admin.replace_in_settings(&rename.old, Some(&rename.new)).await?;
        admin.store.readdress_conversations(rename, &admin.hosts()).await?;
        // Contacts on other servers know only the old address, so their subscriptions are replaced.
        admin.request(&rename.new, rename.step(RenameStep::Resubscribe)).await?;
        admin.store.allow_login_after_rename(rename).await?;
    }
    // Step 2. The log of cache invalidations must not keep the old name.
    admin.store.forget_invalidations_of(&rename.old).await?;
    call.reload_after_rename(&rename.new, rename).await?;
    for module in CommandSet::get().modules.account_data() {
        module.rename(&call, rename).await?;
    }
    update_relayed_messages(admin, &call, rename).await?;
    Ok(admin.store.finish_rename(rename).await?)
}

/// Attributes to the new name the messages that modules relayed to other accounts, so that an erasure finds them.
async fn update_relayed_messages(admin: &Admin, call: &CommandContext, rename: &Rename) -> Result<()> {
    let hosts = admin.hosts();
    let tenures = call.database().tenure_change(rename).await?;
    let mut mentions = Mentions::new(&admin.store, &hosts, &rename.old, Some(&[])).await?;
    while let Some(messages) = mentions.next_batch().await? {
        for message in messages {
            for module in CommandSet::get().modules.account_data() {
                if let Some(readdressed) = module.rename_in_relayed_message(call, &message.stanza, rename).await?
                    && let Some(new) = tenures.move_message(message.id, &message.stanza, readdressed)
                    && let Ok(owner) = BareJid::from_prepared(&message.owner)
                {
                    let old = StoredMessage { id: message.id, archived: false, stanza: message.stanza.into() };
                    call.database().rewrite_messages(rename, &owner, &[(old, new)]).await?;
                    break;
                }
            }
        }
    }
    Ok(())
}

/// Replaces the old address in its *holders*: the accounts and service entities, such as rooms, whose roster or data
/// contains it. The search repeats until it finds no new holder, because a holder may itself be renamed meanwhile.
async fn update_holders(admin: &Admin, call: &CommandContext, rename: &Rename) -> Result<()> {
    let engine = call.engine();
    let mut keys = BTreeSet::new();
    for host in admin.hosts() {
        keys.extend(engine.hooks(&host).into_iter().flat_map(|hooks| hooks.keys_searched_by_renames()));
    }
    let mut holders = BTreeSet::from([rename.old.clone(), rename.new.clone()]);
    let mut updated = BTreeSet::new();
    while !holders.is_empty() {
        for holder in holders {
            let outcome = call.update_renamed_address(&holder, rename).await;
            outcome.map_err(|error| {
                error.kind.because(notice!("rename-step-failed", "{holder}: {rest}", holder, rest = error.detail))
            })?;
            updated.insert(holder);
        }
        let found = admin.store.holders_of_address(&rename.old, &keys).await?;
        holders = found.difference(&updated).cloned().collect();
    }
    Ok(())
}

/// Completes the removal of an account of this name, if one is pending.
pub(crate) async fn finish_removal(admin: &Admin, name: &BareJid) -> Result<()> {
    admin.request(name, admin_requests::FinishRemoval {}).await
}

/// Completes the renames of this router's accounts that have been pending for a whole interval. Runs until the router
/// stops.
pub(crate) async fn complete_interrupted(admin: Arc<Admin>) {
    let mut previous: Vec<PendingRename> = Vec::new();
    loop {
        tokio::time::sleep(RETRY_INTERVAL).await;
        let current = admin.store.pending_renames().await.unwrap_or_else(|error| {
            // The store logs a database outage itself.
            tracing::debug!(%error, "cannot list the pending renames; retrying");
            Vec::new()
        });
        for pending in &current {
            let account = &pending.rename.new;
            let is_interrupted = previous.contains(pending);
            if !is_interrupted {
                continue;
            }
            let is_own_account = admin.require_host(account.domain()).is_ok() && admin.router.leads_shard_of(account);
            if !is_own_account {
                continue;
            }
            if let Err(error) = complete(&admin, &pending.rename).await {
                tracing::warn!(%account, %error, "could not complete an account's rename; will retry");
            }
        }
        previous = current;
    }
}

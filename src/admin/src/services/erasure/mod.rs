//! Erases an account: removes it, and deletes its traces everywhere else. Every step is idempotent, so a second run
//! completes an erasure that was interrupted. `docs/operators/accounts/personal-data.md` lists what stays. Modules
//! erase their own data.
//!
//! | file | subject |
//! |---|---|
//! | `messages` | its messages in other accounts |
//! | `unarchived` | its messages in the memory of rooms and sessions |
//! | `rosters` | its entries in other accounts' rosters |
//! | `records` | the administration layer's tables |

mod messages;
mod records;
mod rosters;
mod unarchived;

use vesta_engine::Store;
use vesta_engine::message_store::StoredId;
use vesta_management::personal_data::Erasure;
use vesta_modules::destruction::Act;
use vesta_xmpp::BareJid;

use super::audit;
use crate::command_registry::{Call, CommandSet};
use crate::error::{Result, none_if_not_found};

/// The maximum number of messages of removed accounts that one SQL statement deletes.
const PRUNE_BATCH_SIZE: u32 = 2_000;

/// The options that limit an erasure.
#[derive(Clone, Copy)]
pub(crate) struct Options<'a> {
    /// Whether other accounts, rooms and nodes keep the account's messages and items.
    pub(crate) keep_conversations: bool,
    pub(crate) audit_scope: audit::pseudonyms::ErasureScope<'a>,
}

/// Counts of the data that an erasure deleted, and of the data that it had to keep.
pub(crate) struct Report {
    pub(crate) account_existed: bool,
    pub(crate) erasure: Erasure,
    pub(crate) roster_entry_count: usize,
    pub(crate) remaining_audit_entry_count: u64,
    /// Whether the deleted rows are gone from SQLite's files too.
    pub(crate) is_purged_from_disk: bool,
}

/// Removes the account if it exists, and then deletes its traces.
pub(crate) async fn erase(admin: &Call, account: &BareJid, options: Options<'_>) -> Result<Report> {
    complete_renames(admin, account).await?;
    admin.store.store_derived_tenure(account).await?;
    let call = admin.to_module_call();
    let modules = CommandSet::get().modules.account_data();
    let mut erasure = Erasure::new(account.clone(), options.keep_conversations);
    for module in &modules {
        module.prepare_erasure(&call, &mut erasure).await?;
    }
    // A name can have had several owners, each with its own account id. The later steps erase only the data of the ids
    // that are marked here.
    admin.store.mark_ids_for_erasure(account).await?;
    let account_existed = remove_account(admin, account, &mut erasure).await?;
    erasure.tenure = admin.store.erased_tenure(account).await?;
    let roster_entry_count = rosters::erase(admin, account).await?;
    // The index of the archives that hold the account's messages must be marked before the modules read them.
    let marked = if options.keep_conversations { None } else { Some(messages::mark_holders(admin, account).await?) };
    for module in &modules {
        module.erase(&call, &mut erasure).await?;
    }
    unarchived::erase_queued(admin, account, options.keep_conversations).await?;
    if let Some(marked) = marked {
        messages::erase(admin, &call, &mut erasure, marked).await?;
    }
    records::erase(admin, account).await?;
    // A later erasure finds the kept messages in rooms by these ids.
    if erasure.keeping_hosts.is_empty() {
        admin.store.delete_erased_ids(account).await?;
    }
    let remaining_audit_entry_count =
        audit::pseudonyms::pseudonymize_account(admin, account, options.audit_scope).await?;
    let is_purged_from_disk = admin.store.purge_deleted().await?;
    Ok(Report { account_existed, erasure, roster_entry_count, remaining_audit_entry_count, is_purged_from_disk })
}

/// Completes the pending renames from or to this name, because they spread the account's data over two names.
async fn complete_renames(admin: &Call, account: &BareJid) -> Result<()> {
    for pending in admin.store.pending_renames().await? {
        if [&pending.rename.old, &pending.rename.new].contains(&account) {
            super::rename::complete(&admin.admin, &pending.rename).await?;
        }
    }
    Ok(())
}

/// Removes the account with its own stored messages. Returns whether the account existed.
async fn remove_account(admin: &Call, account: &BareJid, erasure: &mut Erasure) -> Result<bool> {
    let account_existed = admin.store.account_exists(account).await?;
    if account_existed {
        admin.remove_account_as(account, Act::Erase).await?;
    }
    // A router of an older release refuses the request to finish the account's removal now, and completes the removal
    // later.
    let was_refused = none_if_not_found(admin.finish_account_removal(account).await)?.is_none();
    if was_refused {
        erasure.refused_request_count += 1;
    }
    // No message is older than this cutoff, so pruning deletes only the stored messages of removed accounts.
    let cutoff = StoredId(0);
    let no_host = "";
    loop {
        let deleted_count = admin.store.log_prune(no_host, cutoff, PRUNE_BATCH_SIZE).await?;
        if deleted_count == 0 {
            return Ok(account_existed);
        }
    }
}

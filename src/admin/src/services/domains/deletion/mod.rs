//! Deletes a virtual host with all its data.
//!
//! A settings row marks the host. The host is then suspended but still served, so that the shards' leaders can remove
//! its accounts and entities, and revoke what other domains have granted to them. Each step deletes a bounded batch of
//! whatever is still stored, so a deletion needs no other record of its progress. The host's settings rows, with the
//! mark, go last. Until then nobody can add the domain again.
//!
//! The command works for `RUN_DURATION_MAX`. After that, the leader of the host's shard continues.
//!
//! | file | subject |
//! |---|---|
//! | `accounts` | the users |
//! | `entities` | rooms, nodes, groups and all other entities of services |
//! | `files` | the uploaded files |
//! | `references` | what other domains, settings and rules grant to the host |

mod accounts;
mod entities;
mod files;
mod references;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;
use vesta_common::jobs::{Schedule, Trigger};
use vesta_engine::Store;
use vesta_engine::message_store::StoredId;
use vesta_wire::levels;
use vesta_xmpp::BareJid;

pub use self::entities::EntityRemover;
use super::stored_data;
use crate::error::Result;
use crate::services::routers::requests::Request;
use crate::state::Admin;
use crate::state::certificates::UPLOAD_KEY;
use crate::state::settings::{DELETING_KEY, Entry, HOST_KEY};
use crate::types::now;

/// How long a command, or one run of the job, starts further batches.
const RUN_DURATION_MAX: Duration = Duration::from_secs(15);
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The accounts, entities or files per batch.
const BATCH_SIZE: u32 = 50;
const MESSAGES_PER_BATCH: u32 = 2_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    Complete,
    Unfinished,
}

#[derive(Clone, Copy)]
enum Step {
    Files,
    Entities,
    Accounts,
    Grants,
    Messages,
}

/// The entities go before the accounts, so that no room has to forget its members one by one. They are checked again
/// afterwards, because an account's removal can write to a service.
const STEPS: [Step; 6] = [Step::Files, Step::Entities, Step::Accounts, Step::Grants, Step::Entities, Step::Messages];

/// Marks the host for deletion, unless it is marked already. A domain that is not served becomes a host meanwhile.
pub(crate) async fn begin(admin: &Admin, host: &str) -> Result<()> {
    let domains = stored_data::domains_of(admin, host).await?;
    if stored_data::any_address(admin, &domains).await?.is_some() {
        admin.require_feature_level(levels::SUSPENDED_DOMAINS)?;
    }
    files::check_access(admin, host, &domains).await?;
    if is_marked(admin, host).await? {
        // Another router may have written the mark a moment ago.
        return Ok(admin.refresh_settings().await?);
    }
    admin.put_entries(host, &[(HOST_KEY, Some("")), (DELETING_KEY, Some(""))]).await?;
    admin.wait_for_other_routers().await;
    Ok(())
}

/// Whether the database has the host's mark.
async fn is_marked(admin: &Admin, host: &str) -> Result<bool> {
    let entries = admin.load_setting_entries().await?;
    Ok(entries.iter().any(|entry| entry.key == DELETING_KEY && entry.scope == host))
}

/// Continues the deletion of a marked host, for about [`RUN_DURATION_MAX`].
pub(crate) async fn advance(admin: &Arc<Admin>, host: &str) -> Result<Progress> {
    let deadline = Instant::now() + RUN_DURATION_MAX;
    let domains = stored_data::domains_of(admin, host).await?;
    for step in STEPS {
        loop {
            // Another run may have completed the deletion, and the domain may have a new owner by now.
            if !is_marked(admin, host).await? {
                return Ok(Progress::Complete);
            }
            let has_found_data = delete_batch(admin, step, host, &domains).await?;
            if !has_found_data {
                break;
            }
            if Instant::now() >= deadline {
                return Ok(Progress::Unfinished);
            }
        }
    }
    // The managers may still have files to delete. Work that began before the mark, such as a directory
    // synchronization, may have created an account.
    if stored_data::any_address(admin, &domains).await?.is_some() {
        return Ok(Progress::Unfinished);
    }
    finish(admin, host, &domains).await?;
    Ok(Progress::Complete)
}

/// Returns whether the step has found anything to delete.
async fn delete_batch(admin: &Arc<Admin>, step: Step, host: &str, domains: &BTreeSet<String>) -> Result<bool> {
    match step {
        Step::Files => files::delete_batch(admin, host).await,
        Step::Entities => entities::remove_batch(admin, host, domains).await,
        Step::Accounts => accounts::remove_batch(admin, host).await,
        Step::Grants => accounts::finish_batch(admin, host).await,
        Step::Messages => delete_messages(admin, domains).await,
    }
}

/// Deletes a batch of the messages that removed accounts and entities have left.
async fn delete_messages(admin: &Admin, domains: &BTreeSet<String>) -> Result<bool> {
    // No message is older than this cutoff. Pruning with it also deletes the domain's stored cutoff.
    let cutoff = StoredId(0);
    for domain in domains {
        if admin.store.log_prune(domain, cutoff, MESSAGES_PER_BATCH).await? > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Deletes what administration stores about a host without accounts, and then the host.
async fn finish(admin: &Admin, host: &str, domains: &BTreeSet<String>) -> Result<()> {
    references::revoke_grants(admin, host).await?;
    references::remove_from_settings(admin, domains).await?;
    // The routers would otherwise write their last counts after the statistics are deleted.
    admin.query_all_routers::<Value>(Request::FlushStatistics).await?;
    for domain in domains {
        delete_records(admin, domain).await?;
    }
    delete_subdomain_certificates(admin, host).await?;
    admin.store.remove_host(host).await?;
    admin.refresh_settings().await?;
    tracing::info!(host, "deleted a domain with its data");
    let is_purged_from_disk = admin.store.purge_deleted().await?;
    if !is_purged_from_disk {
        tracing::warn!(host, "SQLite's write-ahead log is in use, and has the domain's data until it is overwritten");
    }
    Ok(())
}

async fn delete_subdomain_certificates(admin: &Admin, host: &str) -> Result<()> {
    for entry in admin.load_setting_entries().await?.iter().filter(|entry| entry.key == UPLOAD_KEY) {
        if entry.scope != host && admin.nearest_host(&entry.scope).as_deref() == Some(host) {
            admin.store.put_setting(&entry.scope, UPLOAD_KEY, None, now()).await?;
        }
    }
    Ok(())
}

/// Deletes the statistics and counts of a domain without accounts, and takes its audit entries away from it.
pub(crate) async fn delete_records(admin: &Admin, domain: &str) -> Result<()> {
    while admin.store.delete_domain_records(domain).await? {}
    Ok(())
}

/// Continues the deletions that their commands have not completed, for the hosts whose shards this router leads.
pub(crate) async fn complete_unfinished(admin: Arc<Admin>) {
    let schedule = Schedule::new("domain-deletion");
    loop {
        let trigger = schedule.wait(CHECK_INTERVAL).await;
        // A host that is being deleted is also suspended.
        if admin.router.engine().suspended_hosts().is_empty() {
            continue;
        }
        let (_, entries) = admin.settings.get().unwrap_or_default();
        for entry in entries.iter().filter(|entry| is_due(&admin, entry, trigger)) {
            if let Err(error) = advance(&admin, &entry.scope).await {
                tracing::warn!(host = entry.scope, %error, "cannot continue the deletion of a domain; will retry");
            }
        }
    }
}

/// Whether a settings row marks a deletion that this router should continue now.
fn is_due(admin: &Admin, entry: &Entry, trigger: Trigger) -> bool {
    if entry.key != DELETING_KEY {
        return false;
    }
    let has_command_ended = now().abs_diff(entry.changed_at) > RUN_DURATION_MAX.as_millis() as u64;
    let is_leader = BareJid::parse(&entry.scope).is_ok_and(|host| admin.router.leads_shard_of(&host));
    is_leader && (has_command_ended || trigger == Trigger::Request)
}

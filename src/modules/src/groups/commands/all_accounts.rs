//! Groups that contain every account. They store their members like any other, so rosters, rooms and rules need no
//! special case.

use std::collections::BTreeSet;

use vesta_management::CommandContext;
use vesta_management::coded::Result;
use vesta_xmpp::{BareJid, Jid};

use crate::groups::requests::Request;
use crate::groups::stored::{ALL_ACCOUNTS_KEY, read_member_page};
use crate::probe_name;

const PAGE_SIZE: u32 = 1_000;
/// A host has one probe account, and more while its password changes.
const PROBE_ACCOUNTS_MAX: u32 = 16;

/// Whether the group is set to contain every account.
pub(super) async fn is_marked(call: &CommandContext, group: &BareJid) -> Result<bool> {
    Ok(call.database().data(group, ALL_ACCOUNTS_KEY).await?.is_some())
}

/// The number of members that a group of all accounts should have: the host's accounts without its probe accounts.
pub(super) async fn count(call: &CommandContext, host: &str) -> Result<usize> {
    // The probe accounts' names have a common prefix, so one short page of the sorted accounts has them all.
    let start = BareJid::parse(&format!("{}.@{host}", probe_name::PREFIX)).ok();
    let candidates = call.database().accounts(host, start.as_ref(), PROBE_ACCOUNTS_MAX).await?;
    let probes = candidates.iter().filter(|it| probe_name::matches(&it.account)).count();
    Ok((call.database().account_count(host).await? as usize).saturating_sub(probes))
}

/// Adds the accounts that the group lacks, from the host's first `pages_max` pages. A complete group costs only a
/// comparison of counts.
pub(super) async fn fill(call: &CommandContext, host: &str, group: &BareJid, pages_max: usize) -> Result<()> {
    let database = call.database();
    let wanted = count(call, host).await?;
    let mut after = None;
    if database.group_size(group).await? >= wanted as u64 {
        return Ok(());
    }
    // This request also waits for the additions of the accounts that are being created.
    call.request(group, Request::CheckSize(wanted)).await?;
    for _ in 0..pages_max {
        let is_complete = database.group_size(group).await? >= wanted as u64;
        if is_complete || !is_marked(call, group).await? {
            break;
        }
        let accounts = database.accounts(host, after.as_ref(), PAGE_SIZE).await?;
        let Some(first) = accounts.first() else { break };
        let members = read_member_page(database, group, first.account.as_str(), PAGE_SIZE as usize).await?;
        after = accounts.last().map(|it| it.account.clone());
        let mut missing = BTreeSet::new();
        for row in accounts {
            let is_user = row.account.local().is_some() && !probe_name::matches(&row.account);
            let account = Jid::from(row.account);
            if is_user && !members.contains_key(&account) {
                missing.insert(account);
            }
        }
        if !missing.is_empty() {
            call.request(group, Request::Add(missing)).await?;
        }
    }
    Ok(())
}

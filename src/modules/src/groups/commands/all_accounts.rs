//! Marks a group as containing every account, and brings its stored members in line with that: a shared group lists
//! all accounts, and a [rule](crate::groups::membership) lists none.

use std::collections::BTreeSet;

use vesta_management::CommandContext;
use vesta_management::coded::Result;
use vesta_xmpp::{BareJid, Jid};

use crate::groups::membership::{Mark, PROBE_ACCOUNTS_MAX, read_users};
use crate::groups::requests::Request;
use crate::groups::stored::{Header, Sharing, read_member_page};
use crate::probe_name;

const PAGE_SIZE: u32 = 1_000;
/// How long one call deletes a rule's stored members. The job rests for longer between its runs.
const DELETION_TIME_MS: u64 = 2_000;

/// Whether the group is set to contain every account.
pub(super) async fn is_marked(call: &CommandContext, group: &BareJid) -> Result<bool> {
    let mark = Mark::read(call.database(), group).await?;
    Ok(mark.is_some_and(|mark| mark != Mark::Ending))
}

/// The number of members that a group of all accounts has: the host's accounts without its probe accounts.
pub(super) async fn count(call: &CommandContext, host: &str) -> Result<usize> {
    // The probe accounts' names have a common prefix, so one short page of the sorted accounts has them all.
    let start = BareJid::parse(&format!("{}.@{host}", probe_name::PREFIX)).ok();
    let candidates = call.database().accounts(host, start.as_ref(), PROBE_ACCOUNTS_MAX).await?;
    let probes = candidates.iter().filter(|it| probe_name::matches(&it.account)).count();
    Ok((call.database().account_count(host).await? as usize).saturating_sub(probes))
}

/// The number of members of any group.
pub(super) async fn member_count(call: &CommandContext, host: &str, group: &BareJid, header: &Header) -> Result<u64> {
    if header.is_rule { Ok(count(call, host).await? as u64) } else { Ok(call.database().group_size(group).await?) }
}

/// Makes a rule list its members, so that it can be shared. Fails if they are too many.
pub(super) async fn prepare_sharing(call: &CommandContext, host: &str, group: &BareJid) -> Result<()> {
    call.request(group, Request::PrepareSharing(count(call, host).await?)).await?;
    // The limit for a shared group's members bounds the pages.
    let pages_max = usize::MAX;
    settle(call, host, group, pages_max).await
}

/// Brings a marked group closer to its final form. Adds members only from the host's first `pages_max` pages of
/// accounts. A group in its final form costs only a few lookups.
pub(super) async fn settle(call: &CommandContext, host: &str, group: &BareJid, pages_max: usize) -> Result<()> {
    let database = call.database();
    let Some(mark) = Mark::read(database, group).await? else { return Ok(()) };
    let Some(mut header) = Header::read(database, group).await? else { return Ok(()) };
    if mark == Mark::Standing && header.sharing == Sharing::Nobody && !header.is_rule {
        // This has no effect until all routers are upgraded.
        call.request(group, Request::Settle).await?;
        header = Header::read(database, group).await?.unwrap_or(header);
    }
    if mark == Mark::Standing && header.is_rule {
        return delete_stored_members(call, group).await;
    }
    let wanted = count(call, host).await?;
    fill(call, host, group, wanted, pages_max).await?;
    if header.is_rule {
        call.request(group, Request::EndRule(wanted)).await?;
    }
    Ok(())
}

async fn delete_stored_members(call: &CommandContext, group: &BareJid) -> Result<()> {
    let started = call.now().0;
    while call.database().group_size(group).await? > 0 && call.now().0.abs_diff(started) < DELETION_TIME_MS {
        call.request(group, Request::Settle).await?;
    }
    Ok(())
}

/// Adds the accounts that the group lacks, until it has `wanted` members.
async fn fill(call: &CommandContext, host: &str, group: &BareJid, wanted: usize, pages_max: usize) -> Result<()> {
    let database = call.database();
    let mut after = None;
    if database.group_size(group).await? >= wanted as u64 {
        return Ok(());
    }
    // This request also waits for the additions of the accounts that are being created.
    call.request(group, Request::CheckSize(wanted)).await?;
    let mark = Mark::read(database, group).await?;
    for _ in 0..pages_max {
        let is_complete = database.group_size(group).await? >= wanted as u64;
        if is_complete || mark.is_none() || Mark::read(database, group).await? != mark {
            break;
        }
        let users = read_users(database, host, after.as_ref(), PAGE_SIZE).await?;
        let Some(first) = users.first() else { break };
        let members = read_member_page(database, group, first.as_str(), PAGE_SIZE as usize).await?;
        after = users.last().cloned();
        let missing = BTreeSet::from_iter(users.into_iter().map(Jid::from).filter(|it| !members.contains_key(it)));
        if !missing.is_empty() {
            call.request(group, Request::Add(missing)).await?;
        }
    }
    Ok(())
}

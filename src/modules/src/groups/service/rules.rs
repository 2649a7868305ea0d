//! The steps by which a group of all accounts becomes a [rule](crate::groups::membership), or a list again. Each runs
//! on the group's shard and checks the group's mark, because an administrator may have changed it since the step was
//! requested.

use vesta_engine::hooks::Context;
use vesta_engine::store::Change;
use vesta_engine::{ClusterFeature, StoreError};

use crate::groups::membership::Mark;
use crate::groups::stored::{ALL_ACCOUNTS_KEY, Header, Sharing, member_key, read_member_page};

/// The members that one transaction deletes. Messages that share its commit wait for them.
const DELETIONS_PER_WRITE: usize = 200;

async fn has_mark(context: &Context<'_>, mark: Mark) -> Result<bool, StoreError> {
    Ok(Mark::read(context.store(), &context.account.jid).await? == Some(mark))
}

/// Whether the context's group needs no stored members.
pub(super) async fn should_be_rule(context: &Context<'_>, header: &Header) -> Result<bool, StoreError> {
    let can_be_rule = header.sharing == Sharing::Nobody && context.all_routers_support(ClusterFeature::GroupsByRule);
    Ok(can_be_rule && has_mark(context, Mark::Standing).await?)
}

/// Stores the mark `new` if the group has the mark `old`.
pub(super) async fn replace_mark(context: &Context<'_>, old: Mark, new: Mark) -> Result<(), StoreError> {
    if has_mark(context, old).await? {
        context.write(vec![new.to_store_change()]).await?;
    }
    Ok(())
}

/// Deletes some of the members that a rule still stores. That changes no membership, so nobody is told.
pub(super) async fn delete_stored_members(context: &Context<'_>) -> Result<(), StoreError> {
    if !has_mark(context, Mark::Standing).await? {
        return Ok(());
    }
    let from_start = "";
    let members = read_member_page(context.store(), &context.account.jid, from_start, DELETIONS_PER_WRITE).await?;
    if members.is_empty() {
        return Ok(());
    }
    context.write(members.keys().map(|member| Change::DataRemove { key: member_key(member) }).collect()).await
}

/// Ends the rule in `header` if it is meant to end, and if the group stores `count` members. Returns the changes that
/// must be stored together with the header.
pub(super) async fn end_if_listed(
    context: &Context<'_>,
    header: &mut Header,
    count: usize,
) -> Result<Vec<Change>, StoreError> {
    let group = &context.account.jid;
    let mark = Mark::read(context.store(), group).await?;
    if mark == Some(Mark::Standing) || context.store().group_size(group).await? < count as u64 {
        return Ok(Vec::new());
    }
    header.is_rule = false;
    if mark == Some(Mark::Ending) {
        return Ok(vec![Change::DataRemove { key: ALL_ACCOUNTS_KEY.into() }]);
    }
    Ok(Vec::new())
}

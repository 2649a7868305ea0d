//! Drops an erased account's messages from sessions' queues and from rooms without an archive. Only each shard's leader
//! knows them.

use std::collections::BTreeSet;
use std::time::Duration;

use vesta_engine::account_id::AccountId;
use vesta_management::CommandContext;
use vesta_modules::xep0045_muc::administration::authors::erase_from_room;
use vesta_wire::levels;
use vesta_xmpp::BareJid;

use crate::error::Result;
use crate::services::routers::requests::Request;
use crate::state::Admin;
use crate::types::Account;

/// The attempts outlast a failover.
const ATTEMPTS: usize = 20;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The shards that a router leads, and the rooms that it has found.
type Answer = (Vec<u32>, Vec<String>);

/// Erases the account's messages from the rooms that hold them only in memory.
pub(super) async fn erase(admin: &Admin, call: &CommandContext, account: &BareJid, ids: &[AccountId]) -> Result<()> {
    let query = || admin.query_all_routers(Request::RoomsWithUnarchivedMessages(Account(account.clone())));
    for room in query_all_shards(answering_shard_count(admin), query).await? {
        if let Ok(room) = BareJid::from_prepared(&room) {
            let archived_subject = None;
            erase_from_room(call, &room, account, ids, archived_subject).await?;
        }
    }
    Ok(())
}

/// Has the leader of every shard erase the account's stanzas from the queues of its sessions.
pub(super) async fn erase_queued(admin: &Admin, account: &BareJid, keep_conversations: bool) -> Result<()> {
    let query =
        || admin.query_all_routers(Request::EraseQueued { account: Account(account.clone()), keep_conversations });
    query_all_shards(answering_shard_count(admin), query).await?;
    Ok(())
}

/// The number of shards whose answers a query must wait for. Routers of earlier releases do not answer, so it is zero
/// while they run. The erasure then asks every room.
fn answering_shard_count(admin: &Admin) -> u32 {
    if admin.router.feature_level() >= levels::UNARCHIVED_MESSAGE_QUERIES { admin.router.shard_count() } else { 0 }
}

/// Repeats the query until the answers cover every shard, and returns their rooms.
async fn query_all_shards<F>(shard_count: u32, mut query: impl FnMut() -> F) -> Result<BTreeSet<String>>
where
    F: Future<Output = Result<Vec<Answer>>>,
{
    let mut shards = BTreeSet::new();
    let mut rooms = BTreeSet::new();
    for _ in 0..ATTEMPTS {
        for (led, found) in query().await? {
            shards.extend(led);
            rooms.extend(found);
        }
        if shards.len() >= shard_count as usize {
            return Ok(rooms);
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    Err(failure!(Unavailable, "erasure-router-silent", "a router did not answer; run the command again"))
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test]
    async fn routers_are_asked_until_every_shard_has_answered() {
        let mut answers = [(vec![0], vec![]), (vec![1], vec!["den".to_owned()])].into_iter();
        let rooms = query_all_shards(2, || ready(Ok(Vec::from_iter(answers.next())))).await;
        assert_eq!(rooms.ok(), Some(["den".to_owned()].into()));
    }
}

//! Lets a shard's leader write an account's messages and inbox on a Citus worker, without the coordinator.
//!
//! The leader first *claims* the account: in a transaction that passes the coordinator's fence, it stores a random
//! token beside the account's messages. Each later write checks that token in place of the fence. The next claim waits
//! for the running writes, and makes all later ones fail.
//!
//! The leader's term could not serve as the token, because a call that has timed out can still arrive. The retry claims
//! the account again with a new token, so the late call fails.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use vesta_engine::inbox_index::{KEY_PREFIX, TIMELINE_KEY};
use vesta_engine::store::Change;

use super::changes::{self, Options, messages};
use crate::database::migrations::literal;
use crate::database::{BulkStatement, ColumnType, Connection, Location, Value};
use crate::fault::DatabaseFault;
use crate::statements::citus::call::{Call, comma_separated};
use crate::statements::citus::location::Locations;
use crate::statements::message_store::holders::{HolderCache, Holders};
use crate::writes::home::Home;
use crate::writes::operation::Operation;
use crate::writes::queue::QueuedWrite;

/// Deletes the claimed accounts' inbox values on the coordinator, and returns them. `;` follows `:` in ASCII, so the
/// range covers all conversations.
static TAKE_INBOX_VALUES: LazyLock<BulkStatement> = LazyLock::new(|| {
    let select = "SELECT account, key FROM account_data WHERE account = claimed";
    let stem = KEY_PREFIX.trim_end_matches(':');
    let sql = format!(
        "DELETE FROM account_data WHERE (account, key) IN (SELECT found.* FROM rows, LATERAL ({select} AND key = '{TIMELINE_KEY}' \
         UNION ALL {select} AND key >= '{stem}:' AND key < '{stem};' OFFSET 0) found) RETURNING account, key, value"
    );
    BulkStatement::new(&[("claimed", ColumnType::Text)], &sql)
});

/// Whether an account's claim suffices for a write, so that it needs nothing from the coordinator.
pub(super) fn covers(location: &Location, write: &QueuedWrite) -> bool {
    let is_claimed_by_writer = location.claim.is_some_and(|claim| claim.fence == write.fence);
    if !is_claimed_by_writer {
        return false;
    }
    let Operation::Change(changes) = &write.operation else { return false };
    if !changes.iter().all(|change| covers_change(location, write, change)) {
        return false;
    }
    // An index row for a room needs the number of the room's store, which only the coordinator knows.
    Holders::of(messages(write)).rooms.is_empty()
}

/// Whether the worker alone can store one change of a write.
fn covers_change(location: &Location, write: &QueuedWrite, change: &Change) -> bool {
    let allows_claims = true;
    match Home::of(change, allows_claims) {
        Home::Worker => !delivers_expired(change, location),
        // Both nodes store a reader's position in a room. When it is written together with a message, only the worker's
        // copy is updated.
        Home::Both => matches!(change, Change::DataPut { .. }) && messages(write).next().is_some(),
        Home::Coordinator => false,
    }
}

/// Whether a change delivers an offline message that has expired. Pruning has skipped it, and must now visit the
/// message store again. Only the coordinator can record that.
pub(super) fn delivers_expired(change: &Change, location: &Location) -> bool {
    matches!(change, Change::LogSettle { from, .. } if from.0.cast_signed() < location.oldest_id)
}

/// The call for writes that their claims [cover](covers). If it fails, the caller must forget those claims.
pub(super) fn claimed_call<'a>(
    writes: &'a [QueuedWrite],
    locations: &Locations,
    has_search_index: bool,
    cache: &mut HolderCache,
) -> Call<'a> {
    let mut call = Call::default();
    let mut holders = Holders::of(writes.iter().flat_map(messages));
    let options = Options { has_search_index, allows_claims: true, skips_coordinator: true };
    changes::add_writes(&mut call, &Vec::from_iter(writes), locations, options);
    // Leave out the index rows that are known to be stored already. `add_row` also records the others in the cache.
    holders.rows.retain(|&(holder, digest), ids| {
        let Some(claim) = locations.0.get(holder).and_then(|location| location.claim) else { return true };
        cache.add_row(claim.token, digest, *ids)
    });
    changes::add_holders(&mut call, holders, locations);
    add_check(&mut call, locations);
    call
}

/// An account with its claim's token.
struct ClaimedAccount<'a> {
    account: &'a str,
    owner: i64,
    token: i64,
}

/// The claimed accounts by Citus shard.
fn by_shard(locations: &Locations) -> BTreeMap<i64, Vec<ClaimedAccount<'_>>> {
    let mut shards = BTreeMap::<_, Vec<_>>::new();
    for (account, location) in &locations.0 {
        if let Some(claim) = location.claim {
            let claimed = ClaimedAccount { account: account.as_str(), owner: location.owner, token: claim.token };
            shards.entry(location.citus_shard).or_default().push(claimed);
        }
    }
    shards
}

/// Adds the statements that store the locations' claims. With `has_names`, each claim also has its account's name,
/// which tells readers that the worker has the account's inbox.
pub(super) fn add_claims(call: &mut Call<'_>, locations: &Locations, has_names: bool) {
    for claims in by_shard(locations).into_values() {
        let rows = comma_separated(claims.iter().map(|ClaimedAccount { account, owner, token }| {
            let name = if has_names { literal(account) } else { "NULL".into() };
            format!("({owner}, {name}, {token})")
        }));
        let update = "ON CONFLICT (owner) DO UPDATE SET account = excluded.account, token = excluded.token";
        call.add(format!("INSERT INTO message_claims (owner, account, token) VALUES {rows} {update}"), None);
    }
}

/// Checks and locks the claims, and makes the call return its transaction id on the worker. This must follow the
/// changes: only they keep Citus from moving the shard, which would leave the locks behind.
pub(super) fn add_check(call: &mut Call<'_>, locations: &Locations) {
    for (citus_shard, claims) in by_shard(locations) {
        let owners = comma_separated(claims.iter().map(|claim| claim.owner));
        let tokens = comma_separated(claims.iter().map(|claim| claim.token));
        let sql = format!(
            "SELECT txid_current() FROM message_claims WHERE owner IN ({owners}) AND token IN ({tokens}) FOR SHARE"
        );
        call.require_rows(claims.len(), sql, None);
        call.citus_shards.insert(citus_shard);
    }
}

/// Moves the inbox's values to the worker. They are on the coordinator after an upgrade, a distribution, a restore or
/// an import.
pub(super) async fn move_inboxes(
    connection: &mut Connection,
    call: &mut Call<'_>,
    locations: &Locations,
) -> Result<(), DatabaseFault> {
    let accounts = Vec::from_iter(locations.0.keys().map(|it| Value::Text(it)));
    let mut shards = BTreeMap::<_, Vec<_>>::new();
    for row in connection.query_bulk(&TAKE_INBOX_VALUES, &accounts).await? {
        let account: String = row.get("account")?;
        let location = locations.0[&account];
        let key: String = row.get("key")?;
        let value: Vec<u8> = row.get("value")?;
        let columns = format!("{}, {}", location.owner, literal(&key));
        shards.entry(location.citus_shard).or_default().push((columns, value.into()));
    }
    for rows in shards.into_values() {
        call.insert("inbox_values (owner, key, value)", "$", "DO NOTHING", rows);
    }
    Ok(())
}

//! Turns the changes that a Citus worker stores into the statements of one `Call`, which the worker runs atomically.
//! The accounts of one Citus shard share their inserts. All statements are idempotent.
//!
//! An `owner` is the number of an account's message store. A *claim* lets a leader write an account's data on the
//! worker without the coordinator (see `claims`).

use std::collections::BTreeMap;

use vesta_engine::message_store::{DedupHash, MessageEntry};
use vesta_engine::store::Change;
use vesta_xmpp::BareJid;

use crate::database::migrations::literal;
use crate::statements::citus::call::{Call, InsertedRow, comma_separated};
use crate::statements::citus::location::Locations;
use crate::statements::message_store::holders::{Holders, WIDEN_ON_CONFLICT};
use crate::statements::message_store::peer;
use crate::writes::home::Home;
use crate::writes::queue::QueuedWrite;
use crate::writes::rounds::{Plan, Step};
use crate::writes::search_index::{domain_key, indexed_words};

/// The settings that decide which statements a change needs.
#[derive(Clone, Copy)]
pub(super) struct Options {
    pub(super) has_search_index: bool,
    /// Whether all routers support claims, so that inbox values are stored on the workers.
    pub(super) allows_claims: bool,
    /// Whether the call runs without a transaction on the coordinator. Values that both nodes store (`Home::Both`) then
    /// change only on the worker.
    pub(super) skips_coordinator: bool,
}

/// The messages that a write stores.
pub(super) fn messages(write: &QueuedWrite) -> impl Iterator<Item = (&BareJid, &MessageEntry)> {
    let changes = write.operation.data_changes().iter();
    changes.filter_map(|change| if let Change::Log(entry) = change { Some((&write.account, entry)) } else { None })
}

/// Adds the statements for those changes of `writes` that a worker stores.
pub(super) fn add_writes<'a>(call: &mut Call<'a>, writes: &[&'a QueuedWrite], locations: &Locations, options: Options) {
    let mut plan = Plan::default();
    for (index, write) in writes.iter().enumerate() {
        plan.add(index, &write.account, &write.operation);
    }
    for round in plan.rounds {
        let mut shards = BTreeMap::<_, ShardChanges<'_>>::new();
        for Step { write, action, .. } in round.changes {
            let QueuedWrite { account, operation, .. } = writes[write];
            // A renamed or replaced account's new values wait on the coordinator for its next claim.
            let is_postponed = operation.changes_owner() && matches!(action, Change::DataPut { .. });
            let is_on_worker = Home::of(action, options.allows_claims) != Home::Coordinator && !is_postponed;
            if let Some(location) = locations.get(account)
                && is_on_worker
            {
                shards.entry(location.citus_shard).or_default().push(location.owner, account, action, options);
            }
        }
        for changes in shards.into_values() {
            changes.add_to(call, options);
        }
    }
}

/// Adds the statements that insert or widen rows of the index `message_holders`.
pub(super) fn add_holders(call: &mut Call<'_>, holders: Holders<'_>, locations: &Locations) {
    let mut shards = BTreeMap::<_, Vec<_>>::new();
    for ((holder, digest), ids) in holders.rows {
        if let Some(location) = locations.0.get(holder) {
            let row = format!("({digest}, {}, {}, {})", bigint(ids.first), bigint(ids.last), location.owner);
            shards.entry(location.citus_shard).or_default().push(row);
        }
    }
    for rows in shards.into_values().map(comma_separated) {
        call.add(
            format!(
                "INSERT INTO message_holders AS m (digest, first_id, last_id, owner) VALUES {rows} {WIDEN_ON_CONFLICT}"
            ),
            None,
        );
    }
}

/// Converts a number to PostgreSQL's `bigint`, whose maximum stands for all larger numbers.
fn bigint(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// One round's changes to one Citus shard. The maps' keys are, or begin with, the owner.
#[derive(Default)]
struct ShardChanges<'a> {
    /// The new rows of `log_entries`.
    messages: Vec<InsertedRow<'a>>,
    /// The new rows of `search_entries`.
    words: Vec<InsertedRow<'a>>,
    /// An unarchived entry is deleted on delivery, so its id is recorded to prevent reuse.
    last_ids: BTreeMap<i64, i64>,
    replaced: Vec<Replacement<'a>>,
    /// The ids of the messages that become offline messages.
    offline: BTreeMap<i64, Vec<i64>>,
    /// The ranges of offline messages that have been delivered.
    delivered: BTreeMap<i64, Vec<IdRange>>,
    /// The inbox's values by owner and key. `None` deletes a value.
    values: BTreeMap<(i64, &'a str), Option<&'a [u8]>>,
}

/// A new stanza for a stored message.
struct Replacement<'a> {
    owner: i64,
    id: i64,
    stanza: &'a [u8],
}

/// An inclusive range of message ids.
struct IdRange {
    first: i64,
    last: i64,
}

impl IdRange {
    /// The SQL condition for the messages in this range.
    fn condition(&self) -> String {
        format!("id BETWEEN {} AND {}", self.first, self.last)
    }
}

/// The SQL literal for a deduplication key.
fn dedup_literal(key: Option<DedupHash>) -> String {
    match key {
        Some(DedupHash(hash)) => format!(r"E'\\x{hash:032x}'"),
        None => "NULL".into(),
    }
}

impl<'a> ShardChanges<'a> {
    fn push(&mut self, owner: i64, account: &BareJid, change: &'a Change, options: Options) {
        match change {
            Change::Log(entry) => self.push_message(owner, account, entry, options),
            Change::LogReplace { id, stanza } => self.replaced.push(Replacement { owner, id: bigint(id.0), stanza }),
            Change::LogWait(id) => self.offline.entry(owner).or_default().push(bigint(id.0)),
            Change::LogSettle { from, up_to } => {
                let range = IdRange { first: bigint(from.0), last: bigint(up_to.0) };
                self.delivered.entry(owner).or_default().push(range);
            }
            Change::DataPut { key, value } => {
                self.values.insert((owner, &**key), Some(&**value));
            }
            Change::DataRemove { key } => {
                self.values.insert((owner, &**key), None);
            }
            Change::RosterPut { .. }
            | Change::RosterRemove { .. }
            | Change::ItemPut { .. }
            | Change::ItemsRemove { .. } => {}
        }
    }

    fn push_message(&mut self, owner: i64, account: &BareJid, entry: &'a MessageEntry, options: Options) {
        let MessageEntry { id, peer, ingress, origin, archived, waiting, stanza } = entry;
        let id = bigint(id.0);
        let hash = peer::hash(peer);
        let peer = literal(peer.as_str());
        let ingress = dedup_literal(*ingress);
        let origin = dedup_literal(*origin);
        let values = format!("{owner}, {id}, {hash}, {peer}, {ingress}, {origin}, {archived}, {waiting}");
        self.messages.push((values, stanza[..].into()));
        if !archived {
            let last_id = self.last_ids.entry(owner).or_default();
            *last_id = id.max(*last_id);
        } else if options.has_search_index
            && let Some(words) = indexed_words(stanza)
        {
            self.words.push((format!("{owner}, {id}, {}", domain_key(account.domain())), words.into_bytes().into()));
        }
    }

    /// Adds the statements for all changes. In an insert, `$` stands for the row's binary parameter.
    fn add_to(self, call: &mut Call<'a>, options: Options) {
        let target = "log_entries (owner, id, peer_hash, peer, ingress, origin, archived, waiting, stanza)";
        call.insert(target, "$", "DO NOTHING", self.messages);
        let words = "array_to_tsvector(string_to_array(convert_from($, 'UTF8'), ' '))";
        call.insert("search_entries (owner, id, domain_key, words)", words, "DO NOTHING", self.words);
        for (owner, id) in self.last_ids {
            call.add(
                format!("UPDATE message_claims SET last_id = {id} WHERE owner = {owner} AND last_id < {id}"),
                None,
            );
        }
        for replacement in self.replaced {
            add_replacement(call, replacement);
        }
        for (owner, ids) in self.offline {
            let ids = comma_separated(ids);
            call.add(format!("UPDATE log_entries SET waiting = TRUE WHERE owner = {owner} AND id IN ({ids})"), None);
        }
        for (owner, ranges) in self.delivered {
            add_delivery(call, owner, &ranges);
        }
        add_inbox_values(call, self.values, options);
    }
}

/// Adds the statements that replace a message's stanza.
fn add_replacement<'a>(call: &mut Call<'a>, replacement: Replacement<'a>) {
    let Replacement { owner, id, stanza } = replacement;
    call.add(format!("UPDATE log_entries SET stanza = $1 WHERE owner = {owner} AND id = {id}"), Some(stanza));
    // A retracted message must not be found by its former text, even if the index is switched off now.
    if indexed_words(stanza).is_none() {
        call.add(format!("DELETE FROM search_entries WHERE owner = {owner} AND id = {id}"), None);
    }
}

/// Adds the statements that settle delivered offline messages. Only the archived ones stay stored.
fn add_delivery(call: &mut Call<'_>, owner: i64, ranges: &[IdRange]) {
    // The smallest range that contains all of them.
    let mut span = IdRange { first: i64::MAX, last: 0 };
    for range in ranges {
        span.first = span.first.min(range.first);
        span.last = span.last.max(range.last);
    }
    let in_any_range = Vec::from_iter(ranges.iter().map(IdRange::condition)).join(" OR ");
    let condition = format!("owner = {owner} AND waiting AND {} AND ({in_any_range})", span.condition());
    call.add(format!("DELETE FROM log_entries WHERE {condition} AND NOT archived"), None);
    call.add(format!("UPDATE log_entries SET waiting = FALSE WHERE {condition}"), None);
}

/// Adds the statements that store and delete the inbox's values.
fn add_inbox_values<'a>(call: &mut Call<'a>, values: BTreeMap<(i64, &'a str), Option<&'a [u8]>>, options: Options) {
    let mut saved = Vec::new();
    for ((owner, key), value) in values {
        let home = Home::of_key(key);
        let key = literal(key);
        match value {
            None => call.add(format!("DELETE FROM inbox_values WHERE owner = {owner} AND key = {key}"), None),
            // Both nodes must have a row for this key, but this call cannot insert the coordinator's. So it may only
            // update an existing row. For a new key it fails, and the write is repeated through the coordinator.
            Some(_) if home == Home::Both && options.skips_coordinator => {
                let sql =
                    format!("UPDATE inbox_values SET value = $1 WHERE owner = {owner} AND key = {key} RETURNING owner");
                call.require_rows(1, sql, value);
            }
            Some(value) => saved.push((format!("{owner}, {key}"), value.into())),
        }
    }
    call.insert("inbox_values (owner, key, value)", "$", "(owner, key) DO UPDATE SET value = excluded.value", saved);
}

//! Keeps track of ended subscriptions, so that a former subscriber who was offline still gets the messages up to the
//! end, and the notice that says why the subscription has ended.
//!
//! A [`Period`] is the range of a room's messages that an ended subscription covered. The write that ends a
//! subscription adds its period to a grant in the room. The period stays until the account reports that a client has
//! all of its messages, or until it expires.
//!
//! Copying the messages to offline storage instead would cost a write per subscriber and message, and could not be
//! atomic with the end.
//!
//! | file | subject |
//! |---|---|
//! | `mod` | adding and removing periods, in the room's events |
//! | `retained` | the messages that outlast a destroyed room |

pub(crate) mod retained;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::catalog::{CatalogEntry, CatalogQuery, StaleValue};
use vesta_engine::hooks::{Context, Flow, Hook, Hooks, Signal};
use vesta_engine::message_store::StoredId;
use vesta_engine::store::Change;
use vesta_engine::{StoreError, Timestamp};
use vesta_management::CommandContext;
use vesta_xmpp::BareJid;

use super::super::room::{Effects, ROOM_KEY};
use crate::catalog::{Catalog, number_key};
use crate::due_work;
use crate::xep0045_muc::kept_archives;
use crate::xep0045_muc::requests::{EndedRequest, Prune};
use crate::xep0045_muc::subscription::period::{self, Period};
use crate::xep0313_archive::TemporaryRooms;

/// The key of a [`Summary`]. Only a room with periods has it. The triggers of the table `catalog_entries` also name it.
const SUMMARY_KEY: &str = "ended-subscriptions";
/// The signal from an account to a room. Its topic is the id up to which the account needs nothing more.
const RECEIVED_SIGNAL: &str = "mucsub-received";
/// The most periods per account and room. A further one replaces the oldest.
const PERIODS_MAX: usize = 16;

/// The number of a room's periods, and the earliest time at which one expires. The room is pruned when the count
/// reaches 0, or after that time.
struct Summary {
    count: usize,
    first_expiry: Timestamp,
}

impl Summary {
    fn parse(value: &[u8]) -> Option<Self> {
        let (count, time) = str::from_utf8(value).ok()?.split_once(' ')?;
        Some(Self { count: count.parse().ok()?, first_expiry: Timestamp(time.parse().ok()?) })
    }

    async fn load(context: &Context<'_>) -> Result<Option<Self>, StoreError> {
        Ok(context.store().data(&context.account.jid, SUMMARY_KEY).await?.and_then(|it| Self::parse(&it)))
    }

    fn to_change(&self) -> Change {
        Change::DataPut { key: SUMMARY_KEY.into(), value: format!("{} {}", self.count, self.first_expiry.0).into() }
    }
}

pub(crate) fn register(hooks: &mut Hooks) {
    hooks.signal(RECEIVED_SIGNAL, Arc::new(Release));
}

/// Adds the ended subscriptions of local accounts to the store changes, and gives their notices an id behind the room's
/// messages.
pub(crate) async fn record(context: &Context<'_>, effects: &mut Effects) -> Result<(), StoreError> {
    let room = &context.account.jid;
    let stored = Summary::load(context).await?;
    let has_earlier_periods = stored.is_some();
    let mut summary = stored.unwrap_or(Summary { count: 0, first_expiry: Timestamp(u64::MAX) });
    let mut notice_ids = BTreeMap::new();
    for (account, mut period) in std::mem::take(&mut effects.ended_subscriptions) {
        period.ended_at = context.now();
        // A period and its notification share one `Arc`, so the `Arc`'s address identifies the notification.
        if let Some((_, stanza)) = &period.notice {
            notice_ids.insert(Arc::as_ptr(stanza).addr(), period.last_id());
        }
        if context.routes.is_host(account.domain()) {
            let mut periods =
                if has_earlier_periods { Period::load(context, room, &account).await? } else { Vec::new() };
            summary.count += 1;
            summary.first_expiry = summary.first_expiry.min(period.expiry());
            periods.push(period);
            let newest_periods = &periods[periods.len().saturating_sub(PERIODS_MAX)..];
            effects.store_changes.push(period::save(period::key(&account), newest_periods));
        }
    }
    if summary.count > 0 {
        effects.store_changes.push(summary.to_change());
    }
    assign_notice_ids(effects, &notice_ids);
    Ok(())
}

/// Gives each notification that announces the end of a subscription its id. The keys of `notice_ids` are the memory
/// addresses of the notices.
fn assign_notice_ids(effects: &mut Effects, notice_ids: &BTreeMap<usize, StoredId>) {
    for notification in &mut effects.notifications {
        let address = Arc::as_ptr(&notification.stanza).addr();
        if let Some(id) = notice_ids.get(&address) {
            Arc::make_mut(&mut notification.stanza).logged = id.0;
        }
    }
}

/// Whether this is the data of a room that exists only for its former subscribers.
pub(crate) fn is_destroyed_room(data: &[(String, bytes::Bytes)]) -> bool {
    let has = |wanted| data.iter().any(|(key, _)| key == wanted);
    has(SUMMARY_KEY) && !has(ROOM_KEY)
}

/// Removes the context's room, except for its periods and their newest `messages_max` messages.
pub(crate) async fn remove_room(
    context: &mut Context<'_>,
    messages_max: u32,
    archive: TemporaryRooms,
) -> Result<(), StoreError> {
    let Some(summary) = Summary::load(context).await? else {
        kept_archives::keep(context, archive).await?;
        return context.remove_entity().await;
    };
    let mut data = context.store().all_data(&context.account.jid).await?;
    data.retain(|(key, _)| key.starts_with(period::KEY_PREFIX));
    let periods = Vec::from_iter(data.iter().flat_map(|(_, value)| Period::parse_all(value)));
    let mut changes = retained::copy(context, &periods, messages_max).await?;
    changes.extend(data.into_iter().map(|(key, value)| Change::DataPut { key, value }));
    changes.push(summary.to_change());
    kept_archives::keep(context, archive).await?;
    context.replace_entity(changes).await
}

/// Tells a room that the context's account needs no period up to this id any more.
pub(super) fn report_received(context: &Context<'_>, room: &BareJid, id: StoredId) {
    context.signal(RECEIVED_SIGNAL, &id.0.to_string(), Default::default(), &[room.clone().into()]);
}

/// Handles `RECEIVED_SIGNAL` on the room's shard.
struct Release;

#[async_trait]
impl Hook<Signal> for Release {
    async fn on(&self, context: &mut Context<'_>, signal: &mut Signal) -> Flow {
        let Ok(id) = signal.topic.parse() else { return Flow::Continue };
        if let Err(error) = release(context, &signal.from, StoredId(id)).await {
            tracing::warn!(room = %context.account.jid, %error, "cannot delete an ended subscription yet; check the database");
        }
        Flow::Continue
    }
}

/// Deletes the account's periods that end at or before `up_to`. After the room's last period, it prunes the room.
async fn release(context: &mut Context<'_>, account: &BareJid, up_to: StoredId) -> Result<(), StoreError> {
    let Some(mut summary) = Summary::load(context).await? else { return Ok(()) };
    let mut periods = Period::load(context, &context.account.jid, account).await?;
    let count_before = periods.len();
    periods.retain(|it| it.last_id() > up_to);
    let released = count_before - periods.len();
    summary.count = summary.count.saturating_sub(released);
    context.write(vec![period::save(period::key(account), &periods), summary.to_change()]).await?;
    if summary.count == 0 { prune(context).await } else { Ok(()) }
}

/// Handles an admin request, whether or not the room still exists.
pub(crate) async fn administer(context: &mut Context<'_>, request: EndedRequest) -> Result<(), StoreError> {
    match request {
        EndedRequest::EraseRetained { author } => retained::erase(context, &author.ids).await,
        EndedRequest::RemoveArchive {} => kept_archives::remove(context).await,
        EndedRequest::Prune {} => prune(context).await,
    }
}

/// Deletes the room's expired periods, and everything that was kept only for periods that are gone.
async fn prune(context: &mut Context<'_>) -> Result<(), StoreError> {
    let data = context.store().all_data(&context.account.jid).await?;
    let mut changes = Vec::new();
    let mut remaining = Vec::new();
    for (key, value) in data.iter().filter(|(key, _)| key.starts_with(period::KEY_PREFIX)) {
        let mut periods = Period::parse_all(value);
        let count_before = periods.len();
        periods.retain(|it| it.expiry() > context.now());
        if periods.len() < count_before {
            changes.push(period::save(key.clone(), &periods));
        }
        remaining.extend(periods);
    }
    changes.extend(retained::drop_unneeded(&remaining));
    if let Some(first_expiry) = remaining.iter().map(Period::expiry).min() {
        changes.push(Summary { count: remaining.len(), first_expiry }.to_change());
    } else if is_destroyed_room(&data) {
        // The room existed only for its periods, and none is left.
        return context.remove_entity().await;
    } else {
        changes.push(Change::DataRemove { key: SUMMARY_KEY.into() });
    }
    context.write(changes).await
}

/// The rooms that have periods, by their first expiry. A corrupt summary is due at once.
const EXPIRIES: Catalog = Catalog { key: SUMMARY_KEY, describe };

fn describe(stored: &StaleValue) -> CatalogEntry {
    let expiry = Summary::parse(&stored.value).map_or(0, |it| it.first_expiry.0);
    CatalogEntry { name: stored.owner.to_string(), sort_keys: vec![Some(number_key(expiry))], ..Default::default() }
}

fn start_of_hour_key(now: Timestamp) -> String {
    const HOUR_MS: u64 = 3_600_000;
    number_key(now.0 / HOUR_MS * HOUR_MS)
}

/// The services in which [`prune_expired`] may have work.
pub(crate) async fn due_services(call: &CommandContext) -> Result<BTreeSet<String>, StoreError> {
    let mut services = call.database().domains_with_stale_entries(SUMMARY_KEY).await?;
    let bound = start_of_hour_key(call.now());
    services.extend(call.database().domains_with_expired_entries(SUMMARY_KEY, &bound).await?);
    Ok(services)
}

/// Prunes the rooms with a period that has expired before the current hour, so that each room reads its data at most
/// once an hour.
pub(crate) async fn prune_expired(call: &CommandContext, services: &[BareJid]) -> vesta_management::coded::Result<()> {
    let bound = Some(start_of_hour_key(call.now()));
    let due = CatalogQuery { descending: true, bound, limit: usize::MAX, ..Default::default() };
    for service in services {
        EXPIRIES.update(call.database(), service).await?;
        let rows = EXPIRIES.read(call.database(), service, &due, &|_| true).await?;
        let rooms = Vec::from_iter(rows.iter().filter_map(|row| BareJid::from_prepared(&row.name).ok()));
        let requests = Vec::from_iter(rooms.iter().map(|room| call.request(room, Prune {})));
        due_work::run_all(requests).await?;
    }
    Ok(())
}

//! Schedules the *sweep*, in which connection managers delete the stored files that have ended or have no record.
//!
//! An *entity* of the upload service holds the records of one folder, and its localpart is called the *owner*. An
//! entity is *due* when its folder may have files to delete.
//!
//! Each entity has one *marker*, the key `upload-due:HOST:TIME:OWNER`, so the store's index of keys orders a host's
//! entities by time. `TIME` is when the entity becomes due, in Unix seconds, and is no later than the first expiry of a
//! record. Only a completed sweep of the folder postpones it, so a failed sweep is repeated. An entity of an earlier
//! release gets its marker from the managers' scan of all folders.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
use vesta_engine::shard_request::upload::{DUE_HOSTS_NAME, DueOwners, FileList};
use vesta_engine::store::Change;
use vesta_management::coded;
use vesta_management::request::{Request, Respond};

use super::Upload;
use super::records::{self, FileRecord};

const KEY_PREFIX: &str = "upload-due:";
const PAGE_SIZE: u32 = 500;

/// The part of a marker's key before the owner. The time is padded with zeros, so that keys sort by time.
fn key_start(context: &Context<'_>, seconds: u64) -> String {
    format!("{KEY_PREFIX}{}:{seconds:020}:", context.host.domain)
}

fn marker_key(context: &Context<'_>, seconds: u64) -> String {
    key_start(context, seconds) + context.account.jid.local().unwrap_or_default()
}

/// The marker that makes the current entity due at this time.
pub(super) fn marker(context: &Context<'_>, seconds: u64) -> Change {
    Change::DataPut { key: marker_key(context, seconds), value: "true".into() }
}

/// The keys of the current entity's markers.
pub(super) async fn markers(context: &Context<'_>) -> Result<Vec<String>, StoreError> {
    let values = context.store().data_with_prefix(&context.account.jid, KEY_PREFIX).await?;
    Ok(values.into_iter().map(|(key, _)| key).collect())
}

fn replace_markers(context: &Context<'_>, old: Vec<String>, seconds: u64) -> Vec<Change> {
    old.into_iter().map(|key| Change::DataRemove { key }).chain([marker(context, seconds)]).collect()
}

/// The changes that make the current entity due at this time or earlier.
pub(super) async fn no_later_than(context: &Context<'_>, seconds: u64) -> Result<Vec<Change>, StoreError> {
    let old = markers(context).await?;
    let early_enough = marker_key(context, 0)..=marker_key(context, seconds);
    let is_already_due_in_time = old.iter().any(|key| early_enough.contains(key));
    if is_already_due_in_time {
        return Ok(Vec::new());
    }
    Ok(replace_markers(context, old, seconds))
}

/// Stores a record, together with a marker for its expiry.
pub(super) async fn save(context: &Context<'_>, record: &FileRecord) -> Result<(), StoreError> {
    let mut changes = no_later_than(context, record.expires_at).await?;
    changes.push(record.to_change());
    context.write(changes).await
}

/// Asks for the hosts that have owners that are due.
#[derive(Serialize, Deserialize)]
pub(super) struct DueHosts {}

impl Request for DueHosts {
    const NAME: &'static str = DUE_HOSTS_NAME;
    type Response = Vec<String>;
}

#[async_trait]
impl Respond<DueHosts, coded::Error> for Upload {
    async fn respond(&self, context: &mut Context<'_>, _: DueHosts) -> coded::Result<Vec<String>> {
        let now = records::now_seconds(context);
        let mut hosts = Vec::new();
        for marker in context.store().first_markers(KEY_PREFIX.trim_end_matches(':')).await? {
            if let Some((host, seconds)) = parse_marker(&marker)
                && seconds <= now
            {
                hosts.push(host.to_owned());
            }
        }
        Ok(hosts)
    }
}

/// A marker's host and time.
fn parse_marker(key: &str) -> Option<(&str, u64)> {
    let (rest, _owner) = key.strip_prefix(KEY_PREFIX)?.rsplit_once(':')?;
    let (host, seconds) = rest.rsplit_once(':')?;
    Some((host, seconds.parse().ok()?))
}

/// A page of the host's owners that are due.
pub(super) async fn owners(context: &Context<'_>, after: Option<String>) -> Result<DueOwners, StoreError> {
    let after = after.unwrap_or_default().max(key_start(context, 0));
    let before = key_start(context, records::now_seconds(context) + 1);
    let keys = context.store().keys_between(&after, &before, PAGE_SIZE).await?;
    let owners = keys.iter().filter_map(|key| key.rsplit_once(':')).map(|(_, owner)| owner.to_owned()).collect();
    // Only a full page has a successor.
    let next = keys.get(PAGE_SIZE as usize - 1).cloned();
    Ok(DueOwners { owners, next })
}

/// Begins a sweep of the current entity's folder, and returns the files that must stay. The other records are marked,
/// because a file that ends later must not lose its record when this sweep completes.
pub(super) async fn begin_sweep(context: &Context<'_>) -> Result<FileList, StoreError> {
    let now = records::now_seconds(context);
    let mut ids = Vec::new();
    let mut marks = Vec::new();
    for record in records::load_all(context).await? {
        if !record.has_ended(now) {
            ids.push(record.id);
        } else if !record.is_being_swept {
            marks.push(FileRecord { is_being_swept: true, ..record }.to_change());
        }
    }
    if !marks.is_empty() {
        context.write(marks).await?;
    }
    Ok(FileList { ids })
}

/// Completes a sweep that has kept `kept` files: deletes the records of the swept files, and schedules the current
/// entity's next sweep. An entity without records is removed.
pub(super) async fn complete_sweep(context: &mut Context<'_>, kept: u64) -> Result<(), StoreError> {
    let all = records::load_all(context).await?;
    let (swept, remaining): (Vec<_>, Vec<_>) = all.into_iter().partition(|record| record.is_being_swept);
    if !swept.is_empty() {
        context.write(swept.iter().map(FileRecord::to_removal).collect()).await?;
    }
    let old = markers(context).await?;
    if remaining.len() as u64 != kept && !old.is_empty() {
        // A record may have been removed during the sweep, so the marker stays and the sweep is repeated.
        return Ok(());
    }
    match remaining.iter().map(|record| record.expires_at).min() {
        None => context.remove_entity().await,
        Some(seconds) if old == [marker_key(context, seconds)] => Ok(()),
        Some(seconds) => context.write(replace_markers(context, old, seconds)).await,
    }
}

//! Takes the content out of a waiting webhook event whose message has been retracted or deleted meanwhile.

use serde_json::Value;
use vesta_engine::message_store::{StoredId, StoredQuery, View};
use vesta_engine::retraction::is_tombstone;
use vesta_engine::{Store, StoreError, Timestamp};
use vesta_xmpp::{BareJid, Element};

use crate::state::Admin;
use crate::types::now;

/// An event that is sent within this time costs no query.
const UNCHECKED_MS: u64 = 1_000;

/// The body to send now, for an event that happened at `time`.
pub(super) async fn current_body(admin: &Admin, body: String, time: u64) -> Result<String, StoreError> {
    let is_fresh = now() < time + UNCHECKED_MS;
    if is_fresh {
        return Ok(body);
    }
    let Ok(mut event) = serde_json::from_str::<Value>(&body) else { return Ok(body) };
    if is_withdrawn(admin, &event["data"], time).await?
        && let Some(data) = event["data"].as_object_mut()
    {
        data.retain(|name, _| !vesta_plugins::webhook::CONTENT_FIELDS.contains(&name.as_str()));
        return Ok(event.to_string());
    }
    Ok(body)
}

/// The query for the messages that were archived in the millisecond `time`. An event has the time of its archive entry.
fn archived_at(time: u64) -> StoredQuery {
    let first = StoredId::first_at_or_after(Timestamp(time));
    // Both bounds are exclusive.
    let after = first.0.checked_sub(1).map(StoredId);
    let before = Some(StoredId::first_at_or_after(Timestamp(time + 1)));
    StoredQuery { view: View::Archived, peer: None, after, before, ids: None, limit: u32::MAX, backwards: false }
}

/// Whether the event's message was archived, and its archive no longer has an intact copy.
async fn is_withdrawn(admin: &Admin, data: &Value, time: u64) -> Result<bool, StoreError> {
    let has = |name| data.get(name).is_some();
    // Look in the recipient's archive, or in the sender's if the recipient is not local.
    let mut addresses = ["to", "from"].into_iter().filter_map(|name| BareJid::parse(data[name].as_str()?).ok());
    let owner = addresses.find(|it| admin.router.engine().routes().is_local(it.domain()));
    let has_content = has("body") || has("payload");
    if !has("stanza_id") || !has_content {
        return Ok(false);
    }
    let Some(owner) = owner else { return Ok(false) };
    let query = archived_at(time);
    let is_intact = |stanza: &[u8]| {
        let has_id = |id| Element::parse(stanza).is_ok_and(|it| it.attribute("id") == Some(id));
        !is_tombstone(stanza) && data["id"].as_str().is_none_or(has_id)
    };
    if admin.store.log_page(&owner, &query).await?.iter().any(|it| is_intact(&it.stanza)) {
        return Ok(false);
    }
    // A rename or a room's destruction also empties the archive, but withdraws nothing. So the name must still have the
    // owner that it had at the time of the event.
    Ok(admin.store.name_owner(&owner).await?.is_some_and(|it| it.since.0 <= time))
}

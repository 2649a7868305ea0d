//! An account's position in each subscribed room: the newest message that one of its clients has confirmed.

use std::collections::BTreeMap;

use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
use vesta_engine::message_store::StoredId;
use vesta_engine::store::Change;
use vesta_xmpp::BareJid;

/// The value has a line per room: the message's id, a space, and the room's JID.
const STORAGE_KEY: &str = "mucsub-positions";

pub(super) type Positions = BTreeMap<BareJid, StoredId>;

pub(super) async fn load(context: &mut Context<'_>) -> Result<Positions, StoreError> {
    load_from(context, STORAGE_KEY).await
}

/// Reads positions from the account's value under `key`.
/// A line that cannot be parsed is left out, so its room's messages are delivered again.
pub(super) async fn load_from(context: &mut Context<'_>, key: &str) -> Result<Positions, StoreError> {
    let value = context.read_value(key).await?.unwrap_or_default();
    let parse = |line: &str| {
        let (id, room) = line.split_once(' ')?;
        Some((BareJid::from_prepared(room).ok()?, StoredId(id.parse().ok()?)))
    };
    Ok(String::from_utf8_lossy(&value).lines().filter_map(parse).collect())
}

pub(super) async fn save(context: &Context<'_>, positions: &Positions) -> Result<(), StoreError> {
    save_as(context, STORAGE_KEY, positions).await
}

/// Writes positions to the account's value under `key`. Without any, it removes the value.
pub(super) async fn save_as(context: &Context<'_>, key: &str, positions: &Positions) -> Result<(), StoreError> {
    let lines = Vec::from_iter(positions.iter().map(|(room, id)| format!("{} {room}", id.0)));
    let key = key.to_owned();
    let value = lines.join("\n").into();
    let change = if lines.is_empty() { Change::DataRemove { key } } else { Change::DataPut { key, value } };
    context.write(vec![change]).await
}

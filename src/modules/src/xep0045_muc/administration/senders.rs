//! Finds the accounts behind a room's occupant ids, for administrators.

use std::collections::BTreeMap;

use vesta_engine::account_id::AccountId;
use vesta_engine::{Store, StoreError};
use vesta_xmpp::BareJid;

use super::super::mucsub::ended::retained::load_secrets;
use super::super::room::stored::occupant_id_of;
use super::super::subscription::{KEY_PREFIX, Subscription};
pub use crate::senders::{Sender, Senders, is_local_occupant};

/// Maps each occupant id that one of `accounts` has in a room to that account. Occupant ids also identify the senders
/// of messages that earlier releases have stored.
pub async fn by_occupant_id(
    store: &dyn Store,
    room: &BareJid,
    accounts: &[AccountId],
) -> Result<BTreeMap<String, AccountId>, StoreError> {
    let secrets = load_secrets(store, room).await?;
    Ok(secrets.iter().flat_map(|secret| accounts.iter().map(|it| (occupant_id_of(secret, it), it.clone()))).collect())
}

/// Maps the occupant id of each of a room's subscribers to the subscriber's account.
pub(crate) async fn subscribers_by_occupant_id(
    store: &dyn Store,
    room: &BareJid,
) -> Result<BTreeMap<String, BareJid>, StoreError> {
    let values = store.data_with_prefix(room, KEY_PREFIX).await?;
    Ok(values
        .iter()
        .filter_map(|(key, value)| Subscription::parse_entry(key, value))
        .map(|(account, subscription)| (subscription.occupant_id, account))
        .collect())
}

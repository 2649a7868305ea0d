//! Revokes the JWTs of a host's app. They cannot record a credential generation, so the account stores the time of its
//! last revocation, in seconds, under the key `tokens-revoked`. Tokens without `iat` can only be refused together, by
//! the key `undated-tokens-revoked`.
//!
//! The connection manager turns a JWT in PLAIN into a bearer token. Both mechanisms then take one path, which never
//! reaches a password provider.

use crate::api::hooks::Context;
use crate::data::access::JWT_PROVIDER;
use crate::data::store::{Change, StoreError};
use crate::data::time::Timestamp;

const REVOKED_KEY: &str = "tokens-revoked";
const UNDATED_REVOKED_KEY: &str = "undated-tokens-revoked";
const MS_PER_SECOND: u64 = 1000;

/// Revokes the tokens that were issued before the current second. `iat` has no finer resolution, and a token that the
/// app issues right afterwards must work.
pub(super) async fn revoke_all(context: &mut Context<'_>) -> Result<(), StoreError> {
    if !context.login_policy().has(JWT_PROVIDER) {
        return Ok(());
    }
    let current_second = context.now().0 / MS_PER_SECOND;
    // An earlier leader's clock may have been ahead, and the stored time must never go back.
    let second = current_second.max(last_revocation(context).await?);
    context.write(vec![Change::DataPut { key: REVOKED_KEY.into(), value: second.to_string().into() }]).await
}

/// Refuses all tokens without `iat`, including future ones. A lock must not do this, or unlocking would not let the
/// user back in.
pub(super) async fn refuse_undated(context: &mut Context<'_>) -> Result<(), StoreError> {
    context.write(vec![Change::DataPut { key: UNDATED_REVOKED_KEY.into(), value: "true".into() }]).await
}

/// Undoes `refuse_undated`.
pub(super) async fn accept_undated(context: &mut Context<'_>) -> Result<(), StoreError> {
    context.write(vec![Change::DataRemove { key: UNDATED_REVOKED_KEY.into() }]).await
}

/// Whether a token is revoked. `issued_at` is 0 for a token without `iat`, and `None` for another provider's token.
pub(super) async fn is_revoked(context: &mut Context<'_>, issued_at: Option<Timestamp>) -> Result<bool, StoreError> {
    Ok(match issued_at {
        None => false,
        Some(Timestamp(0)) => context.read_value(UNDATED_REVOKED_KEY).await?.is_some(),
        Some(Timestamp(issued_at_ms)) => issued_at_ms / MS_PER_SECOND < last_revocation(context).await?,
    })
}

/// The time of the last revocation in seconds since the epoch, or 0 if there has been none.
async fn last_revocation(context: &mut Context<'_>) -> Result<u64, StoreError> {
    let Some(value) = context.read_value(REVOKED_KEY).await? else { return Ok(0) };
    String::from_utf8_lossy(&value)
        .parse()
        .map_err(|error| StoreError::Broken(format!("{REVOKED_KEY} is corrupt: {error}")))
}

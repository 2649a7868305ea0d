//! Revokes a removed account's affiliations, subscriptions, reserved nicknames and hats in all rooms, so that the next
//! owner of its name inherits none of them. Bans stay.
//!
//! The account's removal handler finds the rooms in the store and sends each a request, because only a room may write
//! its own data.

use vesta_engine::hooks::{AccountError, Context};
use vesta_engine::ports::OutcomeUnknown;

use super::requests::Forget;
use super::room::{affiliation_key, creator_key, is_ban};
use super::subscription::subscription_key;

/// The number of rooms per database query.
const PAGE_SIZE: u32 = 256;

/// Asks every room under `domain` that refers to the account to remove those references.
pub(super) async fn revoke_account_in_rooms(
    context: &Context<'_>,
    domain: &str,
    has_subscriptions: bool,
) -> Result<(), AccountError> {
    let account = &context.account.jid;
    // The second pass checks in the store that no reference is left, instead of trusting the rooms' responses.
    for is_verification_pass in [false, true] {
        let subscription = has_subscriptions.then(|| subscription_key(account));
        for key in [affiliation_key(account), creator_key(account)].into_iter().chain(subscription) {
            let mut after = None;
            loop {
                let mut page = context.store().data_by_account(domain, &key, after.as_ref(), PAGE_SIZE).await?;
                for (room, _) in page.iter().filter(|(_, value)| !is_ban(value)) {
                    if is_verification_pass {
                        return Err(OutcomeUnknown.into());
                    }
                    context.ask_shard(room, Forget { account: account.clone() }).await?;
                }
                if page.len() < PAGE_SIZE as usize {
                    break;
                }
                after = page.pop().map(|(room, _)| room);
            }
        }
    }
    Ok(())
}

//! Revokes a removed account's affiliations, subscriptions, reserved nicknames and hats in all rooms, so that the next
//! owner of its name inherits none of them. Bans stay.
//!
//! The account's removal handler finds the rooms in the store and sends each a request, because only a room may write
//! its own data.

use vesta_engine::hooks::{AccountError, Context};
use vesta_engine::ports::OutcomeUnknown;
use vesta_xmpp::BareJid;

use super::requests::Forget;
use super::room::{affiliation_key, creator_key, is_ban};
use super::subscription::subscription_key;

/// The number of rooms per database query.
const PAGE_SIZE: u32 = 256;

/// The keys under which a room refers to an account.
pub(super) fn keys_of(account: &BareJid, has_subscriptions: bool) -> Vec<String> {
    let mut keys = vec![affiliation_key(account), creator_key(account)];
    if has_subscriptions {
        keys.push(subscription_key(account));
    }
    keys
}

/// Asks every room under `domain` that refers to the account to remove those references.
pub(super) async fn revoke_account_in_rooms(
    context: &Context<'_>,
    domain: &str,
    has_subscriptions: bool,
) -> Result<(), AccountError> {
    let keys = keys_of(&context.account.jid, has_subscriptions);
    for pass in [Pass::Revoke, Pass::Verify] {
        for key in &keys {
            visit_rooms_with_key(context, domain, key, pass).await?;
        }
    }
    Ok(())
}

/// What to do about a room that refers to the account.
#[derive(Clone, Copy)]
enum Pass {
    /// Ask the room to remove its references.
    Revoke,
    /// Fail. This pass checks in the store that no reference is left, instead of trusting the rooms' responses.
    Verify,
}

/// Applies `pass` to each room under `domain` that has a value other than a ban under `key`.
async fn visit_rooms_with_key(context: &Context<'_>, domain: &str, key: &str, pass: Pass) -> Result<(), AccountError> {
    let mut after = None;
    loop {
        let mut page = context.store().data_by_account(domain, key, after.as_ref(), PAGE_SIZE).await?;
        for (room, _) in page.iter().filter(|(_, value)| !is_ban(value)) {
            match pass {
                Pass::Revoke => {
                    context.ask_shard(room, Forget { account: context.account.jid.clone() }).await?;
                }
                Pass::Verify => return Err(OutcomeUnknown.into()),
            }
        }
        let is_last_page = page.len() < PAGE_SIZE as usize;
        if is_last_page {
            return Ok(());
        }
        after = page.pop().map(|(room, _)| room);
    }
}

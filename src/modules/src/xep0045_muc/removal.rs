//! Revokes a removed account's affiliations, subscriptions, reserved nicknames and hats in all rooms, so that the next owner of its name inherits
//! none of them. Bans stay.
//!
//! The account's removal handler finds the rooms in the store and sends each a request, because only a room may write its own data.

use vesta_engine::account_id::AccountId;
use vesta_engine::hooks::{AccountError, Context};
use vesta_engine::ports::OutcomeUnknown;
use vesta_xmpp::{BareJid, Element, Envelope};

use super::room::{affiliation_key, creator_key, is_ban};
use super::subscription::subscription_key;

/// The namespace of the request. Only [`Service::administer`](vesta_engine::service::Service::administer) accepts it.
pub(super) const NAMESPACE: &str = "urn:vesta:rooms:account-removed";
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
                    context
                        .send_admin_iq(room, Element::new(NAMESPACE, "forget").with("jid", account.as_str()))
                        .await?;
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

/// Builds the admin request that makes a room drop an account's messages from its in-memory history, and any subject that the account set.
pub(super) fn erase_request(account: &BareJid, ids: &[AccountId]) -> Element {
    let ids = Vec::from_iter(ids.iter().map(AccountId::as_str)).join(" ");
    Element::new(NAMESPACE, "erase").with("jid", account.as_str()).with("ids", ids)
}

/// The ids in an [`erase_request`]. An earlier release sends only the name.
pub(super) fn erased_ids(request: &Element) -> Vec<AccountId> {
    request
        .attribute("ids")
        .or(request.attribute("jid"))
        .unwrap_or_default()
        .split_whitespace()
        .map(AccountId::new)
        .collect()
}

/// Returns the account that `request` names, if its payload is the element `verb`.
pub(super) fn requested_account(request: &Envelope, verb: &str) -> Option<BareJid> {
    request.payload.as_ref().filter(|payload| payload.is(NAMESPACE, verb))?;
    BareJid::parse(request.payload_element().ok()??.attribute("jid")?).ok()
}

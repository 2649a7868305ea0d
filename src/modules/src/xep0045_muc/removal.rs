//! Revokes a removed account's affiliations, reserved nicknames and hats in all rooms, so that the next owner of its name inherits
//! none of them. Bans stay.
//!
//! The account's event finds the rooms in the store and sends each a request. Each room is the only writer of its own data.

use vesta_engine::StoreError;
use vesta_engine::hooks::{AccountError, Context};
use vesta_engine::ports::Undecided;
use vesta_xmpp::{BareJid, Element, Envelope};

use super::room::{is_ban, made_by, person_key};

/// The namespace of the request. Only [`Service::administer`](vesta_engine::service::Service::administer) accepts it.
const NAMESPACE: &str = "urn:vesta:rooms:account-removed";
/// Rooms per query.
const PAGE: u32 = 256;

/// Has every room under `domain` that refers to the account forget it.
pub(super) async fn revoke(context: &Context<'_>, domain: &str) -> Result<(), AccountError> {
    let account = &context.account.jid;
    // The second pass confirms the first: the store decides whether a room is done, not the room's answer.
    for is_confirming in [false, true] {
        for key in [person_key(account), made_by(account)] {
            let mut after = None;
            loop {
                let mut page = context.store().data_by_account(domain, &key, after.as_ref(), PAGE).await?;
                for (room, _) in page.iter().filter(|(_, value)| !is_ban(value)) {
                    if is_confirming {
                        return Err(Undecided.into());
                    }
                    context.administer(room, Element::new(NAMESPACE, "forget").with("jid", account.as_str())).await?;
                }
                if page.len() < PAGE as usize {
                    break;
                }
                after = page.pop().map(|(room, _)| room);
            }
        }
    }
    Ok(())
}

/// The administrator's request that makes a room drop an account's messages from its history in memory, and the account's subject.
pub(super) fn erase_request(account: &BareJid) -> Element {
    Element::new(NAMESPACE, "erase").with("jid", account.as_str())
}

/// The account that a request names, if it is the request `verb`.
pub(super) fn requested(request: &Envelope, verb: &str) -> Option<BareJid> {
    request.payload.as_ref().filter(|payload| payload.is(NAMESPACE, verb))?;
    BareJid::parse(request.payload_element().ok()??.attribute("jid")?).ok()
}

/// Whether the request still applies. A delayed one may arrive after the name has a new owner.
pub(super) async fn is_current(context: &Context<'_>, account: &BareJid) -> Result<bool, StoreError> {
    context.store().is_removal_pending(account).await
}

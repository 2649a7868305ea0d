//! Helpers for erasing an account from the stored values of other accounts and service entities (such as rooms). Each
//! value's owner makes the change itself, so that its cache stays consistent.

use vesta_engine::DomainKind;
use vesta_engine::shard_request::ShardRequest;
use vesta_management::CommandContext;
use vesta_management::coded::Result;
use vesta_management::personal_data::Erasure;
use vesta_xmpp::{BareJid, Element, Jid};

use crate::entity::parse_stored_xml;

/// Builds the request that removes the erased account from a stored value. Returns `None` if the value does not mention
/// the account.
type Eraser<R> = fn(&Element, &BareJid) -> Option<R>;

/// Whether an attribute holds the account's bare JID, or one of its full JIDs.
pub(crate) fn refers_to(element: &Element, attribute: &str, account: &BareJid) -> bool {
    let jid = element.attribute(attribute).and_then(|jid| Jid::parse(jid).ok());
    jid.is_some_and(|jid| jid.bare_str() == account.as_str())
}

/// Sends `eraser`'s request to each owner of a value under `key` that names the account, in all domains of the given
/// `kind`.
pub(crate) async fn erase_from_values(
    call: &CommandContext,
    erasure: &mut Erasure,
    kind: DomainKind,
    key: &str,
    eraser: Eraser<impl ShardRequest>,
) -> Result<()> {
    for owner in call.database().owners_mentioning(key, &erasure.account).await? {
        if call.engine().routes().kind(owner.domain()) == Some(kind)
            && let Some(value) = call.database().data(&owner, key).await?
            && let Some(request) = eraser(&parse_stored_xml(&value)?, &erasure.account)
        {
            let outcome = call.request(&owner, request).await;
            erasure.record(&owner, outcome)?;
        }
    }
    Ok(())
}

//! Helpers for erasing an account from the stored values of other accounts and service entities (such as rooms). Each value's owner makes
//! the change itself, so that its cache stays consistent.

use vesta_engine::DomainKind;
use vesta_engine::shard_request::ShardRequest;
use vesta_management::personal_data::Erasure;
use vesta_management::{CommandContext, Result};
use vesta_xmpp::{BareJid, Element, Jid};

use crate::entity::parse_stored_xml;

/// The number of values per database query.
const PAGE_SIZE: u32 = 200;

/// Builds the request that removes the erased account from a stored value. Returns `None` if the value does not mention the account.
type Eraser<R> = fn(&Element, &BareJid) -> Option<R>;

/// Whether an attribute holds the account's bare JID, or one of its full JIDs.
pub(crate) fn refers_to(element: &Element, attribute: &str, account: &BareJid) -> bool {
    let jid = element.attribute(attribute).and_then(|jid| Jid::parse(jid).ok());
    jid.is_some_and(|jid| jid.bare_str() == account.as_str())
}

/// Sends `eraser`'s request to each owner of a value under `key`, in all domains of the given `kind`.
pub(crate) async fn erase_from_values(
    call: &CommandContext,
    erasure: &mut Erasure,
    kind: DomainKind,
    key: &str,
    eraser: Eraser<impl ShardRequest>,
) -> Result<()> {
    let domains = Vec::from_iter(call.engine().routes().domains(kind).map(str::to_owned));
    for domain in domains {
        let mut after = None;
        loop {
            let mut page = call.database().data_by_account(&domain, key, after.as_ref(), PAGE_SIZE).await?;
            for (owner, value) in &page {
                if let Some(request) = eraser(&parse_stored_xml(value)?, &erasure.account) {
                    erasure.record_outcome(owner, call.request(owner, request).await.map_err(Into::into))?;
                }
            }
            let Some((last, _)) = page.pop() else { break };
            after = Some(last);
        }
    }
    Ok(())
}

//! The block list (XEP-0191).

use vesta_xmpp::{Element, Jid};

use crate::extension::Subscription;
use crate::{Client, Error};

const NAMESPACE: &str = "urn:xmpp:blocking";

/// A change to the block list, made by any of the account's clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// These JIDs are now blocked.
    Blocked(Vec<Jid>),
    /// These JIDs are now unblocked. An empty list means all of them.
    Unblocked(Vec<Jid>),
}

fn parse_item_jids(list: &Element) -> Vec<Jid> {
    list.children().filter_map(|it| Jid::parse(it.attribute("jid")?).ok()).collect()
}

impl Client {
    /// The blocked addresses.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn block_list(&self) -> Result<Vec<Jid>, Error> {
        Ok(parse_item_jids(&self.get_required_payload(None, &Element::new(NAMESPACE, "blocklist")).await?))
    }

    /// Subscribes to changes of the block list. The server sends them only after the session has fetched the list.
    pub fn block_list_changes(&self) -> Subscription<Change> {
        let own_jid = self.jid();
        Subscription::with_interceptor(self, move |request, subscription| {
            let is_from_own_account = match &request.stanza().from {
                Some(from) => own_jid.as_ref().is_some_and(|own_jid| own_jid.bare_str() == from.as_str()),
                None => true,
            };
            let is_block = request.has_payload(NAMESPACE, "block");
            let is_push = is_from_own_account && (is_block || request.has_payload(NAMESPACE, "unblock"));
            if !is_push {
                // Leave the request to the other handlers.
                return Some(request);
            }
            let jids = parse_item_jids(&request.payload()?);
            subscription.push(if is_block { Change::Blocked(jids) } else { Change::Unblocked(jids) });
            request.answer(None);
            None
        })
    }

    /// Blocks an account, a domain or a resource.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn block(&self, address: &Jid) -> Result<(), Error> {
        self.change_block_list("block", address).await
    }

    /// Unblocks an address.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn unblock(&self, address: &Jid) -> Result<(), Error> {
        self.change_block_list("unblock", address).await
    }

    async fn change_block_list(&self, verb: &str, address: &Jid) -> Result<(), Error> {
        let item = Element::new(NAMESPACE, "item").with("jid", address.as_str());
        self.set(None, &Element::new(NAMESPACE, verb).with_child(item)).await?;
        Ok(())
    }
}

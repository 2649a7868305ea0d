//! Finds what the modules keep about an erased account in other accounts and entities, and builds the administrator's requests that
//! remove it. The owner of the data carries a request out, so that its cache stays right.

use vesta_engine::{Store, StoreError, admin_requests};
use vesta_xmpp::{BareJid, Element, Jid, ns};

use crate::entity::{hashed, stored};
use crate::xep0060_pubsub::erasure as pubsub;
use crate::xep0313_archive::preferences;
use crate::{xep0377_spam_reports as reports, xep0401_invitations as invitations, xep0490_displayed};

/// Values per query.
const PAGE: u32 = 200;

/// An IQ set from an administrator.
#[derive(Clone, Debug)]
pub struct Request {
    /// The account or entity that has the data.
    pub to: BareJid,
    /// The payload.
    pub payload: Element,
}

/// From a stored value and the erased account, the payload that removes the account from that value, if it is there.
type Eraser = fn(&Element, &BareJid) -> Option<Element>;

fn as_owner(payload: Element) -> Element {
    Element::new(admin_requests::NAMESPACE, "as-owner").with_child(payload)
}

/// Whether an attribute holds the account's bare JID, or one of its full JIDs.
pub(crate) fn names(element: &Element, attribute: &str, account: &BareJid) -> bool {
    let jid = element.attribute(attribute).and_then(|jid| Jid::parse(jid).ok());
    jid.is_some_and(|jid| jid.bare_str() == account.as_str())
}

/// The requests for the accounts of a virtual host: their spam reports about the account, and their archiving preferences for it.
///
/// # Errors
/// The store's.
pub async fn at_host(store: &dyn Store, host: &str, account: &BareJid) -> Result<Vec<Request>, StoreError> {
    let mut requests = find(store, host, reports::KEY, account, reports::erase_request).await?;
    let eraser: Eraser = |value, account| preferences::without(value, account).map(as_owner);
    requests.extend(find(store, host, preferences::KEY, account, eraser).await?);
    Ok(requests)
}

/// The requests for the entities of a service: the pubsub nodes that the account has created.
///
/// # Errors
/// The store's.
pub async fn at_service(store: &dyn Store, service: &str, account: &BareJid) -> Result<Vec<Request>, StoreError> {
    find(store, service, pubsub::KEY, account, pubsub::erase_request).await
}

async fn find(
    store: &dyn Store,
    domain: &str,
    key: &str,
    account: &BareJid,
    eraser: Eraser,
) -> Result<Vec<Request>, StoreError> {
    let (mut requests, mut after) = (Vec::new(), None);
    loop {
        let page = store.data_by_account(domain, key, after.as_ref(), PAGE).await?;
        let Some((last, _)) = page.last() else { return Ok(requests) };
        after = Some(last.clone());
        for (to, value) in page {
            requests.extend(eraser(&stored(&value)?, account).map(|payload| Request { to, payload }));
        }
    }
}

/// The first bytes of each stored item that the account has published.
pub fn item_head(account: &BareJid) -> Vec<u8> {
    pubsub::item_head(account)
}

/// Whether a stored item is another account's read marker (XEP-0490) for its conversation with this one.
pub fn is_read_marker(collection: &str, key: &str, account: &BareJid) -> bool {
    key == account.as_str() && pubsub::node_of(collection) == Some(xep0490_displayed::NODE)
}

/// The request that retracts a stored item from an account's personal node, or from a service's node.
pub fn retraction(owner: BareJid, is_personal: bool, collection: &str, key: &str) -> Option<Request> {
    let retract = Element::new(ns::PUBSUB, "retract").with("node", pubsub::node_of(collection)?);
    let retract = retract.with_child(Element::new(ns::PUBSUB, "item").with("id", key));
    let payload = Element::new(ns::PUBSUB, "pubsub").with_child(retract);
    Some(Request { to: owner, payload: if is_personal { as_owner(payload) } else { payload } })
}

/// The open and expired invitations that are made out to the account's name or were claimed for it, by their owner and key. The owner
/// does not cache them.
///
/// # Errors
/// The store's.
pub async fn invitations_for(store: &dyn Store, account: &BareJid) -> Result<Vec<(BareJid, String)>, StoreError> {
    let (Some(service), mut found) = (invitations::service_address(account.domain()), Vec::new()) else {
        return Ok(Vec::new());
    };
    for (key, value) in store.data_with_prefix(&service, "invitation:").await? {
        let invitation = stored(&value)?;
        let mut usernames = ["username", "claimed"].into_iter().filter_map(|name| invitation.attribute(name));
        if usernames.any(|name| Some(name) == account.local())
            || ["creator", "issuer"].into_iter().any(|role| names(&invitation, role, account))
        {
            found.push((service.clone(), key));
        }
    }
    Ok(found)
}

/// The segments of the folder that has the account's uploads in the file storage.
pub fn upload_folder(account: &BareJid) -> [String; 2] {
    [account.domain().into(), hashed(account.as_str())]
}

/// Whether a room's message is from the occupant with this id (XEP-0421), or records a moderation by that occupant (XEP-0425).
pub fn is_from_occupant(message: &Element, id: &str) -> bool {
    let retractions = message.children().filter(|child| child.namespace() == ns::RETRACTION);
    let moderations = retractions.filter_map(|retraction| retraction.child(ns::MODERATION, "moderated"));
    let mut ids = moderations.chain([message]).filter_map(|it| it.child(ns::OCCUPANT_ID, "occupant-id"));
    ids.any(|it| it.attribute("id") == Some(id))
}

/// Whether the account has sent a message, or the invitation or refusal that a room passes on in it (XEP-0045 §7.8.2).
pub fn is_from_account(message: &Element, account: &BareJid) -> bool {
    let mediated = message.child(ns::MUC_USER, "x").into_iter().flat_map(Element::children);
    mediated.chain([message]).any(|element| names(element, "from", account))
}

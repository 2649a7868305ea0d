//! Keeps a name's next owner from correcting or retracting the one-to-one messages of an earlier owner.
//!
//! A client knows a message's author only by name, and would apply such a request. So the recipient's shard refuses it,
//! even if the next owner has used the id too.

use std::collections::BTreeSet;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook, InboundMessage};
use vesta_engine::host::RouteTable;
use vesta_engine::message_store::{StoredId, StoredMessage, StoredQuery, View};
use vesta_engine::retraction::{self, FASTENING_NAMESPACE, LEGACY_NAMESPACE, author, sender_assigned_ids};
use vesta_engine::tenure::Tenure;
use vesta_engine::{Store, StoreError};
use vesta_xmpp::hash::digest128;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, StanzaError, ns};

use super::{BATCH_SIZE, Scan};

/// Tells which messages of a conversation are from removed owners of the peer's name.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct EarlierOwners {
    name: BareJid,
    /// The tenure of the current owner. `None` if the name has no owner.
    current: Option<Tenure>,
}

impl EarlierOwners {
    /// The earlier owners of `peer` in the store of `account`. `None` if there can be none, which takes at most one
    /// query.
    pub(crate) async fn find(
        store: &dyn Store,
        routes: &RouteTable,
        account: &BareJid,
        peer: &BareJid,
    ) -> Result<Option<Self>, StoreError> {
        let is_other_local_user = peer != account && !peer.is_domain() && routes.is_host(peer.domain());
        if !is_other_local_user || !store.may_have_removed_owner(peer).await? {
            return Ok(None);
        }
        let current = store.name_owner(peer).await?.map(|owner| owner.tenure());
        Ok(Some(Self { name: peer.clone(), current }))
    }

    /// Whether an earlier owner has written an entry. `message` is its parsed stanza.
    pub(crate) fn have_written(&self, entry: &StoredMessage, message: &Element) -> bool {
        let (sender, _occupant) = author(message);
        let is_covered = self.current.is_some_and(|tenure| tenure.covers_message(entry.id, &entry.stanza));
        sender == self.name.as_str() && !is_covered
    }

    /// The digests of the ids that they have given their messages in the context's store, as far as a scan reaches.
    async fn read_ids(&self, context: &Context<'_>) -> Result<BTreeSet<u128>, StoreError> {
        let before = self.current.map(|Tenure(start)| StoredId::first_at_or_after(start));
        let mut ids = BTreeSet::new();
        for view in [View::Archived, View::Waiting] {
            let peer = Some(self.name.clone().into());
            let query = StoredQuery { view, peer, after: None, before, ids: None, limit: BATCH_SIZE, backwards: true };
            let mut scan = Scan::new(query);
            while let Some(batch) = scan.next(context.store(), &context.account.jid).await? {
                for entry in &batch {
                    let Ok(message) = Element::parse(&entry.stanza) else { continue };
                    if self.have_written(entry, &message) {
                        ids.extend(sender_assigned_ids(&message).map(digest));
                    }
                }
            }
        }
        Ok(ids)
    }
}

fn digest(id: &str) -> u128 {
    digest128(&[id.as_bytes()])
}

/// The account's last result of [`EarlierOwners::read_ids`]. Removed accounts write no more, so it stays valid.
struct CachedIds {
    owners: EarlierOwners,
    ids: BTreeSet<u128>,
}

/// The ids that a message corrects or retracts. Of several such children, a client may apply any.
fn amended_ids(message: &Element) -> impl Iterator<Item = &str> {
    let is_amendment = |child: &&Element| {
        let is_legacy_retraction =
            child.is(FASTENING_NAMESPACE, "apply-to") && child.child(LEGACY_NAMESPACE, "retract").is_some();
        child.is(ns::CORRECTION, "replace") || child.is(ns::RETRACTION, "retract") || is_legacy_retraction
    };
    message.children().filter(is_amendment).filter_map(|child| child.attribute("id"))
}

/// Whether `stanza` corrects or retracts a message from an earlier owner of its sender's name.
async fn amends_inherited_message(context: &mut Context<'_>, stanza: &Envelope) -> Result<bool, StoreError> {
    let Some(sender) = stanza.sender_bare_jid() else { return Ok(false) };
    let found = EarlierOwners::find(context.store(), context.routes, &context.account.jid, &sender).await?;
    let Some(owners) = found else { return Ok(false) };
    // A message that is too deeply nested to parse may name any id.
    let message = stanza.to_element().ok();
    let is_amended = |ids: &BTreeSet<u128>| match &message {
        Some(message) => amended_ids(message).any(|id| ids.contains(&digest(id))),
        None => !ids.is_empty(),
    };
    if let Some(cached) = context.account.cached::<CachedIds>()
        && cached.owners == owners
    {
        return Ok(is_amended(&cached.ids));
    }
    let ids = owners.read_ids(context).await?;
    let is_inherited = is_amended(&ids);
    context.account.cache(CachedIds { owners, ids });
    Ok(is_inherited)
}

/// Refuses a correction or a retraction of an earlier owner's message.
pub(super) struct AmendmentFilter;

#[async_trait]
impl Hook<InboundMessage> for AmendmentFilter {
    fn applies(&self, event: &InboundMessage) -> bool {
        let stanza = &event.stanza;
        let may_amend = |xml: &[u8]| {
            retraction::is_mentioned(xml) || memchr::memmem::find(xml, ns::CORRECTION.as_bytes()).is_some()
        };
        stanza.flags.has(Flags::VISIBLE_CONTENT)
            && !stanza.kind.is_error()
            && (may_amend(&stanza.content) || may_amend(&stanza.attributes))
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut InboundMessage) -> Flow {
        match amends_inherited_message(context, &event.stanza).await {
            Ok(false) => Flow::Continue,
            Ok(true) => {
                let text = "You cannot correct or retract a message from an earlier owner of your address.";
                Flow::Reject(StanzaError::new(Condition::Forbidden).with_text(text))
            }
            Err(error) => Flow::Reject(error.into()),
        }
    }
}

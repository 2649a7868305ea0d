//! Finds the copies of a retracted broadcast.
//!
//! No list of recipients is stored. The sender's archive says when the broadcast was sent, and a recipient is a
//! correspondent of the sender who got a message with its id from the sender's bare JID at that time.
//!
//! A release before protocol version 11 delivered each copy under its [`submitted_id`]. That id derives from the
//! original's stanza key, which the sender's archive has too.

use std::sync::Arc;

use vesta_engine::message_store::{StoredId, StoredQuery, View};
use vesta_engine::retraction::{self, FASTENING_NAMESPACE, corrected_id, is_retraction_namespace, sender_assigned_ids};
use vesta_engine::submission::ID_PREFIX;
use vesta_engine::{Store, StoreError, Timestamp};
use vesta_xmpp::{BareJid, Element, Envelope, Jid, ns};

use crate::entity::hash_name;
use crate::retraction::Scan;

const PAGE_MESSAGES: u32 = 64;
/// The most by which the clocks of two routers differ.
const CLOCK_SKEW_MS_MAX: u64 = 60_000;
/// The longest time until a copy arrives, even if its broadcast was interrupted.
const DELIVERY_MS_MAX: u64 = 24 * 60 * 60 * 1_000;

/// The id under which a member's copy of the stanza with this key is submitted.
pub(super) fn submitted_id(stanza_key: &str, member: &Jid) -> String {
    [ID_PREFIX, &hash_name(&format!("{stanza_key} {member}"))].concat()
}

/// A broadcast that its sender retracts.
pub(super) struct Original {
    sender: BareJid,
    /// The id by which the retraction names it.
    target: String,
    /// All ids that the sender gave it.
    ids: Vec<String>,
    sent_at: Timestamp,
    stanza_key: Option<String>,
}

/// What a user has stored of an [`Original`].
pub(super) enum Copies {
    None,
    /// A copy with the id that the retraction names.
    WithSendersId,
    /// A copy and its corrections, under these other ids.
    WithOwnIds(Vec<String>),
}

fn conversation(view: View, peer: &BareJid) -> StoredQuery {
    let peer = Some(peer.clone().into());
    StoredQuery { view, peer, after: None, before: None, ids: None, limit: PAGE_MESSAGES, backwards: false }
}

impl Original {
    /// The sender's newest archived message to `address` that has the id `target`. It may be a tombstone by now.
    pub(super) async fn find(
        store: &dyn Store,
        sender: &BareJid,
        address: &BareJid,
        target: String,
    ) -> Result<Option<Self>, StoreError> {
        let mut scan = Scan::new(StoredQuery { backwards: true, ..conversation(View::Archived, address) });
        while let Some(page) = scan.next(store, sender).await? {
            for entry in page.iter().rev() {
                let Ok(message) = Element::parse(&entry.stanza) else { continue };
                let ids = Vec::from_iter(sender_assigned_ids(&message).map(str::to_owned));
                if ids.contains(&target) && retraction::target(&message).is_none() {
                    let stanza_key = store.stored_stanza_key(sender, entry.id).await?;
                    let sent_at = entry.id.arrival_time();
                    return Ok(Some(Self { sender: sender.clone(), target, ids, sent_at, stanza_key }));
                }
            }
        }
        Ok(None)
    }

    /// The earliest time at which any router can have delivered a copy.
    pub(super) fn earliest_delivery(&self) -> Timestamp {
        Timestamp(self.sent_at.0.saturating_sub(CLOCK_SKEW_MS_MAX))
    }

    /// Searches a local user's archive and offline messages.
    pub(super) async fn copies_of(&self, store: &dyn Store, user: &Jid) -> Result<Copies, StoreError> {
        let own_id = self.stanza_key.as_ref().map(|key| submitted_id(key, user));
        let earliest = StoredId::first_at_or_after(self.earliest_delivery());
        let latest = StoredId::first_at_or_after(Timestamp(self.sent_at.0 + DELIVERY_MS_MAX));
        let owner = user.to_bare();
        for view in [View::Archived, View::Waiting] {
            let query = StoredQuery { after: Some(earliest), before: Some(latest), ..conversation(view, &self.sender) };
            let mut scan = Scan::new(query);
            while let Some(page) = scan.next(store, &owner).await? {
                for entry in &page {
                    let Some(message) = self.parse_copy(&entry.stanza) else { continue };
                    if sender_assigned_ids(&message).any(|id| id == self.target) {
                        return Ok(Copies::WithSendersId);
                    }
                    if let Some(id) = &own_id
                        && message.attribute("id") == Some(id)
                    {
                        let later = StoredQuery { after: Some(entry.id), ..conversation(view, &self.sender) };
                        let mut ids = self.correction_ids(store, &owner, later).await?;
                        ids.push(id.clone());
                        return Ok(Copies::WithOwnIds(ids));
                    }
                }
            }
        }
        Ok(Copies::None)
    }

    /// The ids of the stored copies of the broadcast's corrections. They name the sender's id, so the recipient cannot
    /// tie them to a copy that has another one.
    async fn correction_ids(
        &self,
        store: &dyn Store,
        owner: &BareJid,
        later: StoredQuery,
    ) -> Result<Vec<String>, StoreError> {
        let mut ids = Vec::new();
        let mut scan = Scan::new(later);
        while let Some(page) = scan.next(store, owner).await? {
            for message in page.iter().filter_map(|entry| self.parse_copy(&entry.stanza)) {
                if self.ids.iter().any(|id| Some(id.as_str()) == corrected_id(&message)) {
                    ids.extend(message.attribute("id").map(str::to_owned));
                }
            }
        }
        Ok(ids)
    }

    /// Parses a stored message if it can be a copy of a broadcast. A client's direct message is from a full JID.
    fn parse_copy(&self, stanza: &[u8]) -> Option<Element> {
        Element::parse(stanza).ok().filter(|message| message.attribute("from") == Some(self.sender.as_str()))
    }
}

/// A retraction like `retraction`, of the message with the id `target`. It has no id of its own.
pub(super) fn retarget(retraction: &Envelope, target: &str) -> Result<Arc<Envelope>, StoreError> {
    let mut message = Envelope { id: None, ..retraction.clone() };
    let has_an_id = |namespace: &str| {
        is_retraction_namespace(namespace) || [FASTENING_NAMESPACE, ns::STANZA_ID].contains(&namespace)
    };
    message.remove_children(|namespace, _| has_an_id(namespace)).map_err(|it| StoreError::Broken(it.to_string()))?;
    message.append(&Element::new(ns::RETRACTION, "retract").with("id", target));
    Ok(Arc::new(message))
}

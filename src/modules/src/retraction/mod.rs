//! Removes a message from the places that hold it, after a retraction (XEP-0424), a moderation (XEP-0425) or an
//! administrator's command.
//!
//! The entry in the message store is the authoritative copy. Every kind of deletion changes it, including clearing,
//! expiry and erasure. The other places follow it:
//!
//! - archive, offline storage: They share the entry, which becomes a tombstone or is deleted. Sender and recipient each
//!   have one
//! - search index: The store changes it in the entry's write
//! - inbox: It holds only ids, and reads the entry
//! - a room's history and subject: The room changes them together with the entry (`xep0045_muc/room/moderation`)
//! - a destroyed room's undelivered messages: Only an erasure can reach them (`xep0045_muc/mucsub/ended/retained`)
//! - queues of sessions: They are compared with the entries before they are sent again (`Engine::find_withdrawn`). An
//!   erasure also rewrites them (`vesta_wire::erasure`)
//! - deferred push notifications: The retraction cancels them (`xep0357_push/cancellation`)
//! - queues of webhooks: A waiting event is compared with the entry before it is sent
//!   (`admin/services/plugins/webhook_withdrawal`)

mod direct;
mod earlier_owners;
mod scan;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::Context;
use vesta_engine::message_store::{StoredMessage, StoredQuery};
use vesta_engine::retraction::{author, corrected_id, is_tombstone, sender_assigned_ids};
use vesta_engine::store::Change;
use vesta_engine::tenure::{self, Tenure};
use vesta_engine::{StoreError, audit};
use vesta_xmpp::{Element, ns};

pub(crate) use self::direct::{declare, message_removed, no_message, register, remove_from_both_archives};
pub(crate) use self::earlier_owners::EarlierOwners;
pub(crate) use self::scan::Scan;
use crate::destruction::Permit;

const BATCH_SIZE: u32 = 250;

/// What happens to the content of a retracted message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RetractedMessages {
    /// Deleted, except that a database from before release 0.1.3 keeps one-to-one messages.
    #[default]
    Auto,
    /// Kept for audited archive searches. Only retention and an erasure destroy archived messages.
    Keep,
    /// Deleted.
    Delete,
}

/// The stanza that takes a retracted message's place.
pub(crate) struct Tombstone {
    /// The children that say who has retracted the message, and when.
    pub(crate) notices: Vec<Element>,
    /// Without a permit, the tombstone keeps the message's content for audited searches.
    pub(crate) permit: Option<Permit>,
}

impl Tombstone {
    /// The tombstone for one version of a message. It keeps the children that identify the message and its author.
    fn replace(&self, stored: &StoredMessage, message: &Element, version: Version) -> StoredMessage {
        let is_direct = message.attribute("type") != Some("groupchat");
        let was_retracted = is_tombstone(&stored.stanza);
        let keeps_original = self.permit.is_none();
        let mut children = Vec::new();
        for child in message.children() {
            match (child.namespace(), child.name()) {
                (ns::OCCUPANT_ID, "occupant-id") | (audit::NAMESPACE, "author" | "correction" | tenure::MARK_NAME) => {
                    children.push(child.without_content());
                }
                (ns::STANZA_ID, "origin-id") | (ns::MUC_USER, "x") if is_direct => {
                    children.push(child.without_content());
                }
                (audit::NAMESPACE, "original") if was_retracted && keeps_original => children.push(child.clone()),
                _ => {}
            }
        }
        if version == Version::Correction {
            children.push(Element::new(audit::NAMESPACE, "correction"));
        }
        children.extend_from_slice(&self.notices);
        if keeps_original && !was_retracted {
            children.push(audit::original(message));
        }
        let tombstone = message.without_content().with_children(children);
        StoredMessage { stanza: tombstone.to_bytes(""), ..*stored }
    }

    /// Replaces a message in the context's store, and its other versions (XEP-0308) within `conversation`. Returns the
    /// new entries.
    pub(crate) async fn store(
        &self,
        context: &Context<'_>,
        stored: &StoredMessage,
        conversation: StoredQuery,
    ) -> Result<Vec<StoredMessage>, StoreError> {
        self.store_within(context, stored, conversation, Tenure::UNLIMITED).await
    }

    /// Like [`Tombstone::store`], but leaves the versions that the `tenure` of the message's sender does not cover.
    async fn store_within(
        &self,
        context: &Context<'_>,
        stored: &StoredMessage,
        conversation: StoredQuery,
        tenure: Tenure,
    ) -> Result<Vec<StoredMessage>, StoreError> {
        let conversation = StoredQuery { ids: None, limit: BATCH_SIZE, ..conversation };
        let (first, original) = load_first_version(context, stored, &conversation, tenure).await?;
        let mut replaced = vec![self.replace(&first, &original, Version::First)];
        replaced.extend(self.tombstones_of_corrections(context, &first, &original, conversation, tenure).await?);
        let changes = replaced.iter().map(|it| Change::LogReplace { id: it.id, stanza: it.stanza.clone() }).collect();
        context.write(changes).await?;
        Ok(replaced)
    }

    /// The tombstones for the corrections of a message. `first` is the entry of its first version, and `original` is
    /// that entry's parsed stanza.
    async fn tombstones_of_corrections(
        &self,
        context: &Context<'_>,
        first: &StoredMessage,
        original: &Element,
        conversation: StoredQuery,
        tenure: Tenure,
    ) -> Result<Vec<StoredMessage>, StoreError> {
        let mut tombstones = Vec::new();
        let mut corrections = Corrections::of(original);
        let mut later =
            Scan::new(StoredQuery { after: Some(first.id), before: None, backwards: false, ..conversation })
                .within(tenure);
        while let Some(batch) = later.next(context.store(), &context.account.jid).await? {
            for entry in batch.iter().filter(|it| may_be_correction(it)) {
                let Ok(message) = Element::parse(&entry.stanza) else { continue };
                let corrects_original = corrections.include(&message);
                if corrects_original {
                    tombstones.push(self.replace(entry, &message, Version::Correction));
                }
            }
            // For a message that was already retracted, one batch is all that is read. Otherwise a client could keep
            // the shard busy by repeating a retraction.
            if is_tombstone(&first.stanza) {
                break;
            }
        }
        Ok(tombstones)
    }
}

/// Which version of a message (XEP-0308) a tombstone replaces.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Version {
    First,
    Correction,
}

/// A cheap test that avoids parsing most entries.
fn may_be_correction(entry: &StoredMessage) -> bool {
    memchr::memmem::find(&entry.stanza, ns::CORRECTION.as_bytes()).is_some()
}

/// The entry and the parsed stanza of the earliest version of `stored` that a scan of `conversation` reaches. If
/// `stored` is no correction, that is `stored` itself.
async fn load_first_version(
    context: &Context<'_>,
    stored: &StoredMessage,
    conversation: &StoredQuery,
    tenure: Tenure,
) -> Result<(StoredMessage, Element), StoreError> {
    let mut message = crate::entity::parse_stored_xml(&stored.stanza)?;
    let mut entry = stored.clone();
    let mut earlier =
        Scan::new(StoredQuery { before: Some(stored.id), backwards: true, ..conversation.clone() }).within(tenure);
    while corrected_id(&message).is_some() {
        let Some(batch) = earlier.next(context.store(), &context.account.jid).await? else { break };
        let newest_first =
            batch.into_iter().rev().filter_map(|it| Element::parse(&it.stanza).ok().map(|parsed| (it, parsed)));
        if let Some((earlier_entry, earlier_message)) = first_version(&message, newest_first) {
            entry = earlier_entry;
            message = earlier_message;
        }
    }
    Ok((entry, message))
}

/// Whether a tombstone has replaced a later version of a message, and not the first.
pub(crate) fn is_retracted_correction(message: &Element) -> bool {
    message.child(audit::NAMESPACE, "correction").is_some()
}

/// The message that a correction goes back to, among the `earlier` ones, which come newest first.
pub(crate) fn first_version<T>(
    correction: &Element,
    earlier: impl Iterator<Item = (T, Element)>,
) -> Option<(T, Element)> {
    let mut found: Option<(T, Element)> = None;
    for (key, message) in earlier {
        // The version that was found last may itself correct an even earlier one.
        let earliest_known = found.as_ref().map_or(correction, |(_, version)| version);
        let wanted_id = corrected_id(earliest_known);
        let is_wanted =
            author(&message) == author(correction) && sender_assigned_ids(&message).any(|id| Some(id) == wanted_id);
        if is_wanted {
            found = Some((key, message));
        }
    }
    found
}

/// Finds the corrections of a message among the later ones, also those that correct another correction.
pub(crate) struct Corrections<'a> {
    original: &'a Element,
    /// The ids of the original and of the corrections that were found so far.
    ids: Vec<String>,
}

impl<'a> Corrections<'a> {
    pub(crate) fn of(original: &'a Element) -> Self {
        Self { original, ids: sender_assigned_ids(original).map(str::to_owned).collect() }
    }

    /// Returns whether `message` corrects one of the known versions, and if so records it as a further version. The
    /// caller must pass the later messages in their order.
    pub(crate) fn include(&mut self, message: &Element) -> bool {
        let corrects = author(message) == author(self.original)
            && self.ids.iter().any(|id| Some(id.as_str()) == corrected_id(message));
        if corrects {
            self.ids.extend(sender_assigned_ids(message).map(str::to_owned));
        }
        corrects
    }
}

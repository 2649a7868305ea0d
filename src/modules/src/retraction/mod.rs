//! Removes a message from the places that hold it, after a retraction (XEP-0424), a moderation (XEP-0425) or an
//! administrator's command.
//!
//! The stored entry is the one copy that every deletion changes, also clearing, expiry and erasure. The other places
//! follow it:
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
mod scan;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::Context;
use vesta_engine::message_store::{StoredMessage, StoredQuery};
use vesta_engine::retraction::{author, corrected_id, is_tombstone, sender_assigned_ids};
use vesta_engine::store::Change;
use vesta_engine::{StoreError, audit};
use vesta_xmpp::{Element, ns};

pub(crate) use self::direct::{declare, message_removed, no_message, register, remove_from_both_archives};
pub(crate) use self::scan::Scan;

const BATCH_SIZE: u32 = 250;

/// What happens to the content of a retracted message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RetractedMessages {
    /// Deleted, except that a database from before release 0.1.3 keeps one-to-one messages.
    #[default]
    Auto,
    /// Kept for audited archive searches.
    Keep,
    /// Deleted.
    Delete,
}

/// The stanza that takes a retracted message's place.
pub(crate) struct Tombstone {
    /// The children that say who has retracted the message, and when.
    pub(crate) notices: Vec<Element>,
    pub(crate) keeps_original: bool,
}

impl Tombstone {
    /// The tombstone for one version of a message. It keeps the children that identify the message and its author.
    fn replace(&self, stored: &StoredMessage, message: &Element, is_correction: bool) -> StoredMessage {
        let is_direct = message.attribute("type") != Some("groupchat");
        let was_retracted = is_tombstone(&stored.stanza);
        let kept = message.children().filter_map(|it| match (it.namespace(), it.name()) {
            (ns::OCCUPANT_ID, "occupant-id") | (audit::NAMESPACE, "author" | "correction") => {
                Some(it.without_content())
            }
            (ns::STANZA_ID, "origin-id") | (ns::MUC_USER, "x") if is_direct => Some(it.without_content()),
            (audit::NAMESPACE, "original") if was_retracted && self.keeps_original => Some(it.clone()),
            _ => None,
        });
        let original = (self.keeps_original && !was_retracted).then(|| audit::original(message));
        let kept = kept.chain(is_correction.then(|| Element::new(audit::NAMESPACE, "correction")));
        let tombstone = message.without_content().with_children(kept.chain(self.notices.clone()).chain(original));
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
        let store = context.store();
        let owner = &context.account.jid;
        let conversation = StoredQuery { ids: None, limit: BATCH_SIZE, ..conversation };
        let mut original = crate::entity::parse_stored_xml(&stored.stanza)?;
        let mut stored = stored.clone();
        // The message may be a correction, so first go back to its first version.
        let mut earlier = Scan::new(StoredQuery { before: Some(stored.id), backwards: true, ..conversation.clone() });
        while corrected_id(&original).is_some()
            && let Some(batch) = earlier.next(store, owner).await?
        {
            let batch =
                batch.into_iter().rev().filter_map(|it| Element::parse(&it.stanza).ok().map(|message| (it, message)));
            (stored, original) = first_version(&original, batch).unwrap_or((stored, original));
        }
        let mut replaced = vec![self.replace(&stored, &original, false)];
        // Then replace all corrections of that version.
        let mut corrections = Corrections::of(&original);
        let mut later =
            Scan::new(StoredQuery { after: Some(stored.id), before: None, backwards: false, ..conversation });
        while let Some(batch) = later.next(store, owner).await? {
            for stored in
                batch.iter().filter(|it| memchr::memmem::find(&it.stanza, ns::CORRECTION.as_bytes()).is_some())
            {
                let correction = Element::parse(&stored.stanza).ok().filter(|it| corrections.include(it));
                replaced.extend(correction.map(|it| self.replace(stored, &it, true)));
            }
            // Repeating a retraction must not keep the shard busy.
            if is_tombstone(&stored.stanza) {
                break;
            }
        }
        context
            .write(replaced.iter().map(|it| Change::LogReplace { id: it.id, stanza: it.stanza.clone() }).collect())
            .await?;
        Ok(replaced)
    }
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
    earlier.fold(None, |found, (key, message)| {
        let wanted = corrected_id(found.as_ref().map_or(correction, |(_, it)| it));
        let is_wanted =
            author(&message) == author(correction) && sender_assigned_ids(&message).any(|id| Some(id) == wanted);
        if is_wanted { Some((key, message)) } else { found }
    })
}

/// Finds the corrections of a message among the later ones, also those that correct another correction.
pub(crate) struct Corrections<'a> {
    original: &'a Element,
    ids: Vec<String>,
}

impl<'a> Corrections<'a> {
    pub(crate) fn of(original: &'a Element) -> Self {
        Self { original, ids: sender_assigned_ids(original).map(str::to_owned).collect() }
    }

    /// Call it with the later messages in their order.
    pub(crate) fn include(&mut self, message: &Element) -> bool {
        let corrects = author(message) == author(self.original)
            && self.ids.iter().any(|id| Some(id.as_str()) == corrected_id(message));
        if corrects {
            self.ids.extend(sender_assigned_ids(message).map(str::to_owned));
        }
        corrects
    }
}

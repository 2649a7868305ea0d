//! Classifies a message by its effect on the inbox.

use vesta_xmpp::hash::digest128;
use vesta_xmpp::{Element, ns};

/// A message's effect on its conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Counts as unread, and becomes the last message. So does the tombstone that replaces it in a room's archive.
    Instant,
    /// Corrects the message whose id has this hash (XEP-0308).
    Correction(u64),
    /// Retracts the message whose id has this hash (XEP-0424).
    Retraction(u64),
    /// A reaction, receipt, marker, subject or other message without text of its own.
    Ancillary,
}

/// The properties of a message that the inbox keeps. Senders choose ids of any length, so only hashes are kept.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Summary {
    pub(crate) kind: Kind,
    /// The hashes of the `id` attribute and the origin id, or 0 for a missing one.
    pub(crate) id_hashes: [u64; 2],
    /// The hash of the sender's occupant id, or 0 outside a room. Unlike a nickname, it tells two users apart who have
    /// used the same name.
    pub(crate) occupant: u64,
}

impl Summary {
    pub(crate) fn of(message: &Element) -> Self {
        let hash_id = |element: Option<&Element>| element.and_then(|it| it.attribute("id")).map_or(0, hash);
        Self {
            kind: kind(message),
            id_hashes: [hash_id(Some(message)), hash_id(message.child(ns::STANZA_ID, "origin-id"))],
            occupant: hash_id(message.child(ns::OCCUPANT_ID, "occupant-id")),
        }
    }
}

/// These hashes are stored, so the function must never change.
pub(crate) fn hash(text: &str) -> u64 {
    digest128(&[text.as_bytes()]) as u64
}

/// Classifies a message. Retractions and reactions are tested first, because they may have a fallback body (XEP-0428).
fn kind(message: &Element) -> Kind {
    let has = |namespace, name| message.child(namespace, name).is_some();
    let target = |element: &Element| element.attribute("id").map(hash);
    if let Some(target) = vesta_engine::retraction::target(message).map(hash) {
        Kind::Retraction(target)
    } else if has(ns::REACTIONS, "reactions") {
        Kind::Ancillary
    } else if let Some(target) = message.child(ns::CORRECTION, "replace").and_then(target) {
        Kind::Correction(target)
    } else if has_content(message) || has(ns::DIRECT_INVITATION, "x") || has(ns::RETRACTION, "retracted") {
        Kind::Instant
    } else {
        Kind::Ancillary
    }
}

/// Whether a message has a body, or encrypted content.
fn has_content(message: &Element) -> bool {
    let has = |namespace, name| message.child(namespace, name).is_some();
    let has_ciphertext = match [ns::OMEMO, ns::OMEMO_LEGACY].into_iter().find_map(|it| message.child(it, "encrypted")) {
        // An OMEMO header without a payload only transports keys.
        Some(it) => it.child(it.namespace(), "payload").is_some() || it.child(it.namespace(), "header").is_none(),
        None => has(ns::OPENPGP, "openpgp") || has(ns::ENCRYPTION, "encryption"),
    };
    has_ciphertext || has(ns::CLIENT, "body")
}

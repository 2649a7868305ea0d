//! The ids by which clients know archived messages. XEP-0313 §3 requires them to be unpredictable, while a [`StoredId`]
//! is a timestamp.
//!
//! An opaque id is the [`StoredId`] encrypted with a key of the deployment, so no second id is stored or indexed. It
//! has 32 hexadecimal digits: a 64-bit MAC of owner and [`StoredId`], then the [`StoredId`] masked with a keyed hash of
//! that MAC. Both use SipHash-2-4.
//!
//! Messages without [`StoredId::is_opaque`] were stored before the cluster reached feature level 6. Clients hold their
//! plain ids, so those never change.

use std::fmt;
use std::hash::Hasher;

use siphasher::sip::SipHasher24;
use vesta_xmpp::BareJid;

use super::message_store::StoredId;
use super::ports::Ports;
use super::secrets::deployment_secret;
use super::store::StoreError;

const OPAQUE_ID_DIGITS: usize = 32;

/// Converts between [`StoredId`]s and the ids that clients see.
#[derive(Clone, Copy)]
pub struct ArchiveIds {
    key: [u8; 16],
}

impl ArchiveIds {
    pub(crate) fn new(key: [u8; 16]) -> Self {
        Self { key }
    }

    /// The id of an entry in the archive of `owner`.
    pub fn format(self, owner: &BareJid, id: StoredId) -> String {
        if !id.is_opaque() {
            return id.to_string();
        }
        let tag = self.hash(id.0, owner.as_str());
        let masked_id = id.0 ^ self.mask_for_tag(tag);
        format!("{:032x}", u128::from(tag) << 64 | u128::from(masked_id))
    }

    /// The inverse of [`ArchiveIds::format`]. `None` for any text that it does not produce for this owner.
    pub fn parse(self, owner: &BareJid, text: &str) -> Option<StoredId> {
        let number = u128::from_str_radix(text, 16).ok()?;
        let id = if text.len() == OPAQUE_ID_DIGITS {
            let tag = (number >> 64) as u64;
            let masked_id = number as u64;
            StoredId(masked_id ^ self.mask_for_tag(tag))
        } else {
            StoredId(number.try_into().ok()?)
        };
        // Formatting the id again verifies its MAC.
        (self.format(owner, id) == text).then_some(id)
    }

    /// Derives the mask from a MAC. It hashes the empty string, which is no valid JID, so a mask is never itself a MAC.
    fn mask_for_tag(self, tag: u64) -> u64 {
        self.hash(tag, "")
    }

    fn hash(self, number: u64, text: &str) -> u64 {
        let mut hasher = SipHasher24::new_with_key(&self.key);
        hasher.write(&number.to_be_bytes());
        hasher.write(text.as_bytes());
        hasher.finish()
    }
}

impl fmt::Debug for ArchiveIds {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ArchiveIds").finish_non_exhaustive()
    }
}

impl dyn Ports + '_ {
    /// The deployment's archive id codec. The first call in a process reads the key from the store.
    ///
    /// # Errors
    /// The key cannot be read from the store.
    pub async fn load_archive_ids(&self) -> Result<ArchiveIds, StoreError> {
        if let Some(ids) = self.archive_ids_cache().get() {
            return Ok(*ids);
        }
        let secret = deployment_secret(self, "archive-ids").await?;
        let key = secret
            .expose()
            .first_chunk()
            .ok_or_else(|| StoreError::Broken("the archive id key is too short".into()))?;
        Ok(*self.archive_ids_cache().get_or_init(|| ArchiveIds::new(*key)))
    }

    /// The cached codec. The caller must have called
    /// [`Account::load_message_store`](crate::Account::load_message_store).
    pub(crate) fn archive_ids(&self) -> ArchiveIds {
        *self.archive_ids_cache().get().expect("loading a message store loads the archive id key")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timestamp;

    const IDS: ArchiveIds = ArchiveIds { key: *b"0123456789abcdef" };
    const NOW: Timestamp = Timestamp(1_767_225_600_000);

    fn jid(text: &str) -> BareJid {
        BareJid::parse(text).expect("a JID")
    }

    /// Clients store these ids, so the encoding must never change.
    #[test]
    fn plain_and_opaque_ids_have_a_fixed_encoding() {
        let juliet = jid("juliet@example.com");
        let plain = StoredId::first_at_or_after(NOW);
        for (id, text) in [(plain, "19b76daa80000000"), (plain.opaque(), "f67f032f1638bc7b88e57f298f730e11")] {
            assert_eq!(IDS.format(&juliet, id), text);
            assert_eq!(IDS.parse(&juliet, text), Some(id));
        }
    }

    #[test]
    fn an_opaque_id_is_valid_only_for_its_owner_and_key() {
        let juliet = jid("juliet@example.com");
        let id = StoredId::first_at_or_after(NOW).opaque();
        let text = IDS.format(&juliet, id);
        assert_eq!(IDS.parse(&jid("romeo@example.net"), &text), None);
        assert_eq!(ArchiveIds::new([0; 16]).parse(&juliet, &text), None);
        assert_eq!(IDS.parse(&juliet, &id.to_string()), None, "the timestamp form is not accepted");
        for other in ["", "01", "AB", "+1", "x", "10000000000000000", &text.to_uppercase(), &text[1..]] {
            assert_eq!(IDS.parse(&juliet, other), None, "{other}");
        }
    }
}

//! Ties a session's directed presence to the local accounts that got it.
//!
//! [`Session::directed`] has only names, and no index finds the sessions that list a name when it gets a new owner. So
//! the session also keeps a short hash of each local recipient's permanent id, which is compared on use.
//!
//! A session is *unchecked* if some ids are missing: they did not fit into the slot, the database was unavailable, or
//! an earlier release recorded the names. Its names then count for whoever has them.

use bytes::Bytes;
use vesta_xmpp::hash::digest128;
use vesta_xmpp::{Jid, StanzaError};

use super::context::Context;
use crate::data::session::{Session, Slot};

/// Holds the hashes. It is not set in an unchecked session.
const RECIPIENT_IDS_SLOT: Slot = Slot(6121);
const HASH_BYTES: usize = 4;

type Hash = [u8; HASH_BYTES];

fn contains(hashes: &[u8], hash: Hash) -> bool {
    hashes.chunks(HASH_BYTES).any(|it| it == hash)
}

impl Context<'_> {
    /// Whether one of the account's sessions has sent presence to this user or room. Presence to an earlier owner of
    /// the name does not count.
    pub async fn has_sent_directed_presence(&self, peer: &Jid) -> bool {
        for session in self.sessions() {
            let is_listed = session.directed.iter().any(|to| to.bare_str() == peer.bare_str());
            if is_listed && !self.has_new_owner(&session, peer).await {
                return true;
            }
        }
        false
    }

    /// Whether a name in the session's directed presence now belongs to another account than the one that got it.
    pub(crate) async fn has_new_owner(&self, session: &Session, recipient: &Jid) -> bool {
        let Some(hashes) = session.slots.get(RECIPIENT_IDS_SLOT) else { return false };
        if !self.is_local_user(recipient) {
            return false;
        }
        self.owner_hash(recipient).await.is_some_and(|hash| !contains(hashes, hash))
    }

    /// Records which account gets the session's directed presence. `session` must not list a new recipient yet.
    pub(crate) async fn record_recipient_id(&self, session: &Session, recipient: &Jid) -> Result<(), StanzaError> {
        if !self.is_local_user(recipient) {
            return Ok(());
        }
        let has_local_recipients = session.directed.iter().any(|to| self.is_local_user(to));
        let recorded = match session.slots.get(RECIPIENT_IDS_SLOT) {
            _ if !has_local_recipients => Bytes::new(),
            Some(hashes) => hashes.clone(),
            None => return Ok(()),
        };
        let hashes = match self.owner_hash(recipient).await {
            Some(hash) if contains(&recorded, hash) => return Ok(()),
            Some(hash) if recorded.len() < Slot::BYTES_MAX => Some([&recorded[..], &hash].concat().into()),
            _ => None,
        };
        self.set_slot(session, RECIPIENT_IDS_SLOT, hashes).await
    }

    fn is_local_user(&self, address: &Jid) -> bool {
        address.local().is_some() && self.routes.is_host(address.domain())
    }

    /// The hash of a name and its present owner. `None` during a database outage, which must not stop presence.
    async fn owner_hash(&self, name: &Jid) -> Option<Hash> {
        if self.store().is_away() {
            return None;
        }
        match self.account_id(&name.to_bare()).await {
            Ok(id) => {
                let digest = digest128(&[name.bare_str().as_bytes(), id.as_str().as_bytes()]);
                Some((digest as u32).to_be_bytes())
            }
            Err(error) => {
                tracing::warn!(%name, %error, "cannot look up a recipient of directed presence");
                None
            }
        }
    }
}

//! The room's avatar (XEP-0486), which is the photo in its vCard.
//!
//! The XEP announces a change only with status 104 and in service discovery. Gajim and Dino instead wait for presence
//! from the room's bare JID with the hash (XEP-0153), so the room sends that too.

use vesta_engine::service::Outgoing;
use vesta_xmpp::envelope::Name;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::sasl::{Hash, decode_base64};
use vesta_xmpp::{Element, Envelope, Flags, Jid, PresenceType, StanzaType, ns};

use super::{Effects, Room};
use crate::xep0398_avatars::VCARD_UPDATE_NAMESPACE;

/// The hashes of the avatars in a vCard (XEP-0153 §3.1).
pub(super) fn avatar_hashes(card: &Element) -> Vec<String> {
    let photos = card.children().filter(|child| child.is(ns::VCARD, "PHOTO"));
    let data = photos.filter_map(|photo| photo.child(ns::VCARD, "BINVAL"));
    let bytes = data.filter_map(|data| decode_base64(&data.text().split_whitespace().collect::<String>()).ok());
    bytes.filter(|bytes| !bytes.is_empty()).map(|bytes| hex::encode(Hash::Sha1.compute_digest(&bytes))).collect()
}

impl Room {
    /// Takes the avatars from the room's new vCard, and tells the occupants.
    pub(crate) fn announce_vcard(&mut self, card: &Element, effects: &mut Effects) {
        self.avatar_hashes = avatar_hashes(card);
        self.broadcast_statuses(vec![Status::ConfigurationChanged], effects);
        effects.outgoing_stanzas.push(Outgoing { stanza: self.avatar_presence().into(), to: self.all_sessions() });
    }

    /// Sends the avatar's hash to a session of an occupant, if the room has an avatar.
    pub(crate) fn send_avatar_hash(&self, session: &Jid, effects: &mut Effects) {
        if !self.avatar_hashes.is_empty() && self.occupant(session).is_some() {
            effects.send_to(session, self.avatar_presence());
        }
    }

    /// An empty `<photo/>` means that there is no avatar.
    fn avatar_presence(&self) -> Envelope {
        let mut photo = Element::new(VCARD_UPDATE_NAMESPACE, "photo");
        if let Some(hash) = self.avatar_hashes.first() {
            photo = photo.with_text(hash);
        }
        let mut presence = Envelope::new(StanzaType::Presence(PresenceType::Available)).with_from(self.jid.clone());
        presence.append(&Element::new(VCARD_UPDATE_NAMESPACE, "x").with_child(photo));
        presence.payload = Some(Name::new(VCARD_UPDATE_NAMESPACE, "x"));
        presence.flags.set(Flags::OTHER);
        presence
    }
}

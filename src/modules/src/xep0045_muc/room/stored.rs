//! Works with a room's stored form without loading the room: reads its record, recognises an author's messages by their
//! occupant id, and builds the store changes for an imported room.

use bytes::Bytes;
use vesta_engine::account_id::AccountId;
use vesta_engine::store::Change;
use vesta_engine::{Timestamp, audit};
use vesta_xmpp::hash::digest128;
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::payload::muc::{Affiliation, Item};
use vesta_xmpp::{BareJid, Element, Envelope, Jid, ns};

use super::authors::Mark;
use super::broadcast::occupant_id;
use super::history::with_delay;
use super::records::{SUBJECT_KEY, retention_record, room_record};
use super::{Affiliate, DIRECTORY_KEY, DirectoryEntry, ROOM_KEY, RoomConfig, affiliation_key};
use crate::xep0045_muc::messages::without_muc_user;

/// An account's occupant id (XEP-0421) in the room that has this secret.
pub(crate) fn occupant_id_of(secret: &str, account: &AccountId) -> String {
    format!("{:032x}", digest128(&[secret.as_bytes(), account.as_str().as_bytes()]))
}

/// The secret of the occupant ids (XEP-0421) in a room's stored record.
pub(crate) fn secret_of(room: &[u8]) -> Option<String> {
    Element::parse(room).ok()?.attribute("secret").map(str::to_owned)
}

/// Whether a stored record is that of a persistent room.
pub(crate) fn is_persistent(room: &[u8]) -> bool {
    config_of(room).is_some_and(|config| config.is_persistent)
}

/// The configuration in a room's stored record.
pub(crate) fn config_of(room: &[u8]) -> Option<RoomConfig> {
    let record = Element::parse(room).ok()?;
    let form = Form::parse(record.child(ns::DATA_FORMS, "x")?).ok()?;
    RoomConfig::default().with_form(&form).ok()
}

/// Whether a room's message is from the occupant with this id (XEP-0421), or records a moderation by that occupant
/// (XEP-0425).
pub(crate) fn is_from_occupant(message: &Element, id: &str) -> bool {
    let retractions = message.children().filter(|child| child.namespace() == ns::RETRACTION);
    let moderations = retractions.filter_map(|retraction| retraction.child(ns::MODERATION, "moderated"));
    let mut ids = moderations.chain([message]).filter_map(|it| it.child(ns::OCCUPANT_ID, "occupant-id"));
    ids.any(|it| it.attribute("id") == Some(id))
}

/// [`is_from_occupant`] for any of these accounts, in a room with one of these secrets.
pub(crate) fn is_from_any(message: &Element, secrets: &[String], accounts: &[AccountId]) -> bool {
    secrets.iter().any(|secret| accounts.iter().any(|it| is_from_occupant(message, &occupant_id_of(secret, it))))
}

/// A user's or a domain's affiliation with an imported room.
#[derive(Clone, Debug)]
pub struct ImportedAffiliation {
    /// An account, or a banned domain.
    pub jid: BareJid,
    /// The affiliation.
    pub affiliation: Affiliation,
    /// The reserved nickname.
    pub nick: Option<String>,
}

impl ImportedAffiliation {
    /// Returns the store change that writes this affiliation.
    pub fn into_store_change(self) -> Change {
        let affiliate = Affiliate { affiliation: self.affiliation, nick: self.nick, ..Affiliate::default() };
        Change::DataPut { key: affiliation_key(&self.jid), value: affiliate.to_bytes() }
    }
}

/// A room that is being imported.
#[derive(Debug)]
pub struct StoredRoom {
    /// The room's JID.
    pub jid: BareJid,
    config: RoomConfig,
    occupant_id_secret: String,
}

impl StoredRoom {
    /// Creates a persistent room from a submitted configuration form. `secret` must be unpredictable.
    ///
    /// # Errors
    /// A message that names the form's invalid field.
    pub fn new(jid: BareJid, form: &Form, secret: String) -> Result<Self, String> {
        let config = RoomConfig::default().with_form(form).map_err(|it| it.error.to_string())?;
        Ok(Self { jid, config: RoomConfig { is_persistent: true, ..config }, occupant_id_secret: secret })
    }

    /// Returns the store changes that write the room's configuration and, for a public room, its listing.
    pub fn store_changes(&self) -> impl Iterator<Item = Change> {
        let listing = DirectoryEntry { name: self.config.name.clone(), temporary_room_generation: None };
        let room = Change::DataPut {
            key: ROOM_KEY.into(),
            value: room_record(&self.occupant_id_secret, &self.config).to_bytes(""),
        };
        let listed =
            self.config.is_public.then(|| Change::DataPut { key: DIRECTORY_KEY.into(), value: listing.to_bytes() });
        std::iter::once(room).chain(listed).chain(retention_record(&self.config))
    }

    /// Converts a message to the form in which the room archives it. `from` is the occupant JID, and `sender` the real
    /// JID and the account id of the author, if they are known. Returns `None` if the message is malformed.
    pub fn to_archived_message(
        &self,
        mut message: Envelope,
        from: Jid,
        sender: Option<(&BareJid, AccountId)>,
    ) -> Option<Envelope> {
        message.strip_server_asserted(|by| by.bare_str() == self.jid.as_str()).ok()?;
        let mut message = Envelope { to: None, ..without_muc_user(message)?.with_from(from) };
        message.remove_children(|namespace, _| namespace == audit::NAMESPACE).ok()?;
        if let Some((sender, id)) = sender {
            message.append(&occupant_id(&occupant_id_of(&self.occupant_id_secret, &id)));
            audit::add_author(&mut message, &id);
            if self.config.is_non_anonymous {
                let item = Item { jid: Some(sender.clone().into()), ..Item::default() };
                message.append(&User { items: vec![item], ..User::default() }.to_element());
                message.flags.set(vesta_xmpp::Flags::MUC_USER);
            }
        }
        Some(message)
    }

    /// Returns the store changes that make `message`, a result of [`StoredRoom::to_archived_message`], the room's
    /// subject.
    pub fn subject_changes(&self, message: Envelope, at: Timestamp) -> Option<Vec<Change>> {
        let author = audit::author(&message.to_element().ok()?);
        let mut changes = Vec::new();
        if let Some(author) = author {
            // The mark lets the erasure of the author's account find this room.
            changes.push(Mark::Subject.put(&author, &occupant_id_of(&self.occupant_id_secret, &author)));
        }
        let subject = without_muc_user(audit::remove(message)?)?;
        let mut value = Vec::new();
        with_delay(&subject, &self.jid, at).write_standalone(&mut value);
        changes.push(Change::DataPut { key: SUBJECT_KEY.into(), value: Bytes::from(value) });
        Some(changes)
    }
}

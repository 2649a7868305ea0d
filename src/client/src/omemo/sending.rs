//! Finds the devices that a message is for, and sends it encrypted.

use std::collections::BTreeSet;

use futures_util::{StreamExt, TryStreamExt, stream};
use vesta_xmpp::payload::muc::Affiliation;
use vesta_xmpp::{BareJid, Element, Envelope, Jid, MessageType, StanzaType, ns};

use super::content::Plaintext;
use super::device::{Contents, Target};
use super::directory::DeviceLists;
use super::peer::Peer;
use super::version::Version;
use super::{Omemo, OmemoError, unix_seconds};
use crate::extension::lock;
use crate::{Error, stanza};

const CONCURRENT_LOOKUPS_MAX: usize = 16;

/// The result of [`Omemo::send`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Sent {
    /// The room's members that cannot read the message, because none of their devices is trusted and usable.
    pub left_out: Vec<BareJid>,
}

/// The version for each of an account's devices, and whether a session exists for it.
///
/// Some clients publish keys for version 2 but cannot read its messages. So a device that lists both gets the legacy
/// version, unless it has last used version 2, or the content needs that.
fn choose_versions(lists: &DeviceLists, peer: &Peer, fits_legacy: bool) -> Vec<(u32, Version, bool)> {
    let mut choices = Vec::new();
    for &id in BTreeSet::from_iter(lists.legacy.iter().chain(&lists.two)) {
        let can_use_legacy = fits_legacy && lists.legacy.contains(&id);
        let uses_two = peer.sessions_with(id).next().is_some_and(|session| session.version == Version::Two);
        let version = if lists.two.contains(&id) && (uses_two || !can_use_legacy) {
            Version::Two
        } else if can_use_legacy {
            Version::Legacy
        } else {
            continue;
        };
        choices.push((id, version, peer.current_session(id, version).is_some()));
    }
    choices
}

impl Omemo {
    /// Encrypts a message for its recipient's trusted devices, or those of its room's members, and sends it. This
    /// account's other devices can read it too.
    ///
    /// Most clients use the legacy version, which encrypts only a body. It leaves ids visible, such as that of the
    /// message replied to. A message with other content goes only to devices with version 2.
    ///
    /// # Errors
    /// No device of the recipient can read it, or the room is anonymous. Otherwise as
    /// [`Client::send`](crate::Client::send).
    pub async fn send(&self, message: Envelope) -> Result<Sent, OmemoError> {
        let (StanzaType::Message(kind), Some(to)) = (message.kind, message.to.clone()) else {
            return Err(OmemoError::Malformed("only a message with a recipient can be encrypted"));
        };
        let (addressee, mut accounts) = self.recipients_of(kind, &to).await?;
        let own_account = self.account.clone();
        let plaintext = Plaintext::new(&stanza::with_origin_id(message))?;
        let contents = Contents {
            legacy: plaintext.legacy_content(),
            envelope: Some(plaintext.envelope(&own_account, &addressee)),
        };
        let fits_legacy = contents.legacy.is_some();

        accounts.insert(own_account.clone());
        let lookups = stream::iter(accounts.clone()).map(|account| self.targets_of(account, fits_legacy));
        let recipients = lookups.buffered(CONCURRENT_LOOKUPS_MAX).try_collect().await?;
        let ciphertext = self.with_device(move |device| device.encrypt(recipients, &contents, unix_seconds())).await?;

        // A note to this account itself is the only message that its own devices are enough for.
        if addressee != own_account {
            accounts.remove(&own_account);
        }
        let left_out = Vec::from_iter(accounts.extract_if(.., |account| !ciphertext.readers.contains(account)));
        if accounts.is_empty() {
            return Err(OmemoError::NoDevice(addressee));
        }
        self.client.send(plaintext.into_stanza(ciphertext.elements)?).await?;
        Ok(Sent { left_out })
    }

    /// The room or account that a message is for, and the accounts that must be able to read it.
    async fn recipients_of(&self, kind: MessageType, to: &Jid) -> Result<(BareJid, BTreeSet<BareJid>), OmemoError> {
        if kind == MessageType::Groupchat {
            let room = to.to_bare();
            let members = self.members_of(&room).await?;
            return Ok((room, members));
        }
        let account = lock(&self.client.registry.rooms).real_sender(to).unwrap_or_else(|| to.to_bare());
        Ok((account.clone(), BTreeSet::from([account])))
    }

    /// A room's occupants and members. They are not cached, so that a removed member cannot read the next message.
    async fn members_of(&self, address: &BareJid) -> Result<BTreeSet<BareJid>, OmemoError> {
        let room = self.client.room(address);
        let (info, owners, admins, members) = tokio::join!(
            self.client.info(address.clone(), None),
            room.list_by_affiliation(Affiliation::Owner),
            room.list_by_affiliation(Affiliation::Admin),
            room.list_by_affiliation(Affiliation::Member),
        );
        if !info?.has("muc_nonanonymous") {
            return Err(OmemoError::AnonymousRoom);
        }
        let mut addresses = Vec::from_iter(room.occupants().into_iter().filter_map(|occupant| occupant.jid));
        for list in [owners, admins, members] {
            match list {
                Ok(items) => addresses.extend(items.into_iter().filter_map(|item| item.jid)),
                // A room that is not members-only may show its lists only to its administrators.
                Err(Error::Refused(error)) => {
                    tracing::debug!(room = %address, %error, "encrypting only for the occupants")
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(addresses.iter().map(Jid::to_bare).collect())
    }

    async fn targets_of(&self, account: BareJid, fits_legacy: bool) -> Result<(BareJid, Vec<Target>), OmemoError> {
        let lists = self.directory.device_lists(&account).await?;
        let peer = self.read_peer(&account).await?;
        let mut choices = choose_versions(&lists, &peer, fits_legacy);
        choices.retain(|(id, ..)| account != self.account || *id != self.device_id);
        let targets =
            choices.into_iter().map(|(id, version, has_session)| self.target(&account, id, version, has_session));
        let targets = futures_util::future::join_all(targets).await;
        Ok((account, targets))
    }

    async fn target(&self, account: &BareJid, device_id: u32, version: Version, has_session: bool) -> Target {
        let bundle = if has_session { None } else { self.directory.fetch_bundle(account, version, device_id).await };
        Target { device_id, version, bundle }
    }

    /// Sends one device a message without content, in its current session or in a new one.
    pub(super) async fn send_empty(
        &self,
        account: BareJid,
        device_id: u32,
        version: Version,
        has_session: bool,
    ) -> Result<(), OmemoError> {
        let recipients = vec![(account.clone(), vec![self.target(&account, device_id, version, has_session).await])];
        let ciphertext =
            self.with_device(move |device| device.encrypt(recipients, &Contents::default(), unix_seconds())).await?;
        let encrypted = ciphertext.elements.first().ok_or_else(|| OmemoError::NoDevice(account.clone()))?;
        let mut message = Envelope::new(StanzaType::Message(MessageType::Chat)).with_to(account);
        message.append(encrypted);
        message.append(&Element::new(ns::HINTS, "store"));
        Ok(self.client.send(message).await?)
    }
}

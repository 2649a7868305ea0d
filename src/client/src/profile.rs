//! Avatars (XEP-0084) and vCards (XEP-0054).

pub use vesta_xmpp::payload::vcard::VCard;
use vesta_xmpp::sasl::{Hash, encode_base64};
use vesta_xmpp::{BareJid, Element};

use crate::extension::not_found_as_none;
use crate::stanza::{decode_base64, encode_hex};
use crate::{Client, Error};

/// The PEP node that announces avatar changes, for [`Client::notifications`].
pub const AVATAR_NODE: &str = "urn:xmpp:avatar:metadata";
const AVATAR_DATA_NODE: &str = "urn:xmpp:avatar:data";

/// An avatar image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Avatar {
    /// The image's media type, such as `image/png`.
    pub media_type: String,
    /// The image. Keep it below 100 KiB, because it travels in one stanza.
    pub bytes: Vec<u8>,
}

/// An avatar's id is the SHA-1 hash of its image.
fn avatar_id(image: &[u8]) -> String {
    encode_hex(&Hash::Sha1.compute_digest(image))
}

impl Client {
    /// Publishes the account's avatar. `None` removes it.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn set_avatar(&self, avatar: Option<&Avatar>) -> Result<(), Error> {
        let metadata = Element::new(AVATAR_NODE, "metadata");
        let Some(Avatar { media_type, bytes }) = avatar else {
            // Empty metadata announces that the account has no avatar.
            return self.personal_node(AVATAR_NODE).publish(None, metadata).await.map(drop);
        };
        let id = avatar_id(bytes);
        let data = Element::new(AVATAR_DATA_NODE, "data").with_text(encode_base64(bytes));
        self.personal_node(AVATAR_DATA_NODE).publish(Some(&id), data).await?;
        let info = Element::new(AVATAR_NODE, "info")
            .with("id", &id)
            .with("type", media_type)
            .with("bytes", bytes.len().to_string());
        self.personal_node(AVATAR_NODE).publish(Some(&id), metadata.with_child(info)).await.map(drop)
    }

    /// Fetches an account's avatar.
    ///
    /// # Errors
    /// As [`Client::get`], or the image does not have its announced hash.
    pub async fn avatar(&self, account: &BareJid) -> Result<Option<Avatar>, Error> {
        let newest_only = Some(1);
        let items = not_found_as_none(self.node(account.clone(), AVATAR_NODE).items(newest_only).await)?;
        let Some(metadata) = items.and_then(|mut items| items.pop()?.payload) else { return Ok(None) };
        // An `<info/>` with a URL describes an image on a web server, which is not in the data node.
        let Some(info) = metadata.children().find(|it| it.name() == "info" && it.attribute("url").is_none()) else {
            return Ok(None);
        };
        let id = info.attribute("id").unwrap_or_default();
        let Some(data) = self.node(account.clone(), AVATAR_DATA_NODE).item(id).await?.and_then(|it| it.payload) else {
            return Ok(None);
        };
        let bytes = decode_base64(&data.text()).filter(|it| avatar_id(it).eq_ignore_ascii_case(id));
        let bytes = bytes.ok_or_else(|| Error::Malformed("the avatar does not match its hash".into()))?;
        Ok(Some(Avatar { media_type: info.attribute("type").unwrap_or_default().into(), bytes }))
    }

    /// Fetches an account's vCard. Returns an empty vCard if the account has none.
    ///
    /// # Errors
    /// As [`Client::get`]. Some servers return an error if another account has no vCard.
    pub async fn vcard(&self, account: &BareJid) -> Result<VCard, Error> {
        let answer = self.get(Some(account.clone().into()), VCard::empty().as_element()).await;
        // A server reports a missing vCard either as `item-not-found` or with an empty result.
        match not_found_as_none(answer)? {
            Some(Some(card)) => Ok(VCard::parse(card)?),
            Some(None) | None => Ok(VCard::empty()),
        }
    }

    /// Replaces the account's vCard.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn set_vcard(&self, card: &VCard) -> Result<(), Error> {
        self.set(None, card.as_element()).await.map(drop)
    }
}

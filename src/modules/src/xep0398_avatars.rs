//! XEP-0398: User Avatar to vCard-Based Avatars Conversion (version 1.0.0).
//!
//! The PEP avatar (XEP-0084) is the account's avatar. Saving a vCard publishes its photo to PEP, reading a vCard
//! returns the PEP avatar as its photo, and presence carries the avatar's hash (XEP-0153). Readers without access to
//! the avatar's nodes see no photo. Any recipient of the user's directed presence, such as a room, counts as a presence
//! subscriber.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook, Hooks, Order, OutboundPresence};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::envelope::Name;
use vesta_xmpp::sasl::{Hash, decode_base64, encode_base64};
use vesta_xmpp::{Element, Flags, Jid, StanzaError, ns};

use crate::entity::take_child;
use crate::manifest::{Manifest, SettingsPlace};
use crate::refusal::Refusal;
use crate::xep0054_vcard::{self, SavedCard, VCardExtension};
use crate::xep0060_pubsub::{Preset, Transaction};
use crate::xep0163_pep::{Conversions, LegacyImport, Pep, Publication};

pub use crate::switch::Switch as Config;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "contacts", section: "profiles", rank: 2 }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 398,
    title: "User Avatar to vCard-Based Avatars Conversion",
    version: "1.0.0",
    status: Status::Complete,
    since: "0.1.1",
    note: "",
};

const DATA_NODE: &str = "urn:xmpp:avatar:data";
const METADATA_NODE: &str = "urn:xmpp:avatar:metadata";
pub(crate) const VCARD_UPDATE_NAMESPACE: &str = "vcard-temp:x:update";
/// The length of an avatar's id, which is a SHA-1 hash in hexadecimal.
const HASH_DIGITS: usize = 40;
/// The node options for an avatar made from a vCard photo. It is public, like the vCard.
const OPEN_ACCESS_PRESET: Preset = &[("access_model", "open")];

/// The module that converts between PEP avatars and vCard avatars.
pub struct Avatars(pub(crate) Arc<Pep>);

/// Gives PEP the data node's default options, and the rule that imports a stored vCard's photo as the avatar.
pub(crate) fn add_conversions(conversions: &mut Conversions) {
    conversions.presets.push((DATA_NODE, &[("send_last_published_item", "on_sub")]));
    conversions.imports.push(LegacyImport { storage_key: xep0054_vcard::STORAGE_KEY, convert: avatar_publications });
}

impl Module for Avatars {
    fn name(&self) -> &'static str {
        "avatars"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.account.feature("urn:xmpp:pep-vcard-conversion:0");
        hooks.outbound_presence(Order::Changes, self);
    }
}

/// Converts a vCard's photo into the PEP avatar's data and metadata items. Empty if the vCard has no photo.
fn avatar_publications(card: &Element) -> Vec<Publication> {
    let photo = card.child(ns::VCARD, "PHOTO");
    let text = |name| photo.and_then(|photo| photo.child(ns::VCARD, name)).map(Element::text);
    let image = text("BINVAL").and_then(|text| decode_base64(&text.split_whitespace().collect::<String>()).ok());
    let Some(image) = image.filter(|image| !image.is_empty()) else { return Vec::new() };
    let id = hex::encode(Hash::Sha1.compute_digest(&image));
    let kind = text("TYPE").filter(|kind| !kind.trim().is_empty());
    let info = Element::new(METADATA_NODE, "info")
        .with("id", &id)
        .with("bytes", image.len().to_string())
        .with("type", kind.as_deref().map_or("image/png", str::trim));
    let data = Element::new(DATA_NODE, "data").with_text(encode_base64(&image));
    let metadata = Element::new(METADATA_NODE, "metadata").with_child(info);
    vec![
        Publication { node: DATA_NODE, options: OPEN_ACCESS_PRESET, id: id.clone(), payload: data },
        Publication { node: METADATA_NODE, options: OPEN_ACCESS_PRESET, id, payload: metadata },
    ]
}

/// The hash of the current avatar. `None` if the last item's id is not a hash, as for the item that disables the
/// avatar.
async fn current_hash(context: &Context<'_>, nodes: &mut Transaction<'_>) -> Result<Option<String>, Refusal> {
    Ok(nodes
        .last_item_id(context, METADATA_NODE)
        .await?
        .filter(|id| id.len() == HASH_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit())))
}

/// The current avatar as a vCard's photo, if `reader` has access to it.
async fn load_photo(
    context: &mut Context<'_>,
    nodes: &mut Transaction<'_>,
    reader: &Jid,
) -> Result<Option<Element>, Refusal> {
    let is_for_presence = nodes.options(DATA_NODE).is_some_and(|options| options.get("access_model") == "presence");
    // A recipient of the user's directed presence, such as a room, counts as a presence subscriber.
    let has_presence = context.has_sent_directed_presence(reader).await;
    let may_read = (is_for_presence && has_presence) || nodes.may_read(context, DATA_NODE, reader).await?;
    if !may_read {
        return Ok(None);
    }
    let metadata = nodes.newest_items(context, METADATA_NODE, 1).await?.pop().and_then(|item| item.payload);
    // An `<info/>` with a URL describes an image on the web, which the data node does not have.
    let info = metadata
        .iter()
        .flat_map(Element::children)
        .find(|info| info.is(METADATA_NODE, "info") && info.attribute("url").is_none());
    let Some(info) = info else { return Ok(None) };
    let Some(id) = info.attribute("id") else { return Ok(None) };
    let Some(kind) = info.attribute("type") else { return Ok(None) };
    let data = nodes.load_item(context, DATA_NODE, id).await?.and_then(|item| item.payload);
    let field = |name, text: String| Element::new(ns::VCARD, name).with_text(text);
    Ok(data.map(|data| {
        Element::new(ns::VCARD, "PHOTO").with_child(field("TYPE", kind.into())).with_child(field("BINVAL", data.text()))
    }))
}

#[async_trait]
impl VCardExtension for Avatars {
    async fn before_save(&self, context: &mut Context<'_>, saved: &SavedCard<'_>) -> Result<(), StanzaError> {
        let mut nodes = self.0.open_transaction(context).await?;
        let mut publications = avatar_publications(saved.public);
        match (current_hash(context, &mut nodes).await?, publications.first()) {
            // The photo is already the avatar, so nothing is published.
            (Some(hash), Some(new)) if hash == new.id => publications.clear(),
            // The photo was removed, so empty metadata disables the avatar.
            (Some(_), None) => publications.push(Publication {
                node: METADATA_NODE,
                options: OPEN_ACCESS_PRESET,
                id: "none".into(),
                payload: Element::new(METADATA_NODE, "metadata"),
            }),
            _ => {}
        }
        Ok(self.0.publish(context, nodes, publications).await?)
    }

    /// Removes the card's photo if it is the same image as the PEP avatar.
    async fn strip_derived_parts(&self, context: &mut Context<'_>, card: &mut Element) -> Result<(), StanzaError> {
        let mut nodes = self.0.open_transaction(context).await?;
        let owner = context.account.jid.clone().into();
        let avatar = Element::new(ns::VCARD, "vCard").with_children(load_photo(context, &mut nodes, &owner).await?);
        nodes.close(context);
        let hash = |card: &Element| avatar_publications(card).pop().map(|it| it.id);
        if hash(&avatar).is_some_and(|avatar| Some(avatar) == hash(card)) {
            card.retain_children(|child| !child.is(ns::VCARD, "PHOTO"));
        }
        Ok(())
    }

    /// Replaces the card's photo with the PEP avatar, or removes it if `reader` has no access to the avatar.
    async fn before_send(
        &self,
        context: &mut Context<'_>,
        reader: &Jid,
        card: &mut Option<Element>,
    ) -> Result<(), StanzaError> {
        let mut nodes = self.0.open_transaction(context).await?;
        if nodes.options(METADATA_NODE).is_some() {
            let photo = load_photo(context, &mut nodes, reader).await?;
            // A photo that is only a URL is not converted to an avatar, so it stays in the vCard.
            let has_embedded_photo = |card: &Element| !avatar_publications(card).is_empty();
            if let Some(card) = card.as_mut()
                && (photo.is_some() || has_embedded_photo(card))
            {
                card.retain_children(|child| !child.is(ns::VCARD, "PHOTO"));
            }
            if let Some(photo) = photo {
                card.get_or_insert_with(|| Element::new(ns::VCARD, "vCard")).push(photo);
            }
        }
        nodes.close(context);
        Ok(())
    }
}

impl Avatars {
    /// The hash to put into presence, broadcast or directed (§4).
    async fn presence_hash(&self, context: &mut Context<'_>) -> Result<Option<String>, Refusal> {
        let mut nodes = self.0.open_transaction(context).await?;
        let model = nodes.options(METADATA_NODE).map(|options| options.get("access_model"));
        let is_shown = matches!(model, Some("open" | "presence"));
        let hash = if is_shown { current_hash(context, &mut nodes).await? } else { None };
        nodes.close(context);
        Ok(hash)
    }
}

#[async_trait]
impl Hook<OutboundPresence> for Avatars {
    async fn on(&self, context: &mut Context<'_>, OutboundPresence { stanza }: &mut OutboundPresence) -> Flow {
        // Presence must not wait for an unavailable database, so it is sent without the avatar's hash.
        if context.store().is_away() {
            return Flow::Continue;
        }
        let Ok(Some(hash)) = self.presence_hash(context).await else { return Flow::Continue };
        let lacks_photo = stanza.to_element().is_ok_and(|presence| {
            presence.child(VCARD_UPDATE_NAMESPACE, "x").and_then(|x| x.child(VCARD_UPDATE_NAMESPACE, "photo")).is_none()
        });
        if lacks_photo {
            let stanza = Arc::make_mut(stanza);
            take_child(stanza, VCARD_UPDATE_NAMESPACE, "x");
            stanza.append(
                &Element::new(VCARD_UPDATE_NAMESPACE, "x")
                    .with_child(Element::new(VCARD_UPDATE_NAMESPACE, "photo").with_text(hash)),
            );
            // The envelope's summary of its content must reflect the new child.
            stanza.payload.get_or_insert_with(|| Name::new(VCARD_UPDATE_NAMESPACE, "x"));
            stanza.flags.set(Flags::OTHER);
        }
        Flow::Continue
    }
}

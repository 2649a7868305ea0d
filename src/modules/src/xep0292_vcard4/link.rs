//! Keeps an account's two profiles consistent, by the rules of [`merge`]: the vCard4 in a PEP node, and the older
//! vcard-temp (XEP-0054). A *gap* is a property that the vCard4 has and the vcard-temp lacks.
//!
//! - When the vcard-temp is read, its gaps are filled from the vCard4, if the reader may read the vCard4.
//! - When the vcard-temp is saved, an existing vCard4 gets the changes.
//! - When the vCard4 is read, a reader who would get none gets the converted vcard-temp.
//! - When the vCard4 is published, the vcard-temp gets the changes if the node is open. Otherwise the vcard-temp loses
//!   the outdated fields.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, IqRequest};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Jid, StanzaError, ns};

use super::merge::{self, Edit, Values};
use super::{ITEM_ID, NODE, VCard4};
use crate::refusal::Refusal;
use crate::xep0054_vcard::vcard4::{PROPERTIES, from_vcard_temp};
use crate::xep0054_vcard::{self as vcard_temp, SavedCard, VCardExtension, privacy};
use crate::xep0060_pubsub::{Notification, action_element};
use crate::xep0163_pep::{NodeOverlay, Pep, Publication};

/// The account's vcard-temp, as the vCard4's node uses it.
pub(crate) struct VCardTempLink {
    pub(crate) config: vcard_temp::Config,
    /// The modules that keep a copy of the vcard-temp's text.
    pub(crate) observers: Vec<Arc<dyn VCardExtension>>,
}

/// The stored vCard4.
pub(super) struct Published {
    id: String,
    pub(super) card: Element,
    /// Whether everybody may read it.
    is_open: bool,
}

/// The account's vCard4, if it has one and `reader` may read it.
pub(super) async fn load_published(
    pep: &Pep,
    context: &mut Context<'_>,
    reader: &Jid,
) -> Result<Option<Published>, Refusal> {
    let nodes = pep.open_transaction(context).await?;
    let mut item = None;
    if nodes.may_read(context, NODE, reader).await? {
        item = nodes.newest_items(context, NODE, 1).await?.pop();
    }
    let is_open = nodes.options(NODE).is_some_and(|options| options.get("access_model") == "open");
    nodes.close(context);
    Ok(item.and_then(|item| Some(Published { id: item.id, card: item.payload?, is_open })))
}

pub(super) async fn load_own(pep: &Pep, context: &mut Context<'_>) -> Result<Option<Published>, Refusal> {
    let owner = context.account.jid.clone().into();
    load_published(pep, context, &owner).await
}

async fn load_vcard_temp(context: &Context<'_>) -> Result<Element, StanzaError> {
    Ok(vcard_temp::load_vcard(context).await?.unwrap_or_else(|| Element::new(ns::VCARD, "vCard")))
}

impl VCardTempLink {
    /// The public fields of the vcard-temp as a vCard4. `None` if there are none.
    pub(super) async fn converted_card(&self, context: &Context<'_>) -> Result<Option<Element>, StanzaError> {
        let mut card = load_vcard_temp(context).await?;
        self.redact(context, &mut card).await?;
        Ok(Some(from_vcard_temp(&card)).filter(|converted| !converted.nodes().is_empty()))
    }

    /// Removes the contact details that an app has set, unless the configuration publishes them.
    async fn redact(&self, context: &Context<'_>, card: &mut Element) -> Result<(), StanzaError> {
        if !self.config.publish_app_contact_details {
            privacy::redact(context, &context.account.jid, card).await?;
        }
        Ok(())
    }

    /// Updates the vcard-temp after a request that may have changed the vCard4, which was `before`, or its access
    /// model.
    pub(super) async fn apply_changes(
        &self,
        pep: &Pep,
        context: &mut Context<'_>,
        before: Option<Published>,
    ) -> Result<(), Refusal> {
        let Some(after) = load_own(pep, context).await? else { return Ok(()) };
        let stored = load_vcard_temp(context).await?;
        let mut public = stored.clone();
        self.redact(context, &mut public).await?;
        let public = Values::of_vcard_temp(&public);
        let unredacted = Values::of_vcard_temp(&stored);
        let new = Values::of_vcard4(&after.card);
        let has_new_access = before.as_ref().is_some_and(|before| before.is_open != after.is_open);
        // Without a vCard4, the user has seen the converted vcard-temp.
        let old = before.map(|before| Values::of_vcard4(&before.card));
        let old = old.as_ref().unwrap_or(&public);

        let mut card = stored.clone();
        for property in &PROPERTIES {
            let is_changed = old.get(property) != new.get(property) || (has_new_access && new.has(property));
            // Redaction hides only values that an app has set, so a difference reveals such a value.
            let is_set_by_app = unredacted.get(property) != public.get(property);
            if !is_changed || is_set_by_app {
                continue;
            }
            // Everybody may read the vcard-temp, so a value from a private vCard4 must not be copied into it.
            if after.is_open {
                merge::copy(&mut card, property, &after.card);
            } else {
                merge::remove(&mut card, property);
            }
        }
        if card.to_bytes(ns::CLIENT).len() > self.config.bytes_max {
            // The vcard-temp would be too large, so it keeps only its unchanged fields. Readers still get the new
            // values, because its gaps are filled from the vCard4.
            card.retain_children(|field| stored.children().any(|it| it == field));
        }
        if card != stored {
            self.save(context, card).await?;
        }
        Ok(())
    }

    /// Stores the vcard-temp as written by the user, after telling the observers.
    async fn save(&self, context: &mut Context<'_>, card: Element) -> Result<(), StanzaError> {
        let is_from_app = false;
        privacy::record_source(context, &card, is_from_app).await?;
        let mut public = card.clone();
        self.redact(context, &mut public).await?;
        let writer = context.account.jid.clone().into();
        for observer in &self.observers {
            let saved = SavedCard { writer: &writer, is_by_user: true, submitted: &card, public: &public };
            observer.before_save(context, &saved).await?;
        }
        Ok(context.write(vec![vcard_temp::storage_change(&card)]).await?)
    }
}

#[async_trait]
impl NodeOverlay for VCardTempLink {
    fn covers(&self, node: &str) -> bool {
        node == NODE
    }

    fn serves_other_readers(&self) -> bool {
        true
    }

    async fn process_request(
        &self,
        pep: &Pep,
        context: &mut Context<'_>,
        request: &IqRequest<'_>,
        pubsub: &Element,
        notifications: &mut Vec<Notification>,
    ) -> Result<Option<Element>, Refusal> {
        if request.is_set() {
            let before = load_own(pep, context).await?;
            let answer = pep.process_on_stored_nodes(context, request, Ok(pubsub), notifications).await?;
            if action_element(pubsub).is_some_and(|action| matches!(action.name(), "publish" | "configure")) {
                self.apply_changes(pep, context, before).await?;
            }
            return Ok(answer);
        }
        let outcome = pep.process_on_stored_nodes(context, request, Ok(pubsub), notifications).await;
        let finds_nothing = match &outcome {
            Ok(answer) => {
                answer.iter().flat_map(Element::children).all(|items| items.child(ns::PUBSUB, "item").is_none())
            }
            // A refusal counts as no item, but a temporary failure does not.
            Err(refusal) => refusal.error.condition != Condition::ResourceConstraint,
        };
        // A reader who gets no stored vCard4 is given the converted vcard-temp.
        if finds_nothing
            && asks_for_current_item(pubsub)
            && let Some(card) = self.converted_card(context).await?
        {
            let item = Element::new(ns::PUBSUB, "item").with("id", ITEM_ID).with_child(card);
            let items = Element::new(ns::PUBSUB, "items").with("node", NODE).with_child(item);
            return Ok(Some(Element::new(ns::PUBSUB, "pubsub").with_child(items)));
        }
        outcome
    }
}

/// Whether a request retrieves items without paging, and names no item other than `current`.
fn asks_for_current_item(pubsub: &Element) -> bool {
    let Some(items) = pubsub.child(ns::PUBSUB, "items") else { return false };
    pubsub.child(ns::RSM, "set").is_none() && items.children().all(|item| item.attribute("id") == Some(ITEM_ID))
}

/// Whether `reader` gets a vcard-temp with its gaps filled. Administrators and back ends read with the account's bare
/// JID, and get only what is stored.
fn sees_filled_gaps(context: &Context<'_>, reader: &Jid) -> bool {
    reader.as_str() != context.account.jid.as_str()
}

#[async_trait]
impl VCardExtension for VCard4 {
    async fn before_send(
        &self,
        context: &mut Context<'_>,
        reader: &Jid,
        card: &mut Option<Element>,
    ) -> Result<(), StanzaError> {
        if sees_filled_gaps(context, reader)
            && let Some(published) = load_published(&self.pep, context, reader).await?
        {
            merge::fill_gaps(card.get_or_insert_with(|| Element::new(ns::VCARD, "vCard")), &published.card);
        }
        Ok(())
    }

    async fn strip_private_parts(&self, context: &mut Context<'_>, card: &mut Element) -> Result<(), StanzaError> {
        if let Some(published) = load_own(&self.pep, context).await?.filter(|it| !it.is_open) {
            for property in merge::gaps(&load_vcard_temp(context).await?, &published.card) {
                merge::remove(card, property);
            }
        }
        Ok(())
    }

    async fn before_save(&self, context: &mut Context<'_>, saved: &SavedCard<'_>) -> Result<(), StanzaError> {
        let Some(published) = load_own(&self.pep, context).await? else { return Ok(()) };
        let edit = Edit {
            stored: &load_vcard_temp(context).await?,
            submitted: saved.submitted,
            public: saved.public,
            is_by_client: sees_filled_gaps(context, saved.writer),
        };
        let payload = edit.apply_to(&published.card);
        if payload != published.card {
            let nodes = self.pep.open_transaction(context).await?;
            let publication = Publication { node: NODE, options: &[], id: published.id, payload };
            self.pep.publish(context, nodes, vec![publication]).await?;
        }
        Ok(())
    }
}

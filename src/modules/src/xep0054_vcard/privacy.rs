//! Hides the email addresses and telephone numbers that an app has set from all other users. An *app* is the operator's
//! own application, which writes vCards through its back end or through a login token.
//!
//! An account stores the *source* of these contact details beside its vCard: an app, or another writer. Once an app is
//! the source, no other writer becomes the source, because clients and administrators write back the fields that they
//! have read. Imports and earlier releases store no source, so the source of their vCards is inferred.

use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
use vesta_engine::login::identity_key;
use vesta_engine::store::Change;
use vesta_xmpp::{BareJid, Element, ns};

const SOURCE_KEY: &str = "vcard-source";
const APP_SOURCE: &str = "app";
const OTHER_SOURCE: &str = "other";

fn is_contact_detail(field: &Element) -> bool {
    field.is(ns::VCARD, "EMAIL") || field.is(ns::VCARD, "TEL")
}

fn contact_details(card: &Element) -> Vec<&Element> {
    card.children().filter(|it| is_contact_detail(it)).collect()
}

/// Stores the source of a vCard's contact details. Call it before the vCard is stored.
pub(crate) async fn record_source(context: &Context<'_>, card: &Element, is_from_app: bool) -> Result<(), StoreError> {
    let store = context.store();
    let account = &context.account.jid;
    let new = contact_details(card);
    if new.is_empty() {
        return Ok(());
    }
    let old = store.data(account, super::STORAGE_KEY).await?.and_then(|it| Element::parse(&it).ok());
    let old = old.as_ref().map(contact_details).unwrap_or_default();
    let source = if is_from_app {
        // An app that only writes back the existing details does not become their source.
        let adds_details = new.iter().any(|it| !old.contains(it));
        if !adds_details {
            return Ok(());
        }
        APP_SOURCE
    } else {
        // Another writer counts as the source only of the account's first contact details.
        let is_first = old.is_empty() && store.data(account, SOURCE_KEY).await?.is_none();
        if !is_first {
            return Ok(());
        }
        OTHER_SOURCE
    };
    context.write(vec![Change::DataPut { key: SOURCE_KEY.into(), value: source.into() }]).await
}

/// Removes the contact details from an account's vCard if an app has set them.
pub(crate) async fn redact(context: &Context<'_>, account: &BareJid, card: &mut Element) -> Result<(), StoreError> {
    if card.children().any(is_contact_detail) && is_from_app(context, account).await? {
        card.retain_children(|it| !is_contact_detail(it));
    }
    Ok(())
}

/// Whether an app has set the account's contact details. Without a stored source, an app is assumed if the account is
/// linked only to login tokens, or if it has no linked identity and the host has a back end.
async fn is_from_app(context: &Context<'_>, account: &BareJid) -> Result<bool, StoreError> {
    if let Some(source) = context.store().data(account, SOURCE_KEY).await? {
        return Ok(source == APP_SOURCE);
    }
    let prefix_of_all_identities = identity_key("");
    let links = context.store().data_with_prefix(account, &prefix_of_all_identities).await?;
    if links.is_empty() {
        return Ok(context.hooks.has_module("back_end"));
    }
    Ok(links.iter().all(|(key, _)| *key == identity_key("jwt")))
}

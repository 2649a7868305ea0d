//! The routes for a user's vCard. Openfire stores an account's name and email address apart from it, so these routes
//! never erase them.

use serde_json::json;
use vesta_xmpp::{Element, ns};

use super::call::Call;
use super::failure::Outcome;
use super::format::{parse_xml, xml_text};
use crate::command_registry::text_of;
use crate::error::Result;
use crate::types;

async fn load(call: &Call) -> Result<Element> {
    types::parse_xml(&text_of(&call.run("user.vcard", json!({ "account": call.account()? })).await?["vcard"]))
}

pub(super) async fn show(call: &Call) -> Outcome<Option<String>> {
    let card = load(call).await?;
    let has_fields = card.children().next().is_some();
    Ok(has_fields.then(|| xml_text(&card)))
}

pub(super) async fn replace(call: &Call) -> Outcome<()> {
    let mut card = parse_xml(&text_of(&call.body))?;
    // The plug-in also accepts a vCard without its namespace. The fields must inherit it, so the text is parsed again.
    if card.is("", "vCard") {
        card = types::parse_xml(&xml_text(&card).replacen("<vCard", &format!("<vCard xmlns='{}'", ns::VCARD), 1))?;
    }
    save(call, card).await
}

pub(super) async fn delete(call: &Call) -> Outcome<()> {
    save(call, Element::new(ns::VCARD, "vCard")).await
}

fn has_text(element: &Element) -> bool {
    !element.text().trim().is_empty() || element.children().any(has_text)
}

/// Stores the vCard. If it has no name or no email address, it gets that of the old vCard.
async fn save(call: &Call, mut card: Element) -> Outcome<()> {
    let mut old = load(call).await?;
    for name in ["FN", "EMAIL"] {
        // An empty field counts as missing.
        while card.child(ns::VCARD, name).is_some_and(|field| !has_text(field)) {
            card.take_child(ns::VCARD, name);
        }
        if card.child(ns::VCARD, name).is_none() {
            let old_field = old.take_child(ns::VCARD, name);
            card = card.with_children(old_field);
        }
    }
    call.run("user.set-vcard", json!({ "account": call.account()?, "vcard": xml_text(&card) })).await?;
    Ok(())
}

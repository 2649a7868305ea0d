//! Imports vCards, and adds each user's name and email address, which Vesta keeps in the vCard.

use std::collections::BTreeMap;

use vesta_modules::stored;
use vesta_xmpp::hash::digest128;
use vesta_xmpp::{BareJid, Element, ns};

use super::providers::{Provider, Providers, Subject};
use super::{Context, Import, RowResult};
use crate::{Result, xml};

pub(super) const FIELDS_KIND: &str = "names and email addresses";

/// The accounts from `ofUser`, with their email addresses.
pub(super) type Emails = BTreeMap<BareJid, Option<String>>;

pub(super) fn import(import: &mut Import<'_>, mut emails: Emails) -> Result<()> {
    let providers = Providers::of(&import.context, Subject::VCard);
    import.for_each_row("ofvcard", "vCards", &["username"], |context, row| {
        let account = context.row_account(row)?;
        let card = used_part(context, &providers, &account, xml::parse_payload(row.text("vcard"))?)?;
        context.importer.report.record_imported("vCards", 1);
        let photo = card.child(ns::VCARD, "PHOTO").and_then(|photo| photo.child(ns::VCARD, "BINVAL"));
        context.photo_digests.extend(photo.map(|photo| (account.clone(), photo_digest(photo))));
        Ok(save(context, &account, card, emails.remove(&account).flatten())?)
    })?;
    emails
        .into_iter()
        .try_for_each(|(account, email)| save(&mut import.context, &account, Element::new(ns::VCARD, "vCard"), email))
}

/// Identifies the image that an element holds in base64.
pub(super) fn photo_digest(data: &Element) -> u128 {
    digest128(&[String::from_iter(data.text().split_whitespace()).as_bytes()])
}

/// The part of a stored vCard that Openfire served.
fn used_part(
    context: &mut Context<'_>,
    providers: &Providers,
    account: &BareJid,
    mut card: Element,
) -> RowResult<Element> {
    if !card.is(ns::VCARD, "vCard") {
        return Err("not a vCard".into());
    }
    if providers.includes(Provider::Database) {
        return Ok(card);
    }
    let stores_photos = context.is_enabled("ldap.override.avatar", false);
    if !(providers.includes(Provider::Ldap) && stores_photos) {
        return Err(Subject::VCard.unused_reason().into());
    }
    if card.children().any(|field| field.name() != "PHOTO") {
        let reason = "only the photo is imported, because Openfire took the other fields from the directory";
        context.importer.report.record_changed("vCards", account, reason);
        card.retain_children(|field| field.name() == "PHOTO");
    }
    Ok(card)
}

fn has_value(element: &Element, value: &str) -> bool {
    element.text().trim() == value.trim() || element.children().any(|child| has_value(child, value))
}

fn save(context: &mut Context<'_>, account: &BareJid, original: Element, email: Option<String>) -> Result<()> {
    let name = context.full_names.get(account).map(String::as_str);
    let card = xml::with_profile(original.clone(), name, email.as_deref(), false);
    let report = &mut context.importer.report;
    for (column, value) in [("ofuser.name", name), ("ofuser.email", email.as_deref())] {
        match value.filter(|value| !has_value(&original, value)) {
            Some(value) if has_value(&card, value) => {
                report.record_changed(FIELDS_KIND, column, "now in the user's vCard, which other users can read");
            }
            Some(_) => report.record_skipped(FIELDS_KIND, account, "the user's vCard has another one, which is kept"),
            None => {}
        }
    }
    context
        .importer
        .add_changes(account, (!card.nodes().is_empty()).then(|| stored::put_element(stored::VCARD_KEY, &card)))
}

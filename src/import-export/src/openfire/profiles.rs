//! Imports vCards, and adds each user's name and email address, which Vesta keeps in the vCard.

use std::collections::BTreeMap;

use vesta_xmpp::hash::digest128;
use vesta_xmpp::{BareJid, Element, ns};

use super::providers::{Provider, Providers, Subject};
use super::{Context, Import, RowResult};
use crate::{Result, xml};

pub(super) const FIELDS_KIND: &str = "names and email addresses";

/// The fields of `ofUser` that go into the vCard.
#[derive(Default)]
pub(super) struct Profile {
    pub name: Option<String>,
    pub email: Option<String>,
}

pub(super) type Profiles = BTreeMap<BareJid, Profile>;

impl Profile {
    /// Moves the fields that Openfire hid from other users to the account's `KEY=VALUE` properties.
    pub(super) fn withhold_hidden_fields(
        &mut self,
        context: &mut Context<'_>,
        account: &BareJid,
        properties: &mut Vec<String>,
    ) {
        if is_marked_invisible(properties, "name") {
            context.full_names.remove(account);
        }
        for (field, value) in [("name", &mut self.name), ("email", &mut self.email)] {
            let is_hidden = is_marked_invisible(properties, field) || !is_shown_by_search(context, field);
            if !is_hidden {
                continue;
            }
            let withheld = value.take();
            if let Some(value) = withheld {
                properties.push(format!("openfire.{field}={value}"));
                let reason = format!(
                    "Openfire hid it from other users, so it goes into the account's property openfire.{field}, not the vCard"
                );
                context.importer.report.record_changed(FIELDS_KIND, format!("ofuser.{field}"), reason);
            }
        }
    }
}

fn is_marked_invisible(properties: &[String], field: &str) -> bool {
    let prefix = format!("{field}.visible=");
    properties.iter().filter_map(|it| it.strip_prefix(&prefix)).any(|value| !value.eq_ignore_ascii_case("true"))
}

/// Whether the Search plug-in, which comes with Openfire, shows this field to everybody.
fn is_shown_by_search(context: &Context<'_>, field: &str) -> bool {
    context.is_enabled("plugin.search.serviceEnabled", true)
        && !context.is_enabled("plugin.search.groupOnly", false)
        && !context.properties.list("plugin.search.excludedFields").iter().any(|it| it.eq_ignore_ascii_case(field))
}

pub(super) fn import(import: &mut Import<'_>, mut profiles: Profiles) -> Result<()> {
    let providers = Providers::of(&import.context, Subject::VCard);
    import.for_each_row("ofvcard", "vCards", &["username"], |context, row| {
        let account = context.row_account(row)?;
        let card = used_part(context, &providers, &account, xml::parse_payload(row.text("vcard"))?)?;
        context.importer.report.record_imported("vCards", 1);
        let photo = card.child(ns::VCARD, "PHOTO").and_then(|photo| photo.child(ns::VCARD, "BINVAL"));
        if let Some(photo) = photo {
            context.photo_digests.insert(account.clone(), photo_digest(photo));
        }
        let profile = profiles.remove(&account).unwrap_or_default();
        Ok(save(context, &account, card, &profile)?)
    })?;
    // The remaining profiles belong to users without an imported vCard.
    for (account, profile) in &profiles {
        save(&mut import.context, account, Element::new(ns::VCARD, "vCard"), profile)?;
    }
    Ok(())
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

/// Whether `value` is the text of the element or of one of its descendants.
fn has_value(element: &Element, value: &str) -> bool {
    element.text().trim() == value.trim() || element.children().any(|child| has_value(child, value))
}

/// Adds the profile's name and email address to the vCard `original`, reports the outcome, and stores the vCard.
fn save(context: &mut Context<'_>, account: &BareJid, original: Element, profile: &Profile) -> Result<()> {
    let name = profile.name.as_deref();
    let email = profile.email.as_deref();
    let overwrites_fields = false;
    let card = xml::with_profile(original.clone(), name, email, overwrites_fields);
    let report = &mut context.importer.report;
    for (column, value) in [("ofuser.name", name), ("ofuser.email", email)] {
        let Some(value) = value else { continue };
        if has_value(&original, value) {
            continue;
        }
        if has_value(&card, value) {
            let reason = "now in the user's vCard, which other users can read, as they could in Openfire's user search; \
                to hide them, set plugin.search.excludedFields to Name,Email in Openfire before the import";
            report.record_changed(FIELDS_KIND, column, reason);
        } else {
            report.record_skipped(FIELDS_KIND, account, "the user's vCard has another one, which is kept");
        }
    }
    context.importer.add_vcard(account, Some(card).filter(|card| !card.nodes().is_empty()))
}

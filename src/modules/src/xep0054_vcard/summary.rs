//! Extracts the fields of a stored vCard by which administrators find its owner.

use vesta_management::coded::Result;
use vesta_xmpp::{Element, ns};

use super::vcard4::to_vcard_temp;
use crate::entity::parse_stored_xml;

/// A longer field is abbreviated, so that one vCard cannot slow down a list.
const FIELD_CHARACTERS_MAX: usize = 256;

/// A vCard's names and email addresses. A missing field is empty.
#[derive(Debug, Default)]
pub struct Summary {
    /// The full name, or else the parts of the structured name.
    pub name: String,
    /// The first email address.
    pub email: String,
    /// The structured name, the nickname and further email addresses.
    pub aliases: String,
}

impl Summary {
    /// Reads a stored vCard and the stored PEP item of a vCard4. Each is empty if the account has none.
    pub fn from_stored(vcard: &[u8], vcard4_item: &[u8]) -> Result<Self> {
        let mut summary = match parse_unless_empty(vcard)? {
            Some(card) => Self::from_vcard(&card),
            None => Self::default(),
        };
        let item = parse_unless_empty(vcard4_item)?;
        if let Some(card) = item.as_ref().and_then(|item| item.children().next()) {
            // A vCard4's email address is only an alias, because the profile neither shows nor edits that address.
            let Self { name, email, aliases } = Self::from_vcard(&to_vcard_temp(card));
            summary.aliases = format!("{} {name} {email} {aliases}", summary.aliases);
            if summary.name.is_empty() {
                summary.name = name;
            }
        }
        Ok(summary)
    }

    fn from_vcard(card: &Element) -> Self {
        let full = child_text(card, "FN");
        let structured = structured_name(card);
        let emails = card.children().filter(|it| it.is(ns::VCARD, "EMAIL"));
        let mut emails = emails.map(|it| child_text(it, "USERID")).filter(|it| !it.is_empty());
        let email = emails.next().unwrap_or_default();
        let further_emails = one_line(&Vec::from_iter(emails).join(" "));
        let aliases = [structured.clone(), child_text(card, "NICKNAME"), further_emails];
        Self { name: if full.is_empty() { structured } else { full }, email, aliases: aliases.join(" ") }
    }
}

fn parse_unless_empty(value: &[u8]) -> Result<Option<Element>> {
    if value.is_empty() {
        return Ok(None);
    }
    Ok(Some(parse_stored_xml(value)?))
}

/// The parts of a vCard's structured name, joined with spaces.
fn structured_name(card: &Element) -> String {
    let Some(name) = card.child(ns::VCARD, "N") else { return String::new() };
    let parts = ["GIVEN", "MIDDLE", "FAMILY"].map(|part| child_text(name, part));
    one_line(&parts.join(" "))
}

fn child_text(parent: &Element, name: &str) -> String {
    parent.child(ns::VCARD, name).map(|child| one_line(&child.text())).unwrap_or_default()
}

/// Collapses all whitespace to single spaces, and abbreviates a long text.
fn one_line(text: &str) -> String {
    let line = Vec::from_iter(text.split_whitespace()).join(" ");
    match line.char_indices().nth(FIELD_CHARACTERS_MAX) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}

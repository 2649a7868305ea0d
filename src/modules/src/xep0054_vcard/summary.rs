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
        let parse = |value: &[u8]| (!value.is_empty()).then(|| parse_stored_xml(value)).transpose();
        let mut summary = parse(vcard)?.as_ref().map(Self::from_vcard).unwrap_or_default();
        if let Some(card) = parse(vcard4_item)?.as_ref().and_then(|item| item.children().next()) {
            // This email address is only an alias, because the profile neither shows nor edits it.
            let Self { name, email, aliases } = Self::from_vcard(&to_vcard_temp(card));
            summary.aliases = format!("{} {name} {email} {aliases}", summary.aliases);
            if summary.name.is_empty() {
                summary.name = name;
            }
        }
        Ok(summary)
    }

    fn from_vcard(card: &Element) -> Self {
        let parts = card.child(ns::VCARD, "N").map(|name| ["GIVEN", "MIDDLE", "FAMILY"].map(|it| child_text(name, it)));
        let full = child_text(card, "FN");
        let structured = one_line(&parts.unwrap_or_default().join(" "));
        let emails = card.children().filter(|it| it.is(ns::VCARD, "EMAIL"));
        let mut emails = emails.map(|it| child_text(it, "USERID")).filter(|it| !it.is_empty());
        let email = emails.next().unwrap_or_default();
        let aliases = [structured.clone(), child_text(card, "NICKNAME"), one_line(&Vec::from_iter(emails).join(" "))];
        Self { name: if full.is_empty() { structured } else { full }, email, aliases: aliases.join(" ") }
    }
}

fn child_text(parent: &Element, name: &str) -> String {
    parent.child(ns::VCARD, name).map(|child| one_line(&child.text())).unwrap_or_default()
}

fn one_line(text: &str) -> String {
    let line = Vec::from_iter(text.split_whitespace()).join(" ");
    match line.char_indices().nth(FIELD_CHARACTERS_MAX) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}

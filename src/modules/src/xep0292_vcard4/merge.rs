//! The rules by which an account's vcard-temp and vCard4 show one profile. They work property by property, and do no I/O.
//!
//! The two cards are stored separately, because each has properties that the other lacks, and because everybody may read a vcard-temp
//! while a vCard4 has its node's access model. A write to one card changes only those properties of the other that the writer has changed.
//! So a client loses nothing that it could not see, and makes nothing public that it has merely written back.

use vesta_xmpp::Element;

use crate::xep0054_vcard::vcard4::{PROPERTIES, Property, from_vcard_temp, to_vcard_temp};

/// A card of either format, reduced to the values that both can express.
pub(super) struct Values(Element);

impl Values {
    pub(super) fn of_vcard_temp(card: &Element) -> Self {
        Self(to_vcard_temp(&from_vcard_temp(card)))
    }

    pub(super) fn of_vcard4(card: &Element) -> Self {
        Self::of_vcard_temp(&to_vcard_temp(card))
    }

    /// The property's values, as fields of vcard-temp.
    pub(super) fn get(&self, property: &Property) -> Vec<&Element> {
        self.0.children().filter(|field| field.name() == property.legacy_name).collect()
    }

    pub(super) fn has(&self, property: &Property) -> bool {
        !self.get(property).is_empty()
    }

    /// The properties that have other values in `other`.
    pub(super) fn differences<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'static Property> + 'a {
        PROPERTIES.iter().filter(|property| self.get(property) != other.get(property))
    }
}

/// Replaces the children that have this name.
pub(super) fn replace<'a>(card: &mut Element, name: &str, children: impl IntoIterator<Item = &'a Element>) {
    card.retain_children(|child| child.name() != name);
    for child in children {
        card.push(child.clone());
    }
}

/// Adds the properties that a vcard-temp lacks from the vCard4.
pub(super) fn fill_gaps(card: &mut Element, vcard4: &Element) {
    let own = Values::of_vcard_temp(card);
    let other = Values::of_vcard4(vcard4);
    for property in PROPERTIES.iter().filter(|it| other.has(it) && !own.has(it)) {
        replace(card, property.legacy_name, other.get(property));
    }
}

/// Undoes [`fill_gaps`] in a submitted vcard-temp, for the properties that its writer has not changed.
pub(super) fn remove_filled(submitted: &mut Element, stored: &Element, vcard4: &Element) {
    let new = Values::of_vcard_temp(submitted);
    let own = Values::of_vcard_temp(stored);
    let other = Values::of_vcard4(vcard4);
    for property in PROPERTIES.iter().filter(|it| other.has(it) && !own.has(it) && new.get(it) == other.get(it)) {
        replace(submitted, property.legacy_name, []);
    }
}

/// The vCard4 with the changes from the vcard-temp `seen` to `submitted`. `public` is `submitted` without the fields that others must not
/// see. Their properties stay as they are.
pub(super) fn updated_vcard4(vcard4: &Element, seen: &Element, submitted: &Element, public: &Element) -> Element {
    let old = Values::of_vcard_temp(seen);
    let new = Values::of_vcard_temp(submitted);
    let visible = Values::of_vcard_temp(public);
    let converted = from_vcard_temp(public);
    let mut updated = vcard4.clone();
    for property in old.differences(&new).filter(|it| new.get(it) == visible.get(it)) {
        replace(&mut updated, property.name, converted.children().filter(|child| child.name() == property.name));
    }
    updated
}

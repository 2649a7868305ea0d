//! The rules by which an account's vcard-temp and vCard4 show one profile. They work property by property, and do no
//! I/O.
//!
//! The two cards are stored separately, because each has properties that the other lacks, and because everybody may
//! read a vcard-temp while a vCard4 has its node's access model. A write to one card changes only those properties of
//! the other that the writer has changed. So a client loses nothing that it could not see, and a property that only a
//! private vCard4 has stays there.

use vesta_xmpp::Element;

use crate::xep0054_vcard::vcard4::{NAMESPACE, PROPERTIES, Property, from_vcard_temp, to_vcard_temp};

/// A card of either format, reduced to the values that both can express. Types such as "work" are left out, because
/// clients drop them.
#[derive(PartialEq)]
pub(super) struct Values(Element);

impl Values {
    pub(super) fn of_vcard_temp(card: &Element) -> Self {
        let converted = from_vcard_temp(card);
        let properties = converted.children().cloned().map(|mut property| {
            property.take_child(NAMESPACE, "parameters");
            property
        });
        Self(Element::new(NAMESPACE, "vcard").with_children(properties))
    }

    pub(super) fn of_vcard4(card: &Element) -> Self {
        Self::of_vcard_temp(&to_vcard_temp(card))
    }

    /// The values of one element of a vCard4.
    fn of_element(element: &Element) -> Self {
        Self::of_vcard4(&Element::new(NAMESPACE, "vcard").with_child(element.clone()))
    }

    pub(super) fn get(&self, property: &Property) -> Vec<&Element> {
        named(&self.0, property.name).collect()
    }

    pub(super) fn has(&self, property: &Property) -> bool {
        !self.get(property).is_empty()
    }
}

fn named<'a>(card: &'a Element, name: &'a str) -> impl Iterator<Item = &'a Element> {
    card.children().filter(move |child| child.name() == name)
}

/// Removes a property from a vcard-temp.
pub(super) fn remove(card: &mut Element, property: &Property) {
    card.retain_children(|field| field.name() != property.legacy_name);
}

/// Replaces a property of a vcard-temp with that of the vCard4.
pub(super) fn copy(card: &mut Element, property: &Property, vcard4: &Element) {
    remove(card, property);
    for field in named(&to_vcard_temp(vcard4), property.legacy_name) {
        card.push(field.clone());
    }
}

/// The properties that the vCard4 has and the vcard-temp lacks.
pub(super) fn gaps(card: &Element, vcard4: &Element) -> Vec<&'static Property> {
    let own = Values::of_vcard_temp(card);
    let other = Values::of_vcard4(vcard4);
    PROPERTIES.iter().filter(|it| other.has(it) && !own.has(it)).collect()
}

pub(super) fn fill_gaps(card: &mut Element, vcard4: &Element) {
    for property in gaps(card, vcard4) {
        copy(card, property, vcard4);
    }
}

/// A write to the vcard-temp.
pub(super) struct Edit<'a> {
    /// The card in the store before the write.
    pub(super) stored: &'a Element,
    pub(super) submitted: &'a Element,
    /// The part of `submitted` that everybody may read.
    pub(super) public: &'a Element,
    /// Whether the writer is a client, which reads the card with its gaps filled.
    pub(super) is_by_client: bool,
}

impl Edit<'_> {
    /// The vCard4 with this edit's changes.
    pub(super) fn apply_to(&self, vcard4: &Element) -> Element {
        // The changes are relative to the card that the writer has seen.
        let mut seen = self.stored.clone();
        let mut filled = Vec::new();
        if self.is_by_client {
            filled = gaps(self.stored, vcard4);
            fill_gaps(&mut seen, vcard4);
        }
        let old = Values::of_vcard_temp(&seen);
        let new = Values::of_vcard_temp(self.submitted);
        let public = Values::of_vcard_temp(self.public);
        // A client that edits the profile writes back the properties that it has not changed. A bot that only sets an
        // avatar writes none back, and does not mean to delete the profile.
        let is_written_back = |property: &Property| old.has(property) && old.get(property) == new.get(property);
        let may_delete = !self.is_by_client || PROPERTIES.iter().any(is_written_back);

        let mut updated = vcard4.clone();
        for property in PROPERTIES.iter().filter(|it| old.get(it) != new.get(it)) {
            let was_filled = filled.iter().any(|it| it.name == property.name);
            // A submitted value that the public card lacks is a contact detail that an app has set. It is hidden from
            // other users, so it is not copied to the vCard4.
            let is_set_by_app = !was_filled && new.get(property) != public.get(property);
            if !is_set_by_app && (may_delete || new.has(property)) {
                self.replace_property(&mut updated, property, vcard4);
            }
        }
        updated
    }

    /// Replaces a property in `updated` with the submitted one. An element of `vcard4` whose value the edit has kept
    /// stays as it was, with its parameters.
    fn replace_property(&self, updated: &mut Element, property: &Property, vcard4: &Element) {
        updated.retain_children(|element| element.name() != property.name);
        for new in named(&from_vcard_temp(self.submitted), property.name) {
            let value = Values::of_element(new);
            let kept = named(vcard4, property.name).find(|old| Values::of_element(old) == value);
            updated.push(kept.unwrap_or(new).clone());
        }
    }
}

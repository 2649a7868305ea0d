//! Lists the elements and attributes that the import does not read.

use std::collections::HashMap;
use std::fmt::Display;

use vesta_xmpp::{Element, ns};

use crate::{Report, is_among};

/// The most owners that the report names for one element or attribute, so that a frequent one does not hide the others.
const OWNERS_MAX: usize = 3;
/// The most unknown names whose owners are remembered.
const NAMES_MAX: usize = 10_000;
const NS_SCHEMA_INSTANCE: &str = "http://www.w3.org/2001/XMLSchema-instance";

/// The known parts of an element, by their local names.
pub(super) struct Shape {
    pub(super) name: &'static str,
    /// Separated by spaces. `None` accepts all.
    attributes: Option<&'static str>,
    /// `None` if the content is imported whole, or is checked elsewhere.
    children: Option<&'static [Shape]>,
}

impl Shape {
    pub(super) const fn new(name: &'static str, attributes: &'static str, children: &'static [Shape]) -> Self {
        Self { name, attributes: Some(attributes), children: Some(children) }
    }

    /// An element that has only text.
    pub(super) const fn text(name: &'static str) -> Self {
        Self::new(name, "", &[])
    }

    /// An element with any content.
    pub(super) const fn container(name: &'static str, attributes: &'static str) -> Self {
        Self { name, attributes: Some(attributes), children: None }
    }

    /// An element with any attributes and content.
    pub(super) const fn opaque(name: &'static str) -> Self {
        Self { name, attributes: None, children: None }
    }

    /// The shape of a known child.
    pub(super) fn of_child(&self, child: &Element) -> Option<&'static Shape> {
        self.children?.iter().find(|shape| shape.name == child.name())
    }
}

/// The subjects that the report has for each unknown name.
#[derive(Default)]
pub(super) struct UnknownParts {
    subjects_by_name: HashMap<String, Vec<String>>,
}

impl UnknownParts {
    /// Reports the parts of `element` that `shape` lacks. Values are left out, because they may be secret.
    pub(super) fn check(&mut self, report: &mut Report, owner: &dyn Display, element: &Element, shape: &Shape) {
        for (namespace, name, _) in element.attributes() {
            let is_known = shape.attributes.is_none_or(|known| is_among(name, known));
            if !is_known && ![ns::XML, NS_SCHEMA_INSTANCE].contains(&namespace) {
                let subject = self.subject(owner, format!("{name} of <{}>", element.name()));
                report.record_skipped("attributes", subject, "unknown attribute");
            }
        }
        if shape.children.is_none() {
            return;
        }
        for child in element.children() {
            match shape.of_child(child) {
                Some(shape) => self.check(report, owner, child, shape),
                None => self.record_element(report, owner, child),
            }
        }
    }

    pub(super) fn record_element(&mut self, report: &mut Report, owner: &dyn Display, element: &Element) {
        let subject = self.subject(owner, format!("<{} xmlns='{}'>", element.name(), element.namespace()));
        report.record_skipped("elements", subject, "unknown element");
    }

    /// The report's subject for an unknown `name` in `owner`'s data. After `OWNERS_MAX` owners, all further ones share
    /// one subject.
    pub(super) fn subject(&mut self, owner: &dyn Display, name: String) -> String {
        let subject = format!("{owner} {name}");
        if self.subjects_by_name.len() >= NAMES_MAX {
            return subject;
        }
        let named = self.subjects_by_name.entry(name.clone()).or_default();
        if !named.contains(&subject) {
            if named.len() == OWNERS_MAX {
                return format!("others' {name}");
            }
            named.push(subject.clone());
        }
        subject
    }
}

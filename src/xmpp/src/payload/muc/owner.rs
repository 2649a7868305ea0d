//! `<query xmlns='http://jabber.org/protocol/muc#owner'/>`: configures or destroys a room (§10).

use super::super::data_form::Form;
use super::super::{PayloadError, child_text, expect_element};
use super::{optional_jid, push_text};
use crate::{Element, Jid, ns};

/// An owner's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Query {
    /// The configuration form, or `None` to request it (§10.2).
    Configure(Option<Form>),
    /// Destroys the room (§10.9).
    Destroy(Destroy),
}

/// `<destroy/>`: the destruction of a room.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Destroy {
    /// The JID of an alternate room.
    pub alternate: Option<Jid>,
    /// A human-readable reason.
    pub reason: Option<String>,
    /// The password of the alternate room.
    pub password: Option<String>,
}

impl Query {
    /// Reads a `<query/>`.
    ///
    /// # Errors
    /// The element is not an owner query, the form is malformed, or a JID is invalid.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::MUC_OWNER, "query")?;
        if let Some(destroy) = element.child(ns::MUC_OWNER, "destroy") {
            return Ok(Query::Destroy(Destroy::parse(destroy)?));
        }
        Ok(Query::Configure(element.child(ns::DATA_FORMS, "x").map(Form::parse).transpose()?))
    }

    /// Writes the `<query/>`.
    pub fn to_element(&self) -> Element {
        let query = Element::new(ns::MUC_OWNER, "query");
        match self {
            Query::Configure(form) => query.with_children(form.iter().map(Form::to_element)),
            Query::Destroy(destroy) => query.with_child(destroy.to_element(ns::MUC_OWNER)),
        }
    }
}

impl Destroy {
    /// Reads a `<destroy/>` in any namespace.
    ///
    /// # Errors
    /// `jid` is not a valid JID.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        Ok(Self {
            alternate: optional_jid(element)?,
            reason: child_text(element, "reason"),
            password: child_text(element, "password"),
        })
    }

    /// Writes the `<destroy/>` in the given namespace.
    pub fn to_element(&self, namespace: &str) -> Element {
        let alternate = self.alternate.as_ref().map(Jid::as_str);
        let mut element = Element::new(namespace, "destroy").with_optional("jid", alternate);
        push_text(&mut element, "reason", self.reason.as_deref());
        push_text(&mut element, "password", self.password.as_deref());
        element
    }
}

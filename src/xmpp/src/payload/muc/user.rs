//! `<x xmlns='http://jabber.org/protocol/muc#user'/>`: a room's extended presence information, and invitations (§7.8).

use super::super::{PayloadError, child_text, expect_element};
use super::owner::Destroy;
use super::status::Status;
use super::{AffiliationVersions, Item, push_text};
use crate::{Element, Jid, ns};

/// The `muc#user` payload of a presence or a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    /// The occupant's affiliation and role.
    pub items: Vec<Item>,
    /// The status codes. Unknown codes are ignored.
    pub statuses: Vec<Status>,
    /// Set if the room has been destroyed (§10.9).
    pub destroy: Option<Destroy>,
    /// The invitations, each naming its invitee or its inviter.
    pub invitations: Vec<Invitation>,
    /// A declined invitation.
    pub decline: Option<Invitation>,
    /// The room's password, sent with an invitation.
    pub password: Option<String>,
    /// The versions of the affiliation list, if the list has changed or the client asked for them (XEP-0463).
    pub versions: Option<AffiliationVersions>,
}

/// `<invite/>` or `<decline/>` (§7.8.2). It names the recipient when sent to the room, and the sender when the room
/// forwards it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Invitation {
    /// The recipient, set when the element is sent to the room.
    pub to: Option<Jid>,
    /// The sender, set when the room forwards the element.
    pub from: Option<Jid>,
    /// A human-readable reason.
    pub reason: Option<String>,
    /// The thread of a one-to-one chat that continues in the room (§7.9). It may be empty.
    pub goes_on: Option<String>,
}

impl User {
    /// Reads an `<x/>`.
    ///
    /// # Errors
    /// The element is not a `muc#user` `<x/>`, an item is malformed, or a JID is invalid.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::MUC_USER, "x")?;
        let children_named = |name| element.children().filter(move |child| child.is(ns::MUC_USER, name));
        Ok(Self {
            items: children_named("item").map(Item::parse).collect::<Result<_, _>>()?,
            statuses: children_named("status").filter_map(|it| Status::from_code(it.attribute("code")?)).collect(),
            destroy: children_named("destroy").next().map(Destroy::parse).transpose()?,
            invitations: children_named("invite").map(Invitation::parse).collect::<Result<_, _>>()?,
            decline: children_named("decline").next().map(Invitation::parse).transpose()?,
            password: child_text(element, "password"),
            versions: AffiliationVersions::from_parent(element),
        })
    }

    /// Writes the `<x/>`.
    pub fn to_element(&self) -> Element {
        let status = |status: &Status| Element::new(ns::MUC_USER, "status").with("code", status.code().to_string());
        let mut user = Element::new(ns::MUC_USER, "x")
            .with_children(self.versions.iter().map(AffiliationVersions::to_element))
            .with_children(self.invitations.iter().map(|it| it.to_element("invite")))
            .with_children(self.decline.iter().map(|it| it.to_element("decline")))
            .with_children(self.items.iter().map(|item| item.to_element(ns::MUC_USER)))
            .with_children(self.destroy.iter().map(|destroy| destroy.to_element(ns::MUC_USER)))
            .with_children(self.statuses.iter().map(status));
        push_text(&mut user, "password", self.password.as_deref());
        user
    }

    /// Reads a stanza's `<x/>` child. Returns `None` if it is missing or malformed.
    pub fn from_stanza(stanza: &Element) -> Option<Self> {
        Self::parse(stanza.child(ns::MUC_USER, "x")?).ok()
    }
}

impl Invitation {
    fn parse(element: &Element) -> Result<Self, PayloadError> {
        let address = |name| element.attribute(name).map(Jid::parse).transpose();
        let continuation = element.child(ns::MUC_USER, "continue");
        Ok(Self {
            to: address("to")?,
            from: address("from")?,
            reason: child_text(element, "reason"),
            goes_on: continuation.map(|it| it.attribute("thread").unwrap_or_default().to_owned()),
        })
    }

    fn to_element(&self, name: &str) -> Element {
        let mut element = Element::new(ns::MUC_USER, name)
            .with_optional("from", self.from.as_ref().map(Jid::as_str))
            .with_optional("to", self.to.as_ref().map(Jid::as_str));
        push_text(&mut element, "reason", self.reason.as_deref());
        if let Some(thread) = &self.goes_on {
            let thread = if thread.is_empty() { None } else { Some(thread) };
            element.push(Element::new(ns::MUC_USER, "continue").with_optional("thread", thread));
        }
        element
    }
}

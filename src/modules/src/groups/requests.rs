//! The administrative requests to a shared roster group, and their XML encoding.

use std::collections::BTreeSet;

use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Jid, StanzaError};

use super::stored::Sharing;
use crate::entity::jid_attribute;

/// The namespace of these requests, and of the `list` request to the service.
pub(super) const NAMESPACE: &str = "urn:vesta:groups";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Request {
    Create {
        name: String,
    },
    /// Requests the member list.
    Show,
    Add(BTreeSet<Jid>),
    Remove(BTreeSet<Jid>),
    /// Sets how the group appears in rosters. `label` is the name shown there, if it differs from the group's name.
    Configure {
        label: Option<String>,
        sharing: Sharing,
    },
    /// Gives a member's place, with its name in rosters, to another address.
    Replace {
        old: Jid,
        new: Jid,
    },
    /// Sets a member's name in rosters.
    SetName {
        member: Jid,
        name: String,
    },
    /// Publishes the last change again, if that was interrupted.
    Publish,
    /// Sets whether user managers may change the members even if the group carries rights.
    Delegate(bool),
    Delete,
}

impl Request {
    pub(super) fn verb(&self) -> &'static str {
        match self {
            Request::Create { .. } => "create",
            Request::Show => "show",
            Request::Add(_) => "add",
            Request::Remove(_) => "remove",
            Request::Configure { .. } => "configure",
            Request::Replace { .. } => "replace",
            Request::SetName { .. } => "set-name",
            Request::Publish => "publish",
            Request::Delegate(true) => "delegate",
            Request::Delegate(false) => "end-delegation",
            Request::Delete => "delete",
        }
    }

    pub(super) fn to_element(&self) -> Element {
        let empty = Element::new(NAMESPACE, self.verb());
        match self {
            Request::Create { name } => empty.with("name", name),
            Request::Add(members) | Request::Remove(members) => member_list(self.verb(), members),
            Request::Configure { label, sharing } => sharing.add_to(empty.with_optional("label", label.as_ref())),
            Request::Replace { old, new } => empty.with("old", old.as_str()).with("new", new.as_str()),
            Request::SetName { member, name } => empty.with("jid", member.as_str()).with("name", name),
            Request::Show | Request::Publish | Request::Delegate(_) | Request::Delete => empty,
        }
    }

    pub(super) fn parse(element: &Element) -> Result<Self, StanzaError> {
        let text = |name| element.attribute(name).map(str::to_owned);
        Ok(match element.name() {
            "create" => Request::Create { name: text("name").unwrap_or_default() },
            "show" => Request::Show,
            "add" => Request::Add(members_of(element)?),
            "remove" => Request::Remove(members_of(element)?),
            "configure" => Request::Configure { label: text("label"), sharing: Sharing::parse(element) },
            "replace" => Request::Replace { old: jid_attribute(element, "old")?, new: jid_attribute(element, "new")? },
            "set-name" => {
                Request::SetName { member: jid_attribute(element, "jid")?, name: text("name").unwrap_or_default() }
            }
            "publish" => Request::Publish,
            "delegate" => Request::Delegate(true),
            "end-delegation" => Request::Delegate(false),
            "delete" => Request::Delete,
            _ => return Err(Condition::BadRequest.into()),
        })
    }
}

pub(super) fn member_list<'a>(name: &str, members: impl IntoIterator<Item = &'a Jid>) -> Element {
    Element::new(NAMESPACE, name)
        .with_children(members.into_iter().map(|it| Element::new(NAMESPACE, "member").with("jid", it.as_str())))
}

pub(super) fn members_of(list: &Element) -> Result<BTreeSet<Jid>, StanzaError> {
    list.children().map(|member| Ok(jid_attribute(member, "jid")?.to_bare().into())).collect()
}

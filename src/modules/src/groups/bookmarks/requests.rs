//! The administrative requests to the entity that holds a host's bookmarks, and their XML encoding.

use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, StanzaError};

use super::Bookmark;
use crate::entity::attribute_or_empty;
use crate::groups::requests::NAMESPACE;

/// The entity also accepts a group's `Remove`, `Replace` and `Publish`.
pub(crate) enum BookmarkRequest {
    Create(Bookmark),
    Update(Bookmark),
    Delete(String),
    /// Removes a deleted group from all bookmarks.
    ForgetGroup(String),
}

impl BookmarkRequest {
    pub(crate) fn to_element(&self) -> Element {
        match self {
            Self::Create(bookmark) => Element::new(NAMESPACE, "create-bookmark").with_child(bookmark.to_element()),
            Self::Update(bookmark) => Element::new(NAMESPACE, "update-bookmark").with_child(bookmark.to_element()),
            Self::Delete(name) => Element::new(NAMESPACE, "delete-bookmark").with("name", name),
            Self::ForgetGroup(name) => Element::new(NAMESPACE, "forget-group").with("name", name),
        }
    }

    /// Returns `None` for another kind of request.
    pub(crate) fn parse(element: &Element) -> Result<Option<Self>, StanzaError> {
        let bookmark = || element.children().next().and_then(Bookmark::parse).ok_or(Condition::BadRequest);
        Ok(Some(match element.name() {
            "create-bookmark" => Self::Create(bookmark()?),
            "update-bookmark" => Self::Update(bookmark()?),
            "delete-bookmark" => Self::Delete(attribute_or_empty(element, "name")),
            "forget-group" => Self::ForgetGroup(attribute_or_empty(element, "name")),
            _ => return Ok(None),
        }))
    }
}

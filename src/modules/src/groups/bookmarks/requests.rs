//! The administrative requests to the entity that holds a host's bookmarks, and their XML encoding. The entity also
//! accepts a group's `Remove`, `Replace` and `Publish`.

use vesta_engine::shard_request::Child;

use super::Bookmark;
use crate::groups::requests::NAMESPACE;

vesta_engine::shard_requests! {
    pub(crate) enum BookmarkRequest in NAMESPACE;
    set Create = "create-bookmark" { bookmark: Bookmark = Child } -> ();
    set Update = "update-bookmark" { bookmark: Bookmark = Child } -> ();
    set Delete = "delete-bookmark" { name: String = "name" } -> ();
    /// Removes a deleted group from all bookmarks.
    set ForgetGroup = "forget-group" { name: String = "name" } -> ();
}

//! Shared bookmarks: rooms and URLs that an administrator defines for groups, single accounts or everybody.
//!
//! One entity of the groups service holds a host's bookmarks, and each router caches them with the groups.
//! [XEP-0402's module](crate::xep0402_bookmarks) merges them with an account's own.

mod bookmark;
pub(super) mod list;
pub(crate) mod requests;

pub use self::bookmark::{Bookmark, Nickname, Target};
pub use self::list::{BookmarkList, bookmarks_address};

/// Tells an account that it may have gained or lost bookmarks, or that they have changed. The body has one target per
/// line.
pub(crate) const CHANGE_SIGNAL: &str = "shared-bookmarks";

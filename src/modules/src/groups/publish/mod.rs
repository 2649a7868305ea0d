//! Tells routers, rooms and online accounts of changed groups and bookmarks.

pub(super) mod bookmarks;
mod groups;
pub(super) mod notices;

pub(crate) use self::groups::*;

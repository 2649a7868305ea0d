//! Shared bookmarks: rooms and URLs that an administrator defines for groups, single accounts or everybody.
//!
//! One entity of the groups service holds a host's bookmarks, and each router caches them with the groups.
//! [XEP-0402's module](crate::xep0402_bookmarks) merges them with an account's own.
//!
//! | file | subject |
//! |---|---|
//! | `bookmark`, `list` | one bookmark; a host's bookmarks and their stored form |
//! | `requests`, `service`, `publish` | the requests to the entity; storing a change; telling routers and accounts |
//! | `commands` | the commands of `vesta ctl`, REST and the console |

mod bookmark;
pub(super) mod commands;
pub(super) mod list;
pub(super) mod publish;
pub(crate) mod requests;
pub(super) mod service;

pub use self::bookmark::{Bookmark, Nickname, Target};
pub use self::list::{BookmarkList, bookmarks_address};
pub(crate) use self::publish::CHANGE_SIGNAL;

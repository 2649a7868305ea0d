//! The administrators' commands for groups and shared bookmarks.

mod bookmarks;
mod description;
mod groups;
mod list;
mod members;
mod rights;
mod sharing_fields;
mod window;

pub use self::groups::Group;
pub(crate) use self::groups::{declare, is_member};

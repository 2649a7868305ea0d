//! The administrators' commands for groups and shared bookmarks.

mod all_accounts;
mod bookmarks;
mod description;
mod groups;
mod list;
mod members;
mod personal_data;
mod rename;
mod rights;
mod sharing_fields;
mod window;

pub use self::groups::Group;
pub(crate) use self::groups::{is_member, names_of_groups};
pub(super) use self::list::names_in_any_case;

pub(crate) fn declare(declarations: &mut vesta_management::Declarations) {
    groups::declare(declarations);
    rename::declare(declarations);
}

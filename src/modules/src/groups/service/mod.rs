//! Handles requests and events on the shards of groups, bookmarks and members.

mod accounts;
mod bookmarks;
mod groups;
mod names;
mod new_accounts;
mod other_domains;
mod rename;
mod rules;
mod shared_names;

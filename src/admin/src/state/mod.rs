//! The state that a router's administration shares, and the types that it consists of. Higher layers add their methods to [`Admin`].

pub(crate) mod account_lists;
pub(crate) mod account_pages;
pub(crate) mod admin;
pub mod certificates;
pub mod deployment;
pub(crate) mod downloads;
pub mod nodes;
pub mod setting_details;
pub mod settings;
pub(crate) mod total_cache;

pub(crate) use self::admin::Admin;

//! The registry of commands. Every front end calls [`crate::Admin::run`], which authorizes the caller and writes the
//! audit log (threat T49).
//!
//! A command belongs to the virtual host that its input names in one of [`SCOPE_FIELDS`]. A command without such a
//! field concerns the whole deployment, and a role that is limited to one domain may not run it.

mod account_rights;
mod authorization;
pub(crate) mod back_end;
mod caller;
mod definition;
mod dispatch;
mod fields;
pub(crate) mod validation;

pub(crate) use vesta_management::Role;
pub use vesta_management::command::{Effect, Input};

pub(crate) use self::account_rights::{AccountUse, TakeoverPermit};
pub(crate) use self::authorization::AuthorizedInput;
pub use self::caller::Caller;
pub(crate) use self::caller::{Grant, ParentToken};
pub use self::definition::{Call, Command, Registry, SCOPE_FIELDS};
pub(crate) use self::dispatch::{CommandSet, router_stopping};
pub use self::fields::{FILE_BYTES_MAX, Field, Kind, text_of};
pub(crate) use self::validation::is_storable_text;

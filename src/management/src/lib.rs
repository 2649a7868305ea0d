//! Lets modules declare administration commands, periodic jobs, and the export and erasure of their data.
//!
//! A module has a function `declare(&mut Declarations)`. It does not depend on the configuration, because `vesta ctl`
//! needs the commands without one, and a disabled module's data must still be exported and erased. Its handlers run on
//! the router that got the command. They read the [`Database`], and change an account or service entity (such as a
//! room) only through a request to its shard's leader.
//!
//! | module | subject |
//! |---|---|
//! | [`command`], [`job`], [`personal_data`] | the three kinds of declaration |
//! | [`call`], [`database`] | the server and database interfaces for handlers |
//! | [`people`] | lists whose rows get their users' full names |
//! | [`permit`] | the proof that a caller may give out a name |
//! | [`request`] | typed requests from a handler to the module's instance on a shard |
//! | [`types`], [`list`], [`coded`], [`error`], [`role`] | the parts of inputs, outputs and permissions |

#[macro_use]
pub mod coded;
pub mod call;
pub mod command;
mod compat;
pub mod database;
pub mod error;
#[cfg(feature = "front-ends")]
pub mod front_ends;
pub mod job;
pub mod list;
pub mod people;
pub mod permit;
pub mod personal_data;
pub mod request;
pub mod role;
pub mod types;

pub use call::CommandContext;
pub use database::Database;
pub use error::{Error, ErrorKind, Result};
pub use role::Role;

/// The commands, jobs and personal data handlers that modules have declared.
#[derive(Default)]
pub struct Declarations {
    /// The commands added with [`Declarations::define`].
    pub commands: Vec<command::DeclaredCommand<CommandContext>>,
    /// The jobs added with [`Declarations::define_job`].
    pub jobs: Vec<job::Job>,
    /// The handlers added with [`Declarations::define_account_data`], in their released form.
    #[allow(deprecated)]
    pub personal_data: Vec<Box<dyn personal_data::PersonalData>>,
}

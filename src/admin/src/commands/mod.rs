//! The commands that belong to no module, one folder per subject. A new command needs one line in its file's
//! `register`, and a place in the console's templates. `all` lists the files.

mod access;
pub(crate) mod all;
mod archive;
pub(crate) mod cluster;
mod common;
pub(crate) mod configuration;
mod connections;
mod extensions;
mod identity;
mod time_range;
mod users;

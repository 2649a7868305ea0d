//! Moves data into and out of Vesta's database.
//!
//! | module | subject |
//! |---|---|
//! | [`openfire`] | the import from Openfire's database |
//! | [`xep0227`] | the portable format of XEP-0227, in both directions |
//! | [`users`] | users from a CSV file |
//! | [`backup`] | backups, their check, and their restore |
//! | [`personal`] | one account's data and files as a ZIP archive |
//! | [`tarball`] | several files as one stream |
//! | `privacy` | privacy lists |
//! | `importer`, `duplicates`, `writer` | shared by all imports: existing accounts, batches, resumption |
//! | `rename` | new names for accounts and rooms |
//! | `delimited` | the syntax of CSV |
//! | `report`, `report_file`, `xml` | the final report; checks of imported XML |
//!
//! The functions block. They run on a thread outside the runtime whose [`tokio::runtime::Handle`] they are given.
//!
//! Without the feature `importers`, the crate lacks the imports from Openfire and XEP-0227.

// The remaining imports use only a part of the shared code.
#![cfg_attr(not(feature = "importers"), allow(dead_code, unused_imports))]

#[macro_use]
extern crate vesta_notice;

pub mod backup;
mod delimited;
mod duplicates;
mod importer;
mod inherited_names;
mod item_kind;
mod locks;
#[cfg(feature = "importers")]
pub mod openfire;
pub mod personal;
mod privacy;
mod rename;
mod report;
mod report_file;
pub mod tarball;
pub mod users;
mod writer;
pub mod xep0227;
mod xml;

use std::path::Path;

pub use importer::{HostServices, Importer, Options, Progress};
pub use item_kind::ItemKind;
pub use rename::RenameMap;
pub use report::{Line, Outcome, Report};
use vesta_notice::Notice;

/// Why an import or export has stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The input is unusable as a whole.
    #[error("{0}")]
    Input(String),
    /// Vesta's database has failed.
    #[error(transparent)]
    Store(#[from] vesta_engine::StoreError),
    /// The output cannot be written.
    #[error("cannot write the output: {0}")]
    Output(#[from] std::io::Error),
}

impl From<Notice> for Error {
    fn from(reason: Notice) -> Self {
        Self::Input(reason.into())
    }
}

/// The result of an import or export.
pub type Result<T, E = Error> = std::result::Result<T, E>;

fn input_error(path: &Path, reason: impl std::fmt::Display) -> Error {
    Error::Input(format!("{}: {reason}", path.display()))
}

/// Whether `word` is in a list that is separated by spaces.
fn is_among(word: &str, list: &str) -> bool {
    list.split(' ').any(|it| it == word)
}

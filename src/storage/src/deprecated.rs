//! The former names of released methods, kept as deprecated aliases.

use crate::SqlStore;

impl SqlStore {
    /// The former name of [`SqlStore::queued_writes`].
    #[deprecated(note = "renamed to `queued_writes`")]
    pub fn waiting_writes(&self) -> usize {
        self.queued_writes()
    }
}

//! Keeps the encrypted secrets readable after a restore or a copy into an installation with another key file.

use std::path::Path;

use vesta_storage::SqlStore;

use crate::command::common::output;

/// A failure is only a warning, because the database has been copied by now and works without the secrets.
pub(super) async fn adopt(store: &SqlStore, original_key_file: &Path) {
    if let Err(error) = store.adopt_secrets(original_key_file).await {
        output::print_error_line(format_args!(
            "Warning: the stored secrets still need the original's key: {error}. Give every router a copy of {}, \
             beside its cluster.key or as its storage.secrets_key_file.",
            original_key_file.display()
        ));
    }
}

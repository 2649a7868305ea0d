//! Finds the configuration, the database and the file storage for a command that works on a data directory.

use std::path::Path;

use tokio::runtime::Runtime;
use vesta_import_export::backup::layout::UPLOADS;
use vesta_import_export::backup::{Access, BackupError, FileStorage, Installation, check_reference};
use vesta_storage::backup::PostgresDatabase;

use super::{Failure, output};
use crate::compose;
use crate::config::record::Record;
use crate::config::{Settings, environment, load};

/// What a command does with uploaded files.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileAccess {
    None,
    Read,
    Write,
}

/// The settings from `config`, or else those that the server has recorded in `data`. Variables override both.
pub(crate) fn load_settings(config: Option<&Path>, data: &Path, access: FileAccess) -> Result<Settings, Failure> {
    if config.is_some() {
        return Ok(load(config, environment())?);
    }
    let Some(mut record) = Record::read(data)? else {
        output::print_error_line(format_args!(
            "No server has recorded its configuration in {}, so the defaults and VESTA_… variables apply. This may miss domains, a \
             PostgreSQL database, and uploads in files.directory or S3. If the server has a configuration file, name it with --config.",
            data.display()
        ));
        return Ok(load(None, environment())?);
    };
    if record.belongs_to(data) {
        check_recorded_paths(&record, access)?;
        return Ok(record.settings(environment().collect())?);
    }
    let origin = format!("{} is copied or moved (the original was at {})", data.display(), record.data.display());
    record.move_to(data);
    check_recorded_paths(&record, access)?;
    let settings = record.settings(environment().collect())?;
    guard_original(&record, &settings, access, &origin)?;
    Ok(settings)
}

/// Checks the paths in a recorded configuration. The server's user can write the record, so a command that runs as root
/// must not follow it to files that this user cannot access.
pub(crate) fn check_recorded_paths(record: &Record, access: FileAccess) -> Result<(), Failure> {
    check_recorded_path(record, "storage", "url_file", Access::Read)?;
    check_recorded_path(record, "storage", "replica_url_file", Access::Read)?;
    check_recorded_path(record, "storage", "password_file", Access::Read)?;
    let directory_access = match access {
        FileAccess::None => return Ok(()),
        FileAccess::Read => Access::Read,
        FileAccess::Write => Access::Write,
    };
    // Unless the secrets key has a path of its own, it is next to the node's key.
    let node_key = record.path("cluster", "key");
    let beside_node_key = node_key.map(|it| it.with_file_name(vesta_storage::secrets::KEY_FILE_NAME));
    if let Some(path) = record.path("storage", "secrets_key_file").or(beside_node_key.as_deref()) {
        check_reference(&record.file, path, Access::Read)?;
    }
    check_recorded_path(record, "files", "s3_secret_file", Access::Read)?;
    check_recorded_path(record, "files", "directory", directory_access)?;
    Ok(())
}

/// Checks the path in the recorded setting `table.key`, if it is set.
fn check_recorded_path(record: &Record, table: &str, key: &str, access: Access) -> Result<(), Failure> {
    if let Some(path) = record.path(table, key) {
        check_reference(&record.file, path, access)?;
    }
    Ok(())
}

/// Keeps a command on a copied directory from using the original's database, and from writing to the original's file
/// storage. `origin` says where the directory was copied from, for messages.
fn guard_original(record: &Record, settings: &Settings, access: FileAccess, origin: &str) -> Result<(), Failure> {
    let refuse = |what: &str| {
        let remedy = "name this directory's configuration with --config";
        Err(Failure::Usage(format!(
            "{origin}, and its recorded configuration leads to the original's {what}; {remedy}"
        )))
    };
    let variables = Vec::from_iter(environment().map(|(name, _)| name));
    let is_set = |prefix: &str| variables.iter().any(|name| name.starts_with(prefix));
    let Settings { storage, files, .. } = settings;
    let uses_postgres = storage.url != "sqlite" || storage.url_file.is_some();
    if uses_postgres && !is_set("VESTA_STORAGE_URL") {
        return refuse("PostgreSQL database");
    }
    let has_outside_directory = files.directory.as_ref().is_some_and(|it| !it.starts_with(&record.data));
    let is_outside = files.s3_bucket.is_some() || has_outside_directory;
    let is_overridden = is_set("VESTA_FILES_DIRECTORY") || is_set("VESTA_FILES_S3_BUCKET");
    if is_outside && !is_overridden {
        match access {
            FileAccess::None => {}
            FileAccess::Read => {
                output::print_error_line(format_args!("{origin}. Uploads are read from the original's file storage."))
            }
            FileAccess::Write => return refuse("file storage"),
        }
    }
    Ok(())
}

/// The storage of uploaded files. Creates nothing.
pub(crate) fn file_storage(settings: &Settings, data: &Path) -> FileStorage {
    let files = &settings.files;
    let Some(bucket) = &files.s3_bucket else {
        return FileStorage::Directory(files.directory.clone().unwrap_or_else(|| data.join(UPLOADS)));
    };
    let has_aws_variables = environment().any(|(name, _)| name.starts_with("AWS_"));
    let store = if has_aws_variables {
        compose::upload_storage(settings, data).map_err(|error| error.to_string()).and_then(|storage| storage.open())
    } else {
        compose::open_upload_storage(settings, data)
    };
    let endpoint = files.s3_endpoint.as_deref().and_then(|endpoint| url::Url::parse(endpoint).ok());
    let server = endpoint.map(|url| format!(" at {}", url.origin().ascii_serialization())).unwrap_or_default();
    FileStorage::Bucket { name: format!("{bucket}{server}"), store }
}

/// Why a command opens an installation.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    Backup,
    Restore,
}

/// Connects to an installation without changing it.
pub(crate) fn open_installation(
    runtime: &Runtime,
    settings: &Settings,
    data: &Path,
    purpose: Purpose,
) -> Result<Installation, Failure> {
    let postgres = match compose::postgres_options(settings)? {
        Some((url, options)) => {
            let connected = match purpose {
                Purpose::Backup => runtime.block_on(PostgresDatabase::connect(&url, &options)),
                Purpose::Restore => runtime.block_on(PostgresDatabase::connect_writable(&url, &options)),
            };
            Some(connected.map_err(BackupError::from)?)
        }
        None => None,
    };
    Ok(Installation {
        runtime: runtime.handle().clone(),
        data: data.into(),
        postgres,
        files: file_storage(settings, data),
    })
}

impl From<BackupError> for Failure {
    fn from(error: BackupError) -> Self {
        match error {
            BackupError::Refused(reason) => Self::Usage(reason),
            error => Self::Migration(vesta_import_export::Error::Input(error.to_string())),
        }
    }
}

//! The places that hold a backup: a directory, an archive, standard input, or an object `s3://BUCKET/NAME`.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use object_store::ObjectStore;
use object_store::prefix::PrefixStore;
use vesta_import_export::backup::{FileStorage, Repository};
use vesta_import_export::tarball::Stream;

use crate::command::common::data_directory::{FileAccess, file_storage, load_settings};
use crate::command::common::received::Received;
use crate::command::common::spool::Spool;
use crate::command::common::{Failure, RunArguments, build_runtime, io_failure, stdio};

/// The text after `s3://`.
pub(super) fn bucket_path(location: &Path) -> Option<&str> {
    location.to_str()?.strip_prefix("s3://")
}

pub(super) fn is_archive(location: &Path) -> bool {
    stdio::is_dash(location) || bucket_path(location).is_some() || location.metadata().is_ok_and(|it| !it.is_dir())
}

/// A bucket is reached with the server and the credentials of `[files]`.
pub(super) fn open_repository(location: &Path, arguments: &RunArguments) -> Result<Repository, Failure> {
    if stdio::is_dash(location) {
        return Err(Failure::Usage("a series of backups needs a directory or s3://BUCKET/PREFIX, not `-`".into()));
    }
    let Some(path) = bucket_path(location) else { return Ok(Repository(FileStorage::Directory(location.into()))) };
    let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
    let mut settings = load_settings(arguments.config.as_deref(), &arguments.data, FileAccess::Read)?;
    if bucket.is_empty() || settings.files.s3_bucket.as_deref() == Some(bucket) {
        return Err(Failure::Usage("backups need a bucket of their own, apart from files.s3_bucket".into()));
    }
    settings.files.s3_bucket = Some(bucket.into());
    let mut storage = file_storage(&settings, &arguments.data);
    if let FileStorage::Bucket { store: Ok(store), .. } = &mut storage {
        *store = Arc::new(PrefixStore::new(store.clone(), prefix)) as Arc<dyn ObjectStore>;
    }
    Ok(Repository(storage))
}

/// Opens a file, or downloads an object. The download has no name, and vanishes when it is closed.
pub(super) fn open_file(location: &Path, arguments: &RunArguments) -> Result<File, Failure> {
    if bucket_path(location).is_none() {
        return File::open(location).map_err(io_failure(location));
    }
    let repository = open_repository(location.parent().unwrap_or(location), arguments)?;
    let name = location.file_name().unwrap_or_default().to_string_lossy();
    let spool = Spool::new(&arguments.data)?;
    Ok(build_runtime(1)?.block_on(repository.open(&name, spool.path()))?)
}

pub(super) fn open_archive(location: &Path, arguments: &RunArguments) -> Result<Stream, Failure> {
    if stdio::is_dash(location) {
        return stdio::open_input();
    }
    Stream::new(open_file(location, arguments)?).map_err(io_failure(location))
}

/// A backup as a directory, unpacked if necessary.
pub(crate) struct BackupDirectory {
    pub(crate) path: PathBuf,
    _unpacked: Option<Received>,
}

impl BackupDirectory {
    pub(crate) fn open(location: &Path, arguments: &RunArguments) -> Result<Self, Failure> {
        if !is_archive(location) {
            return Ok(Self { path: location.into(), _unpacked: None });
        }
        let received = Received::new(open_archive(location, arguments)?, &arguments.data)?;
        Ok(Self { path: received.database_directory()?, _unpacked: Some(received) })
    }
}

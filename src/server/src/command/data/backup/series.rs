//! `vesta backup --keep`, `--list` and `--fetch`: a series of backups in a directory or a bucket.

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;
use tokio::runtime::Runtime;
use vesta_engine::Timestamp;
use vesta_import_export::backup::{
    Backup, CreateOptions, Created, FileStorage, Installation, Repository, create_archive,
};
use vesta_import_export::tarball::Stream;

use super::location::{open_file, open_repository};
use crate::command::common::spool::Spool;
use crate::command::common::{Failure, RunArguments, io_failure, output, stdio};
use crate::compose::make_directory;

pub(super) fn list(runtime: &Runtime, location: &Path, arguments: &RunArguments) -> Result<(), Failure> {
    let backups = runtime.block_on(open_repository(location, arguments)?.list())?;
    let rows =
        backups.iter().map(|backup| [location.join(&backup.name).display().to_string(), backup.bytes.to_string()]);
    output::print_table(&["backup", "bytes"], rows);
    Ok(())
}

pub(super) fn fetch(location: &Path, arguments: &RunArguments) -> Result<(), Failure> {
    stdio::write_output(|out| {
        let failed =
            |reason| Failure::Io { what: format!("cannot copy {} to standard output", location.display()), reason };
        std::io::copy(&mut open_file(location, arguments)?, out).map(drop).map_err(failed)
    })
}

/// A compressed backup that is not part of its series yet.
pub(super) struct Candidate {
    spool: Spool,
    pub(super) path: PathBuf,
    pub(super) created: Created,
}

impl Candidate {
    pub(super) fn write(
        repository: &Repository,
        source: &mut Installation,
        options: &CreateOptions,
    ) -> Result<Self, Failure> {
        let spool = match &repository.0 {
            FileStorage::Directory(directory) => {
                make_directory(directory)?;
                Spool::new_in(directory).map_err(io_failure(directory))?
            }
            FileStorage::Bucket { .. } => Spool::new(&source.data)?,
        };
        let path = spool.path().with_extension("tar.gz");
        let file = File::options().write(true).create_new(true).mode(0o600).open(&path).map_err(io_failure(&path))?;
        let mut compressed = GzEncoder::new(file, Compression::fast());
        let created = create_archive(source, spool.path(), &mut compressed, options)?;
        compressed.finish().and_then(|file| file.sync_all()).map_err(io_failure(&path))?;
        Ok(Self { spool, path, created })
    }

    /// Reads the archive back. It may lack only the uploads that the file storage lacks too.
    pub(super) fn check(&self, runtime: &Runtime, now: Timestamp) -> Result<(), Failure> {
        let archive = File::open(&self.path).and_then(Stream::new).map_err(io_failure(&self.path))?;
        let problems = Backup::check_archive(runtime.handle(), archive, self.spool.path(), now)?.problems();
        let lost = std::collections::BTreeSet::from_iter(self.created.missing_uploads.iter().map(|it| &it.name));
        match problems.iter().find(|problem| !lost.contains(&problem.name)) {
            Some(problem) => {
                Err(Failure::Unreachable(format!("the new backup has failed its check, and is discarded: {problem}")))
            }
            None => Ok(()),
        }
    }
}

//! The files of a stream, stored in a spool. A command begins its work only when the whole stream has arrived.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};

use vesta_import_export::tarball::{Stream, relative_name};
use vesta_import_export::users::FILE_BYTES_MAX;

use super::spool::Spool;
use super::stdio::read_file;
use super::{Failure, io_failure, stdio};
use crate::compose::SQLITE_FILE_NAME;

/// One file, or the files of a tar archive.
pub(crate) struct Received {
    spool: Spool,
    files: Vec<PathBuf>,
    /// Whether tar or gzip has shown that the stream is complete.
    has_end_marker: bool,
}

impl Received {
    /// Reads the whole stream into a new spool, preferably in the data directory `data`.
    pub(crate) fn new(mut stream: Stream, data: &Path) -> Result<Self, Failure> {
        let spool = Spool::new(data)?;
        let has_end_marker = stream.is_archive || stream.is_compressed;
        let files = if stream.is_archive {
            stream.unpack(spool.path())
        } else {
            let path = spool.path().join("input");
            File::create(&path).and_then(|mut file| std::io::copy(&mut stream, &mut file)).map(|_| vec![path])
        };
        let files = files.map_err(|reason| Failure::Io { what: "cannot receive the input".into(), reason })?;
        Ok(Self { spool, files, has_end_marker })
    }

    /// The file that an option names, if the archive has it.
    pub(crate) fn member(&self, name: &Path) -> Option<PathBuf> {
        let path = self.spool.path().join(relative_name(name).ok()?);
        if self.files.contains(&path) { Some(path) } else { None }
    }

    /// Moves a file away from the others, so that it is not imported with them. Returns its new path.
    pub(crate) fn set_aside(&mut self, path: &Path, name: &str) -> Result<PathBuf, Failure> {
        let moved = self.spool.path().with_file_name(name);
        std::fs::rename(path, &moved).map_err(io_failure(path))?;
        self.files.retain(|file| file != path);
        Ok(moved)
    }

    pub(crate) fn only_file(&self) -> Result<PathBuf, Failure> {
        match &self.files[..] {
            [file] => Ok(file.clone()),
            files => Err(Failure::Usage(format!(
                "the archive has {} files where one is expected; name the others in options, or leave them out",
                files.len()
            ))),
        }
    }

    /// The only file, as CSV. Without an end marker, its last line is checked for truncation.
    pub(crate) fn csv_file(&self) -> Result<PathBuf, Failure> {
        let path = self.only_file()?;
        if !self.has_end_marker {
            let text = read_file(&path, FILE_BYTES_MAX)?;
            if text.len() <= FILE_BYTES_MAX {
                stdio::check_last_line(&text)?;
            }
        }
        Ok(path)
    }

    /// The directories with a file whose path has one of these endings, without those inside another such directory.
    pub(crate) fn directories_with(&self, endings: &[&str]) -> Vec<PathBuf> {
        let mut directories: BTreeSet<&Path> = BTreeSet::new();
        for file in &self.files {
            let name = file.to_string_lossy().to_lowercase();
            if endings.iter().any(|ending| name.ends_with(ending)) {
                directories.extend(file.parent());
            }
        }
        let mut outermost = Vec::new();
        for directory in &directories {
            let is_nested = directory.ancestors().skip(1).any(|ancestor| directories.contains(ancestor));
            if !is_nested {
                outermost.push(directory.to_path_buf());
            }
        }
        outermost
    }

    /// Like [`Received::directories_with`], but several directories are an error.
    pub(crate) fn directory_with(&self, endings: &[&str]) -> Result<Option<PathBuf>, Failure> {
        let mut directories = self.directories_with(endings);
        if directories.len() > 1 {
            let files = endings.join(" or *");
            return Err(Failure::Usage(format!(
                "the archive has *{files} in several directories; send only one of them"
            )));
        }
        Ok(directories.pop())
    }

    /// The backup or data directory.
    pub(crate) fn database_directory(&self) -> Result<PathBuf, Failure> {
        self.directory_with(&[&format!("/{SQLITE_FILE_NAME}")])?.ok_or_else(|| {
            Failure::Usage(format!(
                "the input is not a tar archive with {SQLITE_FILE_NAME}; `vesta backup -` writes one"
            ))
        })
    }

    /// Replaces the spool's paths in an import's error, because they are gone when the operator reads it.
    pub(crate) fn without_paths(&self, failure: Failure) -> Failure {
        let Failure::Migration(vesta_import_export::Error::Input(text)) = failure else { return failure };
        let root = self.spool.path().display().to_string();
        // A single file is shown as `-`, and the files of an archive by their paths within it.
        let text = match self.only_file() {
            Ok(file) => text.replace(&*file.to_string_lossy(), "-"),
            Err(_) => text,
        };
        let text = text.replace(&format!("{root}/"), "").replace(&root, "-");
        vesta_import_export::Error::Input(text).into()
    }
}

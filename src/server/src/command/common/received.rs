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
        Some(self.spool.path().join(relative_name(name).ok()?)).filter(|path| self.files.contains(path))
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
        let is_match = |file: &&PathBuf| endings.iter().any(|it| file.to_string_lossy().to_lowercase().ends_with(it));
        let all = BTreeSet::from_iter(self.files.iter().filter(is_match).filter_map(|file| file.parent()));
        let outermost = all.iter().filter(|directory| !directory.ancestors().skip(1).any(|it| all.contains(it)));
        outermost.map(|directory| directory.to_path_buf()).collect()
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
        let text = self.only_file().map_or(text.clone(), |file| text.replace(&*file.to_string_lossy(), "-"));
        vesta_import_export::Error::Input(text.replace(&format!("{root}/"), "").replace(&root, "-")).into()
    }
}

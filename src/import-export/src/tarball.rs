//! Carries several files through one stream, as a tar archive. A stream that ends early is never taken for a complete
//! archive.

use std::fs::File;
use std::io::{self, BufReader, Chain, Cursor, ErrorKind, Read, Write};
use std::mem::ManuallyDrop;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use flate2::read::MultiGzDecoder;
use tar::EntryType;

const BLOCK_BYTES: u64 = 512;
const BUFFER_BYTES: usize = 256 << 10;
const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];
const TAR_MAGIC: &[u8] = b"ustar";
const TAR_MAGIC_OFFSET: usize = 257;
const PRIVATE_FILE: u32 = 0o600;

/// A stream whose format is known. Reading it yields the decompressed content.
pub struct Stream {
    content: Box<dyn Read>,
    /// Whether the stream is compressed with gzip, which reveals truncation.
    pub is_compressed: bool,
    /// Whether the content is a tar archive.
    pub is_archive: bool,
}

impl Stream {
    /// Reads the first bytes to detect the format.
    pub fn new(source: impl Read + 'static) -> io::Result<Self> {
        let source = read_ahead(BufReader::with_capacity(BUFFER_BYTES, source))?;
        let is_compressed = head(&source).starts_with(GZIP_MAGIC);
        let content: Box<dyn Read> =
            if is_compressed { Box::new(MultiGzDecoder::new(source)) } else { Box::new(source) };
        let content = read_ahead(content)?;
        if head(&content).is_empty() {
            return Err(io::Error::new(ErrorKind::UnexpectedEof, "it is empty"));
        }
        let is_archive = head(&content).get(TAR_MAGIC_OFFSET..).is_some_and(|rest| rest.starts_with(TAR_MAGIC));
        Ok(Self { content: Box::new(content), is_compressed, is_archive })
    }

    /// Writes the archive's files below `directory`, and returns their paths.
    pub fn unpack(self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        let mut paths = Vec::new();
        self.for_each_file(|member| {
            paths.push(member.save_in(directory)?);
            Ok(())
        })?;
        paths.sort();
        paths.dedup();
        Ok(paths)
    }

    /// Calls `visit` with each regular file of the archive. Fails if the archive is truncated, or has a link or another
    /// special file.
    pub(crate) fn for_each_file(self, mut visit: impl FnMut(Member<'_>) -> io::Result<()>) -> io::Result<()> {
        if !self.is_archive {
            return Err(io::Error::other("it is not a tar archive"));
        }
        let mut archive = tar::Archive::new(EndlessReader(self));
        for entry in archive.entries()? {
            let mut entry = entry?;
            let name = relative_name(&entry.path()?)?;
            if is_macos_metadata(&name) {
                continue;
            }
            match entry.header().entry_type() {
                EntryType::Directory | EntryType::XGlobalHeader => {}
                EntryType::Regular | EntryType::GNUSparse => {
                    let modified_at = Duration::from_secs(entry.header().mtime()?);
                    visit(Member { name, modified_at, content: &mut entry })?;
                }
                _ => {
                    let remedy = "leave it out, or give tar the options --dereference --hard-dereference";
                    return Err(io::Error::other(format!("{} is not a regular file; {remedy}", name.display())));
                }
            }
        }
        // An archive ends with two empty blocks, of which one has been read. gzip's checksum follows any padding.
        let EndlessReader(mut stream) = archive.into_inner();
        let remaining_bytes = io::copy(&mut stream, &mut io::sink())?;
        if remaining_bytes < BLOCK_BYTES { Err(truncated()) } else { Ok(()) }
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.content.read(buffer).map_err(name_truncation)
    }
}

/// Treats the end of the stream as an error. The tar library would accept it between two files.
struct EndlessReader(Stream);

impl Read for EndlessReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.0.read(buffer)? {
            0 if !buffer.is_empty() => Err(truncated()),
            count => Ok(count),
        }
    }
}

type ReadAhead<R> = Chain<Cursor<Vec<u8>>, R>;

/// Reads the first block of `source`, so that `head` can show it. The returned reader still yields all bytes.
fn read_ahead<R: Read>(mut source: R) -> io::Result<ReadAhead<R>> {
    let mut head = Vec::new();
    source.by_ref().take(BLOCK_BYTES).read_to_end(&mut head).map_err(name_truncation)?;
    Ok(Cursor::new(head).chain(source))
}

fn head<R>(source: &ReadAhead<R>) -> &[u8] {
    let (first_block, _rest) = source.get_ref();
    first_block.get_ref()
}

fn truncated() -> io::Error {
    io::Error::other("it is truncated; transfer it again")
}

/// Replaces an unexpected end of file with an error that names the remedy.
fn name_truncation(error: io::Error) -> io::Error {
    if error.kind() == ErrorKind::UnexpectedEof { truncated() } else { error }
}

/// macOS's tar adds a file `._NAME` for each file with extended attributes.
fn is_macos_metadata(name: &Path) -> bool {
    name.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"._"))
}

/// The name that `path` has in an archive: without a leading `/` or `./`.
pub fn relative_name(path: &Path) -> io::Result<PathBuf> {
    if path.components().any(|part| part == Component::ParentDir) {
        return Err(io::Error::other(format!("{} is outside the archive", path.display())));
    }
    Ok(path.components().filter(|part| matches!(part, Component::Normal(_))).collect())
}

/// A file of an archive.
pub(crate) struct Member<'a> {
    pub(crate) name: PathBuf,
    pub(crate) content: &'a mut dyn Read,
    /// Since the Unix epoch. Imports use it for data without a timestamp.
    modified_at: Duration,
}

impl Member<'_> {
    pub(crate) fn save_in(self, directory: &Path) -> io::Result<PathBuf> {
        let path = directory.join(&self.name);
        std::fs::create_dir_all(path.parent().unwrap_or(directory))?;
        let mut file = File::options().write(true).create(true).truncate(true).mode(PRIVATE_FILE).open(&path)?;
        io::copy(self.content, &mut file)?;
        file.set_modified(UNIX_EPOCH.checked_add(self.modified_at).unwrap_or(UNIX_EPOCH))?;
        Ok(path)
    }
}

/// Writes an archive. Only [`Packer::finish`] writes the end marker, so readers refuse the output of a failed command.
/// The builder is never dropped, because dropping it would write that marker.
pub struct Packer<'a>(ManuallyDrop<tar::Builder<&'a mut dyn Write>>);

impl<'a> Packer<'a> {
    /// Begins an archive.
    pub fn new(output: &'a mut dyn Write) -> Self {
        Self(ManuallyDrop::new(tar::Builder::new(output)))
    }

    /// Adds the file at `path` as `name`, and deletes it.
    pub fn move_file(&mut self, path: &Path, name: &str) -> io::Result<()> {
        let file = File::open(path)?;
        let mut header = tar::Header::new_gnu();
        header.set_metadata(&file.metadata()?);
        header.set_mode(PRIVATE_FILE);
        self.0.append_data(&mut header, name, file)?;
        std::fs::remove_file(path)
    }

    /// Marks the archive as complete.
    pub fn finish(mut self) -> io::Result<()> {
        self.0.finish()
    }
}

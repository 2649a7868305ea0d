//! File metadata, and the source and sink of a file transfer's bytes.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use aws_lc_rs::digest::{self, Context};
use md5::{Digest, Md5};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncSeekExt, AsyncWrite, AsyncWriteExt};

use super::{Options, Result, TransferError, with_stall_timeout};

pub(super) const CHUNK_BYTES: usize = 64 * 1024;
const NAME_BYTES_MAX: usize = 200;

/// A file's metadata, as announced by its sender.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FileInfo {
    /// The file name. A peer can send any name, so never use it as a path. See [`FileInfo::safe_name`].
    pub name: String,
    /// The file size in bytes.
    pub size: u64,
    /// The file's media type.
    pub media_type: Option<String>,
    /// The file's digests, each with its algorithm: `sha-256`, `sha-512`, `sha-1` or `md5`.
    pub hashes: Vec<(String, Vec<u8>)>,
}

impl FileInfo {
    /// The name as a single component of a path, which is neither hidden nor special on any common system.
    pub fn safe_name(&self) -> String {
        let last_component = self.name.rsplit(['/', '\\']).next().unwrap_or_default();
        let cleaned = last_component.replace(is_unsafe_in_name, "_");
        // Truncate at the front, to keep the extension.
        let start = cleaned.ceil_char_boundary(cleaned.len().saturating_sub(NAME_BYTES_MAX));
        let name = cleaned[start..].trim_matches(['.', ' ', '-']);
        if name.is_empty() {
            "file".into()
        } else if is_windows_device_name(name) {
            format!("_{name}")
        } else {
            name.into()
        }
    }

    /// The announced digest for this algorithm.
    pub(super) fn hash(&self, algorithm: &str) -> Option<&[u8]> {
        self.hashes.iter().find(|(name, _)| name == algorithm).map(|(_, digest)| &digest[..])
    }
}

fn is_unsafe_in_name(character: char) -> bool {
    // A change of the text direction could disguise the extension.
    let changes_direction =
        matches!(character, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    character.is_control() || "<>:\"|?*".contains(character) || changes_direction
}

/// Whether Windows may reserve the name for a device, as it does with `nul.txt` and `COM1`.
fn is_windows_device_name(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or_default().trim_end();
    let letters = stem.trim_end_matches(|it: char| it.is_ascii_digit()).to_ascii_uppercase();
    ["CON", "PRN", "AUX", "NUL", "COM", "LPT"].contains(&letters.as_str())
}

enum Hasher {
    Sha(Box<Context>),
    Md5(Md5),
}

impl Hasher {
    fn new(algorithm: &str) -> Option<Self> {
        let sha = |algorithm| Some(Self::Sha(Box::new(Context::new(algorithm))));
        match algorithm {
            "sha-256" => sha(&digest::SHA256),
            "sha-512" => sha(&digest::SHA512),
            "sha-1" => sha(&digest::SHA1_FOR_LEGACY_USE_ONLY),
            "md5" => Some(Self::Md5(Md5::new())),
            _ => None,
        }
    }

    fn update(&mut self, bytes: &[u8]) {
        match self {
            Self::Sha(context) => context.update(bytes),
            Self::Md5(state) => state.update(bytes),
        }
    }

    fn finish(self) -> Vec<u8> {
        match self {
            Self::Sha(context) => context.finish().as_ref().into(),
            Self::Md5(state) => state.finalize().to_vec(),
        }
    }
}

/// A file to send.
pub struct OutgoingFile {
    /// The metadata announced to the recipient.
    pub info: FileInfo,
    reader: Box<dyn AsyncRead + Send + Unpin>,
    sent_bytes: u64,
}

impl OutgoingFile {
    /// Creates a file of `size` bytes from a reader. Its media type follows from the name's extension. The
    /// recipient gets no hash, unless you add one to `info`.
    pub fn new(name: &str, size: u64, reader: impl AsyncRead + Send + Unpin + 'static) -> Self {
        let media_type = mime_guess::from_path(name).first_raw().map(Into::into);
        Self {
            info: FileInfo { name: name.into(), size, media_type, ..FileInfo::default() },
            reader: Box::new(reader),
            sent_bytes: 0,
        }
    }

    /// Opens a file on disk, and reads it once to compute its hashes.
    ///
    /// # Errors
    /// The file cannot be read.
    pub async fn open(path: impl AsRef<Path>) -> std::io::Result<Self> {
        let mut file = tokio::fs::File::open(&path).await?;
        let mut chunk = vec![0; CHUNK_BYTES];
        let mut size = 0;
        // Jingle announces SHA-256, and stream initiation (XEP-0096) only MD5.
        let mut hashers: Vec<_> =
            ["sha-256", "md5"].into_iter().filter_map(|name| Some((name, Hasher::new(name)?))).collect();
        loop {
            let count = file.read(&mut chunk).await?;
            if count == 0 {
                break;
            }
            for (_, hasher) in &mut hashers {
                hasher.update(&chunk[..count]);
            }
            size += count as u64;
        }
        file.rewind().await?;
        let name = path.as_ref().file_name().unwrap_or_default().to_string_lossy().replace(char::is_control, "_");
        let mut outgoing = Self::new(&name, size, file);
        outgoing.info.hashes = hashers.into_iter().map(|(name, hasher)| (name.into(), hasher.finish())).collect();
        Ok(outgoing)
    }

    /// Reads the next chunk. Returns `None` once the announced size has been read.
    pub(super) async fn next_chunk(&mut self, bytes_max: usize, options: &Options) -> std::io::Result<Option<Vec<u8>>> {
        options.report_progress(self.sent_bytes);
        let mut chunk = vec![0; (self.info.size - self.sent_bytes).min(bytes_max as u64) as usize];
        self.reader.read_exact(&mut chunk).await?;
        self.sent_bytes += chunk.len() as u64;
        Ok(Some(chunk).filter(|it| !it.is_empty()))
    }

    pub(crate) async fn write_to(&mut self, stream: &mut (impl AsyncWrite + Unpin), options: &Options) -> Result<()> {
        while let Some(chunk) = self.next_chunk(CHUNK_BYTES, options).await? {
            with_stall_timeout(stream.write_all(&chunk)).await??;
        }
        Ok(stream.shutdown().await?)
    }
}

/// The destination of a received file. It checks the size and hash, and reports progress.
pub(super) struct FileSink<'a> {
    writer: &'a mut (dyn AsyncWrite + Send + Unpin),
    options: &'a Options,
    size: u64,
    received_bytes: u64,
    /// The hash algorithm in use, and the announced digest. The digest is empty if the sender announces it after the
    /// data.
    pub(super) expected_hash: Option<(String, Vec<u8>)>,
    hasher: Option<Hasher>,
}

impl<'a> FileSink<'a> {
    pub(super) fn new(writer: &'a mut (dyn AsyncWrite + Send + Unpin), file: &FileInfo, options: &'a Options) -> Self {
        let expected_hash = ["sha-256", "sha-512", "sha-1", "md5"]
            .into_iter()
            .find_map(|name| Some((name.to_owned(), file.hash(name)?.to_vec())));
        Self {
            writer,
            options,
            size: file.size,
            received_bytes: 0,
            hasher: expected_hash.as_ref().and_then(|(algorithm, _)| Hasher::new(algorithm)),
            expected_hash,
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.received_bytes == self.size
    }

    pub(super) async fn write(&mut self, bytes: &[u8]) -> Result<()> {
        let received_bytes = self.received_bytes + bytes.len() as u64;
        if received_bytes > self.size {
            return Err(TransferError::Corrupt("size"));
        }
        self.received_bytes = received_bytes;
        if let Some(hasher) = &mut self.hasher {
            hasher.update(bytes);
        }
        self.writer.write_all(bytes).await?;
        self.options.report_progress(self.received_bytes);
        Ok(())
    }

    /// Copies from `stream` until the file is complete or the stream ends. `finish` detects an early end.
    pub(super) async fn read_from(&mut self, stream: &mut (impl AsyncRead + Unpin)) -> Result<()> {
        let mut chunk = vec![0; CHUNK_BYTES];
        while !self.is_complete() {
            let count = with_stall_timeout(stream.read(&mut chunk)).await??;
            if count == 0 {
                break;
            }
            self.write(&chunk[..count]).await?;
        }
        Ok(())
    }

    /// Checks the received data against the announced size and hash, and flushes the writer.
    pub(super) async fn finish(self) -> Result<()> {
        if !self.is_complete() {
            return Err(TransferError::Corrupt("size"));
        }
        if let Some(hasher) = self.hasher
            && let Some((_, expected_digest)) = self.expected_hash
            && hasher.finish() != expected_digest
        {
            return Err(TransferError::Corrupt("hash"));
        }
        Ok(self.writer.flush().await?)
    }
}

/// Removes a partially received file when dropped.
pub(super) struct PartialFileGuard(Option<PathBuf>);

impl PartialFileGuard {
    /// Disarms the guard, and returns the file's path.
    pub(super) fn keep(mut self) -> PathBuf {
        self.0.take().unwrap_or_default()
    }
}

impl Drop for PartialFileGuard {
    fn drop(&mut self) {
        let Some(path) = &self.0 else { return };
        if let Err(error) = std::fs::remove_file(path) {
            tracing::warn!(%error, path = ?self.0, "cannot remove an incomplete file");
        }
    }
}

/// Creates a file under a name that is not in use, so that it follows no symlink and overwrites nothing.
pub(super) async fn create_partial_file(
    directory: &Path,
    name: &str,
) -> std::io::Result<(tokio::fs::File, PartialFileGuard)> {
    for number in 1..10_000 {
        let path = directory.join(if number == 1 { name.to_owned() } else { format!("{number}-{name}") });
        match tokio::fs::File::create_new(&path).await {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            created => return Ok((created?, PartialFileGuard(Some(path)))),
        }
    }
    Err(ErrorKind::AlreadyExists.into())
}

#[test]
fn safe_name_strips_directories_and_unsafe_characters() {
    let cases = [
        ("../../etc/passwd", "passwd"),
        ("C:\\a\\b.txt", "b.txt"),
        ("..", "file"),
        (".bashrc", "bashrc"),
        ("a/", "file"),
        ("nul.txt", "_nul.txt"),
        ("c:a\0\u{202e}", "c_a__"),
    ];
    for (name, safe) in cases {
        assert_eq!(FileInfo { name: name.into(), ..FileInfo::default() }.safe_name(), safe);
    }
    assert!(FileInfo { name: "é".repeat(500) + ".png", ..FileInfo::default() }.safe_name().len() <= NAME_BYTES_MAX);
}

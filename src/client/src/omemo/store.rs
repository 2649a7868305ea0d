//! Keeps the keys and sessions in a directory: `own.json`, and one file for each peer.
//!
//! A message key must never be used twice. So a file is replaced atomically and is on the disk before the message that
//! has changed it is sent, and a lock keeps a second process out.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use aws_lc_rs::digest;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use vesta_xmpp::BareJid;

use super::OmemoError;
use super::keys::OwnKeys;
use super::peer::Peer;

const FORMAT: u32 = 1;
const OWN_FILE: &str = "own.json";

/// The content of each file.
#[derive(Serialize, Deserialize)]
struct Record<T> {
    format: u32,
    account: String,
    data: T,
}

pub(super) struct Store {
    directory: PathBuf,
    _lock: File,
}

fn failure_at(path: &Path) -> impl FnOnce(io::Error) -> OmemoError {
    move |source| OmemoError::Store { path: path.to_owned(), source }
}

/// Opens a file that only its owner can read.
fn create_private(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true).create(true).truncate(true).open(path)
}

fn lock_directory(directory: &Path) -> io::Result<File> {
    fs::create_dir_all(directory)?;
    let lock = create_private(&directory.join("lock"))?;
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => Err(io::Error::other("another client is using it")),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

fn read_record<T: DeserializeOwned>(path: &Path, account: &BareJid) -> io::Result<Option<T>> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        outcome => outcome?,
    };
    let record: Record<T> = serde_json::from_slice(&bytes)?;
    if record.format != FORMAT {
        return Err(io::Error::other("a later release has written it"));
    }
    if record.account != account.as_str() {
        return Err(io::Error::other(format!("it belongs to {}", record.account)));
    }
    Ok(Some(record.data))
}

impl Store {
    pub(super) fn open(directory: &Path) -> Result<Self, OmemoError> {
        Ok(Self { directory: directory.to_owned(), _lock: lock_directory(directory).map_err(failure_at(directory))? })
    }

    fn read<T: DeserializeOwned>(&self, name: &str, account: &BareJid) -> Result<Option<T>, OmemoError> {
        let path = self.directory.join(name);
        read_record(&path, account).map_err(failure_at(&path))
    }

    fn write(&self, name: &str, account: &BareJid, data: impl Serialize) -> Result<(), OmemoError> {
        let path = self.directory.join(name);
        self.replace_file(&path, &Record { format: FORMAT, account: account.to_string(), data })
            .map_err(failure_at(&path))
    }

    fn replace_file(&self, path: &Path, content: &impl Serialize) -> io::Result<()> {
        let temporary = self.directory.join("next");
        let mut file = create_private(&temporary)?;
        file.write_all(&serde_json::to_vec(content)?)?;
        file.sync_all()?;
        fs::rename(&temporary, path)?;
        #[cfg(unix)]
        File::open(&self.directory)?.sync_all()?;
        Ok(())
    }

    pub(super) fn read_own(&self, account: &BareJid) -> Result<Option<OwnKeys>, OmemoError> {
        self.read(OWN_FILE, account)
    }

    pub(super) fn write_own(&self, account: &BareJid, keys: &OwnKeys) -> Result<(), OmemoError> {
        self.write(OWN_FILE, account, keys)
    }

    pub(super) fn read_peer(&self, account: &BareJid) -> Result<Peer, OmemoError> {
        Ok(self.read(&peer_file(account), account)?.unwrap_or_default())
    }

    pub(super) fn write_peer(&self, account: &BareJid, peer: &Peer) -> Result<(), OmemoError> {
        self.write(&peer_file(account), account, peer)
    }
}

/// An address can be too long for a file's name.
fn peer_file(account: &BareJid) -> String {
    format!("{}.json", hex::encode(digest::digest(&digest::SHA256, account.as_str().as_bytes())))
}

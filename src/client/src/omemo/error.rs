//! Why OMEMO has failed.

use std::path::PathBuf;

use vesta_xmpp::BareJid;

use super::Fingerprint;
use crate::Error;
use crate::files::TransferError;

/// Why a message cannot be encrypted or decrypted.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OmemoError {
    /// The recipient, or every member of the room, lacks a device that is trusted and can read this content.
    #[error("{0} has no trusted OMEMO device that can read this message")]
    NoDevice(BareJid),
    /// The room hides its occupants' addresses, so their keys cannot be found.
    #[error("the room does not reveal its occupants' addresses")]
    AnonymousRoom,
    /// The message is plaintext.
    #[error("the message is not encrypted")]
    NotEncrypted,
    /// The sender does not know or does not trust this device.
    #[error("the message is not encrypted for this device")]
    NotForThisDevice,
    /// This device lacks the session or the prekey that the sender has used. It starts a new session, so that later
    /// messages can be read.
    #[error("there is no session with the sender's device")]
    NoSession,
    /// The message has been decrypted before.
    #[error("the message has been decrypted before")]
    Duplicate,
    /// The data was changed, or the session is broken.
    #[error("the data cannot be decrypted")]
    Undecryptable,
    /// The sender's device has this fingerprint, which is not trusted.
    #[error("the sender's device {0} is not trusted")]
    Untrusted(Fingerprint),
    /// A message, a bundle or an argument is invalid.
    #[error("invalid OMEMO data: {0}")]
    Malformed(&'static str),
    /// The store cannot be read or written.
    #[error("the OMEMO store at {path} cannot be used: {source}")]
    Store {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// An upload or download has failed.
    #[error(transparent)]
    Transfer(#[from] TransferError),
    /// An XMPP request has failed.
    #[error(transparent)]
    Xmpp(#[from] Error),
}

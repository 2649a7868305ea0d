//! Encrypted uploads (XEP-0454). The link holds the key, so it must be sent only in an encrypted message.

use std::io::Cursor;

use super::crypto::{self, GCM_NONCE_BYTES, GCM_TAG_BYTES, KEY_BYTES};
use super::{Omemo, OmemoError};
use crate::files::{Options, OutgoingFile, TransferError};

const SCHEME: &str = "aesgcm://";
const INVALID_LINK: OmemoError = OmemoError::Malformed("the link is not aesgcm://HOST/PATH#IV_AND_KEY");

/// Whether a body is the link to an encrypted file. A thumbnail may follow on a second line.
pub(super) fn is_link(body: &str) -> bool {
    parse_link(body).is_ok()
}

/// Returns the address without its scheme, and the IV followed by the key.
fn parse_link(link: &str) -> Result<(&str, Vec<u8>), OmemoError> {
    let first_line = link.lines().next().unwrap_or_default();
    let (address, fragment) =
        first_line.strip_prefix(SCHEME).and_then(|rest| rest.rsplit_once('#')).ok_or(INVALID_LINK)?;
    let secret = hex::decode(fragment).ok().filter(|secret| secret.len() > KEY_BYTES).ok_or(INVALID_LINK)?;
    Ok((address, secret))
}

impl Omemo {
    /// Encrypts a file in memory, and uploads it. Returns an `aesgcm://` link, to send as
    /// [`message::attachment`](crate::message::attachment) through [`Omemo::send`]. The server sees the file's name and
    /// size.
    ///
    /// # Errors
    /// As [`Client::upload`](crate::Client::upload).
    pub async fn upload(&self, mut file: OutgoingFile, options: &Options) -> Result<String, OmemoError> {
        let mut data = Vec::new();
        file.write_to(&mut data, &Options::default()).await?;
        let nonce = crypto::random_bytes::<GCM_NONCE_BYTES>();
        let key = crypto::random_bytes::<KEY_BYTES>();
        crypto::seal_gcm(&key, nonce, &mut data)?;
        let encrypted = OutgoingFile::new(&file.info.name, data.len() as u64, Cursor::new(data));
        let url = self.client.upload(encrypted, options).await?;
        let (_scheme, address) =
            url.split_once("://").ok_or_else(|| TransferError::Unsupported("the slot's URL has no scheme".into()))?;
        Ok(format!("{SCHEME}{address}#{}{}", hex::encode(nonce), hex::encode(key)))
    }

    /// Downloads and decrypts the file at an `aesgcm://` link, if it has at most `bytes_max`.
    ///
    /// # Errors
    /// The link is invalid, or the file was changed. Otherwise as [`Client::download`](crate::Client::download).
    pub async fn download(&self, link: &str, bytes_max: u64, options: &Options) -> Result<Vec<u8>, OmemoError> {
        let (address, secret) = parse_link(link)?;
        let (nonce, key) = secret.split_at(secret.len() - KEY_BYTES);
        let size_max = bytes_max.saturating_add(GCM_TAG_BYTES as u64);
        let mut data = Vec::new();
        let mut outcome = self.client.download(&format!("https://{address}"), size_max, &mut data, options).await;
        // The link does not say whether its server has TLS.
        if matches!(outcome, Err(TransferError::Xmpp(_))) && data.is_empty() && !self.client.network.requires_tls() {
            outcome = self.client.download(&format!("http://{address}"), size_max, &mut data, options).await;
        }
        if let Err(TransferError::TooLarge(_)) = outcome {
            return Err(TransferError::TooLarge(bytes_max).into());
        }
        outcome?;
        crypto::open_gcm(key, nonce, &mut data)?;
        Ok(data)
    }
}

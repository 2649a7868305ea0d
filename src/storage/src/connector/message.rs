//! The messages of PostgreSQL's protocol that the tunnel reads and writes while it connects.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::tls;
use crate::fault::TLS_HANDSHAKE_FAILED;

pub(super) const AUTHENTICATION: u8 = b'R';
pub(super) const ERROR_RESPONSE: u8 = b'E';
pub(super) const PASSWORD: u8 = b'p';
const MAX_BODY_BYTES: u32 = 65_536;

/// Reads a message, and returns its type and body.
pub(super) async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<(u8, Vec<u8>)> {
    let kind = stream.read_u8().await?;
    let length = stream.read_u32().await?;
    let length = length.checked_sub(4).filter(|&length| length <= MAX_BODY_BYTES);
    let mut body = vec![0; length.ok_or_else(|| io::Error::other("a message has an invalid length"))? as usize];
    stream.read_exact(&mut body).await?;
    Ok((kind, body))
}

pub(super) async fn write(stream: &mut (impl AsyncWrite + Unpin), kind: u8, body: &[u8]) -> io::Result<()> {
    stream.write_all(&[&[kind][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat()).await?;
    stream.flush().await
}

/// The body of an `ErrorResponse`, which sqlx returns to its caller.
pub(super) struct Failure(pub Vec<u8>);

impl Failure {
    pub fn new(sqlstate: &str, text: &str) -> Self {
        Self(format!("SFATAL\0VFATAL\0C{sqlstate}\0M{}\0\0", text.replace('\0', "")).into_bytes())
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            Some(error) => Self::new(TLS_HANDSHAKE_FAILED, &tls::explain(error)),
            None => Self::new("08001", &format!("cannot connect: {error}")),
        }
    }
}

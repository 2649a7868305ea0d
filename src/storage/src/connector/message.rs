//! The messages of PostgreSQL's protocol that the tunnel reads and writes while it connects.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::tls;
use crate::fault::TLS_HANDSHAKE_FAILED;

pub(super) const AUTHENTICATION: u8 = b'R';
pub(super) const ERROR_RESPONSE: u8 = b'E';
pub(super) const PASSWORD: u8 = b'p';
const MAX_BODY_BYTES: u32 = 65_536;
/// A message's length counts the length field itself.
const LENGTH_FIELD_BYTES: u32 = 4;
/// The SQLSTATE code of a client that cannot establish a connection.
const CANNOT_CONNECT: &str = "08001";

/// Reads a message, and returns its type and body.
pub(super) async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<(u8, Vec<u8>)> {
    let kind = stream.read_u8().await?;
    let length = stream.read_u32().await?;
    let body_length = match length.checked_sub(LENGTH_FIELD_BYTES) {
        Some(body_length) if body_length <= MAX_BODY_BYTES => body_length,
        _ => return Err(io::Error::other("a message has an invalid length")),
    };
    let mut body = vec![0; body_length as usize];
    stream.read_exact(&mut body).await?;
    Ok((kind, body))
}

pub(super) async fn write(stream: &mut (impl AsyncWrite + Unpin), kind: u8, body: &[u8]) -> io::Result<()> {
    let length = body.len() as u32 + LENGTH_FIELD_BYTES;
    let mut message = vec![kind];
    message.extend_from_slice(&length.to_be_bytes());
    message.extend_from_slice(body);
    stream.write_all(&message).await?;
    stream.flush().await
}

/// The body of an `ErrorResponse`, which sqlx returns to its caller.
pub(super) struct Failure(pub Vec<u8>);

impl Failure {
    pub fn new(sqlstate: &str, text: &str) -> Self {
        // Each field is a letter and a text that ends with NUL: `S` and `V` are the severity, `C` is the code, and `M`
        // is the message.
        Self(format!("SFATAL\0VFATAL\0C{sqlstate}\0M{}\0\0", text.replace('\0', "")).into_bytes())
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            Some(error) => Self::new(TLS_HANDSHAKE_FAILED, &tls::explain(error)),
            None => Self::new(CANNOT_CONNECT, &format!("cannot connect: {error}")),
        }
    }
}

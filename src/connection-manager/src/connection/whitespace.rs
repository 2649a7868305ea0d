//! Whitespace between the steps of a negotiation. Some libraries end each element with a line feed, and some send
//! keepalives at any time. Either can arrive where XML or TLS allows none: before an XML declaration, or before the TLS
//! handshake.

use std::io::{self, Read};

use socket2::SockRef;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

const CHUNK_BYTES: usize = 64;

/// The number of XML whitespace bytes at the start of `bytes`.
pub(super) fn count_leading(bytes: &[u8]) -> usize {
    bytes.iter().take_while(|byte| matches!(byte, b' ' | b'\t' | b'\r' | b'\n')).count()
}

/// Discards the bytes received so far, without waiting. Returns whether they were all whitespace, and at most `limit`.
///
/// Reads from the kernel directly: the runtime may not know yet that the socket is readable.
pub(super) fn discard_received(stream: &TcpStream, limit: usize) -> io::Result<bool> {
    let socket = SockRef::from(stream);
    let mut chunk = [0; CHUNK_BYTES];
    let mut total = 0;
    while total <= limit {
        match (&*socket).read(&mut chunk) {
            Ok(0) => return Ok(true),
            Ok(count) if count_leading(&chunk[..count]) < count => return Ok(false),
            Ok(count) => total += count,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(true),
            Err(error) => return Err(error),
        }
    }
    Ok(false)
}

/// Discards up to `limit` bytes of whitespace, and leaves the first other byte unread. No TLS record begins with
/// whitespace.
pub(super) async fn skip(stream: &mut TcpStream, limit: usize) -> io::Result<()> {
    let mut chunk = [0; CHUNK_BYTES];
    let mut total = 0;
    while total <= limit {
        let peeked = stream.peek(&mut chunk).await?;
        let count = count_leading(&chunk[..peeked]);
        if count == 0 {
            return Ok(());
        }
        total += stream.read_exact(&mut chunk[..count]).await?;
    }
    Err(io::Error::new(io::ErrorKind::InvalidData, "too much whitespace before the TLS handshake"))
}

//! Graceful close of a connection (RFC 6120 §4.4, §4.9.1.1). Sends the pending output, the end tag and TLS
//! close_notify, then gives the peer time to read them.

use std::io;
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use vesta_xmpp::StreamError;

use super::input;
use super::transport::Transport;

/// The end tag of a stream.
pub(super) const END_TAG: &[u8] = b"</stream:stream>";
/// An incomplete start tag, which is sent last when the client should see its connection as broken and resume its
/// session. Just closing the socket is not enough: Android's XML parser reports no error if the input ends between two
/// elements, so the client Conversations would not notice until its next ping. A TCP reset would not pass every proxy.
pub(super) const UNFINISHED_TAG: &[u8] = b"<r xmlns='urn:xmpp:sm:3'";
/// Maximum bytes to read and discard while the peer closes its side.
const LINGER_BYTES_MAX: usize = 1024 * 1024;

/// Appends the error and the end tag.
pub(super) fn write_error(out: &mut Vec<u8>, error: &StreamError) {
    error.write(out);
    out.extend_from_slice(END_TAG);
}

/// Sends `final_bytes`, closes our side and waits for the peer to close, all within `timeout`. Closing a socket with
/// unread input would reset it, and the peer would never read the error.
pub(super) async fn close(transport: Transport, final_bytes: Vec<u8>, timeout: Duration) {
    // The result is irrelevant, because the connection is closed either way.
    let _ = tokio::time::timeout(timeout, send_and_linger(transport, final_bytes)).await;
}

/// Sends `final_bytes` and closes our side. Then discards input until the peer closes, or has sent `LINGER_BYTES_MAX`.
async fn send_and_linger(mut transport: Transport, final_bytes: Vec<u8>) -> io::Result<()> {
    transport.write_all(&final_bytes).await?;
    drop(final_bytes);
    transport.shutdown().await?;
    let mut ignored = 0;
    while ignored < LINGER_BYTES_MAX {
        match std::future::poll_fn(|cx| input::poll_read(&mut transport, cx, <[u8]>::len)).await? {
            0 => break,
            count => ignored += count,
        }
    }
    Ok(())
}

//! The outbound path from the routers to the socket. All queued output is sent in one write and acknowledged once it is
//! written.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::AsyncWrite;

use super::transport::Transport;
use crate::state::ManagerState;
use crate::uplink::outgoing::Batch;
use crate::uplink::session::Session;

/// The writing half of an established stream. It owns no buffer while the queue is empty.
#[derive(Debug, Default)]
pub(super) struct Output {
    batch: Option<Batch>,
    bytes_written: usize,
}

impl Output {
    /// Writes until the queue is empty or the socket would block.
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        transport: &mut Transport,
        session: &Arc<Session>,
        shared: &ManagerState,
    ) -> Poll<io::Result<()>> {
        loop {
            let Some(batch) = &self.batch else {
                match session.take_outgoing() {
                    Some(batch) => self.batch = Some(batch),
                    None => return Poll::Ready(Ok(())),
                }
                continue;
            };
            if self.bytes_written < batch.bytes.len() {
                let count = ready!(Pin::new(&mut *transport).poll_write(cx, &batch.bytes[self.bytes_written..]))?;
                if count == 0 {
                    return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
                }
                shared.metrics.bytes_out.inc_by(count as u64);
                self.bytes_written += count;
                continue;
            }
            ready!(Pin::new(&mut *transport).poll_flush(cx))?;
            session.mark_written(batch.last_sequence);
            self.batch = None;
            self.bytes_written = 0;
        }
    }

    /// Returns the unwritten output, in order, to be sent on close.
    pub(super) fn into_unwritten(self, session: &Session) -> Vec<u8> {
        let mut rest = self.batch.map(|batch| batch.bytes[self.bytes_written..].to_vec()).unwrap_or_default();
        if let Some(batch) = session.take_outgoing() {
            rest.extend_from_slice(&batch.bytes);
        }
        rest
    }
}

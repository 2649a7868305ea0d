//! BOSH sessions (XEP-0124, XEP-0206). A session is a task that turns requests into the byte stream of an ordinary
//! client connection.

pub(super) mod body;
pub(super) mod session;

use std::sync::{Arc, OnceLock};

use bytes::{Buf, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use vesta_xmpp::BareJid;
use vesta_xmpp::hash::HashMap;

use self::body::Body;
use self::session::{ReplySender, Session};

/// This manager's sessions, by id. Each counts as a connection, so the connection limits bound them.
#[derive(Debug, Default)]
pub(super) struct Sessions(pub(super) Mutex<HashMap<String, Handle>>);

/// The HTTP handlers' access to a session's task.
#[derive(Clone, Debug)]
pub(super) struct Handle {
    pub(super) requests: mpsc::Sender<Event>,
    pub(super) account: Arc<OnceLock<BareJid>>,
}

/// A message from an HTTP handler to a session's task.
#[derive(Debug)]
pub(super) enum Event {
    /// A request, and the channel for its response.
    Request(Body, ReplySender),
    /// The HTTP connection of the request with this id has closed.
    Abandoned(u64),
}

/// Runs a BOSH session until it ends. The XMPP stream sees the dropped pipe as a lost connection, so the XMPP session
/// stays resumable with XEP-0198.
pub(super) async fn run(mut session: Session, mut requests: mpsc::Receiver<Event>, pipe: DuplexStream) {
    let (mut reader, mut writer) = tokio::io::split(pipe);
    let mut output = BytesMut::new();
    while !session.is_finished() {
        let deadline = session.deadline();
        let has_capacity = session.has_capacity();
        tokio::select! {
            biased;
            written = writer.write(&session.input), if !session.input.is_empty() => {
                // A write fails only if the stream has ended, and then the input is discarded.
                session.input.advance(written.unwrap_or(session.input.len()));
            }
            // The next request waits until the stream has taken the previous payload, which gives backpressure.
            Some(event) = requests.recv(), if session.input.is_empty() => match event {
                Event::Request(body, reply) => session.handle_request(body, reply, Instant::now()),
                Event::Abandoned(rid) => session.abandon_request(rid, Instant::now()),
            },
            read = reader.read_buf(&mut output), if has_capacity => match read {
                Ok(0) | Err(_) => session.handle_stream_end(Instant::now()),
                Ok(_) => {
                    let count = session.handle_stream_output(&output, Instant::now());
                    output.advance(count);
                }
            },
            () = sleep_until(deadline) => session.handle_timeout(Instant::now()),
        }
    }
}

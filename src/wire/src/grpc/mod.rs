//! Implements the protocols between nodes over gRPC: the client side, the server side, and the limits of both.
//!
//! - `batch`, `runs`: batches of frames and their size limits; frames that share a stanza or a recipient
//! - `send_queue`: collects a link's outgoing frames into batches
//! - `pump`: moves frames between a [`Link`](crate::link::Link) and a stream of batches, with credit-based flow control
//! - `connect`: one HTTP/2 connection to an authenticated node
//! - [`dialer`](GrpcDialer): opens links and makes calls
//! - `accept`: accepts connections and authenticates the peer
//! - [`server`](serve): serves those connections
//! - [`socket`](bind_socket): administration over a Unix socket
//! - `access`: which role may call which service
//! - `appends`: the AppendEntries of all Raft groups, over one link
//! - `attach`, `forward`, `raft`, `cluster`, `administration`: the server and client of each service
//!
//! A batch takes one `writev` at its sender, and one `epoll_wait` and one `recv` at its receiver. On each side it
//! passes one channel and three tasks. The sender's are the link's owner, the HTTP/2 stream and the connection, and the
//! receiver's are the connection, the pump and the owner. hyper spawns the tasks of connections and streams.
//!
//! Unanswered pings detect a dead or frozen peer within 5 seconds. A peer's input is bounded: messages by
//! [`MESSAGE_BYTES_MAX`], snapshots by [`SNAPSHOT_STATE_BYTES_MAX`](crate::raft::SNAPSHOT_STATE_BYTES_MAX), frames by
//! the granted credits, and streams, headers and windows by the HTTP/2 settings. A peer that exceeds a limit loses the
//! stream or the connection. Other connections are unaffected.

mod accept;
mod access;
mod administration;
mod appends;
mod attach;
mod batch;
mod cluster;
mod connect;
mod dialer;
mod forward;
mod pump;
mod raft;
mod runs;
mod send_queue;
mod server;
mod socket;
#[cfg(feature = "testing")]
pub mod testing;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use administration::AdministrationClient;
pub use dialer::GrpcDialer;
pub use server::{ServeError, Services, serve};
pub use socket::{bind_socket, serve_socket};

/// The largest message accepted from another node, in bytes. Batches are far smaller, but Raft entries come close.
pub const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// How many connections one listener holds at a time, handshakes included. Further ones wait in the kernel's backlog.
pub const CONNECTIONS_MAX: usize = 4096;

/// The HTTP/2 flow-control window of each stream.
const STREAM_WINDOW_BYTES: u32 = 2 * 1024 * 1024;
/// The HTTP/2 flow-control window of each connection.
const CONNECTION_WINDOW_BYTES: u32 = 4 * 1024 * 1024;
/// HTTP/2: the largest DATA frame that this side accepts. Each frame costs its sender a system call, and a full batch
/// would take sixteen frames of the default size.
const HTTP2_FRAME_BYTES_MAX: u32 = 64 * 1024;
/// The maximum number of concurrent calls and links per HTTP/2 connection. All Raft groups of a pair of routers share
/// one connection.
const STREAMS_PER_CONNECTION_MAX: u32 = 1024;
/// The maximum size of one HTTP/2 request's headers.
const HEADER_BYTES_MAX: u32 = 16 * 1024;
/// How many HTTP/2 streams a peer may reset before they are served. This limits the Rapid Reset attack
/// (CVE-2023-44487).
const PENDING_RESETS_MAX: usize = 64;
/// A ping is sent after this long without incoming data.
const PING_INTERVAL: Duration = Duration::from_secs(2);
/// The peer is considered dead if it does not answer a ping within this time.
const PING_TIMEOUT: Duration = Duration::from_millis(2500);
/// The size of the read buffer beneath each TLS connection. Without it, the TLS layer would read 4 KiB at a time.
const READ_BUFFER_BYTES: usize = 64 * 1024;
/// Timeout for connecting, covering both TCP and TLS.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for a call between nodes, and for opening a link.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for one step of changing a shard's voters. The new voters have to catch up within it.
const SHARD_CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for transferring a whole snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(300);
/// Timeout for an operator's request, which may involve every router and wait for a leader and for the database.
const ADMINISTRATION_TIMEOUT: Duration = Duration::from_secs(60);

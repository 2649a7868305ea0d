//! Bounded, ordered, two-way links of frames: in-process channels, or the ends of a gRPC stream.

use async_trait::async_trait;
use tokio::sync::mpsc;
use vesta_telemetry::QueueLevel;

use crate::attach::{RouterInfo, ToManager, ToRouter};
use crate::forward::{FromOwner, ToOwner};

/// Maximum number of queued frames in one direction of a link. When the queue is full, a manager waits, and a router
/// leaves the frames in the sessions' outboxes until there is space.
pub const QUEUED_FRAMES_MAX: usize = 4096;

/// One end of a link. The link has ended once either channel is closed.
#[derive(Debug)]
pub struct Link<S, R> {
    /// Sends frames to the other side.
    pub sender: mpsc::Sender<S>,
    /// Receives frames from the other side.
    pub receiver: mpsc::Receiver<R>,
}

/// A manager's end of a link to a router.
pub type ManagerLink = Link<ToRouter, ToManager>;
/// A router's end of a link to a manager.
pub type RouterLink = Link<ToManager, ToRouter>;
/// The sending router's end of a forwarding link.
pub type ForwardLink = Link<ToOwner, FromOwner>;
/// The receiving router's end of a forwarding link.
pub type OwnerLink = Link<FromOwner, ToOwner>;

/// The fill level of a bounded channel, such as one direction of a link.
pub fn fill_level<T>(sender: &mpsc::Sender<T>) -> QueueLevel {
    QueueLevel::new(sender.max_capacity() - sender.capacity(), sender.max_capacity())
}

/// Creates both ends of an in-process link.
pub fn pair<A, B>() -> (Link<A, B>, Link<B, A>) {
    let (to_second, from_first) = mpsc::channel(QUEUED_FRAMES_MAX);
    let (to_first, from_second) = mpsc::channel(QUEUED_FRAMES_MAX);
    (Link { sender: to_second, receiver: from_second }, Link { sender: to_first, receiver: from_first })
}

/// Why a link could not be opened.
#[derive(Clone, Debug, thiserror::Error)]
pub enum LinkError {
    /// The address is unreachable.
    #[error("{address} cannot be reached: {reason}")]
    Unreachable {
        /// The network address.
        address: String,
        /// The transport's error message.
        reason: String,
    },
    /// The other side refuses the link because of a wrong certificate, role or version.
    #[error("{address} refuses the link: {reason}")]
    Refused {
        /// The network address.
        address: String,
        /// The other side's error message.
        reason: String,
    },
}

/// Opens a manager's links to routers.
#[async_trait]
pub trait AttachDialer: Send + Sync + 'static {
    /// Connects to one router.
    async fn attach(&self, router: &RouterInfo) -> Result<ManagerLink, LinkError>;
}

/// Accepts links from managers. The router implements it.
pub trait AttachAcceptor: Send + Sync + 'static {
    /// Serves `link` until it ends. `peer` is the name in the manager's certificate, if there is one.
    fn accept(&self, link: RouterLink, peer: Option<String>);
}

/// Opens a router's links to other routers.
#[async_trait]
pub trait ForwardDialer: Send + Sync + 'static {
    /// Connects to one router.
    async fn forward(&self, router: &RouterInfo) -> Result<ForwardLink, LinkError>;
}

/// Accepts links from other routers.
pub trait ForwardAcceptor: Send + Sync + 'static {
    /// Serves `link` until it ends. `peer` is the name in the router's certificate, if there is one.
    fn accept(&self, link: OwnerLink, peer: Option<String>);
}

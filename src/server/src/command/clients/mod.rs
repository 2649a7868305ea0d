//! The commands that connect to an XMPP server as a client or component.

#[cfg(feature = "bridges")]
pub(crate) mod bridge;
mod metrics_listener;
pub(crate) mod probe;
pub(crate) mod send;

//! An asynchronous XMPP client: STARTTLS or direct TLS, SCRAM with channel binding, session resumption, stanzas,
//! requests, roster, presence, archives, carbons and receipts.
//!
//! A bot that echoes messages, including those sent while it was offline:
//!
//! ```no_run
//! use vesta_client::{Client, ClientEvent, Config};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), vesta_client::Error> {
//!     let (client, mut events) = Client::connect(Config::new("echo@example.com", "secret")?).await?;
//!     client.set_available().await?;
//!     while let Some(event) = events.recv().await {
//!         match event {
//!             ClientEvent::Message(message) => {
//!                 let Some(body) = &message.body else { continue };
//!                 if let Err(error) = client.send(message.automatic_reply(body)).await {
//!                     eprintln!("cannot answer {}: {error}", message.from);
//!                 }
//!             }
//!             ClientEvent::Ended { reason, .. } => return Err(reason),
//!             _ => {}
//!         }
//!     }
//!     Ok(())
//! }
//! ```
//!
//! The client reconnects by itself, and restores its presence and its rooms. [`Client::send`] fails while it has no
//! session. Another bot's answers arrive as [`ClientEvent::AutomaticAnswer`], so two such bots do not loop.
//!
//! - [`Client`], [`Events`], [`ClientEvent`]: the handle to a session, and its events
//! - [`Room`], [`MucEvent`]: rooms (XEP-0045)
//! - [`Archive`], [`History`]: message archives (XEP-0313)
//! - [`message`]: chat states, markers, corrections, replies, reactions and retractions
//! - [`contacts`]: a live roster with presence, and a policy for contact requests
//! - `omemo`: end-to-end encryption (feature `omemo`)
//! - [`disco`], [`pubsub`], [`profile`], [`bookmarks`], [`blocking`], [`push`], [`commands`], [`search`], [`account`]:
//!   one typed API each
//! - `files`: HTTP upload, Jingle file transfer and stream initiation (feature `files`)
//! - [`calls`]: Jingle calls, as SDP for any WebRTC stack
//! - [`extension`]: payloads and handlers of your own; filtered streams
//! - [`component`]: server-side programs with a domain of their own (XEP-0114)
//! - [`Stream`]: the low-level API: a stream that the caller drives directly
//! - [`Config`]: account, server address, certificate trust, timeouts and stream management
//! - [`stanza`]: helpers that build and read common stanzas
//!
//! The features `websocket` and `bosh` add `Config::with_url` and `Config::with_web_discovery`, and `proxy` adds
//! `Config::with_proxy`. `full` enables all features.
//!
//! The `tracing` target `vesta_client::xml` logs each stream's XML at the level `TRACE`, without credentials.
//!
//! # Delivery guarantees
//!
//! With stream management (XEP-0198), a stanza that [`Client::send`] has accepted has one of three outcomes:
//!
//! - The server acknowledges it ([`ClientEvent::Acknowledged`]).
//! - Its session is lost, and it is returned to the application because it may or may not have arrived
//!   ([`ClientEvent::NewSession`], [`ClientEvent::Ended`]).
//! - The process ends.
//!
//! A lost connection does not end the session. The client reconnects to the same or another endpoint and resumes,
//! without loss, duplicates or reordering in either direction ([`ClientEvent::Resumed`]). Every message carries an
//! origin-id (XEP-0359), which stays the same when the message is resent.
//!
//! # Queues
//!
//! Each client has one task that owns its connection. Every queue is bounded:
//!
//! | queue | limit | when full |
//! |---|---|---|
//! | stanzas to send | 64 | the sender waits |
//! | unacknowledged stanzas ([`StreamManagementConfig`]) | 256, or 1 MiB | the sender waits |
//! | unread events | 512; 16,384 while a caller waits for a response or to send | the client stops reading |
//! | outgoing requests | 1,024 | [`Error::TooManyRequests`] |
//! | unanswered incoming requests | 256 | refused with `resource-constraint` |
//!
//! An incoming stanza counts as received once it is in the event queue.

pub mod account;
mod archive;
mod backoff;
pub mod blocking;
pub mod bookmarks;
pub mod calls;
mod carbons;
mod client;
mod client_event;
pub mod commands;
mod compat;
pub mod component;
mod config;
mod connection;
pub mod contacts;
pub mod disco;
mod discovery;
mod error;
mod event;
pub mod extension;
#[cfg(feature = "files")]
pub mod files;
mod incoming;
mod jingle;
pub mod login;
mod login_cache;
pub mod message;
#[cfg(feature = "omemo")]
pub mod omemo;
mod paging;
mod pending;
mod presence;
pub mod profile;
pub mod pubsub;
pub mod push;
mod random;
mod recent;
mod rooms;
mod roster;
pub mod search;
mod session;
pub mod stanza;
mod stream;
mod stream_management;
mod tls;
mod transport;
mod xml_log;

#[cfg(test)]
mod tests;

#[allow(deprecated)]
pub use archive::Archived;
pub use archive::{Archive, ArchivedMessage, History};
pub use backoff::Backoff;
pub use client::{Client, SessionInfo};
pub use client_event::ClientEvent;
#[allow(deprecated)]
pub use config::Management;
pub use config::{Config, Endpoint, Keepalive, Security, Server, StreamManagementConfig, Timeouts, Trust};
pub use error::{Error, ErrorKind};
pub use event::{Event, Events, IqRequest};
pub use login_cache::LoginCache;
#[allow(deprecated)]
pub use pending::PENDING_MAX;
pub use pending::PENDING_REQUESTS_MAX;
pub use presence::Presence;
pub use rooms::{Departure, Invitation, InvitationEvent, LeaveReason, MucEvent, Occupant, Room, RoomEvent};
pub use stream::{Established, Stream, Transport};
pub use tls::TlsInfo;

/// The TLS library, for [`Trust`] and [`TlsInfo`].
pub use rustls;
/// The XMPP protocol types.
pub use vesta_xmpp as xmpp;

/// The former name of [`LoginCache`].
#[deprecated(note = "renamed to `LoginCache`")]
pub type Known = LoginCache;

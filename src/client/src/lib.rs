//! An asynchronous XMPP client: STARTTLS or direct TLS, SCRAM with channel binding, session resumption, stanzas, requests, roster,
//! presence, archives, carbons and receipts.
//!
//! A bot that echoes every message, including those sent while it was offline:
//!
//! ```no_run
//! use vesta_client::{Client, Config, Event, stanza};
//! use vesta_client::xmpp::Envelope;
//!
//! async fn echo(last_seen: Option<String>) -> Result<(), vesta_client::Error> {
//!     let (client, mut events) = Client::connect(Config::new("echo@example.com", "secret")?).await?;
//!     client.set_presence(None, Some("Say something"), 0).await?;
//!     let mut missed = client.archive().catch_up(last_seen.as_deref());
//!     while let Some(archived) = missed.next().await? {
//!         reply(&client, &archived.message).await?;
//!     }
//!     while let Some(event) = events.next().await {
//!         match event {
//!             Event::Message(message) => reply(&client, &message).await?,
//!             // The session could not be resumed: resend the unacknowledged stanzas.
//!             Event::NewSession { unacknowledged, .. } => {
//!                 client.set_presence(None, Some("Say something"), 0).await?;
//!                 for stanza in unacknowledged {
//!                     client.send(stanza).await?;
//!                 }
//!             }
//!             // The client reconnects and resumes by itself.
//!             Event::Disconnected(_) | Event::Resumed => {}
//!             _ => {}
//!         }
//!     }
//!     Ok(())
//! }
//!
//! async fn reply(client: &Client, message: &Envelope) -> Result<(), vesta_client::Error> {
//!     match (&message.from, stanza::body(message)) {
//!         (Some(from), Some(body)) => client.chat(from.clone(), &body).await,
//!         _ => Ok(()),
//!     }
//! }
//! ```
//!
//! | module | subject |
//! |---|---|
//! | [`Client`], [`Events`] | the handle to a session, and its events |
//! | [`Room`], [`RoomEvent`] | rooms (XEP-0045) |
//! | [`Archive`], [`History`] | message archives (XEP-0313) |
//! | [`message`] | chat states, markers, corrections, replies, reactions and retractions |
//! | [`disco`], [`pubsub`], [`profile`], [`bookmarks`], [`blocking`], [`push`], [`commands`], [`search`], [`account`] | one typed API each |
//! | `files` | HTTP upload, Jingle file transfer and stream initiation (feature `files`) |
//! | [`calls`] | Jingle calls, as SDP for any WebRTC stack |
//! | [`extension`] | payloads and handlers of your own; filtered streams |
//! | [`component`] | server-side programs with a domain of their own (XEP-0114) |
//! | [`Stream`] | the low-level API: a stream that the caller drives directly |
//! | [`Config`] | account, server address, certificate trust, timeouts and stream management |
//! | [`stanza`] | helpers that build and read common stanzas |
//!
//! The features `websocket` and `bosh` add `Config::with_url` and `Config::with_web_discovery`, and `proxy` adds `Config::with_proxy`.
//! `full` enables all features.
//!
//! # Delivery guarantees
//!
//! With stream management (XEP-0198), a stanza that [`Client::send`] has accepted has one of three outcomes:
//!
//! - The server acknowledges it ([`Event::Acknowledged`]).
//! - Its session is lost, and it is returned to the application because it may or may not have arrived ([`Event::NewSession`],
//!   [`Event::Ended`]).
//! - The process ends.
//!
//! A lost connection does not end the session. The client reconnects to the same or another endpoint and resumes, without loss, duplicates
//! or reordering in either direction ([`Event::Resumed`]). Every message carries an origin-id (XEP-0359), which stays the same when the
//! message is resent.
//!
//! # Queues
//!
//! Each client has one task that owns its connection. Every queue is bounded:
//!
//! | queue | limit | when full |
//! |---|---|---|
//! | stanzas to send | 64 | the sender waits |
//! | unacknowledged stanzas ([`Management`]) | 256, or 1 MiB | the sender waits |
//! | unread events | 512; 16,384 while a caller waits for a response or to send | the client stops reading from the connection |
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
pub mod commands;
pub mod component;
mod config;
mod connection;
pub mod disco;
mod discovery;
mod error;
mod event;
pub mod extension;
#[cfg(feature = "files")]
pub mod files;
mod jingle;
mod login_cache;
pub mod login;
mod management;
pub mod message;
mod pending;
pub mod profile;
pub mod pubsub;
pub mod push;
mod random;
mod rooms;
mod roster;
pub mod search;
mod session;
pub mod stanza;
mod stream;
mod tls;
mod transport;

#[cfg(test)]
mod tests;

pub use archive::{Archive, Archived, History};
pub use backoff::Backoff;
pub use client::{Client, SessionInfo};
pub use config::{Config, Endpoint, Keepalive, Management, Security, Server, Timeouts, Trust};
pub use error::Error;
pub use event::{Event, Events, IqRequest};
pub use login_cache::LoginCache;
pub use pending::PENDING_MAX;
pub use rooms::{Departure, Occupant, Room, RoomEvent};
pub use stream::{Established, Stream, Transport};
pub use tls::TlsInfo;

/// The TLS library, for [`Trust`] and [`TlsInfo`].
pub use rustls;
/// The XMPP protocol types.
pub use vesta_xmpp as xmpp;

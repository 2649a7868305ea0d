//! XMPP without I/O: addresses, stanzas, payloads and streams. It has no socket, clock or source of randomness, so it
//! fits any runtime.
//!
//! ```
//! use vesta_xmpp::scan::{Item, Limits, Scanner};
//! use vesta_xmpp::{Element, Envelope, MessageType, StanzaType, framing, ns};
//!
//! // Parse a stream. The bytes may arrive in pieces of any size.
//! let mut input = &b"<stream:stream xmlns='jabber:client' \
//!     xmlns:stream='http://etherx.jabber.org/streams' version='1.0'>\
//!     <message from='romeo@example.com/phone' type='chat'><body>Hello</body></message>"[..];
//! let (mut scanner, mut output) = (Scanner::new(Limits::AUTHENTICATED), Vec::new());
//! while let Some(item) = scanner.next(&mut input)? {
//!     match item {
//!         Item::Open(_) => framing::write_stream_start([("version", "1.0")], &mut output),
//!         Item::Stanza(message) => {
//!             let body = message.to_element()?.child(ns::CLIENT, "body").map(Element::text).unwrap_or_default();
//!             // Build a stanza, and write it.
//!             let mut reply = Envelope { to: message.from, ..Envelope::new(StanzaType::Message(MessageType::Chat)) };
//!             reply.append(&Element::new(ns::CLIENT, "body").with_text(format!("{body} & welcome")));
//!             reply.write(&mut output, None);
//!         }
//!         _ => {}
//!     }
//! }
//! assert!(output.ends_with(b"<body>Hello &amp; welcome</body></message>"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The default feature `sasl` adds the modules `sasl` and `negotiation`. Without it, the crate has no cryptography and
//! no C code.
//!
//! | module | subject | source |
//! |---|---|---|
//! | [`jid`] | addresses and their preparation | RFC 7622 |
//! | [`ns`] | namespaces | the specification named beside each |
//! | [`scan`] | the resumable strict scanner of a stream's bytes | RFC 6120 §11, XML 1.0, Namespaces in XML 1.0 |
//! | [`element`] | a small XML tree for reading and building payloads | – |
//! | [`envelope`] | a stanza in transit: routing attributes as fields, and content as bytes | RFC 6120 §8 |
//! | [`stanza_error`], [`stream_error`], [`sasl::failure`] | the three families of errors | RFC 6120 §8.3, §4.9, §6.5 |
//! | [`sasl`] | PLAIN and SCRAM, both sides | RFC 4616, 5802, 7677, 9266 |
//! | [`negotiation`] | stream negotiation, both sides | RFC 6120 §4–7 |
//! | [`framing`] | a stream as separate XML documents, for WebSocket and BOSH | RFC 7395, XEP-0206 |
//! | [`stream_management`] | stream management: acks and resumption | XEP-0198 |
//! | [`client_state`] | client state indication | XEP-0352 |
//! | [`bytestreams`] | the SOCKS5 handshake of a stream host | XEP-0065 |
//! | [`payload`] | typed payloads, one file per specification | the specification named in each file |

pub mod bytestreams;
pub mod client_state;
mod compat;
pub mod element;
pub mod envelope;
pub mod framing;
pub mod hash;
pub mod jid;
mod names;
#[cfg(feature = "sasl")]
pub mod negotiation;
pub mod ns;
pub mod payload;
pub mod postmark;
#[cfg(feature = "sasl")]
pub mod sasl;
pub mod scan;
pub mod secret;
pub mod stanza_error;
pub mod stream_error;
pub mod stream_management;
mod text;

pub use element::Element;
#[allow(deprecated)]
pub use envelope::Postmark;
pub use envelope::{DedupKey, Envelope, Flags, IqType, MessageType, PresenceType, StanzaType};
pub use jid::{BareJid, FullJid, Jid, JidError};
pub use secret::Secret;
pub use stanza_error::StanzaError;
pub use stream_error::StreamError;
pub use text::escape_into;

/// The former name of [`stream_management`].
pub use stream_management as management;

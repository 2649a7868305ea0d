//! Stream negotiation (RFC 6120 §4–7): STARTTLS, SASL and resource binding, as state machines without I/O.
//!
//! [`receiving`] is the server's side, and [`initiating`] is the client's. A state machine takes [`receiving::Event`]s
//! and returns [`receiving::Action`]s. The driver, which owns the socket, the scanner and the TLS session, performs the
//! actions in order. The driver must also enforce the rules that the state machine cannot check:
//!
//! - **No data pipelined after STARTTLS** (T6): at the action `StartTls`, the input must be empty, including the
//!   scanner's buffer. Plaintext bytes received before the handshake must never be treated as if they had arrived over
//!   TLS. Close the connection instead.
//! - **A new scanner** at `StartTls` and at `Restart` (RFC 6120 §5.4.3.3, §6.4.6): no state of the old stream may
//!   survive.
//! - **Timeouts and size limits**: the state machines have no clock, so the driver enforces the limits before
//!   authentication.

mod header;
pub mod initiating;
pub mod receiving;
#[cfg(test)]
mod tests;

//! The stream host's side of the handshake of XEP-0065: SOCKS5 Bytestreams.
//!
//! The client sends the SOCKS version, a method count, and that many methods, and the host answers with
//! [`METHOD_REPLY`]. The client then sends a CONNECT request of [`REQUEST_BYTES`] bytes, and the host sends the reply.

/// The XML namespace of XEP-0065.
pub const NAMESPACE: &str = "http://jabber.org/protocol/bytestreams";
/// The SOCKS5 reply that selects the method "no authentication".
pub const METHOD_REPLY: [u8; 2] = [5, 0];
/// The length of a CONNECT request whose address is 40 hex digits.
pub const REQUEST_BYTES: usize = 47;

/// The SOCKS5 destination address that both parties request: the hex SHA-1 of the stream id and their JIDs.
#[cfg(feature = "sasl")]
pub fn destination_address(sid: &str, requester: &crate::Jid, target: &crate::Jid) -> String {
    hex::encode(crate::sasl::Hash::Sha1.compute_digest(format!("{sid}{requester}{target}").as_bytes()))
}

/// Returns the address in a CONNECT request and the success reply, or `None` if the request is not valid for XEP-0065.
pub fn parse_request(request: &[u8; REQUEST_BYTES]) -> Option<(String, [u8; REQUEST_BYTES])> {
    /// SOCKS version 5, the command CONNECT, a reserved byte, the address type "domain name", and the name's length.
    const REQUEST_PREFIX: [u8; 5] = [5, 1, 0, 3, 40];
    const ADDRESS_DIGITS: usize = 40;
    const SUCCEEDED: u8 = 0;
    let digits = request.strip_prefix(&REQUEST_PREFIX)?.get(..ADDRESS_DIGITS)?;
    if !digits.iter().all(u8::is_ascii_hexdigit) {
        return None;
    }
    // The reply repeats the request, with a status in place of the command.
    let mut reply = *request;
    reply[1] = SUCCEEDED;
    Some((String::from_utf8_lossy(digits).to_ascii_lowercase(), reply))
}

/// The former name of [`destination_address`].
#[deprecated(note = "renamed to `destination_address`")]
#[cfg(feature = "sasl")]
pub use destination_address as address;

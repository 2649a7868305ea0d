//! XEP-0065: SOCKS5 Bytestreams, as a stream host sees the handshake.
//!
//! The client sends two bytes and as many more as the second says. It gets [`METHOD_REPLY`], sends [`REQUEST_BYTES`], and gets the reply.

/// The namespace.
pub const NAMESPACE: &str = "http://jabber.org/protocol/bytestreams";
/// Selects "no authentication".
pub const METHOD_REPLY: [u8; 2] = [5, 0];
/// The length of a CONNECT request for an address of 40 digits.
pub const REQUEST_BYTES: usize = 47;

/// The address that both parties connect to.
#[cfg(feature = "sasl")]
pub fn address(sid: &str, requester: &crate::Jid, target: &crate::Jid) -> String {
    crate::sasl::Hash::Sha1
        .of(format!("{sid}{requester}{target}").as_bytes())
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// The address in a CONNECT request, and the reply that grants it. `None`: it is no request of this protocol.
pub fn parse_request(request: &[u8; REQUEST_BYTES]) -> Option<(String, [u8; REQUEST_BYTES])> {
    let digits =
        request.strip_prefix(&[5, 1, 0, 3, 40])?.get(..40).filter(|it| it.iter().all(u8::is_ascii_hexdigit))?;
    let mut reply = *request;
    reply[1] = 0;
    Some((String::from_utf8_lossy(digits).to_ascii_lowercase(), reply))
}

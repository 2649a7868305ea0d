//! Hashes a conversation's peer for the message store's peer index.

use vesta_xmpp::Jid;

/// The 32-bit FNV-1a hash of the bare JID. It is stored, so it must never change. The hash only narrows the search:
/// queries also compare the JID itself.
pub(crate) fn hash(peer: &Jid) -> i64 {
    hash_text(peer.bare_str())
}

/// The same hash of any text.
pub(crate) fn hash_text(text: &str) -> i64 {
    let mut hash: u32 = 0x811c_9dc5;
    for byte in text.bytes() {
        hash = (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    }
    // The column is a signed 32-bit integer.
    hash.cast_signed().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_hash_is_stable_and_ignores_the_resource() {
        let of = |jid: &str| hash(&Jid::parse(jid).expect("a JID"));
        assert_eq!(of("foobar"), i64::from(0xbf9c_f968_u32.cast_signed()), "a published value of FNV-1a");
        assert_eq!(of("juliet@capulet.example"), of("juliet@capulet.example/balcony"));
        assert_ne!(of("juliet@capulet.example"), of("romeo@montague.example"));
    }
}

//! Escapes names from other networks as JID localparts. The result is also valid in a Matrix user id.

use std::fmt::Write;

/// The localpart of the bridge's own JID. No escaped name equals it.
pub(crate) const BRIDGE_LOCALPART: &str = "bridge";

/// Keeps `a-z0-9._-`, writes `/` as `+`, and any other byte as `=` and two hexadecimal digits.
pub(crate) fn escape(name: &str) -> String {
    if name == BRIDGE_LOCALPART {
        // The first letter is escaped, so that the result differs from the bridge's own localpart.
        return "=62ridge".into();
    }
    let mut local = String::new();
    for byte in name.bytes() {
        match byte {
            b'a'..=b'z' | b'0'..=b'9' | b'.' | b'_' | b'-' => local.push(byte.into()),
            b'/' => local.push('+'),
            _ => write!(local, "={byte:02x}").expect("writing to a string succeeds"),
        }
    }
    local
}

pub(crate) fn unescape(local: &str) -> String {
    percent_encoding::percent_decode_str(&local.replace('+', "/").replace('=', "%")).decode_utf8_lossy().into()
}

#[test]
fn names_round_trip_and_are_valid_localparts() {
    for name in ["bridge", "Home/+kitchen/°C", "a=2b b@c", "100%"] {
        let local = escape(name);
        assert_eq!(vesta_xmpp::jid::prepare_local(&local).unwrap(), local);
        assert!(local != BRIDGE_LOCALPART && unescape(&local) == name, "{local}");
    }
}

//! The user names of the accounts that routers create for `vesta probe`.

use vesta_xmpp::BareJid;

/// The start of such a name.
pub const PREFIX: &str = "vesta-probe-";
/// The number of bytes that follow the prefix, in hexadecimal.
pub const SUFFIX_BYTES: usize = 5;

/// Whether the account has such a name.
pub fn matches(account: &BareJid) -> bool {
    account.local().is_some_and(matches_localpart)
}

/// Like [`matches()`], for the localpart alone.
pub(crate) fn matches_localpart(name: &str) -> bool {
    let Some(suffix) = name.strip_prefix(PREFIX) else { return false };
    suffix.len() == 2 * SUFFIX_BYTES && suffix.bytes().all(|digit| digit.is_ascii_hexdigit())
}

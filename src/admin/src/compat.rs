//! The names that earlier releases have published.

use vesta_xmpp::{BareJid, Element};

use crate::error::Result;
use crate::state::Admin;
use crate::state::settings::{BAN_KEY, HOST_KEY, PLUGIN_LIST_KEYS, SECRET_KEYS};

/// The former name of [`HOST_KEY`].
#[deprecated(note = "renamed to `HOST_KEY`")]
pub const HOST: &str = HOST_KEY;

/// The former name of [`BAN_KEY`].
#[deprecated(note = "renamed to `BAN_KEY`")]
pub const BAN: &str = BAN_KEY;

/// The LDAP and OpenID Connect keys of [`SECRET_KEYS`]. The length is part of the released type.
#[deprecated(note = "use `SECRET_KEYS`, which is complete")]
pub const SECRETS: [&str; 2] = [SECRET_KEYS[0], SECRET_KEYS[1]];

/// The former name of [`PLUGIN_LIST_KEYS`].
#[deprecated(note = "renamed to `PLUGIN_LIST_KEYS`")]
pub const PLUGIN_LISTS: [&str; 3] = PLUGIN_LIST_KEYS;

impl Admin {
    /// The former name of `send_iq`.
    #[deprecated(note = "renamed to `send_iq`")]
    pub async fn ask(&self, to: &BareJid, is_set: bool, payload: Element) -> Result<Element> {
        self.send_iq(to, is_set, payload).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::configuration::IdentitySettings;

    #[test]
    #[allow(deprecated)]
    fn released_items_keep_their_types() {
        let _ = IdentitySettings { ldap: Default::default(), oidc: Default::default() };
        assert_eq!(SECRETS, ["authentication.ldap.bind_password", "authentication.oidc.client_secret"]);
    }
}

//! Converts directory entries to users.

use ldap3::SearchEntry;
use vesta_engine::login::Identity;
use vesta_xmpp::BareJid;

use super::Ldap;
use crate::{account_from_username, sanitize_vcard_field};

/// Attributes that change with the password: Active Directory's, OpenLDAP's ppolicy, and shadow accounts.
const PASSWORD_CHANGE_ATTRIBUTES: [&str; 3] = ["pwdLastSet", "pwdChangedTime", "shadowLastChange"];
const ACCOUNT_STATE_ATTRIBUTES: [&str; 4] =
    ["userAccountControl", "accountExpires", "nsAccountLock", "pwdAccountLockedTime"];
/// The bit ACCOUNTDISABLE of `userAccountControl`.
const ACCOUNT_DISABLED_BIT: u64 = 2;
/// The seconds from the Windows epoch (1601) to the Unix epoch (1970).
const WINDOWS_EPOCH_SECONDS: u64 = 11_644_473_600;

/// A user in the directory.
#[derive(Clone, Debug)]
pub struct User {
    /// The entry's DN.
    pub dn: String,
    /// The account and its profile.
    pub identity: Identity,
    /// Whether the directory has disabled the user.
    pub is_disabled: bool,
}

/// Returns an attribute's values. The name is matched case-insensitively, because servers differ in its letter case.
pub(super) fn attribute_values<'a>(entry: &'a SearchEntry, attribute: &str) -> &'a [String] {
    entry.attrs.iter().find(|(name, _)| name.eq_ignore_ascii_case(attribute)).map_or(&[], |(_, values)| values)
}

fn first_value<'a>(entry: &'a SearchEntry, attribute: &str) -> Option<&'a str> {
    attribute_values(entry, attribute).first().map(String::as_str)
}

/// Whether the entry is disabled or expired. A lockout after failed logins does not count, or an attacker could end anyone's sessions.
fn is_disabled(entry: &SearchEntry) -> bool {
    let number = |attribute| first_value(entry, attribute).and_then(|value| value.parse::<u64>().ok()).unwrap_or(0);
    let now = jsonwebtoken::get_current_timestamp() + WINDOWS_EPOCH_SECONDS;
    number("userAccountControl") & ACCOUNT_DISABLED_BIT != 0
        || (1..now).contains(&(number("accountExpires") / 10_000_000))
        || first_value(entry, "nsAccountLock").is_some_and(|value| value.eq_ignore_ascii_case("true"))
        || first_value(entry, "pwdAccountLockedTime") == Some("000001010000Z")
}

impl Ldap {
    /// The attributes that [`Ldap::users_from_entry`] needs.
    pub(super) fn user_attributes(&self) -> Vec<String> {
        let profile =
            self.config.vcard.fields().flat_map(|(_, attributes)| attributes).chain([&self.config.username_attribute]);
        profile
            .cloned()
            .chain(PASSWORD_CHANGE_ATTRIBUTES.into_iter().chain(ACCOUNT_STATE_ATTRIBUTES).map(Into::into))
            .collect()
    }

    /// Converts a value of the user name attribute to the account's JID.
    pub(super) fn account_of(&self, value: &str) -> Option<BareJid> {
        let (name, suffix) = value.split_at_checked(value.len().checked_sub(self.username_suffix.len())?)?;
        account_from_username(name, &self.host).filter(|_| suffix.eq_ignore_ascii_case(&self.username_suffix))
    }

    /// One user for each of the entry's names that is a valid localpart.
    pub(super) fn users_from_entry(&self, entry: &SearchEntry) -> Vec<User> {
        let field = |(path, attributes): (&str, &[String])| {
            (
                path.to_owned(),
                sanitize_vcard_field(
                    attributes.iter().find_map(|attribute| first_value(entry, attribute)).unwrap_or_default(),
                ),
            )
        };
        let user = |account| {
            let password_stamp = sanitize_vcard_field(
                PASSWORD_CHANGE_ATTRIBUTES
                    .iter()
                    .find_map(|attribute| first_value(entry, attribute))
                    .unwrap_or_default(),
            );
            let identity = Identity {
                password_stamp,
                profile: self.config.vcard.fields().map(field).collect(),
                ..Identity::new(super::PROVIDER_NAME, account)
            };
            User { dn: entry.dn.clone(), identity, is_disabled: is_disabled(entry) }
        };
        attribute_values(entry, &self.config.username_attribute)
            .iter()
            .filter_map(|value| self.account_of(value))
            .map(user)
            .collect()
    }
}

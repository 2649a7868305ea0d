//! Converts directory entries to users.

use ldap3::SearchEntry;
use vesta_engine::login::Identity;
use vesta_xmpp::BareJid;
use vesta_xmpp::payload::date_time::DateTime;

use super::Ldap;
use super::dn::is_auxiliary;
use crate::{account_from_username, sanitize_vcard_field};

/// Attributes that change with the password: Active Directory's, OpenLDAP's ppolicy, and shadow accounts.
const PASSWORD_CHANGE_ATTRIBUTES: [&str; 3] = ["pwdLastSet", "pwdChangedTime", "shadowLastChange"];
/// Kerberos keys can change without the LDAP password, and the reverse.
const KEY_CHANGE_ATTRIBUTE: &str = "krbLastPwdChange";
const ACCOUNT_STATE_ATTRIBUTES: [&str; 7] = [
    "userAccountControl",
    "accountExpires",
    "nsAccountLock",
    "pwdAccountLockedTime",
    "pwdEndTime",
    "shadowExpire",
    "krbPrincipalExpiration",
];
/// The attributes that link a user to groups.
const MEMBERSHIP_ATTRIBUTES: [&str; 4] = ["uid", "gidNumber", "primaryGroupID", "objectSid"];
const SECONDS_PER_DAY: u64 = 86_400;
/// The bit ACCOUNTDISABLE of `userAccountControl`.
const ACCOUNT_DISABLED_BIT: u64 = 2;
/// The seconds from the Windows epoch (1601) to the Unix epoch (1970).
const WINDOWS_EPOCH_SECONDS: u64 = 11_644_473_600;
/// Windows counts time in units of 100 nanoseconds.
const WINDOWS_TICKS_PER_SECOND: u64 = 10_000_000;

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

/// Whether the entry is disabled or expired. A lockout after failed logins does not count, or an attacker could end
/// anyone's sessions.
fn is_disabled(entry: &SearchEntry, unix_seconds: u64) -> bool {
    let number = |attribute| first_value(entry, attribute).and_then(|value| value.parse::<u64>().ok()).unwrap_or(0);
    let now = DateTime::from_unix_ms(unix_seconds * 1000);
    // Kerberos writes the Unix epoch for "never".
    let has_passed =
        |attribute| first_value(entry, attribute).and_then(parse_time).is_some_and(|it| (1..=now.0).contains(&it.0));
    let has_disabled_bit = number("userAccountControl") & ACCOUNT_DISABLED_BIT != 0;
    // In these two expiry attributes, 0 means "never".
    let windows_expiry_seconds = number("accountExpires") / WINDOWS_TICKS_PER_SECOND;
    let has_windows_expiry_passed = (1..unix_seconds + WINDOWS_EPOCH_SECONDS).contains(&windows_expiry_seconds);
    let has_shadow_expiry_passed = (1..=unix_seconds / SECONDS_PER_DAY).contains(&number("shadowExpire"));
    let is_locked = first_value(entry, "nsAccountLock").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    // OpenLDAP's ppolicy marks a permanent lock with a time in the year 0.
    let is_locked_permanently =
        first_value(entry, "pwdAccountLockedTime").is_some_and(|value| value.starts_with("00000101"));
    has_disabled_bit
        || has_windows_expiry_passed
        || has_shadow_expiry_passed
        || has_passed("krbPrincipalExpiration")
        || has_passed("pwdEndTime")
        || is_locked
        || is_locked_permanently
}

/// Parses a Generalized Time (RFC 4517 §3.3.13), without its fraction.
fn parse_time(text: &str) -> Option<DateTime> {
    if !text.is_ascii() {
        return None;
    }
    let (time, zone) = text.split_at(text.find(['Z', '+', '-'])?);
    let digits = format!("{:0<14}", time.split(['.', ',']).next()?);
    let offset = format!("{:0<5}", zone.replace('Z', "+"));
    let [year, month, day, hour, minute, second] = [0..4, 4..6, 6..8, 8..10, 10..12, 12..14].map(|part| &digits[part]);
    DateTime::parse(&format!("{year}-{month}-{day}T{hour}:{minute}:{second}{}:{}", &offset[..3], &offset[3..]))
}

/// A value that changes with the user's password. Empty if the directory records no changes.
fn password_stamp(entry: &SearchEntry) -> String {
    match PASSWORD_CHANGE_ATTRIBUTES.iter().find_map(|attribute| first_value(entry, attribute)) {
        None if withheld_attributes(entry).contains(&"pwdLastSet") => Identity::WITHHELD_STAMP.into(),
        value => sanitize_vcard_field(value.unwrap_or_default()),
    }
}

/// The attributes that every user in Active Directory has, but the server has withheld. Empty for other directories.
pub(super) fn withheld_attributes(entry: &SearchEntry) -> Vec<&'static str> {
    let has = |attribute: &str| first_value(entry, attribute).is_some();
    let is_active_directory = has("userAccountControl") || has("primaryGroupID");
    let expected = ["userAccountControl", "accountExpires", "pwdLastSet"];
    expected.into_iter().filter(|attribute| is_active_directory && !has(attribute)).collect()
}

/// The id by which users name their primary group.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) enum GroupId {
    Sid(Vec<u8>),
    Posix(String),
}

impl GroupId {
    pub(super) fn of_group(entry: &SearchEntry) -> impl Iterator<Item = Self> {
        object_sid(entry).map(|sid| Self::Sid(sid.into())).into_iter().chain(Self::posix(entry))
    }

    pub(super) fn primary_of_user(entry: &SearchEntry) -> Option<Self> {
        let Some(relative_id) = first_value(entry, "primaryGroupID") else { return Self::posix(entry) };
        // A SID is its domain's SID followed by a relative id.
        let (domain, _) = object_sid(entry)?.split_last_chunk::<4>()?;
        Some(Self::Sid([domain, &relative_id.parse::<u32>().ok()?.to_le_bytes()[..]].concat()))
    }

    fn posix(entry: &SearchEntry) -> Option<Self> {
        first_value(entry, "gidNumber").map(|number| Self::Posix(number.into()))
    }
}

/// The LDAP library takes a binary value for text if it happens to be valid UTF-8.
fn object_sid(entry: &SearchEntry) -> Option<&[u8]> {
    match entry.bin_attrs.iter().find(|(name, _)| name.eq_ignore_ascii_case("objectSid")) {
        Some((_, values)) => values.first().map(Vec::as_slice),
        None => first_value(entry, "objectSid").map(str::as_bytes),
    }
}

/// Removes FreeIPA's copies from the entries that have one user name.
pub(super) fn remove_copies(namesakes: &mut Vec<User>) {
    if namesakes.len() > 1 && namesakes.iter().any(|user| !is_auxiliary(&user.dn)) {
        namesakes.retain(|user| !is_auxiliary(&user.dn));
    }
}

impl Ldap {
    /// The attributes that [`Ldap::users_from_entry`] needs.
    pub(super) fn user_attributes(&self) -> Vec<String> {
        let profile =
            self.config.vcard.fields().flat_map(|(_, attributes)| attributes).chain([&self.config.username_attribute]);
        let built_in = PASSWORD_CHANGE_ATTRIBUTES
            .into_iter()
            .chain([KEY_CHANGE_ATTRIBUTE])
            .chain(ACCOUNT_STATE_ATTRIBUTES)
            .chain(MEMBERSHIP_ATTRIBUTES);
        let mut all = Vec::from_iter(
            profile.cloned().chain(built_in.filter(|it| self.config.preset.has_attribute(it)).map(Into::into)),
        );
        all.sort();
        all.dedup();
        all
    }

    /// Converts a value of the user name attribute to the account's JID, escaped by XEP-0106.
    pub(super) fn account_of(&self, value: &str) -> Option<BareJid> {
        let (name, suffix) = value.split_at_checked(value.len().checked_sub(self.username_suffix.len())?)?;
        if !suffix.eq_ignore_ascii_case(&self.username_suffix) {
            return None;
        }
        account_from_username(name, &self.host)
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
            let identity = Identity {
                password_stamp: password_stamp(entry),
                profile: self.config.vcard.fields().map(field).collect(),
                ..Identity::new(super::PROVIDER_NAME, account)
            }
            .with_key_stamp(first_value(entry, KEY_CHANGE_ATTRIBUTE).map(sanitize_vcard_field).as_deref());
            User {
                dn: entry.dn.clone(),
                identity,
                is_disabled: is_disabled(entry, jsonwebtoken::get_current_timestamp()),
            }
        };
        attribute_values(entry, &self.config.username_attribute)
            .iter()
            .filter_map(|value| self.account_of(value))
            .map(user)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_dates_disable_an_entry() {
        // 2024-10-04, 00:00 UTC.
        let now = 20_000 * SECONDS_PER_DAY;
        for (attribute, value, expected) in [
            ("shadowExpire", "20000", true),
            ("shadowExpire", "20001", false),
            ("shadowExpire", "-1", false),
            ("krbPrincipalExpiration", "20241003235959Z", true),
            ("krbPrincipalExpiration", "19700101000000Z", false),
            ("pwdEndTime", "202410040100+02", true),
            ("pwdEndTime", "20241004010000.5Z", false),
            ("pwdEndTime", "202äZ", false),
            ("accountExpires", "9223372036854775807", false),
        ] {
            let attrs = [(attribute.into(), vec![value.into()])].into();
            let entry = SearchEntry { dn: String::new(), attrs, bin_attrs: Default::default() };
            assert_eq!(is_disabled(&entry, now), expected, "{attribute}: {value}");
        }
    }
}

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
    is_locked(entry) || has_expired(entry, unix_seconds)
}

/// Whether an administrator has disabled the entry, in the way of any of the supported directories.
fn is_locked(entry: &SearchEntry) -> bool {
    let has_disabled_bit = number_or_zero(entry, "userAccountControl") & ACCOUNT_DISABLED_BIT != 0;
    let has_account_lock = first_value(entry, "nsAccountLock").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    // OpenLDAP's ppolicy marks a permanent lock with a time in the year 0.
    let is_locked_permanently =
        first_value(entry, "pwdAccountLockedTime").is_some_and(|value| value.starts_with("00000101"));
    has_disabled_bit || has_account_lock || is_locked_permanently
}

/// Whether one of the entry's expiry attributes has passed. In each of them, 0 means "never".
fn has_expired(entry: &SearchEntry, unix_seconds: u64) -> bool {
    let windows_expiry_seconds = number_or_zero(entry, "accountExpires") / WINDOWS_TICKS_PER_SECOND;
    let has_windows_expiry_passed =
        windows_expiry_seconds > 0 && windows_expiry_seconds < unix_seconds + WINDOWS_EPOCH_SECONDS;
    let shadow_expiry_day = number_or_zero(entry, "shadowExpire");
    let has_shadow_expiry_passed = shadow_expiry_day > 0 && shadow_expiry_day <= unix_seconds / SECONDS_PER_DAY;
    has_windows_expiry_passed
        || has_shadow_expiry_passed
        || has_time_passed(entry, "krbPrincipalExpiration", unix_seconds)
        || has_time_passed(entry, "pwdEndTime", unix_seconds)
}

/// Whether the Generalized Time in `attribute` has passed. Kerberos writes the Unix epoch for "never".
fn has_time_passed(entry: &SearchEntry, attribute: &str, unix_seconds: u64) -> bool {
    let Some(DateTime(time)) = first_value(entry, attribute).and_then(parse_time) else { return false };
    let DateTime(now) = DateTime::from_unix_ms(unix_seconds * 1000);
    time > 0 && time <= now
}

/// An attribute's first value as a number. An absent or malformed value counts as 0.
fn number_or_zero(entry: &SearchEntry, attribute: &str) -> u64 {
    first_value(entry, attribute).and_then(|value| value.parse().ok()).unwrap_or(0)
}

/// Parses a Generalized Time (RFC 4517 §3.3.13), without its fraction.
fn parse_time(text: &str) -> Option<DateTime> {
    if !text.is_ascii() {
        return None;
    }
    let (time, zone) = text.split_at(text.find(['Z', '+', '-'])?);
    // Minutes and seconds are optional, so the time is padded with zeros to `YYYYMMDDhhmmss`, and the zone to `+hhmm`.
    let digits = format!("{:0<14}", time.split(['.', ',']).next()?);
    let offset = format!("{:0<5}", zone.replace('Z', "+"));
    let [year, month, day, hour, minute, second] = [0..4, 4..6, 6..8, 8..10, 10..12, 12..14].map(|part| &digits[part]);
    DateTime::parse(&format!("{year}-{month}-{day}T{hour}:{minute}:{second}{}:{}", &offset[..3], &offset[3..]))
}

/// A value that changes with the user's password. Empty if the directory records no changes.
fn password_stamp(entry: &SearchEntry) -> String {
    match PASSWORD_CHANGE_ATTRIBUTES.iter().find_map(|attribute| first_value(entry, attribute)) {
        // Active Directory always has this attribute, so the service account lacks the permission to read it.
        None if withheld_attributes(entry).contains(&"pwdLastSet") => Identity::WITHHELD_STAMP.into(),
        value => sanitize_vcard_field(value.unwrap_or_default()),
    }
}

/// The attributes that every user in Active Directory has, but the server has withheld. Empty for other directories.
pub(super) fn withheld_attributes(entry: &SearchEntry) -> Vec<&'static str> {
    let has = |attribute: &str| first_value(entry, attribute).is_some();
    let is_active_directory = has("userAccountControl") || has("primaryGroupID");
    if !is_active_directory {
        return Vec::new();
    }
    let expected = ["userAccountControl", "accountExpires", "pwdLastSet"];
    expected.into_iter().filter(|attribute| !has(attribute)).collect()
}

/// The id by which users name their primary group.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) enum GroupId {
    Sid(Vec<u8>),
    Posix(String),
}

impl GroupId {
    /// A group's ids: its SID and its POSIX number, as far as it has them.
    pub(super) fn of_group(entry: &SearchEntry) -> impl Iterator<Item = Self> {
        object_sid(entry).map(|sid| Self::Sid(sid.into())).into_iter().chain(Self::posix(entry))
    }

    /// The id of a user's primary group.
    pub(super) fn primary_of_user(entry: &SearchEntry) -> Option<Self> {
        let Some(relative_id) = first_value(entry, "primaryGroupID") else { return Self::posix(entry) };
        // A SID is its domain's SID followed by a relative id of four bytes. The group is in the user's domain.
        let (domain, _user_relative_id) = object_sid(entry)?.split_last_chunk::<4>()?;
        let group_relative_id = relative_id.parse::<u32>().ok()?.to_le_bytes();
        Some(Self::Sid([domain, &group_relative_id[..]].concat()))
    }

    fn posix(entry: &SearchEntry) -> Option<Self> {
        first_value(entry, "gidNumber").map(|number| Self::Posix(number.into()))
    }
}

/// An entry's binary SID. It may be among the text attributes, because the LDAP library takes a binary value for text
/// if it happens to be valid UTF-8.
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
        let supported = built_in.filter(|attribute| self.config.preset.has_attribute(attribute));
        let mut all = Vec::from_iter(profile.cloned());
        all.extend(supported.map(String::from));
        all.sort();
        all.dedup();
        all
    }

    /// Converts a value of the user name attribute to the account's JID, escaped by XEP-0106.
    pub(super) fn account_of(&self, value: &str) -> Option<BareJid> {
        let name_length = value.len().checked_sub(self.username_suffix.len())?;
        let (name, suffix) = value.split_at_checked(name_length)?;
        if !suffix.eq_ignore_ascii_case(&self.username_suffix) {
            return None;
        }
        account_from_username(name, &self.host)
    }

    /// One user for each of the entry's names that is a valid localpart.
    pub(super) fn users_from_entry(&self, entry: &SearchEntry) -> Vec<User> {
        let names = attribute_values(entry, &self.config.username_attribute);
        let accounts = names.iter().filter_map(|name| self.account_of(name));
        accounts.map(|account| self.user_from_entry(entry, account)).collect()
    }

    fn user_from_entry(&self, entry: &SearchEntry, account: BareJid) -> User {
        let identity = Identity {
            password_stamp: password_stamp(entry),
            profile: self.profile_from_entry(entry),
            ..Identity::new(super::PROVIDER_NAME, account)
        };
        let key_stamp = first_value(entry, KEY_CHANGE_ATTRIBUTE).map(sanitize_vcard_field);
        User {
            dn: entry.dn.clone(),
            identity: identity.with_key_stamp(key_stamp.as_deref()),
            is_disabled: is_disabled(entry, jsonwebtoken::get_current_timestamp()),
        }
    }

    /// The path and the value of each mapped vCard field. The value is empty if the entry has none of its attributes.
    fn profile_from_entry(&self, entry: &SearchEntry) -> Vec<(String, String)> {
        let mut profile = Vec::new();
        for (path, attributes) in self.config.vcard.fields() {
            let value = attributes.iter().find_map(|attribute| first_value(entry, attribute));
            profile.push((path.to_owned(), sanitize_vcard_field(value.unwrap_or_default())));
        }
        profile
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

//! Defines and validates the configuration table `[authentication.ldap]`.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_common::quantity::Period;
use vesta_common::secret::Hidden;
use vesta_notice::{Notice, notice};
use vesta_xmpp::BareJid;

use super::Preset;
use crate::{Roles, check_rules};

/// An LDAP directory or Active Directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "Ldap")]
pub struct Config {
    /// The product: `active-directory`, `openldap`, `freeipa`, `lldap` or `generic`. It changes the defaults of the
    /// filters and attributes. A key that you set overrides it.
    pub preset: Preset,
    /// The servers, in order of preference: `ldaps://dc1.example.com` or `ldap://ldap.example.com:389`.
    pub urls: Vec<String>,
    /// Uses StartTLS on `ldap://` connections. `false` sends passwords in plaintext.
    pub starttls: bool,
    /// File with the CAs of the servers' certificates. Default: the system's CAs.
    pub ca_file: Option<PathBuf>,
    /// The DN of the service account that searches. Active Directory also takes `user@domain`. Default: search
    /// anonymously.
    pub bind_dn: String,
    /// The service account's password. Only routers need it.
    pub bind_password: Option<Hidden>,
    /// File that contains the password, instead of `bind_password`. It is read for each new connection.
    pub bind_password_file: Option<PathBuf>,
    /// The DN below which users are searched.
    pub base_dn: String,
    /// The entries that are users.
    pub user_filter: String,
    /// The attribute with the user name: `uid`, or for Active Directory `sAMAccountName` or `userPrincipalName`.
    pub username_attribute: String,
    /// What follows the user name in that attribute. Default: `@` and the virtual host for `userPrincipalName` and
    /// `mail`, and otherwise nothing.
    pub username_suffix: Option<String>,
    /// The DN below which groups are searched. Default: `base_dn`.
    pub group_base_dn: Option<String>,
    /// The entries that are groups. Their `cn` is their name, and `member`, `uniqueMember` or `memberUid` lists their
    /// members.
    pub group_filter: String,
    /// Whether the members of a group within a group count as members.
    pub nested_groups: bool,
    /// Whether users count as members of their primary group, which `primaryGroupID` or `gidNumber` names.
    pub primary_groups: bool,
    /// The groups that appear in their members' rosters, until an administrator shares them differently. `"*"` means
    /// all.
    pub shared_groups: Vec<String>,
    /// Groups that start out shared with nobody, for use in rooms, in bookmarks and as viewer groups. Overrides
    /// `shared_groups`.
    pub unshared_groups: Vec<String>,
    /// Makes groups the members of existing rooms. Each entry is `ROOM=GROUP`, such as
    /// `"sales@rooms.example.com=Sales"`.
    pub room_members: Vec<String>,
    /// Creates the accounts of all users, so that they can be found and get messages before their first login.
    /// Otherwise only the members of the groups named here are created early.
    pub create_accounts: bool,
    /// How often groups, roles and profiles are read. A user who is disabled or removed loses their sessions within
    /// this time, plus the time to read the directory.
    pub sync_interval: Period,
    /// The percentage of users, groups, memberships or roles that a synchronization removes without
    /// `vesta ctl ldap confirm`. A single removal never waits. `100` turns the check off.
    pub removal_percent_max: u8,
    /// Timeout for connecting, and for each request.
    pub timeout: Period,
    /// Logins that one router checks at a time. Each uses two connections, which are kept.
    pub pool_size: usize,
    /// Entries per page when the directory is listed.
    pub page_size: u16,
    /// The groups whose members have each role in the console.
    pub roles: Roles,
    /// The attributes that fill vCards. The first one that an entry has is used, and an empty list leaves the field to
    /// the user.
    pub vcard: Attributes,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            preset: Preset::Generic,
            urls: Vec::new(),
            starttls: true,
            ca_file: None,
            bind_dn: String::new(),
            bind_password: None,
            bind_password_file: None,
            base_dn: String::new(),
            user_filter: "(objectClass=person)".into(),
            username_attribute: "uid".into(),
            username_suffix: None,
            group_base_dn: None,
            group_filter: "(|(objectClass=groupOfNames)(objectClass=groupOfUniqueNames)(objectClass=posixGroup)(objectClass=group))".into(),
            nested_groups: true,
            primary_groups: true,
            shared_groups: Vec::new(),
            unshared_groups: Vec::new(),
            room_members: Vec::new(),
            create_accounts: false,
            sync_interval: Period::from_secs(300),
            removal_percent_max: 20,
            timeout: Period::from_secs(5),
            pool_size: 8,
            page_size: 500,
            roles: Roles::default(),
            vcard: Attributes::default(),
        }
    }
}

/// The attributes of each vCard field.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Attributes {
    /// The full name.
    pub name: Vec<String>,
    /// The given name.
    pub given_name: Vec<String>,
    /// The family name.
    pub family_name: Vec<String>,
    /// The email address.
    pub email: Vec<String>,
    /// The telephone number.
    pub phone: Vec<String>,
    /// The organisation.
    pub organisation: Vec<String>,
    /// The job title.
    pub title: Vec<String>,
}

impl Default for Attributes {
    fn default() -> Self {
        Self {
            name: vec!["displayName".into(), "cn".into()],
            given_name: vec!["givenName".into()],
            family_name: vec!["sn".into()],
            email: vec!["mail".into()],
            phone: vec!["telephoneNumber".into()],
            organisation: vec!["company".into(), "o".into()],
            title: vec!["title".into()],
        }
    }
}

impl Attributes {
    /// Each mapped field's path in the vCard, with its attributes.
    pub(super) fn fields(&self) -> impl Iterator<Item = (&'static str, &[String])> {
        let fields = [
            ("FN", self.name.as_slice()),
            ("N/GIVEN", self.given_name.as_slice()),
            ("N/FAMILY", self.family_name.as_slice()),
            ("EMAIL/USERID", self.email.as_slice()),
            ("TEL/NUMBER", self.phone.as_slice()),
            ("ORG/ORGNAME", self.organisation.as_slice()),
            ("TITLE", self.title.as_slice()),
        ];
        fields.into_iter().filter(|(_, attributes)| !attributes.is_empty())
    }
}

impl Config {
    /// Validates the configuration.
    ///
    /// # Errors
    /// A message that names the first invalid key and the value that it needs.
    pub fn validate(&self, domain: &str) -> Result<(), Notice> {
        if self.urls.is_empty() || !self.urls.iter().all(|url| is_server_url(url)) {
            let example = "ldaps://ldap.example.com";
            return Err(notice!("ldap-urls-invalid", "urls must list servers such as {example:?}", domain).at("urls"));
        }
        let names_each_group = self.unshared_groups.iter().all(|name| name != "*");
        check_rules(&[
            (self.base_dn.contains('='), "base_dn", "must be a DN such as \"dc=example,dc=com\""),
            (is_filter(&self.user_filter), "user_filter", "must be an LDAP filter such as \"(objectClass=person)\""),
            (is_filter(&self.group_filter), "group_filter", "must be an LDAP filter such as \"(objectClass=group)\""),
            (is_name(&self.username_attribute), "username_attribute", "must be an attribute's name, such as \"uid\""),
            (names_each_group, "unshared_groups", "must name each group; \"*\" is not allowed"),
        ])?;
        // `rooms` skips the malformed entries.
        let has_malformed_room = self.rooms().count() != self.room_members.len();
        if has_malformed_room {
            let rule = "each entry of room_members must look like \"sales@rooms.example.com=Sales\"";
            return Err(Notice::from(rule).at("room_members"));
        }
        let has_periods = self.sync_interval.0.as_secs() > 0 && !self.timeout.0.is_zero();
        let has_sizes = (1..=1024).contains(&self.pool_size) && self.page_size > 0;
        check_rules(&[
            (has_periods, "sync_interval", "must be at least 1s, and timeout above 0"),
            (has_sizes, "pool_size", "must be 1 to 1024, and page_size above 0"),
            (self.removal_percent_max <= 100, "removal_percent_max", "must be 0 to 100"),
        ])
    }

    /// The groups that `shared_groups`, `unshared_groups` and `room_members` name, each by its `cn` or its DN.
    pub fn named_groups(&self) -> impl Iterator<Item = &str> {
        let listed = self.shared_groups.iter().chain(&self.unshared_groups).map(String::as_str);
        listed.chain(self.rooms().map(|(_, group)| group)).filter(|name| *name != "*")
    }

    /// The groups that `roles` names.
    pub fn role_groups(&self) -> impl Iterator<Item = &str> {
        self.roles.groups_by_role().into_iter().flat_map(|(_, groups)| groups).map(String::as_str)
    }

    /// Each entry of `room_members`, as a room and a group.
    pub fn rooms(&self) -> impl Iterator<Item = (BareJid, &str)> {
        self.room_members.iter().filter_map(|entry| {
            // A room's name and a group's DN may both contain `=`, so the separator is the first one after the `@`.
            let at = entry.find('@')?;
            let separator = at + entry[at..].find('=')?;
            let room = BareJid::parse(entry[..separator].trim()).ok()?;
            Some((room, entry[separator + 1..].trim()))
        })
    }
}

fn is_server_url(text: &str) -> bool {
    url::Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "ldap" | "ldaps") && url.has_host())
}

fn is_filter(filter: &str) -> bool {
    ldap3::parse_filter(parenthesized(filter)).is_ok()
}

/// Whether `name` can be an attribute's name or OID.
fn is_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|it| it.is_ascii_alphanumeric() || it == '-' || it == '.')
}

/// Adds a filter's outer parentheses if they are missing, because people often omit them.
pub(super) fn parenthesized(filter: &str) -> String {
    let filter = filter.trim();
    if filter.starts_with('(') { filter.into() } else { format!("({filter})") }
}

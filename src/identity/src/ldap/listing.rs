//! Lists all users and groups, page by page. Nested groups are resolved in memory.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use ldap3::adapters::{Adapter, EntriesOnly, PagedResults};
use ldap3::{LdapError, Scope, SearchEntry};
use vesta_xmpp::BareJid;

use super::config::parenthesized;
use super::entry::attribute_values;
use super::pool::ConnectionPurpose;
use super::{Ldap, User};

/// The maximum number of entries that one directory listing reads, which bounds its memory use (P7).
const ENTRIES_MAX: usize = 1_000_000;

/// The users and groups that were read from the directory.
#[derive(Debug, Default)]
pub struct DirectoryListing {
    /// The users who may log in.
    pub users: BTreeMap<BareJid, User>,
    /// The number of entries that are disabled, have no valid user name, or share a name with another entry.
    pub skipped_entry_count: usize,
    /// The names of disabled entries.
    pub disabled_accounts: BTreeSet<BareJid>,
    groups: Vec<Group>,
    users_by_dn: HashMap<String, BareJid>,
    groups_by_dn: HashMap<String, usize>,
    follows_nested_groups: bool,
}

#[derive(Debug)]
struct Group {
    name: String,
    /// The normalized DN.
    dn: String,
    /// The normalized DNs of the member users and nested groups.
    member_dns: Vec<String>,
    /// The accounts that the `memberUid` attribute lists.
    member_uid_accounts: Vec<BareJid>,
}

/// Removes the differences in letter case and spacing between two spellings of a DN.
pub fn normalize_dn(dn: &str) -> String {
    let dn = dn.to_lowercase().replace("\\2c", "\\,");
    let parts = dn.split(',').map(|part| part.split('=').map(str::trim).collect::<Vec<_>>().join("="));
    parts.collect::<Vec<_>>().join(",")
}

impl DirectoryListing {
    /// The names of all groups.
    pub fn group_names(&self) -> BTreeSet<&str> {
        self.groups.iter().map(|group| group.name.as_str()).collect()
    }

    /// The enabled members of a group and of the groups nested in it. `name` is its `cn` or its DN.
    ///
    /// # Errors
    /// No group or several groups have that name.
    pub fn members(&self, name: &str) -> Result<BTreeSet<&BareJid>, String> {
        self.group(name).map(|(_, members)| members)
    }

    /// A group's normalized DN, and its [members](Self::members).
    ///
    /// # Errors
    /// No group or several groups have that name.
    pub fn group(&self, name: &str) -> Result<(&str, BTreeSet<&BareJid>), String> {
        let lower = name.to_lowercase();
        let named = (0..self.groups.len()).filter(|index| self.groups[*index].name.to_lowercase() == lower);
        let mut to_visit: Vec<_> =
            self.groups_by_dn.get(&normalize_dn(name)).map_or_else(|| named.collect(), |index| vec![*index]);
        let dn = match to_visit[..] {
            [] => return Err(format!("the directory has no group {name:?}")),
            [index] => self.groups[index].dn.as_str(),
            _ => return Err(format!("several groups are called {name:?}; name one by its DN")),
        };
        let (mut seen, mut members) = (HashSet::new(), BTreeSet::new());
        while let Some(index) = to_visit.pop() {
            if seen.insert(index) {
                let group = &self.groups[index];
                if self.follows_nested_groups {
                    to_visit.extend(group.member_dns.iter().filter_map(|dn| self.groups_by_dn.get(dn)));
                }
                members.extend(
                    group.member_dns.iter().filter_map(|dn| self.users_by_dn.get(dn)).chain(&group.member_uid_accounts),
                );
            }
        }
        members.retain(|account| self.users.contains_key(*account));
        Ok((dn, members))
    }

    /// The `cn` of the group with this name or DN.
    pub fn display_name<'a>(&'a self, name: &'a str) -> &'a str {
        self.groups_by_dn.get(&normalize_dn(name)).map_or(name, |index| &self.groups[*index].name)
    }
}

impl Ldap {
    /// Reads the whole directory. An incomplete listing is an error, because a missing user would be taken for a removed one.
    ///
    /// # Errors
    /// No server returned a complete listing.
    pub async fn list(&self) -> Result<DirectoryListing, String> {
        self.pool.with_connection(ConnectionPurpose::Search, |ldap| self.read_listing(ldap)).await
    }

    async fn read_listing(&self, mut ldap: ldap3::Ldap) -> Result<DirectoryListing, LdapError> {
        let (config, mut listing, mut ambiguous) = (&self.config, DirectoryListing::default(), Vec::new());
        listing.follows_nested_groups = config.nested_groups;
        self.search_all(&mut ldap, &config.base_dn, &config.user_filter, self.user_attributes(), |entry| {
            let users = self.users_from_entry(&entry);
            listing.skipped_entry_count += usize::from(users.iter().all(|user| user.is_disabled));
            listing
                .disabled_accounts
                .extend(users.iter().filter(|it| it.is_disabled).map(|it| it.identity.account.clone()));
            for user in users.into_iter().filter(|user| !user.is_disabled) {
                listing.users_by_dn.entry(normalize_dn(&user.dn)).or_insert_with(|| user.identity.account.clone());
                ambiguous.extend(
                    listing.users.insert(user.identity.account.clone(), user).map(|other| other.identity.account),
                );
            }
        })
        .await?;
        listing.skipped_entry_count += ambiguous.iter().filter_map(|account| listing.users.remove(account)).count();
        let (mut entries, attributes) =
            (Vec::new(), ["cn", "member", "uniqueMember", "memberUid"].map(String::from).to_vec());
        self.search_all(
            &mut ldap,
            config.group_base_dn.as_ref().unwrap_or(&config.base_dn),
            &config.group_filter,
            attributes,
            |entry| entries.push(entry),
        )
        .await?;
        for entry in entries {
            let mut members = self.ranged_members(&mut ldap, &entry).await?;
            members.extend(
                ["member", "uniqueMember"].iter().flat_map(|attribute| attribute_values(&entry, attribute)).cloned(),
            );
            let member_uid_accounts = attribute_values(&entry, "memberUid")
                .iter()
                .filter_map(|name| self.account_of(&format!("{name}{}", self.username_suffix)))
                .collect();
            let name = crate::sanitize_vcard_field(attribute_values(&entry, "cn").first().unwrap_or(&entry.dn));
            listing.groups_by_dn.insert(normalize_dn(&entry.dn), listing.groups.len());
            listing.groups.push(Group {
                name,
                dn: normalize_dn(&entry.dn),
                member_dns: members.iter().map(|dn| normalize_dn(dn)).collect(),
                member_uid_accounts,
            });
        }
        Ok(listing)
    }

    async fn search_all(
        &self,
        ldap: &mut ldap3::Ldap,
        base: &str,
        filter: &str,
        attributes: Vec<String>,
        mut on_entry: impl FnMut(SearchEntry),
    ) -> Result<(), LdapError> {
        let adapters: Vec<Box<dyn Adapter<_, _>>> =
            vec![Box::new(EntriesOnly::new()), Box::new(PagedResults::new(self.config.page_size.into()))];
        let filter = parenthesized(filter);
        let mut search = ldap
            .with_timeout(self.config.timeout.0)
            .streaming_search_with(adapters, base, Scope::Subtree, &filter, attributes)
            .await?;
        for _ in 0..ENTRIES_MAX {
            match search.next().await? {
                Some(entry) => on_entry(SearchEntry::construct(entry)),
                None => return search.finish().await.success().map(drop),
            }
        }
        Err(std::io::Error::other(format!("more than {ENTRIES_MAX} entries match {filter}")).into())
    }

    /// Active Directory returns a large group's members in ranges, as `member;range=0-1499` and so on until `member;range=N-*`.
    async fn ranged_members(&self, ldap: &mut ldap3::Ldap, entry: &SearchEntry) -> Result<Vec<String>, LdapError> {
        let (mut members, mut next) = (Vec::new(), None);
        while let Some((end, more)) =
            member_range(next.as_ref().unwrap_or(entry)).filter(|_| members.len() < ENTRIES_MAX)
        {
            members.extend_from_slice(more);
            if end == "*" || more.is_empty() {
                break;
            }
            let attributes = [format!("member;range={}-*", members.len())];
            let (entries, _) = ldap
                .with_timeout(self.config.timeout.0)
                .search(&entry.dn, Scope::Base, "(objectClass=*)", attributes)
                .await?
                .success()?;
            let Some(found) = entries.into_iter().next() else { break };
            next = Some(SearchEntry::construct(found));
        }
        Ok(members)
    }
}

/// Finds an entry's attribute `member;range=START-END`, and returns `END` and the attribute's values.
fn member_range(entry: &SearchEntry) -> Option<(&str, &[String])> {
    entry
        .attrs
        .iter()
        .find_map(|(name, values)| Some((name.strip_prefix("member;range=")?.split_once('-')?.1, values.as_slice())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_dn_are_equal() {
        assert_eq!(
            normalize_dn("CN=Lee\\2C Ann, OU = People,DC=example"),
            normalize_dn("cn=lee\\2c ann,ou=people,dc=example")
        );
        assert_eq!(normalize_dn("cn=Lee\\2C Ann,dc=example"), normalize_dn("cn=Lee\\, Ann,dc=example"));
    }
}

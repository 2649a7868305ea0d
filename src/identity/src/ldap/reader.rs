//! Reads all users and groups from one LDAP server into a `DirectoryListing`. If the server's size limit cuts the list
//! of users short, the users whose names are already known are looked up by name instead.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use ldap3::{LdapError, Scope, SearchEntry};
use vesta_xmpp::BareJid;

use super::dn::{normalize_dn, without_unique_id};
use super::entry::{GroupId, attribute_values, remove_copies, withheld_attributes};
use super::listing::{DirectoryListing, Group};
use super::pool::ConnectionPurpose;
use super::result_codes::{describe_error, is_server_failure};
use super::search::{ENTRIES_MAX, Limit, Query, Search};
use super::{Ldap, User};

/// How long a search that has met a size limit may read parts (see the module `search`). After this time, users are
/// looked up by name. Groups get longer, because they have no such fallback.
const USER_PARTS_TIME_MAX: Duration = Duration::from_secs(10);
const GROUP_PARTS_TIME_MAX: Duration = Duration::from_secs(120);
const GROUP_ATTRIBUTES: [&str; 6] = ["cn", "member", "uniqueMember", "memberUid", "gidNumber", "objectSid"];

/// The enabled users whose account state the server withholds. Permissions can differ for each user.
#[derive(Default)]
struct WithheldState {
    user_count: usize,
    example_dn: Option<String>,
    attributes: BTreeSet<&'static str>,
}

impl WithheldState {
    fn add(&mut self, user: &SearchEntry) {
        let attributes = withheld_attributes(user);
        if !attributes.is_empty() {
            self.user_count += 1;
            self.example_dn.get_or_insert_with(|| user.dn.clone());
            self.attributes.extend(attributes);
        }
    }

    fn into_problem(self) -> Option<String> {
        let count = self.user_count;
        let dn = self.example_dn?;
        let attributes = Vec::from_iter(self.attributes).join(", ");
        Some(format!(
            "cannot read {attributes} for {count} of the users, such as {dn:?}, so their sessions may outlast a new password or a \
             disabled or expired account; use port 636 or 389 instead of the global catalog, and give the service account read access"
        ))
    }
}

/// The users' normalized DNs, by the attributes through which groups refer to them.
#[derive(Default)]
struct MemberIndex {
    by_lowercase_uid: HashMap<String, Vec<String>>,
    by_primary_group: HashMap<GroupId, Vec<String>>,
}

impl MemberIndex {
    fn add(&mut self, user: &SearchEntry) {
        let dn = normalize_dn(&user.dn);
        for uid in attribute_values(user, "uid") {
            self.by_lowercase_uid.entry(uid.to_lowercase()).or_default().push(dn.clone());
        }
        if let Some(group) = GroupId::primary_of_user(user) {
            self.by_primary_group.entry(group).or_default().push(dn);
        }
    }
}

impl Ldap {
    /// Reads the whole directory.
    ///
    /// # Errors
    /// No server returned a complete listing.
    pub async fn list(&self) -> Result<DirectoryListing, String> {
        let listing = self.list_including(&[]).await?;
        if listing.has_partial_users || listing.has_partial_groups {
            Err(listing.problems.join("; "))
        } else {
            Ok(listing)
        }
    }

    /// Reads as much of the directory as the server allows. Even a partial listing has all of `accounts` that the
    /// directory has.
    ///
    /// # Errors
    /// No server could answer for all of `accounts`.
    pub async fn list_including(&self, accounts: &[BareJid]) -> Result<DirectoryListing, String> {
        let read = |ldap| self.read_listing(ldap, accounts);
        let preferred_server = None;
        let (listing, _server) = self.pool.with_connection(ConnectionPurpose::Search, preferred_server, read).await?;
        Ok(listing)
    }

    /// Reads the groups and then the users from one server. If the server refuses to list all groups, the listing
    /// records that problem and still gets the users.
    pub(super) async fn read_listing(
        &self,
        ldap: ldap3::Ldap,
        accounts: &[BareJid],
    ) -> Result<DirectoryListing, LdapError> {
        let mut listing = DirectoryListing::default();
        listing.follows_nested_groups = self.config.nested_groups;
        let mut groups = Vec::new();
        // A size limit is *overcome* if smaller searches (parts) have returned all entries despite it.
        let failure = match self.read_groups(ldap.clone(), &mut groups).await {
            Ok(Some(Limit { description, is_overcome: true })) => {
                listing.notes.push(format!("the groups are read in parts, which is slower, because {description}"));
                None
            }
            Ok(Some(Limit { description, is_overcome: false })) => Some(description),
            Ok(None) => None,
            Err(error) if is_server_failure(&error) => return Err(error),
            Err(error) => Some(format!("{}; check group_base_dn and group_filter", describe_error(&error))),
        };
        if let Some(cause) = failure {
            listing.has_partial_groups = true;
            listing.problems.push(format!("groups and roles are not updated, because {cause}"));
        }
        let index = self.read_users(ldap, accounts, &groups, &mut listing).await?;
        for entry in groups {
            listing.add_group(self.group_from_entry(&entry, &index));
        }
        Ok(listing)
    }

    /// The user names to look up without a complete listing: those of the accounts, and those that the groups' members
    /// suggest.
    fn known_names(&self, accounts: &[BareJid], groups: &[SearchEntry]) -> Vec<String> {
        let mut names = BTreeSet::from_iter(accounts.iter().flat_map(|account| self.directory_names(account)));
        let rdn_prefix = format!("{}=", self.config.username_attribute.to_lowercase());
        for group in groups {
            // A member's DN gives the name only if it begins with the user name attribute, as in `uid=ann,ou=people`.
            for dn in member_dns(group) {
                if let Some(rest) = dn.strip_prefix(&rdn_prefix) {
                    let name = rest.split(',').next().unwrap_or(rest);
                    names.insert(name.to_owned());
                }
            }
            for uid in attribute_values(group, "memberUid") {
                names.insert(format!("{uid}{}", self.username_suffix));
            }
        }
        Vec::from_iter(names)
    }

    /// Adds the users to `listing`, and returns the index through which groups find them. If the server cannot list all
    /// users, those that `accounts` and `groups` name are looked up.
    async fn read_users(
        &self,
        ldap: ldap3::Ldap,
        accounts: &[BareJid],
        groups: &[SearchEntry],
        listing: &mut DirectoryListing,
    ) -> Result<MemberIndex, LdapError> {
        let mut index = MemberIndex::default();
        let mut by_account = BTreeMap::<BareJid, Vec<User>>::new();
        let mut withheld = WithheldState::default();
        let mut search = Search::new(ldap, &self.config, self.user_query(), |entry: SearchEntry| {
            let users = self.users_from_entry(&entry);
            // This also counts an entry without a usable name, which has no users.
            if users.iter().all(|user| user.is_disabled) {
                listing.skipped_entry_count += 1;
            }
            index.add(&entry);
            if let Some(user) = users.first().filter(|user| !user.is_disabled) {
                withheld.add(&entry);
                listing.users_by_dn.insert(normalize_dn(&user.dn), user.identity.account.clone());
            }
            for user in users {
                by_account.entry(user.identity.account.clone()).or_default().push(user);
            }
        });
        match search.read_all().await? {
            None => {}
            Some(Limit { description, is_overcome: true }) => {
                listing.notes.push(format!("the users are read in parts, which is slower, because {description}"));
            }
            Some(Limit { description, .. }) => {
                search.read_named(&self.known_names(accounts, groups)).await?;
                listing.has_partial_users = true;
                listing.problems.push(format!("some users are unknown until their first login, because {description}"));
            }
        }
        // The search borrows the collections that it fills.
        drop(search);
        listing.problems.extend(withheld.into_problem());
        for (account, namesakes) in by_account {
            add_account(listing, account, namesakes);
        }
        Ok(index)
    }

    fn user_query(&self) -> Query<'_> {
        Query {
            base: &self.config.base_dn,
            filter: &self.config.user_filter,
            name_attribute: &self.config.username_attribute,
            attributes: self.user_attributes(),
            parts_time_max: USER_PARTS_TIME_MAX,
        }
    }

    /// Appends the groups to `entries`, each with all its members. Returns the limit that the search has met, if any.
    async fn read_groups(
        &self,
        mut ldap: ldap3::Ldap,
        entries: &mut Vec<SearchEntry>,
    ) -> Result<Option<Limit>, LdapError> {
        let config = &*self.config;
        let query = Query {
            base: config.group_base_dn.as_ref().filter(|dn| !dn.is_empty()).unwrap_or(&config.base_dn),
            filter: &config.group_filter,
            name_attribute: "cn",
            parts_time_max: GROUP_PARTS_TIME_MAX,
            attributes: GROUP_ATTRIBUTES
                .into_iter()
                .filter(|it| config.preset.has_attribute(it))
                .map(Into::into)
                .collect(),
        };
        let limit = Search::new(ldap.clone(), config, query, |entry| entries.push(entry)).read_all().await?;
        for entry in entries {
            let members = self.ranged_members(&mut ldap, entry).await?;
            if !members.is_empty() {
                entry.attrs.entry("member".into()).or_default().extend(members);
            }
        }
        Ok(limit)
    }

    /// Collects a group's members: those that it lists by DN or by `uid`, and the users whose primary group it is.
    fn group_from_entry(&self, entry: &SearchEntry, index: &MemberIndex) -> Group {
        let mut member_dns = Vec::from_iter(member_dns(entry));
        if self.config.primary_groups {
            for id in GroupId::of_group(entry) {
                if let Some(dns) = index.by_primary_group.get(&id) {
                    member_dns.extend_from_slice(dns);
                }
            }
        }
        let mut member_uid_accounts = Vec::new();
        let is_named_by_uid = self.config.username_attribute.eq_ignore_ascii_case("uid");
        for uid in attribute_values(entry, "memberUid") {
            match index.by_lowercase_uid.get(&uid.to_lowercase()).map(Vec::as_slice) {
                // Accounts are named by another attribute, so the `uid` leads to the account only through its entry.
                Some([dn]) if !is_named_by_uid => member_dns.push(dn.clone()),
                _ => member_uid_accounts.extend(self.account_of(&format!("{uid}{}", self.username_suffix))),
            }
        }
        let name = crate::sanitize_vcard_field(attribute_values(entry, "cn").first().unwrap_or(&entry.dn));
        Group { name, dn: normalize_dn(&entry.dn), member_dns, member_uid_accounts }
    }

    /// Reads the members of a group that come in ranges. Empty for any other group.
    ///
    /// Active Directory returns a large group's members in ranges, as `member;range=0-1499` and so on until
    /// `member;range=N-*`.
    async fn ranged_members(&self, ldap: &mut ldap3::Ldap, entry: &SearchEntry) -> Result<Vec<String>, LdapError> {
        let mut members = Vec::new();
        // The first range is in `entry`. Each further one is in the response to a request of its own.
        let mut last_response = None;
        while let Some((end, more)) = member_range(last_response.as_ref().unwrap_or(entry))
            && members.len() < ENTRIES_MAX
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
            last_response = Some(SearchEntry::construct(found));
        }
        Ok(members)
    }
}

/// Enters an account into the listing, given all entries that have its name. It becomes a user only if exactly one of
/// those entries is enabled.
fn add_account(listing: &mut DirectoryListing, account: BareJid, mut namesakes: Vec<User>) {
    remove_copies(&mut namesakes);
    if namesakes.iter().any(|user| user.is_disabled) {
        listing.disabled_accounts.insert(account.clone());
    }
    namesakes.retain(|user| !user.is_disabled);
    match <[User; 1]>::try_from(namesakes) {
        Ok([user]) => {
            listing.users.insert(account, user);
        }
        Err(ambiguous) => listing.skipped_entry_count += ambiguous.len(),
    }
}

/// The normalized DNs that a group lists.
fn member_dns(group: &SearchEntry) -> impl Iterator<Item = String> {
    let unique_members = attribute_values(group, "uniqueMember").iter().map(|it| without_unique_id(it));
    attribute_values(group, "member").iter().map(String::as_str).chain(unique_members).map(normalize_dn)
}

/// Finds an entry's attribute `member;range=START-END`, and returns `END` and the attribute's values.
fn member_range(entry: &SearchEntry) -> Option<(&str, &[String])> {
    entry.attrs.iter().find_map(|(name, values)| {
        let range = name.strip_prefix("member;range=")?;
        let (_start, end) = range.split_once('-')?;
        Some((end, values.as_slice()))
    })
}

//! A group and its stored form: one header, and one value per member with the member's name in rosters. The *header*
//! has the group's name, label, sharing and version. A *viewer group* is another group whose members see this one in
//! their rosters.
//!
//! The database's triggers depend on the subdomain, the keys, and the XML of a header's sharing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use futures_util::future::try_join_all;
use vesta_engine::roster::{Audience, Group};
use vesta_engine::store::Change;
use vesta_engine::{Store, StoreError};
use vesta_notice::Notice;
use vesta_xmpp::{BareJid, Element, Jid};

use crate::entity::{attribute_or_empty, hash_name, parse_stored_xml, read_xml, service_address, stored_values};

/// The subdomain of the internal service that holds the groups.
pub const SUBDOMAIN: &str = "roster-groups";
/// The key of a group's header.
pub(super) const GROUP_KEY: &str = "group";
/// Present if user managers may change the members of a group that carries rights.
pub(super) const DELEGATED_KEY: &str = "delegated";
/// Present if every account of the host is a member. The value is a `membership::Mark`.
pub(super) const ALL_ACCOUNTS_KEY: &str = "all-accounts";
/// Has the former name while a rename is incomplete.
pub(super) const RENAMED_FROM_KEY: &str = "renamed-from";
pub(super) const MEMBER_KEY_PREFIX: &str = "group:member:";
/// All keys with that prefix: `;` is the character after `:`.
pub(super) const MEMBER_KEYS: Range<&str> = MEMBER_KEY_PREFIX.."group:member;";
/// Stands for all accounts of the host, in place of a viewer group's name.
pub(super) const EVERYBODY: &str = "";
pub(super) const CONCURRENT_READS_MAX: usize = 32;
pub(super) const DESCRIPTION_PREFIX: &str = "description=";
pub(super) const NAME_BYTES_MAX: usize = 255;
/// The length of a group's version, in hexadecimal digits.
pub(super) const VERSION_DIGITS: usize = 12;
const NAME_RULE: &str = "a group name must be 1 to 255 bytes, without control characters or leading or trailing spaces";

/// The address of the group `name` on a host, or of the groups service if `name` is `None`.
pub fn group_address(host: &str, name: Option<&str>) -> Option<BareJid> {
    service_address(name.map(hash_name).as_deref(), SUBDOMAIN, host)
}

pub(super) fn service_domain(host: &str) -> String {
    format!("{SUBDOMAIN}.{host}")
}

/// The hash of a group's name, which is the localpart of its address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct GroupId(u128);

impl GroupId {
    pub(super) fn of_name(name: &str) -> Self {
        Self(u128::from_str_radix(&hash_name(name), 16).expect("a hash has 32 hexadecimal digits"))
    }

    pub(super) fn of_address(group: &BareJid) -> Option<Self> {
        u128::from_str_radix(group.local()?, 16).ok().map(Self)
    }

    pub(super) fn address(self, host: &str) -> Option<BareJid> {
        service_address(Some(&format!("{:032x}", self.0)), SUBDOMAIN, host)
    }
}

pub(super) fn member_key(member: &Jid) -> String {
    [MEMBER_KEY_PREFIX, member.as_str()].concat()
}

pub(super) fn no_group(name: &str) -> Notice {
    notice!("group-not-found", "there is no group {name:?}", name)
}

pub(super) fn members_pending(name: &str) -> Notice {
    notice!("group-members-pending", "the members of {name:?} are still being listed; try again shortly", name)
}

pub(super) fn not_an_account(name: &Jid, domain: &str) -> Notice {
    notice!("group-member-unknown", "{name} is not an account of {domain}", name, domain).at("accounts")
}

pub(super) fn check_name(name: &str) -> Result<(), Notice> {
    let is_invalid =
        name.trim() != name || name.is_empty() || name.len() > NAME_BYTES_MAX || name.contains(char::is_control);
    if is_invalid { Err(notice!("group-name-invalid", "{NAME_RULE}")) } else { Ok(()) }
}

/// Whose rosters show a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Sharing {
    /// Nobody's.
    Nobody,
    /// Those of its members.
    #[default]
    Members,
    /// Those of its members, and of the members of the named groups.
    Groups(BTreeSet<String>),
    /// Those of all accounts of its domain.
    Everybody,
}

impl Sharing {
    /// The names of the other groups whose members see the group.
    pub(super) fn viewer_groups(&self) -> impl Iterator<Item = &String> {
        let names = if let Self::Groups(names) = self { Some(names) } else { None };
        names.into_iter().flatten()
    }

    /// The viewer groups, or [`EVERYBODY`].
    pub(super) fn viewers(&self) -> impl Iterator<Item = &str> {
        let groups = self.viewer_groups().map(String::as_str).filter(|it| *it != EVERYBODY);
        groups.chain((*self == Self::Everybody).then_some(EVERYBODY))
    }

    pub(super) fn parse(element: &Element) -> Self {
        let names = BTreeSet::from_iter(
            element.children().filter(|it| it.name() == "viewers").map(|it| attribute_or_empty(it, "group")),
        );
        match (element.attribute("hidden"), element.attribute("everybody")) {
            (Some(_), _) => Self::Nobody,
            (None, Some(_)) => Self::Everybody,
            (None, None) if names.is_empty() => Self::Members,
            (None, None) => Self::Groups(names),
        }
    }

    /// Writes the sharing into an element, from which `parse` reads it.
    pub(super) fn add_to(&self, element: Element) -> Element {
        let viewers = Vec::from_iter(
            self.viewer_groups().map(|name| Element::new(element.namespace(), "viewers").with("group", name)),
        );
        element
            .with_optional("hidden", (*self == Self::Nobody).then_some("true"))
            .with_optional("everybody", (*self == Self::Everybody).then_some("true"))
            .with_children(viewers)
    }
}

/// The value under [`GROUP_KEY`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) name: String,
    /// The name in rosters, if it differs.
    pub(super) label: Option<String>,
    pub(super) sharing: Sharing,
    /// Whether the host's accounts are members [by rule](super::membership), whatever members are stored. Only a hidden
    /// group can be a rule.
    pub(super) is_rule: bool,
    /// Changes with the header and with the members.
    pub(super) version: String,
}

impl Header {
    pub(super) fn parse(element: &Element) -> Self {
        let name = attribute_or_empty(element, "name");
        let version = attribute_or_empty(element, "version");
        let label = element.attribute("label").map(str::to_owned);
        let is_rule = element.attribute("rule").is_some();
        Self { name, label, sharing: Sharing::parse(element), is_rule, version }
    }

    pub(super) fn parse_or_report(group: &BareJid, value: &[u8]) -> Option<Self> {
        match parse_stored_xml(value) {
            Ok(element) => Some(Self::parse(&element)),
            Err(error) => {
                tracing::error!(%group, %error, "skipping a corrupt group; restore it from a backup");
                None
            }
        }
    }

    pub(super) async fn read(store: &dyn Store, group: &BareJid) -> Result<Option<Self>, StoreError> {
        Ok(read_xml(store, group, GROUP_KEY).await?.as_ref().map(Self::parse))
    }

    pub(super) async fn read_all(store: &dyn Store, service: &BareJid) -> Result<Vec<Self>, StoreError> {
        let values = stored_values(store, service.domain(), GROUP_KEY).await?;
        values.iter().map(|(_, value)| Ok(Self::parse(&parse_stored_xml(value)?))).collect()
    }

    pub(super) fn to_element(&self, namespace: &str) -> Element {
        let header = Element::new(namespace, "group").with("name", &self.name).with("version", &self.version);
        let header = header.with_optional("rule", self.is_rule.then_some("true"));
        self.sharing.add_to(header.with_optional("label", self.label.as_ref()))
    }

    pub(super) fn to_store_change(&self) -> Change {
        Change::DataPut { key: GROUP_KEY.into(), value: self.to_element("").to_bytes("") }
    }
}

/// Finds the members among a group's values, each with its name in rosters, which may be empty.
pub(super) fn parse_members(
    group: &BareJid,
    values: impl IntoIterator<Item = (String, bytes::Bytes)>,
) -> Result<BTreeMap<Jid, String>, StoreError> {
    let mut members = Vec::new();
    for (key, name) in values {
        let Some(address) = key.strip_prefix(MEMBER_KEY_PREFIX) else { continue };
        let member = Jid::from_prepared(address)
            .map_err(|error| StoreError::Broken(format!("a member of the group {group}: {error}")))?;
        members.push((member, String::from_utf8_lossy(&name).into_owned()));
    }
    Ok(BTreeMap::from_iter(members))
}

/// Reads at most `limit` members, from the address `start` on.
pub(super) async fn read_member_page(
    store: &dyn Store,
    group: &BareJid,
    start: &str,
    limit: usize,
) -> Result<BTreeMap<Jid, String>, StoreError> {
    // PostgreSQL's text cannot hold a NUL. No address has U+0001 either, so with it the page starts at the same member.
    let start = [MEMBER_KEY_PREFIX, start].concat().replace('\0', "\u{1}");
    parse_members(group, store.first_data_in_range(group, &start..MEMBER_KEYS.end, limit).await?)
}

/// Users, each with its name in rosters, or with `None` if it is not a member.
pub(super) type MemberChanges = BTreeMap<Jid, Option<String>>;

/// Looks up some users in a group.
pub(super) async fn read_members(
    store: &dyn Store,
    group: &BareJid,
    users: &BTreeSet<Jid>,
) -> Result<MemberChanges, StoreError> {
    let mut names = Vec::new();
    for keys in Vec::from_iter(users.iter().map(member_key)).chunks(CONCURRENT_READS_MAX) {
        names.extend(try_join_all(Vec::from_iter(keys.iter().map(|key| store.data(group, key)))).await?);
    }
    let names = names.into_iter().map(|name| name.map(|it| String::from_utf8_lossy(&it).into_owned()));
    Ok(users.iter().cloned().zip(names).collect())
}

/// Finds a group's description among its properties.
pub(super) fn find_description(properties: &[String]) -> &str {
    properties.iter().rev().find_map(|it| it.strip_prefix(DESCRIPTION_PREFIX)).unwrap_or_default()
}

/// One version of a group. A rule lists no members.
#[derive(Clone, Debug, Default)]
pub(super) struct LoadedGroup {
    pub(super) header: Arc<Header>,
    pub(super) roster: Arc<Group>,
    /// The members who are not on the group's host.
    pub(super) other_domains: Arc<BTreeSet<Jid>>,
}

impl LoadedGroup {
    /// A group whose members have no names.
    pub(super) fn new(host: &str, header: Arc<Header>, members: BTreeSet<Jid>) -> Self {
        let mut group = Self::default();
        group.edit(host, header, members.into_iter().map(|it| (it, Some(String::new()))));
        group
    }

    /// Applies a header and [`MemberChanges`]. The members are copied only if a room or an account still holds the
    /// previous version.
    pub(super) fn edit(
        &mut self,
        host: &str,
        header: Arc<Header>,
        members: impl IntoIterator<Item = (Jid, Option<String>)>,
    ) {
        let roster = Arc::make_mut(&mut self.roster);
        roster.name = header.label.as_ref().unwrap_or(&header.name).clone();
        roster.version = header.version.clone();
        roster.is_hidden = header.sharing == Sharing::Nobody;
        self.header = header;
        for (member, name) in members {
            let is_member = name.is_some();
            let has_joined_or_left = set_membership(&mut roster.members, &member, is_member);
            if has_joined_or_left && member.domain() != host {
                set_membership(Arc::make_mut(&mut self.other_domains), &member, is_member);
            }
            match name.filter(|it| !it.is_empty()) {
                Some(name) => roster.names.insert(member, name),
                None => roster.names.remove(&member),
            };
        }
    }

    pub(super) fn members(&self) -> &BTreeSet<Jid> {
        &self.roster.members
    }

    /// The members, also those of a rule.
    pub(super) fn to_audience(&self, host: &str) -> Audience {
        if self.header.is_rule { Audience::of_domain(host) } else { self.members().iter().cloned().collect() }
    }
}

/// The members of any of these groups of a host.
pub(super) fn members_of_any<'a>(host: &str, groups: impl IntoIterator<Item = &'a LoadedGroup>) -> Audience {
    let mut audience = Audience::default();
    for group in groups {
        if group.header.is_rule {
            audience = audience.combine(&Audience::of_domain(host), |is_listed, is_account| is_listed || is_account);
        } else {
            audience.extend(group.members());
        }
    }
    audience
}

/// Adds a user to a set or removes it. Returns whether the set has changed.
fn set_membership(members: &mut BTreeSet<Jid>, user: &Jid, is_member: bool) -> bool {
    if is_member { members.insert(user.clone()) } else { members.remove(user) }
}

/// Returns the changes that store an imported group. `label` is the group's name in rosters, and each member may have a
/// roster name too.
///
/// # Errors
/// A name is invalid.
pub fn shared_group_changes(
    name: &str,
    label: Option<&str>,
    sharing: Sharing,
    members: &[(BareJid, String)],
) -> Result<Vec<Change>, &'static str> {
    check_name(name).map_err(|_| NAME_RULE)?;
    if let Some(label) = label {
        check_name(label).map_err(|_| NAME_RULE)?;
    }
    let version = hash_name(&format!("{name} {label:?} {sharing:?} {members:?}"))[..VERSION_DIGITS].to_owned();
    let header = Header { name: name.into(), label: label.map(str::to_owned), sharing, is_rule: false, version };
    let members =
        members.iter().map(|(jid, name)| Change::DataPut { key: member_key(jid), value: name.clone().into() });
    Ok(members.chain([header.to_store_change()]).collect())
}

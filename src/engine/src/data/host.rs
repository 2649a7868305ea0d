//! The virtual hosts, and the route table that says who owns each domain.

use std::collections::{BTreeMap, BTreeSet};

/// One virtual host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Host {
    /// The host's normalized domainpart.
    pub domain: String,
}

/// The kind of owner that a domain has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DomainKind {
    /// A virtual host, which has accounts and sessions.
    Host,
    /// A module's [service](crate::service), whose entities, such as rooms, live in the shards.
    Service,
    /// An external component, reached over its own stream.
    Component,
    /// Another server.
    Remote,
}

impl DomainKind {
    /// Whether the domain's addresses live in this cluster's shards.
    pub fn is_local(self) -> bool {
        matches!(self, DomainKind::Host | DomainKind::Service)
    }
}

/// The domains that stanzas can be routed to.
#[derive(Clone, Debug, Default)]
pub struct RouteTable {
    domain_kinds: BTreeMap<String, DomainKind>,
    /// The filter that decides which unlisted domains count as remote servers. `None` without federation.
    remote_filter: Option<DomainFilter>,
}

/// Allow and deny lists. An entry covers a domain and its subdomains.
#[derive(Clone, Debug, Default)]
pub struct DomainFilter {
    /// If not empty, only these domains are allowed.
    pub allow: Vec<String>,
    /// These domains are always denied.
    pub deny: Vec<String>,
}

impl DomainFilter {
    /// Whether the lists allow the domain.
    pub fn admits(&self, domain: &str) -> bool {
        let is_in = |list: &[String]| list.iter().any(|entry| is_within(domain, entry));
        !is_in(&self.deny) && (self.allow.is_empty() || is_in(&self.allow))
    }
}

/// Whether a sender's bare JID or domain equals `party`, a quota key from [`RouteTable::sender_quota_key`].
pub fn matches_quota_key(sender: &vesta_xmpp::Jid, party: &str) -> bool {
    sender.bare_str() == party || sender.domain() == party
}

/// Whether `domain` is `parent` or one of its subdomains.
pub fn is_within(domain: &str, parent: &str) -> bool {
    domain.strip_suffix(parent).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

/// A service's claim to a domain that has another owner (T63). The service does not get the domain.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("{domain} cannot be a service of {host}, because it {owner}")]
#[non_exhaustive]
pub struct DomainCollision {
    /// The domain.
    pub domain: String,
    /// The virtual host whose service has claimed it.
    pub host: String,
    /// The domain's actual owner.
    pub owner: DomainOwner,
}

/// The existing owner of the domain in a [`DomainCollision`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[non_exhaustive]
pub enum DomainOwner {
    /// The domain is a virtual host.
    #[error("is a virtual host")]
    Host,
    /// The domain is an external component or a bridge.
    #[error("is a component")]
    Component,
    /// The domain is below this other virtual host, whether or not that host has a service there now.
    #[error("belongs to the virtual host {0}")]
    OtherHost(String),
    /// Another service already has the domain.
    #[error("already belongs to another service")]
    Service,
}

/// Gives each claimed domain to at most one service. A claim is a domain, the claiming host and its service. Every
/// router gets the same result, whatever the order of the hosts.
///
/// Returns the host and the service of each assigned domain, and the claims that failed.
pub(crate) fn assign_domains<'a, S>(
    hosts: impl Iterator<Item = &'a str>,
    components: impl Iterator<Item = &'a str>,
    claims: impl Iterator<Item = (&'a str, &'a str, S)>,
) -> (BTreeMap<String, (String, S)>, Vec<DomainCollision>) {
    let hosts = BTreeSet::from_iter(hosts);
    let components = BTreeSet::from_iter(components);
    let mut claims = Vec::from_iter(claims);
    let mut services = BTreeMap::new();
    let mut collisions = Vec::new();
    claims.sort_by_key(|(_, host, _)| *host);
    for (domain, host, service) in claims {
        if let Some(owner) = other_owner(domain, host, &hosts, &components) {
            collisions.push(DomainCollision { domain: domain.into(), host: host.to_owned(), owner });
            continue;
        }
        // A later claim replaces an earlier one, so the collision names the earlier host.
        let replaced = services.insert(domain.to_owned(), (host.to_owned(), service));
        if let Some((earlier_host, _)) = replaced {
            collisions.push(DomainCollision { domain: domain.into(), host: earlier_host, owner: DomainOwner::Service });
        }
    }
    (services, collisions)
}

/// The virtual host or component that keeps `claiming_host` from having a service at `domain`, if there is one.
fn other_owner(
    domain: &str,
    claiming_host: &str,
    hosts: &BTreeSet<&str>,
    components: &BTreeSet<&str>,
) -> Option<DomainOwner> {
    if hosts.contains(domain) {
        return Some(DomainOwner::Host);
    }
    if components.contains(domain) {
        return Some(DomainOwner::Component);
    }
    let nearest_host = nearest_parent_host(domain, hosts)?;
    if nearest_host == claiming_host {
        return None;
    }
    Some(DomainOwner::OtherHost(nearest_host.into()))
}

/// The longest parent domain of `domain` that is a virtual host.
fn nearest_parent_host<'a>(domain: &'a str, hosts: &BTreeSet<&str>) -> Option<&'a str> {
    let mut current = domain;
    while let Some((_label, parent)) = current.split_once('.') {
        if hosts.contains(parent) {
            return Some(parent);
        }
        current = parent;
    }
    None
}

impl RouteTable {
    /// Creates an empty table. Domains that are not added count as remote servers if `remote` allows them.
    pub fn new(remote: Option<DomainFilter>) -> Self {
        Self { domain_kinds: BTreeMap::new(), remote_filter: remote }
    }

    /// Whether federation is enabled or an external component is configured.
    pub fn has_peers(&self) -> bool {
        self.remote_filter.is_some() || self.domains(DomainKind::Component).next().is_some()
    }

    /// Adds a domain, unless it has an owner already.
    pub fn add(&mut self, domain: &str, kind: DomainKind) {
        self.domain_kinds.entry(domain.to_owned()).or_insert(kind);
    }

    /// The domain's owner, if there is a route to it.
    pub fn kind(&self, domain: &str) -> Option<DomainKind> {
        if let Some(kind) = self.domain_kinds.get(domain) {
            return Some(*kind);
        }
        let is_remote = self.remote_filter.as_ref().is_some_and(|filter| filter.admits(domain));
        is_remote.then_some(DomainKind::Remote)
    }

    /// Whether the domain is a virtual host.
    pub fn is_host(&self, domain: &str) -> bool {
        self.kind(domain) == Some(DomainKind::Host)
    }

    /// Whether the domain's addresses live in this cluster's shards.
    pub fn is_local(&self, domain: &str) -> bool {
        self.kind(domain).is_some_and(DomainKind::is_local)
    }

    /// The key to which a sender's stanzas are charged in limits: its bare JID, or its domain if it is on a remote
    /// server.
    pub fn sender_quota_key<'a>(&self, sender: &'a vesta_xmpp::Jid) -> &'a str {
        match self.kind(sender.domain()) {
            Some(DomainKind::Remote) => sender.domain(),
            _ => sender.bare_str(),
        }
    }

    /// The domains of one kind.
    pub fn domains(&self, kind: DomainKind) -> impl Iterator<Item = &str> {
        self.domain_kinds.iter().filter(move |(_, owner)| **owner == kind).map(|(domain, _)| domain.as_str())
    }
}

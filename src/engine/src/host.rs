//! The virtual hosts, and the route table that says who owns each domain.

use std::collections::BTreeMap;

/// One virtual host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Host {
    /// Its domainpart, prepared.
    pub domain: String,
}

/// Who owns a domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DomainKind {
    /// A virtual host, which has accounts and sessions.
    Host,
    /// A module's [service](crate::service), whose entities live in the shards.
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
    owners: BTreeMap<String, DomainKind>,
    /// The other domains that are remote servers. `None` without federation.
    remote: Option<DomainFilter>,
}

/// Allow and deny lists. An entry covers a domain and its subdomains.
#[derive(Clone, Debug, Default)]
pub struct DomainFilter {
    /// If not empty, only these pass.
    pub allow: Vec<String>,
    /// These never pass.
    pub deny: Vec<String>,
}

impl DomainFilter {
    /// Whether the domain passes.
    pub fn admits(&self, domain: &str) -> bool {
        let is_in = |list: &[String]| list.iter().any(|entry| is_within(domain, entry));
        !is_in(&self.deny) && (self.allow.is_empty() || is_in(&self.allow))
    }
}

/// Whether `domain` is `parent` or one of its subdomains.
pub fn is_within(domain: &str, parent: &str) -> bool {
    domain.strip_suffix(parent).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

impl RouteTable {
    /// A table in which the domains that pass `remote` are other servers, unless they are added.
    pub fn new(remote: Option<DomainFilter>) -> Self {
        Self { owners: BTreeMap::new(), remote }
    }

    /// Whether any stanza can leave the cluster.
    pub fn has_peers(&self) -> bool {
        self.remote.is_some() || self.domains(DomainKind::Component).next().is_some()
    }

    /// Adds a domain, unless it has an owner already.
    pub fn add(&mut self, domain: &str, kind: DomainKind) {
        self.owners.entry(domain.to_owned()).or_insert(kind);
    }

    /// The domain's owner, if there is a route to it.
    pub fn kind(&self, domain: &str) -> Option<DomainKind> {
        let remote = || self.remote.as_ref().filter(|it| it.admits(domain)).map(|_| DomainKind::Remote);
        self.owners.get(domain).copied().or_else(remote)
    }

    /// Whether the domain is a virtual host.
    pub fn is_host(&self, domain: &str) -> bool {
        self.kind(domain) == Some(DomainKind::Host)
    }

    /// Whether the domain's addresses live in this cluster's shards.
    pub fn is_local(&self, domain: &str) -> bool {
        self.kind(domain).is_some_and(DomainKind::is_local)
    }

    /// The domains of one kind.
    pub fn domains(&self, kind: DomainKind) -> impl Iterator<Item = &str> {
        self.owners.iter().filter(move |(_, its)| **its == kind).map(|(domain, _)| domain.as_str())
    }
}

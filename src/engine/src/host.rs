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
pub struct RouteTable(BTreeMap<String, DomainKind>);

impl RouteTable {
    /// Adds a domain, unless it has an owner already.
    pub fn add(&mut self, domain: &str, kind: DomainKind) {
        self.0.entry(domain.to_owned()).or_insert(kind);
    }

    /// The domain's owner, if there is a route to it.
    pub fn kind(&self, domain: &str) -> Option<DomainKind> {
        self.0.get(domain).copied()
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
        self.0.iter().filter(move |(_, its)| **its == kind).map(|(domain, _)| domain.as_str())
    }
}

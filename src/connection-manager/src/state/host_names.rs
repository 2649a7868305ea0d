//! Finds a virtual host by name, at a cost that does not depend on the number of hosts.

use std::collections::{HashMap, HashSet};

use vesta_xmpp::jid::domain_and_parents;

use crate::tls::names::server_name;

/// The domains of the virtual hosts.
#[derive(Debug)]
pub(crate) struct HostNames {
    domains: HashSet<String>,
    /// The domains by their ASCII form, which TLS and HTTP use.
    by_server_name: HashMap<String, String>,
}

impl HostNames {
    pub(super) fn new(hosts: &[String]) -> Self {
        Self {
            domains: hosts.iter().cloned().collect(),
            by_server_name: hosts.iter().map(|host| (server_name(host), host.clone())).collect(),
        }
    }

    pub(crate) fn contains(&self, domain: &str) -> bool {
        self.domains.contains(domain)
    }

    pub(crate) fn contains_server_name(&self, name: &str) -> bool {
        self.by_server_name.contains_key(name)
    }

    /// The host that a server name from a ClientHello belongs to: the one with that name, or else its nearest parent.
    pub(crate) fn nearest_to_server_name(&self, name: &str) -> Option<&String> {
        domain_and_parents(&name.to_ascii_lowercase()).find_map(|name| self.by_server_name.get(name))
    }
}

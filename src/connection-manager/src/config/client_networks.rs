//! The addresses from which a domain accepts clients.

use std::net::IpAddr;

use ipnet::IpNet;
use vesta_common::client_address::is_in_ranges;

/// A domain's allow list and block list of client addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientNetworks {
    /// If not empty, only these ranges are accepted.
    pub allowed: Vec<IpNet>,
    /// These ranges are refused in any case.
    pub blocked: Vec<IpNet>,
}

impl ClientNetworks {
    pub(crate) fn admits(&self, client: IpAddr) -> bool {
        !is_in_ranges(&self.blocked, client) && (self.allowed.is_empty() || is_in_ranges(&self.allowed, client))
    }
}

//! Sets of addresses that can include all accounts of a domain without listing them.

use std::collections::BTreeSet;

use vesta_xmpp::Jid;

/// A set of bare JIDs. Two audiences can be combined unless they cover different domains.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Audience {
    /// The domain whose accounts are included by default.
    pub domain: Option<String>,
    /// The addresses that differ from the default: those at `domain` are left out, and all others are included.
    pub exceptions: BTreeSet<Jid>,
}

impl Audience {
    /// All accounts of a domain.
    pub fn of_domain(domain: &str) -> Self {
        Self { domain: Some(domain.to_owned()), exceptions: BTreeSet::new() }
    }

    /// Whether the address is an account of the audience's domain, be it left out or not.
    pub fn covers(&self, address: &Jid) -> bool {
        address.local().is_some() && self.domain.as_deref() == Some(address.domain())
    }

    /// Whether the address's bare JID is in the set.
    pub fn contains(&self, address: &Jid) -> bool {
        let is_exception = self.exceptions.contains(address.bare_str());
        if self.covers(address) { !is_exception } else { is_exception }
    }

    /// Whether the set has no domain and no address.
    pub fn is_empty(&self) -> bool {
        self.domain.is_none() && self.exceptions.is_empty()
    }

    /// Adds or removes a bare JID.
    pub fn set(&mut self, address: &Jid, is_included: bool) {
        let is_included_by_default = self.covers(address);
        if is_included == is_included_by_default {
            self.exceptions.remove(address);
        } else {
            self.exceptions.insert(address.clone());
        }
    }

    /// A set operation. `includes` is given whether an address is in each of the two sets, and must be false if it is
    /// in neither.
    #[must_use]
    pub fn combine(&self, other: &Self, includes: impl Fn(bool, bool) -> bool) -> Self {
        let has_domain = includes(self.domain.is_some(), other.domain.is_some());
        let domain = if has_domain { self.domain.as_ref().or(other.domain.as_ref()).cloned() } else { None };
        let mut result = Self { domain, exceptions: BTreeSet::new() };
        for address in self.exceptions.union(&other.exceptions) {
            result.set(address, includes(self.contains(address), other.contains(address)));
        }
        result
    }
}

impl<'a> Extend<&'a Jid> for Audience {
    fn extend<T: IntoIterator<Item = &'a Jid>>(&mut self, addresses: T) {
        for address in addresses {
            self.set(address, true);
        }
    }
}

impl FromIterator<Jid> for Audience {
    fn from_iter<T: IntoIterator<Item = Jid>>(addresses: T) -> Self {
        Self { domain: None, exceptions: addresses.into_iter().collect() }
    }
}

//! The former names of released methods, kept as deprecated aliases.

#![allow(clippy::missing_errors_doc)]

use vesta_xmpp::{BareJid, Element, Envelope};

use super::{Actor, MemoryStore, World};
use crate::engine::AdminError;

impl MemoryStore {
    /// The former name of [`Self::pause_writes`].
    #[deprecated(note = "renamed to `pause_writes`")]
    pub fn hold(&self) {
        self.pause_writes();
    }

    /// The former name of [`Self::resume_writes`].
    #[deprecated(note = "renamed to `resume_writes`")]
    pub fn release(&self) {
        self.resume_writes();
    }
}

impl World {
    /// The former name of [`Self::counter_value`].
    #[deprecated(note = "renamed to `counter_value`")]
    pub fn count(&self, name: &str) -> u64 {
        self.counter_value(name)
    }

    /// The former name of [`Self::ensure_account`].
    #[deprecated(note = "renamed to `ensure_account`")]
    pub fn account(&self, jid: &str) -> BareJid {
        self.ensure_account(jid)
    }

    /// The former name of [`Self::connect_available`].
    #[deprecated(note = "renamed to `connect_available`")]
    pub fn online(&self, jid: &str) -> Actor<'_> {
        self.connect_available(jid)
    }

    /// The former name of [`Self::add_remote_domain`].
    #[deprecated(note = "renamed to `add_remote_domain`")]
    pub fn remote_domain(&self, domain: &str) {
        self.add_remote_domain(domain);
    }

    /// The former name of [`Self::pause_store_writes`].
    #[deprecated(note = "renamed to `pause_store_writes`")]
    pub fn hold_store(&self) {
        self.pause_store_writes();
    }

    /// The former name of [`Self::resume_store_writes`].
    #[deprecated(note = "renamed to `resume_store_writes`")]
    pub fn release_store(&self) {
        self.resume_store_writes();
    }

    /// The former name of [`Self::complete_next_write`].
    #[deprecated(note = "renamed to `complete_next_write`")]
    pub fn release_next(&self) -> bool {
        self.complete_next_write()
    }

    /// The former name of [`Self::simulate_slow_clients`].
    #[deprecated(note = "renamed to `simulate_slow_clients`")]
    pub fn set_slow(&self) {
        self.simulate_slow_clients();
    }

    /// The former name of [`Self::set_commits_failing`].
    #[deprecated(note = "renamed to `set_commits_failing`")]
    pub fn set_undecided(&self, undecided: bool) {
        self.set_commits_failing(undecided);
    }

    /// The former name of [`Self::send_admin_iq`].
    #[deprecated(note = "renamed to `send_admin_iq`")]
    pub fn ask(&self, address: &str, is_set: bool, payload: &str) -> Result<Option<Element>, AdminError> {
        self.send_admin_iq(address, is_set, payload)
    }

    /// The former name of [`Self::key_derivation_count`].
    #[deprecated(note = "renamed to `key_derivation_count`")]
    pub fn derivations(&self) -> u64 {
        self.key_derivation_count()
    }
}

impl Actor<'_> {
    /// The former name of [`Self::take_received`].
    #[deprecated(note = "renamed to `take_received`")]
    pub fn takes(&self) -> Option<Envelope> {
        self.take_received()
    }
}

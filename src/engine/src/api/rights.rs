//! The port through which modules look up what the operator has decided about an account. The administration layer
//! implements it, because it knows all sources: the configuration, stored roles, identity providers and filter rules.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_xmpp::BareJid;

use super::hooks::{Hooks, Privilege};
use crate::data::store::StoreError;

/// Looks up an account's current rights and restrictions.
#[async_trait]
pub trait RightsLookup: Send + Sync {
    /// Whether the account has an administrative role at `host` that includes the one that `privilege` is named after.
    async fn has_role(&self, account: &BareJid, host: &str, privilege: Privilege) -> Result<bool, StoreError>;

    /// Whether a filter rule restricts the account through a group, which a new account of its name would not be in.
    async fn is_restricted_by_group(&self, account: &BareJid) -> Result<bool, StoreError>;
}

impl Hooks {
    /// Registers the lookup of roles and restrictions.
    pub fn set_rights_lookup(&mut self, lookup: Arc<dyn RightsLookup>) {
        self.rights_lookup = Some(lookup);
    }

    /// `None` in an engine without an administration layer, which has no roles and no filter rules.
    pub fn rights_lookup(&self) -> Option<&dyn RightsLookup> {
        self.rights_lookup.as_deref()
    }
}

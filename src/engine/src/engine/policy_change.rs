//! Finds the hosts whose address policies differ between two engines, and corrects their users' presence.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use super::Engine;
use crate::api::account::Account;
use crate::data::ports::Ports;
use crate::rfc6121::{presence, routing};

/// A change of the [address policies](crate::hooks::AddressPolicy) of some virtual hosts.
pub struct PolicyChange {
    previous: Arc<Engine>,
    hosts: BTreeSet<String>,
}

impl PolicyChange {
    /// Whether the policies of this virtual host have changed.
    pub fn concerns(&self, host: &str) -> bool {
        self.hosts.contains(host)
    }
}

impl fmt::Debug for PolicyChange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "PolicyChange({:?})", self.hosts)
    }
}

impl Engine {
    /// How the address policies differ from those of the engine that this one replaces. `None` if they do not.
    pub fn policy_change_since(&self, previous: Arc<Self>) -> Option<PolicyChange> {
        let has_changed =
            |host: &&String| self.deployment.policy_versions(host) != previous.deployment.policy_versions(host);
        let rebuilt = self.rebuilt_hosts(&previous).map(|(host, _)| host);
        let hosts = BTreeSet::from_iter(rebuilt.filter(has_changed).cloned());
        if hosts.is_empty() { None } else { Some(PolicyChange { previous, hosts }) }
    }

    /// Corrects the presence of a connected account at a host that the change [concerns](PolicyChange::concerns).
    pub async fn apply_policy_change(&self, account: &mut Account, change: &PolicyChange, ports: &dyn Ports) {
        let Some(mut context) = self.context_without_session(account, ports) else { return };
        // The last session may have ended while the event was queued.
        if context.session_count() == 0 {
            return;
        }
        routing::filter::try_load(&mut context).await;
        if let Err(error) = presence::policy_change::correct_presence(&mut context, &change.previous.deployment).await {
            tracing::warn!(account = %context.account.jid, %error, "cannot correct presence after a change of the access lists; check the database");
        }
    }
}

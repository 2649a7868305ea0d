//! Suspends virtual hosts. A settings row marks the host, and each router's engine then refuses its logins and stanzas.
//! This file refuses its administrators and back ends, and ends its sessions.
//!
//! A suspension revokes nothing, so passwords, tokens and push registrations work again afterwards.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::Serialize;
use vesta_xmpp::{BareJid, Jid};

use crate::command_registry::{Caller, Command, Input, SCOPE_FIELDS};
use crate::error::{Error, Result};
use crate::services::settings::POLL_INTERVAL;
use crate::state::Admin;
use crate::state::settings::DELETING_KEY;

const SESSION_CHECK_PAUSE: Duration = Duration::from_millis(500);
/// How many accounts are disconnected at once.
const ACCOUNTS_PER_BATCH: usize = 200;

/// Whether a domain is in service.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum HostState {
    Active,
    Suspended,
    Deleting,
}

pub(crate) fn being_deleted(domain: &str) -> Error {
    failure!(Conflict, "domain-being-deleted", "{domain} is being deleted", domain)
}

impl Admin {
    pub(crate) fn is_suspended(&self, host: &str) -> bool {
        self.router.engine().suspended_hosts().contains(host)
    }

    /// The state that this router has applied.
    pub(crate) fn host_state(&self, host: &str) -> HostState {
        if !self.is_suspended(host) {
            return HostState::Active;
        }
        let (_, entries) = self.settings.get().unwrap_or_default();
        let is_deleting = entries.iter().any(|entry| entry.key == DELETING_KEY && entry.scope == host);
        if is_deleting { HostState::Deleting } else { HostState::Suspended }
    }

    pub(crate) fn require_not_suspended(&self, domain: &str) -> Result<()> {
        if self.is_suspended(domain) {
            return Err(failure!(Forbidden, "domain-is-suspended", "{domain} is suspended", domain));
        }
        Ok(())
    }

    /// Fails if the caller is limited to a suspended host, or is a back end and acts on one. Nobody changes a host that
    /// is being deleted.
    pub(crate) fn check_suspension(&self, caller: &Caller, command: &Command, input: &Input) -> Result<()> {
        if let Some(domain) = &caller.grant.domain {
            return self.require_not_suspended(domain);
        }
        for field in SCOPE_FIELDS {
            let address = input.get(field).and_then(|value| Jid::parse(value.as_str()?.trim()).ok());
            let Some(host) = address.and_then(|address| self.host_of(address.domain())) else { continue };
            if caller.is_back_end {
                self.require_not_suspended(&host)?;
            }
            if !command.is_read() && self.host_state(&host) == HostState::Deleting {
                return Err(being_deleted(&host));
            }
        }
        Ok(())
    }

    /// Waits until the other routers have had time to apply a change of the run-time settings.
    pub(crate) async fn wait_for_other_routers(&self) {
        if !self.router.config.is_single_node() {
            tokio::time::sleep(2 * POLL_INTERVAL).await;
        }
    }
}

/// Keeps the suspended hosts free of sessions in the shards that this router leads. The check repeats, because a new
/// leadership or a login that raced with the suspension can bring further sessions.
pub(crate) async fn end_sessions_periodically(admin: Arc<Admin>) {
    loop {
        tokio::time::sleep(SESSION_CHECK_PAUSE).await;
        let hosts = admin.router.engine().suspended_hosts().clone();
        for host in hosts {
            if let Err(error) = end_local_sessions(&admin, &host).await {
                tracing::warn!(host, %error, "cannot end the sessions of a suspended domain; will retry");
            }
        }
    }
}

/// Ends a suspended host's sessions in the shards that this router leads, including the hibernating ones.
async fn end_local_sessions(admin: &Admin, host: &str) -> Result<()> {
    let accounts = Vec::from_iter(accounts_with_sessions(admin, host));
    for batch in accounts.chunks(ACCOUNTS_PER_BATCH) {
        if !admin.is_suspended(host) {
            break;
        }
        let close = |account| admin.close_sessions(account, None);
        for outcome in join_all(Vec::from_iter(batch.iter().map(close))).await {
            outcome?;
        }
    }
    Ok(())
}

fn accounts_with_sessions(admin: &Admin, host: &str) -> BTreeSet<BareJid> {
    let mut accounts = BTreeSet::new();
    let first_jid = "";
    let is_descending = false;
    admin.router.visit_sessions_from(Some(host), first_jid, is_descending, |view| {
        accounts.insert(view.session.jid.to_bare());
        true
    });
    accounts
}

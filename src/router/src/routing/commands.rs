//! Routes an administrator's command to the leader of its account's shard.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use vesta_engine::engine::{AdminCommand, AdminError};
use vesta_engine::{StoreError, submission};
use vesta_notice::{Notice, notice};
use vesta_wire::administration::{AccountAction, AccountCommand, AdministrationError, CommandOutcome, refusal};
use vesta_wire::attach::ToManager;
use vesta_wire::ids::shard_of;
use vesta_wire::levels;
use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{BareJid, StanzaError};

use super::RouterCore;
use crate::clock;

/// How long a command waits for its account's shard to have a leader. Longer than an election takes.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between checks for a leader.
pub(crate) const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) fn unavailable_error(text: impl Into<vesta_notice::Notice>) -> AdministrationError {
    AdministrationError::Unavailable(text.into())
}

impl RouterCore {
    /// Runs a command on the leader of its account's shard, and waits for the shard to have one.
    pub(crate) async fn run_account_command(
        self: &Arc<Self>,
        command: AccountCommand,
    ) -> Result<CommandOutcome, AdministrationError> {
        let deadline = clock::monotonic_now() + LEADER_TIMEOUT;
        loop {
            match self.run_on_leader(command.clone()).await {
                Err(AdministrationError::NoLeader) if clock::monotonic_now() < deadline => {
                    tokio::time::sleep(LEADER_POLL_INTERVAL).await;
                }
                outcome => return outcome,
            }
        }
    }

    /// Runs a command on the leader of the account's shard, on this router or another.
    async fn run_on_leader(self: &Arc<Self>, command: AccountCommand) -> Result<CommandOutcome, AdministrationError> {
        let shard = shard_of(command.account.as_str(), self.shard_count());
        let leader = self.leader(shard).node.filter(|node| *node != self.node_id());
        let Some(leader) = leader.and_then(|node| self.router_info(node)) else {
            return self.run_account_command_locally(command).await;
        };
        // Probe the leader first, to detect a dead one before it could have received the command. A command must not
        // run twice.
        if self.dialers.cluster.identify(&leader.address).await.is_err() {
            return Err(AdministrationError::NoLeader);
        }
        let outcome = self.dialers.cluster.run_account_command(&leader.address, command).await;
        outcome.unwrap_or_else(|error| Err(unavailable_error(error.to_string())))
    }

    /// Runs an account's command, if this node leads its shard.
    pub(crate) async fn run_account_command_locally(
        self: &Arc<Self>,
        command: AccountCommand,
    ) -> Result<CommandOutcome, AdministrationError> {
        let AccountCommand { account, action } = command;
        let is_iq_request = matches!(action, AccountAction::SendIq { .. });
        // The recipient of a submitted message may be the queue for another server.
        let is_submission =
            matches!(&action, AccountAction::SendIq { payload, .. } if payload.namespace() == submission::NAMESPACE);
        let command = match action {
            AccountAction::Create { password } => AdminCommand::Create { password },
            AccountAction::SetPassword { password } => AdminCommand::SetPassword { password },
            AccountAction::Remove => AdminCommand::Remove,
            AccountAction::CloseSessions { resource } => AdminCommand::CloseSessions { resource },
            AccountAction::SendIq { is_set, payload } => AdminCommand::Ask { is_set, payload },
            AccountAction::Trace { duration_seconds } => return self.trace_account(account, duration_seconds),
        };
        // An IQ request may also go to a service or to a domain, which are not accounts.
        let is_served = self.engine().routes().is_host(account.domain())
            || (is_iq_request && self.engine().routes().is_local(account.domain()));
        if !is_served && !is_submission {
            let domain = account.domain();
            let text = notice!(
                "domain-not-served",
                "the domain {domain} is not served here: add it to the configuration",
                domain
            );
            return Err(AdministrationError::Invalid(text));
        }
        if account.local().is_none() && !is_iq_request {
            return Err(AdministrationError::Invalid(
                format!("{account} has no localpart; write it as user@domain").into(),
            ));
        }
        self.administer_on_local_leader(&account, command).await
    }

    /// Queues a command for its account at this node's leader of the account's shard, and waits for the outcome.
    async fn administer_on_local_leader(
        self: &Arc<Self>,
        account: &BareJid,
        command: AdminCommand,
    ) -> Result<CommandOutcome, AdministrationError> {
        let shard = shard_of(account.as_str(), self.shard_count());
        let active_only = true;
        let leader = self.local_leader(shard, active_only).ok_or(AdministrationError::NoLeader)?;
        let (reply, outcome) = oneshot::channel();
        leader.administer(account, command, reply)?;
        match outcome.await {
            Ok(answer) => Ok(answer?.map_or(CommandOutcome::Done, CommandOutcome::Answered)),
            Err(_) => Err(unavailable_error(
                "the account's shard has lost its leader; the command may or may not have been applied",
            )),
        }
    }

    /// Tells all connection managers to trace an account, because traces begin there. Every manager is linked to every
    /// router.
    fn trace_account(&self, account: BareJid, duration_seconds: u32) -> Result<CommandOutcome, AdministrationError> {
        if !self.engine().routes().is_local(account.domain()) {
            return Err(to_administration_error(AdminError::UnknownHost(account.domain().into()), None));
        }
        for link in self.managers.links().iter().filter(|link| link.protocol_version >= levels::TRACE_ACCOUNT) {
            link.send(ToManager::TraceAccount { account: account.clone(), duration_seconds });
        }
        Ok(CommandOutcome::Done)
    }
}

/// Converts the engine's error. An `explanation` of an error from which the handler has recovered is ignored.
pub(crate) fn to_administration_error(error: AdminError, explanation: Option<Notice>) -> AdministrationError {
    // Keeps the explanation only if the error's text ends with it, which shows that it belongs to this error.
    let explain = |text: &str| {
        let own_explanation = explanation.filter(|it| text.ends_with(it.english()));
        own_explanation.unwrap_or_default().reworded(|_| text.into())
    };
    match &error {
        AdminError::Exists => AdministrationError::Exists,
        AdminError::NotFound(_) => AdministrationError::NotFound(notice!("item-not-found", "{error}")),
        AdminError::Refused(StanzaError { condition: Condition::ItemNotFound, .. }) => {
            AdministrationError::NotFound(notice!("item-not-found", "the requested item does not exist"))
        }
        AdminError::Refused(StanzaError { kind, condition, text }) => {
            let notice = refusal(*condition, text.as_deref().map(explain));
            if *kind == ErrorType::Wait { unavailable_error(notice) } else { AdministrationError::Invalid(notice) }
        }
        AdminError::UnknownHost(domain) => {
            AdministrationError::Invalid(notice!("domain-not-served", "{error}", domain))
        }
        AdminError::Password(_) => AdministrationError::Invalid(explain(&error.to_string()).at("password")),
        AdminError::Store(StoreError::Fenced) => {
            unavailable_error("the leader of the account's shard has just changed; try again")
        }
        AdminError::Store(_) | AdminError::Undecided(_) => unavailable_error(error.to_string()),
    }
}

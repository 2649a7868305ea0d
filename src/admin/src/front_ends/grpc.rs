//! The gRPC front end for `vesta ctl`. It serves the registry's commands, and adds audit entries to the service's older
//! methods.
//!
//! The subcommands for accounts, sessions and the cluster use those methods, because every release serves them. Their
//! entries have the names of the registry's commands, and are written before they act.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::maybe_done;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use vesta_wire::administration::{
    AccountAction, AccountCommand, Administration, AdministrationError, ClusterCommand, ClusterStatus, CommandOutcome,
    SessionRecord, UserRecord,
};
use vesta_xmpp::{BareJid, Element};

use crate::command_registry::{Caller, Input, router_stopping};
use crate::error::Error;
use crate::services::audit;
use crate::state::Admin;

type Result<T> = std::result::Result<T, AdministrationError>;

/// The request of [`Administration::run_json_command`].
#[derive(Serialize, Deserialize)]
pub struct Request {
    /// The command's name.
    pub command: String,
    /// The command's input.
    pub input: Input,
}

/// A [`Request`] with the options that release 0.1.2 ignores.
#[derive(Serialize, Deserialize)]
pub struct RequestWithOptions {
    /// The command and its input.
    #[serde(flatten)]
    pub request: Request,
    /// Returns the output's notices as values, and not in English.
    #[serde(default)]
    pub with_notices: bool,
}

/// The gRPC service.
pub struct Service(pub Arc<Admin>);

/// How long a command that works without the database waits for its audit entry.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(1);

impl Service {
    /// Writes the audit entry and then runs `action`. Both run in a task, so that a caller's disconnect cannot cancel
    /// them halfway.
    async fn run_audited(
        &self,
        command: &'static str,
        domain: &str,
        input: Value,
        action: impl Future<Output = Result<CommandOutcome>> + Send + 'static,
    ) -> Result<CommandOutcome> {
        let admin = self.0.clone();
        let domain = self.0.host_of(domain).unwrap_or_default();
        let (sender, outcome) = tokio::sync::oneshot::channel();
        self.0.router.spawn(async move {
            let caller = Caller::ctl();
            let input = input.to_string();
            let mut entry = pin!(maybe_done(audit::begin_entry(&admin, &caller, command, &domain, &input)));
            // An operator must be able to repair the cluster while the database is down.
            if matches!(command, "cluster.decommission" | "cluster.size" | "session.close" | "trace") {
                let _ = tokio::time::timeout(AUDIT_TIMEOUT, entry.as_mut()).await;
            } else {
                entry.as_mut().await;
                if let Some(Err(error)) = entry.as_mut().output_mut() {
                    return drop(sender.send(Err(AdministrationError::Unavailable(error.notice.clone()))));
                }
            }
            let outcome = action.await;
            let error = outcome.as_ref().err().map(|it| Error::from(it.clone()).notice.reworded(|_| it.to_string()));
            let mut finish = pin!(maybe_done(async {
                entry.as_mut().await;
                match entry.as_mut().take_output() {
                    Some(Ok(entry)) => audit::finish_entry(&admin, entry, error).await,
                    _ => tracing::warn!(command, input, "cannot write to the audit log; check the database"),
                }
            }));
            let _ = tokio::time::timeout(AUDIT_TIMEOUT, finish.as_mut()).await;
            drop(sender.send(outcome));
            finish.await;
        });
        outcome.await.map_err(|_| AdministrationError::Unavailable(router_stopping().notice))?
    }
}

/// Copies a request's elements and attributes without their text, which may contain a room's password.
fn without_text(element: &Element) -> Element {
    let attributes = element.attributes().filter(|(namespace, ..)| namespace.is_empty());
    let copy = attributes
        .fold(Element::new(element.namespace(), element.name()), |copy, (_, name, value)| copy.with(name, value));
    copy.with_children(element.children().map(without_text))
}

#[async_trait]
impl Administration for Service {
    async fn run_account_command(&self, command: AccountCommand) -> Result<CommandOutcome> {
        let account = command.account.clone();
        let mut input = json!({ "account": command.account.as_str() });
        let name = match &command.action {
            AccountAction::Create { .. } => "user.add",
            AccountAction::SetPassword { .. } => "user.passwd",
            AccountAction::Remove => "user.remove",
            AccountAction::CloseSessions { resource } => {
                input =
                    json!({ "session": resource.as_ref().map_or(account.to_string(), |it| format!("{account}/{it}")) });
                "session.close"
            }
            AccountAction::Trace { .. } => "trace",
            AccountAction::SendIq { is_set: false, .. } => return self.0.backend.run_account_command(command).await,
            // Only an older `vesta ctl` sends this action.
            AccountAction::SendIq { payload, .. } => {
                input = json!({ "to": account.as_str(), "request": String::from_utf8_lossy(&without_text(payload).to_bytes("")) });
                "service.request"
            }
        };
        let backend = self.0.backend.clone();
        self.run_audited(name, account.domain(), input, async move { backend.run_account_command(command).await }).await
    }

    async fn users(&self, host: &str, after: Option<&BareJid>, limit: u32) -> Result<Vec<UserRecord>> {
        self.0.backend.users(host, after, limit).await
    }

    async fn sessions(&self, host: Option<&str>, limit: u32) -> Result<Vec<SessionRecord>> {
        self.0.backend.sessions(host, limit).await
    }

    async fn cluster_status(&self) -> Result<ClusterStatus> {
        self.0.backend.cluster_status().await
    }

    async fn run_cluster_command(&self, command: ClusterCommand) -> Result<CommandOutcome> {
        let (name, input) = match &command {
            ClusterCommand::Decommission { router } => ("cluster.decommission", json!({ "router": router })),
            ClusterCommand::Resize { size } => ("cluster.size", json!({ "routers": size })),
            ClusterCommand::Reshard { shards } => ("cluster.reshard", json!({ "shards": shards })),
        };
        let backend = self.0.backend.clone();
        self.run_audited(name, "", input, async move { backend.run_cluster_command(command).await }).await
    }

    async fn run_json_command(&self, request: Bytes) -> Result<Bytes> {
        let RequestWithOptions { request, with_notices } =
            serde_json::from_slice(&request).map_err(|error| AdministrationError::Invalid(error.to_string().into()))?;
        let outcome = self.0.run(&Caller::ctl(), &request.command, request.input).await;
        let outcome = if with_notices { outcome } else { outcome.map(vesta_notice::in_english) };
        Ok(json!(outcome).to_string().into())
    }
}

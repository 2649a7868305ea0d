//! The gRPC front end for `vesta ctl`. It serves the registry's commands as JSON.
//!
//! The released methods that change accounts, sessions and the cluster are adapters over the same commands. Those that
//! list users, sessions and routers read from the router, as the commands do.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::TryFutureExt;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use vesta_wire::administration::{
    AccountAction, AccountCommand, Administration, AdministrationError, ClusterCommand, ClusterStatus, CommandOutcome,
    SessionRecord, UserRecord,
};
use vesta_xmpp::{BareJid, Element, Secret};

use crate::command_registry::{Caller, Input};
use crate::error::{Error, ErrorKind};
use crate::services::audit::AuditedAction;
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

impl Service {
    async fn run_command(&self, name: &str, input: Value) -> Result<CommandOutcome> {
        self.0.call_with_json(&Caller::ctl(), name, input).await.map_err(released_error)?;
        Ok(CommandOutcome::Done)
    }

    /// Runs an action that has no command in the registry, and records it under `name`.
    async fn run_action(&self, name: &'static str, input: Value, command: AccountCommand) -> Result<CommandOutcome> {
        let admin = self.0.clone();
        let action = AuditedAction {
            caller: Caller::ctl(),
            name,
            domain: admin.host_of(command.account.domain()).unwrap_or_default(),
            input: input.to_string(),
            works_without_database: matches!(command.action, AccountAction::Trace { .. }),
        };
        let work = async move {
            let outcome = admin.backend.run_account_command(command).err_into();
            action.run(&admin, outcome).await
        };
        self.0.run_to_completion(Box::pin(work)).await.flatten().map_err(released_error)
    }
}

/// The name and input of the registry's command that does the same as `command`.
pub fn registry_command(command: &ClusterCommand) -> (&'static str, Value) {
    match command {
        ClusterCommand::Decommission { router } => ("cluster.decommission", json!({ "router": router })),
        ClusterCommand::Resize { size } => ("cluster.size", json!({ "routers": size })),
        ClusterCommand::Reshard { shards } => ("cluster.reshard", json!({ "shards": shards })),
    }
}

/// The error that the released methods return for a command's error.
fn released_error(error: Error) -> AdministrationError {
    match (error.code(), error.kind) {
        ("account-exists", _) => AdministrationError::Exists,
        ("no-leader", _) => AdministrationError::NoLeader,
        (_, ErrorKind::NotFound) => AdministrationError::NotFound(error.notice),
        (_, ErrorKind::Unavailable | ErrorKind::Throttled) => AdministrationError::Unavailable(error.notice),
        _ => AdministrationError::Invalid(error.notice),
    }
}

fn account_with_password(account: &BareJid, password: &Secret) -> Result<Value> {
    let Ok(password) = std::str::from_utf8(password.expose()) else {
        return Err(AdministrationError::Invalid("the password is not UTF-8".into()));
    };
    Ok(json!({ "account": account.as_str(), "password": password }))
}

/// Copies a request's elements and attributes without their text, which may contain a room's password.
fn without_text(element: &Element) -> Element {
    let mut copy = Element::new(element.namespace(), element.name());
    for (namespace, name, value) in element.attributes() {
        if namespace.is_empty() {
            copy = copy.with(name, value);
        }
    }
    copy.with_children(element.children().map(without_text))
}

#[async_trait]
impl Administration for Service {
    async fn run_account_command(&self, command: AccountCommand) -> Result<CommandOutcome> {
        let account = &command.account;
        match &command.action {
            AccountAction::Create { password } => {
                self.run_command("user.add", account_with_password(account, password)?).await
            }
            AccountAction::SetPassword { password } => {
                self.run_command("user.passwd", account_with_password(account, password)?).await
            }
            AccountAction::Remove => self.run_command("user.remove", json!({ "account": account.as_str() })).await,
            AccountAction::CloseSessions { resource } => {
                let session = match resource {
                    Some(resource) => format!("{account}/{resource}"),
                    None => account.to_string(),
                };
                self.run_command("session.close", json!({ "session": session })).await
            }
            AccountAction::Trace { .. } => {
                self.run_action("trace", json!({ "account": account.as_str() }), command).await
            }
            // Only an older `vesta ctl` sends IQs. A `get` changes nothing, so only a `set` gets an audit entry.
            AccountAction::SendIq { is_set: false, .. } => self.0.backend.run_account_command(command).await,
            AccountAction::SendIq { payload, .. } => {
                let request = without_text(payload).to_bytes("");
                let input = json!({ "to": account.as_str(), "request": String::from_utf8_lossy(&request) });
                self.run_action("service.request", input, command).await
            }
        }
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
        let (name, input) = registry_command(&command);
        self.run_command(name, input).await
    }

    async fn run_json_command(&self, request: Bytes) -> Result<Bytes> {
        let RequestWithOptions { request, with_notices } =
            serde_json::from_slice(&request).map_err(|error| AdministrationError::Invalid(error.to_string().into()))?;
        let outcome = self.0.run(&Caller::ctl(), &request.command, request.input).await;
        let outcome = if with_notices { outcome } else { outcome.map(vesta_notice::in_english) };
        Ok(json!(outcome).to_string().into())
    }
}

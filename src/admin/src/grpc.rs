//! The front end for `vesta ctl`: the registry's commands, and the service's older methods with audit entries.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use vesta_wire::administration::{
    AccountAction, AccountCommand, Administration, AdministrationError, ClusterCommand, ClusterStatus, Outcome,
    SessionRecord, UserRecord,
};
use vesta_xmpp::{BareJid, Element};

use crate::access::Caller;
use crate::registry::Input;
use crate::{Admin, audit};

type Result<T> = std::result::Result<T, AdministrationError>;

/// The request of [`Administration::call`].
#[derive(Serialize, Deserialize)]
pub struct Request {
    /// The command's name.
    pub command: String,
    /// Its input.
    pub input: Input,
}

/// The gRPC service.
pub struct Service(pub Arc<Admin>);

impl Service {
    /// The entry follows the change, so that the cluster can be administered while the database is down.
    async fn record(&self, command: &'static str, domain: &str, input: Value, outcome: &Result<Outcome>) {
        let (admin, error) = (self.0.clone(), outcome.as_ref().err().map(ToString::to_string));
        let domain = admin.host_of(domain).unwrap_or_default();
        let (sender, written) = tokio::sync::oneshot::channel();
        self.0.router.spawn(async move {
            audit::record(&admin, &Caller::ctl(), command, &domain, &input, error).await;
            let _ = sender.send(());
        });
        // A slow database only delays the entry.
        let _ = tokio::time::timeout(std::time::Duration::from_secs(1), written).await;
    }
}

/// A request's elements and attributes. Their text, which may be a room's password, is left out.
fn outline(element: &Element) -> Element {
    let attributes = element.attributes().filter(|(namespace, ..)| namespace.is_empty());
    let copy = attributes
        .fold(Element::new(element.namespace(), element.name()), |copy, (_, name, value)| copy.with(name, value));
    copy.with_children(element.children().map(outline))
}

#[async_trait]
impl Administration for Service {
    async fn administer(&self, command: AccountCommand) -> Result<Outcome> {
        let (account, mut input) = (command.account.clone(), json!({ "account": command.account.as_str() }));
        let name = match &command.action {
            AccountAction::Create { .. } => "user.add",
            AccountAction::SetPassword { .. } => "user.passwd",
            AccountAction::Remove => "user.remove",
            AccountAction::CloseSessions { .. } => "session.close",
            AccountAction::Trace { .. } => "trace",
            AccountAction::Ask { is_set: false, .. } => return self.0.backend.administer(command).await,
            AccountAction::Ask { payload, .. } => {
                input = json!({ "to": account.as_str(), "request": String::from_utf8_lossy(&outline(payload).to_bytes("")) });
                "service.request"
            }
        };
        let outcome = self.0.backend.administer(command).await;
        self.record(name, account.domain(), input, &outcome).await;
        outcome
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

    async fn order(&self, command: ClusterCommand) -> Result<Outcome> {
        let (name, input) = match &command {
            ClusterCommand::Decommission { router } => ("cluster.decommission", json!({ "router": router })),
            ClusterCommand::Resize { size } => ("cluster.size", json!({ "routers": size })),
        };
        let outcome = self.0.backend.order(command).await;
        self.record(name, "", input, &outcome).await;
        outcome
    }

    async fn call(&self, request: Bytes) -> Result<Bytes> {
        let request: Request =
            serde_json::from_slice(&request).map_err(|error| AdministrationError::Invalid(error.to_string()))?;
        Ok(json!(self.0.call(&Caller::ctl(), &request.command, request.input).await).to_string().into())
    }
}

//! Sends the changes that the subcommands of release 0.1.0 make. Each change runs as a command of the registry. For
//! compatibility, the subcommands keep the exit code of release 0.1.0, and can still administer a router of that
//! release.

use serde_json::{Value, json};
use vesta_wire::administration::{AccountAction, AccountCommand, Administration, AdministrationError, ClusterCommand};
use vesta_wire::grpc::AdministrationClient;
use vesta_xmpp::{BareJid, Jid, Secret};

use super::request::{call_if_supported, with_wait_notice};
use crate::command::common::Failure;

pub(super) enum Change {
    AddUser {
        account: BareJid,
        password: Secret,
    },
    SetPassword {
        account: BareJid,
        password: Secret,
    },
    RemoveUser(BareJid),
    /// One session, or all sessions of an account.
    CloseSessions(Jid),
    Trace {
        account: BareJid,
        duration_seconds: u32,
    },
    Cluster(ClusterCommand),
}

impl Change {
    pub(super) async fn send(self, server: &AdministrationClient) -> Result<(), Failure> {
        let (name, input) = self.to_command();
        if call_if_supported(server, name, input).await?.is_none() {
            self.send_without_registry(server).await?;
        }
        Ok(())
    }

    /// The name and input of the registry's command.
    fn to_command(&self) -> (&'static str, Value) {
        let with_password = |account: &BareJid, password: &Secret| {
            let password = String::from_utf8_lossy(password.expose());
            json!({ "account": account.as_str(), "password": password })
        };
        match self {
            Self::AddUser { account, password } => ("user.add", with_password(account, password)),
            Self::SetPassword { account, password } => ("user.passwd", with_password(account, password)),
            Self::RemoveUser(account) => ("user.remove", json!({ "account": account.as_str() })),
            Self::CloseSessions(address) => ("session.close", json!({ "session": address.as_str() })),
            Self::Trace { account, duration_seconds } => {
                ("cluster.trace", json!({ "account": account.as_str(), "duration": format!("{duration_seconds}s") }))
            }
            Self::Cluster(command) => vesta_admin::grpc::registry_command(command),
        }
    }

    /// Uses the gRPC methods of release 0.1.0.
    async fn send_without_registry(self, server: &AdministrationClient) -> Result<(), AdministrationError> {
        let (account, action) = match self {
            Self::AddUser { account, password } => (account, AccountAction::Create { password }),
            Self::SetPassword { account, password } => (account, AccountAction::SetPassword { password }),
            Self::RemoveUser(account) => (account, AccountAction::Remove),
            Self::CloseSessions(address) => {
                let resource = address.resource().map(str::to_owned);
                (address.to_bare(), AccountAction::CloseSessions { resource })
            }
            Self::Trace { account, duration_seconds } => (account, AccountAction::Trace { duration_seconds }),
            Self::Cluster(command) => return with_wait_notice(server.run_cluster_command(command)).await.map(drop),
        };
        with_wait_notice(server.run_account_command(AccountCommand { account, action })).await.map(drop)
    }
}

//! `vesta ctl invite …`: links that let someone register an account (XEP-0401).

use clap::Subcommand;
use serde_json::json;
use vesta_wire::grpc::AdministrationClient;

use super::request::{call_command, list_all_pages, print_field};
use crate::command::common::{Failure, output};

#[derive(Debug, Subcommand)]
pub enum Action {
    /// Print a link that registers one account. Needs `modules.invitations.accounts`.
    Create {
        /// The domain, or user@domain to fix the user name.
        #[arg(value_name = "ADDRESS")]
        invited: String,
        /// Print the URL of the invitation's web page instead of the link for XMPP clients.
        #[arg(long)]
        web: bool,
    },
    /// List the open invitations: id, expiry, creator and user name.
    List {
        /// The domain whose invitations are listed.
        domain: String,
    },
    /// Revoke an invitation.
    Revoke {
        /// The domain that the invitation is for.
        domain: String,
        /// Its id, as `list` shows it.
        id: String,
    },
}

pub async fn run(server: &AdministrationClient, action: &Action) -> Result<(), Failure> {
    match action {
        Action::Create { invited, web: true } => {
            let domain = invited.rsplit('@').next();
            if call_command(server, "domain.account-page", json!({ "domain": domain })).await?["url"].is_null() {
                return Err(Failure::Usage("--web needs web.public_url and account_pages.enabled".into()));
            }
            let invitation = call_command(server, "invite.create", json!({ "invited": invited })).await?;
            output::print_line(invitation["url"].as_str().or(invitation["link"].as_str()).unwrap_or_default());
        }
        Action::Create { invited, web: false } => {
            print_field(&call_command(server, "invite.create", json!({ "invited": invited })).await?, "link")
        }
        Action::List { domain } => {
            let invitations = list_all_pages(server, "invite.list", json!({ "domain": domain })).await?;
            let fields = ["id", "expires", "creator", "user_name"];
            let cell = |text: Option<&str>| text.filter(|text| !text.is_empty()).unwrap_or("-").to_owned();
            output::print_table(&fields, invitations.iter().map(|it| fields.map(|name| cell(it[name].as_str()))));
        }
        Action::Revoke { domain, id } => {
            print_field(
                &call_command(server, "invite.revoke", json!({ "domain": domain, "id": id })).await?,
                "message",
            );
        }
    }
    Ok(())
}

//! `vesta ctl invite …`: links that let someone register an account (XEP-0401).

use clap::Subcommand;
use serde_json::{Value, json};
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
        Action::Create { invited, web: true } => create_web_invitation(server, invited).await?,
        Action::Create { invited, web: false } => {
            let invitation = call_command(server, "invite.create", json!({ "invited": invited })).await?;
            print_field(&invitation, "link");
        }
        Action::List { domain } => list_invitations(server, domain).await?,
        Action::Revoke { domain, id } => {
            let result = call_command(server, "invite.revoke", json!({ "domain": domain, "id": id })).await?;
            print_field(&result, "message");
        }
    }
    Ok(())
}

/// Creates an invitation and prints the URL of its web page. Creates none if the domain has no account pages.
async fn create_web_invitation(server: &AdministrationClient, invited: &str) -> Result<(), Failure> {
    let domain = invited.rsplit('@').next();
    let account_page = call_command(server, "domain.account-page", json!({ "domain": domain })).await?;
    if account_page["url"].is_null() {
        return Err(Failure::Usage("--web needs web.public_url and account_pages.enabled".into()));
    }
    let invitation = call_command(server, "invite.create", json!({ "invited": invited })).await?;
    let url = invitation["url"].as_str().or(invitation["link"].as_str());
    output::print_line(url.unwrap_or_default());
    Ok(())
}

async fn list_invitations(server: &AdministrationClient, domain: &str) -> Result<(), Failure> {
    let invitations = list_all_pages(server, "invite.list", json!({ "domain": domain })).await?;
    let fields = ["id", "expires", "creator", "user_name"];
    let rows = invitations.iter().map(|invitation| fields.map(|field| text_or_dash(&invitation[field])));
    output::print_table(&fields, rows);
    Ok(())
}

/// A table cell: the text, or `-` if it is missing or empty.
fn text_or_dash(value: &Value) -> String {
    match value.as_str() {
        None | Some("") => "-".to_owned(),
        Some(text) => text.to_owned(),
    }
}

//! `vesta ctl invite …`: links that let someone register an account (XEP-0401).

use clap::Subcommand;
use serde_json::json;
use vesta_wire::grpc::AdministrationClient;

use super::request::{call_command, list_all_pages, print_rows};
use super::{Failure, output};

#[derive(Debug, Subcommand)]
pub enum Action {
    /// Print a link that registers one account. Needs `modules.invitations.accounts`.
    Create {
        /// The domain, or user@domain to fix the user name.
        #[arg(value_name = "ADDRESS")]
        invited: String,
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
        Action::Create { invited } => {
            print_rows(&[call_command(server, "invite.create", json!({ "invited": invited })).await?], ["link"])
        }
        Action::List { domain } => {
            for it in list_all_pages(server, "invite.list", json!({ "domain": domain })).await? {
                let text = |name: &str| it[name].as_str().filter(|text| !text.is_empty()).unwrap_or("-");
                output::print_row(["id", "expires", "creator", "user_name"].map(text));
            }
        }
        Action::Revoke { domain, id } => {
            print_rows(
                &[call_command(server, "invite.revoke", json!({ "domain": domain, "id": id })).await?],
                ["message"],
            );
        }
    }
    Ok(())
}

//! `vesta ctl invite …`: links that let someone register an account (XEP-0401).

use clap::Subcommand;
use vesta_modules::xep0401_invitations::{NAMESPACE, service_address};
use vesta_wire::administration::Outcome;
use vesta_wire::grpc::AdministrationClient;
use vesta_xmpp::Element;

use super::request::{address, answered, ask, domain, naming};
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
        /// The domain.
        domain: String,
    },
    /// Revoke an invitation.
    Revoke {
        /// The domain.
        domain: String,
        /// Its id, as `list` shows it.
        id: String,
    },
}

async fn send(server: &AdministrationClient, host: &str, request: Element) -> Result<Outcome, Failure> {
    let service = service_address(domain(host)?.as_str());
    ask(
        server,
        &service.ok_or_else(|| Failure::Usage(format!("the domain {host} is too long to have invitations")))?,
        true,
        request,
    )
    .await
}

pub async fn run(server: &AdministrationClient, action: &Action) -> Result<(), Failure> {
    match action {
        Action::Create { invited } => {
            let invited = address(invited)?;
            let request =
                Element::new(NAMESPACE, "create").with("account", "true").with_optional("username", invited.local());
            let answer = answered(send(server, invited.domain(), request).await?)?;
            output::line(answer.attribute("uri").ok_or_else(|| Failure::Usage(answer.text()))?);
        }
        Action::List { domain } => {
            for invitation in answered(send(server, domain, Element::new(NAMESPACE, "list")).await?)?.children() {
                output::row(
                    ["id", "expires", "creator", "username"].map(|name| invitation.attribute(name).unwrap_or("-")),
                );
            }
        }
        Action::Revoke { domain, id } => {
            send(server, domain, Element::new(NAMESPACE, "revoke").with("id", id))
                .await
                .map_err(naming(format!("open invitation {id:?}")))?;
            output::line("Revoked the invitation.");
        }
    }
    Ok(())
}

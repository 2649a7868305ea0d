//! `vesta ctl report …`: users' reports of spam and abuse (XEP-0377).

use clap::Subcommand;
use vesta_modules::xep0377_spam_reports::ADMINISTRATION;
use vesta_wire::grpc::AdministrationClient;
use vesta_xmpp::Element;

use super::request::{self, answered, ask};
use super::{Failure, output};

#[derive(Debug, Subcommand)]
pub enum Action {
    /// List the reports of a domain's users: time, reported address, reason, reporter, message ids and text.
    List {
        /// The domain.
        domain: String,
    },
}

pub async fn run(server: &AdministrationClient, Action::List { domain }: &Action) -> Result<(), Failure> {
    let (host, mut after) = (request::domain(domain)?, None);
    loop {
        let page = answered(
            ask(server, &host, false, Element::new(ADMINISTRATION, "list").with_optional("after", after)).await?,
        )?;
        for report in page.children() {
            let attributes =
                ["at", "jid", "reason", "by", "messages"].map(|name| report.attribute(name).unwrap_or_default());
            output::row(attributes.into_iter().chain([report.text().as_str()]));
        }
        after = page.attribute("last").map(str::to_owned);
        if after.is_none() {
            return Ok(());
        }
    }
}

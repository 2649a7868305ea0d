//! `vesta ctl report …`: users' reports of spam and abuse (XEP-0377).

use clap::Subcommand;
use serde_json::json;
use vesta_wire::grpc::AdministrationClient;

use super::request::{list_all_pages, print_rows};
use crate::command::common::Failure;

#[derive(Debug, Subcommand)]
pub enum Action {
    /// List the reports of a domain's users: time, reported address, reason, reporter, message ids and text.
    List {
        /// The domain whose users made the reports.
        domain: String,
    },
}

pub async fn run(server: &AdministrationClient, Action::List { domain }: &Action) -> Result<(), Failure> {
    let reports = list_all_pages(server, "report.list", json!({ "domain": domain })).await?;
    print_rows(&reports, ["time", "reported", "reason", "by", "messages", "text"]);
    Ok(())
}

//! The `vesta ctl pubsub …` subcommands, with the arguments and output that earlier releases had.

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use vesta_wire::grpc::AdministrationClient;

use super::request::{call_command, format_setting, list_all_pages, print_rows};
use crate::command::common::{Failure, output};

#[derive(Debug, Subcommand)]
pub enum Action {
    /// List the nodes of a service, including private ones.
    List {
        /// The service's domain, such as pubsub.example.com.
        service: String,
    },
    /// Show a node's configuration, affiliations and subscriptions.
    Show(NodeArguments),
    /// Create a node.
    Create(Settings),
    /// Change a node's configuration.
    Configure(Settings),
    /// Set a user's affiliation with a node.
    Affiliation {
        #[command(flatten)]
        node: NodeArguments,
        /// The account, as user@domain.
        account: String,
        /// The new affiliation.
        #[arg(value_parser = ["owner", "publisher", "publish-only", "member", "none", "outcast"])]
        affiliation: String,
    },
    /// Remove all items of a node.
    Purge(NodeArguments),
    /// Delete a node with its items and subscriptions.
    Delete(NodeArguments),
}

#[derive(Debug, Args)]
pub struct NodeArguments {
    /// The service's domain, such as pubsub.example.com.
    service: String,
    /// The node's name.
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    node: String,
}

#[derive(Debug, Args)]
pub struct Settings {
    #[command(flatten)]
    node: NodeArguments,
    /// Settings, named as in `show`, such as access_model=whitelist.
    #[arg(value_name = "NAME=VALUE")]
    settings: Vec<String>,
}

pub async fn run(server: &AdministrationClient, action: &Action) -> Result<(), Failure> {
    match action {
        Action::List { service } => {
            let nodes = list_all_pages(server, "pubsub.list", json!({ "domain": service })).await?;
            print_rows(&nodes, ["node", "title"]);
            Ok(())
        }
        Action::Show(node) => show_node(server, json!({ "domain": node.service, "node": node.node })).await,
        Action::Create(Settings { node, settings }) => {
            node.change(server, "pubsub.create", json!({ "settings": settings }), "Created").await
        }
        Action::Configure(Settings { node, settings }) => {
            node.change(server, "pubsub.configure", json!({ "settings": settings }), "Configured").await
        }
        Action::Affiliation { node, account, affiliation } => {
            let input = json!({ "member": account, "affiliation": affiliation });
            node.change(server, "pubsub.affiliation", input, "Changed").await
        }
        Action::Purge(node) => node.change(server, "pubsub.purge", json!({}), "Purged").await,
        Action::Delete(node) => node.change(server, "pubsub.delete", json!({}), "Deleted").await,
    }
}

impl NodeArguments {
    /// Runs `command` on this node, and prints a confirmation that starts with `verb`.
    async fn change(
        &self,
        server: &AdministrationClient,
        command: &str,
        mut input: Value,
        verb: &str,
    ) -> Result<(), Failure> {
        input["domain"] = self.service.as_str().into();
        input["node"] = self.node.as_str().into();
        call_command(server, command, input).await?;
        output::print_line(format_args!("{verb} the node {:?}.", self.node));
        Ok(())
    }
}

async fn show_node(server: &AdministrationClient, node: Value) -> Result<(), Failure> {
    let settings = list_all_pages(server, "pubsub.show", node.clone()).await?;
    for setting in &settings {
        output::print_row([format_setting(setting).as_str()]);
    }
    // No item has a field with the empty name, so the first column of these tables is empty and indents the rows.
    output::print_heading("affiliations");
    print_rows(&list_all_pages(server, "pubsub.affiliations", node.clone()).await?, ["", "affiliation", "member"]);
    output::print_heading("subscriptions");
    print_rows(&list_all_pages(server, "pubsub.subscriptions", node).await?, ["", "state", "subscriber"]);
    Ok(())
}

//! The `vesta ctl pubsub …` subcommands, with the arguments and output that earlier releases had.

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use vesta_wire::grpc::AdministrationClient;

use super::request::{call, format_setting, list, print_rows};
use super::{Failure, output};

#[derive(Debug, Subcommand)]
pub enum Action {
    /// List the nodes of a service, including private ones.
    List {
        /// The service's domain, such as pubsub.example.com.
        service: String,
    },
    /// Show a node's configuration, affiliations and subscriptions.
    Show(Node),
    /// Create a node.
    Create(Settings),
    /// Change a node's configuration.
    Configure(Settings),
    /// Set a user's affiliation with a node.
    Affiliation {
        #[command(flatten)]
        node: Node,
        /// user@domain
        account: String,
        /// The new affiliation.
        #[arg(value_parser = ["owner", "publisher", "publish-only", "member", "none", "outcast"])]
        affiliation: String,
    },
    /// Remove all items of a node.
    Purge(Node),
    /// Delete a node with its items and subscriptions.
    Delete(Node),
}

#[derive(Debug, Args)]
pub struct Node {
    /// The service's domain, such as pubsub.example.com.
    service: String,
    /// The node's name.
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    node: String,
}

#[derive(Debug, Args)]
pub struct Settings {
    #[command(flatten)]
    node: Node,
    /// Settings, named as in `show`, such as access_model=whitelist.
    #[arg(value_name = "NAME=VALUE")]
    settings: Vec<String>,
}

pub async fn run(server: &AdministrationClient, action: &Action) -> Result<(), Failure> {
    let (node, command, mut input, verb) = match action {
        Action::List { service } => {
            print_rows(&list(server, "pubsub.list", json!({ "domain": service })).await?, ["node", "title"]);
            return Ok(());
        }
        Action::Show(node) => return show(server, json!({ "domain": node.service, "node": node.node })).await,
        Action::Create(it) => (&it.node, "pubsub.create", json!({ "settings": it.settings }), "Created"),
        Action::Configure(it) => (&it.node, "pubsub.configure", json!({ "settings": it.settings }), "Configured"),
        Action::Affiliation { node, account, affiliation } => {
            (node, "pubsub.affiliation", json!({ "member": account, "affiliation": affiliation }), "Changed")
        }
        Action::Purge(node) => (node, "pubsub.purge", json!({}), "Purged"),
        Action::Delete(node) => (node, "pubsub.delete", json!({}), "Deleted"),
    };
    (input["domain"], input["node"]) = (node.service.as_str().into(), node.node.as_str().into());
    call(server, command, input).await?;
    output::line(format_args!("{verb} the node {:?}.", node.node));
    Ok(())
}

async fn show(server: &AdministrationClient, node: Value) -> Result<(), Failure> {
    list(server, "pubsub.show", node.clone()).await?.iter().for_each(|it| output::row([format_setting(it).as_str()]));
    output::heading("affiliations");
    print_rows(&list(server, "pubsub.affiliations", node.clone()).await?, ["", "affiliation", "member"]);
    output::heading("subscriptions");
    print_rows(&list(server, "pubsub.subscriptions", node).await?, ["", "state", "subscriber"]);
    Ok(())
}

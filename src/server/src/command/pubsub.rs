//! `vesta ctl pubsub …`: the nodes of a publish-subscribe service, managed with XEP-0060's own requests.

use clap::{Args, Subcommand};
use vesta_modules::xep0060_pubsub::node_address;
use vesta_wire::administration::Outcome;
use vesta_wire::grpc::AdministrationClient;
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::payload::disco::Items;
use vesta_xmpp::payload::rsm;
use vesta_xmpp::{Element, ns};

use super::request::{self, address, answered, ask, domain, naming, unreadable};
use super::{Failure, output};

const PREFIX: &str = "pubsub#";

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
    let (node, request, done) = match action {
        Action::List { service } => return list(server, service).await,
        Action::Show(node) => return show(server, node).await,
        Action::Create(it) => {
            let configure = Element::new(ns::PUBSUB, "configure").with_child(it.form(server).await?);
            let create = Element::new(ns::PUBSUB, "create").with("node", &it.node.node);
            (&it.node, Element::new(ns::PUBSUB, "pubsub").with_children([create, configure]), "Created")
        }
        Action::Configure(it) => (&it.node, it.node.request("configure", Some(it.form(server).await?)), "Configured"),
        Action::Affiliation { node, account, affiliation } => {
            let change = Element::new(ns::PUBSUB_OWNER, "affiliation")
                .with("jid", address(account)?.as_str())
                .with("affiliation", affiliation);
            (node, node.request("affiliations", Some(change)), "Changed")
        }
        Action::Purge(node) => (node, node.request("purge", None), "Purged"),
        Action::Delete(node) => (node, node.request("delete", None), "Deleted"),
    };
    node.ask(server, true, request).await?;
    output::line(format_args!("{done} the node {:?}.", node.node));
    Ok(())
}

fn owner_request(verb: Element) -> Element {
    Element::new(ns::PUBSUB_OWNER, "pubsub").with_child(verb)
}

/// The form in the answer to a request for a configuration.
fn configuration(answer: &Element) -> Result<Form, Failure> {
    let form = answer.children().find_map(|verb| verb.child(ns::DATA_FORMS, "x"));
    Form::parse(form.unwrap_or(answer)).map_err(unreadable)
}

impl Node {
    fn request(&self, verb: &str, child: Option<Element>) -> Element {
        owner_request(Element::new(ns::PUBSUB_OWNER, verb).with("node", &self.node).with_children(child))
    }

    async fn ask(&self, server: &AdministrationClient, is_set: bool, request: Element) -> Result<Outcome, Failure> {
        let service = domain(&self.service)?;
        let entity = node_address(&service, &self.node).unwrap_or(service);
        ask(server, &entity, is_set, request).await.map_err(naming(format!("node {:?} at {}", self.node, self.service)))
    }
}

impl Settings {
    /// The service ignores unknown fields, so their names are checked here.
    async fn form(&self, server: &AdministrationClient) -> Result<Element, Failure> {
        let form = request::form("http://jabber.org/protocol/pubsub#node_config", PREFIX, &self.settings)?;
        let defaults =
            ask(server, &domain(&self.node.service)?, false, owner_request(Element::new(ns::PUBSUB_OWNER, "default")))
                .await?;
        let known = configuration(&answered(defaults)?)?;
        match form.fields.iter().filter_map(|field| field.name.as_deref()).find(|name| known.field(name).is_none()) {
            Some(name) => Err(Failure::Usage(format!("a node has no setting {:?}", name.trim_start_matches(PREFIX)))),
            None => Ok(form.to_element()),
        }
    }
}

async fn list(server: &AdministrationClient, service: &str) -> Result<(), Failure> {
    let mut position = rsm::Position::First;
    loop {
        let request = Items::default().to_element().with_child(rsm::Request { max: None, position }.to_element());
        let answer = answered(ask(server, &domain(service)?, false, request).await?)?;
        let nodes = Items::parse(&answer).map_err(unreadable)?.items;
        nodes.iter().for_each(|it| output::row([&it.node, &it.name].map(|text| text.as_deref().unwrap_or_default())));
        let Some(last) = nodes.last().and_then(|last| last.node.clone()) else { return Ok(()) };
        position = rsm::Position::After(last);
    }
}

async fn show(server: &AdministrationClient, node: &Node) -> Result<(), Failure> {
    for field in configuration(&answered(node.ask(server, false, node.request("configure", None)).await?)?)?.fields {
        if let Some(name) = field.name.as_deref().and_then(|name| name.strip_prefix(PREFIX)) {
            output::row([format!("{name}={}", field.values.join(",")).as_str()]);
        }
    }
    for (list, attribute) in [("affiliations", "affiliation"), ("subscriptions", "subscription")] {
        output::heading(list);
        for entry in
            answered(node.ask(server, false, node.request(list, None)).await?)?.children().flat_map(Element::children)
        {
            output::row([
                "",
                entry.attribute(attribute).unwrap_or_default(),
                entry.attribute("jid").unwrap_or_default(),
            ]);
        }
    }
    Ok(())
}

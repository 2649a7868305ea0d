//! The administrators' commands for the service's nodes. Each command sends XEP-0060 requests to the node from the service's own JID.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::Role::{Operator, Viewer};
use vesta_management::coded::{Error, Result, none_if_not_found};
use vesta_management::command::Effect;
use vesta_management::list::{Listing, Page};
use vesta_management::people::{Named, Person, page_with_names};
use vesta_management::types::{Address, Domain, Done, Prose, Saved};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::payload::data_form::{Form, FormKind};
use vesta_xmpp::payload::disco::Items;
use vesta_xmpp::payload::rsm;
use vesta_xmpp::{Element, ns};

use super::configuration::Configuration;
use super::node_address;
use super::options::{FORM_TYPE, Options};
use crate::entity::attribute_or_empty;
use crate::forms::{self, Setting};

const FIELD_PREFIX: &str = "pubsub#";

pub(crate) fn declare_commands(declarations: &mut Declarations) {
    declarations.define("pubsub.list", "GET /domains/{domain}/nodes", Viewer, "Pubsub nodes", list_nodes);
    declarations.define("pubsub.create", "POST /domains/{domain}/nodes", Operator, "Create node", create_node);
    declarations.define(
        "pubsub.get",
        "GET /domains/{domain}/nodes/{node}",
        Viewer,
        "Node. Shows one node's configuration.",
        get_node,
    );
    let text = "Edit node. Omitted fields keep their values.";
    declarations.define("pubsub.update", "PATCH /domains/{domain}/nodes/{node}", Operator, text, update_node);
    declarations.define(
        "pubsub.show",
        "GET /domains/{domain}/nodes/{node}/settings",
        Viewer,
        "Settings",
        show_settings,
    );
    declarations.define(
        "pubsub.configure",
        "PATCH /domains/{domain}/nodes/{node}/settings",
        Operator,
        "Configure node",
        configure,
    );
    declarations.define(
        "pubsub.set",
        "PUT /domains/{domain}/nodes/{node}/settings/{name}",
        Operator,
        "Change. Changes one of the node's settings.",
        set_setting,
    );
    declarations.define(
        "pubsub.affiliations",
        "GET /domains/{domain}/nodes/{node}/affiliations",
        Viewer,
        "Affiliations. Lists the addresses that are affiliated with the node.",
        list_affiliations,
    );
    declarations.define(
        "pubsub.affiliation",
        "PUT /domains/{domain}/nodes/{node}/affiliations/{member}",
        Operator,
        "Set affiliation",
        set_affiliation,
    );
    declarations.define(
        "pubsub.subscriptions",
        "GET /domains/{domain}/nodes/{node}/subscriptions",
        Viewer,
        "Subscriptions. Lists the node's subscribers.",
        list_subscriptions,
    );
    declarations
        .define(
            "pubsub.items",
            "GET /domains/{domain}/nodes/{node}/items",
            Operator,
            "Items. Lists the last 50.",
            list_items,
        )
        .effect = Effect::AuditedRead;
    declarations.define(
        "pubsub.purge",
        "DELETE /domains/{domain}/nodes/{node}/items",
        Operator,
        "Purge. Deletes all items of the node.",
        purge,
    );
    declarations.define(
        "pubsub.delete",
        "DELETE /domains/{domain}/nodes/{node}",
        Operator,
        "Delete node. Its items and subscriptions are deleted too.",
        delete,
    );
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Node {
    /// The domain, or that of its pubsub service.
    domain: Domain,
    /// The node's name.
    node: String,
}

pub(crate) fn no_node(node: &str) -> Error {
    not_found!("pubsub-node-not-found", "there is no node {node:?}", node)
}

impl Node {
    async fn send_request(&self, call: &CommandContext, is_set: bool, request: Element) -> Result<Element> {
        let entity = node_address(&call.service_of("pubsub", self.domain.as_str())?, &self.node);
        let unnamed = || invalid!("pubsub-node-unnamed", "the node needs a name").at("node");
        let entity = entity.filter(|_| !self.node.is_empty()).ok_or_else(unnamed)?;
        none_if_not_found(call.exchange(&entity, is_set, request).await)?.ok_or_else(|| no_node(&self.node))
    }

    async fn send_owner_request(
        &self,
        call: &CommandContext,
        is_set: bool,
        verb: &str,
        child: Option<Element>,
    ) -> Result<Element> {
        let verb = Element::new(ns::PUBSUB_OWNER, verb).with("node", &self.node).with_children(child);
        self.send_request(call, is_set, Element::new(ns::PUBSUB_OWNER, "pubsub").with_child(verb)).await
    }
}

fn grandchildren(element: &Element) -> impl Iterator<Item = &Element> {
    element.children().flat_map(Element::children)
}

async fn fetch_config_form(call: &CommandContext, node: &Node) -> Result<Form> {
    let answer = node.send_owner_request(call, false, "configure", None).await?;
    Ok(Form::parse(grandchildren(&answer).next().unwrap_or(&answer))?)
}

#[derive(Deserialize, JsonSchema)]
struct ListNodes {
    /// The domain, or that of its pubsub service.
    domain: Domain,
    #[serde(flatten)]
    listing: Listing,
}

#[derive(Serialize, JsonSchema)]
struct NodeRow {
    node: String,
    title: Option<String>,
}

async fn list_nodes(call: CommandContext, ListNodes { domain, listing }: ListNodes) -> Result<Page<NodeRow>> {
    let (service, mut rows) = (call.service_of("pubsub", domain.as_str())?, Vec::new());
    let mut position = rsm::Position::First;
    loop {
        let request = Items::default().to_element().with_child(rsm::Request { max: None, position }.to_element());
        let nodes = Items::parse(&call.exchange(&service, false, request).await?)?.items;
        let Some(last) = nodes.last().and_then(|last| last.node.clone()) else { break };
        rows.extend(nodes.into_iter().map(|it| NodeRow { node: it.node.unwrap_or_default(), title: it.name }));
        position = rsm::Position::After(last);
    }
    rows.retain(|it| {
        listing.matches_search(&it.node) || it.title.as_ref().is_some_and(|title| listing.matches_search(title))
    });
    listing.sorted_page(rows, |it| it.node.clone())
}

async fn show_settings(call: CommandContext, node: Node) -> Result<Page<Setting>> {
    Ok(forms::settings_from_form(&fetch_config_form(&call, &node).await?, FIELD_PREFIX, false))
}

#[derive(Deserialize, JsonSchema)]
struct Settings {
    #[serde(flatten)]
    target: Node,
    /// Each as NAME=VALUE, such as access_model=whitelist.
    #[serde(default)]
    settings: Vec<String>,
}

fn build_config_form(settings: &[String], typed: &Configuration) -> Result<Element> {
    let form = forms::merge_fields(forms::parse_setting_lines(FORM_TYPE, FIELD_PREFIX, settings)?, typed.fields())?;
    forms::check_names(&form, &Options::default().to_form(FormKind::Form), FIELD_PREFIX)?;
    Ok(form.to_element())
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Details {
    #[serde(flatten)]
    target: Node,
    #[serde(flatten)]
    configuration: Configuration,
}

async fn get_node(call: CommandContext, target: Node) -> Result<Details> {
    Ok(Details { configuration: Configuration::read(&fetch_config_form(&call, &target).await?), target })
}

#[derive(Deserialize, JsonSchema)]
struct NewNode {
    #[serde(flatten)]
    details: Details,
    /// Further settings by their names in XEP-0060, each as NAME=VALUE.
    #[serde(default)]
    settings: Vec<String>,
}

async fn create_node(
    call: CommandContext,
    NewNode { details: Details { target, configuration }, settings }: NewNode,
) -> Result<Saved<Details>> {
    let create = Element::new(ns::PUBSUB, "create").with("node", &target.node);
    let configure = Element::new(ns::PUBSUB, "configure").with_child(build_config_form(&settings, &configuration)?);
    let request = Element::new(ns::PUBSUB, "pubsub").with_children([create, configure]);
    target.send_request(&call, true, request).await.map_err(|error| match error.notice.argument("condition") {
        Some("conflict") => error.kind.because(notice!("pubsub-node-exists", "{error}").at("node")),
        _ => error,
    })?;
    let notice = notice!("pubsub-node-created", "Created the node {node:?}.", node = target.node);
    Ok(Saved::new(notice, get_node(call, target).await?))
}

async fn update_node(call: CommandContext, Details { target, configuration }: Details) -> Result<Saved<Details>> {
    target.send_owner_request(&call, true, "configure", Some(build_config_form(&[], &configuration)?)).await?;
    let notice = notice!("pubsub-node-saved", "Saved the node {node:?}.", node = target.node);
    Ok(Saved::new(notice, get_node(call, target).await?))
}

async fn configure(call: CommandContext, Settings { target, settings }: Settings) -> Result<Done> {
    target
        .send_owner_request(&call, true, "configure", Some(build_config_form(&settings, &Configuration::default())?))
        .await?;
    done!("pubsub-node-saved", "Configured the node {node:?}.", node = target.node)
}

#[derive(Deserialize, JsonSchema)]
struct OneSetting {
    #[serde(flatten)]
    target: Node,
    /// The setting's name.
    name: String,
    /// The new value. Several values are on separate lines.
    value: Option<Prose>,
}

async fn set_setting(call: CommandContext, OneSetting { target, name, value }: OneSetting) -> Result<Done> {
    configure(call, Settings { target, settings: forms::setting_lines(&name, value.as_ref().map(|it| it.as_str())) })
        .await
}

#[derive(Deserialize, JsonSchema)]
struct MemberQuery {
    #[serde(flatten)]
    target: Node,
    #[serde(flatten)]
    listing: Listing,
}

#[derive(Serialize, JsonSchema)]
struct Affiliate {
    member: String,
    affiliation: String,
}

impl Person for Affiliate {
    fn address(&self) -> &str {
        &self.member
    }
}

async fn list_affiliations(
    call: CommandContext,
    MemberQuery { target, listing }: MemberQuery,
) -> Result<Page<Named<Affiliate>>> {
    let list = target.send_owner_request(&call, false, "affiliations", None).await?;
    let rows = Vec::from_iter(grandchildren(&list).map(|it| Affiliate {
        member: attribute_or_empty(it, "jid"),
        affiliation: attribute_or_empty(it, "affiliation"),
    }));
    page_with_names(&call, &listing, rows).await
}

#[derive(Serialize, JsonSchema)]
struct Subscription {
    subscriber: String,
    state: String,
}

impl Person for Subscription {
    fn address(&self) -> &str {
        &self.subscriber
    }
}

async fn list_subscriptions(
    call: CommandContext,
    MemberQuery { target, listing }: MemberQuery,
) -> Result<Page<Named<Subscription>>> {
    let list = target.send_owner_request(&call, false, "subscriptions", None).await?;
    let rows = Vec::from_iter(grandchildren(&list).map(|it| Subscription {
        subscriber: attribute_or_empty(it, "jid"),
        state: attribute_or_empty(it, "subscription"),
    }));
    page_with_names(&call, &listing, rows).await
}

#[derive(Deserialize, JsonSchema)]
struct NewAffiliation {
    #[serde(flatten)]
    target: Node,
    /// The user's address.
    member: Address,
    /// `outcast` bans the user.
    #[schemars(extend("enum" = ["member", "publisher", "publish-only", "owner", "outcast", "none"]))]
    affiliation: String,
}

async fn set_affiliation(
    call: CommandContext,
    NewAffiliation { target, member, affiliation }: NewAffiliation,
) -> Result<Done> {
    let change =
        Element::new(ns::PUBSUB_OWNER, "affiliation").with("jid", member.bare_str()).with("affiliation", &affiliation);
    target.send_owner_request(&call, true, "affiliations", Some(change)).await?;
    done!("pubsub-affiliation-saved", "The affiliation of {member} is now {affiliation}.", member, affiliation)
}

#[derive(Serialize, JsonSchema)]
struct Item {
    id: String,
    #[schemars(extend("format" = "xml"))]
    payload: String,
}

async fn list_items(call: CommandContext, node: Node) -> Result<Page<Item>> {
    let request = Element::new(ns::PUBSUB, "items").with("node", &node.node).with("max_items", "50");
    let answer = node.send_request(&call, false, Element::new(ns::PUBSUB, "pubsub").with_child(request)).await?;
    let payload =
        |item: &Element| item.children().map(|it| String::from_utf8_lossy(&it.to_bytes("")).into_owned()).collect();
    Ok(grandchildren(&answer)
        .filter(|it| it.name() == "item")
        .map(|it| Item { id: attribute_or_empty(it, "id"), payload: payload(it) })
        .collect())
}

async fn purge(call: CommandContext, node: Node) -> Result<Done> {
    node.send_owner_request(&call, true, "purge", None).await?;
    done!("pubsub-node-purged", "Purged the node {node:?}.", node = node.node)
}

async fn delete(call: CommandContext, node: Node) -> Result<Done> {
    node.send_owner_request(&call, true, "delete", None).await?;
    done!("pubsub-node-deleted", "Deleted the node {node:?}.", node = node.node)
}

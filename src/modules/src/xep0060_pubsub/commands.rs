//! The administrators' commands for the service's nodes. Each command sends XEP-0060 requests to the node from the
//! service's own JID.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::catalog::CatalogRow;
use vesta_engine::shard_request::ShardRequest;
use vesta_management::Role::{Operator, Viewer};
use vesta_management::coded::{Error, Result, none_if_not_found, unreadable_response};
use vesta_management::command::Effect;
use vesta_management::list::{Listing, Page};
use vesta_management::people::{Named, Person, page_with_names};
use vesta_management::types::{Address, Domain, Done, Prose, Saved};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::BareJid;
use vesta_xmpp::payload::data_form::{Form, FormKind};

use super::configuration::Configuration;
use super::directory::{ALL_NODES, BY_FOLDED_NAME, BY_TITLE, NODES, title_of};
use super::node_address;
use super::options::{FORM_TYPE, Options};
use super::requests::{
    Affiliate, Affiliations, Configure, Create, Delete, Get, ItemRow, Items, NodeRow, Purge, Set, Subscription,
    Subscriptions,
};
use crate::catalog::{Filter, UPDATE_INTERVAL, has_search};
use crate::forms::{self, Setting};

const FIELD_PREFIX: &str = "pubsub#";

pub(crate) fn declare_commands(it: &mut Declarations) {
    it.define("pubsub.list", "GET /domains/{domain}/nodes", Viewer, "Pubsub nodes", list_nodes);
    it.define("pubsub.create", "POST /domains/{domain}/nodes", Operator, "Create node", create_node);
    let text = "Node. Shows one node's configuration.";
    it.define("pubsub.get", "GET /domains/{domain}/nodes/{node}", Viewer, text, get_node);
    let text = "Edit node. Omitted fields keep their values.";
    it.define("pubsub.update", "PATCH /domains/{domain}/nodes/{node}", Operator, text, update_node);
    it.define("pubsub.show", "GET /domains/{domain}/nodes/{node}/settings", Viewer, "Settings", show_settings);
    let text = "Configure node";
    it.define("pubsub.configure", "PATCH /domains/{domain}/nodes/{node}/settings", Operator, text, configure);
    let text = "Change. Changes one of the node's settings.";
    it.define("pubsub.set", "PUT /domains/{domain}/nodes/{node}/settings/{name}", Operator, text, set_setting);
    it.define(
        "pubsub.affiliations",
        "GET /domains/{domain}/nodes/{node}/affiliations",
        Viewer,
        "Affiliations. Lists the addresses that are affiliated with the node.",
        list_affiliations,
    );
    it.define(
        "pubsub.affiliation",
        "PUT /domains/{domain}/nodes/{node}/affiliations/{member}",
        Operator,
        "Set affiliation",
        set_affiliation,
    );
    it.define(
        "pubsub.subscriptions",
        "GET /domains/{domain}/nodes/{node}/subscriptions",
        Viewer,
        "Subscriptions. Lists the node's subscribers.",
        list_subscriptions,
    );
    let text = "Items. Lists the last 50.";
    it.define("pubsub.items", "GET /domains/{domain}/nodes/{node}/items", Operator, text, list_items).effect =
        Effect::AuditedRead;
    let text = "Purge. Deletes all items of the node.";
    it.define("pubsub.purge", "DELETE /domains/{domain}/nodes/{node}/items", Operator, text, purge);
    let text = "Delete node. Its items and subscriptions are deleted too.";
    it.define("pubsub.delete", "DELETE /domains/{domain}/nodes/{node}", Operator, text, delete);
    it.define_due_job("pubsub", UPDATE_INTERVAL, stale_catalogs, update_catalog);
}

async fn stale_catalogs(call: CommandContext) -> Result<BTreeSet<String>> {
    Ok(call.database().domains_with_stale_entries(NODES.key).await?)
}

async fn update_catalog(call: CommandContext, host: BareJid) -> Result<()> {
    for service in call.services_of("pubsub", host.as_str())? {
        NODES.update(call.database(), &service).await?;
    }
    Ok(())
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
    /// Sends a request to the node's entity, and returns the response. A missing node is an error.
    async fn send_request<R: ShardRequest>(&self, call: &CommandContext, request: R) -> Result<R::Response> {
        let entity = node_address(&call.service_of("pubsub", self.domain.as_str())?, &self.node);
        let unnamed = || invalid!("pubsub-node-unnamed", "the node needs a name").at("node");
        if self.node.is_empty() {
            return Err(unnamed());
        }
        let entity = entity.ok_or_else(unnamed)?;
        let response = none_if_not_found(call.request(&entity, request).await)?;
        response.ok_or_else(|| no_node(&self.node))
    }
}

async fn fetch_config_form(call: &CommandContext, node: &Node) -> Result<Form> {
    let Get(answer) = node.send_request(call, Get(Configure { node: node.node.clone(), form: None })).await?;
    answer.form.ok_or_else(|| unreadable_response("configure"))
}

#[derive(Deserialize, JsonSchema)]
struct ListNodes {
    /// The domain, or that of its pubsub service.
    domain: Domain,
    #[serde(flatten)]
    listing: Listing,
}

async fn list_nodes(call: CommandContext, ListNodes { domain, listing }: ListNodes) -> Result<Page<NodeRow>> {
    let services = [call.service_of("pubsub", domain.as_str())?];
    let order = match listing.sorted_field::<NodeRow>()? {
        None => ALL_NODES,
        Some("title") => BY_TITLE,
        Some(_) => BY_FOLDED_NAME,
    };
    let matches = |row: &CatalogRow| listing.matches_search(&row.name) || listing.matches_search(&row.summary);
    let filter = has_search(&listing).then_some::<Filter<'_>>(&matches);
    let Page { items, next, total } = NODES.page(call.database(), &services, &listing, order, filter).await?;
    let items = items.into_iter().map(|row| NodeRow { title: title_of(&row), node: row.name }).collect();
    Ok(Page { items, next, total })
}

async fn show_settings(call: CommandContext, node: Node) -> Result<Page<Setting>> {
    let form = fetch_config_form(&call, &node).await?;
    let with_password = false;
    Ok(forms::settings_from_form(&form, FIELD_PREFIX, with_password))
}

#[derive(Deserialize, JsonSchema)]
struct Settings {
    #[serde(flatten)]
    target: Node,
    /// Each as NAME=VALUE, such as access_model=whitelist.
    #[serde(default)]
    settings: Vec<String>,
}

/// Combines `NAME=VALUE` lines and typed fields into one submitted form. Fails if a name is no option of a node.
fn build_config_form(settings: &[String], typed: &Configuration) -> Result<Form> {
    let form = forms::merge_fields(forms::parse_setting_lines(FORM_TYPE, FIELD_PREFIX, settings)?, typed.fields())?;
    forms::check_names(&form, &Options::default().to_form(FormKind::Form), FIELD_PREFIX)?;
    Ok(form)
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
    let request = Create(target.node.clone(), build_config_form(&settings, &configuration)?);
    target.send_request(&call, request).await.map_err(|error| match error.notice.argument("condition") {
        Some("conflict") => error.kind.because(notice!("pubsub-node-exists", "{error}").at("node")),
        _ => error,
    })?;
    let notice = notice!("pubsub-node-created", "Created the node {node:?}.", node = target.node);
    Ok(Saved::new(notice, get_node(call, target).await?))
}

async fn update_node(call: CommandContext, Details { target, configuration }: Details) -> Result<Saved<Details>> {
    let form = Some(build_config_form(&[], &configuration)?);
    target.send_request(&call, Set(Configure { node: target.node.clone(), form })).await?;
    let notice = notice!("pubsub-node-saved", "Saved the node {node:?}.", node = target.node);
    Ok(Saved::new(notice, get_node(call, target).await?))
}

async fn configure(call: CommandContext, Settings { target, settings }: Settings) -> Result<Done> {
    let form = Some(build_config_form(&settings, &Configuration::default())?);
    target.send_request(&call, Set(Configure { node: target.node.clone(), form })).await?;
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
    let settings = forms::setting_lines(&name, value.as_ref().map(|it| it.as_str()));
    configure(call, Settings { target, settings }).await
}

#[derive(Deserialize, JsonSchema)]
struct MemberQuery {
    #[serde(flatten)]
    target: Node,
    #[serde(flatten)]
    listing: Listing,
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
    let Get(list) = target.send_request(&call, Get(Affiliations { node: target.node.clone(), rows: vec![] })).await?;
    page_with_names(&call, &listing, list.rows).await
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
    let Get(list) = target.send_request(&call, Get(Subscriptions { node: target.node.clone(), rows: vec![] })).await?;
    page_with_names(&call, &listing, list.rows).await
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
    let rows = vec![Affiliate { member: member.bare_str().into(), affiliation: affiliation.clone() }];
    target.send_request(&call, Set(Affiliations { node: target.node.clone(), rows })).await?;
    done!("pubsub-affiliation-saved", "The affiliation of {member} is now {affiliation}.", member, affiliation)
}

#[derive(Serialize, JsonSchema)]
struct Item {
    id: String,
    #[schemars(extend("format" = "xml"))]
    payload: String,
}

async fn list_items(call: CommandContext, node: Node) -> Result<Page<Item>> {
    let request = Get(Items { node: node.node.clone(), max: Some(50), rows: vec![] });
    let item = |ItemRow { id, payload }| Item {
        id,
        payload: payload.iter().map(|it| String::from_utf8_lossy(&it.to_bytes("")).into_owned()).collect(),
    };
    let Get(list) = node.send_request(&call, request).await?;
    Ok(list.rows.into_iter().map(item).collect())
}

async fn purge(call: CommandContext, node: Node) -> Result<Done> {
    node.send_request(&call, Set(Purge { node: node.node.clone() })).await?;
    done!("pubsub-node-purged", "Purged the node {node:?}.", node = node.node)
}

async fn delete(call: CommandContext, node: Node) -> Result<Done> {
    node.send_request(&call, Set(Delete { node: node.node.clone() })).await?;
    done!("pubsub-node-deleted", "Deleted the node {node:?}.", node = node.node)
}

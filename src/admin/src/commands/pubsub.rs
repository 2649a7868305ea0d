//! The nodes of the publish-subscribe service, managed with the requests of XEP-0060.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_modules::xep0060_pubsub::node_address;
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::payload::disco::Items;
use vesta_xmpp::payload::rsm;
use vesta_xmpp::{Element, ns};

use super::forms::{self, Setting};
use super::{Search, attribute, grandchildren};
use crate::access::Role::{Operator, Viewer};
use crate::error::{Result, invalid, missing, optional};
use crate::registry::{Call, Effect, Registry};
use crate::types::{Address, Domain, Done, Page, Paging, Prose, done, matches};

const PREFIX: &str = "pubsub#";

pub(super) fn register(registry: &mut Registry) {
    registry.add("pubsub.list", "GET /domains/{domain}/nodes", Viewer, "Pubsub nodes", list);
    registry.add("pubsub.create", "POST /domains/{domain}/nodes", Operator, "Create node", create);
    registry.add("pubsub.show", "GET /domains/{domain}/nodes/{node}/settings", Viewer, "Settings", show);
    registry.add(
        "pubsub.configure",
        "PATCH /domains/{domain}/nodes/{node}/settings",
        Operator,
        "Configure node",
        configure,
    );
    registry.add("pubsub.set", "PUT /domains/{domain}/nodes/{node}/settings/{name}", Operator, "Change", set);
    registry.add(
        "pubsub.affiliations",
        "GET /domains/{domain}/nodes/{node}/affiliations",
        Viewer,
        "Affiliations",
        affiliations,
    );
    registry.add(
        "pubsub.affiliation",
        "PUT /domains/{domain}/nodes/{node}/affiliations/{member}",
        Operator,
        "Set affiliation",
        affiliate,
    );
    registry.add(
        "pubsub.subscriptions",
        "GET /domains/{domain}/nodes/{node}/subscriptions",
        Viewer,
        "Subscriptions",
        subscriptions,
    );
    registry
        .add("pubsub.items", "GET /domains/{domain}/nodes/{node}/items", Operator, "Items. Lists the last 50.", items)
        .effect = Effect::AuditedRead;
    registry.add(
        "pubsub.purge",
        "DELETE /domains/{domain}/nodes/{node}/items",
        Operator,
        "Purge. Deletes all items of the node.",
        purge,
    );
    registry.add(
        "pubsub.delete",
        "DELETE /domains/{domain}/nodes/{node}",
        Operator,
        "Delete node. Its items and subscriptions are deleted too.",
        delete,
    );
}

#[derive(Deserialize, JsonSchema)]
struct Node {
    /// The domain, or that of its pubsub service.
    domain: Domain,
    /// The node's name.
    node: String,
}

impl Node {
    async fn send(&self, call: &Call, is_set: bool, request: Element) -> Result<Element> {
        let entity = node_address(&call.service("pubsub", self.domain.as_str())?, &self.node);
        let entity = entity.filter(|_| !self.node.is_empty()).ok_or_else(|| invalid("the node needs a name"))?;
        optional(call.ask(&entity, is_set, request).await)?.ok_or_else(|| missing(format!("node {:?}", self.node)))
    }

    async fn ask(&self, call: &Call, is_set: bool, verb: &str, child: Option<Element>) -> Result<Element> {
        let verb = Element::new(ns::PUBSUB_OWNER, verb).with("node", &self.node).with_children(child);
        self.send(call, is_set, Element::new(ns::PUBSUB_OWNER, "pubsub").with_child(verb)).await
    }
}

fn form_in(answer: &Element) -> Result<Form> {
    Ok(Form::parse(grandchildren(answer).next().unwrap_or(answer))?)
}

#[derive(Serialize, JsonSchema)]
struct Row {
    node: String,
    title: Option<String>,
}

async fn list(call: Call, Search { domain, search, paging }: Search) -> Result<Page<Row>> {
    let (service, mut rows) = (call.service("pubsub", domain.as_str())?, Vec::new());
    let mut position = rsm::Position::First;
    loop {
        let request = Items::default().to_element().with_child(rsm::Request { max: None, position }.to_element());
        let nodes = Items::parse(&call.ask(&service, false, request).await?)?.items;
        let Some(last) = nodes.last().and_then(|last| last.node.clone()) else { break };
        rows.extend(nodes.into_iter().map(|it| Row { node: it.node.unwrap_or_default(), title: it.name }));
        position = rsm::Position::After(last);
    }
    Ok(paging.select(rows.into_iter().filter(|it| matches(search.as_deref(), &it.node)), |it| it.node.clone()))
}

async fn show(call: Call, node: Node) -> Result<Page<Setting>> {
    Ok(forms::settings(&form_in(&node.ask(&call, false, "configure", None).await?)?, PREFIX))
}

#[derive(Deserialize, JsonSchema)]
struct Settings {
    #[serde(flatten)]
    of: Node,
    /// Each as NAME=VALUE, such as access_model=whitelist.
    #[serde(default)]
    settings: Vec<String>,
}

impl Settings {
    async fn form(&self, call: &Call) -> Result<Element> {
        let form = forms::submit("http://jabber.org/protocol/pubsub#node_config", PREFIX, &self.settings)?;
        let request = Element::new(ns::PUBSUB_OWNER, "pubsub").with_child(Element::new(ns::PUBSUB_OWNER, "default"));
        let defaults = call.ask(&call.service("pubsub", self.of.domain.as_str())?, false, request).await?;
        forms::check_names(&form, &form_in(&defaults)?)?;
        Ok(form.to_element())
    }
}

async fn create(call: Call, settings: Settings) -> Result<Done> {
    let create = Element::new(ns::PUBSUB, "create").with("node", &settings.of.node);
    let configure = Element::new(ns::PUBSUB, "configure").with_child(settings.form(&call).await?);
    settings.of.send(&call, true, Element::new(ns::PUBSUB, "pubsub").with_children([create, configure])).await?;
    done(format!("Created the node {:?}.", settings.of.node))
}

async fn configure(call: Call, settings: Settings) -> Result<Done> {
    settings.of.ask(&call, true, "configure", Some(settings.form(&call).await?)).await?;
    done(format!("Configured the node {:?}.", settings.of.node))
}

#[derive(Deserialize, JsonSchema)]
struct OneSetting {
    #[serde(flatten)]
    of: Node,
    /// The setting's name.
    name: String,
    /// The new value. Several values are on separate lines.
    value: Option<Prose>,
}

async fn set(call: Call, OneSetting { of, name, value }: OneSetting) -> Result<Done> {
    configure(call, Settings { of, settings: forms::lines(&name, value.as_ref().map(|it| it.as_str())) }).await
}

#[derive(Deserialize, JsonSchema)]
struct People {
    #[serde(flatten)]
    of: Node,
    #[serde(flatten)]
    paging: Paging,
}

#[derive(Serialize, JsonSchema)]
struct Affiliate {
    member: String,
    affiliation: String,
}

async fn affiliations(call: Call, People { of, paging }: People) -> Result<Page<Affiliate>> {
    let list = of.ask(&call, false, "affiliations", None).await?;
    let rows = grandchildren(&list)
        .map(|it| Affiliate { member: attribute(it, "jid"), affiliation: attribute(it, "affiliation") });
    Ok(paging.select(rows, |it| it.member.clone()))
}

#[derive(Serialize, JsonSchema)]
struct Subscription {
    subscriber: String,
    state: String,
}

async fn subscriptions(call: Call, People { of, paging }: People) -> Result<Page<Subscription>> {
    let list = of.ask(&call, false, "subscriptions", None).await?;
    let rows = grandchildren(&list)
        .map(|it| Subscription { subscriber: attribute(it, "jid"), state: attribute(it, "subscription") });
    Ok(paging.select(rows, |it| it.subscriber.clone()))
}

#[derive(Deserialize, JsonSchema)]
struct NewAffiliation {
    #[serde(flatten)]
    of: Node,
    /// The user's address.
    member: Address,
    /// `outcast` bans the user.
    #[schemars(extend("enum" = ["member", "publisher", "publish-only", "owner", "outcast", "none"]))]
    affiliation: String,
}

async fn affiliate(call: Call, NewAffiliation { of, member, affiliation }: NewAffiliation) -> Result<Done> {
    let change =
        Element::new(ns::PUBSUB_OWNER, "affiliation").with("jid", member.bare_str()).with("affiliation", &affiliation);
    of.ask(&call, true, "affiliations", Some(change)).await?;
    done(format!("The affiliation of {member} is now {affiliation}."))
}

#[derive(Serialize, JsonSchema)]
struct Item {
    id: String,
    #[schemars(extend("format" = "xml"))]
    payload: String,
}

async fn items(call: Call, node: Node) -> Result<Page<Item>> {
    let request = Element::new(ns::PUBSUB, "items").with("node", &node.node).with("max_items", "50");
    let answer = node.send(&call, false, Element::new(ns::PUBSUB, "pubsub").with_child(request)).await?;
    let payload =
        |item: &Element| item.children().map(|it| String::from_utf8_lossy(&it.to_bytes("")).into_owned()).collect();
    Ok(grandchildren(&answer)
        .filter(|it| it.name() == "item")
        .map(|it| Item { id: attribute(it, "id"), payload: payload(it) })
        .collect())
}

async fn purge(call: Call, node: Node) -> Result<Done> {
    node.ask(&call, true, "purge", None).await?;
    done(format!("Purged the node {:?}.", node.node))
}

async fn delete(call: Call, node: Node) -> Result<Done> {
    node.ask(&call, true, "delete", None).await?;
    done(format!("Deleted the node {:?}.", node.node))
}

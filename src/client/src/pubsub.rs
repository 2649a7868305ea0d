//! Publish-subscribe (XEP-0060) and personal eventing (XEP-0163).

use vesta_xmpp::payload::data_form::{Field, Form, FormKind};
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, ns};

use crate::extension::{Subscription, not_found_as_none, parse_message_with_namespace};
use crate::{Client, Error};

/// An item of a node.
#[derive(Clone, Debug, PartialEq)]
pub struct Item {
    /// The item's id.
    pub id: String,
    /// The item's payload.
    pub payload: Option<Element>,
}

/// A change to a pubsub node.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Change {
    /// An item was published.
    Published(Item),
    /// The item with this id was removed.
    Retracted(String),
    /// All items were removed.
    Purged,
    /// The node was deleted.
    Deleted,
}

/// A pubsub event notification. Anyone can send one, so check `service`.
#[derive(Clone, Debug, PartialEq)]
pub struct Notification {
    /// The service, or the account that a personal node belongs to.
    pub service: Jid,
    /// The node's name.
    pub node: String,
    /// The change to the node.
    pub change: Change,
}

fn parse_item(element: &Element) -> Item {
    Item { id: element.attribute("id").unwrap_or_default().into(), payload: element.children().next().cloned() }
}

impl Notification {
    /// Parses all pubsub notifications in a message.
    pub fn parse_all(message: &Envelope) -> Vec<Self> {
        let Some(element) = parse_message_with_namespace(message, ns::PUBSUB_EVENT) else { return Vec::new() };
        let Some(service) = &message.from else { return Vec::new() };
        let Some(event) = element.child(ns::PUBSUB_EVENT, "event") else { return Vec::new() };
        let mut notifications = Vec::new();
        for node_event in event.children() {
            let node = node_event.attribute("node").unwrap_or_default();
            for change in parse_changes(node_event) {
                notifications.push(Self { service: service.clone(), node: node.into(), change });
            }
        }
        notifications
    }
}

/// Parses one child of a pubsub `<event/>`.
fn parse_changes(node_event: &Element) -> Vec<Change> {
    match node_event.name() {
        "purge" => vec![Change::Purged],
        "delete" => vec![Change::Deleted],
        _ => node_event.children().filter_map(parse_item_change).collect(),
    }
}

fn parse_item_change(element: &Element) -> Option<Change> {
    match element.name() {
        "item" => Some(Change::Published(parse_item(element))),
        "retract" => Some(Change::Retracted(element.attribute("id")?.into())),
        _ => None,
    }
}

/// A node at a service or an account. All methods fail as [`Client::request`] does.
#[derive(Clone)]
pub struct Node {
    client: Client,
    service: Option<Jid>,
    name: String,
}

impl Client {
    /// A node of a service, or a personal node of another account.
    pub fn node(&self, service: impl Into<Jid>, name: &str) -> Node {
        Node { client: self.clone(), service: Some(service.into()), name: name.into() }
    }

    /// A personal (PEP) node of the client's own account.
    pub fn personal_node(&self, name: &str) -> Node {
        Node { client: self.clone(), service: None, name: name.into() }
    }

    /// Subscribes to the notifications of nodes with this name. The client's next presence advertises `+notify`, so
    /// that contacts' PEP nodes send them too.
    pub fn notifications(&self, node: &str) -> Subscription<Notification> {
        self.advertise([format!("{node}+notify")]);
        let node = node.to_owned();
        Subscription::with_observer(self, move |stanza, subscriber| {
            for notification in Notification::parse_all(stanza) {
                if notification.node == node {
                    subscriber.push(notification);
                }
            }
        })
    }
}

/// Builds a submitted form from `options`, whose names may omit the prefix `pubsub#`.
fn options_form(form_type: &str, options: &[(&str, &str)]) -> Element {
    let mut form = Form::of_type(FormKind::Submit, &format!("{}#{form_type}", ns::PUBSUB));
    for (name, value) in options {
        let name = name.strip_prefix("pubsub#").unwrap_or(name);
        form = form.with(Field::new(&format!("pubsub#{name}"), [*value]));
    }
    form.to_element()
}

impl Node {
    /// An element that names this node, such as `<publish node='…'/>`.
    fn build_operation(&self, namespace: &str, name: &str) -> Element {
        Element::new(namespace, name).with("node", &self.name)
    }

    /// Sends a pubsub request, and returns the first child of the result's `<pubsub/>` that is not paging information.
    async fn send_iq(
        &self,
        kind: IqType,
        operation_element: Element,
        extra: Option<Element>,
    ) -> Result<Option<Element>, Error> {
        let request =
            Element::new(operation_element.namespace(), "pubsub").with_child(operation_element).with_children(extra);
        let result = self.client.send_iq(kind, self.service.clone(), &request).await?;
        Ok(result.and_then(|it| it.children().find(|it| it.namespace() != ns::RSM).cloned()))
    }

    async fn send_set(&self, operation_element: Element) -> Result<(), Error> {
        self.send_iq(IqType::Set, operation_element, None).await.map(drop)
    }

    /// Creates the node, with options such as `("access_model", "open")`.
    pub async fn create(&self, options: &[(&str, &str)]) -> Result<(), Error> {
        let configure = (!options.is_empty())
            .then(|| Element::new(ns::PUBSUB, "configure").with_child(options_form("node_config", options)));
        self.send_iq(IqType::Set, self.build_operation(ns::PUBSUB, "create"), configure).await.map(drop)
    }

    /// The node's configuration form.
    pub async fn configuration(&self) -> Result<Form, Error> {
        let configure = self.send_iq(IqType::Get, self.build_operation(ns::PUBSUB_OWNER, "configure"), None).await?;
        let form = configure
            .as_ref()
            .and_then(|it| it.child(ns::DATA_FORMS, "x"))
            .ok_or_else(|| Error::Malformed("no form".into()))?;
        Ok(Form::parse(form)?)
    }

    /// Changes options of the node's configuration.
    pub async fn configure(&self, options: &[(&str, &str)]) -> Result<(), Error> {
        self.send_set(
            self.build_operation(ns::PUBSUB_OWNER, "configure").with_child(options_form("node_config", options)),
        )
        .await
    }

    /// Publishes an item, and returns its id. It replaces an item with the same id.
    pub async fn publish(&self, id: Option<&str>, payload: Element) -> Result<String, Error> {
        self.publish_with(id, payload, &[]).await
    }

    /// Publishes an item only if the node has these options. A missing node is created with them.
    pub async fn publish_with(
        &self,
        id: Option<&str>,
        payload: Element,
        options: &[(&str, &str)],
    ) -> Result<String, Error> {
        let publish = self
            .build_operation(ns::PUBSUB, "publish")
            .with_child(Element::new(ns::PUBSUB, "item").with_optional("id", id).with_child(payload));
        let options = (!options.is_empty())
            .then(|| Element::new(ns::PUBSUB, "publish-options").with_child(options_form("publish-options", options)));
        let published = self.send_iq(IqType::Set, publish, options).await?;
        let assigned_id = published.as_ref().and_then(|it| it.children().next()?.attribute("id"));
        Ok(assigned_id.or(id).unwrap_or_default().into())
    }

    /// Publishes an item to a node with these options, and first reconfigures or creates the node if that is needed.
    /// `access_model` must be among them.
    pub(crate) async fn publish_configured(
        &self,
        id: &str,
        payload: Element,
        options: &[(&str, &str)],
    ) -> Result<(), Error> {
        match self.publish_with(Some(id), payload.clone(), options).await {
            // The node is configured differently, or the server supports only some of these publish options.
            Err(Error::Refused(_)) => {
                let is_node_missing = not_found_as_none(self.configure(options).await)?.is_none();
                if is_node_missing {
                    self.create(options).await?;
                }
                let access = Vec::from_iter(options.iter().copied().filter(|(name, _)| *name == "access_model"));
                self.publish_with(Some(id), payload, &access).await.map(drop)
            }
            published => published.map(drop),
        }
    }

    /// Fetches the items that `selection` names, in as many pages as the service makes of them (XEP-0060 §6.5.4).
    async fn fetch_items(&self, selection: Element) -> Result<Vec<Item>, Error> {
        let query = Element::new(ns::PUBSUB, "pubsub").with_child(selection);
        let parse = |page: Element| {
            Ok(page.child(ns::PUBSUB, "items").into_iter().flat_map(Element::children).map(parse_item).collect())
        };
        self.client.get_all_pages(self.service.clone(), query, parse, |item: &Item| item.id.clone()).await
    }

    /// Fetches all items, or only the `newest` ones.
    pub async fn items(&self, newest: Option<u32>) -> Result<Vec<Item>, Error> {
        self.fetch_items(
            self.build_operation(ns::PUBSUB, "items").with_optional("max_items", newest.map(|it| it.to_string())),
        )
        .await
    }

    /// Fetches the item with this id.
    pub async fn item(&self, id: &str) -> Result<Option<Item>, Error> {
        let item = Element::new(ns::PUBSUB, "item").with("id", id);
        let request = self.build_operation(ns::PUBSUB, "items").with_child(item);
        Ok(self.fetch_items(request).await?.pop())
    }

    /// Removes an item, and notifies the subscribers.
    pub async fn retract(&self, id: &str) -> Result<(), Error> {
        self.send_set(
            self.build_operation(ns::PUBSUB, "retract")
                .with("notify", "true")
                .with_child(Element::new(ns::PUBSUB, "item").with("id", id)),
        )
        .await
    }

    /// Subscribes the account to the node. Returns `false` if an owner must approve first. Items arrive through
    /// [`Client::notifications`].
    pub async fn subscribe(&self) -> Result<bool, Error> {
        let request = self.build_operation(ns::PUBSUB, "subscribe").with("jid", self.client.own_jid()?.bare_str());
        let answer = self.send_iq(IqType::Set, request, None).await?;
        Ok(answer.is_none_or(|it| it.attribute("subscription") != Some("pending")))
    }

    /// Ends the account's subscription.
    pub async fn unsubscribe(&self) -> Result<(), Error> {
        self.send_set(self.build_operation(ns::PUBSUB, "unsubscribe").with("jid", self.client.own_jid()?.bare_str()))
            .await
    }

    /// Makes an account an `owner`, `publisher`, `member` or `outcast`, or `none` of them.
    pub async fn set_affiliation(&self, account: &BareJid, affiliation: &str) -> Result<(), Error> {
        let entry = Element::new(ns::PUBSUB_OWNER, "affiliation")
            .with("jid", account.as_str())
            .with("affiliation", affiliation);
        self.send_set(self.build_operation(ns::PUBSUB_OWNER, "affiliations").with_child(entry)).await
    }

    /// Removes all items.
    pub async fn purge(&self) -> Result<(), Error> {
        self.send_set(self.build_operation(ns::PUBSUB_OWNER, "purge")).await
    }

    /// Deletes the node.
    pub async fn delete(&self) -> Result<(), Error> {
        self.send_set(self.build_operation(ns::PUBSUB_OWNER, "delete")).await
    }
}

//! What an account contains: its profile, properties, contacts, devices and personal nodes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::{Store, admin_requests};
use vesta_xmpp::{BareJid, Element, ns};

use super::{OneAccount, attribute, users};
use crate::access::Role::{UserManager, Viewer};
use crate::error::{Result, invalid, missing, optional};
use crate::registry::{Call, Registry};
use crate::types::{Account, Address, Done, Page, Paging, Prose, done, matches, parse_document};

/// The collections of the OMEMO device lists.
const DEVICE_LISTS: [&str; 2] = ["pubsub:eu.siacs.conversations.axolotl.devicelist", "pubsub:urn:xmpp:omemo:2:devices"];

pub(super) fn register(registry: &mut Registry) {
    registry.add("user.profile", "GET /users/{account}/profile", Viewer, "Profile", profile);
    registry.add(
        "user.set-profile",
        "PUT /users/{account}/profile",
        UserManager,
        "Edit profile. Fields that are left out are cleared.",
        set_profile,
    );
    registry.add("user.vcard", "GET /users/{account}/vcard", Viewer, "Whole vCard", show_vcard);
    registry.add("user.set-vcard", "PUT /users/{account}/vcard", UserManager, "Replace vCard", set_vcard);
    registry.add("user.properties", "GET /users/{account}/properties", Viewer, "Properties", properties);
    registry.add(
        "user.set-properties",
        "PUT /users/{account}/properties",
        UserManager,
        "Edit properties. They are notes for administrators and scripts, and have no effect.",
        set_properties,
    );
    registry.add("user.roster", "GET /users/{account}/roster", UserManager, "Contacts", roster);
    registry.add("user.set-contact", "PUT /users/{account}/roster/{contact}", UserManager, "Set contact", set_contact);
    registry.add(
        "user.remove-contact",
        "DELETE /users/{account}/roster/{contact}",
        UserManager,
        "Remove contact. Subscriptions in both directions end.",
        remove_contact,
    );
    registry.add("user.devices", "GET /users/{account}/devices", Viewer, "Devices", devices);
    registry.add("user.nodes", "GET /users/{account}/nodes", UserManager, "Personal nodes", nodes);
    registry.add(
        "user.remove-node",
        "DELETE /users/{account}/nodes/{node}",
        UserManager,
        "Remove node. Deletes the personal node with its items.",
        remove_node,
    );
}

/// The common fields of a vCard.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub(super) struct Profile {
    /// The full name.
    pub(super) name: Option<String>,
    /// The nickname.
    pub(super) nickname: Option<String>,
    /// The email address.
    pub(super) email: Option<String>,
    /// The telephone number.
    pub(super) phone: Option<String>,
    /// The organisation.
    pub(super) organisation: Option<String>,
    /// The job title.
    pub(super) title: Option<String>,
}

/// The element of each field of [`Profile`], and the child that has its text.
const VCARD_FIELDS: [(&str, Option<&str>); 6] = [
    ("FN", None),
    ("NICKNAME", None),
    ("EMAIL", Some("USERID")),
    ("TEL", Some("NUMBER")),
    ("ORG", Some("ORGNAME")),
    ("TITLE", None),
];

pub(super) async fn vcard(call: &Call, account: &Account) -> Result<Element> {
    users::check(call, account).await?;
    let empty = Element::new(ns::VCARD, "vCard");
    Ok(optional(call.ask_as_owner(account, false, empty.clone()).await)?.unwrap_or(empty))
}

fn read(card: &Element, (outer, inner): (&str, Option<&str>)) -> Option<String> {
    let field = card.child(ns::VCARD, outer)?;
    Some(inner.map_or(Some(field), |inner| field.child(ns::VCARD, inner))?.text())
}

async fn profile(call: Call, OneAccount { account }: OneAccount) -> Result<Profile> {
    let card = vcard(&call, &account).await?;
    let [name, nickname, email, phone, organisation, title] = VCARD_FIELDS.map(|field| read(&card, field));
    Ok(Profile { name, nickname, email, phone, organisation, title })
}

/// Keeps the rest of the vCard.
pub(super) async fn save(call: &Call, account: &Account, profile: Profile) -> Result<()> {
    let Profile { name, nickname, email, phone, organisation, title } = profile;
    let mut card = vcard(call, account).await?;
    for (field @ (outer, inner), value) in
        VCARD_FIELDS.into_iter().zip([name, nickname, email, phone, organisation, title])
    {
        if read(&card, field) == value {
            continue;
        }
        let mut element = card
            .take_child(ns::VCARD, outer)
            .filter(|_| inner.is_some())
            .unwrap_or_else(|| Element::new(ns::VCARD, outer));
        let Some(value) = value else { continue };
        card.push(match inner {
            Some(inner) => {
                element.take_child(ns::VCARD, inner);
                element.with_child(Element::new(ns::VCARD, inner).with_text(value))
            }
            None => element.with_text(value),
        });
    }
    call.ask_as_owner(account, true, card).await.map(drop)
}

#[derive(Deserialize, JsonSchema)]
struct NewProfile {
    /// The account, as user@domain.
    account: Account,
    #[serde(flatten)]
    profile: Profile,
}

async fn set_profile(call: Call, NewProfile { account, profile }: NewProfile) -> Result<Done> {
    save(&call, &account, profile).await?;
    done(format!("Saved the profile of {account}."))
}

#[derive(Serialize, JsonSchema)]
struct VCard {
    #[schemars(extend("format" = "xml"))]
    vcard: String,
}

async fn show_vcard(call: Call, OneAccount { account }: OneAccount) -> Result<VCard> {
    Ok(VCard { vcard: String::from_utf8_lossy(&vcard(&call, &account).await?.to_bytes("")).into_owned() })
}

#[derive(Deserialize, JsonSchema)]
struct NewVCard {
    /// The account, as user@domain.
    account: Account,
    /// A vCard element of XEP-0054. Without one, the vCard is cleared.
    vcard: Option<Prose>,
}

async fn set_vcard(call: Call, NewVCard { account, vcard }: NewVCard) -> Result<Done> {
    let card = vcard.map_or_else(|| Ok(Element::new(ns::VCARD, "vCard")), |text| parse_document(&text))?;
    if !card.is(ns::VCARD, "vCard") {
        return Err(invalid(format!("the element must be <vCard xmlns='{}'>", ns::VCARD)));
    }
    call.ask_as_owner(&account, true, card).await?;
    done(format!("Saved the vCard of {account}."))
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(super) struct Properties {
    /// Each as KEY=VALUE.
    #[serde(default)]
    pub(super) properties: Vec<String>,
}

pub(super) async fn load_properties(call: &Call, of: &BareJid) -> Result<Properties> {
    let text = call.store.properties(of).await?.unwrap_or_else(|| "{}".into());
    serde_json::from_str(&text).map_err(|error| invalid(format!("the stored properties are corrupt: {error}")))
}

pub(super) async fn save_properties(call: &Call, of: &BareJid, properties: &Properties) -> Result<()> {
    if let Some(wrong) = properties.properties.iter().find(|property| !property.contains('=')) {
        return Err(invalid(format!("{wrong:?} is not written KEY=VALUE")));
    }
    call.store.put_properties(of, &serde_json::json!(properties).to_string()).await?;
    Ok(())
}

async fn properties(call: Call, OneAccount { account }: OneAccount) -> Result<Properties> {
    users::check(&call, &account).await?;
    load_properties(&call, &account).await
}

#[derive(Deserialize, JsonSchema)]
struct NewProperties {
    /// The account, as user@domain.
    account: Account,
    #[serde(flatten)]
    properties: Properties,
}

async fn set_properties(call: Call, NewProperties { account, properties }: NewProperties) -> Result<Done> {
    users::check(&call, &account).await?;
    save_properties(&call, &account, &properties).await?;
    done(format!("Saved the properties of {account}."))
}

#[derive(Deserialize, JsonSchema)]
struct RosterSearch {
    /// The account, as user@domain.
    account: Account,
    /// Text to look for in the contact's address.
    search: Option<String>,
    #[serde(flatten)]
    paging: Paging,
}

#[derive(Serialize, JsonSchema)]
struct Contact {
    contact: String,
    name: Option<String>,
    subscription: String,
    groups: Vec<String>,
}

async fn roster(call: Call, RosterSearch { account, search, paging }: RosterSearch) -> Result<Page<Contact>> {
    users::check(&call, &account).await?;
    let roster = call.ask_as_owner(&account, false, Element::new(ns::ROSTER, "query")).await?;
    let contacts = roster.children().map(|item| Contact {
        contact: attribute(item, "jid"),
        name: item.attribute("name").map(str::to_owned),
        subscription: item.attribute("subscription").unwrap_or("none").into(),
        groups: item.children().map(Element::text).collect(),
    });
    Ok(paging.select(contacts.filter(|it| matches(search.as_deref(), &it.contact)), |it| it.contact.clone()))
}

#[derive(Deserialize, JsonSchema)]
struct OneContact {
    /// The account, as user@domain.
    account: Account,
    /// The contact's address.
    contact: Address,
}

#[derive(Deserialize, JsonSchema)]
struct NewContact {
    #[serde(flatten)]
    of: OneContact,
    /// The name that the roster shows.
    name: Option<String>,
    /// The subscription in this roster. The contact's own roster needs the matching one. Default: unchanged.
    #[schemars(extend("enum" = ["none", "to", "from", "both", null]))]
    subscription: Option<String>,
    /// The roster groups.
    #[serde(default)]
    groups: Vec<String>,
}

async fn change_roster(call: &Call, OneContact { account, contact }: &OneContact, item: Element) -> Result<()> {
    let query = Element::new(ns::ROSTER, "query").with_child(item.with("jid", contact.as_str()));
    call.ask_as_owner(account, true, query).await.map(drop)
}

async fn set_contact(call: Call, NewContact { of, name, subscription, groups }: NewContact) -> Result<Done> {
    if subscription.as_deref().is_some_and(|it| !["none", "to", "from", "both"].contains(&it)) {
        return Err(invalid("subscription must be none, to, from or both"));
    }
    let groups = groups.into_iter().map(|group| Element::new(ns::ROSTER, "group").with_text(group));
    change_roster(&call, &of, Element::new(ns::ROSTER, "item").with_optional("name", name).with_children(groups))
        .await?;
    if let Some(value) = subscription {
        let request = Element::new(admin_requests::NAMESPACE, "subscription").with("jid", of.contact.as_str());
        call.ask(&of.account, true, request.with("value", value)).await?;
    }
    done(format!("Saved the contact {}.", of.contact))
}

async fn remove_contact(call: Call, of: OneContact) -> Result<Done> {
    change_roster(&call, &of, Element::new(ns::ROSTER, "item").with("subscription", "remove")).await?;
    done(format!("Removed the contact {}.", of.contact))
}

#[derive(Serialize, JsonSchema)]
struct Device {
    /// `OMEMO` for a published key, or `push` for a push registration.
    kind: &'static str,
    /// The OMEMO device id, or the push service.
    id: String,
    label: String,
}

fn descendants<'a>(element: &'a Element, found: &mut Vec<&'a Element>) {
    found.push(element);
    element.children().for_each(|child| descendants(child, found));
}

async fn devices(call: Call, OneAccount { account }: OneAccount) -> Result<Page<Device>> {
    users::check(&call, &account).await?;
    let mut values = Vec::from_iter(call.store.data(&account, "push").await?.map(|value| ("push", "jid", value)));
    for list in DEVICE_LISTS {
        values.extend(
            call.store
                .items(&account, list, 0..=u64::MAX, 1)
                .await?
                .into_iter()
                .map(|(_, value)| ("OMEMO", "id", value)),
        );
    }
    let mut devices = Vec::new();
    for (kind, name, value) in values {
        let (root, mut elements) = (Element::parse(&value).map_err(|error| invalid(error.to_string()))?, Vec::new());
        descendants(&root, &mut elements);
        elements.retain(|element| element.attribute(name).is_some() && (kind == "push" || element.name() == "device"));
        devices.extend(elements.iter().map(|it| Device {
            kind,
            id: attribute(it, name),
            label: attribute(it, "label"),
        }));
    }
    Ok(devices.into_iter().collect())
}

#[derive(Serialize, JsonSchema)]
struct Node {
    node: String,
    published: u64,
    #[schemars(extend("format" = "bytes"))]
    size: u64,
}

async fn node_names(call: &Call, account: &Account) -> Result<Vec<String>> {
    users::check(call, account).await?;
    let items = call.ask_as_owner(account, false, Element::new(ns::DISCO_ITEMS, "query")).await?;
    Ok(items.children().filter_map(|item| item.attribute("node")).map(str::to_owned).collect())
}

async fn nodes(call: Call, OneAccount { account }: OneAccount) -> Result<Page<Node>> {
    let mut nodes = Vec::new();
    for node in node_names(&call, &account).await? {
        let index = call.store.item_index(&account, &format!("pubsub:{node}")).await?;
        nodes.push(Node { node, published: index.len() as u64, size: index.iter().map(|item| item.bytes).sum() });
    }
    Ok(nodes.into_iter().collect())
}

#[derive(Deserialize, JsonSchema)]
struct OneNode {
    /// The account, as user@domain.
    account: Account,
    /// The node's name.
    node: String,
}

async fn remove_node(call: Call, OneNode { account, node }: OneNode) -> Result<Done> {
    if !node_names(&call, &account).await?.contains(&node) {
        return Err(missing(format!("node {node:?}")));
    }
    let delete = Element::new(ns::PUBSUB_OWNER, "delete").with("node", &node);
    call.ask_as_owner(&account, true, Element::new(ns::PUBSUB_OWNER, "pubsub").with_child(delete)).await?;
    // That request has no result.
    match node_names(&call, &account).await?.contains(&node) {
        true => Err(crate::ErrorKind::Unavailable.because("the node could not be removed; try again")),
        false => done(format!("Removed the node {node:?}.")),
    }
}

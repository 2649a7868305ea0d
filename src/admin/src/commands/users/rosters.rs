//! Commands that list and edit an account's roster.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::admin_requests;
use vesta_engine::admin_requests::{GetAsOwner, SetAsOwner};
use vesta_xmpp::{Element, ns};

use crate::command_registry::Role::UserManager;
use crate::command_registry::{Call, Registry};
use crate::commands::common::{attribute_or_empty, require_account};
use crate::error::Result;
use crate::types::{Account, Address, Done, Listing, Page};

pub(crate) fn register(registry: &mut Registry) {
    registry.define(
        "user.roster",
        "GET /users/{account}/roster",
        UserManager,
        "Contacts. Lists the contacts in the account's roster.",
        list_contacts,
    );
    registry.define(
        "user.set-contact",
        "PUT /users/{account}/roster/{contact}",
        UserManager,
        "Set contact",
        set_contact,
    );
    registry.define(
        "user.remove-contact",
        "DELETE /users/{account}/roster/{contact}",
        UserManager,
        "Remove contact. Subscriptions in both directions end.",
        remove_contact,
    );
}

#[derive(Deserialize, JsonSchema)]
struct RosterSearch {
    /// The account, as user@domain.
    account: Account,
    #[serde(flatten)]
    listing: Listing,
}

#[derive(Serialize, JsonSchema)]
struct Contact {
    contact: String,
    name: Option<String>,
    subscription: String,
    groups: Vec<String>,
}

async fn list_contacts(call: Call, RosterSearch { account, listing }: RosterSearch) -> Result<Page<Contact>> {
    require_account(&call, &account).await?;
    let roster = call.request(&account, GetAsOwner { query: Element::new(ns::ROSTER, "query") }).await?;
    let contacts = roster.children().map(|item| Contact {
        contact: attribute_or_empty(item, "jid"),
        name: item.attribute("name").map(str::to_owned),
        subscription: item.attribute("subscription").unwrap_or("none").into(),
        groups: item.children().map(Element::text).collect(),
    });
    let is_match = |it: &Contact| [&it.contact].into_iter().chain(&it.name).any(|text| listing.matches_search(text));
    listing.sorted_page(contacts.filter(is_match), |it| it.contact.clone())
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
    target: OneContact,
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
    call.request(account, SetAsOwner { query }).await
}

async fn set_contact(call: Call, NewContact { target, name, subscription, groups }: NewContact) -> Result<Done> {
    if subscription.as_deref().is_some_and(|it| !["none", "to", "from", "both"].contains(&it)) {
        return Err(invalid!("?", "subscription must be none, to, from or both"));
    }
    let groups = groups.into_iter().map(|group| Element::new(ns::ROSTER, "group").with_text(group));
    change_roster(&call, &target, Element::new(ns::ROSTER, "item").with_optional("name", name).with_children(groups))
        .await?;
    if let Some(value) = subscription {
        let request = Element::new(admin_requests::NAMESPACE, "subscription").with("jid", target.contact.as_str());
        call.exchange(&target.account, true, request.with("value", value)).await?;
    }
    done!("?", "Saved the contact {contact}.", contact = target.contact)
}

async fn remove_contact(call: Call, target: OneContact) -> Result<Done> {
    change_roster(&call, &target, Element::new(ns::ROSTER, "item").with("subscription", "remove")).await?;
    done!("?", "Removed the contact {contact}.", contact = target.contact)
}

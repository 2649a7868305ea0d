//! Commands that list and edit an account's roster.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::admin_requests::{GetAsOwner, SetSubscription};
use vesta_engine::shard_request::Scalar;
use vesta_xmpp::payload::roster::{Item, Roster, Subscription};

use crate::command_registry::Role::UserManager;
use crate::command_registry::{Call, Registry};
use crate::commands::common::{attribute_to, require_account};
use crate::error::Result;
use crate::types::{Account, Address, Done, Listing, Page};

pub(crate) fn register(registry: &mut Registry) {
    let text = "Contacts. Lists the contacts in the account's roster.";
    registry.define("user.roster", "GET /users/{account}/roster", UserManager, text, list_contacts);
    let text = "Set contact";
    registry.define("user.set-contact", "PUT /users/{account}/roster/{contact}", UserManager, text, set_contact);
    let text = "Remove contact. Subscriptions in both directions end.";
    registry.define(
        "user.remove-contact",
        "DELETE /users/{account}/roster/{contact}",
        UserManager,
        text,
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
    let roster = call.request(&account, GetAsOwner { query: Roster::default().to_element() }).await?;
    let contacts = Roster::parse(&roster)?.items.into_iter().map(|Item { jid, name, subscription, groups, .. }| {
        Contact { contact: jid.to_string(), name, subscription: subscription.name().into(), groups }
    });
    let is_match = |row: &Contact| {
        listing.matches_search(&row.contact) || row.name.as_ref().is_some_and(|name| listing.matches_search(name))
    };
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

async fn set_contact(call: Call, NewContact { target, name, subscription, groups }: NewContact) -> Result<Done> {
    let OneContact { account, contact } = target;
    let subscription: Option<_> = Scalar::from_text(subscription.as_deref()).ok_or_else(|| {
        invalid!("contact-subscription-invalid", "subscription must be none, to, from or both").at("subscription")
    })?;
    let item = Item { name, groups, ..Item::new(contact.0.clone()) };
    call.set_roster_item(&account, item).await.map_err(attribute_to("contact", "contact-"))?;
    if let Some(subscription) = subscription {
        call.request(&account, SetSubscription { contact: contact.0.clone(), subscription }).await?;
    }
    done!("contact-saved", "Saved the contact {contact}.", contact)
}

async fn remove_contact(call: Call, OneContact { account, contact }: OneContact) -> Result<Done> {
    call.set_roster_item(&account, Item { subscription: Subscription::Remove, ..Item::new(contact.0.clone()) }).await?;
    done!("contact-removed", "Removed the contact {contact}.", contact)
}

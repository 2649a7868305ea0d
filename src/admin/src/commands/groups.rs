//! Groups whose members are in each other's rosters.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::Store;
use vesta_modules::groups::{NAMESPACE, group_address};
use vesta_xmpp::{BareJid, Element};

use super::profiles::{Properties, load_properties, save_properties};
use super::{OneAccount, Search, attribute, users};
use crate::access::Role::{UserManager, Viewer};
use crate::error::{Result, invalid, missing, optional};
use crate::registry::{Call, Effect, Registry};
use crate::types::{Domain, Done, Page, Paging, done, matches};

pub(super) fn register(registry: &mut Registry) {
    registry.add("group.list", "GET /domains/{domain}/groups", Viewer, "Groups", list);
    registry.add("group.create", "POST /domains/{domain}/groups", UserManager, "Create group", create);
    registry.add("group.show", "GET /domains/{domain}/groups/{name}/members", Viewer, "Members", show);
    registry.add("group.add", "POST /domains/{domain}/groups/{name}/members", UserManager, "Add members", add);
    registry
        .add("group.remove", "DELETE /domains/{domain}/groups/{name}/members", UserManager, "Remove members", remove)
        .effect = Effect::Change;
    registry.add(
        "group.delete",
        "DELETE /domains/{domain}/groups/{name}",
        UserManager,
        "Delete group. Its members' accounts stay.",
        delete,
    );
    registry.add(
        "group.properties",
        "GET /domains/{domain}/groups/{name}/properties",
        Viewer,
        "Properties",
        properties,
    );
    registry.add(
        "group.set-properties",
        "PUT /domains/{domain}/groups/{name}/properties",
        UserManager,
        "Edit properties. They are notes for administrators and scripts, and have no effect.",
        set_properties,
    );
    registry.add(
        "group.configure",
        "PUT /domains/{domain}/groups/{name}/sharing",
        UserManager,
        "Set sharing. Decides how the group appears in its members' rosters.",
        configure,
    );
    registry.add("user.groups", "GET /users/{account}/groups", Viewer, "Groups", of_user);
}

#[derive(Deserialize, JsonSchema)]
struct Group {
    /// The domain of its members.
    domain: Domain,
    /// The group's name.
    name: String,
}

fn address(call: &Call, domain: &str, name: Option<&str>) -> Result<BareJid> {
    call.check_host(domain)?;
    group_address(domain, name).ok_or_else(|| invalid(format!("the domain {domain} is too long to have groups")))
}

impl Group {
    fn address(&self, call: &Call) -> Result<BareJid> {
        address(call, self.domain.as_str(), Some(&self.name))
    }

    async fn ask(&self, call: &Call, request: Element) -> Result<Element> {
        optional(call.ask(&self.address(call)?, true, request).await)?
            .ok_or_else(|| missing(format!("group {:?}", self.name)))
    }
}

#[derive(Serialize, JsonSchema)]
struct Name {
    name: String,
}

#[derive(Serialize, JsonSchema)]
struct Listed {
    name: String,
    /// Its name in rosters, if that differs.
    label: Option<String>,
    /// Whether it is left out of rosters.
    hidden: bool,
}

async fn list(call: Call, Search { domain, search, paging }: Search) -> Result<Page<Listed>> {
    let list = call.ask(&address(&call, domain.as_str(), None)?, false, Element::new(NAMESPACE, "list")).await?;
    let groups = list.children().map(|group| Listed {
        name: attribute(group, "name"),
        label: group.attribute("label").map(str::to_owned),
        hidden: group.attribute("hidden").is_some(),
    });
    Ok(paging.select(groups.filter(|it| matches(search.as_deref(), &it.name)), |it| it.name.clone()))
}

async fn of_user(call: Call, OneAccount { account }: OneAccount) -> Result<Page<Name>> {
    users::check(&call, &account).await?;
    let (service, key) = (address(&call, account.domain(), None)?, format!("group:member:{account}"));
    let mut names = Vec::new();
    for (group, _) in call.store.data_by_account(service.domain(), &key, None, 1000).await? {
        let stored = call.store.data(&group, "group").await?.and_then(|value| Element::parse(&value).ok());
        names.extend(stored.map(|group| Name { name: attribute(&group, "name") }));
    }
    Ok(names.into_iter().collect())
}

async fn create(call: Call, group: Group) -> Result<Done> {
    group.ask(&call, Element::new(NAMESPACE, "create").with("name", &group.name)).await?;
    done(format!("Created the group {:?}.", group.name))
}

#[derive(Deserialize, JsonSchema)]
struct Sharing {
    #[serde(flatten)]
    group: Group,
    /// Its name in rosters. Default: the group's name.
    label: Option<String>,
    /// Leaves it out of rosters, so that its members do not see each other.
    #[serde(default)]
    hidden: bool,
}

async fn configure(call: Call, Sharing { group, label, hidden }: Sharing) -> Result<Done> {
    let request = Element::new(NAMESPACE, "configure").with_optional("label", label);
    group.ask(&call, request.with_optional("hidden", hidden.then_some("true"))).await?;
    done(format!("Saved the sharing of {:?}.", group.name))
}

async fn delete(call: Call, group: Group) -> Result<Done> {
    group.ask(&call, Element::new(NAMESPACE, "delete")).await?;
    done(format!("Deleted the group {:?}.", group.name))
}

#[derive(Deserialize, JsonSchema)]
struct MemberSearch {
    #[serde(flatten)]
    group: Group,
    /// Text to look for in the address.
    search: Option<String>,
    #[serde(flatten)]
    paging: Paging,
}

#[derive(Serialize, JsonSchema)]
struct Member {
    #[schemars(extend("format" = "account"))]
    account: String,
}

async fn show(call: Call, MemberSearch { group, search, paging }: MemberSearch) -> Result<Page<Member>> {
    let list = group.ask(&call, Element::new(NAMESPACE, "show")).await?;
    let members = list.children().map(|member| Member { account: attribute(member, "jid") });
    Ok(paging.select(members.filter(|it| matches(search.as_deref(), &it.account)), |it| it.account.clone()))
}

#[derive(Deserialize, JsonSchema)]
struct Members {
    #[serde(flatten)]
    group: Group,
    /// Accounts, as user or user@domain.
    accounts: Vec<String>,
}

async fn change(call: &Call, Members { group, accounts }: &Members, verb: &str) -> Result<()> {
    let member = |name: &String| {
        let jid = if name.contains('@') { name.clone() } else { format!("{name}@{}", group.domain) };
        Element::new(NAMESPACE, "member").with("jid", jid)
    };
    for batch in accounts.chunks(500) {
        group.ask(call, Element::new(NAMESPACE, verb).with_children(batch.iter().map(member))).await?;
    }
    Ok(())
}

async fn add(call: Call, members: Members) -> Result<Done> {
    change(&call, &members, "add").await?;
    done(format!("Added {} to {:?}.", members.accounts.len(), members.group.name))
}

async fn remove(call: Call, members: Members) -> Result<Done> {
    change(&call, &members, "remove").await?;
    done(format!("Removed {} from {:?}.", members.accounts.len(), members.group.name))
}

async fn properties(call: Call, group: Group) -> Result<Properties> {
    load_properties(&call, &group.address(&call)?).await
}

#[derive(Deserialize, JsonSchema)]
struct NewProperties {
    #[serde(flatten)]
    group: Group,
    #[serde(flatten)]
    properties: Properties,
}

async fn set_properties(call: Call, NewProperties { group, properties }: NewProperties) -> Result<Done> {
    group.ask(&call, Element::new(NAMESPACE, "show")).await?;
    save_properties(&call, &group.address(&call)?, &properties).await?;
    done(format!("Saved the properties of {:?}.", group.name))
}

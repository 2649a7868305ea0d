//! The administrators' commands for groups.

use std::collections::BTreeSet;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::Role::{UserManager, Viewer};
use vesta_management::command::Effect;
use vesta_management::error::{ErrorKind, Result, invalid, missing, optional};
use vesta_management::list::{Listing, Page};
use vesta_management::personal_data::{Export, PersonalData};
use vesta_management::types::{Domain, Done, OneAccount, Properties, Saved, done, keep_missing_fields, saved};
use vesta_management::{Call, Database, Declarations};
use vesta_xmpp::{BareJid, Element, Jid};

use super::requests::{NAMESPACE, Request, members_of};
use super::{GROUP_KEY, check_name, group_address, member_key};
use crate::entity::{attribute_or_empty, parse_stored_xml};

/// The maximum number of members in one add or remove request.
const BATCH_SIZE: usize = 500;

pub(crate) fn declare(it: &mut Declarations) {
    it.command("group.list", "GET /domains/{domain}/groups", Viewer, "Groups", list);
    it.command("group.create", "POST /domains/{domain}/groups", UserManager, "Create group", create);
    it.command(
        "group.get",
        "GET /domains/{domain}/groups/{name}",
        Viewer,
        "Group. Shows one group's settings and member count.",
        get,
    );
    let text = "Edit group. Omitted fields keep their values.";
    it.command("group.update", "PATCH /domains/{domain}/groups/{name}", UserManager, text, update);
    it.command("group.show", "GET /domains/{domain}/groups/{name}/members", Viewer, "Members", list_members);
    it.command("group.add", "POST /domains/{domain}/groups/{name}/members", UserManager, "Add members", add);
    it.command(
        "group.remove",
        "DELETE /domains/{domain}/groups/{name}/members",
        UserManager,
        "Remove members",
        remove,
    )
    .effect = Effect::Change;
    it.command(
        "group.delete",
        "DELETE /domains/{domain}/groups/{name}",
        UserManager,
        "Delete group. Its members' accounts stay.",
        delete,
    );
    it.command(
        "group.properties",
        "GET /domains/{domain}/groups/{name}/properties",
        Viewer,
        "Properties. Shows the group's custom key-value pairs.",
        properties,
    );
    it.command(
        "group.set-properties",
        "PUT /domains/{domain}/groups/{name}/properties",
        UserManager,
        "Edit properties. They are notes for administrators and scripts, and have no effect.",
        set_properties,
    );
    it.command(
        "group.configure",
        "PUT /domains/{domain}/groups/{name}/sharing",
        UserManager,
        "Set sharing. Decides how the group appears in its members' rosters.",
        configure,
    );
    it.command(
        "user.groups",
        "GET /users/{account}/groups",
        Viewer,
        "Groups. Lists the groups that the account belongs to.",
        groups_of_user,
    );
    it.personal_data.push(Box::new(Memberships));
}

struct Memberships;

#[async_trait]
impl PersonalData for Memberships {
    async fn export(&self, database: &dyn Database, account: &BareJid, export: &mut Export) -> Result<()> {
        export.add_memberships(database, "group", &member_key(account), GROUP_KEY).await
    }
}

/// Names a group.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub struct Group {
    /// The domain of its members.
    pub domain: Domain,
    /// The group's name.
    pub name: String,
}

fn address(call: &Call, domain: &str, name: Option<&str>) -> Result<BareJid> {
    call.check_host(domain)?;
    group_address(domain, name).ok_or_else(|| invalid(format!("the domain {domain} is too long to have groups")))
}

impl Group {
    fn address(&self, call: &Call) -> Result<BareJid> {
        address(call, self.domain.as_str(), Some(&self.name))
    }

    async fn send_request(&self, call: &Call, request: Request) -> Result<Element> {
        let answer = optional(call.send_iq(&self.address(call)?, true, request.to_element()).await)?;
        answer.ok_or_else(|| missing(format!("group {:?}", self.name)))
    }

    /// Fetches the group's members.
    pub async fn members(&self, call: &Call) -> Result<BTreeSet<Jid>> {
        members_of(&self.send_request(call, Request::Show).await?)
            .map_err(|error| ErrorKind::Unavailable.with_detail(error.to_string()))
    }

    /// Creates the group if necessary, and gives it exactly these members.
    pub async fn set_members(&self, call: &Call, desired_members: &BTreeSet<Jid>) -> Result<()> {
        let existing = optional(self.members(call).await)?;
        if existing.is_none() {
            self.send_request(call, Request::Create { name: self.name.clone() }).await?;
        }
        let existing = existing.unwrap_or_default();
        self.change_members(call, Request::Remove, Vec::from_iter(&existing - desired_members)).await?;
        self.change_members(call, Request::Add, Vec::from_iter(desired_members - &existing)).await
    }

    async fn change_members(
        &self,
        call: &Call,
        request: fn(BTreeSet<Jid>) -> Request,
        members: Vec<Jid>,
    ) -> Result<()> {
        for batch in members.chunks(BATCH_SIZE) {
            self.send_request(call, request(batch.iter().cloned().collect())).await?;
        }
        Ok(())
    }

    /// Deletes the group.
    pub async fn delete(&self, call: &Call) -> Result<()> {
        self.send_request(call, Request::Delete).await.map(drop)
    }
}

#[derive(Serialize, JsonSchema)]
struct Name {
    name: String,
}

#[derive(Serialize, JsonSchema)]
struct GroupSummary {
    name: String,
    /// Its name in rosters, if that differs.
    label: Option<String>,
    /// Whether it is left out of rosters.
    hidden: bool,
}

impl GroupSummary {
    fn read(header: &Element) -> Self {
        let (label, hidden) = (header.attribute("label").map(str::to_owned), header.attribute("hidden").is_some());
        Self { name: attribute_or_empty(header, "name"), label, hidden }
    }
}

#[derive(Deserialize, JsonSchema)]
struct ListGroups {
    /// The domain whose groups are listed.
    domain: Domain,
    #[serde(flatten)]
    listing: Listing,
}

async fn list(call: Call, ListGroups { domain, listing }: ListGroups) -> Result<Page<GroupSummary>> {
    let list = call.send_iq(&address(&call, domain.as_str(), None)?, false, Element::new(NAMESPACE, "list")).await?;
    let matches_search = |it: &GroupSummary| {
        listing.matches_search(&it.name) || it.label.as_ref().is_some_and(|label| listing.matches_search(label))
    };
    listing.sort_and_page(list.children().map(GroupSummary::read).filter(matches_search), |it| it.name.clone())
}

async fn groups_of_user(call: Call, OneAccount { account }: OneAccount) -> Result<Page<Name>> {
    call.check_account(&account).await?;
    let (service, mut names) = (address(&call, account.domain(), None)?, Vec::new());
    for (group, _) in call.database().data_by_account(service.domain(), &member_key(&account), None, 1000).await? {
        let header =
            call.database().data(&group, GROUP_KEY).await?.map(|value| parse_stored_xml(&value)).transpose()?;
        names.extend(header.map(|header| Name { name: attribute_or_empty(&header, "name") }));
    }
    Ok(names.into_iter().collect())
}

#[derive(Serialize, JsonSchema)]
struct Details {
    domain: Domain,
    #[serde(flatten)]
    group: GroupSummary,
    member_count: u64,
}

async fn get(call: Call, group: Group) -> Result<Details> {
    let member_count = group.members(&call).await?.len() as u64;
    let header = call.database().data(&group.address(&call)?, GROUP_KEY).await?;
    let header = parse_stored_xml(&header.ok_or_else(|| missing(format!("group {:?}", group.name)))?)?;
    Ok(Details { domain: group.domain, group: GroupSummary::read(&header), member_count })
}

#[derive(Deserialize, JsonSchema)]
#[schemars(transform = keep_missing_fields)]
struct EditableFields {
    /// Its name in rosters. Empty for the group's name.
    label: Option<String>,
    /// Leaves it out of rosters, so that its members do not see each other.
    hidden: Option<bool>,
}

#[derive(Deserialize, JsonSchema)]
struct GroupUpdate {
    #[serde(flatten)]
    group: Group,
    #[serde(flatten)]
    fields: EditableFields,
}

/// Writes the fields that differ from `current`.
async fn write_changed_fields(
    call: &Call,
    GroupUpdate { group, fields }: &GroupUpdate,
    current: GroupSummary,
) -> Result<()> {
    let label = fields.label.clone().or(current.label.clone()).filter(|label| !label.is_empty());
    let is_hidden = fields.hidden.unwrap_or(current.hidden);
    if (&label, is_hidden) != (&current.label, current.hidden) {
        group.send_request(call, Request::Configure { label, is_hidden }).await?;
    }
    Ok(())
}

async fn create(call: Call, input: GroupUpdate) -> Result<Saved<Details>> {
    input.fields.label.as_deref().filter(|label| !label.is_empty()).map(check_name).transpose().map_err(invalid)?;
    input.group.send_request(&call, Request::Create { name: input.group.name.clone() }).await?;
    write_changed_fields(&call, &input, GroupSummary { name: String::new(), label: None, hidden: false }).await?;
    saved(format!("Created the group {:?}.", input.group.name), get(call, input.group).await?)
}

async fn update(call: Call, input: GroupUpdate) -> Result<Saved<Details>> {
    let group = Group { domain: input.group.domain.clone(), name: input.group.name.clone() };
    write_changed_fields(&call, &input, get(call.clone(), group).await?.group).await?;
    saved(format!("Saved the group {:?}.", input.group.name), get(call, input.group).await?)
}

#[derive(Deserialize, JsonSchema)]
struct RosterSharing {
    #[serde(flatten)]
    group: Group,
    /// Its name in rosters. Default: the group's name.
    label: Option<String>,
    /// Leaves it out of rosters, so that its members do not see each other.
    #[serde(default)]
    hidden: bool,
}

async fn configure(call: Call, RosterSharing { group, label, hidden }: RosterSharing) -> Result<Done> {
    group.send_request(&call, Request::Configure { label, is_hidden: hidden }).await?;
    done(format!("Saved the sharing of {:?}.", group.name))
}

async fn delete(call: Call, group: Group) -> Result<Done> {
    group.delete(&call).await?;
    done(format!("Deleted the group {:?}.", group.name))
}

#[derive(Deserialize, JsonSchema)]
struct MemberSearch {
    #[serde(flatten)]
    group: Group,
    #[serde(flatten)]
    listing: Listing,
}

#[derive(Serialize, JsonSchema)]
struct Member {
    #[schemars(extend("format" = "account"))]
    account: String,
}

async fn list_members(call: Call, MemberSearch { group, listing }: MemberSearch) -> Result<Page<Member>> {
    let members = group.members(&call).await?.into_iter().map(|member| Member { account: member.to_string() });
    listing.select(members, |it| it.account.clone())
}

#[derive(Deserialize, JsonSchema)]
struct Members {
    #[serde(flatten)]
    group: Group,
    /// Accounts, as user or user@domain.
    accounts: Vec<String>,
}

impl Members {
    fn addresses(&self) -> Result<Vec<Jid>> {
        let address = |name: &String| {
            let text = if name.contains('@') { name.clone() } else { format!("{name}@{}", self.group.domain) };
            Jid::parse(&text)
                .map(|jid| jid.to_bare().into())
                .map_err(|_| invalid(format!("{name:?} is not an account")))
        };
        self.accounts.iter().map(address).collect()
    }
}

async fn add(call: Call, members: Members) -> Result<Done> {
    members.group.change_members(&call, Request::Add, members.addresses()?).await?;
    done(format!("Added {} to {:?}.", members.accounts.len(), members.group.name))
}

async fn remove(call: Call, members: Members) -> Result<Done> {
    members.group.change_members(&call, Request::Remove, members.addresses()?).await?;
    done(format!("Removed {} from {:?}.", members.accounts.len(), members.group.name))
}

async fn properties(call: Call, group: Group) -> Result<Properties> {
    call.properties(&group.address(&call)?).await
}

#[derive(Deserialize, JsonSchema)]
struct NewProperties {
    #[serde(flatten)]
    group: Group,
    #[serde(flatten)]
    properties: Properties,
}

async fn set_properties(call: Call, NewProperties { group, properties }: NewProperties) -> Result<Done> {
    group.send_request(&call, Request::Show).await?;
    call.set_properties(&group.address(&call)?, &properties).await?;
    done(format!("Saved the properties of {:?}.", group.name))
}

//! The administrators' commands for groups.

use std::collections::BTreeSet;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::Role::{UserManager, Viewer};
use vesta_management::command::Effect;
use vesta_management::error::{ErrorKind, Result, invalid_input, none_if_not_found, not_found_error};
use vesta_management::list::{Listing, Page};
use vesta_management::personal_data::{Export, PersonalData};
use vesta_management::types::{
    Domain, Done, OneAccount, Properties, Saved, done_response, mark_fields_unchanged_if_omitted, saved_response,
};
use vesta_management::{CommandContext, Database, Declarations};
use vesta_xmpp::{BareJid, Element, Jid};

use super::requests::{NAMESPACE, Request, members_of};
use super::{GROUP_KEY, check_name, group_address, member_key};
use crate::entity::{attribute_or_empty, parse_stored_xml};

/// The maximum number of members in one add or remove request.
const BATCH_SIZE: usize = 500;

pub(crate) fn declare(it: &mut Declarations) {
    it.add_command("group.list", "GET /domains/{domain}/groups", Viewer, "Groups", list);
    it.add_command("group.create", "POST /domains/{domain}/groups", UserManager, "Create group", create);
    it.add_command(
        "group.get",
        "GET /domains/{domain}/groups/{name}",
        Viewer,
        "Group. Shows one group's settings and member count.",
        get,
    );
    let text = "Edit group. Omitted fields keep their values.";
    it.add_command("group.update", "PATCH /domains/{domain}/groups/{name}", UserManager, text, update);
    it.add_command("group.show", "GET /domains/{domain}/groups/{name}/members", Viewer, "Members", list_members);
    it.add_command(
        "group.add",
        "POST /domains/{domain}/groups/{name}/members",
        UserManager,
        "Add members",
        add_members,
    );
    it.add_command(
        "group.remove",
        "DELETE /domains/{domain}/groups/{name}/members",
        UserManager,
        "Remove members",
        remove_members,
    )
    .effect = Effect::Change;
    it.add_command(
        "group.delete",
        "DELETE /domains/{domain}/groups/{name}",
        UserManager,
        "Delete group. Its members' accounts stay.",
        delete,
    );
    it.add_command(
        "group.properties",
        "GET /domains/{domain}/groups/{name}/properties",
        Viewer,
        "Properties. Shows the group's custom key-value pairs.",
        properties,
    );
    it.add_command(
        "group.set-properties",
        "PUT /domains/{domain}/groups/{name}/properties",
        UserManager,
        "Edit properties. They are notes for administrators and scripts, and have no effect.",
        set_properties,
    );
    it.add_command(
        "group.configure",
        "PUT /domains/{domain}/groups/{name}/sharing",
        UserManager,
        "Set sharing. Decides how the group appears in its members' rosters.",
        configure_sharing,
    );
    it.add_command(
        "user.groups",
        "GET /users/{account}/groups",
        Viewer,
        "Groups. Lists the groups that the account belongs to.",
        groups_of_user,
    );
    it.personal_data.push(Box::new(GroupPersonalData));
}

struct GroupPersonalData;

#[async_trait]
impl PersonalData for GroupPersonalData {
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

fn resolve_group_address(call: &CommandContext, domain: &str, name: Option<&str>) -> Result<BareJid> {
    call.check_host(domain)?;
    group_address(domain, name).ok_or_else(|| invalid_input(format!("the domain {domain} is too long to have groups")))
}

impl Group {
    fn address(&self, call: &CommandContext) -> Result<BareJid> {
        resolve_group_address(call, self.domain.as_str(), Some(&self.name))
    }

    async fn send_request(&self, call: &CommandContext, request: Request) -> Result<Element> {
        let answer = none_if_not_found(call.send_iq(&self.address(call)?, true, request.to_element()).await)?;
        answer.ok_or_else(|| not_found_error(format!("group {:?}", self.name)))
    }

    /// Fetches the group's members.
    pub async fn members(&self, call: &CommandContext) -> Result<BTreeSet<Jid>> {
        members_of(&self.send_request(call, Request::Show).await?)
            .map_err(|error| ErrorKind::Unavailable.with_detail(error.to_string()))
    }

    /// Creates the group if necessary, and gives it exactly these members.
    pub async fn set_members(&self, call: &CommandContext, desired_members: &BTreeSet<Jid>) -> Result<()> {
        let existing = none_if_not_found(self.members(call).await)?;
        if existing.is_none() {
            self.send_request(call, Request::Create { name: self.name.clone() }).await?;
        }
        let existing = existing.unwrap_or_default();
        self.change_members(call, Request::Remove, Vec::from_iter(&existing - desired_members)).await?;
        self.change_members(call, Request::Add, Vec::from_iter(desired_members - &existing)).await
    }

    async fn change_members(
        &self,
        call: &CommandContext,
        request: fn(BTreeSet<Jid>) -> Request,
        members: Vec<Jid>,
    ) -> Result<()> {
        for batch in members.chunks(BATCH_SIZE) {
            self.send_request(call, request(batch.iter().cloned().collect())).await?;
        }
        Ok(())
    }

    /// Deletes the group.
    pub async fn delete(&self, call: &CommandContext) -> Result<()> {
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
    fn from_header(header: &Element) -> Self {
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

async fn list(call: CommandContext, ListGroups { domain, listing }: ListGroups) -> Result<Page<GroupSummary>> {
    let list = call
        .send_iq(&resolve_group_address(&call, domain.as_str(), None)?, false, Element::new(NAMESPACE, "list"))
        .await?;
    let matches_search = |it: &GroupSummary| {
        listing.matches_search(&it.name) || it.label.as_ref().is_some_and(|label| listing.matches_search(label))
    };
    listing.sort_and_page(list.children().map(GroupSummary::from_header).filter(matches_search), |it| it.name.clone())
}

async fn groups_of_user(call: CommandContext, OneAccount { account }: OneAccount) -> Result<Page<Name>> {
    call.check_account_exists(&account).await?;
    let (service, mut names) = (resolve_group_address(&call, account.domain(), None)?, Vec::new());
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

async fn get(call: CommandContext, group: Group) -> Result<Details> {
    let member_count = group.members(&call).await?.len() as u64;
    let header = call.database().data(&group.address(&call)?, GROUP_KEY).await?;
    let header = parse_stored_xml(&header.ok_or_else(|| not_found_error(format!("group {:?}", group.name)))?)?;
    Ok(Details { domain: group.domain, group: GroupSummary::from_header(&header), member_count })
}

#[derive(Deserialize, JsonSchema)]
#[schemars(transform = mark_fields_unchanged_if_omitted)]
struct EditableFields {
    /// Its name in rosters. Empty for the group's name.
    label: Option<String>,
    /// Hides the group from rosters, so that its members do not see each other.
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
    call: &CommandContext,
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

async fn create(call: CommandContext, input: GroupUpdate) -> Result<Saved<Details>> {
    input
        .fields
        .label
        .as_deref()
        .filter(|label| !label.is_empty())
        .map(check_name)
        .transpose()
        .map_err(invalid_input)?;
    input.group.send_request(&call, Request::Create { name: input.group.name.clone() }).await?;
    write_changed_fields(&call, &input, GroupSummary { name: String::new(), label: None, hidden: false }).await?;
    saved_response(format!("Created the group {:?}.", input.group.name), get(call, input.group).await?)
}

async fn update(call: CommandContext, input: GroupUpdate) -> Result<Saved<Details>> {
    let group = Group { domain: input.group.domain.clone(), name: input.group.name.clone() };
    write_changed_fields(&call, &input, get(call.clone(), group).await?.group).await?;
    saved_response(format!("Saved the group {:?}.", input.group.name), get(call, input.group).await?)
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

async fn configure_sharing(
    call: CommandContext,
    RosterSharing { group, label, hidden }: RosterSharing,
) -> Result<Done> {
    group.send_request(&call, Request::Configure { label, is_hidden: hidden }).await?;
    done_response(format!("Saved the sharing of {:?}.", group.name))
}

async fn delete(call: CommandContext, group: Group) -> Result<Done> {
    group.delete(&call).await?;
    done_response(format!("Deleted the group {:?}.", group.name))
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

async fn list_members(call: CommandContext, MemberSearch { group, listing }: MemberSearch) -> Result<Page<Member>> {
    let members = group.members(&call).await?.into_iter().map(|member| Member { account: member.to_string() });
    listing.search_and_page(members, |it| it.account.clone())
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
                .map_err(|_| invalid_input(format!("{name:?} is not an account")))
        };
        self.accounts.iter().map(address).collect()
    }
}

async fn add_members(call: CommandContext, members: Members) -> Result<Done> {
    members.group.change_members(&call, Request::Add, members.addresses()?).await?;
    done_response(format!("Added {} to {:?}.", members.accounts.len(), members.group.name))
}

async fn remove_members(call: CommandContext, members: Members) -> Result<Done> {
    members.group.change_members(&call, Request::Remove, members.addresses()?).await?;
    done_response(format!("Removed {} from {:?}.", members.accounts.len(), members.group.name))
}

async fn properties(call: CommandContext, group: Group) -> Result<Properties> {
    call.properties(&group.address(&call)?).await
}

#[derive(Deserialize, JsonSchema)]
struct NewProperties {
    #[serde(flatten)]
    group: Group,
    #[serde(flatten)]
    properties: Properties,
}

async fn set_properties(call: CommandContext, NewProperties { group, properties }: NewProperties) -> Result<Done> {
    group.send_request(&call, Request::Show).await?;
    call.set_properties(&group.address(&call)?, &properties).await?;
    done_response(format!("Saved the properties of {:?}.", group.name))
}

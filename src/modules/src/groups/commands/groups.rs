//! The administrators' commands for groups.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::roster;
use vesta_management::Role::{Administrator, UserManager, Viewer};
use vesta_management::coded::{ErrorKind, Notice, Result, none_if_not_found};
use vesta_management::command::Effect;
use vesta_management::list::{Listing, Page};
use vesta_management::types::{Domain, Done, OneAccount, Properties, Saved, mark_fields_unchanged_if_omitted};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::{BareJid, Jid};

use super::list::{self, GROUPS, GroupRow, GroupSummary};
use super::members::{self, Member};
use super::personal_data::GroupPersonalData;
use super::sharing_fields::SharingFields;
use super::{all_accounts, bookmarks, description, rights};
use crate::entity::stored_values;
use crate::groups::cache::GroupCache;
use crate::groups::change::PENDING_CHANGE_KEY;
use crate::groups::membership::{self, Mark};
use crate::groups::requests::{GroupRenamed, Request, privacy_reference_key};
use crate::groups::stored::{
    ALL_ACCOUNTS_KEY, Header, Sharing, check_name, group_address, members_pending, no_group, service_domain,
};

/// The maximum number of members in one add or remove request.
const BATCH_SIZE: usize = 1_000;
const REPUBLISH_INTERVAL: Duration = Duration::from_secs(5);
/// How many unchanged services with a group of all accounts one run of the job checks.
const SERVICES_CHECKED_PER_RUN: usize = 4;

pub(crate) fn declare(it: &mut Declarations) {
    it.define("group.list", "GET /domains/{domain}/groups", Viewer, "Groups", list);
    it.define("group.create", "POST /domains/{domain}/groups", UserManager, "Create group", create);
    let text = "Group. Shows one group's settings and member count.";
    it.define("group.get", "GET /domains/{domain}/groups/{name}", Viewer, text, get);
    let text = "Edit group. Omitted fields keep their values.";
    it.define("group.update", "PATCH /domains/{domain}/groups/{name}", UserManager, text, update);
    it.define("group.show", "GET /domains/{domain}/groups/{name}/members", Viewer, "Members", list_members);
    it.define("group.add", "POST /domains/{domain}/groups/{name}/members", UserManager, "Add members", add_members);
    let text = "Remove members";
    it.define("group.remove", "DELETE /domains/{domain}/groups/{name}/members", UserManager, text, remove_members)
        .effect = Effect::Change;
    let text = "Delete group. Its rights and bans in rooms end, and so do its bookmarks. The accounts stay.";
    it.define("group.delete", "DELETE /domains/{domain}/groups/{name}", UserManager, text, delete);
    let text = "Properties. Shows the group's custom key-value pairs.";
    it.define("group.properties", "GET /domains/{domain}/groups/{name}/properties", Viewer, text, properties);
    it.define(
        "group.set-properties",
        "PUT /domains/{domain}/groups/{name}/properties",
        UserManager,
        "Edit properties. They are notes for administrators and scripts, and have no effect.",
        set_properties,
    );
    let text = "Set sharing. Decides whose rosters show the group, and under which name.";
    it.define("group.configure", "PUT /domains/{domain}/groups/{name}/sharing", UserManager, text, configure_sharing);
    let text = "Groups. Lists the groups that the account belongs to.";
    it.define("user.groups", "GET /users/{account}/groups", Viewer, text, groups_of_user);
    let text =
        "Delegate. Lets user managers change the members, even if rooms, settings or rules give the group rights.";
    it.define("group.delegate", "PUT /domains/{domain}/groups/{name}/delegation", Administrator, text, delegate);
    let text = "End delegation. If the group carries rights, user managers can no longer change its members.";
    it.define(
        "group.undelegate",
        "DELETE /domains/{domain}/groups/{name}/delegation",
        Administrator,
        text,
        undelegate,
    )
    .effect = Effect::Change;
    it.define_account_data(GroupPersonalData);
    bookmarks::declare(it);
    it.define_due_job("groups", REPUBLISH_INTERVAL, services_to_maintain, maintain);
}

async fn services_to_maintain(call: CommandContext) -> Result<BTreeSet<String>> {
    let database = call.database();
    let mut services = database.domains_with_value(PENDING_CHANGE_KEY).await?;
    services.extend(database.domains_with_stale_entries(GROUPS.key).await?);
    // A change to a group of all accounts makes its entry stale. Accounts that were imported, or whose addition was
    // lost, leave no trace, so the services that have such a group take turns.
    let with_all_accounts = database.domains_with_value(ALL_ACCOUNTS_KEY).await?;
    let run_number = (call.now().0 / REPUBLISH_INTERVAL.as_millis() as u64) as usize;
    let first = (run_number * SERVICES_CHECKED_PER_RUN).checked_rem(with_all_accounts.len()).unwrap_or(0);
    services.extend(with_all_accounts.iter().cycle().skip(first).take(SERVICES_CHECKED_PER_RUN).cloned());
    Ok(services)
}

/// Publishes interrupted changes, updates the catalog, and maintains the groups of all accounts.
async fn maintain(call: CommandContext, host: BareJid) -> Result<()> {
    let service = resolve_group_address(&call, host.as_str(), None)?;
    // A group that fails does not hold up the others. The first error is returned at the end.
    let mut outcome = Ok(());
    for (group, _) in stored_values(call.database(), service.domain(), PENDING_CHANGE_KEY).await? {
        let published = call.request(&group, Request::Publish).await;
        outcome = outcome.and(published);
    }
    if !GroupCache::for_command(&call.engine(), host.as_str()).has_no_groups() {
        GROUPS.update(call.database(), &service).await?;
        for (group, _) in stored_values(call.database(), service.domain(), ALL_ACCOUNTS_KEY).await? {
            let pages_max = usize::MAX;
            let filled = all_accounts::settle(&call, host.as_str(), &group, pages_max).await;
            outcome = outcome.and(filled);
        }
    }
    outcome
}

/// Names a group.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub struct Group {
    /// The group's domain.
    pub domain: Domain,
    /// The group's name.
    pub name: String,
}

/// The address of a host's group, or without a name, of its groups service.
fn resolve_group_address(call: &CommandContext, domain: &str, name: Option<&str>) -> Result<BareJid> {
    call.require_host(domain)?;
    group_address(domain, name)
        .ok_or_else(|| invalid!("group-domain-too-long", "the domain {domain} is too long to have groups", domain))
}

pub(crate) async fn is_member(call: &CommandContext, host: &str, group: &str, user: &Jid) -> Result<bool> {
    Ok(membership::is_member(call.database(), &resolve_group_address(call, host, Some(group))?, user).await?)
}

impl Group {
    pub(super) fn address(&self, call: &CommandContext) -> Result<BareJid> {
        resolve_group_address(call, self.domain.as_str(), Some(&self.name))
    }

    pub(super) async fn check_permitted(&self, call: &CommandContext, request: &Request) -> Result<()> {
        rights::check(call, self.domain.as_str(), &self.name, &self.address(call)?, request).await
    }

    /// Sends a request to the group, if the caller is permitted to make it.
    pub(super) async fn send_request(&self, call: &CommandContext, request: Request) -> Result<()> {
        self.check_permitted(call, &request).await?;
        let answer = none_if_not_found(call.request(&self.address(call)?, request).await)?;
        answer.ok_or_else(|| ErrorKind::NotFound.because(no_group(&self.name)))
    }

    fn saved(&self) -> Notice {
        notice!("group-saved", "Saved the group {name:?}.", name = self.name)
    }

    /// Names another group of the same domain.
    pub(super) fn sibling(&self, name: &str) -> Self {
        Self { domain: self.domain.clone(), name: name.to_owned() }
    }

    pub(super) async fn header(&self, call: &CommandContext) -> Result<Header> {
        let header = Header::read(call.database(), &self.address(call)?).await?;
        header.ok_or_else(|| ErrorKind::NotFound.because(no_group(&self.name)))
    }

    /// The group's current members, which are shared with the router's cache. Reads only the changes since the cached
    /// version.
    pub async fn membership(&self, call: &CommandContext) -> Result<membership::Members> {
        // This only checks the domain.
        self.address(call)?;
        let groups = GroupCache::for_command(&call.engine(), self.domain.as_str());
        let members = groups.read_members(call.database(), &self.name).await?;
        members.ok_or_else(|| ErrorKind::NotFound.because(no_group(&self.name)))
    }

    /// The group's current version with a list of its members. For a hidden group of all accounts, this reads every
    /// account, which [`Group::membership`] does not.
    pub async fn current(&self, call: &CommandContext) -> Result<Arc<roster::Group>> {
        match self.membership(call).await? {
            membership::Members::Listed(group) => Ok(group),
            membership::Members::AllAccounts(host) => {
                members::list_rule(call, &host, self.header(call).await?).await.map(Arc::new)
            }
        }
    }

    /// Copies the group's members.
    pub async fn members(&self, call: &CommandContext) -> Result<BTreeSet<Jid>> {
        Ok(self.current(call).await?.members.clone())
    }

    /// Those of the users who are members.
    pub(crate) async fn members_among(&self, call: &CommandContext, users: &BTreeSet<Jid>) -> Result<Vec<Jid>> {
        Ok(membership::members_among(call.database(), &self.address(call)?, users).await?)
    }

    /// Fetches the group's name in rosters, if that differs, and its sharing.
    pub async fn sharing(&self, call: &CommandContext) -> Result<(Option<String>, Sharing)> {
        self.header(call).await.map(|header| (header.label, header.sharing))
    }

    /// Checks that the label is valid, and that the groups to share with exist.
    async fn check_sharing(&self, call: &CommandContext, label: Option<&str>, sharing: &Sharing) -> Result<()> {
        if let Some(label) = label {
            check_name(label).map_err(|cause| ErrorKind::Invalid.because(cause).at("label"))?;
        }
        for name in Vec::from_iter(sharing.viewer_groups().filter(|name| **name != self.name)) {
            let viewers = none_if_not_found(self.sibling(name).header(call).await)?;
            let missing = || invalid!("group-viewer-not-found", "there is no group {name:?} to share with", name);
            viewers.ok_or_else(|| missing().at("viewer_groups"))?;
        }
        Ok(())
    }

    /// Sets the group's name in rosters, and its sharing.
    pub async fn set_sharing(&self, call: &CommandContext, label: Option<String>, sharing: Sharing) -> Result<()> {
        self.check_sharing(call, label.as_deref(), &sharing).await?;
        self.extend_privacy_rules(call, label.as_ref().unwrap_or(&self.name)).await?;
        if sharing != Sharing::Nobody && self.header(call).await?.is_rule {
            all_accounts::prepare_sharing(call, self.domain.as_str(), &self.address(call)?).await?;
        }
        self.send_request(call, Request::Configure { label, sharing: sharing.clone() }).await?;
        // An older router ignores the modes that it does not know, so the stored mode is compared with the wanted one.
        let stored_sharing = self.header(call).await?.sharing;
        match (sharing, stored_sharing) {
            (Sharing::Everybody | Sharing::Groups(_), Sharing::Members) => {
                Err(invalid!("group-sharing-needs-upgrade", "this sharing is possible once all routers are upgraded"))
            }
            _ => Ok(()),
        }
    }

    /// Makes the users' privacy rules for this group also match its future name in rosters.
    pub(super) async fn extend_privacy_rules(&self, call: &CommandContext, new: &str) -> Result<()> {
        let Header { name, label, sharing, .. } = self.header(call).await?;
        let host = self.domain.as_str();
        let old = label.unwrap_or(name);
        let has_rules = call.engine().hooks(host).is_some_and(|it| it.has_module("blocking"));
        let changes_in_rosters = old != new && sharing != Sharing::Nobody;
        if changes_in_rosters && has_rules && call.database().group_size(&self.address(call)?).await? > 0 {
            for (account, _) in stored_values(call.database(), host, &privacy_reference_key(&old)).await? {
                none_if_not_found(call.request(&account, GroupRenamed { old: old.clone(), new: new.into() }).await)?;
            }
        }
        Ok(())
    }

    /// Creates the group without members. If that fails, no group is left behind.
    pub async fn create(&self, call: &CommandContext, label: Option<String>, sharing: Sharing) -> Result<()> {
        self.check_sharing(call, label.as_deref(), &sharing).await?;
        self.send_request(call, Request::Create { name: self.name.clone() }).await?;
        let differs_from_default = label.is_some() || sharing != Sharing::Members;
        if !differs_from_default {
            return Ok(());
        }
        if let Err(error) = self.set_sharing(call, label, sharing).await {
            self.send_request(call, Request::Delete).await?;
            return Err(error);
        }
        Ok(())
    }

    /// Creates the group if necessary, and gives it exactly these members.
    pub async fn set_members(&self, call: &CommandContext, desired_members: &BTreeSet<Jid>) -> Result<()> {
        let existing = none_if_not_found(self.members(call).await)?;
        if existing.is_none() {
            self.send_request(call, Request::Create { name: self.name.clone() }).await?;
        }
        let existing = existing.unwrap_or_default();
        if existing != *desired_members {
            self.require_listed_members(call).await?;
        }
        self.change_members(call, Request::Remove, Vec::from_iter(&existing - desired_members)).await?;
        self.change_members(call, Request::Add, Vec::from_iter(desired_members - &existing)).await
    }

    /// Whether the group always contains every account of its domain.
    ///
    /// # Errors
    /// The domain is unknown, or the database is unavailable.
    pub async fn has_all_accounts(&self, call: &CommandContext) -> Result<bool> {
        all_accounts::is_marked(call, &self.address(call)?).await
    }

    /// Fails if the group always contains every account, so that its members cannot be chosen.
    async fn require_listed_members(&self, call: &CommandContext) -> Result<()> {
        if Mark::read(call.database(), &self.address(call)?).await? == Some(Mark::Ending) {
            return Err(ErrorKind::Conflict.because(members_pending(&self.name)));
        }
        if self.has_all_accounts(call).await? {
            return Err(failure!(
                Conflict,
                "group-has-all-accounts",
                "the group {name:?} always contains every account",
                name = self.name
            ));
        }
        Ok(())
    }

    /// Sets whether the group contains every account. This call adds only the first pages of accounts, and the job
    /// `maintain` adds the rest.
    async fn include_all(&self, call: &CommandContext, is_wanted: bool) -> Result<()> {
        const PAGES_AT_ONCE: usize = 2;
        let host = self.domain.as_str();
        let address = self.address(call)?;
        if is_wanted == all_accounts::is_marked(call, &address).await? {
            return Ok(());
        }
        if !is_wanted {
            self.send_request(call, Request::IncludeAll(None)).await?;
            return all_accounts::settle(call, host, &address, PAGES_AT_ONCE).await;
        }
        call.require_unsynchronized(host, &self.name, None).await?;
        if let membership::Members::Listed(group) = self.membership(call).await?
            && let Some(account) = group.members.iter().find(|it| it.domain() != host)
        {
            return Err(invalid!(
                "group-has-outsiders",
                "first remove the members on other domains, such as {account}",
                account
            )
            .at("all_accounts"));
        }
        let account_count = all_accounts::count(call, host).await?;
        self.send_request(call, Request::IncludeAll(Some(account_count))).await?;
        all_accounts::settle(call, host, &address, PAGES_AT_ONCE).await
    }

    /// Adds or removes members in batches. `request` is `Request::Add` or `Request::Remove`.
    pub(super) async fn change_members(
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

    /// Deletes the group. A later group of the same name inherits nothing.
    pub async fn delete(&self, call: &CommandContext) -> Result<()> {
        // The group must exist, and the caller must be permitted to delete it, before other groups are changed.
        self.header(call).await?;
        self.check_permitted(call, &Request::Delete).await?;
        self.replace_as_viewer(call, None).await?;
        self.send_request(call, Request::Delete).await
    }

    /// In each group that is shared with this one, replaces this viewer group by `new`, or just removes it.
    pub(super) async fn replace_as_viewer(&self, call: &CommandContext, new: Option<&str>) -> Result<()> {
        let service = service_domain(self.domain.as_str());
        for (_, shown) in call.database().groups_shown_to(&service, std::slice::from_ref(&self.name)).await? {
            let header = Header::read(call.database(), &shown).await?;
            let Some(Header { name, label, mut sharing, .. }) = header else { continue };
            let Sharing::Groups(viewers) = &mut sharing else { continue };
            let was_viewer = viewers.remove(&self.name);
            if !was_viewer {
                continue;
            }
            if let Some(new) = new {
                viewers.insert(new.to_owned());
            }
            none_if_not_found(self.sibling(&name).send_request(call, Request::Configure { label, sharing }).await)?;
        }
        Ok(())
    }
}

#[derive(Serialize, JsonSchema)]
struct Name {
    name: String,
}

#[derive(Deserialize, JsonSchema)]
struct ListGroups {
    /// The domain whose groups are listed.
    domain: Domain,
    #[serde(flatten)]
    listing: Listing,
}

async fn list(call: CommandContext, ListGroups { domain, listing }: ListGroups) -> Result<Page<GroupRow>> {
    list::page(&call, domain.as_str(), resolve_group_address(&call, domain.as_str(), None)?, &listing).await
}

async fn groups_of_user(call: CommandContext, OneAccount { account }: OneAccount) -> Result<Page<Name>> {
    call.require_account(&account).await?;
    Ok(names_of_groups(&call, &account).await?.into_iter().map(|name| Name { name }).collect())
}

/// The account's groups at its own host.
pub(crate) async fn names_of_groups(call: &CommandContext, account: &BareJid) -> Result<BTreeSet<String>> {
    call.require_host(account.domain())?;
    let groups = membership::groups_of(call.database(), account).await?;
    Ok(groups.into_values().map(|header| header.name).collect())
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Details {
    domain: Domain,
    #[serde(flatten)]
    group: GroupSummary,
    member_count: u64,
    /// Whether user managers can change its members even if it carries rights.
    #[schemars(extend("x-column" = false))]
    delegated: bool,
    /// Whether it always contains every account of the domain.
    #[schemars(extend("x-column" = false))]
    all_accounts: bool,
}

pub(super) async fn get(call: CommandContext, group: Group) -> Result<Details> {
    let header = group.header(&call).await?;
    let member_count =
        all_accounts::member_count(&call, group.domain.as_str(), &group.address(&call)?, &header).await?;
    let description = description::read(&call, &group.address(&call)?).await?;
    let directory_groups = call.synchronized_among(group.domain.as_str(), [group.name.clone()].into()).await?;
    let summary = GroupSummary::new(header, description, &directory_groups);
    let delegated = rights::is_delegated(&call, &group.address(&call)?).await?;
    let all_accounts = all_accounts::is_marked(&call, &group.address(&call)?).await?;
    Ok(Details { group: summary, domain: group.domain, member_count, delegated, all_accounts })
}

#[derive(Deserialize, JsonSchema)]
#[schemars(transform = mark_fields_unchanged_if_omitted)]
struct EditableFields {
    /// Its name in rosters. Empty for the group's name.
    label: Option<String>,
    /// A note for administrators.
    description: Option<String>,
    /// Makes every account of the domain a member, now and in future. When this is turned off, the members stay.
    all_accounts: Option<bool>,
    /// The same as sharing with nobody.
    #[schemars(extend("deprecated" = true))]
    hidden: Option<bool>,
    #[serde(flatten)]
    sharing: SharingFields,
}

#[derive(Deserialize, JsonSchema)]
struct GroupUpdate {
    #[serde(flatten)]
    group: Group,
    #[serde(flatten)]
    fields: EditableFields,
}

impl EditableFields {
    /// The group's label and sharing after this edit.
    fn apply_to(self, current: Header) -> Result<(Option<String>, Sharing)> {
        let label = self.label.or(current.label).filter(|label| !label.is_empty());
        let sharing = self.sharing.apply_to(&current.sharing, self.hidden)?;
        Ok((label, sharing))
    }
}

async fn create(call: CommandContext, GroupUpdate { group, fields }: GroupUpdate) -> Result<Saved<Details>> {
    let description = fields.description.clone();
    let all_accounts = fields.all_accounts;
    let (label, sharing) = fields.apply_to(Header::default())?;
    group.create(&call, label, sharing).await?;
    if all_accounts == Some(true)
        && let Err(error) = group.include_all(&call, true).await
    {
        group.delete(&call).await?;
        return Err(error);
    }
    if let Some(text) = description {
        description::write(&call, &group.address(&call)?, &text).await?;
    }
    Ok(Saved::new(notice!("group-created", "Created the group {name:?}.", name = group.name), get(call, group).await?))
}

async fn update(call: CommandContext, GroupUpdate { group, fields }: GroupUpdate) -> Result<Saved<Details>> {
    let description = fields.description.clone();
    let all_accounts = fields.all_accounts;
    let (label, sharing) = fields.apply_to(group.header(&call).await?)?;
    group.set_sharing(&call, label, sharing).await?;
    if let Some(is_wanted) = all_accounts {
        group.include_all(&call, is_wanted).await?;
    }
    if let Some(text) = description {
        description::write(&call, &group.address(&call)?, &text).await?;
    }
    Ok(Saved::new(group.saved(), get(call, group).await?))
}

#[derive(Deserialize, JsonSchema)]
struct RosterSharing {
    #[serde(flatten)]
    group: Group,
    /// Its name in rosters. Default: the group's name.
    label: Option<String>,
    /// Shares it with nobody. Without this and `shared_with`, a hidden group becomes visible to its members.
    #[serde(default)]
    #[schemars(extend("deprecated" = true))]
    hidden: bool,
    #[serde(flatten)]
    sharing: SharingFields,
}

async fn configure_sharing(
    call: CommandContext,
    RosterSharing { group, label, hidden, sharing }: RosterSharing,
) -> Result<Done> {
    // In release 0.1.1, omitting `hidden` reveals the group. That holds only for a request without the newer fields.
    let has_newer_fields = sharing.shared_with.is_some() || sharing.viewer_groups.is_some();
    let hidden = if hidden || !has_newer_fields { Some(hidden) } else { None };
    let before = group.header(&call).await?.sharing;
    let sharing = sharing.apply_to(&before, hidden)?;
    let mut notice = notice!("group-sharing-saved", "Saved the sharing of {name:?}.", name = group.name);
    if before == Sharing::Nobody && sharing != before {
        notice = notice.followed_by(notice!("group-revealed", "Its members now see each other."));
    }
    group.set_sharing(&call, label, sharing).await?;
    Ok(notice.into())
}

async fn delegate(call: CommandContext, group: Group) -> Result<Done> {
    group.send_request(&call, Request::Delegate(true)).await?;
    Ok(group.saved().into())
}

async fn undelegate(call: CommandContext, group: Group) -> Result<Done> {
    group.send_request(&call, Request::Delegate(false)).await?;
    Ok(group.saved().into())
}

async fn delete(call: CommandContext, group: Group) -> Result<Done> {
    group.delete(&call).await?;
    done!("group-deleted", "Deleted the group {name:?}.", name = group.name)
}

#[derive(Deserialize, JsonSchema)]
struct MemberSearch {
    #[serde(flatten)]
    group: Group,
    #[serde(flatten)]
    listing: Listing,
}

async fn list_members(call: CommandContext, MemberSearch { group, listing }: MemberSearch) -> Result<Page<Member>> {
    let header = group.header(&call).await?;
    members::page(&call, group.domain.as_str(), &group.address(&call)?, &header, &listing).await
}

#[derive(Deserialize, JsonSchema)]
struct Members {
    #[serde(flatten)]
    group: Group,
    /// Accounts, as user or user@domain. They may be on other domains.
    accounts: Vec<String>,
}

impl Members {
    fn addresses(&self) -> Result<Vec<Jid>> {
        self.accounts.iter().map(|name| parse_account(name, &self.group.domain)).collect()
    }
}

/// Parses an address, or a user's name at `domain`.
pub(super) fn parse_account(name: &str, domain: &Domain) -> Result<Jid> {
    let text = if name.contains('@') { name.to_owned() } else { format!("{name}@{domain}") };
    let invalid = |_| invalid!("group-member-invalid", "{name:?} is not an account", name).at("accounts");
    Ok(Jid::parse(&text).map_err(invalid)?.to_bare().into())
}

async fn add_members(call: CommandContext, members: Members) -> Result<Done> {
    call.require_unsynchronized(members.group.domain.as_str(), &members.group.name, None).await?;
    // A group of all accounts can take an account of its own domain, but no other.
    let has_outsiders = members.addresses()?.iter().any(|it| it.domain() != members.group.domain.as_str());
    if has_outsiders {
        members.group.require_listed_members(&call).await?;
    }
    members.group.change_members(&call, Request::Add, members.addresses()?).await?;
    let count = members.accounts.len();
    let name = members.group.name;
    done!("group-members-added", "Added {count} to {name:?}.", count, name)
}

async fn remove_members(call: CommandContext, members: Members) -> Result<Done> {
    call.require_unsynchronized(members.group.domain.as_str(), &members.group.name, None).await?;
    members.group.require_listed_members(&call).await?;
    members.group.change_members(&call, Request::Remove, members.addresses()?).await?;
    let count = members.accounts.len();
    let name = members.group.name;
    done!("group-members-removed", "Removed {count} from {name:?}.", count, name)
}

async fn properties(call: CommandContext, group: Group) -> Result<Properties> {
    call.properties(&group.address(&call)?).await.map_err(Into::into)
}

#[derive(Deserialize, JsonSchema)]
struct NewProperties {
    #[serde(flatten)]
    group: Group,
    #[serde(flatten)]
    properties: Properties,
    /// Leaves the property `description` as it is.
    #[serde(default)]
    keep_description: bool,
}

async fn set_properties(
    call: CommandContext,
    NewProperties { group, mut properties, keep_description }: NewProperties,
) -> Result<Done> {
    // This fails if the group does not exist.
    group.header(&call).await?;
    if keep_description {
        description::replace(&mut properties, &description::read(&call, &group.address(&call)?).await?);
    }
    call.save_properties(&group.address(&call)?, &properties).await?;
    done!("group-properties-saved", "Saved the properties of {name:?}.", name = group.name)
}

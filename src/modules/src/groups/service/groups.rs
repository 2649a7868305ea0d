//! Checks and stores the changes to a group, on the group's shard.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::ClusterFeature;
use vesta_engine::admin_requests::Forget;
use vesta_engine::hooks::{AccountError, Context, IqAnswer};
use vesta_engine::service::{AccountReference, Service, is_service_itself};
use vesta_engine::shard_request::Encoded;
use vesta_engine::store::Change;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, Jid, StanzaError};

use super::{bookmarks, names, rules};
use crate::entity::{hash_name, payload_of, values_by_account};
use crate::groups::bookmarks::list as bookmark_list;
use crate::groups::change::{PendingChange, read_pending, store_pending};
use crate::groups::loading::Cause;
use crate::groups::membership::{Mark, members_after};
use crate::groups::publish::upgrade_pending_error;
use crate::groups::requests::{LedShards, NAMESPACE, Request, RouterRequest, group_list, member_list};
use crate::groups::stored::{
    ALL_ACCOUNTS_KEY, DELEGATED_KEY, GROUP_KEY, Header, RENAMED_FROM_KEY, Sharing, VERSION_DIGITS, check_name,
    group_address, member_key, members_pending, not_an_account, read_members,
};
use crate::groups::{Groups, UNSHARED_MEMBERS_MAX, former_members, reference_key};
use crate::refusal::require_upgraded_routers;
use crate::refusal::respond;

#[async_trait]
impl Service for Groups {
    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>) {
        respond(context, &stanza, Err(Condition::ServiceUnavailable.into()));
    }

    async fn administer(&self, context: &mut Context<'_>, request: &Arc<Envelope>) -> IqAnswer {
        let payload = payload_of(request).filter(|it| it.namespace() == NAMESPACE).ok_or(Condition::BadRequest)?;
        if is_service_itself(&context.account.jid) {
            return Ok(Some(group_list(&Header::read_all(context.store(), &context.account.jid).await?)));
        }
        let is_set = true;
        if let Some(request) = RouterRequest::decode(is_set, &payload) {
            return self.reload_for_router(context, request).await;
        }
        // The requests below read the stored state and then change it, so no write of an earlier leader may still be in
        // flight.
        context.wait_for_fence().await?;
        if context.account.jid.local() == Some(bookmark_list::ENTITY_NAME) {
            bookmarks::administer(context, &self.cache, &payload).await?;
            return Ok(None);
        }
        let request = Request::parse(&payload)?;
        self.administer_group(context, request).await
    }

    fn references_to(&self, account: &BareJid) -> Option<Vec<AccountReference>> {
        Some([member_key(account), bookmark_list::account_key(account)].map(AccountReference::Key).into())
    }

    async fn account_removed(&self, context: &Context<'_>, domain: &str) -> Result<(), AccountError> {
        let account: &Jid = &context.account.jid;
        if group_address(account.domain(), None).is_some_and(|service| service.domain() == domain) {
            self.cancel_subscriptions(context).await?;
        }
        // The groups that have the account as a member, and the bookmarks entity if a bookmark names the account.
        let mut holders = values_by_account(context, domain, &member_key(account)).await?;
        for (group, _) in &holders {
            keep_bans(context, group).await?;
        }
        holders.extend(values_by_account(context, domain, &bookmark_list::account_key(account)).await?);
        for (holder, _) in holders {
            context.ask_shard(&holder, Request::Remove([account.clone()].into())).await?;
        }
        Ok(())
    }
}

impl Groups {
    /// Reloads the group or the bookmarks that another router has changed. Responds with the shards that this router
    /// leads.
    async fn reload_for_router(&self, context: &Context<'_>, request: RouterRequest) -> IqAnswer {
        let groups = self.cache.current(context).await?;
        match request {
            RouterRequest::GroupChanged { name, .. } => {
                groups.reload(context.store(), &name, Cause::Announcement).await?;
            }
            RouterRequest::BookmarksChanged {} => {
                groups.reload_bookmarks(context.store()).await?;
            }
        }
        Ok(Some(LedShards(context.led_shards()).encode()))
    }

    /// Handles a request to the context's group. If an earlier change was interrupted, it is published first.
    async fn administer_group(&self, context: &mut Context<'_>, request: Request) -> IqAnswer {
        let republished = match read_pending::<PendingChange>(context.store(), &context.account.jid).await? {
            Some(interrupted) => interrupted.publish(context, &self.cache).await,
            None => Ok(()),
        };
        let group = match Header::read(context.store(), &context.account.jid).await? {
            // With this version cached, the router can apply the change as a difference.
            Some(header) => {
                self.cache.current(context).await?.reload(context.store(), &header.name, Cause::Command).await?
            }
            None => None,
        };
        match (request, group) {
            (Request::Publish, _) => republished?,
            (Request::Create { name }, None) => {
                republished?;
                self.create(context, name).await?;
            }
            (Request::Create { .. }, Some(_)) => {
                let notice = notice!("group-exists", "the group exists already");
                return Err(context.refusal(Condition::Conflict, notice.at("name")));
            }
            (_, None) => return Err(Condition::ItemNotFound.into()),
            (Request::Show, Some(_)) => {
                let members = members_after(context.store(), &context.account.jid, "", usize::MAX).await?;
                return Ok(Some(member_list("group", &members)));
            }
            // A failure to republish is ignored here, because an unreachable router must not prevent a further change.
            // That router learns of both changes when the new one is published.
            (request, Some(group)) => self.change(context, &group, request).await?,
        }
        Ok(None)
    }

    /// Creates the context's group, whose address must be the one for `name`.
    async fn create(&self, context: &mut Context<'_>, name: String) -> Result<(), StanzaError> {
        check_name(&name).map_err(|cause| context.refusal(Condition::BadRequest, cause.at("name")))?;
        if group_address(&context.host.domain, Some(&name)).as_ref() != Some(&context.account.jid) {
            return Err(Condition::BadRequest.into());
        }
        context.create_entity().await?;
        let before = Header { name, version: new_version(context), ..Header::default() };
        self.commit(context, vec![before.to_store_change()], PendingChange { before, ..PendingChange::default() }).await
    }

    /// Applies a request to an existing group, whose header is `before`.
    async fn change(&self, context: &mut Context<'_>, before: &Header, request: Request) -> Result<(), StanzaError> {
        let mut header = before.clone();
        // The name for the one added or renamed member. Without it, the names come from the vCards.
        let mut roster_name = None;
        let mut writes = Vec::new();
        let mut known = read_members(context.store(), &context.account.jid, &request.users()).await?;
        known.retain(|_, name| name.is_some());
        // These are the users in the request who are members already.
        let existing = BTreeSet::from_iter(known.keys().cloned());
        let mut change = PendingChange { before: header.clone(), ..PendingChange::default() };
        match request {
            Request::Delete => {
                return self.commit(context, vec![Change::DataRemove { key: GROUP_KEY.into() }], change).await;
            }
            Request::Delegate(is_delegated) => set_mark(context, DELEGATED_KEY, is_delegated.then(String::new)).await?,
            Request::IncludeAll(count) => {
                self.include_all(context, &header, count).await?;
                header.is_rule |= rules::should_be_rule(context, &header).await?;
            }
            Request::Settle if header.is_rule => rules::delete_stored_members(context).await?,
            Request::Settle => header.is_rule = rules::should_be_rule(context, &header).await?,
            Request::PrepareSharing(count) => {
                self.check_size(context, &Sharing::Members, count).await?;
                rules::replace_mark(context, Mark::Standing, Mark::BeforeSharing).await?;
            }
            Request::EndRule(count) => writes = rules::end_if_listed(context, &mut header, count).await?,
            Request::CheckSize(count) => self.check_size(context, &header.sharing, count).await?,
            Request::RenameFrom(name) => {
                require_upgraded_routers(context, ClusterFeature::GroupRenamesAndRules)?;
                set_mark(context, RENAMED_FROM_KEY, name).await?;
            }
            Request::Add(members) => change.added = &members - &existing,
            Request::Remove(_) => change.removed = existing,
            Request::Replace { old, new } if old != new && existing.contains(&old) => {
                roster_name = known.remove(&old).flatten().filter(|it| !it.is_empty());
                change.added = &BTreeSet::from([new]) - &existing;
                change.removed = [old].into();
            }
            Request::SetName { member, name } if existing.contains(&member) => {
                change.renamed = [member].into();
                roster_name = Some(name);
            }
            Request::Configure { label, sharing } => {
                check_configuration(context, label.as_deref(), &sharing)?;
                if header.is_rule && sharing != Sharing::Nobody {
                    return Err(context.refusal(Condition::Conflict, members_pending(&header.name)));
                }
                rules::replace_mark(context, Mark::BeforeSharing, Mark::Standing).await?;
                header.label = label;
                header.sharing = sharing;
            }
            // A replacement by the same address, or a request about a non-member, changes nothing. The caller handles
            // the last three requests.
            Request::Replace { .. }
            | Request::SetName { .. }
            | Request::Create { .. }
            | Request::Show
            | Request::Publish => {}
        }
        let has_same_members = change.added.is_empty() && change.removed.is_empty() && change.renamed.is_empty();
        if header == *before && has_same_members {
            return Ok(());
        }
        self.save_edit(context, header, change, roster_name, writes).await
    }

    /// Marks the group as containing every account, if it can hold `count` members. `None` removes the mark, which a
    /// rule keeps until it lists its members. A hidden group of all accounts has no size limit.
    async fn include_all(
        &self,
        context: &Context<'_>,
        header: &Header,
        count: Option<usize>,
    ) -> Result<(), StanzaError> {
        require_upgraded_routers(context, ClusterFeature::GroupRenamesAndRules)?;
        if let Some(count) = count
            && header.sharing != Sharing::Nobody
        {
            self.check_size(context, &header.sharing, count).await?;
        }
        let change = match count {
            Some(_) => Mark::Standing.to_store_change(),
            None if header.is_rule => Mark::Ending.to_store_change(),
            None => Change::DataRemove { key: ALL_ACCOUNTS_KEY.into() },
        };
        Ok(context.write(vec![change]).await?)
    }

    /// Checks the group's size and its new members, and commits `header` with a new version, the members of
    /// `change`, and the further `writes`.
    async fn save_edit(
        &self,
        context: &mut Context<'_>,
        mut header: Header,
        mut change: PendingChange,
        roster_name: Option<String>,
        mut writes: Vec<Change>,
    ) -> Result<(), StanzaError> {
        let grows = change.added.len() > change.removed.len();
        let becomes_shared = change.before.sharing == Sharing::Nobody && header.sharing != Sharing::Nobody;
        if grows || becomes_shared {
            let size = context.store().group_size(&context.account.jid).await? as usize;
            self.check_size(context, &header.sharing, size + change.added.len()).await?;
        }
        check_members(context, &change.added).await?;
        let written = Vec::from_iter(&change.added | &change.renamed);
        let names = match roster_name {
            Some(name) => vec![name],
            None => names::read_names(context, &written).await?,
        };
        let added =
            written.iter().zip(names).map(|(it, name)| Change::DataPut { key: member_key(it), value: name.into() });
        let removed = change.removed.iter().map(|it| Change::DataRemove { key: member_key(it) });
        header.version = new_version(context);
        writes.extend(added.chain(removed).chain([header.to_store_change()]));
        writes.extend(former_members::writes_for(context, &change));
        change.new_version = Some(header.version);
        self.commit(context, writes, change).await
    }

    /// Stores the writes and the record of their change in one transaction, and then publishes the change.
    async fn commit(
        &self,
        context: &mut Context<'_>,
        mut writes: Vec<Change>,
        change: PendingChange,
    ) -> Result<(), StanzaError> {
        writes.push(store_pending(&change));
        context.write(writes).await?;
        change.publish(context, &self.cache).await
    }

    /// Fails if a group with this sharing cannot have that many members. A hidden group of all accounts has no limit.
    async fn check_size(
        &self,
        context: &Context<'_>,
        sharing: &Sharing,
        member_count: usize,
    ) -> Result<(), StanzaError> {
        let (kind, limit) = match sharing {
            Sharing::Nobody => ("group", self.members_max.max(UNSHARED_MEMBERS_MAX)),
            _ => ("shared group", self.members_max),
        };
        if member_count <= limit {
            return Ok(());
        }
        let is_hidden_group_of_all = *sharing == Sharing::Nobody
            && context.store().data(&context.account.jid, ALL_ACCOUNTS_KEY).await?.is_some();
        if !is_hidden_group_of_all {
            let notice =
                notice!("group-full", "a {kind} can have {count} members (modules.groups.members_max)", count = limit);
            return Err(context.refusal(Condition::PolicyViolation, notice.at("accounts")));
        }
        Ok(())
    }
}

/// Tells a group's rooms of an account's removal while it is still a member, so that they can keep the group's ban. A
/// group of all accounts needs nothing, because the name's next owner becomes a member.
async fn keep_bans(context: &Context<'_>, group: &BareJid) -> Result<(), AccountError> {
    if context.store().data(group, ALL_ACCOUNTS_KEY).await?.is_some() {
        return Ok(());
    }
    let Some(header) = Header::read(context.store(), group).await? else { return Ok(()) };
    // The group may be at another host than the account.
    for service in context.module_domains_at(group.domain(), "muc") {
        for (room, _) in values_by_account(context, &service, &reference_key(&header.name)).await? {
            context.ask_shard(&room, Forget { grantee: context.account.jid.clone() }).await?;
        }
    }
    Ok(())
}

/// Checks that the label is valid, and that all routers know the kind of sharing.
fn check_configuration(context: &Context<'_>, label: Option<&str>, sharing: &Sharing) -> Result<(), StanzaError> {
    if let Some(label) = label {
        check_name(label).map_err(|cause| context.refusal(Condition::BadRequest, cause.at("label")))?;
    }
    let is_shared_with_others = !matches!(sharing, Sharing::Nobody | Sharing::Members);
    if is_shared_with_others && !context.all_routers_support(ClusterFeature::GroupSharing) {
        return Err(upgrade_pending_error(context));
    }
    Ok(())
}

/// Stores the group's value under `key`, or removes it if `value` is `None`.
async fn set_mark(context: &Context<'_>, key: &str, value: Option<String>) -> Result<(), StanzaError> {
    let change = match value {
        Some(value) => Change::DataPut { key: key.into(), value: value.into() },
        None => Change::DataRemove { key: key.into() },
    };
    Ok(context.write(vec![change]).await?)
}

/// Checks that the members on this deployment's domains are accounts.
async fn check_members(context: &Context<'_>, members: &BTreeSet<Jid>) -> Result<(), StanzaError> {
    for member in members.iter().filter(|it| context.routes.is_local(it.domain())) {
        let is_user = context.routes.is_host(member.domain()) && member.local().is_some();
        if !is_user || !context.store().account_exists(&member.to_bare()).await? {
            return Err(context.refusal(Condition::NotAcceptable, not_an_account(member, member.domain())));
        }
    }
    Ok(())
}

fn new_version(context: &Context<'_>) -> String {
    hash_name(&context.random_id())[..VERSION_DIGITS].to_owned()
}

//! Answers the requests that read, edit and choose privacy lists (XEP-0016 §2.3 to §2.8).

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::ClusterFeature;
use vesta_engine::hooks::{Context, Flow, Hook, Hooks, IqAnswer, IqHandler, IqRequest, Order, Scope, SessionEnded};
use vesta_engine::{Session, Slot};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, IqType, StanzaError};

use super::filter::active_list;
use super::lists::{DENY_PREFIX, named};
use super::{ACTIVE_LIST_SLOT, NAMESPACE, PrivacyLists, Rule, Target};
use crate::groups::{REQUEST_NAMESPACE, ReferenceRequest};
use crate::refusal::require_upgraded_routers;
use crate::xep0191_blocking::{BlockList, LIST_BYTES_MAX, apply_change, push_change};

const LISTS_MAX: usize = 32;

struct Requests {
    rules_max: usize,
}

pub(crate) fn register(hooks: &mut Hooks, rules_max: usize) {
    let handler = Arc::new(Requests { rules_max });
    hooks.server.feature(NAMESPACE);
    for scope in [Scope::OwnAccount, Scope::Server] {
        hooks.iq_get(NAMESPACE, "query", scope, handler.clone());
        hooks.iq_set(NAMESPACE, "query", scope, handler.clone());
    }
    hooks.session_ended(Order::Filters, handler);
    hooks.admin(REQUEST_NAMESPACE, Arc::new(RenamedGroups));
    // Denying rules count as bans, which the engine keeps when the account that they name is removed.
    hooks.add_ban_predicate(DENY_PREFIX, |_| true);
}

/// Whether a session has sent any request about privacy lists.
fn uses_privacy_lists(session: &Session) -> bool {
    session.slots.get(ACTIVE_LIST_SLOT).is_some()
}

fn bad_request(text: impl Into<String>) -> StanzaError {
    StanzaError::new(Condition::BadRequest).with_text(text)
}

#[async_trait]
impl IqHandler for Requests {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let query = request.payload()?;
        let session = context.session.ok_or(Condition::Forbidden)?;
        let lists = match PrivacyLists::load(context).await? {
            Some(lists) => lists,
            None => Arc::new(PrivacyLists::from(&*BlockList::load(context).await?)),
        };
        // Even an empty slot marks the session as a user of privacy lists, which gets pushes of the default list.
        if !uses_privacy_lists(session) {
            set_active(context, session, None).await?;
        }
        let answer = Element::new(NAMESPACE, "query");
        match (&Vec::from_iter(query.children())[..], request.is_set()) {
            ([], false) => {
                let active = active_list(session).filter(|it| lists.by_name.contains_key(*it));
                let chosen =
                    [active.map(|it| named("active", it)), lists.default.as_ref().map(|it| named("default", it))];
                let names = lists.by_name.keys().map(|it| named("list", it));
                Ok(Some(answer.with_children(chosen.into_iter().flatten().chain(names))))
            }
            ([list], false) if let ("list", Some(name)) = (list.name(), list.attribute("name")) => {
                let rules = lists.by_name.get(name).ok_or(Condition::ItemNotFound)?;
                Ok(Some(answer.with_child(named("list", name).with_children(rules.iter().map(Rule::to_element)))))
            }
            ([change], true) => self.change(context, session, &lists, change).await.map(|()| None),
            _ => Err(bad_request("A request can name one list.")),
        }
    }
}

impl Requests {
    /// Edits or removes a list, or chooses the active or the default list.
    async fn change(
        &self,
        context: &mut Context<'_>,
        session: &Session,
        before: &PrivacyLists,
        change: &Element,
    ) -> Result<(), StanzaError> {
        require_upgraded_routers(context, ClusterFeature::PrivacyLists)?;
        let mut lists = before.clone();
        let name = change.attribute("name").filter(|it| !it.is_empty());
        let others = Vec::from_iter(context.sessions().into_iter().filter(|it| it.key != session.key));
        let in_use = || StanzaError::new(Condition::Conflict).with_text("Another of your sessions uses the list.");
        match (change.name(), name) {
            ("list", Some(name)) if change.children().next().is_some() => {
                lists.insert(name.into(), parse_list(name, change)?)
            }
            (_, Some(name)) if !lists.by_name.contains_key(name) => return Err(Condition::ItemNotFound.into()),
            // A `<list/>` without rules removes the list.
            ("list", Some(name)) => {
                let is_used_by_others =
                    others.iter().any(|other| active_list(other).or(lists.default.as_deref()) == Some(name));
                if is_used_by_others {
                    return Err(in_use());
                }
                lists.by_name.remove(name);
                if lists.default.as_deref() == Some(name) {
                    lists.default = None;
                }
                if active_list(session) == Some(name) {
                    set_active(context, session, None).await?;
                }
            }
            ("active", _) => {
                set_active(context, session, name).await?;
                return Ok(context.reload_filters().await?);
            }
            ("default", _) => {
                let replaces_default = lists.default.as_deref().is_some_and(|current| name != Some(current));
                let others_use_default = others.iter().any(|other| active_list(other).is_none());
                if replaces_default && others_use_default {
                    return Err(in_use());
                }
                lists.default = name.map(str::to_owned);
            }
            _ => return Err(bad_request("Send <active/>, <default/>, or a <list/> with a name.")),
        }
        let old = BlockList::load(context).await?;
        let new = lists.block_list();
        save(context, before, &lists, self.rules_max).await?;
        if let ("list", Some(name)) = (change.name(), name) {
            push(context, name, |_| true);
        }
        apply_block_list_change(context, &old, &new).await
    }
}

/// Tells the sessions that use XEP-0191 how the block list has changed, and puts the stored change into force.
async fn apply_block_list_change(
    context: &mut Context<'_>,
    old: &BlockList,
    new: &BlockList,
) -> Result<(), StanzaError> {
    let blocked = new.items() - old.items();
    let unblocked = old.items() - new.items();
    if !blocked.is_empty() {
        push_change(context, "block", &blocked);
    }
    if !unblocked.is_empty() {
        push_change(context, "unblock", &unblocked);
    }
    apply_change(context, &blocked).await
}

/// Records a session's active list. `None` is stored as the empty name.
async fn set_active(context: &Context<'_>, session: &Session, name: Option<&str>) -> Result<(), StanzaError> {
    context.set_slot(session, ACTIVE_LIST_SLOT, Some(name.unwrap_or_default().to_owned().into())).await
}

fn parse_list(name: &str, list: &Element) -> Result<Vec<Rule>, StanzaError> {
    if name.len() > Slot::BYTES_MAX {
        return Err(bad_request(format!("A list's name can have {} bytes.", Slot::BYTES_MAX)));
    }
    let rules: Result<Vec<_>, _> = list.children().map(Rule::parse).collect();
    let mut rules = rules.map_err(|cause| bad_request(format!("An item is invalid: {cause}.")))?;
    rules.sort_by_key(|it| it.order);
    if BTreeSet::from_iter(rules.iter().map(|it| it.order)).len() < rules.len() {
        return Err(bad_request("Two items have the same order."));
    }
    Ok(rules)
}

/// The quantities of an account's privacy lists that have a limit.
struct ListSizes {
    lists: usize,
    rules: usize,
    /// The size of the addresses, group names and subscription states in the rules.
    value_bytes: usize,
}

impl ListSizes {
    fn of(lists: &PrivacyLists) -> Self {
        let rules = lists.by_name.values().flatten();
        Self {
            lists: lists.by_name.len(),
            rules: rules.clone().count(),
            value_bytes: rules.filter_map(|rule| rule.target.type_and_value()).map(|(_, value)| value.len()).sum(),
        }
    }
}

/// Stores the lists and their block list. Lists that exceed a limit, as after an import, can still shrink.
pub(crate) async fn save(
    context: &mut Context<'_>,
    before: &PrivacyLists,
    lists: &PrivacyLists,
    rules_max: usize,
) -> Result<(), StanzaError> {
    let old = ListSizes::of(before);
    let new = ListSizes::of(lists);
    let grows_past_limit = new.lists > old.lists.max(LISTS_MAX)
        || new.rules > old.rules.max(rules_max)
        || new.value_bytes > old.value_bytes.max(LIST_BYTES_MAX);
    if grows_past_limit {
        let text = format!("An account can have {LISTS_MAX} privacy lists, with {rules_max} rules and 256 KiB in all.");
        return Err(StanzaError::new(Condition::PolicyViolation).with_text(text));
    }
    let changes = lists.changes_from(PrivacyLists::read_values(context).await?, &*BlockList::load(context).await?);
    // The caches are dropped first, because a write that reports failure may still have been committed.
    context.account.forget_cached::<Arc<BlockList>>();
    context.account.forget_cached::<Arc<PrivacyLists>>();
    Ok(context.write(changes).await?)
}

/// Tells the selected sessions that the named list has changed.
fn push(context: &Context<'_>, name: &str, is_recipient: fn(&Session) -> bool) {
    let sessions = Vec::from_iter(context.sessions().iter().filter(|it| is_recipient(it)).map(|it| it.key));
    let query = Element::new(NAMESPACE, "query").with_child(named("list", name));
    context.deliver_to_each(&sessions, Envelope::iq(IqType::Set, &context.random_id(), Some(&query)));
}

/// Tells the sessions that use privacy lists that blocking has changed the default list.
pub(crate) fn push_default_list(context: &Context<'_>, name: Option<&str>) {
    push(context, name.unwrap_or(super::lists::BLOCK_LIST_NAME), uses_privacy_lists);
}

/// A later session with the same resource must not inherit the active list.
#[async_trait]
impl Hook<SessionEnded> for Requests {
    fn applies(&self, event: &SessionEnded) -> bool {
        active_list(&event.session).is_some()
    }

    async fn on(&self, context: &mut Context<'_>, _: &mut SessionEnded) -> Flow {
        if let Err(error) = context.reload_filters().await {
            tracing::warn!(%error, "cannot reload an account's privacy lists; check the database");
        }
        Flow::Continue
    }
}

/// Handles an administrator's rename of a shared group: each rule for the old name gets a copy for the new name. The
/// old rule stays, because the user may have a personal group of that name too.
struct RenamedGroups;

#[async_trait]
impl IqHandler for RenamedGroups {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let is_set = true;
        let ReferenceRequest::GroupRenamed { old, new } =
            ReferenceRequest::decode(is_set, &request.payload()?).ok_or(Condition::BadRequest)?;
        let Some(before) = PrivacyLists::load(context).await? else { return Ok(None) };
        let mut lists = PrivacyLists::clone(&before);
        let old = Target::Group(old);
        let new = Target::Group(new);
        // A list that already has a rule for the new name is left alone.
        for (name, rules) in before.by_name.iter().filter(|(_, rules)| rules.iter().all(|it| it.target != new)) {
            let mut with_copies = Vec::new();
            for rule in rules {
                with_copies.push(rule.clone());
                if rule.target == old {
                    with_copies.push(Rule { target: new.clone(), ..rule.clone() });
                }
            }
            lists.insert(name.clone(), with_copies);
        }
        // The user's limits must not stop an administrator's rename. With the new lists also passed as the old
        // ones, `save` sees no growth and so applies no limit.
        let unused_rules_max = 0;
        save(context, &lists, &lists, unused_rules_max).await?;
        for (name, _) in lists.by_name.iter().filter(|(name, rules)| before.by_name.get(*name) != Some(rules)) {
            push(context, name, uses_privacy_lists);
        }
        context.reload_filters().await?;
        Ok(None)
    }
}

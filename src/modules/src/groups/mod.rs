//! Shared roster groups, which an administrator manages. Members appear in each other's rosters, into which the engine merges them
//! ([`GroupSource`]).
//!
//! A group is an entity of the service `roster-groups.HOST`, with one value per member. A change is stored, and then signalled to the
//! members who are online. Each router keeps one copy of a group's members for all its accounts.

pub mod commands;
mod requests;

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::StoreError;
use vesta_engine::hooks::{AccountError, Context, Flow, Hook, Hooks, IqAnswer, Signal};
use vesta_engine::module::{Module, Spec};
use vesta_engine::roster::{Group, GroupSource};
use vesta_engine::service::{Service, is_service_itself};
use vesta_engine::store::Change;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Jid, StanzaError};

use self::requests::{NAMESPACE, Request, member_list, members_of};
use crate::entity::{hash_name, parse_stored_xml, service_address, values_by_account};
use crate::refusal::respond;

/// The subdomain of the internal service that holds the groups.
pub const SUBDOMAIN: &str = "roster-groups";
const GROUP_KEY: &str = "group";
const MEMBER_KEY_PREFIX: &str = "group:member:";
const CHANGE_SIGNAL: &str = "group";
const NAME_BYTES_MAX: usize = 255;
const GROUPS_PER_ACCOUNT_MAX: u32 = 64;
/// The maximum number of groups in a router's cache. A full cache is cleared.
const CACHED_GROUPS_MAX: usize = 4_096;

/// Key `groups`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module. While it is off, groups are not shown in rosters.
    pub enabled: bool,
    /// Most members per group. A client can be sent about 10,000 presences at once, from all its groups and rooms.
    pub members_max: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, members_max: 8_000 }
    }
}

/// The address of the group `name` on a host, or of the groups service if `name` is `None`.
pub fn group_address(host: &str, name: Option<&str>) -> Option<BareJid> {
    service_address(name.map(hash_name).as_deref(), SUBDOMAIN, host)
}

/// The module that provides the groups shown in rosters.
pub struct Groups {
    members_max: usize,
    cache: Mutex<HashMap<BareJid, Arc<Group>>>,
}

impl Module for Groups {
    fn name(&self) -> &'static str {
        "groups"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        if let Some(service) = group_address(&hooks.host().domain, None) {
            hooks.service(service.domain().to_owned(), self.clone());
            hooks.signal(CHANGE_SIGNAL, self.clone());
            hooks.groups(self);
        }
    }
}

fn member_key(member: &Jid) -> String {
    [MEMBER_KEY_PREFIX, member.as_str()].concat()
}

fn stanza_error(condition: Condition, text: String) -> StanzaError {
    StanzaError::new(condition).with_text(text)
}

impl Groups {
    /// Creates the module from its configuration.
    pub fn new(config: &Config) -> Self {
        Self { members_max: config.members_max, cache: Mutex::default() }
    }

    fn cache(&self) -> MutexGuard<'_, HashMap<BareJid, Arc<Group>>> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn cached_group(&self, entity: &BareJid, version: &str) -> Option<Arc<Group>> {
        self.cache().get(entity).filter(|group| group.version == version).cloned()
    }

    /// Caches a group, unless another account has just loaded the same version.
    fn insert_cached(&self, entity: &BareJid, group: Group) -> Arc<Group> {
        let group = self.cached_group(entity, &group.version).unwrap_or_else(|| Arc::new(group));
        let mut cache = self.cache();
        if cache.len() >= CACHED_GROUPS_MAX {
            cache.clear();
        }
        cache.insert(entity.clone(), group.clone());
        group
    }

    async fn load(&self, context: &Context<'_>, entity: &BareJid) -> Result<Option<Arc<Group>>, StoreError> {
        let Some(value) = context.store().data(entity, GROUP_KEY).await? else { return Ok(None) };
        let header = parse_stored_xml(&value)?;
        let mut group = group_from_header(&header);
        if let Some(group) = self.cached_group(entity, &group.version) {
            return Ok(Some(group));
        }
        for (key, name) in context.store().data_with_prefix(entity, MEMBER_KEY_PREFIX).await? {
            let member = Jid::from_prepared(&key[MEMBER_KEY_PREFIX.len()..]);
            let member =
                member.map_err(|error| StoreError::Broken(format!("a member of the group {}: {error}", group.name)))?;
            if !name.is_empty() {
                group.names.insert(member.clone(), String::from_utf8_lossy(&name).into_owned());
            }
            group.members.insert(member);
        }
        Ok(Some(self.insert_cached(entity, group)))
    }

    async fn create(&self, context: &mut Context<'_>, name: &str) -> IqAnswer {
        check_name(name).map_err(|text| stanza_error(Condition::BadRequest, text.into()))?;
        if group_address(&context.host.domain, Some(name)).as_ref() != Some(&context.account.jid) {
            return Err(Condition::BadRequest.into());
        }
        context.create_entity().await?;
        context.write(vec![put_header(&header_element(name, None, false, &new_version(context)))]).await?;
        Ok(None)
    }

    async fn check_additions(
        &self,
        context: &Context<'_>,
        group: &Group,
        added: &BTreeSet<Jid>,
    ) -> Result<(), StanzaError> {
        let (store, new): (_, Vec<_>) = (context.store(), added.difference(&group.members).collect());
        if !new.is_empty() && group.members.len() + new.len() > self.members_max {
            return Err(stanza_error(
                Condition::PolicyViolation,
                format!("a group can have {} members (modules.groups.members_max)", self.members_max),
            ));
        }
        for member in new {
            if member.domain() != context.host.domain || !store.account_exists(&member.to_bare()).await? {
                return Err(stanza_error(
                    Condition::NotAcceptable,
                    format!("{member} is not an account of {}", context.host.domain),
                ));
            }
            if store.data_count(context.account.jid.domain(), &member_key(member)).await?
                >= GROUPS_PER_ACCOUNT_MAX.into()
            {
                return Err(stanza_error(
                    Condition::PolicyViolation,
                    format!("{member} is in {GROUPS_PER_ACCOUNT_MAX} groups already"),
                ));
            }
        }
        Ok(())
    }

    /// Stores a change and signals it to online members. A repeated command signals again, in case the first attempt was interrupted.
    async fn apply_change(
        &self,
        context: &mut Context<'_>,
        group: &Group,
        request: &Request,
        members: &BTreeSet<Jid>,
    ) -> IqAnswer {
        let version = new_version(context);
        let old = parse_stored_xml(
            &context.store().data(&context.account.jid, GROUP_KEY).await?.ok_or(Condition::ItemNotFound)?,
        )?;
        let (label, is_hidden) = match request {
            Request::Configure { label, is_hidden } => (label.as_deref(), *is_hidden),
            _ => (old.attribute("label"), old.attribute("hidden").is_some()),
        };
        label.map(check_name).transpose().map_err(|text| stanza_error(Condition::BadRequest, text.into()))?;
        let header = header_element(old.attribute("name").unwrap_or_default(), label, is_hidden, &version);
        let change = |member| match request {
            Request::Add(_) if !group.members.contains(member) => {
                Some(Change::DataPut { key: member_key(member), value: Default::default() })
            }
            Request::Remove(_) => Some(Change::DataRemove { key: member_key(member) }),
            _ => None,
        };
        match request {
            Request::Delete => context.remove_entity().await?,
            _ => context.write(members.iter().filter_map(change).chain([put_header(&header)]).collect()).await?,
        }
        let before = Some(&group.version).filter(|_| !group.members.is_empty());
        let signal = header
            .attributes()
            .fold(member_list(request.verb(), members), |signal, (_, name, value)| signal.with(name, value));
        let signal = signal.with_optional("before", before);
        context.signal_online(
            CHANGE_SIGNAL,
            &version,
            signal.to_bytes(""),
            &group.members.union(members).cloned().collect::<Vec<_>>(),
        );
        Ok(None)
    }

    /// Applies a group's change signal to one member's account.
    async fn on_change_signal(&self, context: &mut Context<'_>, signal: &Signal) -> Result<(), StanzaError> {
        let change = parse_stored_xml(&signal.body)?;
        let mut affected = members_of(&change)?;
        // Derive the group's new version from the cached one. Otherwise thousands of members would read it from the store at the same time.
        let before = match change.attribute("before") {
            Some(version) => self.cached_group(&signal.from, version),
            None => Some(Arc::new(group_from_header(&change))),
        };
        if let Some(before) = before.filter(|_| self.cached_group(&signal.from, &signal.topic).is_none()) {
            let members = if matches!(change.name(), "add" | "configure") {
                &before.members | &affected
            } else {
                &before.members - &affected
            };
            let mut names = before.names.clone();
            names.retain(|member, _| members.contains(member));
            self.insert_cached(
                &signal.from,
                Group { version: signal.topic.to_string(), members, names, ..group_from_header(&change) },
            );
        }
        if affected.contains(context.account.jid.as_str()) {
            affected
                .extend(self.load(context, &signal.from).await?.iter().flat_map(|group| group.members.iter().cloned()));
        }
        Ok(context.groups_changed(affected.into_iter().collect()).await?)
    }
}

fn new_version(context: &Context<'_>) -> String {
    hash_name(&context.random_id())[..12].to_owned()
}

fn check_name(name: &str) -> Result<(), &'static str> {
    let is_invalid =
        name.trim() != name || name.is_empty() || name.len() > NAME_BYTES_MAX || name.contains(char::is_control);
    if is_invalid {
        Err("a group name must be 1 to 255 bytes, without control characters or leading or trailing spaces")
    } else {
        Ok(())
    }
}

/// Builds the group's header, which is stored under [`GROUP_KEY`]. `label` is the name shown in rosters, if it differs from `name`.
fn header_element(name: &str, label: Option<&str>, is_hidden: bool, version: &str) -> Element {
    let header = Element::new("", "group").with("name", name).with("version", version);
    header.with_optional("label", label).with_optional("hidden", is_hidden.then_some("true"))
}

fn put_header(header: &Element) -> Change {
    Change::DataPut { key: GROUP_KEY.into(), value: header.to_bytes("") }
}

fn group_from_header(header: &Element) -> Group {
    let text = |name| header.attribute(name).map(str::to_owned);
    let (name, version) =
        (text("label").or_else(|| text("name")).unwrap_or_default(), text("version").unwrap_or_default());
    Group {
        name,
        version,
        members: BTreeSet::new(),
        names: Default::default(),
        is_hidden: header.attribute("hidden").is_some(),
    }
}

/// Returns the changes that store an imported group. `label` is the group's name in rosters, and each member may have a roster name too.
///
/// # Errors
/// A name is invalid.
pub fn imported_group_changes(
    name: &str,
    label: Option<&str>,
    is_hidden: bool,
    members: &[(BareJid, String)],
) -> Result<Vec<Change>, &'static str> {
    check_name(name).and(label.map_or(Ok(()), check_name))?;
    let version = hash_name(&format!("{label:?} {is_hidden} {members:?}"));
    let members =
        members.iter().map(|(jid, name)| Change::DataPut { key: member_key(jid), value: name.clone().into() });
    Ok(members.chain([put_header(&header_element(name, label, is_hidden, &version[..12]))]).collect())
}

#[async_trait]
impl GroupSource for Groups {
    async fn groups_of(&self, context: &Context<'_>, account: &BareJid) -> Result<Vec<Arc<Group>>, StoreError> {
        let (domain, mut groups) = (format!("{SUBDOMAIN}.{}", account.domain()), Vec::new());
        for (entity, _) in
            context.store().data_by_account(&domain, &member_key(account), None, GROUPS_PER_ACCOUNT_MAX).await?
        {
            groups.extend(
                self.load(context, &entity)
                    .await?
                    .filter(|group| !group.is_hidden && group.members.contains(account.as_str())),
            );
        }
        Ok(groups)
    }
}

#[async_trait]
impl Hook<Signal> for Groups {
    async fn on(&self, context: &mut Context<'_>, signal: &mut Signal) -> Flow {
        if let Err(error) = self.on_change_signal(context, signal).await {
            tracing::warn!(account = %context.account.jid, ?error, "cannot push a group change; the client gets it at its next login. Check the database");
        }
        Flow::Continue
    }
}

#[async_trait]
impl Service for Groups {
    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>) {
        respond(context, &stanza, Err(Condition::ServiceUnavailable.into()));
    }

    async fn administer(&self, context: &mut Context<'_>, request: &Arc<Envelope>) -> IqAnswer {
        let payload = request
            .payload_element()
            .ok()
            .flatten()
            .filter(|it| it.namespace() == NAMESPACE)
            .ok_or(Condition::BadRequest)?;
        if is_service_itself(&context.account.jid) {
            let mut list = Element::new(NAMESPACE, "list");
            for (_, value) in values_by_account(context, context.account.jid.domain(), GROUP_KEY).await? {
                let header = parse_stored_xml(&value)?;
                list.push(
                    header
                        .attributes()
                        .fold(Element::new(NAMESPACE, "group"), |group, (_, name, value)| group.with(name, value)),
                );
            }
            return Ok(Some(list));
        }
        context.wait_for_fence().await?;
        let request = Request::parse(&payload)?;
        match (&request, self.load(context, &context.account.jid).await?) {
            (Request::Create { name }, None) => self.create(context, name).await,
            (Request::Create { .. }, Some(_)) => {
                Err(stanza_error(Condition::Conflict, "the group exists already".into()))
            }
            (_, None) => Err(Condition::ItemNotFound.into()),
            (Request::Show, Some(group)) => Ok(Some(member_list("group", &group.members))),
            (Request::Add(members), Some(group)) => {
                self.check_additions(context, &group, members).await?;
                self.apply_change(context, &group, &request, members).await
            }
            (Request::Remove(members), Some(group)) => self.apply_change(context, &group, &request, members).await,
            (Request::Delete | Request::Configure { .. }, Some(group)) => {
                self.apply_change(context, &group, &request, &group.members).await
            }
        }
    }

    async fn account_removed(&self, context: &Context<'_>, domain: &str) -> Result<(), AccountError> {
        let account: &Jid = &context.account.jid;
        for (group, _) in values_by_account(context, domain, &member_key(account)).await? {
            context.send_admin_iq(&group, Request::Remove([account.clone()].into()).to_element()).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use vesta_engine::engine::{AdminCommand, AdminError};
    use vesta_engine::testing::World;

    use super::*;
    use crate::transcript::{assert_iq_response, assert_receives, online_users, send_iq, world};

    const ROSTER_QUERY: &str = "<query xmlns='jabber:iq:roster' ver=''/>";

    fn run_group_command(world: &World, verb: &str, names: &[&str]) -> Result<Option<Element>, AdminError> {
        let members: String = names.iter().map(|name| format!("<member jid='{name}@example.com'/>")).collect();
        let group = group_address("example.com", Some("Staff")).expect("an address");
        world.send_admin_iq(
            group.as_str(),
            true,
            &format!("<{verb} xmlns='{NAMESPACE}' name='Staff'>{members}</{verb}>"),
        )
    }

    #[test]
    fn members_see_each_other_immediately_until_removed() {
        let world = world("");
        let [juliet, romeo, other] = online_users(&world, ["juliet", "romeo", "tybalt"]);
        run_group_command(&world, "create", &[]).unwrap();
        run_group_command(&world, "add", &["juliet"]).unwrap();
        run_group_command(&world, "add", &["romeo"]).unwrap();
        assert_receives(&juliet, &["'set' romeo@ 'both' <group>Staff", "<presence romeo@example.com/pc"]);
        assert_receives(&romeo, &["'set' juliet@ 'both'", "<presence juliet@example.com/pc"]);
        romeo.disconnects();
        assert_receives(&juliet, &["unavailable"]);
        let romeo = world.connect("romeo@example.com/pc");
        assert_iq_response(&romeo, "get", "", ROSTER_QUERY, "juliet@ <group>Staff");
        romeo.sends("<presence/>");
        assert_receives(&romeo, &["from='romeo@", "from='juliet@"]);
        assert_receives(&juliet, &["from='romeo@"]);
        run_group_command(&world, "remove", &["romeo"]).unwrap();
        assert_receives(&juliet, &["'remove' romeo@", "unavailable"]);
        assert_receives(&romeo, &["'remove' juliet@", "unavailable"]);
        other.receives_nothing();
        assert!(world.store().roster_items(&world.ensure_account("juliet@example.com")).is_empty());
    }

    #[test]
    fn own_roster_item_is_merged_and_survives_group_deletion() {
        let world = world("");
        let [juliet, _] = online_users(&world, ["juliet", "romeo"]);
        run_group_command(&world, "create", &[]).unwrap();
        run_group_command(&world, "add", &["juliet", "romeo"]).unwrap();
        world.forget_received();
        let set =
            |item: &str| format!("<query xmlns='jabber:iq:roster'><item jid='romeo@example.com' {item}</item></query>");
        assert_iq_response(&juliet, "set", "", &set("subscription='remove'>"), "not-allowed");
        send_iq(&juliet, "set", "", &set("name='Love'><group>Staff</group><group>Mine</group>"));
        world.forget_received();
        assert_iq_response(&juliet, "get", "", ROSTER_QUERY, "'Love' 'both' Staff Mine");
        run_group_command(&world, "delete", &[]).unwrap();
        assert_receives(&juliet, &["'Love' !'both' !Staff Mine", "unavailable"]);
    }

    #[test]
    fn adding_unknown_accounts_or_too_many_members_fails() {
        let world = world("groups.members_max = 2");
        online_users(&world, ["a", "b", "c"]);
        run_group_command(&world, "create", &[]).unwrap();
        let refusal = |names| run_group_command(&world, "add", names).unwrap_err().to_string();
        assert!(refusal(&["a", "nobody"]).contains("nobody@example.com is not an account"));
        assert!(refusal(&["a", "b", "c"]).contains("members_max"));
        run_group_command(&world, "add", &["a", "b"]).unwrap();
        world.administer("a@example.com", AdminCommand::Remove).unwrap();
        assert_eq!(run_group_command(&world, "show", &[]).unwrap().unwrap().children().count(), 1);
    }
}

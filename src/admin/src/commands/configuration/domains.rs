//! Commands that manage virtual hosts and run-time settings.

use std::collections::HashSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::Store;
use vesta_modules::xep0045_muc::administration as rooms;
use vesta_xmpp::BareJid;

use super::tenants;
use crate::command_registry::Role::{Administrator, Viewer};
use crate::command_registry::{Call, Effect, Registry};
use crate::commands::common::{domain_or_empty, require_all_domains};
use crate::error::{Error, ErrorKind, Result, no_domain};
use crate::services::domains::deletion::{self, Progress};
use crate::services::domains::stored_data;
use crate::services::domains::suspension::{HostState, being_deleted};
use crate::services::settings::with_changes;
use crate::state::setting_details::{HIDDEN, is_secret_key, is_url_key};
use crate::state::settings::{DELETING_KEY, HOST_KEY, Setting, Source};
use crate::types::{Domain, Done, Listing, Page, Paging, Prose, Saved, matches};

pub(crate) fn register(registry: &mut Registry) {
    registry.define("domain.list", "GET /domains", Viewer, "Domains. Lists the hosted domains.", list_hosts);
    let text = "Add domain. All nodes serve it within seconds, with a certificate from a local CA or by ACME.";
    registry.define("domain.add", "POST /domains", Administrator, text, add_host);
    let text = "Domain. Shows one hosted domain and where it is configured.";
    registry.define("domain.get", "GET /domains/{name}", Viewer, text, get_host);
    let text =
        "Remove domain. It must have no accounts and no rooms. Its nodes, groups, files and settings are deleted.";
    registry.define("domain.remove", "DELETE /domains/{name}", Administrator, text, remove_host);
    let text = "Settings. A key in the configuration file takes precedence.";
    registry.define("setting.list", "GET /settings", Viewer, text, list_settings);
    let text = "Change. The new value reaches all nodes within seconds.";
    registry.define("setting.set", "PUT /settings/{key}", Administrator, text, set_setting);
    registry
        .define(
            "setting.reset",
            "DELETE /settings/{key}",
            Administrator,
            "Reset. Removes the setting's stored value, so that the inherited or default value applies.",
            reset_setting,
        )
        .effect = Effect::Change;
}

#[derive(Serialize, JsonSchema)]
struct Host {
    name: String,
    source: Source,
    #[schemars(extend("x-column" = false))]
    state: HostState,
    /// Whether its users and services can reach only each other.
    #[schemars(extend("x-column" = false))]
    isolated: bool,
}

impl Host {
    fn new(call: &Call, name: String, source: Source) -> Self {
        Self { state: call.host_state(&name), isolated: tenants::is_isolated(call, &name), name, source }
    }
}

async fn host_rows(call: &Call, names: Vec<String>) -> Result<Vec<Host>> {
    let entries = call.load_setting_entries().await?;
    let added = HashSet::<_>::from_iter(entries.iter().filter(|it| it.key == HOST_KEY).map(|it| &it.scope));
    let host = |name: String| {
        let source = if added.contains(&name) { Source::Database } else { Source::File };
        Host::new(call, name, source)
    };
    Ok(names.into_iter().map(host).collect())
}

async fn list_hosts(call: Call, listing: Listing) -> Result<Page<Host>> {
    listing.searched_page(host_rows(&call, call.hosts()).await?, |host| host.name.clone())
}

async fn get_host(call: Call, OneHost { name }: OneHost) -> Result<Host> {
    call.require_host(name.as_str())?;
    host_rows(&call, vec![name.to_string()]).await?.pop().ok_or_else(|| no_domain(&name))
}

/// Its field is not called `domain`, because a domain's own administrator may not run these commands.
#[derive(Deserialize, JsonSchema)]
pub(super) struct OneHost {
    /// The name of the hosted domain.
    pub(super) name: Domain,
}

#[derive(Deserialize, JsonSchema)]
struct NewHost {
    /// The name of the hosted domain.
    name: Domain,
    /// Takes over the nodes, rooms and settings that a removed domain of this name has left.
    #[serde(default)]
    keep_data: bool,
}

async fn add_host(call: Call, NewHost { name, keep_data }: NewHost) -> Result<Saved<Host>> {
    require_not_being_deleted(&call, name.as_str()).await?;
    if let Some(host) = call.host_of(name.as_str()) {
        return Err(failure!(Conflict, "domain-exists", "{name} is served already, by {host}", name, host).at("name"));
    }
    // A host is added by storing a row with `HOST_KEY` and an empty value.
    check_data_ownership(&call, name.as_str(), &[(HOST_KEY, Some(""))]).await?;
    // Only a domain without accounts could be removed. So accounts come from an import or from a host that moves out
    // of the configuration file, and the data is theirs.
    let has_accounts = call.store.has_users(name.as_str()).await?;
    if !keep_data && !has_accounts {
        if stored_data::exists(&call, name.as_str()).await? {
            let remedy = "delete it with `vesta ctl domain delete`, or take it over with --keep-data";
            return Err(failure!(Conflict, "domain-has-data", "{name} has stored data; {remedy}", name).at("name"));
        }
        // An earlier release has kept the statistics and audit entries of a removed domain.
        deletion::delete_records(&call, name.as_str()).await?;
    }
    call.put_entry(name.as_str(), HOST_KEY, Some("")).await?;
    let host = Host::new(&call, name.to_string(), Source::Database);
    Ok(Saved::new(notice!("domain-added", "Added {name}.", name), host))
}

/// Fails if the domain, or the host whose service has that name, is being deleted.
async fn require_not_being_deleted(call: &Call, name: &str) -> Result<()> {
    let host = call.host_of(name).unwrap_or_else(|| name.to_owned());
    let entries = call.load_setting_entries().await?;
    if entries.iter().any(|entry| entry.key == DELETING_KEY && entry.scope == host) {
        return Err(being_deleted(&host).at("name"));
    }
    Ok(())
}

/// Fails if writing or deleting these settings rows would give a virtual host the stored data of another host (threat
/// T63). Data whose owner is unknown, because its host or service was removed, can be claimed by an administrator of
/// all domains.
pub(crate) async fn check_data_ownership(call: &Call, scope: &str, changes: &[(&str, Option<&str>)]) -> Result<()> {
    let entries = call.load_setting_entries().await?;
    // If the stored settings are invalid, it is unknown which host owns each domain's data. Allow the change, so that
    // the settings can be corrected.
    let Ok(before) = call.configuration.data_owners(&entries) else { return Ok(()) };
    let changed_entries = with_changes(&entries, scope, changes);
    let after = call.configuration.data_owners(&changed_entries).map_err(|cause| ErrorKind::Invalid.because(cause))?;
    let is_unrestricted = call.caller.grant.domain.is_none();
    for (domain, host) in after {
        let cause = match before.get(&domain) {
            Some(owner) if *owner == host => continue,
            Some(owner) => notice!(
                "domain-has-foreign-data",
                "{domain} holds data of {owner}, so it cannot be assigned to {host}",
                domain,
                owner,
                host
            ),
            None if is_unrestricted => continue,
            None => notice!(
                "domain-has-old-data",
                "{domain} has stored data of an earlier service; ask an administrator of all domains",
                domain
            ),
        };
        // The change of owner matters only if the domain has at least one account or entity.
        let has_data = !call.store.accounts(&domain, None, 1).await?.is_empty();
        if has_data {
            let error = ErrorKind::Conflict.because(cause);
            let adds_or_removes_host = matches!(changes, [(HOST_KEY, _)]);
            return Err(if adds_or_removes_host { error.at("name") } else { error });
        }
    }
    Ok(())
}

/// Fails for a host of the configuration file, which the server cannot edit.
pub(super) fn require_not_in_file(call: &Call, name: &str) -> Result<()> {
    let no_entries = [];
    let file_owners = call.configuration.data_owners(&no_entries).map_err(|cause| ErrorKind::Invalid.because(cause))?;
    if file_owners.get(name).is_some_and(|owner| owner == name) {
        return Err(failure!(Conflict, "domain-in-file", "{name} is in the configuration file; remove it there", name));
    }
    Ok(())
}

/// Fails if the host has an account or a room, even in a service that is disabled or was removed from its settings.
async fn require_unused(call: &Call, name: &str) -> Result<()> {
    let server = call.admin.unrestricted_module_call();
    let room_services = rooms::claimed_domains(&call.router.engine(), name);
    for domain in stored_data::domains_of(call, name).await? {
        let Ok(address) = BareJid::parse(&domain) else { continue };
        let is_checked =
            domain == name || room_services.contains(&domain) || rooms::room_count(&server, &address).await? > 0;
        if !is_checked {
            continue;
        }
        // A room service's own record holds only its defaults, and does not count. Two records suffice to find another.
        let records = call.store.accounts(domain.as_str(), None, 2).await?;
        if let Some(example) = records.iter().map(|record| &record.account).find(|it| it.as_str() != domain) {
            let cause =
                notice!("domain-in-use", "{name} still has accounts or rooms, such as {example}", name, example);
            return Err(ErrorKind::Conflict.because(cause));
        }
    }
    Ok(())
}

async fn remove_host(call: Call, OneHost { name }: OneHost) -> Result<Done> {
    call.require_host(name.as_str())?;
    require_not_in_file(&call, name.as_str())?;
    require_unused(&call, name.as_str()).await?;
    // The deletion would remove the defaults too, but only once all routers are upgraded.
    let server = call.admin.unrestricted_module_call();
    for service in rooms::services(&server, name.as_str())? {
        rooms::remove_defaults(&server, &service).await?;
    }
    match tenants::run_deletion(&call, &name).await? {
        Progress::Complete => done!("domain-removed", "Removed {name}.", name),
        Progress::Unfinished => tenants::deletion_continues(&name),
    }
}

pub(crate) async fn describe_settings(call: &Call, domain: &Option<Domain>) -> Result<Vec<Setting>> {
    if let Some(domain) = domain {
        call.require_host(domain.as_str())?;
    }
    let domain = domain.as_ref().map(|domain| domain.as_str());
    let described = call.settings_with(&call.load_setting_entries().await?, domain);
    // If the stored settings are invalid, list the keys as if nothing were stored, so that the invalid settings can
    // still be reset.
    described.or_else(|_| call.settings_with(&[], domain))
}

#[derive(Deserialize, JsonSchema)]
struct SettingSearch {
    /// The settings of this domain, instead of those for all.
    domain: Option<Domain>,
    /// Text to look for in the key or its description.
    search: Option<String>,
    #[serde(flatten)]
    paging: Paging,
}

async fn list_settings(call: Call, SettingSearch { domain, search, paging }: SettingSearch) -> Result<Page<Setting>> {
    let all = describe_settings(&call, &domain).await?.into_iter();
    let found = all.filter(|it| matches(search.as_deref(), &format!("{} {}", it.key, it.description)));
    Ok(paging.sort_and_page(found, |it| it.key.clone()))
}

/// Checks and stores a setting's new value, or resets the setting if `value` is `None`.
pub(crate) async fn change_setting(call: &Call, domain: &Option<Domain>, key: &str, value: Option<&str>) -> Result<()> {
    let settings = describe_settings(call, domain).await?;
    check_setting_change(call, find_setting(&settings, key)?, value)?;
    check_data_ownership(call, domain_or_empty(domain), &[(key, value)]).await?;
    call.put_entry(domain_or_empty(domain), key, value).await?;
    // A value that is out of bounds is only logged, because release 0.1.1 accepts it.
    if let Some(value) = value
        && let Err(cause) = call.configuration.check_bounds(key, value)
    {
        tracing::warn!(%key, %cause, "a setting may not work as written; correct it");
    }
    Ok(())
}

pub(crate) fn find_setting<'a>(settings: &'a [Setting], key: &str) -> Result<&'a Setting> {
    let setting = settings.iter().find(|setting| setting.key == key);
    setting
        .ok_or_else(|| not_found!("setting-not-found", "there is no setting {key:?} that can change at run time", key))
}

pub(crate) fn set_in_file(key: &str) -> Error {
    failure!(Conflict, "setting-in-file", "{key} is set in the configuration file, which takes precedence", key).at(key)
}

fn list_items(list: &str) -> impl Iterator<Item = &str> {
    list.split([',', '\n']).map(str::trim).filter(|item| !item.is_empty())
}

/// Fails unless the caller may give the setting this value, or reset it if `value` is `None`.
pub(crate) fn check_setting_change(call: &Call, setting: &Setting, value: Option<&str>) -> Result<()> {
    let key = setting.key.as_str();
    if key.starts_with("authentication.") || key.starts_with(tenants::ISOLATION_PREFIX) {
        require_all_domains(call)?;
    }
    let new_text = value.unwrap_or_default();
    if key.ends_with(".administrators") || key.ends_with(".notify") {
        check_listed_accounts(call, setting, new_text)?;
    }
    if key == rooms::ADDITIONAL_SERVICES_SETTING {
        check_room_services(setting, new_text)?;
    }
    if setting.source == Source::File && value.is_some() {
        return Err(set_in_file(key));
    }
    if value.is_some_and(|it| it.contains(HIDDEN)) && (is_secret_key(key) || is_url_key(key)) {
        return Err(invalid!("setting-part-hidden", "the hidden part of the value must be entered again").at(key));
    }
    Ok(())
}

/// Fails if a caller who is limited to one domain adds another host's account to a list of accounts. An account in an
/// `.administrators` or `.notify` setting is shielded from its own domain's administrators, so another domain's
/// administrator must not add it there.
fn check_listed_accounts(call: &Call, setting: &Setting, list: &str) -> Result<()> {
    let Some(domain) = &call.caller.grant.domain else { return Ok(()) };
    let key = setting.key.as_str();
    let is_separator = |it: char| it.is_whitespace() || ",[]\"'".contains(it);
    for account in list.split(is_separator).filter_map(|it| BareJid::parse(it).ok()) {
        let is_of_other_host = account.domain() != domain && call.require_host(account.domain()).is_ok();
        let is_already_listed = || setting.value.split(", ").any(|known| known == account.as_str());
        if is_of_other_host && !is_already_listed() {
            let text = format!("your role is limited to {domain}, so you cannot give rights to {account}");
            return Err(failure!(Forbidden, "setting-grants-foreign-rights", "{text}", domain, account).at(key));
        }
    }
    Ok(())
}

/// Fails if the new list of additional room services has an invalid subdomain, or too many.
fn check_room_services(setting: &Setting, subdomains: &str) -> Result<()> {
    let key = setting.key.as_str();
    // Only the subdomain's syntax is checked, so any domain will do.
    let any_domain = "host";
    for name in list_items(subdomains) {
        super::room_services::address(any_domain, name).map_err(|error| error.at(key))?;
    }
    // A list that already exceeds the limit, as after an import, may keep its length or shrink.
    let count = rooms::ADDITIONAL_SERVICES_MAX;
    if list_items(subdomains).count() > count.max(list_items(&setting.value).count()) {
        return Err(invalid!("room-service-limit", "a domain can have {count} additional room services", count).at(key));
    }
    Ok(())
}

#[derive(Deserialize, JsonSchema)]
struct OneSetting {
    /// The setting's key.
    key: String,
    /// Only for this domain.
    domain: Option<Domain>,
}

#[derive(Deserialize, JsonSchema)]
struct NewValue {
    #[serde(flatten)]
    target: OneSetting,
    /// The new value. Separate a list by commas.
    value: Prose,
}

async fn set_setting(call: Call, NewValue { target, value }: NewValue) -> Result<Done> {
    change_setting(&call, &target.domain, &target.key, Some(&value)).await?;
    if let Some(table) = call.waiting_table_of(&target.key) {
        return done!("setting-waits", "Saved. {table} takes effect once the upgrade is finalized.", table);
    }
    done!("setting-changed", "Changed {key}.", key = target.key)
}

async fn reset_setting(call: Call, OneSetting { key, domain }: OneSetting) -> Result<Done> {
    change_setting(&call, &domain, &key, None).await?;
    done!("setting-cleared", "Reset {key}.", key)
}

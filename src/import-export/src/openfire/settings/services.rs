//! Who may create and administer rooms and pubsub nodes. Vesta's room services share their settings, so the strictest
//! service decides.

use std::collections::{BTreeMap, BTreeSet};

use vesta_xmpp::{BareJid, Jid};

use super::limit::Limit;
use super::plan::Plan;
use super::{ldap, leftovers, room_defaults};
use crate::Result;
use crate::openfire::group_tables::{Groups, find_group, group_name};
use crate::openfire::properties::Properties;
use crate::openfire::{Context, Import};

const CREATORS: &str = "room creators";
const ADMINISTRATORS: &str = "room service administrators";
const PUBSUB_ADMINISTRATORS: &str = "pubsub administrators";
/// The first schema of Openfire 4.6, which reversed the meaning of `xmpp.pubsub.create.anyone`.
const SCHEMA_OF_4_6: i64 = 31;

/// One of Openfire's room services.
struct Service {
    subdomain: String,
    properties: Properties,
}

impl Service {
    /// In spite of its name, `create.anyone` is true if creation is restricted.
    fn has_creator_list(&self) -> bool {
        let admits_local_users = self.properties.is_enabled("create.all-registered", false);
        self.properties.is_enabled("create.anyone", false) && !admits_local_users
    }

    /// The addresses in the properties named by `lists`, in lower case.
    fn addresses(&self, lists: &[&str]) -> BTreeSet<String> {
        lists.iter().flat_map(|name| self.properties.list(name)).map(str::to_lowercase).collect()
    }
}

fn read_services(import: &mut Import<'_>) -> Result<Vec<Service>> {
    let mut services = BTreeMap::new();
    import.for_each_row("ofmucservice", "room services", &["subdomain"], |_, row| {
        // The import of rooms reports an invalid subdomain.
        if let Ok(subdomain) = vesta_xmpp::jid::prepare_domain(row.text("subdomain")) {
            services.insert(
                row.number("serviceid"),
                Service { subdomain: subdomain.into(), properties: Properties::default() },
            );
        }
        Ok(())
    })?;
    import.for_each_row("ofmucserviceprop", "room service properties", &["name"], |_, row| {
        // The properties of a deleted service have no effect in Openfire either.
        if let Some(service) = services.get_mut(&row.number("serviceid")) {
            service.properties.insert(row.text("name"), row.text("propvalue"));
        }
        Ok(())
    })?;
    Ok(services.into_values().collect())
}

/// The subdomains of the room services that Openfire has switched off. Their rooms are imported, but not served.
pub(in crate::openfire) fn disabled_room_services(import: &mut Import<'_>) -> Result<Vec<String>> {
    let default = import.context.is_enabled("xmpp.muc.enabled", true);
    let disabled = read_services(import)?.into_iter().filter(|it| !it.properties.is_enabled("enabled", default));
    Ok(disabled.map(|it| it.subdomain).collect())
}

pub(super) fn configure_rooms(
    plan: &mut Plan<'_>,
    import: &mut Import<'_>,
    subdomains: &[String],
    groups: &Groups,
) -> Result<()> {
    let services = read_services(import)?;
    let context = &mut import.context;
    let default = context.is_enabled("xmpp.muc.enabled", true);
    let disabled = services.iter().filter(|it| !it.properties.is_enabled("enabled", default));
    let disabled = Vec::from_iter(disabled.map(|it| &it.subdomain));
    configure_subdomains(plan, context, subdomains, &disabled);
    configure_creators(plan, context, &services, groups);
    configure_administrators(plan, context, &services);
    for Service { subdomain, properties } in &services {
        room_defaults::import(plan, context.importer, subdomain, properties)?;
        leftovers::report(plan, properties, &leftovers::ROOM_SERVICE, &format!("{subdomain}: "));
    }
    Ok(())
}

/// Sets the subdomains of the enabled room services, and reports the disabled ones.
fn configure_subdomains(plan: &mut Plan<'_>, context: &Context<'_>, all: &[String], disabled: &[&String]) {
    let enabled = Vec::from_iter(all.iter().filter(|it| !disabled.contains(it)).cloned());
    if let [main, others @ ..] = enabled.as_slice() {
        plan.set("modules.muc.subdomain", main.as_str());
        if !others.is_empty() {
            plan.set("modules.muc.additional_services", others.to_vec());
        }
    } else if !disabled.is_empty() {
        plan.restrict("modules.muc.enabled", Limit::OFF, "xmpp.muc.enabled");
    }
    let host = context.importer.options.hosts.get(&context.domain);
    for subdomain in disabled {
        let subject = format!("{subdomain}: enabled");
        if !enabled.is_empty() && host.is_some_and(|host| host.muc_subdomains.contains(subdomain)) {
            plan.not_in_force(subject, "Vesta already serves this subdomain; remove it from [modules.muc]");
        } else {
            let reason = "the service stays off; to open its rooms, add it to modules.muc.additional_services";
            plan.changed(subject, reason);
        }
    }
}

/// Limits room creation to those who may create rooms at every service that restricts it.
fn configure_creators(plan: &mut Plan<'_>, context: &Context<'_>, services: &[Service], groups: &Groups) {
    let restricted = Vec::from_iter(services.iter().filter(|it| it.has_creator_list()));
    let current = plan.current("modules.muc.creation");
    if restricted.is_empty() {
        if current == Some("anyone".into())
            && services.iter().any(|it| it.properties.is_enabled("create.anyone", false))
        {
            plan.restrict("modules.muc.creation", Limit::Exactly("local".into()), "create.all-registered");
        }
        return;
    }
    plan.restrict("modules.muc.creation", Limit::Exactly("nobody".into()), "create.anyone");
    if restricted.len() < services.len() {
        plan.changed("create.anyone", "one service's limit on room creation now applies to all room services");
    }
    let lists = restricted.iter().map(|it| it.addresses(&["create.jid", "sysadmin.jid"]));
    let addresses = common_addresses(plan, CREATORS, lists.collect());
    let Creators { accounts, group_names } = resolve_creators(plan, context, groups, addresses);
    let are_local = accounts.iter().all(|it| it.ends_with(&format!("@{}", context.domain)));
    // The lists must not widen access to the existing installation.
    let could_create_before = current != Some("nobody".into());
    let is_safe = could_create_before && (are_local || plan.is_domain_new);
    plan.grant("modules.muc.creators", accounts, is_safe, "create.jid");
    plan.grant("modules.muc.creator_groups", group_names, is_safe, "create.jid");
}

/// The accounts and groups that may create rooms.
#[derive(Default)]
struct Creators {
    accounts: Vec<String>,
    group_names: Vec<String>,
}

/// Finds the imported account or group for each address. The other addresses are reported.
fn resolve_creators(plan: &mut Plan<'_>, context: &Context<'_>, groups: &Groups, addresses: Vec<String>) -> Creators {
    let mut creators = Creators::default();
    for address in addresses {
        let Some(name) = group_name(&address) else {
            creators.accounts.extend(account(plan, context, CREATORS, &address));
            continue;
        };
        match find_group(groups, &name).and_then(|(_, group)| group.imported_name.clone()) {
            Some(imported_name) => creators.group_names.push(imported_name),
            None => {
                let reason = "the group is not imported; add it to modules.muc.creator_groups once it exists";
                plan.report.record_skipped(CREATORS, describe(&address), reason);
            }
        }
    }
    creators
}

/// Carries over the accounts that administer every room service.
fn configure_administrators(plan: &mut Plan<'_>, context: &Context<'_>, services: &[Service]) {
    let lists = services.iter().map(|it| it.addresses(&["sysadmin.jid"])).collect();
    // `count` reads the property of every service, so that none of them is reported as unknown.
    let strict_services =
        services.iter().filter(|it| it.properties.is_enabled("sysadmin.requires.room.passwords", false)).count();
    let mut accounts = Vec::new();
    for address in common_addresses(plan, ADMINISTRATORS, lists) {
        if strict_services > 0 || group_name(&address).is_some() {
            let reason = "list their accounts in modules.muc.administrators, which applies to all room services";
            plan.report.record_skipped(ADMINISTRATORS, describe(&address), reason);
        } else {
            accounts.extend(account(plan, context, ADMINISTRATORS, &address));
        }
    }
    report_handovers(plan, context, ADMINISTRATORS, &accounts);
    plan.grant("modules.muc.administrators", accounts, plan.is_domain_new, "sysadmin.jid");
}

/// Reports the imported accounts whose LDAP login will fail, because such a login does not take over an existing
/// account that has a privilege.
fn report_handovers(plan: &mut Plan<'_>, context: &Context<'_>, kind: &'static str, accounts: &[String]) {
    if !ldap::password_classes(&context.properties).contains(&ldap::AUTH_CLASS) {
        return;
    }
    let reason = "with this right, their LDAP login fails until you run `vesta ctl user set-provider ACCOUNT ldap`";
    for account in accounts {
        if Jid::parse(account).is_ok_and(|jid| context.importer.is_importing(&jid.to_bare())) {
            plan.report.record_changed(kind, account, reason);
        }
    }
}

/// The addresses that are in every service's list. The others are reported.
fn common_addresses(plan: &mut Plan<'_>, kind: &'static str, lists: Vec<BTreeSet<String>>) -> Vec<String> {
    let all = BTreeSet::from_iter(lists.iter().flatten().cloned());
    let (common, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| lists.iter().all(|list| list.contains(it)));
    for address in others {
        let reason = "they had this right at only some room services, but [modules.muc] applies to all; list them there if that is right";
        plan.report.record_skipped(kind, describe(&address), reason);
    }
    common
}

/// An address as the report shows it. Openfire encodes a group as an address.
fn describe(address: &str) -> String {
    group_name(address).map_or_else(|| address.into(), |name| format!("the group {name}"))
}

/// The account that gets the right which Openfire gave to `address`. A local name that is not imported gets no right
/// and is reported, because the name may belong to somebody else, now or later.
fn account(plan: &mut Plan<'_>, context: &Context<'_>, kind: &'static str, address: &str) -> Option<String> {
    let is_same_person = |jid: &BareJid| {
        context.importer.is_importing(jid) || (context.has_external_users() && !context.importer.is_known(jid))
    };
    let jid = match address.split_once('@') {
        Some((name, domain)) if domain == context.domain => context.account_jid(name).ok(),
        _ => Jid::parse(address).ok().map(|jid| jid.to_bare()),
    };
    if let Some(jid) = jid
        && jid.local().is_some()
        && (jid.domain() != context.domain || is_same_person(&jid))
    {
        return Some(jid.to_string());
    }
    plan.report.record_skipped(kind, address, "their account is not imported");
    None
}

pub(super) fn configure_pubsub(plan: &mut Plan<'_>, context: &Context<'_>) {
    const ANYONE: &str = "xmpp.pubsub.create.anyone";
    // Openfire makes the members of both lists administrators of the service.
    const LISTS: [&str; 2] = ["xmpp.pubsub.sysadmin.jid", "xmpp.pubsub.create.jid"];
    if let Some(value) = context.property(ANYONE) {
        let open_value = plan.schema_version.map(|version| if version < SCHEMA_OF_4_6 { "false" } else { "true" });
        if open_value.is_none() {
            let reason =
                "its meaning depends on Openfire's version, and ofVersion is missing; check modules.pubsub.creation";
            plan.changed(ANYONE, reason);
        }
        let anyone_may_create = open_value.is_some_and(|open| value.eq_ignore_ascii_case(open));
        if !anyone_may_create {
            plan.restrict("modules.pubsub.creation", Limit::Exactly("nobody".into()), ANYONE);
        }
    }
    let addresses = BTreeSet::from_iter(LISTS.into_iter().flat_map(|name| context.properties.list(name)));
    let accounts =
        Vec::from_iter(addresses.into_iter().filter_map(|it| account(plan, context, PUBSUB_ADMINISTRATORS, it)));
    report_handovers(plan, context, PUBSUB_ADMINISTRATORS, &accounts);
    plan.grant("modules.pubsub.administrators", accounts, plan.is_domain_new, &LISTS.join(", "));
}

//! Maps Openfire's settings for federation and for external components.

use toml::Table;
use vesta_xmpp::jid::prepare_domain;

use super::limit::{Limit, entries_of};
use super::listeners::{Listener, needs_certificate, needs_tls};
use super::plan::Plan;
use crate::Result;
use crate::openfire::properties::Properties;
use crate::openfire::tables::Row;
use crate::openfire::{Context, Import, RowResult};

const STARTTLS_SERVERS: Listener =
    Listener::new("federation.starttls", "xmpp.server.socket.active", "xmpp.server.socket.port", 5269);
const DIRECT_TLS_SERVERS: Listener =
    Listener::new("federation.direct_tls", "xmpp.server.socket.ssl.active", "xmpp.server.socket.ssl.port", 5270);
const SERVERS: [Listener; 2] = [STARTTLS_SERVERS, DIRECT_TLS_SERVERS];
const COMPONENTS: Listener =
    Listener::new("components.listen", "xmpp.component.socket.active", "xmpp.component.socket.port", 5275);
const TLS_COMPONENTS: Listener =
    Listener::new("components.direct_tls", "xmpp.component.ssl.active", "xmpp.component.ssl.port", 5276);
const PERMISSION: &str = "xmpp.server.permission";
/// From Openfire 4.0 on, the component listeners are open by default.
const SCHEMA_OF_4_0: i64 = 22;
/// From Openfire 4.8 on, an entry covers its subdomains. 4.7 has the same schema, so only a later one proves that.
const SCHEMA_OF_4_8: i64 = 34;

/// The domains in the table `ofRemoteServerConf`.
#[derive(Default)]
struct RemoteServers {
    allowed: Vec<String>,
    blocked: Vec<String>,
}

fn is_subdomain(domain: &str, parent: &str) -> bool {
    domain.strip_suffix(parent).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

/// Configures the server listeners, and the lists of allowed and blocked servers.
pub(super) fn configure_federation(plan: &mut Plan<'_>, import: &mut Import<'_>) -> Result<()> {
    let RemoteServers { allowed, mut blocked } = read_remote_servers(import)?;
    let properties = &import.context.properties;
    let has_allow_list = properties.get(PERMISSION).is_some_and(|it| it.eq_ignore_ascii_case("whitelist"));
    let is_recursive_by_default = plan.schema_version.is_none_or(|it| it > SCHEMA_OF_4_8);
    let is_recursive = properties.is_enabled("xmpp.server.permission-apply-recursive", is_recursive_by_default);
    let is_on = configure_server_streams(plan, properties);
    // If federation is off in Openfire but on in Vesta, an allow list of only this domain closes it. If it is off in
    // both, such a list would only obstruct an operator who turns federation on later.
    let must_close = !is_on && is_federation_on_in_vesta(plan);
    if !is_on && !must_close {
        plan.needs_file("no listeners in [federation]", STARTTLS_SERVERS.switch);
    }
    if has_allow_list {
        // In Vesta, a blocked parent would override an allowed subdomain.
        blocked.retain(|domain| allowed.iter().any(|parent| is_subdomain(domain, parent)));
    }
    for domain in &allowed {
        if must_close {
            let reason = "federation is off; add them to federation.allow when you turn it on";
            plan.report.record_skipped("remote servers", domain, reason);
        } else if blocked.iter().any(|parent| is_subdomain(domain, parent)) {
            let reason = "blocked, because an entry of federation.deny covers all its subdomains";
            plan.report.record_changed("remote servers", domain, reason);
        } else if has_allow_list && !is_recursive {
            let reason = "federation.allow also admits its subdomains; list unwanted ones in federation.deny";
            plan.not_in_force(domain, reason);
        }
    }
    if has_allow_list || must_close {
        restrict_to_allowed(plan, &import.context, allowed, must_close);
    }
    if !blocked.is_empty() {
        deny_blocked(plan, blocked);
    }
    Ok(())
}

/// Limits federation to the `allowed` servers, or to no other server if `must_close` is set.
fn restrict_to_allowed(plan: &mut Plan<'_>, context: &Context<'_>, mut allowed: Vec<String>, must_close: bool) {
    let property = if must_close { STARTTLS_SERVERS.switch } else { PERMISSION };
    // An empty list would allow every domain.
    if allowed.is_empty() || must_close {
        let key = if plan.has_other_domains { "modules.access_lists.allowed" } else { "federation.allow" };
        plan.changed(property, &format!("no other server is reachable until you add it to {key}"));
        allowed = vec![plan.domain.clone()];
    }
    plan.restrict("federation.allow", Limit::AllowOnly(allowed.clone(), is_subdomain), property);
    if plan.has_other_domains {
        allowed.extend(context.importer.options.hosts.keys().cloned());
        plan.restrict("modules.access_lists.allowed", Limit::AllowOnly(allowed, is_subdomain), property);
    }
}

/// Adds the `blocked` servers to Vesta's block lists.
fn deny_blocked(plan: &mut Plan<'_>, mut blocked: Vec<String>) {
    plan.restrict("federation.deny", Limit::Block(blocked.clone()), PERMISSION);
    if plan.has_other_domains {
        // This list also applies within the domain, where an entry that covers the domain would block every message.
        blocked.retain(|parent| !is_subdomain(&plan.domain, parent));
        plan.restrict("modules.access_lists.blocked", Limit::Block(blocked), PERMISSION);
    }
}

fn is_federation_on_in_vesta(plan: &Plan<'_>) -> bool {
    SERVERS.iter().filter_map(|listener| plan.current(listener.key)).any(|addresses| !entries_of(&addresses).is_empty())
}

/// Configures the server listeners and dialback. Returns whether federation is on in Openfire.
fn configure_server_streams(plan: &mut Plan<'_>, properties: &Properties) -> bool {
    const DIALBACK: &str = "xmpp.server.dialback.enabled";
    const CERTIFICATES: &str = "xmpp.server.cert.policy";
    let [starttls, direct_tls] = SERVERS.map(|listener| listener.open_port(properties).is_some());
    // Older versions have only the first switch, so the second one's default must not turn federation on.
    let is_on = starttls || (direct_tls && properties.get(DIRECT_TLS_SERVERS.switch).is_some());
    if is_on {
        for listener in SERVERS {
            listener.configure(plan, properties);
        }
        plan.set("federation.dialback", true);
    }
    let allows_dialback = properties.is_enabled(DIALBACK, true);
    if needs_certificate(properties, CERTIFICATES) || !allows_dialback {
        plan.restrict("federation.dialback", Limit::OFF, if allows_dialback { CERTIFICATES } else { DIALBACK });
    }
    is_on
}

fn read_remote_servers(import: &mut Import<'_>) -> Result<RemoteServers> {
    let mut servers = RemoteServers::default();
    import.for_each_row("ofremoteserverconf", "remote servers", &["xmppdomain"], |context, row| {
        let domain =
            prepare_domain(row.text("xmppdomain").trim()).map_err(|error| format!("invalid domain: {error}"))?;
        if row.text("permission").trim() != "allowed" {
            servers.blocked.push(domain.into());
            return Ok(());
        }
        if !matches!(row.number("remoteport"), None | Some(0 | 5269)) {
            let reason = "its port is not kept; add it to federation.routes";
            context.importer.report.record_changed("remote servers", &domain, reason);
        }
        servers.allowed.push(domain.into());
        Ok(())
    })?;
    Ok(servers)
}

/// Configures the component listeners, and lists the allowed components with their secrets.
pub(super) fn configure_components(
    plan: &mut Plan<'_>,
    import: &mut Import<'_>,
    room_services: &[String],
) -> Result<()> {
    let has_entries = import.tables.count("ofextcomponentconf")? > 0;
    let is_open = configure_component_listeners(plan, &import.context.properties, has_entries);
    let mut taken =
        Vec::from_iter(room_services.iter().cloned().chain(["pubsub", "upload", "proxy"].map(String::from)));
    let mut components = Vec::new();
    import.for_each_row("ofextcomponentconf", "components", &["subdomain"], |context, row| {
        if row.text("permission").trim() != "allowed" {
            return Ok(());
        }
        if !is_open {
            return Err("no component listener is open; set components.listen and components.external".into());
        }
        let subdomain = component_subdomain(row, &taken)?;
        let secret = row
            .get("secret")
            .or_else(|| context.properties.exact("xmpp.component.defaultSecret"))
            .ok_or("it has no secret")?;
        let domain = format!("{subdomain}.{}", context.domain);
        components.push(Table::from_iter([("domain".into(), domain.into()), ("secret".into(), secret.into())]));
        taken.push(subdomain);
        Ok(())
    })?;
    if is_open {
        plan.note("Each external component needs an entry in components.external; there is no default secret.");
        plan.set("components.external", components);
    }
    Ok(())
}

/// The subdomain of the component in `row`. Fails for a wildcard, and for a subdomain that is invalid or `taken`.
fn component_subdomain(row: &Row<'_>, taken: &[String]) -> RowResult<String> {
    if row.flag("wildcard") {
        return Err("Vesta has no wildcards; list each domain in components.external".into());
    }
    let subdomain: String =
        prepare_domain(row.text("subdomain")).map_err(|error| format!("invalid domain: {error}"))?.into();
    if taken.contains(&subdomain) {
        let reason = "a service of Vesta has this subdomain; disable it, and add the component to components.external";
        return Err(reason.into());
    }
    Ok(subdomain)
}

/// Opens the component listeners that Vesta can secure as Openfire does. Returns whether a listener is open.
fn configure_component_listeners(plan: &mut Plan<'_>, properties: &Properties, has_entries: bool) -> bool {
    const CERTIFICATES: &str = "xmpp.component.cert.policy";
    const TLS: &str = "xmpp.component.tls.policy";
    let is_open_by_default = has_entries && plan.schema_version.is_some_and(|version| version >= SCHEMA_OF_4_0);
    let mut has_plain = properties.is_enabled(COMPONENTS.switch, is_open_by_default);
    let has_tls = properties.is_enabled(TLS_COMPONENTS.switch, is_open_by_default);
    if needs_certificate(properties, CERTIFICATES) {
        plan.changed(CERTIFICATES, "Vesta cannot demand certificates of components, so their listeners are closed");
        return false;
    }
    if needs_tls(properties, TLS) && has_plain {
        plan.changed(TLS, "Vesta has no STARTTLS for components, so that port is closed; use components.direct_tls");
        has_plain = false;
    }
    let is_plain_open = has_plain && COMPONENTS.configure(plan, properties);
    let is_tls_open = has_tls && TLS_COMPONENTS.configure(plan, properties);
    is_plain_open || is_tls_open
}

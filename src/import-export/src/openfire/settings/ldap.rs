//! Maps Openfire's LDAP properties to `[authentication.ldap]`: the directory's servers, filters and groups.

use toml::Value;

use super::limit::entries_of;
use super::plan::Plan;
use crate::openfire::group_tables::{Groups, Origin};
use crate::openfire::properties::{Properties, matches_any};

pub(super) const AUTH_CLASS: &str = "LdapAuthProvider";
const MATCHES_NOTHING: &str = "(!(objectClass=*))";
/// The version of the database schema in Openfire 4.5.
const SCHEMA_OF_4_5: i64 = 30;

type Convert = fn(&str) -> Value;

/// Each property, its key in `[authentication.ldap]`, and the conversion of its value.
const KEYS: [(&str, &str, Convert); 6] = [
    ("ldap.baseDN", "base_dn", unquote_dn),
    ("ldap.adminDN", "bind_dn", unquote_dn),
    ("ldap.usernameField", "username_attribute", |text| text.into()),
    ("ldap.usernameSuffix", "username_suffix", |text| text.into()),
    ("ldap.nameField", "vcard.name", |text| vec![text].into()),
    ("ldap.emailField", "vcard.email", |text| vec![text].into()),
];

/// The short names of the classes that check passwords, in the order in which Openfire asks them.
pub(super) fn password_classes(properties: &Properties) -> Vec<&str> {
    let class = |name: &str| properties.get(name)?.rsplit('.').next();
    match class("provider.auth.className").unwrap_or("DefaultAuthProvider") {
        "HybridAuthProvider" => {
            let [primary, secondary, tertiary] = ["primary", "secondary", "tertiary"]
                .map(|rank| class(&format!("hybridAuthProvider.{rank}Provider.className")));
            [primary.or(Some("DefaultAuthProvider")), secondary, tertiary].into_iter().flatten().collect()
        }
        single => vec![single],
    }
}

/// Writes `[authentication.ldap]`, and returns whether the provider can be enabled with it.
pub(super) fn configure(plan: &mut Plan<'_>, properties: &Properties) -> bool {
    configure_servers(plan, properties);
    for (property, key, convert) in KEYS {
        if let Some(value) = properties.get(property) {
            plan.set(&format!("authentication.ldap.{key}"), convert(value));
        }
    }
    if let Some(password) = properties.exact("ldap.adminPassword") {
        plan.set("authentication.ldap.bind_password", password);
    }
    plan.set("authentication.ldap.user_filter", "(objectClass=*)");
    configure_filter(plan, properties, "ldap.searchFilter", "authentication.ldap.user_filter");
    configure_filter(plan, properties, "ldap.groupSearchFilter", "authentication.ldap.group_filter");
    let already_uses_ldap =
        plan.current("authentication.providers").is_some_and(|it| entries_of(&it).contains(&"ldap".into()));
    if already_uses_ldap {
        plan.needs_file("authentication.ldap.base_dn", "ldap.baseDN");
    }
    if properties.get("ldap.alternateBaseDN").is_some() {
        let reason = "Vesta has one base DN, so these users cannot log in; choose one that covers both";
        plan.changed("ldap.alternateBaseDN", reason);
    }
    let Some((property, cause)) = obstacle(properties) else { return true };
    plan.changed(property, &format!("{cause}, so LDAP logins are off; complete [authentication.ldap], and add \"ldap\" to authentication.providers"));
    false
}

/// The property that would make the configuration invalid or admit other users than Openfire did, and the cause.
fn obstacle(properties: &Properties) -> Option<(&str, &'static str)> {
    for name in ["ldap.host", "ldap.baseDN"] {
        if properties.get(name).is_none() {
            return Some((name, "it is missing"));
        }
    }
    for name in ["ldap.usernameField", "ldap.usernameSuffix"] {
        if properties.is_unreadable(name) {
            return Some((name, "it is unreadable"));
        }
    }
    for name in properties.names() {
        if matches_any("hybridAuthProvider.*.config", name) && properties.get(name).is_some() {
            return Some((name, "the provider has settings of its own"));
        }
    }
    if switch(properties, "ldap.subTreeSearch") == Some(false) {
        return Some(("ldap.subTreeSearch", "Vesta would also admit the users in subtrees"));
    }
    None
}

/// Reads a boolean property. Openfire's LDAP code accepts more spellings than its other switches do.
fn switch(properties: &Properties, name: &str) -> Option<bool> {
    properties.get(name).map(|value| matches_any("true yes on 1", &value.to_lowercase()))
}

fn configure_servers(plan: &mut Plan<'_>, properties: &Properties) {
    let port = properties.get("ldap.port").and_then(|port| port.parse::<u16>().ok()).unwrap_or(389);
    let uses_tls = switch(properties, "ldap.sslEnabled").unwrap_or_else(|| uses_tls_by_default(plan, port));
    let uses_starttls = switch(properties, "ldap.startTlsEnabled").unwrap_or(false);
    let scheme = if uses_tls { "ldaps" } else { "ldap" };
    let urls = properties.list("ldap.host").into_iter().map(|host| format!("{scheme}://{host}:{port}"));
    plan.set("authentication.ldap.urls", Vec::from_iter(urls));
    plan.set("authentication.ldap.starttls", uses_starttls && !uses_tls);
}

/// The default differs between Openfire's versions, but only one value works with each standard port.
fn uses_tls_by_default(plan: &mut Plan<'_>, port: u16) -> bool {
    match port {
        // The ports of LDAP and of Active Directory's global catalog, first without TLS and then with it.
        389 | 3268 => false,
        636 | 3269 => true,
        _ => {
            let reason =
                "not set, which means TLS only since Openfire 4.5; check the scheme in authentication.ldap.urls";
            plan.changed("ldap.sslEnabled", reason);
            plan.schema_version.is_some_and(|version| version >= SCHEMA_OF_4_5)
        }
    }
}

/// Copies a search filter to `key`. An invalid filter is replaced by one that matches nothing.
fn configure_filter(plan: &mut Plan<'_>, properties: &Properties, property: &str, key: &str) {
    let Some(text) = properties.get(property) else { return };
    // Openfire puts the text into a conjunction, so it may be a row of filters. `{0}` stands for the name that is
    // looked up.
    let text = text.replace("{0}", "*").replace("**", "*");
    let forms = [text.clone(), format!("({text})"), format!("(&{text})")];
    let filter = forms.into_iter().find(|it| it.starts_with('(') && ldap3::parse_filter(it).is_ok());
    if filter.is_none() {
        plan.changed(property, &format!("not a valid filter, so {key} matches nothing; correct that key"));
    }
    plan.set(key, filter.unwrap_or_else(|| MATCHES_NOTHING.into()));
    plan.needs_file(key, property);
}

/// Openfire may put quotation marks around the values in a DN, where RFC 4514 has escapes.
fn unquote_dn(text: &str) -> Value {
    let mut dn = String::new();
    let mut is_quoted = false;
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match character {
            '"' => is_quoted = !is_quoted,
            '\\' => dn.extend(std::iter::once('\\').chain(characters.next())),
            ',' | '+' | ';' | '<' | '>' if is_quoted => dn.extend(['\\', character]),
            _ => dn.push(character),
        }
    }
    dn.into()
}

/// Lists the directory's groups that Vesta must synchronize, and the rooms whose members they are.
pub(super) fn configure_groups(plan: &mut Plan<'_>, properties: &Properties, groups: &Groups) {
    let mut shared = Vec::new();
    let mut unshared = Vec::new();
    let mut room_members = Vec::new();
    for group in groups.values().filter(|group| group.origin == Origin::Directory) {
        let Some(name) = group.imported_name.as_deref() else { continue };
        if name == "*" {
            plan.note("The directory's group \"*\" is not synchronized until you list it by its DN.");
            continue;
        }
        if group.is_shared() {
            shared.push(name);
        } else {
            unshared.push(name);
        }
        room_members.extend(group.member_rooms.iter().map(|room| format!("{room}={name}")));
    }
    if shared.is_empty() && unshared.is_empty() {
        return;
    }
    if !password_classes(properties).contains(&AUTH_CLASS) {
        configure(plan, properties);
        plan.note("The directory's groups stay empty until \"ldap\" is among authentication.providers.");
    }
    plan.set("authentication.ldap.nested_groups", switch(properties, "ldap.flattenNestedGroups").unwrap_or(false));
    // Openfire counts only the members that a group lists.
    plan.set("authentication.ldap.primary_groups", false);
    plan.set("authentication.ldap.shared_groups", shared);
    plan.set("authentication.ldap.unshared_groups", unshared);
    plan.set("authentication.ldap.room_members", room_members);
    plan.note("An administrator is in none of the directory's groups until you run `vesta ctl user set-provider ACCOUNT ldap`.");
    check_group_attribute(plan, properties, "ldap.groupNameField", "cn");
    check_group_attribute(plan, properties, "ldap.groupMemberField", "member, uniqueMember, memberUid");
}

/// Reports a property that names an attribute outside the comma-separated list `known`, which Vesta reads.
fn check_group_attribute(plan: &mut Plan<'_>, properties: &Properties, property: &str, known: &str) {
    let Some(attribute) = properties.get(property) else { return };
    let is_known = known.split(", ").any(|name| name.eq_ignore_ascii_case(attribute));
    if !is_known {
        plan.changed(property, &format!("Vesta reads only {known}; check the groups with `vesta ctl ldap test`"));
    }
}

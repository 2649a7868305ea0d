//! Maps Openfire's properties for registration, TLS, SASL mechanisms and authentication providers.

use super::ldap;
use super::limit::Limit;
use super::listeners::{needs_certificate, needs_tls};
use super::plan::Plan;
use crate::ItemKind;
use crate::openfire::Context;
use crate::openfire::properties::Properties;

const MECHANISMS: &str = "sasl.mechs";
const CERTIFICATE_POLICY: &str = "xmpp.client.cert.policy";

pub(super) fn configure(plan: &mut Plan<'_>, context: &Context<'_>) {
    let properties = &context.properties;
    configure_registration(plan, context);
    configure_tls(plan, properties);
    configure_providers(plan, properties);
    configure_mechanisms(plan, properties);
    configure_kerberos(plan, properties);
    if properties.is_enabled("xmpp.auth.anonymous", false) {
        let reason = "guests cannot log in; they need a host of their own, with the provider \"anonymous\"";
        plan.changed("xmpp.auth.anonymous", reason);
    }
}

fn configure_registration(plan: &mut Plan<'_>, context: &Context<'_>) {
    const LOCKOUT: &str = "registration.automatic.lockout.seconds";
    const PRIVACY_LIST: &str = "registration.privacylist.enabled";
    let properties = &context.properties;
    let is_open = properties.is_enabled("register.inband", true);
    // The first property that closes registration.
    let mut closed_by = if is_open { None } else { Some("register.inband") };
    if is_open {
        plan.set("modules.registration.enabled", true);
    }
    if context.has_external_users() {
        closed_by.get_or_insert("provider.user.className");
    }
    // Without registration, Openfire does not let users remove their accounts either.
    if let Some(property) = closed_by {
        plan.restrict("modules.registration.enabled", Limit::OFF, property);
        plan.restrict("modules.registration.account_deletion", Limit::OFF, property);
    }
    let locks_new_accounts = properties.number(LOCKOUT).is_some_and(|seconds| seconds > 0);
    let imposes_privacy_list = properties.is_enabled(PRIVACY_LIST, false);
    if closed_by.is_none() && (locks_new_accounts || imposes_privacy_list) {
        let property = if locks_new_accounts { LOCKOUT } else { PRIVACY_LIST };
        plan.changed(property, "Vesta cannot confine new accounts, so registration is closed; use invitations");
        closed_by = Some(property);
    }
    match closed_by {
        Some(property) => plan.restrict("modules.registration.new_accounts", Limit::OFF, property),
        None => plan.set("modules.registration.new_accounts", true),
    }
}

fn configure_tls(plan: &mut Plan<'_>, properties: &Properties) {
    const POLICY: &str = "xmpp.client.tls.policy";
    const PROTOCOLS: &str = "xmpp.socket.ssl.client.protocols";
    if needs_tls(properties, POLICY) {
        plan.restrict("clients.require_tls", Limit::ON, POLICY);
    } else {
        plan.set("clients.require_tls", false);
    }
    let protocols = properties.list(PROTOCOLS);
    if protocols.contains(&"TLSv1.3") && !protocols.contains(&"TLSv1.2") {
        plan.restrict("authentication.tls_version_min", Limit::Exactly("1.3".into()), PROTOCOLS);
    }
}

fn configure_providers(plan: &mut Plan<'_>, properties: &Properties) {
    let mut providers = Vec::new();
    for class in ldap::password_classes(properties) {
        match class {
            "DefaultAuthProvider" => providers.push("internal"),
            ldap::AUTH_CLASS => {
                let is_usable = ldap::configure(plan, properties);
                if is_usable {
                    providers.push("ldap");
                }
            }
            _ => {
                plan.note(format!("Openfire checks passwords with {class}. Choose authentication.providers yourself."))
            }
        }
    }
    providers.dedup();
    if providers.contains(&"ldap") {
        plan.set("authentication.providers", providers);
    }
}

/// Limits the password mechanisms if Openfire does not offer PLAIN, or demands client certificates.
fn configure_mechanisms(plan: &mut Plan<'_>, properties: &Properties) {
    let offered = Vec::from_iter(properties.list(MECHANISMS).into_iter().map(str::to_uppercase));
    if needs_certificate(properties, CERTIFICATE_POLICY) {
        return forbid_passwords(plan, CERTIFICATE_POLICY);
    }
    let has_plain = offered.iter().any(|name| name == "PLAIN");
    if offered.is_empty() || has_plain {
        return;
    }
    // SCRAM replaces each of these mechanisms: it proves the same password, and reveals less.
    let hashed = Vec::from_iter(offered.iter().filter(|name| name.starts_with("SCRAM-") || name.ends_with("-MD5")));
    if hashed.is_empty() {
        return forbid_passwords(plan, MECHANISMS);
    }
    plan.restrict("authentication.password_mechanisms", Limit::SubsetOf(vec!["scram".into()]), MECHANISMS);
    if hashed.iter().all(|name| name.ends_with("-PLUS")) {
        require_channel_binding(plan, properties);
    }
}

/// Requires channel binding, which works only if Vesta itself checks all passwords.
fn require_channel_binding(plan: &mut Plan<'_>, properties: &Properties) {
    let is_internal = plan.current("authentication.providers") == Some(vec!["internal"].into());
    if is_internal && !ldap::password_classes(properties).contains(&ldap::AUTH_CLASS) {
        plan.restrict("authentication.require_channel_binding", Limit::ON, MECHANISMS);
    } else {
        let reason = "authentication.require_channel_binding does not work with external providers";
        plan.not_in_force(MECHANISMS, reason);
    }
}

/// Turns off every login with a password, because Openfire's `property` demands more than that.
fn forbid_passwords(plan: &mut Plan<'_>, property: &str) {
    plan.restrict("authentication.password_mechanisms", Limit::SubsetOf(Vec::new()), property);
    plan.restrict("account_pages.enabled", Limit::OFF, property);
    plan.changed(property, "a password alone was not enough, so no client can log in until you add the provider \"certificate\" or \"kerberos\"");
}

/// Openfire names its keytab in a JAAS file outside the database, so the operator has to enable the provider.
fn configure_kerberos(plan: &mut Plan<'_>, properties: &Properties) {
    let Some(jaas_file) = properties.get("sasl.gssapi.config") else { return };
    let reason = "Kerberos is off until you name its keytab; see the configuration's notes";
    plan.report.record_changed(ItemKind::Properties, "sasl.gssapi.config", reason);
    plan.note(format!(
        "Openfire uses Kerberos. Set authentication.kerberos.keytab_file to the keyTab in {jaas_file}, and add \"kerberos\" to \
         authentication.providers. To admit more than the keytab's realm, set authentication.kerberos.realms."
    ));
    if let Some(hostname) = properties.get("fqdn").or(properties.get("xmpp.fqdn")) {
        plan.set("authentication.kerberos.hostname", hostname);
    }
}

//! Reports the properties that do not carry over, by name and never by value.

use super::plan::Plan;
use crate::ItemKind;
use crate::openfire::properties::{Properties, matches_any};

/// A line of the report names at most this many items.
const NAMES_PER_LINE: usize = 100;

/// The known properties that have no counterpart. Names and values are patterns for [`matches_any`].
pub(super) struct Catalog {
    /// The properties' kind in the report.
    kind: ItemKind,
    restrictions: &'static [Restriction],
    /// Values that describe how Vesta behaves anyway, each with its properties.
    same_in_vesta: &'static [(&'static str, &'static str)],
    /// Properties of Openfire's own machinery, which mean nothing to users.
    internal: &'static str,
}

/// Properties with which Openfire restricts something that Vesta does not restrict after an import.
struct Restriction {
    names: &'static str,
    /// The values, in lower case, that restrict nothing.
    open_values: &'static str,
    /// The advice in the report.
    remedy: &'static str,
}

const fn restriction(names: &'static str, open_values: &'static str, remedy: &'static str) -> Restriction {
    Restriction { names, open_values, remedy }
}

#[rustfmt::skip]
pub(super) const SERVER: Catalog = Catalog {
    kind: ItemKind::Properties,
    restrictions: &[
        // Logins
        restriction("hybridAuthProvider.*.overrideList", "", "tie each of these users to a provider with `vesta ctl user set-provider`"),
        restriction("provider.authorization.classList", "*.defaultauthorizationpolicy", "Vesta runs no Java classes; use a plug-in"),
        restriction("xmpp.auth.retries", "", "set limits.login_attempts"),
        restriction("xmpp.session.conflict-limit", "0", "a new session always replaces one with the same resource"),
        restriction("stream.management.active", "true", "set clients.resume_timeout to \"0s\""),
        restriction("clients.allowed", "all", "Vesta admits every client program"),
        // TLS
        restriction("*.ciphersuites", "", "Vesta's cipher suites are fixed, and all have forward secrecy and AEAD"),
        restriction("xmpp.socket.ssl.protocols xmpp.bosh.*.protocols xmpp.component.protocols admin.web.ssl.protocols",
            "*tlsv1.2 *tlsv1.2,tlsv1.3 tlsv1.2,* tlsv1.3,tlsv1.2,*", "this listener accepts TLS 1.2 and 1.3"),
        restriction("*.verify.revocation ocsp.enable xmpp.client.certificate.crl", "false", "Vesta does not check whether certificates are revoked"),
        restriction("xmpp.auth.ssl.enforce_sni", "false", "a client without SNI gets the first host's certificate"),
        // Connections
        restriction("xmpp.ratelimit.*.enabled", "false", "set limits.logins_per_second and limits.connections_per_second"),
        restriction("xmpp.parser.buffer.size", "1048576", "set limits.stanza and federation.stanza"),
        restriction("xmpp.client.idle xmpp.client.preauth.timeout", "-* 0", "set clients.idle_timeout and limits.login_timeout"),
        restriction("xmpp.gateway.enabled dnsutil.dnsOverride", "false", "Vesta finds other servers in DNS; set federation.routes"),
        // The console
        restriction("adminConsole.maxAttempts* adminConsole.sessionTimeout", "", "the console has its own limits; see limits.failed_logins"),
        restriction("adminConsole.servlet-request-authenticator", "", "the console accepts passwords; set up [authentication.oidc]"),
        // Messages and contacts
        restriction("xmpp.client.roster.active", "true", "users always have a roster; a rule can reject subscriptions"),
        restriction("plugin.subscription.type", "disabled", "add a rule of the kind `subscribe` with `vesta ctl rule add`"),
        restriction("xmpp.offline.autoclean.enabled", "false", "offline messages are kept until they are delivered"),
        restriction("conversation.maxRetrievable", "0 -*", "users can read their whole archive; set modules.archive.retention_days"),
        restriction("xmpp.audit.active", "false", "Vesta writes no log of stanzas; use the archive or a plug-in"),
        restriction("xmpp.filetransfer.enabled transfer.enabled", "true", "clients can offer files; turn off modules.upload and the proxy"),
        restriction("blacklistspam.* plugin.mucrtbl.*", "false", "Vesta fetches no block lists; set federation.deny"),
        restriction("plugin.httpfileupload.clamavEnabled", "false", "uploads are not scanned for malware"),
        // Rooms
        restriction("xmpp.muc.allowpm.blockall xmpp.muc.skipInvite", "false", "Vesta has no such switch; a rule can reject these stanzas"),
        restriction("xmpp.muc.vcard.enabled xmpp.muc.join.presence", "true", "only a room's owner decides this"),
    ],
    same_in_vesta: &[
        ("false", "mediaproxy.enabled multicastDNS.enabled xmpp.multiplex.*.active *.accept-selfsigned xmpp.auth.sharedSecretEnabled \
            ldap.autoFollowReferrals ldap.flattenNestedGroups *.forwarded.enabled xmpp.httpbind.scriptSyntax.enabled clustering.enabled"),
        ("true", "*.certificate.verify *.verify.validity *.verify.chain *.verify.root *.strict-validation xmpp.server.tls.enabled \
            xmpp.proxy.transfer.required"),
        ("required", "xmpp.server.tls.policy"),
        ("disabled", "*.compression.policy *.cert.policy"),
        ("whitelist", "xmpp.component.permission"),
        ("127.0.0.1 localhost", "adminConsole.interface"),
        ("cn", "ldap.groupNameField"),
        ("member uniquemember memberuid", "ldap.groupMemberField"),
        ("*.defaultadminprovider *.defaultlockoutprovider *.defaultsecurityauditprovider *.defaultgroupprovider \
            *.defaultuserpropertyprovider *.defaultrosteritemprovider", "provider.*.className"),
    ],
    internal: "setup locale fqdn xmpp.fqdn xmpp.domain passwordKey cache.* update.* rss.* log.* console.* database.* connectionProvider.* \
        autosetup.* *.processing.threads user.scramHashedPasswordOnly user.usePlainPassword xmpp.muc.masterkey sasl.scram-sha-1.* \
        stream.management.requestFrequency ldap.debugEnabled ldap.ldapDebugEnabled ldap.connectionPoolEnabled ldap.encloseDNs \
        ldap.serverType ldap.posixMode conversation.database.* conversation.search.*",
};

#[rustfmt::skip]
pub(super) const ROOM_SERVICE: Catalog = Catalog {
    kind: ItemKind::RoomServiceProperties,
    restrictions: &[
        restriction("discover.membersOnly", "true", "everyone finds a public room, even if it is for members; hide such rooms"),
        restriction("history.type history.maxNumber", "all number defaultype 25", "whoever may join a room can read its archive; configure each room"),
        restriction("tasks.user.idle", "-* 0", "idle occupants stay in their rooms"),
        restriction("room.retireOnDeletion", "false", "the name of a destroyed room can be used again"),
    ],
    same_in_vesta: &[],
    internal: "tasks.log.* tasks.user.timeout unload.* preload.*",
};

/// Reports the restrictions that Vesta lacks, and the properties that no code has read. `prefix` precedes each name.
pub(super) fn report(plan: &mut Plan<'_>, properties: &Properties, catalog: &Catalog, prefix: &str) {
    let unread = properties.unread_names();
    let mut unknown = Vec::new();
    for name in properties.names().filter(|name| !matches_any(catalog.internal, name)) {
        if let Some(restriction) = catalog.restrictions.iter().find(|it| matches_any(it.names, name)) {
            if !has_value(properties, name, restriction.open_values) {
                plan.not_in_force(format_args!("{prefix}{name}"), restriction.remedy);
            }
        } else if unread.contains(name) && !is_same_in_vesta(properties, catalog, name) {
            unknown.push(name);
        }
    }
    report_unknown(plan, catalog, prefix, unknown);
}

/// Whether a property has one of `values`. An empty property counts as having one, and an unreadable one does not.
fn has_value(properties: &Properties, name: &str, values: &str) -> bool {
    if properties.is_unreadable(name) {
        return false;
    }
    properties.get(name).is_none_or(|value| matches_any(values, &value.to_lowercase()))
}

/// Whether a property's value describes how Vesta behaves anyway.
fn is_same_in_vesta(properties: &Properties, catalog: &Catalog, name: &str) -> bool {
    catalog.same_in_vesta.iter().any(|(values, names)| matches_any(names, name) && has_value(properties, name, values))
}

/// Reports the properties that the import does not know. The report has one line for each reason, so the reason gets
/// a part number after every [`NAMES_PER_LINE`] names.
fn report_unknown(plan: &mut Plan<'_>, catalog: &Catalog, prefix: &str, unknown: Vec<&str>) {
    for (index, name) in unknown.into_iter().enumerate() {
        let mut reason = String::from(
            "the import has no counterpart for them; look in the console's Settings for those that you need",
        );
        if index >= NAMES_PER_LINE {
            reason += &format!(" (part {})", index / NAMES_PER_LINE + 1);
        }
        plan.report.record_skipped(catalog.kind, format_args!("{prefix}{name}"), reason);
    }
}

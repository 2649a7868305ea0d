//! Decides what stands in for a property that cannot be decrypted. Openfire's default would often give more access than
//! the real value.

use super::matches_any;

/// These properties decide who logs in and who administers, and have no safe value.
const ESSENTIAL: &str = "provider.* hybrid*.className hybrid*.overrideList mapped* propertyBased* authorizationBased* \
    admin.authorized* adminConsole.authorizedUsernames";

/// Each value, and the properties for which it is the most restrictive one.
const SAFE_VALUES: &[(&str, &str)] = &[
    ("true", "ldap.sslEnabled ldap.startTlsEnabled plugin.search.groupOnly registration.privacylist.enabled"),
    ("true", "plugin.contentFilter.patterns.enabled"),
    ("false", "*.active *.enabled *Enabled register.* conversation.messageArchiving ldap.subTreeSearch"),
    ("false", "xmpp.server.permission-apply-recursive"),
    ("required", "*.tls.policy"),
    ("needed", "*.cert.policy"),
    ("whitelist", "xmpp.server.permission"),
    ("bounce", "xmpp.offline.type"),
    ("TLSv1.3", "*.protocols"),
    ("0", "xmpp.offline.quota *.maxFileSize"),
    ("1", "registration.automatic.lockout.seconds"),
    ("127.0.0.1", "network.interface"),
    ("0.0.0.0", "xmpp.client.login.allowed adminConsole.access.ip-allowlist *.allowedIPs"),
    ("0.0.0.0/0,::/0", "xmpp.client.login.blocked adminConsole.access.ip-blocklist"),
    ("(!(objectClass=*))", "ldap.searchFilter ldap.groupSearchFilter"),
    ("none", "sasl.mechs* xmpp.pubsub.create.anyone plugin.search.excludedFields"),
];

pub(super) fn is_essential(name: &str) -> bool {
    matches_any(ESSENTIAL, name)
}

pub(super) fn safe_value(name: &str) -> Option<&'static str> {
    SAFE_VALUES.iter().find(|(_, patterns)| matches_any(patterns, name)).map(|(value, _)| *value)
}

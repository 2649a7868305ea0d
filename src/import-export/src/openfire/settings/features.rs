//! Features that Openfire and its plug-ins switch off or limit.

use super::limit::Limit;
use super::plan::Plan;
use crate::openfire::properties::Properties;

/// Each switch that is on by default in Openfire, with the key of the same switch in Vesta.
const SWITCHES: [(&str, &str); 5] = [
    ("register.password", "modules.registration.password_change"),
    ("xmpp.privateStorageEnabled", "modules.private.enabled"),
    ("xmpp.pep.enabled", "modules.pep.enabled"),
    ("xmpp.pubsub.enabled", "modules.pubsub.enabled"),
    ("xmpp.muc.extendedchannelsearch.enabled", "modules.channel_search.enabled"),
];
/// Converts Openfire's offline quota, which is in bytes, to messages.
const TYPICAL_MESSAGE_BYTES: i64 = 500;

pub(super) fn configure(plan: &mut Plan<'_>, properties: &Properties) {
    for (property, key) in SWITCHES {
        if !properties.is_enabled(property, true) {
            plan.restrict(key, Limit::OFF, property);
        }
    }
    configure_vcards(plan, properties);
    configure_offline(plan, properties);
    configure_archive(plan, properties);
    configure_upload(plan, properties);
    configure_search(plan, properties);
    configure_broadcast(plan, properties);
}

/// Reports that Openfire's property is not set, and that Vesta's default for `key` is more permissive.
fn report_default(plan: &mut Plan<'_>, key: &str) {
    let reason = "Openfire sets nothing here, and Vesta's default allows more; change the key if that matters";
    plan.report.record_changed("defaults", key, reason);
}

fn configure_vcards(plan: &mut Plan<'_>, properties: &Properties) {
    const PROVIDER: &str = "provider.vcard.className";
    let allows_avatars = properties.is_enabled("ldap.override.avatar", false);
    if properties.get(PROVIDER).is_some_and(|class| !class.ends_with("DefaultVCardProvider")) {
        plan.restrict("modules.vcard.read_only", Limit::ON, PROVIDER);
        if allows_avatars {
            let reason = "with modules.vcard.read_only, only clients that use PEP can change the avatar";
            plan.changed("ldap.override.avatar", reason);
        }
    }
}

fn configure_offline(plan: &mut Plan<'_>, properties: &Properties) {
    const POLICY: &str = "xmpp.offline.type";
    const QUOTA: &str = "xmpp.offline.quota";
    let policy = properties.get(POLICY).unwrap_or("store_and_bounce");
    if policy.ends_with("drop") {
        plan.changed(POLICY, "Vesta tells the sender when it does not store a message");
    }
    match (policy, properties.number(QUOTA)) {
        ("bounce" | "drop", _) => plan.restrict("modules.offline.enabled", Limit::OFF, POLICY),
        ("store", _) => plan.changed(POLICY, "Vesta always has a quota, which is modules.offline.messages_max"),
        (_, None) => report_default(plan, "modules.offline.messages_max"),
        (_, Some(..=0)) => plan.restrict("modules.offline.enabled", Limit::OFF, QUOTA),
        (_, Some(bytes)) => {
            plan.restrict("modules.offline.messages_max", Limit::AtMost((bytes / TYPICAL_MESSAGE_BYTES).max(1)), QUOTA);
            plan.changed(QUOTA, "Vesta counts messages and not bytes; check modules.offline.messages_max");
        }
    }
}

fn configure_archive(plan: &mut Plan<'_>, properties: &Properties) {
    const SWITCH: &str = "conversation.messageArchiving";
    const RETENTION: &str = "conversation.maxAge";
    if properties.get(SWITCH).is_none() {
        report_default(plan, "modules.archive.default");
    } else if !properties.is_enabled(SWITCH, false) {
        plan.restrict("modules.archive.default", Limit::Exactly("never".into()), SWITCH);
        plan.changed(SWITCH, "a user can still turn on their own archive, unless modules.archive.enabled is false");
    }
    // The retention goes only into the file. As a run-time setting, it would delete messages before the operator has
    // read the report.
    let retention_days = properties.get(RETENTION).and_then(|days| days.parse::<u32>().ok());
    if let Some(days) = retention_days
        && days > 0
    {
        plan.set("modules.archive.retention_days", days);
        plan.needs_file("modules.archive.retention_days", RETENTION);
        plan.changed(RETENTION, "modules.archive.retention_days deletes older room history too");
    }
}

fn configure_upload(plan: &mut Plan<'_>, properties: &Properties) {
    const SIZE: &str = "plugin.httpfileupload.maxFileSize";
    const KEY: &str = "modules.upload.file_bytes_max";
    let size = properties.number("plugin.httpfileupload.serverspecific.maxFileSize").or(properties.number(SIZE));
    match size {
        None => report_default(plan, "modules.upload.enabled"),
        Some(0) => plan.restrict("modules.upload.enabled", Limit::OFF, SIZE),
        Some(bytes) if exceeds_current_limit(plan, KEY, bytes) => {
            plan.changed(SIZE, "Vesta's limit is lower; raise modules.upload.file_bytes_max");
        }
        Some(bytes) => plan.restrict(KEY, Limit::AtMost(bytes), SIZE),
    }
}

/// Whether Openfire's size limit is above the current value of `key`. A negative size means that Openfire has no limit.
fn exceeds_current_limit(plan: &Plan<'_>, key: &str, bytes: i64) -> bool {
    if bytes < 0 {
        return true;
    }
    let current_limit = plan.current(key).and_then(|value| value.as_integer());
    current_limit.is_some_and(|limit| limit < bytes)
}

fn configure_search(plan: &mut Plan<'_>, properties: &Properties) {
    const SWITCH: &str = "plugin.search.serviceEnabled";
    const GROUP_ONLY: &str = "plugin.search.groupOnly";
    const EXCLUDED: &str = "plugin.search.excludedFields";
    let is_group_only = properties.is_enabled(GROUP_ONLY, false);
    let excludes_fields = properties.get(EXCLUDED).is_some();
    if !properties.is_enabled(SWITCH, true) {
        plan.restrict("modules.search.enabled", Limit::OFF, SWITCH);
    } else if is_group_only || excludes_fields {
        let property = if is_group_only { GROUP_ONLY } else { EXCLUDED };
        plan.restrict("modules.search.enabled", Limit::OFF, property);
        plan.changed(property, "Vesta's user search would show every user and field, so it is off");
    } else if properties.get(SWITCH).is_some() {
        plan.set("modules.search.enabled", true);
    }
}

fn configure_broadcast(plan: &mut Plan<'_>, properties: &Properties) {
    const SENDERS: &str = "plugin.broadcast.allowedUsers";
    if let Some(list) = properties.get(SENDERS) {
        let accounts = list.split(',').flat_map(|it| vesta_modules::Account::try_from(it.trim().to_owned()));
        plan.grant("modules.broadcast.senders", accounts.map(String::from).collect(), plan.is_domain_new, SENDERS);
    }
    if properties.is_enabled("plugin.broadcast.groupMembersAllowed", false) {
        plan.set("modules.broadcast.members", true);
    }
}

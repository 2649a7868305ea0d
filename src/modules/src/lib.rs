//! The modules, one per file or folder, built on the engine's hooks.
//!
//! A module's home has its specification's status, its configuration and limits, its [`Manifest`], its handlers,
//! commands and tests, and in `web` its texts and templates for the console. Handlers do all their I/O through
//! [`vesta_engine::hooks::Context`], and commands through [`vesta_management::CommandContext`].
//!
//! Modules that work together, such as PEP and its conversions, import each other. The list at the end of this file
//! connects their instances.
//!
//! To add a module, add a file or folder named like `xepNNNN_name`, and an entry in that list. Then run
//! `VESTA_UPDATE=1 tests/run tidy` to update the manual's XEP table and `doap.xml`.

#[macro_use]
extern crate vesta_management;
#[macro_use]
extern crate vesta_notice;

pub mod access_lists;
mod account;
pub mod account_limits;
pub mod announcements;
pub mod back_end;
pub mod block_lists;
mod catalog;
#[cfg(test)]
mod client_xeps;
mod compat;
#[cfg(test)]
mod contact_table;
mod core_specs;
#[cfg(test)]
mod cost;
pub mod destruction;
mod due_work;
mod entity;
mod erasure;
mod forms;
pub mod groups;
pub mod isolation;
mod manifest;
mod named_users;
pub mod new_accounts;
mod paging;
pub mod probe_name;
mod refusal;
mod rename;
pub mod retraction;
mod senders;
pub mod shared_state;
pub mod stored;
pub mod strangers;
mod switch;
#[cfg(test)]
mod tidy;
#[cfg(test)]
mod transcript;
pub mod xep0012_last_activity;
pub mod xep0030_disco;
pub mod xep0045_muc;
pub mod xep0049_private;
pub mod xep0054_vcard;
pub mod xep0055_search;
pub mod xep0060_pubsub;
pub mod xep0065_proxy;
pub mod xep0077_registration;
pub mod xep0092_version;
pub mod xep0114_components;
pub mod xep0115_caps;
pub mod xep0157_contact_addresses;
pub mod xep0160_offline;
pub mod xep0163_pep;
pub mod xep0175_anonymous;
pub mod xep0191_blocking;
pub mod xep0199_ping;
pub mod xep0202_time;
pub mod xep0215_external_services;
pub mod xep0280_carbons;
pub mod xep0292_vcard4;
pub mod xep0313_archive;
pub mod xep0355_delegation;
pub mod xep0356_privilege;
pub mod xep0357_push;
pub mod xep0363_upload;
pub mod xep0377_spam_reports;
pub mod xep0398_avatars;
pub mod xep0401_invitations;
pub mod xep0402_bookmarks;
pub mod xep0430_inbox;
pub mod xep0433_channel_search;
pub mod xep0490_displayed;
pub mod xep0492_notification_settings;
pub mod xep0494_client_access;

use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::Timestamp;
use vesta_engine::hooks::Hooks;
use vesta_engine::module::{Module, Spec};

pub use account::Account;
use manifest::modules;
pub use manifest::{ConsolePage, Manifest, SettingsPlace};
pub use switch::Switch;

/// The modules' texts and templates for the console, each with its path below `src`: `MODULE/web/LANGUAGE.ftl` or
/// `MODULE/web/templates/…`.
pub static WEB_FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/web_files.rs"));

/// The modules that `config` enables, in run order. `started_at` is when this process started serving, for uptime
/// queries.
pub fn enabled_modules(config: &Config, started_at: Timestamp) -> Vec<Arc<dyn Module>> {
    all_with_enabled_flag(config, started_at)
        .into_iter()
        .filter_map(|(enabled, module)| enabled.then_some(module))
        .collect()
}

/// Returns one module that registers all modules that `config` disables with [`Hooks::add_disabled_module`].
pub fn disabled_modules(config: &Config) -> Arc<dyn Module> {
    let modules = all_with_enabled_flag(config, Timestamp::default()).into_iter();
    Arc::new(DisabledModules(modules.filter_map(|(enabled, module)| (!enabled).then_some(module)).collect()))
}

/// Finds the module of a key such as `modules.muc.creators`. Also returns the key's name within the module.
pub fn manifest_of_key(key: &str) -> Option<(&'static Manifest, &str)> {
    let (module, own_key) = key.strip_prefix("modules.")?.split_once('.')?;
    let (_, manifest) = MANIFESTS.iter().find(|(name, _)| *name == module)?;
    Some((manifest, own_key))
}

/// Declares the modules' admin commands, jobs and personal data.
pub fn declare(declarations: &mut vesta_management::Declarations) {
    // Export and erasure run in the order of declaration. The modules that are not named here follow.
    let first = ["vcard", "push", "pep", "upload", "groups", "invitations", "spam_reports", "archive", "inbox"];
    for name in first {
        for (_, manifest) in MANIFESTS.iter().filter(|(key, _)| *key == name) {
            (manifest.declare)(declarations);
        }
    }
    retraction::declare(declarations);
    declarations.define_account_data(xep0060_pubsub::personal_data::PubsubPersonalData {
        markers_node: xep0490_displayed::NODE,
        is_setting_for: xep0492_notification_settings::is_setting_for,
    });
    for (_, manifest) in MANIFESTS.iter().filter(|(key, _)| !first.contains(key)) {
        (manifest.declare)(declarations);
    }
}

/// Stands in for the disabled modules, and registers each of them as disabled.
struct DisabledModules(Vec<Arc<dyn Module>>);

impl Module for DisabledModules {
    fn name(&self) -> &'static str {
        "disabled"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        for module in &self.0 {
            hooks.add_disabled_module(module.clone());
        }
    }
}

/// Every specification that this server implements, in modules or elsewhere, sorted by number.
pub fn supported_specs() -> Vec<Spec> {
    let modules = all_with_enabled_flag(&Config::default(), Timestamp::default());
    let module_specs = modules.iter().flat_map(|(_, module)| module.specs());
    let mut specs: Vec<Spec> = module_specs.chain(core_specs::CORE_SPECS).copied().collect();
    specs.sort_by_key(|spec| spec.number);
    specs
}

// The modules in run order, after the parts that several of them share.
modules! {
    |config, started_at| {
        const UPDATE_BADGES: xep0430_inbox::TotalObserver = |context| Box::pin(xep0357_push::unread_total_changed(context));
        let last_activity = xep0012_last_activity::LastActivity::new(&config.last_activity, started_at);

        // PEP comes first, with the conversions and overlays that other modules add to it.
        let caps = Arc::new(xep0115_caps::Capabilities::default());
        let mut conversions = xep0163_pep::Conversions::default();
        let extensions: [(bool, fn(&mut _)); 6] = [
            (config.inbox.enabled, |it| xep0430_inbox::add_conversions(it, UPDATE_BADGES)),
            (config.avatars.enabled, xep0398_avatars::add_conversions),
            (config.bookmarks.enabled, xep0402_bookmarks::add_conversions),
            (config.displayed.enabled, xep0490_displayed::add_conversions),
            // These nodes stay private while their modules are off.
            (true, xep0292_vcard4::add_conversions),
            (true, xep0492_notification_settings::add_conversions),
        ];
        for (is_enabled, add_conversions) in extensions {
            if is_enabled {
                add_conversions(&mut conversions);
            }
        }
        let groups = Arc::new(groups::Groups::new(&config.groups));
        let bookmark_source = (config.groups.enabled && config.bookmarks.enabled).then(|| groups.cache.clone());
        conversions.overlays.extend(bookmark_source.clone().map(|it| Arc::new(xep0402_bookmarks::SharedOverlay(it)) as _));
        conversions.read_only_nodes.extend(config.vcard.read_only.then_some(xep0054_vcard::vcard4::NODE));
        let search = Arc::new(xep0055_search::UserSearch { config: config.search.clone(), publishes_all: config.vcard.publish_app_contact_details });
        let vcard_link = (config.vcard.enabled && config.vcard4.enabled).then(|| {
            let observers = Vec::from_iter(config.search.enabled.then(|| search.clone() as _));
            Arc::new(xep0292_vcard4::VCardTempLink { config: config.vcard.clone(), observers })
        });
        conversions.overlays.extend(vcard_link.clone().map(|it| it as _));
        let pep = xep0163_pep::Pep::new(&config.pep, config.caps.enabled.then(|| caps.clone()), conversions);

        // These modules keep their data in PEP.
        let with_pep = |switch: &Switch| switch.enabled && config.pep.enabled;
        let avatars = Arc::new(xep0398_avatars::Avatars(pep.clone()));
        let bookmarks = Arc::new(xep0402_bookmarks::Bookmarks { pep: pep.clone(), groups: bookmark_source });
        let vcard4 = Arc::new(xep0292_vcard4::VCard4 { pep: pep.clone(), link: vcard_link });
        let has_displayed = config.displayed.enabled && config.pep.enabled;

        // These modules extend vCards and private storage.
        let vcard_extensions = [
            with_pep(&config.vcard4).then(|| vcard4.clone() as _),
            with_pep(&config.avatars).then(|| avatars.clone() as _),
            config.search.enabled.then(|| search.clone() as _),
            config.groups.enabled.then(|| groups.clone() as _),
        ];
        let vcards =
            xep0054_vcard::VCards::new(&config.vcard).with_extensions(vcard_extensions.into_iter().flatten().collect());
        let private = xep0049_private::PrivateStorage::new(&config.private)
            .with_provider(with_pep(&config.bookmarks).then(|| bookmarks.clone() as _));

        // Blocking passes the reports in its requests on to the module for spam reports.
        let reports = Arc::new(xep0377_spam_reports::SpamReports(config.spam_reports.clone()));
        let blocking =
            xep0191_blocking::Blocking(config.blocking.clone(), config.spam_reports.enabled.then(|| reports.clone()));

        let inbox = xep0430_inbox::Inbox {
            config: config.inbox.clone(),
            pep: has_displayed.then(|| pep.clone()),
            total_observer: UPDATE_BADGES,
        };
        let has_muting = config.notification_settings.enabled || config.inbox.enabled || config.push.gateway.is_some();
        let channel_search = xep0433_channel_search::ChannelSearch { subdomains: config.muc.subdomains() };
        let archive = xep0313_archive::Archive::new(&config.archive)
            .with_extension(&xep0045_muc::mucsub::user_archive::SubscribedRooms);
        let account_limits =
            account_limits::Overrides { entries: config.account_limits.overrides.clone(), groups: groups.cache.clone() };

        // Rooms use the groups, the block lists and the inbox. The pubsub service uses the block lists too.
        let mut rooms = xep0045_muc::MucService::new(&config.muc, &config.archive)
            .with_groups(groups.cache.clone())
            .with_subscriptions(config.mucsub);
        let block_lists = Arc::new(block_lists::BlockLists::new(config.block_lists.sources.clone()));
        let uploaders = config.components.external.iter().map(|it| (it.address.to_string(), it.privileges.upload)).collect();
        let has_block_lists = config.block_lists.enabled && !config.block_lists.sources.is_empty();
        rooms.block_lists = has_block_lists.then(|| block_lists.clone());
        let mut pubsub = xep0060_pubsub::Pubsub::new(&config.pubsub);
        pubsub.block_lists = rooms.block_lists.clone();
        rooms.read_positions = config.inbox.enabled.then_some(&xep0430_inbox::room::RoomTimelines);
    }

    /// XEP-0030: service discovery.
    disco: xep0030_disco::Config, xep0030_disco::MANIFEST,
        config.disco.enabled => Arc::new(xep0030_disco::ServiceDiscovery);
    /// XEP-0157: contact addresses of the service.
    contact_addresses: xep0157_contact_addresses::Config, xep0157_contact_addresses::MANIFEST, config.contact_addresses.enabled =>
        Arc::new(xep0157_contact_addresses::ContactAddresses::new(&config.contact_addresses));
    /// XEP-0199: ping.
    ping: xep0199_ping::Config, xep0199_ping::MANIFEST, config.ping.enabled => Arc::new(xep0199_ping::Ping);
    /// XEP-0092: software version.
    version: xep0092_version::Config, xep0092_version::MANIFEST,
        config.version.enabled => Arc::new(xep0092_version::SoftwareVersion::new(&config.version));
    /// XEP-0202: entity time.
    time: xep0202_time::Config, xep0202_time::MANIFEST, config.time.enabled => Arc::new(xep0202_time::Time);
    /// XEP-0012: last activity.
    last_activity: xep0012_last_activity::Config, xep0012_last_activity::MANIFEST,
        config.last_activity.enabled => Arc::new(last_activity);
    /// XEP-0045: rooms.
    muc: xep0045_muc::Config, xep0045_muc::MANIFEST, config.muc.enabled => Arc::new(rooms);
    /// MUC/Sub: subscriptions to rooms, for groups without presence.
    mucsub: xep0045_muc::mucsub::Config, xep0045_muc::mucsub::MANIFEST,
        config.mucsub.enabled => Arc::new(xep0045_muc::mucsub::MucSub(config.mucsub));
    /// XEP-0049: private XML storage.
    private: xep0049_private::Config, xep0049_private::MANIFEST, config.private.enabled => Arc::new(private);
    /// XEP-0054: vcard-temp.
    vcard: xep0054_vcard::Config, xep0054_vcard::MANIFEST, config.vcard.enabled => Arc::new(vcards);
    /// XEP-0077: in-band registration.
    registration: xep0077_registration::Config, xep0077_registration::MANIFEST, config.registration.enabled || config.registration.password_change =>
        Arc::new(xep0077_registration::Registration::new(&config.registration));
    /// XEP-0191: block lists.
    blocking: xep0191_blocking::Config, xep0191_blocking::MANIFEST, config.blocking.enabled => Arc::new(blocking);
    /// XEP-0313: message archive.
    archive: xep0313_archive::Config, xep0313_archive::MANIFEST, config.archive.enabled => Arc::new(archive);
    /// XEP-0160: offline messages.
    offline: xep0160_offline::Config, xep0160_offline::MANIFEST,
        config.offline.enabled => Arc::new(xep0160_offline::OfflineMessages::new(&config.offline));
    /// XEP-0280: message carbons.
    carbons: xep0280_carbons::Config, xep0280_carbons::MANIFEST,
        config.carbons.enabled => Arc::new(xep0280_carbons::Carbons);
    /// XEP-0060: the publish-subscribe service.
    pubsub: xep0060_pubsub::Config, xep0060_pubsub::MANIFEST, config.pubsub.enabled => Arc::new(pubsub);
    /// XEP-0163: personal eventing.
    pep: xep0163_pep::Config, xep0163_pep::MANIFEST, config.pep.enabled => pep.clone();
    /// XEP-0398: conversion between PEP avatars and vCard photos.
    avatars: xep0398_avatars::Config, xep0398_avatars::MANIFEST, with_pep(&config.avatars) => avatars;
    /// XEP-0402: conversion between old and new bookmarks.
    bookmarks: xep0402_bookmarks::Config, xep0402_bookmarks::MANIFEST, with_pep(&config.bookmarks) => bookmarks;
    /// XEP-0292: vCard4.
    vcard4: xep0292_vcard4::Config, xep0292_vcard4::MANIFEST, with_pep(&config.vcard4) => vcard4;
    /// XEP-0430: each user's conversations with unread counts.
    inbox: xep0430_inbox::Config, xep0430_inbox::MANIFEST, config.inbox.enabled => Arc::new(inbox);
    /// XEP-0490: synchronisation of the read state.
    displayed: xep0490_displayed::Config, xep0490_displayed::MANIFEST,
        has_displayed => Arc::new(xep0490_displayed::DisplayedSync { pep: pep.clone(), config: config.displayed.clone() });
    /// XEP-0492: push notifications obey the settings with which users mute conversations.
    notification_settings: xep0492_notification_settings::Config, xep0492_notification_settings::MANIFEST,
        has_muting && config.pep.enabled => Arc::new(xep0492_notification_settings::NotificationSettings(pep));
    /// XEP-0357: push notifications.
    push: xep0357_push::Config, xep0357_push::MANIFEST,
        config.push.enabled => Arc::new(xep0357_push::Push(config.push.clone()));
    /// XEP-0215: STUN and TURN servers for calls.
    external_services: xep0215_external_services::Config, xep0215_external_services::MANIFEST, config.external_services.enabled =>
        Arc::new(xep0215_external_services::ExternalServices(config.external_services.clone()));
    /// XEP-0363: HTTP file upload. `[files]` says where the files are stored.
    upload: xep0363_upload::Config, xep0363_upload::MANIFEST,
        config.upload.enabled => Arc::new(xep0363_upload::Upload::new(&config.upload).with_components(uploaders));
    /// Values and leases that connection managers share. `[acme]` needs it, and so does the deletion of expired files.
    shared_state: Switch, shared_state::MANIFEST, config.shared_state.enabled => Arc::new(shared_state::SharedState);
    /// Messages that users get when they come online.
    announcements: announcements::Config, announcements::MANIFEST,
        config.announcements.enabled => Arc::new(announcements::Announcements(config.announcements.clone()));
    /// Addresses that are blocked or allowed for a whole domain.
    access_lists: access_lists::Config, access_lists::MANIFEST,
        config.access_lists.enabled => Arc::new(access_lists::AccessLists(config.access_lists.clone()));
    /// Keeps a domain apart from all others.
    isolation: isolation::Config, isolation::MANIFEST, config.isolation.enabled => Arc::new(isolation::Isolation);
    /// Limits for single accounts and groups.
    account_limits: account_limits::Config, account_limits::MANIFEST, config.account_limits.enabled => Arc::new(account_limits);
    /// Messages that an app's back end sends through the REST API.
    back_end: back_end::Config, back_end::MANIFEST, config.back_end.enabled => Arc::new(back_end::BackEnd);
    /// Groups shown in rosters.
    groups: groups::Config, groups::MANIFEST, config.groups.enabled => groups;
    /// Messages to all members of a group.
    broadcast: groups::broadcast::Config, groups::broadcast::MANIFEST,
        config.broadcast.enabled && config.groups.enabled => Arc::new(groups::broadcast::Broadcast {
            config: config.broadcast.clone(),
            new_accounts: new_accounts::NewAccounts(config.new_accounts.clone()),
        });
    /// XEP-0055: user search.
    search: xep0055_search::Config, xep0055_search::MANIFEST, config.search.enabled => search;
    /// XEP-0433: search for public rooms.
    channel_search: xep0433_channel_search::Config, xep0433_channel_search::MANIFEST,
        config.channel_search.enabled && config.muc.enabled => Arc::new(channel_search);
    /// XEP-0377: spam reports.
    spam_reports: xep0377_spam_reports::Config, xep0377_spam_reports::MANIFEST,
        config.spam_reports.enabled && config.blocking.enabled => reports;
    /// A policy against messages from strangers.
    strangers: strangers::Config, strangers::MANIFEST,
        config.strangers.enabled => Arc::new(strangers::StrangerFilter(config.strangers.clone()));
    /// Shared real-time block lists.
    block_lists: block_lists::Config, block_lists::MANIFEST, has_block_lists => block_lists;
    /// A limit on the strangers whom a new account can contact.
    new_accounts: new_accounts::Config, new_accounts::MANIFEST,
        config.new_accounts.enabled => Arc::new(new_accounts::NewAccounts(config.new_accounts.clone()));
    /// XEP-0401: invitation links.
    invitations: xep0401_invitations::Config, xep0401_invitations::MANIFEST, config.invitations.enabled =>
        Arc::new(xep0401_invitations::Invitations::new(&config.invitations, &config.registration));
    /// XEP-0114: external components. `[components]` defines them.
    components: xep0114_components::Config, xep0114_components::MANIFEST,
        config.components.enabled => Arc::new(xep0114_components::Components(config.components.external.clone()));
    /// XEP-0356: the `privileges` of external components.
    privilege: Switch, xep0356_privilege::MANIFEST,
        config.privilege.enabled => Arc::new(xep0356_privilege::PrivilegedEntities(config.components.external.clone()));
    /// XEP-0355: the `delegations` of external components.
    delegation: Switch, xep0355_delegation::MANIFEST,
        config.delegation.enabled => Arc::new(xep0355_delegation::Delegation::new(config.components.external.clone()));
    /// XEP-0494: users list and revoke their devices.
    client_access: Switch, xep0494_client_access::MANIFEST,
        config.client_access.enabled => Arc::new(xep0494_client_access::ClientAccess);
    /// The SOCKS5 proxy (XEP-0065), which all hosts share.
    #[serde(skip)]
    proxy: Option<xep0065_proxy::Config>, xep0065_proxy::MANIFEST,
        config.proxy.is_some() => Arc::new(xep0065_proxy::Proxy::new(config.proxy.clone().unwrap_or_default()));
    /// Whether the host's users are guests (XEP-0175). It follows from `authentication.providers`.
    #[serde(skip)]
    anonymous: bool, xep0175_anonymous::MANIFEST, config.anonymous => Arc::new(xep0175_anonymous::Guests);
    // Entity capabilities come last, because they hash the features that the other modules have added.
    /// XEP-0115: entity capabilities, which PEP needs for notifications.
    caps: xep0115_caps::Config, xep0115_caps::MANIFEST, config.caps.enabled => caps;
}

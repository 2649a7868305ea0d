//! The XEP modules, one per file, built on the engine's hooks.
//!
//! Each file is self-contained: it states which parts of its specification are implemented and omitted, and holds its configuration and
//! limits, its handlers and its transcript tests. [`enabled_modules`] is the only list of modules and defines their run order; no other code names a
//! module. A module does all its I/O through [`vesta_engine::hooks::Context`].
//!
//! | module | subject | key under `modules` |
//! |---|---|---|
//! | [`xep0030_disco`] | service discovery | `disco` |
//! | [`xep0157_contact_addresses`] | the service's contact addresses | `contact_addresses` |
//! | [`xep0199_ping`] | ping | `ping` |
//! | [`xep0092_version`] | software version | `version` |
//! | [`xep0202_time`] | entity time | `time` |
//! | [`xep0012_last_activity`] | last activity | `last_activity` |
//! | [`xep0045_muc`] | rooms | `muc` |
//! | [`xep0045_muc::mucsub`] | room subscriptions, off by default | `mucsub` |
//! | [`xep0049_private`] | private XML storage | `private` |
//! | [`xep0054_vcard`] | vcard-temp | `vcard` |
//! | [`xep0065_proxy`] | the SOCKS5 proxy for file transfers | none: `[proxy]` enables it |
//! | [`xep0077_registration`] | password changes; in-band registration, off by default | `registration` |
//! | [`xep0191_blocking`] | block lists | `blocking` |
//! | [`xep0313_archive`] | message archive, with preferences and stanza ids | `archive` |
//! | [`xep0160_offline`] | offline messages, with delayed delivery | `offline` |
//! | [`xep0280_carbons`] | copies for the account's other clients | `carbons` |
//! | [`xep0055_search`] | user search, off by default | `search` |
//! | [`xep0060_pubsub`] | the publish-subscribe service | `pubsub` |
//! | [`xep0114_components`] | external components in discovery | `components` |
//! | [`xep0115_caps`] | entity capabilities | `caps` |
//! | [`xep0163_pep`] | personal nodes | `pep` |
//! | [`xep0175_anonymous`] | guests' accounts | none: `authentication.providers` enables it |
//! | [`xep0215_external_services`] | STUN and TURN servers | `external_services` |
//! | [`xep0292_vcard4`] | vCard4 requests | `vcard4` |
//! | [`xep0355_delegation`] | namespaces that components answer | `delegation` |
//! | [`xep0356_privilege`] | components that act for accounts | `privilege` |
//! | [`xep0357_push`] | push notifications | `push` |
//! | [`xep0363_upload`] | slots for HTTP file upload | `upload` |
//! | [`xep0377_spam_reports`] | spam reports | `spam_reports` |
//! | [`xep0398_avatars`] | avatars in PEP, vCards and presence | `avatars` |
//! | [`xep0401_invitations`] | invitation links | `invitations` |
//! | [`xep0402_bookmarks`] | bookmarks in their old and new forms | `bookmarks` |
//! | [`xep0430_inbox`] | conversations with unread counts, off by default | `inbox` |
//! | [`xep0433_channel_search`] | room search | `channel_search` |
//! | [`xep0490_displayed`] | read state across devices | `displayed` |
//! | [`xep0492_notification_settings`] | muted conversations | `notification_settings` |
//! | [`xep0494_client_access`] | users list and revoke their devices | `client_access` |
//! | [`groups`] | groups shown in rosters | `groups` |
//! | [`shared_state`] | values and leases that connection managers share | `shared_state` |
//! | [`announcements`] | the message of the day, and the welcome message | `announcements` |
//! | [`access_lists`] | addresses that a domain blocks or allows | `access_lists` |
//! | [`back_end`] | sends messages for an app's back end, off by default | `back_end` |
//! | [`strangers`] | refuses messages from strangers, off by default | `strangers` |
//!
//! To add a module, add a file or folder named like `xepNNNN_name.rs`, a field of [`Config`], a line in the list below and, if needed, one
//! in [`declare`]. Then run `VESTA_UPDATE=1 tests/run tidy` to update the manual's XEP table and `doap.xml`.

pub mod access_lists;
mod account;
pub mod announcements;
pub mod back_end;
#[cfg(test)]
mod client_xeps;
mod compat;
mod core_specs;
#[cfg(test)]
mod cost;
mod entity;
mod erasure;
mod forms;
pub mod groups;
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
pub use switch::Switch;

/// The configuration of all modules of a virtual host, the table `[modules]`: a table for each, `[modules.offline]` for
/// instance. Every module can be switched off with `enabled = false`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// XEP-0030: service discovery.
    pub disco: xep0030_disco::Config,
    /// XEP-0157: contact addresses of the service.
    pub contact_addresses: xep0157_contact_addresses::Config,
    /// XEP-0199: ping.
    pub ping: xep0199_ping::Config,
    /// XEP-0092: software version.
    pub version: xep0092_version::Config,
    /// XEP-0202: entity time.
    pub time: xep0202_time::Config,
    /// XEP-0012: last activity.
    pub last_activity: xep0012_last_activity::Config,
    /// XEP-0045: rooms.
    pub muc: xep0045_muc::Config,
    /// MUC/Sub: subscriptions to rooms, for groups without presence.
    pub mucsub: xep0045_muc::mucsub::Config,
    /// XEP-0049: private XML storage.
    pub private: xep0049_private::Config,
    /// XEP-0054: vcard-temp.
    pub vcard: xep0054_vcard::Config,
    /// XEP-0077: in-band registration.
    pub registration: xep0077_registration::Config,
    /// XEP-0191: block lists.
    pub blocking: xep0191_blocking::Config,
    /// XEP-0313: message archive.
    pub archive: xep0313_archive::Config,
    /// XEP-0160: offline messages.
    pub offline: xep0160_offline::Config,
    /// XEP-0280: message carbons.
    pub carbons: xep0280_carbons::Config,
    /// XEP-0055: user search.
    pub search: xep0055_search::Config,
    /// XEP-0060: the publish-subscribe service.
    pub pubsub: xep0060_pubsub::Config,
    /// XEP-0114: external components. `[components]` defines them.
    pub components: xep0114_components::Config,
    /// XEP-0115: entity capabilities, which PEP needs for notifications.
    pub caps: xep0115_caps::Config,
    /// XEP-0163: personal eventing.
    pub pep: xep0163_pep::Config,
    /// XEP-0215: STUN and TURN servers for calls.
    pub external_services: xep0215_external_services::Config,
    /// XEP-0292: vCard4.
    pub vcard4: xep0292_vcard4::Config,
    /// XEP-0355: the `delegations` of external components.
    pub delegation: Switch,
    /// XEP-0356: the `privileges` of external components.
    pub privilege: Switch,
    /// XEP-0357: push notifications.
    pub push: xep0357_push::Config,
    /// XEP-0363: HTTP file upload. `[files]` says where the files are stored.
    pub upload: xep0363_upload::Config,
    /// XEP-0377: spam reports.
    pub spam_reports: xep0377_spam_reports::Config,
    /// XEP-0398: conversion between PEP avatars and vCard photos.
    pub avatars: xep0398_avatars::Config,
    /// XEP-0401: invitation links.
    pub invitations: xep0401_invitations::Config,
    /// XEP-0402: conversion between old and new bookmarks.
    pub bookmarks: xep0402_bookmarks::Config,
    /// XEP-0430: each user's conversations with unread counts.
    pub inbox: xep0430_inbox::Config,
    /// XEP-0433: search for public rooms.
    pub channel_search: xep0433_channel_search::Config,
    /// XEP-0490: synchronisation of the read state.
    pub displayed: xep0490_displayed::Config,
    /// XEP-0492: push notifications obey the settings with which users mute conversations.
    pub notification_settings: xep0492_notification_settings::Config,
    /// XEP-0494: users list and revoke their devices.
    pub client_access: Switch,
    /// Whether the host's users are guests (XEP-0175). It follows from `authentication.providers`.
    #[serde(skip)]
    pub anonymous: bool,
    /// The SOCKS5 proxy (XEP-0065), which all hosts share.
    #[serde(skip)]
    pub proxy: Option<xep0065_proxy::Config>,
    /// Groups shown in rosters.
    pub groups: groups::Config,
    /// Values and leases that connection managers share. `[acme]` needs it, and so does the deletion of expired files.
    pub shared_state: Switch,
    /// Messages that users get when they come online.
    pub announcements: announcements::Config,
    /// Addresses that are blocked or allowed for a whole domain.
    pub access_lists: access_lists::Config,
    /// A policy against messages from strangers.
    pub strangers: strangers::Config,
    /// Messages that an app's back end sends through the REST API.
    pub back_end: back_end::Config,
}

/// The modules that `config` enables, in run order. `started_at` is when this process started serving, for uptime queries.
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

/// Declares the modules' admin commands, jobs and personal data.
pub fn declare(declarations: &mut vesta_management::Declarations) {
    xep0054_vcard::commands::declare_commands(declarations);
    xep0357_push::user_devices::declare(declarations);
    xep0163_pep::commands::declare_commands(declarations);
    xep0363_upload::commands::declare_commands(declarations);
    groups::commands::declare(declarations);
    xep0401_invitations::commands::declare_commands(declarations);
    xep0377_spam_reports::commands::declare_commands(declarations);
    xep0313_archive::declare(declarations);
    retraction::declare(declarations);
    xep0430_inbox::commands::declare(declarations);
    xep0060_pubsub::commands::declare_commands(declarations);
    declarations.personal_data.push(Box::new(xep0060_pubsub::personal_data::PubsubPersonalData {
        markers_node: xep0490_displayed::NODE,
        is_setting_for: xep0492_notification_settings::is_setting_for,
    }));
    xep0045_muc::administration::declare(declarations);
    xep0357_push::commands::declare(declarations);
    xep0175_anonymous::declare(declarations);
    back_end::declare(declarations);
}

struct DisabledModules(Vec<Arc<dyn Module>>);

impl Module for DisabledModules {
    fn name(&self) -> &'static str {
        "disabled"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        self.0.iter().for_each(|module| hooks.add_disabled_module(module.clone()));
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

/// Every module, paired with whether it is enabled.
fn all_with_enabled_flag(config: &Config, started_at: Timestamp) -> Vec<(bool, Arc<dyn Module>)> {
    const UPDATE_BADGES: xep0430_inbox::TotalObserver = |context| Box::pin(xep0357_push::unread_total_changed(context));
    let last_activity = xep0012_last_activity::LastActivity::new(&config.last_activity, started_at);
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
    extensions.into_iter().filter(|(enabled, _)| *enabled).for_each(|(_, extend)| extend(&mut conversions));
    let groups = Arc::new(groups::Groups::new(&config.groups));
    let bookmark_source = (config.groups.enabled && config.bookmarks.enabled).then(|| groups.cache.clone());
    conversions.overlay = bookmark_source.clone().map(|it| Arc::new(xep0402_bookmarks::SharedOverlay(it)) as _);
    conversions.read_only_nodes.extend(config.vcard.read_only.then_some(xep0292_vcard4::NODE));
    let pep = xep0163_pep::Pep::new(&config.pep, config.caps.enabled.then(|| caps.clone()), conversions);
    let with_pep = |switch: &Switch| switch.enabled && config.pep.enabled;
    let avatars = Arc::new(xep0398_avatars::Avatars(pep.clone()));
    let bookmarks = Arc::new(xep0402_bookmarks::Bookmarks { pep: pep.clone(), groups: bookmark_source });
    let search = Arc::new(xep0055_search::UserSearch(config.search.clone()));
    let vcard_extensions = [
        with_pep(&config.avatars).then(|| avatars.clone() as _),
        config.search.enabled.then(|| search.clone() as _),
        config.groups.enabled.then(|| groups.clone() as _),
    ];
    let vcards =
        xep0054_vcard::VCards::new(&config.vcard).with_extensions(vcard_extensions.into_iter().flatten().collect());
    let private = xep0049_private::PrivateStorage::new(&config.private)
        .with_provider(with_pep(&config.bookmarks).then(|| bookmarks.clone() as _));
    let reports = Arc::new(xep0377_spam_reports::SpamReports(config.spam_reports.clone()));
    let blocking =
        xep0191_blocking::Blocking(config.blocking.clone(), config.spam_reports.enabled.then(|| reports.clone()));
    let inbox = xep0430_inbox::Inbox {
        config: config.inbox.clone(),
        pep: with_pep(&config.displayed).then(|| pep.clone()),
        total_observer: UPDATE_BADGES,
    };
    let has_muting = config.notification_settings.enabled || config.inbox.enabled || config.push.gateway.is_some();
    let channel_search = xep0433_channel_search::ChannelSearch { subdomains: config.muc.subdomains() };
    let archive = xep0313_archive::Archive::new(&config.archive)
        .with_extension(&xep0045_muc::mucsub::user_archive::SubscribedRooms);
    let mut rooms = xep0045_muc::MucService::new(&config.muc, &config.archive)
        .with_groups(groups.cache.clone())
        .with_subscriptions(config.mucsub);
    rooms.read_positions = config.inbox.enabled.then_some(&xep0430_inbox::room::RoomTimelines);
    vec![
        (config.disco.enabled, Arc::new(xep0030_disco::ServiceDiscovery)),
        (
            config.contact_addresses.enabled,
            Arc::new(xep0157_contact_addresses::ContactAddresses::new(&config.contact_addresses)),
        ),
        (config.ping.enabled, Arc::new(xep0199_ping::Ping)),
        (config.version.enabled, Arc::new(xep0092_version::SoftwareVersion::new(&config.version))),
        (config.time.enabled, Arc::new(xep0202_time::Time)),
        (config.last_activity.enabled, Arc::new(last_activity)),
        (config.muc.enabled, Arc::new(rooms)),
        (config.mucsub.enabled, Arc::new(xep0045_muc::mucsub::MucSub(config.mucsub))),
        (config.private.enabled, Arc::new(private)),
        (config.vcard.enabled, Arc::new(vcards)),
        (
            config.registration.enabled || config.registration.password_change,
            Arc::new(xep0077_registration::Registration::new(&config.registration)),
        ),
        (config.blocking.enabled, Arc::new(blocking)),
        (config.archive.enabled, Arc::new(archive)),
        (config.offline.enabled, Arc::new(xep0160_offline::OfflineMessages::new(&config.offline))),
        (config.carbons.enabled, Arc::new(xep0280_carbons::Carbons)),
        (config.pubsub.enabled, Arc::new(xep0060_pubsub::Pubsub::new(&config.pubsub))),
        (config.pep.enabled, pep.clone()),
        (with_pep(&config.avatars), avatars),
        (with_pep(&config.bookmarks), bookmarks),
        (with_pep(&config.vcard4), Arc::new(xep0292_vcard4::VCard4(pep.clone()))),
        (config.inbox.enabled, Arc::new(inbox)),
        (with_pep(&config.displayed), Arc::new(xep0490_displayed::DisplayedSync(pep.clone()))),
        (has_muting && config.pep.enabled, Arc::new(xep0492_notification_settings::NotificationSettings(pep))),
        (config.push.enabled, Arc::new(xep0357_push::Push(config.push.clone()))),
        (
            config.external_services.enabled,
            Arc::new(xep0215_external_services::ExternalServices(config.external_services.clone())),
        ),
        (config.upload.enabled, Arc::new(xep0363_upload::Upload::new(&config.upload))),
        (config.shared_state.enabled, Arc::new(shared_state::SharedState)),
        (config.announcements.enabled, Arc::new(announcements::Announcements(config.announcements.clone()))),
        (config.access_lists.enabled, Arc::new(access_lists::AccessLists(config.access_lists.clone()))),
        (config.back_end.enabled, Arc::new(back_end::BackEnd)),
        (config.groups.enabled, groups),
        (config.search.enabled, search),
        (config.channel_search.enabled && config.muc.enabled, Arc::new(channel_search)),
        (config.spam_reports.enabled && config.blocking.enabled, reports),
        (config.strangers.enabled, Arc::new(strangers::StrangerFilter(config.strangers.clone()))),
        (
            config.invitations.enabled,
            Arc::new(xep0401_invitations::Invitations::new(&config.invitations, &config.registration)),
        ),
        (config.components.enabled, Arc::new(xep0114_components::Components(config.components.external.clone()))),
        (config.privilege.enabled, Arc::new(xep0356_privilege::PrivilegedEntities(config.components.external.clone()))),
        (config.delegation.enabled, Arc::new(xep0355_delegation::Delegation::new(config.components.external.clone()))),
        (config.client_access.enabled, Arc::new(xep0494_client_access::ClientAccess)),
        (config.proxy.is_some(), Arc::new(xep0065_proxy::Proxy::new(config.proxy.clone().unwrap_or_default()))),
        (config.anonymous, Arc::new(xep0175_anonymous::Guests)),
        // Entity capabilities come last, because they hash the features that the other modules have added.
        (config.caps.enabled, caps),
    ]
}

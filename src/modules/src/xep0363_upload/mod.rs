//! XEP-0363: HTTP File Upload (version 1.2.0): slots, quotas and expiry. Connection managers transfer and store the
//! bytes.
//!
//! The service keeps each account's file metadata under one internal JID, made from the hash of the account's JID (the
//! "owner"). A connection manager keeps no state about an upload slot. It sends its `requests` through
//! [`Service::call`](vesta_engine::service::Service::call).

pub(crate) mod commands;
mod deletion;
mod due;
mod owners;
mod plain;
mod records;
mod service;
pub mod stored;
#[cfg(test)]
mod tests;
mod token;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{DiscoItem, Hooks};
use vesta_engine::module::{Module, Spec, Status};
use vesta_management::request::register_json;

pub use self::deletion::delete_bytes_of;
use crate::entity::service_address;
use crate::manifest::{Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "upload", section: "upload", rank: 1 }])
        .with_events(&["slot"])
        .with_declarations(commands::declare_commands)
        .with_ranges(&[
            // Durations are computed in milliseconds.
            ("keep_seconds", 0..=i64::MAX as i128 / 1000),
            ("slot_seconds", 1..=u32::MAX as i128),
        ]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 363,
    title: "HTTP File Upload",
    version: "1.2.0",
    status: Status::Partial,
    since: "0.1.1",
    note: "optional and missing: upload purposes; all files have the same retention",
};

pub(crate) const SUBDOMAIN: &str = "upload";

/// Key `upload`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the service `upload.DOMAIN`, if there is a URL for it.
    pub enabled: bool,
    /// The URL at which clients reach the web listener for files, such as `https://files.example.com`. Default:
    /// `web.public_url`.
    pub url: String,
    /// Replaces `url` for sessions on the plaintext HTTP listener. The server sets it when `url` is the default one for
    /// `localhost`.
    #[serde(skip)]
    pub plain_url: Option<String>,
    /// Largest file.
    pub file_bytes_max: u64,
    /// Total size of one account's files and unused slots. An expired or deleted file counts until its bytes have left
    /// the storage.
    pub account_bytes_max: u64,
    /// How long a file is kept. 0 means until its account is removed.
    pub keep_seconds: u64,
    /// How long a client has to begin its upload.
    pub slot_seconds: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: true,
            url: String::new(),
            plain_url: None,
            file_bytes_max: 100 << 20,
            account_bytes_max: 1 << 30,
            keep_seconds: 30 * 24 * 3600,
            slot_seconds: 300,
        }
    }
}

/// The HTTP file upload module.
pub struct Upload {
    config: Config,
    /// Whether each of the host's components may upload, by its domain.
    components: BTreeMap<String, bool>,
    signer: OnceLock<token::Signer>,
}

impl Upload {
    /// Creates the module from its configuration.
    pub fn new(config: &Config) -> Self {
        Self { config: config.clone(), components: BTreeMap::new(), signer: OnceLock::new() }
    }

    pub(crate) fn with_components(self, components: BTreeMap<String, bool>) -> Self {
        Self { components, ..self }
    }
}

impl Module for Upload {
    fn name(&self) -> &'static str {
        "upload"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.add_rename_rewriter(None, owners::transfer_files);
        let service = service_address(None, SUBDOMAIN, &hooks.host().domain);
        if self.config.url.is_empty() {
            return;
        }
        let Some(service) = service else { return };
        hooks.server.item(DiscoItem { jid: service.clone().into(), node: None, name: Some("File upload".into()) });
        if let Some(plain_url) = self.config.plain_url.clone() {
            let service = service.clone();
            let url = self.config.url.clone();
            hooks.interceptors.push(Arc::new(plain::PlainHttpSlots { service, url, plain_url }));
        }
        register_json(hooks, Arc::new(deletion::QuotaKeeper));
        hooks.service(service.domain().to_owned(), self);
    }
}

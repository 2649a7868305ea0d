//! The settings of the account pages, and a router's state for them.

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use vesta_common::pool::{Budget, Pool};
use vesta_xmpp::BareJid;

use super::downloads::Downloads;
use crate::support::mail::Smtp;
use crate::support::pages::Language;

/// Requests in progress, by address. Further ones get 429.
const REQUESTS: Budget = Budget { capacity: 256, per_party_max: 32 };
/// Exports in progress, by account. Each takes a thread.
const EXPORTS: Budget = Budget { capacity: 16, per_party_max: 2 };
/// Requests for a reset email that wait for their turn. Further ones are dropped and counted.
const RESET_REQUESTS_MAX: usize = 1024;

/// The settings of the account pages.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// Whether the pages are served.
    pub is_enabled: bool,
    /// The operator's name. `None`: the domain.
    pub name: Option<String>,
    /// The operator's logo.
    pub logo: Option<Logo>,
    /// How long an administrator's reset link is valid.
    pub reset_link_lifetime: Duration,
    /// Registrations per hour and address. 0 means no limit.
    pub registrations_per_hour: u32,
    /// Whether that limit applies to loopback addresses.
    pub limits_loopback_registrations: bool,
    /// The mail server.
    pub smtp: Option<Smtp>,
}

/// An image file.
#[derive(Clone, Debug)]
pub struct Logo {
    /// Its media type.
    pub media_type: &'static str,
    /// Its content.
    pub bytes: Bytes,
}

/// What a virtual host's users can do on the account pages.
#[derive(Clone, Debug, Default)]
pub struct HostPolicy {
    /// The URL of the pages, with a final slash. `None` if they are disabled, or if the configuration does not tell it.
    pub url: Option<String>,
    /// Whether users can change their passwords.
    pub allows_password_change: bool,
    /// Whether users can delete their accounts.
    pub allows_removal: bool,
    /// Whether users have profiles.
    pub has_profiles: bool,
}

/// A visitor's request for a reset email. The entered text may be a chat address, an email address or both, and may not exist.
pub(crate) struct ResetRequest {
    pub(crate) account: Option<BareJid>,
    pub(crate) email: Option<lettre::Address>,
    pub(crate) language: Language,
    pub(crate) client: IpAddr,
}

pub(crate) struct AccountPages {
    pub(crate) config: Config,
    pub(crate) requests: Pool<IpAddr>,
    pub(crate) exports: Pool<String>,
    pub(crate) downloads: Downloads,
    pub(crate) reset_requests: mpsc::Sender<ResetRequest>,
}

impl AccountPages {
    pub(crate) fn new(config: Config) -> (Self, mpsc::Receiver<ResetRequest>) {
        let (reset_requests, queue) = mpsc::channel(RESET_REQUESTS_MAX);
        let (requests, exports) = (Pool::new(REQUESTS), Pool::new(EXPORTS));
        (Self { config, requests, exports, downloads: Downloads::default(), reset_requests }, queue)
    }

    pub(crate) fn operator_name<'a>(&'a self, domain: &'a str) -> &'a str {
        self.config.name.as_deref().unwrap_or(domain)
    }
}

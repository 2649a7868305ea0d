//! The settings of the account pages, and a router's state for them.

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use vesta_common::pool::{Budget, Pool};
use vesta_modules::xep0054_vcard::photo::Photo;
use vesta_notice::Notice;
use vesta_xmpp::BareJid;

use super::downloads::Downloads;
use super::settings::{Entry, LOGO_KEY};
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

/// The maximum size of a [`Logo`].
pub const LOGO_BYTES_MAX: usize = 256 * 1024;

impl Logo {
    /// Recognises a file's format.
    ///
    /// # Errors
    /// The file is too large, or no image.
    pub fn from_bytes(bytes: Vec<u8>) -> Result<Self, Notice> {
        if bytes.len() > LOGO_BYTES_MAX {
            return Err(notice!("logo-too-large", "the file is larger than 256 KiB"));
        }
        // Dropping the zero bytes makes an SVG file in UTF-16 readable too.
        let text = String::from_utf8_lossy(&bytes).replace('\0', "");
        // A saved web page may contain SVG icons, but it is not an image.
        let is_svg = text.split_once("<svg").is_some_and(|(before, _)| !before.contains("<html"));
        let media_type = Photo::from_bytes(&bytes).map(|it| it.media_type).or(is_svg.then_some("image/svg+xml"));
        let media_type = media_type
            .ok_or_else(|| notice!("logo-not-image", "the file is not an SVG, PNG, JPEG, GIF or WebP image"))?;
        Ok(Self { media_type, bytes: bytes.into() })
    }

    /// The uploaded logo among the run-time settings.
    pub fn from_settings(entries: &[Entry]) -> Option<Self> {
        let row = entries.iter().find(|it| it.key == LOGO_KEY)?;
        Self::from_bytes(vesta_xmpp::sasl::decode_base64(&row.value).ok()?).ok()
    }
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
    /// Users can delete their conversations and files unless retracted messages are kept.
    pub retracted_messages: vesta_modules::xep0313_archive::RetractedMessages,
    /// Whether users have profiles.
    pub has_profiles: bool,
}

/// A visitor's request for a reset email. The entered text may be a chat address, an email address or both, and may not
/// exist.
pub(crate) struct ResetRequest {
    pub(crate) account: Option<BareJid>,
    pub(crate) email: Option<lettre::Address>,
    pub(crate) language: Language,
    pub(crate) client: IpAddr,
}

/// A router's requests, exports and downloads in progress, and its queue of reset emails.
pub(crate) struct AccountPages {
    pub(crate) requests: Pool<IpAddr>,
    pub(crate) exports: Pool<String>,
    pub(crate) downloads: Downloads,
    pub(crate) reset_requests: mpsc::Sender<ResetRequest>,
}

impl AccountPages {
    pub(crate) fn new() -> (Self, mpsc::Receiver<ResetRequest>) {
        let (reset_requests, queue) = mpsc::channel(RESET_REQUESTS_MAX);
        let requests = Pool::new(REQUESTS);
        let exports = Pool::new(EXPORTS);
        (Self { requests, exports, downloads: Downloads::default(), reset_requests }, queue)
    }
}

impl Config {
    pub(crate) fn operator_name<'a>(&'a self, domain: &'a str) -> &'a str {
        self.name.as_deref().unwrap_or(domain)
    }
}

//! A user as a provider describes them, and an account's link to that provider. The link is the value `identity:PROVIDER`.

use bytes::Bytes;
use vesta_xmpp::sasl::{Hash, encode_base64};
use vesta_xmpp::{BareJid, Element};

use super::access::{Access, CERTIFICATE, INTERNAL};
use super::ports::Undecided;
use super::provider::Outcome;

/// The namespace of the requests.
pub const NAMESPACE: &str = "urn:vesta:account";
pub(crate) const LINK_PREFIX: &str = "identity:";

/// A user, as an external provider describes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The provider's name.
    pub provider: String,
    /// The user's account.
    pub account: BareJid,
    /// The provider's permanent id of the user. The account refuses any other from then on. May be empty.
    pub subject: String,
    /// Changes with the user's password, which ends their sessions and tokens. May be empty.
    pub password_stamp: String,
    /// vCard fields by their path, such as `FN` or `EMAIL/USERID`.
    pub profile: Vec<(String, String)>,
}

/// The key of an account's link to a provider.
pub fn identity_key(provider: &str) -> String {
    [LINK_PREFIX, provider].concat()
}

impl Identity {
    /// A user of whom only the account is known.
    pub fn new(provider: &str, account: BareJid) -> Self {
        let (subject, password_stamp, profile) = Default::default();
        Self { provider: provider.into(), account, subject, password_stamp, profile }
    }

    /// The stored link. While it is equal to this, the account is up to date.
    pub fn record(&self) -> Bytes {
        self.record_element().to_bytes("")
    }

    pub(crate) fn record_element(&self) -> Element {
        let profile: String = self.profile.iter().map(|(path, value)| format!("{path}\0{value}\0")).collect();
        let record = Element::new("", "identity").with("subject", &self.subject).with("password", &self.password_stamp);
        record.with("profile", encode_base64(&Hash::Sha256.of(profile.as_bytes())[..12]))
    }

    /// Whether a stored link says that the provider has disabled or removed the user.
    pub fn is_disabled(record: &[u8]) -> bool {
        Element::parse(record).is_ok_and(|record| record.attribute("disabled").is_some())
    }

    /// The administrator's request that creates or updates the account.
    pub fn to_request(&self) -> Element {
        let fields = self
            .profile
            .iter()
            .map(|(path, value)| Element::new(NAMESPACE, "field").with("path", path).with_text(value));
        let request =
            Element::new(NAMESPACE, "provision").with("provider", &self.provider).with("subject", &self.subject);
        request.with("password", &self.password_stamp).with_children(fields)
    }

    pub(crate) fn from_request(account: BareJid, request: &Element) -> Self {
        let text = |element: &Element, name| element.attribute(name).unwrap_or_default().to_owned();
        let [provider, subject, password_stamp] = ["provider", "subject", "password"].map(|name| text(request, name));
        Self {
            provider,
            account,
            subject,
            password_stamp,
            profile: request.children().map(|it| (text(it, "path"), it.text())).collect(),
        }
    }
}

/// What a host's directory has said about a user who logs in without its password.
#[derive(Clone, Debug)]
pub struct Lookup {
    /// The directory's name.
    pub provider: String,
    /// `Rejected` stands for a disabled user.
    pub outcome: Outcome,
}

impl Lookup {
    /// Adds the answer to a request from [`Identity::to_request`]. An accepted user needs a request of their own before it.
    pub fn add_to(&self, request: Element) -> Element {
        let status = match self.outcome {
            Outcome::Accepted(_) => "enabled",
            Outcome::Rejected => "disabled",
            Outcome::Unknown => "unknown",
            Outcome::Unavailable => "unavailable",
        };
        request.with("directory", &self.provider).with("status", status)
    }

    pub(crate) fn from_request(request: &Element) -> Option<Self> {
        let outcome = match request.attribute("status")? {
            "enabled" => Outcome::Accepted(None),
            "disabled" => Outcome::Rejected,
            "unknown" => Outcome::Unknown,
            _ => Outcome::Unavailable,
        };
        Some(Self { provider: request.attribute("directory")?.into(), outcome })
    }

    /// Whether the directory lets `provider` open the account.
    pub(crate) fn allows(&self, provider: &str, access: Option<&Access>) -> Result<bool, Undecided> {
        let owner = access.and_then(Access::owner);
        Ok(match self.outcome {
            Outcome::Accepted(_) => true,
            Outcome::Rejected => owner == Some(INTERNAL),
            Outcome::Unknown => owner != Some(&self.provider),
            // The last synchronization decides for an account that has an owner. Otherwise it may be the directory's.
            Outcome::Unavailable if owner.is_some() || (access.is_some() && provider == CERTIFICATE) => true,
            Outcome::Unavailable => return Err(Undecided),
        })
    }
}

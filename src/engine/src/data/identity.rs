//! A user as an identity provider describes them, and an account's link to that provider. The link is stored with the
//! account under the key `identity:PROVIDER`.

use bytes::Bytes;
use vesta_xmpp::sasl::{Hash, encode_base64};
use vesta_xmpp::{BareJid, Element};

use super::access::{AccountAccess, CERTIFICATE_PROVIDER, INTERNAL_PROVIDER};
use super::ports::OutcomeUnknown;
use super::provider::Outcome;

/// The namespace of administrators' account requests, such as `<provision/>`.
pub const NAMESPACE: &str = "urn:vesta:account";
pub(crate) const LINK_KEY_PREFIX: &str = "identity:";
/// Precedes the second value in [`Identity::subject`] and [`Identity::password_stamp`], because the released struct
/// cannot gain fields. XML cannot hold this character, so no stored value contains it.
const SEPARATOR: char = '\0';

/// Splits a field into its first value and its optional second one.
fn split_values(field: &str) -> (&str, Option<&str>) {
    field.split_once(SEPARATOR).map_or((field, None), |(first, second)| (first, Some(second)))
}

fn set_second_value(field: &mut String, value: Option<&str>) {
    if let Some(value) = value {
        *field = format!("{}{SEPARATOR}{value}", split_values(field).0);
    }
}

/// Whether the difference between two provider links shows that the user has a new password.
pub(crate) fn has_password_changed(before: &Element, after: &Element) -> bool {
    // A key stamp that only one of the links has is no change.
    let key_stamps = before.attribute("keys").zip(after.attribute("keys"));
    let have_keys_changed = key_stamps.is_some_and(|(before, after)| before != after);
    before.attribute("password") != after.attribute("password") || have_keys_changed
}

/// A user, as an external provider describes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The provider's name.
    pub provider: String,
    /// The user's account.
    pub account: BareJid,
    /// The provider's permanent id of the user. Once it is stored, the account refuses logins with a different id. May
    /// be empty. [`Identity::with_shared_id`] appends a second id.
    pub subject: String,
    /// A value that changes with the user's password. A change ends the user's sessions and tokens. May be empty.
    /// [`Identity::with_key_stamp`] appends a second value.
    pub password_stamp: String,
    /// vCard fields by their path, such as `FN` or `EMAIL/USERID`.
    pub profile: Vec<(String, String)>,
}

/// The child of a vCard that tells the vCard module that an app is saving it. It is not stored.
pub fn app_marker() -> Element {
    Element::new(NAMESPACE, "from-app")
}

/// The store key of the value that links an account to an identity provider.
pub fn identity_key(provider: &str) -> String {
    [LINK_KEY_PREFIX, provider].concat()
}

impl Identity {
    /// The password stamp of a user whose directory withholds it. The stored stamp stays, and no session ends.
    pub const WITHHELD_STAMP: &str = "\u{1}";

    /// Creates an identity with only the provider and the account set.
    pub fn new(provider: &str, account: BareJid) -> Self {
        Self {
            provider: provider.into(),
            account,
            subject: Default::default(),
            password_stamp: Default::default(),
            profile: Default::default(),
        }
    }

    /// Adds the id that all of the user's credentials share, for a provider whose subject varies between them.
    #[must_use]
    pub fn with_shared_id(mut self, id: Option<&str>) -> Self {
        set_second_value(&mut self.subject, id);
        self
    }

    /// Adds a value that changes with the user's Kerberos keys. Its appearance ends no sessions, because release 0.1.1
    /// omits it.
    #[must_use]
    pub fn with_key_stamp(mut self, stamp: Option<&str>) -> Self {
        set_second_value(&mut self.password_stamp, stamp);
        self
    }

    fn is_stamp_withheld(&self) -> bool {
        split_values(&self.password_stamp).0 == Self::WITHHELD_STAMP
    }

    fn add_ids_and_stamps_to(&self, element: Element) -> Element {
        let (subject, id) = split_values(&self.subject);
        let (password, keys) = split_values(&self.password_stamp);
        let password = if self.is_stamp_withheld() { "" } else { password };
        [("subject", Some(subject)), ("shared-id", id), ("password", Some(password)), ("keys", keys)]
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
            .fold(element, |element, (name, value)| element.with(name, value))
    }

    /// Whether provisioning would leave an account's stored provider link as it is.
    pub fn is_stored_as(&self, link: &[u8]) -> bool {
        self.to_stored_bytes() == link
            || Element::parse(link).is_ok_and(|link| self.updated_link(&link).is_some_and(|it| it == link))
    }

    /// Whether an account's stored provider link is for this user, or for nobody yet.
    pub fn matches_link(&self, link: &[u8]) -> bool {
        Element::parse(link).is_ok_and(|link| self.updated_link(&link).is_some())
    }

    /// The link that replaces `link`, or `None` if that is another user's. The stored subject never changes, because
    /// routers of earlier releases compare nothing else.
    pub(crate) fn updated_link(&self, link: &Element) -> Option<Element> {
        let mut merged = self.clone();
        if self.is_stamp_withheld() {
            merged.password_stamp = link.attribute("password").unwrap_or_default().into();
        }
        let (_, key_stamp) = split_values(&self.password_stamp);
        let merged = merged.with_key_stamp(key_stamp.or(link.attribute("keys")));
        // A link without a subject is for nobody yet, so this user gets it.
        let Some(stored_subject) = link.attribute("subject").filter(|it| !it.is_empty()) else {
            return Some(merged.to_stored_element());
        };
        let (subject, id) = split_values(&self.subject);
        let stored_id = link.attribute("shared-id");
        let is_same_user = match (id, stored_id) {
            (Some(id), Some(stored_id)) => id == stored_id,
            // At most one side has a shared id. It may equal the other side's subject.
            _ => subject == stored_subject || id == Some(stored_subject) || stored_id == Some(subject),
        };
        let merged = Self { subject: stored_subject.into(), ..merged }.with_shared_id(id.or(stored_id));
        is_same_user.then(|| merged.to_stored_element())
    }

    /// Serializes the provider link that is stored with the account. If the stored link equals the result, the account
    /// is up to date.
    pub fn to_stored_bytes(&self) -> Bytes {
        self.to_stored_element().to_bytes("")
    }

    pub(crate) fn to_stored_element(&self) -> Element {
        let profile: String = self.profile.iter().map(|(path, value)| format!("{path}\0{value}\0")).collect();
        let record = self.add_ids_and_stamps_to(Element::new("", "identity"));
        record.with("profile", encode_base64(&Hash::Sha256.compute_digest(profile.as_bytes())[..12]))
    }

    /// Whether an account's stored provider link says that the provider has disabled or removed the user.
    pub fn is_disabled(record: &[u8]) -> bool {
        Element::parse(record).is_ok_and(|record| record.attribute("disabled").is_some())
    }

    /// The administrator's request that creates or updates the account.
    pub fn to_request(&self) -> Element {
        let fields = self
            .profile
            .iter()
            .map(|(path, value)| Element::new(NAMESPACE, "field").with("path", path).with_text(value));
        let request = self.add_ids_and_stamps_to(Element::new(NAMESPACE, "provision").with("provider", &self.provider));
        let request = if self.is_stamp_withheld() { request.with("stamp-withheld", "true") } else { request };
        request.with_children(fields)
    }

    pub(crate) fn from_request(account: BareJid, request: &Element) -> Self {
        let text = |element: &Element, name| element.attribute(name).unwrap_or_default().to_owned();
        let [provider, subject, password_stamp] = ["provider", "subject", "password"].map(|name| text(request, name));
        let is_withheld = request.attribute("stamp-withheld").is_some();
        Self {
            provider,
            account,
            subject,
            password_stamp: if is_withheld { Self::WITHHELD_STAMP.into() } else { password_stamp },
            profile: request.children().map(|it| (text(it, "path"), it.text())).collect(),
        }
        .with_shared_id(request.attribute("shared-id"))
        .with_key_stamp(request.attribute("keys"))
    }
}

/// A directory's answer about a user who logs in by other means than the directory's password.
#[derive(Clone, Debug)]
pub struct DirectoryLookup {
    /// The directory's name.
    pub provider: String,
    /// The directory's answer. `Rejected` means that the user is disabled.
    pub outcome: Outcome,
}

impl DirectoryLookup {
    /// Adds the answer to a request from [`Identity::to_request`]. An accepted user must first be provisioned by a
    /// separate request.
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

    /// Whether the directory's answer allows a login to the account through `provider`.
    pub(crate) fn allows_login(&self, provider: &str, access: Option<&AccountAccess>) -> Result<bool, OutcomeUnknown> {
        let owner = access.and_then(AccountAccess::owning_provider);
        Ok(match self.outcome {
            Outcome::Accepted(_) => true,
            // The directory has disabled a user of this name, which concerns every account but an internal one.
            Outcome::Rejected => owner == Some(INTERNAL_PROVIDER),
            // The directory does not know the user, which concerns only an account that it owns.
            Outcome::Unknown => owner != Some(&self.provider),
            // The directory is unavailable. If a provider owns the account, the last directory synchronization decides.
            // An account without an owner may belong to the directory.
            Outcome::Unavailable if owner.is_some() || (access.is_some() && provider == CERTIFICATE_PROVIDER) => true,
            Outcome::Unavailable => return Err(OutcomeUnknown),
        })
    }
}

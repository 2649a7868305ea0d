//! A user as an identity provider describes them, and an account's link to that provider. The link is stored with the
//! account under the key `identity:PROVIDER`.
//!
//! The link is an XML element with the provider's id of the user (the *subject*), a hash of the profile, and *stamps*:
//! opaque values that change whenever the user's password or Kerberos keys change.

use bytes::Bytes;
use vesta_xmpp::sasl::{Hash, encode_base64};
use vesta_xmpp::{BareJid, Element};

use super::access::{AccountAccess, CERTIFICATE_PROVIDER, INTERNAL_PROVIDER};
use super::ports::OutcomeUnknown;
use super::provider::Outcome;

/// The namespace of administrators' account requests, such as `<provision/>`.
pub const NAMESPACE: &str = "urn:vesta:account";
pub(crate) const LINK_KEY_PREFIX: &str = "identity:";
/// `Identity::subject` and `Identity::password_stamp` can each hold two values, because the released struct cannot gain
/// fields. This character separates the two. XML cannot hold it, so no stored value contains it.
const SEPARATOR: char = '\0';
/// How many bytes of the profile's hash a provider link stores.
const PROFILE_HASH_BYTES: usize = 12;

/// Splits a field into its first value and its optional second one.
fn split_values(field: &str) -> (&str, Option<&str>) {
    match field.split_once(SEPARATOR) {
        Some((first, second)) => (first, Some(second)),
        None => (field, None),
    }
}

/// Sets a field's second value. `None` leaves the field unchanged.
fn set_second_value(field: &mut String, value: Option<&str>) {
    if let Some(value) = value {
        let (first, _) = split_values(field);
        *field = format!("{first}{SEPARATOR}{value}");
    }
}

/// Whether the difference between two provider links shows that the user has a new password.
pub(crate) fn has_password_changed(before: &Element, after: &Element) -> bool {
    let have_keys_changed = match (before.attribute("keys"), after.attribute("keys")) {
        (Some(old_stamp), Some(new_stamp)) => old_stamp != new_stamp,
        // A key stamp that only one of the links has is no change.
        _ => false,
    };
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

    /// Adds a value that changes with the user's Kerberos keys. Release 0.1.1 omits this value, so a link that
    /// gets it for the first time ends no sessions.
    #[must_use]
    pub fn with_key_stamp(mut self, stamp: Option<&str>) -> Self {
        set_second_value(&mut self.password_stamp, stamp);
        self
    }

    fn is_stamp_withheld(&self) -> bool {
        let (password_stamp, _) = split_values(&self.password_stamp);
        password_stamp == Self::WITHHELD_STAMP
    }

    /// Adds the user's ids and stamps to a provider link or a request, as attributes.
    fn add_ids_and_stamps_to(&self, mut element: Element) -> Element {
        let (subject, shared_id) = split_values(&self.subject);
        let (password_stamp, key_stamp) = split_values(&self.password_stamp);
        let password_stamp = if self.is_stamp_withheld() { "" } else { password_stamp };
        element = element.with("subject", subject);
        if let Some(shared_id) = shared_id {
            element = element.with("shared-id", shared_id);
        }
        element = element.with("password", password_stamp);
        if let Some(key_stamp) = key_stamp {
            element = element.with("keys", key_stamp);
        }
        element
    }

    /// Whether provisioning would leave an account's stored provider link as it is.
    pub fn is_stored_as(&self, link: &[u8]) -> bool {
        if self.to_stored_bytes() == link {
            return true;
        }
        let Ok(stored) = Element::parse(link) else { return false };
        self.updated_link(&stored).is_some_and(|updated| updated == stored)
    }

    /// Whether an account's stored provider link is for this user, or for nobody yet.
    pub fn matches_link(&self, link: &[u8]) -> bool {
        Element::parse(link).is_ok_and(|link| self.updated_link(&link).is_some())
    }

    /// The link that replaces `link`, or `None` if that is another user's. The stored subject never changes, because
    /// routers of earlier releases compare nothing else.
    pub(crate) fn updated_link(&self, link: &Element) -> Option<Element> {
        let merged = self.with_missing_stamps_from(link);
        // A link without a subject is for nobody yet, so this user gets it.
        let Some(stored_subject) = link.attribute("subject").filter(|it| !it.is_empty()) else {
            return Some(merged.to_stored_element());
        };
        let stored_shared_id = link.attribute("shared-id");
        if !self.is_same_user(stored_subject, stored_shared_id) {
            return None;
        }
        let (_, shared_id) = split_values(&self.subject);
        let updated = Self { subject: stored_subject.into(), ..merged }.with_shared_id(shared_id.or(stored_shared_id));
        Some(updated.to_stored_element())
    }

    /// A copy of this identity that takes from `link` the stamps which the provider has withheld or omitted.
    fn with_missing_stamps_from(&self, link: &Element) -> Self {
        let mut merged = self.clone();
        if self.is_stamp_withheld() {
            merged.password_stamp = link.attribute("password").unwrap_or_default().into();
        }
        let (_, key_stamp) = split_values(&self.password_stamp);
        merged.with_key_stamp(key_stamp.or(link.attribute("keys")))
    }

    /// Whether the ids in a stored link identify this user.
    fn is_same_user(&self, stored_subject: &str, stored_shared_id: Option<&str>) -> bool {
        let (subject, shared_id) = split_values(&self.subject);
        if let (Some(shared_id), Some(stored_shared_id)) = (shared_id, stored_shared_id) {
            return shared_id == stored_shared_id;
        }
        // At most one side has a shared id. It may equal the other side's subject.
        subject == stored_subject || shared_id == Some(stored_subject) || stored_shared_id == Some(subject)
    }

    /// Serializes the provider link that is stored with the account. If the stored link equals the result, the account
    /// is up to date.
    pub fn to_stored_bytes(&self) -> Bytes {
        self.to_stored_element().to_bytes("")
    }

    /// The provider link. It holds only a hash of the profile, which is enough to notice a change.
    pub(crate) fn to_stored_element(&self) -> Element {
        let profile: String = self.profile.iter().map(|(path, value)| format!("{path}\0{value}\0")).collect();
        let record = self.add_ids_and_stamps_to(Element::new("", "identity"));
        let profile_hash = Hash::Sha256.compute_digest(profile.as_bytes());
        record.with("profile", encode_base64(&profile_hash[..PROFILE_HASH_BYTES]))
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

    /// The inverse of `to_request`.
    pub(crate) fn from_request(account: BareJid, request: &Element) -> Self {
        let attribute_of = |element: &Element, name| element.attribute(name).unwrap_or_default().to_owned();
        let is_withheld = request.attribute("stamp-withheld").is_some();
        let identity = Self {
            provider: attribute_of(request, "provider"),
            account,
            subject: attribute_of(request, "subject"),
            password_stamp: if is_withheld { Self::WITHHELD_STAMP.into() } else { attribute_of(request, "password") },
            profile: request.children().map(|field| (attribute_of(field, "path"), field.text())).collect(),
        };
        identity.with_shared_id(request.attribute("shared-id")).with_key_stamp(request.attribute("keys"))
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

    /// Reads the answer that `add_to` has added. `None` if the request has none.
    pub(crate) fn from_request(request: &Element) -> Option<Self> {
        let outcome = match request.attribute("status")? {
            "enabled" => Outcome::Accepted(None),
            "disabled" => Outcome::Rejected,
            "unknown" => Outcome::Unknown,
            _ => Outcome::Unavailable,
        };
        Some(Self { provider: request.attribute("directory")?.into(), outcome })
    }

    /// Whether the directory's answer allows a login through `provider`. `access` is `None` if the account does not
    /// exist. Fails if the directory is unavailable and the login cannot be decided without it.
    pub(crate) fn allows_login(&self, provider: &str, access: Option<&AccountAccess>) -> Result<bool, OutcomeUnknown> {
        let owner = access.and_then(AccountAccess::owning_provider);
        match self.outcome {
            Outcome::Accepted(_) => Ok(true),
            // The directory has disabled a user of this name, which concerns every account but an internal one.
            Outcome::Rejected => Ok(owner == Some(INTERNAL_PROVIDER)),
            // The directory does not know the user, which concerns only an account that it owns.
            Outcome::Unknown => Ok(owner != Some(&self.provider)),
            Outcome::Unavailable => {
                // If a provider owns the account, the last directory synchronization decides. An account without an
                // owner may belong to the directory, so it can log in only if it exists and uses a certificate.
                let is_certificate_of_existing_account = access.is_some() && provider == CERTIFICATE_PROVIDER;
                if owner.is_some() || is_certificate_of_existing_account { Ok(true) } else { Err(OutcomeUnknown) }
            }
        }
    }
}

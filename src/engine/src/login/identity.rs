//! An account's link to a provider. It is the value `identity:PROVIDER`.

use bytes::Bytes;
use vesta_xmpp::sasl::{Hash, encode_base64};
use vesta_xmpp::{BareJid, Element, ns};

use super::access::{CERTIFICATE, INTERNAL};
use super::ownership::{self, Claim, Surroundings};
use super::revocation::{self, Cause};
use super::{Access, Outcome};
use crate::admin_requests::{self, NAMESPACE};
use crate::hooks::{AccountError, Context};
use crate::ports::Undecided;
use crate::store::{AccessChange, Change};
use crate::{StoreError, accounts};

pub(super) const LINK_PREFIX: &str = "identity:";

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

    fn record_element(&self) -> Element {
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
    fn allows(&self, provider: &str, access: Option<&Access>) -> Result<bool, Undecided> {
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

/// Why a provider's user does not get the account of their name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The directory has disabled or removed them.
    Disabled,
    /// The account is not theirs, for this reason.
    Foreign(&'static str),
}

fn stored(access: &Access, provider: &str) -> Result<Option<Element>, StoreError> {
    let link = access.link(provider).map(|link| Element::parse(link)).transpose();
    link.map_err(|error| StoreError::Broken(format!("an identity is corrupt: {error}")))
}

/// Applies the rules of [`ownership::claim`], and returns the account's access after that.
async fn claim(
    context: &mut Context<'_>,
    access: Access,
    provider: &str,
) -> Result<Result<Access, Refusal>, AccountError> {
    match ownership::claim(provider, &access, Surroundings::of(context)) {
        Claim::Refuse(reason) => return Ok(Err(Refusal::Foreign(reason))),
        Claim::Open => return Ok(Ok(access)),
        Claim::Share => ownership::keep_internal(context).await?,
        Claim::TakeOver => ownership::take_over(context, &access, provider).await?,
    }
    Ok(Ok(context.access().await?.ok_or(AccountError::NotFound)?))
}

/// Creates or updates the account of a provider's user.
pub(crate) async fn provision(
    context: &mut Context<'_>,
    identity: &Identity,
    lookup: Option<&Lookup>,
) -> Result<Result<(), Refusal>, AccountError> {
    let (access, provider, now) = (context.reload_access().await?, &identity.provider, identity.record_element());
    if !lookup.map_or(Ok(true), |lookup| lookup.allows(provider, access.as_ref()))? {
        return Ok(Err(Refusal::Disabled));
    }
    let mut before = None;
    if let Some(access) = access {
        let link = stored(&access, provider)?;
        let subject = link.as_ref().and_then(|link| link.attribute("subject")).unwrap_or_default();
        if !subject.is_empty() && subject != identity.subject {
            return Ok(Err(Refusal::Foreign("it belongs to another subject of this provider")));
        }
        match claim(context, access, provider).await? {
            Ok(access) => before = stored(&access, provider)?,
            Err(refusal) => return Ok(Err(refusal)),
        }
    } else {
        accounts::create_without_password(context).await?;
    }
    if before.as_ref() == Some(&now) {
        return Ok(Ok(()));
    }
    let differs = |name| before.as_ref().is_some_and(|before| before.attribute(name) != now.attribute(name));
    if !identity.profile.is_empty() && (before.is_none() || differs("profile")) {
        fill_vcard(context, &identity.profile).await?;
    }
    let is_first = before == Some(Identity::new(provider, identity.account.clone()).record_element());
    if differs("password") && !is_first {
        revocation::raise(context, Cause::Password, AccessChange::default()).await?;
    }
    save(context, provider, &now).await.map(Ok)
}

/// A link is written after the revocation that it causes, so that the next synchronization repeats one that has failed.
async fn save(context: &mut Context<'_>, provider: &str, link: &Element) -> Result<(), AccountError> {
    let written = context.write(vec![Change::DataPut { key: identity_key(provider), value: link.to_bytes("") }]).await;
    context.forget_access();
    Ok(written?)
}

/// Ends the access of a user whom the provider no longer admits. An account without an owner becomes the provider's, so that its
/// stored password ends too.
pub(crate) async fn disable(context: &mut Context<'_>, provider: &str) -> Result<Result<(), Refusal>, AccountError> {
    let access = context.reload_access().await?.ok_or(AccountError::NotFound)?;
    let link = match claim(context, access, provider).await? {
        Ok(access) => stored(&access, provider)?,
        Err(refusal) => return Ok(Err(refusal)),
    };
    let link = link.unwrap_or_else(|| Identity::new(provider, context.account.jid.clone()).record_element());
    revocation::raise(context, Cause::Disabled, AccessChange::default()).await?;
    save(context, provider, &link.with("disabled", "true")).await.map(Ok)
}

/// Replaces the provider's fields, and keeps the others. An empty value removes its field.
async fn fill_vcard(context: &mut Context<'_>, profile: &[(String, String)]) -> Result<(), AccountError> {
    let empty = Element::new(ns::VCARD, "vCard");
    let mut card = match admin_requests::as_owner(context, false, &empty).await {
        Err(error) if error.kind == vesta_xmpp::stanza_error::ErrorType::Wait => {
            return Err(Undecided.into());
        }
        card => card.ok().flatten().unwrap_or(empty),
    };
    for (path, value) in profile {
        let (outer, inner) = path.split_once('/').map_or((path.as_str(), None), |(outer, inner)| (outer, Some(inner)));
        let mut field = card
            .take_child(ns::VCARD, outer)
            .filter(|_| inner.is_some())
            .unwrap_or_else(|| Element::new(ns::VCARD, outer));
        match inner {
            Some(inner) => {
                field.take_child(ns::VCARD, inner);
                field =
                    field.with_children((!value.is_empty()).then(|| Element::new(ns::VCARD, inner).with_text(value)));
            }
            None if value.is_empty() => {}
            None => field = field.with_text(value),
        }
        if !field.nodes().is_empty() {
            card.push(field);
        }
    }
    if let Err(error) = admin_requests::as_owner(context, true, &card).await {
        tracing::debug!(account = %context.account.jid, %error, "the provider's profile was not saved, because the vCard module is off or has refused it");
    }
    Ok(())
}

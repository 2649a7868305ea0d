//! An account's link to an external provider. It is the value `identity:PROVIDER`.

use bytes::Bytes;
use vesta_xmpp::sasl::{Hash, encode_base64};
use vesta_xmpp::{BareJid, Element, ns};

use super::devices;
use crate::admin_requests::{self, NAMESPACE};
use crate::hooks::{AccountError, Context};
use crate::store::Change;
use crate::{StoreError, accounts};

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
    format!("identity:{provider}")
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

async fn stored(context: &mut Context<'_>, provider: &str) -> Result<Option<Element>, StoreError> {
    let value = context.data(&identity_key(provider)).await?;
    value
        .map(|value| {
            Element::parse(&value).map_err(|error| StoreError::Broken(format!("an identity is corrupt: {error}")))
        })
        .transpose()
}

/// Creates or updates the account. `false`: it belongs to another user of that provider.
pub(crate) async fn provision(context: &mut Context<'_>, identity: &Identity) -> Result<bool, AccountError> {
    if !context.account_exists().await? {
        accounts::create_without_password(context).await?;
    }
    let (before, now) = (stored(context, &identity.provider).await?, identity.record_element());
    let differs = |name| before.as_ref().is_some_and(|before| before.attribute(name) != now.attribute(name));
    if differs("subject") {
        tracing::warn!(account = %identity.account, provider = identity.provider, "refused a login, because the account belongs to another subject of the provider; remove the account to free its name");
        return Ok(false);
    }
    if before.as_ref() == Some(&now) {
        return Ok(true);
    }
    if differs("password") {
        accounts::end_access(context, "the password has been changed").await?;
    }
    if !identity.profile.is_empty() && (before.is_none() || differs("profile")) {
        fill_vcard(context, &identity.profile).await?;
    }
    context.write(vec![Change::DataPut { key: identity_key(&identity.provider), value: now.to_bytes("") }]).await?;
    Ok(true)
}

/// Ends the sessions and tokens of a user whom the provider no longer admits.
pub(crate) async fn disable(context: &mut Context<'_>, provider: &str) -> Result<(), StoreError> {
    devices::revoke_all(context).await?;
    accounts::end_sessions(context, "the account has been disabled").await;
    let Some(record) = stored(context, provider).await? else { return Ok(()) };
    context
        .write(vec![Change::DataPut {
            key: identity_key(provider),
            value: record.with("disabled", "true").to_bytes(""),
        }])
        .await
}

/// Replaces the provider's fields, and keeps the others. An empty value removes its field.
async fn fill_vcard(context: &mut Context<'_>, profile: &[(String, String)]) -> Result<(), AccountError> {
    let empty = Element::new(ns::VCARD, "vCard");
    let mut card = match admin_requests::as_owner(context, false, &empty).await {
        Err(error) if error.kind == vesta_xmpp::stanza_error::ErrorType::Wait => {
            return Err(crate::ports::Undecided.into());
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

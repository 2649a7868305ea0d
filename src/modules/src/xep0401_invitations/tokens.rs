//! Stores a host's open invitations as key-value data of the service `invitations.HOST`. Only the leader of that service's shard writes
//! them, so a token can be used only once. Only a token's hash is stored; it is also the invitation's id.

use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::Arc;

use async_trait::async_trait;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use vesta_engine::StoreError;
use vesta_engine::hooks::{AccountError, Context, IqAnswer};
use vesta_engine::login::CredentialGeneration;
use vesta_engine::service::{Service, is_service_itself};
use vesta_engine::store::Change;
use vesta_management::coded::Error;
use vesta_management::request::{self as typed, Request, Respond};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope};

use super::{Accounts, Invitations};
use crate::entity::{hash_name, parse_stored_xml, payload_of, service_address};
use crate::refusal::respond;

/// The namespace of requests to the service.
///
/// | request | attributes | effect |
/// |---|---|---|
/// | `create` | `creator`, `contact`, `account`, `register`, `username` | answers with `uri`, `url` and `expires`, or with `<refused/>` |
/// | | `issuer`, `generation` | an administrator instead of a `creator`; the invitation ends with that generation |
/// | | `api-token`, `not-after` | the hash and expiry of the administrator's API token; the invitation ends with that token |
/// | `list` | | answers with all invitations |
/// | `show` | `id` | answers with the invitation, unless it is claimed |
/// | `check`, `claim` | `id`, `username` | answers if it can register an account; `claim` reserves it for that name |
/// | `release`, `revoke` | `id` | undoes a claim; removes it |
/// | `accept` | `id`, `creator`, `by` | answers, and removes it, if it makes `by` the creator's contact |
/// | `forget` | `creator` | removes an account's invitations |
pub const NAMESPACE: &str = "urn:vesta:invitations";
pub(super) const KEY_PREFIX: &str = "invitation:";
const OPEN_INVITATIONS_MAX: usize = 10_000;
/// The characters that are percent-encoded in an XMPP URI (RFC 5122 §2.2).
const URI_ESCAPE_SET: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_').remove(b'@');

/// The address of a host's invitation service.
pub fn token_store_address(host: &str) -> Option<BareJid> {
    service_address(None, "invitations", host)
}

/// The `xmpp:` URI of a stored invitation.
pub(super) fn invitation_uri(invitation: &Element, host: &str, token: &str) -> String {
    let [creator, register, account, username] =
        ["creator", "register", "account", "username"].map(|name| invitation.attribute(name));
    let (address, action, suffix) = match (creator.filter(|_| register.is_none()), username) {
        (Some(creator), _) => (creator.to_owned(), "roster", if account.is_some() { ";ibr=y" } else { "" }),
        (None, Some(name)) => (format!("{name}@{host}"), "register", ""),
        (None, None) => (host.to_owned(), "register", ""),
    };
    format!("xmpp:{}?{action};preauth={token}{suffix}", utf8_percent_encode(&address, URI_ESCAPE_SET))
}

fn is_unexpired(context: &Context<'_>, invitation: &Element) -> bool {
    invitation
        .attribute("expires")
        .and_then(DateTime::parse)
        .is_some_and(|expires| expires > DateTime::from_unix_ms(context.now().0))
}

/// Whether the issuing administrator's logins and API token have not been revoked since the invitation was issued. The administrator may
/// belong to another host.
async fn has_valid_issuer(context: &Context<'_>, invitation: &Element) -> Result<bool, StoreError> {
    if let Some(hash) = invitation.attribute("api-token")
        && !context.store().has_api_token(hash).await?
    {
        return Ok(false);
    }
    let Some(issuer) = invitation.attribute("issuer").and_then(|it| BareJid::parse(it).ok()) else { return Ok(true) };
    let issued = CredentialGeneration::parse(invitation.attribute("generation"));
    Ok(context.store().access(&issuer).await?.is_some_and(|access| access.check_credential(issued).is_ok()))
}

/// Splits the stored invitations into usable ones and those that have expired or whose issuer is no longer valid.
async fn partition_usable(context: &Context<'_>) -> Result<(Vec<Element>, Vec<Element>), StoreError> {
    let (mut usable, mut unusable, mut issuers) = (Vec::new(), Vec::new(), BTreeMap::new());
    for invitation in load_all(context).await? {
        let is_valid = match issuers
            .entry(["issuer", "generation", "api-token"].map(|it| invitation.attribute(it).map(str::to_owned)))
        {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(new) => *new.insert(has_valid_issuer(context, &invitation).await?),
        };
        if is_valid && is_unexpired(context, &invitation) { &mut usable } else { &mut unusable }.push(invitation);
    }
    Ok((usable, unusable))
}

fn storage_key(invitation: &Element) -> String {
    [KEY_PREFIX, invitation.attribute("id").unwrap_or_default()].concat()
}

fn put_change(invitation: &Element) -> Change {
    Change::DataPut { key: storage_key(invitation), value: invitation.to_bytes("") }
}

fn removal_change(invitation: &Element) -> Change {
    Change::DataRemove { key: storage_key(invitation) }
}

async fn load_all(context: &Context<'_>) -> Result<Vec<Element>, StoreError> {
    context
        .store()
        .data_with_prefix(&context.account.jid, KEY_PREFIX)
        .await?
        .iter()
        .map(|(_, value)| parse_stored_xml(value))
        .collect()
}

impl Invitations {
    async fn create(&self, context: &mut Context<'_>, request: &Element) -> IqAnswer {
        let [creator, contact, account, username] =
            ["creator", "contact", "account", "username"].map(|name| request.attribute(name));
        let (open, expired) = partition_usable(context).await?;
        let is_limited = creator.is_some_and(|creator| !self.is_administrator(creator));
        let refusal = if account.is_some() && self.config.accounts == Accounts::Nobody {
            Some("Invitations to register are disabled (modules.invitations.accounts).".to_owned())
        } else if open.len() >= OPEN_INVITATIONS_MAX
            || (is_limited
                && open.iter().filter(|it| it.attribute("creator") == creator).count() >= self.config.open_max)
        {
            Some(format!(
                "Too many open invitations (at most {} per account and {OPEN_INVITATIONS_MAX} in total).",
                self.config.open_max
            ))
        } else {
            None
        };
        if let Some(text) = refusal {
            return Ok(Some(Element::new(NAMESPACE, "refused").with_text(text)));
        }
        let (token, host) = (hash_name(&context.random_id()), &context.host.domain);
        let not_after = request.attribute("not-after").and_then(|time| time.parse().ok()).unwrap_or(u64::MAX);
        let expires_at = context.now().0 + u64::from(self.config.valid_days) * 86_400_000;
        let expires = DateTime::from_unix_ms(expires_at.min(not_after)).to_string();
        let invitation = Element::new(NAMESPACE, "invitation")
            .with("id", hash_name(&token))
            .with("expires", expires)
            .with_optional("creator", creator)
            .with_optional("api-token", request.attribute("api-token"))
            .with_optional("issuer", request.attribute("issuer"))
            .with_optional("generation", request.attribute("generation"));
        let invitation = invitation
            .with_optional("contact", contact)
            .with_optional("account", account)
            .with_optional("register", request.attribute("register"))
            .with_optional("username", username);
        let (uri, domain) = (invitation_uri(&invitation, host, &token), utf8_percent_encode(host, URI_ESCAPE_SET));
        let url = self.config.landing_url.as_ref().map(|page| format!("{page}?domain={domain}&token={token}"));
        if !context.account_exists().await? {
            context.create_entity().await?;
        }
        context.write(expired.iter().map(removal_change).chain([put_change(&invitation)]).collect()).await?;
        context.count_event("invitations", "created", 1);
        Ok(Some(invitation.with("uri", uri).with_optional("url", url)))
    }
}

/// Applies a request to one invitation. Fails with `item-not-found` if the invitation does not allow the request.
async fn use_invitation(context: &Context<'_>, request: &Element) -> IqAnswer {
    let value = context.store().data(&context.account.jid, &storage_key(request)).await?;
    let mut invitation = value
        .map(|value| parse_stored_xml(&value))
        .transpose()?
        .filter(|it| is_unexpired(context, it))
        .ok_or(Condition::ItemNotFound)?;
    if !has_valid_issuer(context, &invitation).await? {
        return Err(Condition::ItemNotFound.into());
    }
    let (username, claimed) =
        (request.attribute("username"), invitation.attribute("claimed").filter(|name| !name.is_empty()));
    let allows = |permission| invitation.attribute(permission).is_some();
    let matches_username =
        [claimed, invitation.attribute("username")].into_iter().flatten().all(|name| Some(name) == username);
    let is_claimant =
        claimed.is_none_or(|name| request.attribute("by") == Some(&format!("{name}@{}", context.host.domain)));
    let change = match request.name() {
        "show" if claimed.is_none() => return Ok(Some(invitation)),
        "check" if allows("account") && claimed.is_none() => return Ok(Some(invitation)),
        "accept"
            if allows("contact") && invitation.attribute("creator") == request.attribute("creator") && is_claimant =>
        {
            removal_change(&invitation)
        }
        "revoke" => removal_change(&invitation),
        verb @ ("claim" | "release") if allows("account") && matches_username => {
            invitation.set("claimed", username.filter(|_| verb == "claim").unwrap_or_default());
            put_change(&invitation)
        }
        _ => return Err(Condition::ItemNotFound.into()),
    };
    context.write(vec![change]).await?;
    Ok(Some(invitation))
}

/// Deletes the invitations that can no longer be used.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct DeleteUnusableInvitations;

impl Request for DeleteUnusableInvitations {
    const NAME: &'static str = "urn:vesta:invitations:delete-ended";
    type Response = ();
}

#[async_trait]
impl Respond<DeleteUnusableInvitations, Error> for Invitations {
    async fn respond(
        &self,
        context: &mut Context<'_>,
        _: DeleteUnusableInvitations,
    ) -> vesta_management::coded::Result<()> {
        context.wait_for_fence().await?;
        let (_, unusable) = partition_usable(context).await?;
        if !unusable.is_empty() {
            context.write(unusable.iter().map(removal_change).collect()).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl Service for Invitations {
    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>) {
        respond(context, &stanza, Err(Condition::ServiceUnavailable.into()));
    }

    async fn administer(&self, context: &mut Context<'_>, request: &Arc<Envelope>) -> IqAnswer {
        let request = payload_of(request).filter(|_| is_service_itself(&context.account.jid));
        let request = request.ok_or(Condition::BadRequest)?;
        match request.namespace() {
            DeleteUnusableInvitations::NAME => {
                return typed::answer_json::<DeleteUnusableInvitations, _>(self, context, &request).await;
            }
            NAMESPACE => {}
            _ => return Err(Condition::BadRequest.into()),
        }
        context.wait_for_fence().await?;
        match request.name() {
            "create" => self.create(context, &request).await,
            "list" => {
                let listed = |it: Element| {
                    let issuer = it.attribute("issuer").map(str::to_owned);
                    it.with_optional("creator", issuer)
                };
                Ok(Some(request.with_children(partition_usable(context).await?.0.into_iter().map(listed))))
            }
            "forget" => {
                let is_own =
                    |it: &Element| it.attribute("creator").or(it.attribute("issuer")) == request.attribute("creator");
                let own = load_all(context).await?.into_iter().filter(is_own);
                Ok(context.write(own.map(|it| removal_change(&it)).collect()).await.map(|()| None)?)
            }
            _ => use_invitation(context, &request).await,
        }
    }

    async fn account_removed(&self, context: &Context<'_>, domain: &str) -> Result<(), AccountError> {
        let account = &context.account.jid;
        if let Ok(service) = BareJid::parse(domain)
            && context.store().account_exists(&service).await?
        {
            context
                .send_admin_iq(&service, Element::new(NAMESPACE, "forget").with("creator", account.as_str()))
                .await?;
        }
        Ok(())
    }
}

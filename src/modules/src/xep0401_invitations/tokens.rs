//! Stores a host's open invitations as key-value data of the service `invitations.HOST`. Only the leader of that
//! service's shard writes them, so a token can be used only once. Only a token's hash is stored; it is also the
//! invitation's id.
//!
//! A user who invites is the invitation's *creator*, and an administrator who invites through the API is its *issuer*.
//! A registration *claims* the invitation for one user name before it creates the account.

use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::Arc;

use async_trait::async_trait;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use vesta_engine::hooks::{AccountError, Context, Hooks, IqAnswer, Privilege};
use vesta_engine::login::CredentialGeneration;
use vesta_engine::service::{AccountReference, Service, is_service_itself};
use vesta_engine::shard_request::Encoded;
use vesta_engine::store::Change;
use vesta_engine::{Store, StoreError, Timestamp};
use vesta_management::coded::{self, Error};
use vesta_management::request::{self as typed, Request, Respond};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope};

use super::requests::{Creation, Forget, Invitation, InvitationList, Issued, ServiceRequest, Terms, TokenRequest};
use super::{Accounts, Invitations};
use crate::entity::{decode_stored, hash_name, payload_of, service_address};
use crate::refusal::respond;

pub(super) const KEY_PREFIX: &str = "invitation:";
/// The key of the catalog that the database's triggers fill. Its first order is by expiry.
/// It has each stored key as a name and each value as a summary.
pub(super) const CATALOG_KEY: &str = "invitation";
const OPEN_INVITATIONS_MAX: usize = 10_000;
const DAY_MS: u64 = 86_400_000;
/// The characters that are percent-encoded in an XMPP URI (RFC 5122 §2.2).
const URI_ESCAPE_SET: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_').remove(b'@');

/// The address of a host's invitation service.
pub fn token_store_address(host: &str) -> Option<BareJid> {
    service_address(None, "invitations", host)
}

/// The `xmpp:` URI of a stored invitation.
pub(super) fn invitation_uri(terms: &Terms, host: &str, token: &str) -> String {
    let creator = if terms.links_to_registration { None } else { terms.creator.as_ref() };
    let (address, action, suffix) = match (creator, &terms.username) {
        (Some(creator), _) => (creator.to_string(), "roster", if terms.allows_account { ";ibr=y" } else { "" }),
        (None, Some(name)) => (format!("{name}@{host}"), "register", ""),
        (None, None) => (host.to_owned(), "register", ""),
    };
    format!("xmpp:{}?{action};preauth={token}{suffix}", utf8_percent_encode(&address, URI_ESCAPE_SET))
}

pub(super) fn is_unexpired(now: Timestamp, invitation: &Invitation) -> bool {
    DateTime::parse(&invitation.expires).is_some_and(|expires| expires > DateTime::from_unix_ms(now.0))
}

/// Whether the issuing administrator still has the role to issue the invitation at the host of `hooks`, and whether
/// that administrator's logins and API token have not been revoked. The administrator may belong to another host.
async fn has_valid_issuer(store: &dyn Store, hooks: &Hooks, terms: &Terms) -> Result<bool, StoreError> {
    if let Some(hash) = &terms.api_token
        && !store.has_api_token(hash).await?
    {
        return Ok(false);
    }
    let Some(issuer) = &terms.issuer else { return Ok(true) };
    let role = if terms.assigns_name { Privilege::Administrator } else { Privilege::UserManager };
    if let Some(lookup) = hooks.rights_lookup()
        && !lookup.has_role(issuer, &hooks.host().domain, role).await?
    {
        return Ok(false);
    }
    let issued = terms.generation.map(CredentialGeneration);
    Ok(store.access(issuer).await?.is_some_and(|access| access.check_credential(issued).is_ok()))
}

/// Splits invitations into usable ones and those that have expired or whose issuer is no longer valid.
pub(super) async fn partition_usable(
    store: &dyn Store,
    hooks: &Hooks,
    now: Timestamp,
    invitations: Vec<Invitation>,
) -> Result<(Vec<Invitation>, Vec<Invitation>), StoreError> {
    let mut usable = Vec::new();
    let mut unusable = Vec::new();
    // Each issuer's credentials are checked only once.
    let mut issuers = BTreeMap::new();
    for invitation in invitations {
        let terms = &invitation.terms;
        let issuer = (terms.issuer.clone(), terms.generation, terms.api_token.clone(), terms.assigns_name);
        let is_valid = match issuers.entry(issuer) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(new) => *new.insert(has_valid_issuer(store, hooks, terms).await?),
        };
        if is_valid && is_unexpired(now, &invitation) {
            usable.push(invitation);
        } else {
            unusable.push(invitation);
        }
    }
    Ok((usable, unusable))
}

fn storage_key(id: &str) -> String {
    [KEY_PREFIX, id].concat()
}

fn put_change(invitation: &Invitation) -> Change {
    Change::DataPut { key: storage_key(&invitation.id), value: invitation.encode().to_bytes("") }
}

fn removal_change(invitation: &Invitation) -> Change {
    Change::DataRemove { key: storage_key(&invitation.id) }
}

/// Loads the usable and the unusable invitations. If `account` is set, invitations that do not name that account may be
/// left out.
async fn load(
    context: &Context<'_>,
    account: Option<&BareJid>,
) -> Result<(Vec<Invitation>, Vec<Invitation>), StoreError> {
    let store = context.store();
    let service = &context.account.jid;
    let values = match account {
        Some(account) => store.data_mentioning(service, KEY_PREFIX, account).await?,
        None => store.data_with_prefix(service, KEY_PREFIX).await?,
    };
    let invitations = values.iter().map(|(_, value)| decode_stored(value)).collect::<Result<_, StoreError>>()?;
    partition_usable(store, context.hooks, context.now(), invitations).await
}

impl Invitations {
    /// Whether an invitation can register an account. A user's can only while that user could create it again.
    fn still_allows_account(&self, terms: &Terms) -> bool {
        let Some(creator) = &terms.creator else { return terms.allows_account };
        let may_any_user = self.config.accounts == Accounts::Users && !terms.links_to_registration;
        terms.allows_account && (may_any_user || self.is_administrator(creator.as_str()))
    }

    /// Stores a new invitation unless the configuration or a limit forbids it. It expires at `not_after` (Unix
    /// milliseconds) at the latest. The unusable invitations that the check of the limits has read are deleted.
    async fn create(&self, context: &mut Context<'_>, terms: Terms, not_after: u64) -> Result<Creation, StoreError> {
        if terms.allows_account && self.config.accounts == Accounts::Nobody {
            let key = "modules.invitations.accounts";
            let notice = notice!("invitation-accounts-disabled", "Invitations to register are disabled ({key}).");
            return Ok(Creation(Err(notice)));
        }
        let is_limited = terms.creator.as_ref().is_some_and(|creator| !self.is_administrator(creator.as_str()));
        let stored = context.store().catalog_size(context.account.jid.as_str(), CATALOG_KEY).await?;
        // Invitations are read only if a limit may apply: all of them for the total, or else the creator's own.
        let (open, expired) = if stored >= OPEN_INVITATIONS_MAX as u64 {
            load(context, None).await?
        } else if is_limited {
            load(context, terms.creator.as_ref()).await?
        } else {
            (Vec::new(), Vec::new())
        };
        let own = open.iter().filter(|it| it.terms.creator == terms.creator).count();
        if open.len() >= OPEN_INVITATIONS_MAX || (is_limited && own >= self.config.open_max) {
            let limits = format!("at most {} per account and {OPEN_INVITATIONS_MAX} in total", self.config.open_max);
            return Ok(Creation(Err(notice!("invitation-limit-reached", "Too many open invitations ({limits})."))));
        }
        let token = hash_name(&context.random_id());
        let host = &context.host.domain;
        let expires_at = context.now().0 + u64::from(self.config.valid_days) * DAY_MS;
        let expires = DateTime::from_unix_ms(expires_at.min(not_after)).to_string();
        let uri = invitation_uri(&terms, host, &token);
        let domain = utf8_percent_encode(host, URI_ESCAPE_SET);
        let url = self.config.landing_url.as_ref().map(|page| format!("{page}?domain={domain}&token={token}"));
        let invitation = Invitation { id: hash_name(&token), expires, terms, claimed: None };
        if !context.account_exists().await? {
            context.create_entity().await?;
        }
        context.write(expired.iter().map(removal_change).chain([put_change(&invitation)]).collect()).await?;
        context.count_event("invitations", "created", 1);
        Ok(Creation(Ok(Issued { invitation, uri, url })))
    }
}

/// Applies a request to one invitation. Fails with `item-not-found` if the invitation does not allow the request.
async fn use_invitation(module: &Invitations, context: &Context<'_>, request: TokenRequest) -> IqAnswer {
    use TokenRequest::{Accept, Check, Claim, Release, Revoke, Show};
    let (Show { id } | Check { id } | Claim { id, .. } | Release { id, .. } | Revoke { id } | Accept { id, .. }) =
        &request;
    let value = context.store().data(&context.account.jid, &storage_key(id)).await?;
    let mut invitation: Invitation = decode_stored(&value.ok_or(Condition::ItemNotFound)?)?;
    let terms = &invitation.terms;
    let claimed = invitation.claimed.as_ref().filter(|name| !name.is_empty());
    if !is_unexpired(context.now(), &invitation) || !has_valid_issuer(context.store(), context.hooks, terms).await? {
        return Err(Condition::ItemNotFound.into());
    }
    let allows_account = module.still_allows_account(terms);
    // The user name must equal the one that the invitation fixes, and the one that has claimed it, if there are any.
    let registers = |name| allows_account && terms.username.iter().chain(claimed).all(|it| it == name);
    // After a claim, only the account that was registered with the invitation may accept it.
    let is_claimant = |by: &BareJid| claimed.is_none_or(|it| by.as_str() == format!("{it}@{}", context.host.domain));
    let change = match &request {
        Show { .. } if claimed.is_none() => return Ok(Some(invitation.encode())),
        Check { .. } if allows_account && claimed.is_none() => return Ok(Some(invitation.encode())),
        Accept { creator, by, .. } if terms.contact() == Some(creator) && is_claimant(by) => {
            removal_change(&invitation)
        }
        Revoke { .. } => removal_change(&invitation),
        Claim { username, .. } | Release { username, .. } if registers(username) => {
            // A released claim is stored as an empty name.
            invitation.claimed = Some(if matches!(request, Claim { .. }) { username.clone() } else { String::new() });
            put_change(&invitation)
        }
        _ => return Err(Condition::ItemNotFound.into()),
    };
    context.write(vec![change]).await?;
    Ok(Some(invitation.encode()))
}

/// Deletes the invitations that can no longer be used. Only routers of earlier releases send this.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct DeleteUnusableInvitations;

impl Request for DeleteUnusableInvitations {
    const NAME: &'static str = "urn:vesta:invitations:delete-ended";
    type Response = ();
}

#[async_trait]
impl Respond<DeleteUnusableInvitations, Error> for Invitations {
    async fn respond(&self, context: &mut Context<'_>, _: DeleteUnusableInvitations) -> coded::Result<()> {
        context.wait_for_fence().await?;
        let (_, unusable) = load(context, None).await?;
        if !unusable.is_empty() {
            context.write(unusable.iter().map(removal_change).collect()).await?;
        }
        Ok(())
    }
}

/// The usable invitations. One that an administrator has issued is listed with that administrator as its creator.
async fn list_usable(context: &Context<'_>) -> Result<InvitationList, StoreError> {
    let (mut invitations, _) = load(context, None).await?;
    for Invitation { terms, .. } in &mut invitations {
        if let Some(issuer) = &terms.issuer {
            terms.creator = Some(issuer.clone());
        }
    }
    Ok(InvitationList { invitations })
}

/// Deletes the invitations that an account has created, or has issued as an administrator.
async fn delete_invitations_of(context: &Context<'_>, account: &BareJid) -> Result<(), StoreError> {
    let values = context.store().data_mentioning(&context.account.jid, KEY_PREFIX, account).await?;
    let mut own = values.iter().map(|(_, it)| decode_stored(it)).collect::<Result<Vec<Invitation>, StoreError>>()?;
    own.retain(|it| it.terms.creator.as_ref().or(it.terms.issuer.as_ref()) == Some(account));
    context.write(own.iter().map(removal_change).collect()).await
}

#[async_trait]
impl Service for Invitations {
    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>) {
        respond(context, &stanza, Err(Condition::ServiceUnavailable.into()));
    }

    async fn administer(&self, context: &mut Context<'_>, request: &Arc<Envelope>) -> IqAnswer {
        let request = if is_service_itself(&context.account.jid) { payload_of(request) } else { None };
        let request = request.ok_or(Condition::BadRequest)?;
        if request.namespace() == DeleteUnusableInvitations::NAME {
            return typed::answer_json::<DeleteUnusableInvitations, _>(self, context, &request).await;
        }
        context.wait_for_fence().await?;
        let is_set = true;
        match ServiceRequest::decode(is_set, &request) {
            Some(ServiceRequest::Create { terms, not_after }) => {
                Ok(Some(self.create(context, terms, not_after.unwrap_or(u64::MAX)).await?.encode()))
            }
            Some(ServiceRequest::List {}) => Ok(Some(list_usable(context).await?.encode())),
            Some(ServiceRequest::Forget { creator }) => {
                delete_invitations_of(context, &creator).await?;
                Ok(None)
            }
            None => {
                use_invitation(self, context, TokenRequest::decode(is_set, &request).ok_or(Condition::BadRequest)?)
                    .await
            }
        }
    }

    fn references_to(&self, _: &BareJid) -> Option<Vec<AccountReference>> {
        Some(vec![AccountReference::InValue(KEY_PREFIX)])
    }

    async fn account_removed(&self, context: &Context<'_>, domain: &str) -> Result<(), AccountError> {
        if let Ok(service) = BareJid::parse(domain)
            && context.store().account_exists(&service).await?
        {
            context.ask_shard(&service, Forget { creator: context.account.jid.clone() }).await?;
        }
        Ok(())
    }
}

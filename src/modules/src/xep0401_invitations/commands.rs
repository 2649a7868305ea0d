//! The administrators' commands for invitations, their expiry, and their erasure.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::catalog::CatalogQuery;
use vesta_management::Role::{Administrator, UserManager};
use vesta_management::coded::{ErrorKind, Result, no_domain, none_if_not_found};
use vesta_management::list::{Listing, Page};
use vesta_management::permit::NamePermit;
use vesta_management::personal_data::{AccountData, Erasure};
use vesta_management::types::{Address, Domain, Done};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::{BareJid, Jid};

use super::list::{self, Invitation};
use super::requests::{self, Create, Issued, Revoke, Terms};
use super::tokens::{CATALOG_KEY, KEY_PREFIX, is_unexpired, token_store_address};
use crate::entity::decode_stored;

const PAGE_SIZE: usize = 50;

pub(crate) fn declare_commands(it: &mut Declarations) {
    it.define("invite.list", "GET /domains/{domain}/invitations", UserManager, "Invitations", list_invitations);
    let text = "Create invitation. It needs modules.invitations.accounts.";
    it.define("invite.create", "POST /invitations", UserManager, text, invite);
    it.define("invite.revoke", "DELETE /domains/{domain}/invitations/{id}", UserManager, "Revoke", revoke);
    it.define_due_job(
        "invitations",
        Duration::from_secs(6 * 3600),
        services_with_expired_invitations,
        delete_expired_invitations,
    );
    it.define_account_data(AccountInvitations);
}

async fn services_with_expired_invitations(call: CommandContext) -> Result<BTreeSet<String>> {
    let bound = DateTime::from_unix_ms(call.now().0).to_string();
    Ok(call.database().domains_with_expired_entries(CATALOG_KEY, &bound).await?)
}

/// Deletes a host's expired invitations. It pages backwards from the current time through the catalog's first order,
/// which is by expiry.
async fn delete_expired_invitations(call: CommandContext, host: BareJid) -> Result<()> {
    let service = call.service_of("invitations", host.as_str())?;
    let bound = Some(DateTime::from_unix_ms(call.now().0).to_string());
    let mut query = CatalogQuery { descending: true, bound, limit: PAGE_SIZE, ..CatalogQuery::default() };
    while query.bound.is_some() {
        let rows = call.database().catalog_rows(service.as_str(), CATALOG_KEY, &query).await?;
        // Only a full page has a successor.
        query.bound = rows.get(PAGE_SIZE - 1).map(|row| row.position.clone());
        for row in rows {
            if !is_unexpired(call.now(), &decode_stored(row.summary.as_bytes())?) {
                call.database().delete_uncached_value(&service, &row.name).await?;
            }
        }
    }
    Ok(())
}

struct AccountInvitations;

#[async_trait]
impl AccountData for AccountInvitations {
    /// Deletes the invitations that the account has created, and those issued or claimed for its user name. They can be
    /// deleted directly from the database, because the service does not cache them.
    async fn erase(&self, call: &CommandContext, erasure: &mut Erasure) -> Result<()> {
        let account = &erasure.account;
        let Some(service) = token_store_address(account.domain()) else { return Ok(()) };
        for (key, value) in call.database().data_mentioning(&service, KEY_PREFIX, account).await? {
            let requests::Invitation { terms, claimed, .. } = decode_stored(&value)?;
            let is_for_name = terms.username.iter().chain(&claimed).any(|name| account.local() == Some(name));
            let is_by_account = [terms.creator, terms.issuer].contains(&Some(account.clone()));
            if is_for_name || is_by_account {
                call.database().delete_uncached_value(&service, &key).await?;
            }
        }
        Ok(())
    }
}

/// The address of a host's invitation service.
fn service(call: &CommandContext, host: &str) -> Result<BareJid> {
    call.require_host(host)?;
    token_store_address(host)
        .ok_or_else(|| invalid!("invitation-domain-too-long", "the domain is too long to have invitations"))
}

#[derive(Deserialize, JsonSchema)]
struct ListInvitations {
    /// The domain.
    domain: Domain,
    #[serde(flatten)]
    listing: Listing,
}

async fn list_invitations(
    call: CommandContext,
    ListInvitations { domain, listing }: ListInvitations,
) -> Result<Page<Invitation>> {
    let service = service(&call, domain.as_str())?;
    let engine = call.engine();
    let hooks = engine.hooks(domain.as_str()).ok_or_else(|| no_domain(domain.as_str()))?;
    list::page(&call, hooks, &service, &listing).await
}

#[derive(Deserialize, JsonSchema)]
struct Invited {
    /// The domain, or user@domain to fix the user name.
    invited: Address,
    /// Fixes the user name, if `invited` is a domain.
    user_name: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Link {
    /// The invitation link, which can register one account.
    #[schemars(extend("format" = "secret"))]
    link: String,
    /// The invitation's landing page. Missing if the account pages are disabled or have no URL.
    #[schemars(extend("format" = "secret", "x-column" = false))]
    url: Option<String>,
    #[schemars(extend("format" = "date-time", "x-column" = false))]
    expires: String,
}

/// The address of a new account at `domain`.
async fn with_user_name(call: &CommandContext, domain: &Jid, name: &str) -> Result<Jid> {
    if domain.local().is_some() {
        return Err(invalid!("invitation-name-repeated", "the user name is given twice").at("user_name"));
    }
    let name = name.strip_suffix(&format!("@{}", domain.domain())).unwrap_or(name);
    let address = Jid::from_parts(Some(name), domain.domain(), None)
        .map_err(|_| invalid!("invitation-name-invalid", "the invited user name is not valid").at("user_name"))?;
    if call.database().account_exists(&address.to_bare()).await? {
        Err(failure!(Conflict, "invitation-name-taken", "the invited user name is taken").at("user_name"))
    } else {
        Ok(address)
    }
}

async fn invite(call: CommandContext, Invited { invited, user_name }: Invited) -> Result<Link> {
    let invited = match user_name {
        Some(name) => with_user_name(&call, &invited, name.trim()).await?,
        None => invited.0,
    };
    let name = match invited.local() {
        Some(_) => Some(call.permit_name(&invited.to_bare()).await?),
        None => None,
    };
    issue(&call, invited.domain(), name).await
}

/// Creates an invitation to register at `host`. Without `name`, its recipient chooses one.
async fn issue(call: &CommandContext, host: &str, name: Option<NamePermit>) -> Result<Link> {
    // The invitation records the caller's credentials, so that it ends when they expire or are revoked.
    let (issuer, generation) = call.caller_identity().map(|(issuer, it)| (issuer.clone(), it.0)).unzip();
    let (api_token, not_after) = call.caller_token().map(|(hash, expiry)| (hash.to_owned(), expiry.0)).unzip();
    let username = name.and_then(|name| name.local().map(str::to_owned));
    // A setting may come to list the name before it is used. Only an administrator's invitation stays valid then.
    let assigns_name = username.is_some() && call.caller_has_role(Administrator);
    let terms =
        Terms { allows_account: true, username, assigns_name, issuer, generation, api_token, ..Terms::default() };
    let creation = call.request(&service(call, host)?, Create { terms, not_after }).await?;
    let Issued { invitation, uri, url } = creation.0.map_err(|notice| ErrorKind::Invalid.because(notice))?;
    Ok(Link { link: uri, url, expires: invitation.expires })
}

#[derive(Deserialize, JsonSchema)]
struct OneInvitation {
    /// The domain that the invitation is for.
    domain: Domain,
    /// The invitation's id.
    id: String,
}

async fn revoke(call: CommandContext, OneInvitation { domain, id }: OneInvitation) -> Result<Done> {
    let service = service(&call, domain.as_str())?;
    let revoked = none_if_not_found(call.request(&service, Revoke { id: id.clone() }).await)?;
    revoked.ok_or_else(|| not_found!("invitation-not-found", "there is no open invitation {id:?}", id))?;
    done!("invitation-revoked", "Revoked the invitation.")
}

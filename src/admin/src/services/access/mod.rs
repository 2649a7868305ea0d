//! Access control for administration: roles, and the credentials that identify a caller.

mod first_administrator;
mod locks;
mod login;
mod rights;
mod throttle;
pub(crate) mod tokens;
pub(crate) mod user_tokens;

use vesta_engine::Store;
use vesta_engine::login::{CredentialGeneration, RevocationCause};
pub use vesta_management::Role;
use vesta_storage::roles::StoredRole;
use vesta_xmpp::{BareJid, Element};

pub use self::first_administrator::FirstAdministrator;
pub(crate) use self::login::parse_login_name;
pub use self::rights::ConfiguredAdministrators;
use crate::command_registry::back_end::TokenRole;
use crate::error::{ErrorKind, Result};
use crate::state::Admin;

/// A role, for one domain or for all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Grant {
    pub(crate) role: Role,
    pub(crate) domain: Option<String>,
}

impl Grant {
    pub(crate) const UNRESTRICTED: Grant = Grant { role: Role::Administrator, domain: None };

    pub(crate) fn from_stored(stored: &StoredRole) -> Result<Self> {
        let role = parse_role(stored)?;
        Ok(Self { role, domain: Some(stored.domain.clone()).filter(|domain| !domain.is_empty()) })
    }

    /// An API token's role, and the grant that its creator must have.
    pub(crate) fn of_api_token(stored: &StoredRole) -> Result<(TokenRole, Self)> {
        let role: TokenRole = parse_role(stored)?;
        Ok((
            role,
            Self::from_stored(&StoredRole { role: role.required_role().name().into(), domain: stored.domain.clone() })?,
        ))
    }

    pub(crate) fn to_stored(&self) -> StoredRole {
        StoredRole { role: self.role.name().into(), domain: self.domain.clone().unwrap_or_default() }
    }

    pub(crate) fn covers(&self, other: &Grant) -> bool {
        self.role >= other.role && (self.domain.is_none() || self.domain == other.domain)
    }
}

fn parse_role<T: serde::de::DeserializeOwned>(stored: &StoredRole) -> Result<T> {
    serde_json::from_value(stored.role.as_str().into())
        .map_err(|error| ErrorKind::Unavailable.with_detail(format!("a stored role is unknown: {error}")))
}

/// The authenticated identity that runs an administration command.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The name in the audit log.
    pub(crate) name: String,
    /// The account that is logged in, or that created the caller's API token.
    pub(crate) account: Option<BareJid>,
    pub(crate) grant: Grant,
    /// The front end that the command came through, such as `console` or `ctl`.
    pub(crate) front_end: &'static str,
    /// The account's credential generation (a counter that rises when its logins are revoked) when this caller was authenticated. Sessions
    /// and tokens that the caller creates record this value.
    pub(crate) credential_generation: Option<CredentialGeneration>,
    /// The API token that the caller has presented.
    pub(crate) token: Option<tokens::ParentToken>,
    /// Whether the caller is limited to [`crate::command_registry::back_end::COMMANDS`].
    pub(crate) is_back_end: bool,
}

impl Caller {
    /// The caller for `vesta ctl`, which is authenticated by the administration socket or an administrator's certificate.
    pub fn ctl() -> Self {
        Self::unrestricted("vesta ctl", "ctl")
    }

    /// An administrator of all domains who has no account.
    pub(crate) fn unrestricted(name: &str, front_end: &'static str) -> Self {
        Self {
            name: name.into(),
            account: None,
            grant: Grant::UNRESTRICTED,
            front_end,
            credential_generation: None,
            token: None,
            is_back_end: false,
        }
    }

    /// The role by which the caller's decisions rank. A back end ranks as a user manager, although its grant is an administrator's.
    pub(crate) fn rank(&self) -> Role {
        if self.is_back_end { Role::UserManager } else { self.grant.role }
    }

    pub(crate) fn for_account(
        account: &BareJid,
        grant: Grant,
        credential_generation: Option<CredentialGeneration>,
        front_end: &'static str,
    ) -> Self {
        Self {
            name: account.to_string(),
            account: Some(account.clone()),
            grant,
            front_end,
            credential_generation,
            token: None,
            is_back_end: false,
        }
    }
}

impl Admin {
    /// The domain to which roles from `host`'s identity providers are limited. `None` for the default domain, whose roles apply to all
    /// domains.
    pub(crate) fn role_scope<'a>(&self, host: &'a str) -> Option<&'a str> {
        Some(host).filter(|host| *host != self.config.default_domain)
    }

    /// Returns the account's current credential generation (a counter that rises when its logins are revoked), or `None` if a credential
    /// from generation `issued` is not valid now.
    pub(crate) async fn validate_credential_generation(
        &self,
        account: &BareJid,
        issued: Option<CredentialGeneration>,
    ) -> Result<Option<CredentialGeneration>> {
        let access = self.store.access(account).await?;
        Ok(access.filter(|access| access.check_credential(issued).is_ok()).map(|access| access.generation))
    }

    /// The sender of a stanza as a caller, if it has a role. `administration.admins` may name users of other servers.
    pub(crate) async fn caller_for_account(&self, account: &BareJid, via: &'static str) -> Result<Option<Caller>> {
        let Some(grant) = self.grant_of(account).await? else { return Ok(None) };
        let generation = self.validate_credential_generation(account, None).await?;
        let is_allowed = generation.is_some() || self.check_host(account.domain()).is_err();
        Ok(is_allowed.then(|| Caller::for_account(account, grant, generation, via)))
    }

    /// Increments an account's credential generation, and has its shard leader end the sessions and tokens of earlier generations.
    pub(crate) async fn revoke_logins(&self, account: &BareJid, cause: RevocationCause) -> Result<()> {
        self.store.revoke_derived_credentials(account).await?;
        let request = Element::new(vesta_engine::admin_requests::NAMESPACE, "revoke").with("cause", cause.name());
        self.send_iq(account, true, request).await.map(drop)
    }

    /// Increments the database counter `name` and returns its new value. The counter resets after `seconds`.
    pub(crate) async fn increment_counter(&self, name: &str, seconds: u64) -> Result<u64> {
        let now = crate::types::now();
        Ok(self.store.increment_counter(name, now, now + seconds * 1000).await?)
    }
}

//! The identity that runs a command, and its role.

use vesta_engine::login::CredentialGeneration;
use vesta_management::Role;
use vesta_management::command::BackEndScope;
use vesta_storage::roles::StoredRole;
use vesta_xmpp::BareJid;

use super::back_end::TokenRole;
use crate::error::Result;

/// A role, for one domain or for all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Grant {
    pub(crate) role: Role,
    pub(crate) domain: Option<String>,
}

impl Grant {
    pub(crate) const UNRESTRICTED: Grant = Grant { role: Role::Administrator, domain: None };

    pub(crate) fn from_stored(stored: &StoredRole) -> Result<Self> {
        let role = parse_name(&stored.role)?;
        // The database stores "all domains" as an empty string.
        let domain = if stored.domain.is_empty() { None } else { Some(stored.domain.clone()) };
        Ok(Self { role, domain })
    }

    /// An API token's role and scopes, and the grant that its creator must have.
    pub(crate) fn of_api_token(stored: &StoredRole) -> Result<(TokenRole, Vec<BackEndScope>, Self)> {
        // The stored text is the role's name followed by the names of the scopes.
        let mut names = stored.role.split(' ');
        let role: TokenRole = parse_name(names.next().unwrap_or_default())?;
        let scopes = names.map(parse_name).collect::<Result<Vec<BackEndScope>>>()?;
        let creator_role = StoredRole { role: role.required_role().name().into(), domain: stored.domain.clone() };
        Ok((role, scopes, Self::from_stored(&creator_role)?))
    }

    pub(crate) fn to_stored(&self) -> StoredRole {
        StoredRole { role: self.role.name().into(), domain: self.domain.clone().unwrap_or_default() }
    }

    /// Whether this grant includes all rights of `other`.
    pub(crate) fn covers(&self, other: &Grant) -> bool {
        self.role >= other.role && (self.domain.is_none() || self.domain == other.domain)
    }
}

fn parse_name<T: serde::de::DeserializeOwned>(name: &str) -> Result<T> {
    serde_json::from_value(name.into())
        .map_err(|cause| failure!(Unavailable, "role-unreadable", "a stored role is unknown: {cause}", cause))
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
    /// The account's credential generation (a counter that rises when its logins are revoked) when this caller was
    /// authenticated. Sessions and tokens that the caller creates record this value.
    pub(crate) credential_generation: Option<CredentialGeneration>,
    /// The API token that the caller has presented.
    pub(crate) token: Option<ParentToken>,
    /// The hash of the caller's console session.
    pub(crate) session: Option<String>,
    /// Whether the caller is limited to the commands that allow a back end.
    pub(crate) is_back_end: bool,
    /// The scopes of a back end's token, each of which allows further commands.
    pub(crate) scopes: Vec<BackEndScope>,
}

impl Caller {
    /// The caller for `vesta ctl`, which is authenticated by the administration socket or an administrator's
    /// certificate.
    pub fn ctl() -> Self {
        Self::unrestricted("vesta ctl", "ctl")
    }

    pub(crate) fn is_ctl(&self) -> bool {
        self.front_end == Self::ctl().front_end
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
            session: None,
            is_back_end: false,
            scopes: Vec::new(),
        }
    }

    /// The role by which the caller's decisions rank. A back end ranks as a user manager, although its grant is an
    /// administrator's.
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
            session: None,
            is_back_end: false,
            scopes: Vec::new(),
        }
    }
}

/// The token that a caller presented. It becomes the parent of any token that the caller creates.
#[derive(Clone, Debug)]
pub(crate) struct ParentToken {
    pub(crate) hash: String,
    pub(crate) expires_at: u64,
    /// The token's position in its chain: 1 if it has no parent token.
    pub(crate) depth: usize,
}

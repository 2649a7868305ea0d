//! Commands that manage roles and API tokens.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::login::RevocationCause;
use vesta_management::command::BackEndScope;
use vesta_management::people::{Named, Person, page_with_names};
use vesta_storage::roles::StoredRole;
use vesta_storage::tokens::StoredToken;
use vesta_xmpp::BareJid;

use crate::command_registry::Role::{self, Administrator};
use crate::command_registry::back_end::TokenRole;
use crate::command_registry::{Call, Effect, Grant, Registry};
use crate::commands::common::{domain_or_empty, require_account};
use crate::error::{Error, Result};
use crate::state::settings::Source;
use crate::support::crypto::digest;
use crate::types::{Account, DAY_MS, Domain, Done, Listing, Nothing, OneAccount, Page, Paging, Period, Saved, Time};

/// The length of a token's id, which is a prefix of its hash.
const TOKEN_ID_DIGITS: usize = 12;
/// The provider of a role that was granted by command rather than through a provider's groups.
const NO_PROVIDER: &str = "";
/// The domain filter that selects every role.
const ALL_DOMAINS: &str = "";
const DEFAULT_TOKEN_LIFETIME_MS: u64 = 90 * DAY_MS;

pub(crate) fn register(registry: &mut Registry) {
    let text = "Roles. Lists the accounts that have an administrative role.";
    registry
        .define("role.list", "GET /roles", Administrator, text, list_roles)
        .describe_group("Manage administrators' roles");
    let text = "Grant role. It replaces the account's current one, and the account must log in again.";
    registry.define("role.grant", "PUT /roles/{account}", Administrator, text, grant_role);
    let text = "Role. Shows one account's administrative role.";
    registry.define("role.get", "GET /roles/{account}", Administrator, text, get_role);
    let text = "Edit role. Omitted fields keep their values. After a change, the account must log in again.";
    registry.define("role.update", "PATCH /roles/{account}", Administrator, text, update_role);
    registry.define("role.revoke", "DELETE /roles/{account}", Administrator, "Revoke role", revoke_role).effect =
        Effect::Change;
    registry
        .define("token.list", "GET /tokens", Administrator, "API tokens", list_tokens)
        .describe_group("Manage API tokens");
    let text = "Create token. Its secret is shown only once.";
    registry.define("token.create", "POST /tokens", Administrator, text, create_token);
    let text = "Revoke token. The tokens that it has created end with it.";
    registry.define("token.revoke", "DELETE /tokens/{id}", Administrator, text, revoke_token);
    super::audit::register(registry);
    let text = "Create set-up link. It creates the first administrator, and works once within a day.";
    registry
        .define("console.setup", "POST /setup-links", Administrator, text, create_setup_link)
        .describe_group("Set up the web console");
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct List {
    /// Only this domain's entries.
    pub(crate) domain: Option<Domain>,
    #[serde(flatten)]
    pub(crate) paging: Paging,
}

#[derive(Serialize, JsonSchema)]
struct Holder {
    #[schemars(extend("format" = "account"))]
    account: String,
    role: Role,
    /// Missing for all domains.
    domain: Option<String>,
    source: Source,
    /// The provider whose groups give the role. Missing if it was granted.
    #[schemars(extend("x-column" = false))]
    provider: Option<String>,
}

impl Person for Holder {
    fn address(&self) -> &str {
        &self.account
    }

    fn key(&self) -> String {
        format!("{} {}", self.account, self.provider.as_deref().unwrap_or_default())
    }
}

#[derive(Deserialize, JsonSchema)]
struct RoleList {
    /// Only this domain's entries.
    domain: Option<Domain>,
    #[serde(flatten)]
    listing: Listing,
}

/// Lists the administrators of the configuration file, and then the stored roles. `account` and `domain` narrow the
/// list.
async fn list_role_assignments(call: &Call, account: Option<&BareJid>, domain: &Option<Domain>) -> Result<Vec<Holder>> {
    // The file's administrators are not limited to a domain, so a list for one domain omits them.
    let configured =
        call.config.admins.iter().filter(|admin| domain.is_none() && account.is_none_or(|account| account == *admin));
    let mut holders: Vec<_> = configured
        .map(|it| Holder {
            account: it.to_string(),
            role: Administrator,
            domain: None,
            source: Source::File,
            provider: None,
        })
        .collect();
    for assignment in call.roles(account, domain_or_empty(domain)).await? {
        let is_listed_from_file = domain.is_none() && call.config.admins.contains(&assignment.account);
        if !is_listed_from_file {
            let Grant { role, domain } = assignment.grant;
            let provider = Some(assignment.provider).filter(|it| !it.is_empty());
            holders.push(Holder {
                account: assignment.account.to_string(),
                role,
                domain,
                source: Source::Database,
                provider,
            });
        }
    }
    Ok(holders)
}

async fn list_roles(call: Call, RoleList { domain, listing }: RoleList) -> Result<Page<Named<Holder>>> {
    let holders = list_role_assignments(&call, None, &domain).await?;
    page_with_names(&call.to_module_call(), &listing, holders).await
}

fn no_role(account: &Account) -> Error {
    not_found!("role-not-found", "there is no role of {account}", account)
}

fn saved(holder: Holder) -> Saved<Holder> {
    let account = &holder.account;
    let role = holder.role.name();
    Saved::new(notice!("role-granted", "{account} has the role {role}.", account, role), holder)
}

/// Returns the account's highest role among those that the caller may see.
async fn highest_role(call: &Call, account: &Account) -> Result<Holder> {
    let is_visible = |it: &Holder| call.caller.grant.domain.is_none() || it.domain == call.caller.grant.domain;
    let holders = list_role_assignments(call, Some(account), &None).await?.into_iter().filter(is_visible);
    // Of two equal roles, the one for all domains ranks higher.
    holders.max_by_key(|it| (it.role, it.domain.is_none())).ok_or_else(|| no_role(account))
}

async fn get_role(call: Call, OneAccount { account }: OneAccount) -> Result<Holder> {
    highest_role(&call, &account).await
}

#[derive(Deserialize, JsonSchema)]
struct NewRole {
    /// The account, as user@domain.
    account: Account,
    /// The role. Each role includes the rights of the roles listed before it.
    role: Role,
    /// Limit the role to this domain.
    domain: Option<Domain>,
}

/// Fails if the configuration file gives the account its role, or if the account is the caller's own.
fn check_role_changeable(call: &Call, account: &Account) -> Result<()> {
    if call.config.admins.contains(account) {
        let error = failure!(
            Conflict,
            "role-configured",
            "{account} is in administration.admins, which takes precedence",
            account
        );
        return Err(error.at("account"));
    }
    if call.caller.account.as_ref() == Some(account) {
        Err(invalid!("own-role-change", "you cannot change your own role").at("account"))
    } else {
        Ok(())
    }
}

async fn grant_role(call: Call, NewRole { account, role, domain }: NewRole) -> Result<Saved<Holder>> {
    require_account(&call, &account).await?;
    check_role_changeable(&call, &account)?;
    if let Some(domain) = &domain {
        call.require_host(domain.as_str()).map_err(|error| error.at("domain"))?;
    }
    let domain = domain.map(|it| it.to_string());
    call.change_role(&account, Some(&Grant { role, domain: domain.clone() }), NO_PROVIDER).await?;
    Ok(saved(Holder { account: account.to_string(), role, domain, source: Source::Database, provider: None }))
}

#[derive(Deserialize, JsonSchema)]
#[schemars(transform = crate::types::mark_fields_unchanged_if_omitted)]
struct RoleUpdate {
    /// The account, as user@domain.
    account: Account,
    /// The role. Each role includes the rights of the roles listed before it.
    role: Option<Role>,
    /// Limit the role to this domain. Empty removes the limit.
    #[schemars(extend("format" = "domain"))]
    domain: Option<String>,
}

async fn update_role(call: Call, RoleUpdate { account, role, domain }: RoleUpdate) -> Result<Saved<Holder>> {
    let old = highest_role(&call, &account).await?;
    let domain = domain.or(old.domain.clone()).filter(|domain| !domain.trim().is_empty());
    // The field is plain text, so that it can be empty. Deserializing it validates it as a domain.
    let domain: Option<Domain> = serde_json::from_value(domain.clone().into())
        .map_err(|error| invalid!("role-domain-invalid", "{error}", text = domain.unwrap_or_default()).at("domain"))?;
    let role = role.unwrap_or(old.role);
    let is_unchanged = role == old.role && domain.as_ref().map(|it| it.as_str()) == old.domain.as_deref();
    if is_unchanged {
        return Ok(saved(old));
    }
    grant_role(call, NewRole { account, role, domain }).await
}

async fn revoke_role(call: Call, OneAccount { account }: OneAccount) -> Result<Done> {
    check_role_changeable(&call, &account)?;
    let roles = call.store.roles(Some(&account), ALL_DOMAINS).await?;
    if roles.is_empty() {
        return Err(no_role(&account));
    }
    // Revoke logins first, so that a failure cannot leave a console session with a role that is no longer listed.
    if call.store.sso_role(&account).await?.is_some() {
        call.revoke_logins(&account, RevocationCause::Role).await?;
        call.store.set_sso_role(&account, None).await?;
    }
    call.change_role(&account, None, NO_PROVIDER).await?;
    // A provider grants the role again while the user stays in its group, so the answer warns about that.
    let Some((.., provider)) = roles.iter().find(|(.., provider)| !provider.is_empty()) else {
        return done!("role-revoked", "{account} has no role.", account);
    };
    done!(
        "role-revoked-for-now",
        "{account} has no role. It comes back unless the user leaves their group at the provider {provider}.",
        account,
        provider
    )
}

#[derive(Serialize, JsonSchema)]
struct Token {
    name: String,
    id: String,
    role: TokenRole,
    /// Missing for all domains.
    domain: Option<String>,
    creator: Option<String>,
    expires: Time,
    last_used: Option<Time>,
    #[schemars(extend("x-column" = false))]
    scopes: Vec<BackEndScope>,
}

async fn list_tokens(call: Call, List { domain, paging }: List) -> Result<Page<Token>> {
    let token = |stored: StoredToken| {
        let (role, scopes, Grant { domain, .. }) = Grant::of_api_token(&stored.role)?;
        Ok(Token {
            scopes,
            name: stored.name,
            id: stored.hash.chars().take(TOKEN_ID_DIGITS).collect(),
            role,
            domain,
            creator: stored.account.map(|account| account.to_string()),
            expires: Time(stored.expires_at),
            // The store has 0 for a token that was never used.
            last_used: Some(stored.last_used_at).filter(|time| *time > 0).map(Time),
        })
    };
    let tokens =
        call.store.api_tokens(domain_or_empty(&domain)).await?.into_iter().map(token).collect::<Result<Vec<_>>>()?;
    Ok(paging.sort_and_page(tokens, |token| format!("{} {}", token.name, token.id)))
}

#[derive(Deserialize, JsonSchema)]
struct NewToken {
    /// What the token is for.
    name: String,
    /// The role that the token grants.
    role: TokenRole,
    /// Limit it to this domain.
    domain: Option<Domain>,
    /// How long it is valid, such as 12h. Default: 90d. A token that another token creates ends with that one at the
    /// latest.
    lifetime: Option<Period>,
    /// Further rights of a back-end token: read, upload or delete.
    #[serde(default)]
    scopes: Vec<BackEndScope>,
}

#[derive(Serialize, JsonSchema)]
struct Issued {
    id: String,
    /// Send it as `Authorization: Bearer TOKEN`.
    #[schemars(extend("format" = "secret"))]
    token: String,
}

/// Fails if the caller is an account whose granted role does not cover `grant`. An account's token is checked against
/// that role at each use, so this token would never work. A role from single sign-on is not a granted role.
async fn check_caller_may_issue(call: &Call, grant: &Grant) -> Result<()> {
    let Some(account) = &call.caller.account else { return Ok(()) };
    let is_covered = call.grant_of(account).await?.is_some_and(|own| own.covers(grant));
    if !is_covered {
        return Err(failure!(
            Forbidden,
            "token-needs-granted-role",
            "a role from single sign-on does not apply to tokens; you need a granted role"
        ));
    }
    Ok(())
}

async fn create_token(call: Call, NewToken { name, role, domain, lifetime, mut scopes }: NewToken) -> Result<Issued> {
    if !scopes.is_empty() {
        if role != TokenRole::BackEnd {
            return Err(invalid!("token-scope-unusable", "only a back-end token has scopes").at("scopes"));
        }
        call.require_feature_level(vesta_wire::levels::TOKEN_SCOPES)?;
    }
    scopes.sort();
    scopes.dedup();
    if let Some(domain) = &domain {
        call.require_host(domain.as_str()).map_err(|error| error.at("domain"))?;
    }
    if !(1..=100).contains(&name.trim().chars().count()) {
        return Err(
            invalid!("token-name-invalid", "the name must have 1 to {count} characters", count = 100).at("name")
        );
    }
    let grant = Grant { role: role.required_role(), domain: domain.map(|domain| domain.to_string()) };
    check_caller_may_issue(&call, &grant).await?;
    let lifetime = lifetime.map_or(DEFAULT_TOKEN_LIFETIME_MS, |period| period.as_millis() as u64);
    // The stored role is the role's name followed by the scopes' names, separated by spaces.
    let role_with_scopes = scopes.iter().fold(role.name().into(), |names: String, it| names + " " + it.name());
    let stored_role = StoredRole { role: role_with_scopes, ..grant.to_stored() };
    let secret = call.issue_token_with_role(&call.caller, "api", name.trim(), stored_role, lifetime).await?;
    Ok(Issued { id: digest(&secret)[..TOKEN_ID_DIGITS].into(), token: secret })
}

#[derive(Deserialize, JsonSchema)]
struct OneToken {
    /// The token's id.
    id: String,
    /// The domain that the token is limited to, if any.
    domain: Option<Domain>,
}

async fn revoke_token(call: Call, OneToken { id, domain }: OneToken) -> Result<Done> {
    let name = call.store.delete_api_token(&id, domain_or_empty(&domain)).await?;
    call.store.delete_orphaned_tokens().await?;
    let name = name.ok_or_else(|| not_found!("token-not-found", "there is no token {id:?}", id))?;
    done!("token-revoked", "Revoked the token {name:?}.", name)
}

#[derive(Serialize, JsonSchema)]
struct SetupLink {
    #[schemars(extend("format" = "secret"))]
    link: String,
}

async fn create_setup_link(call: Call, _: Nothing) -> Result<SetupLink> {
    let remedy = "to add one, run `vesta ctl user add` and `vesta ctl role grant`";
    let refusal = || failure!(Conflict, "administrator-exists", "there is an administrator already; {remedy}");
    Ok(SetupLink { link: call.setup_link_for(&call.caller).await?.ok_or_else(refusal)? })
}

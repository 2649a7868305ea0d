//! Commands for logins with an app's own tokens. The form's fields are keys of `[authentication.jwt]`.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use vesta_engine::admin_requests::{CheckLogin, LoginCheck, RevokeTokens};
use vesta_engine::login::{Authenticator, Identity, Policy};
use vesta_engine::{Store, Timestamp};
use vesta_identity::jwt::{AppTokens, PROVIDER_NAME};
use vesta_management::permit::NamePermit;
use vesta_xmpp::BareJid;

use super::providers::{Switch, configure_provider, misconfigured, numbered_steps, show_provider};
use crate::command_registry::Role::{Administrator, UserManager};
use crate::command_registry::{Call, Registry};
use crate::commands::common::{Step, require_account, require_all_domains};
use crate::error::{ErrorKind, Notice, Result};
use crate::types::{Account, Domain, Done, OneAccount, Page, Password, now};

const NAME_CHARACTERS_MAX: usize = 256;

/// The text of a test's step: `Ok` if the step passed, and `Err` if it failed.
type TestStep<T = String> = std::result::Result<T, T>;

pub(crate) fn register(registry: &mut Registry) {
    registry
        .define("jwt.show", "GET /domains/{domain}/jwt", Administrator, "App tokens", |call, domain| {
            show_provider::<JwtForm>(call, domain, PROVIDER_NAME)
        })
        .describe_group("Set up, test and revoke your app's login tokens");
    let text = "Edit app tokens. Omitted fields keep their values.";
    registry.define("jwt.configure", "PATCH /domains/{domain}/jwt", Administrator, text, configure);
    let text = "Test a token. Loads the keys, and says why a token is refused.";
    registry.define("jwt.test", "POST /domains/{domain}/jwt/tests", Administrator, text, test);
    registry
        .define(
            "jwt.add-user",
            "PUT /users/{account}/jwt",
            UserManager,
            "Create app user. Creates an account without a password, unless it exists.",
            add_user,
        )
        .allow_back_end();
    registry
        .define(
            "jwt.revoke",
            "POST /users/{account}/jwt/revocations",
            UserManager,
            "Revoke tokens. The account's sessions end, and it needs a newly issued token.",
            revoke,
        )
        .allow_back_end();
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct JwtForm {
    /// Whether users log in with the app's tokens.
    logins: Option<Switch>,
    /// The URL of the app's key set.
    jwks_url: Option<String>,
    /// The issuer that tokens must name.
    issuer: Option<String>,
    /// The audiences of tokens. Default: the domain.
    audiences: Option<Vec<String>>,
    /// Refuses tokens without an audience.
    require_audience: Option<Switch>,
    /// The claim with the user name.
    username_claim: Option<String>,
    /// Claims that every token must have, such as chat=true.
    required_claims: Option<Vec<String>>,
}

#[derive(Deserialize, JsonSchema)]
#[schemars(transform = crate::types::mark_fields_unchanged_if_omitted)]
struct JwtChange {
    /// The app's domain.
    domain: Domain,
    #[serde(flatten)]
    form: JwtForm,
    /// The shared key, of at least 32 bytes.
    secret: Option<Password>,
}

async fn configure(call: Call, JwtChange { domain, form, secret }: JwtChange) -> Result<Done> {
    configure_provider(&call, domain, PROVIDER_NAME, json!(form), ("secret", secret)).await
}

/// The domain's login policy. Fails unless it accepts the app's tokens.
fn require_provider(call: &Call, domain: &str) -> Result<Policy> {
    call.require_host(domain)?;
    let policy = call.router.engine().login_policy(domain).filter(|policy| policy.has(PROVIDER_NAME)).cloned();
    policy.ok_or_else(|| {
        invalid!("jwt-disabled", "{domain} accepts no app tokens; add \"jwt\" to authentication.providers", domain)
    })
}

#[derive(Deserialize, JsonSchema)]
struct JwtTest {
    /// The app's domain.
    domain: Domain,
    /// A token to check.
    token: Option<Password>,
}

async fn test(call: Call, JwtTest { domain, token }: JwtTest) -> Result<Page<Step>> {
    require_all_domains(&call)?;
    let provider = AppTokens::new(&call.jwt_settings(domain.as_str())?, domain.as_str()).map_err(misconfigured)?;
    let (mut steps, identity) = provider.run_diagnostics(token.as_deref()).await;
    if let Err(error) = require_provider(&call, domain.as_str()) {
        steps.0.push(Err(error.to_string()));
    } else if let Some(identity) = identity
        && let Some(token) = token
    {
        let account_step = check_account(&call, &identity, provider.token_issued_at(&token)).await?;
        steps.0.push(account_step);
    }
    Ok(numbered_steps(steps))
}

fn handover_remedy(account: &BareJid) -> String {
    format!("if it is this user's, run `vesta ctl user set-provider {account} jwt`")
}

/// The test's step that says whether the account admits a valid token.
async fn check_account(call: &Call, identity: &Identity, issued_at: Option<Timestamp>) -> Result<TestStep> {
    let account = &identity.account;
    let is_listed = call.is_listed_in_file(account) || call.is_listed_at_run_time(account).await?;
    Ok(match call.store.access(account).await? {
        None if is_listed || call.router.engine().is_privileged(account) => Err(format!(
            "a token cannot create {account}, which has privileges; if it is this user's, run `vesta ctl jwt add-user {account}`"
        )),
        None => Ok(format!("the first login will create {account}")),
        Some(access) if access.is_locked => Err(format!("{account} is locked; run `vesta ctl user unlock {account}`")),
        Some(access) if access.is_disabled() => Err(format!("{account} is disabled; enable the user in the directory")),
        Some(access) if access.provider_link(PROVIDER_NAME).is_some_and(|link| !identity.matches_link(link)) => {
            Err(format!(
                "{account} belongs to another \"sub\", which may differ only in letter case; {}",
                handover_remedy(account)
            ))
        }
        Some(_) => check_login(call, account, issued_at).await?.map(Into::into).map_err(Into::into),
    })
}

/// Asks the shard of an existing account about its owner and its revocations.
async fn check_login(call: &Call, account: &BareJid, issued_at: Option<Timestamp>) -> Result<TestStep<Notice>> {
    Ok(match call.request(account, CheckLogin { provider: PROVIDER_NAME.into(), issued_at }).await? {
        // A token without the claim `iat` counts as issued at time 0.
        Some(LoginCheck::Revoked) if issued_at == Some(Timestamp(0)) => {
            Err(format!("the tokens of {account} were revoked, so a new one needs the claim \"iat\"").into())
        }
        Some(LoginCheck::Revoked) => {
            Err(format!("the token was issued before the logins of {account} were revoked; get a new one").into())
        }
        Some(LoginCheck::Foreign(rest)) => {
            let remedy = handover_remedy(account);
            Err(notice!("jwt-account-foreign", "{account} refuses tokens, because {rest}; {remedy}", account, rest))
        }
        Some(LoginCheck::Takeover) => Ok(notice!(
            "jwt-account-takeover",
            "{account} exists, and its first login with a token will delete its password",
            account
        )),
        None => Ok(notice!("jwt-account-exists", "{account} exists", account)),
    })
}

#[derive(Deserialize, JsonSchema)]
struct NewAppUser {
    /// The account, as user@domain.
    account: Account,
    /// The full name, for a new account.
    name: Option<String>,
}

async fn add_user(call: Call, NewAppUser { account, name }: NewAppUser) -> Result<Done> {
    let policy = require_provider(&call, account.domain())?;
    if name.as_ref().is_some_and(|name| name.chars().count() > NAME_CHARACTERS_MAX || name.contains(char::is_control)) {
        let count = NAME_CHARACTERS_MAX;
        return Err(
            invalid!("jwt-name-invalid", "name must be one line of at most {count} characters", count).at("name")
        );
    }
    let exists = call.store.access(&account).await?.is_some();
    if !exists {
        let permit = call.to_module_call().permit_name(&account).await?;
        let is_created = create_account(&call, &permit, name, &policy).await?;
        if is_created {
            return done!("account-created", "Created {account}.", account);
        }
    }
    // The account exists already. Report whether it accepts the app's tokens.
    let no_issue_time = None;
    let step = check_login(&call, &account, no_issue_time).await?;
    let state = step.map_err(|cause| ErrorKind::Conflict.because(cause).at("account"))?;
    Ok(state.reworded(|state| format!("{state}.")).into())
}

/// Creates an account for the app's user. Returns `false` if the user's first login has created it meanwhile.
async fn create_account(call: &Call, account: &NamePermit, full_name: Option<String>, policy: &Policy) -> Result<bool> {
    call.end_retirement(account).await?;
    // `FN` is the vCard field for the full name.
    let profile = Vec::from_iter(full_name.map(|name| ("FN".to_owned(), name)));
    let identity = Identity { profile, ..Identity::new(PROVIDER_NAME, BareJid::clone(account)) };
    let lookup = policy.look_up(account).await;
    let Err(error) = call.provision_account(&identity, lookup.as_ref()).await else { return Ok(true) };
    let was_created_meanwhile = error.kind == ErrorKind::Forbidden && call.store.access(account).await?.is_some();
    if was_created_meanwhile { Ok(false) } else { Err(error) }
}

async fn revoke(call: Call, OneAccount { account }: OneAccount) -> Result<Done> {
    require_provider(&call, account.domain())?;
    require_account(&call, &account).await?;
    // A revocation spares the tokens of its own second, so wait for the next one.
    let until_next_second = Duration::from_millis(1000 - now() % 1000);
    tokio::time::sleep(until_next_second).await;
    call.request(&account, RevokeTokens {}).await?;
    done!("jwt-revoked", "Ended the sessions of {account}, and revoked its tokens. A new one needs \"iat\".", account)
}

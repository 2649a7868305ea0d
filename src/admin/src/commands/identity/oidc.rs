//! Commands that set up and test OpenID Connect. The form's fields are keys of `[authentication.oidc]`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use vesta_engine::Store;
use vesta_engine::login::{INTERNAL_PROVIDER, Identity};
use vesta_identity::oidc::{self, Oidc};

use super::providers::{Switch, configure_provider, misconfigured, numbered_steps, show_provider};
use crate::command_registry::Role::Administrator;
use crate::command_registry::{Call, Registry};
use crate::commands::common::{Step, require_all_domains};
use crate::error::Result;
use crate::services::access::sso::redirect_uri;
use crate::types::{Domain, Done, Page, Password};

pub(crate) fn register(registry: &mut Registry) {
    registry
        .define("oidc.show", "GET /domains/{domain}/oidc", Administrator, "OpenID provider", |call, domain| {
            show_provider::<OidcForm>(call, domain, oidc::PROVIDER_NAME)
        })
        .describe_group("Set up and test single sign-on");
    let text = "Edit provider. Omitted fields keep their values.";
    registry.define("oidc.configure", "PATCH /domains/{domain}/oidc", Administrator, text, configure_oidc);
    let text = "Test provider. Connects with the saved settings, and reports each step.";
    registry.define("oidc.test", "POST /domains/{domain}/oidc/tests", Administrator, text, test_oidc);
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct OidcForm {
    /// Whether users and administrators log in with the provider.
    logins: Option<Switch>,
    /// The provider's issuer, such as https://login.example.com.
    issuer: Option<String>,
    /// Vesta's client id.
    client_id: Option<String>,
    /// The audiences of access tokens. Default: the client id.
    audiences: Option<Vec<String>>,
    /// Asks the provider about every token.
    introspect: Option<Switch>,
    /// The scopes that the console asks for.
    scopes: Option<Vec<String>>,
    /// The claim with the user name.
    username_claim: Option<String>,
    /// The claim with the groups.
    groups_claim: Option<String>,
    /// The groups whose members are administrators.
    administrators: Option<Vec<String>>,
    /// Claims that every user must have, such as hd=example.com.
    #[schemars(extend("x-column" = false))]
    required_claims: Option<Vec<String>>,
    /// A scope that access tokens must have.
    #[schemars(extend("x-column" = false))]
    required_scope: Option<String>,
    /// The scopes that clients are told to ask for.
    #[schemars(extend("x-column" = false))]
    client_scopes: Option<Vec<String>>,
    /// Lets clients log in with ID tokens too.
    #[schemars(extend("x-column" = false))]
    accept_id_tokens: Option<Switch>,
}

#[derive(Deserialize, JsonSchema)]
#[schemars(transform = crate::types::mark_fields_unchanged_if_omitted)]
struct OidcChange {
    /// The domain that uses this identity provider.
    domain: Domain,
    #[serde(flatten)]
    form: OidcForm,
    /// Vesta's client secret.
    client_secret: Option<Password>,
}

async fn configure_oidc(call: Call, OidcChange { domain, form, client_secret }: OidcChange) -> Result<Done> {
    configure_provider(&call, domain, oidc::PROVIDER_NAME, json!(form), ("client_secret", client_secret)).await
}

#[derive(Deserialize, JsonSchema)]
struct OidcTest {
    /// The domain whose identity provider is tested.
    domain: Domain,
    /// An access token to check.
    token: Option<Password>,
}

async fn test_oidc(call: Call, OidcTest { domain, token }: OidcTest) -> Result<Page<Step>> {
    require_all_domains(&call)?;
    let oidc = Oidc::new(&call.identity_settings(domain.as_str())?.oidc, domain.as_str()).map_err(misconfigured)?;
    let (mut steps, user) = oidc.run_diagnostics(token.as_deref(), &redirect_uri(&call)).await;
    if let Some(user) = user
        && let Some(account_step) = check_account(&call, &user.identity).await?
    {
        steps.0.push(account_step);
    }
    if !call.hosts_with_provider(oidc::PROVIDER_NAME).contains(&domain.to_string()) {
        steps.0.push(Ok("logins with the provider are off; add \"oidc\" to authentication.providers".into()));
    }
    Ok(numbered_steps(steps))
}

/// The test's step about an existing account that refuses, or may refuse, a valid token: `Err` for a failed step, and
/// `Ok` for a warning. `None` if there is nothing to report.
async fn check_account(call: &Call, identity: &Identity) -> Result<Option<std::result::Result<String, String>>> {
    let account = &identity.account;
    let Some(access) = call.store.access(account).await? else { return Ok(None) };
    let remedy = format!("if it is this user's, run `vesta ctl user set-provider {account} oidc`");
    let has_role = call.grant_of(account).await?.is_some();
    if access.is_locked {
        return Ok(Some(Err(format!("{account} is locked; run `vesta ctl user unlock {account}`"))));
    }
    if access.is_disabled() {
        return Ok(Some(Err(format!("{account} is disabled; enable the user in the directory"))));
    }
    if let Some(link) = access.provider_link(oidc::PROVIDER_NAME) {
        if identity.matches_link(link) {
            return Ok(None);
        }
        return Ok(Some(Err(format!(
            "{account} belongs to another subject; {remedy}, or set subject_claim if \"sub\" differs between their tokens"
        ))));
    }
    // The account is not linked to this provider yet, so a login would have to take it over.
    let step = if access.owning_provider() == Some(vesta_identity::jwt::PROVIDER_NAME) {
        Some(Err(format!("{account} belongs to the provider jwt; {remedy}")))
    } else if access.is_external() {
        None
    } else if has_role {
        Some(Err(format!("{account} has a role, so no login takes it over; {remedy}")))
    } else if access.is_self_registered() {
        Some(Err(format!("a user has registered {account}; {remedy}")))
    } else if access.has_password || access.owning_provider() == Some(INTERNAL_PROVIDER) {
        Some(Ok(format!("{account} is an internal account, which may refuse single sign-on; {remedy}")))
    } else {
        None
    };
    Ok(step)
}

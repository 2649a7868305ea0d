//! Commands that create, show, change, lock and remove accounts.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::Store;
use vesta_engine::login::{INTERNAL_PROVIDER, RevocationCause};
use vesta_modules::destruction::Act;
use vesta_modules::xep0054_vcard::commands as profiles;
use vesta_modules::xep0054_vcard::commands::Profile;
use vesta_storage::administration::users::StoredUser;

use crate::command_registry::Role::{self, Administrator, UserManager, Viewer};
use crate::command_registry::{Call, Effect, Grant, Registry};
use crate::commands::common::{attribute_to, refuse_service_address, require_account};
use crate::commands::connections::sessions;
use crate::error::{ErrorKind, Result};
use crate::services::routers::session_query::Filter;
use crate::types::{
    Account, Done, OneAccount, OneDomain, Password, Period, Properties, Saved, Time, mark_fields_unchanged_if_omitted,
    now,
};

/// The domain filter that selects every role.
const ALL_DOMAINS: &str = "";
/// The end of a lock that lasts until the account is unlocked.
const NO_END: Option<u64> = None;

pub(crate) fn register(registry: &mut Registry) {
    registry.define("user.count", "GET /domains/{domain}/user-count", Viewer, "Count users", count_users);
    registry.define("user.add", "POST /users", UserManager, "Create user", add).allow_back_end();
    registry
        .define("user.show", "GET /users/{account}", Viewer, "Account. Shows one account's details.", show_user)
        .allow_back_end();
    let text = "Edit user. Omitted fields keep their values.";
    registry.define("user.update", "PATCH /users/{account}", UserManager, text, update);
    let text = "Properties. Shows the account's custom key-value pairs.";
    registry.define("user.properties", "GET /users/{account}/properties", Viewer, text, show_properties);
    let text = "Edit properties. They are notes for administrators and scripts, and have no effect.";
    registry.define("user.set-properties", "PUT /users/{account}/properties", UserManager, text, set_properties);
    let text = "Set password. The account's sessions and tokens end.";
    registry.define("user.passwd", "PUT /users/{account}/password", UserManager, text, set_password);
    let text = "Lock. The account's sessions and tokens end, and it cannot log in.";
    registry.define("user.lock", "PUT /users/{account}/lock", UserManager, text, lock).allow_back_end();
    let text = "Change provider. The account keeps its data. Its earlier password, sessions and tokens end.";
    registry.define("user.set-provider", "PUT /users/{account}/provider", Administrator, text, set_provider);
    let text = "Unlock. Lets the account log in again.";
    registry.define("user.unlock", "DELETE /users/{account}/lock", UserManager, text, unlock).allow_back_end().effect =
        Effect::Change;
    let text = "Remove. Deletes the account with its contacts, messages and files.";
    registry.define("user.remove", "DELETE /users/{account}", UserManager, text, remove).allow_back_end();
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct User {
    #[schemars(extend("format" = "account"))]
    account: String,
    /// `active` or `locked`.
    status: &'static str,
    created: Time,
    /// When its last session began, or the last midnight at which it had a session, whichever is later.
    last_seen: Option<Time>,
    /// The software of that session.
    client: Option<String>,
}

pub(crate) fn user_row(stored: StoredUser) -> User {
    User {
        account: stored.account,
        status: if stored.is_locked { "locked" } else { "active" },
        created: Time(stored.created_at),
        last_seen: stored.last_seen_at.map(Time),
        client: stored.client,
    }
}

#[derive(Serialize, JsonSchema)]
struct Count {
    users: u64,
    locked: u64,
}

async fn count_users(call: Call, OneDomain { domain }: OneDomain) -> Result<Count> {
    call.require_host(domain.as_str())?;
    let (users, locked) = call.store.count_users(domain.as_str()).await?;
    Ok(Count { users, locked })
}

#[derive(Serialize, JsonSchema)]
struct Details {
    #[serde(flatten)]
    user: User,
    role: Option<Role>,
    sessions: u64,
    offline_messages: u64,
    /// The provider that owns the account. Missing if no provider has authenticated it and it has no password.
    #[schemars(extend("x-column" = false))]
    provider: Option<String>,
    #[schemars(extend("x-column" = false))]
    name: Option<String>,
    #[schemars(extend("x-column" = false))]
    email: Option<String>,
    #[schemars(extend("x-column" = false))]
    locked: bool,
    /// When the lock ends by itself.
    #[schemars(extend("x-column" = false))]
    locked_until: Option<Time>,
    /// The domain that the role is limited to. Missing for all domains.
    #[schemars(extend("x-column" = false))]
    role_domain: Option<String>,
    /// The providers that can own an account of this domain.
    #[schemars(extend("x-column" = false))]
    available_providers: Vec<&'static str>,
}

/// The account's highest role, from the database or the configuration file. Of two equal roles, the one for all domains
/// ranks higher.
async fn highest_grant(call: &Call, account: &Account) -> Result<Option<Grant>> {
    let assignments = call.roles(Some(account), ALL_DOMAINS).await?;
    let mut grants = Vec::from_iter(assignments.into_iter().map(|assignment| assignment.grant));
    if call.config.admins.contains(account) {
        grants.push(Grant::UNRESTRICTED);
    }
    Ok(grants.into_iter().max_by_key(|grant| (grant.role, grant.domain.is_none())))
}

/// The name of the provider that is shown as the account's owner.
async fn owner_of(call: &Call, account: &Account) -> Result<Option<String>> {
    let access = call.store.access(account).await?.unwrap_or_default();
    if let Some(owner) = access.owning_provider() {
        return Ok(Some(owner.to_owned()));
    }
    // Without a recorded owner, a password makes the account internal. Failing that, a Kerberos link counts.
    if access.has_password {
        return Ok(Some(INTERNAL_PROVIDER.to_owned()));
    }
    let kerberos = Provider::Kerberos.name();
    let has_kerberos_link = access.provider_link(kerberos).is_some();
    Ok(has_kerberos_link.then(|| kerberos.to_owned()))
}

async fn show_user(call: Call, OneAccount { account }: OneAccount) -> Result<Details> {
    let stored = require_account(&call, &account).await?;
    let locked = stored.is_locked;
    let user = user_row(stored);
    let Profile { name, email, .. } = Profile::load_from_database(&call.to_module_call(), &account).await?;
    let locked_until = if locked { call.lock_end(&account).await? } else { None };
    let offline_messages = call.store.count_offline_messages(&account).await?;
    let (role, role_domain) = match highest_grant(&call, &account).await? {
        Some(grant) => (Some(grant.role), grant.domain),
        None => (None, None),
    };
    let available_providers = providers_of(&call, account.domain());
    let provider = owner_of(&call, &account).await?;
    let sessions =
        sessions::count_in_cluster(&call, Filter { account: Some(account), ..Filter::default() }).await?.sessions;
    Ok(Details {
        user,
        role,
        sessions,
        offline_messages,
        provider,
        name,
        email,
        locked,
        locked_until,
        role_domain,
        available_providers,
    })
}

#[derive(Deserialize, JsonSchema)]
struct NewUser {
    /// The account, as user@domain.
    account: Account,
    /// The password.
    password: Password,
    /// The full name.
    name: Option<String>,
    /// The email address.
    email: Option<String>,
    /// Creates it locked.
    #[serde(default)]
    locked: bool,
}

async fn add(call: Call, NewUser { account, password, name, email, locked }: NewUser) -> Result<Saved<Details>> {
    let profile = Profile { name, email, ..Profile::default() };
    if profile != Profile::default() {
        profiles::check_enabled(&call.to_module_call(), account.domain()).map_err(|error| error.at("name"))?;
    }
    let permit = call.to_module_call().permit_name(&account).await;
    // `at` names the input field that an error is about.
    let permit =
        permit.map_err(|error| if error.kind == ErrorKind::Forbidden { error.at("account") } else { error })?;
    call.create_account(&permit, password.0).await.map_err(attribute_to("account", "domain-"))?;
    if let Err(error) = set_up_account(&call, &account, profile, locked).await {
        // Remove the account again, so that a failure leaves nothing behind.
        let removal = call.remove_account_as(&account, Act::RemoveAccount { has_messages: false });
        removal.await.map_err(|cause| {
            cause.kind.because(notice!(
                "account-incomplete",
                "{account} is incomplete ({error}), and could not be removed again: {cause}",
                account,
                cause,
                rest = error.notice
            ))
        })?;
        return Err(error);
    }
    let message = notice!("account-created", "Created {account}.", account);
    Ok(Saved::new(message, show_user(call, OneAccount { account }).await?))
}

/// Gives a newly created account its lock and its profile.
async fn set_up_account(call: &Call, account: &Account, profile: Profile, locked: bool) -> Result<()> {
    if locked {
        lock_until(call, account, NO_END).await?;
    }
    if profile != Profile::default() {
        let call = call.to_module_call();
        let email = profile.email.clone();
        profiles::write_profile(&call, account, profile).await?;
        // The caller has chosen the password, so even a back end may choose the first recovery address.
        if let Some(email) = email {
            call.database().set_default_recovery_email(account, email.trim()).await?;
        }
    }
    Ok(())
}

#[derive(Deserialize, JsonSchema)]
#[schemars(transform = mark_fields_unchanged_if_omitted)]
struct UserUpdate {
    /// The account, as user@domain.
    account: Account,
    /// The full name. Empty removes it.
    name: Option<String>,
    /// The email address. Empty removes it.
    email: Option<String>,
    /// Whether it is locked. A lock ends the account's sessions and tokens.
    locked: Option<bool>,
    /// When the lock of `locked` ends. Default: when the account is unlocked.
    locked_until: Option<Time>,
    /// A new password. It ends the account's sessions and tokens.
    password: Option<Password>,
}

/// A profile field after an update. An omitted field keeps its value, and an empty field removes it.
fn updated_field(new: Option<String>, old: &Option<String>) -> Option<String> {
    match new {
        None => old.clone(),
        Some(text) if text.is_empty() => None,
        Some(text) => Some(text),
    }
}

async fn update(
    call: Call,
    UserUpdate { account, name, email, locked, locked_until, password }: UserUpdate,
) -> Result<Saved<Details>> {
    let is_locked = require_account(&call, &account).await?.is_locked;
    let end = locked_until.map(|time| time.0);
    // A script may write back the lock that it has read.
    let needs_lock = locked == Some(true) && (!is_locked || call.lock_end(&account).await?.map(|time| time.0) != end);
    // Changing the lock checks this too, but only after the password has been changed.
    if locked == Some(false) || (needs_lock && end.is_some()) {
        call.check_may_unlock(&call.caller, &account).await?;
    }
    if let Some(password) = password {
        call.set_password(&call.permit_takeover(&call.caller, &account).await?, password.0).await?;
    }
    match locked {
        Some(true) if needs_lock => lock_until(&call, &account, end).await?,
        Some(false) if is_locked => remove_lock(&call, &account).await?,
        _ => {}
    }
    let old = Profile::load_from_database(&call.to_module_call(), &account).await?;
    let new = Profile { name: updated_field(name, &old.name), email: updated_field(email, &old.email), ..old.clone() };
    if new != old {
        profiles::save_profile(&call.to_module_call(), &account, new).await?;
    }
    let message = notice!("account-saved", "Saved {account}.", account);
    Ok(Saved::new(message, show_user(call, OneAccount { account }).await?))
}

#[derive(Deserialize, JsonSchema)]
struct NewPassword {
    /// The account, as user@domain.
    account: Account,
    /// The new password.
    password: Password,
}

async fn set_password(call: Call, NewPassword { account, password }: NewPassword) -> Result<Done> {
    call.set_password(&call.permit_takeover(&call.caller, &account).await?, password.0).await?;
    done!("password-changed", "{account} has a new password.", account)
}

/// A provider that an account can be handed to.
#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Provider {
    Internal,
    Ldap,
    Oidc,
    Plugin,
    Kerberos,
    Jwt,
}

impl Provider {
    fn name(self) -> &'static str {
        match self {
            Self::Internal => INTERNAL_PROVIDER,
            Self::Ldap => vesta_identity::ldap::PROVIDER_NAME,
            Self::Oidc => vesta_identity::oidc::PROVIDER_NAME,
            Self::Plugin => "plugin",
            Self::Kerberos => "kerberos",
            Self::Jwt => vesta_identity::jwt::PROVIDER_NAME,
        }
    }
}

/// The providers that the domain has enabled.
fn providers_of(call: &Call, domain: &str) -> Vec<&'static str> {
    let engine = call.router.engine();
    let names =
        [Provider::Internal, Provider::Ldap, Provider::Oidc, Provider::Plugin, Provider::Kerberos, Provider::Jwt]
            .map(Provider::name);
    names.into_iter().filter(|name| engine.login_policy(domain).is_some_and(|policy| policy.has(name))).collect()
}

#[derive(Deserialize, JsonSchema)]
struct NewProvider {
    /// The account, as user@domain.
    account: Account,
    /// The account's new authentication provider. Its user with the same name takes over the account's data and granted
    /// role. A role that came from the previous provider's groups is revoked.
    provider: Provider,
    /// The new password, for the provider internal.
    password: Option<Password>,
}

async fn set_provider(call: Call, NewProvider { account, provider, password }: NewProvider) -> Result<Done> {
    require_account(&call, &account).await?;
    if call.caller.account.as_ref() == Some(&account) {
        return Err(invalid!("own-provider-change", "you cannot change the provider of your own account"));
    }
    let provider = provider.name();
    let domain = account.domain();
    if !providers_of(&call, domain).contains(&provider) {
        let error = invalid!("provider-not-enabled", "{provider} is not among the providers of {domain}", domain);
        return Err(error.at("provider"));
    }
    let password = match (provider, password) {
        (INTERNAL_PROVIDER, None) => {
            return Err(invalid!("password-required", "an internal account needs a new password").at("password"));
        }
        (INTERNAL_PROVIDER, Some(password)) => password.0,
        (_, None) => "".into(),
        (_, Some(_)) => {
            return Err(
                invalid!("password-unneeded", "{provider} manages the password, so leave it out").at("provider")
            );
        }
    };
    let permit = call.permit_takeover(&call.caller, &account).await?;
    call.set_provider(&permit, provider, password).await.map_err(attribute_to("password", "password-"))?;
    // Revoke the roles that came from the previous provider's groups.
    call.store.set_sso_role(&account, None).await?;
    let roles = call.store.roles(Some(&account), ALL_DOMAINS).await?;
    let has_role_from_other_provider = roles.iter().any(|(.., source)| !source.is_empty() && source != provider);
    if has_role_from_other_provider {
        let no_provider = "";
        call.store.set_role(&account, None, no_provider).await?;
    }
    done!("provider-changed", "{account} belongs to the provider {provider}.", account, provider)
}

/// Locks the account until `end`, in milliseconds since the Unix epoch, and ends its sessions and tokens.
async fn lock_until(call: &Call, account: &Account, end: Option<u64>) -> Result<()> {
    if call.caller.account.as_ref() == Some(account) {
        return Err(invalid!("own-account-lock", "you cannot lock your own account"));
    }
    if end.is_some() {
        call.require_feature_level(vesta_wire::levels::SECOND_FACTOR_AND_TIMED_LOCKS)?;
    }
    call.store_lock(&call.caller, &call.permit_takeover(&call.caller, account).await?, end).await?;
    call.revoke_logins(account, RevocationCause::Lock).await?;
    // For `revoke_logins`, a shard leader of release 0.1.1 revokes only the tokens, so close the sessions explicitly.
    let all_resources = None;
    call.close_sessions(account, all_resources).await
}

/// Unlocks the account, if it is locked.
async fn remove_lock(call: &Call, account: &Account) -> Result<()> {
    if call.store.is_locked(account).await? {
        call.check_may_unlock(&call.caller, account).await?;
        // An earlier release or an import may have locked the account without ending its sessions and tokens, so end
        // them now.
        call.revoke_logins(account, RevocationCause::Lock).await?;
        call.delete_lock(&call.permit_takeover(&call.caller, account).await?).await?;
    }
    Ok(())
}

#[derive(Deserialize, JsonSchema)]
struct NewLock {
    /// The account, as user@domain.
    account: Account,
    /// How long the lock lasts, such as 1d. Default: until the account is unlocked.
    duration: Option<Period>,
}

async fn lock(call: Call, NewLock { account, duration }: NewLock) -> Result<Done> {
    require_account(&call, &account).await?;
    if duration.as_ref().is_some_and(|it| it.as_secs() == 0) {
        return Err(invalid!("lock-too-short", "a lock lasts at least a second").at("duration"));
    }
    let Some(end) = duration.map(|it| now() + it.as_millis() as u64) else {
        lock_until(&call, &account, NO_END).await?;
        return done!("account-locked", "Locked {account}.", account);
    };
    lock_until(&call, &account, Some(end)).await?;
    done!("account-locked-until", "Locked {account} until {until}.", account, until = Time(end))
}

async fn unlock(call: Call, OneAccount { account }: OneAccount) -> Result<Done> {
    require_account(&call, &account).await?;
    remove_lock(&call, &account).await?;
    done!("account-unlocked", "Unlocked {account}.", account)
}

async fn remove(call: Call, OneAccount { account }: OneAccount) -> Result<Done> {
    refuse_service_address(&call, &account)?;
    // In the console, "select all" includes the caller's own account, which could then be removed by accident.
    if call.caller.front_end == "console" && call.caller.account.as_ref() == Some(&account) {
        return Err(invalid!("own-account-removal", "you cannot remove your own account; ask another administrator"));
    }
    // A removal frees the name, so it would undo a higher role's lock.
    call.check_may_unlock(&call.caller, &account).await?;
    call.remove_account_unless_kept(&account).await?;
    done!("account-removed", "Removed {account}.", account)
}

async fn show_properties(call: Call, OneAccount { account }: OneAccount) -> Result<Properties> {
    require_account(&call, &account).await?;
    call.to_module_call().properties(&account).await.map_err(Into::into)
}

#[derive(Deserialize, JsonSchema)]
struct NewProperties {
    /// The account, as user@domain.
    account: Account,
    #[serde(flatten)]
    properties: Properties,
}

async fn set_properties(call: Call, NewProperties { account, properties }: NewProperties) -> Result<Done> {
    require_account(&call, &account).await?;
    call.to_module_call().save_properties(&account, &properties).await?;
    done!("account-properties-saved", "Saved the properties of {account}.", account)
}

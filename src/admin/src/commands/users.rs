//! Accounts.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::Store;
use vesta_engine::admin_requests::NAMESPACE;
use vesta_engine::login::{Cause, INTERNAL};
use vesta_storage::administration::users::StoredUser;
use vesta_wire::administration::AccountAction;
use vesta_xmpp::Element;

use super::profiles::{self, Profile};
use super::sessions::{self, Filter};
use super::{OneAccount, OneDomain};
use crate::access::Role::{self, Administrator, UserManager, Viewer};
use crate::error::{Result, invalid, missing};
use crate::registry::{Call, Effect, Registry};
use crate::types::{Account, Domain, Done, Page, Paging, Password, Time, done};

pub(super) fn register(registry: &mut Registry) {
    registry.add("user.list", "GET /users", Viewer, "Users", list);
    registry.add("user.count", "GET /domains/{domain}/user-count", Viewer, "Count users", count);
    registry.add("user.add", "POST /users", UserManager, "Create user", add);
    registry.add("user.show", "GET /users/{account}", Viewer, "Account", show);
    registry.add(
        "user.passwd",
        "PUT /users/{account}/password",
        UserManager,
        "Set password. The account's sessions and tokens end.",
        set_password,
    );
    registry.add(
        "user.lock",
        "PUT /users/{account}/lock",
        UserManager,
        "Lock. The account's sessions and tokens end, and it cannot log in.",
        lock,
    );
    registry.add(
        "user.set-provider",
        "PUT /users/{account}/provider",
        Administrator,
        "Change provider. The account keeps its data. Its earlier password, sessions and tokens end.",
        set_provider,
    );
    registry.add("user.unlock", "DELETE /users/{account}/lock", UserManager, "Unlock", unlock).effect = Effect::Change;
    registry.add(
        "user.remove",
        "DELETE /users/{account}",
        UserManager,
        "Remove. Deletes the account with its contacts, messages and files.",
        remove,
    );
}

#[derive(Deserialize, JsonSchema)]
struct List {
    /// The domain.
    domain: Domain,
    /// The beginning of the user name.
    search: Option<String>,
    /// Only locked accounts.
    #[serde(default)]
    locked: bool,
    #[serde(flatten)]
    paging: Paging,
}

#[derive(Serialize, JsonSchema)]
struct User {
    #[schemars(extend("format" = "account"))]
    account: String,
    /// `active` or `locked`.
    status: &'static str,
    created: Time,
    /// When its last session began, or the last midnight that a session lasted over.
    last_seen: Option<Time>,
    /// The software of that session.
    client: Option<String>,
}

fn user(stored: StoredUser) -> User {
    User {
        account: stored.account,
        status: if stored.is_locked { "locked" } else { "active" },
        created: Time(stored.created_at),
        last_seen: stored.seen_at.map(Time),
        client: stored.client,
    }
}

async fn list(call: Call, List { domain, search, locked, paging }: List) -> Result<Page<User>> {
    call.check_host(domain.as_str())?;

    let (from, to) = paging.range(search.as_deref());
    let users = call
        .store
        .users(domain.as_str(), from.as_str()..to.as_str(), locked, paging.fetch())
        .await?
        .into_iter()
        .map(user)
        .collect();
    Ok(paging.page(users, |user| user.account.clone()))
}

#[derive(Serialize, JsonSchema)]
struct Count {
    users: u64,
    locked: u64,
}

async fn count(call: Call, OneDomain { domain }: OneDomain) -> Result<Count> {
    call.check_host(domain.as_str())?;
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
    /// The provider that owns the account. Missing if none has vouched for it, and it has no password.
    provider: Option<String>,
}

/// Fails unless the account exists. Rooms and other entities are in the same table.
pub(super) async fn check(call: &Call, account: &Account) -> Result<StoredUser> {
    let stored = call.store.user(account).await?;
    stored.filter(|_| call.check_host(account.domain()).is_ok()).ok_or_else(|| missing(format!("account {account}")))
}

async fn show(call: Call, OneAccount { account }: OneAccount) -> Result<Details> {
    let user = user(check(&call, &account).await?);
    let offline_messages = call.store.count_offline_messages(&account).await?;
    let stored = call.roles(Some(&account), "").await?.into_iter().map(|held| held.grant.role);
    let role = stored.chain(call.config.admins.contains(&account).then_some(Role::Administrator)).max();
    let access = call.store.access(&account).await?.unwrap_or_default();
    let provider = access.owner().or(access.has_password.then_some(INTERNAL)).map(str::to_owned);
    let sessions = sessions::total(&call, Filter { account: Some(account), ..Filter::default() }).await?.sessions;
    Ok(Details { user, role, sessions, offline_messages, provider })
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
}

async fn add(call: Call, NewUser { account, password, name, email }: NewUser) -> Result<Done> {
    call.act(&account, AccountAction::Create { password: password.0 }).await?;
    if name.is_some() || email.is_some() {
        let saved = profiles::save(&call, &account, Profile { name, email, ..Profile::default() }).await;
        saved.map_err(|error| invalid(format!("{account} was created without a profile: {error}")))?;
    }
    done(format!("Created {account}."))
}

#[derive(Deserialize, JsonSchema)]
struct NewPassword {
    /// The account, as user@domain.
    account: Account,
    /// The new password.
    password: Password,
}

async fn set_password(call: Call, NewPassword { account, password }: NewPassword) -> Result<Done> {
    call.act(&account, AccountAction::SetPassword { password: password.0 }).await?;
    done(format!("{account} has a new password."))
}

/// A provider that can own an account.
#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Provider {
    Internal,
    Ldap,
    Oidc,
    Plugin,
}

#[derive(Deserialize, JsonSchema)]
struct NewProvider {
    /// The account, as user@domain.
    account: Account,
    /// The provider that owns it from now on. Its user of that name gets the account, with its data and its granted role.
    /// A role from the earlier provider's groups ends.
    provider: Provider,
    /// The new password, for the provider internal.
    password: Option<Password>,
}

async fn set_provider(call: Call, NewProvider { account, provider, password }: NewProvider) -> Result<Done> {
    check(&call, &account).await?;
    if call.caller.account.as_ref() == Some(&account) {
        return Err(invalid("you cannot change the provider of your own account"));
    }
    let provider = match provider {
        Provider::Internal => INTERNAL,
        Provider::Ldap => vesta_identity::ldap::NAME,
        Provider::Oidc => vesta_identity::oidc::NAME,
        Provider::Plugin => "plugin",
    };
    if !call.hosts_with(provider).iter().any(|host| host == account.domain()) {
        return Err(invalid(format!("{provider} is not among the providers of {}", account.domain())));
    }
    let password = match (provider, password) {
        (INTERNAL, None) => return Err(invalid("an internal account needs a new password")),
        (INTERNAL, Some(password)) => vesta_xmpp::sasl::encode_base64(password.expose()),
        (_, None) => String::new(),
        (_, Some(_)) => return Err(invalid(format!("{provider} manages the password, so leave it out"))),
    };
    let request = Element::new(NAMESPACE, "set-provider").with("provider", provider).with_text(password);
    call.ask(&account, true, request).await?;
    // The roles that the earlier owner's groups gave end with that owner.
    call.store.set_sso_role(&account, None).await?;
    if call.store.roles(Some(&account), "").await?.iter().any(|(.., source)| !source.is_empty() && source != provider) {
        call.store.set_role(&account, None, "").await?;
    }
    done(format!("{account} belongs to the provider {provider}."))
}

async fn lock(call: Call, OneAccount { account }: OneAccount) -> Result<Done> {
    check(&call, &account).await?;
    if call.caller.account.as_ref() == Some(&account) {
        return Err(invalid("you cannot lock your own account"));
    }
    call.store.set_locked(&account, true).await?;
    call.end_access(&account, Cause::Lock).await?;
    // A leader of release 0.1.1 has ended only the tokens.
    call.act(&account, AccountAction::CloseSessions { resource: None }).await?;
    done(format!("Locked {account}."))
}

async fn unlock(call: Call, OneAccount { account }: OneAccount) -> Result<Done> {
    check(&call, &account).await?;
    if call.store.is_locked(&account).await? {
        // An earlier release or an import has locked it without ending anything.
        call.end_access(&account, Cause::Lock).await?;
        call.store.set_locked(&account, false).await?;
    }
    done(format!("Unlocked {account}."))
}

async fn remove(call: Call, OneAccount { account }: OneAccount) -> Result<Done> {
    call.act(&account, AccountAction::Remove).await?;
    done(format!("Removed {account}."))
}

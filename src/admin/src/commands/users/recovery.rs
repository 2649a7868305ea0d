//! The administrators' commands for users' recovery addresses.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::Store;
use vesta_engine::login::AccountAccess;
use vesta_storage::administration::recovery_emails::RecoveryEmail;

use crate::command_registry::Role::{Administrator, UserManager};
use crate::command_registry::{Call, Registry};
use crate::error::{Result, no_account};
use crate::services::account_pages::is_eligible;
use crate::services::user_index;
use crate::types::{Account, Done, OneAccount, OneDomain};

const INDEXING_TIME: Duration = Duration::from_secs(10);

pub(crate) fn register(registry: &mut Registry) {
    let text = "Recovery email. Shows the address to which the user's password reset links go.";
    registry.define("user.recovery-email", "GET /users/{account}/recovery-email", UserManager, text, show);
    let text = "Set recovery email. It replaces an address that the user has confirmed.";
    registry.define("user.set-recovery-email", "PUT /users/{account}/recovery-email", UserManager, text, set);
    let text = "Adopt email addresses. Users without a recovery email get the address that is in their profile now.";
    registry
        .define("domain.adopt-emails", "POST /domains/{domain}/adopt-emails", Administrator, text, adopt)
        .describe_group("Manage virtual hosts at run time");
}

/// The account's access data. Fails if there is no such account on a virtual host.
pub(crate) async fn require_access(call: &Call, account: &Account) -> Result<AccountAccess> {
    let access = call.store.access(account).await?;
    let access = if call.require_host(account.domain()).is_ok() { access } else { None };
    access.ok_or_else(|| no_account(account))
}

#[derive(Serialize, JsonSchema)]
struct Recovery {
    email: Option<String>,
    /// Whether the user has confirmed the address. Otherwise an administrator has entered it.
    confirmed: bool,
    /// Whether the settings and the account's state allow a reset by email.
    eligible: bool,
}

async fn show(call: Call, OneAccount { account }: OneAccount) -> Result<Recovery> {
    let access = require_access(&call, &account).await?;
    let stored = call.store.recovery_email(&account).await?;
    Ok(Recovery {
        confirmed: stored.as_ref().is_some_and(|it| it.is_confirmed),
        email: stored.map(|it| it.email),
        eligible: is_eligible(&call, &account, &access),
    })
}

#[derive(Deserialize, JsonSchema)]
struct NewRecoveryEmail {
    /// The account, as user@domain.
    account: Account,
    /// The email address. Without one, the user gets no reset links by email.
    email: Option<String>,
}

async fn set(call: Call, NewRecoveryEmail { account, email }: NewRecoveryEmail) -> Result<Done> {
    require_access(&call, &account).await?;
    let email = email.map(|it| it.trim().to_owned()).filter(|it| !it.is_empty());
    if email.as_ref().is_some_and(|it| it.parse::<lettre::Address>().is_err()) {
        return Err(invalid!("recovery-email-invalid", "the recovery email is not an email address").at("email"));
    }
    let current = call.store.recovery_email(&account).await?.map(|it| it.email);
    // An unchanged address is not saved again, so it stays confirmed if the user has confirmed it.
    if email != current {
        call.replace_recovery_email(&account, email.map(|email| RecoveryEmail { email, is_confirmed: false })).await?;
    }
    done!("recovery-email-saved", "Saved the recovery email of {account}.", account)
}

async fn adopt(call: Call, OneDomain { domain }: OneDomain) -> Result<Done> {
    call.require_host(domain.as_str())?;
    user_index::complete(&call, domain.as_str(), INDEXING_TIME).await?;
    let mut count = 0;
    let mut after = String::new();
    loop {
        let accounts = call.store.adopt_profile_emails(domain.as_str(), &after).await?;
        count += accounts.len();
        let Some(last) = accounts.into_iter().max() else { break };
        after = last;
    }
    done!("recovery-emails-adopted", "Users with a new recovery email: {count}.", count)
}

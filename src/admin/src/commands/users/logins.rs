//! Commands that list an account's logins and explain their failures.

use std::time::Duration;

use vesta_engine::Store;
use vesta_engine::login::{AccountAccess, Outcome, Policy};
use vesta_xmpp::BareJid;

use crate::command_registry::Role::Viewer;
use crate::command_registry::{Call, Registry};
use crate::error::{Result, no_account};
use crate::services::logins::diagnosis::{Evidence, Finding};
use crate::services::logins::history::{self, Login};
use crate::types::{OneAccount, Page, now};

/// How long the diagnosis, and with it the user's page, waits for the directory.
const DIRECTORY_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) fn register(registry: &mut Registry) {
    let text = "Recent logins. Lists successful and failed attempts, newest first.";
    registry.define("user.logins", "GET /users/{account}/logins", Viewer, text, list_logins);
    let text = "Login diagnosis. Explains why the user cannot log in, and what to do about it.";
    registry.define("user.diagnose", "GET /users/{account}/login-diagnosis", Viewer, text, diagnose);
}

/// The account's access data and its host's login policy. Fails if the account or the host does not exist.
async fn load_account(call: &Call, account: &BareJid) -> Result<(AccountAccess, Policy)> {
    let policy = call.router.engine().login_policy(account.domain()).cloned();
    match (call.store.access(account).await?, policy) {
        (Some(access), Some(policy)) => Ok((access, policy)),
        _ => Err(no_account(account)),
    }
}

async fn list_logins(call: Call, OneAccount { account }: OneAccount) -> Result<Page<Login>> {
    load_account(&call, &account).await?;
    Ok(Page::from_iter(history::read(&call, &account).await?))
}

async fn diagnose(call: Call, OneAccount { account }: OneAccount) -> Result<Page<Finding>> {
    if vesta_modules::xep0077_registration::awaits_approval(&*call.store, &account).await?
        && call.store.user(&account).await?.is_none()
    {
        return Err(not_found!("registration-pending", "the registration of {account} waits for approval", account));
    }
    let (access, policy) = load_account(&call, &account).await?;
    if call.is_suspended(account.domain()) {
        return Ok(Page::from_iter([Finding::domain_suspended()]));
    }
    let history = history::read(&call, &account).await?;
    let directory_answer = ask_directory(&account, &access, &policy).await;
    let evidence = Evidence {
        access: &access,
        policy: &policy,
        directory_answer,
        history: call.keeps_login_history().then_some(&history[..]),
        banned: history.iter().find(|it| it.address.parse().is_ok_and(|address| call.is_banned(address))),
        now: now(),
    };
    Ok(Page::from_iter(evidence.findings()))
}

/// Looks the account up in the directory, if the directory owns it. A timeout counts as an unavailable directory.
async fn ask_directory(account: &BareJid, access: &AccountAccess, policy: &Policy) -> Option<Outcome> {
    if access.owning_provider() != Some(vesta_identity::ldap::PROVIDER_NAME) {
        return None;
    }
    let lookup = tokio::time::timeout(DIRECTORY_TIMEOUT, policy.look_up(account)).await;
    let Ok(answer) = lookup else { return Some(Outcome::Unavailable) };
    Some(answer?.outcome)
}

//! Imports users from a CSV file. Each row runs the ordinary user commands, so it is authorized and audited like them.

use futures_util::{StreamExt, stream};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;
use vesta_engine::admin_requests::SetAsOwner;
use vesta_engine::{Store, Timestamp};
use vesta_import_export::ItemKind;
use vesta_import_export::users::{self, Target, User};
use vesta_import_export::{Line, Outcome, Report};
use vesta_modules::xep0054_vcard::commands::{check_enabled, fetch_vcard};

use crate::command_registry::Role::UserManager;
use crate::command_registry::{Call, Registry};
use crate::error::{ErrorKind, Result};
use crate::support::crypto::random_secret;
use crate::types::{Domain, File, Page, now};

/// The maximum number of users in one import. A larger import would exceed the request timeout.
const USERS_PER_IMPORT_MAX: usize = 2_000;
const CONCURRENT_IMPORTS: usize = 8;

pub(crate) fn register(registry: &mut Registry) {
    let text = "Import users. Reads up to 2,000 users from a CSV file with the columns username and password, and optionally name and email.";
    registry.define("user.import", "POST /domains/{domain}/user-import", UserManager, text, import);
}

#[derive(Deserialize, JsonSchema)]
struct Import {
    /// The domain of the users.
    domain: Domain,
    /// The CSV file, in base64.
    file: File,
    /// Only reports what would happen.
    #[serde(default)]
    dry_run: bool,
    /// Gives existing accounts the file's password, name and email address, and locks those that the file marks as
    /// disabled.
    #[serde(default)]
    overwrite: bool,
}

async fn import(call: Call, input: Import) -> Result<Page<Line>> {
    call.require_host(input.domain.as_str())?;
    let engine = call.router.engine();
    let mut report = Report::default();
    let is_allowed = |domain: &str| {
        call.caller.grant.domain.as_ref().is_none_or(|own| own == domain) && call.require_host(domain).is_ok()
    };
    // The password rules of a domain, or `None` if the caller cannot import users with passwords into it.
    let rules = |domain: &str| {
        let policy = engine.login_policy(domain).filter(|policy| is_allowed(domain) && policy.has("internal"))?;
        Some(policy.passwords.clone())
    };
    let domain = input.domain.as_str();
    let now = Timestamp(now());
    let users = users::read(&input.file, &Target { domain, rules: &rules, now }, &mut report)
        .map_err(|reason| ErrorKind::Invalid.because(reason).at("file"))?;
    let count = users.len();
    if count > USERS_PER_IMPORT_MAX {
        let error = invalid!(
            "csv-too-many-users",
            "the file has {count} users, and the limit is 2,000; use `vesta import csv`",
            count
        );
        return Err(error.at("file"));
    }
    let call = &call;
    let input = &input;
    let mut outcomes = stream::iter(users)
        .map(|user| async move { (import_user(call, input, &user).await, user) })
        .buffered(CONCURRENT_IMPORTS);
    while let Some((outcome, user)) = outcomes.next().await {
        match outcome {
            Ok(is_new) => {
                // An overwritten account does not count as imported.
                report.record_imported(ItemKind::Accounts, is_new.into());
                user.report_changes(is_new, &mut report);
            }
            Err(error) => report.record(Outcome::Skipped, ItemKind::Accounts, user.report_label, error.notice),
        }
    }
    Ok(report.lines().collect())
}

/// Creates or updates one account. Returns whether the account is new.
async fn import_user(call: &Call, input: &Import, user: &User) -> Result<bool> {
    let is_new = !call.store.account_exists(&user.account).await?;
    if !is_new && !input.overwrite {
        return Err(failure!(Conflict, "csv-user-exists", "already there; overwrite replaces its password"));
    }
    let has_profile = user.name.is_some() || user.email.is_some();
    if has_profile {
        check_enabled(&call.to_module_call(), user.account.domain())?;
    }
    if input.dry_run {
        return Ok(is_new);
    }
    if is_new {
        create_account(call, user).await?;
    } else {
        update_access(call, user).await?;
    }
    if has_profile {
        let current_card = fetch_vcard(&call.to_module_call(), &user.account).await?;
        if let Some(card) = user.vcard(Some(current_card)) {
            call.request(&user.account, SetAsOwner { query: card }).await?;
        }
    }
    if let Some(email) = &user.email {
        call.to_module_call().database().set_default_recovery_email(&user.account, email).await?;
    }
    Ok(is_new)
}

async fn create_account(call: &Call, user: &User) -> Result<()> {
    // `user.add` needs a password, so a user without one gets one that nobody knows. The suffix has every character
    // class.
    let password = match &user.password {
        Some(password) => password.clone(),
        None => format!("{}aA1!", random_secret()?),
    };
    let mut input = json!({ "account": user.account.as_str(), "password": password });
    if user.is_locked {
        input["locked"] = true.into();
    }
    call.admin.call_with_json(&call.caller, "user.add", input).await.map(drop)
}

/// Applies the file's lock and password. A file never unlocks an account.
async fn update_access(call: &Call, user: &User) -> Result<()> {
    let account = user.account.as_str();
    if user.is_locked {
        call.admin.call_with_json(&call.caller, "user.lock", json!({ "account": account })).await?;
    }
    if let Some(password) = &user.password {
        call.admin
            .call_with_json(&call.caller, "user.passwd", json!({ "account": account, "password": password }))
            .await?;
    } else {
        // This command authorizes and audits the change of the email address, which can receive a password reset.
        let profile = json!({ "account": account, "name": user.name, "email": user.email });
        call.admin.call_with_json(&call.caller, "user.update", profile).await?;
    }
    Ok(())
}

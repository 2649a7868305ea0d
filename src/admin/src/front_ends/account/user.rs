//! The user who is logged in: the checks of the session and the CSRF token, and commands on the user's own account.

use serde_json::{Value, json};
use vesta_engine::Store;
use vesta_engine::login::AccountAccess;
use vesta_xmpp::{BareJid, Secret};

use super::error::{PageError, PageResult};
use super::visit::Visit;
use crate::command_registry::{Caller, Grant, Role};
use crate::error::ErrorKind;
use crate::services::{audit, plugins};
use crate::state::account_pages::HostPolicy;
use crate::support::crypto::digest;
use crate::types::now;

pub(super) const SESSION_COOKIE: &str = "vesta_account";
/// How long a single sign-on replaces the password of a user who has none here.
const SIGN_ON_VALIDITY_MS: u64 = 10 * 60 * 1000;

pub(super) struct User {
    pub(super) account: BareJid,
    pub(super) access: AccountAccess,
    pub(super) policy: HostPolicy,
    /// Whether a directory or an identity provider manages the account.
    pub(super) is_external: bool,
    /// Whether the account has a role, or rights from the configuration.
    has_rights: bool,
    /// Whether a filter rule restricts one of the account's groups.
    is_restricted: bool,
    /// The time of an external user's single sign-on.
    signed_on_at: Option<u64>,
    csrf_token: String,
}

/// The caller for a user's own actions. A visitor chooses neither the command nor its account, so the role restricts
/// nothing.
pub(super) fn own_caller(account: &BareJid, front_end: &'static str) -> Caller {
    let grant = Grant { role: Role::Administrator, domain: Some(account.domain().into()) };
    Caller::for_account(account, grant, None, front_end)
}

impl User {
    /// Finds the user from the session cookie. For a POST, also checks the form's CSRF token.
    pub(super) async fn authenticate(visit: &Visit) -> PageResult<Self> {
        let admin = &visit.admin;
        let secret = visit.cookie(SESSION_COOKIE);
        let logged_out = || PageError::new(ErrorKind::Unauthenticated, "session");
        // Only navigations count, so that a script of the chat page, which has the same origin, cannot use the session.
        let is_navigation = ["", "document"].contains(&visit.header("sec-fetch-dest"));
        if secret.is_empty() || !is_navigation {
            return Err(logged_out());
        }
        let session = admin.user_session(secret).await?;
        let csrf_token = digest(format!("csrf {secret}"));
        if visit.request.is_post && !Secret::from(csrf_token.as_str()).matches(visit.field("_csrf").as_bytes()) {
            return Err(PageError::new(ErrorKind::Forbidden, "stale-form"));
        }
        let account = session.account;
        let access = admin.store.access(&account).await?.ok_or_else(logged_out)?;
        let policy = admin.configuration.account_policy(account.domain());
        let is_external = !admin.manages_password(&account, &access);
        let signed_on_at = if is_external { session.signed_on_at } else { None };
        let has_rights = access.has_role || admin.router.engine().is_privileged(&account);
        let is_restricted = plugins::is_restricted_by_group(admin, &account).await?;
        Ok(Self { account, access, policy, is_external, has_rights, is_restricted, signed_on_at, csrf_token })
    }

    pub(super) fn can_change_password(&self) -> bool {
        self.policy.allows_password_change && !self.is_external
    }

    /// An external user cannot delete the account, because the next login would create it again. A user with rights
    /// cannot either, because that user may be the last administrator. A restricted user would shed the rule.
    pub(super) fn can_delete_account(&self) -> bool {
        self.policy.allows_removal && !self.is_external && !self.has_rights && !self.is_restricted
    }

    fn must_sign_on_again(&self) -> bool {
        self.signed_on_at.is_some_and(|time| time + SIGN_ON_VALIDITY_MS < now())
    }

    /// Requires the user's password, or a recent single sign-on.
    pub(super) async fn confirm_identity(&self, visit: &Visit) -> PageResult<()> {
        if self.must_sign_on_again() {
            return Err(PageError::new(ErrorKind::Forbidden, "sign-on-again"));
        }
        let has_signed_on_recently = self.signed_on_at.is_some();
        if has_signed_on_recently {
            return Ok(());
        }
        let password = visit.field("password");
        if password.is_empty() {
            return Err(PageError::invalid("password", "password-needed"));
        }
        match visit.admin.log_in_user(&self.account, password, visit.client).await? {
            Some(_) => Ok(()),
            None => Err(PageError::invalid("password", "wrong-password")),
        }
    }

    pub(super) fn caller(&self) -> Caller {
        own_caller(&self.account, "account-page")
    }

    /// Runs a command on the user's own account.
    pub(super) async fn run(&self, visit: &Visit, command: &str, mut input: Value) -> PageResult<Value> {
        input["account"] = self.account.as_str().into();
        Ok(visit.admin.call_with_json(&self.caller(), command, input).await?)
    }

    /// Writes the audit entry of a change whose values do not belong in the log.
    pub(super) async fn record_change(&self, visit: &Visit, command: &str, fields: &[&str]) {
        let input = json!({ "account": self.account.as_str(), "fields": fields });
        audit::record_entry(&visit.admin, &self.caller(), command, self.account.domain(), &input, None).await;
    }

    /// Renders a page whose template also gets the user's details.
    pub(super) fn render(&self, visit: &Visit, name: &str, mut page: Value) -> PageResult {
        page["name"] = name.into();
        page["user"] = json!({
            "account": self.account.as_str(),
            "csrf": self.csrf_token,
            "is_external": self.is_external,
            "has_rights": self.has_rights,
            "uses_sso": self.signed_on_at.is_some(),
            "must_sign_on_again": self.must_sign_on_again(),
            "can_change_password": self.can_change_password(),
            "can_delete_account": self.can_delete_account(),
        });
        visit.render(name, page)
    }
}

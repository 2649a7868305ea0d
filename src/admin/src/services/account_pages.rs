//! Decides who can change or reset a password on the account pages.

use vesta_engine::login::{AccountAccess, INTERNAL_PROVIDER};
use vesta_xmpp::BareJid;

use crate::state::Admin;

pub(crate) fn link_url(pages_url: &str, secret: &str) -> String {
    format!("{pages_url}reset?token={secret}")
}

/// Whether the account can get a reset link by email. An account with rights cannot, because a lesser administrator may
/// have entered its recovery address before the account had these rights.
pub(crate) fn is_eligible(admin: &Admin, account: &BareJid, access: &AccountAccess) -> bool {
    admin.offers_email_reset(account.domain())
        && admin.manages_password(account, access)
        && access.has_password
        && access.check_credential(None).is_ok()
        && !access.has_role
        && !admin.router.engine().is_privileged(account)
}

impl Admin {
    pub(crate) fn count_page_event(&self, event: &'static str) {
        self.router.metrics.count_module_event("account_pages", event, 1);
    }

    fn stores_passwords(&self, host: &str) -> bool {
        self.router.engine().login_policy(host).is_some_and(|policy| policy.has(INTERNAL_PROVIDER))
    }

    /// Whether this server, and not a directory or identity provider, manages the account's password.
    pub(crate) fn manages_password(&self, account: &BareJid, access: &AccountAccess) -> bool {
        !access.is_external() && self.stores_passwords(account.domain())
    }

    pub(crate) fn offers_email_reset(&self, host: &str) -> bool {
        let has_mail_server = self.configuration.account_pages().smtp.is_some();
        if !has_mail_server || !self.stores_passwords(host) || self.is_suspended(host) {
            return false;
        }
        let policy = self.configuration.account_policy(host);
        policy.allows_password_change && policy.url.is_some()
    }
}

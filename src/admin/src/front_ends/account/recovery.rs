//! Sends reset links by email. All work that depends on the account happens here, behind a queue, so that neither the
//! visitor's response nor its timing reveals whether the account exists (threat T14).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use fluent_bundle::FluentArgs;
use futures_util::{StreamExt, stream};
use lettre::Address;
use serde_json::json;
use tokio::sync::mpsc;
use vesta_engine::Store;
use vesta_engine::login::CredentialGeneration;
use vesta_xmpp::BareJid;

use super::throttle;
use crate::command_registry::Caller;
use crate::error::{ErrorKind, Result};
use crate::services::access::user_tokens::ResetOrigin;
use crate::services::account_pages::{is_eligible, link_url};
use crate::services::audit;
use crate::state::Admin;
use crate::state::account_pages::ResetRequest;
use crate::support::mail::Smtp;
use crate::support::pages::Language;

pub(super) const LINK_LIFETIME: Duration = Duration::from_secs(3600);
const CONCURRENT_EMAILS_MAX: usize = 8;
/// The number of accounts that get a link if they share the requested email address.
const ACCOUNTS_PER_EMAIL_MAX: u64 = 5;
/// The pauses after temporary failures.
const RETRY_DELAYS: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(30)];

/// The account's recovery address and credential generation, if reset links may be sent to that address.
pub(super) async fn recipient(
    admin: &Arc<Admin>,
    account: &BareJid,
) -> Result<Option<(Address, CredentialGeneration)>> {
    let access = admin.store.access(account).await?;
    let Some(access) = access.filter(|access| is_eligible(admin, account, access)) else { return Ok(None) };
    let Some(stored) = admin.store.recovery_email(account).await? else { return Ok(None) };
    let Ok(address) = stored.email.parse::<Address>() else { return Ok(None) };
    Ok(Some((address, access.generation)))
}

/// Handles the queued requests, several at a time, until the queue closes.
pub(crate) async fn run(admin: Arc<Admin>, mut queue: mpsc::Receiver<ResetRequest>) {
    let requests = stream::poll_fn(move |context| queue.poll_recv(context));
    requests.for_each_concurrent(CONCURRENT_EMAILS_MAX, |request| handle(admin.clone(), request)).await;
}

/// Sends a link for the account that the request names, and for the accounts whose recovery address it names.
async fn handle(admin: Arc<Admin>, request: ResetRequest) {
    let mut accounts = BTreeSet::from_iter(request.account.clone());
    if let Some(email) = &request.email {
        match admin.store.accounts_with_recovery_email(email.as_ref(), ACCOUNTS_PER_EMAIL_MAX).await {
            Ok(found) => accounts.extend(found),
            Err(error) => {
                tracing::warn!(%error, "cannot look up the recipient of a reset link");
                admin.count_page_event("email_failed");
                return;
            }
        }
    }
    if accounts.is_empty() {
        admin.count_page_event("email_skipped");
    }
    for account in accounts {
        let event = match send_link(&admin, &account, &request).await {
            Ok(true) => "email_sent",
            Ok(false) => "email_skipped",
            Err(error) if error.kind == ErrorKind::Throttled => "email_throttled",
            Err(error) => {
                tracing::warn!(%account, %error, "cannot send a reset link; run `vesta ctl mail test`");
                "email_failed"
            }
        };
        admin.count_page_event(event);
    }
}

/// The subject and the body of an email. `id` is its Fluent message.
pub(super) fn compose(
    admin: &Admin,
    id: &str,
    language: Language,
    account: &BareJid,
    link: &str,
    lifetime_ms: u64,
) -> [String; 2] {
    let mut arguments = FluentArgs::new();
    arguments.set("name", admin.configuration.account_pages().operator_name(account.domain()).to_owned());
    arguments.set("account", account.as_str());
    arguments.set("link", link);
    arguments.set("minutes", lifetime_ms.div_ceil(60_000));
    [language.text(&format!("{id}.subject"), &arguments), language.text(id, &arguments)]
}

/// Issues a reset link, emails it and writes the audit entry. Returns `false` if the account cannot get a link.
async fn send_link(admin: &Arc<Admin>, account: &BareJid, request: &ResetRequest) -> Result<bool> {
    let pages = admin.configuration.account_pages();
    let domain = account.domain();
    let pages_url = admin.configuration.account_policy(domain).url;
    let found = recipient(admin, account).await?;
    let (Some(smtp), Some(url), Some((address, generation))) = (&pages.smtp, pages_url, found) else {
        return Ok(false);
    };
    throttle::RESET_EMAILS.charge_account(admin, account).await?;
    let lifetime_ms = LINK_LIFETIME.min(pages.reset_link_lifetime).as_millis() as u64;
    let (secret, _) =
        admin.issue_reset_link(account, generation, ResetOrigin::Email(address.as_ref()), lifetime_ms).await?;
    let [subject, body] =
        compose(admin, "account-email", request.language, account, &link_url(&url, &secret), lifetime_ms);
    let outcome = send_with_retries(smtp, &address, &subject, &body).await;
    let caller = Caller::unrestricted("the server", "email");
    let input = json!({ "account": account.as_str(), "address": request.client });
    // The mail server's reply may quote the email address, and erasing the account would not remove that quote from the
    // audit log. Therefore the entry gets a fixed text instead of the reply.
    let error = outcome.is_err().then(|| notice!("mail-not-sent", "the email was not sent"));
    audit::record_entry(admin, &caller, "user.reset-link", domain, &input, error).await;
    outcome.map(|()| true)
}

async fn send_with_retries(smtp: &Smtp, to: &Address, subject: &str, body: &str) -> Result<()> {
    for delay in RETRY_DELAYS {
        match smtp.send(to, subject, body).await {
            Err(error) if error.kind == ErrorKind::Unavailable => tokio::time::sleep(delay).await,
            outcome => return outcome,
        }
    }
    smtp.send(to, subject, body).await
}

//! The administrators' commands for the account pages: reset links, the pages' state, their logo, and a test email.

use fluent_bundle::FluentArgs;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::recovery::{self, require_access};
use crate::command_registry::Role::{Administrator, UserManager, Viewer};
use crate::command_registry::{Call, Registry};
use crate::error::{ErrorKind, Notice, Result};
use crate::services::access::sso::CALLBACK_PAGE;
use crate::services::access::user_tokens::ResetOrigin;
use crate::services::account_pages::link_url;
use crate::state::account_pages::Logo;
use crate::state::settings::{LOGO_KEY, Source};
use crate::support::pages::Language;
use crate::types::{Done, File, Nothing, OneAccount, OneDomain, Time};

pub(crate) fn register(registry: &mut Registry) {
    let text = "Create reset link. With it, the user can choose a new password once. Earlier links end.";
    registry.define("user.reset-link", "POST /users/{account}/reset-link", UserManager, text, create_reset_link);
    let text = "Account page. Shows its URL, and what the domain's users can do there.";
    registry.define("domain.account-page", "GET /domains/{domain}/account-page", Viewer, text, show_account_page);
    let text = "Send test email. It goes through the mail server that sends reset links.";
    registry
        .define("mail.test", "POST /mail/test", Administrator, text, send_test_email)
        .describe_group("Test the outgoing mail server");
    let text = "Upload logo. The account pages show it beside the service's name.";
    registry
        .define("logo.upload", "PUT /logo", Administrator, text, upload_logo)
        .describe_group("Change the logo of the account pages");
    registry.define("logo.remove", "DELETE /logo", Administrator, "Remove logo", remove_logo);
    recovery::register(registry);
}

#[derive(Serialize, JsonSchema)]
struct Link {
    /// The link, which is shown only once.
    #[schemars(extend("format" = "secret"))]
    link: String,
    #[schemars(extend("x-column" = false))]
    expires: Time,
}

async fn create_reset_link(call: Call, OneAccount { account }: OneAccount) -> Result<Link> {
    let refused =
        |reason: Notice| ErrorKind::Conflict.because(reason.reworded(|it| format!("cannot create a reset link: {it}")));
    let access = require_access(&call, &account).await?;
    if !call.manages_password(&account, &access) {
        return Err(refused(notice!("reset-link-external", "an identity provider manages the password")));
    }
    if access.is_locked {
        return Err(refused(notice!("reset-link-locked", "the account is locked")));
    }
    let config = call.configuration.account_pages();
    let url = call.configuration.account_policy(account.domain()).url;
    // Without a URL, the error names the setting that is missing.
    let key = if config.is_enabled { "web.public_url" } else { "account_pages.enabled" };
    let url = url.ok_or_else(|| refused(notice!("reset-link-needs-setting", "set {key}", key)))?;
    let origin = ResetOrigin::Administrator(&call.caller);
    let lifetime_ms = config.reset_link_lifetime.as_millis() as u64;
    let (secret, expires_at) = call.issue_reset_link(&account, access.generation, origin, lifetime_ms).await?;
    Ok(Link { link: link_url(&url, &secret), expires: Time(expires_at) })
}

#[derive(Serialize, JsonSchema)]
struct AccountPage {
    /// Missing if the pages are disabled, or need `web.public_url`.
    url: Option<String>,
    password_change: bool,
    reset_by_email: bool,
    account_deletion: bool,
    /// Whether the module for invitations is enabled.
    invitations: bool,
    registration_by_invitation: bool,
    /// The redirect URI that an OpenID provider must allow.
    sso_redirect_uri: Option<String>,
}

async fn show_account_page(call: Call, OneDomain { domain }: OneDomain) -> Result<AccountPage> {
    let domain = domain.as_str();
    let engine = call.router.engine().clone();
    call.require_host(domain)?;
    let policy = call.configuration.account_policy(domain);
    Ok(AccountPage {
        sso_redirect_uri: policy.url.clone().map(|url| url + CALLBACK_PAGE),
        url: policy.url.map(|url| {
            if domain == call.config.default_domain {
                url
            } else {
                crate::support::pages::url(&url, [("domain", domain)])
            }
        }),
        password_change: policy.allows_password_change,
        reset_by_email: call.offers_email_reset(domain),
        account_deletion: policy.allows_removal,
        invitations: engine.hooks(domain).is_some_and(|hooks| hooks.has_module("invitations")),
        registration_by_invitation: engine.accepts_invitations(domain),
    })
}

#[derive(Deserialize, JsonSchema)]
struct TestEmail {
    /// The recipient's email address.
    recipient: String,
}

async fn send_test_email(call: Call, TestEmail { recipient }: TestEmail) -> Result<Done> {
    let pages = call.configuration.account_pages();
    let address = recipient
        .trim()
        .parse()
        .map_err(|_| invalid!("mail-recipient-invalid", "the recipient is not an email address").at("recipient"))?;
    let smtp = pages.smtp.as_ref();
    let smtp = smtp.ok_or_else(|| {
        failure!(Conflict, "mail-server-unset", "no mail server is configured; set smtp.host and smtp.from")
    })?;
    let text = |id: &str| {
        let name = pages.operator_name(&call.config.default_domain);
        Language::ENGLISH.text(id, &FluentArgs::from_iter([("name", name)]))
    };
    let subject = text("mail-test-email.subject");
    let body = text("mail-test-email");
    smtp.send(&address, &subject, &body).await?;
    done!("mail-test-sent", "The mail server has accepted an email to {address}.", address)
}

#[derive(Deserialize, JsonSchema)]
struct NewLogo {
    /// An SVG, PNG, JPEG, GIF or WebP image of at most 256 KiB.
    image: File,
}

async fn upload_logo(call: Call, NewLogo { image }: NewLogo) -> Result<Done> {
    let logo = Logo::from_bytes(image.0).map_err(|cause| ErrorKind::Invalid.because(cause).at("image"))?;
    save_logo(&call, Some(&vesta_xmpp::sasl::encode_base64(&logo.bytes))).await?;
    done!("logo-saved", "Saved the logo. Browsers show it within five minutes.")
}

async fn remove_logo(call: Call, _: Nothing) -> Result<Done> {
    save_logo(&call, None).await?;
    done!("logo-removed", "Removed the logo.")
}

/// Stores the logo in base64, or removes it. Fails if the configuration file sets a logo.
async fn save_logo(call: &Call, value: Option<&str>) -> Result<()> {
    let keys = call.configuration.details(&[], None).map_err(|cause| ErrorKind::Unavailable.because(cause))?;
    if keys.iter().any(|it| it.key == "account_pages.logo" && it.source == Source::File) {
        return Err(failure!(
            Conflict,
            "logo-in-file",
            "the configuration file sets account_pages.logo; remove it there first"
        ));
    }
    let global_scope = "";
    call.put_entry(global_scope, LOGO_KEY, value).await
}

//! The set-up checklist: the steps from a first start to a server in production.

use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use url::{Host, Url};
use vesta_engine::login::INTERNAL_PROVIDER;
use vesta_engine::{Store, StoreError};

use crate::command_registry::Role::{Administrator, Viewer};
use crate::command_registry::{Call, Registry};
use crate::error::Result;
use crate::services::domains::certificate_status::Status;
use crate::state::deployment::{Outcome, is_local};
use crate::types::{DAY_MS, Done, Nothing, Page, Time, now};

/// The key of the settings row that lists the skipped steps, in JSON.
const SKIPPED_KEY: &str = "checklist-skipped";
/// An older backup reopens its step.
const BACKUP_FRESH_MS: u64 = 30 * DAY_MS;
const PASSWORD_LENGTH_ADVISED: usize = 8;

pub(crate) fn register(registry: &mut Registry) {
    let text = "Set-up checklist. Shows the state of the first domain that is not local, and of backups.";
    registry
        .define("checklist.show", "GET /checklist", Viewer, text, show_checklist)
        .describe_group("Review the set-up checklist");
    let text = "Skip steps. Replaces the list of steps that this server does not need.";
    registry.define("checklist.skip", "PUT /checklist/skipped", Administrator, text, skip_steps);
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Step {
    Domain,
    Dns,
    Certificate,
    Upload,
    Federation,
    Backup,
    /// The public web address, which links in emails and to uploaded files need.
    Address,
    Mail,
    Passwords,
    SecondFactor,
}

#[derive(Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum State {
    /// Nothing is left to do.
    Done,
    /// It is not set up.
    Open,
    /// It needs a domain that is not local.
    Blocked,
    /// The certificate or the backup is too old, DNS does not answer, or the file store is failing.
    Attention,
    /// DNS or the certificate is not checked yet, or backups are up to PostgreSQL.
    Unknown,
}

#[derive(Serialize, JsonSchema)]
struct Item {
    step: Step,
    state: State,
    skipped: bool,
    /// The domain that was checked.
    domain: String,
    /// The time of the last backup.
    time: Option<Time>,
}

fn has_public_web_address(call: &Call, host: &str, offers_uploads: bool) -> bool {
    if let Some(account_pages_url) = call.configuration.account_policy(host).url {
        return !is_loopback_url(&account_pages_url);
    }
    // The account pages have no URL. If they are off, only uploads need an address, and they are offered only with one.
    let needs_url = call.configuration.account_pages().is_enabled;
    offers_uploads && !needs_url
}

async fn show_checklist(call: Call, _: Nothing) -> Result<Page<Item>> {
    let host = host_to_check(&call);
    let deployment = call.deployment(&host)?;
    let has_domain = !is_local(&host);
    let (backup, backup_time) = backup_state(&call, deployment.backup_record.as_deref()).await?;
    let dns = if has_domain { dns_state(call.admin.cached_dns_outcome(&host, &deployment)) } else { State::Blocked };
    let certificate = certificate_state(&call, &host);
    let is_file_store_failing =
        deployment.offers_uploads && call.nodes.reports().iter().any(|(_, report)| report.file_store_problem.is_some());
    let upload = if is_file_store_failing { State::Attention } else { done_if(deployment.offers_uploads) };
    let has_address = has_public_web_address(&call, &host, deployment.offers_uploads);
    let address = if has_domain { done_if(has_address) } else { State::Blocked };
    let pages = call.configuration.account_pages();
    let passwords = done_if(has_long_passwords(&call, &host));
    let steps = [
        (Step::Domain, done_if(has_domain)),
        (Step::Dns, dns),
        (Step::Certificate, certificate),
        (Step::Upload, upload),
        (Step::Federation, done_if(call.router.engine().settings().peers.federation.is_some())),
        (Step::Backup, backup),
        (Step::Address, address),
        (Step::Mail, done_if(pages.smtp.is_some())),
        (Step::Passwords, passwords),
        (Step::SecondFactor, done_if(administrators_have_second_factor(&call).await?)),
    ];
    let skipped = skipped_steps(&call);
    let item = |(step, state): (Step, State)| Item {
        step,
        state,
        skipped: skipped.contains(&step),
        domain: host.clone(),
        time: if step == Step::Backup { backup_time.clone() } else { None },
    };
    Ok(steps.into_iter().map(item).collect())
}

/// The host that the checklist describes. Prefers a domain that is not local, then the default domain, then the first
/// by name.
fn host_to_check(call: &Call) -> String {
    let default = &call.config.default_domain;
    let host = call.hosts().into_iter().min_by_key(|host| (is_local(host), host != default, host.clone()));
    host.unwrap_or_else(|| default.clone())
}

fn done_if(is_done: bool) -> State {
    if is_done { State::Done } else { State::Open }
}

fn dns_state(outcome: Outcome) -> State {
    match outcome {
        Outcome::Unchecked => State::Unknown,
        Outcome::Complete => State::Done,
        Outcome::Incomplete => State::Open,
        Outcome::NoAnswer => State::Attention,
    }
}

fn certificate_state(call: &Call, host: &str) -> State {
    match call.certificates().get(host).map(|it| it.status) {
        None => State::Unknown,
        Some(Status::Valid) => State::Done,
        Some(Status::Expiring | Status::Expired) => State::Attention,
        Some(Status::SelfSigned | Status::WrongName | Status::NotYetValid) => State::Open,
    }
}

/// Whether the host requires passwords of the advised length, or stores no passwords of its own.
fn has_long_passwords(call: &Call, host: &str) -> bool {
    call.router
        .engine()
        .login_policy(host)
        .is_none_or(|policy| policy.passwords.length_min >= PASSWORD_LENGTH_ADVISED || !policy.has(INTERNAL_PROVIDER))
}

fn is_loopback_url(url: &str) -> bool {
    Url::parse(url).is_ok_and(|url| match url.host() {
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        _ => url.domain().is_none_or(is_local),
    })
}

/// Whether every administrator whose account exists has a second factor. Roles from single sign-on are left out:
/// an identity provider is responsible for the second factor of its single sign-on.
async fn administrators_have_second_factor(call: &Call) -> Result<bool> {
    let any_account = None;
    let all_domains = "";
    let mut roles = call.roles(any_account, all_domains).await?;
    roles.retain(|it| it.grant.role == Administrator && it.provider != vesta_identity::oidc::PROVIDER_NAME);
    let accounts = Vec::from_iter(roles.into_iter().map(|it| it.account).chain(call.config.admins.iter().cloned()));
    for account in &accounts {
        if call.second_factor(account).await?.is_none() && call.store.account_exists(account).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn skipped_steps(call: &Call) -> Vec<Step> {
    let (_, entries) = call.settings.get().unwrap_or_default();
    let row = entries.iter().find(|it| it.key == SKIPPED_KEY);
    row.and_then(|row| serde_json::from_str(&row.value).ok()).unwrap_or_default()
}

pub(crate) fn is_backup_skipped(call: &Call) -> bool {
    skipped_steps(call).contains(&Step::Backup)
}

/// The time of the last backup. With SQLite it is in the file `record`, and a missing or unreadable file counts as no
/// backup. Without a `record`, it is in the database.
pub(crate) async fn last_backup(call: &Call, record: Option<&Path>) -> std::result::Result<Option<Time>, StoreError> {
    let Some(record) = record else { return Ok(call.store.last_backup().await?.map(|at| Time(at.0))) };
    let text = tokio::fs::read_to_string(record).await.unwrap_or_default();
    Ok(serde_json::from_value(text.trim().into()).ok())
}

/// The state of the backup step, and the time of the last backup. PostgreSQL may have backups that the server cannot
/// see, so its state is unknown if no backup is recorded.
async fn backup_state(call: &Call, record: Option<&Path>) -> Result<(State, Option<Time>)> {
    let time = last_backup(call, record).await?;
    let state = match &time {
        None if record.is_none() => State::Unknown,
        None => State::Open,
        Some(time) if now().saturating_sub(time.0) > BACKUP_FRESH_MS => State::Attention,
        Some(_) => State::Done,
    };
    Ok((state, time))
}

#[derive(Deserialize, JsonSchema)]
struct SkippedSteps {
    /// Any of domain, dns, certificate, upload, federation, backup, address, mail, passwords and second-factor.
    #[serde(default)]
    steps: std::collections::BTreeSet<Step>,
}

async fn skip_steps(call: Call, SkippedSteps { steps }: SkippedSteps) -> Result<Done> {
    let value = (!steps.is_empty()).then(|| serde_json::json!(steps).to_string());
    let global_scope = "";
    call.put_entry(global_scope, SKIPPED_KEY, value.as_deref()).await?;
    done!("checklist-saved", "The checklist is saved.")
}

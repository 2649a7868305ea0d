//! Commands that isolate, suspend and delete a virtual host. Only an administrator of all domains runs them.

use std::time::Duration;

use vesta_wire::levels;

use super::domains::{OneHost, change_setting, describe_settings, find_setting, require_not_in_file};
use crate::command_registry::Role::Administrator;
use crate::command_registry::{Call, Effect, Registry};
use crate::error::{Result, no_domain};
use crate::services::domains::deletion::{self, Progress};
use crate::services::domains::stored_data;
use crate::services::domains::suspension::{HostState, being_deleted};
use crate::services::routers::requests::Request;
use crate::services::routers::session_query::{Count, Filter};
use crate::state::settings::SUSPENDED_KEY;
use crate::types::{Domain, Done};

/// The settings of the module `isolation`. A domain's own administrator cannot change them.
pub(super) const ISOLATION_PREFIX: &str = "modules.isolation.";
const ISOLATION_KEY: &str = "modules.isolation.enabled";

/// `domain.suspend` waits up to 10 seconds for the sessions to end.
const SESSION_COUNTS_MAX: usize = 50;
const SESSION_COUNT_PAUSE: Duration = Duration::from_millis(200);

pub(crate) fn register(registry: &mut Registry) {
    let text = "Isolate domain. Its users and services can reach only each other.";
    registry.define("domain.isolate", "PUT /domains/{name}/isolation", Administrator, text, isolate);
    let text = "End isolation. The domain can reach other domains again.";
    registry.define("domain.unisolate", "DELETE /domains/{name}/isolation", Administrator, text, unisolate).effect =
        Effect::Change;
    let text = "Suspend domain. Its sessions end, and its logins, tokens and services stop working. Its data stays.";
    registry.define("domain.suspend", "PUT /domains/{name}/suspension", Administrator, text, suspend);
    let text = "Resume domain. Its logins, tokens and services work again.";
    registry.define("domain.resume", "DELETE /domains/{name}/suspension", Administrator, text, resume).effect =
        Effect::Change;
    let text = "Delete domain. Removes it with all its accounts, messages, rooms, nodes, groups, files and settings.";
    registry.define("domain.delete", "DELETE /domains/{name}/data", Administrator, text, delete);
}

/// Whether this router isolates the host.
pub(super) fn is_isolated(call: &Call, host: &str) -> bool {
    call.router.engine().hooks(host).is_some_and(|hooks| hooks.has_module("isolation"))
}

async fn isolate(call: Call, OneHost { name }: OneHost) -> Result<Done> {
    set_isolation(&call, &name, "true").await?;
    done!("domain-isolated", "Isolated {name}.", name)
}

async fn unisolate(call: Call, OneHost { name }: OneHost) -> Result<Done> {
    set_isolation(&call, &name, "false").await?;
    done!("domain-unisolated", "{name} is no longer isolated.", name)
}

async fn set_isolation(call: &Call, name: &Domain, value: &str) -> Result<()> {
    require_changeable(call, name).await?;
    let domain = Some(name.clone());
    let is_unchanged = find_setting(&describe_settings(call, &domain).await?, ISOLATION_KEY)?.value == value;
    if !is_unchanged {
        change_setting(call, &domain, ISOLATION_KEY, Some(value)).await?;
        call.wait_for_other_routers().await;
    }
    Ok(())
}

/// Fails unless the host exists and is not being deleted, and all routers would apply a change of its state.
async fn require_changeable(call: &Call, name: &Domain) -> Result<()> {
    call.require_feature_level(levels::SUSPENDED_DOMAINS)?;
    call.refresh_settings().await?;
    call.require_host(name.as_str())?;
    if call.host_state(name.as_str()) == HostState::Deleting {
        return Err(being_deleted(name.as_str()));
    }
    Ok(())
}

/// Keeps administrators from locking themselves out.
fn require_other_domain(call: &Call, name: &Domain) -> Result<()> {
    if call.caller.account.as_ref().is_some_and(|account| account.domain() == name.as_str()) {
        let error = invalid!("domain-is-own", "your own account is in {name}; use `vesta ctl`", name);
        return Err(error.at("name"));
    }
    Ok(())
}

async fn suspend(call: Call, OneHost { name }: OneHost) -> Result<Done> {
    require_changeable(&call, &name).await?;
    require_other_domain(&call, &name)?;
    call.put_entry(name.as_str(), SUSPENDED_KEY, Some("")).await?;
    call.wait_for_other_routers().await;
    for _ in 0..SESSION_COUNTS_MAX {
        let filter = Filter { domain: Some(name.clone()), ..Filter::default() };
        let counts = call.query_all_routers::<Count>(Request::CountSessions(filter)).await?;
        if counts.iter().all(|count| count.sessions == 0) {
            break;
        }
        tokio::time::sleep(SESSION_COUNT_PAUSE).await;
    }
    done!("domain-suspended", "Suspended {name}.", name)
}

async fn resume(call: Call, OneHost { name }: OneHost) -> Result<Done> {
    require_changeable(&call, &name).await?;
    call.put_entry(name.as_str(), SUSPENDED_KEY, None).await?;
    call.wait_for_other_routers().await;
    done!("domain-resumed", "Resumed {name}.", name)
}

async fn delete(call: Call, OneHost { name }: OneHost) -> Result<Done> {
    call.refresh_settings().await?;
    if call.require_host(name.as_str()).is_ok() {
        require_not_in_file(&call, name.as_str())?;
    } else if !stored_data::exists(&call, name.as_str()).await? {
        return Err(no_domain(&name));
    }
    require_other_domain(&call, &name)?;
    match run_deletion(&call, &name).await? {
        Progress::Complete => done!("domain-deleted", "Deleted {name} with all its data.", name),
        Progress::Unfinished => deletion_continues(&name),
    }
}

/// Marks the host for deletion, and deletes as much as the time for a command allows.
pub(super) async fn run_deletion(call: &Call, name: &Domain) -> Result<Progress> {
    deletion::begin(call, name.as_str()).await?;
    deletion::advance(&call.admin, name.as_str()).await.map_err(|error| {
        let cause = error.notice.reworded(|it| format!("{}.", it.trim_end_matches('.')));
        let outlook = notice!("domain-deletion-retried", "The domain stays suspended, and the deletion is retried.");
        error.kind.because(cause.followed_by(outlook))
    })
}

pub(super) fn deletion_continues(name: &Domain) -> Result<Done> {
    done!("domain-deletion-continues", "{name} is suspended, and its deletion continues in the background.", name)
}

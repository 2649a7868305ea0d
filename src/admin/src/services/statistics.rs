//! Records daily usage statistics per domain, with three periodic jobs. Each router *flushes* its own counts to the
//! database. The *roll-up* computes the totals that need a query, and deletes expired rows. The third job measures
//! storage use. The last two run on whichever router gets their lease.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use vesta_common::jobs::{Schedule, Trigger};
use vesta_engine::Session;
use vesta_xmpp::{BareJid, Jid};

use crate::error::Result;
use crate::state::Admin;
use crate::types::{DAY_MS, now};

const FLUSH_INTERVAL: Duration = Duration::from_secs(10);
/// How often a router asks for the lease of a job.
pub(super) const LEASE_POLL_INTERVAL: Duration = Duration::from_secs(60);
const ROLL_UP_INTERVAL_SECONDS: u64 = 300;
/// The pause between the SQL queries that measure storage use.
const STORAGE_SCAN_PAUSE: Duration = Duration::from_millis(20);
/// How much of a large archive is read to estimate its size by domain.
const ARCHIVE_SAMPLE_BYTES: u64 = 64 << 20;
/// How many accounts' due activity a router applies after a flush: 200 a second.
const ACTIVITY_PER_FLUSH_MAX: usize = 2_000;
const ACTIVITY_PER_REQUEST_MAX: usize = 20_000;
const CLIENT_NAME_CHARS_MAX: usize = 60;

/// Runs the three periodic jobs, until the router stops.
pub(crate) async fn run(admin: Arc<Admin>) {
    let roll_up_loop = async {
        let schedule = Schedule::new("statistics");
        loop {
            let trigger = schedule.wait(LEASE_POLL_INTERVAL).await;
            log_failure(roll_up_and_prune(&admin, trigger).await);
        }
    };
    let storage_loop = async {
        let schedule = Schedule::new("storage-measurement");
        loop {
            let trigger = schedule.wait(LEASE_POLL_INTERVAL).await;
            log_failure(measure_storage_daily(&admin, trigger).await);
        }
    };
    tokio::join!(flush_periodically(&admin), roll_up_loop, storage_loop);
}

fn log_failure(outcome: Result<()>) {
    if let Err(error) = outcome {
        tracing::debug!(%error, "cannot update the statistics; some counts may be missing");
    }
}

async fn flush_periodically(admin: &Admin) {
    let schedule = Schedule::new("usage-counts");
    let mut day = now() / DAY_MS;
    loop {
        schedule.wait(FLUSH_INTERVAL).await;
        log_failure(flush(admin).await);
        log_failure(apply_activity(admin, now(), ACTIVITY_PER_FLUSH_MAX).await);
        // A session that stays open past midnight marks its account as active on the new day.
        let today = now() / DAY_MS;
        if today != day {
            day = today;
            let mut online = BTreeMap::new();
            admin.router.visit_sessions(None, |view| {
                online.insert(view.session.jid.bare_str().into(), client_name(view.session));
            });
            log_failure(mark_active(admin, online).await);
        }
    }
}

/// Whether this router does a job's work: it has got the lease, or it leads the default domain's shard and the job was
/// requested.
pub(super) async fn has_turn(admin: &Admin, trigger: Trigger, lease: &str, seconds: u64) -> Result<bool> {
    Ok(match trigger {
        // The lease is a shared counter that expires. The first router to increment it gets the lease.
        Trigger::Timer => admin.increment_counter(lease, seconds).await? == 1,
        Trigger::Request => {
            BareJid::parse(&admin.config.default_domain).is_ok_and(|it| admin.router.leads_shard_of(&it))
        }
    })
}

async fn roll_up_and_prune(admin: &Admin, trigger: Trigger) -> Result<()> {
    if !has_turn(admin, trigger, "roll-up", ROLL_UP_INTERVAL_SECONDS).await? {
        return Ok(());
    }
    admin.store.roll_up_hosts(&admin.hosts(), now() / DAY_MS).await?;
    let cutoff = now() - DAY_MS;
    admin.store.delete_counters_before(cutoff).await?;
    admin.store.delete_tokens_before(cutoff).await?;
    admin.store.delete_bans_before(cutoff).await?;
    Ok(())
}

async fn measure_storage_daily(admin: &Admin, trigger: Trigger) -> Result<()> {
    let lease_of_today = format!("storage {}", now() / DAY_MS);
    let lease_seconds = DAY_MS / 1000;
    if has_turn(admin, trigger, &lease_of_today, lease_seconds).await? {
        measure_all_hosts(admin).await?;
    }
    Ok(())
}

/// Returns the client software's name: the node URL of its entity capabilities, or else its resource up to the first
/// dot.
pub(crate) fn client_name(session: &Session) -> String {
    let presence = session.available.as_ref().and_then(|available| available.stanza.to_element().ok());
    let node = presence.as_ref().and_then(|it| it.child("http://jabber.org/protocol/caps", "c")?.attribute("node"));
    let site =
        node.map(|node| node.rsplit("://").next().unwrap_or(node).trim_start_matches("www.").trim_end_matches('/'));
    let prefix = || session.jid.resource().split_once('.').map(|(prefix, _)| prefix);
    site.or_else(prefix).unwrap_or("unknown").chars().take(CLIENT_NAME_CHARS_MAX).collect()
}

/// For an administrator who wants current figures, applies the flushed activity that is not due yet.
pub(crate) async fn apply_activity_early(admin: &Admin) -> Result<()> {
    apply_activity(admin, now() + DAY_MS, ACTIVITY_PER_REQUEST_MAX).await
}

async fn apply_activity(admin: &Admin, due_at: u64, limit: usize) -> Result<()> {
    Ok(admin.store.apply_activity(due_at, now(), limit).await?)
}

/// Adds this router's counts to the database.
pub(crate) async fn flush(admin: &Admin) -> Result<()> {
    // The counts by host, metric and subject.
    let mut sums = BTreeMap::<(String, &str, String), u64>::new();
    let mut active = BTreeMap::new();
    for counts in admin.router.inspection.usage.take_counts() {
        let mut add = |domain: &str, metric, subject: &str, count| {
            if let Some(host) = admin.host_of(domain) {
                *sums.entry((host, metric, subject.into())).or_default() += count;
            }
        };
        for (domain, count) in &counts.messages_by_domain {
            add(domain, "messages", "", *count);
        }
        for (room, count) in &counts.messages_by_room {
            let Ok(room) = Jid::parse(room) else { continue };
            add(room.domain(), "room", room.as_str(), *count);
        }
        for (account, count) in &counts.logins {
            let Ok(account) = BareJid::parse(account) else { continue };
            add(account.domain(), "logins", "", *count);
            if !counts.released_names.contains(account.as_str()) {
                active.insert(account.to_string(), newest_client_name(admin, &account));
            }
        }
    }

    let counts = sums.into_iter().map(|((host, metric, subject), count)| (host, metric, subject, count));
    admin.store.add_daily_counts(now() / DAY_MS, &Vec::from_iter(counts)).await?;
    mark_active(admin, active).await
}

/// The client of the account's newest session.
fn newest_client_name(admin: &Admin, account: &BareJid) -> String {
    // The session's start time, and its client.
    let mut newest = (0, "unknown".to_owned());
    admin.router.visit_sessions(Some(account), |view| {
        let candidate = (view.session.bound_at.0, client_name(view.session));
        if candidate > newest {
            newest = candidate;
        }
    });
    let (_, client) = newest;
    client
}

/// Marks accounts as active now. `clients` maps each account to its client's name.
async fn mark_active(admin: &Admin, clients: BTreeMap<String, String>) -> Result<()> {
    Ok(admin.store.record_activity(&Vec::from_iter(clients), now()).await?)
}

/// Computes today's totals of a virtual host.
pub(crate) async fn roll_up(admin: &Admin, host: &str) -> Result<()> {
    Ok(admin.store.roll_up_statistics(host, now() / DAY_MS).await?)
}

/// Records today's storage use of all virtual hosts, in one pass over all accounts and service entities.
async fn measure_all_hosts(admin: &Admin) -> Result<()> {
    let sample = admin.store.sample_archive(ARCHIVE_SAMPLE_BYTES).await?;
    let mut bytes_by_host = BTreeMap::from_iter(admin.hosts().into_iter().map(|host| (host, 0)));
    let mut sizes = admin.store.account_sizes_after(("", ""), sample.as_ref()).await?;
    while let Some(last) = sizes.last() {
        for size in &sizes {
            if let Some(host) = admin.host_of(&size.domain) {
                *bytes_by_host.entry(host).or_default() += size.bytes;
            }
        }
        tokio::time::sleep(STORAGE_SCAN_PAUSE).await;
        sizes = admin.store.account_sizes_after((&last.domain, &last.account), sample.as_ref()).await?;
    }
    // A host that was deleted meanwhile must leave no statistics.
    bytes_by_host.retain(|host, _| admin.require_host(host).is_ok());
    Ok(admin.store.set_daily_storage_of_hosts(now() / DAY_MS, &Vec::from_iter(bytes_by_host)).await?)
}

/// Sums the size of the stored messages, key-value data (such as vCards) and pubsub items of a virtual host and its
/// services, a few accounts at a time.
pub(crate) async fn measure_host(admin: &Admin, host: &str) -> Result<()> {
    let sample = admin.store.sample_archive(ARCHIVE_SAMPLE_BYTES).await?;
    let services: BTreeSet<_> =
        admin.router.engine().routes().domains(vesta_engine::DomainKind::Service).map(str::to_owned).collect();
    let mut bytes = 0;
    let own_services = services.iter().map(String::as_str).filter(|it| admin.host_of(it).as_deref() == Some(host));
    let domains = Vec::from_iter(own_services.chain([host]));
    for domain in domains {
        let mut after = String::new();
        while let Some((last, sum)) = admin.store.estimated_bytes_after(domain, &after, sample.as_ref()).await? {
            after = last;
            bytes += sum;
            tokio::time::sleep(STORAGE_SCAN_PAUSE).await;
        }
    }
    Ok(admin.store.set_daily_storage_bytes(host, now() / DAY_MS, bytes).await?)
}

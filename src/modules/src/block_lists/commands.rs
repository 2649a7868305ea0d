//! The commands that show and fetch the lists, and the job that starts the fetches that are due.

use std::collections::BTreeSet;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Serialize;
use vesta_management::Role::{Operator, Viewer};
use vesta_management::coded::Result;
use vesta_management::job::hosts_with_module;
use vesta_management::list::Page;
use vesta_management::types::{Done, OneDomain, Time};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::BareJid;

use super::next_check;
use super::stored::Status;
use super::subscriber::{FETCH_INTERVAL_MS, Refresh};

pub(super) fn declare(it: &mut Declarations) {
    it.define("blocklist.list", "GET /domains/{domain}/block-lists", Viewer, "Shared block lists", list)
        .describe_group("Check the shared block lists");
    let text = "Fetch now. Subscribes to the shared block lists again, and reads all their entries.";
    it.define("blocklist.fetch", "POST /domains/{domain}/block-lists/fetch", Operator, text, fetch);
    it.define_due_job("block_lists", Duration::from_secs(5), due_hosts, fetch_due);
}

#[derive(Serialize, JsonSchema)]
struct Row {
    source: String,
    entries: u64,
    /// When all entries were last read.
    fetched: Option<Time>,
    problem: Option<String>,
}

/// Starts the fetches that are due, or all of them if `is_forced`. Returns each list's name and status.
async fn refresh(call: &CommandContext, host: &BareJid, is_forced: bool) -> Result<Vec<(String, Status)>> {
    call.require_host(host.as_str())?;
    let has_lists = call.engine().hooks(host.as_str()).is_some_and(|it| it.has_module("block_lists"));
    if has_lists { call.send_json(host, Refresh { is_forced }).await } else { Ok(Vec::new()) }
}

async fn list(call: CommandContext, OneDomain { domain }: OneDomain) -> Result<Page<Row>> {
    let row = |(source, it): (String, Status)| Row {
        source,
        entries: it.count,
        fetched: (it.fetched_at > 0).then_some(Time(it.fetched_at)),
        problem: it.problem,
    };
    let is_forced = false;
    Ok(refresh(&call, &domain, is_forced).await?.into_iter().map(row).collect())
}

async fn fetch(call: CommandContext, OneDomain { domain }: OneDomain) -> Result<Done> {
    let is_forced = true;
    let count = refresh(&call, &domain, is_forced).await?.len();
    done!("block-lists-requested", "Block lists requested: {count}.", count)
}

async fn due_hosts(call: CommandContext) -> Result<BTreeSet<String>> {
    let mut hosts = hosts_with_module(&call.engine(), "block_lists");
    next_check::retain_due(&mut hosts, call.now().0, FETCH_INTERVAL_MS);
    Ok(BTreeSet::from_iter(hosts))
}

async fn fetch_due(call: CommandContext, host: BareJid) -> Result<()> {
    let is_forced = false;
    refresh(&call, &host, is_forced).await?;
    Ok(())
}

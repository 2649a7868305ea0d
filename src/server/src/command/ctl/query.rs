//! Reads what the subcommands of release 0.1.0 print. Each query runs a command of the registry, and uses a typed gRPC
//! method only if the router is too old to have that command.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use tokio::time::timeout;
use vesta_admin::cluster_status::StatusReport;
use vesta_wire::administration::{Administration, SessionRecord};
use vesta_wire::grpc::AdministrationClient;

use super::request::{PAGE_SIZE, call_if_supported, list_all_pages, parse_address, parse_output, with_wait_notice};
use crate::command::common::Failure;

const REBALANCING_STATES_TIMEOUT: Duration = Duration::from_secs(2);

/// A page of a list command's output.
#[derive(Deserialize)]
pub(super) struct Page<T> {
    pub(super) items: Vec<T>,
    /// The cursor of the next page.
    pub(super) next: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct User {
    pub(super) account: String,
}

#[derive(Deserialize)]
pub(super) struct Session {
    pub(super) session: String,
    pub(super) manager: String,
    pub(super) shard: u32,
    pub(super) priority: Option<i8>,
}

impl From<SessionRecord> for Session {
    fn from(SessionRecord { jid, manager, shard, priority, .. }: SessionRecord) -> Self {
        Self { session: jid.to_string(), manager, shard: shard.0, priority }
    }
}

/// One page of a domain's accounts.
pub(super) async fn users(
    server: &AdministrationClient,
    domain: &str,
    cursor: Option<&str>,
) -> Result<Page<User>, Failure> {
    let input = json!({ "domain": domain, "cursor": cursor, "limit": PAGE_SIZE });
    if let Some(page) = call_if_supported(server, "user.list", input).await? {
        return parse_output(page);
    }
    // Without the command, the cursor is the last account of the previous page.
    let after = cursor.map(parse_address).transpose()?;
    let records = with_wait_notice(server.users(domain, after.as_ref(), PAGE_SIZE)).await?;
    let items = Vec::from_iter(records.iter().map(|record| User { account: record.account.to_string() }));
    let is_full = items.len() == PAGE_SIZE as usize;
    let next = if is_full { items.last().map(|user| user.account.clone()) } else { None };
    Ok(Page { items, next })
}

/// At most `limit` sessions of one domain, or of all domains.
pub(super) async fn sessions(
    server: &AdministrationClient,
    domain: Option<&str>,
    limit: u32,
) -> Result<Vec<Session>, Failure> {
    let mut sessions = Vec::new();
    let mut cursor: Option<String> = None;
    loop {
        let input = json!({ "domain": domain, "cursor": cursor, "limit": PAGE_SIZE });
        let Some(page) = call_if_supported(server, "session.list", input).await? else {
            let records = with_wait_notice(server.sessions(domain, limit)).await?;
            return Ok(records.into_iter().map(Session::from).collect());
        };
        let page: Page<Session> = parse_output(page)?;
        sessions.extend(page.items);
        cursor = page.next;
        if cursor.is_none() || sessions.len() >= limit as usize {
            sessions.truncate(limit as usize);
            return Ok(sessions);
        }
    }
}

pub(super) async fn cluster_status(server: &AdministrationClient) -> Result<StatusReport, Failure> {
    if let Some(report) = call_if_supported(server, "cluster.status", json!({})).await? {
        return parse_output(report);
    }
    let status = with_wait_notice(server.cluster_status()).await?;
    Ok(StatusReport::new(&status, &rebalancing_states(server).await))
}

/// The state of each connection manager that has rebalancing on, by its name. Returns no states if the router refuses
/// or does not answer in time, because `cluster status` must also work with release 0.1.0 and during an outage.
async fn rebalancing_states(server: &AdministrationClient) -> BTreeMap<String, String> {
    let request = list_all_pages(server, "cluster.managers", json!({}));
    let Ok(Ok(managers)) = timeout(REBALANCING_STATES_TIMEOUT, request).await else { return BTreeMap::new() };
    let mut states = BTreeMap::new();
    for manager in &managers {
        if let Some(name) = manager["manager"].as_str()
            && let Some(state) = manager["rebalancing"].as_str()
        {
            states.insert(name.to_owned(), state.to_owned());
        }
    }
    states
}

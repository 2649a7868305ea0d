//! Asks the routers once for all hosts that have files to delete.

use std::collections::HashSet;

use vesta_requests::ShardRequest;
use vesta_requests::upload::DUE_HOSTS_NAME;
use vesta_xmpp::Element;
use vesta_xmpp::stanza_error::Condition;

use super::SUBDOMAIN;
use crate::state::ManagerState;

struct DueHosts;

impl ShardRequest for DueHosts {
    /// Its text is a `Result` in JSON.
    type Response = Element;

    fn to_iq(&self) -> (bool, Element) {
        let is_set = true;
        (is_set, Element::new(DUE_HOSTS_NAME, "json").with_text("{}"))
    }
}

/// Those of `hosts` that may have due folders. These are all of them if the routers cannot tell, as those of an earlier
/// release cannot. The sweep of each host then reports any failure.
pub(super) async fn select<'a>(shared: &ManagerState, hosts: &'a [String]) -> Vec<&'a String> {
    let due = ask_routers(shared, hosts).await;
    hosts.iter().filter(|host| due.as_ref().is_none_or(|due| due.contains(*host))).collect()
}

async fn ask_routers(shared: &ManagerState, hosts: &[String]) -> Option<HashSet<String>> {
    for host in hosts {
        match shared.uplink.call_service((None, SUBDOMAIN, host), DueHosts).await {
            Ok(response) => {
                let outcome: Result<_, serde_json::Value> = serde_json::from_str(&response.text()).ok()?;
                return outcome.ok();
            }
            // The host has no upload service.
            Err(error) if error.condition == Condition::ServiceUnavailable => {}
            Err(_) => return None,
        }
    }
    Some(HashSet::new())
}

//! Commands that list and test the connections to other servers and to components.

use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use vesta_engine::DomainKind;

use crate::command_registry::Role::{Operator, Viewer};
use crate::command_registry::{Call, Registry};
use crate::commands::common::Step;
use crate::error::{ErrorKind, Notice, Result};
use crate::services::routers::local::{Peer, PeerReport};
use crate::services::routers::requests::Request;
use crate::types::{Domain, Page, Paging, matches};

/// The interval at which `federation.test` polls for the outcome of its connection attempt.
const PEER_TEST_POLL_INTERVAL: Duration = Duration::from_millis(200);
const PEER_TEST_POLLS_MAX: u32 = 125;
/// Lists the peers without starting a connection attempt.
const NO_DIAL: Option<String> = None;

pub(crate) fn register(registry: &mut Registry) {
    registry
        .define("federation.list", "GET /federation/peers", Viewer, "Servers and components", list_peers)
        .describe_group("Inspect and test the streams to other servers and components");
    let text = "Test connection. Connects to another server unless a stream exists, and reports each step.";
    registry.define("federation.test", "POST /federation/tests", Operator, text, test_peer);
}

/// The peers of all routers, each with the steps of its connection attempt. `dial`, as `LOCAL@PEER`, also starts an
/// attempt.
async fn all_peers(call: &Call, dial: Option<String>) -> Result<Vec<(Peer, Vec<Notice>)>> {
    let reports = call.query_all_routers::<Vec<_>>(Request::Peers { dial }).await?;
    Ok(reports.into_iter().flatten().map(PeerReport::into_peer_and_steps).collect())
}

#[derive(Deserialize, JsonSchema)]
struct PeerSearch {
    /// Text to look for in the peer's domain.
    search: Option<String>,
    #[serde(flatten)]
    paging: Paging,
}

async fn list_peers(call: Call, PeerSearch { search, paging }: PeerSearch) -> Result<Page<Peer>> {
    let mut peers: Vec<_> = all_peers(&call, NO_DIAL).await?.into_iter().map(|(peer, _)| peer).collect();
    // A configured component that no router reports is not connected, so it is listed as failing.
    for component in call.router.engine().routes().domains(DomainKind::Component) {
        if !peers.iter().any(|it| it.peer == component) {
            let peer = component.into();
            let status = "failing".into();
            peers.push(Peer {
                peer,
                local: Default::default(),
                status,
                outgoing: Default::default(),
                incoming: Default::default(),
                queued: Default::default(),
                waiting_since: Default::default(),
                managers: Default::default(),
                description: Default::default(),
            });
        }
    }
    peers.retain(|it| matches(search.as_deref(), &it.peer));
    Ok(paging.sort_and_page(peers, |it| format!("{} {}", it.peer, it.local.as_deref().unwrap_or_default())))
}

#[derive(Deserialize, JsonSchema)]
struct TestPeer {
    /// The other server's domain.
    peer: Domain,
    /// The local domain to connect from. Default: the first virtual host.
    local: Option<Domain>,
}

/// Fails unless `local` belongs to this server and `peer` is a permitted remote domain. A domain without a kind is one
/// that the federation settings exclude.
fn check_domains(local: &str, local_kind: Option<DomainKind>, peer: &str, peer_kind: Option<DomainKind>) -> Result<()> {
    if matches!(local_kind, None | Some(DomainKind::Remote)) {
        return Err(invalid!("domain-not-local", "{local} is not a domain of this server", local).at("local"));
    }
    match peer_kind {
        Some(DomainKind::Remote) => Ok(()),
        None => Err(invalid!("peer-denied", "federation.allow or federation.deny excludes {peer}", peer).at("peer")),
        Some(_) => Err(invalid!("peer-is-local", "{peer} is a domain of this server", peer).at("peer")),
    }
}

async fn test_peer(call: Call, TestPeer { peer, local }: TestPeer) -> Result<Page<Step>> {
    let engine = call.router.engine().clone();
    let peer = peer.to_string();
    let local = local.map_or_else(|| call.config.default_domain.clone(), |it| it.to_string());
    if engine.settings().peers.federation.is_none() {
        return Err(invalid!("federation-disabled", "federation is off; set federation.starttls"));
    }
    check_domains(&local, engine.routes().kind(&local), &peer, engine.routes().kind(&peer))?;
    // Start the connection attempt. The loop below polls for its outcome.
    all_peers(&call, Some(format!("{local}@{peer}"))).await?;
    for _ in 0..PEER_TEST_POLLS_MAX {
        tokio::time::sleep(PEER_TEST_POLL_INTERVAL).await;
        let has_outcome = |it: &Peer| it.peer == peer && it.local.as_ref() == Some(&local) && it.status != "connecting";
        if let Some((_, steps)) = all_peers(&call, NO_DIAL).await?.into_iter().find(|(it, _)| has_outcome(it)) {
            let outcomes = steps.into_iter().map(vesta_wire::peers::step_outcome);
            let numbered_outcomes = (1..).zip(outcomes);
            return Ok(numbered_outcomes.map(Step::new).collect());
        }
    }
    let notice = notice!(
        "peer-connecting",
        "still connecting to {peer}; `vesta ctl federation list` will show the outcome",
        peer
    );
    Err(ErrorKind::Unavailable.because(notice))
}

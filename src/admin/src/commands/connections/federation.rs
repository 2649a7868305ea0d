//! Commands that list and test the connections to other servers and to components.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::DomainKind;
use vesta_xmpp::BareJid;

use crate::command_registry::{Call, Registry};
use crate::error::{ErrorKind, Result};
use crate::services::access::Role::{Operator, Viewer};
use crate::services::peers::requests::Request;
use crate::state::Admin;
use crate::types::{Domain, Page, Paging, Time, matches};

/// The interval at which `federation.test` polls for the outcome of its connection attempt, and the maximum number of polls.
const PEER_TEST_POLL_SCHEDULE: (Duration, u32) = (Duration::from_millis(200), 125);

pub(crate) fn register(registry: &mut Registry) {
    registry.add("federation.list", "GET /federation/peers", Viewer, "Servers and components", list_peers);
    let text = "Test connection. Connects to another server unless a stream exists, and reports each step.";
    registry.add("federation.test", "POST /federation/tests", Operator, text, test_peer);
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Peer {
    /// The other server's or the component's domain.
    peer: String,
    /// The local domain that the queue belongs to. A component has none.
    local: Option<String>,
    /// `connected`, `connecting`, `failing` or `idle`.
    status: String,
    /// How the peer was authenticated on the stream to it: `certificate`, `dialback` or `secret`.
    outgoing: Option<String>,
    /// How it was authenticated when it last sent a stanza.
    incoming: Option<String>,
    /// Stored messages that it has not acknowledged.
    queued: u64,
    waiting_since: Option<Time>,
    /// The connection manager of each stream.
    managers: Vec<String>,
    /// The last step of the last attempt to connect.
    description: String,
}

/// Returns the status of the outgoing queues to other servers and components that this router leads, each with the steps of its last
/// connection attempt. If `dial` names a queue, a connection attempt for that queue starts first.
pub(crate) fn local_peers(admin: &Admin, dial: Option<&str>) -> Vec<(Peer, String)> {
    dial.and_then(|queue| BareJid::parse(queue).ok()).iter().for_each(|queue| admin.router.dial_peer(queue));
    let peers = admin.router.peer_statuses().into_iter().map(|(queue, it)| {
        let peer = Peer {
            peer: queue.domain().into(),
            local: queue.local().map(Into::into),
            status: it.state.into(),
            outgoing: it.outgoing_auth_method.as_deref().map(Into::into),
            incoming: it.incoming_auth_method.as_deref().map(Into::into),
            queued: it.stored_message_count,
            waiting_since: it.oldest_queued_at.map(|since| Time(since.0)),
            managers: it.managers.iter().map(ToString::to_string).collect(),
            description: it.connection_trace.lines().last().unwrap_or_default().into(),
        };
        (peer, it.connection_trace.to_string())
    });
    peers.collect()
}

async fn all_peers(call: &Call, dial: Option<String>) -> Result<Vec<(Peer, String)>> {
    Ok(call.query_all_routers::<Vec<_>>(Request::Peers { dial }).await?.into_iter().flatten().collect())
}

#[derive(Deserialize, JsonSchema)]
struct PeerSearch {
    /// Text to look for in the peer's domain.
    search: Option<String>,
    #[serde(flatten)]
    paging: Paging,
}

async fn list_peers(call: Call, PeerSearch { search, paging }: PeerSearch) -> Result<Page<Peer>> {
    let mut peers: Vec<_> = all_peers(&call, None).await?.into_iter().map(|(peer, _)| peer).collect();
    for component in call.router.engine().routes().domains(DomainKind::Component) {
        if !peers.iter().any(|it| it.peer == component) {
            let (local, outgoing, incoming, queued, waiting_since, managers, description) = Default::default();
            let (peer, status) = (component.into(), "failing".into());
            peers.push(Peer { peer, local, status, outgoing, incoming, queued, waiting_since, managers, description });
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

#[derive(Serialize, JsonSchema)]
pub(crate) struct Step {
    step: usize,
    /// `done`, or `failed`.
    outcome: &'static str,
    description: String,
}

impl Step {
    pub(crate) fn new((step, outcome): (usize, std::result::Result<String, String>)) -> Self {
        Self {
            step,
            outcome: if outcome.is_ok() { "done" } else { "failed" },
            description: outcome.unwrap_or_else(|cause| cause),
        }
    }
}

async fn test_peer(call: Call, TestPeer { peer, local }: TestPeer) -> Result<Page<Step>> {
    let (engine, peer) = (call.router.engine().clone(), peer.to_string());
    let local = local.map_or_else(|| call.config.default_domain.clone(), |it| it.to_string());
    let problem = match (engine.routes().kind(&local), engine.routes().kind(&peer)) {
        _ if engine.settings().peers.federation.is_none() => Some("federation is off; set federation.starttls".into()),
        (None | Some(DomainKind::Remote), _) => Some(format!("{local} is not a domain of this server")),
        (_, None) => Some(format!("federation.allow or federation.deny excludes {peer}")),
        (_, Some(DomainKind::Remote)) => None,
        _ => Some(format!("{peer} is a domain of this server")),
    };
    if let Some(problem) = problem {
        return Err(ErrorKind::Invalid.with_detail(problem));
    }
    all_peers(&call, Some(format!("{local}@{peer}"))).await?;
    for _ in 0..PEER_TEST_POLL_SCHEDULE.1 {
        tokio::time::sleep(PEER_TEST_POLL_SCHEDULE.0).await;
        let has_outcome = |it: &Peer| it.peer == peer && it.local.as_ref() == Some(&local) && it.status != "connecting";
        if let Some((_, steps)) = all_peers(&call, None).await?.into_iter().find(|(it, _)| has_outcome(it)) {
            let outcome =
                |line: &str| line.strip_prefix("failed: ").map_or_else(|| Ok(line.into()), |cause| Err(cause.into()));
            return Ok((1..).zip(steps.lines().map(outcome)).map(Step::new).collect());
        }
    }
    Err(ErrorKind::Unavailable
        .with_detail(format!("still connecting to {peer}; `vesta ctl federation list` will show the outcome")))
}

//! Collects and lists the status of bridges. Each bridge reports to its virtual host in an IQ, so it can run on any machine.

use std::sync::{Arc, OnceLock, Weak};

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::Serialize;
use vesta_engine::DomainKind;
use vesta_engine::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest, Scope};
use vesta_engine::module::{Module, Spec};
use vesta_xmpp::stanza_error::Condition;

use crate::Admin;
use crate::access::Role::Viewer;
use crate::commands::Nothing;
use crate::error::Result;
use crate::registry::{Call, Registry};
use crate::types::{Page, Time, now, parse_document};

const NAMESPACE: &str = "urn:vesta:bridge";
const REPORT_BYTES_MAX: usize = 16 * 1024;
/// A bridge is listed as `silent` after this long without a report: three report intervals.
const REPORT_TIMEOUT_MS: u64 = 30_000;

/// The module that receives bridges' status reports. One instance serves all hosts.
#[derive(Default)]
pub struct BridgeReports(OnceLock<Weak<Admin>>);

impl BridgeReports {
    /// Connects the module to the administration layer, through which it reaches the database.
    pub fn connect(&self, admin: &Arc<Admin>) {
        self.0.get_or_init(|| Arc::downgrade(admin));
    }
}

impl Module for BridgeReports {
    fn name(&self) -> &'static str {
        "bridge_reports"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.iq_set(NAMESPACE, "report", Scope::Server, self);
    }
}

#[async_trait]
impl IqHandler for BridgeReports {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let is_component = context.domain_kind(request.from.as_str()) == Some(DomainKind::Component);
        let admin = self.0.get().and_then(Weak::upgrade).filter(|_| is_component).ok_or(Condition::Forbidden)?;
        let report = Some(request.payload()?.to_bytes(""))
            .filter(|it| it.len() <= REPORT_BYTES_MAX)
            .ok_or(Condition::PolicyViolation)?;
        admin.store.put_bridge_report(request.from.as_str(), &String::from_utf8_lossy(&report), now()).await?;
        Ok(None)
    }
}

pub(crate) fn register(registry: &mut Registry) {
    registry.add(
        "bridge.list",
        "GET /bridges",
        Viewer,
        "Bridges. Lists the bridges, with their status and message counts.",
        list_bridges,
    );
}

#[derive(Serialize, JsonSchema)]
struct Bridge {
    /// Its component's domain.
    bridge: String,
    protocol: String,
    /// `connected`, `failing`, or `silent` if its reports have stopped.
    status: String,
    /// The other network's server.
    remote: String,
    /// Messages to XMPP since it started.
    received: u64,
    /// Messages to the other network.
    sent: u64,
    dropped: u64,
    reported: Time,
    /// Its current problems.
    description: String,
}

async fn list_bridges(call: Call, _: Nothing) -> Result<Page<Bridge>> {
    let mut bridges = Vec::new();
    for (bridge, report, reported) in call.store.bridge_reports().await? {
        let report = parse_document(&report)?;
        let text = |name| report.attribute(name).unwrap_or_default().to_owned();
        let [received, sent, dropped] = ["received", "sent", "dropped"].map(|name| text(name).parse().unwrap_or(0));
        let status = if now().saturating_sub(reported) > REPORT_TIMEOUT_MS { "silent".into() } else { text("status") };
        if call.router.engine().routes().kind(&bridge) == Some(DomainKind::Component) {
            let (protocol, remote, reported, description) =
                (text("protocol"), text("remote"), Time(reported), report.text());
            bridges.push(Bridge { bridge, protocol, status, remote, received, sent, dropped, reported, description });
        }
    }
    Ok(bridges.into_iter().collect())
}
